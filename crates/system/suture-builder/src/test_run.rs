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

/// The outcomes of the tests of one suite, by their names.
pub type Outcomes = BTreeMap<String, TestOutcome>;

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
