//! Knows since when the log has each statement, and announces the keys that end soon.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use suture_fleet_api::act::{Command, Steering};
use suture_fleet_api::record::Record;
use suture_fleet_api::view::{SignedPatch, SignedStatement};
use suture_rollout::Phase;
use suture_trust::{Digest, Principal, TrustRoot};

use super::Fleet;

/// How long before its end a key is announced.
const NOTICE: SignedDuration = SignedDuration::from_hours(30 * 24);

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Signers {
    /// For each bundle, when its statements arrived, and the SHA-256 of all until then. The oldest first.
    uploads: BTreeMap<String, Vec<(Timestamp, String)>>,
    /// When each `arm` and `activate` arrived, by its signature.
    points: BTreeMap<String, Timestamp>,
    /// The fingerprint and the end of each key that has been announced.
    announced: BTreeSet<(String, Timestamp)>,
}

impl Signers {
    pub(super) fn apply(&mut self, at: Timestamp, record: &Record) {
        match record {
            Record::Uploaded { bundle, statements, .. } => {
                self.uploads.entry(bundle.clone()).or_default().push((at, statements.clone()));
            }
            Record::Acted { act, .. } => {
                if let Command::Steer { request: Steering::Arm(_) | Steering::Activate(_), .. } = act.command
                {
                    self.points.extend(act.signature.as_ref().map(|signature| (signature.value.clone(), at)));
                }
            }
            Record::KeyExpires { key, at, .. } => _ = self.announced.insert((key.clone(), *at)),
            _ => {}
        }
    }
}

impl Fleet {
    /// Announces each key that ends soon, once for each end that it is given.
    pub fn announce_keys(&mut self, root: &TrustRoot) {
        let now = self.now;
        for (principal, key) in root.keys() {
            let at = key.valid_until;
            if key.holds(now) && at.duration_since(now) <= NOTICE {
                let key = key.key.id().to_string();
                if !self.signers.announced.contains(&(key.clone(), at)) {
                    self.record(Record::KeyExpires { principal: principal.name.clone(), key, at });
                }
            }
        }
    }

    /// The SHA-256 of each bundle.
    pub fn bundle_digests(&self) -> Vec<String> {
        self.bundles.keys().cloned().collect()
    }

    /// The SHA-256 of the statements that the log had about a bundle before this time.
    pub fn statements_before(&self, bundle: &str, time: Timestamp) -> Option<&str> {
        let (_, statements) = self.signers.uploads.get(bundle)?.iter().rfind(|(at, _)| *at < time)?;
        Some(statements)
    }

    /// A bundle with the acts of `person` that its nodes check. The caller adds their statements.
    pub fn signed_patch(
        &self,
        fleet: &str,
        person: &Principal,
        bundle: &str,
        before: Timestamp,
    ) -> Option<SignedPatch> {
        let rollouts = self.rollouts.iter().filter(|own| own.bundle() == bundle);
        let rollouts = rollouts.filter(|own| own.state().phase() != Phase::RolledBack);
        let acts = rollouts.clone().flat_map(|rollout| &rollout.acts).filter_map(|act| {
            let signature = act.signature.as_ref()?;
            person.keys.iter().any(|own| own.key.id().as_str() == signature.key).then(|| SignedStatement {
                digest: Digest::of(&act.signed_bytes(fleet, signature.expires)),
                kind: act.command.name().to_owned(),
                is_older: self.signers.points.get(&signature.value).is_some_and(|at| *at < before),
            })
        });
        let statements: Vec<_> = acts.collect();
        Some(SignedPatch {
            bundle: bundle.to_owned(),
            title: self.bundle(bundle)?.title.clone(),
            rollouts: rollouts.map(|rollout| rollout.name.clone()).collect(),
            missing: statements
                .iter()
                .map(|act| format!("the signed `{}` of its activation", act.kind))
                .collect(),
            statements,
        })
    }
}
