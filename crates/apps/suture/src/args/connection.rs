//! The options with which an operator reaches the server of a fleet.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueHint};

use super::duration;

/// Which server, and who asks.
#[derive(Debug, Args)]
#[command(next_display_order = 800)]
pub(crate) struct ConnectionArgs {
    /// The URL of the server, or several with commas between them [default: `SUTURE_SERVER`]
    #[arg(long, global = true, value_name = "URL", value_hint = ValueHint::Url)]
    pub(crate) server: Option<String>,

    /// The fleet's `ca.pem` [default: `SUTURE_SERVER_CA`]
    #[arg(long, global = true, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) ca: Option<PathBuf>,

    /// Sign with this private key; without a key, the token in `SUTURE_TOKEN` is used
    #[arg(long, global = true, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) key: Option<PathBuf>,

    /// Sign with this key of ssh-agent: its fingerprint (SHA256:…) or its comment
    #[arg(long, global = true, value_name = "KEYID", conflicts_with = "key")]
    pub(crate) agent: Option<String>,

    /// How long to repeat a request while the server is unavailable [default: 30s]
    #[arg(long, global = true, value_name = "TIME", value_parser = duration::timeout)]
    pub(crate) timeout: Option<Duration>,
}

/// Why an operator acts.
#[derive(Debug, Args)]
pub(crate) struct Reason {
    /// Your reason, for the fleet's log
    #[arg(long = "reason", value_name = "TEXT", default_value = "", hide_default_value = true)]
    pub(crate) text: String,
}
