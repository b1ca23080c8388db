//! Collects the gaps of all nodes into one sentence for each reason.

use std::collections::{BTreeMap, BTreeSet};

use suture_fleet_api::software::{Acceptance, Gap};
use suture_text::page::listed;

use crate::limits::line;

const NAMES_MAX: usize = 4;
const SENTENCES_MAX: usize = 200;

/// By whether they are accepted, and the end of their sentence.
#[derive(Default)]
pub(super) struct Gaps<'a>(BTreeMap<(bool, String), Places<'a>>);

#[derive(Default)]
struct Places<'a> {
    subjects: BTreeSet<String>,
    nodes: BTreeSet<&'a str>,
}

/// The expiry date and the reason of an acceptance.
pub(super) fn terms(acceptance: &Acceptance) -> String {
    format!("until {:.0}: {}", acceptance.until, acceptance.reason)
}

impl<'a> Gaps<'a> {
    /// Adds gaps that differ only in their subjects.
    pub(super) fn add<'g>(
        &mut self,
        gaps: impl IntoIterator<Item = &'g Gap>,
        acceptance: Option<&Acceptance>,
        nodes: impl IntoIterator<Item = &'a str>,
    ) {
        let mut gaps = gaps.into_iter().peekable();
        let Some(Gap { reason, remedy, .. }) = gaps.peek() else { return };
        let end =
            acceptance.map_or_else(|| remedy.clone(), |acceptance| format!("accepted {}", terms(acceptance)));
        let places = self.0.entry((acceptance.is_some(), format!("{reason}; {end}"))).or_default();
        places.subjects.extend(gaps.map(|gap| gap.subject.clone()));
        places.nodes.extend(nodes);
    }

    pub(super) fn sentences(&self, are_accepted: bool) -> Vec<String> {
        let sentence = |((_, end), places): (&(bool, String), &Places<'_>)| {
            let subjects: Vec<_> = places.subjects.iter().cloned().collect();
            let nodes: Vec<_> = places.nodes.iter().copied().map(str::to_owned).collect();
            let on = if nodes.is_empty() { "" } else { " on " };
            line(&format!("{}{on}{}: {end}", listed(&subjects, NAMES_MAX), listed(&nodes, NAMES_MAX)))
        };
        let mut all = self.0.iter().filter(|((is_accepted, _), _)| *is_accepted == are_accepted);
        let mut shown: Vec<_> = all.by_ref().take(SENTENCES_MAX).map(sentence).collect();
        let more = all.count();
        shown.extend((more > 0).then(|| format!("and {more} more")));
        shown
    }
}
