//! Ports the fix of each vulnerability by itself, and finds the fixes that can go live together. Go and jars share this part.
//!
//! ```text
//!  recipe, commits, releases ─► changes ─► search ─► merge ─► one diff ─► build and comparison ─► upstream's tests
//!                                            ▲                                   │                       │
//!                                            └────────────── blame ◄─────────────┴───────────────────────┘
//! ```

pub(crate) mod blame;
pub(crate) mod changes;
pub(crate) mod commits;
mod git;
pub(crate) mod search;
pub(crate) mod testing;
pub(crate) mod text;

use std::collections::BTreeSet;
use std::time::Instant;

use suture_advisory::recipe::Take;
use suture_delta::report::Report;

use self::blame::Complaint;
use self::testing::{Outcomes, Test};
use crate::{BuildError, ModuleFix, Pair};

/// The doubt about commits that leave out the changes of their release in these places, for an advisory that names no function.
pub(crate) fn left_out(release: &str, places: Option<Vec<String>>) -> Option<String> {
    let others = match places {
        Some(places) if places.is_empty() => return None,
        Some(places) => format!("{release} also changes {}", suture_text::page::listed(&places, 4)),
        None => format!("the other changes of {release} are unknown"),
    };
    Some(format!(
        "the linked commits may be only a part of the fix: {others}, the advisory names no function, \
         and no test of the commits fails before the port and passes after it"
    ))
}

/// What has become of one fix.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FixState {
    /// The last trial that passed contains it, as the change with this number.
    Accepted(usize),
    /// No source file of the program mentions a vulnerable function.
    Unused,
    /// It can't go live, for this reason.
    Refused(String),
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
    /// The changes to build next, or `None` once each fix is decided.
    fn next_trial(&mut self) -> Option<BTreeSet<usize>>;
    /// The builds and the diff of a trial.
    fn build(
        &mut self,
        trial: &BTreeSet<usize>,
        on_step: &mut dyn FnMut(&str),
    ) -> Result<Trial<(Pair, ModuleFix)>, BuildError>;
    /// The builds of the last trial, if its source can be rewritten.
    fn builds(&mut self) -> Option<&mut crate::Builds> {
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
    fn rule_out(&mut self, _functions: &BTreeSet<String>, _why: &str) {}
    /// The changes that were refused for one of these reasons and get one more trial, because the `planned` one lacks their fix.
    fn retry(&mut self, _planned: &BTreeSet<usize>, _reasons: &BTreeSet<String>) -> BTreeSet<usize> {
        BTreeSet::new()
    }
    /// Why a change may lack a part of its fix. It then goes live only if one of its tests shows the fix.
    fn doubt(&self, change: usize) -> Option<&str>;
    /// The tests that a change adds, and then those that it alters.
    fn tests(&self, change: usize) -> Vec<Test>;
    /// Runs tests of one suite on the source with these changes. No test starts after the deadline.
    fn run_tests(
        &mut self,
        tests: &[Test],
        trial: &BTreeSet<usize>,
        deadline: Instant,
    ) -> Result<Outcomes, BuildError>;
    /// Refuses an accepted change after all. The other changes are then tried again.
    fn reject(&mut self, change: usize, why: String);
    /// Whether a source of a fix was missing for a reason that may pass, such as a failed download.
    fn lacks_source(&self, fix: usize) -> bool;
    /// The state of each fix, after the last trial.
    fn states(&self) -> Vec<FixState>;
    /// The smallest change of upstream that is known to contain a fix, as the start of a recipe.
    fn draft(&self, fix: usize) -> Option<Take>;
}
