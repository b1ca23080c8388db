//! Puts the outcomes of `suture-process` into the terms of all engines, with context that it lacks: the named
//! patch, the delta's new build, and the kind of process.

use suture_livepatch::outcome::{self as native, Refusal};

use crate::Failure;
use crate::engine::live::outcome::{self as neutral, End, Frame, Outcome};
use crate::engine::live::patch_name::Part;

/// Converts an outcome. `part` is the patch that it is about, if one was named.
pub(super) fn outcome(pid: i32, part: Option<&Part<'_>>, outcome: native::Outcome) -> Outcome {
    let native::Outcome { end, pause_us, hooks_ms, attempts } = outcome;
    let end = match end {
        native::End::Done => End::Done,
        native::End::Already => End::Already,
        native::End::Failed(why) => End::Failed(why.to_string()),
        native::End::Refused(why) => {
            End::Refused(part.map_or_else(|| explain(pid, &why), |part| explain_for(pid, part, &why)))
        }
    };
    Outcome { end, pause_us, hooks_ms, attempts }
}

/// A refusal in other words.
fn worded(refusal: &Refusal, reason: String, help: &str) -> neutral::Refusal {
    let stack = refusal.stack().iter().map(|frame| Frame { pc: frame.pc, place: frame.place.clone() });
    neutral::Refusal { stack: stack.collect(), ..neutral::Refusal::new(refusal.code(), reason, help) }
}

/// Explains why nothing could be done with a process.
pub fn explain(pid: i32, refusal: &Refusal) -> neutral::Refusal {
    let new = |reason: String, help: &str| worded(refusal, reason, help);
    match refusal {
        Refusal::Unsupported(_) if is_kernel_thread(pid) => new(
            "it is a thread of the kernel and runs no program".to_owned(),
            "choose a process that runs a program; `suture ps` lists them",
        ),
        _ => new(refusal.to_string(), refusal.help()),
    }
}

/// Like [`explain`], with the context of a patch.
fn explain_for(pid: i32, part: &Part<'_>, refusal: &Refusal) -> neutral::Refusal {
    match (refusal, part) {
        (Refusal::WrongBuild { found, .. }, Part::Delta(delta, _)) => {
            let new = &delta.meta.new.build_id;
            match found.iter().find(|(_, build_id)| build_id == new) {
                Some((name, _)) => worded(
                    refusal,
                    format!("{name} is already build {new}, which the delta calls the new one"),
                    "if that is the build without the fix, make the delta again with --old and --new exchanged",
                ),
                None => explain(pid, refusal),
            }
        }
        (Refusal::NotApplied, Part::Delta(_, id) | Part::Id(id)) => worded(
            refusal,
            format!("the process has no patch with the id {id}"),
            &format!("`suture ps --pid {pid}` lists the patches that it has"),
        ),
        _ => explain(pid, refusal),
    }
}

/// Adds the explanation of a refusal to `failure`.
pub fn because(failure: Failure, pid: i32, refusal: &Refusal) -> Failure {
    let neutral::Refusal { reason, help, .. } = explain(pid, refusal);
    failure.why(&reason).help(help)
}

/// A process without memory is a kernel thread, unless it is a zombie (state `Z`).
fn is_kernel_thread(pid: i32) -> bool {
    let status = std::fs::read(format!("/proc/{pid}/status")).unwrap_or_default();
    let status = String::from_utf8_lossy(&status);
    let state = status.lines().find_map(|line| line.strip_prefix("State:"));
    let has_ended = state.is_none_or(|state| state.trim_start().starts_with(['Z', 'X']));
    !has_ended && !suture_os::process::runs_a_program(pid)
}
