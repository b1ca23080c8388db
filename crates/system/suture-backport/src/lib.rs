//! Ports the fix of each vulnerability by itself, and finds the fixes that can go live together. Go and jars share this part.
//!
//! ```text
//!  recipe, commits, releases ─► candidates ─► search ─► merge ─► judge ─► build and comparison ─► upstream's tests
//!                                               ▲                  │                │                    │
//!                                               └──────────────────┴─── refusals ───┴────────────────────┘
//! ```
#![forbid(unsafe_code)]

mod blame;
mod commits;
mod git;
mod go;
mod jars;
mod judge;
mod packages;
mod port;
mod text;

use std::collections::BTreeSet;
use std::time::Instant;

use suture_advisory::incoming::FixLocation;
use suture_advisory::recipe::Take;
use suture_delta::report::Report;
use suture_proposal::update::FixStatus;
use suture_search::{Refusal, Search};

pub use self::blame::Complaint;
pub use self::go::GoFixes;
pub use self::jars::JarFixes;
pub use self::judge::Judge;
use self::judge::{Doubt, Source, Test};
pub use self::packages::PackageCommits;
use suture_builder::test_run::Results;
use suture_builder::{BuildError, ModuleFix, Pair};

/// The refusals of a fix's candidates as one text, with the first for each obstacle.
pub(crate) fn reason(refusals: &[&Refusal]) -> String {
    let is_first =
        |(at, one): &(usize, &&Refusal)| refusals[..*at].iter().all(|other| other.obstacle != one.obstacle);
    refusals
        .iter()
        .enumerate()
        .filter(is_first)
        .map(|(_, one)| one.why.as_str())
        .collect::<Vec<_>>()
        .join("; and ")
}

/// The result of building or comparing a trial.
pub enum Trial<T> {
    /// Nothing speaks against it.
    Passed(T),
    /// It leaves the program as it is.
    Unchanged,
    /// It can't go live.
    Failed(Vec<Complaint>),
}

/// The fixes of one file. A trial is a set of numbered changes. The caller compares its builds, and reports the result.
pub trait Ports {
    /// The state of the search.
    fn search(&mut self) -> &mut Search;
    /// What the advisories say about each fix.
    fn locations(&self) -> &[FixLocation];
    /// The changes to build next, or `None` once each fix is decided.
    fn next_trial(&mut self) -> Option<BTreeSet<usize>>;
    /// The builds and the diff of a trial.
    fn build(
        &mut self,
        trial: &BTreeSet<usize>,
        on_step: &mut dyn FnMut(&str),
    ) -> Result<Trial<(Pair, ModuleFix)>, BuildError>;
    /// The builds of the last trial, if its source can be rewritten.
    fn builds(&mut self) -> Option<&mut suture_builder::Builds> {
        None
    }
    /// The options that the comparison needs for a change.
    fn options(&self, change: usize) -> &[String];
    /// Takes the result of a trial. It has passed if there is no complaint.
    fn report(&mut self, trial: &BTreeSet<usize>, complaints: &[Complaint]);
    /// Whether a comparison names a changed function in the files of this change.
    fn shows_in(&self, change: usize, report: &Report) -> bool;
    /// Whether a change edits functions that the advisory of a fix names, and the program has none of those.
    fn mends_only_absent(&self, _fix: usize, _change: usize) -> bool {
        false
    }
    /// Whether a change edits one of these functions.
    fn edits(&self, _change: usize, _functions: &BTreeSet<String>) -> bool {
        true
    }
    /// Those of the changes that a thread lacks while it runs the old code of these functions.
    fn lacked_in(&self, changes: &BTreeSet<usize>, _functions: &BTreeSet<String>) -> BTreeSet<usize> {
        changes.clone()
    }
    /// Refuses each untried change that edits all of these functions.
    fn rule_out(&mut self, _functions: &BTreeSet<String>, _refusal: &Refusal) {}
    /// Whether the judge can compare a trial before its build.
    fn is_judged_first(&self) -> bool {
        true
    }
    /// How the code that a fix's vulnerable functions reach differs from the fixed release, with its change in a trial.
    fn doubt(
        &mut self,
        fix: usize,
        change: usize,
        trial: &BTreeSet<usize>,
    ) -> Result<Option<Doubt>, BuildError>;
    /// Offers the search an unconfirmed change together with what it lacks in a trial, if that is little.
    fn complete(&mut self, _fix: usize, _change: usize, _trial: &BTreeSet<usize>) -> Result<(), BuildError> {
        Ok(())
    }
    /// Offers the search a change that breaks a later test once more, with upstream's repair.
    fn repair(&mut self, _fix: usize, _change: usize, _test: &Test) -> Result<(), BuildError> {
        Ok(())
    }
    /// The newest release, and the patched functions of a fix and their callees in which it differs from the fixed one and the trial.
    fn later_changes(&mut self, fix: usize, trial: &BTreeSet<usize>)
    -> Result<(String, Vec<String>), String>;
    /// The tests for a fix, the most relevant first.
    fn tests(&self, fix: usize) -> &[Test];
    /// Why the tests of the newest release are not among them.
    fn untested(&self, _fix: usize) -> Option<&str> {
        None
    }
    /// The test that Suture ships for a fix.
    fn probe(&self, _fix: usize) -> Option<&Test> {
        None
    }
    /// Whether a change may alter the result of a test.
    fn affects(&self, _change: usize, _test: &Test) -> bool {
        true
    }
    /// Builds what the tests of a trial need. Returns false if only the build of that trial can explain the failure.
    fn prepare(
        &mut self,
        _trial: &BTreeSet<usize>,
        _on_step: &mut dyn FnMut(&str),
    ) -> Result<bool, BuildError> {
        Ok(true)
    }
    /// Runs tests of one package or class, sorted by their suites. No test starts after the deadline.
    fn run_tests(
        &mut self,
        tests: &[&Test],
        source: &Source,
        deadline: Instant,
    ) -> Result<Results, BuildError>;
    /// Whether a source of a fix was missing for a reason that may pass, such as a failed download.
    fn lacks_source(&self, fix: usize) -> bool;
    /// Whether a linked commit shows that the release which the advisory names lacks the fix, or the part of it in a sibling jar.
    fn is_misplaced(&self, _fix: usize) -> bool {
        false
    }
    /// The top-level classes that a fix changes, if they are known.
    fn classes(&self, _fix: usize) -> BTreeSet<String> {
        BTreeSet::new()
    }
    /// For each fix, the change that the last accepted trial has for it, or else what has become of it.
    fn results(&self) -> Vec<Result<usize, FixStatus>>;
    /// The smallest change of upstream that is known to contain a fix, as the start of a recipe.
    fn draft(&self, fix: usize) -> Option<Take>;
}
