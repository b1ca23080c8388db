//! Keeps one record for each build and vulnerability: the result of its last attempt, and the inputs of that.
//!
//! A record spares a second attempt, and shows a scan that a fix changes nothing in a file. It counts only while its
//! inputs are the same. If a record is lost, its vulnerability is open until the next attempt.

mod earlier;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use suture_fleet_api::classes::VulnerableCode;
use suture_fleet_api::proposal::plain;
use suture_fleet_api::scan::{Impact, Scan};
use suture_fleet_api::software::Service;
use suture_proposal::bundle::{self, Made};
use suture_proposal::update::{FixStatus, FixStatuses, PortInputs, Step, Update, merge};
use suture_trust::Digest;

use super::Sources;
use super::make::obstacle;
use crate::ecosystems::registry;
use crate::machine::footprint::FIX_STATE;
use crate::machine::{is_root, write};

/// Below the state of `fix`, or the cache of a team's commands. It has one file for each build.
const DIRECTORY: &str = "records";

/// The reasons by the ids of vulnerabilities.
pub type Reasons = BTreeMap<String, String>;

#[derive(Clone, Serialize, Deserialize)]
struct Record {
    status: FixStatus,
    /// The version whose fix was tried. A later version may fix more.
    fixed_in: Option<String>,
    /// The advisory and the recipe of a port, for each component that has the vulnerability.
    ports: Vec<PortInputs>,
    /// The digest of all that a refusal depends on: the whole update, the sources, the options and Suture itself.
    inputs: String,
    /// Whether nothing failed that may work another time, such as a download.
    is_conclusive: bool,
    /// Whether the attempt made a patch, for this vulnerability or another.
    has_patch: bool,
    /// The SHA-256 of a team's earlier bundle that has the same patch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    same_as: Option<String>,
    /// The top-level classes that the fix of a jar changes, if it is open and they are known.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    classes: BTreeSet<String>,
}

/// The records of one build, by the ids of vulnerabilities.
type OfBuild = BTreeMap<String, Record>;

/// The records of one update.
#[derive(Default)]
pub(crate) struct Records {
    directory: PathBuf,
    inputs: String,
    /// Each vulnerability of each build, with its record if it has one.
    all: Vec<(String, Option<Record>)>,
}

fn read<T: DeserializeOwned + Default>(file: &Path) -> T {
    std::fs::read(file).ok().and_then(|json| serde_json::from_slice(&json).ok()).unwrap_or_default()
}

fn file(directory: &Path, build: &str) -> PathBuf {
    directory.join(DIRECTORY).join(format!("{:.128}.json", plain(build)))
}

fn digest(value: &serde_json::Value) -> String {
    Digest::of(value.to_string().as_bytes()).to_string()
}

fn cache(sources: &Sources) -> PathBuf {
    suture_host::files::cache(None).ok().filter(|_| !is_root()).unwrap_or_else(|| sources.cache.clone())
}

fn ports(update: &Update, build: &str, id: &str) -> Vec<PortInputs> {
    update.steps_of(build).filter_map(|step| step.inputs(id)).collect()
}

/// The records that an attempt gives for one build.
fn of_attempt(update: &Update, build: &str, made: &Made, inputs: &str) -> OfBuild {
    let record = |(step, id): (&Step, &String)| {
        let record = Record {
            status: made.fates.get(id)?.clone(),
            fixed_in: step.to.clone(),
            ports: ports(update, build, id),
            inputs: inputs.to_owned(),
            is_conclusive: made.is_conclusive,
            has_patch: !made.deltas.is_empty(),
            same_as: None,
            classes: made.classes.get(build).and_then(|all| all.get(id)).cloned().unwrap_or_default(),
        };
        Some((id.clone(), record))
    };
    update
        .steps_of(build)
        .flat_map(|step| step.holes.iter().map(move |id| (step, id)))
        .filter_map(record)
        .collect()
}

impl Records {
    /// Those of `suture fix`. `witnesses` are the JVMs whose state helps to choose the fixes.
    pub(crate) fn of_machine(update: &Update, sources: &Sources, witnesses: &[i32]) -> Self {
        Self::of(FIX_STATE.into(), update, sources, witnesses)
    }

    /// Those of `propose` and the builder.
    pub(crate) fn of_team(update: &Update, sources: &Sources) -> Self {
        Self::of(cache(sources), update, sources, &[])
    }

    fn of(directory: PathBuf, update: &Update, sources: &Sources, witnesses: &[i32]) -> Self {
        let (mut obstacles, mut all) = (Vec::new(), Vec::new());
        let earlier = earlier::refusals(&cache(sources), update);
        for target in &update.targets {
            obstacles.extend(target.steps.iter().map(|step| obstacle(target, step, sources)));
            let records: OfBuild = read(&file(&directory, &target.build));
            let ids = target.steps.iter().flat_map(|step| &step.holes);
            all.extend(ids.map(|id| (id.clone(), records.get(id).or(earlier.get(id)).cloned())));
        }
        // The size tells two builds of one version apart.
        let program =
            (env!("CARGO_PKG_VERSION"), std::fs::metadata("/proc/self/exe").map(|found| found.len()).ok());
        // The targets have the recipes, and all that advisories say about each fix.
        let inputs = serde_json::json!([
            program,
            update.targets,
            obstacles,
            sources.accepted,
            sources.archives,
            witnesses
        ]);
        Self { directory, inputs: digest(&inputs), all }
    }

    /// The results, if each vulnerability has a record with today's inputs that meets the condition.
    fn current(&self, condition: fn(&Record) -> bool) -> Option<FixStatuses> {
        let mut fates = FixStatuses::new();
        for (id, record) in &self.all {
            let record =
                record.as_ref().filter(|record| record.inputs == self.inputs && condition(record))?;
            merge(&mut fates, [(id.clone(), record.status.clone())].into());
        }
        Some(fates)
    }

    /// Whether only a failure that may pass could make another attempt differ from the last.
    pub(crate) fn has_same_inputs(&self) -> bool {
        self.current(|_| true).is_some()
    }

    /// The result that another attempt would have too.
    pub(crate) fn conclusive(&self) -> Option<FixStatuses> {
        self.current(|record| record.is_conclusive)
    }

    /// The same, if that attempt would make no patch.
    pub(crate) fn without_patch(&self) -> Option<FixStatuses> {
        self.current(|record| record.is_conclusive && !record.has_patch)
    }

    /// Whether the last attempt has left something open that another may close.
    pub(crate) fn is_outdated(&self) -> bool {
        !self.reasons().is_empty() && self.conclusive().is_none()
    }

    /// Whether today's inputs have given the patch of this bundle.
    pub(crate) fn confirms(&self, bundle: &str) -> bool {
        self.has_same_inputs()
            && self
                .all
                .iter()
                .flat_map(|(_, record)| record)
                .all(|record| record.same_as.as_deref() == Some(bundle))
    }

    pub(crate) fn reasons(&self) -> Reasons {
        let reason = |(id, record): &(String, Option<Record>)| match &record.as_ref()?.status {
            FixStatus::Open(why) => Some((id.clone(), why.clone())),
            _ => None,
        };
        self.all.iter().filter_map(reason).collect()
    }

    /// A record that can't be written only costs another attempt.
    pub(crate) fn remember(&self, update: &Update, made: &Made, same_as: Option<&str>) {
        for build in update.builds() {
            let file = file(&self.directory, &build);
            let mut records: OfBuild = read(&file);
            for (id, record) in of_attempt(update, &build, made, &self.inputs) {
                records.insert(id, Record { same_as: same_as.map(str::to_owned), ..record });
            }
            // A reason may quote private source.
            let _ = write(&file, 0o600, serde_json::json!(records).to_string());
        }
    }
}

/// The code of a jar that has a vulnerability. It is the whole jar, unless an attempt with the inputs of `updates` has found less.
/// Without the `sources` of a team, the attempts of `fix` count.
pub(crate) fn vulnerable_code(
    sources: Option<&Sources>,
    (build, id): (&str, &str),
    updates: &[Update],
) -> VulnerableCode {
    let now: Vec<_> = updates.iter().flat_map(|update| ports(update, build, id)).collect();
    let directory = sources.map_or(FIX_STATE.into(), cache);
    let record = read::<OfBuild>(&file(&directory, build)).remove(id).filter(|own| own.ports == now);
    VulnerableCode { build: build.to_owned(), classes: record.map_or_default(|own| own.classes) }
}

/// Marks the vulnerabilities of a service as not affected whose fix an attempt has shown to change nothing in its file.
/// `updates` have today's inputs, and `patches` the attempts of a team.
pub(crate) fn apply(scan: &mut Scan, service: &Service, updates: &[Update], patches: &[&bundle::Record]) {
    let mut earlier = earlier::unaffected(Path::new(FIX_STATE));
    for loaded in &service.files {
        let (build, mut records) = (&loaded.build, earlier.remove(&loaded.build).unwrap_or_default());
        for bundle::Record { update, fates, .. } in patches {
            records.extend(of_attempt(update, build, &Made { fates: fates.clone(), ..Made::default() }, ""));
        }
        records.extend(read::<OfBuild>(&file(Path::new(FIX_STATE), build)));
        records.retain(|id, record| {
            let now: Vec<_> = updates.iter().flat_map(|update| ports(update, build, id)).collect();
            record.status == FixStatus::NotInProgram
                && (record.ports.is_empty() || now.is_empty() || record.ports == now)
        });
        for finding in
            scan.files.get_mut(&service.key_of(loaded)).into_iter().flat_map(|file| &mut file.findings)
        {
            if let (Impact::FixedIn(to), Some(registry)) =
                (&finding.impact, registry(finding.component.ecosystem))
                && let Some(tried) = records.get(&finding.id).and_then(|record| record.fixed_in.as_ref())
                && (tried == to || registry.is_later(tried, to))
            {
                finding.impact = Impact::NotAffected("its fix changes no code that runs".to_owned());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_record_counts_only_for_the_same_inputs() {
        let stored = include_str!("../../../../../fixtures/released/fix/records.json");
        let read = |inputs: &str| {
            let all = serde_json::from_str::<OfBuild>(stored).unwrap().into_iter();
            Records {
                inputs: inputs.into(),
                all: all.map(|(id, record)| (id, Some(record))).collect(),
                ..Records::default()
            }
        };
        let (same, other) = (read("0a1b"), read("2c3d"));
        assert!(same.without_patch().is_some() && !same.is_outdated());
        assert!(other.conclusive().is_none() && other.is_outdated());
        assert!(other.reasons()["CVE-2099-0001"].contains("conflicts"));
    }
}
