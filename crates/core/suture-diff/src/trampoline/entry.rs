//! Chooses the patch site so that a probe on the function survives the patch.
//!
//! A probe (a uprobe of perf, bpftrace or a monitoring agent) is a breakpoint on a function's first
//! byte. The kernel executes the first instruction as it is in the *file*, and resumes after it.
//! That could be in the middle of a five-byte jump at the entry.
//!
//! So the first instruction stays, and the jump follows it:
//!
//! - If the new code starts with the same instruction, it is entered after that instruction.
//! - Otherwise a short adapter undoes the instruction, if its effect is reversible or harmless.
//! - Otherwise the jump replaces the first instruction, and the report notes this.
//!
//! An `endbr64` (`-fcf-protection=branch`) always stays before the jump.

use iced_x86::{
    Code, Decoder, DecoderOptions, FlowControl, Instruction, InstructionInfoFactory, OpAccess, Register,
};

use crate::arch::x86_64::operands::{is_near_branch, reads, writes};
use crate::base_patches::Top;
use crate::emit::Emitter;
use crate::equivalence::Same;
use crate::fields;
use crate::frames::OutOfLine;
use crate::side::{EntityId, Side};
use suture_delta::model::{Entered, Range, SectionKind, SymbolKind, Target};
use suture_delta::refusal::{Refusal, RefusalCode};

use super::{JUMP, refusal, room_for_jump};
use crate::arch::x86_64::assembly::Assembly;

/// `endbr64`
pub(super) const ENDBR64: [u8; 4] = [0xf3, 0x0f, 0x1e, 0xfa];
/// `lea disp32(%rsp),%rsp`, without the displacement. It preserves the flags.
const RAISE_STACK: [u8; 4] = [0x48, 0x8d, 0xa4, 0x24];
/// Maximum size of a jump table that is searched for the patch site, in bytes.
const TABLE_LEN_MAX: u64 = 1 << 16;

/// The position of the jump, and how new code is entered from it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum JumpPosition {
    /// At the entry, or after its `endbr64`: new code is entered at its beginning.
    First,
    /// After a first instruction of this length, with which the new code begins as well.
    Shared(u64),
    /// After a first instruction of this length, whose only relevant effect is to lower the stack
    /// pointer by this many bytes.
    Undone(u64, u32),
}

impl JumpPosition {
    /// Chooses the position of the jump in `old`. A base patch's position must be kept.
    pub(super) fn choose(same: &Same<'_, '_, '_>, old: EntityId, top: Option<&Top>) -> Result<Self, Refusal> {
        let best = Self::behind_first(same, old).unwrap_or(Self::First);
        let Some(top) = top else {
            let is_possible = best == Self::First || room_for_jump(same.old, old, best.behind()).is_ok();
            return Ok(if is_possible { best } else { Self::First });
        };
        match top.behind {
            0 => Ok(Self::First),
            behind if best.behind() == behind => Ok(best),
            _ => Err(refusal(
                same.old,
                old,
                RefusalCode::StackMismatch,
                "the base patch redirects it after its first instruction, and the new code begins with another".to_owned(),
                "revert that patch, and make one delta that has both fixes",
            )),
        }
    }

    /// The offset of the jump from the old function's entry, not counting an `endbr64`.
    pub(super) fn behind(&self) -> u64 {
        match self {
            Self::First => 0,
            Self::Shared(len) | Self::Undone(len, _) => *len,
        }
    }

    /// The jump's target while the patch is on. `None` means the start of `code`.
    pub(super) fn entered(
        &self,
        emitter: &mut Emitter<'_, '_, '_, '_>,
        old: EntityId,
        code: u32,
    ) -> Option<Entered> {
        let (symbol, offset) = match self {
            Self::First => return None,
            Self::Shared(len) => (code, *len),
            Self::Undone(_, 0) => (code, 0),
            Self::Undone(_, lowered) => (raise_stack(emitter, old, code, *lowered)?, 0),
        };
        Some(Entered { symbol, offset })
    }

    /// `None` if the first instruction can't stay where it is.
    fn behind_first(same: &Same<'_, '_, '_>, old: EntityId) -> Option<Self> {
        let side = same.old;
        let (entry, bytes) = (side.entity(old).address, side.bytes(old)?);
        if bytes.starts_with(&ENDBR64) {
            return None;
        }
        let first = Decoder::with_ip(64, bytes, entry, DecoderOptions::NONE).into_iter().next()?;
        let behind = first.next_ip();
        let is_plain = !first.is_invalid()
            && first.flow_control() == FlowControl::Next
            && !first.is_ip_rel_memory_operand()
            && side.build.relocations_in(entry, behind).is_empty();
        if !is_plain || comes_back(side, old, behind) {
            return None;
        }
        let new = same.pairs.new_of(old)?;
        let (start, len) = (same.new.entity(new).address, first.len());
        let begins_alike = same.new.bytes(new)?.starts_with(&bytes[..len])
            && same.new.build.relocations_in(start, start + len as u64).is_empty();
        if begins_alike {
            return Some(Self::Shared(len as u64));
        }
        undo(&first, same.new, new).map(|lowered| Self::Undone(len as u64, lowered))
    }
}

/// Code that raises the stack pointer and goes on to `code`, with unwind rules of its own.
fn raise_stack(emitter: &mut Emitter<'_, '_, '_, '_>, old: EntityId, code: u32, by: u32) -> Option<u32> {
    let name = emitter.same.old.entity(old).name;
    let new = emitter.same.pairs.new_of(old)?;
    let mut enter = Assembly { bytes: [RAISE_STACK, by.to_le_bytes()].concat(), relocations: Vec::new() };
    let raised = enter.bytes.len() as u32;
    enter.bytes.push(JUMP);
    enter.pc32(Target::Symbol(code), 0);
    let len = enter.bytes.len() as u64;
    let (section, own) = (format!(".text.suture.enter.{name}"), format!("suture_enter.{name}"));
    let symbol = emitter.reserve(&section, &own, SectionKind::Text, SymbolKind::Function, len, 16);
    emitter.fill(symbol, enter.bytes, enter.relocations);
    let from = emitter.same.new.entity(new).address;
    let depths = vec![(0, u64::from(by)), (raised, 0)];
    emitter.entered.push((
        new,
        symbol,
        OutOfLine { from, range: Range { start: 0, end: len }, depths, is_called: false },
    ));
    Some(symbol)
}

/// How far `first` lowers the stack pointer, or `None` if it has another effect on the new code
/// `id`. Flags and memory below the stack pointer are dead at function entry (System V ABI, 3.2).
fn undo(first: &Instruction, new: &Side<'_, '_>, id: EntityId) -> Option<u32> {
    const WORD: u32 = 8;
    if first.code() == Code::Push_r64 {
        return Some(WORD);
    }
    if matches!(first.code(), Code::Sub_rm64_imm8 | Code::Sub_rm64_imm32)
        && first.op0_register() == Register::RSP
    {
        return u32::try_from(first.immediate(1)).ok();
    }
    let mut factory = InstructionInfoFactory::new();
    let info = factory.info(first);
    let is_harmless = info.used_memory().is_empty()
        && info.used_registers().iter().filter(|used| writes(used.access())).all(|used| {
            let register = used.register().full_register();
            register.is_gpr64() && !KEPT.contains(&register) && is_unused(new, id, register)
        });
    is_harmless.then_some(0)
}

/// Callee-saved registers and the stack pointer.
const KEPT: [Register; 7] =
    [Register::RBX, Register::RSP, Register::RBP, Register::R12, Register::R13, Register::R14, Register::R15];
/// Argument registers.
const ARGUMENTS: [Register; 6] =
    [Register::RDI, Register::RSI, Register::RDX, Register::RCX, Register::R8, Register::R9];

/// Whether `register` is dead at the function's entry. Control flow that can't be followed counts
/// as a use.
fn is_unused(side: &Side<'_, '_>, function: EntityId, register: Register) -> bool {
    const DWORD: usize = 4;
    let Some(bytes) = side.bytes(function) else { return false };
    let decoder = Decoder::with_ip(64, bytes, side.entity(function).address, DecoderOptions::NONE);
    let code: Vec<Instruction> = decoder.into_iter().collect();
    let index_of = |address: u64| code.binary_search_by_key(&address, Instruction::ip).ok();
    let may_pass_on = ARGUMENTS.contains(&register);
    let mut factory = InstructionInfoFactory::new();
    let mut reached = vec![false; code.len()];
    let mut open = vec![Some(0)];
    while let Some(next) = open.pop() {
        // Out of this piece of code: into another function, or a part of this one.
        let Some(index) = next.filter(|index| *index < code.len()) else { return false };
        if std::mem::replace(&mut reached[index], true) {
            continue;
        }
        let instruction = &code[index];
        let mut is_written = false;
        for used in factory.info(instruction).used_registers() {
            if used.register().full_register() != register {
                continue;
            }
            if reads(used.access()) {
                return false;
            }
            is_written |= used.access() == OpAccess::Write && used.register().size() >= DWORD;
        }
        if is_written {
            continue;
        }
        match instruction.flow_control() {
            FlowControl::Next => open.push(Some(index + 1)),
            FlowControl::ConditionalBranch => {
                open.extend([Some(index + 1), index_of(instruction.near_branch_target())]);
            }
            FlowControl::UnconditionalBranch => open.push(index_of(instruction.near_branch_target())),
            FlowControl::Call | FlowControl::IndirectCall if may_pass_on => return false,
            FlowControl::Call | FlowControl::IndirectCall | FlowControl::Return => {}
            _ => return false,
        }
    }
    true
}

/// Whether a branch or jump table of the function targets `place`, or another function starts
/// there. A patch site there would wrongly redirect them.
fn comes_back(side: &Side<'_, '_>, function: EntityId, place: u64) -> bool {
    let begins_there = |id: EntityId| side.entity(id).address == place;
    side.at(place).is_some_and(begins_there)
        || side.with_fragments(function).any(|part| {
            let bytes = side.bytes(part).unwrap_or_default();
            let code = Decoder::with_ip(64, bytes, side.entity(part).address, DecoderOptions::NONE);
            let branches = |instruction: Instruction| {
                is_near_branch(&instruction) && instruction.near_branch_target() == place
            };
            let code: Vec<Instruction> = code.into_iter().collect();
            let jumps_by_table = code.iter().any(|one| one.flow_control() == FlowControl::IndirectBranch);
            code.into_iter().any(branches)
                || jumps_by_table
                    && side.code_fields(part).iter().any(|field| may_lead_to(side, field.address, place))
        })
}

/// Whether the constant at `address`, or the next one, is a table with `place` in it: the address
/// of a table may be that of an entry before its first.
fn may_lead_to(side: &Side<'_, '_>, address: u64, place: u64) -> bool {
    let is_constant = side.build.section_at(address).is_some_and(|section| !section.is_code());
    if !is_constant || side.is_writable(address) {
        return false;
    }
    let area = side.area(address);
    [area.clone(), side.area(area.end)].into_iter().any(|area| {
        let len = (area.end - area.start).min(TABLE_LEN_MAX);
        fields::of_data(side.build, area.start, len, true).iter().any(|entry| entry.address == place)
    })
}
