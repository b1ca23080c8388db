//! Lists the candidates for one fix, the best first. The judge decides later which of them has the whole fix.

use std::collections::BTreeSet;

use suture_advisory::incoming::FixLocation;

use super::super::reach::Keys;
use super::super::reference::{Names, Reference};
use super::super::trees::Trees;
use super::standard::{self, Span};
use super::{Candidate, Compared, toolchain};
use crate::commits::Repositories;
use suture_builder::BuildError;
use suture_builder::changes::TestFile;
use suture_builder::go::modules::STANDARD;

/// A port with this many further declarations most likely goes live, and it needs no test.
pub(in super::super) const FEW_DECLARATIONS: usize = 12;
/// With more declarations, a part has little chance of faring better than the whole.
pub(super) const PART_MAX: usize = 200;

type Found = Result<Option<Candidate>, BuildError>;

/// What upstream offers for one fix.
pub(in super::super) struct Choice {
    /// The error says why there is none.
    pub(in super::super) candidates: Result<Vec<Candidate>, String>,
    pub(in super::super) reference: Result<Reference, BuildError>,
    /// The test files of its recipe or its commits.
    pub(in super::super) tests: Vec<TestFile>,
    /// Whether a later attempt may find more.
    pub(in super::super) lacks_source: bool,
}

struct Lister<'l, 'a> {
    trees: &'l mut Trees<'a>,
    compared: &'l mut Compared,
    fix: &'l FixLocation,
    reference: &'l Reference,
}

impl Choice {
    /// `fixes` are all those of the program.
    pub(in super::super) fn of(
        trees: &mut Trees<'_>,
        compared: &mut Compared,
        (name, fix): &(String, FixLocation),
        fixes: &[(String, FixLocation)],
        git: &mut Repositories,
    ) -> Self {
        let module = if name == "stdlib" { STANDARD } else { name };
        let mut others: Vec<_> =
            fixes.iter().filter(|(other, _)| other == name).map(|(_, other)| other).collect();
        let (picked, tests) = match Candidate::pick(trees, module, fix, git) {
            Ok(Some((picked, tests))) => (Ok(Some(picked)), tests),
            other => (other.map(|_| None), Vec::new()),
        };
        let hint = picked.iter().flatten().next().map(Candidate::names);
        let reference = Reference::new(trees, module, fix, hint.as_ref().unwrap_or(&Names::new()), &others);
        let is_missing = |result: &Found| result.as_ref().is_err_and(BuildError::may_be_transient);
        let mut lacks_source = is_missing(&picked) && (fix.recipe.is_some() || !fix.commits.is_empty())
            || reference.as_ref().is_err_and(BuildError::may_be_transient);
        let list = || {
            if fix.recipe.is_some() {
                return picked.map(Vec::from_iter).map_err(|error| error.to_string());
            }
            let reference = reference.as_ref().map_err(ToString::to_string)?;
            if let Ok(Some(why)) =
                toolchain::as_fix(trees, compared, module, fix, hint.as_ref().is_some_and(Names::is_empty))
            {
                return Err(why);
            }
            let upgrade = Candidate::upgrade(trees, compared, module, &fix.version, &reference.packages);
            if matches!(&upgrade, Ok(Some(upgrade)) if upgrade.files.is_empty()) {
                return Err(format!(
                    "{name} {} changes no code that its advisory names, so a patch can't contain the fix; see the advisory",
                    fix.version
                ));
            }
            others.retain(|other| other.release.is_some() && other.release == fix.release);
            let mut lister = Lister { trees, compared, fix, reference };
            let all = match Span::of(fix, fixes).filter(|_| module == STANDARD) {
                Some(span) => lister.of_go(upgrade, &span),
                None => lister.of_module(upgrade, hint.is_some(), &others),
            };
            lacks_source |= all.iter().any(is_missing);
            let why = all.iter().find_map(|result| result.as_ref().err()).map(ToString::to_string);
            let found: Vec<_> =
                all.into_iter().flatten().flatten().filter(|found| !found.files.is_empty()).collect();
            let elsewhere = || {
                format!("its fix can't be distinguished from the other changes up to version {}", fix.version)
            };
            if found.is_empty() { Err(why.unwrap_or_else(elsewhere)) } else { Ok(found) }
        };
        Self { candidates: list(), reference, tests, lacks_source }
    }
}

impl Lister<'_, '_> {
    fn of_go(&mut self, upgrade: Found, span: &Span) -> Vec<Found> {
        let Self { trees, compared, fix, .. } = self;
        let mut all =
            vec![Candidate::upgrade(trees, compared, STANDARD, &span.to.to_string(), &fix.packages)];
        match standard::ports(trees, compared, fix, span) {
            Ok(ports) => {
                let [repaired, single] = ports.map(|ports| ports.into_iter().map(|port| Ok(Some(port))));
                all.extend(repaired.chain([upgrade]).chain(single));
            }
            Err(error) => all.extend([upgrade, Err(error)]),
        }
        all
    }

    /// `others` are the fixes of the same release.
    fn of_module(&mut self, upgrade: Found, is_linked: bool, others: &[&FixLocation]) -> Vec<Found> {
        let (fix, Reference { module, packages, before, fixed, newest, .. }) = (self.fix, self.reference);
        let between =
            |before| Candidate::between(self.trees, self.compared, module, Some(before), fixed, packages);
        let last = before.as_ref().map(between).transpose();
        // The obstacle of the fixing release itself is the better reason.
        let upgrade = if last.is_err() { upgrade.or(Ok(None)) } else { upgrade };
        let [whole, release] = [&upgrade, &last].map(|found| found.iter().flatten().next());
        let plain =
            whole.zip(release).and_then(|(whole, release)| whole.without_earlier_methods(release, fix));
        // An advisory may name a later release than the one that made the fix.
        let release = release.filter(|release| release.has_fix(fix) || standard::is_called(release, fix));
        let completed = release
            .map_or(Ok(None), |release| self.part(whole, release.names(), release.size() + FEW_DECLARATIONS));
        let parts = [whole, release].map(|port| self.part(port, Names::new(), PART_MAX));
        let smallest = parts.iter().flatten().flatten().last().or(release).or(whole);
        let own = smallest.and_then(|port| port.without(others, fix));
        let smallest_port = whole.map_or(Ok(None), |whole| self.least(whole));
        let has_fix = release.is_some();
        let last = last.map(|last| last.filter(|_| has_fix));
        // Several releases of a module seldom go live, but only named functions show that the last one has the fix.
        let mut all =
            if fix.functions.is_empty() { vec![upgrade, last] } else { vec![completed, last, upgrade] };
        let at = if is_linked && !fix.functions.is_empty() { 0 } else { all.len() };
        all.splice(at..at, parts);
        all.extend([Ok(own), Ok(plain)]);
        if !fix.packages.is_empty() {
            all.push(Candidate::upgrade(self.trees, self.compared, module, &fix.version, &BTreeSet::new()));
        }
        all.push(smallest_port);
        // The newest release is no more than a help, so it may be missing.
        all.extend((newest > fixed).then(|| self.repaired(newest).or(Ok(None))));
        all
    }

    /// The part of a port that the vulnerable functions reach.
    fn part(&mut self, port: Option<&Candidate>, kept: Names, limit: usize) -> Found {
        port.map_or(Ok(None), |port| {
            port.part(self.trees, self.reference, (self.roots(&self.reference.roots), kept), limit)
        })
    }

    /// Only a test can confirm this one, and that needs a located fix.
    fn least(&mut self, whole: &Candidate) -> Found {
        if self.reference.is_located {
            whole.least(self.trees, self.reference, self.roots(&self.reference.given))
        } else {
            Ok(None)
        }
    }

    /// Without the names of the vulnerable functions, the fix's own declarations stand for them.
    fn roots(&self, named: &Keys) -> Keys {
        let Reference { own, is_located, .. } = self.reference;
        if self.fix.functions.is_empty() && *is_located { own } else { named }.clone()
    }

    /// That part as a later release has it.
    fn repaired(&mut self, version: &semver::Version) -> Found {
        let Reference { module, packages, .. } = self.reference;
        let whole = Candidate::between(self.trees, self.compared, module, None, version, packages)?;
        self.part(Some(&Candidate { has_repairs: true, ..whole }), Names::new(), PART_MAX)
    }
}
