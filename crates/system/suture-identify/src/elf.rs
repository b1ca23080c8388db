//! Reads single sections of an ELF file, so that a scan never holds a whole program in memory.

use std::io::{self, Read};
use std::ops::Range;

use object::elf::{self, CompressionHeader64, FileHeader64, SectionHeader64};
use object::{LittleEndian as Le, pod};
use suture_classes::jar::ReaderAt;

/// The most that is read at once, and the most that is searched of a section, in bytes.
pub(super) const READ_MAX: u64 = 64 << 20;
const SEARCH_MAX: u64 = 4 << 30;
const PIECE: u64 = 1 << 18;
/// How many bytes a search shows before and after a match.
const CONTEXT: usize = 512;

pub(super) struct Elf<'f> {
    file: &'f dyn ReaderAt,
    len: u64,
    sections: Vec<SectionHeader64<Le>>,
    names: Vec<u8>,
}

/// A place that a search has found.
pub(super) struct Match<'m> {
    pub(super) needle: &'m [u8],
    /// Its offset in the section.
    pub(super) offset: u64,
    pub(super) before: &'m [u8],
    pub(super) after: &'m [u8],
}

struct Part<'f>(&'f dyn ReaderAt, Range<u64>);

impl Read for Part<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let wanted = self.1.end.saturating_sub(self.1.start).min(buffer.len() as u64) as usize;
        self.0.read_exact_at(&mut buffer[..wanted], self.1.start)?;
        self.1.start += wanted as u64;
        Ok(wanted)
    }
}

impl<'f> Elf<'f> {
    pub(super) fn parse(file: &'f dyn ReaderAt, len: u64) -> Option<Self> {
        let mut parsed = Self { file, len, sections: Vec::new(), names: Vec::new() };
        let header = parsed
            .read(0, size_of::<FileHeader64<Le>>() as u64)
            .filter(|bytes| bytes.starts_with(b"\x7fELF\x02\x01"))?;
        let (header, _) = pod::from_bytes::<FileHeader64<Le>>(&header).ok()?;
        let table_len = u64::from(header.e_shnum.get(Le)) * size_of::<SectionHeader64<Le>>() as u64;
        parsed.sections =
            pod::slice_from_all_bytes(&parsed.read(header.e_shoff.get(Le), table_len)?).ok()?.to_vec();
        let names = parsed.sections.get(usize::from(header.e_shstrndx.get(Le).0))?;
        parsed.names = parsed.read(names.sh_offset.get(Le), names.sh_size.get(Le))?;
        Some(parsed)
    }

    fn header(&self, name: &str) -> Option<&SectionHeader64<Le>> {
        let name = [name.as_bytes(), b"\0"].concat();
        let mut sections = self.sections.iter();
        sections.find(|section| {
            self.names.get(section.sh_name.get(Le) as usize..).is_some_and(|rest| rest.starts_with(&name))
        })
    }

    /// The offset of a section in the file.
    pub(super) fn offset(&self, name: &str) -> Option<u64> {
        Some(self.header(name)?.sh_offset.get(Le))
    }

    pub(super) fn section(&self, name: &str) -> Option<Vec<u8>> {
        self.read(self.offset(name)?, self.header(name)?.sh_size.get(Le))
    }

    pub(super) fn read(&self, offset: u64, len: u64) -> Option<Vec<u8>> {
        let mut bytes =
            (len <= READ_MAX && offset.checked_add(len)? <= self.len).then(|| vec![0; len as usize])?;
        self.file.read_exact_at(&mut bytes, offset).ok().map(|()| bytes)
    }

    pub(super) fn at_address(&self, address: u64, len: u64) -> Option<Vec<u8>> {
        let offset = self.sections.iter().find_map(|section| {
            let within = address.checked_sub(section.sh_addr.get(Le))?;
            let has_bytes = section.sh_addr.get(Le) != 0 && section.sh_type.get(Le) == elf::SHT_PROGBITS;
            section
                .sh_offset
                .get(Le)
                .checked_add(within)
                .filter(|_| has_bytes && within < section.sh_size.get(Le))
        });
        self.read(offset?, len)
    }

    /// Reports each match in a section. `None` if the section is there and can't be read.
    pub(super) fn search(
        &self,
        name: &str,
        needles: &[&[u8]],
        mut found: impl FnMut(Match<'_>),
    ) -> Option<()> {
        let Some(header) = self.header(name) else { return Some(()) };
        let start = header.sh_offset.get(Le);
        let end = start.checked_add(header.sh_size.get(Le)).filter(|end| *end <= self.len)?;
        let mut reader: Box<dyn Read> = Box::new(Part(self.file, start..end));
        if header.sh_flags.get(Le).contains(elf::SHF_COMPRESSED) {
            reader.read_exact(&mut [0; size_of::<CompressionHeader64<Le>>()]).ok()?;
            reader = Box::new(flate2::read::ZlibDecoder::new(reader));
        }
        let (mut window, mut dropped, mut searched) = (Vec::new(), 0, 0);
        while dropped < SEARCH_MAX {
            let is_last = (reader.by_ref().take(PIECE).read_to_end(&mut window).ok()? as u64) < PIECE;
            let due = searched..if is_last { window.len() } else { window.len() - CONTEXT };
            for needle in needles {
                for at in memchr::memmem::find_iter(&window, needle).filter(|at| due.contains(at)) {
                    let before = &window[at.saturating_sub(CONTEXT)..at];
                    let after = &window[at + needle.len()..window.len().min(at + CONTEXT)];
                    found(Match { needle, offset: dropped + at as u64, before, after });
                }
            }
            if is_last {
                return Some(());
            }
            dropped += window.drain(..due.end - CONTEXT).len() as u64;
            searched = CONTEXT;
        }
        None
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// A file with these sections. The first is at offset 64, and each address equals its offset.
    pub(in super::super) fn file(sections: &[(&str, &[u8])]) -> Vec<u8> {
        let names: Vec<u8> = sections.iter().flat_map(|(name, _)| name.bytes().chain([0])).collect();
        let (mut file, mut table, mut name_at) = (b"\x7fELF\x02\x01".to_vec(), Vec::new(), 0);
        file.resize(64, 0);
        for (name, content) in sections.iter().chain(&[("", names.as_slice())]) {
            table.extend([name_at + (1 << 32), 0, file.len(), file.len(), content.len(), 0, 0, 0]);
            name_at += name.len() + 1;
            file.extend(*content);
        }
        file.splice(40..48, file.len().to_le_bytes());
        (file[60], file[62]) = (sections.len() as u8 + 1, sections.len() as u8);
        file.into_iter().chain(table.into_iter().flat_map(usize::to_le_bytes)).collect()
    }

    #[test]
    fn a_match_between_two_pieces_is_found_once() {
        for at in [0, 3, CONTEXT, CONTEXT + 1, CONTEXT + 2].map(|back| PIECE as usize - back) {
            let file = file(&[(".rodata", &[&vec![0; at][..], b"<word>", &[0; 2000]].concat())]);
            let mut all = Vec::new();
            Elf::parse(&file, file.len() as u64).unwrap().search(".rodata", &[b"word"], |found| {
                all.push((found.offset as usize, found.before[CONTEXT - 1], found.after[0]));
            });
            assert_eq!(all, [(at + 1, b'<', b'>')]);
        }
    }
}
