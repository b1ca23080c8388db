//! Switches all loaded hosts in one safepoint.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;
use core::sync::atomic::{AtomicBool, Ordering};

use suture_classfile::shown;

use crate::facts::Facts;
use crate::jvm::{Jvm, OPERATES, SWITCHES};
use crate::request::{Change, Condition, Patch};
use crate::state::{Round, STATE, State, Switching};
use crate::{conditions, gate, system};

/// How often a thread that has made a proxy tries to switch a patch off.
const WITHDRAWALS: u32 = 100;
const WITHDRAWAL_INTERVAL_MICROS: u64 = 20_000;
const IN_USE: &str = "another-surgeon";

static IS_OPERATING: AtomicBool = AtomicBool::new(false);

fn exclusively<T>(jvm: &Jvm, work: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    if IS_OPERATING.swap(true, Ordering::Acquire) {
        return Err(IN_USE.into());
    }
    let result = jvm.with_flag(OPERATES, work);
    IS_OPERATING.store(false, Ordering::Release);
    result
}

fn lacks(all: &[Arc<Patch>], patch: &Patch) -> bool {
    all.iter().all(|other| other.id != patch.id)
}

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
    exclusively(jvm, || {
        let (on, withdrawn): (Vec<_>, _) =
            STATE.with(|state| on.into_iter().partition(|patch| lacks(&state.withdrawn, patch)));
        let done = switch_to(jvm, &on, |state| {
            (state.serial, state.listing, state.patches) = (state.serial.wrapping_add(1), listing, kept);
            (state.earlier, state.withdrawn) = (earlier, withdrawn);
        });
        // A proxy may have been made during the switch. If this fails, the record still has its condition.
        let _ = switch_off_for_proxies(jvm);
        done
    })
}

/// Returns to the old code of each patch whose new methods a proxy lacks, before this thread can call that proxy.
pub fn withdraw(jvm: &Jvm) {
    for _ in (0..WITHDRAWALS).filter(|_| jvm.flags() & OPERATES == 0) {
        match exclusively(jvm, || switch_off_for_proxies(&jvm.scope())) {
            Err(why) if why == IN_USE || why.starts_with("busy") => system::sleep(WITHDRAWAL_INTERVAL_MICROS),
            _ => break,
        }
    }
}

fn switch_off_for_proxies(jvm: &Jvm) -> Result<(), String> {
    let (off, on): (Vec<_>, Vec<_>) = STATE.with(|state| {
        state.round.on.iter().cloned().partition(|patch| {
            let mut held = state.held.iter().filter(|held| held.patch.id == patch.id);
            held.any(|held| patch.conditions.get(held.index).is_some_and(Condition::is_about_proxy))
        })
    });
    if !off.is_empty() {
        switch_to(jvm, &on, |state| state.withdrawn.extend(off))?;
        STATE.with(State::publish);
    }
    Ok(())
}

/// `commit` runs if the switch succeeds.
fn switch_to(jvm: &Jvm, on: &[Arc<Patch>], commit: impl FnOnce(&mut State)) -> Result<u64, String> {
    let were_on = STATE.with(|state| state.round.on.clone());
    let entering = || on.iter().filter(|patch| lacks(&were_on, patch));
    let leaving = were_on.iter().filter(|patch| lacks(on, patch));
    let lasting = STATE.with(|state| state.lasting.clone());
    for patch in entering() {
        let is_lost = |name: &str| !patch.reshapes(name) && lasting.iter().any(|other| other.reshapes(name));
        if let Some(host) = patch.hosts.iter().find(|host| is_lost(&host.name)) {
            return Err(format!(
                "foreign-code an earlier patch has given {} another shape",
                shown(&host.name)
            ));
        }
    }
    let mut gated = Vec::new();
    for (patch, is_revert) in leaving.map(|own| (own, true)).chain(entering().map(|own| (own, false))) {
        conditions::admit(jvm, patch, is_revert)?;
        gated.extend(patch.conditions.iter().filter(|condition| condition.is_for_revert() == is_revert));
    }
    let both: Vec<_> = were_on.iter().chain(on).chain(&lasting).cloned().collect();
    STATE.with(|state| {
        state.leaving.clone_from(&both);
        state.switching = Some(Switching::default());
        state.unfit.retain(|(_, id)| entering().all(|patch| patch.id != *id));
    });
    let closed = gate::close(jvm, &gated);
    let next = Round::of(if closed.is_ok() { on.into() } else { were_on.clone() });
    let before = STATE.with(|state| mem::replace(&mut state.round, next));
    // A class that began to load earlier has its old shape, which makes the JVM refuse the whole switch.
    let mut reshaping = entering().filter(|patch| patch.reshapes_any());
    let closed = closed.and_then(|()| jvm.listen(true)).and_then(|()| {
        reshaping.try_for_each(|patch| Facts::of(&jvm.scope(), patch).map(|facts| facts.await_loads()))
    });
    let done = closed.and_then(|()| turn(jvm, &both)).and_then(|micros| gate::check(None).map(|()| micros));
    let Switching { refusal, has_effect } = STATE.with(|state| state.switching.take()).unwrap_or_default();
    if done.is_ok() {
        STATE.with(|state| {
            commit(state);
            // Another thread may publish the record before the frames are counted.
            state.old_frames = alloc::vec![String::new()];
        });
    } else if has_effect {
        STATE.with(|state| state.round = Round::of(before.on));
        // Classes that fail here are in the record as unpatched, or have run before.
        let _ = turn(jvm, &both);
    } else {
        STATE.with(|state| state.round = before);
    }
    gate::open(done.is_ok());
    let entered = entering().filter(|_| done.is_ok());
    let held: Vec<_> = entered.flat_map(|patch| conditions::left_behind(jvm, patch)).collect();
    STATE.with(|state| {
        state.held.extend(held);
        state.leaving.clear();
    });
    // A thread may still be giving a class its other shape.
    let is_needed =
        both.iter().any(|patch| patch.reshapes_any()) || STATE.with(|state| !state.round.on.is_empty());
    let _ = jvm.listen(is_needed);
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
