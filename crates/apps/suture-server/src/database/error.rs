//! Why the database didn't do something.

use std::path::PathBuf;

/// The result of a call to the database.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why the database didn't do something. No message contains a password.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The term of a write has ended.
    #[error("this server no longer leads: its lease has ended, or the database has failed over")]
    Fenced,
    /// The entries would leave a gap, or differ from stored ones.
    #[error("the log in the database differs from this server's")]
    Diverged,
    /// Another live server leads on this SQLite file.
    #[error("another server uses the database `{}`; stop it, or use PostgreSQL for several servers", .0.display())]
    InUse(PathBuf),
    /// Another version of Suture made the tables.
    #[error(
        "the database has schema {found}, but this Suture knows schema {known}; use the version that wrote it"
    )]
    Schema {
        /// The version in the database.
        found: i32,
        /// The version of this program.
        known: i32,
    },
    /// The path or URL is wrong.
    #[error("`database` can't be used: {0}")]
    Location(String),
    /// The call failed, and may work later. A write may have happened all the same.
    #[error("the database failed: {0}")]
    Unavailable(String),
}
