//! Checks whether a single build can be patched, before any fix exists. Used by `suture doctor`.

use suture_elf::Build;

use crate::compare::never_returns::{Lasting, SPAWN, Stay};
use crate::compare::{preconditions, whole};
use crate::equivalence;
use crate::names;
use crate::side::{EntityKind, Side};
use crate::trampoline;
use suture_delta::refusal::{Refusal, RefusalCode};

/// How ready a build is.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Readiness {
    /// Unmet requirements that prevent any delta.
    pub missing: Vec<Refusal>,
    /// How many functions it has.
    pub functions: usize,
    /// Functions that can't be replaced, each with the reason. Their callees still can be.
    pub closed: Vec<Refusal>,
}

/// Finds the obstacles to patching each function of `build`.
pub fn examine(build: &Build<'_>) -> Readiness {
    if let Some(refusal) = preconditions::foreign("build", build) {
        return Readiness { missing: vec![refusal], ..Readiness::default() };
    }
    let mut missing = preconditions::of_build("build", build);
    if build.relocations().is_empty() {
        missing.push(whole(
            RefusalCode::NoRelocations,
            "the build does not have the relocations of its linker",
            "link with -Wl,--emit-relocs (rustc: -C link-arg=-Wl,--emit-relocs)",
        ));
    }
    let has_debug_info = [".debug_info", ".zdebug_info"].iter().any(|name| build.section(name).is_some());
    if !has_debug_info {
        missing.push(whole(
            RefusalCode::NoDebugInfo,
            "the build has no debug information: types could not be compared",
            "compile with -g, and do not strip the file that is kept",
        ));
    }
    if !missing.is_empty() {
        return Readiness { missing, ..Readiness::default() };
    }
    let side = Side::new(build);
    let lasting = Lasting::new(&side);
    let mut functions = 0;
    let mut closed = Vec::new();
    for (id, entity) in (0..).zip(&side.entities) {
        if entity.kind != EntityKind::Function || side.whole(id) != id {
            continue;
        }
        functions += 1;
        let named = |code, message: &str, help: &str| Refusal {
            symbol: names::demangle(entity.name),
            ..whole(code, message, help)
        };
        let why = if let Some(stay) = lasting.why(id) {
            let help = match stay {
                Stay::BlockOn => SPAWN,
                Stay::First | Stay::Loop => {
                    "let fixes change functions that it calls; keep what it does itself short"
                }
            };
            Some(named(RefusalCode::NeverReturns, "a thread that runs it never leaves it", help))
        } else if equivalence::is_start_code(&side, id) {
            Some(named(
                RefusalCode::InitChanged,
                "it runs only when the program starts",
                "a fix of what it does needs a restart, or a hook",
            ))
        } else if let Some(message) = side.unreadable(id) {
            Some(named(RefusalCode::UnreadableCode, &message, "a fix of it needs a restart"))
        } else {
            trampoline::room_for_jump(&side, id, 0).err()
        };
        closed.extend(why);
    }
    Readiness { missing, functions, closed }
}
