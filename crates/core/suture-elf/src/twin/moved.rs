//! Adjusts a twin whose data is a few bytes off from the shipped build.
//!
//! Copy relocations take their alignment from libraries, which may have changed since the release.
//!
//! The twin gets the shipped layout, and the result is verified. Code and constants must keep their
//! addresses, and each reference to moved data must point to its new address.

use std::collections::BTreeMap;

use iced_x86::{Decoder, DecoderOptions};
use object::elf::{
    FileHeader64, ProgramHeader64, R_X86_64_32, R_X86_64_32S, R_X86_64_64, Rela64, SHT_DYNAMIC, SHT_DYNSYM,
    SHT_NOBITS, SHT_RELA, SHT_SYMTAB, STT_TLS, SectionHeader64, Sym64,
};
use object::{LittleEndian as LE, pod};

use crate::relocations::Relocation;
use crate::{Build, BuildKind, Section, SymbolKind};

type Header = SectionHeader64<LE>;

/// The twin's file with the layout of `shipped`. `None` if more than the addresses of data differ.
pub fn laid_out_as(shipped: &Build<'_>, twin: &Build<'_>, file: &[u8]) -> Option<Vec<u8>> {
    let address_map = AddressMap::new(shipped, twin)?;
    moved(shipped, twin, file, &address_map)
        .or_else(|| moved(shipped, twin, file, &address_map.realigned(shipped, twin)?))
}

fn moved(shipped: &Build<'_>, twin: &Build<'_>, file: &[u8], address_map: &AddressMap) -> Option<Vec<u8>> {
    let mut new = file.to_vec();
    for section in loaded(twin) {
        let wanted = shipped.section(section.name)?;
        if section.kind == SHT_NOBITS.0 {
            continue;
        }
        let content = match section.kind {
            // Its section indices refer to the twin's own file.
            kind if kind == SHT_DYNSYM.0 => address_map.symbols(section.data)?,
            _ => wanted.data.to_vec(),
        };
        if !address_map.explain(twin, section, wanted) {
            return None;
        }
        // The content may not fit at its old offset, so it is appended.
        new.resize(new.len().next_multiple_of(16), 0);
        let offset = new.len() as u64;
        new.extend_from_slice(&content);
        header(&mut new, section.index)?.sh_offset.set(LE, offset);
    }
    for section in loaded(twin) {
        let wanted = shipped.section(section.name)?;
        let header = header(&mut new, section.index)?;
        header.sh_addr.set(LE, wanted.address);
        header.sh_size.set(LE, wanted.size);
    }
    address_map.move_segments(shipped, &mut new)?;
    address_map.move_symbols(&mut new)?;
    address_map.move_relocations(twin, &mut new)?;
    Some(new)
}

fn loaded<'b, 'd>(build: &'b Build<'d>) -> impl Iterator<Item = &'b Section<'d>> {
    build.sections().iter().filter(|section| section.is_loaded() && section.size > 0)
}

/// Maps addresses of the twin to addresses of the shipped build.
struct AddressMap {
    /// The shipped address for the start of each range of the twin.
    moved: BTreeMap<u64, u64>,
    /// All addresses of the twin.
    image: std::ops::Range<u64>,
}

impl AddressMap {
    /// Builds the map from the addresses of sections and of exported objects.
    fn new(shipped: &Build<'_>, twin: &Build<'_>) -> Option<Self> {
        let mut moved = BTreeMap::new();
        for section in loaded(twin) {
            let wanted = shipped.section(section.name)?;
            if !section.is_writable() && section.address != wanted.address {
                return None;
            }
            moved.insert(section.address, wanted.address);
        }
        let (a, b) = (twin.dynamic_symbols(), shipped.dynamic_symbols());
        let is_same =
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| (a.name, a.size) == (b.name, b.size));
        // Non-PIE code may hold addresses as plain immediates.
        let is_movable = twin.kind() != BuildKind::Executable;
        if loaded(shipped).count() != loaded(twin).count() || !is_same || !is_movable {
            return None;
        }
        let objects = a.iter().zip(b).filter(|(a, _)| a.kind == SymbolKind::Object && a.section.is_some());
        moved.extend(objects.map(|(a, b)| (a.address, b.address)));
        let end = loaded(twin).map(|section| section.address.saturating_add(section.size)).max()?;
        let image = *moved.first_key_value()?.0..end;
        Some(Self { moved, image })
    }

    /// The data behind the last exported object of a section has its own alignment, so it may move as the end of the section does.
    fn realigned(mut self, shipped: &Build<'_>, twin: &Build<'_>) -> Option<Self> {
        for section in loaded(twin).filter(|section| section.is_writable()) {
            let wanted = shipped.section(section.name)?;
            let by = wanted
                .address
                .wrapping_add(wanted.size)
                .wrapping_sub(section.address.wrapping_add(section.size));
            let objects = twin
                .dynamic_symbols()
                .iter()
                .filter(|own| own.kind == SymbolKind::Object && section.contains(own.address));
            let end = objects
                .map(|own| own.address.saturating_add(own.size))
                .max()
                .filter(|end| section.contains(*end));
            self.moved.extend(end.map(|end| (end, end.wrapping_add(by))));
        }
        Some(self)
    }

    /// The address that an address of the twin has in the shipped build.
    fn of(&self, address: u64) -> u64 {
        let before = self.moved.range(..=address).next_back();
        before.map_or(address, |(from, to)| address.wrapping_sub(*from).wrapping_add(*to))
    }

    /// The distance by which the byte at `address` has moved.
    fn by(&self, address: u64) -> i64 {
        self.of(address).wrapping_sub(address).cast_signed()
    }

    /// Whether the content of a section differs only by what has moved.
    fn explain(&self, twin: &Build<'_>, section: &Section<'_>, wanted: &Section<'_>) -> bool {
        if section.is_code() {
            return section.size == wanted.size && self.explain_code(twin, section, wanted);
        }
        let expected = match section.kind {
            _ if section.name == super::BUILD_ID => return section.size == wanted.size,
            kind if kind == SHT_DYNSYM.0 => {
                let symbols = self.symbols(section.data);
                return symbols
                    .is_some_and(|symbols| super::symbols(&symbols).eq(super::symbols(wanted.data)));
            }
            kind if kind == SHT_RELA.0 => self.loader_relocations(section.data),
            kind if kind == SHT_DYNAMIC.0 => Some(self.words(section.data, &|_| true)),
            _ if section.is_writable() => self.data(twin, section, wanted.size),
            // Other sections must not refer to moved data.
            _ => {
                let relocations = twin.relocations_in(section.address, section.address + section.size);
                let is_moved = |relocation: &Relocation| {
                    let symbol = twin.symbols().get(relocation.symbol as usize);
                    let target = symbol.map(|symbol| symbol.address.wrapping_add_signed(relocation.addend));
                    target.is_some_and(|target| self.of(target) != target)
                };
                return section.data == wanted.data && !relocations.iter().any(is_moved);
            }
        };
        expected.is_some_and(|expected| expected == wanted.data)
    }

    /// Checks that instructions are identical, except that displacements to moved data must follow
    /// it.
    fn explain_code(&self, twin: &Build<'_>, section: &Section<'_>, wanted: &Section<'_>) -> bool {
        // Where instructions certainly begin.
        let symbols = twin.symbols_by_address().iter().map(|index| &twin.symbols()[*index as usize]);
        let functions =
            symbols.filter(|symbol| symbol.kind == SymbolKind::Function && section.contains(symbol.address));
        let mut starts: Vec<usize> = functions
            .map(|symbol| (symbol.address - section.address) as usize)
            .chain([0, section.data.len()])
            .collect();
        starts.sort_unstable();
        starts.dedup();
        starts.windows(2).all(|piece| {
            let (from, to) = (piece[0], piece[1]);
            self.same_code(section.address + from as u64, &section.data[from..to], &wanted.data[from..to])
        })
    }

    fn same_code(&self, address: u64, twin: &[u8], shipped: &[u8]) -> bool {
        let mut ours = Decoder::with_ip(64, twin, address, DecoderOptions::NONE);
        let mut theirs = Decoder::with_ip(64, shipped, address, DecoderOptions::NONE);
        while ours.can_decode() {
            let start = ours.position();
            let (a, b) = (ours.decode(), theirs.decode());
            let end = ours.position();
            let (mut a_bytes, mut b_bytes) = (twin[start..end].to_vec(), shipped[start..end].to_vec());
            if a.is_ip_rel_memory_operand() {
                if self.of(a.ip_rel_memory_address()) != b.ip_rel_memory_address() {
                    return false;
                }
                let constants = ours.get_constant_offsets(&a);
                let distance = constants.displacement_offset()
                    ..constants.displacement_offset() + constants.displacement_size();
                a_bytes[distance.clone()].fill(0);
                b_bytes[distance].fill(0);
            }
            if a_bytes != b_bytes || theirs.position() != end {
                return false;
            }
        }
        true
    }

    /// Data with the addresses in it as they are after the move, in its new order.
    fn data(&self, twin: &Build<'_>, section: &Section<'_>, size: u64) -> Option<Vec<u8>> {
        let is_table = section.name.starts_with(".got");
        let is_address = |offset: u64| {
            let address = section.address + offset;
            is_table
                || twin
                    .relocations_in(address, address + 1)
                    .iter()
                    .any(|relocation| relocation.kind == R_X86_64_64.0)
        };
        let words = self.words(section.data, &is_address);
        let mut moved = vec![0; usize::try_from(size).ok()?];
        let begin = self.of(section.address);
        for (address, byte) in (section.address..).zip(words) {
            let at = usize::try_from(self.of(address).checked_sub(begin)?).ok()?;
            match moved.get_mut(at) {
                Some(place) => *place = byte,
                // Alignment padding that is no longer needed.
                None if byte == 0 => {}
                None => return None,
            }
        }
        Some(moved)
    }

    /// Translates the words of `data` that are addresses.
    fn words(&self, data: &[u8], is_address: &dyn Fn(u64) -> bool) -> Vec<u8> {
        let mut words = data.to_vec();
        for (offset, word) in (0..).step_by(8).zip(words.as_chunks_mut::<8>().0) {
            let value = u64::from_le_bytes(*word);
            if is_address(offset) && self.image.contains(&value) {
                *word = self.of(value).to_le_bytes();
            }
        }
        words
    }

    /// Dynamic symbols at their new places.
    fn symbols(&self, data: &[u8]) -> Option<Vec<u8>> {
        let mut new = data.to_vec();
        for symbol in pod::slice_from_all_bytes_mut::<Sym64<LE>>(&mut new).ok()? {
            self.move_symbol(symbol);
        }
        Some(new)
    }

    fn move_symbol(&self, symbol: &mut Sym64<LE>) {
        const FIRST_RESERVED: u16 = 0xff00;
        let section = symbol.st_shndx.get(LE).0;
        if section != 0 && section < FIRST_RESERVED && symbol.st_type() != STT_TLS {
            symbol.st_value.set(LE, self.of(symbol.st_value.get(LE)));
        }
    }

    /// Dynamic relocations with translated addresses.
    fn loader_relocations(&self, data: &[u8]) -> Option<Vec<u8>> {
        let mut new = data.to_vec();
        for relocation in pod::slice_from_all_bytes_mut::<Rela64<LE>>(&mut new).ok()? {
            relocation.r_offset.set(LE, self.of(relocation.r_offset.get(LE)));
            // Without a symbol the addend is an address.
            if relocation.r_sym(LE, false) == 0 {
                let address = u64::try_from(relocation.r_addend.get(LE)).ok()?;
                relocation.r_addend.set(LE, i64::try_from(self.of(address)).ok()?);
            }
        }
        Some(new)
    }

    fn move_segments(&self, shipped: &Build<'_>, file: &mut [u8]) -> Option<()> {
        let (header, _) = pod::from_bytes_mut::<FileHeader64<LE>>(file).ok()?;
        let (offset, count) = (header.e_phoff.get(LE), header.e_phnum.get(LE));
        header.e_entry.set(LE, self.of(header.e_entry.get(LE)));
        let table = file.get_mut(usize::try_from(offset).ok()?..)?;
        let (segments, _) = pod::slice_from_bytes_mut::<ProgramHeader64<LE>>(table, count.into()).ok()?;
        if segments.len() != shipped.segments().len() {
            return None;
        }
        for (segment, wanted) in segments.iter_mut().zip(shipped.segments()) {
            if segment.p_type.get(LE).0 != wanted.kind {
                return None;
            }
            segment.p_vaddr.set(LE, wanted.address);
            segment.p_memsz.set(LE, wanted.size);
            segment.p_filesz.set(LE, wanted.file_size);
        }
        Some(())
    }

    fn move_symbols(&self, file: &mut [u8]) -> Option<()> {
        for table in headers(file)?.into_iter().filter(|header| header.sh_type.get(LE) == SHT_SYMTAB) {
            let symbols = content(file, &table)?;
            for symbol in pod::slice_from_all_bytes_mut::<Sym64<LE>>(symbols).ok()? {
                self.move_symbol(symbol);
            }
        }
        Some(())
    }

    /// Translates the emitted relocations, and the addresses in debug information that they cover.
    fn move_relocations(&self, twin: &Build<'_>, file: &mut [u8]) -> Option<()> {
        let headers = headers(file)?;
        let is_left = |header: &&Header| {
            header.sh_type.get(LE) == SHT_RELA && header.sh_flags.get(LE).0 & object::elf::SHF_ALLOC.0 == 0
        };
        for table in headers.iter().filter(is_left) {
            let about = headers.get(table.sh_info.get(LE) as usize)?;
            let is_loaded = about.sh_flags.get(LE).0 & object::elf::SHF_ALLOC.0 != 0;
            let mut addresses = Vec::new();
            for relocation in pod::slice_from_all_bytes_mut::<Rela64<LE>>(content(file, table)?).ok()? {
                let symbol = twin.symbols().get(relocation.r_sym(LE, false) as usize)?;
                let is_placed =
                    symbol.section.and_then(|index| twin.sections().iter().find(|s| s.index == index));
                let is_placed = is_placed.is_some_and(|section| section.is_loaded() && !section.is_tls());
                if !is_loaded && is_placed && relocation.r_type(LE, false) == R_X86_64_64 {
                    addresses.push(usize::try_from(relocation.r_offset.get(LE)).ok()?);
                }
                if is_placed && symbol.kind == SymbolKind::Section {
                    let addend = relocation.r_addend.get(LE);
                    let target = symbol.address.wrapping_add_signed(addend);
                    // A distance is relative to the end of the instruction, which is four to eight
                    // bytes after the field.
                    let is_distance =
                        !matches!(relocation.r_type(LE, false), R_X86_64_64 | R_X86_64_32 | R_X86_64_32S);
                    let behind = if is_distance { [4, 8] } else { [0, 0] };
                    let [by, other] = behind.map(|behind| self.by(target.wrapping_add(behind)));
                    if by != other {
                        return None;
                    }
                    relocation.r_addend.set(LE, addend + by - self.by(symbol.address));
                }
                if is_loaded {
                    relocation.r_offset.set(LE, self.of(relocation.r_offset.get(LE)));
                }
            }
            if about.sh_flags.get(LE).0 & object::elf::SHF_COMPRESSED.0 != 0 {
                return None;
            }
            let debug = content(file, about)?;
            for at in addresses {
                let word = debug.get_mut(at..at + 8)?;
                let address = u64::from_le_bytes((&*word).try_into().ok()?);
                word.copy_from_slice(&self.of(address).to_le_bytes());
            }
        }
        Some(())
    }
}

fn headers(file: &mut [u8]) -> Option<Vec<Header>> {
    let (header, _) = pod::from_bytes::<FileHeader64<LE>>(file).ok()?;
    let (offset, count) = (header.e_shoff.get(LE), header.e_shnum.get(LE));
    let table = file.get(usize::try_from(offset).ok()?..)?;
    Some(pod::slice_from_bytes::<Header>(table, count.into()).ok()?.0.to_vec())
}

fn header(file: &mut [u8], index: u32) -> Option<&mut Header> {
    let (header, _) = pod::from_bytes::<FileHeader64<LE>>(file).ok()?;
    let (offset, count) = (header.e_shoff.get(LE), header.e_shnum.get(LE));
    let table = file.get_mut(usize::try_from(offset).ok()?..)?;
    pod::slice_from_bytes_mut::<Header>(table, count.into()).ok()?.0.get_mut(index as usize)
}

fn content<'f>(file: &'f mut [u8], header: &Header) -> Option<&'f mut [u8]> {
    let start = usize::try_from(header.sh_offset.get(LE)).ok()?;
    file.get_mut(start..start.checked_add(usize::try_from(header.sh_size.get(LE)).ok()?)?)
}
