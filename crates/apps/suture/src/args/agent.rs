//! `suture agent`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueHint};
use suture_node::{DEFAULT_SETTINGS, DEFAULT_STATE};

/// Keep this machine's processes patched according to the agent's settings
///
/// The agent applies the bundles of a folder or of a channel to all processes that need them, as far as
/// the policy of this machine allows it, and again when a program is restarted. A patch that is new here
/// is on probation: if a check fails or the program crashes, the agent reverts it.
///
/// With --server, it joins a fleet. The server says which bundles to switch on and off, and the trust
/// root of this machine still decides whether they may run.
///
/// Without a command, it runs until it is stopped. Patches stay in place then.
#[derive(Debug, Args)]
pub(crate) struct AgentArgs {
    #[command(subcommand)]
    pub(crate) command: Option<AgentCommand>,

    /// The settings (`suture help agent-settings`)
    #[arg(long, value_name = "FILE", default_value = DEFAULT_SETTINGS, value_hint = ValueHint::FilePath)]
    pub(crate) settings: PathBuf,

    /// Only check the settings, and list the signals that gates can use
    #[arg(long)]
    pub(crate) check: bool,

    /// Join the fleet of this server; commas separate its replicas
    #[arg(long, value_name = "URL", value_delimiter = ',', value_hint = ValueHint::Url)]
    pub(crate) server: Vec<String>,

    /// The server's `ca.pem`
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) ca: Option<PathBuf>,

    /// The file with the token from `suture fleet invite`
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) token_file: Option<PathBuf>,

    /// The directory for the agent's persistent state
    #[arg(long, value_name = "DIR", default_value = DEFAULT_STATE, global = true, value_hint = ValueHint::DirPath)]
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
