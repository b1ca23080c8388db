//! Lets the fixed release judge each port, whether it comes from a link, a release or a recipe.
//!
//! A port is *confirmed* if the code that the vulnerable functions reach equals that of the fixed release, or if a test
//! or a shipped probe passes with it, and fails without this fix. Any other port goes live only if the user has taken it.
//! A port is refused if it fails a test that the running version passes, or one that the release passes only with the fix.
//!
//! Ports that depend on a test are tested before their first trial, because a build of the whole program costs more.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use suture_proposal::upstream::TestOutcome::{self, Failed, Passed};
use suture_proposal::upstream::{Confirmation, UpstreamTest};
use suture_search::{Obstacle, Refusal, Set};
use suture_text::page::{clean, counted, listed};

use super::Ports;
use suture_builder::BuildError;
use suture_builder::test_run::{NO_TIME, not_run};

/// A release may change hundreds of tests.
const TESTS_MAX: usize = 20;
const LATER_TESTS_MAX: usize = 10;
/// For compiling and running one suite on one source.
const SUITE_TIME: Duration = Duration::from_mins(5);

/// A test of upstream.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Test {
    /// The number of the files that it is compiled from.
    pub(crate) suite: usize,
    /// The Go package or the Java class.
    pub(crate) package: String,
    pub(crate) name: String,
    pub(crate) role: Role,
}

/// What a test can show.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Role {
    /// It comes with the fix.
    Fix,
    /// The same, but upstream has changed it since, so a port with later repairs may fail it.
    Superseded,
    /// It comes from the newest release, and can only show a regression.
    Later,
    /// Suture ships it for this vulnerability alone.
    Probe,
}

/// The code on which tests run.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// The running version with these changes.
    Trial(Set),
    /// The same with one fix taken out again.
    TrialWithout(Set, usize),
    /// The fixed release of a fix.
    Release(usize),
    /// The same with that fix taken out.
    ReleaseWithout(usize),
}

/// Why the code of a port doesn't confirm it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Doubt {
    pub(crate) why: String,
    /// Whether the fix can be told from the rest of its release, so that a test can confirm it.
    pub(crate) is_testable: bool,
}

impl Doubt {
    pub(crate) fn about(release: &str, differing: &[String], is_testable: bool) -> Option<Self> {
        let names: Vec<_> = differing.iter().map(|name| format!("`{name}`")).collect();
        let why = clean(&format!("the port differs from {release} in {}", listed(&names, 6)));
        (!names.is_empty()).then_some(Self { why, is_testable })
    }

    pub(crate) fn unknown(why: &dyn std::fmt::Display) -> Self {
        Self { why: format!("the port can't be compared with the fixed release ({why})"), is_testable: false }
    }
}

impl Test {
    /// The test that has this subtest, or else itself.
    fn whole(&self) -> Self {
        Self { name: self.name.split('/').next().unwrap_or_default().to_owned(), ..self.clone() }
    }

    /// Whether a failure on this source can confirm or refuse a port. In the running version, only that of a probe can.
    pub(crate) fn failure_counts(&self, source: &Source) -> bool {
        self.role == Role::Probe || *source != Source::Trial(Set::new())
    }

    fn title(&self) -> String {
        clean(&format!("{}.{}", self.package.rsplit('/').next().unwrap_or_default(), self.name))
    }
}

/// Judges the ports of one file.
#[derive(Default)]
pub struct Judge {
    /// The findings about each accepted fix.
    pub findings: BTreeMap<usize, (Confirmation, Vec<UpstreamTest>)>,
    /// The fixes whose own release has a regression, so that it is no way out either.
    pub faulty: Set,
    /// The fixes whose unconfirmed ports the user takes, now that no other is left.
    taken: Set,
    /// The fixes that a test has confirmed before a trial, each with its change. Only the final choice tests them again.
    admitted: BTreeSet<(usize, usize)>,
    /// The tests that have shown a regression. No other change may break them either.
    watched: BTreeSet<Test>,
    /// The probes that tell nothing in this line of Go.
    useless: BTreeSet<Test>,
    /// An error says why nothing could run, which the next trial may change.
    outcomes: BTreeMap<(Test, Source), Result<TestOutcome, String>>,
}

/// The judge at work on one trial.
struct Check<'a> {
    judge: &'a mut Judge,
    ports: &'a mut dyn Ports,
    trial: &'a Set,
    on_step: &'a mut dyn FnMut(&str),
}

impl Judge {
    /// Whether a trial is worth its build. Otherwise the search has got a refusal.
    pub fn admits(
        &mut self,
        ports: &mut dyn Ports,
        trial: &Set,
        on_step: &mut dyn FnMut(&str),
    ) -> Result<bool, BuildError> {
        Ok(!ports.is_judged_first() || Check { judge: self, ports, trial, on_step }.run(false)?)
    }

    /// Whether the accepted changes are the final choice. Otherwise the search goes on.
    pub fn approves(
        &mut self,
        ports: &mut dyn Ports,
        on_step: &mut dyn FnMut(&str),
    ) -> Result<bool, BuildError> {
        let known = self.taken.len();
        for fix in 0..ports.locations().len() {
            if ports.locations()[fix].takes_unconfirmed
                && ports.search().result(fix).is_err()
                && self.taken.insert(fix)
            {
                ports.search().allow_unconfirmed(fix);
            }
        }
        let trial = &ports.search().accepted().clone();
        Ok(self.taken.len() == known && Check { judge: self, ports, trial, on_step }.run(true)?)
    }
}

fn unconfirmed(Doubt { why, .. }: &Doubt) -> Refusal {
    Obstacle::Unconfirmed.because(format!("{why}, and no test of the fix confirms it"))
}

impl Check<'_> {
    fn run(mut self, is_final: bool) -> Result<bool, BuildError> {
        self.judge.findings.clear();
        self.judge.outcomes.retain(|_, outcome| outcome.is_ok());
        let (mut open, mut probed, mut holds) = (Vec::new(), Vec::new(), true);
        for (fix, change) in self.ports.search().choices(self.trial) {
            // Whoever installs a recipe takes its port.
            let is_taken = self.judge.taken.contains(&fix) || self.ports.locations()[fix].recipe.is_some();
            if !is_final && (is_taken || self.judge.admitted.contains(&(fix, change))) {
                continue;
            }
            let doubt = self.ports.doubt(fix, change, self.trial)?;
            if let Some(probe) = self.probe(fix).filter(|_| doubt.is_some()) {
                probed.push((fix, change, probe));
                continue;
            }
            match doubt {
                Some(doubt) if !(is_taken || doubt.is_testable && self.may_have_evidence(fix)?) => {
                    self.disqualify(fix, change, unconfirmed(&doubt));
                    holds = false;
                }
                None if !is_final => {}
                doubt => open.push((fix, change, doubt, is_taken)),
            }
        }
        // Most ports pass their probes, so those run once, at the end.
        probed.retain(|_| is_final);
        let is_idle = open.is_empty() && probed.is_empty();
        if !holds || is_idle || !self.ports.prepare(self.trial, self.on_step)? && !is_final {
            return Ok(holds);
        }
        if !self.pass_probes(&probed)? {
            return Ok(false);
        }
        let mut tests: BTreeSet<_> = probed.iter().flat_map(|(fix, ..)| self.tests(*fix, true)).collect();
        // These could only be evidence, which a probe has given.
        tests.retain(|test| test.role != Role::Superseded);
        tests.extend(open.iter().flat_map(|(fix, ..)| self.tests(*fix, is_final)));
        tests.extend(self.judge.watched.clone());
        if self.refuse_regressions(Vec::from_iter(tests))? {
            return Ok(false);
        }
        for (fix, change, doubt, is_taken) in open {
            let ported = Source::Trial(self.trial.clone());
            let is_undecided = |test: &Test| self.judge.outcomes[&self.key(test, &ported)].is_err();
            if !is_final && self.tests(fix, false).iter().any(is_undecided) {
                continue;
            }
            let refusal = match self.failed_test(fix)? {
                None => self.confirm(fix, doubt)?.filter(|_| !is_taken),
                refusal => refusal,
            };
            if let Some(refusal) = refusal {
                self.disqualify(fix, change, refusal);
                holds = false;
            } else {
                self.judge.admitted.insert((fix, change));
            }
        }
        Ok(holds)
    }

    /// The probe of a fix, unless it has failed to give a result.
    fn probe(&self, fix: usize) -> Option<Test> {
        self.ports.probe(fix).filter(|probe| !self.judge.useless.contains(probe)).cloned()
    }

    /// Takes each fix with its change and its probe. Returns whether all are confirmed.
    fn pass_probes(&mut self, probed: &[(usize, usize, Test)]) -> Result<bool, BuildError> {
        let tests: Vec<_> = probed.iter().map(|(.., probe)| probe.clone()).collect();
        let before = self.outcomes(&tests, &Source::Trial(Set::new()))?;
        let after = self.outcomes(&tests, &Source::Trial(self.trial.clone()))?;
        let mut holds = true;
        for ((fix, change, probe), outcomes) in probed.iter().zip(before.iter().zip(&after)) {
            holds &= outcomes == (&Failed, &Passed);
            match outcomes {
                (Failed, Passed) => drop(self.judge.findings.insert(*fix, (Confirmation::Probe, Vec::new()))),
                (_, Failed) => {
                    let why = format!("the port fails the shipped probe {}", probe.title());
                    self.disqualify(*fix, *change, Obstacle::Test.because(why));
                }
                _ => drop(self.judge.useless.insert(probe.clone())),
            }
        }
        Ok(holds)
    }

    fn disqualify(&mut self, fix: usize, change: usize, refusal: Refusal) {
        // Without a completed change, the other candidates are still left.
        let completion = self.ports.complete(fix, change, self.trial);
        tracing::debug!(fix, change, ?refusal, ?completion);
        self.ports.search().disqualify(fix, change, refusal);
    }

    /// A test that passes without the fix can confirm no port, so one run of it spares those with each candidate.
    fn may_have_evidence(&mut self, fix: usize) -> Result<bool, BuildError> {
        let mut tests = self.tests(fix, false);
        for ((idle, source), outcome) in &self.judge.outcomes {
            if matches!(source, Source::TrialWithout(_, own) if *own == fix) && *outcome == Ok(Passed) {
                tests.retain(|test| test != idle);
            }
        }
        Ok(!tests.is_empty()
            && (!self.ports.prepare(self.trial, self.on_step)?
                || self.having(&Passed, tests.clone(), &Source::Trial(Set::new()))?.len() < tests.len()))
    }

    fn tests(&self, fix: usize, with_later: bool) -> Vec<Test> {
        let (later, own): (Vec<_>, Vec<_>) =
            self.ports.tests(fix).iter().partition(|test| test.role == Role::Later);
        let later = later.into_iter().take(LATER_TESTS_MAX).filter(|_| with_later);
        own.into_iter().take(TESTS_MAX).chain(later).cloned().collect()
    }

    /// Refuses the changes that break a test which the running version passes. Returns whether there are any.
    fn refuse_regressions(&mut self, tests: Vec<Test>) -> Result<bool, BuildError> {
        let mut failed = self.having(&Failed, tests, &Source::Trial(self.trial.clone()))?;
        failed.retain(|test| test.role != Role::Superseded);
        // A table may fail in both versions, but for other cases.
        failed.extend(self.failed_subtests(&failed));
        let mut broken = self.having(&Passed, failed, &Source::Trial(Set::new()))?;
        let mut packages = BTreeSet::new();
        broken.retain(|test| packages.insert(test.package.clone()));
        for test in &broken {
            let (cause, whole, mut is_upstream) = (self.cause(test)?, &test.whole(), false);
            for (fix, change) in self.ports.search().choices(self.trial) {
                if change == cause && test.role == Role::Later && self.ports.tests(fix).contains(whole) {
                    // Without a repaired change, the other candidates are still left.
                    let repair = self.ports.repair(fix, cause, whole);
                    tracing::debug!(fix, cause, ?repair);
                    is_upstream = is_upstream
                        || self.outcomes(std::slice::from_ref(test), &Source::Release(fix))? == [Failed];
                    self.judge.faulty.extend(is_upstream.then_some(fix));
                }
            }
            let too = if is_upstream { ", as it does in the fixed release" } else { "" };
            let why =
                format!("upstream's test {} passes before the port and fails after it{too}", test.title());
            tracing::debug!(cause, why);
            self.ports.search().reject(cause, Obstacle::Test.because(why));
            self.judge.watched.insert(test.clone());
        }
        Ok(!broken.is_empty())
    }

    /// The subtests of these tests that the trial fails.
    fn failed_subtests(&self, tests: &[Test]) -> Vec<Test> {
        let ported = Source::Trial(self.trial.clone());
        let failed = self.judge.outcomes.iter().filter(|(key @ (part, _), outcome)| {
            **outcome == Ok(Failed)
                && !tests.contains(part)
                && tests.contains(&part.whole())
                && **key == self.key(part, &ported)
        });
        failed.map(|((part, _), _)| part.clone()).collect()
    }

    /// The change that breaks a test by itself. Otherwise it is one that can't be tested alone, or that the test came with.
    fn cause(&mut self, test: &Test) -> Result<usize, BuildError> {
        let mut owners = self.ports.search().choices(self.trial);
        owners.retain(|fix, _| self.ports.tests(*fix).contains(&test.whole()));
        let (mut suspects, mut untested) = (Vec::from_iter(self.trial.clone()), None);
        suspects.sort_by_key(|change| {
            (!self.ports.affects(*change, test), owners.values().all(|own| own != change))
        });
        for suspect in suspects.iter().copied() {
            match self.outcomes(std::slice::from_ref(test), &Source::Trial([suspect].into()))?[0] {
                Failed => return Ok(suspect),
                Passed => {}
                TestOutcome::NotRun(_) => untested = untested.or(Some(suspect)),
            }
        }
        Ok(untested.unwrap_or(suspects[0]))
    }

    /// The refusal for a test of the fix that the port fails. The tests of a release's other changes don't count.
    fn failed_test(&mut self, fix: usize) -> Result<Option<Refusal>, BuildError> {
        let mut tests = self.tests(fix, false);
        tests.retain(|test| test.role == Role::Fix);
        let ported = Source::Trial(self.trial.clone());
        for (outcome, source) in
            [(Failed, ported), (Failed, Source::ReleaseWithout(fix)), (Passed, Source::Release(fix))]
        {
            tests = self.having(&outcome, tests, &source)?;
        }
        let why = |test: &Test| {
            format!("upstream's test {} passes on the fixed release and fails on the port", test.title())
        };
        Ok(tests.first().map(|test| Obstacle::Test.because(why(test))))
    }

    /// Notes the findings about a fix, and returns the refusal if it is unconfirmed.
    fn confirm(&mut self, fix: usize, doubt: Option<Doubt>) -> Result<Option<Refusal>, BuildError> {
        let (tests, ported) = (self.tests(fix, false), Source::Trial(self.trial.clone()));
        let (without, running) = (Source::TrialWithout(self.trial.clone(), fix), Source::Trial(Set::new()));
        let passed = self.having(&Passed, tests.clone(), &ported)?;
        // A shipped recipe has its evidence, and each fix would take another build.
        let mut wanted = if self.ports.locations()[fix].is_probed { Vec::new() } else { passed.clone() };
        // Taking out a part of a change may break what the running version does right.
        let idle = if doubt.is_some() { self.having(&Passed, wanted.clone(), &running)? } else { Vec::new() };
        wanted.retain(|test| !idle.contains(test));
        self.outcomes(&wanted, &without)?;
        let result = |test: &Test| {
            let before = self
                .known(test, if passed.contains(test) && !idle.contains(test) { &without } else { &running });
            UpstreamTest { name: test.title(), before, after: self.known(test, &ported) }
        };
        let mut results: Vec<_> = tests.iter().map(result).collect();
        results.sort_by(|one, other| one.name.cmp(&other.name));
        let skipped =
            self.ports.tests(fix).iter().filter(|test| test.role != Role::Later).count() - tests.len();
        let omitted = (skipped > 0)
            .then(|| (counted(skipped, "other test"), format!("only {TESTS_MAX} tests of a fix are run")));
        let later =
            self.ports.untested(fix).map(|why| ("later tests".to_owned(), clean(&format!("{why:.300}"))));
        for (name, why) in omitted.into_iter().chain(later) {
            results.push(UpstreamTest { name, before: not_run(&why), after: not_run(&why) });
        }
        let (confirmation, refusal) = match (doubt, results.iter().find(|test| test.is_evidence())) {
            (None, _) => (Confirmation::SameCode, None),
            (Some(doubt), Some(test)) if doubt.is_testable => (Confirmation::Test(test.name.clone()), None),
            _ if self.ports.locations()[fix].is_probed => (Confirmation::Recipe, None),
            (Some(doubt), _) => (Confirmation::Unconfirmed(doubt.why.clone()), Some(unconfirmed(&doubt))),
        };
        self.judge.findings.insert(fix, (confirmation, results));
        Ok(refusal)
    }

    /// A test isn't repeated for a trial that differs only in changes which don't affect it.
    fn key(&self, test: &Test, source: &Source) -> (Test, Source) {
        let mut source = source.clone();
        if let Source::Trial(changes) | Source::TrialWithout(changes, _) = &mut source {
            changes.retain(|change| self.ports.affects(*change, test));
        }
        (test.clone(), source)
    }

    fn known(&self, test: &Test, source: &Source) -> TestOutcome {
        match self.judge.outcomes.get(&self.key(test, source)) {
            Some(result) => result.clone().unwrap_or_else(|why| not_run(&why)),
            None => not_run("its result wasn't needed"),
        }
    }

    /// Those of the tests that have this outcome.
    fn having(
        &mut self,
        wanted: &TestOutcome,
        tests: Vec<Test>,
        source: &Source,
    ) -> Result<Vec<Test>, BuildError> {
        let outcomes = self.outcomes(&tests, source)?;
        Ok(tests
            .into_iter()
            .zip(outcomes)
            .filter_map(|(test, outcome)| (outcome == *wanted).then_some(test))
            .collect())
    }

    /// Only an interruption is an error.
    fn outcomes(&mut self, tests: &[Test], source: &Source) -> Result<Vec<TestOutcome>, BuildError> {
        let mut pending: Vec<_> = tests.iter().map(Test::whole).collect();
        pending.retain(|test| !self.judge.outcomes.contains_key(&self.key(test, source)));
        pending.sort_by_cached_key(|test| (test.package.clone(), test.role == Role::Probe, test.clone()));
        pending.dedup();
        let is_probe = |test: &Test| test.role == Role::Probe;
        for own in
            pending.chunk_by(|one, other| one.package == other.package && is_probe(one) == is_probe(other))
        {
            let kind = if is_probe(&own[0]) { "the probes" } else { "upstream's tests" };
            (self.on_step)(&clean(&format!("running {kind} of {}", own[0].package)));
            let suites = own.chunk_by(|one, other| one.suite == other.suite);
            let deadline = suites.fold(Instant::now(), |time, _| time + SUITE_TIME);
            let results = match self.ports.run_tests(&Vec::from_iter(own), source, deadline) {
                Err(error @ BuildError::Interrupted { .. }) => return Err(error),
                results => results.unwrap_or_else(|error| vec![Err(error.to_string()); own.len()]),
            };
            for (test, result) in own.iter().zip(results) {
                let whole =
                    result.clone().map(|mut all| all.remove(&test.name).unwrap_or_else(|| not_run(NO_TIME)));
                tracing::debug!(source = ?self.key(test, source).1, test.suite, test.name, ?whole);
                let parts = result
                    .into_iter()
                    .flatten()
                    .map(|(name, outcome)| (Test { name, ..test.clone() }, Ok(outcome)));
                for (part, outcome) in
                    parts.filter(|(part, _)| part.whole() == *test).chain([(test.clone(), whole)])
                {
                    self.judge.outcomes.insert(self.key(&part, source), outcome);
                }
            }
        }
        Ok(tests.iter().map(|test| self.known(test, source)).collect())
    }
}
