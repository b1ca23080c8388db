//! The commands of a team, and the builder that proposes for it.

pub mod approve;
mod batches;
pub mod builder;
mod cases;
pub mod chart;
mod classes;
mod images;
pub mod init;
pub mod join;
mod login;
mod member;
pub mod people;
pub mod propose;
mod restarts;
mod scans;

pub use login::Login;
pub use member::Member;
