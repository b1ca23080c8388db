//! Opens and classifies cases, with an entry in the timeline for each change.

use std::collections::BTreeMap;
use std::path::Path;

use suture_case::Case;
use suture_case::model::DeltaSummary;
use suture_case::names::{Person, Role};
use suture_case::timeline::TimelineEntry;
use suture_case::values::{Digest, Line, List, Moment, PROSE_BYTES_MAX};
use suture_delta::Delta;
use suture_delta::format::DeltaId;

use super::judge::Judge;
use super::store::{Store, Stored};
use crate::audit::Act;
use crate::{Failure, files};

/// The changes so far, one phrase each.
#[derive(Debug, Default)]
pub struct Changes {
    phrases: Vec<String>,
    roles: BTreeMap<Role, Option<Person>>,
}

impl Changes {
    /// Adds the description of a change.
    pub fn note(&mut self, phrase: String) {
        self.phrases.push(phrase);
    }

    /// Gives a role to a person, or to nobody.
    pub fn assign(&mut self, case: &mut Case, role: Role, person: Option<Person>) {
        if case.people.get(role) != person.as_ref() {
            case.people.set(role, person.clone());
            self.note(match &person {
                Some(person) => format!("{person} is {}", role.name()),
                None => format!("nobody is {}", role.name()),
            });
            self.roles.insert(role, person);
        }
    }

    /// Records the facts of a delta. `path` names it in errors.
    pub fn read_delta(&mut self, case: &mut Case, path: &Path, bytes: &[u8]) -> Result<(), Failure> {
        let (delta, id) = files::parse_delta(path, bytes)?;
        let summary = summary(&delta, &id, bytes.len())?;
        self.note(format!("read delta {}", summary.id));
        (case.delta, case.full_update) = (Some(summary), None);
        Ok(())
    }

    /// Stores a new case.
    pub fn open(
        mut self,
        store: &Store<'_>,
        case: &Case,
        by: Line,
        judge: &Judge,
        act: &Act,
    ) -> Result<Stored, Failure> {
        self.note(format!("route {}", judge.word(case)?));
        let stored = store.create(case, self.into_entry("opened", case.opened, by)?, act)?;
        act.became(stored.subject());
        act.on_each(stored.last_act());
        Ok(stored)
    }

    /// Replaces a stored case, unless `case` is the same.
    pub fn classify(
        mut self,
        mut stored: Stored,
        case: &Case,
        by: impl FnOnce() -> Result<Line, Failure>,
        judge: &Judge,
        act: &Act,
    ) -> Result<Stored, Failure> {
        if *case == stored.case {
            act.ends("unchanged");
        } else {
            let (before, after) = (judge.word(&stored.case)?, judge.word(case)?);
            if before != after {
                self.note(format!("route {after} instead of {before}"));
            }
            stored = stored.change(case, self.into_entry("classified", now()?, by()?)?, act)?;
            act.on_each(stored.last_act());
        }
        act.became(stored.subject());
        Ok(stored)
    }

    /// Builds the timeline entry. The digest of the case is filled in when it is written.
    pub fn into_entry(self, act: &str, at: Moment, by: Line) -> Result<TimelineEntry, Failure> {
        let mut what = if self.phrases.is_empty() { act.to_owned() } else { self.phrases.join("; ") };
        if what.len() > PROSE_BYTES_MAX {
            what = format!("{} changes", self.phrases.len());
        }
        let odd = |why: String| Failure::unexpected("the timeline entry can't be recorded").why(&why);
        Ok(TimelineEntry {
            at,
            by,
            act: act.parse().map_err(odd)?,
            what: what.parse().map_err(odd)?,
            roles: self.roles,
            case: Digest::none(),
        })
    }
}

/// The present time, in whole seconds.
pub fn now() -> Result<Moment, Failure> {
    let now = jiff::Timestamp::now().as_second();
    Moment::from_unix_s(now).map_err(|why| Failure::unexpected("the clock can't be used").why(&why))
}

/// Summarizes `delta`. Paths of the strictest class come first, so that truncation never drops the
/// deciding one.
fn summary(delta: &Delta, id: &DeltaId, bytes: usize) -> Result<DeltaSummary, Failure> {
    let report = &delta.meta.report;
    let facts = suture_bundle::Facts::of(delta, id, bytes);
    let touches = suture_authorization::touches(&facts);
    let mut groups: Vec<Line> = report.marked.iter().map(|group| Line::fitting(group)).collect();
    // Deltas of earlier versions name their groups in the paths alone.
    groups.extend(touches.iter().map(|touch| touch.group.clone()));
    groups.sort_unstable();
    groups.dedup();
    let by_pointer = report.impact.iter().filter(|impact| impact.address_taken);
    let count = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
    let odd = |why: String| Failure::unexpected("the delta's id can't be written down").why(&why);
    Ok(DeltaSummary {
        id: id.to_string().parse().map_err(odd)?,
        program: Line::fitting(&delta.meta.old.name),
        build_id: Line::fitting(&delta.meta.old.build_id),
        bytes: bytes as u64,
        functions: count(delta.meta.sites.len()),
        data: count(facts.overwrites.len()),
        layouts: count(facts.types.len()),
        hooks: !facts.hooks.is_empty(),
        paths: count(report.critical.len()),
        groups: List::first_of(groups),
        unmatched: List::first_of(report.unmatched.iter().map(|lost| Line::fitting(&lost.pattern))),
        none_critical: report.none_critical.as_deref().map(Line::fitting),
        unseen: List::first_of(suture_authorization::unseen(&facts)),
        by_pointer: List::first_of(by_pointer.map(|impact| Line::fitting(&impact.function))),
        touches: List::first_of(touches),
    })
}
