//! The library that runs inside a JVM. `suture` decides, and this switches.
//!
//! ```text
//!  request file ─► patches ─► RetransformClasses ─► hook ─► answer file, record
//!                                  later loads ─────┘
//! ```
//!
//! It takes a few functions from whichever C library the JVM has. A panic would end the JVM, so nothing here may cause one.
#![no_std]
#![deny(unsafe_code)]

extern crate alloc;

mod conditions;
mod events;
mod facts;
mod gate;
#[expect(unsafe_code, reason = "the JVM is called through tables of functions")]
mod jvm;
mod loaders;
mod old_code;
mod read_back;
mod request;
mod state;
mod switch;
#[expect(unsafe_code, reason = "memory and files come from the C library")]
mod system;

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;

use jvm::Jvm;
use request::Request;
use state::STATE;

/// Opens the pipe for requests, and tells of it in the record.
fn started() -> bool {
    let pipe = system::pipe();
    STATE.with(|state| {
        state.pipe = pipe;
        pipe.is_some() && state.publish()
    })
}

/// Carries out each request whose path comes through the pipe.
fn serve(enter: &dyn Fn() -> Jvm) {
    const FAILURES_MAX: u32 = 100;
    let (Some([pipe, _]), mut failures) = (STATE.with(|state| state.pipe), 0) else { return };
    while failures < FAILURES_MAX {
        let path = system::read_line(pipe);
        failures = if path.is_some() { 0 } else { failures + 1 };
        path.into_iter().for_each(|path| attached(Ok(enter()), &String::from_utf8_lossy(&path)));
    }
}

/// Answers with the URLs from which classes of these packages were loaded.
fn code_sources(jvm: &Jvm, packages: &[String]) -> Result<String, String> {
    let is_wanted =
        |name: &str| packages.iter().any(|own| own == name.rsplit_once('/').unwrap_or_default().0);
    let classes = jvm.loaded(&is_wanted)?.into_iter();
    let urls: BTreeSet<_> = classes.filter_map(|(class, _)| jvm.scope().code_source(class).ok()).collect();
    Ok(urls.iter().fold("sources".into(), |all, url| format!("{all} {}", url.replace(' ', "%20"))))
}

/// Carries out the request in a file, and writes the answer beside it.
fn attached(jvm: Result<Jvm, String>, path: &str) {
    let answer = jvm.map_err(|why| format!("unsupported {why}")).and_then(|jvm| {
        let request = system::read(path).and_then(|bytes| Request::read(&bytes).ok());
        let request = request.ok_or("unsupported its request can't be read")?;
        if STATE.with(|state| state.serial) != request.serial {
            return Err("another-surgeon".into());
        }
        // Without a record, nobody could tell later what the process has.
        if !STATE.with(state::State::publish) {
            return Err("no-resources it can't open another file".into());
        }
        if let Some(packages) = request.packages {
            return code_sources(&jvm, &packages);
        }
        if request.is_trial {
            let (patch, _) =
                request.change.as_ref().and_then(|change| change.patches.first()).ok_or("not-applied")?;
            return conditions::obstacles(&jvm, patch);
        }
        let done = request.change.map_or(Ok(0), |change| switch::carry_out(&jvm, change));
        conditions::review(&jvm, request.searches);
        STATE.with(|state| state.is_redefined = false);
        let found = old_code::find(&jvm);
        STATE.with(|state| {
            (state.old_frames, state.made) = found;
            state.publish()
        });
        done.map(|micros| format!("done {micros}"))
    });
    system::write(&format!("{path}.answer"), &answer.unwrap_or_else(|refusal| refusal));
}
