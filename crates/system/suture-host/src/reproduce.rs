//! Rebuilds the deltas of a bundle independently, and signs that they are identical.
//!
//! ```text
//!  dossier ─► order (builds and fix) ─► rebuild ─► outcome and differences of each delta
//!  source tree ─────────────────────────┘          └─► statement, if all are identical
//! ```

mod order;
mod outcome;
mod rebuild;
mod statement;

use std::path::{Path, PathBuf};

use serde::Serialize;
use suture_audit_log::Subject;
use suture_builder::Stage;
use suture_bundle::Digest;
use suture_trust::Role;

pub use self::outcome::{Difference, Outcome, Reproduction};
pub use self::statement::Signed;
use crate::audit::act::{Act, content};
use crate::signer::BoxedSigner;
use crate::{Failure, bundles, files};

/// What the second person has at hand.
pub struct Request<'a> {
    /// The bundle.
    pub file: &'a Path,
    /// The source tree without the fix.
    pub source: Option<&'a Path>,
    /// The file or process that runs.
    pub running: Option<&'a Path>,
    /// The fixes that the bundle lacks.
    pub patches: &'a [PathBuf],
    /// The names of the deltas to build. Without any, all are built.
    pub deltas: &'a [String],
    /// The base patches that the bundle lacks.
    pub bases: &'a [PathBuf],
    /// The file of critical marks.
    pub critical: Option<&'a Path>,
    /// The role in which they sign.
    pub role: Role,
    /// The file that takes the statement, if not the one beside the bundle.
    pub statements: Option<&'a Path>,
}

/// What begins now.
pub enum Step<'a> {
    /// The dossier's command is about to run.
    Running(&'a str),
    /// A stage of the builds.
    Building(Stage),
    /// The comparison.
    Comparing,
}

/// What came of the builds.
#[derive(Serialize)]
pub struct Reproduced {
    /// The version of this document.
    pub schema: u32,
    /// SHA-256 of the bundle.
    pub id: Digest,
    /// Whether at least one delta came out the same, and none differently.
    pub same: bool,
    /// Each that was chosen.
    pub deltas: Vec<Outcome>,
    /// The statement, one for each build that was made; empty if none was signed.
    pub signed: Vec<Signed>,
}

/// Builds again, and signs with the key that `signer` loads if the deltas are the same.
pub fn reproduce(
    request: &Request<'_>,
    signer: impl FnOnce() -> Result<Option<BoxedSigner>, Failure>,
    act: &Act,
    on_step: &mut dyn FnMut(Step<'_>),
) -> Result<Reproduced, Failure> {
    statement::check_role(request.role)?;
    let bytes = files::read_bundle(request.file)?;
    act.on(content("bundle", &bytes));
    let (bundle, contents) = bundles::open(request.file, &bytes)?;
    bundles::require_deltas(
        request.file,
        &contents,
        "compare the digests in `suture bundle show` with those of the publisher",
    )?;
    let orders = order::orders(request, &bundle, &contents)?;
    // Report an unusable key before the two slow builds.
    let signer = signer()?;
    act.delegate_interruptions();
    let mut built = Vec::new();
    for order in &orders {
        built.push(rebuild::rebuild(order, request, &contents.deltas, on_step)?);
    }
    let mut outcomes: Vec<Outcome> = built.iter().flat_map(|built| built.outcomes.clone()).collect();
    let is_same = settle(&mut outcomes, request.deltas.is_empty());
    let mut document =
        Reproduced { schema: 1, id: Digest::of(&bytes), same: is_same, deltas: outcomes, signed: Vec::new() };
    if let Some(signer) = signer.filter(|_| is_same) {
        act.by(signer.public_key().id().as_str());
        document.signed = statement::sign(request, &bytes, &built, &*signer)?;
        for signed in &document.signed {
            act.on(Subject::digest("statement", &signed.id.to_string()));
        }
    }
    Ok(document)
}

/// Returns whether the bundle was reproduced. It may have deltas for other platforms. With
/// `may_skip`, those are no failure if at least one delta is identical.
fn settle(outcomes: &mut [Outcome], may_skip: bool) -> bool {
    let some_are_same = outcomes.iter().any(|outcome| outcome.state == Reproduction::Same);
    if may_skip && some_are_same {
        for outcome in outcomes.iter_mut().filter(|outcome| !outcome.fits) {
            outcome.state = Reproduction::AnotherBuild;
        }
    }
    some_are_same && outcomes.iter().all(|outcome| outcome.state != Reproduction::Different)
}
