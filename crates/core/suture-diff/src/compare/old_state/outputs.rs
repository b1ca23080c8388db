//! Compares the constants that the two versions of a function put into memory and results.
//!
//! An added check keeps all the old constants. A changed default loses one, or fills another member.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::graph::{Graph, Site};
use super::library;
use super::program::Program;
use super::values::{Place, Source, THREAD, Values};
use crate::names;
use crate::side::EntityId;

/// A function of one build. `to_old` gives its entities the ids of the old build.
#[derive(Clone, Copy)]
pub(super) struct Version<'a, 'd> {
    pub(super) program: &'a Program<'a, 'd>,
    pub(super) function: EntityId,
    pub(super) to_old: &'a dyn Fn(EntityId) -> Option<EntityId>,
}

/// Where a function puts a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Sink {
    Result,
    /// Memory that it has allocated.
    Allocation,
    /// Memory that an argument points to.
    Argument(usize),
    /// A variable, or memory that it points to.
    Variable(Place),
}

/// The part of a sink that gets a value: an offset, or whatever a callee does with it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Part {
    Offset(i64),
    Callee(String),
}

/// An ingredient of a value that means the same in both builds.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Constant {
    Plain(Source),
    Named(String),
}

#[derive(Debug, Default)]
pub(super) struct Output {
    pub(super) constants: BTreeSet<Constant>,
    /// Whether anything else goes into it.
    pub(super) is_computed: bool,
    pub(super) sites: Vec<Site>,
}

pub(super) type Outputs = BTreeMap<(Sink, Part), Output>;

impl<'d> Version<'_, 'd> {
    pub(super) fn graph(&self) -> Rc<Graph<'d>> {
        self.program.graph(self.function)
    }

    pub(super) fn values(&self) -> Rc<Values> {
        self.program.values(self.function)
    }

    /// The constants of a value, with those that were passed to the call that made it.
    pub(super) fn constants(&self, value: &[Source]) -> BTreeSet<Constant> {
        let (values, mut found) = (self.program.values(self.function), BTreeSet::new());
        for source in value {
            found.extend(self.constant(*source));
            if let Source::Result(site) = source
                && let Some(call) = values.calls.get(site)
            {
                found.insert(Constant::Named(self.callee(*site)));
                found.extend(self.passed(&call.arguments));
            }
        }
        found
    }

    pub(super) fn callee(&self, site: Site) -> String {
        names::key(self.program.callee(self.function, site)).base
    }

    /// The arguments that are nothing but constants. The first register without a value ends the list.
    pub(super) fn passed(&self, arguments: &[Vec<Source>]) -> BTreeSet<Constant> {
        let constants = |value: &Vec<Source>| {
            value.iter().map(|source| self.constant(*source)).collect::<Option<Vec<_>>>()
        };
        arguments.iter().take_while(|value| !value.is_empty()).filter_map(constants).flatten().collect()
    }

    fn constant(&self, source: Source) -> Option<Constant> {
        match source {
            Source::Number(_) | Source::Literal(_) => Some(Constant::Plain(source)),
            Source::Address((id, _)) if id != THREAD => Some(match (self.to_old)(id) {
                Some(old) => Constant::Plain(Source::Address((old, 0))),
                None => Constant::Named(self.program.side.entity(id).key.base.clone()),
            }),
            _ => None,
        }
    }

    pub(super) fn old_place(&self, (id, offset): Place) -> Option<Place> {
        Some((if id == THREAD { id } else { (self.to_old)(id)? }, offset))
    }

    pub(super) fn sink(&self, pointer: &[Source]) -> Option<Sink> {
        let program = self.program;
        let is_new = |source: &Source| matches!(source, Source::Result(site) if program.allocates(self.function, *site));
        // The function may read the pointer back from the variable in which it has just stored it.
        let is_read_back = |source: &Source| {
            let Source::Content(read) = source else { return false };
            let values = program.values(self.function);
            values
                .stores
                .iter()
                .any(|store| store.places().any(|place| place == *read) && store.value.iter().any(is_new))
        };
        if pointer.iter().any(|source| is_new(source) || is_read_back(source)) {
            Some(Sink::Allocation)
        } else if let Some(place) = program.variable_behind(pointer) {
            self.old_place(place).map(Sink::Variable)
        } else if let Some(Source::Argument(number)) = pointer.first() {
            Some(Sink::Argument(*number))
        } else {
            None
        }
    }

    /// Rust returns its errors through an argument or in a box.
    pub(super) fn may_write_error(&self, site: Site) -> bool {
        self.program.is_rust(self.function) && self.program.graph(self.function).can_skip(site)
    }

    /// The outputs of the instructions that `counts` accepts.
    pub(super) fn outputs(&self, counts: &dyn Fn(Site) -> bool) -> Outputs {
        let (program, mut found) = (self.program, Outputs::new());
        let (values, graph) = (program.values(self.function), program.graph(self.function));
        let mut add = |key, site: Option<Site>, constants, is_computed| {
            let output: &mut Output = found.entry(key).or_default();
            output.constants.extend::<BTreeSet<_>>(constants);
            output.is_computed |= is_computed;
            output.sites.extend(site);
        };
        for store in values.stores.iter().filter(|store| counts(store.site)) {
            let Some(sink) = self.sink(&store.base) else { continue };
            let is_computed = graph.calls.contains_key(&store.site)
                || store.value.iter().any(|source| self.constant(*source).is_none());
            add(
                (sink, Part::Offset(store.offset)),
                Some(store.site),
                self.constants(&store.value),
                is_computed,
            );
        }
        for (site, call) in values.calls.iter().filter(|(site, _)| counts(**site)) {
            let name = program.callee(self.function, *site);
            let only_cleans_up =
                ["free", "_Zd", "drop", "dealloc", "printf"].iter().any(|part| name.contains(part));
            let fails = graph.next[*site].is_empty() && !graph.exits.contains(site);
            if only_cleans_up || fails || library::locks(name).is_some() {
                continue;
            }
            let sink =
                if library::allocates(name) { Some(Sink::Allocation) } else { self.sink(&call.arguments[0]) };
            if let Some(sink) = sink {
                add(
                    (sink, Part::Callee(self.callee(*site))),
                    Some(*site),
                    self.passed(&call.arguments),
                    true,
                );
            }
        }
        if program.has_result(self.function) {
            let returned: Vec<_> = values.returned.iter().copied().collect();
            let is_computed =
                returned.iter().any(|source| !matches!(source, Source::Number(_) | Source::Slot(_)));
            add((Sink::Result, Part::Offset(0)), None, self.constants(&returned), is_computed);
        }
        found
    }
}

/// The sinks in which one plain constant gives way to another, as when a default changes, each with its offset.
pub(super) fn defaults(before: &Outputs, after: &Outputs, new: Version<'_, '_>) -> Vec<(Sink, i64)> {
    let is_plain = |output: &Output| !output.is_computed && output.constants.len() == 1;
    let may_be_error = |output: &Output| output.sites.iter().any(|site| new.may_write_error(*site));
    let replaced = after.iter().filter_map(|(key, is)| {
        let (sink, Part::Offset(offset)) = *key else { return None };
        let differs = match before.get(key) {
            Some(was) => is_plain(was) && was.constants != is.constants,
            None => sink == Sink::Allocation && !is.constants.contains(&Constant::Plain(Source::Number(0))),
        };
        (differs && is_plain(is) && !may_be_error(is)).then_some((sink, offset))
    });
    replaced.collect()
}

/// The sinks that get other values from the `new` version, each with an offset that differs.
pub(super) fn differing(before: &Outputs, after: &Outputs, new: Version<'_, '_>) -> BTreeMap<Sink, i64> {
    let graph = new.graph();
    let mut found = BTreeMap::new();
    for key @ (sink, part) in before.keys().chain(after.keys()) {
        let differs = match (before.get(key), after.get(key)) {
            (Some(was), Some(is)) if *sink == Sink::Allocation => was.constants != is.constants,
            (Some(was), Some(is)) => !was.constants.is_subset(&is.constants),
            // A new call without constants is a check, and a new store on some paths is its outcome.
            (None, Some(is)) => {
                (matches!(part, Part::Offset(_)) || !is.constants.is_empty())
                    && (*sink == Sink::Allocation || is.sites.iter().any(|site| !graph.can_skip(*site)))
            }
            (Some(was), None) => !was.is_computed && *sink != Sink::Result,
            (None, None) => false,
        };
        if differs {
            found.entry(*sink).or_insert(if let Part::Offset(offset) = part { *offset } else { 0 });
        }
    }
    found
}
