//! The tables by which the runtime knows a build: `moduledata` and the function table (`runtime/symtab.go`).

use std::ops::Range;

use rustc_hash::FxHashMap;
use suture_elf::Build;

use crate::bytes::Reader;
use crate::debug::Facts;
use crate::error::GoError;

/// The indexes of the tables with a value for each instruction, and of a function's data (`internal/abi/symtab.go`).
pub(crate) const UNSAFE_POINTS: usize = 0;
pub(crate) const INLINE_INDEXES: usize = 2;
pub(crate) const INLINE_TREE: usize = 3;
pub(crate) const ARGUMENTS: usize = 5;
/// The value of [`UNSAFE_POINTS`] where a signal can't preempt a goroutine.
pub(crate) const UNSAFE: i32 = -2;
/// An offset that leads nowhere.
pub(crate) const NONE: u32 = u32::MAX;

/// The offsets in `runtime._func`, which precedes the offsets of a function's tables and data.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FunctionLayout {
    pub(crate) name: usize,
    pub(crate) arguments: usize,
    pub(crate) frames: usize,
    pub(crate) files: usize,
    pub(crate) lines: usize,
    pub(crate) table_count: usize,
    pub(crate) unit: usize,
    pub(crate) data_count: usize,
    pub(crate) inlined: InlinedLayout,
}

/// An entry of an inline tree.
#[derive(Debug, Clone, Copy)]
pub(crate) struct InlinedLayout {
    pub(crate) len: usize,
    pub(crate) name: usize,
    /// It holds the offset of an instruction that belongs to the call.
    pub(crate) caller: usize,
}

/// The first module of a build.
#[derive(Debug)]
pub(crate) struct Module<'d> {
    pub(crate) address: u64,
    pub(crate) text: u64,
    pub(crate) types: Range<u64>,
    pub(crate) constants: u64,
    pub(crate) layout: FunctionLayout,
    function_data: u64,
    /// Variables with pointers, and the program that says where these are.
    scanned: [(Range<u64>, u64); 2],
    unscanned: [Range<u64>; 2],
    names: &'d [u8],
    units: &'d [u8],
    files: &'d [u8],
    tables: &'d [u8],
    /// The record of the function at each address, and all that follows it.
    functions: FxHashMap<u64, &'d [u8]>,
}

/// A pointer, as the loader leaves it.
pub(crate) fn pointer(build: &Build<'_>, address: u64) -> Option<u64> {
    let relocations = build.dynamic_relocations();
    match relocations.binary_search_by_key(&address, |relocation| relocation.address) {
        Ok(at) if relocations[at].kind == build.cpu().relative() => {
            Some(relocations[at].addend.cast_unsigned())
        }
        Ok(_) => Some(0),
        Err(_) => build.read_u64(address),
    }
}

/// All bytes from an address to the end of its section.
pub(crate) fn rest<'d>(build: &Build<'d>, address: u64) -> Reader<'d> {
    let section = build.section_at(address);
    section.map_or(Reader(&[]), |section| Reader::at(section.data, (address - section.address) as usize))
}

/// The string whose header is at an address.
pub(crate) fn text<'d>(build: &Build<'d>, header: u64) -> Option<&'d str> {
    match build.read_u64(header.checked_add(8)?)? {
        0 => Some(""),
        len => str::from_utf8(build.read(pointer(build, header)?, len)?).ok(),
    }
}

impl<'d> Module<'d> {
    pub(crate) fn read(build: &Build<'d>, facts: &Facts) -> Result<Self, GoError> {
        const FIRST: &str = "runtime.firstmoduledata";
        let address = build
            .symbols()
            .iter()
            .find(|symbol| symbol.name == FIRST)
            .ok_or(GoError::NoSymbol(FIRST))?
            .address;
        Self::at(build, facts, address)
    }

    pub(crate) fn at(build: &Build<'d>, facts: &Facts, address: u64) -> Result<Self, GoError> {
        let damaged = || GoError::damaged("its module");
        let word = |name: &str, at: u64| {
            pointer(build, address.wrapping_add(facts.offset("moduledata", name)? + at)).ok_or_else(damaged)
        };
        let range = |name: &str| Ok::<_, GoError>(word(name, 0)?..word(&format!("e{name}"), 0)?);
        let slice = |name: &str, size: u64| {
            build.read(word(name, 0)?, word(name, 8)?.saturating_mul(size)).ok_or_else(damaged)
        };
        let (text, records) = (word("text", 0)?, slice("pclntable", 1)?);
        let (entries, _) = slice("ftab", 8)?.as_chunks::<8>();
        let function = |entry: &[u8; 8]| {
            let mut entry = Reader(entry);
            Some((text.checked_add(entry.u32()?.into())?, records.get(entry.u32()? as usize..)?))
        };
        // The last entry is the end of the code.
        let functions =
            entries.iter().rev().skip(1).map(function).collect::<Option<_>>().ok_or_else(damaged)?;
        Ok(Self {
            address,
            text,
            types: range("types")?,
            constants: word("rodata", 0)?,
            layout: FunctionLayout::read(facts)?,
            function_data: word("gofunc", 0)?,
            scanned: [(range("data")?, word("gcdata", 0)?), (range("bss")?, word("gcbss", 0)?)],
            unscanned: [range("noptrdata")?, range("noptrbss")?],
            names: slice("funcnametab", 1)?,
            units: slice("cutab", 4)?,
            files: slice("filetab", 1)?,
            tables: slice("pctab", 1)?,
            functions,
        })
    }

    pub(crate) fn is_variable(&self, address: u64) -> bool {
        self.is_scanned(address) || self.unscanned.iter().any(|range| range.contains(&address))
    }

    /// Whether the collector looks for pointers there.
    pub(crate) fn is_scanned(&self, address: u64) -> bool {
        self.scanned.iter().any(|(range, _)| range.contains(&address))
    }

    /// For each word of the scanned variables at `address`, whether it is a pointer.
    pub(crate) fn pointers(&self, build: &Build<'_>, address: u64, size: u64) -> Option<Vec<bool>> {
        let (range, program) = self.scanned.iter().find(|(range, _)| range.contains(&address))?;
        let first = ((address - range.start) / 8) as usize;
        let end = first.checked_add(size.div_ceil(8) as usize).filter(|end| *end <= WORDS_MAX)?;
        let mut bits = run_program(rest(build, *program), end)?;
        bits.resize(end, false);
        Some(bits.split_off(first))
    }

    pub(crate) fn function(&self, address: u64) -> Option<Function<'_, 'd>> {
        let record = *self.functions.get(&address)?;
        let tables = Reader::at(record, self.layout.table_count).u32()? as usize;
        let data = usize::from(*record.get(self.layout.data_count)?);
        let record = record.get(..self.layout.len() + 4 * (tables + data))?;
        Some(Function { module: self, record, tables, data })
    }

    /// The entries of all functions but those of C, ascending.
    pub(crate) fn go_entries(&self) -> Vec<u64> {
        let all = self.functions.keys().copied();
        let mut entries: Vec<_> =
            all.filter(|entry| self.function(*entry).is_some_and(|own| own.is_of_go())).collect();
        entries.sort_unstable();
        entries
    }

    pub(crate) fn name(&self, offset: u32) -> Option<&'d str> {
        Reader::at(self.names, offset as usize).text()
    }
}

/// Variables of up to 8 GiB.
const WORDS_MAX: usize = 1 << 30;

/// The first bits that a GC program gives (`runGCProg` in `runtime/mbitmap.go`), at least `wanted` if it has them.
fn run_program(mut program: Reader<'_>, wanted: usize) -> Option<Vec<bool>> {
    let mut bits = Vec::new();
    while bits.len() < wanted {
        match program.u8()? {
            0 => break,
            count @ ..0x80 => {
                let literal = program.take(usize::from(count).div_ceil(8))?;
                bits.extend((0..usize::from(count)).map(|bit| literal[bit / 8] >> (bit % 8) & 1 == 1));
            }
            repeat => {
                let len =
                    if repeat == 0x80 { program.varint()? as usize } else { usize::from(repeat & 0x7f) };
                for _ in 0..len.saturating_mul(program.varint()? as usize).min(wanted - bits.len()) {
                    bits.push(bits[bits.len().checked_sub(len)?]);
                }
            }
        }
    }
    Some(bits)
}

impl FunctionLayout {
    fn read(facts: &Facts) -> Result<Self, GoError> {
        let at = |member| facts.offset("_func", member).map(|offset| offset as usize);
        let inlined =
            facts.offset("inlinedCall", "nameOff").or_else(|_| facts.offset("inlinedCall", "func_"))?;
        let layout = Self {
            name: at("nameOff")?,
            arguments: at("args")?,
            frames: at("pcsp")?,
            files: at("pcfile")?,
            lines: at("pcln")?,
            table_count: at("npcdata")?,
            unit: at("cuOffset")?,
            data_count: at("nfuncdata")?,
            inlined: InlinedLayout {
                len: facts.layout("inlinedCall")?.size as usize,
                name: inlined as usize,
                caller: facts.offset("inlinedCall", "parentPc")? as usize,
            },
        };
        let words = [
            layout.name,
            layout.arguments,
            layout.frames,
            layout.files,
            layout.lines,
            layout.table_count,
            layout.unit,
        ];
        let fits = words.iter().all(|word| word + 4 <= layout.len())
            && layout.inlined.name + 4 <= layout.inlined.len;
        fits.then_some(layout).ok_or_else(|| GoError::NoLayout("runtime._func".to_owned()))
    }

    /// The length of the fixed part.
    pub(crate) fn len(&self) -> usize {
        self.data_count + 1
    }
}

/// What the runtime knows about one function.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Function<'m, 'd> {
    module: &'m Module<'d>,
    pub(crate) record: &'d [u8],
    /// How many tables and data follow the fixed part.
    pub(crate) tables: usize,
    pub(crate) data: usize,
}

impl<'d> Function<'_, 'd> {
    /// The word at an offset of the record.
    pub(crate) fn word(&self, offset: usize) -> u32 {
        Reader::at(self.record, offset).u32().unwrap_or(0)
    }

    pub(crate) fn name(&self) -> &'d str {
        self.module.name(self.word(self.module.layout.name)).unwrap_or_default()
    }

    /// The size of its arguments, and that of its frame at each instruction.
    pub(crate) fn frames(&self) -> (u32, Table<'d>) {
        (self.word(self.module.layout.arguments), self.table(self.module.layout.frames))
    }

    /// Go's linker also lists the C functions that it has linked, but knows nothing about their frames.
    pub(crate) fn is_of_go(&self) -> bool {
        self.word(self.module.layout.frames) != 0
    }

    /// Whether the compiler has written it.
    pub(crate) fn is_generated(&self) -> bool {
        self.place().0 == "<autogenerated>"
    }

    /// The bytes of its code.
    pub(crate) fn len(&self) -> u32 {
        self.frames().1.steps().last().map_or(0, |(_, end)| end)
    }

    /// The functions that are inlined into it.
    pub(crate) fn inlined_names(&self, build: &Build<'d>) -> impl Iterator<Item = &'d str> {
        let InlinedLayout { len, name, .. } = self.module.layout.inlined;
        let tree = self.data_address(INLINE_TREE).map_or(&[][..], |tree| rest(build, tree).0);
        let calls = tree.chunks_exact(len).take(self.numbered_table(INLINE_INDEXES).count());
        calls.filter_map(move |call| self.module.name(Reader::at(call, name).u32()?))
    }

    /// The table that the word at an offset of the record names.
    pub(crate) fn table(&self, offset: usize) -> Table<'d> {
        match self.word(offset) {
            0 => Table(&[]),
            start => Table::at(Reader::at(self.module.tables, start as usize).0),
        }
    }

    pub(crate) fn numbered_table(&self, index: usize) -> Table<'d> {
        if index < self.tables { self.table(self.module.layout.len() + 4 * index) } else { Table(&[]) }
    }

    /// The address of one of its data.
    pub(crate) fn data_address(&self, index: usize) -> Option<u64> {
        let offset = self.word(self.module.layout.len() + 4 * (self.tables + index));
        (index < self.data && offset != NONE).then(|| self.module.function_data.wrapping_add(offset.into()))
    }

    /// The file with a number of its table of files.
    pub(crate) fn file(&self, number: i32) -> Option<&'d str> {
        let index = self.word(self.module.layout.unit) as usize + usize::try_from(number).ok()?;
        Reader::at(self.module.files, Reader::at(self.module.units, 4 * index).u32()? as usize).text()
    }

    /// The file and the line of its first instruction.
    pub(crate) fn place(&self) -> (&'d str, u32) {
        let layout = &self.module.layout;
        let file = self.file(self.table(layout.files).value(0)).unwrap_or_default();
        (file, self.table(layout.lines).value(0).try_into().unwrap_or(0))
    }
}

/// A value for each instruction of a function (`step` in `runtime/symtab.go`), with the byte that ends it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Table<'d>(pub(crate) &'d [u8]);

impl<'d> Table<'d> {
    fn at(bytes: &'d [u8]) -> Self {
        let mut steps = Self(bytes).steps();
        steps.by_ref().for_each(drop);
        Self(&bytes[..bytes.len() - steps.rest.0.len()])
    }

    pub(crate) fn steps(self) -> Steps<'d> {
        Steps { rest: Reader(self.0), value: -1, end: 0 }
    }

    pub(crate) fn value(self, offset: u32) -> i32 {
        self.steps().find(|(_, end)| offset < *end).map_or(-1, |(value, _)| value)
    }

    /// One more than the highest value.
    pub(crate) fn count(self) -> usize {
        self.steps().filter_map(|(value, _)| usize::try_from(value).ok()).max().map_or(0, |most| most + 1)
    }

    /// Encodes values, each with the offset at which it ends.
    pub(crate) fn encode(steps: &[(i32, u32)]) -> Vec<u8> {
        let (mut bytes, mut value, mut end) = (Vec::new(), -1_i32, 0);
        for run in steps.chunk_by(|a, b| a.0 == b.0) {
            let (next, next_end) = run[run.len() - 1];
            let change = next.wrapping_sub(value);
            crate::bytes::push_varint(&mut bytes, (change << 1 ^ change >> 31).cast_unsigned());
            crate::bytes::push_varint(&mut bytes, next_end - end);
            (value, end) = (next, next_end);
        }
        bytes.push(0);
        bytes
    }
}

/// Each value of a table, with the offset at which it ends.
pub(crate) struct Steps<'d> {
    rest: Reader<'d>,
    value: i32,
    end: u32,
}

impl Iterator for Steps<'_> {
    type Item = (i32, u32);

    fn next(&mut self) -> Option<Self::Item> {
        let change = self.rest.varint().filter(|change| *change != 0 || self.end == 0)?;
        self.value = self.value.wrapping_add((change >> 1).cast_signed() ^ -(change & 1).cast_signed());
        self.end = self.end.checked_add(self.rest.varint()?)?;
        Some((self.value, self.end))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_is_read_as_it_was_written_and_no_further() {
        let bytes = Table::encode(&[(-1, 4), (0, 6), (0, 9), (4000, 300), (-2, 301)]);
        let longer = [&bytes[..], &[7, 7]].concat();
        let table = Table::at(&longer);
        assert_eq!(table.0, bytes);
        assert_eq!([3, 4, 8, 9, 300, 301].map(|offset| table.value(offset)), [-1, 0, 0, 4000, -2, -1]);
    }

    #[test]
    fn a_gc_program_repeats_its_last_bits() {
        let bits = run_program(Reader(&[3, 0b100, 0x82, 2, 0]), 99).unwrap();
        assert_eq!(bits, [false, false, true, false, true, false, true]);
        assert_eq!(run_program(Reader(&[0x85, 1, 0]), 9), None);
    }
}
