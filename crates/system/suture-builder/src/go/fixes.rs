//! Ports the fix of each vulnerability in a Go program by itself, and finds the fixes that can go live together.
//!
//! ```text
//!  FixLocation ─► candidates ─► search ─► merge ─► one diff ─► build and comparison
//!                                 ▲                                   │
//!                                 └────────────── blame ◄─────────────┘
//! ```

mod blame;
mod candidate;
mod merge;
mod search;
mod source;
mod trees;

use std::collections::BTreeSet;
use std::path::Path;

use suture_advisory::incoming::FixLocation;
use suture_delta::report::Report;

pub use self::blame::Complaint;
use self::candidate::Candidate;
use self::merge::Merger;
use self::search::Search;
use self::trees::Trees;
use super::recipe::Recipe;
use super::versions::ModuleFix;
use crate::error::BuildError;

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

/// The fixes of one program. The caller builds each trial, and reports the result.
pub struct GoFixes<'a> {
    trees: Trees<'a>,
    merger: Merger,
    candidates: Vec<Candidate>,
    /// For each fix, its state if no build is needed to know it.
    settled: Vec<Option<FixState>>,
    search: Search,
}

impl<'a> GoFixes<'a> {
    /// Fetches the releases with these fixes, each named with its module. `source` is the tree of the main module.
    pub fn fetch(
        recipe: Recipe<'a>,
        source: Option<&'a Path>,
        fixes: &[(String, FixLocation)],
        on_step: &mut dyn FnMut(&str),
    ) -> Self {
        let (mut trees, mut announced) = (Trees::new(recipe, source), BTreeSet::new());
        let (mut options, mut settled) = (Vec::new(), Vec::new());
        for (module, fix) in fixes {
            if announced.insert((module, &fix.version)) {
                on_step(&format!("fetching {module} {}", fix.version));
            }
            let found = if fix.is_folded && trees.never_uses(&fix.functions) {
                Err(FixState::Unused)
            } else {
                Candidate::all(&mut trees, module, fix).map_err(FixState::Refused)
            };
            settled.push(found.as_ref().err().cloned());
            options.push(found.unwrap_or_default());
        }
        let candidates = Vec::from_iter(options.iter().flatten().cloned().collect::<BTreeSet<_>>());
        let numbers =
            |all: &Vec<_>| all.iter().filter_map(|one| candidates.binary_search(one).ok()).collect();
        let search = Search::new(options.iter().map(numbers).collect());
        Self { trees, merger: Merger::default(), candidates, settled, search }
    }

    /// The numbers of the changes to build next, or `None` once each fix is decided.
    pub fn next_trial(&mut self) -> Option<BTreeSet<usize>> {
        let Self { search, merger, candidates, .. } = self;
        search.next(&mut |trial| merger.check(&chosen(candidates, trial)).map_err(|error| error.to_string()))
    }

    /// The diff of a trial.
    pub fn fix(&mut self, trial: &BTreeSet<usize>) -> Result<ModuleFix, BuildError> {
        self.merger.fix(&mut self.trees, &chosen(&self.candidates, trial))
    }

    /// Takes the result of a trial. It has passed if there is no complaint.
    pub fn report(&mut self, trial: &BTreeSet<usize>, complaints: &[Complaint]) {
        if complaints.is_empty() {
            return self.search.accept(trial);
        }
        let failures = blame::failures(&self.candidates, &self.search.untried(trial), complaints);
        self.search.fail(failures);
    }

    /// Whether a comparison names a changed function in the files of this change.
    pub fn shows_in(&self, number: usize, report: &Report) -> bool {
        let is_in = |file: &candidate::FileChange| {
            report.changed.iter().any(|function| {
                blame::is_of_package(&function.name, &file.package)
                    && Path::new(&function.file).ends_with(&file.path)
            })
        };
        self.candidates[number].files.iter().any(is_in)
    }

    /// The state of each fix, after the last trial.
    pub fn states(&self) -> Vec<FixState> {
        let searched = |fix| self.search.result(fix).map_or_else(FixState::Refused, FixState::Accepted);
        self.settled
            .iter()
            .enumerate()
            .map(|(fix, state)| state.clone().unwrap_or_else(|| searched(fix)))
            .collect()
    }
}

fn chosen<'c>(candidates: &'c [Candidate], trial: &BTreeSet<usize>) -> Vec<&'c Candidate> {
    trial.iter().map(|number| &candidates[*number]).collect()
}
