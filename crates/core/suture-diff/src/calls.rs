//! Scans code and data for calls and for address-taken functions.

use iced_x86::{Decoder, DecoderOptions, Instruction, Mnemonic, OpKind};
use suture_elf::relocations::kind;
use suture_elf::{Build, Slot};

use crate::impact::CallGraph;

/// The unsorted results of a scan.
#[derive(Debug, Default)]
struct Scan {
    /// Caller and callee.
    calls: Vec<(u32, u32)>,
    /// Functions whose address is taken.
    taken: Vec<u32>,
}

/// The [`Scanner`](crate::impact::Scanner) for x86-64.
pub fn scan(build: &Build<'_>, graph: &CallGraph<'_>) -> (Vec<(u32, u32)>, Vec<u32>) {
    let mut scan = Scan::default();
    for (index, (start, end, function)) in graph.extents().iter().enumerate() {
        let Some(code) = build.read(*start, end - start) else { continue };
        let mut decoder = Decoder::with_ip(64, code, *start, DecoderOptions::NONE);
        let mut instruction = Instruction::default();
        let inside =
            start.saturating_add(1)..graph.extents().get(index + 1).map_or(*end, |(next, ..)| *next.min(end));
        while decoder.can_decode() {
            decoder.decode_out(&mut instruction);
            if !inside.contains(&instruction.near_branch_target()) {
                scan.instruction(build, graph, *function, &instruction);
            }
        }
    }
    scan.data(build, graph);
    (scan.calls, scan.taken)
}

impl Scan {
    fn instruction(&mut self, build: &Build<'_>, graph: &CallGraph<'_>, own: u32, instruction: &Instruction) {
        let here = instruction.ip();
        let is_branch = matches!(instruction.mnemonic(), Mnemonic::Call | Mnemonic::Jmp);
        if matches!(instruction.op0_kind(), OpKind::NearBranch64) {
            let target = instruction.near_branch_target();
            let target = behind_stub(build, target).unwrap_or(target);
            self.call(graph, (own, here), target);
        } else if instruction.is_ip_rel_memory_operand() {
            let address = instruction.ip_rel_memory_address();
            match slot_target(build, address) {
                Some(target) if is_branch => self.call(graph, (own, here), target),
                Some(target) => self.take(graph, target),
                None if instruction.mnemonic() == Mnemonic::Lea => self.take(graph, address),
                None => {}
            }
        } else if let Some(value) = immediate(instruction) {
            self.take(graph, value);
        }
    }

    /// `own` calls the function at `target`, from the address `here`.
    fn call(&mut self, graph: &CallGraph<'_>, (own, here): (u32, u64), target: u64) {
        // A jump into the middle of another function goes to a part of it.
        if let Some(called) = graph.at(target)
            && (called != own || graph.entry(target).is_some())
        {
            self.calls.push((graph.copy_at(here).unwrap_or(own), called));
        }
    }

    fn take(&mut self, graph: &CallGraph<'_>, address: u64) {
        self.taken.extend(graph.entry(address));
    }

    /// Scans pointers in data. Skips unwind tables, and GOT slots, which are attributed to the code
    /// that loads them.
    fn data(&mut self, build: &Build<'_>, graph: &CallGraph<'_>) {
        let counts = |address: u64| {
            build.section_at(address).is_some_and(|section| {
                !section.is_code()
                    && !section.name.starts_with(".got")
                    && !section.name.starts_with(".eh_frame")
            })
        };
        for (address, slot) in build.slots() {
            if let Slot::Address(target) | Slot::Resolver(target) = slot
                && counts(*address)
            {
                self.take(graph, *target);
            }
        }
        for relocation in build.relocations().iter().filter(|r| r.kind == kind::ABS64 && counts(r.address)) {
            if let Some(target) = build.read_u64(relocation.address) {
                self.take(graph, target);
            }
        }
    }
}

/// The function behind a PLT stub.
fn behind_stub(build: &Build<'_>, address: u64) -> Option<u64> {
    slot_target(build, build.stub(address)?)
}

/// The address in this build that a slot holds, whether the loader or the linker fills it.
fn slot_target(build: &Build<'_>, slot: u64) -> Option<u64> {
    match build.slot(slot) {
        Some(Slot::Address(target) | Slot::Resolver(target)) => Some(target),
        None if build.section_at(slot)?.name.starts_with(".got") => build.read_u64(slot),
        _ => None,
    }
}

/// A constant that may be an address.
fn immediate(instruction: &Instruction) -> Option<u64> {
    (0..instruction.op_count()).find_map(|operand| match instruction.op_kind(operand) {
        OpKind::Immediate32 | OpKind::Immediate64 | OpKind::Immediate32to64 => {
            Some(instruction.immediate(operand))
        }
        _ => None,
    })
}
