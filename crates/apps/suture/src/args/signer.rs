//! The options that select a key, for commands in which signing is optional.

use std::path::PathBuf;

use clap::{Args, ValueHint};

/// The key that signs, if one does.
#[derive(Debug, Args)]
#[group(id = "signing", multiple = false)]
pub(crate) struct SignerArgs {
    /// Sign with this private key
    ///
    /// Type the passphrase, or put it into the first line of the file that `SUTURE_PASSPHRASE_FILE`
    /// names.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) key: Option<PathBuf>,

    /// Sign with this key of ssh-agent: its fingerprint (SHA256:…) or its comment
    #[arg(long, value_name = "KEYID")]
    pub(crate) agent: Option<String>,
}
