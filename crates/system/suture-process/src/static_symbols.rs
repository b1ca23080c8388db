//! Finds unexported functions of the executable in its symbol table.
//!
//! That table is not loaded into memory. `/proc/PID/exe` is the running file even after a rename,
//! and cannot be written (`ETXTBSY`). Nothing is found in a stripped executable.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt as _};

use object::elf::{
    FileHeader64, SHF_ALLOC, SHT_RELA, SHT_SYMTAB, STT_FUNC, STT_GNU_IFUNC, SectionHeader64, Sym64,
};
use object::read::elf::{FileHeader as _, SectionHeader as _, Sym as _};
use object::{LittleEndian, ReadCache};
use suture_delta::model::Range;
use suture_livepatch::modules::Module;

use crate::target::TargetProcess;
use crate::{proc, sys};

/// Longest table that is read, in bytes: ten million symbols.
const TABLE_LEN_MAX: u64 = 256 << 20;

/// The functions of the main program whose names are `wanted`, at addresses of the process; none if
/// the file can't be read.
pub(crate) fn functions(target: &TargetProcess, wanted: &dyn Fn(&str) -> bool) -> Vec<(Range, String)> {
    let Some(program) = target.modules.iter().find(|module| module.is_executable) else { return Vec::new() };
    read(target, program, wanted)
        .inspect_err(|error| tracing::debug!(%error, "no symbols of the program's file"))
        .unwrap_or_default()
}

fn read(
    target: &TargetProcess,
    program: &Module,
    wanted: &dyn Fn(&str) -> bool,
) -> io::Result<Vec<(Range, String)>> {
    let bias = program.bias;
    let file = open(target, program)?;
    let Some((symbols, strings)) = tables(&file)? else { return Ok(Vec::new()) };
    let symbols = object::pod::slice_from_all_bytes::<Sym64<LittleEndian>>(&symbols)
        .map_err(|()| io::Error::other("its symbol table ends in the middle of a symbol"))?;
    let name = |symbol: &Sym64<LittleEndian>| {
        let text = strings.get(symbol.st_name(LittleEndian) as usize..)?;
        std::str::from_utf8(text.get(..text.iter().position(|byte| *byte == 0)?)?).ok()
    };
    let is_function = |symbol: &&Sym64<LittleEndian>| {
        matches!(symbol.st_type(), STT_FUNC | STT_GNU_IFUNC) && symbol.st_value(LittleEndian) != 0
    };
    let found = symbols.iter().filter(is_function).filter_map(|symbol| {
        let name = name(symbol).filter(|name| wanted(name))?;
        let start = symbol.st_value(LittleEndian).wrapping_add(bias);
        let end = start.saturating_add(symbol.st_size(LittleEndian));
        Some((Range { start, end }, name.to_owned()))
    });
    Ok(found.collect())
}

/// The inputs for building a delta that the executable lacks: `relocations`, `symbols`,
/// `debug-information`.
pub(crate) fn lacks(pid: i32) -> io::Result<Vec<&'static str>> {
    let file = sys::call(|| File::open(proc::path(proc::living_thread(pid), "exe")))?;
    let cache = ReadCache::new(&file);
    let malformed = |error: object::Error| io::Error::other(error.to_string());
    let header = FileHeader64::<LittleEndian>::parse(&cache).map_err(malformed)?;
    let sections = header.sections(LittleEndian, &cache).map_err(malformed)?;
    // Dynamic relocations are allocated sections. The others are link-time relocations, kept by
    // `--emit-relocs`.
    let is_kept = |section: &SectionHeader64<LittleEndian>| {
        section.sh_type(LittleEndian) == SHT_RELA && (section.sh_flags(LittleEndian) & SHF_ALLOC).0 == 0
    };
    let is_debug = |section: &SectionHeader64<LittleEndian>| {
        let name = sections.section_name(LittleEndian, section).unwrap_or_default();
        name == b".debug_info" || name == b".zdebug_info"
    };
    let has_symbols = sections.iter().any(|section| section.sh_type(LittleEndian) == SHT_SYMTAB);
    let found = [
        ("relocations", sections.iter().any(is_kept)),
        ("symbols", has_symbols),
        ("debug-information", sections.iter().any(is_debug)),
    ];
    Ok(found.into_iter().filter(|(_, is_there)| !is_there).map(|(what, _)| what).collect())
}

/// Opens the executable. If it was started through its loader, `exe` is the loader. Its path is
/// then used, provided that it still names the mapped file.
fn open(target: &TargetProcess, program: &Module) -> io::Result<File> {
    let thread = proc::living_thread(target.pid);
    if program.contains_headers(&target.auxv) {
        return sys::call(|| File::open(proc::path(thread, "exe")));
    }
    let path = proc::path(thread, "root").join(program.path.trim_start_matches('/'));
    let file = sys::call(|| File::open(path))?;
    let mapped = target.maps.iter().find(|mapping| mapping.range.start == program.base);
    if mapped.is_some_and(|mapping| file.metadata().is_ok_and(|file| file.ino() == mapping.inode)) {
        Ok(file)
    } else {
        Err(io::Error::other("the program's file is another one now"))
    }
}

/// The symbol table of a file and the names that belong to it.
fn tables(file: &File) -> io::Result<Option<(Vec<u8>, Vec<u8>)>> {
    let cache = ReadCache::new(file);
    let malformed = |error: object::Error| io::Error::other(error.to_string());
    let header = FileHeader64::<LittleEndian>::parse(&cache).map_err(malformed)?;
    let sections = header.section_headers(LittleEndian, &cache).map_err(malformed)?;
    let Some(symbols) = sections.iter().find(|section| section.sh_type(LittleEndian) == SHT_SYMTAB) else {
        return Ok(None);
    };
    let Some(strings) = sections.get(symbols.sh_link(LittleEndian) as usize) else { return Ok(None) };
    let content = |section: &SectionHeader64<LittleEndian>| {
        let (offset, len) = (section.sh_offset(LittleEndian), section.sh_size(LittleEndian));
        if len > TABLE_LEN_MAX || offset.checked_add(len).is_none_or(|end| end > file_len(file)) {
            return Err(io::Error::other("its symbol table is longer than the file"));
        }
        let mut bytes = vec![0; len as usize];
        file.read_exact_at(&mut bytes, offset)?;
        Ok(bytes)
    };
    Ok(Some((content(symbols)?, content(strings)?)))
}

fn file_len(file: &File) -> u64 {
    file.metadata().map_or(0, |metadata| metadata.len())
}
