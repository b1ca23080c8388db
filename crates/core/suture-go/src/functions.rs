//! Lists the functions of any Go build from the runtime's table (`pcHeader` in `runtime/symtab.go`), which survives stripping.

use suture_elf::{Build, Cpu};

use crate::bytes::Reader;
use crate::debug::Facts;
use crate::error::GoError;
use crate::module::{Module, Table, pointer, rest};

/// The version of Go 1.18 and 1.19, and that of all later ones.
const VERSIONS: [u8; 2] = [0xf0, 0xf1];
/// The offsets in `runtime._func`.
const NAME: usize = 4;
const FILES: usize = 20;
const LINES: usize = 24;
const UNIT: usize = 32;
const START_LINE: usize = 36;

/// The table of one build.
#[derive(Debug, Clone, Copy)]
pub struct FunctionTable<'d> {
    /// The address of its header, and that of its names.
    addresses: [u64; 2],
    has_start_lines: bool,
    count: usize,
    names: &'d [u8],
    units: &'d [u8],
    files: &'d [u8],
    values: &'d [u8],
    records: &'d [u8],
}

/// A function that has code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Listed<'d> {
    /// The linker's name for it.
    pub name: &'d str,
    /// The file of its first instruction.
    pub file: &'d str,
    /// The line of that instruction.
    pub line: u32,
    /// The line of its keyword `func`, which Go records since 1.20.
    pub start_line: Option<u32>,
}

/// The header after the byte that tells its version. It has the sizes of the shortest instruction and of a pointer.
fn magic(cpu: Cpu) -> &'static [u8] {
    match cpu {
        Cpu::X86_64 => b"\xff\xff\xff\0\0\x01\x08",
        Cpu::Aarch64 => b"\xff\xff\xff\0\0\x04\x08",
    }
}

impl<'d> FunctionTable<'d> {
    /// `None` if the build has no table of Go 1.18 or later.
    pub fn of(build: &Build<'d>) -> Option<Self> {
        if let Some(own) =
            [".gopclntab", ".data.rel.ro.gopclntab"].iter().find_map(|name| build.section(name))
        {
            return Self::at(build, own.address);
        }
        // An external linker merges the table of position-independent code into another section.
        let merged = build.section(".data.rel.ro")?;
        let mut words = (merged.address..).step_by(8).zip(merged.data.as_chunks::<8>().0);
        words.find_map(|(address, word)| {
            word.ends_with(magic(build.cpu())).then(|| Self::at(build, address))?
        })
    }

    fn at(build: &Build<'d>, address: u64) -> Option<Self> {
        let bytes = rest(build, address).0;
        let version = *bytes
            .first()
            .filter(|version| VERSIONS.contains(version) && bytes[1..].starts_with(magic(build.cpu())))?;
        let word = |index: usize| usize::try_from(Reader::at(bytes, 8 * index).u64()?).ok();
        let part = |index| bytes.get(word(index)?..word(index + 1)?);
        Some(Self {
            addresses: [address, address.checked_add(word(4)? as u64)?],
            has_start_lines: version != VERSIONS[0],
            count: word(1)?,
            names: part(4)?,
            units: part(5)?,
            files: part(6)?,
            values: part(7)?,
            records: bytes.get(word(8)?..)?,
        })
    }

    /// The names of all functions, also of those that exist only as inlined code.
    pub fn names(&self) -> impl Iterator<Item = &'d str> + use<'d> {
        texts(self.names)
    }

    /// The source files that have code, in the order of the linker.
    pub fn files(&self) -> impl Iterator<Item = &'d str> + use<'d> {
        texts(self.files)
    }

    /// The functions that have a source file.
    pub fn functions(self) -> impl Iterator<Item = Listed<'d>> {
        self.records.as_chunks::<8>().0.iter().take(self.count).filter_map(move |entry| {
            let record = self.records.get(Reader::at(entry, 4).u32()? as usize..)?;
            let word = |offset| Reader::at(record, offset).u32().map(|word| word as usize);
            let first = |offset| {
                let start = word(offset).filter(|start| *start != 0)?;
                usize::try_from(Table(self.values.get(start..)?).value(0)).ok()
            };
            let file = Reader::at(self.units, 4 * (word(UNIT)? + first(FILES)?)).u32()?;
            Some(Listed {
                name: Reader::at(self.names, word(NAME)?).text()?,
                file: Reader::at(self.files, file as usize).text()?,
                line: first(LINES)? as u32,
                start_line: word(START_LINE).filter(|_| self.has_start_lines).map(|line| line as u32),
            })
        })
    }

    /// The bytes of all code.
    pub fn code_len(&self) -> u64 {
        Reader::at(self.records, self.count.saturating_mul(8)).u32().unwrap_or(0).into()
    }
}

impl<'d> Module<'d> {
    /// That of a build which may be stripped. It begins with the addresses of the table of functions and of its names.
    pub(crate) fn find(build: &Build<'d>, facts: &Facts) -> Result<Self, GoError> {
        let missing = || GoError::damaged("its table of functions");
        let wanted = FunctionTable::of(build).ok_or_else(missing)?.addresses.map(Some);
        let sections = [".go.module", ".noptrdata"].into_iter().filter_map(|name| build.section(name));
        let mut words =
            sections.flat_map(|section| (section.address..section.address + section.size).step_by(8));
        let address =
            words.find(|at| pointer(build, *at) == wanted[0] && pointer(build, at + 8) == wanted[1]);
        Self::at(build, facts, address.ok_or_else(missing)?)
    }
}

fn texts(bytes: &[u8]) -> impl Iterator<Item = &str> {
    bytes.split(|byte| *byte == 0).filter(|text| !text.is_empty()).flat_map(str::from_utf8)
}

impl<'d> Listed<'d> {
    /// The import path of its package, or `main`.
    pub fn package(&self) -> String {
        crate::names::import_path(self.name)
    }

    /// Its name in the source, unless the compiler has made it from a closure, a generic or an initialiser.
    pub fn declared_name(&self) -> Option<&'d str> {
        let is_made = self.name.contains('[')
            || crate::names::is_numbered_function(self.name)
            || crate::names::is_init(self.name)
            || self.file.rsplit_once('.').is_none_or(|(_, ending)| ending != "go");
        let last = self.name.rsplit('.').next().filter(|_| !is_made)?;
        (!last.starts_with("_C") && !last.starts_with("_cgo") && !last.contains(['-', '·', '#']))
            .then_some(last)
    }
}

/// The short texts that variables begin with, each with the address of its variable. A few may be other data that looks so.
pub fn short_strings<'d>(build: &Build<'d>) -> Vec<(u64, &'d str)> {
    const LEN_MAX: u64 = 64;
    let words = build
        .section(".data")
        .into_iter()
        .flat_map(|data| (data.address..data.address + data.size).step_by(8));
    let headers = words.filter(|at| build.read_u64(at + 8).is_some_and(|len| (1..=LEN_MAX).contains(&len)));
    headers.filter_map(|at| Some((at, crate::module::text(build, at)?))).collect()
}
