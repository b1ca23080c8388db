//! The variable through which a patch asks for its point of activation. `hooks/include/suture-point.h` describes it.

use suture_patch::POINT_SYMBOL;

use crate::model::{Delta, SectionKind, SymbolKind};

/// Its length: a state, a position, and the highest position that got the old rule.
pub const POINT_LEN: u64 = 24;

impl Delta {
    /// The indexes of the symbols that are such variables. One of a base patch is not among them.
    pub fn points(&self) -> impl Iterator<Item = usize> {
        let is_writable = |section: u32| {
            self.sections
                .get(section as usize)
                .is_some_and(|own| matches!(own.kind, SectionKind::Data | SectionKind::Bss))
        };
        let points = self.symbols.iter().enumerate().filter(move |(_, own)| {
            (own.kind, own.size) == (SymbolKind::Object, POINT_LEN)
                && own.name.contains(POINT_SYMBOL)
                && is_writable(own.section)
        });
        points.map(|(index, _)| index)
    }
}
