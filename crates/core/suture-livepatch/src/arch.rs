//! What differs between CPUs. Suture patches only processes of its own CPU, and machine code only on x86-64.

mod x86_64;

pub use x86_64::{registers, resume_frame};

/// Why no machine code can be patched on this CPU. Jars can.
pub const OBSTACLE: Option<&str> = if cfg!(target_arch = "x86_64") {
    None
} else {
    Some("Suture can't patch machine code on aarch64 yet, only jars")
};

/// `e_machine` in the ELF files of this CPU.
pub(crate) const MACHINE: u16 = if cfg!(target_arch = "x86_64") { 62 } else { 183 };

/// The loader puts no module above this address. The kernel's own pages lie there.
pub(crate) const ADDRESSES_END: u64 = if cfg!(target_arch = "x86_64") { 1 << 47 } else { 1 << 52 };

#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
compile_error!("Suture runs only on x86-64 and aarch64");
