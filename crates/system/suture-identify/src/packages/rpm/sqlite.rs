//! Reads the headers in `rpmdb.sqlite`.
//!
//! SQLite opens a private copy. It would otherwise resolve a container's path on the host, and write beside the file.

use std::error::Error;
use std::fs::File;
use std::io::{self, Read as _};

use rusqlite::Connection;
use rusqlite::config::DbConfig;

use super::{DATABASE_BYTES_MAX, HEADER_BYTES_MAX, Visitor};

/// `log` is the write-ahead log, which may have the latest transactions.
pub(super) fn read(database: File, log: Option<File>, visit: Visitor<'_>) -> Result<(), String> {
    query(database, log, visit).map_err(|error| error.to_string())
}

fn query(database: File, log: Option<File>, visit: Visitor<'_>) -> Result<(), Box<dyn Error>> {
    let directory = tempfile::tempdir()?;
    for (name, file) in [("copy", database)].into_iter().chain(log.map(|log| ("copy-wal", log))) {
        let len = file.metadata()?.len();
        if len > DATABASE_BYTES_MAX {
            return Err("it is larger than 1 GiB".into());
        }
        io::copy(&mut file.take(len), &mut File::create(directory.path().join(name))?)?;
    }
    let connection = Connection::open(directory.path().join("copy"))?;
    // The owner of the file must not make this process evaluate a view or a generated column.
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_DEFENSIVE, true)?;
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_VIEW, false)?;
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_TRUSTED_SCHEMA, false)?;
    connection.pragma_update(None, "cell_size_check", true)?;
    if !connection
        .prepare("SELECT 1 FROM sqlite_schema WHERE name = 'Packages' AND type = 'table'")?
        .exists([])?
    {
        return Err("it has no table of packages".into());
    }
    if connection.prepare("SELECT 1 FROM pragma_table_xinfo('Packages') WHERE hidden")?.exists([])? {
        return Err("its table of packages has computed columns".into());
    }
    let mut statement = connection.prepare("SELECT blob FROM Packages")?;
    let (mut rows, mut total) = (statement.query([])?, 0);
    while let Some(row) = rows.next()? {
        let header = row.get_ref(0)?.as_blob()?;
        // The rows of a damaged file can share their pages.
        total += header.len() as u64 + 1024;
        if header.len() > HEADER_BYTES_MAX || total > DATABASE_BYTES_MAX {
            return Err("its headers are too large".into());
        }
        visit(header)?;
    }
    Ok(())
}
