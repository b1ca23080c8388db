//! Finds values that only the old version of a function puts into a live object, such as a password or a right.

use std::collections::BTreeSet;
use std::ops::Range;

use iced_x86::{Mnemonic, OpKind};

use super::graph::Site;
use super::kept::{Holder, Product, Search};
use super::outputs::{Sink, Version};
use super::results::Change;
use super::values::{Source, Value};
use super::{balances, formats, library};

/// A dropped copy may be in a setter. Its replacement is looked for in more levels of callees.
const OLD_CALLEES_MAX: u32 = 1;
const NEW_CALLEES_MAX: u32 = 2;
/// One instruction may write several members of this size, in bytes.
const MEMBER_LEN: usize = 4;
/// An address that comes from more pointers or numbers is a cursor in a buffer, whose offset says nothing.
const ORIGINS_MAX: usize = 3;
const SETTER_LEN_MAX: usize = 48;

/// A sink, and whether a pointer in it leads on to the written memory.
type Object = (Sink, bool);

/// A write by a function or by one of its callees, in the terms of that function.
struct Write {
    site: Site,
    base: Value,
    offset: i64,
    /// `None` if a library function writes.
    len: Option<i64>,
    /// Whether the place varies, as that of an element does.
    is_indexed: bool,
    /// Whether it adds to a sum, or is made by a callee that is no setter.
    is_work: bool,
    kind: Kind,
    value: Value,
}

/// How a write gets its value.
enum Kind {
    /// A load from this offset.
    Member(u64),
    /// It sets bits, which are known if they are constant.
    Flags(Option<u64>),
    /// A library function copies or prints these arguments.
    Text(Vec<Value>),
    Other,
}

impl Write {
    /// Whether it sets a member, and is no counter. Constants in a buffer are only padding.
    fn is_copy(&self) -> bool {
        let steps = self.base.iter().filter(|source| matches!(source, Source::Number(_))).count();
        let is_own = self.base.contains(&Source::Result(self.site));
        let is_member = !self.is_indexed && !self.value.is_empty() || matches!(self.kind, Kind::Flags(_));
        (self.is_input() || is_member)
            && !is_own
            && !self.is_work
            && pointers(&self.base).max(steps) <= ORIGINS_MAX
    }

    /// Whether no constant goes into the value. A vector may hold both input and constants.
    fn is_input(&self) -> bool {
        let is_single = self.len.is_some_and(|len| len <= 8);
        !(self.value.iter().all(is_constant) || is_single && self.value.iter().any(is_constant))
    }

    /// Whether it stores another or a filtered value where the `earlier` write has stored its input as it came.
    fn alters(&self, earlier: &Self) -> bool {
        let [was, is] = [earlier, self].map(|write| traced(&write.value));
        if !is.is_empty() && self.value.iter().all(is_constant) {
            return earlier.is_input();
        }
        let is_alike = self.len.is_some() && self.len == earlier.len;
        match (&earlier.kind, &self.kind, &was[..]) {
            (Kind::Text(old), Kind::Text(new), _) => lacks_input(old, new),
            (Kind::Flags(Some(old)), Kind::Flags(Some(new)), _) => {
                self.offset == earlier.offset && old & !new != 0
            }
            (Kind::Member(old), Kind::Member(new), [Source::InArgument(_)]) if is == was => {
                is_alike && old != new && !earlier.is_indexed
            }
            (_, _, [Source::Argument(_)]) | (Kind::Member(_), _, [Source::InArgument(_)]) => {
                is_alike && !is.is_empty() && is != was
            }
            _ => false,
        }
    }

    fn place(&self, version: Version<'_, '_>) -> Option<(Object, Range<i64>)> {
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
            (None, _) => return None,
        };
        Some((object, start..start.saturating_add(self.len.unwrap_or(1))))
    }
}

fn traced(value: &[Source]) -> Value {
    value.iter().copied().filter(|source| !matches!(source, Source::Slot(_))).collect()
}

/// Whether a text is made of fewer inputs than before, or no longer of one of the arguments.
fn lacks_input(old: &[Value], new: &[Value]) -> bool {
    let inputs = |parts: &[Value]| {
        parts
            .iter()
            .map(|part| traced(part))
            .filter(|part| part.is_empty() || !part.iter().all(is_constant))
            .collect::<Vec<_>>()
    };
    let (old, new) = (inputs(old), inputs(new));
    let is_missing = |source: &Source| new.iter().all(|part| !part.contains(source));
    new.len() < old.len()
        || old.iter().any(|part| matches!(part[..], [Source::Argument(_)]) && is_missing(&part[0]))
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

fn pointers(base: &[Source]) -> usize {
    base.iter().filter(|source| !matches!(source, Source::Number(_) | Source::Slot(_))).count()
}

fn is_constant(source: &Source) -> bool {
    matches!(source, Source::Number(_) | Source::Literal(_) | Source::Address(_))
}

/// The writes of a function, with those of so many `levels` of callees below the calls that `follows` accepts.
fn writes(version: Version<'_, '_>, levels: u32, follows: &dyn Fn(Site) -> bool) -> Vec<Write> {
    let Version { program, function, .. } = version;
    let (graph, values, loops) = (program.graph(function), program.values(function), program.loops(function));
    let mut found = Vec::new();
    for store in values.stores.iter().filter(|store| !graph.calls.contains_key(&store.site)) {
        let producer = graph.producer(store.site);
        let kind = match producer.mnemonic() {
            Mnemonic::Or => Kind::Flags(producer.try_immediate(1).ok()),
            Mnemonic::Mov | Mnemonic::Movzx
                if producer.op1_kind() == OpKind::Memory
                    && store.value.iter().all(|source| matches!(source, Source::InArgument(_))) =>
            {
                Kind::Member(producer.memory_displacement64())
            }
            _ => Kind::Other,
        };
        found.push(Write {
            site: store.site,
            base: store.base.clone(),
            offset: store.offset,
            len: Some(graph.code[store.site].memory_size().size() as i64),
            is_indexed: !store.index.is_empty(),
            is_work: store.is_update() && !matches!(kind, Kind::Flags(_))
                || matches!(
                    producer.mnemonic(),
                    Mnemonic::Inc | Mnemonic::Dec | Mnemonic::Add | Mnemonic::Sub | Mnemonic::Lea
                ) && store
                    .value
                    .iter()
                    .any(|source| store.base.iter().any(|base| content(*base) == Some(*source))),
            kind,
            value: store.value.clone(),
        });
    }
    let mut followed = BTreeSet::new();
    for (&site, call) in &values.calls {
        let name = program.callee(function, site);
        if library::copies(name) || library::inserts(name) || library::assigns_string(name) {
            let (value, kind) = if library::copies(name) {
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
            } else {
                (call.arguments[1..4].concat(), Kind::Other)
            };
            let base = call.arguments[0].clone();
            found.push(Write {
                site,
                base,
                offset: 0,
                len: None,
                is_indexed: false,
                is_work: false,
                kind,
                value,
            });
        } else if let Some(callee) = program.local_callee(function, site)
            && levels > 0
            && (follows(site) || is_setter(version, site))
            && followed.insert((callee, &call.arguments))
        {
            let in_caller = |value: &Value| -> Value {
                let sources = value.iter().flat_map(|source| as_passed(*source, site, &call.arguments));
                sources.collect::<BTreeSet<_>>().into_iter().collect()
            };
            for inner in writes(Version { function: callee, ..version }, levels - 1, &|_| true) {
                found.push(Write {
                    site,
                    base: in_caller(&inner.base),
                    value: in_caller(&inner.value),
                    is_work: inner.is_work
                        || !matches!(inner.value.iter().min(), Some(Source::Argument(_) | Source::Result(_)))
                            && !is_setter(version, site),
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

fn content(pointer: Source) -> Option<Source> {
    match pointer {
        Source::Argument(number) | Source::InArgument(number) => Some(Source::InArgument(number)),
        Source::Result(made) | Source::InResult(made) => Some(Source::InResult(made)),
        Source::Address(place) | Source::Content(place) => Some(Source::Content(place)),
        Source::Frame(slot) => Some(Source::Slot(slot)),
        Source::Number(_) | Source::Literal(_) | Source::Slot(_) => None,
    }
}

/// A source in the callee at `site`, as its caller knows it.
fn as_passed(source: Source, site: Site, arguments: &[Value; 6]) -> Value {
    match source {
        Source::Argument(number) => arguments[number].clone(),
        Source::InArgument(number) => arguments[number].iter().copied().filter_map(content).collect(),
        Source::Result(_) | Source::InResult(_) => vec![Source::Result(site)],
        Source::Frame(_) | Source::Slot(_) => Vec::new(),
        _ => vec![source],
    }
}

/// The holder of a copy that the new version no longer makes.
pub(super) fn dropped(change: &Change<'_, '_>, all: &[Change<'_, '_>]) -> Option<Holder> {
    let Change { phases, old, new } = *change;
    // The fix or the compiler may have moved a part of the function into a new one.
    let helper = |site| new.program.local_callee(new.function, site).filter(|id| (new.to_old)(*id).is_none());
    let mut still_called = BTreeSet::new();
    for function in
        new.program.graph(new.function).calls.keys().filter_map(|site| helper(*site)).chain([new.function])
    {
        let part = Version { function, ..new };
        still_called.extend(new.program.graph(function).calls.keys().map(|site| part.callee(*site)));
    }
    let before = writes(old, OLD_CALLEES_MAX, &|site| !still_called.contains(&old.callee(site)));
    let (mut known, mut lost) = (BTreeSet::new(), Vec::new());
    for was in &before {
        let Some((object, bytes)) = was.place(old) else { continue };
        known.insert((object, bytes.start, was.len));
        lost.extend(bytes.step_by(MEMBER_LEN).filter(|_| was.is_copy()).map(|offset| (was, object, offset)));
    }
    for is_own in [true, false] {
        if lost.is_empty() {
            return None;
        }
        let after = if is_own {
            writes(new, 1, &|site| helper(site).is_some())
        } else {
            writes(new, NEW_CALLEES_MAX, &|_| true)
        };
        for is in &after {
            let Some((written, bytes)) = is.place(new) else { continue };
            let is_new = is_own && !known.contains(&(written, bytes.start, is.len));
            lost.retain(|(was, object, offset)| {
                // A fix of a bound may fill the same buffer from another offset, or by a call.
                let may_overlap = was.is_indexed || is.is_indexed || is.len.is_none() && was.len.is_some();
                *object != written || is.alters(was) || !(bytes.contains(offset) || is_new && may_overlap)
            });
        }
    }
    let mut search = Search::for_default(phases);
    // The switch waits until a changed lock is free.
    lost.iter().filter(|(was, ..)| !balances::writes_lock(old, was.site, all)).find_map(|(was, _, offset)| {
        search.behind(old.function, was.site, (&was.base, *offset), Product::Object, 0)
    })
}
