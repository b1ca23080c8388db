//! `suture reproduce`: arguments.

use std::path::PathBuf;

use clap::{Args, ValueHint};
use suture_trust::Role;

/// Build the deltas of a bundle again from source, and compare
///
/// The dossier in the bundle says how they were made. Both builds are made from a copy of your own
/// source tree. The build command of the dossier runs in a sandbox of bubblewrap, without a network.
///
/// With a key, a `reproduced` statement is signed if the same deltas come out. Otherwise the answer
/// shows the differences, nothing is signed, and the exit code is 5.
#[derive(Debug, Args)]
pub(crate) struct ReproduceArgs {
    /// The bundle
    #[arg(value_name = "BUNDLE", value_hint = ValueHint::FilePath)]
    pub(crate) file: PathBuf,

    /// The source tree without the fix, at the revision that the dossier names; a published jar needs none
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) source: Option<PathBuf>,

    /// The file or process that runs, if the author has given it for a Go program
    #[arg(long, value_name = "FILE|PID", value_hint = ValueHint::FilePath)]
    pub(crate) running: Option<PathBuf>,

    /// The fix, if the bundle does not contain it; can be repeated
    #[arg(long = "patch", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) patches: Vec<PathBuf>,

    /// Build only this delta: its name in the bundle, its id, or the beginning of the id; can be
    /// repeated
    ///
    /// Policies count your statement once you have built all deltas, if necessary on several
    /// machines.
    #[arg(long = "delta", value_name = "NAME")]
    pub(crate) deltas: Vec<String>,

    /// A delta that one in the bundle is based on, if the bundle does not contain it; can be
    /// repeated
    #[arg(long = "base", alias = "on", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) on: Vec<PathBuf>,

    /// The file with the critical code [default: suture.toml in the source tree]
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) critical: Option<PathBuf>,

    /// Your role: builder or reviewer
    #[arg(long = "role", alias = "as", value_name = "ROLE", default_value = "builder")]
    pub(crate) role: Role,

    #[command(flatten)]
    pub(crate) signer: super::SignerArgs,

    /// Add the statement to this file [default: BUNDLE.intoto.jsonl]
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) statements: Option<PathBuf>,
}
