//! What a node has been told about each bundle, and how far it has got. This survives restarts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use suture_fleet_api::node::Assignment;
use suture_rollout::{Desired, Generation};

use super::arming::Arming;
use super::messages::{Baseline, Files};
use super::update::{Restarts, UpdateState};
use crate::catalog::{Bundle, DataBoundary, SwitchOn, Verdict, relate_all};

const SCHEMA: u32 = 1;
const ASSIGNMENTS_MAX: usize = 1024;
/// How many earlier rollouts of one bundle are remembered.
const EARLIER_MAX: usize = 32;
const NAME_BYTES_MAX: usize = 256;

/// All assignments of a node, the oldest first.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Assignments {
    schema: u32,
    /// Identifies the fleet whose generations these are.
    fleet: String,
    #[serde(rename = "duties")]
    pub(super) list: Vec<AssignmentState>,
}

/// The part of a node in the rollout of one bundle.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(super) struct AssignmentState {
    pub(super) rollout: String,
    pub(super) files: Files,
    /// Whether the server's last message had it.
    pub(super) is_listed: bool,
    pub(super) desired: Option<Desired>,
    /// Whether `desired` rests on a standing rule alone, because no order has come or the last one has expired.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) is_by_rule: bool,
    /// Whether a later patch may take its place without having its fix.
    pub(super) yields: bool,
    /// The order that `desired` overrules, because the patch has to stay on.
    pub(super) refused: Option<Desired>,
    pub(super) hand_over: HandOverState,
    pub(super) arming: Arming,
    /// The highest order, and the last one that is finished.
    pub(super) current: Progress,
    pub(super) finished: Progress,
    /// The highest generation of each earlier rollout of the bundle.
    earlier: BTreeMap<String, Generation>,
    /// With this, the patch can be found and taken back without its file.
    pub(super) described: Option<Bundle>,
    /// The builds that the bundle is about. Their processes are still reported after a rollback.
    pub(super) builds: BTreeSet<String>,
    pub(super) phase: Phase,
    pub(super) baseline: Baseline,
    /// The last incident, and how many there have been since the patch was last removed.
    pub(super) harm: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(super) incidents: u32,
    #[serde(skip_serializing_if = "is_default")]
    pub(super) rescue: Rescue,
    /// Whether untouched paths were compared after the probation, which is the last time.
    pub(super) is_proven: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub(super) update: UpdateState,
    #[serde(skip)]
    pub(super) work: Work,
}

/// An order, and what was done for it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Progress {
    pub(super) generation: Generation,
    pub(super) pause_us: Option<u32>,
    pub(super) notes: Vec<String>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Phase {
    #[default]
    Idle,
    /// The baseline is taken, and the patch may run.
    Started,
    /// The patch is being taken back.
    Returning,
}

/// How far the hand-over for the present order is. The patch waits until it is done.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum HandOverState {
    Due,
    #[default]
    Done,
    Failed(String),
}

/// Whether the patch goes on although checks fail without it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Rescue {
    #[default]
    No,
    Ordered,
    /// Each check has passed under the present order.
    Over,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// What a restart forgets.
#[derive(Debug, Clone, Default)]
pub(super) struct Work {
    /// The digest of the statements that were last fetched, with the result.
    pub(super) fetched: Option<(String, Result<(), String>)>,
    /// The running job on data: when it began, and for which order.
    pub(super) job: Option<(Duration, Generation)>,
    /// Why the last job failed.
    pub(super) error: Option<String>,
    /// The earliest time for the next job.
    pub(super) not_before: Duration,
    pub(super) awaits_store: bool,
    /// Whether untouched paths were compared in this phase.
    pub(super) is_compared: bool,
    /// Whether it is certain that the new code has not run since the checkpoint.
    pub(super) has_never_run: bool,
    pub(super) restarts: Restarts,
}

/// The name of the file in which a node keeps a bundle.
pub fn bundle_file(digest: &str) -> String {
    format!("{digest}.bundle")
}

/// Digests become file names, and the rollout's name appears in logs.
fn is_valid(rollout: &str, bundle: &str, statements: &str) -> bool {
    let is_digest =
        |text: &str| text.len() == 64 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    is_digest(bundle)
        && is_digest(statements)
        && rollout.len() <= NAME_BYTES_MAX
        && !rollout.contains(char::is_control)
}

impl Assignments {
    /// No assignments, in the fleet with this id.
    pub fn new(fleet: &str) -> Self {
        Self { schema: SCHEMA, fleet: fleet.to_owned(), list: Vec::new() }
    }

    /// Reads what [`Self::to_json`] has written. A bundle stays ordered on only if `is_on` agrees:
    /// a later order may not have fitted on the disk.
    ///
    /// # Errors
    /// The text is damaged, or of a later release.
    pub fn parse(text: &str, fleet: &str, is_on: impl Fn(&str) -> bool) -> Result<Self, String> {
        let mut stored: Self = serde_json::from_str(text).map_err(|error| error.to_string())?;
        if stored.schema != SCHEMA {
            return Err(format!("schema {} is unknown here; this release reads {SCHEMA}", stored.schema));
        }
        for assigned in &mut stored.list {
            if !is_valid(&assigned.rollout, &assigned.files.bundle, &assigned.files.statements) {
                return Err("a digest or a name is malformed".to_owned());
            }
            if assigned.is_ordered_on() && !is_on(&assigned.files.bundle) {
                assigned.want(Desired::Off);
            }
            if stored.fleet != fleet {
                (assigned.current, assigned.finished, assigned.earlier, assigned.arming.offered) =
                    Default::default();
            }
        }
        stored.relate();
        Ok(Self { list: stored.list, ..Self::new(fleet) })
    }

    /// One line of JSON.
    pub fn to_json(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }

    /// The digest of each bundle, and whether it is ordered on.
    pub fn bundles(&self) -> impl Iterator<Item = (&str, bool)> {
        self.list.iter().map(|assigned| (assigned.files.bundle.as_str(), assigned.is_ordered_on()))
    }

    /// The builds that present and earlier bundles are about.
    pub fn builds(&self) -> BTreeSet<String> {
        self.list.iter().flat_map(|assigned| &assigned.builds).cloned().collect()
    }

    /// Whether the server waits for a patch to go.
    pub fn is_returning(&self) -> bool {
        self.list.iter().any(|assigned| {
            assigned.is_listed && matches!(assigned.desired, Some(Desired::Off | Desired::Removed))
        })
    }

    /// The files to get from the server.
    pub fn files(&self) -> Vec<Files> {
        self.list
            .iter()
            .filter(|assigned| assigned.is_listed)
            .map(|assigned| assigned.files.clone())
            .collect()
    }

    pub(super) fn get(&mut self, bundle: &str) -> Option<&mut AssignmentState> {
        self.list.iter_mut().find(|assigned| assigned.files.bundle == bundle)
    }

    pub(super) fn catalog(&self) -> Vec<Bundle> {
        self.list.iter().filter_map(|assigned| assigned.described.clone()).collect()
    }

    /// Takes the server's assignments. Returns a warning if some can't be used.
    pub(super) fn assign(&mut self, assignments: &[Assignment]) -> Option<String> {
        for assigned in &mut self.list {
            assigned.is_listed = false;
        }
        let mut places = Vec::new();
        for assignment in assignments {
            if let Some(place) = self.place_for(assignment) {
                self.list[place].assign(assignment);
                places.push(place);
            }
        }
        // The listed assignments take the server's order. The others keep their places.
        let listed: Vec<AssignmentState> =
            places.iter().map(|place| std::mem::take(&mut self.list[*place])).collect();
        let ignored = assignments.len() - places.len();
        places.sort_unstable();
        for (place, assigned) in places.into_iter().zip(listed) {
            self.list[place] = assigned;
        }
        // An assignment that is over is kept while there is room, so that a late order for it is ignored.
        while self.list.len() > ASSIGNMENTS_MAX
            && let Some(oldest) = self.list.iter().position(|assigned| !assigned.is_live())
        {
            self.list.remove(oldest);
        }
        (ignored > 0)
            .then(|| format!("{ignored} of the server's assignments are malformed, repeated or too many"))
    }

    /// The assignment that a standing rule is for, unless the server gives its bundle to another rollout.
    pub(super) fn for_rule(&mut self, assignment: &Assignment) -> Option<&mut AssignmentState> {
        if let Some(place) = self.place_for(assignment) {
            self.list[place].assign(assignment);
            self.list[place].is_listed = false;
        }
        self.get(&assignment.bundle).filter(|assigned| assigned.rollout == assignment.rollout)
    }

    fn place_for(&mut self, assignment: &Assignment) -> Option<usize> {
        if !is_valid(&assignment.rollout, &assignment.bundle, &assignment.statements) {
            return None;
        }
        if let Some(place) = self.list.iter().position(|assigned| assigned.files.bundle == assignment.bundle)
        {
            return (!self.list[place].is_listed).then_some(place);
        }
        (self.list.iter().filter(|assigned| assigned.is_live()).count() < ASSIGNMENTS_MAX).then(|| {
            self.list
                .push(AssignmentState { rollout: assignment.rollout.clone(), ..AssignmentState::default() });
            self.list.len() - 1
        })
    }

    /// Takes what a worker has found in the files.
    pub(super) fn describe(&mut self, bundles: &[Bundle]) {
        for assigned in self.list.iter_mut().filter(|assigned| assigned.is_live()) {
            let (file, digest) = (bundle_file(&assigned.files.bundle), assigned.files.bundle.clone());
            let verdict = match bundles.iter().find(|bundle| bundle.file == file) {
                Some(bundle) if bundle.digest == digest => {
                    assigned.describe(bundle);
                    continue;
                }
                Some(unreadable) if unreadable.deltas.is_empty() => unreadable.verdict.clone(),
                None if assigned.described.is_none() => continue,
                _ => Verdict::Refused {
                    code: "gone".to_owned(),
                    why: format!("the file `{file}` is missing or has changed"),
                    help: None,
                },
            };
            assigned.described = Some(match assigned.described.take() {
                Some(known) => Bundle { verdict, ..known },
                None => Bundle {
                    file,
                    digest,
                    deltas: Vec::new(),
                    verdict,
                    data: DataBoundary::default(),
                    method: suture_patch::Method::Live,
                    switch_on: SwitchOn::default(),
                },
            });
        }
        self.relate();
    }

    pub(super) fn relate(&mut self) {
        relate_all(self.list.iter_mut().filter_map(|assigned| assigned.described.as_mut()));
        crate::later_builds::find(
            &mut self.list.iter_mut().filter_map(|assigned| assigned.described.as_mut()).collect::<Vec<_>>(),
        );
    }
}

impl AssignmentState {
    pub(super) fn is_live(&self) -> bool {
        self.is_listed || self.described.is_some()
    }

    pub(super) fn is_ordered_on(&self) -> bool {
        self.desired == Some(Desired::On)
    }

    pub(super) fn is_update(&self) -> bool {
        self.described.as_ref().is_some_and(|bundle| bundle.method.is_update())
    }

    pub(super) fn is_finished(&self) -> bool {
        self.finished.generation == self.current.generation
    }

    pub(super) fn enter(&mut self, phase: Phase) {
        self.phase = phase;
        (self.is_proven, self.work.restarts.has_arrived) = (false, false);
        (self.work.error, self.work.not_before, self.work.is_compared) = Default::default();
    }

    fn describe(&mut self, bundle: &Bundle) {
        let parts = bundle.deltas.iter().map(|delta| &delta.part);
        self.builds = parts.flat_map(|part| [part.old.clone(), part.new.clone()]).collect();
        self.described = Some(bundle.clone());
    }

    /// Takes the bundle of a standing rule, unless an order says otherwise. Returns whether anything changed.
    pub(super) fn adopt(&mut self, bundle: &Bundle) -> bool {
        let fetched = Some((self.files.statements.clone(), Ok(())));
        if self.is_ordered_on() && self.described.is_some() && self.work.fetched == fetched {
            return false;
        }
        if self.current.generation == Generation::default() {
            self.want(Desired::On);
            self.is_by_rule = true;
        }
        if self.is_ordered_on() {
            self.describe(bundle);
            self.work.fetched = fetched;
        }
        self.is_ordered_on()
    }

    fn assign(&mut self, assignment: &Assignment) {
        (self.is_listed, self.yields) = (true, assignment.yields);
        self.files = Files { bundle: assignment.bundle.clone(), statements: assignment.statements.clone() };
        if self.rollout != assignment.rollout {
            if self.earlier.len() >= EARLIER_MAX {
                self.earlier.pop_first();
            }
            let name = std::mem::replace(&mut self.rollout, assignment.rollout.clone());
            let highest = self.earlier.entry(name).or_default();
            *highest = self.current.generation.max(*highest);
            (self.current, self.finished, self.arming.offered) = Default::default();
        }
        if let Some(directive) = &assignment.activation {
            self.arming.offer(directive);
        }
        if let Some(order) = assignment.order
            && order.generation > self.current.generation
            && self.earlier.get(&self.rollout).is_none_or(|highest| order.generation >= *highest)
        {
            self.current.generation = order.generation;
            self.want(order.desired);
            (self.rescue, self.is_by_rule) = (Rescue::No, false);
        }
        if !assignment.rescue || self.rescue == Rescue::No {
            self.rescue = if assignment.rescue { Rescue::Ordered } else { Rescue::No };
        }
    }

    pub(super) fn want(&mut self, desired: Desired) {
        match self.phase {
            Phase::Idle => self.enter(Phase::Idle),
            Phase::Started if desired != Desired::On => self.enter(Phase::Returning),
            Phase::Started | Phase::Returning => {}
        }
        (self.desired, self.refused) = (Some(desired), None);
        if self.phase == Phase::Started {
            self.work.restarts.has_arrived = false;
        }
        self.update.failure = None;
        let applies = matches!(desired, Desired::On | Desired::Dark)
            || self.is_update() && self.phase == Phase::Returning;
        self.hand_over = if applies { HandOverState::Due } else { HandOverState::Done };
    }
}
