//! Functions that never return. They are always busy, so they can never be patched.

use iced_x86::{Decoder, DecoderOptions, FlowControl, Instruction};

use super::instrumented;
use crate::equivalence::{CONTENT, Changed, Same};
use crate::fields::{Form, is_near_branch};
use crate::names;
use crate::referent::{self, Meaning};
use crate::side::{EntityId, EntityKind, Side};
use suture_delta::refusal::{Refusal, RefusalCode};

/// The findings about changed functions that don't return.
#[derive(Debug, Default)]
pub(super) struct NonReturning {
    /// Those in which a thread certainly stays.
    pub(super) refusals: Vec<Refusal>,
    /// Those that may be left by an exception alone.
    pub(super) notes: Vec<String>,
}

/// Looks for functions among the `changed` ones that a thread never leaves.
pub(super) fn compare(same: &Same<'_, '_, '_>, changed: &[Changed]) -> NonReturning {
    let mut found = NonReturning::default();
    let first = first_functions(same.old);
    for (old, new, why) in changed {
        let name = same.new.entity(*new).name;
        let lasts = if first.contains(old) {
            "it is the program's first function and runs as long as the program"
        } else if !never_returns(same.old, *old) {
            continue;
        } else if name.starts_with("_Z") && !names::is_rust(name) {
            found.notes.push(format!(
                "{} has a loop without an exit: a thread that is in it keeps the patch out until an exception ends the loop",
                names::demangle(name)
            ));
            continue;
        } else {
            "it has a loop without an exit, so a thread that runs it never leaves it"
        };
        // Sanitizer checks embed line numbers, which shift below the fix.
        let checked = instrumented::instrumentation(same.new, *new).filter(|_| *why == CONTENT);
        if let Some(option) = checked {
            found.refusals.push(instrumented::refusal(option, names::demangle(name)));
            continue;
        }
        found.refusals.push(Refusal {
            code: RefusalCode::NeverReturns,
            symbol: names::demangle(name),
            file: String::new(),
            line: 0,
            message: lasts.to_owned(),
            help: help(same, *new, changed).to_owned(),
        });
    }
    found
}

/// Advice for avoiding the change. gcc lets a caller keep values in registers that the callee
/// leaves alone, so changing a callee can change its callers.
fn help(same: &Same<'_, '_, '_>, new: EntityId, changed: &[Changed]) -> &'static str {
    let is_changed = |id: EntityId| changed.iter().any(|(_, other, _)| *other == id && id != new);
    let calls_changed = same.new.code_fields(new).iter().any(|field| {
        let called = referent::by_address(same.new, field.address);
        field.form == Form::Branch && matches!(called, Meaning::Entity(id, 0) if is_changed(id))
    });
    if calls_changed && shares_registers(same) {
        "build both with -fno-ipa-ra: gcc fits callers to the registers that a function uses, so they change with it"
    } else {
        "let the fix change functions that this one calls, or restart with the new build"
    }
}

/// Whether gcc has fitted callers to the functions that they call (`-fipa-ra`, which -O2, -O3 and
/// -Os turn on).
fn shares_registers(same: &Same<'_, '_, '_>) -> bool {
    let producers = same.debug.new.and_then(|debug| debug.producers().ok()).unwrap_or_default();
    let has = |producer: &str, options: &[&str]| {
        producer.split_whitespace().any(|option| options.iter().any(|wanted| option.starts_with(wanted)))
    };
    producers.iter().any(|producer| {
        producer.starts_with("GNU ")
            && has(producer, &["-O2", "-O3", "-Os", "-Ofast"])
            && !has(producer, &["-fno-ipa-ra", "-flive-patching"])
    })
}

/// The functions of a build that a thread never leaves, unless by an exception.
pub(crate) fn of_build(side: &Side<'_, '_>) -> Vec<EntityId> {
    let first = first_functions(side);
    let is_function = |id: &EntityId| {
        side.entity(*id).kind == EntityKind::Function && side.whole(*id) == *id && !first.contains(id)
    };
    let functions = (0..side.entities.len() as EntityId).filter(is_function);
    functions.filter(|id| never_returns(side, *id)).chain(first.iter().copied()).collect()
}

/// `main`, and the Rust `main` that it refers to. Empty for a library.
fn first_functions(side: &Side<'_, '_>) -> Vec<EntityId> {
    let is_main = |id: &EntityId| {
        side.entity(*id).kind == EntityKind::Function && side.entity(*id).names.contains(&"main")
    };
    if side.build.kind() == suture_elf::BuildKind::SharedLibrary {
        return Vec::new();
    }
    let Some(main) = (0..side.entities.len() as EntityId).find(is_main) else { return Vec::new() };
    let referent_through_got = side.code_fields(main).into_iter().filter_map(|field| side.at(field.address));
    let is_rust_main = |id: &EntityId| {
        let name = side.entity(*id).name;
        names::is_rust(name) && names::demangle(name).ends_with("::main")
    };
    std::iter::once(main).chain(referent_through_got.filter(is_rust_main)).collect()
}

/// Whether no path leaves the function. Control flow that can't be followed counts as an exit.
fn never_returns(side: &Side<'_, '_>, function: EntityId) -> bool {
    let mut code: Vec<Instruction> = Vec::new();
    for part in side.with_fragments(function) {
        let Some(bytes) = side.bytes(part) else { return false };
        code.extend(Decoder::with_ip(64, bytes, side.entity(part).address, DecoderOptions::NONE));
    }
    code.sort_by_key(Instruction::ip);
    let index_of = |address: u64| code.binary_search_by_key(&address, Instruction::ip).ok();
    let mut open: Vec<Option<usize>> = vec![index_of(side.entity(function).address)];
    let mut reached = vec![false; code.len()];
    while let Some(next) = open.pop() {
        let Some(index) = next else { return false };
        if std::mem::replace(&mut reached[index], true) {
            continue;
        }
        let instruction = &code[index];
        let behind = || index_of(instruction.next_ip());
        let target = || index_of(instruction.near_branch_target());
        match instruction.flow_control() {
            FlowControl::Next | FlowControl::Call | FlowControl::IndirectCall => open.push(behind()),
            FlowControl::UnconditionalBranch if is_near_branch(instruction) => open.push(target()),
            FlowControl::ConditionalBranch => open.extend([behind(), target()]),
            _ => return false,
        }
    }
    true
}
