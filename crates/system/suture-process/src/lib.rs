//! Executes the steps of an operation on a live process.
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
//! All `unsafe` code of this crate is in the `sys` module, with its justification. System calls
//! pass through one wrapper, so that a test can kill the patcher after each.
//!
//! # Process-wide effects
//!
//! This crate changes the calling process and does not undo every change. A server should therefore
//! call [`operate`] in a short-lived helper process.
//!
//! - **Signals.** [`operate`] ignores `SIGXFSZ` and installs an empty handler for `SIGRTMIN + 7`,
//!   without `SA_RESTART`. Neither is restored. Timers send that signal to threads that wait for a
//!   tracee, so it must not be blocked. A thread briefly blocks all signals to start a CPU stopper.
//!   `SIGTSTP`, `SIGTTIN` and `SIGTTOU` are ignored while an operation runs.
//! - **Priorities.** Where permitted, [`operate`] runs the calling thread as `SCHED_IDLE`, and as
//!   `SCHED_FIFO` during a stop, then restores it. [`use_idle_priority`], [`use_realtime_priority`]
//!   and [`use_normal_priority`] make lasting changes, which new threads inherit.
//! - **Threads.** Each stop starts tracer threads. The first use of idle priority starts a watchdog
//!   thread that never exits. If any `SCHED_IDLE` thread starves, the watchdog raises all of them,
//!   including the caller's own. Idle priority then stays disabled, as after
//!   [`use_realtime_priority`].
//! - **Children and `waitpid`.** Tracees raise `SIGCHLD` and are waited for by id. A concurrent
//!   `waitpid(-1)` would steal their stops. A CPU hold starts one `CLONE_VM` child per CPU and
//!   reaps it with `__WALL`. [`user_name`] may run `getent`.
//! - **ptrace.** After an error, a borrowed thread may stay attached until the calling thread
//!   exits.
//! - **Globals.** [`interrupt`] affects all current and future operations and cannot be reset.
//!   [`calls_made`] counts for the whole process. [`leave_out_name_services`] permanently overrides
//!   the NSS configuration for users and hosts.
//! - **Memory.** A one-time probe rewrites a read-only byte with its own value through
//!   `/proc/self/mem`.
//! - **Environment.** The test hook `SUTURE_FAULT` is read once. It sends `SIGKILL` to the calling
//!   process or to the PID that it names.
//!
//! The caller's resource limits and CPU affinity do not change: only the CPU stoppers pin
//! themselves.
//!
//! Four effects reach the whole machine:
//!
//! - A CPU hold briefly keeps all normal-priority threads from running.
//! - Parts of an operation keep CPUs out of deep idle states (`/dev/cpu_dma_latency`).
//! - [`Readiness`] adds a few nanoseconds to each context switch.
//! - [`StopSignals`] has the kernel compare each signal with four numbers.

mod access;
mod address_space;
mod arch;
mod backoff;
mod cgroup;
mod cgroup_memory;
mod config;
mod content_id;
mod copies;
mod coverage;
mod cpus;
mod deadline;
mod events;
mod executor;
mod freezer;
mod go;
mod inspection;
mod install;
mod journal;
mod limits;
mod lock;
mod loop_check;
mod memory;
mod operation;
mod overwrites;
mod pages;
mod patchability;
mod pending_call;
mod plan;
mod point;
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
mod unwinders;
mod writer;

pub use config::Config;
pub use coverage::{Coverage, Entry};
pub use deadline::{interrupt, is_interrupted};
pub use events::{ProcessEvent, ProcessEvents};
pub use go::Remaining;
pub use operation::operate;
pub use patchability::Patchability;
pub use request::{Patch, Request};
pub use suture_livepatch::arch::OBSTACLE as CPU_OBSTACLE;
pub use sys::{
    Readiness, StopSignals, calls_made, leave_out_name_services, use_idle_priority, use_normal_priority,
    use_realtime_priority, user_name,
};
pub use target::TargetProcess;

/// Begins to record which processes are asked to stop or to reload.
///
/// # Errors
/// The kernel has no tracepoints, or this process lacks `CAP_SYS_ADMIN`.
pub fn watch_stop_signals() -> std::io::Result<StopSignals> {
    let cpus = cpus::Cpus::online().ok_or_else(|| std::io::Error::other("the CPUs can't be listed"))?;
    StopSignals::watch(&cpus.numbers)
}
