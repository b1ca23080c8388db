//! Appends sections to a linked file, and moves nothing.

use suture_elf::Build;

use crate::bytes::Reader;

/// Offsets in `Elf64_Ehdr`, `Elf64_Shdr` and `Elf64_Sym`.
const TABLE: usize = 40;
const COUNT: usize = 60;
const NAMES_INDEX: usize = 62;
const HEADER_LEN: usize = 64;
const KIND: usize = 4;
const OFFSET: usize = 24;
const SIZE: usize = 32;
const LINK: usize = 40;
const SYMBOL_LEN: usize = 24;
const SYMBOL_SECTION: usize = 6;
const SYMBOL_VALUE: usize = 8;
const PROGBITS: u8 = 1;

/// A section that is not loaded.
pub(super) struct Added<'a> {
    name: &'a str,
    header: [u8; HEADER_LEN],
    content: Vec<u8>,
}

impl<'a> Added<'a> {
    pub(super) fn new(name: &'a str, content: Vec<u8>) -> Self {
        let mut header = [0; HEADER_LEN];
        header[KIND] = PROGBITS;
        Self { name, header, content }
    }
}

fn table(file: &[u8]) -> Option<&[[u8; HEADER_LEN]]> {
    let (start, count) = (Reader::at(file, TABLE).u64()?, Reader::at(file, COUNT).u16()?);
    Some(Reader::at(file, start as usize).take(usize::from(count) * HEADER_LEN)?.as_chunks().0)
}

/// The symbols and the debug information that `stripped` lacks, from a link without `-s` and `-w`.
///
/// Go 1.19 puts the names of the sections among the constants. So the sections after those lie elsewhere in the two links.
pub(super) fn lacking<'a>(stripped: &Build<'_>, whole: &'a [u8]) -> Option<Vec<Added<'a>>> {
    let (build, headers) = (Build::parse_any_cpu(whole).ok()?, table(whole)?);
    let is_wanted = |name: &str| name.starts_with(".debug_") || [".symtab", ".strtab"].contains(&name);
    let sections = build
        .sections()
        .iter()
        .zip(headers)
        .filter(|(own, _)| is_wanted(own.name) && stripped.section(own.name).is_none());
    let mut all: Vec<_> = sections
        .map(|(own, header)| Added { name: own.name, header: *header, content: own.data.to_vec() })
        .collect();
    let names = all.iter().position(|own| own.name == ".strtab").map(|at| stripped.sections().len() + at);
    if let Some(symbols) = all.iter_mut().find(|own| own.name == ".symtab") {
        symbols.header[LINK..][..4].copy_from_slice(&(names? as u32).to_le_bytes());
        for symbol in symbols.content.as_chunks_mut::<SYMBOL_LEN>().0 {
            let Some(there) = build.sections().get(usize::from(Reader::at(symbol, SYMBOL_SECTION).u16()?))
            else {
                continue;
            };
            let here = stripped.section(there.name).filter(|_| there.is_loaded());
            let distance = here.map_or(0, |here| here.address.wrapping_sub(there.address));
            let value = Reader::at(symbol, SYMBOL_VALUE).u64()?.wrapping_add(if there.is_tls() {
                0
            } else {
                distance
            });
            symbol[SYMBOL_SECTION..][..2]
                .copy_from_slice(&here.map_or(0, |here| here.index as u16).to_le_bytes());
            symbol[SYMBOL_VALUE..][..8].copy_from_slice(&value.to_le_bytes());
        }
    }
    Some(all)
}

/// The file gets the sections, new section names and a new section table at its end.
pub(super) fn append(file: &[u8], sections: Vec<Added<'_>>) -> Option<Vec<u8>> {
    // Growing would double a file of several hundred megabytes.
    let room = sections.iter().map(|section| section.content.len()).sum::<usize>() + (1 << 16);
    let (mut headers, mut result) = (table(file)?.to_vec(), Vec::with_capacity(file.len() + room));
    result.extend(file);
    let mut place = |header: &mut [u8; HEADER_LEN], bytes: &[u8]| {
        result.resize(result.len().next_multiple_of(8), 0);
        header[OFFSET..][..8].copy_from_slice(&(result.len() as u64).to_le_bytes());
        header[SIZE..][..8].copy_from_slice(&(bytes.len() as u64).to_le_bytes());
        result.extend(bytes);
    };
    let of_names = usize::from(Reader::at(file, NAMES_INDEX).u16()?);
    let [offset, size] = [OFFSET, SIZE].map(|at| Reader::at(headers.get(of_names)?, at).u64());
    let mut names = Reader::at(file, offset? as usize).take(size? as usize)?.to_vec();
    for Added { name, mut header, content } in sections {
        header[..4].copy_from_slice(&u32::try_from(names.len()).ok()?.to_le_bytes());
        names.extend(name.bytes().chain([0]));
        place(&mut header, &content);
        headers.push(header);
    }
    place(&mut headers[of_names], &names);
    let start = result.len().next_multiple_of(8);
    result.resize(start, 0);
    result.extend(headers.as_flattened());
    result[TABLE..][..8].copy_from_slice(&(start as u64).to_le_bytes());
    result[COUNT..][..2].copy_from_slice(&u16::try_from(headers.len()).ok()?.to_le_bytes());
    Some(result)
}
