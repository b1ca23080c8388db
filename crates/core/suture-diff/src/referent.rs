//! Resolves fields to referents that don't depend on the linker's layout.

use suture_elf::{BuildKind, Import, Section, Slot, SymbolKind};

use crate::fields::{Field, Form};
use crate::side::{EntityId, Side};

/// The referent of a field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Meaning<'d> {
    /// A function or object, and the distance from its beginning.
    Entity(EntityId, i64),
    /// A symbol of another module, reached through a PLT stub or by its address; and a distance.
    Import(Import<'d>, i64),
    /// A slot that the loader fills.
    Slot(u64),
    /// A thread-local variable of this build (index into `Side::tls`), and the distance from its
    /// beginning.
    Tls(usize, i64),
    /// A label that the linker defines, such as `_end`, and a distance.
    Label(&'d str, i64),
    /// The end of the section of that name.
    SectionEnd(&'d str),
    /// A place in the unwind table of that name.
    UnwindTable(&'d str, u64),
    /// The function that the resolver at this address of the build chooses when the program starts
    /// (`STT_GNU_IFUNC`).
    Chosen(u64),
    /// An unnamed constant that begins at this address, and the distance from its beginning.
    Anonymous(u64, i64),
    /// A place in writable memory without a name: the entity before it and the distance from its
    /// end.
    After(EntityId, i64),
    /// An unnamed address in writable memory or code, before its section's first entity: section
    /// name and offset.
    Inside(&'d str, u64),
    /// A number, or an address outside the build.
    Plain(u64),
}

/// Sections whose addresses are compared by position, not content. Start-up code passes them to the
/// unwinder.
const UNWIND_TABLES: [&str; 2] = [".eh_frame", ".eh_frame_hdr"];

/// The referent of `field` in `side`.
pub(crate) fn meaning<'d>(side: &Side<'_, 'd>, field: &Field) -> Meaning<'d> {
    let build = side.build;
    let symbol = field.symbol.and_then(|index| Some((index, build.symbols().get(index as usize)?)));
    match field.form {
        Form::TlsOffset => return tls(side, field),
        Form::ToOffsetTable => return by_address(side, field.address),
        // The bytes are compared literally, so only the symbol remains to be compared.
        Form::Unsupported(_) => {
            let section = field.section.and_then(|index| build.sections().get(index as usize));
            let name = symbol.map(|(_, found)| found.name).or(section.map(|section| section.name));
            return Meaning::Label(name.unwrap_or_default(), 0);
        }
        _ => {}
    }
    if let Some(meaning) = through_stub(side, field.address) {
        return meaning;
    }
    let is_direct =
        symbol.is_some_and(|(_, found)| found.section.is_some() && found.address == field.address);
    if let Some(end) = section_end(side, field) {
        return end;
    }
    let may_be_slot = matches!(field.form, Form::Relative | Form::FromOffsetTable);
    if may_be_slot && !is_direct && is_slot(side, field.address) {
        return Meaning::Slot(field.address);
    }
    match symbol {
        // A PLT stub of an unknown form: use the symbol that the relocation names.
        Some((_, found))
            if !is_direct
                && build.stub(field.address).is_none()
                && build.section_at(field.address).is_some_and(Section::is_linkage_table) =>
        {
            Meaning::Import(import_named(found.name), 0)
        }
        Some((index, found)) if found.section.is_some() => match side.of_symbol(index) {
            Some(_) if is_direct && found.kind == SymbolKind::IndirectFunction => {
                Meaning::Chosen(found.address)
            }
            Some(id) => Meaning::Entity(id, field.address.wrapping_sub(found.address) as i64),
            None if found.kind == SymbolKind::Tls => tls(side, field),
            None => Meaning::Label(found.name, field.address.wrapping_sub(found.address) as i64),
        },
        Some((_, found)) if field.form == Form::Absolute => {
            Meaning::Import(import_named(found.name), field.address as i64)
        }
        // The stub of an undefined weak symbol in a static executable has no loader-filled slot.
        Some((_, found)) if side.build.stub(field.address).is_some() => {
            Meaning::Import(import_named(found.name), 0)
        }
        _ => by_label(side, field).unwrap_or_else(|| by_address(side, field.address)),
    }
}

/// A constant that is known by its content, where the relocation says where it begins.
fn by_label<'d>(side: &Side<'_, 'd>, field: &Field) -> Option<Meaning<'d>> {
    let label = field.label?;
    let distance = field.address.wrapping_sub(label) as i64;
    match by_address(side, label) {
        Meaning::Entity(id, inside) if side.is_content(id) => {
            Some(Meaning::Entity(id, inside.wrapping_add(distance)))
        }
        Meaning::Anonymous(base, _) => Some(Meaning::Anonymous(base, distance)),
        _ => None,
    }
}

/// An undefined symbol of `.symtab`: linkers write the version after the name there.
pub(crate) fn import_named(name: &str) -> Import<'_> {
    let (name, version) = match name.split_once('@') {
        Some((name, version)) => (name, Some(version.trim_start_matches('@'))),
        None => (name, None),
    };
    Import { name, version }
}

/// The end of a section is the beginning of the next, but only one of the two is meant.
fn section_end<'d>(side: &Side<'_, 'd>, field: &Field) -> Option<Meaning<'d>> {
    let section = side.build.sections().get(field.section? as usize)?;
    (field.address == section.address + section.size).then_some(Meaning::SectionEnd(section.name))
}

/// The target of the PLT stub at `address`, if there is one.
fn through_stub<'d>(side: &Side<'_, 'd>, address: u64) -> Option<Meaning<'d>> {
    let slot = side.build.stub(address).and_then(|slot| side.build.slot(slot))?;
    Some(match slot {
        Slot::Import(import, addend) => Meaning::Import(import, addend),
        Slot::Resolver(address) => Meaning::Chosen(address),
        Slot::Address(address) => by_address(side, address),
        Slot::TlsOffset(_) | Slot::TlsPair(_) | Slot::TlsDescriptor(_) | Slot::Other(_) => {
            Meaning::Plain(address)
        }
    })
}

/// The referent at an address for which no relocation names a symbol.
pub(crate) fn by_address<'d>(side: &Side<'_, 'd>, address: u64) -> Meaning<'d> {
    if let Some(meaning) = through_stub(side, address) {
        return meaning;
    }
    if let Some(id) = side.at(address) {
        return Meaning::Entity(id, (address - side.entity(id).address) as i64);
    }
    let Some(section) = side.build.section_at(address) else { return Meaning::Plain(address) };
    if UNWIND_TABLES.contains(&section.name) {
        return Meaning::UnwindTable(section.name, address - section.address);
    }
    if !side.is_writable(address) && !section.is_code() {
        return Meaning::Anonymous(address, 0);
    }
    // Padding between sections varies, so only an entity of the same section can be the anchor.
    match side.before(address).filter(|id| side.entity(*id).address >= section.address) {
        Some(id) => {
            let before = side.entity(id);
            Meaning::After(id, address.wrapping_sub(before.address + before.size) as i64)
        }
        None => Meaning::Inside(section.name, address - section.address),
    }
}

/// The referent in this build of a slot that the loader or linker fills. The slot holds an address
/// or a thread-pointer offset.
///
/// Where a program takes the address of an indirect function, lld has the address of its stub in
/// the slot.
pub(crate) fn held<'d>(side: &Side<'_, 'd>, slot: u64) -> Option<Meaning<'d>> {
    match side.build.slot(slot) {
        Some(Slot::Address(address)) => Some(by_address(side, address)),
        Some(Slot::Resolver(resolver)) => Some(Meaning::Chosen(resolver)),
        Some(_) => None,
        None => {
            let value = side.build.read_u64(slot)?;
            if (value as i64) < 0 {
                let offset = value.wrapping_add(tls_block_size(side)?);
                return Some(tls_variable(side, offset, None));
            }
            Some(by_address(side, value))
        }
    }
}

/// The referent of `field`, looking through a GOT slot.
pub(crate) fn referent_through_got<'d>(side: &Side<'_, 'd>, field: &Field) -> Option<Meaning<'d>> {
    match meaning(side, field) {
        Meaning::Slot(slot) => held(side, slot),
        meaning => Some(meaning),
    }
}

/// Whether a word at `address` is a slot of the global offset table.
pub(crate) fn is_slot(side: &Side<'_, '_>, address: u64) -> bool {
    side.build.section_at(address).is_some_and(|section| section.name.starts_with(".got"))
}

fn tls<'d>(side: &Side<'_, 'd>, field: &Field) -> Meaning<'d> {
    let symbol = field.symbol.and_then(|index| side.build.symbols().get(index as usize));
    // An undefined weak variable. The linker leaves an arbitrary offset, which guarded code never
    // uses.
    if let Some(undefined) = symbol.filter(|found| found.section.is_none() && !found.name.is_empty()) {
        return Meaning::Import(import_named(undefined.name), 0);
    }
    let Some(block) = tls_block_size(side) else { return Meaning::Plain(field.address) };
    let offset = field.address.wrapping_add(block);
    tls_variable(side, offset, field.symbol)
}

/// The thread-local variable at an offset in the TLS segment.
pub(crate) fn tls_variable<'d>(side: &Side<'_, 'd>, offset: u64, symbol: Option<u32>) -> Meaning<'d> {
    let name = symbol.and_then(|index| side.build.symbols().get(index as usize)).map(|symbol| symbol.name);
    let by_name =
        side.tls.iter().position(|variable| Some(variable.name) == name && !variable.name.is_empty());
    let covers = |v: &crate::side::TlsVariable<'_>| offset.wrapping_sub(v.offset) < v.size.max(1);
    let found = by_name.or_else(|| side.tls.iter().position(covers));
    match found {
        Some(index) => Meaning::Tls(index, offset.wrapping_sub(side.tls[index].offset) as i64),
        None => Meaning::Plain(offset),
    }
}

/// Distance from the beginning of the TLS block to where offsets count from: in an executable the
/// thread pointer at its end (psABI: variant II), in a library the beginning itself.
pub(crate) fn tls_block_size(side: &Side<'_, '_>) -> Option<u64> {
    if side.build.kind() == BuildKind::SharedLibrary {
        return Some(0);
    }
    let segment = side.build.tls_segment()?;
    segment.size.checked_next_multiple_of(segment.align.max(1))
}
