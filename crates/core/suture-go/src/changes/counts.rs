//! Refuses a fix that raises a count in one function and lowers it in another.
//!
//! Work that began before the patch would lower the count without having raised it.

use std::collections::{BTreeMap, BTreeSet};

use suture_delta::refusal::{Refusal, RefusalCode};
use suture_diff::{DataAction, Options};
use suture_flow::{Action, Effect, PASSED, Program as _};

use super::RESTART;
use super::edits::{Edit, Edits};
use crate::analysis::{Analysis, Field};
use crate::arch;
use crate::link_map::Id;
use crate::names;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Count<'p> {
    /// A variable, the type of a map, or a function that returns the count's address.
    Symbol(&'p str),
    Field(Field<'p>),
    WaitGroup,
}

/// A count, and whether it goes down.
type Adjustment<'p> = (Count<'p>, bool);

pub(super) fn compare(edits: &Edits<'_, '_>, options: &Options) -> Vec<Refusal> {
    if edits.all.len() < 2 {
        return Vec::new();
    }
    let name = |edit: &Edit<'_>| names::stem(edits.sides[1].name(edit.ids[1]));
    let all: Vec<_> = edits.all.iter().map(|edit| (edit, unbalanced(edits, edit))).collect();
    let is_prepared =
        |count: &Count<'_>| matches!(count, Count::Symbol(name) if edits.prepared.contains(name));
    let mut refusals = Vec::new();
    for (edit, added) in all
        .iter()
        .filter(|(edit, _)| edit.is_replaced && options.data.get(name(edit)) != Some(&DataAction::Keep))
    {
        let raiser = added
            .iter()
            .filter(|(count, lowers)| *lowers && !is_prepared(count))
            .find_map(|(count, _)| all.iter().find(|(_, theirs)| theirs.contains(&(*count, false))));
        if let Some((raiser, _)) = raiser {
            let message = format!(
                "it lowers a count that only the new {} raises, also for work that began before the patch",
                name(raiser)
            );
            let help = format!(
                "raise and lower it in one function, or {RESTART}; if it lowers only what was counted, say --data '{}=keep'",
                name(edit)
            );
            refusals.push(edits.pairs.new.refusal(
                edit.ids[1],
                RefusalCode::InitialiserChanged,
                &message,
                &help,
            ));
        }
    }
    refusals
}

/// The adjustments that a function gains without their opposites.
fn unbalanced<'p, 'd: 'p>(edits: &Edits<'p, 'd>, edit: &Edit<'_>) -> BTreeSet<Adjustment<'p>> {
    let parts = [0, 1].map(|side| edits.parts(side, edit.ids[side]));
    let mut gained = BTreeMap::<_, isize>::new();
    for (side, sign) in [(0, -1), (1, 1)] {
        let (analysis, other) = (&edits.sides[side], &edits.sides[1 - side]);
        let shared: BTreeSet<_> =
            parts[1 - side].iter().flat_map(|id| other.targets(*id)).map(|id| other.name(id)).collect();
        // An old helper, such as `release`, counts if only one version calls it.
        let is_helper = |id: &Id| {
            analysis.is_function(*id) && !analysis.is_library(*id) && !shared.contains(analysis.name(*id))
        };
        let helpers = parts[side].iter().flat_map(|id| analysis.targets(*id)).filter(is_helper).collect();
        for function in parts[side].union(&helpers) {
            for found in
                (0..analysis.body(*function).steps.len()).filter_map(|at| adjustment(analysis, *function, at))
            {
                *gained.entry(found).or_default() += sign;
            }
        }
    }
    gained.retain(|_, times| *times > 0);
    gained.keys().copied().filter(|(count, lowers)| !gained.contains_key(&(*count, !lowers))).collect()
}

fn adjustment<'p, 'd: 'p>(analysis: &Analysis<'p, 'd>, function: Id, at: usize) -> Option<Adjustment<'p>> {
    let body = analysis.body(function);
    let step = &body.steps[at];
    let is_negative =
        |from: usize| body.steps[from].lowers().unwrap_or(arch::is_negative(body.steps[from].number));
    let count = |at: usize| {
        let maps = body.objects(at).filter(|from| body.does(*from, Effect::Indexes));
        let kinds = maps.flat_map(|from| body.makers(from, PASSED[0]));
        let symbol =
            || kinds.chain([at]).chain(body.objects(at)).find_map(|from| Some(body.steps[from].symbol?.1));
        let field = analysis.field(function, at).filter(|field| field.owner != field.kind);
        field
            .map(Count::Field)
            .or_else(|| symbol().filter(|name| !names::is_runtime(name)).map(Count::Symbol))
    };
    let found = match (step.action, body.steps[at].symbol) {
        (_, Some((_, "sync.(*WaitGroup).Done"))) => (Count::WaitGroup, true),
        (_, Some((_, "sync.(*WaitGroup).Add"))) => {
            (Count::WaitGroup, body.makers(at, PASSED[1]).any(is_negative))
        }
        (Action::Update, _) => (count(at)?, step.lowers()? != body.operands(at).any(is_negative)),
        (Action::Store, _) => {
            let sum = body.operands(at).find(|from| body.steps[*from].lowers().is_some())?;
            let load = body.operands(sum).find(|from| body.is(*from, Action::Load))?;
            (count(at).filter(|own| Some(*own) == count(load))?, body.steps[sum].lowers()?)
        }
        _ => return None,
    };
    // Inlined locks have their own check, and slices and strings only grow and shrink.
    let kind = match found.0 {
        Count::Field(field) if field.owner.ends_with("Mutex") => return None,
        Count::Field(field) => field.kind,
        Count::Symbol(name) => analysis.program.facts.variables.get(name).map_or("", String::as_str),
        Count::WaitGroup => "",
    };
    (!kind.ends_with("Mutex") && !kind.starts_with("[]") && kind != "string").then_some(found)
}
