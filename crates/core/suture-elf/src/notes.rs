//! The identity of a build, from its note segments or else from its content.

use object::read::elf::{ElfFile64, FileHeader as _, ProgramHeader as _, SectionHeader as _};
use object::{LittleEndian, ReadRef, elf};
use sha2::{Digest as _, Sha256};

/// Longest build-id; they have 8, 16 or 20 bytes.
const BUILD_ID_LEN_MAX: usize = 64;
const LOADED_BYTES_MAX: u64 = 1 << 30;
const NOTE_GNU_BUILD_ID: u32 = 3;
const NOTE_GO_BUILD_ID: u32 = 4;
/// The last part of a Go build ID is a hash of the whole file.
const GO_CONTENT_ID_LEN: usize = 20;

/// The build-id in these segments, each with its alignment, in lower-case hex. A build of Go
/// without a GNU build-id goes by the end of its own.
pub fn build_id(segments: &[(impl AsRef<[u8]>, u64)]) -> Option<String> {
    let find = |owner, kind| {
        segments
            .iter()
            .find_map(|(notes, align)| note(notes.as_ref(), if *align == 8 { 8 } else { 4 }, owner, kind))
    };
    let gnu = find(*b"GNU\0", NOTE_GNU_BUILD_ID).filter(|id| (1..=BUILD_ID_LEN_MAX).contains(&id.len()));
    let go = || Some(find(*b"Go\0\0", NOTE_GO_BUILD_ID)?.last_chunk::<GO_CONTENT_ID_LEN>()?.as_slice());
    gnu.or_else(go).map(hex::encode)
}

/// A linked file of any language, whether or not it can be patched.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// As [`build_id`] gives it, or else [`content_id`].
    pub build_id: Option<String>,
    /// Whether it has no entry point or loader of its own.
    pub is_library: bool,
}

/// `None` if the file is no linked 64-bit ELF file.
pub fn identity(file: &[u8]) -> Option<Identity> {
    let parsed = ElfFile64::<LittleEndian>::parse(file).ok()?;
    let (header, segments) = (parsed.elf_header(), parsed.elf_program_headers());
    let of_kind = |kind| segments.iter().filter(move |segment| segment.p_type(LittleEndian) == kind);
    let notes = of_kind(elf::PT_NOTE)
        .filter_map(|segment| Some((segment.data(LittleEndian, file).ok()?, segment.p_align(LittleEndian))));
    let is_library = match header.e_type.get(LittleEndian) {
        elf::ET_EXEC => false,
        elf::ET_DYN => header.e_entry.get(LittleEndian) == 0 || of_kind(elf::PT_INTERP).next().is_none(),
        _ => return None,
    };
    Some(Identity { build_id: build_id(&notes.collect::<Vec<_>>()).or_else(|| content_id(file)), is_library })
}

/// The id of a file without a build-id: a digest of all that is loaded from it. `strip` doesn't change it.
/// `None` if the file has no section headers, or loads more than 1 GiB.
pub fn content_id<'d>(file: impl ReadRef<'d>) -> Option<String> {
    let header = elf::FileHeader64::<LittleEndian>::parse(file).ok()?;
    let table = header.sections(LittleEndian, file).ok()?;
    // Stored deltas name Go programs by a digest of all their bytes.
    let is_go = table.section_by_name(LittleEndian, b".go.buildinfo").is_some();
    let (mut digest, mut left) = (None::<Sha256>, file.len().ok()?.min(LOADED_BYTES_MAX));
    // With `--emit-relocs`, the linker keeps empty sections.
    let placed = table.iter().filter(|section| section.sh_addr(LittleEndian) != 0);
    for section in placed.filter(|section| is_go || section.sh_size(LittleEndian) > 0) {
        // Sections that overlap could take any time.
        left = left.checked_sub(section.file_range(LittleEndian).map_or(0, |(_, len)| len))?;
        let (data, digest) = (section.data(LittleEndian, file).ok()?, digest.get_or_insert_default());
        let place = [section.sh_addr(LittleEndian), section.sh_size(LittleEndian)];
        digest.update(place.map(u64::to_le_bytes).as_flattened());
        if section.sh_type(LittleEndian) == elf::SHT_DYNSYM && !is_go {
            data.as_chunks().0.iter().for_each(|symbol| digest.update(without_section(*symbol)));
        } else {
            digest.update(data);
        }
    }
    Some(hex::encode(&digest?.finalize()[..GO_CONTENT_ID_LEN]))
}

/// An `Elf64_Sym` with the same number for each ordinary section, since `strip` renumbers them.
fn without_section(mut symbol: [u8; 24]) -> [u8; 24] {
    if (1..elf::SHN_LORESERVE).contains(&u16::from_le_bytes([symbol[6], symbol[7]])) {
        [symbol[6], symbol[7]] = [1, 0];
    }
    symbol
}

/// Walks `Elf64_Nhdr` records: three words (name length, content length, kind), the name and the
/// content, each padded to `align`.
fn note(mut notes: &[u8], align: usize, owner: [u8; 4], kind: u32) -> Option<&[u8]> {
    loop {
        let word = |at: usize| Some(u32::from_le_bytes(*notes.get(at..)?.first_chunk()?));
        let (name_len, content_len) = (word(0)? as usize, word(4)? as usize);
        let content_at = 12_usize.checked_add(name_len)?.checked_next_multiple_of(align)?;
        let content_end = content_at.checked_add(content_len)?;
        if word(8)? == kind && name_len == owner.len() && notes.get(12..)?.starts_with(&owner) {
            return notes.get(content_at..content_end);
        }
        notes = notes.get(content_end.checked_next_multiple_of(align)?..)?;
    }
}
