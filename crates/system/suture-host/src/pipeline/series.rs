//! Builds the parts of an update or a series, to find out for each CVE whether it can go live.

use std::collections::BTreeMap;
use std::path::Path;

use suture_builder::series::{Part, Series, Trial};
use suture_builder::{BuildError, PackageError, PackageFile, Pair};
use suture_text::page::listed;

use super::{Built, Observer, Split, compare};
use crate::Failure;
use crate::builds::failure;
use crate::comparison::{Compared, Settings};

pub(super) struct Job<'a> {
    pub(super) series: &'a Series,
    pub(super) artifact: &'a Path,
    pub(super) settings: &'a Settings,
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
        let Self { series, artifact, settings } = self;
        let whole = compare(artifact, &pair, settings, observer)?;
        let (mut parts, mut builds) = (BTreeMap::new(), 1);
        let needs = series.needs().map_err(|error| failure(&error))?;
        let split = series.split(&needs, &trial(&pair, &whole), &mut |part: &Part| {
            builds += 1;
            observer.step(&format!("build {builds}: with {}", listed(&series.names(part), 3)));
            let (pair, fix) = match series.fix(part).and_then(|fix| Ok((build(&fix)?, fix))) {
                Ok(made) => made,
                Err(
                    BuildError::SameArtifact { .. } | BuildError::Package(PackageError::Unchanged { .. }),
                ) => return Ok(Trial::Same),
                Err(BuildError::PatchDoesNotApply { .. } | BuildError::CommandFailed { .. }) => {
                    return Ok(Trial::Unbuildable);
                }
                Err(error) => return Err(failure(&error)),
            };
            let compared = compare(artifact, &pair, settings, observer)?;
            let trial = trial(&pair, &compared);
            if matches!(trial, Trial::Live { .. }) {
                parts.insert(part.clone(), (pair, Some(fix), Some(compared)));
            }
            Ok(trial)
        })?;
        let (pair, fix, part) = split.live.and_then(|live| parts.remove(&live)).unwrap_or((pair, fix, None));
        observer.builds(&pair)?;
        Ok(Built { fix, split: Some(Split { verdicts: split.verdicts, part, builds }), ..Built::new(whole) })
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
