//! Distinguishes a write to an element of an array or a table from one that fills a buffer or a new object.

use super::graph::Site;
use super::library;
use super::outputs::Version;
use super::results::Change;
use super::values::{Source, THREAD};
use super::writes::{Write, pointers};
use crate::arch::Op;

/// The size of a result with a pointer, such as the entry of a map.
const OUTPUT_LEN_MAX: i64 = 32;

impl Write {
    /// Whether it sets a member in the elements of an array or a list. A cursor in a buffer only has small offsets and steps.
    pub(super) fn sets_element(&self, version: Version<'_, '_>) -> bool {
        let store = version.graph().code[self.site];
        let is_member = self.offset <= -8 || self.offset >= 8 && store.index().is_none();
        !self.is_work
            && !self.base.contains(&Source::Result(self.site))
            && match self.len {
                Some(4 | 8) => is_member && !self.is_sum || pointers(&self.base) == 1,
                Some(1 | 2) => is_member || self.stride(version).is_some(),
                Some(_) => is_member && self.clears(),
                None => self.clears(),
            }
    }

    /// The size of the structs through which its pointer or its index steps.
    pub(super) fn stride(&self, version: Version<'_, '_>) -> Option<i64> {
        self.len.filter(|len| {
            *len <= 8 && self.steps() > 0 && self.callees.is_empty() && pointers(&self.base) == 1
        })?;
        let (graph, loops) = (version.graph(), version.program.loops(version.function));
        let store = graph.code[self.site];
        let moving = [store.base(), store.index().filter(|_| store.scale() == 1)];
        let own = loops.iter().find(|sites| sites.contains(&self.site));
        let round = own
            .or_else(|| {
                loops.iter().find(|sites| sites.first().is_some_and(|first| graph.after(*first)[self.site]))
            })?
            .iter()
            .map(|site| &graph.code[*site]);
        let mut steps = round.filter(|one| {
            one.op() == Op::Add && one.register(0).is_some() && moving.contains(&one.register(0))
        });
        steps.find_map(|one| Some(one.number(1)? as i64).filter(|step| *step > 8))
    }

    /// Whether a callee has written its pointer into the frame.
    pub(super) fn is_through_output(&self, version: Version<'_, '_>) -> bool {
        let values = version.values();
        let is_lent = |slot: i64| {
            values.calls.values().flat_map(|call| &call.arguments).any(|value| match value[..] {
                [Source::Frame(start)] => (0..OUTPUT_LEN_MAX).contains(&slot.wrapping_sub(start)),
                _ => false,
            })
        };
        (self.len.is_some() || self.clears())
            && pointers(&self.base) == 0
            && self.base.iter().any(|source| matches!(*source, Source::Slot(slot) if is_lent(slot)))
    }
}

/// Whether a write goes to an object that a callee has found, such as a session in a table.
/// A table that the fix adds, such as that of shadow variables, has no old objects.
pub(super) fn is_looked_up(version: Version<'_, '_>, write: &Write) -> bool {
    let Version { program, function, to_old } = version;
    let exists = |source: &Source| match *source {
        Source::Address((id, _)) | Source::Content((id, _)) => {
            id == THREAD || program.is_variable(id) && to_old(id).is_some()
        }
        _ => matches!(source, Source::InArgument(_)),
    };
    let looks_up = |site: Site| {
        let name = program.callee(function, site);
        let is_new = name.ends_with("alloc")
            || program.allocates(function, site) && !program.may_look_up(function, site);
        let has_old_objects = |id| to_old(id).is_some() || program.values(id).returned.iter().any(exists);
        library::looks_up(name)
            || !is_new
                && program
                    .local_callee(function, site)
                    .map_or(name.is_empty() || name == "pthread_getspecific", has_old_objects)
    };
    // The function may create the object only where it finds none.
    let is_found = (write.offset >= 8 || write.clears())
        && write.base.iter().any(exists)
        && write.base.iter().any(|source| matches!(source, Source::Result(_)));
    let is_returned = |source: &Source| match *source {
        Source::Result(site) | Source::InResult(site) => site != write.site && looks_up(site),
        _ => false,
    };
    is_found || write.is_through_output(version) || write.base.iter().any(is_returned)
}

/// Whether a loop sets a member of its elements that none of the `earlier` writes to that array sets.
pub(super) fn is_other_member(change: &Change<'_, '_>, earlier: &[&Write], write: &Write) -> bool {
    let start = |write: &Write, version| write.place(version).map_or(0, |(_, bytes)| bytes.start);
    let steps = |write: &Write| -> Vec<_> {
        write.base.iter().copied().filter(|source| matches!(source, Source::Number(_))).collect()
    };
    // An unrolled loop steps over several elements, and another loop does the rest.
    let size = earlier.iter().filter_map(|was| was.stride(change.old)).chain(write.stride(change.new)).min();
    let is_apart = |was: &&Write| {
        let distance = start(write, change.new).wrapping_sub(start(was, change.old));
        let Some(len) = was.len else { return false };
        match (was.stride(change.old), write.stride(change.new)) {
            _ if steps(was) == steps(write) => !(0..len).contains(&distance),
            (Some(_), Some(_)) => size.is_some_and(|size| distance.rem_euclid(size) >= len),
            (None, Some(_)) => was.steps() == 0,
            _ => false,
        }
    };
    // Only a loop that clears words can become a wipe.
    let is_kept_apart = |was: &&Write| matches!(was.len, Some(4 | 8)) && !was.clears();
    write.steps() > 0
        && (matches!(write.len, Some(..=8)) && earlier.iter().all(is_apart)
            || write.clears() && earlier.iter().all(is_kept_apart))
}
