//! Standing rules: which processes they are for, and how the starts under them go.
//!
//! A rule patches only a process that is starting. That is away from its group anyway, so no margin is used.

use std::sync::Arc;
use std::time::Duration;

use suture_fleet_api::rule::{History, StandingRule, Start, workload_of_user};

use super::ends::SOON;
use super::roles::Role;
use super::{Agent, TrackedProcess};
use crate::account::Account;
use crate::catalog::{Bundle, Verdict};
use crate::messages::Effect;
use crate::probation::Trial;

/// The standing rules of a machine, or of one instance.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Rules {
    /// Each with its bundle, once that has been fetched and checked. The oldest is first.
    pub list: Vec<Arc<(StandingRule, Option<Bundle>)>>,
    /// The workload of a pod. That of other processes follows from their user.
    pub workload: Option<String>,
}

/// A process of a service that has ended.
#[derive(Debug, Clone)]
pub(super) struct Run {
    known: TrackedProcess,
    age: Duration,
    /// The bundles of its rules, each with whether it ran, and whether the process was still starting under it.
    bundles: Vec<(String, bool, bool)>,
}

impl Rules {
    /// The rules whose bundles are known.
    pub(crate) fn known(&self) -> impl Iterator<Item = (&StandingRule, &Bundle)> {
        self.list.iter().filter_map(|own| Some((&own.0, own.1.as_ref()?)))
    }

    pub(crate) fn of(&self, digest: &str) -> Option<&StandingRule> {
        self.list.iter().map(|own| &own.0).rfind(|rule| rule.bundle == digest)
    }
}

impl TrackedProcess {
    fn user(&self) -> Option<u32> {
        if let Account::User(user) = self.account() { Some(user) } else { None }
    }
}

impl Agent {
    /// Whether the server's evidence against a bundle spares a process. A service whose start has failed goes on
    /// trying up to its own limit, because only that can refute the evidence.
    pub(crate) fn is_held_for(&self, digest: &str, known: &TrackedProcess) -> bool {
        let is_on_trial =
            self.histories.get(digest).and_then(|own| own.patched).is_some_and(Start::has_failed);
        !is_on_trial && self.is_workload_held(digest, known)
    }

    /// Whether a hold or its own failures keep a bundle from a process.
    pub(crate) fn is_left_out(&self, digest: &str, known: &TrackedProcess) -> bool {
        self.is_held_for(digest, known) || self.is_crash_looping(known, digest)
    }

    fn is_workload_held(&self, digest: &str, known: &TrackedProcess) -> bool {
        self.rules.of(digest).filter(|rule| !rule.held.is_empty()).is_some_and(|rule| {
            rule.held.contains(&self.rules.workload.clone().unwrap_or_else(|| workload_of_user(known.user())))
        })
    }

    /// Whether a standing rule lets a process have a bundle now.
    pub(crate) fn may_start_with(&self, bundle: &Bundle, known: &TrackedProcess) -> bool {
        let parent =
            if let Role::Child(parent) = known.life.role { self.processes.get(&parent) } else { None };
        self.rules.of(&bundle.digest).is_some_and(|rule| !rule.paused)
            && [known].into_iter().chain(parent).all(|own| own.life.is_young(self.now))
            && !known.spared.contains(&bundle.digest)
            && bundle.verdict == Verdict::Allowed
            && bundle.concerns(&known.process)
            && self.rule(bundle, known).is_some()
            && !self.is_held_for(&bundle.digest, known)
    }

    /// How the service has fared with a bundle, if it has a rule for that.
    pub(crate) fn history(&self, digest: &str) -> Option<History> {
        self.rules.of(digest).map(|_| self.histories.get(digest).copied().unwrap_or_default())
    }

    /// One user's starts say nothing about those of another.
    fn history_of(&mut self, digest: &str, known: &TrackedProcess) -> &mut History {
        let user = known.user().filter(|_| self.rules.workload.is_none());
        let history = self.histories.entry(digest.to_owned()).or_default();
        if history.user != user {
            *history = History { user, failures: history.failures, ..History::default() };
        }
        history
    }

    /// Notes how long a process has run without a bundle that it has just got.
    pub(super) fn note_uptime(&mut self, digest: &str, pid: i32) {
        let known =
            self.processes.get(&pid).filter(|known| self.in_fleet() && !known.life.is_young(self.now));
        if let Some(known) = known.filter(|known| known.life.is_service(self.now)).cloned() {
            let seconds = u32::try_from(known.life.age(self.now).as_secs()).unwrap_or(u32::MAX);
            self.history_of(digest, &known).uptime_s = seconds;
        }
    }

    pub(super) fn run_of(&self, known: &TrackedProcess) -> Run {
        let age = known.life.age(self.now);
        let concerned = self.rules.known().filter(|(_, bundle)| bundle.concerns(&known.process));
        let bundles = concerned.map(|(_, bundle)| {
            let runs = known.on_since.contains_key(&bundle.digest);
            let is_unready = runs && self.trials.get(&bundle.digest).is_some_and(Trial::awaits_pass);
            (bundle.digest.clone(), runs, age < SOON || known.life.is_starting && is_unready)
        });
        Run { known: known.clone(), age, bundles: bundles.collect() }
    }

    /// The whole fleet has tried the patch of a rule, so a process that starts with it has no probation.
    pub(super) fn trust_rule(&mut self, digest: &str, effects: &mut Vec<Effect>) {
        if !self.memory.has_passed(digest) && self.memory.failure(digest).is_none() {
            self.memory.pass(digest);
            effects.push(Effect::Remember);
        }
    }

    /// Follows the processes that are starting, until they have stayed up.
    pub(super) fn watch_starts(&mut self, effects: &mut Vec<Effect>) {
        if self.rules.list.is_empty() {
            let old = self.processes.values_mut().filter(|known| known.life.age(self.now) >= SOON);
            return old.for_each(|known| known.life.is_starting = false);
        }
        let starting = self.processes.values().filter(|known| known.life.is_starting);
        for Run { known, bundles, age } in starting.map(|known| self.run_of(known)).collect::<Vec<_>>() {
            for (digest, runs, is_starting) in &bundles {
                let is_left_out = self.is_left_out(digest, &known);
                // It may have joined its group by the time that the reason passes.
                if let Some(own) = self.processes.get_mut(&known.process.pid).filter(|_| is_left_out && !runs)
                {
                    own.spared.insert(digest.clone());
                }
                if self
                    .rules
                    .known()
                    .any(|(rule, own)| rule.bundle == *digest && self.may_start_with(own, &known))
                {
                    self.trust_rule(digest, effects);
                }
                if !known.life.is_service(self.now) || !runs && !is_left_out {
                    continue;
                }
                let history = self.history_of(digest, &known);
                let start = if *runs { &mut history.patched } else { &mut history.unpatched };
                let has_failed = start.is_some_and(Start::has_failed);
                *start = Some(match (is_starting, has_failed) {
                    (true, true) => Start::Retrying,
                    (true, false) => Start::Pending,
                    (false, _) => Start::Passed,
                });
                // The cause of its failures has passed, and it was not the patch.
                history.patched.take_if(|_| !runs && !is_starting && has_failed);
                if *runs && !is_starting {
                    history.unpatched = None;
                    self.retried.remove(digest);
                }
            }
            let is_starting = age < SOON || bundles.iter().any(|(.., is_starting)| *is_starting);
            self.processes.entry(known.process.pid).and_modify(|known| known.life.is_starting = is_starting);
        }
        self.retry_left_out(effects);
    }

    /// Gives one more try to a service that was left out and has stayed up, unless its whole workload has failed.
    fn retry_left_out(&mut self, effects: &mut Vec<Effect>) {
        let is_due = |rule: &StandingRule, known: &TrackedProcess| {
            !known.life.is_starting
                && known.life.is_service(self.now)
                && self.memory.is_crash_looping(&known.counted_as(), &rule.bundle)
                && !self.is_workload_held(&rule.bundle, known)
        };
        let rules = self.rules.known().map(|(rule, _)| rule).filter(|rule| {
            !rule.paused && self.memory.leaves_out(&rule.bundle) && !self.retried.contains(&rule.bundle)
        });
        let due = rules.filter_map(|rule| {
            Some((
                self.processes.values().find(|known| is_due(rule, known))?.counted_as(),
                rule.bundle.clone(),
            ))
        });
        for (program, digest) in due.collect::<Vec<_>>() {
            self.memory.allow_one_more(&program, &digest);
            self.retried.insert(digest);
            effects.push(Effect::Remember);
        }
    }

    /// When the next start has lasted long enough.
    pub(super) fn start_deadlines(&self) -> impl Iterator<Item = Duration> {
        let starting =
            self.processes.values().filter(|known| known.life.is_starting && !self.rules.list.is_empty());
        starting.map(|known| self.now + SOON.saturating_sub(known.life.age(self.now)))
    }

    /// Counts a run that has ended in a failure. A service is left without a patch with which it can't start.
    pub(super) fn fail_run(
        &mut self,
        Run { known, age, bundles }: Run,
        how: &str,
        effects: &mut Vec<Effect>,
    ) {
        let suspects = self.suspects(&known);
        for (digest, runs, is_starting) in bundles {
            let is_left_out = self.is_left_out(&digest, &known);
            let history = self.history_of(&digest, &known);
            if !runs && is_starting && is_left_out {
                history.unpatched = Some(Start::Failed);
                effects.extend(self.memory.excuse(&known.counted_as(), &digest).then_some(Effect::Remember));
            } else if suspects.iter().any(|(suspect, _)| *suspect == digest) {
                history.failures = history.failures.saturating_add(1);
                history.patched = if is_starting { Some(Start::Failed) } else { history.patched };
                if is_starting {
                    self.count_end(&known, &digest, how, SOON.max(2 * age), effects);
                }
            }
        }
    }
}
