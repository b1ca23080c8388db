//! The jump tables of clang's control-flow integrity (`-fsanitize=cfi-icall`).
//!
//! A pointer to a function holds the address of its entry in a table, and each indirect call checks that the pointer
//! lies in the table. The symbol of an entry has the size of the whole table.

use super::{Entity, EntityId, EntityKind, Side};

/// Endings of the names that clang gives the body of such a function, or else its entry.
const SUFFIXES: [&str; 2] = [".cfi", ".cfi_jt"];
/// The length of an entry, and its bytes before the distance of the jump: `jmp`, or `endbr64` and `jmp`. `int3` fills the rest.
const FORMS: [(u64, &[u8]); 2] = [(8, &[0xe9]), (16, &[0xf3, 0x0f, 0x1e, 0xfa, 0xe9])];

impl Side<'_, '_> {
    /// The entries of all tables, ascending, each with its true length.
    pub(crate) fn cfi_entries(&self) -> Vec<(EntityId, u64)> {
        if !self.build.symbols().iter().any(|symbol| SUFFIXES.iter().any(|end| symbol.name.ends_with(end))) {
            return Vec::new();
        }
        let len = |entity: &Entity<'_>| {
            let is_entry = |(len, start): &(u64, &[u8])| {
                let padding = self
                    .build
                    .read(entity.address, *len)
                    .and_then(|bytes| bytes.strip_prefix(*start)?.get(4..));
                entity.size >= *len && padding.is_some_and(|padding| padding.iter().all(|byte| *byte == 0xcc))
            };
            FORMS.into_iter().find(is_entry).map(|(len, _)| len)
        };
        let functions = (0..).zip(&self.entities).filter(|(_, entity)| entity.kind == EntityKind::Function);
        functions.filter_map(|(id, entity)| Some((id, len(entity)?))).collect()
    }
}
