//! Reads the code that the JVM runs for the hosts. Another agent may come after this one, and have the last word.

use suture_classfile::{Class, Likeness, Loaded};

use crate::jvm::{Jvm, Object};
use crate::state::{STATE, State};

/// Checks all loaded hosts.
pub fn all(jvm: &Jvm) -> Result<(), alloc::string::String> {
    if STATE.with(|state| !state.round.on.is_empty()) {
        for (class, name) in jvm.loaded(&|name| STATE.with(|state| state.host(name).is_some()))? {
            one(jvm, class, &name);
        }
    }
    Ok(())
}

/// Checks one class. One that is not linked yet has its turn when it is.
pub fn one(jvm: &Jvm, class: Object, name: &str) {
    // During a switch, either side may be right. All hosts are checked after it.
    let settled = |state: &mut State| state.switching.is_none().then_some(state.serial);
    let Some((serial, (patch, index))) = STATE.with(|state| settled(state).zip(state.host(name))) else {
        return;
    };
    let Some(host) = patch.hosts.get(index).filter(|_| jvm.is_linked(class)) else { return };
    let compare = || {
        // A redefinition only adds constants, so those come last.
        let methods = jvm.code(class).ok()?;
        let loaded = Loaded::read(&jvm.constants(class).ok()?, methods).ok()?;
        Some(loaded.likeness(&Class::read(&host.old).ok()?, &Class::read(&host.new).ok()?))
    };
    let likeness = compare().unwrap_or(Likeness::Unfixed);
    STATE.with(|state| match likeness {
        _ if settled(state) != Some(serial) => {}
        Likeness::Same => {}
        Likeness::Extended => _ = state.round.extended.insert(name.into()),
        Likeness::Unfixed => state.miss(name),
    });
}
