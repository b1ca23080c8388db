//! Compares the CVEs of an update with those that the patches of a process are for.

use std::collections::BTreeSet;

use serde::Serialize;
use suture_text::page::{counted, listed};

use super::Process;
use super::fixes::Fix;

/// What the patches of one file do about its update.
#[derive(Debug, Serialize)]
pub(super) struct Cves {
    /// Those that the update's changelog names; `null` if it can't be had.
    update: Option<BTreeSet<String>>,
    /// Those of them that a patch in the process closes.
    closed: BTreeSet<String>,
    /// The patches that no bundle or case on this machine gives an id for.
    unknown_patches: Vec<String>,
}

impl Cves {
    /// `patches` are those that are on in the file of the update.
    pub(super) fn of(
        update: Option<BTreeSet<String>>,
        patches: &[String],
        process: &Process,
        fixes: &[Fix],
    ) -> Self {
        let running =
            fixes.iter().filter(|fix| patches.iter().any(|patch| fix.has(patch)) && fix.is_whole_in(process));
        let named = running.flat_map(|fix| &fix.vulnerabilities);
        let closed =
            named.filter(|id| update.as_ref().is_some_and(|update| update.contains(*id))).cloned().collect();
        let unknown = patches.iter().filter(|patch| !fixes.iter().any(|fix| fix.has(patch)));
        Self { update, closed, unknown_patches: unknown.cloned().collect() }
    }

    /// One clause about the patches.
    pub(super) fn text(&self) -> String {
        const SHOWN_MAX: usize = 6;
        let Some(update) = &self.update else {
            return "the update's CVEs are unknown, because its changelog can't be had".to_owned();
        };
        if update.is_empty() {
            return "the update names no CVE".to_owned();
        }
        let closes = format!("{} of the update's {}", self.closed.len(), counted(update.len(), "CVE"));
        let others = listed(&update.difference(&self.closed).cloned().collect::<Vec<_>>(), SHOWN_MAX);
        match (self.closed.len() == update.len(), self.unknown_patches.is_empty()) {
            (true, _) => format!("that closes {closes}"),
            (false, true) => format!("that closes {closes}, and not {others}"),
            (false, false) => {
                format!(
                    "that is known to close {closes}; unknown without its --bundles and --cases: {others}"
                )
            }
        }
    }
}
