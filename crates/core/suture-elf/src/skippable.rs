//! Parts of a linked build's file that nothing here reads: relocations of debug information.
//!
//! `--emit-relocs` keeps them too, although the linker has applied them. In a large program they
//! are more than a third of the file.

use std::ops::Range;

use object::LittleEndian;
use object::elf::{FileHeader64, SHF_ALLOC, SHT_NOBITS, SHT_RELA};
use object::read::elf::{FileHeader as _, ProgramHeader as _, SectionHeader as _};

const ENDIAN: LittleEndian = LittleEndian;

/// A build has a handful of such parts. More are not worth the search.
const PARTS_MAX: usize = 64;
/// Length of the file header, in bytes.
pub const HEADER_LEN: usize = 64;

/// The file ranges of the program and section header tables. `None` if the file is not ELF64, or if
/// its header does not hold the counts.
pub fn tables(header: &[u8; HEADER_LEN]) -> Option<[Range<u64>; 2]> {
    let header = FileHeader64::<LittleEndian>::parse(header.as_slice()).ok()?;
    let table = |offset: u64, count: u16, size: u16| {
        let end = offset.checked_add(u64::from(count) * u64::from(size))?;
        (count > 0).then_some(offset..end)
    };
    Some([
        table(header.e_phoff(ENDIAN), header.e_phnum(ENDIAN), header.e_phentsize(ENDIAN))?,
        table(header.e_shoff(ENDIAN), header.e_shnum(ENDIAN), header.e_shentsize(ENDIAN))?,
    ])
}

/// The sorted ranges that need not be read. Only the header and the [`tables`] of `file` must be
/// loaded. Bytes that anything else claims are never skipped.
pub fn parts(file: &[u8]) -> Vec<Range<u64>> {
    let read = || -> object::Result<Vec<Range<u64>>> {
        let header = FileHeader64::<LittleEndian>::parse(file)?;
        let sections = header.section_headers(ENDIAN, file)?;
        let mut needed: Vec<Range<u64>> = header
            .program_headers(ENDIAN, file)?
            .iter()
            .map(|segment| (segment.p_offset(ENDIAN), segment.p_filesz(ENDIAN)))
            .map(|(offset, size)| offset..offset.saturating_add(size))
            .collect();
        let mut skipped = Vec::new();
        for section in sections.iter().filter(|section| section.sh_type(ENDIAN) != SHT_NOBITS) {
            let (offset, size) = (section.sh_offset(ENDIAN), section.sh_size(ENDIAN));
            let range = offset..offset.saturating_add(size);
            let is_loaded = |flags: u64| flags & SHF_ALLOC.0 != 0;
            let of = sections.get(section.sh_info(ENDIAN) as usize);
            let is_skipped = section.sh_type(ENDIAN) == SHT_RELA
                && !is_loaded(section.sh_flags(ENDIAN).0)
                && of.is_some_and(|of| !is_loaded(of.sh_flags(ENDIAN).0));
            if is_skipped { skipped.push(range) } else { needed.push(range) }
        }
        if skipped.len() > PARTS_MAX {
            return Ok(Vec::new());
        }
        let header = file.first_chunk::<HEADER_LEN>();
        needed.extend(header.and_then(tables).into_iter().flatten());
        needed.push(0..HEADER_LEN as u64);
        let is_free =
            |part: &Range<u64>| needed.iter().all(|other| other.end <= part.start || part.end <= other.start);
        skipped.retain(|part| !part.is_empty() && part.end <= file.len() as u64 && is_free(part));
        skipped.sort_by_key(|part| part.start);
        Ok(skipped)
    };
    read().unwrap_or_default()
}
