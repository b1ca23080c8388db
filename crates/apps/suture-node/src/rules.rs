//! Keeps the standing rules on disk, and chooses those of each keeper.

use std::path::PathBuf;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use suture_agent::member::Files;
use suture_agent::{Bundle, Rules};
use suture_fleet_api::rule::{StandingRule, workload_of_pod};
use suture_host::{Failure, files};
use suture_rollout::Labels;

use crate::StateDirectory;

/// `rules.json`.
#[derive(Serialize, Deserialize)]
struct Stored {
    fleet: String,
    rules: Vec<StandingRule>,
}

/// The rules of the whole machine.
#[derive(Default)]
pub(crate) struct RuleBook {
    list: Vec<Arc<(StandingRule, Option<Bundle>)>>,
    /// The bundles on disk, as a worker has last found them.
    catalog: Vec<Bundle>,
    path: PathBuf,
    fleet: String,
    /// Whether the file lacks these rules.
    pub(crate) is_unwritten: bool,
}

impl RuleBook {
    /// Without a readable file of this fleet, there are no rules until the server answers.
    pub(crate) fn read(state: &StateDirectory, fleet: &str) -> Self {
        let path = state.fleet().join("rules.json");
        let stored = std::fs::read(&path).ok().and_then(|json| serde_json::from_slice::<Stored>(&json).ok());
        let mut book = Self { path, fleet: fleet.to_owned(), ..Self::default() };
        book.set(stored.filter(|stored| stored.fleet == fleet).map_or_default(|stored| stored.rules));
        book
    }

    pub(crate) fn rules(&self) -> Vec<StandingRule> {
        self.list.iter().map(|own| own.0.clone()).collect()
    }

    /// Digests become file names, so a rule with another text is left out.
    pub(crate) fn set(&mut self, mut rules: Vec<StandingRule>) {
        let is_digest = |text: &str| text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        rules.retain(|rule| is_digest(&rule.bundle) && is_digest(&rule.statements));
        let bundle =
            |rule: &StandingRule| self.catalog.iter().find(|bundle| bundle.digest == rule.bundle).cloned();
        self.list = rules
            .into_iter()
            .map(|rule| (bundle(&rule), rule))
            .map(|(bundle, rule)| Arc::new((rule, bundle)))
            .collect();
    }

    pub(crate) fn describe(&mut self, catalog: &[Bundle]) {
        self.catalog = catalog.to_vec();
        self.set(self.rules());
    }

    /// Deleting the file works on a full disk, so a restart never brings back a rule that has ended.
    pub(crate) fn write(&mut self) -> Result<(), Failure> {
        let stored = Stored { fleet: self.fleet.clone(), rules: self.rules() };
        let written = files::write(&self.path, &serde_json::to_vec(&stored).unwrap_or_default());
        self.is_unwritten = written.is_err();
        written.inspect_err(|_| drop(std::fs::remove_file(&self.path)))
    }

    pub(crate) fn files(&self) -> Vec<Files> {
        let files =
            |rule: &StandingRule| Files { bundle: rule.bundle.clone(), statements: rule.statements.clone() };
        self.list.iter().map(|own| files(&own.0)).collect()
    }

    /// The rules of the keeper with this name. Only that of a pod has labels.
    pub(crate) fn of(&self, name: &str, labels: Option<&Labels>) -> Rules {
        let is_for = |rule: &StandingRule| {
            !rule.skipped.contains(name)
                && rule.labels.iter().all(|(key, value)| labels.and_then(|own| own.get(key)) == Some(value))
        };
        Rules {
            list: self.list.iter().filter(|own| is_for(&own.0)).cloned().collect(),
            workload: labels.map(|labels| workload_of_pod(name, labels)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_rules_count_only_in_their_fleet() {
        let stored = include_str!("../../../../fixtures/released/fleet-rule/rules.json");
        let directory = tempfile::tempdir().unwrap();
        let state = StateDirectory(directory.path().to_owned());
        std::fs::create_dir(state.fleet()).unwrap();
        std::fs::write(state.fleet().join("rules.json"), stored).unwrap();
        let fleet = serde_json::from_str::<Stored>(stored).unwrap().fleet;
        assert_eq!(RuleBook::read(&state, &fleet).rules()[0].rollout, "fix");
        assert_eq!(RuleBook::read(&state, "another").rules(), []);
    }
}
