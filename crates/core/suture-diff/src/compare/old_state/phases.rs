//! Decides whether code runs early, at startup or in a lazy initialisation, or while the process serves.

use std::collections::BTreeSet;
use std::rc::Rc;

use suture_change::paths::reach;

use super::async_main;
use super::callbacks::is_callback;
use super::graph::Site;
use super::index::Target;
use super::kept::Holder;
use super::lazy::{self, Region};
use super::library;
use super::program::{Memo, Program, Wait};
use super::values::{Source, THREAD};
use crate::compare::never_returns::first_functions;
use crate::side::EntityId;

/// When early code runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    /// It is entered at startup, and may contain the loop that serves.
    Main,
    /// It ends before the process serves.
    Startup,
    /// It runs once, at the first use of its result.
    FirstUse,
}

/// Which of the ways to reach some code must be early.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Paths {
    All,
    Any,
}

/// How many callers deep the search goes.
const DEPTH_MAX: u32 = 64;
/// How many callers deep [`Paths::Any`] looks for a lazy initialisation.
const LAZY_DEPTH_MAX: u32 = 1;

pub(super) struct Phases<'a, 'd> {
    pub(super) program: &'a Program<'a, 'd>,
    /// The functions that have no frames at the switch, so that their loops keep nothing.
    pub(super) vacated: BTreeSet<EntityId>,
    /// What the searches have met since this was last taken.
    pub(super) trail: std::cell::RefCell<super::trail::Trail>,
    /// Whether the process has a guard or an initialiser already. One that the patch adds has yet to run.
    is_live: &'a dyn Fn(EntityId) -> bool,
    first: Vec<EntityId>,
    known: Memo<(EntityId, Paths), Option<Phase>>,
    regions: Memo<EntityId, Rc<[Region]>>,
    awaited: Memo<EntityId, bool>,
    once: std::cell::OnceCell<BTreeSet<(EntityId, EntityId)>>,
}

impl<'a, 'd> Phases<'a, 'd> {
    pub(super) fn new(program: &'a Program<'a, 'd>, is_live: &'a dyn Fn(EntityId) -> bool) -> Self {
        let (vacated, trail, known, regions, awaited, once) = Default::default();
        let first = first_functions(program.side);
        Self { program, vacated, trail, is_live, first, known, regions, awaited, once }
    }

    /// Notes why a search is incomplete, unless there is a reason already.
    pub(super) fn doubt(&self, why: impl FnOnce() -> String) {
        self.trail.borrow_mut().doubt.get_or_insert_with(why);
    }

    /// A variable as a holder, unless it is filled on demand.
    pub(super) fn holder(&self, variable: EntityId) -> Option<Holder> {
        let is_other =
            self.trail.borrow().on_demand.as_ref().is_none_or(|own| !own.variables.contains(&variable));
        is_other.then_some(Holder::Variable(variable))
    }

    /// The phase of a function, if it runs early.
    pub(super) fn of(&self, function: EntityId, paths: Paths) -> Option<Phase> {
        self.of_function(function, paths, 0)
    }

    /// The phase of an instruction, if it runs early.
    pub(super) fn at(&self, function: EntityId, site: Site, paths: Paths) -> Option<Phase> {
        self.of_site(function, site, paths, 0)
    }

    pub(super) fn regions(&self, function: EntityId) -> Rc<[Region]> {
        self.regions.get(function, || lazy::regions(self.program, function).into())
    }

    fn of_function(&self, function: EntityId, paths: Paths, depth: u32) -> Option<Phase> {
        if depth > DEPTH_MAX {
            self.doubt(|| "has too long a chain of callers to tell whether it runs at startup".to_owned());
            return None;
        }
        self.known.get((function, paths), || {
            // It may be among its own callers.
            self.known.set((function, paths), None);
            self.of_root(function).or_else(|| self.of_callers(function, paths, depth + 1))
        })
    }

    fn of_callers(&self, function: EntityId, paths: Paths, depth: u32) -> Option<Phase> {
        let (program, index) = (self.program, self.program.index());
        let of_user = |user: EntityId| {
            if paths == Paths::Any && depth > LAZY_DEPTH_MAX {
                self.of_function(user, paths, depth)?;
            }
            let graph = program.graph(user);
            let mut sites = graph.calls_of(function);
            if graph.taken.contains(&Target::Local(function)) {
                if paths == Paths::All {
                    return None;
                }
                sites.extend(self.callbacks(user, function));
            }
            combine(
                paths,
                sites.into_iter().map(|site| {
                    let phase = self.of_site(user, site, paths, depth)?;
                    Some(if program.callee(user, site) == "pthread_create" { Phase::Main } else { phase })
                }),
            )
        };
        let outside = (paths == Paths::All && program.is_exported(function)).then_some(None);
        let pointers = index.pointers_to(function).iter().map(|pointer| self.of_pointer(*pointer, depth));
        // A compiler keeps a global function that it has inlined into all its callers.
        let users = index.users(function).filter(|user| !self.is_unused(*user));
        combine(paths, outside.into_iter().chain(pointers).chain(users.map(of_user)))
    }

    /// The calls that pass a function to a new thread, or to a callee that runs it at once and doesn't wait.
    fn callbacks(&self, user: EntityId, function: EntityId) -> Vec<Site> {
        let (program, values) = (self.program, self.program.values(user));
        let runs = |&(site, number): &(Site, usize)| {
            program.callee(user, site) == "pthread_create"
                || program.calls_argument(user, site, number)
                    && !program.waits(user, site, Wait::EventOrInput)
        };
        values
            .passing(|own| *own == Source::Address((function, 0)))
            .filter(runs)
            .map(|(site, _)| site)
            .collect()
    }

    fn is_unused(&self, function: EntityId) -> bool {
        let (index, side) = (self.program.index(), self.program.side);
        index.users(function).next().is_none()
            && index.pointers_to(function).is_empty()
            && !self.first.contains(&function)
            && side
                .build
                .dynamic_symbols()
                .iter()
                .all(|symbol| symbol.address != side.entity(function).address)
    }

    /// Whether the program may do more than compute and exit. A library of a third party may wait in any call.
    fn can_serve(&self, main: EntityId) -> bool {
        let program = self.program;
        let may_wait = |name: &str| {
            library::waits_for_event(name)
                || library::reads_input(name)
                || matches!(name, "syscall" | "ioctl" | "dlsym" | "pthread_create")
        };
        !program.side.build.is_dynamic()
            || !program.index().importers(&may_wait).is_empty()
            || !program.foreign.is_empty()
            || !program.returns(Target::Local(main))
            || !program.loops(main).is_empty()
    }

    fn of_root(&self, function: EntityId) -> Option<Phase> {
        let program = self.program;
        if self.first.contains(&function) {
            return self.can_serve(function).then_some(Phase::Main);
        }
        let linkage = program.side.entity(function).name;
        let may_be_lazy = ["nce", "azy"].iter().any(|part| linkage.contains(part));
        if may_be_lazy && (self.is_live)(function) && self.is_initialiser(function)
            || self.once_guards(function).next().is_some()
        {
            return Some(Phase::FirstUse);
        }
        if program.is_exported(function) && library::is_named_like_setup(&program.name(function)) {
            let sets_variable =
                program.values(function).stores.iter().any(|store| store.places().next().is_some());
            return (sets_variable || !program.has_parameters(function)).then_some(Phase::Startup);
        }
        // A thread that serves for good runs the code before its loop once.
        let is_taken = |user| program.graph(user).taken.contains(&Target::Local(function));
        let is_thread = !program.returns(Target::Local(function))
            && !program.loops(function).is_empty()
            && (linkage.contains("__rust_begin_short_backtrace")
                || program.index().users(function).any(is_taken));
        is_thread.then_some(Phase::Main)
    }

    /// rustc compiles the closure of a `Once` a second time, as a shim that only its type argument identifies.
    fn is_initialiser(&self, function: EntityId) -> bool {
        let (program, name) = (self.program, self.program.name(function));
        let path = || program.debug?.function_path_at(program.side.entity(function).address).ok()?;
        library::is_initialiser(&name)
            || name.contains("FnOnce")
                && path()
                    .is_some_and(|path| path.contains("call_once<std::sync::") && path.contains("::once::"))
    }

    fn once_guards(&self, function: EntityId) -> impl Iterator<Item = EntityId> {
        let all = self.once.get_or_init(|| self.run_once());
        all.range((function, 0)..=(function, EntityId::MAX)).map(|(_, guard)| *guard)
    }

    /// The functions that are passed to `pthread_once` and the like, each with its guard. One on the heap is like a thread's.
    fn run_once(&self) -> BTreeSet<(EntityId, EntityId)> {
        let program = self.program;
        let is_once = |name: &str| name.ends_with("once") && library::calls_once(name);
        let mut found = BTreeSet::new();
        for user in program.users_of(&is_once) {
            for (site, call) in &program.values(user).calls {
                if is_once(program.callee(user, *site))
                    && program.variable_behind(&call.arguments[0]).is_none_or(|guard| (self.is_live)(guard.0))
                    && let Some(Source::Address((function, 0))) = call.arguments[1].first()
                {
                    let guard =
                        if let [Source::Address((id, _))] = call.arguments[0][..] { id } else { THREAD };
                    found.insert((*function, guard));
                }
            }
        }
        found
    }

    /// The phase in which a pointer in data is called: by the loader, by a `LazyLock`, or as a step of the startup.
    fn of_pointer(&self, pointer: u64, depth: u32) -> Option<Phase> {
        let (program, side) = (self.program, self.program.side);
        let section = side.build.section_at(pointer)?.name;
        if [".preinit_array", ".init_array", ".ctors"].iter().any(|name| section.starts_with(name)) {
            return Some(Phase::Startup);
        }
        let table = side.at(pointer)?;
        if side.has_rust && program.is_variable(table) && (self.is_live)(table) {
            let debug = program.debug?;
            let name = debug.type_name(debug.variable_at(side.entity(table).address).ok()??.type_id?).ok()?;
            return (name.contains("::LazyLock<") || name.contains("::Lazy<")).then_some(Phase::FirstUse);
        }
        let of_user = |user| {
            self.of_function(user, Paths::All, depth)?;
            let values = program.values(user);
            let is_entry = |source: &Source| matches!(source, Source::Content((id, _)) | Source::Address((id, _)) if *id == table);
            if values.stores.iter().any(|store| store.value.iter().any(is_entry)) {
                return None;
            }
            let calls = values.calls.iter().filter(|(_, call)| call.pointer.iter().any(is_entry));
            combine(Paths::All, calls.map(|(site, _)| self.of_site(user, *site, Paths::All, depth)))
        };
        combine(Paths::All, program.index().users(table).map(of_user))
    }

    fn of_site(&self, function: EntityId, site: Site, paths: Paths, depth: u32) -> Option<Phase> {
        let entered = self.of_function(function, paths, depth);
        let inherited = entered.and_then(|phase| self.within(function, site, phase));
        let inherited = inherited.or_else(|| self.in_future(function, site, depth));
        if inherited.is_some() || paths == Paths::Any && depth > LAZY_DEPTH_MAX {
            return inherited;
        }
        // The code under a guard may be the loop that serves.
        let is_guarded = self.regions(function).iter().any(|region| self.guards(region, site, paths));
        is_guarded.then(|| self.within(function, site, Phase::FirstUse))?
    }

    fn guards(&self, region: &Region, site: Site, paths: Paths) -> bool {
        region.sites.contains(&site)
            && (region.guard.0 == THREAD || (self.is_live)(region.guard.0))
            && (paths == Paths::Any || !lazy::may_be_reset(self.program, region.guard))
    }

    /// The lazy initialisation around an instruction, unless other code may have it run again.
    pub(super) fn guard(&self, function: EntityId, site: Site) -> Option<Region> {
        self.regions(function).iter().find(|region| self.guards(region, site, Paths::All)).cloned()
    }

    /// Notes the guards of a function that runs only at a first use. False if a way to it has no guard that stays set.
    pub(super) fn watch_guards(&self, function: EntityId) -> bool {
        let (program, mut trail, mut are_known) = (self.program, self.trail.borrow_mut(), true);
        reach([function], usize::MAX, |callee| {
            let calls = |user| program.graph(user).calls_of(callee).into_iter().map(move |at| (user, at));
            let users = program.index().users(callee).filter(|user| !self.is_unused(*user));
            let mut calls: Vec<_> = users.flat_map(calls).collect();
            are_known &= self.once_guards(callee).next().is_some()
                || !calls.is_empty() && !is_callback(program, callee);
            trail.watch((callee, &[program.graph(callee).entry].into()), self.once_guards(callee));
            calls.retain(|&(user, site)| {
                self.guard(user, site).map(|own| trail.watch((user, &own.sites), [own.guard.0])).is_none()
            });
            calls.into_iter().map(|(user, _)| user)
        });
        are_known && !trail.holders.is_empty() && trail.holders.iter().all(|id| lazy::stays_set(program, *id))
    }

    /// The phase of an instruction of `async fn main`, or of a future that it awaits.
    fn in_future(&self, function: EntityId, site: Site, depth: u32) -> Option<Phase> {
        let program = self.program;
        let is_early = program.side.has_rust
            && async_main::is_startup(program, function, site)
            && self.polls_one_future(function, depth);
        is_early.then(|| {
            if program.waits(function, site, Wait::EventOrInput) { Phase::Main } else { Phase::Startup }
        })
    }

    /// Whether all calls of a function are for one future, which early code has given to an executor.
    ///
    /// A spawned task is polled through a table.
    fn polls_one_future(&self, function: EntityId, depth: u32) -> bool {
        let (program, index) = (self.program, self.program.index());
        let polls = |user: EntityId, site: Site| match async_main::is_outside_loops(program, user, site) {
            Some(is_once) => is_once && self.polls_one_future(user, depth + 1),
            None if async_main::is_executor(program, user) => self.polls_one_future(user, depth + 1),
            None => self.of_site(user, site, Paths::All, depth + 1).is_some(),
        };
        let only_polls = |user: EntityId| {
            let graph = program.graph(user);
            !graph.taken.contains(&Target::Local(function))
                && graph.calls_of(function).into_iter().all(|site| polls(user, site))
        };
        self.awaited.get(function, || {
            self.awaited.set(function, false);
            // Any other function may contain an executor, and a loop that gives it a future for each request.
            let is_poll =
                async_main::is_executor(program, function) || program.name(function).contains("{closure");
            is_poll
                && depth <= DEPTH_MAX
                && index.pointers_to(function).is_empty()
                && index.users(function).next().is_some()
                && index.users(function).all(only_polls)
        })
    }

    /// The phase of an instruction of a function that is entered in `phase`.
    fn within(&self, function: EntityId, site: Site, phase: Phase) -> Option<Phase> {
        let program = self.program;
        let (graph, loops) = (program.graph(function), program.loops(function));
        // Only an exception leads to code that the entry doesn't reach.
        if !graph.after(graph.entry)[site] {
            return None;
        }
        let (after, around) = (graph.after(site), loops.iter().find(|sites| sites.contains(&site)));
        let calls = || graph.calls.keys().copied();
        let waits = |sites: &BTreeSet<Site>, wait| {
            calls().any(|call| sites.contains(&call) && program.waits(function, call, wait))
        };
        let is_later =
            |call: &Site| *call != site && after[*call] && around.is_none_or(|sites| !sites.contains(call));
        let precedes_service = phase != Phase::Main
            || calls().filter(is_later).any(|call| program.waits(function, call, Wait::EventOrInput));
        let is_early = if let Some(sites) = around {
            let reads_file =
                || calls().any(|call| !after[call] && library::opens_file(program.callee(function, call)));
            let can_end = graph.exits.iter().any(|exit| after[*exit]) || phase == Phase::Main;
            precedes_service
                && can_end
                && (!waits(sites, Wait::EventOrInput) || reads_file() && !waits(sites, Wait::Event))
        } else {
            let follows =
                |sites: &BTreeSet<Site>| sites.first().is_some_and(|first| graph.after(*first)[site]);
            precedes_service || !loops.iter().any(|sites| follows(sites) && waits(sites, Wait::EventOrInput))
        };
        is_early.then_some(if precedes_service { phase.max(Phase::Startup) } else { phase })
    }
}

fn combine(paths: Paths, mut phases: impl Iterator<Item = Option<Phase>>) -> Option<Phase> {
    match paths {
        Paths::Any => phases.flatten().next(),
        Paths::All => {
            let first = phases.next()??;
            phases.try_fold(first, |lowest, phase| Some(lowest.min(phase?)))
        }
    }
}
