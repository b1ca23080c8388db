//! Finds lines that may be unreadable refusals.
//!
//! Damaging a refusal must not unblock a patch. No decision is made if:
//! - A line is not an envelope.
//! - A signature does not verify with the trusted key that it names.
//! - A trusted principal signed an unparsable statement that may be a refusal.
//!
//! Statements by untrusted signers block nothing.

use std::fmt;

use suture_trust::{Lines, Verified};

/// Maximum number of lines that are named.
const SHOWN_MAX: usize = 8;

/// Lines of a file of statements that may be refusals.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnverifiableLines(Vec<UnverifiableLine>);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct UnverifiableLine {
    /// Line number, from 1.
    line: usize,
    why: String,
}

/// The lines that may be refusals of somebody in the trust root, if there are any.
pub(crate) fn unverifiable_lines(verified: &Verified, lines: &Lines) -> Option<UnverifiableLines> {
    let unread = lines.unread.iter().map(|unread| UnverifiableLine {
        line: unread.line,
        why: format!("it is not a DSSE envelope: {}", unread.why),
    });
    let line = |index: usize| lines.envelopes.get(index).map_or(0, |(line, _)| *line);
    let rejections = verified.unverifiable();
    let rejections = rejections
        .map(|rejected| UnverifiableLine { line: line(rejected.index), why: rejected.reason.to_string() });
    let mut unverifiable_lines: Vec<UnverifiableLine> = unread.chain(rejections).collect();
    unverifiable_lines.sort();
    unverifiable_lines.dedup();
    (!unverifiable_lines.is_empty()).then_some(UnverifiableLines(unverifiable_lines))
}

impl fmt::Display for UnverifiableLines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (number, UnverifiableLine { line, why }) in self.0.iter().take(SHOWN_MAX).enumerate() {
            let end = if number == 0 { "" } else { "\n" };
            write!(f, "{end}line {line}: {why}")?;
        }
        match self.0.len().saturating_sub(SHOWN_MAX) {
            0 => Ok(()),
            more => write!(f, "\nand {more} more lines"),
        }
    }
}
