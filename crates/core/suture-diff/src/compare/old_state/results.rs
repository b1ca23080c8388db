//! Decides whether results of the old version of a changed function or constant stay in use.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use suture_delta::refusal::{Refusal, RefusalCode};

use super::arguments::{Escape, stored_by_call};
use super::graph::Site;
use super::kept::{Exit, Holder, Product, Search, VISITS_MAX};
use super::lazy::{self, Region};
use super::library;
use super::outputs::{Constant, Outputs, Part, Sink, Version, defaults, differing};
use super::phases::{Paths, Phase, Phases};
use super::program::Program;
use super::values::{Call, Source};
use super::{callbacks, copies, recomputed};
use crate::side::EntityId;

/// A setter of an unknown library may take an object, an option and a value.
const SETTER_ARITY: usize = 3;
/// In a function with more instructions, a compiler rearranges so much that unchanged stores look changed.
const COMPARABLE_LEN_MAX: usize = 256;

/// Results of old code that stay in use.
pub(super) struct Stale {
    /// A clause that follows the name of the function.
    pub(super) why: String,
    /// The variables through which a hook can repair them. Empty if they are unknown.
    pub(super) variables: BTreeSet<EntityId>,
}

impl Stale {
    fn new(why: impl Into<String>) -> Self {
        Self { why: why.into(), variables: BTreeSet::new() }
    }

    pub(super) fn held(program: &Program<'_, '_>, holder: Holder) -> Self {
        match holder {
            Holder::Variable(id) => Self {
                why: format!("makes values that are kept in {}", program.name(id)),
                variables: [id].into(),
            },
            Holder::Frame(id) => {
                Self::new(format!("makes values that {} keeps while it serves", program.name(id)))
            }
            Holder::Unknown => Self::new("makes values that its callers may keep"),
        }
    }
}

/// A changed function. The phases are those of the old build.
pub(super) struct Change<'a, 'd> {
    pub(super) phases: &'a Phases<'a, 'd>,
    pub(super) old: Version<'a, 'd>,
    pub(super) new: Version<'a, 'd>,
}

impl Change<'_, '_> {
    pub(super) fn refusal(&self, code: RefusalCode, message: &str, help: &str) -> Refusal {
        crate::data::refusal(code, self.old.program.side.entity(self.old.function), message, help)
    }

    /// `has_new_layout` says that live objects of a changed type stay as they are.
    pub(super) fn stale(&self, all: &[Self], has_new_layout: bool) -> Option<Stale> {
        if library::only_manages_memory(&self.old.program.name(self.old.function)) {
            return None;
        }
        if let Some(stale) = self.early() {
            let function = self.old.function;
            if self.phases.of(function, Paths::All) != Some(Phase::FirstUse)
                || !self.phases.watch_guards(function)
            {
                return Some(stale);
            }
            self.phases.trail.borrow_mut().on_demand = Some(stale);
            return None;
        }
        self.note_lazy();
        if let Some(stale) = self.applied() {
            return Some(stale);
        }
        let (before, after) = (self.old.outputs(&|_| true), self.new.outputs(&|_| true));
        let sinks = differing(&before, &after, self.new);
        let initialises =
            has_new_layout && sinks.keys().any(|sink| matches!(sink, Sink::Allocation | Sink::Argument(_)));
        let holder = self
            .setting(&before, &after)
            .or_else(|| self.cached(&before, &after))
            .or_else(|| self.configured())
            .or_else(|| self.registered())
            .or_else(|| self.unregistered())
            .or_else(|| self.estimated(|| self.kept(&sinks)))
            .or_else(|| self.kept_default(&before, &after))
            .or_else(|| self.estimated(|| copies::dropped(self, all)))
            .or_else(|| recomputed::holder(self, all));
        let unset = || Stale::new("sets a member that has no such value in live objects");
        holder.map(|holder| Stale::held(self.old.program, holder)).or_else(|| initialises.then(unset))
    }

    /// Runs a search for a difference that may be the compiler's. In a long function, all that it finds is a doubt.
    pub(super) fn estimated(&self, search: impl FnOnce() -> Option<Holder>) -> Option<Holder> {
        if self.old.graph().code.len() <= COMPARABLE_LEN_MAX {
            return search();
        }
        self.phases.trail.borrow().suspected.is_none().then_some(())?;
        let earlier = self.phases.trail.take();
        let (found, met) = (search(), self.phases.trail.replace(earlier));
        let in_loop = met.loops.keys().next().map(|function| Holder::Frame(*function));
        let holder = found.or(in_loop).or((met.visits > VISITS_MAX).then_some(Holder::Unknown));
        let mut trail = self.phases.trail.borrow_mut();
        trail.suspected = met.on_demand.or(holder.map(|holder| Stale::held(self.old.program, holder)));
        trail.doubt = trail.doubt.take().or(met.doubt);
        None
    }

    /// A function that never runs again.
    fn early(&self) -> Option<Stale> {
        let Version { program, function, .. } = self.old;
        let why = match self.phases.of(function, Paths::All)? {
            Phase::Main | Phase::Startup => "runs only at startup",
            Phase::FirstUse => "runs only once, at its first use",
        };
        let mut variables = program.variables_below(function);
        for exit in [Exit::Result, Exit::Argument(0, 0)] {
            if let Some(Holder::Variable(id)) =
                Search::new(self.phases).of_exit(function, exit, Product::Object, 0)
            {
                variables.insert(id);
            }
        }
        Some(Stale { why: why.to_owned(), variables })
    }

    /// Notes the lazy initialisations inside the function that have changed.
    fn note_lazy(&self) {
        let regions = self.phases.regions(self.old.function);
        let now = LazyCell::new(|| lazy::regions(self.new.program, self.new.function));
        for Region { guard, sites } in regions.iter() {
            let effects = |version: Version<'_, '_>, regions: &[Region]| {
                let guarded: Vec<_> =
                    regions.iter().filter(|region| version.old_place(region.guard) == Some(*guard)).collect();
                let outputs =
                    version.outputs(&|site| guarded.iter().any(|region| region.sites.contains(&site)));
                // A compiler may copy the code that follows the initialisation into it.
                let others =
                    version.outputs(&|site| guarded.iter().all(|region| !region.sites.contains(&site)));
                let lasting = outputs.into_iter().filter(|(key, output)| {
                    matches!(key.0, Sink::Variable(_) | Sink::Allocation)
                        && others.get(key).is_none_or(|other| other.constants != output.constants)
                });
                let (graph, values) = (version.graph(), version.values());
                let tests = values
                    .tests
                    .iter()
                    .filter(|(site, _)| guarded.iter().any(|region| region.sites.contains(site)));
                let conditions: Vec<_> =
                    tests.map(|(site, tested)| (graph.after(*site), version.constants(tested))).collect();
                let mut effects = BTreeMap::new();
                for (key, mut output) in lasting {
                    let earlier =
                        conditions.iter().filter(|(after, _)| output.sites.iter().any(|site| after[*site]));
                    output.constants.extend(earlier.flat_map(|(_, constants)| constants.clone()));
                    effects.insert(key, output.constants);
                }
                effects
            };
            let (before, after) = (effects(self.old, &regions), effects(self.new, &now));
            // Without the guard, new code computes the value anew.
            if before != after && !after.is_empty() {
                let written = before.keys().filter_map(|(sink, _)| {
                    if let Sink::Variable((id, _)) = sink { Some(*id) } else { None }
                });
                let (variables, mut trail) =
                    (written.chain([guard.0]).collect(), self.phases.trail.borrow_mut());
                trail.watch((self.old.function, sites), BTreeSet::clone(&variables));
                let why = "initialises a variable only once, at its first use".to_owned();
                trail.on_demand.get_or_insert(Stale { why, variables });
            }
        }
    }

    /// A setting that early code has passed to the kernel or to a library.
    fn applied(&self) -> Option<Stale> {
        let settings = |version: Version<'_, '_>| -> BTreeSet<_> {
            let Version { program, function, .. } = version;
            let setting = |site: &Site| {
                let name = program.callee(function, *site);
                let is_setter = || {
                    program.local_callee(function, *site).is_none()
                        && library::is_named_like_setter(name)
                        && program.is_foreign(name)
                };
                let arity = library::configures(name).or_else(|| is_setter().then_some(SETTER_ARITY))?;
                let values = program.values(function);
                Some((version.callee(*site), version.passed(&values.calls.get(site)?.arguments[..arity])))
            };
            program.graph(function).calls.keys().filter_map(setting).collect()
        };
        let (before, after) = (settings(self.old), settings(self.new));
        let (callee, _) = before.symmetric_difference(&after).next()?;
        self.phases.of(self.old.function, Paths::Any)?;
        Some(Stale::new(format!("has run at startup with other calls of {callee}")))
    }

    /// A variable that gets one constant from the old code and another from the new, for later calls to read.
    fn setting(&self, before: &Outputs, after: &Outputs) -> Option<Holder> {
        let Version { program, function, .. } = self.old;
        let values = program.values(function);
        before.iter().find_map(|(key, was)| {
            let (Sink::Variable((id, _)), is) = (key.0, after.get(key)?) else { return None };
            if was.is_computed || is.is_computed || was.constants.is_subset(&is.constants) {
                return None;
            }
            let is_buffer =
                values.returned.contains(&Source::Address((id, 0))) && program.has_result(function);
            let is_content = |source: &Source| matches!(source, Source::Content((read, _)) if *read == id);
            let decides = |user| {
                let values = program.values(user);
                let tested = values.tests.values().chain(values.calls.values().map(|call| &call.pointer));
                tested.flatten().chain(&values.returned).any(is_content)
            };
            self.phases.holder(id).filter(|_| !is_buffer && program.index().users(id).any(decides))
        })
    }

    /// A handler or table that a callee has stored, or any constant that it has stored for early code.
    fn registered(&self) -> Option<Holder> {
        let Version { program, function, .. } = self.old;
        let describe = |(at, call): (&Site, &Call)| (self.new.callee(*at), self.new.passed(&call.arguments));
        let now: Vec<_> = self.new.values().calls.iter().map(describe).collect();
        program.values(function).calls.iter().find_map(|(site, call)| {
            let (callee, passed) = (self.old.callee(*site), self.old.passed(&call.arguments));
            if passed.is_empty()
                || program.graph(function).next[*site].is_empty()
                    && !program.graph(function).exits.contains(site)
                || now.iter().any(|(name, constants)| *name == callee && passed.is_subset(constants))
            {
                return None;
            }
            let mut numbers = (0..call.arguments.len())
                .filter(|at| !self.old.passed(&call.arguments[*at..=*at]).is_empty());
            let is_dropped = |constant: &Constant| {
                matches!(constant, Constant::Plain(Source::Address(_)))
                    && now.iter().all(|(_, others)| !others.contains(constant))
            };
            let is_early = || self.phases.at(function, *site, Paths::Any).is_some();
            let stored = |number, depth| {
                program.variable_behind(&stored_by_call(program, function, *site, number, depth))
            };
            if let Some((id, _)) = numbers.clone().find_map(|number| stored(number, 1)) {
                return (passed.iter().any(is_dropped) || is_early()).then_some(Holder::Variable(id));
            }
            let is_kept = |number: usize| {
                self.old.passed(&call.arguments[number..=number]).iter().any(is_dropped)
                    && is_early()
                    && (stored(number, 0).is_some()
                        || Escape::new(program).of_argument(function, *site, number, 0))
            };
            numbers.any(is_kept).then_some(Holder::Unknown)
        })
    }

    /// A constant that only the new version registers, where early code has run the old one.
    fn unregistered(&self) -> Option<Holder> {
        let Version { program, function, .. } = self.new;
        let before = self.old.values();
        let known: BTreeSet<_> =
            before.calls.values().flat_map(|call| self.old.passed(&call.arguments)).collect();
        let (id, _) = program.values(function).calls.iter().find_map(|(site, call)| {
            let is_new = |at: &usize| !self.new.passed(&call.arguments[*at..=*at]).is_subset(&known);
            let (graph, callee) = (program.graph(function), program.local_callee(function, *site));
            // The report of a failed check follows no other report, but each entry of a list follows another.
            let extends = |callee| {
                graph.calls_of(callee).iter().any(|other| other != site && graph.after(*other)[*site])
            };
            let (is_certain, mut numbers) =
                (|| !graph.can_skip(*site), (0..call.arguments.len()).filter(is_new));
            numbers.find_map(|number| {
                if !is_certain() && !callee.is_some_and(extends) {
                    return None;
                }
                let place = program.variable_behind(&stored_by_call(program, function, *site, number, 1))?;
                let has_reader = || program.index().users(place.0).any(|user| Some(user) != callee);
                self.new.old_place(place).filter(|_| is_certain() || has_reader())
            })
        })?;
        self.phases.of(self.old.function, Paths::Any).map(|_| Holder::Variable(id))
    }

    /// A variable in which the function has stored an argument for early code, without the checks of the fix.
    fn configured(&self) -> Option<Holder> {
        let Version { program, function, .. } = self.old;
        let (id, _) = program.values(function).stores.iter().find_map(|store| {
            let place = store.places().next().filter(|_| !store.is_update())?;
            matches!(store.value.first(), Some(Source::Argument(_))).then_some(place)
        })?;
        let is_early = |caller| {
            program
                .graph(caller)
                .calls_of(function)
                .iter()
                .any(|site| self.phases.at(caller, *site, Paths::All).is_some())
        };
        let has_reader = program.index().users(id).any(|user| user != function);
        (has_reader && program.index().users(function).any(is_early)).then_some(Holder::Variable(id))
    }

    /// A cache that the function fills itself.
    fn cached(&self, before: &Outputs, after: &Outputs) -> Option<Holder> {
        let Version { program, function, .. } = self.old;
        let differing =
            before.iter().filter(|(key, was)| after.get(key).is_some_and(|is| is.constants != was.constants));
        let sites: BTreeSet<_> = differing.flat_map(|(_, was)| &was.sites).collect();
        let values = program.values(function);
        let mut stores =
            values.stores.iter().filter(|store| sites.contains(&store.site) && !store.is_update());
        stores.find_map(|store| Search::new(self.phases).cache(function, store.site, store))
    }

    /// The holder of an old default.
    fn kept_default(&self, before: &Outputs, after: &Outputs) -> Option<Holder> {
        let (function, mut search) = (self.old.function, Search::for_default(self.phases));
        defaults(before, after, self.new).into_iter().find_map(|(sink, offset)| match sink {
            Sink::Result => search.of_exit(function, Exit::Result, Product::Setting, 0),
            Sink::Argument(number) => {
                search.of_exit(function, Exit::Argument(number, offset), Product::Object, 0)
            }
            Sink::Variable(_) => None,
            Sink::Allocation if before.contains_key(&(sink, Part::Offset(offset))) => {
                search.of_allocations(function)
            }
            Sink::Allocation => self.estimated(|| Search::for_default(self.phases).of_allocations(function)),
        })
    }

    fn kept(&self, sinks: &BTreeMap<Sink, i64>) -> Option<Holder> {
        let Version { program, function, .. } = self.old;
        let (mut search, values) = (Search::new(self.phases), program.values(function));
        let found = sinks.iter().find_map(|(sink, offset)| match *sink {
            Sink::Result => search.of_exit(function, Exit::Result, Product::Setting, 0),
            Sink::Argument(number) => {
                search.of_exit(function, Exit::Argument(number, *offset), Product::Setting, 0)
            }
            Sink::Variable((id, _)) => {
                let is_early = self.phases.of(function, Paths::Any).is_some()
                    || callbacks::runs_early(self.phases, function);
                self.phases.holder(id).filter(|_| is_early)
            }
            Sink::Allocation => search.of_allocations(function),
        });
        let is_new = |own: &Source| matches!(own, Source::Result(at) if program.allocates(function, *at));
        if found.is_some() || !program.has_result(function) || values.returned.iter().any(is_new) {
            return found;
        }
        search.of_exit(function, Exit::Result, Product::Answer, 0)
    }
}

/// An object that is overwritten in place, after early code has copied from it.
pub(super) fn copied(phases: &Phases<'_, '_>, object: EntityId) -> Option<Stale> {
    let program = phases.program;
    let is_content = |source: &Source| matches!(source, Source::Content((id, _)) if *id == object);
    let is_address = |source: &Source| matches!(source, Source::Address((id, _)) if *id == object);
    program.index().users(object).find_map(|user| {
        let values = program.values(user);
        let stores = values
            .stores
            .iter()
            .filter(|store| store.value.iter().any(is_content))
            .map(|store| (store.site, Paths::Any));
        // A callee that only stores the address will see the new content.
        let is_read = |&(site, number): &_| stored_by_call(program, user, site, number, 0).is_empty();
        let calls = values.passing(is_content).chain(values.passing(is_address).filter(is_read));
        let is_returned =
            values.returned.iter().any(is_content) && phases.of(user, Paths::All) > Some(Phase::Main);
        let mut sites = stores.chain(calls.map(|(site, _)| (site, Paths::All)));
        (is_returned || sites.any(|(site, paths)| phases.at(user, site, paths) > Some(Phase::Main)))
            .then_some(())?;
        let why = format!("is read during the initialisation in {}", program.name(user));
        Some(Stale { why, variables: program.variables_below(user) })
    })
}
