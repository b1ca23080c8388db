//! `suture agent`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueHint};

/// Keep the patches of this machine as its settings say
///
/// The agent applies the bundles of a folder or of a channel to all processes that need them, as far as
/// the policy of this machine allows it, and again when a program is restarted. A patch that is new here
/// is on probation: if a check fails or the program crashes, the agent takes it back.
///
/// Without a command, it runs until it is told to stop. Patches stay in place then.
#[derive(Debug, Args)]
pub(crate) struct AgentArgs {
    #[command(subcommand)]
    pub(crate) command: Option<AgentCommand>,

    /// The settings (`suture help agent-settings`)
    #[arg(long, value_name = "FILE", default_value = "/etc/suture/agent.toml", value_hint = ValueHint::FilePath)]
    pub(crate) settings: PathBuf,

    /// The directory for the agent's persistent state
    #[arg(long, value_name = "DIR", default_value = "/var/lib/suture/agent", global = true, value_hint = ValueHint::DirPath)]
    pub(crate) state: PathBuf,
}

/// What to do with the agent that runs.
#[derive(Debug, Subcommand)]
pub(crate) enum AgentCommand {
    /// Show what is patched, what is not, and why
    Status,
    /// Retry a patch that was rolled back, or withheld from a program after crashes
    Retry {
        /// The file name of a bundle, or the beginning of its digest
        bundle: String,
    },
    /// Do one piece of work for the agent
    #[command(hide = true)]
    Worker,
}
