//! Finds the functions in which a thread stays for as long as it lives.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeSet, HashMap};

use super::flow::{Callee, Flow};
use crate::names;
use crate::side::{EntityId, EntityKind, Side};

/// The first function of each Rust thread. The closure of `thread::spawn` is mostly inlined into it.
const THREAD_START: &str = "::__rust_begin_short_backtrace";
/// Functions of C libraries that report a failed check, or go on with an exception.
const FAILED_CHECKS: [&str; 4] = ["__assert_fail", "__stack_chk_fail", "__chk_fail", "_Unwind_Resume"];
/// What the names of Rust's standard library begin with.
const STANDARD: [&str; 5] = ["core::", "alloc::", "std::", "panic_unwind::", "__rustc::"];
/// Its parts into which the program's own closures are inlined.
const RUN_CLOSURES: [&str; 3] = ["core::iter::", "core::ops::function::", "::local::LocalKey"];
/// How many calls deep the first functions of a thread are followed.
const DEPTH_MAX: u32 = 12;

/// Why a thread stays in a function.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stay {
    /// It is `main`.
    First,
    /// It has a loop that only a failed check ends, or calls a function with one.
    Loop,
    /// It waits for the future that is the work of its thread.
    BlockOn,
}

/// What follows the call of a function.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sequel {
    Returns,
    Fails,
    Loops,
}

/// The lasting functions of one build. Each is examined when it is asked about.
pub(crate) struct Lasting<'s, 'b, 'd> {
    side: &'s Side<'b, 'd>,
    first: Vec<EntityId>,
    blocking: OnceCell<BTreeSet<EntityId>>,
    sequels: RefCell<HashMap<EntityId, Sequel>>,
}

impl<'s, 'b, 'd> Lasting<'s, 'b, 'd> {
    pub(crate) fn new(side: &'s Side<'b, 'd>) -> Self {
        Self { side, first: first_functions(side), blocking: OnceCell::new(), sequels: RefCell::default() }
    }

    /// Why a thread never leaves the function, unless by an exception.
    pub(crate) fn why(&self, function: EntityId) -> Option<Stay> {
        if self.first.contains(&function) {
            Some(Stay::First)
        } else if self.sequel(function, 0) == Sequel::Loops {
            Some(Stay::Loop)
        } else {
            self.blocking.get_or_init(|| self.find_blocking()).contains(&function).then_some(Stay::BlockOn)
        }
    }

    /// Whether a Rust thread begins with the function, and has a loop there.
    pub(crate) fn is_loop_of_thread(&self, function: EntityId) -> bool {
        let has_loop = |flow: Flow<'_>| !flow.loops(&|call| self.ends(&flow, call, 0)).is_empty();
        self.name(function).ends_with(THREAD_START) && Flow::read(self.side, function).is_some_and(has_loop)
    }

    fn name(&self, function: EntityId) -> String {
        names::path(self.side.entity(function).name)
    }

    fn sequel(&self, function: EntityId, depth: u32) -> Sequel {
        if let Some(known) = self.sequels.borrow().get(&function) {
            return *known;
        }
        // It may call itself.
        self.sequels.borrow_mut().insert(function, Sequel::Returns);
        let flow = Flow::read(self.side, function).filter(|_| depth <= DEPTH_MAX);
        let sequel = flow.map_or(Sequel::Returns, |flow| self.examine(function, &flow, depth));
        self.sequels.borrow_mut().insert(function, sequel);
        sequel
    }

    fn examine(&self, function: EntityId, flow: &Flow<'_>, depth: u32) -> Sequel {
        let (name, is_rust) = (self.name(function), names::is_rust(self.side.entity(function).name));
        let is_of_std = is_rust && STANDARD.iter().any(|own| name.starts_with(own));
        let runs_closures = name.ends_with(THREAD_START) || RUN_CLOSURES.iter().any(|own| name.contains(own));
        if is_of_std && !runs_closures {
            return if flow.can_return() || name.ends_with("::process::exit") {
                Sequel::Returns
            } else if flow.is_endless() {
                Sequel::Loops
            } else {
                Sequel::Fails
            };
        }
        // Only a function without a return is worth a look at all that it calls.
        let can_return = flow.can_return();
        let ends = |call: usize| !can_return && self.ends(flow, call, depth);
        let mut reach = flow.reach(flow.entry, &ends);
        if reach.leaves {
            return Sequel::Returns;
        }
        reach.reached.insert(flow.entry);
        let calls = || reach.reached.iter().copied().filter(|at| flow.is_call(*at));
        let goes_on = |call: usize| matches!(flow.calls.get(&call), Some(Callee::Own(id)) if self.sequel(*id, depth + 1) == Sequel::Loops);
        // A function that fails in the end may first have a loop of its own, but one without calls.
        let loops = flow.loops(&ends);
        let has_loop = if calls().any(ends) {
            calls().any(|call| goes_on(call) || loops.contains(&call))
        } else {
            !loops.is_disjoint(&reach.reached)
        };
        match (has_loop, is_rust) {
            (true, _) => Sequel::Loops,
            (false, true) => Sequel::Fails,
            (false, false) => Sequel::Returns,
        }
    }

    /// Whether nothing follows a call.
    fn ends(&self, flow: &Flow<'_>, call: usize, depth: u32) -> bool {
        match flow.calls.get(&call) {
            Some(Callee::Own(id)) => self.sequel(*id, depth + 1) != Sequel::Returns,
            Some(Callee::Imported(name)) => FAILED_CHECKS.contains(name),
            None => false,
        }
    }

    /// The functions between the start of a thread and the loop of its `block_on`.
    fn find_blocking(&self) -> BTreeSet<EntityId> {
        let starts = (0..).zip(&self.side.entities).filter(|(id, entity)| {
            entity.kind == EntityKind::Function
                && entity.name.contains(&THREAD_START[2..])
                && self.name(*id).ends_with(THREAD_START)
        });
        let main = self.first.get(1).map(|main| self.name(*main));
        let own = main.as_deref().and_then(|name| name.strip_suffix("main"));
        let mut search = BlockOn { lasting: self, own, known: HashMap::new() };
        let roots = starts.map(|(id, _)| id).chain(self.first.get(1).copied());
        roots.flat_map(|root| search.below(root, false, 0)).collect()
    }
}

/// Follows the calls that a thread makes only once.
struct BlockOn<'l, 's, 'b, 'd> {
    lasting: &'l Lasting<'s, 'b, 'd>,
    /// What the names of the program's own functions begin with.
    own: Option<&'l str>,
    known: HashMap<(EntityId, bool), Vec<EntityId>>,
}

impl BlockOn<'_, '_, '_, '_> {
    /// The function and those below it that wait for a future. `is_within` says that a `block_on` has called it.
    fn below(&mut self, function: EntityId, is_within: bool, depth: u32) -> Vec<EntityId> {
        if let Some(known) = self.known.get(&(function, is_within)) {
            return known.clone();
        }
        self.known.insert((function, is_within), Vec::new());
        let lasting = self.lasting;
        let Some(flow) = Flow::read(lasting.side, function).filter(|_| depth <= DEPTH_MAX) else {
            return Vec::new();
        };
        let ends = |call: usize| lasting.ends(&flow, call, 0);
        let is_park = |name: &str| name.ends_with("::park") && (is_within || name.contains("::runtime::"));
        let mut parks =
            flow.loaded.iter().any(|own| matches!(own, Callee::Own(id) if is_park(&lasting.name(*id))));
        let (loops, mut waiting) = (flow.loops(&ends), Vec::new());
        for (call, callee) in &flow.calls {
            let Callee::Own(callee) = *callee else { continue };
            let name = lasting.name(callee);
            let is_block_on = name.ends_with("::block_on") || name.ends_with("::enter_runtime");
            let is_own = self.own.is_some_and(|own| name.starts_with(own))
                || depth == 0 && name.ends_with("{{closure}}");
            if is_park(&name) {
                parks |= loops.contains(call);
            } else if (is_within || is_block_on || is_own) && !name.contains("drop") && !loops.contains(call)
            {
                waiting.push((*call, self.below(callee, is_within || is_block_on, depth + 1)));
            }
        }
        waiting.retain(|(_, below)| !below.is_empty());
        // A `block_on` that only prepares the work is followed by another one, or by an endless loop.
        let is_last = |call: usize| {
            let after = flow.reach(call, &ends);
            after.leaves && !waiting.iter().any(|(other, _)| after.reached.contains(other))
        };
        let below = waiting.iter().filter(|(call, _)| is_within || is_last(*call));
        let mut found: BTreeSet<_> = below.flat_map(|(_, below)| below.iter().copied()).collect();
        found.extend((parks || !found.is_empty()).then_some(function));
        let found = Vec::from_iter(found);
        self.known.insert((function, is_within), found.clone());
        found
    }
}

/// `main`, and the Rust `main` that it refers to. Empty for a library.
pub(crate) fn first_functions(side: &Side<'_, '_>) -> Vec<EntityId> {
    let is_main = |id: &EntityId| {
        side.entity(*id).kind == EntityKind::Function && side.entity(*id).names.contains(&"main")
    };
    if side.build.kind() == suture_elf::BuildKind::SharedLibrary {
        return Vec::new();
    }
    let Some(main) = (0..side.entities.len() as EntityId).find(is_main) else { return Vec::new() };
    let referred = side.code_fields(main).into_iter().filter_map(|field| side.at(field.address));
    let is_rust_main = |id: &EntityId| {
        let name = side.entity(*id).name;
        names::is_rust(name) && names::demangle(name).ends_with("::main")
    };
    std::iter::once(main).chain(referred.filter(is_rust_main)).collect()
}
