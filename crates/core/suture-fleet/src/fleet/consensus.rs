//! What consensus asks of the whole fleet: how a bundle is switched on, its builds, and signed points of activation.

use std::collections::BTreeSet;
use std::time::Duration;

use suture_fleet_api::ApiError;
use suture_fleet_api::ErrorKind::{Conflict, Forbidden};
use suture_fleet_api::act::{Act, Terms};
use suture_fleet_api::view::Approvals;
use suture_patch::Fix;
use suture_rollout::{Class, Phase, Progress};

use super::{Bundle, Fleet};
use crate::limits::require;
use crate::mixing::Mixing;

/// What the server has found out about a bundle.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Assessment {
    /// What its policy says.
    pub approvals: Approvals,
    /// The consensus class that counts.
    pub class: Class,
    /// The longest stop of a process in its rehearsals.
    pub pause: Option<Duration>,
    /// If it patches a JVM, for how long that was slower in its rehearsals.
    pub warm_up: Option<Duration>,
    /// How its nodes get on with unpatched ones.
    pub mixing: Mixing,
    /// What it changes and closes.
    pub fix: Fix,
    /// What the probes of its rehearsals have verified.
    pub probed: suture_trust::Probed,
}

impl Assessment {
    /// The time after its patch in which a node's speed is not judged. A rehearsal has less code to compile than a node.
    pub(super) fn time_to_warm_up(&self) -> Option<Duration> {
        self.warm_up.map(|measured| measured.clamp(Duration::from_secs(20), Duration::from_mins(2)))
    }

    pub(super) fn warm_up_warning(&self) -> Option<String> {
        Some(format!(
            "a JVM may compile its code again after the patch, which took {:.1} s in rehearsals; gates on times, `cpu` and `throughput` \
             leave out each node's first {} s, and a query or an alert needs its own `for`",
            self.warm_up?.as_secs_f64(),
            self.time_to_warm_up()?.as_secs()
        ))
    }
}

/// Answers the questions that need files or the database.
pub trait BundleSource {
    /// Reads the bundle with this SHA-256 and its statements, and asks the policy.
    fn assess(&mut self, digest: &str, bundle: &Bundle) -> Result<Assessment, ApiError>;

    /// Whether a stored entry survives a fail-over of the database.
    fn is_durable(&mut self) -> Result<bool, ApiError>;
}

impl Fleet {
    /// Tells the gates of a rollout that is about to start how long its nodes may be slow.
    pub(super) fn allow_warm_up(
        &mut self,
        rollout: usize,
        source: &mut dyn BundleSource,
    ) -> Result<(), ApiError> {
        let bundle = self.rollouts[rollout].bundle();
        let time = source.assess(bundle, &self.bundles[bundle])?.time_to_warm_up();
        self.rollouts[rollout].gates.allow_warm_up(time.unwrap_or_default());
        Ok(())
    }

    /// Refuses a bundle that leads back to a build which a completed rollout has fixed on one of `nodes`.
    pub(super) fn check_floor(
        &self,
        new: &Assessment,
        nodes: &[&str],
        source: &mut dyn BundleSource,
    ) -> Result<(), ApiError> {
        let completed = self.rollouts.iter().filter(|other| other.state().phase() == Phase::Completed);
        for other in completed.filter(|other| nodes.iter().any(|node| other.assigned(node).is_some())) {
            let fixed = source.assess(other.bundle(), &self.bundles[other.bundle()])?.fix.parts;
            let mut builds = new.fix.parts.iter().map(|part| &part.new);
            if let Some(build) = builds.find(|new| fixed.iter().any(|part| part.old == **new)) {
                return Err(Conflict.because(format!(
                    "the bundle leads back to build {build:.12}, which rollout {} has fixed; \
                     build it on the fixed source, or roll that rollout back",
                    other.name
                )));
            }
        }
        Ok(())
    }

    /// Checks what the state machine of one rollout can't know about an `arm` or `activate`.
    pub(super) fn check_terms(
        &self,
        rollout: usize,
        act: &Act,
        terms: &Terms,
        source: &mut dyn BundleSource,
    ) -> Result<(), ApiError> {
        let own = &self.rollouts[rollout];
        require(act.signature.is_some(), || {
            Forbidden.because(
                "each node checks who names and approves a point; sign with your key, not with a token",
            )
        })?;
        let fits =
            terms.bundle == own.bundle() && own.state().plan().activation.as_ref() == Some(&terms.activation);
        require(fits, || Conflict.because("the terms are not those of the plan; look at the status"))?;
        for other in self.rollouts.iter().filter(|other| other.name != own.name) {
            let is_open = |progress| !matches!(progress, Progress::CalledOff | Progress::Active);
            let has_point =
                other.state().point().is_some_and(|point| point.at == terms.at && is_open(point.progress));
            let activation = other.state().plan().activation.as_ref().filter(|_| has_point);
            let place = (&terms.activation.group, terms.activation.unit);
            require(activation.is_none_or(|theirs| (&theirs.group, theirs.unit) != place), || {
                Conflict.because(format!(
                    "rollout {} is armed for {} too; name another point",
                    other.name,
                    terms.point()
                ))
            })?;
        }
        require(source.is_durable()?, || {
            Conflict.because(
                "a fail-over of the database could lose the activation; \
                 give PostgreSQL a standby in `synchronous_standby_names`, with `synchronous_commit = on`",
            )
        })
    }

    /// The nodes that rollouts other than this one work on.
    pub(super) fn busy(&self, rollout: usize) -> BTreeSet<String> {
        let own = &self.rollouts[rollout].name;
        self.in_flight.iter().filter(|(name, _)| name != own).map(|(_, node)| node.clone()).collect()
    }
}
