//! The CPUs whose files Suture reads.

use object::elf;

/// A 64-bit, little-endian CPU.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cpu {
    /// Suture patches its machine code.
    X86_64,
    /// Suture only identifies and rebuilds its programs.
    Aarch64,
}

impl Cpu {
    /// The CPU that the header of an ELF file names.
    pub fn of_file(data: &[u8]) -> Option<Self> {
        let header = data.strip_prefix(b"\x7fELF\x02\x01")?;
        match u16::from_le_bytes(*header.get(12..)?.first_chunk()?) {
            machine if machine == elf::EM_X86_64.0 => Some(Self::X86_64),
            machine if machine == elf::EM_AARCH64.0 => Some(Self::Aarch64),
            _ => None,
        }
    }

    /// Its name for `uname` and for Rust.
    pub fn name(self) -> &'static str {
        match self {
            Self::X86_64 => "x86_64",
            Self::Aarch64 => "aarch64",
        }
    }

    /// The kind of the dynamic relocation that adds the load address.
    pub fn relative(self) -> u32 {
        match self {
            Self::X86_64 => elf::R_X86_64_RELATIVE.0,
            Self::Aarch64 => elf::R_AARCH64_RELATIVE.0,
        }
    }
}
