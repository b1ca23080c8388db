//! Checks a change against the state that old code has built in a running process.
//!
//! - Results of old code that stay in use leave the process unprotected (`results`).
//! - A variable that new code would misread refuses the change (`variables`).
//! - So does a member (`members`), or a table whose entries new code would look for elsewhere (`hashes`).
//! - A caller between two functions that depend on each other is waited for (`coupled`).

mod arguments;
mod arities;
mod async_main;
mod balances;
mod callbacks;
mod calls;
mod code;
mod conventions;
mod copies;
mod coroutines;
mod coupled;
mod elements;
mod formats;
mod graph;
mod hashes;
mod index;
mod kept;
mod lazy;
mod library;
mod loops;
mod members;
mod methods;
mod outputs;
mod phases;
mod program;
mod recomputed;
mod repairs;
mod results;
mod rounds;
mod tracer;
mod trail;
mod values;
mod variables;
mod writes;

use std::collections::BTreeSet;

use suture_delta::old_state::doubt_note;
use suture_delta::refusal::{Refusal, RefusalCode};
use suture_delta::report::{AlreadyRun, ChangedFunction};
use suture_text::page::listed;

use super::never_returns::Lasting;
use super::stale_pointers::is_reordered;
use crate::equivalence::{Changed, Same};
use crate::options::{Options, decision};
use crate::side::EntityId;
use crate::{data, names};
use kept::{Holder, VISITS_MAX};
use outputs::Version;
use phases::Phases;
use program::Program;
use repairs::{Hooks, may_repair};
use results::{Change, Stale};
use trail::Trail;

/// Why functions that behave as before are replaced.
const UNEDITED: [&str; 2] = [super::transient::OWNS, ChangedFunction::PADDING];
const BETWEEN: &str = "it calls functions that must change together";

#[derive(Default)]
pub(super) struct OldState {
    pub(super) already_run: Vec<AlreadyRun>,
    pub(super) in_loops: Vec<AlreadyRun>,
    pub(super) notes: Vec<String>,
    pub(super) refusals: Vec<Refusal>,
}

impl OldState {
    /// Notes what is left to say of a function without a finding.
    fn note_trail(&mut self, old: &Program<'_, '_>, id: EntityId, trail: &Trail, options: &Options) {
        self.notes.extend(trail.why_unknown().map(|why| doubt_note(&old.name(id), &why)));
        if !trail.loops.is_empty() {
            let names: Vec<_> = trail.loops.keys().map(|function| old.name(*function)).collect();
            let why = format!("makes values that a loop of {} carries", listed(&names, 3));
            let run = AlreadyRun { loops: trail.code(old), ..AlreadyRun::new(old.name(id), why) };
            options.list_old_results(run, &mut self.in_loops, &mut self.notes);
        }
    }
}

/// Examines the changed functions and the overwritten objects, and adds the callers to wait for to `changed`.
pub(super) fn compare(
    same: &Same<'_, '_, '_>,
    changed: &mut Vec<Changed>,
    overwritten: &[(EntityId, EntityId)],
    transient_users: &BTreeSet<EntityId>,
    options: &Options,
) -> OldState {
    let mut found = OldState::default();
    if changed.is_empty() && overwritten.is_empty() {
        return found;
    }
    let (old, new) = (Program::new(same.old, same.debug.old), Program::new(same.new, same.debug.new));
    let (mut phases, to_old) = (Phases::new(&old, &|_| true), |id| same.pairs.old_of(id));
    phases.vacated = vacated(&old, transient_users.iter().copied().filter_map(to_old).collect(), changed);
    let suspending = coroutines::suspending(&old);
    phases.vacated.retain(|id| !suspending.contains(id));
    let versions = |(before, after, _): &Changed| Change {
        phases: &phases,
        old: Version { program: &old, function: *before, to_old: &Some },
        new: Version { program: &new, function: *after, to_old: &to_old },
    };
    let edits: Vec<_> = changed.iter().filter(|(.., why)| !UNEDITED.contains(why)).map(versions).collect();
    let hooks = Hooks::of(same, &new, changed);
    let hooked = &hooks.applied;
    let touched: BTreeSet<_> = hooked.iter().filter_map(|id| to_old(*id)).collect();
    let is_repaired = |id: EntityId, Stale { variables, .. }: &Stale| {
        let is_added =
            |used: EntityId| new.is_variable(used) && to_old(used).is_none() && hooked.contains(&used);
        let sets_added = |now| new.index().below(vec![now]).into_iter().any(is_added);
        touched.contains(&id)
            || !hooked.is_empty() && same.pairs.new_of(id).is_some_and(sets_added)
            || !variables.is_disjoint(&touched)
            || variables.is_empty()
                && edits.iter().any(|edit| edit.old.function == id && may_repair(hooked, edit.new))
    };
    let has_new_layout = !options.compatible_types.is_empty();
    let functions = edits.iter().map(|edit| (edit.old.function, edit.stale(&edits, has_new_layout)));
    let objects = overwritten.iter().map(|(id, _)| (*id, results::copied(&phases, *id)));
    for (id, stale) in functions.chain(objects) {
        let mut trail = phases.trail.take();
        // The patcher doesn't see the frames of a suspended coroutine.
        let unseen = trail.loops.keys().copied().find(|function| suspending.contains(function));
        let holders = trail.readable(&old).filter(|_| stale.is_none() && unseen.is_none());
        let (loops, holders) = holders.map_or_default(|holders| (trail.code(&old), holders));
        let stale = trail
            .on_demand
            .take()
            .or(stale)
            .or_else(|| Some(Stale::held(&old, Holder::Frame(trail.serving.or(unseen)?))));
        if stale.is_none() {
            found.note_trail(&old, id, &trail, options);
        }
        let may_be_stale = trail.visits > VISITS_MAX
            || [&stale, &trail.suspected].into_iter().flatten().any(|own| !is_repaired(id, own));
        if let Some(maker) = edits.iter().find(|edit| may_be_stale && edit.old.function == id) {
            let unset = || members::unset(maker, &edits, transient_users, has_new_layout);
            found.refusals.extend(variables::outgrown(maker, &edits).or_else(unset));
        }
        let Some(Stale { why, .. }) = stale.filter(|stale| !is_repaired(id, stale)) else { continue };
        let doubt = trail.why_unknown().filter(|_| !loops.is_empty());
        found.notes.extend(doubt.map(|why| doubt_note(&old.name(id), &why)));
        let run = AlreadyRun { function: old.name(id), why, loops, holders };
        options.list_old_results(run, &mut found.already_run, &mut found.notes);
    }
    let unconverted = || edits.iter().filter(|edit| !hooks.convert(edit));
    found.refusals.extend(unconverted().filter_map(hashes::check));
    found.refusals.extend(unconverted().find_map(|writer| members::renumbered(writer, &edits)));
    found.refusals.extend(unconverted().find_map(|writer| members::rescaled(writer, &edits)));
    let moved = overwritten.iter().filter(|pair| !old.is_variable(pair.0) && is_reordered(same, **pair));
    found.refusals.extend(moved.filter_map(|(id, _)| variables::moved(&old, *id)));
    for edit in edits.iter().filter(|edit| suspending.contains(&edit.old.function)) {
        let why = "may be suspended in a coroutine, which resumes in the old code";
        found.already_run.push(AlreadyRun::new(old.name(edit.old.function), why));
    }
    found.refusals.extend(new_variables(same, &old, &new, &hooks.prepared, options));
    let converted = hooked.intersection(&hooks.reverted).filter_map(|id| to_old(*id)).collect();
    for id in variables::renumbered(&edits).difference(&converted) {
        let entity = same.old.entity(*id);
        let message = "new code stores other numbers in it and tests it for other numbers, so its live value would change its meaning";
        let help = format!(
            "keep the old numbers, or convert it in hooks for apply and revert, or say --data {}=keep if its value stays right",
            entity.name
        );
        if decision(options, entity).is_none() {
            found.refusals.push(data::refusal(RefusalCode::TypeLayoutChanged, entity, message, &help));
        }
    }
    let lasting = Lasting::new(same.old);
    match coupled::callers(&old, &edits, &|id| lasting.why(id).is_some(), &hooks) {
        Ok(callers) => {
            changed.extend(callers.into_iter().filter_map(|id| Some((id, same.pairs.new_of(id)?, BETWEEN))));
        }
        Err(refusal) => found.refusals.push(refusal),
    }
    changed.sort_by_key(|(_, id, _)| *id);
    changed.dedup_by_key(|(_, id, _)| *id);
    found
}

/// The replaced functions, and those of the `functions` that run only below them. None has a frame at the switch.
fn vacated(
    old: &Program<'_, '_>,
    mut functions: BTreeSet<EntityId>,
    changed: &[Changed],
) -> BTreeSet<EntityId> {
    let replaced: BTreeSet<_> = changed.iter().map(|(id, ..)| *id).collect();
    // The variables of a future outlast its frames.
    functions.extend(replaced.iter().filter(|id| !async_main::is_future(old, **id)));
    loop {
        let is_below = |id: EntityId| {
            let calls = |user| functions.contains(&user) && !old.graph(user).calls_of(id).is_empty();
            !old.is_exported(id) && old.index().users(id).next().is_some() && old.index().users(id).all(calls)
        };
        let rest: BTreeSet<_> =
            functions.iter().copied().filter(|id| replaced.contains(id) || is_below(*id)).collect();
        if rest.len() == functions.len() {
            return rest;
        }
        functions = rest;
    }
}

/// New code may run before a `suture_post_apply` hook does, so only what is `prepared` earlier has a value.
fn new_variables<'d>(
    same: &Same<'_, '_, 'd>,
    old: &Program<'_, 'd>,
    new: &Program<'_, 'd>,
    prepared: &BTreeSet<EntityId>,
    options: &Options,
) -> Vec<Refusal> {
    let is_live = |id| same.pairs.old_of(id).is_some();
    let phases = Phases::new(new, &is_live);
    let of_base = || options.below.iter().flat_map(|base| &base.delta.meta.report.data);
    let added = (0..).zip(&same.new.entities).filter(|(id, entity)| {
        new.is_variable(*id)
            && !is_live(*id)
            && !prepared.contains(id)
            && !is_generated(entity.name)
            && !crate::matching::callsite_statics::is_one(same.new, *id)
            && decision(options, entity).is_none()
            && !of_base().any(|object| object.symbol == entity.name)
    });
    added
        .filter_map(|(id, _)| {
            variables::unset(&phases, same.pairs, id)
                .or_else(|| variables::replacing(old, new, same.pairs, id))
        })
        .collect()
}

/// Whether a compiler or a logging macro has made the variable. It then holds no state of the program.
fn is_generated(name: &str) -> bool {
    let is_of_compiler = names::is_guard(name) || names::is_of_class(name) || name.starts_with("DW.ref.");
    is_of_compiler || name.contains("CALLSITE")
}
