//! Validates a patch record that was read from a process.
//!
//! The checksum only detects corruption, and the target can write anything into the record. Users
//! of a record rely on these checks: all parts are inside the image, ranges are ordered, and
//! lengths are bounded.

use suture_delta::format::{EXPORTS_MAX, STACK_MAX, SYMBOLS_MAX};
use suture_delta::go::GoModule;
use suture_delta::model::{INSTRUCTION_LEN_MAX, JUMP_LEN, Range};
use suture_delta::point::POINT_LEN;

use super::{BODY_LEN_MAX, HEAD_LEN, IMAGE_LEN_MAX, Record, RecordedOverwrite, RecordedSite};
use crate::memory::PAGE;

/// Maximum number of patches of other modules that one may use.
const USES_MAX: usize = 1024;

/// Returns the first inconsistency in the record of the patch image at `base`.
pub(super) fn check(record: &Record, base: u64) -> Result<(), &'static str> {
    let Record { image, text, call_stack, .. } = record;
    let ids = || record.on.iter().chain(&record.uses).chain([&record.id]);
    // Before the code there is nothing but the record.
    let text_at_most = base.saturating_add(HEAD_LEN + BODY_LEN_MAX + PAGE);
    let checks = [
        (
            image.start == base && is_within(*image, base, IMAGE_LEN_MAX),
            "its recorded address range lies elsewhere",
        ),
        (is_in(*text, *image) && text.start <= text_at_most, "its code is outside it"),
        (is_in(*call_stack, *image), "its stack is outside it"),
        (record.on.len() <= STACK_MAX, "it has too many base patches"),
        (record.uses.len() <= USES_MAX, "it uses too many patches"),
        (record.exports.len() <= EXPORTS_MAX, "it exports too many symbols"),
        (record.symbols.len() <= SYMBOLS_MAX, "it has too many symbols"),
        (ids().all(|id| is_id(id)), "the id of a patch is invalid"),
        (
            record.sites.iter().all(|site| is_site(site, *text)),
            "the entry for a replaced function is invalid",
        ),
        (
            record.overwrites.iter().all(|object| is_overwrite(object, *image)),
            "an object's content is outside it",
        ),
        (
            record.functions.iter().all(|function| is_part(function.range, *text)),
            "a function is outside its code",
        ),
        (hooks(record).all(|hook| text.contains(hook)), "a hook is outside its code"),
        (record.frames.is_none_or(|frames| image.contains(frames)), "its unwind table is outside it"),
        (
            record
                .points
                .iter()
                .all(|start| is_in(Range { start: *start, end: start.saturating_add(POINT_LEN) }, *image)),
            "its point of activation is outside it",
        ),
        (
            record.loops.iter().all(|own| {
                is_in(
                    Range { start: own.table, end: own.table.saturating_add(super::FRAME_TABLE_LEN) },
                    *image,
                )
            }),
            "its table of frames is outside it",
        ),
        (record.go.as_ref().is_none_or(|go| is_module(go, *image)), "its module for Go is invalid"),
    ];
    checks.into_iter().find(|(holds, _)| !holds).map_or(Ok(()), |(_, what)| Err(what))
}

fn is_module(go: &GoModule<u64>, image: Range) -> bool {
    let fits = |start: u64, written: u64| {
        (written == 0 || is_in(Range { start, end: start.saturating_add(written) }, image))
            .then_some(())
            .ok_or(())
    };
    go.runtime.has_plausible_layouts() && image.contains(go.descriptor) && go.try_map(fits).is_ok()
}

fn hooks(record: &Record) -> impl Iterator<Item = u64> {
    let (hooks, wake) = (record.hooks, record.go.as_ref().and_then(|go| go.runner).map(|runner| runner.wake));
    [hooks.pre_apply, hooks.post_apply, hooks.pre_revert, hooks.post_revert]
        .into_iter()
        .chain([wake])
        .flatten()
}

fn is_within(range: Range, start: u64, len_max: u64) -> bool {
    start <= range.start && range.start < range.end && range.end - start <= len_max
}

/// A part that may be empty.
fn is_part(inner: Range, outer: Range) -> bool {
    outer.start <= inner.start && inner.start <= inner.end && inner.end <= outer.end
}

fn is_in(inner: Range, outer: Range) -> bool {
    is_part(inner, outer) && !inner.is_empty()
}

fn is_id(id: &str) -> bool {
    id.len() == 64 && id.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

fn is_site(site: &RecordedSite, text: Range) -> bool {
    let distance = site.jump_address.checked_sub(site.entry);
    distance.is_some_and(|distance| distance <= INSTRUCTION_LEN_MAX)
        && site.jump_address.checked_add(JUMP_LEN as u64).is_some()
        && [site.stub, site.code].into_iter().all(|address| text.contains(address))
        && site.ranges.iter().all(|range| !range.is_empty())
}

fn is_overwrite(object: &RecordedOverwrite, image: Range) -> bool {
    let place = |start: u64| Some(Range { start, end: start.checked_add(object.size)? });
    let is_kept = |start| place(start).is_some_and(|place| is_in(place, image));
    place(object.address).is_some() && is_kept(object.saved) && is_kept(object.content)
}
