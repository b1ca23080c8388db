//! Code under construction: bytes, and the relocations that the patcher applies to them.

use iced_x86::{Encoder, IcedError, Instruction, Register};

use suture_delta::model::{Relocation, RelocationKind, Target};

/// Code under construction.
#[derive(Debug, Clone, Default)]
pub(crate) struct Assembly {
    pub(crate) bytes: Vec<u8>,
    pub(crate) relocations: Vec<Relocation>,
}

/// The relocated value of a 32-bit instruction field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Value {
    pub(crate) kind: RelocationKind,
    pub(crate) target: Target,
    /// Offset from `target`.
    pub(crate) distance: i64,
}

/// The fields of an instruction that need relocation.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Values {
    pub(crate) displacement: Option<Value>,
    pub(crate) immediate: Option<Value>,
}

impl Assembly {
    pub(crate) fn relocate(&mut self, offset: usize, target: Target, addend: i64) {
        let kind = RelocationKind::Pc32;
        self.relocations.push(Relocation { offset: offset as u64, kind, target, addend });
    }

    /// Appends a `rel32` field that points to `target` plus `distance`.
    pub(crate) fn pc32(&mut self, target: Target, distance: i64) {
        self.relocate(self.bytes.len(), target, distance - 4);
        self.bytes.extend_from_slice(&[0; 4]);
    }

    /// Appends an instruction with these values in its fields.
    pub(crate) fn instruction(
        &mut self,
        instruction: &Instruction,
        Values { displacement, immediate }: Values,
    ) -> Result<(), IcedError> {
        /// A dummy address, needed to encode RIP-relative operands.
        const PLACE: u64 = 0x1000;
        let mut instruction = *instruction;
        if instruction.memory_base() == Register::RIP {
            instruction.set_memory_displacement64(PLACE);
        }
        let mut encoder = Encoder::new(64);
        let len = encoder.encode(&instruction, PLACE)?;
        let constants = encoder.get_constant_offsets();
        let start = self.bytes.len();
        self.bytes.extend(encoder.take_buffer());
        for (value, offset) in
            [(displacement, constants.displacement_offset()), (immediate, constants.immediate_offset())]
        {
            let Some(Value { kind, target, distance }) = value else { continue };
            let at = start + offset;
            self.bytes[at..at + 4].fill(0);
            let behind = if kind == RelocationKind::Pc32 { (len - offset) as i64 } else { 0 };
            self.relocations.push(Relocation { offset: at as u64, kind, target, addend: distance - behind });
        }
        Ok(())
    }
}
