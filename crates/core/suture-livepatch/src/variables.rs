//! Checks whether the address of a patch's new variable can escape and outlive a revert.
//!
//! Reapplying a patch resets its variables. That would corrupt a list or registry that still links
//! to one of them, so such a patch needs a fresh image. Plain loads and stores do not let an
//! address escape.

use suture_delta::model::{Delta, Relocation, RelocationKind, Section, SectionKind, Target};

/// The opcode of `lea`, and the `ModRM` bits of RIP-relative addressing (Intel SDM, volume 2, 2.1).
const LEA: u8 = 0x8d;
const RELATIVE_MASK: u8 = 0xc7;
const RELATIVE: u8 = 0x05;

/// Whether `delta` uses the address of one of its new variables other than for a load or store.
pub fn may_be_known(delta: &Delta) -> bool {
    let is_variable = |target: Target| {
        let Target::Symbol(symbol) = target else { return false };
        let section = delta.symbols.get(symbol as usize).map(|symbol| symbol.section as usize);
        let kind = section.and_then(|section| delta.sections.get(section)).map(|section| section.kind);
        matches!(kind, Some(SectionKind::Data | SectionKind::Bss))
    };
    delta.sections.iter().any(|section| {
        let mut relocations = section.relocations.iter();
        relocations.any(|relocation| is_variable(relocation.target) && !is_operand(section, relocation))
    })
}

/// Whether a relocation is the place in memory that an instruction reads or writes.
fn is_operand(section: &Section, relocation: &Relocation) -> bool {
    if section.kind != SectionKind::Text || relocation.kind != RelocationKind::Pc32 {
        return false;
    }
    let before =
        relocation.offset.checked_sub(2).and_then(|at| section.data.get(at as usize..)?.first_chunk());
    before.is_some_and(|[opcode, operand]| *opcode != LEA && operand & RELATIVE_MASK == RELATIVE)
}
