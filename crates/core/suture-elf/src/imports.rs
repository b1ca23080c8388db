//! Imported symbols and the values of GOT slots.

use object::read::elf::VersionTable;
use object::{LittleEndian, SymbolIndex, elf};

use crate::symbols::Symbol;

/// A symbol that another module provides.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Import<'d> {
    /// Its name.
    pub name: &'d str,
    /// Its version, if the build asks for one.
    pub version: Option<&'d str>,
}

/// The value that the dynamic loader puts into a word of the build.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Slot<'d> {
    /// The address of an imported symbol, plus an addend.
    Import(Import<'d>, i64),
    /// This address of the build.
    Address(u64),
    /// The value that the resolver at this address of the build returns.
    Resolver(u64),
    /// The thread-pointer offset of a thread-local variable: its offset in the build's own TLS
    /// segment, or the variable of another module.
    TlsOffset(Result<u64, Import<'d>>),
    /// The two-word argument of `__tls_get_addr`. It names an offset in the build's own TLS segment
    /// (0 for its start), or a variable of another module.
    TlsPair(Result<u64, Import<'d>>),
    /// The same for a TLS descriptor.
    TlsDescriptor(Result<u64, Import<'d>>),
    /// Another relocation type. Such a word never counts as equivalent to another.
    Other(u32),
}

/// Where the linker has put `_GLOBAL_OFFSET_TABLE_`; `None` if nothing refers to it.
pub(crate) fn offset_table(symbols: &[Symbol<'_>]) -> Option<u64> {
    let found = symbols.iter().find(|symbol| symbol.name == "_GLOBAL_OFFSET_TABLE_");
    found.map(|symbol| symbol.address).filter(|address| *address != 0)
}

/// The version that each dynamic symbol asks for, or has.
pub(crate) fn versions<'d>(
    table: &VersionTable<'d, elf::FileHeader64<LittleEndian>>,
    count: usize,
) -> Vec<Option<&'d str>> {
    let version = |index: usize| {
        let index = table.version_index(LittleEndian, SymbolIndex(index)).index();
        let version = table.version(index).ok().flatten()?;
        std::str::from_utf8(version.name()).ok().filter(|name| !name.is_empty())
    };
    (0..count).map(version).collect()
}
