//! Explains refusals with context that `suture-process` lacks: the named patch, the delta's new
//! build, and the kind of process.

use suture_livepatch::outcome::Refusal;

use super::patch_name::Part;
use crate::Failure;

/// A refusal, worded for the user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Explanation {
    /// The reason.
    pub reason: String,
    /// The remedy, in one sentence.
    pub help: String,
}

/// Explains why nothing could be done with a process.
pub fn explain(pid: i32, refusal: &Refusal) -> Explanation {
    let new = |reason: String, help: &str| Explanation { reason, help: help.to_owned() };
    match refusal {
        Refusal::Unsupported(_) if is_kernel_thread(pid) => new(
            "it is a thread of the kernel and runs no program".to_owned(),
            "choose a process that runs a program; `suture ps` lists them",
        ),
        _ => new(refusal.to_string(), refusal.help()),
    }
}

/// Like [`explain`], with the context of a patch.
pub fn explain_for(pid: i32, part: &Part<'_>, refusal: &Refusal) -> Explanation {
    match (refusal, part) {
        (Refusal::WrongBuild { found, .. }, Part::Delta(delta, _)) => {
            let new = &delta.meta.new.build_id;
            match found.iter().find(|(_, build_id)| build_id == new) {
                Some((name, _)) => Explanation {
                    reason: format!("{name} is already build {new}, which the delta calls the new one"),
                    help: "if that is the build without the fix, make the delta again with --old and --new exchanged"
                        .to_owned(),
                },
                None => explain(pid, refusal),
            }
        }
        (Refusal::NotApplied, Part::Delta(_, id) | Part::Id(id)) => Explanation {
            reason: format!("the process has no patch with the id {id}"),
            help: format!("`suture ps --pid {pid}` lists the patches that it has"),
        },
        _ => explain(pid, refusal),
    }
}

/// Adds the explanation of a refusal to `failure`.
pub fn because(failure: Failure, pid: i32, refusal: &Refusal) -> Failure {
    let Explanation { reason, help } = explain(pid, refusal);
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
