//! Resolves the references in the delta's unwind rules and exception tables. See [`crate::frames`].

use suture_elf::frames::Pointer;

use super::{Emitter, TargetOffset};
use crate::fields::Form;
use crate::frames::{Origin, Outside, Piece, Rules};
use crate::referent;
use crate::side::{EntityId, EntityKind};
use suture_delta::model::{Range, Section, Symbol, SymbolKind, Target};
use suture_delta::refusal::RefusalCode;

impl<'d> Emitter<'_, '_, '_, 'd> {
    /// Adds the unwind rules and exception tables of all included code.
    pub(crate) fn add_frames(&mut self) {
        let same = self.same;
        let frames = match &same.new.frames {
            Ok(frames) => frames,
            Err(error) => return self.refuse_code(RefusalCode::UnresolvedReference, "", &error.to_string()),
        };
        let origin = Origin { build: same.new.build, frames };
        let mut rules = Rules::default();
        let code: Vec<(EntityId, u32)> = self.carried.iter().map(|(id, symbol)| (*id, *symbol)).collect();
        for (id, symbol) in code {
            let entity = same.new.entity(id);
            if entity.kind == EntityKind::Object {
                continue;
            }
            let range = Range { start: entity.address, end: entity.address + entity.size };
            let piece = Piece { name: entity.name, range, code: symbol };
            let asides = self.thunks.remove(&symbol).unwrap_or_default();
            let added = rules.add(origin, &piece, self);
            let added =
                added.and_then(|()| asides.iter().try_for_each(|a| rules.add_out_of_line(origin, &piece, a)));
            if let Err(error) = added {
                self.refuse_code(RefusalCode::UnresolvedReference, entity.name, &error.to_string());
            }
        }
        for (id, symbol, aside) in std::mem::take(&mut self.entered) {
            let entity = same.new.entity(id);
            let range = Range { start: entity.address, end: entity.address + entity.size };
            let piece = Piece { name: entity.name, range, code: symbol };
            if let Err(error) = rules.add_out_of_line(origin, &piece, &aside) {
                self.refuse_code(RefusalCode::UnresolvedReference, entity.name, &error.to_string());
            }
        }
        self.add_frames_of_copies(&mut rules);
        self.finish_queue();
        self.sections.extend(rules.finish());
    }

    /// The same for copies of old functions.
    fn add_frames_of_copies(&mut self, rules: &mut Rules<'d>) {
        let same = self.same;
        let Ok(frames) = &same.old.frames else { return };
        let origin = Origin { build: same.old.build, frames };
        for (id, symbol) in std::mem::take(&mut self.copies) {
            let entity = same.old.entity(id);
            let range = Range { start: entity.address, end: entity.address + entity.size };
            let piece = Piece { name: &format!("suture_old.{}", entity.name), range, code: symbol };
            if let Err(error) = rules.add(origin, &piece, &mut OldOutside { emitter: self, piece: &piece }) {
                self.refuse_code(RefusalCode::UnresolvedReference, entity.name, &error.to_string());
            }
        }
    }
}

impl Outside for Emitter<'_, '_, '_, '_> {
    fn resolve(&mut self, pointer: Pointer) -> Result<TargetOffset, String> {
        match pointer {
            // A slot in the GOT or, with clang, in unnamed data.
            Pointer::Slot(address)
                if referent::is_slot(self.same.new, address) || self.same.new.at(address).is_none() =>
            {
                Ok((self.slot(address)?, 0))
            }
            Pointer::Slot(address) | Pointer::Direct(address) => {
                self.place(referent::by_address(self.same.new, address), Form::Absolute)
            }
        }
    }

    fn code(&mut self, address: u64) -> Result<TargetOffset, String> {
        let id = self.same.new.at(address).ok_or_else(|| "no function is there".to_owned())?;
        let distance = (address - self.same.new.entity(id).address) as i64;
        let symbol =
            self.carried.get(&id).ok_or_else(|| "that function is not included in the delta".to_owned())?;
        Ok((Target::Symbol(*symbol), distance))
    }

    fn place_table(&mut self, name: &str, table: Section) -> Target {
        let (section, size) = (self.sections.len() as u32, table.size);
        self.sections.push(table);
        let name = format!("exceptions.{name}");
        self.symbols.push(Symbol { name, section, offset: 0, size, kind: SymbolKind::Object });
        Target::Symbol(self.symbols.len() as u32 - 1)
    }

    fn is_far(&self, target: Target) -> bool {
        self.is_anywhere(target)
    }

    fn word(&mut self, place: TargetOffset) -> Target {
        self.slot_for(place)
    }
}

/// Resolves the unwind references of a copied old function directly to the old build.
struct OldOutside<'e, 'p, 's, 'a, 'b, 'd> {
    emitter: &'e mut Emitter<'s, 'a, 'b, 'd>,
    piece: &'p Piece<'p>,
}

impl Outside for OldOutside<'_, '_, '_, '_, '_, '_> {
    fn resolve(&mut self, pointer: Pointer) -> Result<TargetOffset, String> {
        let address = pointer.address();
        Ok((self.emitter.image(&format!("{address:#x}"), address), 0))
    }

    fn code(&mut self, address: u64) -> Result<TargetOffset, String> {
        let range = self.piece.range;
        let inside = (range.start..range.end).contains(&address);
        let distance = (address.wrapping_sub(range.start)) as i64;
        inside
            .then_some((Target::Symbol(self.piece.code), distance))
            .ok_or_else(|| "it is not in the copy".to_owned())
    }

    fn place_table(&mut self, name: &str, table: Section) -> Target {
        self.emitter.place_table(name, table)
    }

    fn is_far(&self, _: Target) -> bool {
        false
    }

    fn word(&mut self, place: TargetOffset) -> Target {
        self.emitter.slot_for(place)
    }
}
