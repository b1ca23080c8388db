//! The arguments of `suture rollout`.

use std::num::NonZeroUsize;
use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand, ValueHint};

use super::connection::{ConnectionArgs, Reason};

/// Roll a bundle out over a fleet in stages, and control the rollout
///
/// Each command returns when the server has stored the request. `suture rollout watch` waits for the nodes.
///
/// The exit code is 4 if the request doesn't fit the state of the rollout, and 5 if your role or the
/// policy doesn't allow it.
#[derive(Debug, Args)]
pub(crate) struct RolloutArgs {
    #[command(subcommand)]
    pub(crate) command: RolloutCommand,

    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
}

/// What to do with a rollout.
#[derive(Debug, Subcommand)]
pub(crate) enum RolloutCommand {
    /// Check a plan, and show its stages, gates, windows and limits as they are understood
    ///
    /// If a server is named, its fleet must have the plan's nodes, labels, regions, groups and signals.
    Check {
        /// The plan file; see `suture help plan-format`
        #[arg(value_hint = ValueHint::FilePath)]
        plan: PathBuf,

        #[command(flatten)]
        fit: FitArgs,
    },
    Create(CreateArgs),
    /// Send a bundle and its statements to the server, for example after a late approval
    Upload {
        /// The bundle
        #[arg(value_hint = ValueHint::FilePath)]
        bundle: PathBuf,

        /// The file of signed statements [default: BUNDLE.intoto.jsonl]
        #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
        statements: Option<PathBuf>,
    },
    /// List the rollouts, the newest first
    List,
    /// Show the stages, gates, nodes and approvals of a rollout, and what it waits for
    Status(RolloutName),
    /// Follow a rollout until it ends
    ///
    /// A terminal gets a live screen, and a pipe one line for each change. With --json, only the last
    /// status is printed. If the server goes away, the command waits for 10 minutes, or for --timeout.
    ///
    /// The exit code is 0 if the rollout completed, and 4 if it was rolled back or aborted.
    Watch(RolloutName),
    #[command(flatten)]
    Steer(SteerCommand),
}

/// What a rollout can be told.
#[derive(Debug, Subcommand)]
pub(crate) enum SteerCommand {
    /// Begin with the first stage
    Start(SteerArgs),
    /// Patch no more nodes
    Pause(SteerArgs),
    /// Finish the current stage, and don't begin the next
    Hold(SteerArgs),
    /// End a pause or a hold, and acknowledge the alarms
    Resume(SteerArgs),
    /// Approve a stage, or end its soak early
    Promote {
        #[command(flatten)]
        args: SteerArgs,

        /// Refuse unless the rollout is in this stage [default: the current one]
        #[arg(long, value_name = "NUMBER", value_parser = stage)]
        stage: Option<usize>,
    },
    /// Patch the nodes of the current stage although a gate lacks data
    Waive {
        #[command(flatten)]
        args: SteerArgs,

        /// The name of the gate
        gate: String,
    },
    /// Stop permanently; patched nodes keep the patch
    Abort(SteerArgs),
    /// Roll the patch back
    Rollback {
        #[command(flatten)]
        args: SteerArgs,

        /// Leave earlier stages patched, and pause at this one; 1 ends the rollout
        #[arg(long, value_name = "NUMBER", default_value = "1", value_parser = stage)]
        from_stage: usize,

        /// Roll back all nodes at once, even if a consensus group can't spare them. For a full
        /// update, that restarts them all together
        #[arg(long, conflicts_with = "from_stage")]
        now: bool,
    },
    /// Name the point at which a group changes its rule, and arm the nodes for it; needs a key
    Arm(PointArgs),
    /// Approve that point; needs the key of somebody else
    ///
    /// The rule then changes at the point, unless it is called off before. After the point, the patch
    /// can't be rolled back.
    Activate(PointArgs),
    /// Call an activation off; the nodes keep the patch and the old rule
    CallOff(SteerArgs),
    /// Exclude a node, and revert its patch; needs --reason
    Skip(MemberArgs),
    /// Try a node again that was skipped or has used up its attempts
    Retry(MemberArgs),
    /// Patch nodes that are unhealthy because of the bug that the patch fixes; needs --reason
    ///
    /// They get the patch in their turn, although their checks fail or they lag behind their consensus
    /// group. A check that already failed before the patch is ignored until it has passed once. Gates,
    /// limits and the margin of each group still hold.
    Rescue {
        #[command(flatten)]
        args: SteerArgs,

        /// The names of the nodes
        #[arg(required = true, value_name = "NODE")]
        nodes: Vec<String>,
    },
    /// Continue with a changed plan; the current stage restarts
    Replace {
        #[command(flatten)]
        args: SteerArgs,

        /// The new plan file; it must keep the labels, and the stages that have passed
        #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
        plan: PathBuf,

        #[command(flatten)]
        fit: FitArgs,
    },
}

impl SteerCommand {
    /// The rollout and the reason.
    pub(crate) fn args(&self) -> &SteerArgs {
        match self {
            Self::Start(args)
            | Self::Pause(args)
            | Self::Hold(args)
            | Self::Resume(args)
            | Self::Abort(args)
            | Self::CallOff(args)
            | Self::Promote { args, .. }
            | Self::Waive { args, .. }
            | Self::Rollback { args, .. }
            | Self::Rescue { args, .. }
            | Self::Replace { args, .. }
            | Self::Arm(PointArgs { args, .. })
            | Self::Activate(PointArgs { args, .. })
            | Self::Skip(MemberArgs { args, .. })
            | Self::Retry(MemberArgs { args, .. }) => args,
        }
    }
}

/// How strictly a plan is held against the fleet.
#[derive(Debug, Args)]
pub(crate) struct FitArgs {
    /// Only warn about names that match nothing in the fleet, because nodes that join later will have them
    #[arg(long)]
    pub(crate) nodes_to_come: bool,
}

/// Which rollout.
#[derive(Debug, Args)]
pub(crate) struct RolloutName {
    /// The name of the rollout
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) name: String,
}

/// Which rollout, and why.
#[derive(Debug, Args)]
pub(crate) struct SteerArgs {
    #[command(flatten)]
    pub(crate) rollout: RolloutName,

    #[command(flatten)]
    pub(crate) reason: Reason,
}

/// Which point of which rollout, and why.
#[derive(Debug, Args)]
pub(crate) struct PointArgs {
    #[command(flatten)]
    pub(crate) args: SteerArgs,

    /// The first height, term or time with the new rule
    #[arg(long, value_name = "POINT")]
    pub(crate) at: String,
}

/// Which node of which rollout, and why.
#[derive(Debug, Args)]
pub(crate) struct MemberArgs {
    #[command(flatten)]
    pub(crate) args: SteerArgs,

    /// The name of the node
    pub(crate) node: String,
}

/// Upload a bundle with its statements, and plan its rollout
///
/// The plan is checked as by `suture rollout check`. The output lists the approvals that are present and
/// missing. The rollout can't start while one is missing.
#[derive(Debug, Args)]
pub(crate) struct CreateArgs {
    /// The bundle
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) bundle: PathBuf,

    /// The plan file; see `suture help plan-format`
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) plan: PathBuf,

    /// The file of signed statements [default: BUNDLE.intoto.jsonl]
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) statements: Option<PathBuf>,

    /// A bundle with a full update, which follows by the same plan as the rollout NAME-update
    ///
    /// It starts when this rollout has completed, and keeps to the plan's `[update]`.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) update: Option<PathBuf>,

    /// Start the rollout at once
    #[arg(long)]
    pub(crate) start: bool,

    #[command(flatten)]
    pub(crate) fit: FitArgs,

    #[command(flatten)]
    pub(crate) steer: SteerArgs,
}

fn stage(text: &str) -> Result<usize, &'static str> {
    text.parse().map(NonZeroUsize::get).map_err(|_| "give the number of a stage; the first is 1")
}
