//! The [`Ports`] of a Go program.

mod blame;
mod candidate;
mod frames;
mod hooks;
mod layout;
mod local_maps;
mod merge;
mod outline;
mod reach;
mod source;
mod testing;
mod trees;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Instant;

use suture_advisory::incoming::FixLocation;
use suture_advisory::recipe::Take;
use suture_delta::report::Report;
use suture_text::page::counted;

use self::candidate::{Candidate, Method};
use self::merge::Merger;
use self::trees::Trees;
use super::modules::{STANDARD, named_in};
use super::recipe::Recipe;
use crate::error::BuildError;
use crate::module_fix::ModuleFix;
use crate::ports::blame::{Complaint, Match, Place, failures};
use crate::ports::commits::Repositories;
use crate::ports::search::Search;
use crate::ports::testing::{Outcomes, Test};
use crate::ports::{FixState, Ports, Trial};
use crate::{Builds, Order, Pair};

/// The fixes of one program.
pub struct GoFixes<'a> {
    trees: Trees<'a>,
    merger: Merger,
    locations: Vec<FixLocation>,
    candidates: Vec<Candidate>,
    /// For each fix, its state if no build is needed to know it.
    settled: Vec<Option<FixState>>,
    drafts: Vec<Option<Take>>,
    lacks_source: Vec<bool>,
    search: Search,
    order: Order<'a>,
    /// The build without a fix is made for the first trial.
    builds: Option<Builds>,
    /// The modules that it has if it is a partial twin.
    parts: BTreeSet<String>,
    stage: Stage,
}

/// Each change of the standard library recompiles all packages. A partial twin avoids that for most trials.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The fixes of modules, on the unchanged standard library.
    Modules,
    /// The fixes of the standard library, in a twin without modules.
    Standard,
    /// All remaining fixes.
    Last,
}

impl<'a> GoFixes<'a> {
    /// Fetches the releases with these fixes, each named with its module. `source` is the tree of the main module.
    pub fn fetch(
        recipe: Recipe<'a>,
        order: Order<'a>,
        source: Option<&'a Path>,
        fixes: &[(String, FixLocation)],
        on_step: &mut dyn FnMut(&str),
    ) -> Self {
        let (mut trees, mut announced) = (Trees::new(recipe, source), BTreeSet::new());
        let (mut options, mut settled, mut git) = (Vec::new(), Vec::new(), Repositories::default());
        let (mut lacks_source, mut compared) = (vec![false; fixes.len()], candidate::Compared::new());
        for ((module, fix), lacks_source) in fixes.iter().zip(&mut lacks_source) {
            if announced.insert((module, &fix.version)) {
                on_step(&format!("fetching {module} {}", fix.version));
            }
            let found = if fix.is_folded && trees.never_uses(&fix.functions) {
                Err(FixState::Unused)
            } else {
                Candidate::all(&mut trees, &mut compared, module, fix, fixes, &mut git, lacks_source)
                    .map_err(FixState::Refused)
            };
            settled.push(found.as_ref().err().cloned());
            options.push(found.unwrap_or_default());
        }
        let draft = |all: &Vec<Candidate>| {
            let drafts = all.iter().filter_map(|one| one.draft(&trees.running(&one.module).ok()?));
            drafts.filter(|take| !take.files.is_empty()).min_by_key(|take| take.files.len())
        };
        let (drafts, (mut search, candidates)) =
            (options.iter().map(draft).collect(), Search::among(&options));
        let [standard, modules] = by_origin(&candidates);
        let is_staged = order.needs_parts() && !standard.is_empty() && !modules.is_empty();
        search.restart(if is_staged { standard } else { BTreeSet::new() });
        for (number, candidate) in candidates.iter().enumerate() {
            tracing::debug!(number, %candidate);
            // Another candidate may contain upstream's version of the fix that a recipe replaces.
            search.preferred.extend((candidate.method == Method::Recipe).then_some(number));
            let untested = || candidate.doubt.clone().filter(|_| testing::of(number, candidate).is_empty());
            if let Some(why) =
                layout::obstacle(candidate, &mut trees, order.running.unwrap_or_default()).or_else(untested)
            {
                tracing::debug!(number, why);
                search.reject(number, why);
            }
        }
        Self {
            trees,
            merger: Merger::default(),
            locations: fixes.iter().map(|(_, fix)| fix.clone()).collect(),
            candidates,
            settled,
            drafts,
            lacks_source,
            search,
            order,
            builds: None,
            parts: BTreeSet::new(),
            stage: if is_staged { Stage::Modules } else { Stage::Last },
        }
    }
}

impl Ports for GoFixes<'_> {
    fn next_trial(&mut self) -> Option<BTreeSet<usize>> {
        let Self { search, merger, candidates, builds, parts, stage, .. } = self;
        loop {
            let trial = search.next(&mut |trial| {
                merger.check(&chosen(candidates, trial)).map_err(|error| error.to_string())
            });
            if trial.is_some() || *stage == Stage::Last {
                return trial;
            }
            let has_accepted = !search.restart(BTreeSet::new()).is_empty();
            *stage = if *stage == Stage::Modules && has_accepted {
                let [_, modules] = by_origin(candidates);
                search.restart(modules);
                Stage::Standard
            } else {
                Stage::Last
            };
            (*builds, *parts) = Default::default();
        }
    }

    fn build(
        &mut self,
        trial: &BTreeSet<usize>,
        on_step: &mut dyn FnMut(&str),
    ) -> Result<Trial<(Pair, ModuleFix)>, BuildError> {
        let mut fix = self.merger.fix(&mut self.trees, &chosen(&self.candidates, trial))?;
        if fix.diff.is_empty() {
            return Ok(Trial::Unchanged);
        }
        let known = self.parts.len();
        self.parts.extend(named_in(&fix.diff).into_iter().map(|(module, _)| module));
        self.parts.extend(trial.iter().map(|number| self.candidates[*number].module.clone()));
        self.parts.insert(STANDARD.to_owned());
        self.builds.take_if(|builds| builds.why_partial.is_some() && self.parts.len() > known);
        let builds = match &mut self.builds {
            Some(builds) => builds,
            none => {
                let on_stage = &mut |stage: crate::Stage| on_step(&stage.to_string());
                let builds =
                    match Builds::start_with_parts(self.order, &fix.diff, self.parts.clone(), on_stage) {
                        // A module that doesn't build must not hold back the others.
                        Err(error @ BuildError::CommandFailed { .. }) if self.stage == Stage::Modules => {
                            self.parts.clear();
                            return Complaint::of_error(error).map(Trial::Failed);
                        }
                        builds => builds?,
                    };
                if let Some(why) = &builds.why_partial {
                    on_step(&format!("only the packages that the fixes need are rebuilt, because {why}"));
                }
                none.insert(builds)
            }
        };
        on_step(&format!("building with {}", counted(trial.len(), "change")));
        let pair = builds.with(&fix.diff, &mut |_| ());
        match pair.and_then(|pair| fix.add_newly_linked(&pair.old, &pair.new).map(|()| pair)) {
            Ok(pair) => Ok(Trial::Passed((pair, fix))),
            Err(BuildError::SameArtifact { .. }) => Ok(Trial::Unchanged),
            Err(error) => Complaint::of_error(error).map(Trial::Failed),
        }
    }

    fn builds(&mut self) -> Option<&mut Builds> {
        self.builds.as_mut()
    }

    fn options(&self, change: usize) -> &[String] {
        &self.candidates[change].options
    }

    fn report(&mut self, trial: &BTreeSet<usize>, complaints: &[Complaint]) {
        let all = &self.candidates;
        let rate = |number: usize, place: &Place| {
            all[number].files.iter().map(|file| blame::rate(place, file)).max().unwrap_or(Match::None)
        };
        let repeating = |(number, symbol): (usize, &str)| {
            (0..all.len()).filter(|other| blame::repeats(&all[*other], &all[number], symbol)).collect()
        };
        self.search.report(trial, failures(&self.search.untried(trial), complaints, &rate, &repeating));
    }

    fn edits(&self, change: usize, functions: &BTreeSet<String>) -> bool {
        frames::edits(&self.candidates[change], functions)
    }

    fn lacked_in(&self, changes: &BTreeSet<usize>, functions: &BTreeSet<String>) -> BTreeSet<usize> {
        let numbered: Vec<_> = changes.iter().map(|number| (*number, &self.candidates[*number])).collect();
        frames::lacked(&numbered, functions)
    }

    fn rule_out(&mut self, functions: &BTreeSet<String>, why: &str) {
        for (number, candidate) in self.candidates.iter().enumerate() {
            if functions.iter().all(|name| frames::edits(candidate, &[name.clone()].into())) {
                self.search.rule_out(number, why);
            }
        }
    }

    fn retry(&mut self, planned: &BTreeSet<usize>, reasons: &BTreeSet<String>) -> BTreeSet<usize> {
        self.search.retry(planned, reasons)
    }

    fn doubt(&self, change: usize) -> Option<&str> {
        self.candidates[change].doubt.as_deref()
    }

    fn tests(&self, change: usize) -> Vec<Test> {
        testing::of(change, &self.candidates[change])
    }

    fn run_tests(
        &mut self,
        tests: &[Test],
        trial: &BTreeSet<usize>,
        deadline: Instant,
    ) -> Result<Outcomes, BuildError> {
        let fix = self.merger.fix(&mut self.trees, &chosen(&self.candidates, trial))?;
        match testing::package(&mut self.trees, &self.candidates, tests)?.zip(self.builds.as_mut()) {
            Some((package, builds)) => builds.test(&fix.diff, package, deadline),
            None => Ok(Outcomes::new()),
        }
    }

    fn reject(&mut self, change: usize, why: String) {
        self.search.reject(change, why);
    }

    fn lacks_source(&self, fix: usize) -> bool {
        self.lacks_source[fix]
    }

    fn draft(&self, fix: usize) -> Option<Take> {
        self.drafts[fix].clone()
    }

    fn shows_in(&self, number: usize, report: &Report) -> bool {
        let is_in = |file: &candidate::FileChange| {
            report.changed.iter().any(|function| {
                blame::is_of_package(&function.name, &file.package)
                    && Path::new(&function.file).ends_with(&file.path)
            })
        };
        // Another fix may have changed the same file.
        let is_linked = |file: &candidate::FileChange| {
            self.order.running.is_none_or(|program| !file.changes_only_absent(program))
        };
        self.candidates[number].files.iter().any(|file| is_in(file) && is_linked(file))
    }

    fn mends_only_absent(&self, fix: usize, change: usize) -> bool {
        self.candidates[change]
            .mends_only_absent(&self.locations[fix], self.order.running.unwrap_or_default())
    }

    fn states(&self) -> Vec<FixState> {
        let is_unlocated =
            |fix: &FixLocation| fix.packages.is_empty() && fix.commits.is_empty() && fix.recipe.is_none();
        let searched = |fix| match self.search.result(fix) {
            Ok(change) => FixState::Accepted(change),
            Err(why) if is_unlocated(&self.locations[fix]) => FixState::Refused(format!(
                "{why} (its advisory names no package and no commit, so the whole release was tried)"
            )),
            Err(why) => FixState::Refused(why),
        };
        self.settled
            .iter()
            .enumerate()
            .map(|(fix, state)| state.clone().unwrap_or_else(|| searched(fix)))
            .collect()
    }
}

/// The numbers of the candidates for the standard library, and of the others.
fn by_origin(candidates: &[Candidate]) -> [BTreeSet<usize>; 2] {
    (0..candidates.len()).partition(|number| candidates[*number].module == STANDARD).into()
}

fn chosen<'c>(candidates: &'c [Candidate], trial: &BTreeSet<usize>) -> Vec<&'c Candidate> {
    trial.iter().map(|number| &candidates[*number]).collect()
}
