//! Computes the policy facts of a patch from its payloads.

use suture_bundle::Facts;
use suture_case::consensus::{self, Computed, DeltaFacts, Relation, Touch, class_of};
use suture_case::values::Line;
use suture_patch::CriticalPath;
use suture_policy::{Class, PatchFacts, Verdict};

use crate::patch::Patch;

/// Returns how a delta touches code marked as critical, strictest class first.
pub fn touches(facts: &Facts) -> Vec<Touch> {
    let mut touches: Vec<Touch> = facts.critical.iter().map(touch).collect();
    touches.sort_by(|a, b| {
        let key = |touch: &Touch| (touch.function.clone(), touch.marked.clone(), touch.reads.clone());
        class_of(b).cmp(&class_of(a)).then_with(|| key(a).cmp(&key(b)))
    });
    touches.dedup();
    touches
}

/// Returns one sentence per gap in the analysis of paths from the delta to marked code.
pub fn unseen(facts: &Facts) -> Vec<Line> {
    facts.marks.unseen.iter().map(|sentence| Line::fitting(sentence)).collect()
}

/// Returns the consensus class from the delta's call graph.
///
/// The class is the strictest if nothing was marked, a pattern matched nothing, or the analysis has
/// gaps.
pub fn class(facts: &Facts) -> Class {
    compute(facts).class
}

/// Whether this path alone makes a patch [`Class::Replicated`].
pub fn is_replicated(path: &CriticalPath) -> bool {
    class_of(&touch(path)) == Class::Replicated
}

/// Explains the consensus class of a patch. Each sentence names code that its strictest deltas
/// touch, or why that is unknown.
pub fn because(patch: &Patch) -> Vec<String> {
    let computed: Vec<Computed> = patch.facts().map(compute).collect();
    let strictest = computed.iter().map(|computed| computed.class).max();
    let decisive = computed.into_iter().filter(|computed| Some(computed.class) == strictest);
    let mut because: Vec<String> = decisive.flat_map(|computed| computed.because).collect();
    because.sort();
    because.dedup();
    because
}

/// How to get a laxer class, if the marks of a delta were missing or matched nothing.
pub(crate) fn way_out(patch: &Patch) -> Option<&'static str> {
    patch.facts().find_map(|Facts { marks, critical, .. }| {
        if marks.groups.is_empty() && critical.is_empty() && marks.none_critical.is_none() {
            return Some(
                "a delta without marks counts as replicated; if no other node depends on this program's results, write \
                 `[critical]` and `none = \"REASON\"` into suture.toml, or else mark its consensus code there; then make \
                 the delta again with `--critical suture.toml`",
            );
        }
        (!marks.unmatched.is_empty()).then_some(
            "a pattern that marks nothing makes a delta count as replicated; correct it in suture.toml, and make the delta again",
        )
    })
}

fn compute(facts: &Facts) -> Computed {
    let lines = |texts: &[String]| -> Vec<Line> { texts.iter().map(|text| Line::fitting(text)).collect() };
    let none_critical = facts.marks.none_critical.as_deref().map(Line::fitting);
    consensus::compute(DeltaFacts {
        groups: &lines(&facts.marks.groups),
        unmatched: &lines(&facts.marks.unmatched),
        none_critical: none_critical.as_ref(),
        unseen: &unseen(facts),
        touches: &touches(facts),
    })
}

/// Returns the strictest class of all deltas, ignoring the author's declaration.
fn computed(patch: &Patch) -> Class {
    patch.facts().map(class).max().unwrap_or(Class::Replicated)
}

/// All deltas of a patch taken together.
pub(crate) fn of(patch: &Patch) -> PatchFacts {
    let sum =
        |count: &dyn Fn(&Facts) -> usize| -> u64 { patch.facts().map(|facts| count(facts) as u64).sum() };
    let computed = computed(patch);
    let layouts = sum(&|facts| facts.types.len());
    PatchFacts {
        digest: patch.digest.to_string(),
        verdict: if patch.method.is_update() { Verdict::FullUpdate } else { Verdict::Hot },
        computed,
        declared: patch.declared.unwrap_or(computed),
        bytes: patch.bytes as u64,
        functions: sum(&|facts| facts.functions.len()),
        data: sum(&|facts| facts.overwrites.len()),
        types: layouts,
        critical: sum(&|facts| facts.critical.len()),
        unmatched: sum(&|facts| facts.marks.unmatched.len()),
        unconfirmed: patch.unconfirmed.len() as u64,
        unknown_state: patch.doubt().is_some(),
        layouts,
        hooks: patch.facts().all(|facts| facts.types.is_empty() || !facts.hooks.is_empty()),
        encrypted: false,
        leaks: 0,
    }
}

fn touch(path: &CriticalPath) -> Touch {
    let relation = if path.inlined || path.function == path.marked {
        Relation::Is
    } else if path.path.first() == Some(&path.function) {
        Relation::Calls
    } else {
        Relation::CalledBy
    };
    Touch {
        group: Line::fitting(&path.mark),
        function: Line::fitting(&path.function),
        relation,
        marked: Line::fitting(&path.marked),
        reads: path.reads.as_deref().map(Line::fitting),
    }
}
