//! The log and the lease of a fleet, in SQLite or PostgreSQL.
#![forbid(unsafe_code)]
