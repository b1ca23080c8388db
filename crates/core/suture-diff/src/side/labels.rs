//! Functions of hand-written code: labels without a type, and functions without a size.
//!
//! A label has a type and size only if the assembly source declares them. Outside other functions,
//! an untyped label starts a function that extends to the next one. A local label does so only if
//! control flow never crosses it.

use suture_elf::{Build, Section, Symbol, SymbolKind};

use super::{EntityKind, Placed};

use crate::arch::{Flow, Instruction, Op, decode};

/// The code labels that start functions. `typed` holds the typed symbols, ascending.
pub(super) fn functions(build: &Build<'_>, typed: &[Placed]) -> Vec<Placed> {
    let mut labels: Vec<(u64, u32)> = (0..)
        .zip(build.symbols())
        .filter(|(_, symbol)| may_begin_code(build, symbol))
        .map(|(index, symbol)| (symbol.address, index))
        .collect();
    labels.sort_unstable();
    let sized: Vec<(u64, u64)> = typed
        .iter()
        .filter(|placed| placed.size.0 > 0)
        .map(|placed| (placed.address, placed.address.saturating_add(placed.size.0)))
        .collect();
    let is_global = |index: u32| !build.symbols()[index as usize].local;
    let mut named: Vec<u64> =
        labels.iter().filter(|(_, index)| is_global(*index)).map(|(address, _)| *address).collect();
    named
        .extend(typed.iter().filter(|placed| placed.kind != EntityKind::Object).map(|placed| placed.address));
    named.sort_unstable();
    let mut found: Vec<Placed> = Vec::new();
    let mut region: Option<Region> = None;
    for (address, index) in labels {
        let next = sized.partition_point(|(start, _)| *start <= address);
        // A few functions may nest.
        let before = &sized[next.saturating_sub(4)..next];
        if before.iter().any(|(_, end)| address < *end) {
            continue;
        }
        let Some(section) = build.section_at(address) else { continue };
        let section_end = section.address + section.size;
        let end = sized.get(next).map_or(section_end, |(start, _)| section_end.min(*start));
        if region.as_ref().is_none_or(|region| region.end != end) {
            // A function that has a type and no size may have begun before its first label.
            let from = before.iter().map(|(_, end)| *end).max().unwrap_or(0).max(section.address);
            let start = named.get(named.partition_point(|start| *start < from)).copied();
            region =
                Some(Region::read(build, start.map_or(address, |start| start.min(address)), end, &named));
        }
        let Some(region) = &region else { continue };
        let begins = is_global(index) || region.start == address || region.is_closed_at(address);
        if begins && address < region.used_end {
            let symbol = build.symbols()[index as usize];
            let size = std::cmp::Reverse(symbol.size);
            found.push(Placed { address, kind: EntityKind::Function, size, index });
        }
    }
    found
}

/// Whether a symbol may be a function that has no type. The linker names the bounds of sections by
/// labels too.
fn may_begin_code(build: &Build<'_>, symbol: &Symbol<'_>) -> bool {
    let section = symbol.section.and_then(|section| build.sections().get(section as usize));
    let is_code = |section: &Section<'_>| {
        section.is_loaded()
            && section.is_code()
            && section.contains(symbol.address)
            && !section.name.starts_with(".plt")
            && section.name != ".iplt"
    };
    symbol.kind == SymbolKind::Untyped
        && !symbol.name.is_empty()
        && !symbol.name.starts_with('.')
        && !symbol.name.starts_with("__start_")
        && !symbol.name.starts_with("__stop_")
        && section.is_some_and(is_code)
}

/// Code between two functions whose sizes are known.
struct Region {
    start: u64,
    end: u64,
    /// Where the last instruction ends that is not padding.
    used_end: u64,
    /// Places that control reaches from the instruction before them, ascending.
    continued: Vec<u64>,
    /// Jumps inside the region, lower place first.
    jumps: Vec<(u64, u64)>,
    is_readable: bool,
}

impl Region {
    /// Decodes a region. `named` holds the known function entries, ascending. Jumps to them are
    /// tail calls.
    fn read(build: &Build<'_>, start: u64, end: u64, named: &[u64]) -> Self {
        let bytes = build.read(start, end - start).unwrap_or_default();
        let mut region = Self {
            start,
            end,
            used_end: end_of_code(bytes, start),
            continued: Vec::new(),
            jumps: Vec::new(),
            is_readable: true,
        };
        let mut is_reached = true;
        for instruction in decode(bytes, start) {
            region.is_readable &= instruction.op() != Op::Invalid;
            // Padding after a terminator is unreachable.
            is_reached = if instruction.is_padding() { is_reached } else { instruction.goes_on() };
            if is_reached {
                region.continued.push(instruction.end());
            }
            let Some(to) = instruction.target().filter(|_| instruction.flow() != Flow::Call) else {
                continue;
            };
            let from = instruction.start();
            if (start..end).contains(&to) && named.binary_search(&to).is_err() {
                region.jumps.push((from.min(to), from.max(to)));
            }
        }
        region
    }

    /// Whether control never passes from one side of a place to the other.
    fn is_closed_at(&self, address: u64) -> bool {
        self.is_readable
            && self.continued.binary_search(&address).is_err()
            && !self.jumps.iter().any(|(low, high)| *low < address && address <= *high)
    }
}

/// Where the code at `address` ends, without the padding after it.
pub(super) fn end_of_code(bytes: &[u8], address: u64) -> u64 {
    let last = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    let mut end = address;
    let mut is_called = false;
    for instruction in decode(bytes, address) {
        let begins = (instruction.start() - address) as usize;
        if begins >= last {
            break;
        }
        // Keep the return address of a call inside the function, even if the call never returns.
        if is_called || !instruction.is_padding() {
            end = instruction.end();
        }
        is_called = instruction.flow() == Flow::Call;
    }
    end
}

/// How many bytes at the beginning are no-operations, breakpoints or zeros.
pub(super) fn padding(bytes: &[u8]) -> u64 {
    let mut padding = 0;
    while padding < bytes.len() {
        let rest = &bytes[padding..];
        if rest.starts_with(&[0, 0]) || rest == [0] {
            padding += rest.iter().take_while(|byte| **byte == 0).count();
            continue;
        }
        let Some(filler) = decode(rest, 0).next().filter(Instruction::is_padding) else { break };
        padding += filler.end() as usize;
    }
    padding as u64
}

/// Whether control may fall through the end of the code.
pub(super) fn runs_on(bytes: &[u8], address: u64) -> bool {
    decode(bytes, address).last().is_some_and(|last| last.goes_on())
}
