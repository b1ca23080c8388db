//! The report on a rollout, from the audit log alone.
#![forbid(unsafe_code)]
