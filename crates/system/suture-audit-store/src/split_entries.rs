//! Splits an operation that is too large for one entry across several entries.

use suture_audit_log::{Draft, EntryError, Time};

use crate::error::Error;

/// Splits the subjects of oversized drafts until each draft fits, preserving order.
///
/// # Errors
/// A draft is invalid, or too long even with one subject.
pub(crate) fn split_to_fit(drafts: &[Draft], when: Time) -> Result<Vec<Draft>, Error> {
    let mut fitting = Vec::with_capacity(drafts.len());
    let mut left: Vec<Draft> = drafts.iter().rev().cloned().collect();
    while let Some(draft) = left.pop() {
        match draft.at(when).encode() {
            Ok(_) => fitting.push(draft),
            Err(EntryError::TooLong(_)) if draft.subjects.len() > 1 => {
                let mut first = draft;
                let second = first.subjects.split_off(first.subjects.len() / 2);
                left.push(Draft { subjects: second, ..first.clone() });
                left.push(first);
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(fitting)
}
