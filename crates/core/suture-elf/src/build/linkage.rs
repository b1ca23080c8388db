//! Decodes the GOT slots and PLT stubs of a build.

use std::collections::BTreeMap;

use iced_x86::{Code, Decoder, DecoderOptions, Mnemonic, OpKind, Register};

use super::Build;
use crate::imports::Slot;
use crate::relocations::kind;
use crate::symbols::SymbolKind;

/// The words that the dynamic loader fills, by address.
pub(super) fn slots<'d>(build: &Build<'d>) -> BTreeMap<u64, Slot<'d>> {
    let mut slots = BTreeMap::new();
    for relocation in build.dynamic_relocations() {
        let symbol =
            build.dynamic_symbols().get(relocation.symbol as usize).filter(|_| relocation.symbol != 0);
        let import = symbol.filter(|s| s.section.is_none()).and_then(|_| build.import(relocation.symbol));
        let own = symbol.filter(|s| s.section.is_some());
        let is_chosen = own.is_some_and(|own| own.kind == SymbolKind::IndirectFunction);
        let own = own.map(|own| own.address);
        let variable = |addend: i64| match (import, own) {
            (Some(import), _) => Err(import),
            (None, own) => Ok(own.unwrap_or(0).wrapping_add_signed(addend)),
        };
        let slot = match relocation.kind {
            kind::GLOB_DAT | kind::JUMP_SLOT | kind::ABS64 => match (import, own) {
                (Some(import), _) => Slot::Import(import, relocation.addend),
                // The build's own definition may be interposed. The slot holds the loader's choice.
                (None, Some(resolver)) if is_chosen && relocation.addend == 0 => Slot::Resolver(resolver),
                (None, Some(address)) => Slot::Address(address.wrapping_add_signed(relocation.addend)),
                (None, None) => continue,
            },
            kind::RELATIVE => Slot::Address(relocation.addend as u64),
            kind::IRELATIVE => Slot::Resolver(relocation.addend as u64),
            kind::TPOFF64 => Slot::TlsOffset(variable(relocation.addend)),
            kind::TLSDESC => Slot::TlsDescriptor(variable(relocation.addend)),
            kind::DTPMOD64 => {
                // Without a relocation of its own the second word is what the linker has left
                // there.
                let second = relocation.address.wrapping_add(8);
                let left = build.read_u64(second).filter(|_| own.is_none());
                slots.entry(second).or_insert(Slot::Other(kind::DTPOFF64));
                Slot::TlsPair(variable(left.unwrap_or(0) as i64))
            }
            other => Slot::Other(other),
        };
        slots.insert(relocation.address, slot);
    }
    slots
}

/// Address of each stub of the procedure linkage tables, with the slot through which it jumps.
///
/// The code is decoded, because the layout depends on the linker and its options. A stub is one
/// indirect jump through a slot, after at most an `endbr64` and an index for the loader (mold).
/// With lld's `-z retpolineplt` it loads the slot for a retpoline.
pub(super) fn stubs(build: &Build<'_>) -> BTreeMap<u64, u64> {
    let mut stubs = BTreeMap::new();
    for section in build.sections().iter().filter(|section| section.is_linkage_table()) {
        let mut decoder = Decoder::with_ip(64, section.data, section.address, DecoderOptions::NONE);
        let mut start = None;
        while decoder.can_decode() {
            let instruction = decoder.decode();
            let is_load = instruction.mnemonic() == Mnemonic::Mov;
            match instruction.code() {
                Code::Endbr64 => start = Some(instruction.ip()),
                _ if is_load && instruction.op0_register() == Register::R11D => {}
                _ if is_load
                    && instruction.op0_register() == Register::R11
                    && instruction.is_ip_rel_memory_operand() =>
                {
                    let entry = start.take().unwrap_or(instruction.ip());
                    stubs.insert(entry, instruction.ip_rel_memory_address());
                }
                _ if instruction.mnemonic() == Mnemonic::Jmp
                    && instruction.op0_kind() == OpKind::Memory
                    && instruction.is_ip_rel_memory_operand() =>
                {
                    let entry = start.take().unwrap_or(instruction.ip());
                    stubs.insert(entry, instruction.ip_rel_memory_address());
                }
                _ => start = None,
            }
        }
    }
    stubs
}
