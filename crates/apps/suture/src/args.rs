//! The commands and their options. The help texts are the manual: they describe each command's
//! effect, refusals and exit codes.

pub(crate) mod advisory;
pub(crate) mod agent;
pub(crate) mod audit;
mod build;
mod bundle;
pub(crate) mod case;
pub(crate) mod channel;
mod check_recipe;
pub(crate) mod connection;
mod diff;
mod dossier;
pub(crate) mod drill;
mod duration;
pub(crate) mod exposure;
pub(crate) mod fleet;
mod help;
mod key;
pub(crate) mod leak_check;
mod policy;
mod processes;
mod rehearse;
pub(crate) mod report;
mod reproduce;
pub(crate) mod rollout;
pub(crate) mod server;
pub(crate) mod short_way;
mod sign;
mod signer;
pub(crate) mod sim;
mod statements;

use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, Args, ColorChoice, Parser, Subcommand, ValueEnum, ValueHint};

pub(crate) use build::BuildArgs;
pub(crate) use bundle::{
    BundleArgs, BundleCommand, BundleCreateArgs, BundleDiffArgs, BundleShowArgs, BundleVerifyArgs,
};
pub(crate) use check_recipe::CheckRecipeArgs;
pub(crate) use diff::{ComparisonArgs, DiffArgs};
pub(crate) use dossier::{
    DocumentChoice, DossierArgs, DossierCommand, DossierLintArgs, DossierNewArgs, DossierRenderArgs,
    FormatName,
};
pub(crate) use help::{described, parse};
pub(crate) use key::{KeyArgs, KeyCommand, KeyNewArgs, KeyShowArgs, KeyType};
pub(crate) use policy::{
    PolicyArgs, PolicyCheckArgs, PolicyCommand, PolicyRouteArgs, PolicyShowArgs, PolicyTestArgs,
    PolicyTryArgs,
};
pub(crate) use processes::ProcessArgs;
pub(crate) use rehearse::RehearseArgs;
pub(crate) use reproduce::ReproduceArgs;
pub(crate) use sign::{SignArgs, Withdraw};
pub(crate) use signer::SignerArgs;
pub(crate) use statements::StatementsArgs;

/// Patch running Linux programs without a restart
///
/// On one machine, `sudo suture fix` patches the vulnerabilities that have an update. For a team, start
/// with `suture init`. Use the other commands to run each step manually, or to patch your own programs.
#[derive(Debug, Parser)]
#[command(name = "suture", version, max_term_width = 100)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub(crate) command: Command,

    /// Print exactly one JSON document to standard output
    #[arg(long, global = true, display_order = 900)]
    pub(crate) json: bool,

    /// Log more to standard error: -v results, -vv each step, -vvv everything
    #[arg(short, long, global = true, action = clap::ArgAction::Count, display_order = 901)]
    pub(crate) verbose: u8,

    /// When to use colours
    #[arg(long, global = true, value_enum, value_name = "WHEN", default_value_t = ColorChoice::Auto, display_order = 902)]
    pub(crate) color: ColorChoice,
}

/// What to do.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Fix(short_way::FixArgs),
    Init(short_way::InitArgs),
    #[command(name = suture_workflow::team::init::INSTALL_COMMAND, hide = true)]
    InitServices {
        #[arg(long)]
        builder: bool,
    },
    #[command(name = suture_workflow::team::chart::UNPACK_COMMAND, hide = true)]
    InitPod {
        packed: PathBuf,
        directory: PathBuf,
    },
    Join(short_way::JoinArgs),
    Leave(short_way::LeaveArgs),
    Propose(short_way::ProposeArgs),
    Approve(short_way::ApproveArgs),
    People(short_way::PeopleArgs),
    Builder(short_way::BuilderArgs),
    Diff(DiffArgs),
    Build(Box<BuildArgs>),
    #[command(name = suture_host::pipeline::COMMAND, hide = true)]
    BuildRequest {
        file: PathBuf,
    },
    Inspect(InspectArgs),
    Ps(PsArgs),
    Doctor(DoctorArgs),
    Apply(ApplyArgs),
    Toggle(ToggleArgs),
    Revert(RevertArgs),
    Agent(agent::AgentArgs),
    Server(server::ServerArgs),
    Fleet(fleet::FleetArgs),
    Rollout(rollout::RolloutArgs),
    Exposure(exposure::ExposureArgs),
    Drill(drill::DrillArgs),
    Report(report::ReportArgs),
    Sim(sim::SimArgs),
    Case(Box<case::CaseArgs>),
    Policy(PolicyArgs),
    Key(KeyArgs),
    Sign(SignArgs),
    Statements(StatementsArgs),
    Dossier(DossierArgs),
    Bundle(BundleArgs),
    Reproduce(ReproduceArgs),
    Rehearse(RehearseArgs),
    CheckRecipe(CheckRecipeArgs),
    #[command(name = suture_rehearsal::INSIDE_COMMAND, hide = true)]
    RehearsalSandbox,
    #[command(name = suture_rehearsal::CONNECT_COMMAND, hide = true)]
    RehearsalConnections,
    Audit(audit::AuditArgs),
    Channel(channel::ChannelArgs),
    Fetch(channel::FetchArgs),
    Advisory(Box<advisory::AdvisoryArgs>),
    LeakCheck(leak_check::LeakCheckArgs),
    Completions(CompletionsArgs),
    ManPages(ManPagesArgs),
}

/// Show what a delta or a bundle contains
///
/// Other tools can read both: a delta is an ELF file (`readelf -a`, `nm`, `objdump -dr`), a bundle is
/// a tar archive.
#[derive(Debug, Args)]
pub(crate) struct InspectArgs {
    /// The delta or the bundle
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) file: PathBuf,

    /// Show the machine code of one function, or of all functions in the delta
    ///
    /// With --old, old and new code stand side by side, and the differences are marked.
    #[arg(long, value_name = "FUNCTION", num_args = 0..=1, default_missing_value = "")]
    pub(crate) disasm: Option<String>,

    /// The build that the delta is for; the delta itself does not contain the old code
    #[arg(long, value_name = "FILE", requires = "disasm", value_hint = ValueHint::FilePath)]
    pub(crate) old: Option<PathBuf>,
}

/// List processes, the patches that they have, and whether they can be patched
///
/// The list of patches is read from the memory of the processes. Without --pid, --name or --unit all
/// processes are listed that you may examine.
#[derive(Debug, Args)]
pub(crate) struct PsArgs {
    #[command(flatten)]
    pub(crate) processes: ProcessArgs,

    /// Write the symbols of the patches of one process to this directory, for gdb and perf
    ///
    /// Use them with `gdb -p PID -x DIR/patches.gdb` or `perf report --symfs DIR`.
    #[arg(long, value_name = "DIR", requires = "ProcessArgs", value_hint = ValueHint::DirPath)]
    pub(crate) symbols: Option<PathBuf>,

    /// List only processes that run an old version, with the verdict for each vulnerability
    ///
    /// It uses the package lists and advisories that are here; `suture fix --dry-run` refreshes them.
    /// It downloads waiting package updates to read their changelogs.
    #[arg(long)]
    pub(crate) outdated: bool,

    /// The advisories, as for `suture fix`
    #[arg(long, value_name = "DIR|URL", requires = "outdated", value_hint = ValueHint::DirPath, hide_short_help = true)]
    pub(crate) advisories: Option<PathBuf>,

    /// A bundle, or a directory of bundles, that says what a patch is for [default: the agent's]
    #[arg(long, value_name = "PATH", requires = "outdated", value_hint = ValueHint::AnyPath)]
    pub(crate) bundles: Vec<PathBuf>,

    #[command(flatten)]
    pub(crate) place: case::CasesDirArgs,
}

/// Check whether this machine, a program or a process is ready for patches
///
/// Without arguments, Suture checks the kernel, Yama, the sandboxes, Go and the free disk space, and
/// prints the remedies. The exit code is 3 if a check fails.
///
/// For a file, the output says what it lacks for making a delta, and which functions can't be
/// replaced while it runs. The exit code is 3 if no delta can be made, so that the tests of a project
/// can check each release.
///
/// For a process, the output also says whether it can be patched. The exit code is 4 if not.
#[derive(Debug, Args)]
pub(crate) struct DoctorArgs {
    /// An executable, a shared library, or the id of a process
    #[arg(value_name = "FILE|PID", value_hint = ValueHint::FilePath, conflicts_with = "ProcessArgs")]
    pub(crate) target: Option<PathBuf>,

    #[command(flatten)]
    pub(crate) processes: ProcessArgs,

    /// Only write the library for a JVM that takes no attachment; start that with -agentpath:FILE
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, conflicts_with_all = ["target", "ProcessArgs"])]
    pub(crate) jvm_agent: Option<PathBuf>,
}

/// Apply a patch to running processes
///
/// Suture stops the threads of a process for a moment and examines their stacks. If no thread is in a
/// function that the patch replaces, the new code is switched on. Otherwise the process keeps running, and
/// Suture tries again until --timeout. A process that refuses stays unchanged, and the output says why.
///
/// The policy of this machine is checked first, with the statements in FILE.intoto.jsonl. The exit code
/// is 5 if it refuses; `suture policy check FILE` shows the reasons.
#[derive(Debug, Args)]
pub(crate) struct ApplyArgs {
    /// The delta, or a bundle
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) file: PathBuf,

    /// More deltas, such as those of the other jars of a release. A JVM switches to all of them at once
    #[arg(value_name = "DELTA", value_hint = ValueHint::FilePath, value_parser = processes::further_delta)]
    pub(crate) more: Vec<PathBuf>,

    #[command(flatten)]
    pub(crate) target: TargetArgs,

    #[command(flatten)]
    pub(crate) stop: StopArgs,

    /// Put the patch into the process but leave it off; `suture toggle FILE enable` switches it on
    #[arg(long)]
    pub(crate) dark: bool,

    /// Replace earlier patches of the same program, unless this patch is based on them
    ///
    /// Old and new patches are exchanged in one stop, so that the unpatched code never runs. The output
    /// names the fixes that are dropped.
    #[arg(long, conflicts_with = "dark")]
    pub(crate) replace: bool,

    #[command(flatten)]
    pub(crate) trust: TrustArgs,
}

/// Switch an applied patch on or off
///
/// The patch stays in the process, so this is the fastest way to switch between the old and the new code.
#[derive(Debug, Args)]
pub(crate) struct ToggleArgs {
    /// The delta or bundle, or the id of the delta or the beginning of the id
    #[arg(value_name = "FILE|PATCH-ID")]
    pub(crate) patch: String,

    /// `enable` to run the new code, `disable` to run the old code; `on` and `off` mean the same
    #[arg(value_enum, value_name = "enable|disable", hide_possible_values = true)]
    pub(crate) switch: Switch,

    #[command(flatten)]
    pub(crate) trust: TrustArgs,

    #[command(flatten)]
    pub(crate) target: TargetArgs,

    #[command(flatten)]
    pub(crate) stop: StopArgs,
}

/// Remove a patch from running processes, or all their patches
///
/// The process runs its old code again. Data that the new code has written stays as it is. Patches that
/// are based on this one have to be removed first; the refusal lists them in order.
#[derive(Debug, Args)]
pub(crate) struct RevertArgs {
    /// The delta or bundle, or the id of the delta or the beginning of the id; without it, all patches are removed in one stop
    #[arg(value_name = "FILE|PATCH-ID")]
    pub(crate) patch: Option<String>,

    #[command(flatten)]
    pub(crate) target: TargetArgs,

    #[command(flatten)]
    pub(crate) stop: StopArgs,
}

/// Who is trusted.
#[derive(Debug, Args)]
pub(crate) struct TrustArgs {
    /// The trust directory with `root.toml`, rules in `policy/*.cedar`, and `node.toml`
    ///
    /// Without this option, `SUTURE_TRUST_DIR` names it, or else it is `/etc/suture/trust`. If there is
    /// none, any patch may run, and a note says that nothing was verified.
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) trust: Option<PathBuf>,

    /// The case that the patch is for, if rules ask about it
    ///
    /// Its record is read on this machine, never from the bundle. A bundle that names another case is
    /// refused. Without this option, rules about cases don't apply.
    #[arg(long, value_name = "CASE")]
    pub(crate) case: Option<suture_case::names::CaseId>,

    /// The directory of all cases
    #[arg(long, value_name = "DIR", default_value = "cases", requires = "case", value_hint = ValueHint::DirPath)]
    pub(crate) cases: PathBuf,
}

/// Which processes an operation is for.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("target").required(true).multiple(true).args(["pid", "name", "unit", "all"]))]
pub(crate) struct TargetArgs {
    #[command(flatten)]
    pub(crate) processes: ProcessArgs,

    /// All processes that the patch applies to and that you may examine
    #[arg(long, conflicts_with = "ProcessArgs")]
    pub(crate) all: bool,
}

/// How long to try, and how.
#[derive(Debug, Args)]
pub(crate) struct StopArgs {
    /// How long to try while a thread is in the way, such as 500ms, 10s or 1m30s; 0 tries once
    #[arg(long = "timeout", alias = "deadline", value_name = "TIME", default_value = "10s", value_parser = duration::timeout)]
    pub(crate) deadline: Duration,

    /// Stop every thread, even where blocked threads could be left alone
    ///
    /// By default, a process with many blocked threads is patched in a moment in which nothing else
    /// runs on any CPU, a few hundred microseconds. This option stops its threads one by one instead.
    #[arg(long)]
    pub(crate) stop_all: bool,
}

/// Which code runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Switch {
    /// The new code.
    #[value(name = "enable", alias = "on")]
    On,
    /// The old code.
    #[value(name = "disable", alias = "off")]
    Off,
}

/// Print the completion script for a shell
///
/// For bash: `suture completions bash > ~/.local/share/bash-completion/completions/suture`
#[derive(Debug, Args)]
pub(crate) struct CompletionsArgs {
    /// The shell
    pub(crate) shell: clap_complete::Shell,
}

/// Write a manual page for each command, as packages need them
#[derive(Debug, Args)]
#[command(hide = true)]
pub(crate) struct ManPagesArgs {
    /// An existing directory
    #[arg(value_hint = ValueHint::DirPath)]
    pub(crate) directory: PathBuf,
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn the_command_surface_is_consistent() {
        Arguments::command().debug_assert();
    }
}
