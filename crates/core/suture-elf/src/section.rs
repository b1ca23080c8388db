//! One section of a build, and the bound on its addresses.

use object::elf;

/// One past the last address that a program can have (47 bits, psABI §3.3.2).
pub(crate) const ADDRESSES_END: u64 = 1 << 47;

/// A section.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Section<'d> {
    /// Its name.
    pub name: &'d str,
    /// Its index in the file.
    pub index: u32,
    /// Virtual address; 0 if it is not loaded.
    pub address: u64,
    /// Size in memory, in bytes.
    pub size: u64,
    /// `SHF_*`.
    pub flags: u64,
    /// `SHT_*`.
    pub kind: u32,
    /// Alignment, in bytes.
    pub align: u64,
    /// Its bytes in the file, compressed if [`Section::is_compressed`]; empty for `.bss`.
    pub data: &'d [u8],
}

impl Section<'_> {
    /// Whether it is part of the program in memory.
    pub fn is_loaded(&self) -> bool {
        self.flags & elf::SHF_ALLOC.0 != 0
    }

    /// Whether the program may write to it, once relocated or at any time.
    pub fn is_writable(&self) -> bool {
        self.flags & elf::SHF_WRITE.0 != 0
    }

    /// Whether it holds code.
    pub fn is_code(&self) -> bool {
        self.flags & elf::SHF_EXECINSTR.0 != 0
    }

    /// Whether it holds PLT stubs, which the linker has made.
    pub fn is_linkage_table(&self) -> bool {
        self.name.starts_with(".plt") || self.name == ".iplt"
    }

    /// Whether its variables exist once for each thread.
    pub fn is_tls(&self) -> bool {
        self.flags & elf::SHF_TLS.0 != 0
    }

    /// Whether its bytes are compressed.
    pub fn is_compressed(&self) -> bool {
        self.flags & elf::SHF_COMPRESSED.0 != 0
    }

    /// Whether `address` lies in it.
    pub fn contains(&self, address: u64) -> bool {
        address.wrapping_sub(self.address) < self.size
    }
}
