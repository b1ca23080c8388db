//! The [`Ports`] of a jar from a Maven repository.

mod reference;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Instant;

use suture_advisory::incoming::FixLocation;
use suture_advisory::recipe::{Releases, Take};
use suture_classes::graft::changed_sources;
use suture_classes::jar::Jar;
use suture_classes::reach::Methods;
use suture_delta::report::Report;
use suture_search::Search;
use suture_text::page::counted;

use self::reference::{Published, Reference};
use crate::blame::{self, Complaint, Match, Place};
use crate::commits::Repositories;
use crate::judge::{Doubt, Role, Source, Test};
use crate::port::{Port, take_of};
use crate::text::Merges;
use crate::{FixState, Ports, Trial, reason};
use suture_builder::changes::{Changes, TestFile, Upstream as _, differing};
use suture_builder::maven::rebuild::{Beside, Rebuilder, diff};
use suture_builder::maven::sources::Sources;
use suture_builder::maven::{Coordinates, junit};
use suture_builder::test_run::Outcomes;
use suture_builder::{BuildError, PortError};
use suture_builder::{ModuleFix, Pair};
use suture_builder::{Origins, Release};

/// A change of the running source that may contain a whole fix.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    changes: Changes,
    options: Vec<String>,
}

/// Why a source gave no candidate.
#[derive(Clone)]
struct Missing {
    why: String,
    may_be_transient: bool,
}

/// What is known about one fix before any build.
struct Fix {
    reference: Result<Reference, Missing>,
    /// The change of its recipe or its commits.
    picked: Changes,
    tests: Vec<Test>,
    missing: Vec<Missing>,
    draft: Option<Take>,
    is_misplaced: bool,
}

/// The fixes of one jar.
pub struct JarFixes {
    rebuilder: Rebuilder,
    merges: Merges,
    locations: Vec<FixLocation>,
    candidates: Vec<Candidate>,
    fixes: Vec<Fix>,
    suites: Vec<TestFile>,
    published: Published,
    /// The methods of the jar with some changes, unless they don't compile.
    compiled: BTreeMap<Changes, Option<Rc<Methods>>>,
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
        let (mut rebuilder, mut git) = (Rebuilder::new(coordinates, running)?, Repositories::default());
        rebuilder.beside = Some(beside);
        let (sources, mut options, mut fixes) = (&mut rebuilder.sources, Vec::new(), Vec::new());
        let (mut releases, mut suites, mut published) = (BTreeMap::new(), Vec::new(), Published::default());
        for fix in locations {
            let picked = match (&fix.recipe, &fix.release) {
                (Some(recipe), _) => Some(Port::new(sources)?.of_recipe(recipe, &mut git)),
                (None, Some(release)) => {
                    let mut links = fix.commits.clone();
                    if let Some(repository) =
                        links.is_empty().then(|| sources.repository()).transpose()?.flatten()
                    {
                        links = git.naming(&repository, &fix.names, release);
                    }
                    let port = (!links.is_empty()).then(|| Port::new(sources)).transpose()?;
                    port.map(|port| port.of_commits(&links, release, &mut git))
                }
                _ => None,
            };
            let is_misplaced = matches!(picked, Some(Err(BuildError::Port(PortError::Misplaced { .. }))));
            let (picked, mut tests) = (picked.map(tolerated).transpose()?, Vec::new());
            for file in picked.iter().flatten().flat_map(|port| &port.tests) {
                let (package, names) = junit::changed_tests(file).unwrap_or_default();
                let test =
                    |name| Test { suite: suites.len(), package: package.clone(), name, role: Role::Fix };
                tests.extend(names.into_iter().map(test));
                suites.push(file.clone());
            }
            let picked = picked.map(|port| port.map(|port| port.changes));
            let (reference, mut results, mut draft) =
                (tolerated(Reference::new(sources, &mut published, fix))?, Vec::new(), None);
            if let Some(release) = fix.release.as_ref().filter(|_| fix.recipe.is_none() && !is_misplaced) {
                if !releases.contains_key(release) {
                    on_step(&format!("fetching the sources of {release}"));
                    releases
                        .insert(release, (tolerated(backport(sources, release, &mut draft))?, draft.clone()));
                }
                draft.clone_from(&releases[release].1);
                results.push(releases[release].0.clone());
            }
            results.extend(picked.clone());
            let larger = |(reference, port): (&Reference, &Changes)| Ok(reference.completed(port));
            let larger: Vec<_> = reference.iter().cycle().zip(results.iter().flatten()).map(larger).collect();
            results.extend(larger.into_iter().filter(|_| fix.recipe.is_none()));
            let missing = results
                .iter()
                .filter_map(|result| result.clone().err())
                .chain(reference.as_ref().err().cloned())
                .collect();
            fixes.push(Fix {
                reference,
                picked: picked.and_then(Result::ok).unwrap_or_default(),
                tests,
                missing,
                draft,
                is_misplaced,
            });
            let ports = results.into_iter().flatten().filter(|changes| !changes.is_empty());
            options.push(ports.map(|changes| Candidate { changes, options: fix.options() }).collect());
        }
        let ((search, candidates), (merges, compiled)) = (Search::among(&options), Default::default());
        Ok(Self {
            rebuilder,
            merges,
            locations: locations.to_vec(),
            candidates,
            fixes,
            suites,
            published,
            compiled,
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
            let methods = tolerated(self.jar(changes))?.ok().and_then(|jar| Methods::of(&jar));
            self.compiled.insert(changes.clone(), methods.map(Rc::new));
        }
        Ok(self.compiled[changes].clone())
    }

    /// Where the old jar lies beside its libraries during each comparison.
    pub fn path(&self) -> PathBuf {
        self.rebuilder.path()
    }
}

/// Only an interruption concerns all fixes.
fn tolerated<T>(result: Result<T, BuildError>) -> Result<Result<T, Missing>, BuildError> {
    match result {
        Err(error @ BuildError::Interrupted { .. }) => Err(error),
        result => Ok(result
            .map_err(|error| Missing { why: error.to_string(), may_be_transient: error.may_be_transient() })),
    }
}

/// All that one release has changed, if its sources show all of that.
fn backport(sources: &mut Sources, release: &str, draft: &mut Option<Take>) -> Result<Changes, BuildError> {
    let Some(releases) = sources.previous(release)?.and_then(|before| Releases::new(&before, release)) else {
        return Ok(Changes::new());
    };
    *draft = Some(take_of(Some(releases.clone()), sources.between(&releases)?.keys()));
    let before = Release::Maven(sources.running.in_version(&releases.from)?, None);
    let jars = before.fetch(release, Origins::default(), &mut |_| ())?;
    let [old, new] = [&jars.pair.old, &jars.pair.new].map(|jar| {
        Jar::open(jar.as_slice(), jar.len() as u64)
            .map_err(|error| sources.running.missing(release, error.to_string()))
    });
    let trees = [sources.tree(Some(&releases.from))?, sources.tree(Some(release))?];
    let is_hidden = |file: &String| {
        !suture_advisory::recipe::is_inner_path(file) || differing(&trees, [file.into()]).is_empty()
    };
    let (old, new) = (old?, new?);
    let changes = Port::new(sources)?.of_releases(&releases)?.changes;
    let hidden = changed_sources([&old, &new]).into_iter().find(is_hidden);
    match hidden.map_or_else(|| jars.raised_dependencies(), |file| Ok(vec![file]))?.pop() {
        Some(file) => Err(PortError::Outside { file }.into()),
        None => Ok(changes),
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
        *ours = merges
            .merge_file(file, [ours, old, new])?
            .ok_or_else(|| PortError::conflict(file, "another fix"))?;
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
                self.compiled.insert(changes, Methods::of(&pair.new).map(Rc::new));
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
                Place::Requirements | Place::Unknown => false,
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

    fn states(&self) -> Vec<FixState> {
        let state = |(fix, Fix { missing: reasons, .. }): (usize, &Fix)| match self.search.result(fix) {
            Ok(change) => FixState::Accepted(change),
            Err(all) if !all.is_empty() => FixState::Refused(reason(&all)),
            Err(_) if reasons.is_empty() => {
                FixState::Refused("no commit or single release is known to hold its fix".to_owned())
            }
            Err(_) => FixState::Refused(
                reasons.iter().map(|missing| missing.why.as_str()).collect::<Vec<_>>().join("; and "),
            ),
        };
        self.fixes.iter().enumerate().map(state).collect()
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
        let reference = self.fixes[fix].reference.as_ref().map_err(|missing| missing.why.clone())?;
        reference
            .later(&mut self.rebuilder.sources, &mut self.published, port)
            .map_err(|error| error.to_string())
    }

    fn tests(&self, fix: usize) -> &[Test] {
        &self.fixes[fix].tests
    }

    fn run_tests(
        &mut self,
        tests: &[&Test],
        source: &Source,
        deadline: Instant,
    ) -> Result<Outcomes, BuildError> {
        let jar = match source {
            Source::Trial(trial) => {
                merged(&mut self.merges, &self.candidates, trial).and_then(|all| self.jar(&all))?
            }
            Source::Release(fix) => self.rebuilder.sources.jar(Some(&self.locations[*fix].version))?,
            // The tests come with the commits of the fix, so the release before those stands for all other changes.
            Source::TrialWithout(_, fix) | Source::ReleaseWithout(fix) => {
                let reference = self.fixes[*fix].reference.as_ref().ok();
                self.rebuilder.sources.jar(reference.and_then(|reference| reference.before.as_deref()))?
            }
        };
        let names: Vec<_> = tests.iter().map(|test| test.name.as_str()).collect();
        self.rebuilder.test(&jar, &self.suites[tests[0].suite], &names, deadline)
    }

    fn is_misplaced(&self, fix: usize) -> bool {
        self.fixes[fix].is_misplaced
    }

    fn lacks_source(&self, fix: usize) -> bool {
        self.fixes[fix].missing.iter().any(|missing| missing.may_be_transient)
    }

    fn draft(&self, fix: usize) -> Option<Take> {
        self.fixes[fix].draft.clone()
    }
}
