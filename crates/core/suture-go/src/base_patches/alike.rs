//! Finds which symbols of a delta a base patch has with the same bytes, and with references to the same.

use rustc_hash::FxHashMap;
use suture_delta::Delta;
use suture_delta::model::{Relocation, RelocationKind, Resolution, Symbol, Target};
use suture_diff::Earlier;

use crate::arch;
use crate::descriptor::POINTER;
use crate::emit::SLOT;

/// The index of a base patch, and that of one of its symbols.
pub(super) type Place = (usize, u32);

/// The content of a symbol.
#[derive(Clone)]
pub(super) struct Piece<'d> {
    pub(super) delta: &'d Delta,
    pub(super) symbol: &'d Symbol,
    /// Empty for zeros.
    pub(super) bytes: Vec<u8>,
    relocations: Vec<Relocation>,
}

impl<'d> Piece<'d> {
    pub(super) fn of(delta: &'d Delta, index: u32) -> Option<Self> {
        let symbol = delta.symbols.get(index as usize)?;
        let (section, end) = (delta.sections.get(symbol.section as usize)?, symbol.offset + symbol.size);
        let [first, last] =
            [symbol.offset, end].map(|at| section.relocations.partition_point(|own| own.offset < at));
        let bytes = section.data.get(symbol.offset as usize..end as usize).unwrap_or_default().to_vec();
        Some(Self { delta, symbol, bytes, relocations: section.relocations[first..last].to_vec() })
    }

    /// Code loads the address of an itab that the runtime may have made, and that depends on the base patches.
    pub(super) fn without_slots(mut self) -> Self {
        for own in &mut self.relocations {
            let Target::Symbol(index) = own.target else { continue };
            if self.delta.symbols[index as usize].name.starts_with(SLOT)
                && let Some((_, itab)) = Piece::of(self.delta, index).and_then(|slot| slot.fields().next())
                && arch::address_instead(&mut self.bytes, (own.offset - self.symbol.offset) as usize)
            {
                own.target = itab;
            }
        }
        self
    }

    /// A type names its pointer type only if the build has that. Reflection searches it otherwise.
    fn without_pointer_type(mut self) -> Self {
        self.relocations.retain(|own| own.offset != self.symbol.offset + POINTER as u64);
        self
    }

    /// The offset of each field, and what it refers to.
    pub(super) fn fields(&self) -> impl Iterator<Item = (usize, Target)> {
        self.relocations.iter().map(|own| ((own.offset - self.symbol.offset) as usize, own.target))
    }

    /// The same, with the addend of each. Go's linker counts a distance from the end of its field.
    pub(super) fn links(&self) -> impl Iterator<Item = (usize, Target, i64)> {
        let addend =
            |own: &Relocation| own.addend.wrapping_add(if own.kind == RelocationKind::Pc32 { 4 } else { 0 });
        self.fields().zip(&self.relocations).map(move |((at, target), own)| (at, target, addend(own)))
    }

    pub(super) fn name_of(&self, target: Target) -> &'d str {
        match target {
            Target::Symbol(index) => &self.delta.symbols[index as usize].name,
            Target::Reference(index) => &self.delta.references[index as usize].name,
        }
    }

    fn has_shape_of(&self, other: &Self) -> bool {
        let shape = |piece: &Self| -> Vec<_> {
            piece
                .relocations
                .iter()
                .map(|own| (own.offset - piece.symbol.offset, own.kind, own.addend))
                .collect()
        };
        (self.symbol.size, self.symbol.kind, &self.bytes)
            == (other.symbol.size, other.symbol.kind, &other.bytes)
            && shape(self) == shape(other)
    }
}

/// Where a target of a base patch lies, unless that is in the old build.
pub(super) fn place_of(below: &[Earlier], base: usize, target: Target) -> Option<Place> {
    match target {
        Target::Symbol(symbol) => Some((base, symbol)),
        Target::Reference(index) => match &below[base].delta.references[index as usize].resolution {
            Resolution::Patch { id, symbol } => {
                Some((below.iter().position(|own| own.id.to_string() == *id)?, *symbol))
            }
            _ => None,
        },
    }
}

/// What a symbol is to those that refer to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Identity {
    Content,
    /// Its name and its content.
    Type,
    Itab,
    /// A variable, whose value changes anyway.
    Name,
}

/// Whether each pair is alike, for `candidates` and all that they refer to.
pub(super) fn find(
    full: &Delta,
    below: &[Earlier],
    mut candidates: Vec<(u32, Place)>,
    identity: impl Fn(u32) -> Identity,
) -> FxHashMap<(u32, Place), bool> {
    let (mut alike, mut users) = (FxHashMap::default(), FxHashMap::<_, Vec<_>>::default());
    while let Some(pair @ (symbol, (base, other))) = candidates.pop() {
        if alike.contains_key(&pair) {
            continue;
        }
        let piece = |delta, index| {
            Piece::of(delta, index).map(|own| {
                if identity(symbol) == Identity::Type {
                    own.without_pointer_type()
                } else {
                    own.without_slots()
                }
            })
        };
        let pieces = piece(full, symbol).zip(piece(&below[base].delta, other));
        let is_alike = pieces.is_some_and(|(own, theirs)| {
            own.has_shape_of(&theirs)
                && own.fields().zip(theirs.fields()).all(|((_, is), (_, was))| {
                    match (is, was, place_of(below, base, was)) {
                        (Target::Reference(is), Target::Reference(was), None) => {
                            full.references[is as usize].resolution
                                == theirs.delta.references[was as usize].resolution
                        }
                        (Target::Symbol(target), _, Some(place)) => {
                            if identity(target) != Identity::Name {
                                candidates.push((target, place));
                                users.entry((target, place)).or_default().push(pair);
                            }
                            identity(target) == Identity::Content || own.name_of(is) == theirs.name_of(was)
                        }
                        _ => false,
                    }
                })
        });
        alike.insert(pair, is_alike);
    }
    let mut differing: Vec<_> =
        alike.iter().filter(|(_, is_alike)| !**is_alike).map(|(pair, _)| *pair).collect();
    while let Some(pair) = differing.pop() {
        let users = users.remove(&pair).unwrap_or_default();
        differing.extend(users.into_iter().filter(|user| alike.insert(*user, false) == Some(true)));
    }
    alike
}
