//! A sorted list of fixed capacity. Equal contents give equal values and equal encodings.

use core::fmt;
use core::hash::{Hash, Hasher};

/// An entry that a list holds at most once for each key.
pub(crate) trait Keyed: Copy {
    type Key: Ord;

    fn key(&self) -> Self::Key;
}

#[derive(Clone, Copy)]
pub(crate) struct List<T, const N: usize> {
    entries: [Option<T>; N],
    len: usize,
}

impl<T: Copy, const N: usize> List<T, N> {
    pub(crate) const fn new() -> Self {
        Self { entries: [None; N], len: 0 }
    }
}

impl<T, const N: usize> List<T, N> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn is_full(&self) -> bool {
        self.len == N
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> + Clone {
        self.entries[..self.len].iter().flatten()
    }

    /// Keeps the entries that `keep` accepts. It may change them, but not their keys.
    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&mut T) -> bool) {
        let mut kept = 0;
        for index in 0..self.len {
            if self.entries[index].as_mut().is_some_and(&mut keep) {
                self.entries.swap(kept, index);
                kept += 1;
            }
        }
        self.len = kept;
    }
}

impl<T: Keyed, const N: usize> List<T, N> {
    fn search(&self, key: &T::Key) -> Result<usize, usize> {
        self.entries[..self.len].binary_search_by(|entry| entry.as_ref().map(T::key).as_ref().cmp(&Some(key)))
    }

    pub(crate) fn get(&self, key: &T::Key) -> Option<&T> {
        self.entries[self.search(key).ok()?].as_ref()
    }

    /// Adds the entry or replaces the one with its key. Returns false if there is no room.
    pub(crate) fn put(&mut self, entry: T) -> bool {
        match self.search(&entry.key()) {
            Ok(index) => self.entries[index] = Some(entry),
            Err(_) if self.is_full() => return false,
            Err(index) => {
                self.entries.copy_within(index..self.len, index + 1);
                self.entries[index] = Some(entry);
                self.len += 1;
            }
        }
        true
    }
}

impl<T: Copy, const N: usize> Default for List<T, N> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T: PartialEq, const N: usize> PartialEq for List<T, N> {
    fn eq(&self, other: &Self) -> bool {
        self.entries[..self.len] == other.entries[..other.len]
    }
}

impl<T: Eq, const N: usize> Eq for List<T, N> {}

impl<T: Hash, const N: usize> Hash for List<T, N> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.entries[..self.len].hash(state);
    }
}

impl<T: fmt::Debug, const N: usize> fmt::Debug for List<T, N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}
