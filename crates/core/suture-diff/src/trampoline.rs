//! The patch site in an old function, and the trampoline (`stub` in the format) that tests the switch.
//!
//! ```text
//!  stub:   cmpb $0, switch(%rip)
//!          jne  new code
//!          the instructions of the old function that the jump covers, moved here
//!          jmp  past them
//! ```
//!
//! A displaced call would return into the trampoline, which has no unwind rules. The trampoline
//! therefore pushes the original return address and jumps, so the callee returns to the old
//! function.
//!
//! If a base patch already replaces the function, the trampoline falls back to that patch's code.
//!
//! The old function may branch back into the displaced instructions, or make a call before the last
//! of them. The trampoline then falls back to a full copy of the old function.

mod entry;

use iced_x86::{Code, Decoder, DecoderOptions, FlowControl, Instruction, Mnemonic};

use crate::arch::x86_64::assembly::Assembly;
use crate::arch::x86_64::operands::is_near_branch;
use crate::emit::Emitter;
use crate::fields;
use crate::names;
use crate::side::{EntityId, Side};
use suture_delta::model::{
    JUMP_LEN, Range, Relocation, RelocationKind, Resolution, SectionKind, Site, SymbolKind, Target,
};
use suture_delta::refusal::{Refusal, RefusalCode};

use entry::{ENDBR64, JumpPosition};

const PAGE: u64 = 4096;
/// The opcode of `jmp rel32`.
const JUMP: u8 = 0xe9;
/// `push slot(%rip)`, without the displacement.
const PUSH_SLOT: [u8; 2] = [0xff, 0x35];
/// `jmp *slot(%rip)`, without the displacement.
const JUMP_THROUGH: [u8; 2] = [0xff, 0x25];
/// Maximum padding after a function that is examined, in bytes.
const PADDING_MAX: u64 = 64;

/// The instructions at an old function's entry that the jump covers.
struct Displaced {
    /// Where the jump is written.
    jump_address: u64,
    /// One past the last covered instruction.
    end: u64,
    instructions: Vec<Instruction>,
}

/// Redirects the function `old` to the symbol `code`, and adds its trampoline to `emitter`.
pub(crate) fn site(emitter: &mut Emitter<'_, '_, '_, '_>, old: EntityId, code: u32) -> Result<Site, Refusal> {
    let side = emitter.same.old;
    let entity = side.entity(old);
    let top = emitter.base.top(entity.address);
    let entry = JumpPosition::choose(emitter.same, old, top)?;
    let displaced = displaced(side, old, entry.behind())?;
    let entered = entry.entered(emitter, old, code);
    let to = entered.map_or((code, 0), |entered| (entered.symbol, entered.offset));
    let stub = trampoline(emitter, old, to, &displaced)?;
    let expected = side.build.read(displaced.jump_address, JUMP_LEN as u64).unwrap_or_default();
    let mut ranges: Vec<Range> = side
        .with_fragments(old)
        .map(|id| side.entity(id))
        .map(|part| Range { start: part.address, end: part.address + part.size })
        .collect();
    if let Some(first) = ranges.first_mut() {
        first.end = first.end.max(displaced.jump_address + JUMP_LEN as u64);
    }
    Ok(Site {
        name: names::demangle(entity.name),
        symbol: entity.name.to_owned(),
        address: entity.address,
        jump_address: displaced.jump_address,
        expected: hex::encode(expected),
        ranges,
        below: top.map_or_else(Vec::new, |top| top.ranges.clone()),
        code,
        entered,
        stub,
    })
}

fn refusal(side: &Side<'_, '_>, old: EntityId, code: RefusalCode, message: String, help: &str) -> Refusal {
    let symbol = names::demangle(side.entity(old).name);
    Refusal { code, symbol, file: String::new(), line: 0, message, help: help.to_owned() }
}

fn displaced(side: &Side<'_, '_>, old: EntityId, behind: u64) -> Result<Displaced, Refusal> {
    let entity = side.entity(old);
    // All code must be decodable, to find branches into the patch site.
    if let Some(message) = side.with_fragments(old).find_map(|part| side.unreadable(part)) {
        return Err(refusal(side, old, RefusalCode::UnreadableCode, message, "restart with the new build"));
    }
    let bytes = side.bytes(old).unwrap_or_default();
    let jump_address = room_for_jump(side, old, behind)?;
    let from = (jump_address - entity.address) as usize;
    let mut decoder =
        Decoder::with_ip(64, bytes.get(from..).unwrap_or_default(), jump_address, DecoderOptions::NONE);
    let mut instructions = Vec::new();
    let mut end = jump_address;
    while end < jump_address + JUMP_LEN as u64 && decoder.can_decode() {
        let instruction = decoder.decode();
        end = instruction.next_ip();
        instructions.push(instruction);
    }
    Ok(Displaced { jump_address, end, instructions })
}

/// The address of the patch site, `behind` bytes after the function's entry or `endbr64`. Fails if
/// the jump doesn't fit or crosses a page boundary.
pub(crate) fn room_for_jump(side: &Side<'_, '_>, old: EntityId, behind: u64) -> Result<u64, Refusal> {
    let entity = side.entity(old);
    let is_marked = side.bytes(old).is_some_and(|bytes| bytes.starts_with(&ENDBR64));
    let mark = if is_marked { ENDBR64.len() as u64 } else { 0 };
    let jump_address = entity.address + mark + behind;
    let room = entity.size + padding(side, entity.address + entity.size);
    if room < jump_address - entity.address + JUMP_LEN as u64 {
        let message =
            format!("it has {room} bytes, and the jump needs {JUMP_LEN}, with no usable padding after it");
        let help = "build with -falign-functions=16, or let the fix change its callers";
        return Err(refusal(side, old, RefusalCode::FunctionTooShort, message, help));
    }
    if jump_address / PAGE != (jump_address + JUMP_LEN as u64 - 1) / PAGE {
        let message =
            format!("the jump at {jump_address:#x} would lie on two pages and can't be written in one step");
        let help = "build with -falign-functions=16";
        return Err(refusal(side, old, RefusalCode::EntryStraddlesPage, message, help));
    }
    Ok(jump_address)
}

/// How many bytes after a function nothing uses: no-operations, breakpoints or zeros up to the next
/// symbol.
fn padding(side: &Side<'_, '_>, end: u64) -> u64 {
    let Some(section) = side.build.section_at(end.wrapping_sub(1)) else { return 0 };
    let next = side.entities.get(side.entities.partition_point(|entity| entity.address < end));
    let limit = next.map_or(u64::MAX, |entity| entity.address).min(section.address + section.size);
    let len = limit.saturating_sub(end).min(PADDING_MAX);
    let Some(bytes) = side.build.read(end, len) else { return 0 };
    let mut decoder = Decoder::with_ip(64, bytes, end, DecoderOptions::NONE);
    let mut padding = 0;
    while decoder.can_decode() {
        let instruction = decoder.decode();
        let rest = bytes.get(padding as usize..).unwrap_or_default();
        let is_zero = rest.starts_with(&[0, 0]) || rest == [0];
        if is_zero {
            return padding + rest.iter().take_while(|byte| **byte == 0).count() as u64;
        }
        if !matches!(instruction.mnemonic(), Mnemonic::Nop | Mnemonic::Int3) || instruction.next_ip() > limit
        {
            break;
        }
        padding = instruction.next_ip() - end;
    }
    padding
}

fn trampoline(
    emitter: &mut Emitter<'_, '_, '_, '_>,
    old: EntityId,
    (new, offset): (u32, u64),
    displaced: &Displaced,
) -> Result<u32, Refusal> {
    let name = emitter.same.old.entity(old).name.to_owned();
    let switch = emitter.reference("suture_switch", Resolution::Switch);
    let mut assembly = Assembly::default();
    assembly.bytes.extend_from_slice(&[0x80, 0x3d, 0, 0, 0, 0, 0]); // cmpb $0, switch(%rip)
    assembly.relocate(2, switch, -5);
    assembly.bytes.extend_from_slice(&[0x0f, 0x85]); // jne
    assembly.pc32(Target::Symbol(new), offset as i64);
    let entry = emitter.same.old.entity(old).address;
    if let Some(top) = emitter.base.top(entry) {
        let before = emitter.provided(&name, &top.entered);
        assembly.bytes.push(JUMP);
        assembly.pc32(before, top.offset as i64);
    } else if calls_early(displaced) || branches_back(emitter.same.old, old, displaced) {
        let copy = copy(emitter, old)?;
        assembly.bytes.push(JUMP);
        assembly.pc32(Target::Symbol(copy), (displaced.jump_address - entry) as i64);
    } else {
        moved(emitter, old, displaced, &mut assembly)?;
    }
    let section = format!(".text.suture.stub.{name}");
    let symbol_name = format!("suture_stub.{name}");
    let symbol = emitter.reserve(
        &section,
        &symbol_name,
        SectionKind::Text,
        SymbolKind::Function,
        assembly.bytes.len() as u64,
        16,
    );
    emitter.fill(symbol, assembly.bytes, assembly.relocations);
    Ok(symbol)
}

/// Appends the displaced instructions so that they do here what they did there.
fn moved(
    emitter: &mut Emitter<'_, '_, '_, '_>,
    old: EntityId,
    displaced: &Displaced,
    assembly: &mut Assembly,
) -> Result<(), Refusal> {
    let side = emitter.same.old;
    let base = side.entity(old).address;
    let mut decoder_bytes = side.bytes(old).unwrap_or_default();
    decoder_bytes = decoder_bytes.get((displaced.jump_address - base) as usize..).unwrap_or_default();
    let mut decoder = Decoder::with_ip(64, decoder_bytes, displaced.jump_address, DecoderOptions::NONE);
    for instruction in &displaced.instructions {
        let again = decoder.decode();
        let constants = decoder.get_constant_offsets(&again);
        let from = (instruction.ip() - displaced.jump_address) as usize;
        let bytes = decoder_bytes.get(from..from + instruction.len()).unwrap_or_default();
        if is_call(instruction) {
            let name = side.entity(old).name;
            let behind = emitter.image(&place_name(side, displaced.end), displaced.end);
            let slot = emitter.new_slot(&format!("return.{name}"), behind, 0);
            assembly.bytes.extend_from_slice(&PUSH_SLOT);
            assembly.pc32(slot, 0);
            let target = if is_near_branch(instruction) {
                assembly.bytes.push(JUMP);
                instruction.near_branch_target()
            } else {
                assembly.bytes.extend_from_slice(&JUMP_THROUGH);
                instruction.ip_rel_memory_address()
            };
            let image = emitter.image(&place_name(side, target), target);
            assembly.pc32(image, 0);
            return Ok(());
        }
        if is_near_branch(instruction) {
            let target = instruction.near_branch_target();
            let opcode = long_branch(instruction).ok_or_else(|| {
                let message = "it begins with a branch that has no long form".to_owned();
                refusal(side, old, RefusalCode::UnreadableCode, message, "restart with the new build")
            })?;
            assembly.bytes.extend_from_slice(&opcode);
            let image = emitter.image(&place_name(side, target), target);
            assembly.pc32(image, 0);
        } else if instruction.is_ip_rel_memory_operand() {
            let target = instruction.ip_rel_memory_address();
            let at = assembly.bytes.len() + constants.displacement_offset();
            let behind = (instruction.len() - constants.displacement_offset()) as i64;
            assembly.bytes.extend_from_slice(bytes);
            assembly.bytes[at..at + 4].fill(0);
            let image = emitter.image(&place_name(side, target), target);
            assembly.relocate(at, image, -behind);
        } else {
            assembly.bytes.extend_from_slice(bytes);
        }
    }
    let ends = displaced.instructions.last().is_some_and(|last| {
        matches!(last.mnemonic(), Mnemonic::Ret | Mnemonic::Jmp | Mnemonic::Ud2 | Mnemonic::Hlt)
    });
    if !ends {
        assembly.bytes.push(JUMP);
        let image = emitter.image(&place_name(side, displaced.end), displaced.end);
        assembly.pc32(image, 0);
    }
    Ok(())
}

fn place_name(side: &Side<'_, '_>, address: u64) -> String {
    match side.at(address).map(|id| side.entity(id)) {
        Some(entity) if entity.address == address => entity.name.to_owned(),
        Some(entity) => format!("{}+{:#x}", entity.name, address - entity.address),
        None => format!("{address:#x}"),
    }
}

/// Opcode of the form of a branch that takes a distance of 32 bits.
fn long_branch(instruction: &Instruction) -> Option<Vec<u8>> {
    let code = instruction.code();
    match code {
        Code::Jmp_rel8_64 | Code::Jmp_rel32_64 => Some(vec![0xe9]),
        _ if instruction.is_jcc_short_or_near() => {
            // The condition's number is the low half of either opcode.
            let condition = instruction.condition_code() as u8;
            Some(vec![0x0f, 0x80 + condition_number(condition)?])
        }
        _ => None,
    }
}

/// iced numbers conditions from 1 in the order of their opcodes.
fn condition_number(condition: u8) -> Option<u8> {
    condition.checked_sub(1).filter(|number| *number < 16)
}

/// Whether it calls a function directly, or through a word of the build
/// (`call *__fentry__@GOTPCREL(%rip)`).
fn is_call(instruction: &Instruction) -> bool {
    match instruction.flow_control() {
        FlowControl::Call => is_near_branch(instruction),
        FlowControl::IndirectCall => instruction.is_ip_rel_memory_operand(),
        _ => false,
    }
}

/// Whether a displaced call can't be emulated. Only a direct or RIP-relative call in last position
/// can be.
fn calls_early(displaced: &Displaced) -> bool {
    displaced.instructions.iter().any(|instruction| match instruction.flow_control() {
        FlowControl::IndirectCall | FlowControl::Call => {
            !is_call(instruction) || instruction.next_ip() != displaced.end
        }
        _ => false,
    })
}

/// Whether the function branches to an instruction that the jump covers, other than to its entry.
fn branches_back(side: &Side<'_, '_>, old: EntityId, displaced: &Displaced) -> bool {
    let covered = displaced.jump_address + 1..displaced.end;
    side.with_fragments(old).any(|id| {
        let entity = side.entity(id);
        let bytes = side.bytes(id).unwrap_or_default();
        let mut decoder = Decoder::with_ip(64, bytes, entity.address, DecoderOptions::NONE);
        let mut instruction = Instruction::default();
        while decoder.can_decode() {
            decoder.decode_out(&mut instruction);
            if is_near_branch(&instruction) && covered.contains(&instruction.near_branch_target()) {
                return true;
            }
        }
        false
    })
}

/// Copies the whole old function, for when its first instructions can't be moved alone.
fn copy(emitter: &mut Emitter<'_, '_, '_, '_>, old: EntityId) -> Result<u32, Refusal> {
    let side = emitter.same.old;
    let entity = side.entity(old);
    let fields = side.code_fields(old);
    let jumps_by_table = |field: &fields::Field| {
        let in_own_code = |target: u64| target.wrapping_sub(entity.address) < entity.size;
        let constant = side.build.section_at(field.address).is_some_and(|section| !section.is_code());
        constant
            && fields::of_data(side.build, field.address, 8, true)
                .iter()
                .any(|entry| in_own_code(entry.address))
    };
    if fields.iter().any(jumps_by_table) || side.with_fragments(old).count() > 1 {
        let message =
            "its first instructions can not be moved: it branches back to them, and has split-off parts or a jump table"
                .to_owned();
        let help = "restart with the new build";
        return Err(refusal(side, old, RefusalCode::FunctionTooShort, message, help));
    }
    let mut data = side.bytes(old).unwrap_or_default().to_vec();
    let mut relocations = Vec::new();
    for field in &fields {
        let (kind, behind) = match field.form {
            fields::Form::Relative | fields::Form::Branch if field.len == 4 => {
                (RelocationKind::Pc32, i64::from(field.end - field.offset))
            }
            // Absolute values and thread-pointer offsets stay valid in the copy.
            _ => continue,
        };
        data[field.offset as usize..field.offset as usize + 4].fill(0);
        let target = emitter.image(&place_name(side, field.address), field.address);
        relocations.push(Relocation { offset: u64::from(field.offset), kind, target, addend: -behind });
    }
    let name = entity.name.to_owned();
    let section = format!(".text.suture.old.{name}");
    let symbol = emitter.reserve(
        &section,
        &format!("suture_old.{name}"),
        SectionKind::Text,
        SymbolKind::Function,
        data.len() as u64,
        16,
    );
    emitter.fill(symbol, data, relocations);
    emitter.copies.push((old, symbol));
    Ok(symbol)
}
