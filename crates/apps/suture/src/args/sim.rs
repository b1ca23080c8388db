//! The arguments of `suture sim`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, ValueHint, value_parser};
use suture_sim::NODES_MAX;

use super::duration;

/// Simulate rollouts in virtual time, with faults
///
/// A seed decides a fleet, a plan, a patch and faults. The real state machine rolls the patch out,
/// and each step is checked against invariants. No server or process is touched.
///
/// If a seed breaks an invariant, the command shows the simplest variant that breaks it too. The
/// exit code is 1 then.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct SimArgs {
    #[command(subcommand)]
    pub(crate) command: Option<SimCommand>,

    /// The seed to run, or the first of several
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    pub(crate) seed: u64,

    /// Run this many seeds, and count how they end
    #[arg(long, value_name = "COUNT", value_parser = value_parser!(u64).range(1..))]
    pub(crate) seeds: Option<u64>,

    /// Print what happened and why
    #[arg(long, conflicts_with = "seeds")]
    pub(crate) explain: bool,

    /// The size of the fleet [default: by the seed, mostly 3 to 10]
    #[arg(long, value_name = "COUNT", value_parser = value_parser!(u32).range(3..=NODES_MAX as i64))]
    pub(crate) nodes: Option<u32>,
}

/// What to simulate instead of seeds.
#[derive(Debug, Subcommand)]
pub(crate) enum SimCommand {
    Plan(SimPlanArgs),
}

/// Predict how long a plan takes, and how far a bad patch would get
///
/// The plan is compared with shorter and longer soaks, with a single canary, and with a rolling
/// restart. The fleet has no faults, and its nodes are alike.
#[derive(Debug, Args)]
pub(crate) struct SimPlanArgs {
    /// The plan; see `suture help plan-format`
    #[arg(value_hint = ValueHint::FilePath)]
    pub(crate) plan: PathBuf,

    /// How many nodes the plan is for
    #[arg(long, value_name = "COUNT", default_value_t = 100)]
    pub(crate) nodes: usize,

    /// The requests that each node serves in a second
    #[arg(long, value_name = "COUNT", default_value_t = 100)]
    pub(crate) requests: u32,

    /// How many of them fail without a patch
    #[arg(long, value_name = "PERCENT", default_value_t = 1.0)]
    pub(crate) errors: f64,

    /// How long a node needs for a restart, until it serves again
    #[arg(long, value_name = "TIME", default_value = "1m", value_parser = duration::span)]
    pub(crate) restart: Duration,
}
