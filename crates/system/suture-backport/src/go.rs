//! The [`Ports`] of a Go program.

mod blame;
mod candidate;
mod code;
mod frames;
mod hooks;
mod layout;
mod local_maps;
mod merge;
mod outline;
mod reach;
mod reference;
mod source;
mod testing;
mod trees;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Instant;

use suture_advisory::incoming::FixLocation;
use suture_advisory::recipe::Take;
use suture_delta::report::Report;
use suture_search::{Obstacle, Refusal, Search};
use suture_text::page::counted;

use self::candidate::{Candidate, Choice, Compared, FEW_DECLARATIONS, Method};
use self::merge::Merger;
use self::reference::Reference;
use self::testing::Suites;
use self::trees::{Edited, Trees};
use crate::blame::{Complaint, Match, Place, failures};
use crate::commits::Repositories;
use crate::judge::{Doubt, Role, Source, Test};
use crate::{Ports, Trial, reason};
use suture_builder::BuildError;
use suture_builder::ModuleFix;
use suture_builder::Recipe;
use suture_builder::go::modules::{STANDARD, named_in, spelt};
use suture_builder::test_run::{Results, not_run};
use suture_builder::{Builds, Order, Pair};
use suture_proposal::update::FixStatus;

/// The fixes of one program.
pub struct GoFixes<'a> {
    trees: Trees<'a>,
    merger: Merger,
    locations: Vec<FixLocation>,
    candidates: Vec<Candidate>,
    fixes: Vec<Fix>,
    suites: Suites,
    compared: Compared,
    search: Search,
    order: Order<'a>,
    /// The build without a fix is made for the first trial.
    builds: Option<Builds>,
    /// The modules that it has if it is a partial twin.
    parts: BTreeSet<String>,
    stage: Stage,
}

/// What is known about one fix before any build.
struct Fix {
    /// Its state, if that needs no build.
    settled: Option<FixStatus>,
    /// The error says why it can't be compared with its release.
    reference: Result<Reference, String>,
    tests: Vec<Test>,
    probe: Option<Test>,
    draft: Option<Take>,
    lacks_source: bool,
    /// Whether one of its candidates has been completed.
    is_completed: bool,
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
        let (mut options, mut known, mut git) = (Vec::new(), Vec::new(), Repositories::default());
        let (mut suites, mut compared) = (Suites::default(), Compared::new());
        for advised @ (module, fix) in fixes {
            if announced.insert((module, &fix.version)) {
                on_step(&format!("fetching {module} {}", fix.version));
            }
            if fix.is_folded && trees.never_uses(&fix.functions) {
                let (reference, settled) = (Err(String::new()), Some(FixStatus::NotInProgram));
                known.push(Fix {
                    settled,
                    reference,
                    tests: Vec::new(),
                    probe: None,
                    draft: None,
                    lacks_source: false,
                    is_completed: false,
                });
                options.push(Vec::new());
                continue;
            }
            let Choice { candidates, reference, tests, lacks_source } =
                Choice::of(&mut trees, &mut compared, advised, fixes, &mut git);
            let is_idle = |reference: &Reference| {
                candidates.iter().flatten().any(|one| one.is_absent_from(order.running, reference))
            };
            let tests = reference
                .iter()
                .filter(|reference| !is_idle(reference))
                .flat_map(|reference| suites.find(&mut trees, reference, fix, &tests))
                .flatten()
                .collect();
            let probe = fix.probe.as_ref().and_then(|probe| suites.of_probe(&mut trees, probe).ok());
            let drafts =
                candidates.iter().flatten().filter_map(|one| one.draft(&trees.running(&one.module).ok()?));
            tracing::debug!(fix = known.len(), fix.version, ?fix.packages, own = ?reference.as_ref().map(|found| reference::shown(&found.own)));
            known.push(Fix {
                settled: candidates.as_ref().err().cloned().map(FixStatus::Open),
                reference: reference.map_err(|error| error.to_string()),
                tests,
                probe,
                draft: drafts.filter(|take| !take.files.is_empty()).min_by_key(|take| take.files.len()),
                lacks_source,
                is_completed: false,
            });
            options.push(candidates.unwrap_or_default());
        }
        let (mut search, candidates) = Search::among(&options);
        let [standard, modules] = by_origin(&candidates);
        let is_staged = order.needs_parts() && !standard.is_empty() && !modules.is_empty();
        search.restart(if is_staged { standard } else { BTreeSet::new() });
        for (number, candidate) in candidates.iter().enumerate() {
            tracing::debug!(number, %candidate);
            // Another candidate may contain upstream's version of the fix that a recipe replaces.
            search.preferred.extend((candidate.method == Method::Recipe).then_some(number));
            if let Some(why) = layout::obstacle(candidate, &mut trees, order.running.unwrap_or_default()) {
                tracing::debug!(number, why);
                search.reject(number, Obstacle::Comparison.because(why));
            }
        }
        Self {
            trees,
            merger: Merger::default(),
            locations: fixes.iter().map(|(_, fix)| fix.clone()).collect(),
            candidates,
            fixes: known,
            suites,
            compared,
            search,
            order,
            builds: None,
            parts: BTreeSet::new(),
            stage: if is_staged { Stage::Modules } else { Stage::Last },
        }
    }

    /// Gives a fix another candidate, which comes right after one that it has.
    fn offer(&mut self, fix: usize, after: usize, candidate: Candidate) {
        let number =
            self.candidates.iter().position(|known| *known == candidate).unwrap_or(self.candidates.len());
        tracing::debug!(number, %candidate);
        if let Some(why) =
            layout::obstacle(&candidate, &mut self.trees, self.order.running.unwrap_or_default())
        {
            self.search.reject(number, Obstacle::Comparison.because(why));
        }
        self.candidates.extend((number == self.candidates.len()).then_some(candidate));
        self.search.offer(fix, after, number);
    }

    /// The build without a fix that has the modules of a trial.
    fn start(
        &mut self,
        trial: &BTreeSet<usize>,
        fix: &ModuleFix,
        on_step: &mut dyn FnMut(&str),
    ) -> Result<Result<&mut Builds, Vec<Complaint>>, BuildError> {
        let known = self.parts.len();
        self.parts.extend(named_in(&fix.diff).into_iter().map(|(module, _)| module));
        self.parts.extend(trial.iter().map(|number| self.candidates[*number].module.clone()));
        self.parts.insert(STANDARD.to_owned());
        self.builds.take_if(|builds| builds.why_partial.is_some() && self.parts.len() > known);
        let builds = match &mut self.builds {
            Some(builds) => builds,
            none => {
                let on_stage = &mut |stage: suture_builder::Stage| on_step(&stage.to_string());
                let builds =
                    match Builds::start_with_parts(self.order, &fix.diff, self.parts.clone(), on_stage) {
                        // A module that doesn't build must not hold back the others.
                        Err(error @ BuildError::CommandFailed { .. }) if self.stage == Stage::Modules => {
                            self.parts.clear();
                            return Complaint::of_error(error).map(Err);
                        }
                        builds => builds?,
                    };
                if let Some(why) = &builds.why_partial {
                    on_step(&format!("only the packages that the fixes need are rebuilt, because {why}"));
                }
                none.insert(builds)
            }
        };
        Ok(Ok(builds))
    }

    /// The diff that gives the running version this code. Another line of Go can't be built that way.
    fn diff(&mut self, source: &Source) -> Result<Option<(ModuleFix, Edited)>, BuildError> {
        let Self { trees, merger, candidates, fixes, compared, .. } = self;
        let (trial, fix) = match source {
            Source::Trial(trial) => return merger.fix(trees, &chosen(candidates, trial), None).map(Some),
            Source::TrialWithout(trial, fix) => (Some(trial), fix),
            Source::Release(fix) | Source::ReleaseWithout(fix) => (None, fix),
        };
        let Ok(reference @ Reference { module, fixed, packages, own, before, .. }) = &fixes[*fix].reference
        else {
            return Ok(None);
        };
        if let Some(trial) = trial {
            return merger.fix(trees, &chosen(candidates, trial), Some((own, &reference.at(None)))).map(Some);
        }
        let before = reference.at(before.as_ref());
        let without = matches!(source, Source::ReleaseWithout(_)).then_some((own, &before));
        let release = Candidate::upgrade(trees, compared, module, &fixed.to_string(), packages)?;
        release.map(|release| merger.fix(trees, &[&release], without)).transpose()
    }
}

impl Ports for GoFixes<'_> {
    fn search(&mut self) -> &mut Search {
        &mut self.search
    }

    fn locations(&self) -> &[FixLocation] {
        &self.locations
    }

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
        let (mut fix, _) = self.merger.fix(&mut self.trees, &chosen(&self.candidates, trial), None)?;
        if fix.diff.is_empty() {
            return Ok(Trial::Unchanged);
        }
        let builds = match self.start(trial, &fix, on_step)? {
            Ok(builds) => builds,
            Err(complaints) => return Ok(Trial::Failed(complaints)),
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
        let repeating = |number: usize, symbol: &str, partners: &[String]| {
            blame::repeating(all, &all[number], symbol, partners)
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

    fn rule_out(&mut self, functions: &BTreeSet<String>, refusal: &Refusal) {
        for (number, candidate) in self.candidates.iter().enumerate() {
            if functions.iter().all(|name| frames::edits(candidate, &[name.clone()].into())) {
                self.search.rule_out(number, refusal);
            }
        }
    }

    fn doubt(
        &mut self,
        fix: usize,
        change: usize,
        trial: &BTreeSet<usize>,
    ) -> Result<Option<Doubt>, BuildError> {
        let candidate = &self.candidates[change];
        let reference = match &mut self.fixes[fix].reference {
            Ok(_) if candidate.method == Method::Upgrade => return Ok(None),
            Ok(reference) if candidate.is_absent_from(self.order.running, reference) => return Ok(None),
            Ok(reference) => reference,
            Err(why) => return Ok(Some(Doubt::unknown(why))),
        };
        let together = self.merger.edited(&chosen(&self.candidates, trial))?;
        let alone = self.merger.edited(&[candidate]);
        let doubt = reference.doubt(
            &mut self.trees,
            &candidate.version,
            [alone.as_ref().unwrap_or(&together), &together],
        );
        Ok(doubt.unwrap_or_else(|error| Some(Doubt::unknown(&error))))
    }

    fn complete(&mut self, fix: usize, change: usize, trial: &BTreeSet<usize>) -> Result<(), BuildError> {
        let Self { trees, merger, compared, candidates, .. } = self;
        let (candidate, Fix { reference, is_completed, .. }) = (&candidates[change], &mut self.fixes[fix]);
        let (Ok(reference), false, Method::Backport) = (reference, *is_completed, candidate.method) else {
            return Ok(());
        };
        let together = merger.edited(&chosen(candidates, trial))?;
        let alone = merger.edited(&[candidate]);
        let lacking =
            reference.lacking(trees, &candidate.version, [alone.as_ref().unwrap_or(&together), &together])?;
        if (1..=FEW_DECLARATIONS).contains(&lacking.values().flatten().count()) {
            let completed = candidate.with(trees, compared, reference, &lacking)?;
            *is_completed = true;
            self.offer(fix, change, completed);
        }
        Ok(())
    }

    fn repair(&mut self, fix: usize, change: usize, test: &Test) -> Result<(), BuildError> {
        let Self { trees, compared, candidates, fixes, suites, .. } = self;
        let candidate = &candidates[change];
        // The ports of the standard library come with their repairs.
        let is_automatic = candidate.method != Method::Recipe && candidate.module != STANDARD;
        if let (Ok(reference), true) = (&fixes[fix].reference, is_automatic)
            && let Some(release) = suites.first_with(trees, test, reference, &candidate.version)?
            && let Some(repaired) = candidate.repaired(trees, compared, reference, &release)?
        {
            self.offer(fix, change, repaired);
        }
        Ok(())
    }

    fn later_changes(
        &mut self,
        fix: usize,
        trial: &BTreeSet<usize>,
    ) -> Result<(String, Vec<String>), String> {
        let reference = self.fixes[fix].reference.as_ref().map_err(Clone::clone)?;
        let port = self.merger.edited(&chosen(&self.candidates, trial));
        let keys = port
            .and_then(|port| reference.later(&mut self.trees, &port))
            .map_err(|error| error.to_string())?;
        Ok((spelt(&reference.module, &reference.newest), reference::shown(&keys)))
    }

    fn tests(&self, fix: usize) -> &[Test] {
        &self.fixes[fix].tests
    }

    fn probe(&self, fix: usize) -> Option<&Test> {
        self.fixes[fix].probe.as_ref()
    }

    fn affects(&self, change: usize, test: &Test) -> bool {
        let (candidate, owner) = (&self.candidates[change], self.suites.owner(test));
        candidate.packages.contains_key(owner)
            || (owner.0 != STANDARD || test.role == Role::Probe) && candidate.module == owner.0
    }

    fn prepare(
        &mut self,
        trial: &BTreeSet<usize>,
        on_step: &mut dyn FnMut(&str),
    ) -> Result<bool, BuildError> {
        let (fix, _) = self.merger.fix(&mut self.trees, &chosen(&self.candidates, trial), None)?;
        Ok(!fix.diff.is_empty() && self.start(trial, &fix, on_step)?.is_ok())
    }

    fn run_tests(
        &mut self,
        tests: &[&Test],
        source: &Source,
        deadline: Instant,
    ) -> Result<Results, BuildError> {
        let Some(((fix, port), builds)) = self.diff(source)?.zip(self.builds.as_mut()) else {
            let unbuilt =
                |test: &&Test| Ok([(test.name.clone(), not_run("that source can't be built here"))].into());
            return Ok(tests.iter().map(unbuilt).collect());
        };
        builds.test(&fix.diff, self.suites.package(&mut self.trees, tests, (source, &port))?, deadline)
    }

    fn lacks_source(&self, fix: usize) -> bool {
        self.fixes[fix].lacks_source
    }

    fn draft(&self, fix: usize) -> Option<Take> {
        self.fixes[fix].draft.clone()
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

    fn results(&self) -> Vec<Result<usize, FixStatus>> {
        let is_unlocated =
            |fix: &FixLocation| fix.packages.is_empty() && fix.commits.is_empty() && fix.recipe.is_none();
        // A larger candidate may be refused for another change than the fix.
        let why = |fix| {
            let mut all = self.search.refusals(fix);
            all.sort_by_key(|(number, _)| self.candidates[*number].size());
            reason(&all.into_iter().map(|(_, refusal)| refusal).collect::<Vec<_>>())
        };
        let open = |fix: usize| {
            let whole = " (its advisory names no package and no commit, so the whole release was tried)";
            FixStatus::Open(why(fix) + if is_unlocated(&self.locations[fix]) { whole } else { "" })
        };
        self.fixes
            .iter()
            .enumerate()
            .map(|(fix, known)| {
                known.settled.clone().map_or_else(|| self.search.result(fix).map_err(|_| open(fix)), Err)
            })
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
