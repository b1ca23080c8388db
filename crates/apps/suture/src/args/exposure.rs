//! The options of `suture exposure`.

use clap::Args;

use super::connection::ConnectionArgs;

/// Show where in a fleet a vulnerability is still open
///
/// Each process is exposed, patched live, fixed in its build, or unknown. Only what the nodes report
/// counts, not what they were told. The exit code is 5 if a process is exposed. Otherwise it is 1 if
/// one is unknown, or if the last search for updates has left something unchecked.
#[derive(Debug, Args)]
pub(crate) struct ExposureArgs {
    /// A CVE or GHSA id, a case, a rollout, or the beginning of a bundle's digest [default: all]
    #[arg(value_name = "VULNERABILITY")]
    pub(crate) name: Option<String>,

    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
}
