//! Remembers why the last build of an update has left vulnerabilities open, so that the same build is not repeated.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use suture_fleet_api::proposal::plain;
use suture_proposal::bundle::Made;
use suture_proposal::update::{Fate, Fates, Update};
use suture_trust::Digest;

use super::Supply;
use super::make::obstacle;
use crate::machine::{is_root, write};

/// Below the cache.
const DIRECTORY: &str = "refusals";

/// The reasons by the ids of vulnerabilities.
pub type Reasons = BTreeMap<String, String>;

/// A build that has left something open.
#[derive(Serialize, Deserialize)]
struct Attempt {
    /// The digest of all that its result depends on.
    inputs: String,
    /// Whether nothing failed that may work another time, such as a download.
    is_conclusive: bool,
    has_patch: bool,
    fates: Fates,
}

/// The last attempt for one update. If its file is lost, the next build finds the reasons again.
#[derive(Default)]
pub(crate) struct Refusals {
    file: PathBuf,
    inputs: String,
    last: Option<Attempt>,
}

impl Refusals {
    /// `witnesses` are the JVMs whose state helps to choose the fixes.
    pub(crate) fn of(update: &Update, supply: &Supply, witnesses: &[i32]) -> Self {
        let digest = |value: serde_json::Value| Digest::of(value.to_string().as_bytes()).to_string();
        let steps =
            update.targets.iter().flat_map(|target| target.steps.iter().map(move |step| (target, step)));
        let obstacles: Vec<_> = steps.map(|(target, step)| obstacle(target, step, supply)).collect();
        // The size tells two builds of one version apart.
        let program =
            (env!("CARGO_PKG_VERSION"), std::fs::metadata("/proc/self/exe").map(|found| found.len()).ok());
        // The targets have the recipes, and all that advisories say about each fix.
        let inputs = digest(serde_json::json!([
            program,
            update.targets,
            obstacles,
            supply.accepted,
            supply.archives,
            witnesses
        ]));
        let of_user = suture_host::files::cache(None).ok().filter(|_| !is_root());
        let name =
            format!("{:.60}-{:.16}.json", plain(&update.subject), digest(serde_json::json!(update.builds())));
        let file = of_user.as_ref().unwrap_or(&supply.cache).join(DIRECTORY).join(name);
        let last = std::fs::read(&file).ok().and_then(|json| serde_json::from_slice(&json).ok());
        Self { file, inputs, last }
    }

    fn current(&self) -> Option<&Attempt> {
        self.last.as_ref().filter(|last| last.is_conclusive && last.inputs == self.inputs)
    }

    /// Whether only a failure that may pass could make another build differ from the last.
    pub(crate) fn has_same_inputs(&self) -> bool {
        self.last.as_ref().is_some_and(|last| last.inputs == self.inputs)
    }

    /// The result that another build would have too.
    pub(crate) fn conclusive(&self) -> Option<&Fates> {
        self.current().map(|last| &last.fates)
    }

    /// The same, if that build would make no patch.
    pub(crate) fn without_patch(&self) -> Option<&Fates> {
        self.current().filter(|last| !last.has_patch).map(|last| &last.fates)
    }

    /// Whether the last build has left something open that another may close.
    pub(crate) fn is_outdated(&self) -> bool {
        self.last.is_some() && self.current().is_none()
    }

    pub(crate) fn reasons(&self) -> Reasons {
        let reason = |(id, fate): (&String, &Fate)| match fate {
            Fate::Open(why) => Some((id.clone(), why.clone())),
            _ => None,
        };
        self.last.iter().flat_map(|last| &last.fates).filter_map(reason).collect()
    }

    /// A cache that can't be written only costs another build.
    pub(crate) fn remember(&self, made: &Made) {
        let _ = std::fs::remove_file(&self.file);
        if made.fates.values().any(|fate| matches!(fate, Fate::Open(_))) {
            let attempt = Attempt {
                inputs: self.inputs.clone(),
                is_conclusive: made.is_conclusive,
                has_patch: !made.deltas.is_empty(),
                fates: made.fates.clone(),
            };
            let _ = write(&self.file, 0o600, serde_json::json!(attempt).to_string());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_refusal_counts_only_for_the_same_inputs() {
        let stored = include_str!("../../../../../fixtures/released/fix/refusal.json");
        let read = |inputs: &str| Refusals {
            inputs: inputs.into(),
            last: serde_json::from_str(stored).unwrap(),
            ..Refusals::default()
        };
        let (same, other) = (read("0a1b"), read("2c3d"));
        assert!(same.without_patch().is_some() && !same.is_outdated());
        assert!(other.conclusive().is_none() && other.is_outdated());
        assert!(other.reasons()["CVE-2099-0001"].contains("conflicts"));
    }
}
