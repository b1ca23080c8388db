//! Records operations that run without holding the log open.
//!
//! A pending record is written at the start. The same process, or a later writer, appends the
//! entries after the end.

use suture_audit_log::{Draft, Signer, Time};

use super::{Appended, Log};
use crate::batch::{self, BATCH_ENTRIES_MAX};
use crate::error::Error;
use crate::orphaned::{self, Found, LockedRecord, Unusable};
use crate::pending::Pending;
use crate::pending_record::RecordId;
use crate::split_entries::split_to_fit;

/// The result of recovering the pending records of exited processes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Settled {
    /// How many were added.
    pub count: usize,
    /// Files that could not be appended. They are left in place.
    pub unusable: Vec<Unusable>,
}

/// A batch of entries that replace pending records.
#[derive(Default)]
struct Batch {
    drafts: Vec<Draft>,
    held: Vec<LockedRecord>,
    marks: Vec<RecordId>,
}

impl Log {
    /// Durably records the start of an operation. `drafts` describes it as far as known.
    ///
    /// # Errors
    /// The clock went back, a draft is invalid, or the write failed. The caller must not start the
    /// operation then.
    pub fn begin(&self, now: Time, drafts: &[Draft]) -> Result<Pending, Error> {
        self.takes(now)?;
        Pending::begin_in(&self.layout, self.key.name(), now, drafts)
    }

    /// Adds the entries of an operation that has ended by `now`.
    ///
    /// # Errors
    /// As for [`Self::append`]. The pending record then remains for [`Self::settle`].
    pub fn finish<S: Signer + ?Sized>(
        &mut self,
        now: Time,
        drafts: &[Draft],
        signer: &S,
        pending: &Pending,
    ) -> Result<Appended, Error> {
        let drafts = split_to_fit(drafts, now)?;
        let appended = self.append_for(now, &drafts, signer, vec![pending.mark().clone()])?;
        // If removal fails, the next writer removes the record on opening the log.
        let _ = pending.remove();
        Ok(appended)
    }

    /// Appends the orphaned pending records of this log and its predecessors, in as few batches as
    /// possible.
    ///
    /// # Errors
    /// As for [`Self::append`], or `pending/` cannot be read. Records that were not appended
    /// remain.
    pub fn settle<S: Signer + ?Sized>(&mut self, now: Time, signer: &S) -> Result<Settled, Error> {
        let mut settled = Settled::default();
        let mut batch = Batch::default();
        for found in orphaned::scan(&self.location(), &self.predecessors)? {
            let (held, noted) = match found {
                Found::Operation(held, noted) => (held, noted),
                Found::NotBegun(held) => {
                    held.remove()?;
                    continue;
                }
                Found::Unusable(unusable) => {
                    settled.unusable.push(unusable);
                    continue;
                }
            };
            let drafts = match split_to_fit(&noted.late_drafts(self.key.name()), now) {
                Ok(drafts) if drafts.len() <= BATCH_ENTRIES_MAX => drafts,
                Ok(drafts) => {
                    settled.unusable.push(held.unusable(Error::BatchTooLarge(drafts.len())));
                    continue;
                }
                Err(error) => {
                    settled.unusable.push(held.unusable(error));
                    continue;
                }
            };
            if batch.drafts.len() + drafts.len() > BATCH_ENTRIES_MAX {
                settled.count += self.add(now, signer, std::mem::take(&mut batch))?;
            }
            batch.drafts.extend(drafts);
            batch.held.push(held);
            batch.marks.push(noted.mark);
        }
        settled.count += self.add(now, signer, batch)?;
        Ok(settled)
    }

    /// Appends a batch, removes its pending records and returns their number.
    fn add<S: Signer + ?Sized>(&mut self, now: Time, signer: &S, batch: Batch) -> Result<usize, Error> {
        if batch.marks.is_empty() {
            return Ok(0);
        }
        self.append_for(now, &batch.drafts, signer, batch.marks)?;
        for held in &batch.held {
            let _ = held.remove();
        }
        Ok(batch.held.len())
    }

    /// Announces and appends a batch that replaces pending records.
    fn append_for<S: Signer + ?Sized>(
        &mut self,
        now: Time,
        drafts: &[Draft],
        signer: &S,
        marks: Vec<RecordId>,
    ) -> Result<Appended, Error> {
        self.takes(now)?;
        if self.is_poisoned {
            return Err(Error::Poisoned);
        }
        let announced = batch::announce(&self.layout, self.size(), marks);
        let appended = announced.and_then(|()| self.append(now, drafts, signer));
        // Force a reopen, which cancels the announcement of an uncommitted batch.
        self.is_poisoned |= appended.is_err();
        appended
    }
}
