//! The arguments of `suture drill`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand, ValueHint};

use super::connection::{ConnectionArgs, Reason};
use super::duration;

/// Practise rollouts and failures on a staging fleet
///
/// A scenario is a runbook with budgets. A target file says what its patches, faults and probes are
/// at one site. See `suture help drill-format`.
#[derive(Debug, Args)]
pub(crate) struct DrillArgs {
    #[command(subcommand)]
    pub(crate) command: DrillCommand,
}

/// What to do with drills.
#[derive(Debug, Subcommand)]
pub(crate) enum DrillCommand {
    List(ListArgs),
    Run(RunArgs),
    Schedule(ScheduleArgs),
    Report(ReportArgs),
}

/// The fleet, by its target file or by its address.
#[derive(Debug, Args)]
pub(crate) struct SiteArgs {
    /// Take the server and the key from this target file
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    #[arg(conflicts_with_all = ["server", "ca", "key", "agent"])]
    pub(crate) target: Option<PathBuf>,

    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
}

/// List the scenarios
///
/// With a server, it also shows what is due. With a target file, it shows what the site lacks.
#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Print the file of this built-in scenario, as a start for your own
    #[arg(long, value_name = "SCENARIO")]
    pub(crate) print: Option<String>,

    #[command(flatten)]
    pub(crate) site: SiteArgs,
}

/// Run scenarios, and keep their reports in the fleet's log
///
/// A drill harms the fleet on purpose. It then heals its faults and rolls its rollouts back, also
/// after Ctrl-C. The exit code is 1 if a drill failed or was interrupted. It is 2 if a scenario is not
/// applicable, and with --all only if none is.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("which").required(true).args(["scenarios", "all", "due"]))]
pub(crate) struct RunArgs {
    /// The names of scenarios, or files that end in .toml
    #[arg(value_name = "SCENARIO")]
    pub(crate) scenarios: Vec<String>,

    /// Run all scenarios; those that can't be rolled back come last
    #[arg(long)]
    pub(crate) all: bool,

    /// Run the scenarios that are due
    #[arg(long)]
    pub(crate) due: bool,

    /// The target file of the site
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) target: PathBuf,
}

/// Store in the fleet's log when a scenario is due
///
/// The server runs nothing. It records one reminder when the drill is overdue. Have a timer call
/// `suture drill run --due`.
#[derive(Debug, Args)]
pub(crate) struct ScheduleArgs {
    /// The name of the scenario
    pub(crate) scenario: String,

    /// A cron expression, such as "0 9 * * MON"
    #[arg(required_unless_present = "remove")]
    pub(crate) cron: Option<String>,

    /// The time zone of the expression
    #[arg(long, value_name = "NAME", default_value = "UTC")]
    pub(crate) zone: String,

    /// How long after its time the drill is overdue
    #[arg(long, value_name = "TIME", default_value = "24h", value_parser = duration::span)]
    pub(crate) grace: Duration,

    /// Remove the schedule
    #[arg(long, conflicts_with_all = ["cron", "zone", "grace"])]
    pub(crate) remove: bool,

    #[command(flatten)]
    pub(crate) reason: Reason,

    #[command(flatten)]
    pub(crate) site: SiteArgs,
}

/// Show the last report in the fleet's log, and the trend over past drills
#[derive(Debug, Args)]
pub(crate) struct ReportArgs {
    /// Only this scenario
    pub(crate) scenario: Option<String>,

    #[command(flatten)]
    pub(crate) site: SiteArgs,
}
