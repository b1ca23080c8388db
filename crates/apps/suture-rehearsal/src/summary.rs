//! The result of `suture rehearse`, as it is printed, read by `fix` and `propose`, and signed.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use suture_fleet_api::exposure::PatchEvidence;
use suture_host::engine::coverage::Reached;
use suture_trust::{Digest, Probed, TestResult};

use crate::messages::Check;

/// The result of a rehearsal whose set-up works.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Summary {
    /// Whether all checks have passed.
    pub passed: bool,
    /// The checks, in their order. Some can't follow a failed one.
    pub checks: Vec<Check>,
    /// The ids of the deltas that were tried.
    pub deltas: Vec<String>,
    /// The ids of the deltas for other builds.
    pub untried: Vec<String>,
    /// The longest stop of a process. Absent if no operation succeeded.
    pub longest_pause_us: Option<u64>,
    /// How long a JVM was slower after the patch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warm_up_ms: Option<u64>,
    /// The weakest evidence among all vulnerabilities and builds. Absent if the rehearsal has failed.
    pub evidence: Option<PatchEvidence>,
    /// Why a patched copy doesn't count as protected.
    pub obstacle: Option<String>,
    /// Why it is unknown whether results of the old code stay in use.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub doubt: Option<String>,
    /// What the probe has verified.
    pub verified: Probed,
    /// When each changed function has run. Absent if that was not recorded.
    pub functions: Option<Vec<Reached>>,
    /// What the rehearsal has not shown.
    pub warnings: Vec<String>,
}

impl Summary {
    /// Why it has failed.
    pub fn failure(&self) -> Option<String> {
        let failed = self.checks.iter().find(|check| !check.passed);
        let is_cut_short = !self.passed || self.checks.is_empty();
        failed
            .map(|check| {
                format!("the patch fails the check `{}` of its rehearsal: {}", check.name, check.detail)
            })
            .or_else(|| is_cut_short.then(|| "the rehearsal has ended without passing its checks".to_owned()))
    }

    /// Adds the rehearsal of the same bundle with another service.
    #[must_use]
    pub fn and(mut self, other: Self) -> Self {
        self.passed &= other.passed;
        self.checks.extend(other.checks);
        self.deltas.extend(other.deltas);
        self.untried.retain(|id| other.untried.contains(id));
        self.longest_pause_us = self.longest_pause_us.max(other.longest_pause_us);
        self.warm_up_ms = self.warm_up_ms.max(other.warm_up_ms);
        self.evidence = self.evidence.min(other.evidence);
        self.obstacle = self.obstacle.or(other.obstacle);
        self.doubt = self.doubt.or(other.doubt);
        self.verified.merge(other.verified);
        self.functions = self.functions.zip(other.functions).map(|(first, second)| [first, second].concat());
        self.warnings.extend(other.warnings);
        self
    }

    /// Says how much of the changed code the requests have missed, without naming it.
    pub fn unreached(&self) -> Option<String> {
        let Some(functions) = &self.functions else {
            return Some("it is not known whether a request has reached the changed code".to_owned());
        };
        match functions.iter().filter(|function| !function.under_load).count() {
            0 => None,
            all if all == functions.len() => Some("no request has reached the changed code".to_owned()),
            some => {
                Some(format!("no request has reached {some} of the {} changed functions", functions.len()))
            }
        }
    }

    /// The fields of its statement. What the checks saw may describe the vulnerability, and is left out.
    pub fn predicate(&self, settings: &[(String, Digest)], mut warned: Vec<String>) -> Map<String, Value> {
        let names = |passed: bool| {
            let mut seen = std::collections::BTreeSet::new();
            let checks =
                self.checks.iter().filter(|check| check.passed == passed && seen.insert(&check.name));
            checks.map(|check| check.name.as_str()).collect()
        };
        let settings =
            settings.iter().map(|(name, digest)| json!({"name": name, "digest": {"sha256": digest}}));
        let deltas = self.deltas.iter().map(|id| json!({"name": "delta", "digest": {"sha256": id}}));
        warned.extend(self.unreached().filter(|_| self.passed));
        warned.extend(self.obstacle.as_ref().map(|_| "the patched copy was NOT PROTECTED".to_owned()));
        let fields = [
            ("result", json!(if self.passed { "PASSED" } else { "FAILED" })),
            ("configuration", settings.chain(deltas).collect()),
            ("passedTests", names(true)),
            ("failedTests", names(false)),
            ("warnedTests", json!(warned)),
            (TestResult::PAUSE, json!(self.longest_pause_us)),
            (TestResult::WARM_UP, json!(self.warm_up_ms)),
            (TestResult::EVIDENCE, json!(self.evidence)),
            (TestResult::STARTUP_ONLY, json!(self.doubt.as_ref().map(|_| true))),
            (TestResult::PROBED, json!(self.verified)),
        ];
        fields
            .into_iter()
            .filter(|(_, value)| !value.is_null())
            .map(|(key, value)| (key.to_owned(), value))
            .collect()
    }
}
