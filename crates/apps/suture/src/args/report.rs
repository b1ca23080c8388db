//! The arguments of `suture report`.

use std::path::PathBuf;

use clap::{Args, ValueEnum, ValueHint};

use super::connection::ConnectionArgs;

/// Write the report on a rollout, from the fleet's log alone
///
/// It has the timeline, the time to protect 50, 90 and 100 % of the nodes, and each node's exposure
/// and pauses. It says who decided what, what differed from the plan, and what was prevented.
///
/// With --log-key or --policy, the log is checked as by `suture audit verify`, and the exit code is 5
/// if it was changed. Otherwise the report says that it is not verified.
#[derive(Debug, Args)]
pub(crate) struct ReportArgs {
    /// The name of the rollout
    pub(crate) rollout: String,

    /// Read this file of `suture fleet export` instead of asking the server
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) log: Option<PathBuf>,

    /// The public key of the log, or a file with it, such as the server's `log.vkey`
    #[arg(long, value_name = "KEY")]
    pub(crate) log_key: Option<String>,

    /// A file with the keys of logs and witnesses, and how many must have signed (C2SP tlog-policy)
    #[arg(long, value_name = "FILE", conflicts_with = "log_key", value_hint = ValueHint::FilePath)]
    pub(crate) policy: Option<PathBuf>,

    /// Which format [default: by the ending of the output file, or else markdown]
    #[arg(long, value_enum)]
    pub(crate) format: Option<ReportFormat>,

    /// Where to write the report; Markdown gets its plots as files beside it [default: standard output]
    #[arg(short, long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) output: Option<PathBuf>,

    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
}

/// The format of a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum ReportFormat {
    Markdown,
    Html,
    Json,
}
