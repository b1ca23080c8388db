//! Handles 32-bit references to library objects that may be out of range.
//!
//! The new build has a copy relocation for such an object, but the process does not. See
//! [`crate::arch::x86_64::range_thunk`].

use iced_x86::{ConstantOffsets, Decoder, DecoderOptions, Instruction};

use super::Emitter;
use crate::arch::x86_64::assembly::Value;
use crate::arch::x86_64::range_thunk::{self, Fields};
use crate::fields::Field;
use crate::frames::OutOfLine;
use suture_delta::model::{Relocation, RelocationKind, Resolution, SectionKind, Target};

impl Emitter<'_, '_, '_, '_> {
    /// Whether something may be further away than 32 bits reach.
    pub(super) fn is_anywhere(&self, target: Target) -> bool {
        self.elsewhere(target).is_some()
    }

    /// The name of `target` if it is an import.
    fn elsewhere(&self, target: Target) -> Option<&str> {
        let Target::Reference(index) = target else { return None };
        let reference = self.references.get(index as usize)?;
        matches!(reference.resolution, Resolution::Import { .. }).then_some(reference.name.as_str())
    }

    /// Rewrites out-of-range references in a symbol's code, appending thunks as needed. Refuses
    /// those that can't be rewritten.
    pub(super) fn reach(
        &mut self,
        symbol: u32,
        (name, address): (&str, u64),
        fields: &[Field],
        (data, relocations): (&mut Vec<u8>, &mut Vec<Relocation>),
    ) {
        let is_short = |kind: RelocationKind| kind.width() < 8;
        let is_far = |r: &Relocation| is_short(r.kind) && self.is_anywhere(r.target);
        let far: Vec<Relocation> = relocations.iter().filter(|r| is_far(r)).copied().collect();
        let Some(last) = far.last() else { return };
        let section = self.symbols[symbol as usize].section as usize;
        let is_code = self.sections[section].kind == SectionKind::Text;
        let code = if is_code { data.clone() } else { Vec::new() };
        let mut decoder = Decoder::with_ip(64, &code, 0, DecoderOptions::NONE);
        let mut done = Vec::new();
        while decoder.can_decode() && decoder.ip() <= last.offset {
            let instruction = decoder.decode();
            let range = instruction.ip()..instruction.next_ip();
            if !far.iter().any(|r| range.contains(&r.offset)) {
                continue;
            }
            let (own, others) = relocations.iter().partition(|r| range.contains(&r.offset));
            *relocations = others;
            let constants = decoder.get_constant_offsets(&instruction);
            let known = self.known(&instruction, constants, &own);
            if let Some(thunk) = range_thunk::thunk(&instruction, known) {
                done.extend(own.iter().map(|r| r.offset));
                let aside = thunk.put(&instruction, data, relocations);
                let aside = aside.map(|aside| OutOfLine { from: address + aside.from, ..aside });
                self.thunks.entry(symbol).or_default().extend(aside);
            }
        }
        for relocation in far.iter().filter(|r| !done.contains(&r.offset)) {
            let what = self.elsewhere(relocation.target).unwrap_or_default();
            let why =
                format!("{what} is another module's object, which may be out of range of the relocation");
            if let Some(field) = fields.iter().find(|field| u64::from(field.offset) == relocation.offset) {
                self.refuse(name, field, &why);
            }
        }
    }

    /// Classifies the fields of an instruction as near or far, from its relocations.
    fn known(&mut self, instruction: &Instruction, constants: ConstantOffsets, own: &[Relocation]) -> Fields {
        let mut at = |offset: usize| {
            let relocation = own.iter().find(|r| r.offset == instruction.ip() + offset as u64)?;
            let Relocation { kind, target, addend, .. } = *relocation;
            let behind = if kind == RelocationKind::Pc32 { instruction.len() - offset } else { 0 };
            let distance = addend + behind as i64;
            Some(if self.is_anywhere(target) {
                range_thunk::Field::Far(self.slot_for((target, distance)))
            } else {
                range_thunk::Field::Near(Value { kind, target, distance })
            })
        };
        Fields {
            displacement: constants.has_displacement().then(|| at(constants.displacement_offset())).flatten(),
            immediate: constants.has_immediate().then(|| at(constants.immediate_offset())).flatten(),
        }
    }
}
