//! Recognises the start scripts of services, which a scan waits for.

pub(crate) use suture_host::software::{leads_service, runs_script};
