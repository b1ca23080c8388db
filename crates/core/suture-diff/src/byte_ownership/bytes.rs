//! Whether pieces without an owner are the same in both builds.

use std::collections::{BTreeMap, BTreeSet};

use suture_elf::Relocation;
use suture_elf::relocations::kind;

use super::pieces::Piece;
use crate::equivalence::Same;
use crate::names;
use crate::side::Side;
use suture_delta::refusal::{Refusal, RefusalCode};

/// By section and label.
type Known<'p, 'd> = BTreeMap<(&'d str, Option<&'d str>), Vec<&'p Piece<'d>>>;

/// A refusal for each section with pieces that differ, except for those that are `explained`.
pub(super) fn compare<'d>(
    same: &Same<'_, '_, 'd>,
    (old, new): (&[Piece<'d>], &[Piece<'d>]),
    explained: &BTreeSet<&'d str>,
) -> Vec<Refusal> {
    let mut known: Known<'_, 'd> = BTreeMap::new();
    for piece in old {
        known.entry((piece.section, piece.label)).or_default().push(piece);
    }
    let mut differing: BTreeMap<(&str, Option<&str>), Vec<&Piece<'_>>> = BTreeMap::new();
    let mut next: BTreeMap<(&str, Option<&str>), usize> = BTreeMap::new();
    for piece in new.iter().filter(|piece| !explained.contains(piece.section)) {
        let key = (piece.section, piece.label);
        let is_ignored =
            (same.ignored)(piece.section) || piece.label.is_some_and(|label| (same.ignored)(label));
        let olds = known.get(&key).map_or_default(Vec::as_slice);
        // A new label has a meaning only for new code, which is refused if it refers to it.
        let is_new = piece.label.is_some() && olds.is_empty();
        if is_ignored || is_new || (!piece.is_exact && used(same.new, piece) == 0) {
            continue;
        }
        // Most often they come in the same order.
        let from = next.entry(key).or_default();
        let (before, after) = olds.split_at((*from).min(olds.len()));
        let found = after.iter().chain(before).position(|old| is_alike(same, old, piece));
        match found {
            Some(at) => *from = (*from + at + 1) % olds.len().max(1),
            None => differing.entry(key).or_default().push(piece),
        }
    }
    differing.into_values().map(|pieces| refusal(same.new, &pieces)).collect()
}

/// Length of a piece without the zeros at its end, which may be padding.
fn used(side: &Side<'_, '_>, piece: &Piece<'_>) -> u64 {
    let bytes = side.build.read(piece.start, piece.end - piece.start).unwrap_or_default();
    let last = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last as u64 + 1);
    let relocated = side.build.relocations_in(piece.start, piece.end).last();
    let len =
        |relocation: &Relocation| if matches!(relocation.kind, kind::ABS64 | kind::PC64) { 8 } else { 4 };
    let relocated = relocated.map_or(0, |relocation| relocation.address - piece.start + len(relocation));
    last.max(relocated)
}

fn is_alike(same: &Same<'_, '_, '_>, old: &Piece<'_>, new: &Piece<'_>) -> bool {
    let lengths = [old, new].map(|piece| piece.end - piece.start);
    let len = if old.is_exact && new.is_exact {
        if lengths[0] != lengths[1] {
            return false;
        }
        lengths[0]
    } else {
        used(same.old, old).max(used(same.new, new))
    };
    if lengths.iter().any(|length| *length < len) {
        return false;
    }
    let (Some(a), Some(b)) = (same.old.build.read(old.start, len), same.new.build.read(new.start, len))
    else {
        return false;
    };
    !same.contents_differ(((old.start, false), Some(a)), ((new.start, false), Some(b)), len)
}

/// One refusal for pieces of one section, with the first of them.
fn refusal(side: &Side<'_, '_>, pieces: &[&Piece<'_>]) -> Refusal {
    let first = pieces[0];
    let (len, more) = (first.end - first.start, pieces.len() - 1);
    let before = side.before(first.start + 1).map(|id| names::demangle(side.entity(id).name));
    let neighbour = match (first.label, &before) {
        (Some(_), _) | (_, None) => String::new(),
        (None, Some(before)) => format!(", behind `{before}`"),
    };
    let more = if more == 0 { String::new() } else { format!(", and {more} more places of that section") };
    let name = first.label.unwrap_or(first.section);
    Refusal {
        code: RefusalCode::UnownedBytes,
        symbol: first.label.map_or_else(|| first.section.to_owned(), names::demangle),
        file: String::new(),
        line: 0,
        message: format!(
            "{len} bytes at {:#x} in section `{}`{neighbour}{more} differ between the builds; no function or object \
             with a size has them, so the process would keep the old ones",
            first.start, first.section
        ),
        help: format!(
            "give them a symbol with type and size, restart with the new build, or say --ignore-symbol {name} \
             if the process may keep them"
        ),
    }
}
