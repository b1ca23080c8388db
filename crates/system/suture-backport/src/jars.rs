//! The [`Ports`] of a jar from a Maven repository.

mod classes;
mod finder;
mod reference;
mod unlinked;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Instant;

use suture_advisory::incoming::{FixLocation, mentions};
use suture_advisory::recipe::Take;
use suture_builder::changes::{Changes, TestFile};
use suture_builder::maven::Coordinates;
use suture_builder::maven::junit::Suite;
use suture_builder::maven::rebuild::{Beside, Rebuilder, diff};
use suture_builder::maven::sources::Sources;
use suture_builder::test_run::{NO_TIME, Outcomes, Results, not_run};
use suture_builder::{BuildError, ModuleFix, Pair, PortError};
use suture_classes::jar::Jar;
use suture_classes::reach::Methods;
use suture_delta::report::Report;
use suture_search::Search;
use suture_text::page::counted;

use self::finder::{Finder, Fix, Missing, tolerated};
use self::reference::Published;
use crate::blame::{self, Complaint, Match, Place};
use crate::judge::{Doubt, Source, Test};
use crate::text::{Merges, statements};
use crate::{Ports, Trial, reason};
use suture_proposal::update::FixStatus;

/// A change of the running source that may contain a whole fix.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    changes: Changes,
    options: Vec<String>,
}

/// The fixes of one jar.
pub struct JarFixes {
    rebuilder: Rebuilder,
    merges: Merges,
    locations: Vec<FixLocation>,
    candidates: Vec<Candidate>,
    fixes: Vec<Fix>,
    suites: Vec<(TestFile, String)>,
    published: Published,
    /// The methods of the jar with some changes, unless they don't compile.
    compiled: BTreeMap<Changes, Option<Rc<Methods>>>,
    /// The results of each suite on the jar with this build-id.
    outcomes: BTreeMap<(usize, Option<String>), Outcomes>,
    search: Search,
}

impl JarFixes {
    /// Fetches the sources with these fixes. `running` is the content of the jar, if that is known.
    pub fn fetch(
        coordinates: Coordinates,
        running: Option<Vec<u8>>,
        beside: Beside,
        locations: &[FixLocation],
        on_step: &mut dyn FnMut(&str),
    ) -> Result<Self, BuildError> {
        on_step(&format!("fetching the sources of {coordinates}"));
        let mut rebuilder = Rebuilder::new(coordinates, running)?;
        rebuilder.beside = Some(beside);
        let mut locations = locations.to_vec();
        let project = rebuilder.sources.running.to_string().to_lowercase();
        for FixLocation { version, release, words, .. } in &mut locations {
            // Some projects have a class with their own name, which each of their advisories has too.
            words.retain(|word| !mentions(&project, &word.to_lowercase()));
            for name in release.iter_mut().chain([version]) {
                *name = rebuilder.sources.published_name(name)?;
            }
        }
        rebuilder.sources.prefetch(&locations)?;
        let (mut finder, mut options, mut fixes) = (Finder::default(), Vec::new(), Vec::new());
        for location in &locations {
            let (mut fix, ports) = finder.find(location, &mut rebuilder.sources, on_step)?;
            fix.joined.iter_mut().try_for_each(|(sources, _)| rebuilder.admit_siblings(sources))?;
            options.push(
                ports.into_iter().map(|changes| Candidate { changes, options: location.options() }).collect(),
            );
            fixes.push(fix);
        }
        let Finder { suites, published, .. } = finder;
        let ((search, candidates), (merges, compiled, outcomes)) =
            (Search::among(&options), Default::default());
        Ok(Self {
            rebuilder,
            merges,
            locations,
            candidates,
            fixes,
            suites,
            published,
            compiled,
            outcomes,
            search,
        })
    }

    fn jar(&mut self, changes: &Changes) -> Result<Vec<u8>, BuildError> {
        if changes.is_empty() {
            self.rebuilder.sources.jar(None)
        } else {
            Ok(self.rebuilder.build(changes, &[])?.new)
        }
    }

    fn methods(&mut self, changes: &Changes) -> Result<Option<Rc<Methods>>, BuildError> {
        if !self.compiled.contains_key(changes) {
            let methods = tolerated(self.jar(changes))?
                .ok()
                .and_then(|jar| Methods::of(&jar, &mut self.published.outlines));
            self.compiled.insert(changes.clone(), methods.map(Rc::new));
        }
        Ok(self.compiled[changes].clone())
    }

    /// The releases that a fix is compared with.
    fn sources(&self, fix: usize) -> &Sources {
        self.fixes[fix].joined.as_ref().map_or(&self.rebuilder.sources, |(sources, _)| sources)
    }

    /// Where the old jar lies beside its libraries during each comparison.
    pub fn path(&self) -> PathBuf {
        self.rebuilder.path()
    }

    /// The outcomes of all tests of a suite that have run on this jar. That of a release comes with its `published` libraries.
    fn run_suite(
        &mut self,
        tests: &[&Test],
        (jar, published): (&[u8], Option<&Path>),
        deadline: Instant,
    ) -> Result<Outcomes, BuildError> {
        let mut names: Vec<_> = tests.iter().map(|test| test.name.as_str()).collect();
        // Many sources give one jar.
        let open = Jar::open(jar, jar.len() as u64).ok();
        let key = (tests[0].suite, open.as_ref().map(Jar::build_id));
        let mut known = self.outcomes.remove(&key).unwrap_or_default();
        names.retain(|name| known.get(*name).is_none_or(|outcome| *outcome == not_run(NO_TIME)));
        if !names.is_empty() {
            let owner = self.fixes.iter().position(|fix| fix.tests.contains(tests[0])).unwrap_or_default();
            let reference = self.fixes[owner].reference.as_ref().ok();
            let added = &reference.zip(open.as_ref()).map_or_default(|(own, jar)| own.lacked_by(jar));
            let (file, release) = &self.suites[tests[0].suite];
            let release = &tolerated(self.sources(owner).jar(Some(release)))?.unwrap_or_default();
            known.extend(self.rebuilder.test(
                jar,
                &Suite { file, added, release, published },
                &names,
                deadline,
            )?);
        }
        self.outcomes.insert(key, known.clone());
        Ok(known)
    }
}

fn merged(
    merges: &mut Merges,
    candidates: &[Candidate],
    trial: &BTreeSet<usize>,
) -> Result<Changes, BuildError> {
    let mut all = Changes::new();
    for (file, sides @ [old, new]) in trial.iter().flat_map(|number| &candidates[*number].changes) {
        let [_, ours] = all.entry(file.clone()).or_insert_with(|| sides.clone());
        // The port of one fix may have brought an earlier one along.
        *ours = match merges.merge_file(file, [ours, old, new])? {
            Some(both) => both,
            None if statements::contains(file, [ours, old, new])? => continue,
            None if statements::contains(file, [new, old, ours])? => new.clone(),
            None => return Err(PortError::conflict(file, "another fix").into()),
        };
    }
    Ok(all)
}

/// Whether a symbol is this resource, or belongs to a class of this source file.
fn declares(file: &Path, symbol: &str) -> bool {
    let rest = symbol.strip_prefix(&file.with_extension("").to_string_lossy().replace('/', "."));
    file == Path::new(symbol) || rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '$']))
}

impl Ports for JarFixes {
    fn search(&mut self) -> &mut Search {
        &mut self.search
    }

    fn locations(&self) -> &[FixLocation] {
        &self.locations
    }

    fn next_trial(&mut self) -> Option<BTreeSet<usize>> {
        let Self { search, merges, candidates, .. } = self;
        search
            .next(&mut |trial| merged(merges, candidates, trial).map(drop).map_err(|error| error.to_string()))
    }

    fn build(
        &mut self,
        trial: &BTreeSet<usize>,
        on_step: &mut dyn FnMut(&str),
    ) -> Result<Trial<(Pair, ModuleFix)>, BuildError> {
        let changes = merged(&mut self.merges, &self.candidates, trial)?;
        on_step(&format!("compiling {}", counted(changes.len(), "file")));
        let fix = ModuleFix { diff: diff(&changes)?, ..ModuleFix::default() };
        match self.rebuilder.build(&changes, &fix.diff) {
            Ok(pair) => {
                self.compiled
                    .insert(changes, Methods::of(&pair.new, &mut self.published.outlines).map(Rc::new));
                Ok(Trial::Passed((pair, fix)))
            }
            Err(error) => Complaint::of_error(error).map(Trial::Failed),
        }
    }

    fn options(&self, change: usize) -> &[String] {
        &self.candidates[change].options
    }

    fn report(&mut self, trial: &BTreeSet<usize>, complaints: &[Complaint]) {
        let rate = |number: usize, place: &Place| {
            let is_cause = |file: &PathBuf| match place {
                Place::Symbol(name) | Place::File { name, .. } => declares(file, name),
                Place::Requirements | Place::CCode | Place::Unknown => false,
            };
            if self.candidates[number].changes.keys().any(is_cause) { Match::Exact } else { Match::None }
        };
        let failures =
            blame::failures(&self.search.untried(trial), complaints, &rate, &|_, _, _| BTreeSet::new());
        self.search.report(trial, failures);
    }

    fn shows_in(&self, change: usize, report: &Report) -> bool {
        let is_shared = |file| {
            self.search
                .accepted()
                .iter()
                .filter(|other| self.candidates[**other].changes.contains_key(file))
                .count()
                > 1
        };
        let mut files = self.candidates[change].changes.keys().filter(|file| !is_shared(*file));
        files.any(|file| report.changed.iter().any(|method| declares(file, &method.name)))
    }

    fn results(&self) -> Vec<Result<usize, FixStatus>> {
        let result = |(fix, Fix { missing, .. }): (usize, &Fix)| {
            self.search.result(fix).map_err(|all| {
                FixStatus::Open(match (&all[..], &missing[..]) {
                    ([], []) => "no commit or single release is known to hold its fix".to_owned(),
                    ([], _) => missing.iter().map(|own| own.why.as_str()).collect::<Vec<_>>().join("; and "),
                    // A commit that is out of reach may give a better port.
                    _ => match missing.iter().find(|own| own.may_be_transient) {
                        Some(Missing { why, .. }) => format!("{}; and {why}", reason(&all)),
                        None => reason(&all),
                    },
                })
            })
        };
        self.fixes.iter().enumerate().map(result).collect()
    }

    fn is_judged_first(&self) -> bool {
        false
    }

    fn doubt(
        &mut self,
        fix: usize,
        change: usize,
        trial: &BTreeSet<usize>,
    ) -> Result<Option<Doubt>, BuildError> {
        let mut ports = Vec::new();
        for changes in
            [merged(&mut self.merges, &self.candidates, trial)?, self.candidates[change].changes.clone()]
        {
            ports.extend(self.methods(&changes)?.map(|methods| (changes, methods)));
        }
        let picked = self.methods(&self.fixes[fix].picked.clone())?;
        Ok(match &self.fixes[fix].reference {
            Ok(reference) => reference.doubt(&ports, picked.as_deref()),
            Err(missing) => Some(Doubt::unknown(&missing.why)),
        })
    }

    fn later_changes(
        &mut self,
        fix: usize,
        trial: &BTreeSet<usize>,
    ) -> Result<(String, Vec<String>), String> {
        let change = self.search.choices(trial).remove(&fix);
        let port = change.and_then(|change| self.compiled.get(&self.candidates[change].changes)?.as_deref());
        let Fix { reference, joined, .. } = &mut self.fixes[fix];
        let (sources, published) = match joined {
            Some((sources, published)) => (sources, published),
            None => (&mut self.rebuilder.sources, &mut self.published),
        };
        let reference = reference.as_ref().map_err(|missing| missing.why.clone())?;
        reference.later(sources, published, port).map_err(|error| error.to_string())
    }

    fn tests(&self, fix: usize) -> &[Test] {
        &self.fixes[fix].tests
    }

    fn untested(&self, fix: usize) -> Option<&str> {
        self.fixes[fix].untested.as_deref()
    }

    fn run_tests(
        &mut self,
        tests: &[&Test],
        source: &Source,
        deadline: Instant,
    ) -> Result<Results, BuildError> {
        let of_release = |sources: &Sources, version: Option<&str>| {
            let published = match version.map(|own| sources.among_libraries(own)).transpose() {
                Err(error @ BuildError::Interrupted { .. }) => return Err(error),
                // With the libraries of the running version, a result can still refuse a port, but is no evidence.
                Err(_) if !matches!(source, Source::TrialWithout(..)) => None,
                published => published?,
            };
            sources.jar(version).map(|jar| (jar, published))
        };
        let (jar, published) = match source {
            Source::Trial(trial) => {
                (merged(&mut self.merges, &self.candidates, trial).and_then(|all| self.jar(&all))?, None)
            }
            Source::Release(fix) => of_release(self.sources(*fix), Some(&self.locations[*fix].version))?,
            // The tests come with the commits of the fix, so the release before those stands for all other changes.
            Source::TrialWithout(_, fix) | Source::ReleaseWithout(fix) => {
                let reference = self.fixes[*fix].reference.as_ref().ok();
                of_release(self.sources(*fix), reference.and_then(|reference| reference.before.as_deref()))?
            }
        };
        let mut results = Results::new();
        for suite in tests.chunk_by(|one, other| one.suite == other.suite) {
            let outcomes = match self.run_suite(suite, (&jar, published.as_deref()), deadline) {
                Err(error @ BuildError::Interrupted { .. }) => return Err(error),
                outcomes => outcomes.map_err(|error| error.to_string()),
            };
            results.extend(suite.iter().map(|_| outcomes.clone()));
        }
        Ok(results)
    }

    fn is_misplaced(&self, fix: usize) -> bool {
        self.fixes[fix].is_misplaced || self.fixes[fix].joined.is_some()
    }

    fn classes(&self, fix: usize) -> BTreeSet<String> {
        let Fix { reference, known, .. } = &self.fixes[fix];
        let of_fix =
            |reference| classes::of_fix(known, &self.locations[fix].words, reference, self.sources(fix));
        reference.as_ref().map_or_default(of_fix)
    }

    fn lacks_source(&self, fix: usize) -> bool {
        self.fixes[fix].missing.iter().any(|missing| missing.may_be_transient)
    }

    fn draft(&self, fix: usize) -> Option<Take> {
        self.fixes[fix].draft.clone()
    }
}
