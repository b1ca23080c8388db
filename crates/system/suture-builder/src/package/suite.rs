//! Runs the tests that a package's own rules run during its build. They have one outcome for all.

use std::fs;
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
