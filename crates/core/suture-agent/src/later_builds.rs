//! Finds the builds in which full updates carry the fix of another bundle.
//!
//! A release has another build-id than the build that a patch was made from, and often other code. The
//! signed dossier of its update tells what it closes.

use crate::catalog::{Bundle, Verdict};

/// An update has a fix if it says so, or if it starts from a build that has it. The oldest bundle comes first.
pub(crate) fn find(bundles: &mut [&mut Bundle]) {
    let updates =
        bundles.iter().filter(|bundle| bundle.method.is_update() && bundle.verdict == Verdict::Allowed);
    let steps: Vec<_> = updates.flat_map(|update| &update.deltas).map(|delta| delta.part.clone()).collect();
    for delta in bundles.iter_mut().flat_map(|bundle| &mut bundle.deltas) {
        let (own, closes) = (&delta.part, &delta.part.footprint.closes);
        delta.later.clear();
        for step in steps.iter().filter(|step| step.id != own.id) {
            let is_declared =
                step.old == own.old && !closes.is_empty() && closes.is_subset(&step.footprint.closes);
            if is_declared || step.old == own.new || delta.later.contains(&step.old) {
                delta.later.insert(step.new.clone());
            }
        }
    }
}
