//! The [`Ports`] of a jar from a Maven repository.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Instant;

use suture_advisory::incoming::FixLocation;
use suture_advisory::recipe::{Releases, Take};
use suture_classes::graft::{changed_behaviour, changed_sources};
use suture_classes::jar::Jar;
use suture_delta::report::Report;
use suture_text::page::counted;

use super::rebuild::{Rebuilder, diff};
use super::sources::Sources;
use super::{Coordinates, junit};
use crate::error::{BuildError, PortError};
use crate::package::{Origins, Release};
use crate::ports::blame::{self, Complaint, Match, Place};
use crate::ports::changes::{Backport, Changes, Port, TestFile, Upstream as _, differing, take_of};
use crate::ports::commits::Repositories;
use crate::ports::search::Search;
use crate::ports::testing::{Outcomes, Test};
use crate::ports::text::Merges;
use crate::ports::{FixState, Ports, Trial, left_out};
use crate::{ModuleFix, Pair};

/// A change of the running source that contains a whole fix.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    changes: Changes,
    options: Vec<String>,
    tests: Vec<TestFile>,
    /// Why it may lack a part of the fix after all.
    doubt: Option<String>,
}

/// What is known about the changes of one release, even if they can't be ported.
#[derive(Default)]
struct Known {
    /// The start of a recipe.
    draft: Option<Take>,
    /// The files in which it changes methods.
    behaviour: Option<Changes>,
}

/// Why a source gave no candidate.
#[derive(Clone)]
struct Missing {
    why: String,
    may_be_transient: bool,
}

/// The fixes of one jar.
pub struct JarFixes {
    rebuilder: Rebuilder,
    merges: Merges,
    candidates: Vec<Candidate>,
    /// For each fix, why a source gave no candidate, and the start of a recipe.
    notes: Vec<(Vec<Missing>, Option<Take>)>,
    search: Search,
}

impl JarFixes {
    /// Fetches the sources with these fixes. `running` is the content of the jar, if that is known.
    pub fn fetch(
        coordinates: Coordinates,
        running: Option<Vec<u8>>,
        fixes: &[FixLocation],
        on_step: &mut dyn FnMut(&str),
    ) -> Result<Self, BuildError> {
        on_step(&format!("fetching the sources of {coordinates}"));
        let (mut rebuilder, mut git) = (Rebuilder::new(coordinates, running)?, Repositories::default());
        let (sources, mut options, mut notes) = (&mut rebuilder.sources, Vec::new(), Vec::new());
        let mut releases = BTreeMap::new();
        for fix in fixes {
            let (mut results, mut draft) = (Vec::new(), None);
            let candidate = |doubt| {
                move |Backport { changes, tests }| Candidate { changes, options: fix.options(), tests, doubt }
            };
            if let Some(recipe) = &fix.recipe {
                results
                    .push(tolerated(Port::new(sources)?.of_recipe(recipe, &mut git))?.map(candidate(None)));
            } else if let Some(release) = &fix.release {
                if !releases.contains_key(release) {
                    on_step(&format!("fetching the sources of {release}"));
                    let mut known = Known::default();
                    releases.insert(release, (tolerated(backport(sources, release, &mut known))?, known));
                }
                let (whole, known) = &releases[release];
                results.push(whole.clone().map(candidate(None)));
                draft.clone_from(&known.draft);
                if !fix.commits.is_empty() {
                    let linked = tolerated(Port::new(sources)?.of_commits(&fix.commits, release, &mut git))?;
                    let lacking = linked.as_ref().ok().zip(known.behaviour.as_ref());
                    let lacking = lacking.map(|(port, all)| lacking_files(&port.changes, all));
                    let doubt = linked.is_ok().then(|| left_out(release, lacking)).flatten();
                    results.insert(usize::from(doubt.is_some()), linked.map(candidate(doubt)));
                }
            }
            notes.push((results.iter().filter_map(|result| result.clone().err()).collect(), draft));
            options.push(results.into_iter().flatten().filter(|port| !port.changes.is_empty()).collect());
        }
        let (mut search, candidates) = Search::among(&options);
        for (number, Candidate { doubt, tests, .. }) in candidates.iter().enumerate() {
            doubt.iter().filter(|_| tests.is_empty()).for_each(|why| search.rule_out(number, why));
        }
        Ok(Self { rebuilder, merges: Merges::default(), candidates, notes, search })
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

/// The files of these changes of a release that a port doesn't have in full.
fn lacking_files(port: &Changes, release: &Changes) -> Vec<String> {
    let is_in_port = |file: &PathBuf, [old, new]: &[_; 2]| {
        port.get(file).is_some_and(|[_, ours]| {
            Merges::default().merge([ours, old, new]).is_ok_and(|merged| merged.as_ref() == Some(ours))
        })
    };
    let lacking = release.iter().filter(|(file, sides)| !is_in_port(file, sides));
    lacking.map(|(file, _)| file.display().to_string()).collect()
}

/// All that one release has changed, if its sources show all of that.
fn backport(sources: &mut Sources, release: &str, known: &mut Known) -> Result<Backport, BuildError> {
    let Some(releases) = sources.previous(release)?.and_then(|before| Releases::new(&before, release)) else {
        return Ok(Backport::default());
    };
    known.draft = Some(take_of(Some(releases.clone()), sources.between(&releases)?.keys()));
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
    let behaviour = changed_behaviour([&old, &new]);
    if !behaviour.iter().any(is_hidden) {
        known.behaviour = Some(differing(&trees, behaviour.into_iter().map(PathBuf::from)));
    }
    let changes = Port::new(sources)?.of_releases(&releases)?;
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
        *ours = merges.merge([ours, old, new])?.ok_or_else(|| PortError::conflict(file, "another fix"))?;
    }
    Ok(all)
}

/// Whether a symbol is this resource, or belongs to a class of this source file.
fn declares(file: &Path, symbol: &str) -> bool {
    let rest = symbol.strip_prefix(&file.with_extension("").to_string_lossy().replace('/', "."));
    file == Path::new(symbol) || rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '$']))
}

impl Ports for JarFixes {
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
            Ok(pair) => Ok(Trial::Passed((pair, fix))),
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
        let failures = blame::failures(&self.search.untried(trial), complaints, &rate, &|_| BTreeSet::new());
        self.search.report(trial, failures);
    }

    fn shows_in(&self, change: usize, report: &Report) -> bool {
        let is_shared =
            |file| self.candidates.iter().filter(|other| other.changes.contains_key(file)).count() > 1;
        let mut files = self.candidates[change].changes.keys().filter(|file| !is_shared(*file));
        files.any(|file| report.changed.iter().any(|method| declares(file, &method.name)))
    }

    fn states(&self) -> Vec<FixState> {
        let state = |(fix, (reasons, _)): (usize, &(Vec<Missing>, _))| match self.search.result(fix) {
            Ok(change) => FixState::Accepted(change),
            Err(why) if !why.is_empty() => FixState::Refused(why),
            Err(_) if reasons.is_empty() => {
                FixState::Refused("no commit or single release is known to hold its fix".to_owned())
            }
            Err(_) => FixState::Refused(
                reasons.iter().map(|missing| missing.why.as_str()).collect::<Vec<_>>().join("; and "),
            ),
        };
        self.notes.iter().enumerate().map(state).collect()
    }

    fn doubt(&self, change: usize) -> Option<&str> {
        self.candidates[change].doubt.as_deref()
    }

    fn tests(&self, change: usize) -> Vec<Test> {
        junit::changed_tests(change, &self.candidates[change].tests)
    }

    fn run_tests(
        &mut self,
        tests: &[Test],
        trial: &BTreeSet<usize>,
        deadline: Instant,
    ) -> Result<Outcomes, BuildError> {
        let jar = self.rebuilder.for_tests(&merged(&mut self.merges, &self.candidates, trial)?)?;
        let tests: Vec<_> = tests.iter().map(|test| (test, &*self.candidates[test.change].tests)).collect();
        junit::run(&self.rebuilder.compiler, &jar, &tests, deadline)
    }

    fn reject(&mut self, change: usize, why: String) {
        self.search.reject(change, why);
    }

    fn lacks_source(&self, fix: usize) -> bool {
        self.notes[fix].0.iter().any(|missing| missing.may_be_transient)
    }

    fn draft(&self, fix: usize) -> Option<Take> {
        self.notes[fix].1.clone()
    }
}
