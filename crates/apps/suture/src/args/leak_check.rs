//! The arguments of `suture leak-check`.

use std::path::PathBuf;

use clap::{Args, ValueHint};
use suture_case::values::Line;

/// Search public files for traces of a fix that is not public yet
///
/// The search terms come from the case (ids, title), from deltas (names of functions and source
/// files) and from the text of the fix. Capital letters, spelling variants and line breaks don't
/// matter. Encoded text is found too, and archives are unpacked.
///
/// Files that can't be searched are listed: unpack or read them yourself.
///
/// The exit code is 0 if nothing was found, and 5 if something was found or could not be searched.
/// Keep the answer secret: it shows what it found.
#[derive(Debug, Args)]
pub(crate) struct LeakCheckArgs {
    /// Files and directories that are public, or will be
    #[arg(value_name = "FILE", required = true, value_hint = ValueHint::AnyPath)]
    pub(crate) files: Vec<PathBuf>,

    /// A case that is not public, or its directory; can be repeated
    #[arg(long, value_name = "CASE")]
    pub(crate) case: Vec<PathBuf>,

    /// A delta with the fix; can be repeated
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) delta: Vec<PathBuf>,

    /// The fix, as `git diff` or `diff -u` writes it; can be repeated
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) fix: Vec<PathBuf>,

    /// Another term to search for; can be repeated
    #[arg(long, value_name = "TEXT")]
    pub(crate) term: Vec<Line>,

    /// A term that everybody knows, and that reveals nothing; can be repeated
    #[arg(long = "allow-term", alias = "known", value_name = "TEXT")]
    pub(crate) known: Vec<Line>,

    /// The directory of all cases
    #[arg(long, value_name = "DIR", default_value = "cases", value_hint = ValueHint::DirPath)]
    pub(crate) cases: PathBuf,
}
