//! Pieces of a build that belong to no function, no object and no constant that something refers
//! to.

use std::ops::Range;

use suture_elf::relocations::kind;
use suture_elf::{Section, SymbolKind};

use super::Kind;
use crate::fields;
use crate::names;
use crate::side::Side;

/// Sections in which compilers put constants, by the beginnings of their names.
const OF_CONSTANTS: [&str; 3] = [".rodata", ".lrodata", ".data.rel.ro"];

/// Bytes without an owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Piece<'d> {
    pub(super) section: &'d str,
    /// The label with which it begins.
    pub(super) label: Option<&'d str>,
    pub(super) start: u64,
    pub(super) end: u64,
    /// Whether a label says where it ends. Otherwise there may be padding after it.
    pub(super) is_exact: bool,
}

/// The pieces of a build, ascending.
pub(super) fn pieces<'d>(side: &Side<'_, 'd>) -> Vec<Piece<'d>> {
    let (labels, distant, unwound) = (labels(side), distant(side), unwound(side));
    let mut pieces = Vec::new();
    let sections = side.build.sections().iter().filter(|section| section.is_loaded());
    for section in sections {
        let kind = Kind::of(section);
        if matches!(kind, Kind::Meaning | Kind::Zeros) {
            continue;
        }
        for gap in gaps(side, section, &unwound) {
            if kind == Kind::Code {
                pieces.extend(code(side, section, gap));
            } else {
                data(side, section, gap, (&labels, &distant), &mut pieces);
            }
        }
    }
    pieces
}

/// The data symbols without a type or size, ascending.
fn labels<'d>(side: &Side<'_, 'd>) -> Vec<(u64, &'d str)> {
    let sections = side.build.sections();
    let is_label = |symbol: &&suture_elf::Symbol<'_>| {
        let section = symbol.section.and_then(|section| sections.get(section as usize));
        (symbol.kind == SymbolKind::Untyped || (symbol.kind == SymbolKind::Object && symbol.size == 0))
            && !symbol.name.is_empty()
            && !names::is_content(symbol.name)
            && section.is_some_and(|section| {
                // The label of a section's end says nothing about the next section.
                section.is_loaded() && !section.is_code() && symbol.address < section.address + section.size
            })
    };
    let mut labels: Vec<_> =
        side.build.symbols().iter().filter(is_label).map(|symbol| (symbol.address, symbol.name)).collect();
    labels.sort_unstable();
    labels.dedup_by_key(|(address, _)| *address);
    labels
}

/// The targets of 32-bit references from data to data, ascending. A reference is absolute, relative
/// to itself, or relative to the start of its table.
fn distant(side: &Side<'_, '_>) -> Vec<u64> {
    let is_data = |address: u64| {
        let section = side.build.section_at(address);
        section.is_some_and(|section| Kind::of(section) == Kind::Data)
    };
    let mut found = Vec::new();
    for section in side.build.sections().iter().filter(|section| section.is_loaded()) {
        if Kind::of(section) != Kind::Data {
            continue;
        }
        for relocation in side.build.relocations_in(section.address, section.address + section.size) {
            let at = relocation.address;
            let Some(word) = side.build.read(at, 4).and_then(|word| word.try_into().ok()) else { continue };
            let word = i32::from_le_bytes(word);
            match relocation.kind {
                kind::ABS32 | kind::ABS32S => found.push(u64::from(word as u32)),
                kind::PC32 | kind::PLT32 => {
                    let distance = i64::from(word);
                    found.push(at.wrapping_add_signed(distance));
                    found.push(side.area(at).start.wrapping_add_signed(distance));
                }
                _ => {}
            }
        }
    }
    found.retain(|address| is_data(*address));
    found.sort_unstable();
    found.dedup();
    found
}

/// Words through which unwind rules and exception tables find functions and types, ascending: they
/// are compared with the code that they describe.
fn unwound(side: &Side<'_, '_>) -> Vec<Range<u64>> {
    const TABLES: [&str; 2] = [".eh_frame", ".gcc_except_table"];
    const WORD: u64 = 8;
    let tables = side.build.sections().iter().filter(|section| TABLES.contains(&section.name));
    let fields = tables.flat_map(|table| fields::of_data(side.build, table.address, table.size, false));
    let in_data = |address: &u64| {
        side.build.section_at(*address).is_some_and(|section| Kind::of(section) == Kind::Data)
    };
    let mut words: Vec<u64> = fields.map(|field| field.address).filter(in_data).collect();
    words.sort_unstable();
    words.dedup();
    words.into_iter().map(|word| word..word.saturating_add(WORD)).collect()
}

/// Where a section has neither a function nor an object, nor a word of the unwinder's.
fn gaps(side: &Side<'_, '_>, section: &Section<'_>, unwound: &[Range<u64>]) -> Vec<Range<u64>> {
    let end = section.address + section.size.min(section.data.len() as u64);
    let mut named: Vec<Range<u64>> = Vec::new();
    if section.is_tls() {
        let base = side.build.tls_segment().map_or(0, |segment| segment.address);
        named.extend(side.tls.iter().map(|variable| {
            let start = base.saturating_add(variable.offset);
            start..start.saturating_add(variable.size)
        }));
    } else {
        let from = side.entities.partition_point(|entity| entity.address < section.address);
        let inside = side.entities[from..].iter().take_while(|entity| entity.address < end);
        named.extend(inside.map(|entity| entity.address..entity.address.saturating_add(entity.size)));
        let from = unwound.partition_point(|word| word.start < section.address);
        named.extend(unwound[from..].iter().take_while(|word| word.start < end).cloned());
        named.sort_by_key(|range| range.start);
    }
    let mut gaps = Vec::new();
    let mut at = section.address;
    for range in named {
        if range.start > at && at < end {
            gaps.push(at..range.start.min(end));
        }
        at = at.max(range.end);
    }
    if at < end {
        gaps.push(at..end);
    }
    gaps
}

/// Code without a name, without the padding around it.
fn code<'d>(side: &Side<'_, 'd>, section: &Section<'d>, gap: Range<u64>) -> Option<Piece<'d>> {
    let start = gap.start + side.padding(gap.clone());
    let end = if start < gap.end { side.end_of_code(start..gap.end) } else { start };
    (start < end).then_some(Piece { section: section.name, label: None, start, end, is_exact: false })
}

/// Data between two objects, from label to label. A constant that something refers to, other than
/// by a label, has an owner.
fn data<'d>(
    side: &Side<'_, 'd>,
    section: &Section<'d>,
    gap: Range<u64>,
    (labels, distant): (&[(u64, &'d str)], &[u64]),
    pieces: &mut Vec<Piece<'d>>,
) {
    let from = labels.partition_point(|(address, _)| *address < gap.start);
    let mut labels = labels[from..].iter().take_while(|(address, _)| *address < gap.end).copied().peekable();
    let from = distant.partition_point(|address| *address < gap.start);
    let distant = distant[from..].iter().take_while(|address| **address < gap.end);
    let mut references: Vec<u64> = side.referenced_in(gap.clone()).iter().chain(distant).copied().collect();
    references.sort_unstable();
    references.dedup();
    let mut references = references.into_iter().peekable();
    let (mut start, mut label, mut is_owned) = (gap.start, None, false);
    loop {
        let next_label = labels.peek().map_or(gap.end, |(address, _)| *address);
        let next_reference = references.peek().copied().unwrap_or(gap.end);
        let end = next_label.min(next_reference);
        // Compilers leave behind unreferenced strings that they have turned into immediates.
        let is_left_over = || {
            label.is_none()
                && OF_CONSTANTS.iter().any(|name| section.name.starts_with(name))
                && side.build.relocations_in(start, end).is_empty()
        };
        if end > start && !is_owned && !is_left_over() {
            let is_exact = end == next_label && end < gap.end;
            pieces.push(Piece { section: section.name, label, start, end, is_exact });
        }
        if end >= gap.end {
            return;
        }
        start = end;
        label = labels.next_if(|(address, _)| *address == end).map(|(_, name)| name);
        let is_referenced = references.next_if_eq(&end).is_some();
        is_owned = is_referenced && !side.is_labelled(start) && !side.is_writable(start);
    }
}
