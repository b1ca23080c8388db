//! Lists the writes of a function and of its callees, by the member that each sets.

use std::collections::BTreeSet;
use std::ops::Range;

use super::graph::Site;
use super::outputs::{Sink, Version};
use super::values::{Source, Store, Value};
use super::{formats, library};
use crate::arch::Op;
use crate::side::EntityId;

/// One instruction may write several members of this size, in bytes.
pub(super) const MEMBER_LEN: usize = 4;
/// An address that comes from more pointers or numbers is a cursor in a buffer, whose offset says nothing.
const ORIGINS_MAX: usize = 3;
const SETTER_LEN_MAX: usize = 48;
/// The further levels of callees to which parameters are handed on.
const DELEGATIONS_MAX: u32 = 6;
/// So many calls of each such level are followed, which bounds the time.
const DELEGATES_MAX: usize = 2;

/// A sink, and whether a pointer in it leads on to the written memory.
pub(super) type Object = (Sink, bool);

/// A write by a function or by one of its callees, in the terms of that function.
pub(super) struct Write {
    pub(super) site: Site,
    /// The functions that are called from there, each with its own call or store.
    pub(super) callees: Vec<(EntityId, Site)>,
    pub(super) base: Value,
    pub(super) offset: i64,
    /// `None` if a library function writes.
    pub(super) len: Option<i64>,
    /// Whether the place varies, as that of an element does.
    pub(super) is_indexed: bool,
    /// Whether it adds to the value that it replaces.
    pub(super) is_sum: bool,
    /// Whether it is made by a callee that neither sets nor clears a member for its caller.
    pub(super) is_work: bool,
    pub(super) kind: Kind,
    pub(super) value: Value,
}

/// How a write gets its value.
pub(super) enum Kind {
    /// A load from this offset.
    Member(u64),
    /// It sets bits, which are known if they are constant.
    Flags(Option<u64>),
    /// A library function copies or prints these arguments.
    Text(Vec<Value>),
    /// A method of a container changes it.
    Container,
    Other,
}

impl Write {
    pub(super) fn clears(&self) -> bool {
        self.value == [Source::Number(0)]
    }

    pub(super) fn changes_container(&self) -> bool {
        matches!(self.kind, Kind::Container)
    }

    /// Whether it puts a word made of parameters into one of several objects, as the inlined code of a map does.
    pub(super) fn sets_entry(&self) -> bool {
        self.callees.is_empty()
            && !self.is_sum
            && matches!(self.len, Some(4 | 8))
            && pointers(&self.base) > 1
            && matches!(self.value.first(), Some(Source::Argument(_)))
    }

    /// How many numbers are added to its pointer.
    pub(super) fn steps(&self) -> usize {
        self.base.iter().filter(|source| matches!(source, Source::Number(_))).count()
    }

    /// Whether it follows no cursor, and fills no object of its callee.
    pub(super) fn is_lasting(&self) -> bool {
        !self.is_work
            && !self.base.contains(&Source::Result(self.site))
            && pointers(&self.base).max(self.steps()) <= ORIGINS_MAX
    }

    pub(super) fn place(&self, version: Version<'_, '_>) -> Option<(Object, Range<i64>)> {
        let shift = |source: &Source| match *source {
            Source::Number(number) => i64::from(number as i32),
            Source::Address((_, offset)) => offset,
            _ => 0,
        };
        let start = self.base.iter().map(shift).fold(self.offset, i64::wrapping_add);
        let is_direct = self.base.iter().any(|source| matches!(source, Source::Address(_)));
        let object = match (version.sink(&self.base), self.base.first()?) {
            (Some(Sink::Variable((id, _))), _) => (Sink::Variable((id, 0)), !is_direct),
            (Some(sink), _) => (sink, false),
            (None, Source::InArgument(number)) => (Sink::Argument(*number), true),
            (None, Source::Result(_) | Source::InResult(_)) => (Sink::Allocation, false),
            (None, _) if self.is_through_output(version) => (Sink::Allocation, false),
            (None, _) => return None,
        };
        Some((object, start..start.saturating_add(self.len.unwrap_or(1))))
    }
}

/// Whether the callee at `site` does nothing but one store.
fn is_setter(version: Version<'_, '_>, site: Site) -> bool {
    let program = version.program;
    program.local_callee(version.function, site).is_some_and(|id| {
        program.side.bytes(id).is_some_and(|code| code.len() <= SETTER_LEN_MAX)
            && program.graph(id).calls.is_empty()
            && program.values(id).stores.len() == 1
    })
}

pub(super) fn pointers(base: &[Source]) -> usize {
    base.iter().filter(|source| !matches!(source, Source::Number(_) | Source::Slot(_))).count()
}

fn stores(version: Version<'_, '_>) -> Vec<Write> {
    let (graph, values) = (version.graph(), version.values());
    let mut found = Vec::new();
    let receiver = |source: &Source| match source {
        Source::Result(site)
            if library::returns_its_string(version.program.callee(version.function, *site)) =>
        {
            values.calls[site].arguments[0].clone()
        }
        _ => vec![*source],
    };
    let is_read = |store: &Store| {
        graph.code.iter().any(|one| {
            (one.is_memory(1) || one.is_memory(0) && one.op() != Op::Move)
                && one.offset() as i64 == store.offset
        })
    };
    for store in values.stores.iter().filter(|store| !graph.calls.contains_key(&store.site)) {
        let producer = graph.producer(store.site);
        let kind = match producer.op() {
            Op::Or => Kind::Flags(producer.number(1)),
            Op::Move | Op::Widen
                if producer.is_memory(1)
                    && store.value.iter().all(|source| matches!(source, Source::InArgument(_))) =>
            {
                Kind::Member(producer.offset())
            }
            _ => Kind::Other,
        };
        found.push(Write {
            site: store.site,
            callees: Vec::new(),
            base: store.base.iter().flat_map(receiver).collect(),
            offset: store.offset,
            len: Some(graph.code[store.site].len() as i64),
            is_indexed: !store.index.is_empty(),
            is_work: false,
            is_sum: store.is_update() && !matches!(kind, Kind::Flags(_))
                || producer.is_sum()
                    && store
                        .value
                        .iter()
                        .any(|source| store.base.iter().any(|base| base.content(0) == Some(*source)))
                    && is_read(store),
            kind,
            value: store.value.clone(),
        });
    }
    found
}

/// Whether a function always hands its parameters to the callee at `site`: an object and a value, or the only one.
fn delegates(version: Version<'_, '_>, site: Site) -> bool {
    let Version { program, function, .. } = version;
    let Some(arity) = program.local_callee(function, site).and_then(|callee| program.arity(callee)) else {
        return false;
    };
    let values = program.values(function);
    let passed = values.calls[&site]
        .arguments
        .iter()
        .take(arity)
        .filter(|value| matches!(value[..], [Source::Argument(_), ..] | [Source::InArgument(_)]))
        .count();
    (passed >= 2 || passed == 1 && program.arity(function) == Some(1))
        && !program.graph(function).can_skip(site)
}

/// The writes of a function, with those of so many `levels` of callees below the calls that `follows` accepts.
pub(super) fn writes(version: Version<'_, '_>, levels: u32, follows: &dyn Fn(Site) -> bool) -> Vec<Write> {
    descend(version, levels, 0, follows)
}

/// The same, with those of the functions to which the last level delegates.
pub(super) fn delegated_writes(
    version: Version<'_, '_>,
    levels: u32,
    follows: &dyn Fn(Site) -> bool,
) -> Vec<Write> {
    descend(version, levels + DELEGATIONS_MAX, DELEGATIONS_MAX, follows)
}

/// The last so many of the `levels` are `delegations`.
fn descend(
    version: Version<'_, '_>,
    levels: u32,
    delegations: u32,
    follows: &dyn Fn(Site) -> bool,
) -> Vec<Write> {
    let Version { program, function, .. } = version;
    let (values, loops) = (program.values(function), program.loops(function));
    let mut found = stores(version);
    let mut followed = BTreeSet::new();
    for (&site, call) in &values.calls {
        let name = program.callee(function, site);
        let makes_result = library::constructs(name)
            && call.arguments[0].contains(&Source::Argument(0))
            && values.returned.contains(&Source::Argument(0));
        if library::wipes(name) || library::copies(name) || library::changes_container(name) || makes_result {
            let (value, kind) = if library::wipes(name) {
                (vec![Source::Number(0)], Kind::Other)
            } else if library::copies(name) {
                let parts = if name.contains("printf") {
                    formats::printed(version, site)
                } else {
                    vec![call.arguments[1].clone()]
                };
                let read = |source| match source {
                    Source::Address(place) if program.is_variable(place.0) => Source::Content(place),
                    _ => source,
                };
                let parts: Vec<Value> =
                    parts.into_iter().map(|part| part.into_iter().map(read).collect()).collect();
                (parts.concat(), Kind::Text(parts))
            } else if library::inserts(name) || library::assigns_string(name) {
                (call.arguments[1..4].concat(), Kind::Container)
            } else {
                (Vec::new(), Kind::Container)
            };
            let base = call.arguments[program.receiver(function, site)].clone();
            found.push(Write {
                callees: Vec::new(),
                site,
                base,
                offset: 0,
                len: None,
                is_indexed: false,
                is_sum: false,
                is_work: false,
                kind,
                value,
            });
        } else if let Some(callee) = program.local_callee(function, site)
            && levels > 0
            && (follows(site) || is_setter(version, site))
            && (levels > delegations || followed.len() < DELEGATES_MAX && delegates(version, site))
            && followed.insert((callee, &call.arguments))
        {
            let in_caller = |value: &Value| -> Value {
                let sources = value.iter().flat_map(|source| as_passed(*source, site, &call.arguments));
                sources.collect::<BTreeSet<_>>().into_iter().collect()
            };
            for inner in descend(Version { function: callee, ..version }, levels - 1, delegations, &|_| true)
            {
                found.push(Write {
                    site,
                    callees: [vec![(callee, inner.site)], inner.callees].concat(),
                    base: in_caller(&inner.base),
                    value: in_caller(&inner.value),
                    is_work: inner.is_work
                        || !matches!(inner.value.iter().min(), Some(Source::Argument(_) | Source::Result(_)))
                            && !is_setter(version, site)
                            && (inner.value != [Source::Number(0)]
                                || program.graph(callee).can_skip(inner.site)),
                    kind: match inner.kind {
                        Kind::Text(parts) => Kind::Text(parts.iter().map(in_caller).collect()),
                        Kind::Member(_) => Kind::Other,
                        kind => kind,
                    },
                    ..inner
                });
            }
        }
    }
    for write in &mut found {
        write.is_indexed |=
            pointers(&write.base) > 1 || loops.iter().any(|sites| sites.contains(&write.site));
    }
    found
}

/// A source in the callee at `site`, as its caller knows it.
fn as_passed(source: Source, site: Site, arguments: &[Value; 6]) -> Value {
    match source {
        Source::Argument(number) => arguments[number].clone(),
        Source::InArgument(number) => arguments[number].iter().filter_map(|own| own.content(0)).collect(),
        Source::Result(_) | Source::InResult(_) => vec![Source::Result(site)],
        Source::Frame(_) | Source::Slot(_) => Vec::new(),
        _ => vec![source],
    }
}
