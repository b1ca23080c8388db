//! One build, whose functions are analysed when they are first asked about.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use suture_elf::debug::{DebugInfo, EntryId, Shape, Signature};
use suture_elf::{BuildKind, Slot};

use super::graph::{Graph, Site};
use super::index::{Index, Target};
use super::values::{Place, Source, Store, THREAD, Values};
use super::{library, tracer};
use crate::arch::Flow;
use crate::side::{EntityId, EntityKind, Side};
use crate::types::bare;
use crate::{fields, names};

/// Answers that are computed once.
pub(super) struct Memo<K, V>(RefCell<BTreeMap<K, V>>);

impl<K, V> Default for Memo<K, V> {
    fn default() -> Self {
        Self(RefCell::default())
    }
}

impl<K: Ord + Copy, V: Clone> Memo<K, V> {
    pub(super) fn get(&self, key: K, compute: impl FnOnce() -> V) -> V {
        let known = self.0.borrow().get(&key).cloned();
        known.unwrap_or_else(|| {
            let value = compute();
            self.set(key, value.clone());
            value
        })
    }

    pub(super) fn set(&self, key: K, value: V) {
        self.0.borrow_mut().insert(key, value);
    }
}

/// The kind of blocking call that is looked for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Wait {
    Event,
    EventOrInput,
}

/// How many wrappers around an allocator are recognised.
const WRAPPERS_MAX: u32 = 2;
/// A longer function is no wrapper, in bytes.
const WRAPPER_LEN_MAX: u64 = 512;

/// How many functions that set a function pointer are read.
const WRITERS_MAX: usize = 8;

pub(super) struct Program<'a, 'd> {
    pub(super) side: &'a Side<'a, 'd>,
    pub(super) debug: Option<&'a DebugInfo<'d>>,
    /// The imports from libraries other than the C and C++ runtimes.
    pub(super) foreign: BTreeSet<&'d str>,
    index: OnceCell<Index<'d>>,
    waiting: [OnceCell<BTreeSet<EntityId>>; 2],
    returns: Memo<Target<'d>, bool>,
    signatures: Memo<EntityId, Option<Rc<Signature>>>,
    graphs: Memo<EntityId, Rc<Graph<'d>>>,
    loops: Memo<EntityId, Rc<[BTreeSet<Site>]>>,
    values: Memo<EntityId, Rc<Values>>,
    /// Whether a function may be reached by a caller, through the pointer at an offset of an object.
    pub(super) member_calls: Memo<(EntityId, EntityId, u64), bool>,
}

impl<'a, 'd> Program<'a, 'd> {
    pub(super) fn new(side: &'a Side<'a, 'd>, debug: Option<&'a DebugInfo<'d>>) -> Self {
        let (index, waiting, returns, signatures, graphs, loops, values, member_calls) = Default::default();
        let foreign = side.build.slots().values().filter_map(|slot| match slot {
            Slot::Import(import, _) if !library::is_of_toolchain(*import) => Some(import.name),
            _ => None,
        });
        let foreign = foreign.collect();
        Self {
            side,
            debug,
            foreign,
            index,
            waiting,
            returns,
            signatures,
            graphs,
            loops,
            values,
            member_calls,
        }
    }

    pub(super) fn index(&self) -> &Index<'d> {
        self.index.get_or_init(|| Index::new(self.side))
    }

    /// The functions that refer to an imported or a linked function whose name `is_meant` accepts.
    pub(super) fn users_of(&self, is_meant: &dyn Fn(&str) -> bool) -> Vec<EntityId> {
        let index = self.index();
        let importing = index.importers(is_meant).into_iter();
        let linked = (0..).zip(&self.side.entities).filter(|(_, entity)| is_meant(entity.name));
        importing.chain(linked.flat_map(|(id, _)| index.users(id))).collect()
    }

    pub(super) fn graph(&self, function: EntityId) -> Rc<Graph<'d>> {
        self.graphs.get(function, || Rc::new(Graph::new(self.side, function, &|callee| self.returns(callee))))
    }

    pub(super) fn loops(&self, function: EntityId) -> Rc<[BTreeSet<Site>]> {
        self.loops.get(function, || self.graph(function).loops().into())
    }

    pub(super) fn is_repeated(&self, function: EntityId, site: Site) -> bool {
        self.loops(function).iter().any(|sites| sites.contains(&site))
    }

    /// The values of a function. A call that copies or inserts counts as a store.
    pub(super) fn values(&self, function: EntityId) -> Rc<Values> {
        self.values.get(function, || {
            let mut found = tracer::trace(self.side, &self.graph(function));
            for (site, call) in &found.calls {
                let name = self.callee(function, *site);
                if library::copies(name) || library::inserts(name) {
                    let (base, value) = (call.arguments[0].clone(), call.arguments[1..4].concat());
                    found.stores.push(Store { site: *site, base, offset: 0, index: Vec::new(), value });
                }
            }
            Rc::new(found)
        })
    }

    pub(super) fn name(&self, id: EntityId) -> String {
        if id == THREAD {
            "a thread-local variable".to_owned()
        } else {
            names::demangle(self.side.entity(id).name)
        }
    }

    /// The linkage name of the function that is called at `site`. Empty if it is unknown.
    pub(super) fn callee(&self, function: EntityId, site: Site) -> &'d str {
        match self.graph(function).calls.get(&site) {
            Some(Some(Target::Local(id))) => self.side.entity(*id).name,
            Some(Some(Target::Imported(name))) => name,
            _ => "",
        }
    }

    pub(super) fn local_callee(&self, function: EntityId, site: Site) -> Option<EntityId> {
        let Target::Local(id) = (*self.graph(function).calls.get(&site)?)? else { return None };
        Some(id)
    }

    /// The targets of the direct calls of a function, one for each call.
    pub(super) fn local_callees(&self, function: EntityId) -> Vec<EntityId> {
        self.graph(function).calls.keys().filter_map(|site| self.local_callee(function, *site)).collect()
    }

    /// The functions that a call may reach: its target, or those whose addresses are in the variable that it reads.
    pub(super) fn callees(&self, function: EntityId, site: Site) -> Vec<EntityId> {
        if self.graph(function).calls.get(&site) != Some(&None) {
            return Vec::from_iter(self.local_callee(function, site));
        }
        let (values, mut found) = (self.values(function), Vec::new());
        for source in values.calls.get(&site).into_iter().flat_map(|call| &call.pointer) {
            let Source::Content(place @ (id, offset)) = *source else { continue };
            let Some(holder) = self.side.entities.get(id as usize) else { continue };
            let initial = fields::pointer(self.side.build, holder.address.wrapping_add_signed(offset));
            found.extend(initial.and_then(|address| self.side.at(address)));
            for writer in self.index().writers(id).take(WRITERS_MAX) {
                let values = self.values(writer);
                let stores = values.stores.iter().filter(|store| store.places().any(|to| to == place));
                found.extend(stores.flat_map(|store| &store.value).filter_map(|source| match source {
                    Source::Address((id, 0)) if *id != THREAD => Some(*id),
                    _ => None,
                }));
            }
        }
        found.retain(|id| self.is_function(*id));
        found
    }

    /// Whether the callee at `site` calls the argument with this number.
    pub(super) fn calls_argument(&self, function: EntityId, site: Site, number: usize) -> bool {
        self.local_callee(function, site).is_some_and(|callee| {
            self.values(callee).calls.values().any(|call| call.pointer.contains(&Source::Argument(number)))
        })
    }

    pub(super) fn is_function(&self, id: EntityId) -> bool {
        self.side.entities.get(id as usize).is_some_and(|entity| entity.kind == EntityKind::Function)
    }

    /// The static that `tracing` has for each event holds no state of the program.
    pub(super) fn is_variable(&self, id: EntityId) -> bool {
        let Some(own) = self.side.entities.get(id as usize) else { return true };
        own.kind == EntityKind::Object && own.writable && !own.imported && !own.name.contains("__CALLSITE")
    }

    /// The variables that a function or its callees use.
    pub(super) fn variables_below(&self, function: EntityId) -> BTreeSet<EntityId> {
        self.index().below(vec![function]).into_iter().filter(|id| self.is_variable(*id)).collect()
    }

    /// The variable that a pointer leads into or was read from. An address counts before a content, which may be an index.
    pub(super) fn variable_behind(&self, pointer: &[Source]) -> Option<Place> {
        pointer.iter().find_map(|source| match source {
            Source::Address(place) | Source::Content(place) if self.is_variable(place.0) => Some(*place),
            _ => None,
        })
    }

    /// Whether the build is a library whose users can call the function.
    pub(super) fn is_exported(&self, function: EntityId) -> bool {
        let (build, address) = (self.side.build, self.side.entity(function).address);
        build.kind() == BuildKind::SharedLibrary
            && build
                .dynamic_symbols()
                .iter()
                .any(|symbol| symbol.section.is_some() && symbol.address == address)
    }

    pub(super) fn is_foreign(&self, name: &str) -> bool {
        self.foreign.contains(name)
    }

    pub(super) fn signature(&self, function: EntityId) -> Option<Rc<Signature>> {
        let address = self.side.entity(function).address;
        self.signatures.get(function, || self.debug?.signature_at(address).ok()?.map(Rc::new))
    }

    pub(super) fn is_rust(&self, id: EntityId) -> bool {
        names::is_rust(self.side.entity(id).name)
    }

    /// Whether a function has a result. Without one, its result register holds some leftover.
    pub(super) fn has_result(&self, function: EntityId) -> bool {
        self.signature(function).is_none_or(|signature| signature.result.is_some())
    }

    /// Whether the first argument of a function points to the room for its result (psABI x86-64, 3.2.3).
    pub(super) fn returns_in_memory(&self, function: EntityId) -> bool {
        self.aggregate_result_len(function).is_some()
            && self.values(function).returned.contains(&Source::Argument(0))
    }

    /// The number of the argument with the object of a method, which follows the room for a large result.
    pub(super) fn receiver(&self, function: EntityId, site: Site) -> usize {
        let len = self.local_callee(function, site).and_then(|callee| self.aggregate_result_len(callee));
        len.is_some_and(|len| len > 16).into()
    }

    pub(super) fn aggregate_result_len(&self, function: EntityId) -> Option<u64> {
        aggregate_len(self.debug?, self.signature(function)?.result)
    }

    pub(super) fn has_parameters(&self, function: EntityId) -> bool {
        self.signature(function).is_none_or(|signature| !signature.parameters.is_empty())
    }

    /// Whether the compiler passes more arguments than the source has, such as the members that the function reads.
    pub(super) fn has_own_convention(&self, function: EntityId) -> bool {
        let values = self.values(function);
        let mut used = values.stores.iter().flat_map(|store| store.base.iter().chain(&store.index));
        self.arity(function).is_none_or(|arity| {
            used.any(|source| matches!(source, Source::Argument(number) if *number >= arity))
        })
    }

    /// The number of parameters of a function. `None` also for a clone, from which the compiler may have removed some.
    pub(super) fn arity(&self, function: EntityId) -> Option<usize> {
        Some(
            self.signature(function)
                .filter(|_| !self.side.entity(function).name.contains('.'))?
                .parameters
                .len(),
        )
    }

    /// How many registers those take, with the pointer to a result in memory. A slice or a small struct takes two.
    pub(super) fn argument_registers(&self, function: EntityId) -> Option<usize> {
        let (arity, debug, signature) = (self.arity(function)?, self.debug?, self.signature(function)?);
        let is_pair = |own: &&_| matches!(aggregate_len(debug, **own), Some(9..=16));
        let pairs = signature.parameters.iter().filter(is_pair).count();
        Some(arity + pairs + usize::from(aggregate_len(debug, signature.result) > Some(16)))
    }

    pub(super) fn returns(&self, callee: Target<'d>) -> bool {
        self.returns.get(callee, || match callee {
            Target::Imported(name) => !library::never_returns(name),
            Target::Local(id) => self.side.with_fragments(id).any(|part| {
                let entity = self.side.entity(part);
                let is_outside = |to: u64| {
                    to.wrapping_sub(entity.address) >= entity.size
                        && self.side.at(to).is_none_or(|to| self.side.whole(to) != id)
                };
                self.side.instructions(part).any(|one| match one.flow() {
                    Flow::Return | Flow::IndirectJump => true,
                    Flow::Jump | Flow::Branch => one.target().is_none_or(is_outside),
                    _ => false,
                })
            }),
        })
    }

    /// Whether the call at `site` returns new memory.
    pub(super) fn allocates(&self, function: EntityId, site: Site) -> bool {
        self.allocates_within(function, site, WRAPPERS_MAX)
    }

    /// Whether a call that allocates may instead return an object that exists, as the index operator of a map does.
    pub(super) fn may_look_up(&self, function: EntityId, site: Site) -> bool {
        let exists = |source: &Source| matches!(source, Source::Content(_) | Source::InArgument(_));
        let callee =
            self.local_callee(function, site).filter(|id| !self.side.entity(*id).name.ends_with("alloc"));
        callee.is_some_and(|id| self.values(id).returned.iter().any(exists))
    }

    fn allocates_within(&self, function: EntityId, site: Site, depth: u32) -> bool {
        let wraps = |callee: EntityId| {
            let is_new = |source: &Source| matches!(source, Source::Result(inner) if self.allocates_within(callee, *inner, depth - 1));
            self.may_allocate(callee, depth) && self.values(callee).returned.iter().any(is_new)
        };
        library::allocates(self.callee(function, site))
            || self.local_callee(function, site).is_some_and(wraps)
    }

    /// Whether a short function calls an allocator, which costs less to find out than its values.
    fn may_allocate(&self, function: EntityId, depth: u32) -> bool {
        depth > 0
            && self.side.entity(function).size <= WRAPPER_LEN_MAX
            && self.graph(function).calls.keys().any(|site| {
                library::allocates(self.callee(function, *site))
                    || self.local_callee(function, *site).is_some_and(|id| self.may_allocate(id, depth - 1))
            })
    }

    /// Whether the instruction at `site` is a call that may block.
    pub(super) fn waits(&self, function: EntityId, site: Site, wait: Wait) -> bool {
        let blocks = |name: &str| {
            library::waits_for_event(name) || wait == Wait::EventOrInput && library::reads_input(name)
        };
        let find = || {
            let index = self.index();
            let mut first = index.importers(&blocks);
            if first.is_empty() {
                // The C library is linked statically.
                first.extend(
                    (0..)
                        .zip(&self.side.entities)
                        .filter(|(_, entity)| blocks(entity.name))
                        .map(|(id, _)| id),
                );
            }
            // The report of a failed check reads files too.
            let reports =
                |id| ["panic", "Panic", "ssert"].iter().any(|part| self.side.entity(id).name.contains(part));
            index.above(first, &|id| !reports(id))
        };
        match self.graph(function).calls.get(&site) {
            Some(Some(Target::Local(id))) => self.waiting[wait as usize].get_or_init(find).contains(id),
            Some(Some(Target::Imported(name))) => blocks(name),
            _ => false,
        }
    }
}

fn aggregate_len(debug: &DebugInfo<'_>, of: Option<EntryId>) -> Option<u64> {
    match &*debug.shape(bare(debug, of).ok()??).ok()? {
        Shape::Aggregate(aggregate) => Some(aggregate.size),
        _ => None,
    }
}
