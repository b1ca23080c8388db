//! Computes the policy facts of a patch from its deltas.

use suture_case::consensus::{self, Computed, DeltaFacts, Relation, Touch, class_of};
use suture_case::values::Line;
use suture_delta::Delta;
use suture_delta::model::Target;
use suture_delta::report::CriticalPath;
use suture_policy::{Class, PatchFacts, Verdict};

use crate::patch::{Patch, policy_class};

/// Returns how a delta touches code marked as critical, strictest class first.
pub fn touches(delta: &Delta) -> Vec<Touch> {
    let mut touches: Vec<Touch> = delta.meta.report.critical.iter().map(touch).collect();
    touches.sort_by(|a, b| {
        let key = |touch: &Touch| (touch.function.clone(), touch.marked.clone(), touch.reads.clone());
        class_of(b).cmp(&class_of(a)).then_with(|| key(a).cmp(&key(b)))
    });
    touches.dedup();
    touches
}

/// Returns one sentence per gap in the analysis of paths from the delta to marked code.
pub fn unseen(delta: &Delta) -> Vec<Line> {
    delta.unseen().iter().map(|sentence| Line::fitting(sentence)).collect()
}

/// Returns the consensus class from the delta's call graph.
///
/// The class is the strictest if nothing was marked, a pattern matched nothing, or the analysis has
/// gaps.
pub fn class(delta: &Delta) -> Class {
    policy_class(compute(delta).class)
}

/// Whether new code refers to a symbol whose name contains `text`, in the old build or in the delta itself.
pub fn refers_to(delta: &Delta, text: &str) -> bool {
    let name = |target| match target {
        Target::Symbol(at) => delta.symbols.get(at as usize).map(|symbol| &symbol.name),
        Target::Reference(at) => delta.references.get(at as usize).map(|reference| &reference.name),
    };
    let mut relocations = delta.sections.iter().flat_map(|section| &section.relocations);
    relocations.any(|relocation| name(relocation.target).is_some_and(|name| name.contains(text)))
}

/// Explains the consensus class of a patch. Each sentence names code that its strictest deltas
/// touch, or why that is unknown.
pub fn because(patch: &Patch) -> Vec<String> {
    let computed: Vec<Computed> = patch.deltas.iter().map(|(delta, _)| compute(delta)).collect();
    let strictest = computed.iter().map(|computed| computed.class).max();
    let decisive = computed.into_iter().filter(|computed| Some(computed.class) == strictest);
    let mut because: Vec<String> = decisive.flat_map(|computed| computed.because).collect();
    because.sort();
    because.dedup();
    because
}

/// How to get a laxer class, if the marks of a delta were missing or matched nothing.
pub(crate) fn way_out(patch: &Patch) -> Option<&'static str> {
    patch.deltas.iter().map(|(delta, _)| &delta.meta.report).find_map(|report| {
        if report.marked.is_empty() && report.critical.is_empty() && report.none_critical.is_none() {
            return Some(
                "a delta without marks counts as replicated; if no other node depends on this program's results, write \
                 `[critical]` and `none = \"REASON\"` into suture.toml, or else mark its consensus code there; then make \
                 the delta again with `--critical suture.toml`",
            );
        }
        (!report.unmatched.is_empty()).then_some(
            "a pattern that marks nothing makes a delta count as replicated; correct it in suture.toml, and make the delta again",
        )
    })
}

fn compute(delta: &Delta) -> Computed {
    let report = &delta.meta.report;
    let lines = |texts: &mut dyn Iterator<Item = &String>| -> Vec<Line> {
        texts.map(|text| Line::fitting(text)).collect()
    };
    let none_critical = report.none_critical.as_deref().map(Line::fitting);
    consensus::compute(DeltaFacts {
        groups: &lines(&mut report.marked.iter()),
        unmatched: &lines(&mut report.unmatched.iter().map(|lost| &lost.pattern)),
        none_critical: none_critical.as_ref(),
        unseen: &unseen(delta),
        touches: &touches(delta),
    })
}

/// Returns the strictest class of all deltas, ignoring the author's declaration.
fn computed(patch: &Patch) -> Class {
    patch.deltas.iter().map(|(delta, _)| class(delta)).max().unwrap_or(Class::Replicated)
}

/// All deltas of a patch taken together.
pub(crate) fn of(patch: &Patch) -> PatchFacts {
    let sum = |count: &dyn Fn(&suture_bundle::Facts) -> usize| -> u64 {
        patch.deltas.iter().map(|(_, facts)| count(facts) as u64).sum()
    };
    let computed = computed(patch);
    let layouts = sum(&|facts| facts.types.len());
    PatchFacts {
        digest: patch.digest.to_string(),
        // Only hot-patchable deltas can be parsed.
        verdict: Verdict::Hot,
        computed,
        declared: patch.declared.unwrap_or(computed),
        bytes: patch.bytes as u64,
        functions: sum(&|facts| facts.functions.len()),
        data: sum(&|facts| facts.overwrites.len()),
        types: layouts,
        critical: sum(&|facts| facts.critical.len()),
        unmatched: patch.deltas.iter().map(|(delta, _)| delta.meta.report.unmatched.len() as u64).sum(),
        layouts,
        hooks: patch.deltas.iter().all(|(_, facts)| facts.types.is_empty() || !facts.hooks.is_empty()),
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
