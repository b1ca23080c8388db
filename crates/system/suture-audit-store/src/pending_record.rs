//! The line format of a pending record.
//!
//! The first line names the log and the file, and holds the initial entries. It is synced before
//! the operation starts. Later lines hold only changes, so the file grows linearly.
//!
//! Lines are numbered. After a gap from a power loss or full disk, lines are skipped until one
//! holds the complete state.

use std::cmp::Ordering;

use serde::{Deserialize, Serialize};
use suture_audit_log::{Draft, Entry, Subject, Time, Value};

/// Version of this format.
const VERSION: u64 = 2;

/// The parsed pending record of an operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Noted {
    /// When it was begun.
    pub begun: Time,
    /// The end time, if one was recorded.
    pub ended: Option<Time>,
    /// The last recorded entries.
    pub entries: Vec<Entry>,
    pub(crate) mark: RecordId,
}

/// The identity of a pending record. `id` is unique.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RecordId {
    /// Origin of the log beside which it was made.
    pub(crate) log: String,
    /// Name of its file.
    pub(crate) name: String,
    pub(crate) id: String,
}

/// The result of parsing a file in `pending/`.
pub(crate) enum Content {
    /// Its first line is not whole, so the operation was not begun.
    NotBegun,
    Noted(Noted),
    /// The file is not a valid record, for this reason.
    Unusable(String),
}

#[derive(Serialize, Deserialize)]
struct First {
    v: u64,
    #[serde(flatten)]
    mark: RecordId,
    begun: Time,
    entries: Vec<Entry>,
}

/// A line after the first.
#[derive(Serialize, Deserialize)]
struct Later {
    /// Its number, the first line being 0.
    line: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ended: Option<Time>,
    /// The current number of entries.
    count: usize,
    changes: Vec<Change>,
}

/// An update to one entry.
#[derive(Serialize, Deserialize)]
struct Change {
    entry: usize,
    /// Number of leading subjects that are unchanged.
    keep: usize,
    /// The new entry without those subjects.
    now: Entry,
}

/// The first line.
pub(crate) fn first_line(mark: &RecordId, begun: Time, entries: Vec<Entry>) -> serde_json::Result<Vec<u8>> {
    serde_json::to_vec(&First { v: VERSION, mark: mark.clone(), begun, entries })
}

/// Encodes the change from `before` to `after`. Without `before`, encodes the complete state.
pub(crate) fn later_line(
    line: u64,
    before: Option<&[Entry]>,
    after: &[Entry],
    ended: Option<Time>,
) -> serde_json::Result<Vec<u8>> {
    let before = before.unwrap_or_default();
    let change = |(entry, now): (usize, &Entry)| {
        let old = before.get(entry);
        if old == Some(now) {
            return None;
        }
        let old = old.map_or(&[][..], |old| &old.subjects);
        let keep = old.iter().zip(&now.subjects).take_while(|(old, now)| old == now).count();
        let subjects = now.subjects[keep..].to_vec();
        Some(Change { entry, keep, now: Entry { subjects, ..now.clone() } })
    };
    let changes = after.iter().enumerate().filter_map(change).collect();
    serde_json::to_vec(&Later { line, ended, count: after.len(), changes })
}

impl Noted {
    /// Parses the record file `name` of the log `origin`.
    pub(crate) fn read(content: &[u8], origin: &str, name: &str) -> Content {
        let Some(end) = content.iter().rposition(|byte| *byte == b'\n') else { return Content::NotBegun };
        let mut lines = content[..end].split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
        let Some(first) = lines.next() else { return Content::NotBegun };
        let first = match parse_first(first) {
            Ok(first) => first,
            Err(why) => return Content::Unusable(why),
        };
        if first.mark.log != origin || first.mark.name != name {
            return Content::Unusable(format!(
                "it was made as note {} of the log {}",
                shown(&first.mark.name),
                shown(&first.mark.log)
            ));
        }
        let mut noted = Self { begun: first.begun, ended: None, entries: first.entries, mark: first.mark };
        let mut read = Some(0);
        for line in lines {
            let Ok(line) = serde_json::from_slice::<Later>(line) else { continue };
            let follows = read.is_some_and(|read| line.line == read + 1);
            read = (follows || line.is_whole()).then_some(line.line).filter(|_| noted.apply(line));
        }
        match noted.entries.iter().find_map(|entry| entry.encode().err()) {
            Some(why) => Content::Unusable(format!("its content is not a valid entry: {why}")),
            None => Content::Noted(noted),
        }
    }

    /// Applies an update. Returns `false` and changes nothing if it is inconsistent.
    fn apply(&mut self, line: Later) -> bool {
        let mut entries = self.entries.clone();
        entries.truncate(line.count);
        for Change { entry, keep, now } in line.changes {
            let had: &[Subject] = entries.get(entry).map_or(&[], |entry| &entry.subjects);
            let Some(kept) = had.get(..keep) else { return false };
            let subjects = kept.iter().cloned().chain(now.subjects).collect();
            let now = Entry { subjects, ..now };
            match entry.cmp(&entries.len()) {
                Ordering::Less => entries[entry] = now,
                Ordering::Equal => entries.push(now),
                Ordering::Greater => return false,
            }
        }
        let fits = entries.len() == line.count && !entries.is_empty();
        if fits {
            (self.entries, self.ended) = (entries, line.ended);
        }
        fits
    }

    /// Returns the drafts for a late append. Adds the start, the end and, if it differs from
    /// `origin`, the original log.
    pub(crate) fn late_drafts(&self, origin: &str) -> Vec<Draft> {
        let end = match self.ended {
            Some(ended) => ("ended", ended.to_string()),
            None => ("end", "unseen".to_owned()),
        };
        let from = (self.mark.log != origin).then(|| ("log", self.mark.log.clone()));
        let details = [("begun", self.begun.to_string()), end].into_iter().chain(from);
        let details: Vec<_> = details.map(|(name, text)| (name.to_owned(), Value::Text(text))).collect();
        let draft = |entry: &Entry| {
            let mut draft = Draft::from(entry.clone());
            draft.detail.extend(details.clone());
            draft
        };
        self.entries.iter().map(draft).collect()
    }
}

impl Later {
    /// Whether the line holds the complete state.
    fn is_whole(&self) -> bool {
        let all = self.changes.iter().enumerate().all(|(at, change)| change.entry == at && change.keep == 0);
        all && self.changes.len() == self.count
    }
}

fn parse_first(line: &[u8]) -> Result<First, String> {
    #[derive(Deserialize)]
    struct OnlyVersion {
        v: u64,
    }
    match serde_json::from_slice(line) {
        Ok(OnlyVersion { v: VERSION }) => {}
        Ok(OnlyVersion { v }) => {
            return Err(format!("it is of version {v}, and this program knows {VERSION}"));
        }
        Err(_) => return Err("it does not begin like a note".to_owned()),
    }
    let first: First = serde_json::from_slice(line).map_err(|error| format!("it is damaged: {error}"))?;
    if first.entries.is_empty() { Err("it says nothing".to_owned()) } else { Ok(first) }
}

/// Truncates, escapes and quotes untrusted text for a message.
fn shown(text: &str) -> String {
    const CHARACTERS_MAX: usize = 80;
    format!("`{}`", text.chars().take(CHARACTERS_MAX).flat_map(char::escape_debug).collect::<String>())
}

#[cfg(test)]
mod tests {
    use suture_audit_log::{Actor, Outcome};

    use super::*;

    fn mark() -> RecordId {
        RecordId { log: "example.com/log".to_owned(), name: "1".to_owned(), id: "0".to_owned() }
    }

    fn entry(subjects: usize) -> Entry {
        let draft = Draft {
            act: "test.act".to_owned(),
            actor: Actor { key: None, name: "Ada".to_owned() },
            subjects: (0..subjects).map(|number| Subject::id("thing", number.to_string())).collect(),
            outcome: Outcome::failed("interrupted"),
            detail: std::collections::BTreeMap::new(),
        };
        draft.at(Time::from_unix_ms(0).unwrap())
    }

    /// Every state of an operation, as lines.
    fn lines(states: &[Vec<Entry>]) -> Vec<Vec<u8>> {
        let mut lines = vec![first_line(&mark(), Time::from_unix_ms(0).unwrap(), states[0].clone()).unwrap()];
        for (number, pair) in (1..).zip(states.windows(2)) {
            lines.push(later_line(number, Some(&pair[0]), &pair[1], None).unwrap());
        }
        lines
    }

    fn read(lines: &[Vec<u8>]) -> Vec<Entry> {
        let content = lines.iter().flat_map(|line| [b"\n", line.as_slice(), b"\n"].concat());
        match Noted::read(&content.collect::<Vec<u8>>(), "example.com/log", "1") {
            Content::Noted(noted) => noted.entries,
            Content::NotBegun => panic!("not begun"),
            Content::Unusable(why) => panic!("{why}"),
        }
    }

    fn states() -> Vec<Vec<Entry>> {
        let one = |count| vec![entry(count)];
        let mut replaced = entry(3);
        replaced.subjects.remove(1);
        let done = Entry { outcome: Outcome::done(), ..entry(2) };
        vec![one(0), one(1), one(4), vec![entry(4), entry(2)], vec![replaced, done.clone()], vec![done]]
    }

    #[test]
    fn updates_add_up_to_the_last_state() {
        let (states, lines) = (states(), lines(&states()));
        for count in 1..=states.len() {
            assert_eq!(read(&lines[..count]), states[count - 1], "{count}");
        }
    }

    /// Lines after a lost one are skipped until one holds the complete state.
    #[test]
    fn a_lost_line_keeps_the_earlier_state() {
        let (states, mut lines) = (states(), lines(&states()));
        lines[2] = b"\0\0\0\0".to_vec();
        assert_eq!(read(&lines[..5]), states[1]);
        lines[4] = later_line(4, None, &states[4], None).unwrap();
        assert_eq!(read(&lines[..5]), states[4]);
        assert_eq!(read(&lines), states[5], "and it goes on from there");
    }

    #[test]
    fn a_record_grows_linearly() {
        let states: Vec<Vec<Entry>> = (0..=256).map(|count| vec![entry(count)]).collect();
        let lines = lines(&states);
        assert!(lines.iter().all(|line| line.len() < 400));
        assert_eq!(read(&lines).remove(0).subjects.len(), 256);
    }
}
