//! Records which methods a JVM in a rehearsal enters.
//!
//! The file `methods` in a directory lists them. A call creates `startup-INDEX` there, or `load-INDEX` once `ready` exists.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::ptr::null_mut;

use suture_classfile::shown;

use super::{Jvm, NULL, Object, Pointer, VERSION};
use crate::system::{self, Lock};

/// `ClassPrepare` and `Breakpoint`.
const EVENTS: [i32; 2] = [56, 62];
/// `can_generate_breakpoint_events`.
const CAPABILITIES: [u64; 2] = [1 << 19, 0];

struct Recording {
    directory: String,
    methods: String,
    /// The id of each method with a breakpoint, and its index.
    breakpoints: Vec<(usize, usize)>,
}

static RECORDING: Lock<Recording> =
    Lock::new(Recording { directory: String::new(), methods: String::new(), breakpoints: Vec::new() });

pub(super) fn begin(vm: Pointer, directory: &str) {
    let Some(methods) = system::read(&format!("{directory}/methods")) else { return };
    RECORDING.with(|recording| {
        (recording.directory, recording.methods) =
            (directory.into(), String::from_utf8_lossy(&methods).into());
    });
    let (mut tools, mut callbacks) = (NULL, [NULL; 13]);
    (callbacks[6], callbacks[12]) = (on_class as Pointer, on_breakpoint as Pointer);
    // GetEnv, AddCapabilities, SetEventCallbacks, SetEventNotificationMode
    if call!(vm, 6, &raw mut tools, VERSION => i32) == 0
        && call!(tools, 141, CAPABILITIES.as_ptr() => i32) == 0
        && call!(tools, 121, callbacks.as_ptr(), size_of_val(&callbacks) as i32 => i32) == 0
        && EVENTS.into_iter().all(|event| call!(tools, 1, 1, event, NULL => i32) == 0)
    {
        system::write(&format!("{directory}/watching"), "");
    }
}

extern "C" fn on_class(tools: Pointer, jni: Pointer, _: Object, class: Object) {
    let _ = watch(&Jvm::enter(tools, jni), class);
}

fn watch(jvm: &Jvm, class: Object) -> Result<(), String> {
    let (owner, mut len, mut all) = (jvm.name(class)?, 0, null_mut());
    if !RECORDING.with(|recording| recording.methods.contains(&shown(&owner))) {
        return Ok(());
    }
    tool!(jvm, 52, class, &raw mut len, &raw mut all)?; // GetClassMethods
    for method in jvm.copied::<Pointer>(all, len) {
        let (mut name, mut descriptor) = (null_mut(), null_mut());
        tool!(jvm, 64, method, &raw mut name, &raw mut descriptor, NULL)?; // GetMethodName
        let symbol = shown(&format!("{owner}.{}{}", jvm.taken(name), jvm.taken(descriptor)));
        if let Some(index) =
            RECORDING.with(|recording| recording.methods.lines().position(|line| line == symbol))
        {
            RECORDING.with(|recording| recording.breakpoints.push((method.addr(), index)));
            tool!(jvm, 38, method, 0_i64)?; // SetBreakpoint
        }
    }
    Ok(())
}

extern "C" fn on_breakpoint(tools: Pointer, _: Pointer, _: Object, method: Pointer, location: i64) {
    let found = RECORDING.with(|Recording { directory, breakpoints, .. }| {
        breakpoints.iter().rfind(|(id, _)| *id == method.addr()).map(|(_, index)| (directory.clone(), *index))
    });
    let Some((directory, index)) = found else { return };
    let is_ready = system::read(&format!("{directory}/ready")).is_some();
    system::write(&format!("{directory}/{}-{index}", if is_ready { "load" } else { "startup" }), "");
    if is_ready {
        call!(tools, 38, method, location => i32); // ClearBreakpoint
    }
}
