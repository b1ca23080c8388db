//! Gives a host its new bytes whenever the JVM loads or retransforms it, and its loader the added classes.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use suture_classfile::{Class, shown};

use crate::jvm::{CHECKS, DEFINES, GATES, Jvm, Object, SWITCHES};
use crate::request::{Host, Patch};
use crate::state::STATE;
use crate::{conditions, gate, loaders, read_back, switch};

/// No class file has one byte, so this makes a whole switch fail.
const NO_CLASS: [u8; 1] = [0];

/// The bytes for the JVM to take instead of `bytes`.
pub fn file(jvm: &Jvm, loader: Object, name: &str, is_loaded: bool, bytes: &[u8]) -> Option<Vec<u8>> {
    let chosen = choose(jvm, loader, name, is_loaded, bytes);
    if is_loaded && jvm.flags() & GATES != 0 {
        return gate::with_prologues(chosen.as_deref().unwrap_or(bytes)).or(chosen);
    }
    if is_loaded && jvm.flags() & SWITCHES != 0 && gate::check(Some((jvm.hash(loader), name))).is_err() {
        return Some(NO_CLASS.into());
    }
    chosen
}

fn choose(jvm: &Jvm, loader: Object, name: &str, is_loaded: bool, bytes: &[u8]) -> Option<Vec<u8>> {
    let Some((patch, index)) = STATE.with(|state| state.host(name)) else {
        return is_loaded.then(|| original(name, bytes))?;
    };
    let (host, hash) = (patch.hosts.get(index)?, jvm.hash(loader));
    let is_switch = is_loaded && jvm.flags() & SWITCHES != 0;
    let is_barred = loader.is_null() || is_unfit(jvm, loader, &patch, host, is_loaded);
    let patched = if is_barred { None } else { patched(host, bytes) };
    let fits = patched.is_some();
    let first_fits = STATE.with(|state| {
        state.round.seen.insert((hash, name.into()));
        state.switching.iter_mut().for_each(|own| own.has_effect |= !is_switch);
        if is_loaded && !is_switch && !core::mem::replace(&mut state.is_redefined, true) {
            state.publish();
        }
        *state.round.fits.entry((hash, patch.id.clone())).or_insert(fits)
    });
    let prepared = match (fits, first_fits) {
        (true, true) => define(
            jvm,
            loader,
            &patch,
            is_switch,
            if is_loaded { &[] } else { &host.after_load },
            if is_loaded { &[] } else { &host.after_link },
        ),
        (false, false) => Err(None),
        _ => Err(Some(format!(
            "foreign-code in one loader, {} and another class of the patch are of different versions",
            shown(name)
        ))),
    };
    match prepared {
        Ok(()) => {
            if !is_loaded && patch.reshapes(name) {
                STATE.with(|state| {
                    state.lasting.retain(|other| other.id != patch.id);
                    state.lasting.push(patch.clone());
                });
            }
            patched
        }
        Err(Some(refusal)) if is_switch => {
            STATE
                .with(|state| state.switching.iter_mut().for_each(|own| own.refusal = Some(refusal.clone())));
            Some(NO_CLASS.into())
        }
        Err(_) => {
            STATE.with(|state| state.miss(name));
            None
        }
    }
}

/// Checks a loader with its first host. If that was loaded before the switch, the switch has checked that the new code links.
fn is_unfit(jvm: &Jvm, loader: Object, patch: &Patch, host: &Host, is_loaded: bool) -> bool {
    let key = (jvm.hash(loader), patch.id.clone());
    let is_first = !STATE.with(|state| state.round.fits.contains_key(&key));
    let fails = || {
        let jvm = &jvm.scope();
        loaders::has_other_version(jvm, loader, patch, host)
            || !is_loaded && loaders::is_unfit(jvm, loader, patch)
    };
    let has_failed = is_first && jvm.flags() & CHECKS == 0 && jvm.with_flag(CHECKS, fails);
    STATE.with(|state| {
        state.unfit.extend(has_failed.then(|| key.clone()));
        state.unfit.contains(&key)
    })
}

/// The code of an agent that comes earlier stays.
fn patched(host: &Host, bytes: &[u8]) -> Option<Vec<u8>> {
    if host.is_old(bytes) {
        return Some(host.new.clone());
    }
    Class::read(bytes).ok()?.with_fix(&Class::read(&host.old).ok()?, &Class::read(&host.new).ok()?)
}

/// The file of the old jar, for a revert. The file that `HotSpot` rebuilds can lack attributes or be malformed (JDK-8240908, JDK-8315575).
fn original(name: &str, rebuilt: &[u8]) -> Option<Vec<u8>> {
    let leaving = STATE.with(|state| state.leaving.clone());
    let mut hosts = leaving.iter().flat_map(|patch| &patch.hosts);
    hosts.find(|host| host.name == name && host.is_old(rebuilt)).map(|host| host.old.clone())
}

/// A class has been loaded, or linked.
pub fn class(jvm: &Jvm, class: Object, is_linked: bool) {
    let name = jvm.name(class).unwrap_or_default();
    if is_linked && conditions::linked(jvm, class, &name) {
        switch::withdraw(jvm);
    }
    let Some((patch, index)) = STATE.with(|state| state.host(&name)) else { return };
    let loader = jvm.loader(class);
    let hash = jvm.hash(loader);
    let (is_missed, fits) = STATE.with(|state| {
        let is_missed = state.switching.is_none() && !state.round.seen.contains(&(hash, name.clone()));
        (is_missed, state.round.fits.get(&(hash, patch.id.clone())) == Some(&true))
    });
    let waiting = patch.hosts.get(index).filter(|_| !is_linked).map_or(&[][..], |host| &host.after_link);
    if is_missed || fits && define(jvm, loader, &patch, false, waiting, &[]).is_err() {
        STATE.with(|state| state.miss(&name));
    } else if is_linked {
        read_back::one(jvm, class, &name);
    }
}

/// Defines the added classes that a loader lacks, except those in the two lists.
fn define(
    jvm: &Jvm,
    loader: Object,
    patch: &Patch,
    verifies: bool,
    later: &[u32],
    last: &[u32],
) -> Result<(), Option<String>> {
    // The definition of a class loads its supertypes. Their events leave the rest to the first one.
    let is_nested = jvm.flags() & DEFINES != 0;
    let now = (0..).zip(&patch.added).filter(|(index, added)| {
        !(later.contains(index) || last.contains(index) || is_nested && added.extends_old)
    });
    jvm.with_flag(DEFINES, || {
        let refusal = |name: &str, why| Some(format!("unsupported the JVM refuses {}: {why}", shown(name)));
        let classes: Result<Vec<_>, _> = now
            .map(|(_, own)| {
                jvm.define(loader, &own.name, &own.content)
                    .map(|class| (class, &own.name))
                    .map_err(|why| refusal(&own.name, why))
            })
            .collect();
        classes?
            .into_iter()
            .filter(|_| verifies)
            .try_for_each(|(class, name)| jvm.verify(class).map_err(|why| refusal(name, why)))
    })
}
