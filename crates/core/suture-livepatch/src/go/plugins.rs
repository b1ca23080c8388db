//! Finds the changed packages that loaded plugins link. A patch doesn't reach their copies.

use std::collections::BTreeSet;

use suture_delta::go::GoModule;

use super::Runtime;
use crate::memory::MemoryError;

/// The words of a `modulehash`, which begins with the path of a package.
const HASH_WORDS: usize = 5;

impl Runtime<'_> {
    /// The packages that a patch changes and a plugin links.
    pub fn in_plugins<'m>(&self, patch: &'m GoModule<u64>) -> Result<BTreeSet<&'m str>, MemoryError> {
        let mut found = BTreeSet::new();
        let Some(plugins) = &patch.plugins else { return Ok(found) };
        for module in self.modules()?.into_iter().skip(1) {
            let slice = self.words(module.wrapping_add(plugins.hashes), 2)?;
            // The module of a patch has none.
            if slice[1] == 0 {
                continue;
            }
            for [path, len, ..] in
                self.words(slice[0], slice[1].saturating_mul(HASH_WORDS as u64))?.as_chunks::<HASH_WORDS>().0
            {
                for package in plugins.packages.iter().filter(|package| package.len() as u64 == *len) {
                    if self.memory.read_vec(*path, *len)? == package.as_bytes() {
                        found.insert(package.as_str());
                    }
                }
            }
        }
        Ok(found)
    }
}
