//! What differs between CPUs. Suture patches only processes of its own CPU.

#[cfg(target_arch = "x86_64")]
mod x86_64;

#[cfg(target_arch = "x86_64")]
pub use x86_64::{registers, resume_frame};
