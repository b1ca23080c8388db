//! Finds the changes of a jar's source that may contain a fix: from its recipe, its commits and its release.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::path::{Path, PathBuf};

use suture_advisory::incoming::{FixLink, FixLocation};
use suture_advisory::recipe::{Releases, Take};
use suture_builder::changes::{Changes, Content, TestFile, Upstream as _, differing};
use suture_builder::maven::junit;
use suture_builder::maven::sources::Sources;
use suture_builder::{BuildError, PortError, patch};
use suture_classes::graft::changed_sources;
use suture_classes::jar::Jar;

use super::classes;
use super::reference::{Published, Reference};
use super::unlinked::{self, Match};
use crate::commits::Repositories;
use crate::judge::{Role, Test};
use crate::port::{Backport, Port, is_among, take_of};
use crate::text::Merges;

/// A larger port is nearly a whole release, which is tried without a compiler.
const COMPLETED_FILES_MAX: usize = 60;

/// Why a source gave no candidate.
#[derive(Clone)]
pub(super) struct Missing {
    pub(super) why: String,
    pub(super) may_be_transient: bool,
}

/// What is known about one fix before any build.
pub(super) struct Fix {
    pub(super) reference: Result<Reference, Missing>,
    /// The change of its recipe or its commits, for the running version.
    pub(super) picked: Changes,
    /// The same as upstream has it, even if it can't be ported.
    pub(super) known: Changes,
    /// The same with the commits that only the advisory's words have found.
    touched: Changes,
    pub(super) tests: Vec<Test>,
    /// Why those of the newest release are not among them.
    pub(super) untested: Option<String>,
    pub(super) missing: Vec<Missing>,
    pub(super) draft: Option<Take>,
    pub(super) is_misplaced: bool,
    /// If its commits reach into sibling jars, the releases of all of them together.
    pub(super) joined: Option<(Sources, Published)>,
}

/// The port of all that a release changes, and a reference to that.
type Whole = (Result<Changes, Missing>, Option<Take>);

/// What the fixes of one jar share.
#[derive(Default)]
pub(super) struct Finder {
    /// Each file of tests, with a release that has it.
    pub(super) suites: Vec<(TestFile, String)>,
    pub(super) published: Published,
    git: Repositories,
    /// By each release and the artifacts that get their own patches for it.
    releases: BTreeMap<(String, BTreeSet<String>), Whole>,
}

impl Finder {
    /// Also returns the candidates, the best first.
    pub(super) fn find(
        &mut self,
        location: &FixLocation,
        sources: &mut Sources,
        on_step: &mut dyn FnMut(&str),
    ) -> Result<(Fix, Vec<Changes>), BuildError> {
        let location = &self.with_first_release(location.clone(), sources, on_step)?;
        let alone = self.find_in(location, sources, on_step)?;
        let names = siblings(&alone.0, sources.artifact());
        let is_free = !names.is_empty() && names.is_disjoint(&location.also_in);
        let joined = is_free.then(|| tolerated(sources.with_siblings(&names))).transpose()?;
        let Some(Ok(mut joined)) = joined else { return Ok(alone) };
        joined.prefetch(std::slice::from_ref(location))?;
        let own = (take(&mut self.published), take(&mut self.releases));
        let (fix, ports) = self.find_in(location, &mut joined, on_step)?;
        let joined = Some((joined, take(&mut self.published)));
        (self.published, self.releases) = own;
        Ok((Fix { joined, ..fix }, ports))
    }

    fn whole(
        &mut self,
        release: &str,
        location: &FixLocation,
        sources: &mut Sources,
        on_step: &mut dyn FnMut(&str),
    ) -> Result<Whole, BuildError> {
        let key = (release.to_owned(), location.also_in.clone());
        if !self.releases.contains_key(&key) {
            on_step(&format!("comparing the sources of {release}"));
            let mut draft = None;
            let port = tolerated(backport(sources, (release, &location.also_in), &mut draft))?;
            self.releases.insert(key.clone(), (port, draft));
        }
        Ok(self.releases[&key].clone())
    }

    /// A release that changes only stamps and documents, and raises no library, may repeat the one with the fix.
    /// Its fix may also be outside the jar, so the release before counts only if that has brought a linked commit.
    fn with_first_release(
        &mut self,
        mut location: FixLocation,
        sources: &mut Sources,
        on_step: &mut dyn FnMut(&str),
    ) -> Result<FixLocation, BuildError> {
        if let (Some(release), None) = (&location.release, &location.recipe)
            && location.also_in.is_empty()
            && let (Ok(_), Some(Take { releases: Some(Releases { from, .. }), files, .. })) =
                self.whole(release, &location, sources, on_step)?
            && files.is_empty()
            && from != sources.running.version()
            && let Ok(Some(before)) = tolerated(sources.previous(&from))?
            && location
                .commits
                .iter()
                .any(|link| self.git.is_in(link, &from) && !self.git.is_in(link, &before))
        {
            location.release = Some(from);
        }
        Ok(location)
    }

    fn find_in(
        &mut self,
        location: &FixLocation,
        sources: &mut Sources,
        on_step: &mut dyn FnMut(&str),
    ) -> Result<(Fix, Vec<Changes>), BuildError> {
        let reference = tolerated(Reference::new(sources, &mut self.published, location))?;
        let (picked, known, touched, tests, missing, draft, is_misplaced) = Default::default();
        let mut fix = Fix {
            reference,
            picked,
            known,
            touched,
            tests,
            missing,
            draft,
            is_misplaced,
            untested: None,
            joined: None,
        };
        let port = match (&location.recipe, &location.release) {
            (Some(recipe), _) => Some(Port::new(sources)?.of_recipe(recipe, &mut self.git)),
            (None, Some(release)) => self.of_commits(&mut fix, location, release, sources)?,
            _ => None,
        };
        fix.is_misplaced = matches!(port, Some(Err(BuildError::Port(PortError::Misplaced { .. }))));
        let mut results = Vec::new();
        if let Some(port) = port.map(tolerated).transpose()? {
            if let Ok(port) = &port {
                (fix.tests, fix.untested) = self.tests(port, location, sources)?;
            }
            results.push(port.map(|port| port.changes));
            fix.picked = results[0].clone().unwrap_or_default();
        }
        if location.recipe.is_some() {
            fix.known = fix.picked.clone();
        } else {
            // A test needs the release's other changes around the fix.
            if let (Ok(reference), false) = (&fix.reference, fix.tests.is_empty()) {
                results.extend(
                    tolerated(with_neighbours(&fix.picked, reference, sources))?.ok().flatten().map(Ok),
                );
            }
            if let Some(release) = location.release.as_ref().filter(|_| !fix.is_misplaced) {
                let (port, draft) = self.whole(release, location, sources, on_step)?;
                results.insert(0, port);
                fix.draft = fix.draft.or(draft);
            }
            let ports = fix.reference.iter().cycle().zip(results.iter().flatten());
            let larger: Vec<_> = ports.map(|(reference, port)| reference.completed(port)).collect();
            results.extend(larger.into_iter().filter(|port| port.len() <= COMPLETED_FILES_MAX).map(Ok));
            let ports = results.iter_mut().flatten().chain([&mut fix.picked]);
            for (reference, port) in fix.reference.iter().cycle().zip(ports) {
                *port = reference.with_new_names(take(port));
            }
        }
        // The obstacle of the fix itself comes before that of its release.
        let errors = results.iter().rev().filter_map(|result| result.as_ref().err());
        fix.missing = errors.chain(fix.reference.as_ref().err()).cloned().collect();
        fix.missing.dedup_by(|one, other| one.why == other.why);
        Ok((fix, results.into_iter().flatten().filter(|changes| !changes.is_empty()).collect()))
    }

    /// The tests of a port's commits, and those that their classes have gained up to the newest release of the line, or why those are missing.
    fn tests(
        &mut self,
        port: &Backport,
        location: &FixLocation,
        sources: &mut Sources,
    ) -> Result<(Vec<Test>, Option<String>), BuildError> {
        let fixed = location.release.as_ref().unwrap_or(&location.version);
        let mut all: Vec<_> =
            port.tests.iter().flat_map(|file| self.add_suite(file, fixed, Role::Fix)).collect();
        let Some(repository) = port.repository.as_ref().filter(|_| !all.is_empty()) else {
            return Ok((all, None));
        };
        let later = tolerated(sources.newest(fixed))?.map_err(|missing| missing.why).and_then(|newest| {
            let files = self.git.later_tests(repository, &newest, &port.tests)?;
            all.extend(files.iter().flat_map(|file| self.add_suite(file, &newest, Role::Later)));
            Ok(())
        });
        Ok((all, later.err()))
    }

    fn add_suite(&mut self, file: &TestFile, release: &str, role: Role) -> Vec<Test> {
        let ((package, names), suite) = (junit::changed_tests(file).unwrap_or_default(), self.suites.len());
        self.suites.push((file.clone(), release.to_owned()));
        names.into_iter().map(|name| Test { suite, package: package.clone(), name, role }).collect()
    }

    /// The port of the commits that an advisory links to, or that have its ids or its words.
    fn of_commits(
        &mut self,
        fix: &mut Fix,
        location: &FixLocation,
        release: &str,
        sources: &mut Sources,
    ) -> Result<Option<Result<Backport, BuildError>>, BuildError> {
        let mut links = location.commits.clone();
        // Advisories also link to the commits that brought the fault.
        links.retain(|link| !self.git.is_in(link, sources.running.version()));
        let is_lost = self.git.resolve(&links, release).map_or(true, |found| found.iter().all(Vec::is_empty));
        let repository = is_lost.then(|| sources.repository()).transpose()?.flatten();
        let naming = repository.as_ref().map(|own| self.git.naming(own, &location.names, release));
        let naming = match naming.transpose() {
            Err(error) if links.is_empty() => return Ok(Some(Err(error.into()))),
            naming => naming.ok().flatten().flatten().unwrap_or_default(),
        };
        let is_named = !naming.is_empty();
        links.extend(naming.into_iter().map(FixLink::Commit));
        let mut guessed = Vec::new();
        if let (Some(repository), Ok(reference @ Reference { before: Some(before), .. }), false) =
            (&repository, &fix.reference, is_named)
        {
            let newest = tolerated(sources.newest(release))?.unwrap_or_else(|_| release.to_owned());
            let all = match self.git.described(repository, [before, release, &newest]) {
                Err(error) if links.is_empty() => return Ok(Some(Err(error.into()))),
                all => all.unwrap_or_default(),
            };
            let (found, kind) = unlinked::find(&all, location, reference);
            fix.draft = found.first().map(|own| Take {
                releases: None,
                commit: Some(own.clone()),
                files: Vec::new(),
            });
            match kind {
                Match::Id => links.extend(found.into_iter().map(FixLink::Commit)),
                Match::Close => guessed.extend(found.into_iter().map(FixLink::Commit)),
                Match::Loose => {}
            }
        }
        fix.known = self.git.changes(&links, release).unwrap_or_default();
        links.extend(guessed.iter().cloned());
        if links.is_empty() {
            return Ok(None);
        }
        tracing::debug!(?location.names, ?links, guessed = guessed.len());
        fix.touched = self.git.changes(&links, release).unwrap_or_default();
        let mut port = Port::merging(sources, merge_or_take)?;
        port.takes_reworked = true;
        if let (Ok(reference), false) = (&mut fix.reference, guessed.is_empty()) {
            let named: Vec<_> =
                classes::named(&location.words, reference).into_iter().map(str::to_owned).collect();
            port.packages = packages_in_batch(&fix.touched, &named);
            // Words may lead to another fix than the right one, whose test would then confirm it.
            let foreign = classes::foreign(&location.words, reference);
            reference.require(&named.iter().map(String::as_str).collect(), &foreign);
        }
        fix.touched.retain(|file, _| is_among(&port.packages, file));
        Ok(Some(port.of_commits(&links, release, &mut self.git)))
    }
}

/// The directory of the module that has a file of a repository.
fn module(file: &Path) -> Option<&str> {
    file.ancestors().filter(|own| own.ends_with("src")).last()?.parent()?.file_name()?.to_str()
}

/// Some projects publish all fixes of a release as one commit. The packages of the `named` classes then stand for one fix.
fn packages_in_batch(changes: &Changes, named: &[String]) -> BTreeSet<PathBuf> {
    const MODULES_MAX: usize = 4;
    let modules: BTreeSet<_> = changes.keys().filter_map(|file| module(file)).collect();
    let packages = named.iter().filter_map(|class| Some(Path::new(class).parent()?.to_owned()));
    let is_changed = |package: &PathBuf| changes.keys().any(|file| is_among(&[package.clone()].into(), file));
    packages.filter(|package| modules.len() > MODULES_MAX && is_changed(package)).collect()
}

/// The other artifacts that the commits of a fix change. Most are named after their directories, as `netty-codec` is after `codec`.
fn siblings(Fix { touched, reference, .. }: &Fix, artifact: &str) -> BTreeSet<String> {
    let mut modules = [BTreeSet::new(), BTreeSet::new()];
    for (reference, (file, [old, _])) in reference.iter().cycle().zip(touched) {
        if let Some(inner) = old.as_ref().and_then(|old| classes::inner_path(file, old)) {
            let is_own =
                [&reference.running, &reference.fixed].iter().any(|jar| !jar.classes_of(&inner).is_empty());
            modules[usize::from(is_own)].extend(module(file));
        }
    }
    let [others, own] = modules;
    let prefix = own.iter().find_map(|module| prefix(artifact, module)).unwrap_or_default();
    others
        .difference(&own)
        .map(|module| format!("{prefix}{module}"))
        .filter(|name| name != artifact)
        .collect()
}

/// What the name of an artifact has before that of its directory. A later branch may have split `codec` into `codec-base` and others.
fn prefix<'a>(artifact: &'a str, module: &str) -> Option<&'a str> {
    let parts = module.rmatch_indices('-').map(|(end, _)| &module[..end]);
    [module].into_iter().chain(parts).find_map(|own| artifact.strip_suffix(own))
}

/// The port of all that the release changes in the files of a smaller one and around them.
fn with_neighbours(
    port: &Changes,
    reference: &Reference,
    sources: &mut Sources,
) -> Result<Option<Changes>, BuildError> {
    let releases = reference.before.as_ref().and_then(|before| Releases::new(before, &reference.release));
    let (Some(releases), files) = (releases, reference.neighbours(port)) else { return Ok(None) };
    Ok(Some(
        Port::merging(sources, merge_or_take)?.of_releases(&releases, &|file| files.contains(file))?.changes,
    ))
}

/// Where a commit conflicts, its own version of the file is taken, with the few earlier changes that it needs.
fn merge_or_take(file: &Path, sides: [&Content; 3]) -> Result<Option<Content>, BuildError> {
    const EARLIER_HUNKS_MAX: usize = 30;
    let merged = Merges::default().merge_file(file, sides)?;
    let ([Some(ours), Some(old), new], None) = (sides, &merged) else { return Ok(merged) };
    Ok((patch::hunks([ours, old])?.len() <= EARLIER_HUNKS_MAX).then(|| new.clone()))
}

/// Only an interruption concerns all fixes.
pub(super) fn tolerated<T>(result: Result<T, BuildError>) -> Result<Result<T, Missing>, BuildError> {
    match result {
        Err(error @ BuildError::Interrupted { .. }) => Err(error),
        result => Ok(result
            .map_err(|error| Missing { why: error.to_string(), may_be_transient: error.may_be_transient() })),
    }
}

/// All that one release has changed, if its sources show all of that. The artifacts `also_in` have their own findings.
fn backport(
    sources: &mut Sources,
    (release, also_in): (&str, &BTreeSet<String>),
    draft: &mut Option<Take>,
) -> Result<Changes, BuildError> {
    let Some(releases) = sources.previous(release)?.and_then(|before| Releases::new(&before, release)) else {
        return Ok(Changes::new());
    };
    *draft = Some(take_of(Some(releases.clone()), sources.between(&releases)?.keys()));
    let changes = Port::new(sources)?.of_releases(&releases, &|_| true)?.changes;
    let jars = [sources.jar(Some(&releases.from))?, sources.jar(Some(release))?];
    let [old, new] = jars.each_ref().map(|jar| {
        Jar::open(jar.as_slice(), jar.len() as u64)
            .map_err(|error| sources.running.missing(release, error.to_string()))
    });
    let trees = [sources.tree(Some(&releases.from))?, sources.tree(Some(release))?];
    let is_hidden = |file: &String| {
        !suture_advisory::recipe::is_inner_path(file) || differing(&trees, [file.into()]).is_empty()
    };
    let hidden = changed_sources([&old?, &new?]).into_iter().find(is_hidden);
    let raised = || sources.raised_dependencies(&releases);
    let is_covered = |file: &str| {
        sources.is_sibling(file, release)
            || also_in.iter().any(|name| file == format!("{name}-{release}.jar"))
    };
    match hidden.map_or_else(raised, |file| Ok(vec![file]))?.into_iter().rfind(|file| !is_covered(file)) {
        Some(file) => Err(PortError::Outside { file }.into()),
        None => Ok(changes),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_module_that_was_split_later_gives_the_prefix_too() {
        let found =
            ["codec", "codec-base", "netty-codec", "http"].map(|module| prefix("netty-codec", module));
        assert_eq!(found, [Some("netty-"), Some("netty-"), Some(""), None]);
    }
}
