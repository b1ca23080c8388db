//! Follows a value into callees, out to callers, and through the functions that have a model.

use super::{Change, Context, Keeper, Lead, Search};
use crate::{Action, Effect, Id, PASSED, Phases as _, Place, Program, reach};

/// How many calls and returns parsed input is followed through, or a value that may not be the changed one.
const DISTANCE_MAX: usize = 5;
/// How many of those may be nested calls.
const DESCENT_MAX: usize = 2;
const TOO_FAR: &str = "spread too far to follow";

impl<'d, P: Program<'d>> Search<'_, P> {
    pub(super) fn passed(&mut self, context: &Context, at: usize, place: Place) {
        let (program, function, is_computed) =
            (self.program, context.function, context.change == Change::Computed);
        let body = program.body(function);
        let Some(callee) = body.target(at) else { return self.dispatch(context, at, place) };
        let is_library = program.is_library(callee);
        let reflects = if PASSED[..3].contains(&place) { Effect::Unmarshals } else { Effect::Sets };
        if body.does(at, Effect::Starts) {
            let started =
                (0..at).rev().filter_map(|step| body.target(step)).find(|id| program.is_closure(*id));
            let is_followed = |id: &Id| program.is_function(*id) && !program.is_runtime(*id);
            let near = reach(started, 2, |id| program.targets(id).filter(is_followed));
            if near.into_iter().any(|id| !program.serving(id).is_empty()) {
                self.keep(context, at, Keeper::Function(function));
            } else if is_computed {
                self.give_up("go to another goroutine", function);
            }
        } else if body.does(at, Effect::Sends) {
            self.sent(context, at, place);
        } else if let Some(map) = body.argument(at, Effect::Assigns) {
            // A key is only kept as data of startup code, such as an entry of a deny list.
            if is_computed
                && (program.is_guarded(function) || !program.runs_at((function, at)).roots.is_empty())
            {
                self.add(context, Lead::Behind(at, map));
            }
        } else if let Some(holder) =
            body.argument(at, Effect::Keeps).filter(|own| is_library && *own != place)
        {
            let is_cache = (0..body.steps.len()).any(|call| body.does(call, Effect::Loads));
            self.add(&context.cached_if(is_cache), Lead::Behind(at, holder));
        } else if let Some(destination) = body.argument(at, reflects) {
            // A changed decoder would otherwise affect all that the program has ever parsed.
            if context.is_certain || !self.is_home(function) && !program.is_library(self.start) {
                self.add(context, Lead::Behind(at, destination));
            } else {
                self.give_up("are stored by reflection", function);
            }
        } else if is_library && program.package(callee) != program.package(function) {
            if body.does(at, Effect::Retains) {
                self.keep(context, at, Keeper::Function(function));
            }
            for result in body.steps[at].writes.iter().filter(|_| !body.does(at, Effect::Forgets)) {
                self.add(&context.doubtful_if(true), Lead::Value((Some(at), *result)));
            }
        } else {
            self.enter(context, at, callee, place);
        }
    }

    fn dispatch(&mut self, context: &Context, at: usize, place: Place) {
        let program = self.program;
        let callees =
            if self.dispatches(context) { program.callees((context.function, at)) } else { Vec::new() };
        if callees.is_empty() && context.change == Change::Computed {
            self.give_up("go to an unknown callee", context.function);
        }
        for callee in callees.into_iter().filter(|id| !program.is_library(*id)) {
            if program.signature(callee, false).iter().any(|(own, _)| *own == place) {
                self.enter(context, at, callee, place);
            }
        }
    }

    /// Whether a value is followed through interfaces and function fields, which may lead to code that never gets it.
    fn dispatches(&self, context: &Context) -> bool {
        let is_first = context.distance == 0 && !self.program.is_library(context.function);
        context.change == Change::Computed && (context.is_certain || is_first)
    }

    /// Whether a function is in the package that has made the value, and that is not the standard library's.
    fn is_home(&self, function: Id) -> bool {
        !self.program.is_library(self.start)
            && self.program.package(self.start) == self.program.package(function)
    }

    fn enter(&mut self, context: &Context, at: usize, callee: Id, place: Place) {
        if !context.is_unlimited() && context.calls.len() >= DESCENT_MAX {
            self.give_up(TOO_FAR, context.function);
        } else if context.is_unlimited() || context.distance < DISTANCE_MAX || self.is_home(callee) {
            let calls = [&context.calls[..], &[(context.function, at)]].concat();
            let parameter = (None, self.program.body(callee).inside(place));
            self.add(&context.moved_to(callee, calls, context.distance + 1), Lead::Value(parameter));
        } else {
            self.give_up(TOO_FAR, callee);
        }
    }

    fn sent(&mut self, context: &Context, at: usize, place: Place) {
        let receivers =
            self.dispatches(context).then(|| self.program.deliveries((context.function, at), place));
        let receivers = receivers.unwrap_or_default();
        // The other slots of a `select` only describe its cases.
        if !receivers.is_empty() || !self.program.body(context.function).does(at, Effect::Selects) {
            self.keep_if_early(context, at);
        }
        for (function, (at, place), is_polled) in receivers {
            let there = context.moved_to(function, Vec::new(), context.distance + 1);
            if is_polled {
                self.keep(&there, at, Keeper::Function(function));
            }
            self.add(&there, Lead::Value((Some(at), place)));
        }
    }

    /// The calls that a function returns to.
    pub(super) fn callers(&mut self, context: &Context) -> Vec<(Context, usize)> {
        if let [outer @ .., (function, at)] = &context.calls[..] {
            return vec![(context.moved_to(*function, outer.to_vec(), context.distance - 1), *at)];
        }
        let (program, function, is_computed) =
            (self.program, context.function, context.change == Change::Computed);
        if is_computed && program.is_open_constructor(function) {
            self.keep(context, 0, Keeper::Callers(function));
        }
        // A function that only hands out a setting adds no further distance.
        let is_provider = is_computed && program.signature(function, false).is_empty();
        let distance = context.distance + usize::from(!is_provider || context.distance == 0);
        if distance > DISTANCE_MAX && !context.is_unlimited() && !self.is_home(function) {
            self.give_up(TOO_FAR, function);
            return Vec::new();
        }
        let mut sites = program.sites(function);
        if is_computed {
            sites.extend(program.value_calls(function, self.dispatches(context)).iter());
        }
        if self.dispatches(context) || is_computed && context.distance == 0 {
            sites.extend(program.method_calls(function));
        } else if is_computed && program.is_called_indirectly(function) {
            self.give_up("return to unknown callers", function);
        }
        if !is_computed
            && (program.is_called_indirectly(function)
                || program.users(function).any(|user| program.takes(user, function)))
        {
            self.lose_number(context, "return to unknown callers");
        }
        sites.retain(|(id, at)| program.body(*id).is(*at, Action::Call));
        sites.into_iter().map(|(caller, at)| (context.moved_to(caller, Vec::new(), distance), at)).collect()
    }

    pub(super) fn returned(&mut self, context: &Context, place: Place) {
        let (program, function) = (self.program, context.function);
        let place = program.body(function).outside(place);
        for (outer, at) in self.callers(context) {
            // Startup code may hand out the address of a large result.
            if matches!(place, Place::Slot(_)) {
                self.keep_if_early(&outer, at);
            }
            self.add(&outer, Lead::Value((Some(at), place)));
        }
        let is_pool =
            |id| program.has(id, Effect::Pools) || program.models().has(Effect::Pools, program.type_of(id));
        for user in program.users(function).filter(|_| context.calls.is_empty()) {
            let receivers: Vec<_> = program.receivers(user, function).into_iter().flatten().collect();
            if receivers.iter().any(|name| program.models().has(Effect::Caches, name)) {
                self.keep(&context.cached_if(true), 0, Keeper::Function(function));
            } else if !receivers.is_empty() && program.targets(user).chain([user]).any(is_pool) {
                self.keep(context, 0, Keeper::Pool(function));
            }
        }
    }
}
