//! The newest rows of an endless table.

use std::ops::Range;

#[derive(Debug)]
pub(crate) struct Ring<T, const ROWS: u64> {
    cells: Box<[T]>,
    blank: T,
    pub(super) width: usize,
    /// The index of the newest row.
    pub(super) latest: u64,
}

impl<T: Copy, const ROWS: u64> Ring<T, ROWS> {
    pub(super) fn new(width: usize, blank: T) -> Self {
        Self { cells: vec![blank; width * ROWS as usize].into(), blank, width, latest: 0 }
    }

    fn place(&self, index: u64) -> Option<Range<usize>> {
        let start = (index % ROWS) as usize * self.width;
        (self.latest.checked_sub(index)? < ROWS).then_some(start..start + self.width)
    }

    /// Empty if the row is too old or too new.
    pub(super) fn row(&self, index: u64) -> &[T] {
        &self.cells[self.place(index).unwrap_or_default()]
    }

    /// Makes room for a new row. Empty if the row is too old.
    pub(super) fn row_mut(&mut self, index: u64) -> &mut [T] {
        let new = self.latest + 1..=index;
        self.latest = self.latest.max(index);
        for index in new.rev().take(ROWS as usize) {
            let place = self.place(index).unwrap_or_default();
            self.cells[place].fill(self.blank);
        }
        let place = self.place(index).unwrap_or_default();
        &mut self.cells[place]
    }
}
