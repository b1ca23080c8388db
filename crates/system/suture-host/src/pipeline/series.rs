//! Builds the parts of an update or a series, to find out for each CVE whether it can go live.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use suture_builder::series::{Part, Series, Trial};
use suture_builder::{BuildError, PackageError, PackageFile, Pair};
use suture_text::page::listed;

use super::{Built, Observer, Split, compare, confirm};
use crate::Failure;
use crate::builds::failure;
use crate::comparison::{Compared, Settings};

/// Each costs a build, and a port that needs more is close to the whole update.
const WIDENINGS_MAX: usize = 4;

pub(super) struct Job<'a> {
    pub(super) series: &'a Series,
    pub(super) artifact: &'a Path,
    pub(super) settings: &'a Settings,
    pub(super) lacks_commits: bool,
}

impl Job<'_> {
    /// `pair` has the whole update, whose diff is `fix`. `build` makes a pair with another diff.
    pub(super) fn run(
        &self,
        pair: Pair,
        fix: Option<Vec<u8>>,
        build: &mut dyn FnMut(&[u8]) -> Result<Pair, BuildError>,
        observer: &mut dyn Observer,
    ) -> Result<Built, Failure> {
        let &Self { series, artifact, settings, lacks_commits } = self;
        let whole = compare(artifact, &pair, settings, observer)?;
        let needs = series.needs().map_err(|error| failure(&error))?;
        let mut parts = Parts {
            job: self,
            whole: (&pair, &whole.report),
            build,
            observer,
            live: BTreeMap::new(),
            builds: 1,
        };
        let split = series.split(&needs, &trial(&pair, &whole), &mut |part| parts.try_part(part))?;
        let Parts { live: mut parts, builds, .. } = parts;
        let live = split.live.and_then(|live| parts.remove(&live));
        let (pair, fix, part) =
            live.map_or((pair, fix, None), |(pair, fix, part)| (pair, Some(fix), Some(part)));
        observer.builds(&pair)?;
        Ok(Built {
            fix,
            split: Some(Split { verdicts: split.verdicts, part, builds, lacks_commits }),
            ..Built::new(whole)
        })
    }
}

/// The builds with parts of a series.
struct Parts<'a> {
    job: &'a Job<'a>,
    whole: confirm::Sample<'a>,
    build: &'a mut dyn FnMut(&[u8]) -> Result<Pair, BuildError>,
    observer: &'a mut dyn Observer,
    /// The builds, the diff and the comparison of each part that can go live.
    live: BTreeMap<Part, (Pair, Vec<u8>, Compared)>,
    builds: usize,
}

impl Parts<'_> {
    /// A port that doesn't compile, or that the whole update doesn't confirm, takes more and more of its files whole.
    fn try_part(&mut self, part: &Part) -> Result<Trial, Failure> {
        let (series, mut files) = (self.job.series, BTreeSet::new());
        let mut result = self.attempt(part, &files)?;
        for _ in 0..WIDENINGS_MAX {
            let places = match &result {
                (Trial::Unbuildable, _) if series.is_ported() => None,
                (_, places) if !places.is_empty() => Some(places),
                _ => break,
            };
            let Some(more) = series.widened(part, &files, places) else { break };
            files = more;
            result = self.attempt(part, &files)?;
        }
        Ok(match result {
            (Trial::Refused { why, places }, lacking) if lacking.is_empty() && !files.is_empty() => {
                let files = listed(&Vec::from_iter(files), 3);
                Trial::Refused {
                    why: format!("with the update's other changes in {files}, which it needs: {why}"),
                    places,
                }
            }
            (trial, _) => trial,
        })
    }

    /// Builds a part with some whole `files`. Also returns the source files in which it lacks changes that it reaches.
    fn attempt(
        &mut self,
        part: &Part,
        files: &BTreeSet<String>,
    ) -> Result<(Trial, BTreeSet<String>), Failure> {
        let Job { series, artifact, settings, .. } = self.job;
        self.builds += 1;
        let names =
            [files.iter().map(|file| format!("all of {file}")).collect(), series.names(part)].concat();
        self.observer.step(&format!("build {}: with {}", self.builds, listed(&names, 3)));
        let built = match series.fix_with(part, files).and_then(|fix| Ok(((self.build)(&fix)?, fix))) {
            Ok((pair, fix)) => Some((compare(artifact, &pair, settings, self.observer)?, pair, fix)),
            Err(BuildError::SameArtifact { .. } | BuildError::Package(PackageError::Unchanged { .. })) => {
                None
            }
            Err(BuildError::PatchDoesNotApply { .. } | BuildError::CommandFailed { .. }) => {
                return Ok((Trial::Unbuildable, BTreeSet::new()));
            }
            Err(error) => return Err(failure(&error)),
        };
        let trial = built.as_ref().map_or(Trial::Same, |(compared, pair, _)| trial(pair, compared));
        let differing = if series.is_ported() && !matches!(trial, Trial::Refused { .. }) {
            let sample = built
                .as_ref()
                .filter(|_| trial != Trial::Same)
                .map(|(compared, pair, _)| (pair, &compared.report));
            confirm::differences(artifact, (series, part), sample, self.whole)?
        } else {
            BTreeMap::new()
        };
        if !differing.is_empty() {
            let names = listed(&differing.keys().cloned().collect::<Vec<_>>(), 3);
            let why = format!("the backport can't be confirmed: it differs from the update in {names}");
            return Ok((Trial::Refused { why, places: Vec::new() }, differing.into_values().collect()));
        }
        if let (Trial::Live { .. }, Some((compared, pair, fix))) = (&trial, built) {
            self.live.insert(part.clone(), (pair, fix, compared));
        }
        Ok((trial, BTreeSet::new()))
    }
}

/// What a build with some patches of a series shows about them.
fn trial(pair: &Pair, compared: &Compared) -> Trial {
    let report = &compared.report;
    // With such a fix in the patch, no other would count as protecting either.
    if let Some(why) = compared.old_state() {
        let has_run = |name: &String| report.already_run.iter().any(|code| code.function == *name);
        let functions = report.changed.iter().filter(|function| has_run(&function.name));
        let places = functions.map(|function| (function.file.clone(), function.name.clone()));
        return Trial::Refused { why, places: places.collect() };
    }
    let Some(why) = compared.refusal() else {
        let mut others = pair.provenance.package.iter().flat_map(|package| &package.also_changed);
        let changed = report.changed.iter().map(|function| &function.file);
        let files = changed.chain(report.new.iter().map(|function| &function.file)).cloned().collect();
        return Trial::Live { files, changes_library: others.any(PackageFile::is_library) };
    };
    if compared.changes_nothing() {
        return Trial::Same;
    }
    let places = report.refusals.iter().map(|refusal| (refusal.file.clone(), refusal.symbol.clone()));
    Trial::Refused { why, places: places.collect() }
}
