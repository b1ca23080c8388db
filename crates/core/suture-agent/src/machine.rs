//! The step machine: an input, the time, and the effects that follow.

mod children;
mod directed;
mod ends;
mod goals;
mod precedence;
mod roles;
mod starts;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use suture_fleet_api::rule::History;

use self::children::Children;
pub(crate) use self::directed::Direction;
use self::ends::Counted;
pub(crate) use self::ends::Harm;
use self::roles::{Life, Place};
pub use self::starts::Rules;
use self::starts::Run;
use crate::account::Account;
use crate::catalog::{Bundle, Process, Verdict, relate_all};
use crate::messages::{Effect, Goal, Input, Order, Outcome, Refusal, Report};
use crate::probation::{Blame, Trial};
use crate::saved_state::Memory;
use crate::settings::{GroupSettings, Settings, Wanted};

/// Delay before the first retry after a refusal. It doubles with each attempt.
const RETRY_FIRST: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_mins(10);
/// A fleet waits for each node that rolls back.
const RETRY_ROLLBACK_MAX: Duration = Duration::from_secs(10);

/// The agent's record of one process.
#[derive(Debug, Clone)]
pub(crate) struct TrackedProcess {
    pub(crate) process: Process,
    /// Its pending order. It gets no new order until it has been inspected again.
    pub(crate) order: Option<u64>,
    /// Bundles that it has refused.
    pub(crate) refusals: BTreeMap<String, Refused>,
    /// Since when the new code of each bundle runs in it.
    on_since: BTreeMap<String, Duration>,
    /// The bundles that it has started without, because of a hold or of earlier failures.
    spared: BTreeSet<String>,
    life: Life,
}

impl TrackedProcess {
    pub(crate) fn account(&self) -> Account {
        self.life.account
    }

    /// The name under which its end is counted.
    fn counted_as(&self) -> String {
        self.account().counted_as(&self.process.program)
    }
}

/// A refusal and the time of the next retry.
#[derive(Debug, Clone)]
pub(crate) struct Refused {
    pub(crate) refusal: Refusal,
    attempts: u32,
    until: Duration,
}

/// The agent of a machine.
#[derive(Debug, Default)]
pub struct Agent {
    pub(crate) settings: Option<Settings>,
    pub(crate) catalog: Vec<Bundle>,
    pub(crate) processes: BTreeMap<i32, TrackedProcess>,
    pub(crate) trials: BTreeMap<String, Trial>,
    pub(crate) memory: Memory,
    /// When a program last failed soon after it was patched, by bundle.
    last_ends: BTreeMap<(String, String), Counted>,
    /// The bundles that ran in the service when it last ended.
    last_suspects: Vec<String>,
    places: Vec<Place>,
    children: Children,
    pub(crate) orders: BTreeMap<u64, Order>,
    last_order: u64,
    /// In a fleet, the wanted state of each bundle. One without an entry is left as it is.
    directions: Option<BTreeMap<String, Direction>>,
    /// In a fleet, the harm since this was last emptied.
    pub(crate) harms: Vec<Harm>,
    /// In a fleet, the bundles that an operator has sent as a rescue.
    pub(crate) rescues: BTreeSet<String>,
    /// The pairs of bundles, by digest, whose overlap has been told.
    told_overlaps: BTreeSet<(String, String)>,
    /// In a fleet, the standing rules, and how the service has fared with each bundle.
    pub(crate) rules: Rules,
    pub(crate) histories: BTreeMap<String, History>,
    /// The bundles that the service has got once more after it was left out, until a start with them passes.
    retried: BTreeSet<String>,
    /// The last end of the service, until its supervisor says whether that was a failure.
    last_run: Option<Run>,
    /// The time of the last step.
    now: Duration,
}

impl Agent {
    /// Creates an agent from the state that an earlier run has saved.
    pub fn new(memory: Memory) -> Self {
        Self { memory, ..Self::default() }
    }

    /// The state to keep across restarts.
    pub fn memory(&self) -> &Memory {
        &self.memory
    }

    pub(crate) fn groups(&self) -> &[GroupSettings] {
        self.settings.as_ref().map_or(&[], |settings| &settings.groups)
    }

    /// The builds that the bundles are about: other processes are of no interest.
    pub fn builds(&self) -> BTreeSet<&str> {
        let deltas = self.catalog.iter().flat_map(|bundle| &bundle.deltas);
        let awaited =
            self.rules.known().flat_map(|(_, bundle)| &bundle.deltas).map(|delta| delta.part.old.as_str());
        deltas.flat_map(|delta| [delta.part.old.as_str(), delta.part.new.as_str()]).chain(awaited).collect()
    }

    /// Whether a bundle is about a library.
    pub fn watches_libraries(&self) -> bool {
        let bundles = self.catalog.iter().chain(self.rules.known().map(|(_, bundle)| bundle));
        bundles.flat_map(|bundle| &bundle.deltas).any(|delta| delta.is_for_library)
    }

    /// The processes that bundles concern.
    pub fn processes(&self) -> impl Iterator<Item = i32> {
        self.processes.keys().copied()
    }

    /// The bundle with this digest.
    pub fn bundle(&self, digest: &str) -> Option<&Bundle> {
        self.catalog.iter().find(|bundle| bundle.digest == digest)
    }

    /// The bundle most likely to be applied next, because a process that needs it may start at any
    /// time.
    pub fn next_to_apply(&self) -> Option<&Bundle> {
        let settings = self.settings.as_ref()?;
        let candidates = self.catalog.iter().filter(|bundle| {
            bundle.verdict == Verdict::Allowed
                && bundle.method.is_live()
                && settings.any_rule(bundle).is_some_and(|rule| match self.wanted(bundle, rule) {
                    None | Some(Wanted::On) => true,
                    Some(Wanted::Off) => !self.in_fleet(),
                    Some(Wanted::Removed) => false,
                })
        });
        candidates.reduce(|one, other| if self.is_newer(one, other) { one } else { other })
    }

    /// The newest bundle that a standing rule would give to a process that starts.
    pub fn next_by_rule(&self) -> Option<&Bundle> {
        let known =
            self.rules.known().filter(|(rule, bundle)| !rule.paused && bundle.verdict == Verdict::Allowed);
        known.last().map(|(_, bundle)| bundle)
    }

    /// How many orders are being carried out.
    pub fn order_count(&self) -> usize {
        self.orders.len()
    }

    /// Handles one input and returns its effects. `now` is the reading of a monotonic clock.
    pub fn step(&mut self, input: Input, now: Duration) -> Vec<Effect> {
        let mut effects = Vec::new();
        let mut concerned: Option<Vec<i32>> = None;
        self.now = now;
        for (digest, trial) in &mut self.trials {
            trial.order_rescue(self.rescues.contains(digest));
        }
        match input {
            Input::Settings(settings) => {
                self.settings = Some(settings);
                // Running probations keep their checks. Those not yet started use the new settings.
                self.trials.retain(|digest, trial| trial.is_watched() && !self.memory.has_passed(digest));
                self.processes.values_mut().for_each(|known| known.refusals.clear());
            }
            Input::Catalog(catalog) => self.take_catalog(catalog),
            Input::Seen(processes) => {
                concerned = Some(processes.iter().map(|process| process.pid).collect());
                for process in processes {
                    self.see(process, now);
                }
            }
            Input::Ended { pid, end } => self.end(pid, &end, now, &mut effects),
            Input::Failed(why) => {
                for digest in std::mem::take(&mut self.last_suspects) {
                    self.harm(&digest, &why, &mut effects);
                }
                if let Some(run) = self.last_run.take() {
                    self.fail_run(run, &why, &mut effects);
                }
            }
            Input::ChildEnded(child) => self.child_ended(&child, now, &mut effects),
            Input::Interrupted(pid) => self.interrupt(pid, now),
            Input::Unseen(pid) => drop(self.processes.remove(&pid)),
            Input::Operated { order, outcomes } => self.operated(order, outcomes, now, &mut effects),
            Input::Checked { bundle, check, answer } => {
                self.checked(bundle, check, answer, now, &mut effects);
            }
            Input::Retry(name) => self.retry(&name, &mut effects),
            Input::Tick => {}
        }
        self.watch_starts(&mut effects);
        self.excuse_older_patches();
        self.pass_probation(now, &mut effects);
        self.forget_crashes(now, &mut effects);
        self.order(concerned.as_deref(), now, &mut effects);
        self.start_due_checks(now, &mut effects);
        effects
    }

    /// When the machine wants to be called again if nothing happens before.
    pub fn wake(&self, now: Duration) -> Option<Duration> {
        let trials = self.trials.values().filter_map(|trial| trial.wake(now));
        let idle = self.processes.values().filter(|known| known.order.is_none());
        let refusals = idle.flat_map(|known| known.refusals.values().map(|refused| refused.until));
        let survivors = self.survivals().map(|(.., at)| at).chain(self.start_deadlines());
        trials.chain(refusals.chain(survivors).filter(|until| *until > now)).min()
    }

    /// Replaces the catalog. A bundle whose file is gone stays listed while it is applied, because
    /// it may have to be reverted.
    fn take_catalog(&mut self, catalog: Vec<Bundle>) {
        let old = std::mem::replace(&mut self.catalog, catalog);
        for mut bundle in old {
            let is_there = self.catalog.iter().any(|new| new.digest == bundle.digest);
            let mut processes = self.processes.values().map(|known| &known.process);
            if !is_there && processes.any(|process| bundle.has_patch_in(process)) {
                bundle.verdict = Verdict::Refused {
                    code: "gone".to_owned(),
                    why: "its file is no longer there".to_owned(),
                    help: Some("restore the file so that new processes get the patch".to_owned()),
                };
                self.catalog.push(bundle);
            }
        }
        relate_all(self.catalog.iter_mut());
    }

    fn see(&mut self, process: Process, now: Duration) {
        let known = self.processes.remove(&process.pid);
        // A snapshot taken during an order is about to be outdated, so keep the order pending.
        let order =
            known.as_ref().and_then(|known| known.order).filter(|order| self.orders.contains_key(order));
        // The server is not told of the states in the middle of an operation.
        if order.is_some() && self.in_fleet() {
            self.processes.extend(known.map(|known| (process.pid, known)));
            return;
        }
        let (refusals, mut on_since, spared, life) = match known {
            // Earlier refusals count only while the pid runs the same program.
            Some(known) if known.process.program == process.program => {
                (known.refusals, known.on_since, known.spared, known.life)
            }
            _ => (BTreeMap::new(), BTreeMap::new(), BTreeSet::new(), self.arrive(&process, now)),
        };
        let running = self.catalog.iter().filter(|bundle| bundle.runs_in(&process));
        let running: BTreeSet<&str> = running.map(|bundle| bundle.digest.as_str()).collect();
        on_since.retain(|digest, _| running.contains(digest.as_str()));
        for digest in running {
            on_since.entry(digest.to_owned()).or_insert(now);
        }
        self.processes
            .insert(process.pid, TrackedProcess { process, order, refusals, on_since, spared, life });
    }

    fn checked(
        &mut self,
        digest: String,
        check: usize,
        answer: Result<(), String>,
        now: Duration,
        effects: &mut Vec<Effect>,
    ) {
        // A service that is stopped fails its checks with any code.
        let runs = self.processes.values().any(|known| known.on_since.contains_key(&digest));
        let blame = if runs { self.blame(&digest) } else { Blame::Nothing };
        let trial = self.trials.get_mut(&digest);
        if let Some((why, is_new)) = trial.and_then(|trial| trial.answer(check, answer, blame, now)) {
            self.take_harm(Harm { digest, why, is_new }, effects);
        }
    }

    fn operated(&mut self, order: u64, outcomes: Vec<Outcome>, now: Duration, effects: &mut Vec<Effect>) {
        let Some(order) = self.orders.remove(&order) else { return };
        let is_awaited = self.in_fleet() && !matches!(order.goal, Goal::Apply { .. });
        let pause_max = if is_awaited { RETRY_ROLLBACK_MAX } else { RETRY_MAX };
        let mut is_done = false;
        for Outcome { pid, refusal, .. } in outcomes {
            let Some(known) = self.processes.get_mut(&pid) else { continue };
            let Some(refusal) = refusal else {
                known.refusals.remove(&order.bundle);
                if matches!(order.goal, Goal::Apply { dark: false, .. }) {
                    known.on_since.entry(order.bundle.clone()).or_insert(now);
                    self.note_uptime(&order.bundle, pid);
                }
                is_done = true;
                continue;
            };
            // The exit is reported by a separate input.
            if refusal.is_gone() {
                continue;
            }
            let before = known.refusals.get(&order.bundle);
            let attempts = before.map_or(0, |before| before.attempts);
            if before.is_none_or(|before| before.refusal.code != refusal.code) {
                let text =
                    format!("{} ({pid}) refuses `{}`: {}", known.process.name, order.file, refusal.why);
                report(effects, true, text);
            }
            let pause = RETRY_FIRST.saturating_mul(1 << attempts.min(16)).min(pause_max);
            let refused = Refused { refusal, attempts: attempts.saturating_add(1), until: now + pause };
            known.refusals.insert(order.bundle.clone(), refused);
        }
        if is_done {
            let what = match order.goal {
                Goal::Apply { dark: false, .. } => "applied",
                Goal::Apply { dark: true, .. } => "applied, and off",
                Goal::Off => "switched off",
                Goal::Revert => "taken out",
            };
            let pids: Vec<String> = order.pids.iter().map(i32::to_string).collect();
            report(effects, false, format!("`{}` is {what} in {}", order.file, pids.join(", ")));
            if let Some(trial) = self.trials.get_mut(&order.bundle)
                && matches!(order.goal, Goal::Apply { dark: false, .. })
            {
                trial.begin(now);
            }
        }
        // This also reports processes that have exited in the meantime.
        effects.push(Effect::Look(order.pids));
    }

    /// Marks a bundle as failed. Later orders switch it off and then revert it.
    fn fail(&mut self, digest: &str, why: &str, effects: &mut Vec<Effect>) {
        self.trials.remove(digest);
        self.memory.fail(digest, why);
        for known in self.processes.values_mut() {
            known.refusals.remove(digest);
        }
        effects.push(Effect::Remember);
        report(effects, true, format!("`{}` is reverted: {why}", self.file(digest)));
    }

    fn retry(&mut self, name: &str, effects: &mut Vec<Effect>) {
        let is_meant = |bundle: &&Bundle| bundle.is_called(name);
        for bundle in self.catalog.iter().filter(is_meant) {
            if self.memory.clear_failures(&bundle.digest) {
                self.memory.forget_usual(&bundle.digest);
                effects.push(Effect::Remember);
                report(effects, false, format!("`{}` is tried again", bundle.file));
            }
            self.processes.values_mut().for_each(|known| drop(known.refusals.remove(&bundle.digest)));
            // Somebody may have reverted the patch by hand.
            let patched = self
                .processes
                .iter()
                .filter(|(_, known)| known.order.is_none() && known.on_since.contains_key(&bundle.digest));
            let pids: Vec<_> = patched.map(|(pid, _)| *pid).collect();
            effects.extend((!pids.is_empty()).then_some(Effect::Look(pids)));
        }
    }

    fn pass_probation(&mut self, now: Duration, effects: &mut Vec<Effect>) {
        let passed = self.trials.iter().filter(|(digest, trial)| {
            !self.memory.has_passed(digest)
                && (trial.is_passed(now) || self.blame(digest) == Blame::NewerPatch)
        });
        let passed: Vec<String> = passed.map(|(digest, _)| digest.clone()).collect();
        for digest in passed {
            // In a fleet, the checks go on for as long as the patch is on.
            if !self.in_fleet() {
                self.trials.remove(&digest);
            }
            self.memory.pass(&digest);
            effects.push(Effect::Remember);
            report(effects, false, format!("`{}` has passed its probation", self.file(&digest)));
        }
    }

    /// Starts the health checks that are due.
    fn start_due_checks(&mut self, now: Duration, effects: &mut Vec<Effect>) {
        let due = self.trials.iter_mut().map(|(digest, trial)| (digest, trial.due(now)));
        let due: Vec<_> =
            due.filter(|(_, due)| !due.is_empty()).map(|(digest, due)| (digest.clone(), due)).collect();
        for (digest, due) in due {
            let concerned = self.bundle(&digest).into_iter().flat_map(|bundle| self.concerned(bundle));
            // A user must not fail a check on memory or CPU time for the others.
            let measured = concerned.filter(|known| self.counts_for_all(known.account(), &digest));
            let pids: Vec<i32> = measured.map(|known| known.process.pid).collect();
            effects.extend(due.into_iter().map(|(check, question)| Effect::Check {
                bundle: digest.clone(),
                check,
                question,
                pids: pids.clone(),
            }));
        }
    }

    fn file(&self, digest: &str) -> String {
        self.bundle(digest).map_or_else(|| digest.to_owned(), |bundle| bundle.file.clone())
    }
}

fn report(effects: &mut Vec<Effect>, is_warning: bool, text: String) {
    effects.push(Effect::Tell(Report { is_warning, text }));
}
