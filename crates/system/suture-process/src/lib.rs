//! Carries out the steps of an operation on a live process.
//!
//! ```text
//!  target          what the process is: maps, modules, patch images   (reads only)
//!  plan            what a request means for it                        (reads only)
//!  operation       the loop: ask the step machine, carry out, answer
//!  executor        carries out one effect
//!    ├─ install, remote_call       on one borrowed thread
//!    └─ stop_the_world, tracee     on all threads at once
//!  sys, memory, proc               the kernel
//! ```
//!
//! All `unsafe` of the project stands in [`sys`](crate) with its reasons, behind one funnel for system
//! calls, so that a test can kill the patcher behind each of them.

mod access;
mod address_space;
mod cgroup;
mod cgroup_memory;
mod config;
mod copies;
mod cpus;
mod deadline;
mod events;
mod executor;
mod freezer;
mod install;
mod journal;
mod limits;
mod lock;
mod memory;
mod operation;
mod overwrites;
mod pages;
mod patchability;
mod pending_call;
mod plan;
mod proc;
mod remote_call;
mod replacement;
mod request;
mod seccomp_check;
mod stack_check;
mod startup;
mod static_symbols;
mod stop_the_world;
mod symbol_scope;
mod symbolize;
mod sys;
mod syscalls;
mod target;
mod tracee;
mod transaction;
mod writer;

pub use config::Config;
pub use deadline::{interrupt, is_interrupted};
pub use events::{ProcessEvent, ProcessEvents};
pub use operation::operate;
pub use patchability::Patchability;
pub use request::{Patch, Request};
pub use sys::{
    Readiness, calls_made, effective_uid, leave_out_name_services, use_idle_priority, use_normal_priority,
    use_realtime_priority, user_name,
};
pub use target::TargetProcess;

/// Ids of all processes of this PID namespace, ascending.
pub fn processes() -> std::io::Result<Vec<i32>> {
    proc::processes()
}

/// Whether a process runs a program: it is neither gone, nor ended, nor a thread of the kernel. One that hides is taken for such.
pub fn runs_a_program(pid: i32) -> bool {
    proc::runs_a_program(pid)
}

/// The path of the program that a process runs, as it was when it was started.
pub fn program(pid: i32) -> std::io::Result<std::path::PathBuf> {
    std::fs::read_link(proc::path(pid, "exe"))
}

/// How long ago a process was started; nothing if it is gone.
pub fn age(pid: i32) -> Option<std::time::Duration> {
    proc::age(pid).ok()
}

/// Processor time that a process has used; nothing if it is gone.
pub fn cpu_time(pid: i32) -> Option<std::time::Duration> {
    proc::cpu_time(pid).ok()
}

/// Memory of a process that is not swapped out, in bytes; nothing if it is gone.
pub fn memory_in_use(pid: i32) -> Option<u64> {
    proc::resident_bytes(pid).ok()
}

/// Name of a process.
pub fn process_name(pid: i32) -> String {
    proc::name(pid)
}
