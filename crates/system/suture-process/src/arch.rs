//! What differs between CPUs. Suture patches only processes of its own CPU.

#[cfg(target_arch = "x86_64")]
mod x86_64;

#[cfg(target_arch = "x86_64")]
pub(crate) use x86_64::stubs;
