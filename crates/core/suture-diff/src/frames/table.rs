//! Re-encodes exception tables.

use suture_elf::frames::{Pointer, Table};

use suture_delta::model::{Relocation, RelocationKind, Section, SectionKind, Target};

use super::number::unsigned;
use super::{OMIT, Outside, Piece, RELATIVE, RELATIVE_SLOT, UnwindError, resolve};

/// Re-encodes the exception table of the code at `start`, adds it to `outside` and returns its
/// symbol.
pub(super) fn carry(
    piece: &Piece<'_>,
    start: u64,
    table: &Table<'_>,
    outside: &mut dyn Outside,
) -> Result<Target, UnwindError> {
    let mut written = TableWriter::default();
    match table.landing_base.filter(|base| *base != start) {
        Some(address) => {
            let name = || piece.name.to_owned();
            let place = outside.code(address);
            let place = place.map_err(|why| UnwindError::Unresolved { name: name(), address, why })?;
            written.data.push(RELATIVE);
            written.point(place);
        }
        None => written.data.push(OMIT),
    }
    let mut rest = vec![table.call_site_encoding];
    unsigned(&mut rest, table.call_sites.len() as u64);
    rest.extend(table.call_sites);
    rest.extend(table.actions);
    if table.types.is_empty() && table.specifications.is_empty() {
        written.data.push(OMIT);
        written.data.extend(rest);
    } else {
        let mut places = Vec::with_capacity(table.types.len());
        for pointer in &table.types {
            places.push(pointer.map(|pointer| resolve(piece, pointer, outside)).transpose()?);
        }
        // All type entries share one encoding.
        let has_words = table.types.iter().flatten().any(|pointer| matches!(pointer, Pointer::Slot(_)));
        let needs_words = !has_words && places.iter().flatten().any(|(target, _)| outside.is_far(*target));
        written.data.push(if has_words || needs_words { RELATIVE_SLOT } else { RELATIVE });
        unsigned(&mut written.data, (rest.len() + 4 * table.types.len()) as u64);
        written.data.extend(rest);
        for place in places.into_iter().rev() {
            match place {
                Some(place) if needs_words => written.point((outside.word(place), 0)),
                Some(place) => written.point(place),
                None => written.data.extend([0; 4]),
            }
        }
        written.data.extend(table.specifications);
    }
    Ok(outside.place_table(piece.name, written.section(piece.name)))
}

/// An exception table under construction.
#[derive(Debug, Default)]
struct TableWriter {
    data: Vec<u8>,
    relocations: Vec<Relocation>,
}

impl TableWriter {
    fn point(&mut self, (target, addend): (Target, i64)) {
        let offset = self.data.len() as u64;
        self.relocations.push(Relocation { offset, kind: RelocationKind::Pc32, target, addend });
        self.data.extend([0; 4]);
    }

    fn section(self, name: &str) -> Section {
        Section {
            name: format!(".gcc_except_table.{name}"),
            kind: SectionKind::ReadOnly,
            align: 4,
            size: self.data.len() as u64,
            data: self.data,
            relocations: self.relocations,
        }
    }
}
