//! Runs the tests that a package's own rules run during its build. They have one outcome for all.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::time::Duration;

use sha2::{Digest as _, Sha256};
use suture_proposal::upstream::TestOutcome;

use super::{Debian, Fix, Job, PackageOrder, watched};
use crate::error::{BuildError, PackageError};
use crate::test_run::not_run;

/// For one build with its tests.
const TIME: Duration = Duration::from_mins(15);
/// For so long, tests that were too slow are not tried again. The machine may only have been busy.
const PAUSE: Duration = Duration::from_hours(24);

/// The outcome with a fix, which stays in the build root. A failure counts only if it repeats.
pub fn test_package(order: PackageOrder<'_>, fix: Fix<'_>) -> Result<TestOutcome, BuildError> {
    watched(&mut |_| (), |watch, on_stage| {
        let version = if let Fix::Version(version) = fix { Some(version) } else { None };
        let job = Job::start(watch, order, version, &Debian, on_stage)?;
        let (change, directory) = (job.change(fix)?, job.root.builds().join("tests"));
        let [known, slow] =
            [&hex::encode(Sha256::digest(job.text(&change)?)), "slow"].map(|name| directory.join(name));
        if let Some(outcome) = fs::read(&known).ok().and_then(|text| serde_json::from_slice(&text).ok()) {
            return Ok(outcome);
        }
        let failed = || BuildError::doing("keeping the outcome of the tests");
        fs::create_dir_all(&directory).map_err(failed())?;
        let too_slow = not_run("the build with the tests has reached its time limit");
        if slow
            .metadata()
            .and_then(|own| own.modified())
            .is_ok_and(|at| at.elapsed().is_ok_and(|age| age < PAUSE))
        {
            return Ok(too_slow);
        }
        let mut outcome = TestOutcome::Failed;
        for _ in 0..2 {
            job.unpack_with(&change)?;
            match job.distribution.test(watch, &job.root, TIME.min(order.timeout)) {
                Ok(()) => {
                    outcome = TestOutcome::Passed;
                    break;
                }
                Err(BuildError::CommandFailed { log, .. }) if has_compiler_error(&log) => {
                    outcome = not_run("it doesn't compile");
                    break;
                }
                Err(BuildError::CommandFailed { .. }) => {}
                Err(BuildError::Package(PackageError::TooSlow { .. })) => {
                    return fs::write(slow, "slow").map(|()| too_slow).map_err(failed());
                }
                Err(error) => return Err(error),
            }
        }
        fs::write(known, serde_json::json!(outcome).to_string()).map_err(failed())?;
        Ok(outcome)
    })
}

fn has_compiler_error(log: &Path) -> bool {
    let lines = fs::File::open(log).into_iter().flat_map(|file| BufReader::new(file).split(b'\n'));
    lines.map_while(Result::ok).any(|line| is_compiler_error(&String::from_utf8_lossy(&line)))
}

/// GCC and clang give the line and the column of an error. A failed assertion has no column.
fn is_compiler_error(line: &str) -> bool {
    let has_column = |(place, _): (&str, &str)| {
        place.rsplit(':').take(2).filter(|number| number.parse::<u32>().is_ok()).count() == 2
    };
    [": error: ", ": fatal error: "].iter().filter_map(|mark| line.split_once(mark)).any(has_column)
        || ["error: ld returned", "error: linker command failed"].iter().any(|mark| line.contains(mark))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_of_the_compiler_is_told_from_a_failed_test() {
        for (line, is_it) in [
            ("tests/a.c:2:17: error: implicit declaration of function 'strict'", true),
            ("tests/a.c:1:10: fatal error: new.h: No such file or directory", true),
            ("collect2: error: ld returned 1 exit status", true),
            ("clang: error: linker command failed with exit code 1", true),
            ("tests/a.c:2:17: warning: unused variable 'error'", false),
            ("tests/a.cc:12: error: expected equality of these values", false),
            ("40F7:error:0A000126:SSL routines::unexpected eof", false),
            ("make: *** [debian/rules:12: binary] Error 1", false),
        ] {
            assert_eq!(is_compiler_error(line), is_it, "{line}");
        }
    }
}
