//! Follows a value through calls and channels, to a place that outlives a request.

mod arithmetic;
mod branches;
mod kinds;
mod owners;
mod rounds;

use std::collections::VecDeque;

use rustc_hash::FxHashSet;

pub(crate) use self::kinds::{is_parser, is_plain};
use self::kinds::{is_piece, is_transformed};
use super::body::Origin;
use super::{Analysis, Output, Sink, passing, reach};
use crate::arch::{Action, PASSED, Place};
use crate::link_map::Id;
use crate::names;

/// How many calls and returns parsed input is followed through, or a value that may not be the changed one.
const DISTANCE_MAX: usize = 5;
/// How many of those may be nested calls.
const DESCENT_MAX: usize = 2;
const TOO_FAR: &str = "spread too far to follow";
/// Methods of the standard library that keep their arguments in their receiver.
const KEEPING: [&str; 10] = [
    "Store",
    "LoadOrStore",
    "Swap",
    "StorePointer",
    "SwapPointer",
    "PushBack",
    "PushFront",
    "Handle",
    "HandleFunc",
    "register",
];

/// How much of a value a fix changes. It decides which places count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Change {
    /// The function may now fail in its place. Only a cache avoids the new check.
    Checked,
    /// The function may now choose another value. Startup code also keeps the old choice.
    Chosen,
    /// It is computed differently. Each lasting place counts.
    Computed,
}

/// A place that outlives a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Keeper {
    Variable(Id),
    /// The frame or the receiver of a function, or a goroutine that it starts.
    Function(Id),
    /// The `sync.Pool` that this function fills.
    Pool(Id),
    /// The callers of this constructor, which the build doesn't show.
    Callers(Id),
}

/// A function that the value is in.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Context {
    function: Id,
    change: Change,
    /// The calls that have passed the value down to it.
    calls: Vec<(Id, usize)>,
    distance: usize,
    /// Whether the value is the changed one or holds it. Any field of such an object, for example, may be another.
    is_certain: bool,
    /// Whether it is a verdict or a number of the changed function, or the entry of a cache with it, and nothing derived.
    is_plain: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Lead {
    /// The value is, or is part of, the one with this origin.
    Value(Origin),
    /// It is stored behind the pointer that a step finds in a place.
    Behind(usize, Place),
}

pub(crate) struct Search<'a, 'd> {
    analysis: &'a Analysis<'a, 'd>,
    open: VecDeque<(Context, Lead)>,
    found: Vec<Keeper>,
    /// The function that has made the value.
    start: Id,
}

impl<'a, 'd> Search<'a, 'd> {
    /// The places that keep these outputs of a function.
    pub(crate) fn keepers(
        analysis: &'a Analysis<'a, 'd>,
        function: Id,
        outputs: &[(&Output<'_>, Change)],
    ) -> Vec<Keeper> {
        let mut search = Self { analysis, open: VecDeque::new(), found: Vec::new(), start: function };
        for (output, change) in outputs {
            let context = Context::start(function, *change).doubtful_if(
                is_transformed(analysis, function, output) || is_piece(analysis, function, output),
            );
            let context = Context { is_plain: is_plain(analysis, function, output), ..context };
            match output.sink {
                Sink::Variable(_) | Sink::Field(_) => search.stored(&context, output.at),
                Sink::Argument(..) | Sink::Indirect(..) => search.passed(&context, output.at, output.place),
                Sink::Result(_) => search.returned(&context, output.place),
            }
        }
        search.finish()
    }

    /// The places that keep the address which a step takes.
    pub(crate) fn keepers_of_address(
        analysis: &'a Analysis<'a, 'd>,
        (function, at): (Id, usize),
    ) -> Vec<Keeper> {
        let mut search = Self { analysis, open: VecDeque::new(), found: Vec::new(), start: function };
        let (body, context) = (analysis.body(function), Context::start(function, Change::Computed));
        for place in body.steps[at].writes.iter().filter(|_| body.steps[at].action != Action::Call) {
            search.add(&context, Lead::Value((Some(at), *place)));
        }
        search.finish()
    }

    /// The places that keep the objects whose pointers these steps of a function find in these places.
    pub(crate) fn owners(
        analysis: &'a Analysis<'a, 'd>,
        function: Id,
        pointers: &[(usize, Place)],
    ) -> Vec<Keeper> {
        let mut search = Self { analysis, open: VecDeque::new(), found: Vec::new(), start: function };
        let context = Context::start(function, Change::Computed)
            .doubtful_if(names::is_standard(analysis.name(function)));
        for (at, place) in pointers {
            search.add(&context, Lead::Behind(*at, *place));
        }
        search.finish()
    }

    fn finish(mut self) -> Vec<Keeper> {
        let mut seen = FxHashSet::default();
        while let Some((context, lead)) = self.open.pop_front() {
            if seen.insert((
                context.function,
                context.change,
                context.is_certain,
                context.is_plain,
                context.calls.last().copied(),
                lead,
            )) {
                match lead {
                    Lead::Value(origin) => self.follow(&context, origin),
                    Lead::Behind(at, place) => self.find_owner(&context, at, place),
                }
            }
        }
        self.found.sort_unstable();
        self.found.dedup();
        self.found
    }

    fn add(&mut self, context: &Context, lead: Lead) {
        self.open.push_back((context.clone(), lead));
        // This function may copy a small field only as a part of its word.
        if let Lead::Value((origin, place)) = lead
            && place.word() != place
        {
            self.open.push_back((context.clone(), Lead::Value((origin, place.word()))));
        }
    }

    fn keep(&mut self, context: &Context, at: usize, keeper: Keeper) {
        let site = context.calls.first().copied().unwrap_or((context.function, at));
        let counts = match context.change {
            Change::Checked => false,
            Change::Chosen => !self.analysis.runs_at(site).roots.is_empty(),
            Change::Computed => true,
        };
        self.found.extend(counts.then_some(keeper));
    }

    fn keep_if_early(&mut self, context: &Context, at: usize) {
        if context.change == Change::Computed {
            self.keep(
                &Context { change: Change::Chosen, ..context.clone() },
                at,
                Keeper::Function(context.function),
            );
        }
    }

    fn keep_if_constructor(&mut self, context: &Context) {
        let (analysis, function) = (self.analysis, context.function);
        let is_value = |user| {
            analysis.is_function(user) && analysis.receivers(user, function).iter().any(Option::is_some)
        };
        if context.change == Change::Computed
            && context.calls.is_empty()
            && names::is_constructor(analysis.name(function))
            // The verdict of a partial twin already says that its other callers are unknown.
            && (analysis.is_called_indirectly(function) && !analysis.program.roots.contains(&function)
                || analysis.users(function).any(is_value))
        {
            self.found.push(Keeper::Callers(function));
        }
    }

    fn follow(&mut self, context: &Context, (origin, place): Origin) {
        let (analysis, function) = (self.analysis, context.function);
        let body = analysis.body(function);
        for (at, place) in body.possible_uses(origin, place) {
            let step = &body.steps[at];
            match step.action {
                Action::Load if !context.is_plain && step.index() == Some(place) => continue,
                Action::Store if step.reads.contains(&place) => self.stored(context, at),
                Action::Call => self.passed(context, at, place),
                Action::Return => self.returned(context, place),
                // A comparison with a changed limit is a changed check.
                Action::Compare if context.change == Change::Computed => {
                    let checked = Context { change: Change::Checked, ..context.clone() };
                    self.add(&checked, Lead::Value((Some(at), Place::Flags)));
                }
                Action::Compute | Action::Load if context.passes_through(&body, (at, place)) => {
                    let context = &context.doubtful_if(step.action == Action::Load);
                    for to in step.writes.iter().filter(|to| **to != Place::Flags) {
                        self.add(context, Lead::Value((Some(at), *to)));
                    }
                }
                _ => {}
            }
            if context.distance > 0
                && context.change != Change::Checked
                && (self.is_held_in_loop(context, origin, at)
                    || self.is_set_in_loop(context, origin, (at, place)))
            {
                self.keep(context, origin.unwrap_or(0), Keeper::Function(function));
            }
        }
    }

    fn stored(&mut self, context: &Context, at: usize) {
        let body = self.analysis.body(context.function);
        match (body.target(at), body.steps[at].pointer) {
            (Some(variable), _) => {
                self.keep(&context.cached_if(body.tests(variable)), at, Keeper::Variable(variable));
            }
            // Input in a queue is a message on its way, as it is in a channel.
            _ if !context.is_certain
                && names::is_push(self.analysis.name(context.function))
                && body.enqueues(at) =>
            {
                self.keep_if_early(context, at);
            }
            (_, Some((base, _))) => self.add(context, Lead::Behind(at, base)),
            _ => {}
        }
    }

    fn passed(&mut self, context: &Context, at: usize, place: Place) {
        let (analysis, body) = (self.analysis, self.analysis.body(context.function));
        let Some((callee, name)) = body.targets[at] else {
            let callees = self.dispatches(context).then(|| analysis.callees((context.function, at)));
            if callees.is_none() && context.change == Change::Computed {
                self.give_up("go to an unknown callee", context.function);
            }
            for callee in callees.into_iter().flatten().filter(|id| !names::is_standard(analysis.name(*id))) {
                if passing::places(analysis.program, callee, false).contains(&place) {
                    self.enter(context, at, callee, place);
                }
            }
            return;
        };
        let method = name.rsplit('.').next().unwrap_or_default();
        if name == "runtime.newproc" {
            let started = (0..at)
                .rev()
                .filter_map(|step| body.target(step))
                .find(|id| names::is_numbered_function(analysis.name(*id)));
            let is_followed = |id: &Id| analysis.is_function(*id) && !names::is_runtime(analysis.name(*id));
            let near = reach(started, 2, |id| analysis.targets(id).filter(is_followed));
            if near.into_iter().any(|id| !analysis.serving(id).is_empty()) {
                self.keep(context, at, Keeper::Function(context.function));
            } else if context.change == Change::Computed {
                self.give_up("go to another goroutine", context.function);
            }
        } else if names::sends(name) {
            self.sent(context, at, place);
        } else if name.starts_with("runtime.mapassign") {
            // A key is only kept as data of startup code, such as an entry of a deny list.
            if context.change == Change::Computed
                && (analysis.is_guarded(context.function)
                    || !analysis.runs_at((context.function, at)).roots.is_empty())
            {
                self.add(context, Lead::Behind(at, PASSED[1]));
            }
        } else if names::is_standard(name) && KEEPING.contains(&method) && place != PASSED[0] {
            let is_cache = body.calls().any(|call| body.callee(call).contains(").Load"));
            self.add(&context.cached_if(is_cache), Lead::Behind(at, PASSED[0]));
        } else if let Some(destination) = reflected_destination(name, place) {
            // A changed decoder would otherwise affect all that the program has ever parsed.
            if context.is_certain
                || names::package(analysis.name(context.function))
                    != names::package(analysis.name(self.start))
                    && !names::is_standard(analysis.name(self.start))
            {
                self.add(context, Lead::Behind(at, destination));
            } else {
                self.give_up("are stored by reflection", context.function);
            }
        } else if names::is_standard(name)
            && names::package(name) != names::package(analysis.name(context.function))
        {
            if method.starts_with("ListenAndServe") || method == "Serve" {
                self.keep(context, at, Keeper::Function(context.function));
            }
            for result in body.steps[at].writes.iter().filter(|_| !name.starts_with("runtime.map")) {
                self.add(&context.doubtful_if(true), Lead::Value((Some(at), *result)));
            }
        } else {
            self.enter(context, at, callee, place);
        }
    }

    /// Whether a value is followed through interfaces and function fields, which may lead to code that never gets it.
    fn dispatches(&self, context: &Context) -> bool {
        let is_first = context.distance == 0 && !names::is_standard(self.analysis.name(context.function));
        context.change == Change::Computed && (context.is_certain || is_first)
    }

    /// Beyond the limit, a value is followed only in the package that has made it, unless that is the standard library's.
    fn goes_on_in(&self, function: Id) -> bool {
        let [start, here] = [self.start, function].map(|id| self.analysis.name(id));
        let is_home = !names::is_standard(start) && names::package(start) == names::package(here);
        if !is_home {
            self.give_up(TOO_FAR, function);
        }
        is_home
    }

    /// Notes that the trail ends in a function, for a reason that follows "makes values that".
    fn give_up(&self, why: &str, function: Id) {
        let mut all = self.analysis.unfinished.borrow_mut();
        all.entry(self.analysis.name(self.start))
            .or_insert_with(|| format!("makes values that {why} in {}", self.analysis.name(function)));
    }

    fn enter(&mut self, context: &Context, at: usize, callee: Id, place: Place) {
        if !context.is_unlimited() && context.calls.len() >= DESCENT_MAX {
            self.give_up(TOO_FAR, context.function);
        } else if context.is_unlimited() || context.distance < DISTANCE_MAX || self.goes_on_in(callee) {
            let calls = [&context.calls[..], &[(context.function, at)]].concat();
            let inner = Context { function: callee, calls, distance: context.distance + 1, ..*context };
            self.add(&inner, Lead::Value((None, self.analysis.body(callee).inside(place))));
        }
    }

    fn sent(&mut self, context: &Context, at: usize, place: Place) {
        let analysis = self.analysis;
        if context.change != Change::Computed {
            return;
        }
        let dispatches = self.dispatches(context);
        let receivers =
            if dispatches { analysis.receivers_of(context.function, at, place) } else { Vec::new() };
        // Startup code has no requests, so its messages last. The other slots of a `select` only describe its cases.
        if !receivers.is_empty() || analysis.body(context.function).callee(at) != "runtime.selectgo" {
            self.keep_if_early(context, at);
        }
        for received in receivers {
            let function = received.function;
            self.found.extend(received.is_polled.then_some(Keeper::Function(function)));
            let there = Context { function, calls: Vec::new(), distance: context.distance + 1, ..*context };
            self.add(&there, Lead::Value((Some(received.at), received.place)));
        }
    }

    /// The calls that a function returns to.
    fn callers(&self, context: &Context) -> Vec<(Context, usize)> {
        let mut outer = context.clone();
        if let Some((function, at)) = outer.calls.pop() {
            return vec![(Context { function, distance: outer.distance - 1, ..outer }, at)];
        }
        let (analysis, is_computed) = (self.analysis, context.change == Change::Computed);
        // A function that only hands out a setting adds no further distance.
        let signature = analysis.program.facts.signature(analysis.program.symbol(context.function).address);
        let is_provider = is_computed && signature.iter().all(|parameter| parameter.is_result);
        outer.distance += usize::from(!is_provider || outer.distance == 0);
        let is_far = outer.distance > DISTANCE_MAX && !context.is_unlimited();
        if is_far && !self.goes_on_in(context.function) {
            return Vec::new();
        }
        let mut sites = analysis.sites(context.function);
        if is_computed {
            sites.extend(analysis.value_calls(context.function, self.dispatches(context)).iter());
        }
        if self.dispatches(context) || is_computed && context.distance == 0 {
            sites.extend(analysis.interface_calls(context.function));
            sites.extend(analysis.reflected_calls(context.function));
        } else if is_computed && analysis.is_called_indirectly(context.function) {
            self.give_up("return to unknown callers", context.function);
        }
        let calls =
            sites.into_iter().filter(|(id, at)| self.analysis.body(*id).steps[*at].action == Action::Call);
        calls.map(|(function, at)| (Context { function, ..outer.clone() }, at)).collect()
    }

    fn returned(&mut self, context: &Context, place: Place) {
        let (analysis, function) = (self.analysis, context.function);
        self.keep_if_constructor(context);
        let place = analysis.body(function).outside(place);
        for (outer, at) in self.callers(context) {
            // Startup code may hand out the address of a large result.
            if matches!(place, Place::Slot(_)) {
                self.keep_if_early(&outer, at);
            }
            self.add(&outer, Lead::Value((Some(at), place)));
        }
        if context.calls.is_empty() {
            for user in analysis.users(function) {
                let is_pool = |id| {
                    analysis.type_of(id).ends_with("sync.Pool") || analysis.name(id).ends_with("sync.Pool")
                };
                let receivers = analysis.receivers(user, function);
                if receivers.iter().flatten().any(|name| name.contains(".OnceValue")) {
                    self.keep(&context.cached_if(true), 0, Keeper::Function(function));
                } else if receivers.iter().any(Option::is_some)
                    && analysis.targets(user).chain([user]).any(is_pool)
                {
                    self.keep(context, 0, Keeper::Pool(function));
                }
            }
        }
    }
}

impl Context {
    fn start(function: Id, change: Change) -> Self {
        Self { function, change, calls: Vec::new(), distance: 0, is_certain: true, is_plain: false }
    }

    fn doubtful_if(&self, is_doubtful: bool) -> Self {
        Self {
            is_certain: self.is_certain && !is_doubtful,
            is_plain: self.is_plain && !is_doubtful,
            ..self.clone()
        }
    }

    fn is_unlimited(&self) -> bool {
        self.is_plain || self.is_certain && self.change == Change::Computed
    }

    /// A cache answers in place of the function, so any change of that counts.
    fn cached_if(&self, is_cache: bool) -> Self {
        Self { change: if is_cache { Change::Computed } else { self.change }, ..self.clone() }
    }
}

/// The argument behind which a function stores the one in `place` by reflection.
fn reflected_destination(function: &str, place: Place) -> Option<Place> {
    /// The words of a `reflect.Value`, or of a slice.
    const FIRST_LEN: usize = 3;
    if PASSED[..FIRST_LEN].contains(&place) {
        (function.starts_with("encoding/") && function.ends_with(".Unmarshal"))
            .then_some(PASSED[FIRST_LEN + 1])
    } else {
        (function.starts_with("reflect.Value.Set") || function == "reflect.Copy").then_some(PASSED[1])
    }
}
