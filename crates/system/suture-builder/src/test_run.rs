//! Compiles and runs single tests of upstream in the sandbox.

use std::collections::BTreeMap;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::Path;
use std::time::{Duration, Instant};

use suture_proposal::upstream::TestOutcome;
use suture_text::page::clean;

use crate::interrupt::{Watch, wait};
use crate::sandbox::{Mount, Sandbox, files};

/// A test that takes longer has failed: a fix for a denial of service ends a hang.
const TEST_TIME: Duration = Duration::from_secs(30);
pub(crate) const OUTPUT_BYTES_MAX: u64 = 1 << 20;
/// The reason for a test after the deadline.
pub const NO_TIME: &str = "the time for tests was used up";

/// The outcomes of tests by their names. That of a subtest is `TEST/NAME`.
pub type Outcomes = BTreeMap<String, TestOutcome>;
/// For each of some tests, its outcome and those of its subtests. An error says why it couldn't be built on that source.
pub type Results = Vec<Result<Outcomes, String>>;

/// The outcome of a test without a result.
pub fn not_run(why: &str) -> TestOutcome {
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

/// Runs one test, and a second time if it fails and `repeats`. Returns its outcome, and the output of each attempt.
/// `has_run` tells from the output of a success that the test was not skipped.
pub(crate) fn outcome(
    watch: &Watch,
    test: (&Sandbox, &str),
    (deadline, repeats): (Instant, bool),
    has_run: &dyn Fn(&str) -> bool,
) -> io::Result<(TestOutcome, Vec<String>)> {
    if Instant::now() >= deadline {
        return Ok((not_run(NO_TIME), Vec::new()));
    }
    let (has_passed, said) = attempt(watch, test, TEST_TIME)?;
    if has_passed == Some(true) {
        return Ok((
            if has_run(&said) { TestOutcome::Passed } else { not_run("it was skipped") },
            vec![said],
        ));
    }
    tracing::debug!(script = test.1, said = format!("{said:.2000}"));
    let (passes_now, again) = repeats.then(|| attempt(watch, test, TEST_TIME)).transpose()?.unzip();
    let outcome =
        if passes_now == Some(Some(true)) { not_run("it fails only at times") } else { TestOutcome::Failed };
    Ok((outcome, [said].into_iter().chain(again).collect()))
}

/// Whether a script with tests has succeeded, unless it was stopped at the limit, and the end of its output.
pub(crate) fn attempt(
    watch: &Watch,
    (sandbox, script): (&Sandbox, &str),
    limit: Duration,
) -> io::Result<(Option<bool>, String)> {
    // The limit, in blocks of 512 bytes, keeps a loop that prints from filling the disk.
    output(watch, sandbox, &format!("ulimit -f 524288\n{script}"), limit)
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
