//! Plans live patching: turns a process snapshot and a delta into steps and journal records.
//!
//! ```text
//!  /proc/PID/maps, memory ──► maps, modules, image ─┐
//!                                                   ├─► install (placement, link, resolve) ─► operation ─► effects
//!  delta ───────────────────────────────────────────┘                                            ▲
//!  registers and stacks of stopped threads ──► unwind, stack_check ───────────────────── verdict ┘
//! ```
//!
//! Everything that can be known before the process is stopped is computed here from bytes; the
//! crate `suture-process` fetches the bytes and carries out the effects. Two invariants hold even
//! if the patcher is killed. A process runs wholly old or wholly new code ([`switch`]), and a
//! borrowed thread resumes by itself ([`arch::resume_frame`]).
#![forbid(unsafe_code)]

pub mod arch;
pub mod constants;
mod direction;
pub mod dispatch;
pub mod drift;
pub mod go;
pub mod holders;
pub mod hooks;
pub mod image;
pub mod install;
pub mod joint;
pub mod link;
pub mod loops;
pub mod maps;
pub mod memory;
pub mod modules;
pub mod operation;
pub mod outcome;
pub mod placement;
pub mod reentrancy;
pub mod resolve;
pub mod seccomp;
pub mod stack_check;
pub mod switch;
pub mod symbol_file;
pub mod unwind;
pub mod variables;
