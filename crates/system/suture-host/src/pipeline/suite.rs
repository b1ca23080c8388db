//! Judges the ports of a package by upstream's tests, as far as the package's build runs them.
//!
//! They have one outcome for all, so they run only if a fix changes them.

use std::collections::BTreeSet;

use suture_builder::series::{Part, Series};
use suture_builder::test_run::not_run;
use suture_builder::{BuildError, Fix, PackageOrder, test_package};
use suture_proposal::upstream::TestOutcome::{self, Failed, Passed};
use suture_text::page::listed;

use super::Observer;
use crate::Failure;
use crate::builds::failure;

/// The name of all tests together.
pub(super) const NAME: &str = "test suite";

pub(super) struct Suite<'a> {
    pub(super) series: &'a Series,
    pub(super) order: PackageOrder<'a>,
    /// The version of the update.
    pub(super) update: &'a str,
}

impl Suite<'_> {
    /// The vulnerabilities that have all their ports in a part, and that come with tests.
    pub(super) fn tested(&self, part: &Part) -> BTreeSet<String> {
        let ids = part.iter().flat_map(|port| self.series.cves_of(*port));
        let is_tested = |id: &&String| !self.series.tests_of(&[(*id).clone()].into()).is_empty();
        ids.filter(|id| self.series.ports_of(id).is_subset(part)).filter(is_tested).cloned().collect()
    }

    /// The outcome with a `fix` and the tests of some vulnerabilities. A failure counts only if the update passes.
    pub(super) fn after(
        &self,
        fix: &[u8],
        ids: &BTreeSet<String>,
        observer: &mut dyn Observer,
    ) -> Result<TestOutcome, Failure> {
        observer.step(&format!("running upstream's tests of {}", listed(&Vec::from_iter(ids.clone()), 3)));
        let outcome = self.run(Fix::Patch(&[fix, &self.series.tests_of(ids)].concat()))?;
        if matches!(outcome, TestOutcome::NotRun(_)) && ids.len() > 1 {
            // One test that doesn't compile must not hide the failure of another.
            for id in ids {
                if self.after(fix, &[id.clone()].into(), observer)? == Failed {
                    return Ok(Failed);
                }
            }
        }
        let is_telling = outcome != Failed || self.run(Fix::Version(self.update))? == Passed;
        Ok(if is_telling {
            outcome
        } else {
            not_run("it fails, but the whole update doesn't pass it either")
        })
    }

    /// Whether the tests of a vulnerability pass with its ports alone, and fail without them.
    pub(super) fn confirms(&self, id: &str, observer: &mut dyn Observer) -> Result<bool, Failure> {
        let (part, ids) = (self.series.ports_of(id), [id.to_owned()].into());
        let tests = self.series.tests_of(&ids);
        if tests.is_empty() {
            return Ok(false);
        }
        let fix = self.series.fix(&part).map_err(|error| failure(&error))?;
        Ok(self.after(&fix, &ids, observer)? == Passed && self.run(Fix::Patch(&tests))? == Failed)
    }

    fn run(&self, fix: Fix<'_>) -> Result<TestOutcome, Failure> {
        match test_package(self.order, fix) {
            Err(BuildError::PatchDoesNotApply { said }) => Ok(not_run(&said)),
            other => other.map_err(|error| failure(&error)),
        }
    }
}
