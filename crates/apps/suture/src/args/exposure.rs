//! The options of `suture exposure`.

use clap::Args;

use super::connection::ConnectionArgs;

/// Show where in a fleet a vulnerability is still open
///
/// Each process is exposed, patched live, fixed in its build, or unknown. The result is based on what the
/// nodes report, not on the orders sent to them. The exit code is 5 if a process is exposed. Otherwise it
/// is 1 if one is unknown, or if something is not checked, also when a vulnerability is named. Findings
/// that are accepted or not affected don't count. Findings that the distribution has deferred count only
/// if you name them.
#[derive(Debug, Args)]
pub(crate) struct ExposureArgs {
    /// An id or alias of a vulnerability, a case, a rollout, or the beginning of a bundle's digest [default: all]
    #[arg(value_name = "VULNERABILITY")]
    pub(crate) name: Option<String>,

    /// Print an OpenVEX document for the cluster's scanner, with the images whose pods are all protected
    #[arg(long)]
    pub(crate) openvex: bool,
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
}
