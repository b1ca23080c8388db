//! The sentences of an audit, bounded in number and length.

use suture_fleet_api::node::MemoryAudit;
use suture_text::page::clean;

/// Most sentences of each kind for one process, so that it can't hide the others.
const OF_PROCESS_MAX: usize = 12;
/// Most sentences of each kind in an audit.
const LINES_MAX: usize = 50;
const LINE_BYTES_MAX: usize = 400;

/// What differs, and what couldn't be compared.
#[derive(Default)]
pub(in crate::engine) struct Findings {
    pub(in crate::engine) drift: Vec<String>,
    pub(in crate::engine) unchecked: Vec<String>,
}

impl Findings {
    /// Adds the findings in one process.
    pub(in crate::engine) fn add(&mut self, process: &str, found: Self) {
        for (all, lines) in [(&mut self.drift, found.drift), (&mut self.unchecked, found.unchecked)] {
            all.extend(at_most(OF_PROCESS_MAX, lines).map(|line| format!("{process}: {line}")));
        }
    }

    pub(in crate::engine) fn into_audit(self, processes: u32) -> MemoryAudit {
        let [drift, unchecked] = [self.drift, self.unchecked]
            .map(|lines| at_most(LINES_MAX, lines).map(|line| printable(&line)).collect());
        MemoryAudit { id: String::new(), processes, drift, unchecked }
    }
}

fn at_most(count: usize, mut lines: Vec<String>) -> impl Iterator<Item = String> {
    if lines.len() > count {
        let more = lines.drain(count - 1..).count();
        lines.push(format!("{more} more findings are left out"));
    }
    lines.into_iter()
}

/// A process chooses the names in a sentence.
fn printable(line: &str) -> String {
    let mut line = clean(line);
    if line.len() > LINE_BYTES_MAX {
        line.truncate(line.floor_char_boundary(LINE_BYTES_MAX - '…'.len_utf8()));
        line.push('…');
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_audit_is_bounded_and_says_so() {
        let mut all = Findings::default();
        for _ in 0..10 {
            all.add("p", Findings { drift: vec!["\x1bé".repeat(500); 100], unchecked: Vec::new() });
        }
        let drift = all.into_audit(10).drift;
        assert_eq!(drift[OF_PROCESS_MAX - 1], "p: 89 more findings are left out");
        assert_eq!(drift[LINES_MAX - 1..], ["71 more findings are left out"]);
        assert!(drift.iter().all(|line| line.len() <= LINE_BYTES_MAX && !line.contains('\x1b')));
    }
}
