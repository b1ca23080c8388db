//! Keeps the last search for updates. Exposure lists only known holes, so it also says what that search has missed.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use suture_fleet_api::proposal::Search;
use suture_fleet_api::record::Record;
use suture_text::page::listed;

use super::Fleet;
use crate::limits::line;

/// An equal search within this time stays out of the log.
const REPEATED_AFTER: SignedDuration = SignedDuration::from_hours(6);
const STALE_AFTER: SignedDuration = SignedDuration::from_hours(24);

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct LastSearch {
    pub(super) at: Timestamp,
    pub(super) search: Search,
}

impl Fleet {
    pub(super) fn note_search(&mut self, acted: Record, search: &Search) {
        let is_news =
            |last: &LastSearch| last.search != *search || self.now.duration_since(last.at) >= REPEATED_AFTER;
        if self.last_search.as_ref().is_none_or(is_news) {
            self.record(acted);
        }
    }

    /// Why there may be holes that the server doesn't know. `None` if nobody has ever searched.
    pub(super) fn unsearched(&self) -> Option<Vec<String>> {
        let LastSearch { at, search } = self.last_search.as_ref()?;
        if self.now.duration_since(*at) > STALE_AFTER {
            return Some(vec![format!(
                "nobody has searched for updates since {at:.0}; check the builder, or run `suture propose`"
            )]);
        }
        let mut names = BTreeSet::new();
        for (node, _) in self.nodes.by_name.iter().filter(|(_, machine)| machine.exists()) {
            let services = self.software.get(node);
            let is_new = |service: &&_| !search.covers(service);
            names.extend(services.into_iter().flatten().filter(is_new).map(|service| &service.name));
            names.extend(services.is_none().then_some(node));
        }
        let names: Vec<_> = names.into_iter().cloned().collect();
        let new =
            (!names.is_empty()).then(|| format!("{}: the last search doesn't cover it", listed(&names, 8)));
        Some(new.iter().chain(&search.unchecked).map(|text| line(text)).collect())
    }
}
