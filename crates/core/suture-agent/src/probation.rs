//! The probation of a new bundle: health checks must pass before and for a time after applying it.

use std::time::Duration;

use crate::health::Check;
use crate::settings::PatchRule;

/// Delay before repeating a check that fails without the patch.
const BASELINE_EVERY: Duration = Duration::from_secs(10);

/// What a failed check counts against.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Blame {
    ThisPatch,
    NewerPatch,
    /// No process runs the patch.
    Nothing,
}

/// A bundle on probation.
#[derive(Debug, Clone)]
pub(crate) struct Trial {
    checks: Vec<ScheduledCheck>,
    /// How long it will be watched.
    probation: Duration,
    /// The end of the probation; `None` until the patch is applied.
    until: Option<Duration>,
}

/// A health check with its schedule and results.
#[derive(Debug, Clone)]
struct ScheduledCheck {
    check: Check,
    next: Duration,
    is_running: bool,
    /// The last answer.
    answer: Option<Result<(), String>>,
    bad_in_a_row: u32,
    /// Whether it has to pass once before failures count again.
    is_excused: bool,
}

impl Trial {
    pub(crate) fn new(rule: &PatchRule, now: Duration) -> Self {
        let scheduled = |check: &Check| ScheduledCheck {
            check: check.clone(),
            next: now,
            is_running: false,
            answer: None,
            bad_in_a_row: 0,
            is_excused: false,
        };
        Self { checks: rule.checks.iter().map(scheduled).collect(), probation: rule.probation, until: None }
    }

    /// Whether the patch may be applied. All checks must first pass without it, so that later
    /// failures can be attributed to it. Once the probation runs, new processes get the patch at
    /// once.
    pub(crate) fn allows_apply(&self) -> bool {
        self.is_watched() || self.checks.iter().all(|scheduled| scheduled.answer == Some(Ok(())))
    }

    /// Describes a check that already fails without the patch.
    pub(crate) fn baseline_failure(&self) -> Option<String> {
        let failed = self.checks.iter().find_map(|scheduled| match &scheduled.answer {
            Some(Err(why)) => Some(format!("{}: {why}", scheduled.check.probe.name())),
            _ => None,
        });
        failed.filter(|_| self.until.is_none())
    }

    pub(crate) fn is_watched(&self) -> bool {
        self.until.is_some()
    }

    /// Starts the probation, unless it is already running.
    pub(crate) fn begin(&mut self, now: Duration) {
        if self.until.is_none() {
            self.until = Some(now + self.probation);
            for scheduled in &mut self.checks {
                scheduled.next = now;
                scheduled.bad_in_a_row = 0;
            }
        }
    }

    /// Whether the probation period is over, with no check running or failing.
    pub(crate) fn is_passed(&self, now: Duration) -> bool {
        self.until.is_some_and(|until| until <= now)
            && self.checks.iter().all(|scheduled| scheduled.bad_in_a_row == 0 && !scheduled.is_running)
    }

    /// Returns the checks that are due and marks them as running. Runs of one check never overlap.
    pub(crate) fn due(&mut self, now: Duration) -> Vec<(usize, Check)> {
        let is_watched = self.is_watched();
        let checks = self.checks.iter_mut().enumerate();
        let due = checks.filter(|(_, scheduled)| scheduled.is_wanted(is_watched) && scheduled.next <= now);
        due.map(|(index, scheduled)| {
            scheduled.is_running = true;
            (index, scheduled.check.clone())
        })
        .collect()
    }

    /// Ignores the failures of each check until it has passed again.
    pub(crate) fn excuse(&mut self) {
        for scheduled in &mut self.checks {
            scheduled.is_excused = true;
        }
    }

    /// Records the result of a check. Returns the reason if the probation has now failed.
    pub(crate) fn answer(
        &mut self,
        index: usize,
        answer: Result<(), String>,
        blame: Blame,
        now: Duration,
    ) -> Option<String> {
        let is_watched = self.is_watched();
        let scheduled = self.checks.get_mut(index)?;
        scheduled.is_running = false;
        scheduled.next =
            now + if is_watched || answer.is_ok() { scheduled.check.every } else { BASELINE_EVERY };
        scheduled.is_excused &= answer.is_err();
        let counts = answer.is_err() && blame == Blame::ThisPatch && !scheduled.is_excused;
        scheduled.bad_in_a_row = if counts { scheduled.bad_in_a_row.saturating_add(1) } else { 0 };
        let is_over = is_watched && scheduled.bad_in_a_row >= scheduled.check.failures;
        let why = answer.as_ref().err().filter(|_| is_over);
        let why = why.map(|why| format!("{} failed: {why}", scheduled.check.probe.name()));
        scheduled.answer = Some(answer);
        why
    }

    /// When it needs attention next.
    pub(crate) fn wake(&self, now: Duration) -> Option<Duration> {
        let checks = self.checks.iter().filter(|scheduled| scheduled.is_wanted(self.is_watched()));
        checks.map(|scheduled| scheduled.next).chain(self.until.filter(|until| *until > now)).min()
    }
}

impl ScheduledCheck {
    /// Whether to schedule the check. Once it passes without the patch, it pauses until the patch
    /// is applied.
    fn is_wanted(&self, is_watched: bool) -> bool {
        !self.is_running && (is_watched || self.answer != Some(Ok(())))
    }
}
