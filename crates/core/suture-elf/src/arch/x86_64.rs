//! Every x86-64 relocation type and the value that the linker stores for it.
//!
//! Numbers and formulas: x86-64 psABI, table 4.10, and `include/elf/x86-64.h` of binutils for the
//! last ones. The comparison works from this table alone, and `docs/reference/refusals.md` lists
//! the refused types.

/// A relocation type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RelocationType {
    /// Its number in the file.
    pub number: u32,
    /// Its name in the psABI.
    pub name: &'static str,
    /// Bytes that the linker writes.
    pub len: u8,
    /// The meaning of these bytes.
    pub stored: Stored,
}

/// The value at the place of a relocation in a linked build.
///
/// In the formulas S is the symbol, A the addend, P the place, GOT the global offset table, G the
/// offset of the symbol's slot in it, and L the symbol's PLT stub.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stored {
    /// Nothing: a mark for the linker.
    Nothing,
    /// The size of the symbol, a number like any other.
    Size,
    /// S + A.
    Address,
    /// S + A - P, or L + A - P.
    Distance,
    /// GOT + A - P.
    TableDistance,
    /// S + A - GOT, or L + A - GOT.
    FromTable,
    /// G + GOT + A - P.
    SlotDistance,
    /// G + A.
    SlotFromTable,
    /// The offset of a thread-local variable from the thread pointer, or in its block.
    ThreadOffset,
    /// The distance to the slots by which a thread-local variable is found.
    ThreadSlot,
    /// S + A in fewer bits than an address has.
    Short,
    /// S + A - P in fewer bits than any function needs.
    ShortDistance,
    /// Written by the loader, and never left by the linker.
    Loader,
}

const fn of(number: u32, name: &'static str, len: u8, stored: Stored) -> RelocationType {
    RelocationType { number, name, len, stored }
}

/// All types, sorted by number.
pub const TYPES: [RelocationType; 54] = [
    of(0, "R_X86_64_NONE", 0, Stored::Nothing),
    of(1, "R_X86_64_64", 8, Stored::Address),
    of(2, "R_X86_64_PC32", 4, Stored::Distance),
    of(3, "R_X86_64_GOT32", 4, Stored::SlotFromTable),
    of(4, "R_X86_64_PLT32", 4, Stored::Distance),
    of(5, "R_X86_64_COPY", 0, Stored::Loader),
    of(6, "R_X86_64_GLOB_DAT", 8, Stored::Loader),
    of(7, "R_X86_64_JUMP_SLOT", 8, Stored::Loader),
    of(8, "R_X86_64_RELATIVE", 8, Stored::Loader),
    of(9, "R_X86_64_GOTPCREL", 4, Stored::SlotDistance),
    of(10, "R_X86_64_32", 4, Stored::Address),
    of(11, "R_X86_64_32S", 4, Stored::Address),
    of(12, "R_X86_64_16", 2, Stored::Short),
    of(13, "R_X86_64_PC16", 2, Stored::ShortDistance),
    of(14, "R_X86_64_8", 1, Stored::Short),
    of(15, "R_X86_64_PC8", 1, Stored::ShortDistance),
    of(16, "R_X86_64_DTPMOD64", 8, Stored::Loader),
    of(17, "R_X86_64_DTPOFF64", 8, Stored::ThreadOffset),
    of(18, "R_X86_64_TPOFF64", 8, Stored::ThreadOffset),
    of(19, "R_X86_64_TLSGD", 4, Stored::ThreadSlot),
    of(20, "R_X86_64_TLSLD", 4, Stored::ThreadSlot),
    of(21, "R_X86_64_DTPOFF32", 4, Stored::ThreadOffset),
    of(22, "R_X86_64_GOTTPOFF", 4, Stored::ThreadSlot),
    of(23, "R_X86_64_TPOFF32", 4, Stored::ThreadOffset),
    of(24, "R_X86_64_PC64", 8, Stored::Distance),
    of(25, "R_X86_64_GOTOFF64", 8, Stored::FromTable),
    of(26, "R_X86_64_GOTPC32", 4, Stored::TableDistance),
    of(27, "R_X86_64_GOT64", 8, Stored::SlotFromTable),
    of(28, "R_X86_64_GOTPCREL64", 8, Stored::SlotDistance),
    of(29, "R_X86_64_GOTPC64", 8, Stored::TableDistance),
    of(30, "R_X86_64_GOTPLT64", 8, Stored::SlotFromTable),
    of(31, "R_X86_64_PLTOFF64", 8, Stored::FromTable),
    of(32, "R_X86_64_SIZE32", 4, Stored::Size),
    of(33, "R_X86_64_SIZE64", 8, Stored::Size),
    of(34, "R_X86_64_GOTPC32_TLSDESC", 4, Stored::ThreadSlot),
    of(35, "R_X86_64_TLSDESC_CALL", 0, Stored::Nothing),
    of(36, "R_X86_64_TLSDESC", 16, Stored::Loader),
    of(37, "R_X86_64_IRELATIVE", 8, Stored::Loader),
    of(38, "R_X86_64_RELATIVE64", 8, Stored::Loader),
    of(39, "R_X86_64_PC32_BND", 4, Stored::Distance),
    of(40, "R_X86_64_PLT32_BND", 4, Stored::Distance),
    of(41, "R_X86_64_GOTPCRELX", 4, Stored::SlotDistance),
    of(42, "R_X86_64_REX_GOTPCRELX", 4, Stored::SlotDistance),
    of(43, "R_X86_64_CODE_4_GOTPCRELX", 4, Stored::SlotDistance),
    of(44, "R_X86_64_CODE_4_GOTTPOFF", 4, Stored::ThreadSlot),
    of(45, "R_X86_64_CODE_4_GOTPC32_TLSDESC", 4, Stored::ThreadSlot),
    of(46, "R_X86_64_CODE_5_GOTPCRELX", 4, Stored::SlotDistance),
    of(47, "R_X86_64_CODE_5_GOTTPOFF", 4, Stored::ThreadSlot),
    of(48, "R_X86_64_CODE_5_GOTPC32_TLSDESC", 4, Stored::ThreadSlot),
    of(49, "R_X86_64_CODE_6_GOTPCRELX", 4, Stored::SlotDistance),
    of(50, "R_X86_64_CODE_6_GOTTPOFF", 4, Stored::ThreadSlot),
    of(51, "R_X86_64_CODE_6_GOTPC32_TLSDESC", 4, Stored::ThreadSlot),
    of(250, "R_X86_64_GNU_VTINHERIT", 0, Stored::Nothing),
    of(251, "R_X86_64_GNU_VTENTRY", 0, Stored::Nothing),
];

/// The type with this number; `None` for an unknown one.
pub fn find(number: u32) -> Option<&'static RelocationType> {
    let at = TYPES.binary_search_by_key(&number, |known| known.number).ok()?;
    TYPES.get(at)
}

/// The name of the type with this number, for display.
pub fn name(number: u32) -> String {
    find(number).map_or_else(|| format!("relocation type {number}"), |known| known.name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_unique_and_named() {
        assert!(TYPES.is_sorted_by(|a, b| a.number < b.number));
        assert!((0..=51).all(|number| find(number).is_some()), "the psABI has them all");
        let known =
            [(1, "64"), (25, "GOTOFF64"), (31, "PLTOFF64"), (42, "REX_GOTPCRELX"), (50, "CODE_6_GOTTPOFF")];
        for (number, short) in known {
            assert_eq!(name(number), format!("R_X86_64_{short}"));
        }
        assert_eq!(name(52), "relocation type 52");
    }

    #[test]
    fn the_manual_names_the_refused_types() {
        let page = include_str!("../../../../../docs/reference/refusals.md");
        let section = page.split("\n## ").find(|section| section.starts_with("Relocations")).unwrap();
        for known in TYPES {
            let is_named = section.contains(&format!("`{}`", known.name.trim_start_matches("R_X86_64_")));
            let is_refused = matches!(
                known.stored,
                Stored::Short | Stored::ShortDistance | Stored::Loader | Stored::TableDistance
            );
            assert_eq!(is_named, is_refused, "{}", known.name);
        }
    }
}
