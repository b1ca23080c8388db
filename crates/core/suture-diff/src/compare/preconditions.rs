//! Checks that two builds must pass before they are compared in detail.

use suture_elf::Build;
use suture_elf::runtime::Runtime;

use super::whole;
use crate::debug_pair::Debug;
use crate::pairs::Pairs;
use crate::side::{EntityKind, Side};
use suture_delta::refusal::{Refusal, RefusalCode};

/// Builds count as unrelated if a smaller percentage of the old functions is matched.
const RELATED_PERCENT_MIN: usize = 40;

/// Types of sections with relocations that no x86-64 build needs: `SHT_REL`, `SHT_CREL`, and
/// Android's packed ones.
const UNREAD_TABLES: [u32; 4] = [9, 0x4000_0014, 0x6000_0001, 0x6000_0002];

/// Checks the kind, symbols, build-id and relocations of both builds.
pub(super) fn preconditions(old: &Build<'_>, new: &Build<'_>) -> Vec<Refusal> {
    let mut refusals = Vec::new();
    if old.kind() != new.kind() {
        refusals.push(whole(
            RefusalCode::WrongArchitecture,
            "one build is position-independent, or a library, and the other is not",
            "make both builds with the same options",
        ));
    }
    refusals.extend(of_build("old build", old));
    refusals.extend(of_build("new build", new));
    let mut refuse = |code, message: &str, help: &str| refusals.push(whole(code, message, help));
    match (old.relocations().is_empty(), new.relocations().is_empty()) {
        (false, false) => {}
        (true, true) => refuse(
            RefusalCode::NoRelocations,
            "both builds were linked without --emit-relocs",
            "link both with -Wl,--emit-relocs (rustc: -C link-arg=-Wl,--emit-relocs)",
        ),
        (old_without, _) => refuse(
            RefusalCode::UnlikeBuilds,
            &format!(
                "the {} build was linked without --emit-relocs and the other with it",
                if old_without { "old" } else { "new" }
            ),
            "link both with -Wl,--emit-relocs (rustc: -C link-arg=-Wl,--emit-relocs)",
        ),
    }
    refusals
}

/// Refuses Go, the JVM and BOLT's output. It stands alone, because the advice of other refusals would lead nowhere.
pub(crate) fn foreign(which: &str, build: &Build<'_>) -> Option<Refusal> {
    if build.is_from_bolt() {
        let message =
            format!("BOLT has rewritten the {which}, and has dropped the relocations of its linker");
        let help = "deploy and compare the builds from before BOLT, or restart with the new build";
        return Some(whole(RefusalCode::NoRelocations, &message, help));
    }
    let reason = Runtime::of_build(build)?.reason(&format!("the {which}"));
    Some(whole(RefusalCode::UnsupportedRuntime, &reason, Runtime::HELP))
}

/// Checks a single build. `which` names it in messages.
pub(crate) fn of_build(which: &str, build: &Build<'_>) -> Vec<Refusal> {
    let mut refusals = Vec::new();
    let mut refuse = |code, message: &str, help: &str| refusals.push(whole(code, message, help));
    if build.symbols().len() < 2 {
        let message = format!("the {which} has no symbol table");
        refuse(RefusalCode::NoSymbols, &message, "give the build as the linker wrote it, not stripped");
    }
    if let Some(section) = build.sections().iter().find(|section| UNREAD_TABLES.contains(&section.kind)) {
        let message = format!("the {which} has relocations in {}, in a form that is not read", section.name);
        let help = "link without --pack-dyn-relocs=android, and make the objects without -Wa,--crel";
        refuse(RefusalCode::UnsupportedRelocation, &message, help);
    }
    if build.id().is_none() {
        let message = format!("the {which} has no build-id");
        refuse(RefusalCode::NoBuildId, &message, "link with -Wl,--build-id");
    }
    refusals
}

/// Refuses builds that have too few functions in common.
pub(super) fn unrelated(old: &Side<'_, '_>, pairs: &Pairs) -> Option<Refusal> {
    let functions = (0..).zip(&old.entities).filter(|(_, entity)| entity.kind == EntityKind::Function);
    let (mut total, mut paired) = (0, 0);
    for (id, _) in functions {
        total += 1;
        paired += usize::from(pairs.new_of(id).is_some());
    }
    (paired * 100 < total * RELATED_PERCENT_MIN).then(|| {
        let message = format!("of {total} functions of the old build the new one has {paired}");
        whole(RefusalCode::UnrelatedBuilds, &message, "give a build and the same build with the fix")
    })
}

/// Refuses builds made with different compilers or options, because they differ everywhere.
pub(super) fn unlike(debug: Debug<'_, '_>) -> Option<Refusal> {
    let (old, new) = (debug.old?.producers().ok()?, debug.new?.producers().ok()?);
    let (only_old, only_new) = (old.difference(&new).next()?, new.difference(&old).next()?);
    let message = format!("the old build was made by `{only_old}` and the new one by `{only_new}`");
    Some(whole(RefusalCode::UnlikeBuilds, &message, "make both builds with the same compiler and options"))
}
