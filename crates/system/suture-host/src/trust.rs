//! Decides whether a patch may run on this machine, from the trust root, the statements and the
//! policy.

pub mod amendments;
pub mod channel_failure;
pub mod freshness;
pub mod permission;
pub mod provenance;
pub mod signing;
pub mod statement_file;
pub mod trust_dir;
pub mod withdrawal;
