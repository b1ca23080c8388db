//! The tables `[[group]]` and `[activation]` of a plan file.

use std::collections::BTreeMap;

use serde::Deserialize;
use suture_rollout::{Activation, Decider, Group, Quorum, Unit};

use super::values::Span;

const THRESHOLD: i64 = 95;

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a [[group]]")]
pub(super) struct GroupTable {
    pub(super) name: String,
    quorum: Option<Quorum>,
    #[serde(default)]
    members: BTreeMap<String, u64>,
    leader: Option<String>,
    timeout: Option<Span>,
    #[serde(default)]
    versions: BTreeMap<String, String>,
    #[serde(default)]
    upgrade_module: bool,
}

impl GroupTable {
    pub(super) fn group(&self) -> Result<Group, String> {
        if self.quorum.is_some() == self.members.is_empty() {
            return Err(
                "give both `members` and `quorum`, or neither if the agents discover the group".into()
            );
        }
        Ok(Group {
            quorum: self.quorum.unwrap_or_default(),
            members: self.members.clone(),
            leader: self.leader.clone(),
            timeout: self.timeout.map(|span| span.0),
            versions: self
                .versions
                .iter()
                .map(|(name, build)| (name.clone(), build.to_lowercase()))
                .collect(),
            has_upgrade_module: self.upgrade_module,
        })
    }
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "a number of heights or terms, or a time such as \"10m\"")]
enum Wait {
    Count(u64),
    Time(Span),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an [activation]")]
pub(super) struct ActivationTable {
    group: String,
    feature: String,
    version: u32,
    at: Unit,
    threshold: Option<i64>,
    wait: Wait,
    #[serde(default)]
    decided_by: Decider,
}

impl ActivationTable {
    pub(super) fn activation(&self) -> Result<Activation, String> {
        let wait = match (self.at, &self.wait) {
            (Unit::Time, Wait::Time(span)) => span.0.as_secs(),
            (Unit::Height | Unit::Term, Wait::Count(count)) => *count,
            (Unit::Time, Wait::Count(_)) => return Err("give `wait` as a time, such as \"10m\"".into()),
            (_, Wait::Time(_)) => return Err("give `wait` as a number of heights or terms".into()),
        };
        Ok(Activation {
            group: self.group.clone(),
            feature: self.feature.clone(),
            version: self.version,
            unit: self.at,
            threshold: self.threshold.unwrap_or(THRESHOLD).try_into().unwrap_or(u8::MAX),
            wait,
            decided_by: self.decided_by,
        })
    }
}
