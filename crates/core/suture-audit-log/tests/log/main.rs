//! Tests of the audit log, from the hashes to the auditor.

mod entries;
mod formats;
mod malformed_input;
mod policy;
mod support;
mod tampering;
mod tree;
