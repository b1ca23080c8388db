//! Reads the two stores of 0.4.0 as records. Their inputs are unknown, and a newer record takes their place.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Deserialize;
use suture_fleet_api::proposal::plain;
use suture_proposal::update::{FixStatus, FixStatuses, Update};

use super::{OfBuild, Record, digest, read};

#[derive(Default, Deserialize)]
struct Attempt {
    fates: FixStatuses,
}

fn record(status: FixStatus, fixed_in: Option<String>) -> Record {
    Record {
        status,
        fixed_in,
        ports: Vec::new(),
        inputs: String::new(),
        is_conclusive: false,
        same_as: None,
        classes: std::collections::BTreeSet::new(),
        has_patch: false,
    }
}

/// The last attempt for an update, if it has left something open.
pub(super) fn refusals(cache: &Path, update: &Update) -> OfBuild {
    let name = format!(
        "refusals/{:.60}-{:.16}.json",
        plain(&update.subject),
        digest(&serde_json::json!(update.builds()))
    );
    of_attempt(&cache.join(name))
}

fn of_attempt(file: &Path) -> OfBuild {
    read::<Attempt>(file).fates.into_iter().map(|(id, status)| (id, record(status, None))).collect()
}

/// For each build, the vulnerabilities whose fix changes nothing in it.
pub(super) fn unaffected(state: &Path) -> BTreeMap<String, OfBuild> {
    let all: BTreeMap<String, Vec<(String, String)>> = read(&state.join("unaffected.json"));
    let of_build = |tried: Vec<_>| {
        tried.into_iter().map(|(id, to)| (id, record(FixStatus::NotInProgram, Some(to)))).collect()
    };
    all.into_iter().map(|(build, tried)| (build, of_build(tried))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_files_open() {
        let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../fixtures/released/fix");
        let refused = &of_attempt(&stored.join("refusal.json"))["CVE-2099-0001"];
        assert!(matches!(&refused.status, FixStatus::Open(why) if why.contains("conflicts")));
        assert_eq!(unaffected(&stored)["0a1b"]["CVE-2099-0001"].fixed_in.as_deref(), Some("1.0-2"));
    }
}
