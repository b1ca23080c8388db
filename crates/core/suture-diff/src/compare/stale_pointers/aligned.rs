//! Finds new code that needs a live variable to be more strictly aligned than it is.
//!
//! A compiler may raise a variable's alignment to 16, 32 or 64, and only the instructions show it.
//! Aligned vector instructions fault on other addresses (Intel SDM, volume 1, 4.1.1).

use std::collections::BTreeSet;

use iced_x86::{Decoder, DecoderOptions, EncodingKind, Instruction, Mnemonic, OpKind, Register};

use super::refusal;
use crate::equivalence::{Changed, Same};
use crate::referent::{self, Meaning};
use crate::side::EntityId;
use suture_delta::refusal::{Refusal, RefusalCode};

pub(super) fn compare(same: &Same<'_, '_, '_>, changed: &[Changed]) -> Vec<Refusal> {
    let pieces = changed.iter().flat_map(|(_, new, _)| same.new.with_fragments(*new));
    let found: BTreeSet<(EntityId, u64)> = pieces.flat_map(|piece| misaligned(same, piece)).collect();
    let refused = found.into_iter().map(|(variable, alignment)| {
        let message = format!("new code needs it at a multiple of {alignment}, and in the process it is not");
        let help = "compile that code without vector instructions (-fno-tree-vectorize), or restart with the new build";
        refusal(RefusalCode::UnresolvedReference, same.new, variable, &message, help)
    });
    refused.collect()
}

/// The live variables on which this code may fault, each with the required alignment.
fn misaligned(same: &Same<'_, '_, '_>, piece: EntityId) -> Vec<(EntityId, u64)> {
    let start = same.new.entity(piece).address;
    let bytes = same.new.bytes(piece).unwrap_or_default();
    let code: Vec<Instruction> = Decoder::with_ip(64, bytes, start, DecoderOptions::NONE)
        .into_iter()
        .filter(|one| needs(one).is_some())
        .collect();
    if code.is_empty() {
        return Vec::new();
    }
    // Through a register it may be any variable whose address the code takes.
    let is_open = |one: &&Instruction| {
        !one.is_ip_rel_memory_operand() && ![Register::RSP, Register::RBP].contains(&one.memory_base())
    };
    let anywhere = code.iter().filter(is_open).filter_map(needs).max();
    let mut found = Vec::new();
    for field in same.new.code_fields(piece) {
        let Some(Meaning::Entity(id, distance)) = referent::referent_through_got(same.new, &field) else {
            continue;
        };
        let Some(old) = same.pairs.old_of(id).filter(|_| same.new.entity(id).writable) else { continue };
        let end = start + u64::from(field.end);
        let here = code.iter().find(|one| one.next_ip() == end).and_then(needs);
        let places = [same.old.entity(old).address, same.new.entity(id).address];
        let [before, after] = places.map(|address| address.wrapping_add_signed(distance));
        let size = same.new.entity(id).size;
        let demand = here.or(anywhere.filter(|need| !field.accesses && size >= *need));
        found.extend(
            demand
                .filter(|need| !before.is_multiple_of(*need) && after.is_multiple_of(*need))
                .map(|need| (id, need)),
        );
    }
    found
}

/// The alignment that the instruction requires of its memory operand, if any.
fn needs(one: &Instruction) -> Option<u64> {
    use Mnemonic::{
        Cmpxchg16b, Lddqu, Movapd, Movaps, Movdqa, Movdqu, Movntdq, Movntdqa, Movntpd, Movntps, Movupd,
        Movups, Vmovapd, Vmovaps, Vmovdqa, Vmovdqa32, Vmovdqa64, Vmovntdq, Vmovntdqa, Vmovntpd, Vmovntps,
    };
    const VECTOR_MIN: u64 = 16;
    let has_memory = (0..one.op_count()).any(|n| one.op_kind(n) == OpKind::Memory);
    let size = one.memory_size().size() as u64;
    let is_aligned = match one.mnemonic() {
        Movups | Movupd | Movdqu | Lddqu => false,
        Movaps | Movapd | Movdqa | Movntps | Movntpd | Movntdq | Movntdqa | Vmovaps | Vmovapd | Vmovdqa
        | Vmovdqa32 | Vmovdqa64 | Vmovntps | Vmovntpd | Vmovntdq | Vmovntdqa | Cmpxchg16b => true,
        _ => one.encoding() == EncodingKind::Legacy && one.op0_register().is_xmm(),
    };
    (has_memory && is_aligned && size >= VECTOR_MIN && size.is_power_of_two()).then_some(size)
}
