//! Opens bundles, and refuses those that are not sound.

use std::path::Path;

use suture_authorization::Gaps;
use suture_bundle::dossier::{Dossier, ParseError};
use suture_bundle::{Bundle, Contents, Facts};

use crate::Failure;

/// Parses a bundle and its contents. Another kind of file is a usage error, and an invalid bundle
/// is a refusal.
pub fn open<'a>(path: &Path, bytes: &'a [u8]) -> Result<(Bundle<'a>, Contents<'a>), Failure> {
    let bundle = Bundle::read(bytes).map_err(|error| {
        let failure = if error.is_foreign() {
            Failure::usage(format!("`{}` is not a bundle that can be used", path.display()))
        } else {
            refused(path)
        };
        failure.why(&error).help(error.help())
    })?;
    let contents = Contents::read(&bundle).map_err(|error| refused(path).why(&error).help(error.help()))?;
    Ok((bundle, contents))
}

/// Refuses a bundle that fails the structural checks of `bundle verify`. Signatures are not
/// checked.
pub fn require_sound(path: &Path, bytes: &[u8]) -> Result<(), Failure> {
    let (_, contents) = open(path, bytes)?;
    match dossier_fault(&contents) {
        None => Ok(()),
        Some(fault) => Err(refused(path)
            .why(&fault)
            .help("complete the dossier, and make the bundle again with `suture bundle create`")),
    }
}

fn refused(path: &Path) -> Failure {
    Failure::refused(format!("the bundle `{}` is refused", path.display()))
}

/// Refuses a full update in a command that works on deltas.
pub fn require_deltas(path: &Path, contents: &Contents<'_>, help: &str) -> Result<(), Failure> {
    let refused =
        || Failure::usage(format!("`{}` is a full update, and has no delta", path.display())).help(help);
    contents.update.as_ref().map_or(Ok(()), |_| Err(refused()))
}

/// Describes the parse error or the open questions of a bundle's dossier, if it has any.
pub fn dossier_fault(contents: &Contents<'_>) -> Option<String> {
    let dossier = match Dossier::parse(contents.dossier) {
        Ok(dossier) => dossier,
        Err(error) => return Some(error.to_string()),
    };
    let facts: Vec<Facts> = contents.facts();
    Gaps::of(&dossier, &facts).map(|gaps| gaps.to_string())
}

/// Says why the dossier in a file is of no use.
pub fn unusable_dossier(path: &Path, error: &ParseError) -> Failure {
    Failure::usage(format!("`{}` is not a dossier that can be used", path.display()))
        .why(error)
        .help(error.help())
}
