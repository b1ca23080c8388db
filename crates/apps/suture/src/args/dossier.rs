//! `suture dossier …`

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum, ValueHint};
use suture_case::names::CaseId;

use super::case::CasesDirArgs;

/// Write, check and print the document that goes with a patch
///
/// The dossier records risks, compatibility, rollback and monitoring in one TOML file. Suture fills
/// in what it can compute. Open questions begin with `??`.
#[derive(Debug, Args)]
pub(crate) struct DossierArgs {
    #[command(subcommand)]
    pub(crate) command: DossierCommand,
}

/// What to do with a dossier.
#[derive(Debug, Subcommand)]
pub(crate) enum DossierCommand {
    New(DossierNewArgs),
    Lint(DossierLintArgs),
    Render(DossierRenderArgs),
}

/// Draft a dossier
#[derive(Debug, Args)]
pub(crate) struct DossierNewArgs {
    /// The deltas, one for each build of the program
    #[arg(value_name = "DELTA", required = true, value_hint = ValueHint::FilePath)]
    pub(crate) deltas: Vec<PathBuf>,

    /// The output of `suture build --json` that made one of the deltas; can be repeated
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) provenance: Vec<PathBuf>,

    /// The case that the patch is for; severity, due date and consensus class come from its record
    #[arg(long, value_name = "ID")]
    pub(crate) case: Option<CaseId>,

    #[command(flatten)]
    pub(crate) place: CasesDirArgs,

    /// Take the answers from this earlier dossier, for deltas that were made again
    ///
    /// It may be the output file, which is then replaced. Comments are not kept.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) from: Option<PathBuf>,

    /// Where to write the dossier; an existing file is not replaced
    #[arg(short, long, value_name = "FILE", default_value = "dossier.toml", value_hint = ValueHint::FilePath)]
    pub(crate) output: PathBuf,
}

/// List the open questions of a dossier: the line, the question, and who usually knows the answer
///
/// The exit code is 5 if there are any. Then no bundle can be made.
#[derive(Debug, Args)]
pub(crate) struct DossierLintArgs {
    /// The dossier, or a bundle
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) file: PathBuf,

    /// The deltas, to check what the dossier says about them
    #[arg(value_name = "DELTA", value_hint = ValueHint::FilePath)]
    pub(crate) deltas: Vec<PathBuf>,
}

/// Print a dossier and its runbook, as Markdown or HTML
///
/// The runbook has the exact commands for this patch.
#[derive(Debug, Args)]
pub(crate) struct DossierRenderArgs {
    /// The dossier, or a bundle
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) file: PathBuf,

    /// Which document [default: both]
    #[arg(long, value_enum, value_name = "dossier|runbook", hide_possible_values = true)]
    pub(crate) paper: Option<DocumentChoice>,

    /// Which format [default: both]
    #[arg(long, value_enum, value_name = "markdown|html", hide_possible_values = true)]
    pub(crate) format: Option<FormatName>,

    /// Write to this directory; without it, one document is printed, and needs --paper and --format
    #[arg(short, long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) output: Option<PathBuf>,

    /// The name of the bundle in the runbook, if FILE is not a bundle
    #[arg(long, value_name = "NAME", default_value = "fix.bundle")]
    pub(crate) bundle: String,
}

/// Which paper.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum DocumentChoice {
    /// What was decided and why.
    Dossier,
    /// What is typed and watched.
    Runbook,
}

/// In which form.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum FormatName {
    /// `CommonMark` with tables.
    Markdown,
    /// A page without anything from elsewhere.
    Html,
}
