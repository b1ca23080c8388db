//! Functions that never return. They are always busy, so they can never be patched.

mod flow;
mod lasting;

use super::instrumented;
use crate::equivalence::{CONTENT, Changed, Same};
use crate::fields::Form;
use crate::names;
use crate::referent::{self, Meaning};
use crate::side::EntityId;
use suture_delta::refusal::{Refusal, RefusalCode};

pub(crate) use lasting::{Lasting, Stay, first_functions};

/// What helps against a future that is inlined into its `block_on`.
pub(crate) const SPAWN: &str = "spawn the future as a task, and await that: a suspended task is on no stack";

/// The findings about changed functions that don't return.
#[derive(Debug, Default)]
pub(super) struct NonReturning {
    /// Those in which a thread certainly stays.
    pub(super) refusals: Vec<Refusal>,
    /// Those that a thread may leave by an exception, or by ending.
    pub(super) notes: Vec<String>,
}

/// Looks for functions among the `changed` ones that a thread never leaves.
pub(super) fn compare(same: &Same<'_, '_, '_>, changed: &[Changed]) -> NonReturning {
    let mut found = NonReturning::default();
    let (lasting, mut has_block_on) = (Lasting::new(same.old), false);
    for (old, new, why) in changed {
        let name = same.new.entity(*new).name;
        let stay = lasting.why(*old);
        let lasts = match stay {
            Some(Stay::First) => "it is the program's first function and runs as long as the program",
            Some(Stay::Loop) if name.starts_with("_Z") && !names::is_rust(name) => {
                found.notes.push(format!(
                    "{} has a loop without an exit: a thread that is in it keeps the patch out until an exception ends the loop",
                    names::demangle(name)
                ));
                continue;
            }
            Some(Stay::Loop) => "it has a loop without an exit, so a thread that runs it never leaves it",
            // One future is one cause, however many functions wait for it.
            Some(Stay::BlockOn) if std::mem::replace(&mut has_block_on, true) => continue,
            Some(Stay::BlockOn) => {
                "a thread waits in it for the future of its `block_on`, as long as the thread lives"
            }
            None => {
                found.notes.extend(lasting.is_loop_of_thread(*old).then(|| {
                    "the loop of a thread's own closure changes: such a thread keeps the patch out until it ends".to_owned()
                }));
                continue;
            }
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
            help: match stay {
                Some(Stay::BlockOn) => format!("restart with the new build; for later fixes, {SPAWN}"),
                _ => help(same, *new, changed).to_owned(),
            },
        });
    }
    found.notes.dedup();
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
    } else if names::is_rust(same.new.entity(new).name) {
        "let the fix change functions that this one calls, or restart with the new build; if the fix doesn't touch it, \
         rustc has only inlined other things: `codegen-units = 1` in both builds makes that rare"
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
