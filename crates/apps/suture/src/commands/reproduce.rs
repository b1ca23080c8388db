//! `suture reproduce BUNDLE --source DIR`: rebuilds the deltas independently, and signs that they
//! are identical.
//!
//! ```text
//!  dossier ─► order (builds and fix) ─► rebuild ─► outcome and differences of each delta
//!  source tree ─────────────────────────┘          └─► statement, if all are identical
//! ```

mod order;
mod outcome;
mod page;
mod rebuild;
mod statement;

use serde::Serialize;
use suture_audit_log::Subject;
use suture_bundle::Digest;
use suture_host::Failure;
use suture_host::audit::act::{Act, content};
use suture_host::files;
use suture_host::signer;

use self::outcome::{Outcome, Reproduction};
use self::statement::Signed;
use crate::args::ReproduceArgs;
use crate::console::Console;
use crate::exit::Exit;

#[derive(Serialize)]
struct Document {
    schema: u32,
    /// SHA-256 of the bundle.
    id: Digest,
    /// Whether at least one delta came out the same, and none differently.
    same: bool,
    deltas: Vec<Outcome>,
    /// The statement, one for each build that was made; empty if none was signed.
    signed: Vec<Signed>,
}

pub(super) fn run(args: &ReproduceArgs, act: &Act, console: &Console) -> Result<Exit, Failure> {
    statement::check_role(args.role)?;
    let bytes = files::read_bundle(&args.file)?;
    act.on(content("bundle", &bytes));
    let (bundle, contents) = super::bundle::open(&args.file, &bytes)?;
    super::bundle::require_deltas(
        &args.file,
        &contents,
        "compare the digests in `suture bundle show` with those of the publisher",
    )?;
    let orders = order::orders(args, &bundle, &contents)?;
    // Report an unusable key before the two slow builds.
    let signer = signer::named(args.signer.key.as_deref(), args.signer.agent.as_deref())?;
    act.delegate_interruptions();
    let mut built = Vec::new();
    for order in &orders {
        built.push(rebuild::rebuild(order, args, &contents.deltas, console)?);
    }
    let mut outcomes: Vec<Outcome> = built.iter().flat_map(|built| built.outcomes.clone()).collect();
    let is_same = settle(&mut outcomes, args.deltas.is_empty());
    let mut document =
        Document { schema: 1, id: Digest::of(&bytes), same: is_same, deltas: outcomes, signed: Vec::new() };
    if let Some(signer) = signer.filter(|_| is_same) {
        act.by(signer.public_key().id().as_str());
        document.signed = statement::sign(args, &bytes, &built, &*signer)?;
        for signed in &document.signed {
            act.on(Subject::digest("statement", &signed.id.to_string()));
        }
    }
    console.answer(&document, |look| page::text(&document, look))?;
    Ok(if is_same { Exit::Done } else { Exit::PolicyRefused })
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
