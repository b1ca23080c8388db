//! Gives a delta another id when its bundle replaces one that may have the same delta.
//!
//! A node switches each bundle as a whole, and tells its patches by their ids. So two bundles must not share a delta.

use suture_bundle::Payload;
use suture_delta::format;
use suture_delta::model::Delta;
use suture_proposal::bundle::Made;

use crate::Failure;

const NOTE: &str = "it replaces the patches in the bundle ";
const DIGITS: usize = 16;

/// The beginning of the SHA-256 of the replaced bundle, if the notes of a delta have one.
pub fn replaced(notes: &[String]) -> Option<&str> {
    let is_digest = |text: &&str| text.len() == DIGITS && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    notes.last()?.strip_prefix(NOTE).filter(is_digest)
}

pub(crate) fn mark(delta: &mut Delta, replaced: &str) {
    delta.meta.report.notes.push(format!("{NOTE}{replaced:.DIGITS$}"));
}

/// Names the bundle with the SHA-256 `replaced` in each delta. Their code stays as it is.
pub fn renew(made: &mut Made, replaced: &str) -> Result<(), Failure> {
    let failed = |why: &dyn std::fmt::Display| Failure::unexpected("the delta can't be written").why(why);
    for delta in &mut made.deltas {
        let mut read = format::read(&delta.bytes).map_err(|error| failed(&error))?;
        mark(&mut read, replaced);
        delta.bytes = format::write(&read).map_err(|error| failed(&error))?;
        delta.facts = Payload::read(&delta.bytes).map_err(|error| failed(&error))?.1;
    }
    Ok(())
}
