//! Switches all loaded hosts in one safepoint.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;

use crate::events::SWITCHES;
use crate::jvm::Jvm;
use crate::request::{Change, Patch};
use crate::state::{Round, STATE, Switching};
use crate::{conditions, system};

/// Returns how long the JVM took, in microseconds.
pub fn carry_out(jvm: &Jvm, Change { listing, patches, earlier }: Change) -> Result<u64, String> {
    let (mut kept, mut on) = (Vec::new(), Vec::new());
    for (patch, is_on) in patches {
        let known = STATE.with(|state| state.patches.iter().find(|own| own.id == patch.id).cloned());
        let patch =
            known.or_else(|| (!patch.hosts.is_empty()).then(|| Arc::new(patch))).ok_or("not-applied")?;
        on.extend(is_on.then(|| patch.clone()));
        kept.push(patch);
    }
    let were_on = STATE.with(|state| state.round.on.clone());
    let lacks = |all: &[Arc<Patch>], patch: &Patch| all.iter().all(|other| other.id != patch.id);
    let entering = || on.iter().filter(|patch| lacks(&were_on, patch));
    were_on.iter().filter(|patch| lacks(&on, patch)).for_each(|patch| conditions::drain(jvm, patch));
    entering().try_for_each(|patch| conditions::admit(jvm, patch))?;
    let both: Vec<_> = were_on.iter().chain(&on).cloned().collect();
    let before = STATE.with(|state| {
        state.leaving.clone_from(&both);
        state.switching = Some(Switching::default());
        mem::replace(&mut state.round, Round::of(on.clone()))
    });
    let done = turn(jvm, &both);
    let Switching { refusal, has_effect } = STATE.with(|state| state.switching.take()).unwrap_or_default();
    if done.is_ok() {
        STATE.with(|state| {
            (state.serial, state.listing, state.patches) = (state.serial.wrapping_add(1), listing, kept);
            // Another thread may publish the record before the frames are counted.
            (state.earlier, state.old_frames) = (earlier, alloc::vec![String::new()]);
        });
        let held: Vec<_> = entering().flat_map(|patch| conditions::left_behind(jvm, patch)).collect();
        STATE.with(|state| state.held.extend(held));
    } else if has_effect {
        STATE.with(|state| state.round = Round::of(before.on));
        // Classes that fail here are in the record as unpatched, or have run before.
        let _ = turn(jvm, &both);
    } else {
        STATE.with(|state| state.round = before);
    }
    STATE.with(|state| state.leaving.clear());
    let _ = jvm.listen(STATE.with(|state| !state.round.on.is_empty()));
    done.map_err(|error| {
        refusal.unwrap_or_else(|| format!("unsupported the JVM refuses the classes with {error}"))
    })
}

fn turn(jvm: &Jvm, patches: &[Arc<Patch>]) -> Result<u64, String> {
    let is_host = |name: &str| patches.iter().flat_map(|patch| &patch.hosts).any(|host| host.name == name);
    // A class that can't be linked never runs, and would fail the whole switch. If it is linked later, it counts as missed.
    let can_run = |class| {
        if !jvm.is_linked(class) {
            let _ = jvm.verify(class);
        }
        jvm.is_linked(class)
    };
    let hosts = || {
        jvm.loaded(&is_host)
            .map(|all| all.into_iter().filter(|(class, _)| can_run(*class)).collect::<Vec<_>>())
    };
    jvm.listen(true)?;
    let loaded = hosts()?;
    let start = system::micros();
    jvm.with_flag(SWITCHES, || jvm.retransform(loaded.iter().map(|(class, _)| *class).collect()))?;
    let micros = system::micros() - start;
    STATE.with(|state| state.switching.iter_mut().for_each(|own| own.has_effect = true));
    // A class may have passed the hook before the switch, and have been listed only afterwards.
    let first: Vec<_> = loaded.into_iter().map(|(class, name)| (jvm.hash(jvm.loader(class)), name)).collect();
    let late = hosts()?.into_iter().filter(|(class, name)| {
        let key = (jvm.hash(jvm.loader(*class)), name.clone());
        !first.contains(&key) && !STATE.with(|state| state.round.seen.contains(&key))
    });
    let late = late.map(|(class, _)| class).collect();
    jvm.with_flag(SWITCHES, || jvm.retransform(late)).map(|()| micros)
}
