//! Lists the classes of the old jar in a delta, so that a jar into which they were merged takes the delta too.

use std::collections::BTreeSet;

use sha2::{Digest as _, Sha256};
use suture_delta::Delta;

use crate::jar::{Jar, ReaderAt, is_class, on_class_path};

/// The name of the section. Releases that don't know it ignore it.
pub(crate) const SECTION: &str = "old/classes";
const DIGEST_BYTES: usize = 6;

/// A digest of a class's name, and one of its length and checksum.
type Entry = [u8; 2 * DIGEST_BYTES];

fn entry(class: &str, (len, checksum): (u64, u32)) -> Entry {
    let digests = [class, &format!("{len} {checksum}")].map(Sha256::digest);
    std::array::from_fn(|index| digests[index / DIGEST_BYTES][index % DIGEST_BYTES])
}

/// The classes of a jar.
#[derive(Debug, Clone, Default)]
pub struct Contents(BTreeSet<Entry>);

impl Contents {
    /// Those of a delta's old jar. They are empty for the delta of an earlier release.
    pub fn of(delta: &Delta) -> Self {
        Self(delta.content_named(SECTION).unwrap_or_default().as_chunks().0.iter().copied().collect())
    }

    pub(crate) fn of_jar(jar: &Jar<impl ReaderAt>) -> Self {
        let class = |path| Some(entry(on_class_path(path).strip_suffix(".class")?, jar.summary(path)?));
        Self(jar.names().filter(|path| is_class(path)).filter_map(class).collect())
    }

    pub(crate) fn write(self) -> Vec<u8> {
        self.0.into_iter().flatten().collect()
    }

    /// Whether the delta is of an earlier release.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether they include a class with a name such as `org/example/Gate`.
    pub fn has(&self, class: &str) -> bool {
        let mut first = entry(class, (0, 0));
        first[DIGEST_BYTES..].fill(0);
        self.0.range(first..).next().is_some_and(|next| next[..DIGEST_BYTES] == first[..DIGEST_BYTES])
    }

    /// Whether a jar has each of them, unchanged.
    pub fn are_in(&self, jar: &Jar<impl ReaderAt>) -> bool {
        !self.0.is_empty() && self.0.is_subset(&Self::of_jar(jar).0)
    }
}
