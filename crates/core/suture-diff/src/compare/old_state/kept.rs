//! Follows a result of a changed function through its callers, to a place where it outlives them.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use super::arguments::{Escape, stored_by_call};
use super::graph::Site;
use super::loops::{COPY_LEN, Kept, Round, in_older_object};
use super::phases::{Paths, Phase, Phases};
use super::program::{Program, Wait};
use super::results::Stale;
use super::rounds::carried;
use super::tracer::SOURCES_MAX;
use super::values::{Place, Source, Store};
use super::{async_main, callbacks};
use crate::side::EntityId;

/// A value that passes through more callers counts as kept. This bounds the recursion.
const CALLERS_MAX: u32 = 200;
/// How many instructions the searches for one function may pass over, which bounds their time.
pub(super) const VISITS_MAX: usize = 400_000;
/// Beyond so many callers, early code has stored input that the old code accepted, and no longer its answer.
const ANSWER_CALLERS_MAX: u32 = 2;

/// How much is known of the difference that the fix makes to a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Product {
    /// It may differ for some inputs. It counts in a cache, or in a variable that early code sets.
    Answer,
    /// It is made of other constants. It also counts as a part of an object.
    Setting,
    /// It is a new object with other contents, and counts wherever it is kept.
    Object,
}

/// How a value leaves a function.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Exit {
    Result,
    /// Through an argument, at an offset.
    Argument(usize, i64),
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Holder {
    Variable(EntityId),
    /// A function that uses it while it waits for more input.
    Frame(EntityId),
    /// Code that the build doesn't show.
    Unknown,
}

pub(super) struct Search<'a, 'd> {
    phases: &'a Phases<'a, 'd>,
    program: &'a Program<'a, 'd>,
    seen: BTreeSet<(EntityId, Exit, Product)>,
    objects: BTreeSet<(EntityId, Site)>,
    is_default: bool,
}

impl<'a, 'd> Search<'a, 'd> {
    pub(super) fn new(phases: &'a Phases<'a, 'd>) -> Self {
        let (seen, objects) = Default::default();
        Self { phases, program: phases.program, seen, objects, is_default: false }
    }

    /// A search for a value that certainly differs. It also counts as kept where its trail gets lost.
    pub(super) fn for_default(phases: &'a Phases<'a, 'd>) -> Self {
        Self { is_default: true, ..Self::new(phases) }
    }

    /// Notes that the trail ends in a function, for a reason that follows "makes values that".
    fn give_up(&self, why: &str, function: EntityId) {
        self.phases.doubt(|| format!("makes values that {why} in {}", self.program.name(function)));
    }

    /// Counts a pass over a function. `None` once there have been too many.
    fn visit(&self, function: EntityId) -> Option<()> {
        self.phases.trail.borrow_mut().visits += self.program.graph(function).code.len();
        let is_over = self.phases.trail.borrow().visits > VISITS_MAX;
        if is_over {
            self.give_up("spread too far to follow", function);
        }
        (!is_over).then_some(())
    }

    /// Notes a loop whose frames keep the value. The search goes on unless the value outlasts them.
    fn note(&self, function: EntityId, kept: Kept) -> Option<Holder> {
        let mut trail = self.phases.trail.borrow_mut();
        let sites = match kept {
            Kept::Beyond => return Some(Holder::Frame(function)),
            Kept::Served => {
                trail.serving.get_or_insert(function);
                (0..self.program.graph(function).code.len()).collect()
            }
            Kept::While(sites) => sites,
        };
        trail.loops.entry(function).or_default().extend(sites);
        None
    }

    /// The holder of any object that a function allocates.
    pub(super) fn of_allocations(&mut self, function: EntityId) -> Option<Holder> {
        let (program, graph) = (self.program, self.program.graph(function));
        let mut sites = graph.calls.keys().filter(|site| program.allocates(function, **site));
        sites.find_map(|site| self.of_allocation(function, *site, 0))
    }

    /// The holder of the object that the call at `site` allocates.
    fn of_allocation(&mut self, function: EntityId, site: Site, depth: u32) -> Option<Holder> {
        if !self.objects.insert((function, site)) {
            return None;
        }
        self.within(function, site, &|source| *source == Source::Result(site), Product::Object, depth)
    }

    /// The holder of a value that a function passes to its callers.
    pub(super) fn of_exit(
        &mut self,
        function: EntityId,
        exit: Exit,
        product: Product,
        depth: u32,
    ) -> Option<Holder> {
        let program = self.program;
        if !self.seen.insert((function, exit, product)) {
            return None;
        }
        if depth > CALLERS_MAX
            || product == Product::Object
                && (program.is_exported(function)
                    || self.is_default && callbacks::has_outside_callers(program, function))
            || product != Product::Answer && self.phases.of(function, Paths::All) == Some(Phase::FirstUse)
        {
            return Some(Holder::Unknown);
        }
        let direct = program.index().users(function).flat_map(|caller| {
            program.graph(caller).calls_of(function).into_iter().map(move |site| (caller, site))
        });
        let is_followed = product != Product::Answer;
        let all = (is_followed && self.is_default).then(|| callbacks::all_calls(program, function));
        let certain = (is_followed && !self.is_default).then(|| callbacks::calls(self.phases, function));
        let mut indirect = all.into_iter().flatten().chain(certain.into_iter().flatten()).peekable();
        if self.is_default
            && product == Product::Object
            && indirect.peek().is_none()
            && callbacks::is_callback(program, function)
        {
            return Some(Holder::Unknown);
        }
        if (callbacks::is_callback(program, function) || program.is_exported(function))
            && self.phases.of(function, Paths::All) != Some(Phase::Main)
        {
            self.give_up("return to unknown callers", function);
        }
        let depth = depth + 1;
        let found = direct.chain(indirect).find_map(|(caller, site)| match exit {
            Exit::Result => {
                self.within(caller, site, &|source| *source == Source::Result(site), product, depth)
            }
            Exit::Argument(number, offset) => {
                let values = program.values(caller);
                self.behind(
                    caller,
                    site,
                    (&values.calls.get(&site)?.arguments[number], offset),
                    product,
                    depth,
                )
            }
        });
        // Any other result of a constructor is its status.
        let is_made = product == Product::Object || exit != Exit::Result;
        found.or_else(|| {
            (is_made && callbacks::is_hidden_constructor(program, function)).then_some(Holder::Unknown)
        })
    }

    /// The holder of a value that the instruction at `site` writes through a pointer.
    pub(super) fn behind(
        &mut self,
        function: EntityId,
        site: Site,
        (pointer, offset): (&[Source], i64),
        product: Product,
        depth: u32,
    ) -> Option<Holder> {
        let program = self.program;
        if let Some((variable, _)) = self.variable(function, pointer) {
            let is_index = |source: &Source| {
                matches!(source, Source::Content(_) | Source::Argument(_) | Source::Result(_))
            };
            let is_element = pointer.iter().any(is_index)
                && pointer.iter().any(|source| matches!(source, Source::Address((id, _)) if *id == variable));
            let counts = product == Product::Object
                || product == Product::Setting
                    && (is_element || callbacks::runs_early(self.phases, function));
            if counts || self.phases.at(function, site, Paths::Any).is_some() {
                if counts || product != Product::Answer || depth <= ANSWER_CALLERS_MAX {
                    let Some(region) = self.phases.guard(function, site) else {
                        return self.phases.holder(variable);
                    };
                    return self.on_demand(variable, (function, &region.sites), [region.guard.0]);
                }
                self.give_up("may be stored at startup", function);
            } else if product == Product::Setting {
                self.give_up("a request has stored", function);
            }
        }
        if self.lasts_in(function, product) {
            self.visit(function)?;
            let copied = pointer.iter().filter_map(|source| match source {
                Source::Frame(start) => carried(program, function, site, Some((*start, offset))),
                _ => None,
            });
            let older = (product == Product::Object)
                .then(|| in_older_object(program, function, site, (pointer, offset)));
            let found = older.flatten().into_iter().chain(copied).find_map(|kept| self.note(function, kept));
            if found.is_some() {
                return found;
            }
        }
        // A callee has looked the pointer up, or has written it to the stack, as `epoll_wait` does.
        let is_traced = |source: &Source| match source {
            Source::Result(made) | Source::InResult(made) => {
                program.allocates(function, *made) && !program.may_look_up(function, *made)
            }
            Source::Argument(_) | Source::InArgument(_) | Source::Frame(_) => true,
            _ => false,
        };
        let is_lost = self.is_default && product == Product::Object && !pointer.iter().any(is_traced);
        pointer.iter().filter(|_| product != Product::Answer).find_map(|source| match *source {
            Source::Result(made) if program.allocates(function, made) => {
                self.of_allocation(function, made, depth).or(is_lost.then_some(Holder::Unknown))
            }
            Source::Result(_) | Source::InResult(_) | Source::Slot(_) if is_lost => Some(Holder::Unknown),
            Source::Argument(number) => {
                self.of_exit(function, Exit::Argument(number, offset), product, depth)
            }
            Source::InArgument(0)
                if self.is_default
                    && product == Product::Object
                    && async_main::is_boxed(program, function) =>
            {
                Some(Holder::Unknown)
            }
            Source::InArgument(number) if product == Product::Object => {
                self.of_exit(function, Exit::Argument(number, 0), product, depth)
            }
            Source::Frame(start) if self.objects.insert((function, site)) => {
                let is_it = |source: &Source| match *source {
                    Source::Frame(slot) => slot == start,
                    Source::Slot(slot) => {
                        slot >= start
                            && (0..COPY_LEN).contains(&start.wrapping_add(offset).wrapping_sub(slot))
                    }
                    _ => false,
                };
                self.within(function, site, &is_it, product, depth)
            }
            _ => None,
        })
    }

    /// Whether a value counts if the variables of a function keep it.
    fn lasts_in(&self, function: EntityId, product: Product) -> bool {
        self.is_default && product != Product::Answer && !self.phases.vacated.contains(&function)
    }

    /// The variable behind a pointer, also if a look-up in that variable has returned the pointer.
    fn variable(&self, function: EntityId, pointer: &[Source]) -> Option<Place> {
        let (program, values) = (self.program, self.program.values(function));
        program.variable_behind(pointer).or_else(|| {
            pointer.iter().find_map(|source| match source {
                Source::Result(site) | Source::InResult(site) => program
                    .variable_behind(&values.calls.get(site)?.arguments[0])
                    .filter(|_| !program.allocates(function, *site)),
                _ => None,
            })
        })
    }

    /// The holder of the value that a function gets at `origin`.
    fn within(
        &mut self,
        function: EntityId,
        origin: Site,
        is_it: &dyn Fn(&Source) -> bool,
        product: Product,
        depth: u32,
    ) -> Option<Holder> {
        let program = self.program;
        self.visit(function)?;
        let (values, after) = (program.values(function), program.graph(function).after(origin));
        for store in values.stores.iter().filter(|store| after[store.site] && store.value.iter().any(is_it)) {
            if store.is_update() && product != Product::Object || self.is_cleared(function, store) {
                continue;
            }
            let is_setting = self.is_default && product == Product::Setting;
            if is_setting && async_main::keeps_bound(program, function, store) {
                return Some(Holder::Frame(function));
            }
            let product =
                if is_setting && self.is_configured(function, store) { Product::Object } else { product };
            let found = self.cache(function, origin, store);
            let found = found
                .or_else(|| self.behind(function, store.site, (&store.base, store.offset), product, depth));
            if found.is_some() {
                return found;
            }
        }
        let is_later = |site: &Site| product != Product::Answer && *site != origin && after[*site];
        if values.calls.iter().any(|(site, call)| is_later(site) && call.pushed.iter().flatten().any(is_it)) {
            self.give_up("are passed on the stack", function);
        }
        for (site, number) in values.passing(is_it).filter(|(site, _)| is_later(site)) {
            let is_looped = |sites: &BTreeSet<Site>| sites.contains(&site) && !sites.contains(&origin);
            if !self.phases.vacated.contains(&function) && program.loops(function).iter().any(is_looped) {
                let round =
                    Round::all(program, function, origin).into_iter().find(|own| is_looped(&own.sites));
                round.and_then(|own| self.note(function, own.keeps(&program.graph(function), origin, false)));
            }
            let is_unknown = program.graph(function).calls.get(&site) == Some(&None)
                || program.is_foreign(program.callee(function, site));
            if is_unknown || Escape::new(program).of_argument(function, site, number, 0) {
                self.give_up("go to an unknown or distant callee", function);
            }
            if program.callee(function, site) == "pthread_create" && number == 3
                || self.phases.at(function, site, Paths::All) == Some(Phase::Main)
                    && program.waits(function, site, Wait::EventOrInput)
            {
                return Some(Holder::Frame(function));
            }
            let pointer = stored_by_call(program, function, site, number, 0);
            if let Some(found) = self.behind(function, site, (&pointer, 0), product, depth) {
                return Some(found);
            }
        }
        if self.lasts_in(function, product)
            && is_it(&Source::Result(origin))
            && let Some(found) =
                carried(program, function, origin, None).and_then(|kept| self.note(function, kept))
        {
            return Some(found);
        }
        let is_cut = |value: &[Source]| value.len() >= SOURCES_MAX && !value.iter().any(is_it);
        if values.stores.iter().any(|store| after[store.site] && is_cut(&store.value)) {
            self.give_up("mix with too many others to follow", function);
        }
        let mut left = values.stores.iter().flat_map(|store| &store.value).chain(&values.returned);
        if product == Product::Object
            && is_it(&Source::Result(origin))
            && left.any(|own| *own == Source::InResult(origin))
        {
            self.give_up("are copied out of their object", function);
        }
        let is_returned = values.returned.iter().any(is_it) && program.has_result(function);
        if is_returned {
            return self.of_exit(function, Exit::Result, product, depth);
        }
        let is_on_heap = self.is_default && product == Product::Object && is_it(&Source::Result(origin));
        (is_on_heap && Escape::new(program).of_object(function, origin, is_it, 0)).then_some(Holder::Unknown)
    }

    /// Whether a store sets up an object of the caller, or a variable on which another function decides.
    fn is_configured(&self, function: EntityId, store: &Store) -> bool {
        let program = self.program;
        let graph = program.graph(function);
        let fills_buffer = |sites: &BTreeSet<Site>| {
            sites.contains(&store.site)
                && (graph.code[store.site].len() == 1
                    || !sites.iter().any(|call| program.waits(function, *call, Wait::EventOrInput)))
        };
        if graph.calls.contains_key(&store.site) || program.loops(function).iter().any(fills_buffer) {
            return false;
        }
        let Some(place) = store.places().next().or_else(|| program.variable_behind(&store.base)) else {
            return !program.is_rust(function);
        };
        let decides =
            |user| program.values(user).tests.values().any(|tested| tested.contains(&Source::Content(place)));
        program.index().users(place.0).any(|user| user != function && decides(user))
    }

    /// Whether the function always clears the variable again, as one for the current request.
    fn is_cleared(&self, function: EntityId, store: &Store) -> bool {
        let (graph, values) = (self.program.graph(function), self.program.values(function));
        let clears = |other: &&Store| {
            other.value == [Source::Number(0)] && (&other.base, other.offset) == (&store.base, store.offset)
        };
        let clearing: Vec<_> = values.stores.iter().filter(clears).map(|other| other.site).collect();
        let reached = graph.reach(store.site, &|from, _| !clearing.contains(&from));
        clearing.iter().any(|site| reached[*site]) && !graph.exits.iter().any(|exit| reached[*exit])
    }

    /// Notes the variable of a store, if the function answers from there on a path that doesn't compute the value.
    pub(super) fn cache(&self, function: EntityId, origin: Site, store: &Store) -> Option<Holder> {
        let program = self.program;
        let place = store.places().next().or_else(|| self.variable(function, &store.base))?;
        let (graph, values) = (program.graph(function), program.values(function));
        let is_cached = |source: &Source| {
            !matches!(source, Source::Address(_)) && self.variable(function, &[*source]) == Some(place)
        };
        let before = LazyCell::new(|| graph.reach(graph.entry, &|from, _| from != origin));
        let looks_up = |(site, tested): (&Site, &Vec<Source>)| {
            before[*site] && self.variable(function, tested).is_some() && graph.after(*site)[origin]
        };
        let decides = |(site, tested): (&Site, &Vec<Source>)| {
            tested.contains(&Source::Content(place)) && before[*site] && !graph.after(*site)[origin]
        };
        let answers = values.returned.iter().any(is_cached) && program.has_result(function);
        (answers || values.tests.iter().any(decides)).then_some(())?;
        let tested = values.tests.iter().filter(|test| looks_up(*test)).flat_map(|(_, tested)| tested);
        let tested: Vec<_> =
            tested.filter_map(|source| Some(self.variable(function, &[*source])?.0)).collect();
        (!tested.is_empty() && graph.can_skip(origin)).then_some(())?;
        // Early code doesn't compute it again.
        if self.phases.of(function, Paths::All).is_some() {
            return Some(Holder::Variable(place.0));
        }
        let between = graph.reach(origin, &|from, _| from != store.site);
        self.on_demand(
            place.0,
            (function, &(0..between.len()).filter(|site| between[*site]).collect()),
            tested,
        )
    }

    /// Notes a variable that some code fills if the `tested` ones show a miss. The search goes on.
    fn on_demand(
        &self,
        variable: EntityId,
        code: (EntityId, &BTreeSet<Site>),
        tested: impl IntoIterator<Item = EntityId>,
    ) -> Option<Holder> {
        let mut trail = self.phases.trail.borrow_mut();
        trail.watch(code, tested.into_iter().chain([variable]));
        trail.on_demand.get_or_insert_with(|| Stale::held(self.program, Holder::Variable(variable)));
        None
    }
}
