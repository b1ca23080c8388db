//! The three answers of the search for state from before a patch.
//!
//! A doubt is stored as a note, so that an agent of an earlier release applies such a delta too.

use serde::Serialize;

use crate::report::{AlreadyRun, Report};

/// How the note for a doubt begins.
const DOUBT: &str = "old state is unknown: ";
/// How the note for a path begins.
const PATH: &str = "the path of old state: ";
/// The note of a delta for a Go program whose twin is not whole.
pub const UNKNOWN_CALLERS: &str = "only some packages of the program were rebuilt, so the others were not searched for results of the old code";
/// Parts of the notes in which earlier releases have stated a doubt.
const EARLIER_DOUBTS: [&str; 2] = ["which spread too far to follow", "has too many callers to follow"];

/// Whether results of the old code outlast the switch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum OldState {
    /// They do, so the process is not protected.
    Found,
    /// The search has ended without a finding.
    NoneFound,
    /// The search could not follow them all.
    Unknown,
}

impl OldState {
    /// A finding outweighs a doubt.
    pub fn of(is_found: bool, has_doubt: bool) -> Self {
        match (is_found, has_doubt) {
            (true, _) => Self::Found,
            (false, true) => Self::Unknown,
            (false, false) => Self::NoneFound,
        }
    }
}

/// The note which says that the results of a function could not be followed. `why` is a clause that follows its name.
pub fn doubt_note(function: &str, why: &str) -> String {
    format!("{DOUBT}{function} {why}")
}

/// The reason for a doubt about a function with a changed call, below which `writer` makes stores beyond a bound.
pub fn uncompared(writer: &str) -> String {
    format!("changes a call that leads to {writer}, whose stores were not compared")
}

/// The reason for a doubt about a function whose versions were compared only in part.
pub const TOO_INTRICATE: &str = "computes values in too many steps to compare them";

/// The note with the functions through which an old result goes. They end with its holder.
pub fn path_note(names: &[&str]) -> String {
    format!("{PATH}{}", names.join(" → "))
}

/// The names in such a note.
pub fn path_in(note: &str) -> Option<Vec<&str>> {
    Some(note.strip_prefix(PATH)?.split(" → ").collect())
}

/// The doubt that a note states, if any.
pub fn doubt_in(note: &str) -> Option<&str> {
    let is_doubt = note == UNKNOWN_CALLERS || EARLIER_DOUBTS.iter().any(|part| note.contains(part));
    note.strip_prefix(DOUBT).or(is_doubt.then_some(note))
}

impl Report {
    /// Its doubts in one line, the widest first.
    pub fn doubt(&self) -> Option<String> {
        let all: Vec<_> = self.notes.iter().filter_map(|note| doubt_in(note)).collect();
        let first = all.iter().min_by_key(|doubt| **doubt != UNKNOWN_CALLERS)?;
        Some(match all.len() - 1 {
            0 => (*first).to_owned(),
            more => format!("{first} (and {more} more, which `suture inspect` lists)"),
        })
    }

    /// The answer for any process that has run the old code. One with a loop depends on the process.
    pub fn old_state(&self) -> OldState {
        let has_doubt = !self.in_loops.is_empty() || self.doubt().is_some();
        OldState::of(!self.already_run.is_empty(), has_doubt)
    }

    /// The findings that depend on the frames which a switch finds.
    pub fn kept_by_frames(&self) -> impl Iterator<Item = &AlreadyRun> {
        self.already_run.iter().chain(&self.in_loops).filter(|run| !run.loops.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_finding_outweighs_a_doubt_and_other_notes_are_none() {
        let mut report = Report { notes: vec!["f is inlined".to_owned()], ..Report::default() };
        assert_eq!((report.old_state(), report.doubt()), (OldState::NoneFound, None));
        report.notes.push(doubt_note("f", "is called through a pointer"));
        assert_eq!(report.old_state(), OldState::Unknown);
        assert_eq!(report.doubt().unwrap(), "f is called through a pointer");
        report.already_run.push(AlreadyRun::new("g", "runs only at startup"));
        assert_eq!(report.old_state(), OldState::Found);
    }

    #[test]
    fn the_doubts_of_earlier_releases_count() {
        let notes = [
            "check that no cache or setting keeps old results of these functions, which spread too far to follow: f",
            "a.B.c has too many callers to follow all its results; rehearse with a probe on old objects",
            UNKNOWN_CALLERS,
        ];
        let line = Report { notes: notes.map(str::to_owned).into(), ..Report::default() }.doubt().unwrap();
        assert!(line.starts_with(UNKNOWN_CALLERS) && line.contains("and 2 more"), "{line}");
    }
}
