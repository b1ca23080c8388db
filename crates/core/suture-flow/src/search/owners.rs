//! Follows the pointer behind which a value is stored back to the variable or the function that owns the object.

use std::collections::{BTreeMap, BTreeSet};

use super::{Context, Keeper, Lead, Search};
use crate::{Action, Body, Effect, Id, PASSED, Phases as _, Place, Program, Site, Use, reach};

impl<'d, P: Program<'d>> Search<'_, P> {
    pub(super) fn find_owner(&mut self, context: &Context, used @ (at, place): Use) {
        let (program, body) = (self.program, self.program.body(context.function));
        for slot in body.steps[at].lent(place) {
            self.add(&context.doubtful_if(true), Lead::Value((Some(at), slot)));
        }
        if self.is_stored_in_loop(context, used) {
            self.keep_in_loop(context, (at, at), Keeper::Function(context.function));
        }
        for (origin, place) in body.find_origins(at, place, true) {
            let Some(origin) = origin else {
                self.find_owner_in_callers(context, at, place);
                // No caller uses the object with which a thread begins, but the thread does.
                if context.is_certain && context.calls.is_empty() && program.is_thread(context.function) {
                    self.add(&context.holding(), Lead::Value((None, place)));
                }
                continue;
            };
            let step = &body.steps[origin];
            if let Some(variable) = body.target(origin).filter(|id| program.is_variable(*id)) {
                self.keep(context, at, Keeper::Variable(variable));
            } else if let Some(map) = body.argument(origin, Effect::Indexes) {
                self.add(&context.cached_if(is_cache(program, &body, origin)), Lead::Behind(origin, map));
            } else if let Some(outer) = body.argument(origin, Effect::Unwraps) {
                self.add(context, Lead::Behind(origin, outer));
            } else if step.action == Action::Call {
                // An object that a caller only lends is the state of some work, such as a parser.
                let is_lent = context.distance > context.calls.len() && !body.is(at, Action::Store);
                self.add(&context.doubtful_if(is_lent).holding(), Lead::Value((Some(origin), place)));
                // A callee may have looked it up in a table.
                if context.is_unlimited() && !body.does(origin, Effect::Allocates) {
                    let (parameters, variables) = roots(program, context.function, used);
                    for place in parameters {
                        self.find_owner_in_callers(context, at, place);
                    }
                    for id in variables {
                        self.keep(context, at, Keeper::Variable(id));
                    }
                }
            } else if let Some(base) = step.base().or(step.reads.first().copied()) {
                self.add(context, Lead::Behind(origin, base));
            }
        }
    }

    fn find_owner_in_callers(&mut self, context: &Context, at: usize, place: Place) {
        let (program, function, is_passed) = (self.program, context.function, PASSED.contains(&place));
        let (body, is_closure) = (program.body(function), program.is_closure(function));
        for (outer, call) in self.callers(context).into_iter().filter(|_| is_passed) {
            self.add(&outer, Lead::Behind(call, place));
        }
        if is_closure && context.is_unlimited() && context.distance == 0 {
            for (maker, made) in program.sites(function) {
                let outer = program.body(maker);
                // The next call gives a closure the elements of its container.
                let owners = match outer.all(Action::Call).find(|call| *call > made) {
                    call if is_passed => call.map_or_default(|call| containers(&outer, call, PASSED[0])),
                    _ => Vec::from_iter(
                        body.steps[at].offset().and_then(|offset| captured(&outer, made, offset)),
                    ),
                };
                for (at, place) in owners {
                    self.add(&context.moved_to(maker, context.calls.clone(), 1), Lead::Behind(at, place));
                }
            }
        }
        // An option of a constructor is a closure that takes only the object.
        let is_option = is_closure
            && matches!(program.signature(function, false)[..], [(only, _)] if only == place)
            && body.all(Action::Call).next().is_none();
        let is_early = |site: &Site| program.runs_at(*site).only_once().is_some();
        if is_option && let Some((maker, _)) = program.sites(function).into_iter().find(is_early) {
            self.keep(context, at, Keeper::Function(maker));
        }
        if program.models().argument(Effect::Handles, program.name(function)) == Some(place)
            || !is_passed && program.has(function, Effect::Binds)
        {
            self.keep(context, at, Keeper::Function(function));
        }
    }
}

/// The parameters and the variables that lead to a pointer.
pub fn roots<'d>(program: &impl Program<'d>, function: Id, used: Use) -> (BTreeSet<Place>, BTreeSet<Id>) {
    let mut variables = BTreeSet::new();
    (roots_within(program, function, vec![used], &mut variables, &mut BTreeMap::new()), variables)
}

fn roots_within<'d>(
    program: &impl Program<'d>,
    function: Id,
    uses: Vec<Use>,
    variables: &mut BTreeSet<Id>,
    callees: &mut BTreeMap<(Id, Place), BTreeSet<Place>>,
) -> BTreeSet<Place> {
    let body = program.body(function);
    let origins =
        |uses: Vec<Use>| uses.into_iter().flat_map(|(at, place)| body.find_origins(at, place, true));
    let all = reach(origins(uses), usize::MAX, |(origin, place)| {
        let Some(at) = origin else { return origins(Vec::new()) };
        let (step, mut uses) = (&body.steps[at], containers(&body, at, place));
        variables.extend(body.target(at).filter(|id| program.is_variable(*id)));
        let is_followed = |id: &Id| uses.is_empty() && program.is_function(*id) && !program.is_library(*id);
        if step.action != Action::Call {
            let summand = step.reads.first().copied().filter(|_| step.lowers().is_some());
            uses.extend(step.base().or(summand).map(|base| (at, base)));
        } else if let Some(callee) = body.target(at).filter(is_followed) {
            if !callees.contains_key(&(callee, place)) {
                // It may be among its own callees.
                callees.insert((callee, place), BTreeSet::new());
                let returns = program.body(callee).all(Action::Return).map(|at| (at, place)).collect();
                let passed = roots_within(program, callee, returns, variables, callees);
                callees.insert((callee, place), passed);
            }
            let passed = callees[&(callee, place)].iter().filter(|place| PASSED.contains(place));
            uses.extend(passed.map(|place| (at, *place)));
        }
        origins(uses)
    });
    all.into_iter().filter(|(origin, _)| origin.is_none()).map(|(_, place)| place).collect()
}

/// The containers from which a call may take the value that it leaves in `result`.
fn containers(body: &Body<'_>, call: usize, result: Place) -> Vec<Use> {
    let all = body.steps[call].containers.iter().filter(|(_, slot)| slot.is_none_or(|slot| slot == result));
    all.map(|(container, _)| (call, *container)).collect()
}

/// The value that a closure has at an offset, unless it is the address of a local variable. `made` takes the address of its code.
fn captured(body: &Body<'_>, made: usize, offset: u64) -> Option<Use> {
    let mut writes = body.steps.iter().enumerate().skip(made).filter_map(|(at, step)| {
        match (&step.writes[..], step.pointer) {
            ([Place::Slot(slot)], _) => Some((at, None, *slot, *step.reads.first()?)),
            (_, Some((base, offset))) if step.action == Action::Store => {
                Some((at, Some(body.origins(at, base)), offset, *step.reads.first()?))
            }
            _ => None,
        }
    });
    let (_, closure, start, _) = writes.find(
        |(at, .., value)| matches!(body.origins(*at, *value)[..], [(Some(origin), _)] if origin == made),
    )?;
    let (at, .., value) =
        writes.find(|(_, object, place, _)| *object == closure && *place == start.wrapping_add(offset))?;
    let is_local = body
        .origins(at, value)
        .iter()
        .all(|(origin, _)| origin.is_some_and(|at| body.does(at, Effect::Allocates)));
    (!is_local).then_some((at, value))
}

/// Whether a variable is a map that only gets entries which a lookup has missed.
pub fn is_filled_on_demand<'d>(program: &impl Program<'d>, variable: Id) -> bool {
    let mut fills = program.using(variable).flat_map(|user| {
        let body = program.body(user);
        let fills = |at: usize, effect| {
            body.argument(at, effect)
                .is_some_and(|own| body.makers(at, own).any(|at| body.target(at) == Some(variable)))
        };
        let loads = || body.all(Action::Call).any(|call| body.does(call, Effect::Loads));
        let all =
            body.all(Action::Call).filter(|at| fills(*at, Effect::Assigns) || fills(*at, Effect::Keeps));
        all.map(|at| {
            program.runs(user).later && (is_cache(program, &body, at) || fills(at, Effect::Keeps) && loads())
        })
        .collect::<Vec<_>>()
    });
    fills.next() == Some(true) && fills.all(|is_missed| is_missed)
}

/// Whether a function looks into a map of some type, calls another function, and then assigns to the map.
fn is_cache<'d>(program: &impl Program<'d>, body: &Body<'_>, assignment: usize) -> bool {
    let kind = |at| body.makers(at, PASSED[0]).find_map(|origin| body.target(origin));
    let is_lookup = |at: &usize| {
        body.does(*at, Effect::Indexes) && !body.does(*at, Effect::Assigns) && kind(*at) == kind(assignment)
    };
    let computes =
        |at: &usize| body.is(*at, Action::Call) && body.target(*at).is_none_or(|id| !program.is_runtime(id));
    body.all(Action::Call).filter(is_lookup).any(|lookup| {
        // The way round a serving loop belongs to another request.
        let later = body.after(lookup, |_, to| to > lookup);
        later.contains(&assignment) && later.range(..assignment).any(computes)
    })
}
