//! Symbols of the programs that the tests compile.

/// Address of the symbol of that name.
pub(crate) fn address(build: &suture_elf::Build<'_>, name: &str) -> u64 {
    let symbol = build.symbols().iter().find(|symbol| symbol.name == name && symbol.section.is_some());
    symbol.unwrap_or_else(|| panic!("no symbol {name}")).address
}
