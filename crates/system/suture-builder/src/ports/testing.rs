//! Runs the tests that come with the accepted fixes, before and after the port. A fix that breaks one is refused.
//!
//! Only the final set of fixes is tested, so each suite is compiled twice, however many trials there were.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::Path;
use std::time::{Duration, Instant};

use suture_proposal::upstream::{TestOutcome, UpstreamTest};
use suture_text::page::{clean, counted};

use super::Ports;
use crate::error::BuildError;
use crate::interrupt::{Watch, wait};
use crate::sandbox::{Mount, Sandbox, files};

/// A release may change hundreds of tests.
const TESTS_MAX: usize = 20;
/// A test that takes longer has failed: a fix for a denial of service ends a hang.
const TEST_TIME: Duration = Duration::from_secs(30);
/// For compiling and running one suite on one side.
const SUITE_TIME: Duration = Duration::from_mins(3);
/// No suite of a file starts after this time.
const TOTAL_TIME: Duration = Duration::from_mins(5);
pub(crate) const OUTPUT_BYTES_MAX: u64 = 1 << 20;
const NO_TIME: &str = "the time for tests was used up";

/// A test that comes with a change.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Test {
    /// The Go package or the Java class.
    pub(crate) suite: String,
    pub(crate) name: String,
    pub(crate) change: usize,
}

/// The outcomes of the tests of one suite, by their names.
pub type Outcomes = BTreeMap<String, TestOutcome>;

/// The tests of the fixes of one file.
#[derive(Default)]
pub struct Tester {
    /// The tests that have failed a change. No other change may break them either.
    watched: BTreeSet<Test>,
}

impl Tester {
    /// The results for each change. `None` if a change has been rejected, so that the search goes on.
    pub fn check(
        &mut self,
        ports: &mut dyn Ports,
        accepted: &BTreeSet<usize>,
        on_step: &mut dyn FnMut(&str),
    ) -> Result<Option<BTreeMap<usize, Vec<UpstreamTest>>>, BuildError> {
        let (mut results, mut suites) = (BTreeMap::<_, Vec<_>>::new(), BTreeMap::<_, Vec<_>>::new());
        let mut chosen = self.watched.clone();
        for change in accepted {
            let tests = ports.tests(*change);
            if tests.len() > TESTS_MAX {
                let skipped = TestOutcome::NotRun(format!("only {TESTS_MAX} tests of a fix are run"));
                let name = counted(tests.len() - TESTS_MAX, "other test");
                results.insert(*change, vec![UpstreamTest { name, before: skipped.clone(), after: skipped }]);
            }
            chosen.extend(tests.into_iter().take(TESTS_MAX));
        }
        for test in chosen {
            suites.entry(test.suite.clone()).or_default().push(test);
        }
        let began = Instant::now();
        for (suite, tests) in suites {
            let [mut before, mut after] = [Outcomes::new(), Outcomes::new()];
            if began.elapsed() < TOTAL_TIME {
                on_step(&clean(&format!("running upstream's tests of {suite}")));
                after = run(ports, &tests, accepted)?;
            }
            if after.values().any(|outcome| !matches!(outcome, TestOutcome::NotRun(_))) {
                before = run(ports, &tests, &BTreeSet::new())?;
            }
            for test in &tests {
                let [before, after] = [&before, &after].map(|side| {
                    side.get(&test.name).cloned().unwrap_or_else(|| TestOutcome::NotRun(NO_TIME.to_owned()))
                });
                let name = format!("{}.{}", suite.rsplit('/').next().unwrap_or_default(), test.name);
                let result = UpstreamTest { name: clean(&name), before, after };
                if result.is_regression() {
                    let why =
                        format!("upstream's test {} passes before the port and fails after it", result.name);
                    let cause = cause(ports, (test, &tests), accepted)?;
                    ports.reject(cause, why);
                    self.watched.insert(test.clone());
                    return Ok(None);
                }
                results.entry(test.change).or_default().push(result);
            }
        }
        let is_confirmed =
            |change| results.get(change).is_some_and(|all| all.iter().any(UpstreamTest::is_evidence));
        let mut outcome = Some(());
        for change in accepted.iter().filter(|change| !is_confirmed(*change)) {
            if let Some(why) = ports.doubt(*change).map(str::to_owned) {
                ports.reject(*change, why);
                outcome = None;
            }
        }
        Ok(outcome.map(|()| results))
    }
}

/// Only an interruption is an error.
fn run(ports: &mut dyn Ports, tests: &[Test], trial: &BTreeSet<usize>) -> Result<Outcomes, BuildError> {
    match ports.run_tests(tests, trial, Instant::now() + SUITE_TIME) {
        Err(error) if !matches!(error, BuildError::Interrupted { .. }) => {
            let outcome = not_run(&error.to_string());
            Ok(tests.iter().map(|test| (test.name.clone(), outcome.clone())).collect())
        }
        result => result,
    }
}

/// The change that breaks a test by itself. Otherwise it is one that can't be tested alone, or that the test came with.
fn cause(
    ports: &mut dyn Ports,
    (test, suite): (&Test, &[Test]),
    accepted: &BTreeSet<usize>,
) -> Result<usize, BuildError> {
    let versions: Vec<_> = suite.iter().filter(|other| other.name == test.name).cloned().collect();
    let (mut suspects, mut untested) = (accepted.iter().copied().collect::<Vec<_>>(), None);
    suspects.sort_by_key(|change| versions.iter().all(|version| version.change != *change));
    for suspect in suspects.iter().copied().filter(|_| accepted.len() > 1) {
        match run(ports, &versions, &[suspect].into())?.get(&test.name) {
            Some(TestOutcome::Failed) => return Ok(suspect),
            Some(TestOutcome::Passed) => {}
            _ => untested = untested.or(Some(suspect)),
        }
    }
    Ok(untested.or(suspects.first().copied()).unwrap_or(test.change))
}

pub(crate) fn not_run(why: &str) -> TestOutcome {
    TestOutcome::NotRun(clean(&format!("{why:.240}")))
}

/// Shows a directory as `/tmp/work`, read-only, and gives the sandbox what tests of servers expect.
pub(crate) fn provide(sandbox: &mut Sandbox, work: &Path) -> io::Result<()> {
    std::fs::write(work.join("hosts"), "127.0.0.1 localhost\n::1 localhost\n")?;
    files::hand_over(work)?;
    sandbox.mount("/tmp/work", Mount::ReadOnly(work.to_owned()));
    sandbox.mount("/etc/hosts", Mount::ReadOnly(work.join("hosts")));
    sandbox.set("HOME", "/var/tmp");
    Ok(())
}

/// Runs one test, and returns its outcome and its output. `has_run` tells from the output of a success that the test was not skipped.
pub(crate) fn outcome(
    watch: &Watch,
    (sandbox, script): (&Sandbox, &str),
    deadline: Instant,
    has_run: &dyn Fn(&str) -> bool,
) -> io::Result<(TestOutcome, String)> {
    if Instant::now() >= deadline {
        return Ok((not_run(NO_TIME), String::new()));
    }
    // The limit, in blocks of 512 bytes, keeps a loop that prints from filling the disk.
    let attempt = || output(watch, sandbox, &format!("ulimit -f 524288\n{script}"), TEST_TIME);
    let (has_passed, said) = attempt()?;
    let outcome = match has_passed {
        Some(true) if has_run(&said) => TestOutcome::Passed,
        Some(true) => not_run("it was skipped"),
        _ if attempt()?.0 == Some(true) => not_run("it fails only at times"),
        _ => {
            tracing::debug!(script, said = format!("{said:.2000}"));
            TestOutcome::Failed
        }
    };
    Ok((outcome, said))
}

/// Runs a compiler of tests. The inner error is its output.
pub(crate) fn compile(
    watch: &Watch,
    (sandbox, script): (&Sandbox, &str),
    deadline: Instant,
) -> io::Result<Result<(), String>> {
    Ok(match output(watch, sandbox, script, deadline.saturating_duration_since(Instant::now()))? {
        (Some(true), _) => Ok(()),
        (Some(false), said) => Err(said),
        (None, _) => Err(NO_TIME.to_owned()),
    })
}

/// Whether a script has succeeded, unless it was stopped at the limit, and the end of its output.
fn output(
    watch: &Watch,
    sandbox: &Sandbox,
    script: &str,
    limit: Duration,
) -> io::Result<(Option<bool>, String)> {
    let (mut log, mut shell, mut bytes) = (tempfile::tempfile()?, sandbox.shell(script)?, Vec::new());
    shell.stdout(log.try_clone()?).stderr(log.try_clone()?);
    let status = watch.run(&mut shell, |child| wait(child, limit))?;
    watch.check()?;
    log.seek(SeekFrom::Start(log.metadata()?.len().saturating_sub(OUTPUT_BYTES_MAX)))?;
    log.take(OUTPUT_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok((status.map(|status| status.success()), String::from_utf8_lossy(&bytes).into_owned()))
}
