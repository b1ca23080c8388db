//! What rehearsals have shown: the vulnerabilities that their probes found closed, and a doubt about old state.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{Outcome, Predicate, Verified};

/// The findings. Only the ids are stored in this form.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Probed {
    /// The ids of those vulnerabilities, for each build-id that was rehearsed.
    pub ids: BTreeMap<String, BTreeSet<String>>,
    /// Why it is unknown whether results of the old code stay in use.
    #[serde(skip)]
    pub doubt: Option<String>,
}

impl Probed {
    /// Whether a vulnerability was probed in each of these builds. There must be one.
    pub fn covers<'a>(&self, builds: impl IntoIterator<Item = &'a String>, id: &str) -> bool {
        builds.into_iter().map(|build| self.ids.get(build).is_some_and(|ids| ids.contains(id))).min()
            == Some(true)
    }

    /// Adds the results of another rehearsal.
    pub fn merge(&mut self, other: Self) {
        for (build, ids) in other.ids {
            self.ids.entry(build).or_default().extend(ids);
        }
        self.doubt = self.doubt.take().or(other.doubt);
    }
}

impl Verified {
    /// The results of each person's latest rehearsal. There are none while one of those has failed.
    pub fn probed(&self) -> Probed {
        let results = self.accepted.iter().filter_map(|accepted| match &accepted.statement.predicate {
            Predicate::Rehearsed(result) => Some((&accepted.principal, result)),
            _ => None,
        });
        let (mut results, mut all) = (results.collect::<Vec<_>>(), Probed::default());
        results.sort_by_key(|(_, result)| {
            (result.signed_on.is_none(), result.signed_on, result.result != Outcome::Passed)
        });
        for latest in BTreeMap::from_iter(results).into_values() {
            if latest.result != Outcome::Passed {
                return Probed::default();
            }
            all.merge(latest.probed());
        }
        all
    }
}
