//! Builds the parts of an update or a series, to find out for each CVE whether it can go live.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use suture_builder::series::{Objection, Part, Series, Trial};
use suture_builder::{BuildError, PackageError, PackageFile, Pair};
use suture_delta::refusal::RefusalCode;
use suture_text::page::listed;

use super::confirm::Difference;
use super::judge::Judge;
use super::{Built, Observer, Split, compare, confirm};
use crate::Failure;
use crate::builds::failure;
use crate::comparison::{Compared, Settings, explained};

/// Each costs a build, and a port that needs more is close to the whole update.
const WIDENINGS_MAX: usize = 4;

pub(super) struct Job<'a> {
    pub(super) series: &'a Series,
    pub(super) artifact: &'a Path,
    pub(super) settings: &'a Settings,
    pub(super) lacks_commits: bool,
}

impl Job<'_> {
    /// `pair` has the whole update, whose diff is `fix`. `build` makes a pair with another diff. Only ports have a `judge`.
    pub(super) fn run(
        &self,
        pair: Pair,
        fix: Option<Vec<u8>>,
        judge: Option<Judge<'_>>,
        build: &mut dyn FnMut(&[u8]) -> Result<Pair, BuildError>,
        observer: &mut dyn Observer,
    ) -> Result<Built, Failure> {
        let &Self { series, artifact, settings, lacks_commits } = self;
        let whole = compare(artifact, &pair, settings, observer)?;
        let needs = series.needs().map_err(|error| failure(&error))?;
        let first = trial(&pair, &whole);
        let is_split = matches!(first, Trial::Refused(_));
        let mut parts = Parts {
            job: self,
            barred: if let Trial::Refused(objections) = &first { objections } else { &[] },
            whole: (&pair, &whole.report),
            // An update that can go live is taken whole, even if all its ports are built too.
            judge: judge.filter(|_| is_split),
            build,
            observer,
            live: BTreeMap::new(),
            needs: BTreeMap::new(),
            builds: 1,
        };
        let split = loop {
            let split = series.split(&needs, &first, &mut |part| parts.try_part(part))?;
            let Parts { judge: Some(judge), live, needs, observer, .. } = &mut parts else { break split };
            let chosen = split.live.as_ref().and_then(|part| Some((part, &*live.get(part)?.1)));
            if judge.approves(&split.verdicts, chosen, *observer)? {
                break split;
            }
            needs.retain(|port, _| !judge.excuses(*port, true));
        };
        let Parts { live: mut parts, builds, judge, .. } = parts;
        let (reviews, tests) = judge.map_or_default(|judge| judge.findings(&split.verdicts));
        let live = split.live.filter(|_| is_split).and_then(|live| parts.remove(&live));
        let (pair, fix, part) =
            live.map_or((pair, fix, None), |(pair, fix, part)| (pair, Some(fix), Some(part)));
        observer.builds(&pair)?;
        Ok(Built {
            fix,
            split: Some(Split { verdicts: split.verdicts, part, builds, lacks_commits, reviews, tests }),
            ..Built::new(whole)
        })
    }
}

/// The builds with parts of a series.
struct Parts<'a, 'j> {
    job: &'a Job<'a>,
    whole: confirm::Sample<'a>,
    /// The objections to the whole update. A port that takes one of their files whole would get the same.
    barred: &'a [Objection],
    judge: Option<Judge<'j>>,
    build: &'a mut dyn FnMut(&[u8]) -> Result<Pair, BuildError>,
    observer: &'a mut dyn Observer,
    /// The builds, the diff and the comparison of each part that can go live.
    live: BTreeMap<Part, (Pair, Vec<u8>, Compared)>,
    /// For each port, the files that it has been found to need whole.
    needs: BTreeMap<usize, BTreeSet<String>>,
    builds: usize,
}

impl Parts<'_, '_> {
    /// A port that doesn't compile, or that the whole update doesn't confirm, takes more and more of its files whole.
    fn try_part(&mut self, part: &Part) -> Result<Trial, Failure> {
        let series = self.job.series;
        let mut files = part.iter().filter_map(|at| self.needs.get(at)).flatten().cloned().collect();
        let (mut trial, mut differing) = self.attempt(part, &files)?;
        for _ in 0..WIDENINGS_MAX {
            if differing.is_empty() && !(trial == Trial::Unbuildable && series.is_ported()) {
                break;
            }
            let mut more = match self.lacked(&differing, &files) {
                Ok(more) => more,
                Err(objections) => return Ok(Trial::Refused(objections)),
            };
            if more.is_empty() {
                let guesses = series.guessed(part).map(|own| self.allowed(&own - &files));
                let Some(guess) = guesses.into_iter().find(|own| !own.is_empty()) else { break };
                more = guess;
            }
            files.extend(more);
            (trial, differing) = self.attempt(part, &files)?;
        }
        if let (Trial::Refused(objections), true) = (&mut trial, differing.is_empty() && !files.is_empty()) {
            for Objection { why, file, causes, .. } in objections {
                // In a file that a port edits, that port is a likelier cause than a header.
                let is_edited = !series.lines(part, file).is_empty();
                let mut needed = series.affecting(file, &files);
                needed.retain(|own| !is_edited || Series::is_among(file, &[own.clone()].into()));
                let has_it = |at: &&usize| self.needs.get(at).is_some_and(|own| !own.is_disjoint(&needed));
                *causes = part.iter().filter(has_it).copied().collect();
                *why = needing(&Vec::from_iter(if causes.is_empty() { files.clone() } else { needed }), why);
            }
        }
        Ok(trial)
    }

    /// The further files that these differences call for. If some can't go live, no build has to show that.
    fn lacked(
        &mut self,
        differing: &[Difference],
        files: &BTreeSet<String>,
    ) -> Result<BTreeSet<String>, Vec<Objection>> {
        let (mut more, mut objections) = (BTreeSet::new(), Vec::new());
        for Difference { file, ports, .. } in differing {
            let lacked = self.job.series.lacked(file, files);
            let allowed = self.allowed(lacked.clone());
            let barred =
                self.barred.iter().find(|own| allowed.is_empty() && Series::is_among(&own.file, &lacked));
            objections.extend(barred.map(|own| Objection {
                why: needing(&[plain(&own.file)], &own.why),
                causes: ports.clone(),
                ..own.clone()
            }));
            for port in ports {
                self.needs.entry(*port).or_default().extend(allowed.clone());
            }
            more.extend(allowed);
        }
        if objections.is_empty() { Ok(more) } else { Err(objections) }
    }

    fn allowed(&self, mut files: BTreeSet<String>) -> BTreeSet<String> {
        files.retain(|file| {
            self.barred.iter().all(|own| !Series::is_among(&own.file, &[file.clone()].into()))
        });
        files
    }

    /// Builds a part with some whole `files`. Also returns the changes that it reaches and lacks.
    fn attempt(
        &mut self,
        part: &Part,
        files: &BTreeSet<String>,
    ) -> Result<(Trial, Vec<Difference>), Failure> {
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
                return Ok((Trial::Unbuildable, Vec::new()));
            }
            Err(error) => return Err(failure(&error)),
        };
        let trial = built.as_ref().map_or(Trial::Same, |(compared, pair, _)| trial(pair, compared));
        let mut differing = if series.is_ported() && !matches!(trial, Trial::Refused(_)) {
            let sample = built
                .as_ref()
                .filter(|_| trial != Trial::Same)
                .map(|(compared, pair, _)| (pair, &compared.report));
            confirm::differences(artifact, (series, part), &self.needs, sample, self.whole)?
        } else {
            Vec::new()
        };
        // Only its code can show that a fix is for another program.
        if let Some(judge) = self.judge.as_mut().filter(|_| trial != Trial::Same) {
            judge.weigh(part, &mut differing);
        }
        if !differing.is_empty() {
            let names = Vec::from_iter(differing.iter().map(|own| own.function.clone()));
            self.observer.step(&format!("it differs from the update in {}", listed(&names, 3)));
            return Ok((Trial::Refused(unconfirmed(part, &differing)), differing));
        }
        if let (Trial::Live { .. }, Some((compared, pair, fix))) = (&trial, built) {
            if let Some(judge) = &self.judge
                && let Some(objection) = judge.objection(part, &fix, self.observer)?
            {
                return Ok((Trial::Refused(vec![objection]), Vec::new()));
            }
            self.live.insert(part.clone(), (pair, fix, compared));
        }
        Ok((trial, Vec::new()))
    }
}

fn needing(files: &[String], why: &str) -> String {
    format!("with the update's other changes in {}, which it needs: {why}", listed(files, 3))
}

fn plain(path: &str) -> String {
    path.rsplit("../").next().unwrap_or(path).trim_start_matches("./").to_owned()
}

/// One objection for all differences, and one for each port that reaches some.
fn unconfirmed(part: &Part, differing: &[Difference]) -> Vec<Objection> {
    let objection = |causes: Part| {
        let own = differing.iter().filter(|own| own.ports.is_superset(&causes));
        let names: Vec<_> = own.map(|own| own.function.clone()).collect();
        let why =
            format!("the backport can't be confirmed: it differs from the update in {}", listed(&names, 3));
        (!names.is_empty()).then(|| Objection { why, causes, ..Objection::default() })
    };
    [Part::new()].into_iter().chain(part.iter().map(|port| [*port].into())).filter_map(objection).collect()
}

/// What a build with some patches of a series shows about them.
fn trial(pair: &Pair, compared: &Compared) -> Trial {
    let report = &compared.report;
    let objection = |why, file: &str, symbol: &str| Objection {
        why,
        file: file.to_owned(),
        symbol: symbol.to_owned(),
        causes: Part::new(),
    };
    // With such a fix in the patch, no other would count as protecting either.
    let has_run = report.already_run.iter().map(|code| {
        let changed = report.changed.iter().find(|function| function.name == code.function);
        objection(code.warning(), changed.map_or("", |function| &function.file), &code.function)
    });
    let mut refusals = Vec::from_iter(&report.refusals);
    refusals.sort_by_key(|refusal| refusal.code == RefusalCode::NoDifference);
    let refusals =
        refusals.into_iter().map(|refusal| objection(explained(refusal), &refusal.file, &refusal.symbol));
    let objections: Vec<_> = refusals.chain(has_run).collect();
    if compared.changes_nothing() {
        Trial::Same
    } else if objections.is_empty() {
        let mut others = pair.provenance.package.iter().flat_map(|package| &package.also_changed);
        let changed = report.changed.iter().map(|function| &function.file);
        let files = changed.chain(report.new.iter().map(|function| &function.file)).cloned().collect();
        Trial::Live { files, changes_library: others.any(PackageFile::is_library) }
    } else {
        Trial::Refused(objections)
    }
}
