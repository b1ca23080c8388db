//! Twins: rebuilds, with symbols and relocations, of builds that were shipped without them.
//!
//! The loaded content must be identical. Only the build-id and the section indices of dynamic
//! symbols may differ, because they also depend on sections that are not loaded.

mod moved;

use std::collections::BTreeSet;

use crate::frames::{Fde, Frames};
use crate::{Build, Section, Symbol, SymbolKind};
pub use moved::laid_out_as;

const BUILD_ID: &str = ".note.gnu.build-id";
const GO_BUILD_ID: &str = ".note.go.buildid";
const DYNAMIC_SYMBOLS: &str = ".dynsym";
/// Length of a `.dynsym` entry, and the position of its section index.
const SYMBOL_LEN: usize = 24;
const SYMBOL_SECTION: std::ops::Range<usize> = 6..8;
/// The positions of its value and its size.
const SYMBOL_VALUE: std::ops::Range<usize> = 8..16;
const SYMBOL_SIZE: std::ops::Range<usize> = 16..24;

/// The sorted names of the loaded sections that differ.
pub fn differences(shipped: &Build<'_>, twin: &Build<'_>) -> Vec<String> {
    let names: BTreeSet<&str> = loaded_names(shipped).into_iter().chain(loaded_names(twin)).collect();
    names.into_iter().filter(|name| !same(shipped, twin, name)).map(str::to_owned).collect()
}

fn loaded_names<'d>(build: &Build<'d>) -> BTreeSet<&'d str> {
    let loaded = build.sections().iter().filter(|section| section.is_loaded() && section.size > 0);
    loaded.map(|section| section.name).collect()
}

fn same(shipped: &Build<'_>, twin: &Build<'_>, name: &str) -> bool {
    let (Some(a), Some(b)) = (shipped.section(name), twin.section(name)) else { return false };
    let placed = (a.address, a.size, a.kind) == (b.address, b.size, b.kind);
    placed
        && match name {
            BUILD_ID | GO_BUILD_ID => true,
            DYNAMIC_SYMBOLS => {
                let [a, b] = [a, b].map(|section| without_padding(twin, section.data));
                symbols(&a).eq(symbols(&b))
            }
            _ => a.data == b.data,
        }
}

/// Moves markers such as `_edata` from an empty section back to the end of the section before it.
/// With `--emit-relocs` the linker keeps empty sections, and their alignment moves these markers.
fn without_padding(twin: &Build<'_>, symbols: &[u8]) -> Vec<u8> {
    let loaded = || twin.sections().iter().filter(|section| section.is_loaded());
    let mut symbols = symbols.to_vec();
    for empty in loaded().filter(|section| section.size == 0) {
        let before = loaded().filter(|section| section.size > 0 && section.address < empty.address);
        let Some(end) = before.map(|section| section.address.saturating_add(section.size)).max() else {
            continue;
        };
        for symbol in symbols.as_chunks_mut::<SYMBOL_LEN>().0 {
            if symbol[SYMBOL_VALUE] == empty.address.to_le_bytes() && symbol[SYMBOL_SIZE] == [0; 8] {
                symbol[SYMBOL_VALUE].copy_from_slice(&end.min(empty.address).to_le_bytes());
            }
        }
    }
    symbols
}

/// Dynamic symbols without the numbers of their sections; whether they have one counts.
fn symbols(data: &[u8]) -> impl Iterator<Item = (&[u8], bool, &[u8])> {
    data.chunks(SYMBOL_LEN).map(|symbol| {
        let (before, rest) = symbol.split_at(SYMBOL_SECTION.start.min(symbol.len()));
        let (section, behind) = rest.split_at(SYMBOL_SECTION.len().min(rest.len()));
        (before, section.iter().any(|byte| *byte != 0), behind)
    })
}

/// The sorted names of the functions and objects that differ, and the shipped text of differing
/// strings. `None` if the layouts differ, because unnamed parts may then differ too.
pub fn parts(shipped: &Build<'_>, twin: &Build<'_>) -> Option<Vec<String>> {
    let sections = || twin.sections().iter().filter(|section| section.is_loaded() && section.size > 0);
    let is_alike = |section: &Section<'_>| {
        shipped.section(section.name).is_some_and(|other| {
            (other.address, other.size, other.kind) == (section.address, section.size, section.kind)
        })
    };
    if !sections().all(is_alike) || sections().count() != loaded_names(shipped).len() {
        return None;
    }
    let mut parts = BTreeSet::new();
    for section in sections().filter(|section| !same(shipped, twin, section.name)) {
        let wanted = shipped.section(section.name)?.data;
        let mut from = 0;
        while let Some(at) = (from..section.data.len()).find(|at| section.data[*at] != wanted[*at]) {
            let (name, end) = named(twin, section, at).or_else(|| text(wanted, section.data, at))?;
            parts.insert(name);
            from = end.max(at + 1);
        }
    }
    Some(parts.into_iter().collect())
}

/// The functions of the twin that have another length in the shipped build, or are missing there.
///
/// A stripped build has no symbols, but its unwind rules give the length of each function. The two
/// lists of lengths are aligned like lines of text. The result is a hint, and proves nothing.
pub fn resized(shipped: &Build<'_>, twin: &Build<'_>) -> Vec<String> {
    /// How far the two lists may get out of step, and how many equal lengths show that they agree.
    const SKIPPED_MAX: usize = 64;
    const AGREEING: usize = 3;
    let (Ok(wanted), Ok(made)) = (Frames::parse(shipped), Frames::parse(twin)) else { return Vec::new() };
    let (mut wanted, mut made) = (wanted.fdes(), made.fdes());
    let mut starts = BTreeSet::new();
    while let ([a, ..], [b, ..]) = (wanted, made) {
        let agree = |(left, right): &(usize, usize)| {
            let lengths =
                |fdes: &[Fde<'_>]| fdes.iter().take(AGREEING).map(|fde| fde.len).collect::<Vec<_>>();
            wanted.get(*left..).zip(made.get(*right..)).is_some_and(|(a, b)| lengths(a) == lengths(b))
        };
        let mut advance = (1, 1);
        if a.len != b.len {
            let mut candidates =
                (1..=SKIPPED_MAX).flat_map(|sum| (0..=sum).map(move |left| (left, sum - left)));
            advance = candidates.find(agree).unwrap_or(advance);
            let is_new = |fde: &&Fde<'_>| wanted[..advance.0].iter().all(|other| other.len != fde.len);
            starts.extend(made[..advance.1].iter().filter(is_new).map(|fde| fde.start));
        }
        (wanted, made) = (&wanted[advance.0..], &made[advance.1..]);
    }
    starts.extend(made.iter().map(|fde| fde.start));
    let functions = twin.symbols().iter().filter(|symbol| symbol.kind == SymbolKind::Function);
    functions.filter(|symbol| starts.contains(&symbol.address)).map(|symbol| symbol.name.to_owned()).collect()
}

/// The function or object at an offset in a section, and where it ends.
fn named(twin: &Build<'_>, section: &Section<'_>, at: usize) -> Option<(String, usize)> {
    let address = section.address + at as u64;
    let is_here = |symbol: &&Symbol<'_>| {
        let is_named = matches!(symbol.kind, SymbolKind::Function | SymbolKind::Object);
        is_named && address.checked_sub(symbol.address).is_some_and(|offset| offset < symbol.size)
    };
    let symbol = twin.symbols().iter().find(is_here)?;
    Some((symbol.name.to_owned(), (symbol.address + symbol.size - section.address) as usize))
}

/// The text around an offset, if both builds have one there, and where it ends.
fn text(shipped: &[u8], twin: &[u8], at: usize) -> Option<(String, usize)> {
    let begin = shipped[..at].iter().rposition(|byte| *byte == 0).map_or(0, |nul| nul + 1);
    let end = |bytes: &[u8]| Some(at + bytes.get(at..)?.iter().position(|byte| *byte == 0)?);
    let end = end(shipped)?.max(end(twin)?);
    let is_text = |bytes: &[u8]| {
        bytes.iter().all(|byte| *byte == 0 || byte.is_ascii_graphic() || b" \n\t".contains(byte))
    };
    let of_shipped = shipped.get(begin..end)?;
    let name = of_shipped.split(|byte| *byte == 0).next()?;
    let is_it = !name.is_empty() && is_text(of_shipped) && is_text(twin.get(begin..end)?);
    is_it.then(|| (String::from_utf8_lossy(name).into_owned(), end))
}

/// Returns the twin's file with the shipped build-id, so that deltas made from it match processes
/// that run the shipped build. `None` if a build-id is missing or the lengths differ.
pub fn with_build_id_of(shipped: &Build<'_>, twin: &[u8]) -> Option<Vec<u8>> {
    let build = Build::parse_any_cpu(twin).ok()?;
    let mut file = None;
    for note in [BUILD_ID, GO_BUILD_ID].into_iter().filter_map(|name| shipped.section(name)) {
        let own = build.section(note.name).filter(|own| own.data.len() == note.data.len())?.data;
        let offset = own.as_ptr().addr().checked_sub(twin.as_ptr().addr())?;
        file.get_or_insert_with(|| twin.to_vec())
            .get_mut(offset..offset + own.len())?
            .copy_from_slice(note.data);
    }
    file
}
