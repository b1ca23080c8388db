//! Finds values that only the old version of a function puts into a live object, such as a password or a right.

use std::collections::BTreeSet;

use super::balances;
use super::kept::{Holder, Product, Search};
use super::outputs::Version;
use super::results::Change;
use super::values::{Source, Value};
use super::writes::{Kind, MEMBER_LEN, Write, writes};

/// A dropped copy may be in a setter. Its replacement is looked for in more levels of callees.
const OLD_CALLEES_MAX: u32 = 1;
const NEW_CALLEES_MAX: u32 = 2;

impl Write {
    /// Whether it sets a member, and is no counter. Constants in a buffer are only padding.
    fn is_copy(&self) -> bool {
        let is_member = !self.is_indexed && !self.value.is_empty() || matches!(self.kind, Kind::Flags(_));
        (self.is_input() || is_member) && !self.is_sum && (self.is_lasting() || self.sets_entry())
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
            return earlier.is_input() || self.len.or(earlier.len).is_none() && is != was;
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

fn is_constant(source: &Source) -> bool {
    matches!(source, Source::Number(_) | Source::Literal(_) | Source::Address(_))
}

/// The holder of a copy that the new version no longer makes.
pub(super) fn dropped(change: &Change<'_, '_>, all: &[Change<'_, '_>]) -> Option<Holder> {
    let Change { phases, old, new } = *change;
    // The fix or the compiler may have moved a part of the function into a new one.
    let helper = |site| new.program.local_callee(new.function, site).filter(|id| (new.to_old)(*id).is_none());
    let mut still_called = BTreeSet::new();
    for function in new.graph().calls.keys().filter_map(|site| helper(*site)).chain([new.function]) {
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
    lost.iter().filter(|(was, ..)| !balances::writes_lock(old, was.site, all)).find_map(|(was, _, offset)| {
        search.behind(old.function, was.site, (&was.base, *offset), Product::Object, 0)
    })
}
