//! The status report: which processes are patched, and why others are not.

use serde::{Deserialize, Serialize};

use crate::catalog::{Bundle, PatchState, Verdict};
use crate::machine::{Agent, TrackedProcess};
use crate::probation::Trial;
use crate::saved_state::CRASHES_MAX;
use crate::settings::Wanted;

/// The state of a machine, as its agent sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// Version of this document.
    pub schema: u32,
    /// One for each bundle that there is.
    pub bundles: Vec<BundleStatus>,
}

/// One bundle.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BundleStatus {
    /// Its file.
    pub file: String,
    /// SHA-256 of it.
    pub digest: String,
    /// The wanted state, if a rule matches the bundle.
    pub wanted: Option<Wanted>,
    /// The state of its probation.
    pub probation: Probation,
    /// Why it is not in the wanted state, if the reason applies to all processes.
    pub why: Option<String>,
    /// Advice for the user.
    pub help: Option<String>,
    /// How many processes run a build that has the fix.
    pub fixed: usize,
    /// The processes that it concerns.
    pub processes: Vec<ProcessStatus>,
}

/// The state of a bundle's probation on this machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Probation {
    /// It was not needed yet.
    None,
    /// Its health checks must pass before it is applied.
    Before,
    /// It runs, and is watched.
    Running,
    /// All went well.
    Passed,
    /// It was rolled back.
    Failed,
}

/// One process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessStatus {
    /// Its id.
    pub pid: i32,
    /// Its name.
    pub name: String,
    /// Which code runs.
    pub state: PatchState,
    /// Why it is not in the wanted state.
    pub why: Option<String>,
    /// Advice for the user.
    pub help: Option<String>,
}

impl BundleStatus {
    /// Whether `name` is this bundle's file name or a prefix of its digest.
    pub fn is_called(&self, name: &str) -> bool {
        self.file == name || (!name.is_empty() && self.digest.starts_with(name))
    }

    /// Its state in a few words.
    pub fn summary(&self) -> String {
        let patched = self.processes.iter().filter(|process| process.is_on()).count();
        let fixed =
            if self.fixed > 0 { format!(", {} run a build with the fix", self.fixed) } else { String::new() };
        let probation = match self.probation {
            Probation::Before => ", is checked before it is applied",
            Probation::Running => ", on probation",
            Probation::Failed => ", reverted",
            Probation::None | Probation::Passed => "",
        };
        format!("on in {patched} of {} processes{fixed}{probation}", self.processes.len())
    }
}

impl ProcessStatus {
    /// Whether the new code runs.
    pub fn is_on(&self) -> bool {
        self.state == PatchState::On
    }
}

impl Agent {
    /// Reports which processes are patched, and why others are not.
    pub fn status(&self) -> Status {
        Status { schema: 1, bundles: self.catalog.iter().map(|bundle| self.bundle_status(bundle)).collect() }
    }

    fn bundle_status(&self, bundle: &Bundle) -> BundleStatus {
        let digest = bundle.digest.as_str();
        let rule = self.settings.as_ref().and_then(|settings| settings.any_rule(bundle));
        let failure = self.memory.failure(digest);
        let trial = self.trials.get(digest);
        let probation = match trial {
            _ if failure.is_some() => Probation::Failed,
            _ if self.memory.has_passed(digest) => Probation::Passed,
            Some(trial) if trial.is_watched() => Probation::Running,
            Some(_) => Probation::Before,
            None => Probation::None,
        };
        let (why, help) = match (&bundle.verdict, failure) {
            (_, Some(why)) => (
                Some(format!("it was reverted: {why}")),
                Some(format!("`suture agent retry {}` tries it again", bundle.file)),
            ),
            (Verdict::Refused { why, help, .. }, None) => (Some(why.clone()), help.clone()),
            (Verdict::Allowed, None) if rule.is_none() => (
                Some("no [[patch]] of the settings names it".to_owned()),
                Some("add one, such as: bundle = \"*\"".to_owned()),
            ),
            (Verdict::Allowed, None) => {
                let why = trial.and_then(Trial::baseline_failure);
                let help = why.is_some().then(|| "it is applied as soon as all checks pass; if the patch is their cure, send it as a rescue".to_owned());
                (why.map(|why| format!("a check fails already without the patch: {why}")), help)
            }
        };
        let concerned = self.concerned(bundle);
        BundleStatus {
            file: bundle.file.clone(),
            digest: bundle.digest.clone(),
            wanted: rule.and_then(|rule| self.ordered(bundle, rule)),
            probation,
            why,
            help,
            fixed: self.processes.values().filter(|known| bundle.is_fixed_in(&known.process)).count(),
            processes: concerned.map(|known| self.process_status(bundle, known)).collect(),
        }
    }

    fn process_status(&self, bundle: &Bundle, known: &TrackedProcess) -> ProcessStatus {
        let process = &known.process;
        let refused = known.refusals.get(&bundle.digest).map(|refused| &refused.refusal);
        let failure = if self.is_crash_looping(known, &bundle.digest) {
            Some(format!("it has failed {CRASHES_MAX} times in a row soon after it was patched"))
        } else {
            let why = self.memory.failure_for(&bundle.digest, known.account());
            why.map(|why| format!("the patch was reverted for its user: {why}"))
        };
        let (why, help) = match refused {
            _ if failure.is_some() => {
                (failure, Some(format!("`suture agent retry {}` tries it again", bundle.file)))
            }
            Some(refusal) => (Some(refusal.why.clone()), refusal.help.clone()),
            None if self.protects(bundle, process) => process
                .why_exposed(bundle)
                .map(|why| (why, "close its old connections, or restart it".to_owned()))
                .unzip(),
            None => self.overlap(bundle, known).map(|overlap| (overlap.text(), overlap.help())).unzip(),
        };
        ProcessStatus {
            pid: process.pid,
            name: process.name.clone(),
            state: bundle.state_in(process),
            why,
            help,
        }
    }
}
