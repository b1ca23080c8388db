//! Decides from the outcomes of builds which vulnerabilities a patch closes. Without evidence, each stays open.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::repeat;
use std::path::Path;

use suture_builder::series::State;
use suture_builder::{Coverage, PackageFile};
use suture_fleet_api::software::Component;
use suture_host::pipeline::Outcome;
use suture_proposal::bundle::{Delta, Made};
use suture_proposal::update::{FixStatus, FixStatuses, Step, Target, halved, merge};
use suture_proposal::upstream::{PortReviews, UpstreamTests};

const NO_VERDICT: &str = "the build has given no verdict";

/// What the builds for one file have shown.
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct Evidence<'t> {
    pub(super) target: &'t Target,
    pub(super) delta: Option<Delta>,
    /// The steps in the delta, the versions that it brings in, and the functions that it replaces.
    pub(super) taken: Vec<Step>,
    pub(super) raised: Vec<Component>,
    pub(super) replaced: BTreeSet<String>,
    /// Whether the delta has single fixes instead of whole releases.
    pub(super) is_ported: bool,
    /// Whether a single fix has been judged. Without sources or a compiler, none is.
    pub(super) has_verdicts: bool,
    /// Whether an advisory names a release that lacks its fix, or has a regression.
    pub(super) doubts_releases: bool,
    /// Whether a local JVM would keep results of the old code.
    pub(super) leaves_old_state: bool,
    pub(super) tests: UpstreamTests,
    pub(super) ports: PortReviews,
    /// For each ported fix, the old functions that don't keep it from protecting.
    pub(super) unrelated_code: BTreeMap<String, BTreeSet<String>>,
    /// For each fix of a jar that can't be ported, the classes that it changes.
    pub(super) classes: BTreeMap<String, BTreeSet<String>>,
    /// Whether nothing has failed that may work another time, such as a download.
    pub(super) is_conclusive: bool,
    /// The results for the code of this file alone.
    code: FixStatuses,
    /// The vulnerabilities whose fix may also be outside any code that is compared.
    incomplete: FixStatuses,
    /// Those that stay open unless another file has their fix, because an unchanged build proves nothing for them.
    unproven: FixStatuses,
    /// The libraries that may have another part of a fix.
    libraries: BTreeMap<String, Vec<PackageFile>>,
}

impl<'t> Evidence<'t> {
    pub(super) fn new(target: &'t Target) -> Self {
        let (delta, taken, raised, replaced, code, incomplete, unproven, libraries) = Default::default();
        Self {
            target,
            is_ported: false,
            has_verdicts: false,
            doubts_releases: false,
            leaves_old_state: false,
            tests: UpstreamTests::new(),
            ports: PortReviews::new(),
            unrelated_code: BTreeMap::new(),
            classes: BTreeMap::new(),
            is_conclusive: true,
            delta,
            taken,
            raised,
            replaced,
            code,
            incomplete,
            unproven,
            libraries,
        }
    }

    /// A file that was not built.
    pub(super) fn skipped(target: &'t Target, status: &FixStatus) -> Self {
        Self { code: target.steps.iter().flat_map(|step| step.all(status)).collect(), ..Self::new(target) }
    }

    /// The first result, if all vulnerabilities of the file stay open.
    pub(super) fn total_failure(&self) -> Option<&FixStatus> {
        let is_lost = self.code.values().all(|status| matches!(status, FixStatus::Open(_)));
        let mut tried =
            self.target.steps.iter().filter(|step| step.to.is_some()).flat_map(|step| &step.holes);
        tried.find_map(|id| self.code.get(id)).filter(|_| is_lost)
    }

    /// The vulnerabilities that its delta closes.
    pub(super) fn closed(&self) -> BTreeSet<&String> {
        let is_closed = |(id, status): &(&String, &FixStatus)| {
            **status == FixStatus::Live && !self.incomplete.contains_key(*id)
        };
        self.code.iter().filter(is_closed).map(|(id, _)| id).collect()
    }

    pub(super) fn add_all(&mut self, step: &Step, status: &FixStatus) {
        merge(&mut self.code, step.all(status));
    }

    pub(super) fn add_one(&mut self, id: &str, status: FixStatus) {
        merge(&mut self.code, [(id.to_owned(), status)].into());
    }

    /// The results so far, for [`Self::retry`].
    pub(super) fn results(&self) -> [FixStatuses; 3] {
        [&self.code, &self.incomplete, &self.unproven].map(Clone::clone)
    }

    /// Gives the vulnerabilities of a step the results that they had `before` a failed attempt.
    pub(super) fn retry(&mut self, step: &Step, before: &[FixStatuses; 3]) {
        for (fates, before) in
            [&mut self.code, &mut self.incomplete, &mut self.unproven].into_iter().zip(before)
        {
            fates.retain(|id, _| !step.holes.contains(id));
            merge(fates, before.clone());
        }
    }

    /// A vulnerability without a verdict of its own fares as the whole update does.
    pub(super) fn add(&mut self, step: &Step, outcome: &Outcome) {
        let open = |why: Option<String>| FixStatus::Open(why.unwrap_or_else(|| NO_VERDICT.to_owned()));
        let built = match outcome {
            Outcome::Prepared(..) | Outcome::Ported(..) | Outcome::Release(_) => {
                return self.add_all(step, &open(None));
            }
            Outcome::Unchanged(_, coverage) => {
                return self.record(step, step.all(&FixStatus::NotInProgram), coverage);
            }
            Outcome::Built(built) => built,
        };
        let mut fates = step.all(&match &built.whole {
            whole if built.split.is_some() && whole.old_state().is_some() => open(whole.old_state()),
            whole if whole.delta.is_some() => FixStatus::Live,
            whole if whole.changes_nothing() => FixStatus::NotInProgram,
            whole => open(whole.refusal()),
        });
        self.is_conclusive &= built.split.iter().all(|split| !split.lacks_commits);
        let mut contained = BTreeSet::new();
        for (split, verdict) in built.split.iter().flat_map(|split| repeat(split).zip(&split.verdicts)) {
            let Some(id) = &verdict.id else { continue };
            let mut status = match verdict.state {
                State::Live | State::LiveInPart if built.chosen().delta.is_some() => FixStatus::Live,
                State::NotInProgram => FixStatus::NotInProgram,
                State::Live | State::LiveInPart | State::NeedsRestart => open(verdict.why.clone()),
            };
            match (&mut status, split.reviews.get(id)) {
                (FixStatus::Live, Some(review)) => {
                    review.clone().add_to(&mut self.ports, id);
                    self.tests.insert(id.clone(), split.tests.get(id).cloned().unwrap_or_default());
                }
                (FixStatus::Open(why), Some(_)) => *why = format!("{why}; {}", unconfirmed_option(id)),
                _ => {}
            }
            contained.extend((verdict.state == State::Live).then_some(id));
            fates.insert(id.clone(), status);
        }
        for (id, _) in
            fates.iter().filter(|(id, status)| **status == FixStatus::Live && !contained.contains(id))
        {
            self.libraries
                .insert(id.clone(), built.also_changed().filter(|file| file.is_library()).cloned().collect());
        }
        self.record(step, fates, &built.coverage);
    }

    fn record(&mut self, step: &Step, fates: FixStatuses, coverage: &Coverage) {
        for (id, status) in &fates {
            self.incomplete
                .extend(coverage.omission(id).map(|why| (id.clone(), FixStatus::Open(why.to_owned()))));
            if *status == FixStatus::NotInProgram && !coverage.changes_code {
                let (name, to) = (&step.from.name, step.to.as_deref().unwrap_or_default());
                let why = format!(
                    "{name} {to} changes no code of {}, so a patch can't contain its fix; see the advisory",
                    self.target.name()
                );
                self.unproven.insert(id.clone(), FixStatus::Open(why));
            }
        }
        merge(&mut self.code, fates);
    }
}

/// The advice for a fix that has only an unconfirmed port.
pub(super) fn unconfirmed_option(id: &str) -> String {
    format!("`--unconfirmed {id}` tries that port all the same")
}

/// Each family has the files that may run in one process. `loaded` has the paths that local processes use.
pub(super) fn conclude<'t>(families: impl IntoIterator<Item = Vec<Evidence<'t>>>, loaded: &[&str]) -> Made {
    let mut made = Made { is_conclusive: true, ..Made::default() };
    for files in families {
        made.is_conclusive &= files.iter().all(|file| file.is_conclusive);
        let mut fates = FixStatuses::new();
        for file in &files {
            merge(&mut fates, file.code.clone());
            made.classes.insert(file.target.build.clone(), file.classes.clone());
        }
        if let Some((id, why)) = halved(&files.iter().map(|file| &file.code).collect::<Vec<_>>()) {
            let half =
                FixStatus::Open(format!("the patch would have only a part of the fix for {id}: {why}"));
            fates
                .values_mut()
                .filter(|status| **status == FixStatus::Live)
                .for_each(|status| *status = half.clone());
        }
        // The fixed code is worth running even where a setting or a dependency keeps the vulnerability open.
        let has_fixed_code = fates.values().any(|status| *status == FixStatus::Live);
        for (id, status) in &mut fates {
            let incomplete = files.iter().find_map(|file| file.incomplete.get(id).cloned());
            let doubt = match status {
                FixStatus::Live => incomplete.or_else(|| unpatched_library(&files, id, loaded)),
                FixStatus::NotInProgram => {
                    incomplete.or_else(|| files.iter().find_map(|file| file.unproven.get(id).cloned()))
                }
                FixStatus::Restart | FixStatus::Open(_) => None,
            };
            if let Some(open) = doubt {
                *status = open;
            }
        }
        for file in files.into_iter().filter(|_| has_fixed_code) {
            if file.delta.is_some() && !file.raised.is_empty() {
                made.raised_in.insert(file.target.build.clone(), file.raised.clone());
            }
            if !file.unrelated_code.is_empty() {
                made.unrelated_code.insert(file.target.build.clone(), file.unrelated_code);
            }
            made.deltas.extend(file.delta.map(|delta| Delta { fates: fates.clone(), ..delta }));
            made.raised.extend(file.raised);
            for (id, tests) in file.tests {
                made.tests.entry(id).or_default().extend(tests);
            }
            for (id, review) in file.ports {
                review.add_to(&mut made.ports, &id);
            }
        }
        merge(&mut made.fates, fates);
    }
    made.raised.sort();
    made.raised.dedup();
    made
}

/// A library counts if it is loaded, or if it is installed with a patched file, which may load it at any time.
fn unpatched_library(files: &[Evidence<'_>], id: &str, loaded: &[&str]) -> Option<FixStatus> {
    let targets = || files.iter().map(|file| file.target);
    let is_missing = |library: &&PackageFile| {
        let is_at = |path: &str| Path::new(path).file_name() == library.file.file_name();
        let is_installed =
            targets().flat_map(|target| &target.steps).any(|step| step.from.name == library.package);
        (is_installed || loaded.iter().any(|path| is_at(path)))
            && !targets().any(|target| is_at(&target.path))
    };
    let library = files.iter().filter_map(|file| file.libraries.get(id)).flatten().find(is_missing)?;
    Some(FixStatus::Open(format!("a part of its fix may be in {library}, for which the patch has no delta")))
}

#[cfg(test)]
mod tests {
    use suture_fleet_api::software::Ecosystem;
    use suture_host::comparison::Compared;
    use suture_host::pipeline::Built;

    use super::*;

    fn target(path: &str, ids: &str) -> Target {
        let from = Component {
            ecosystem: Ecosystem::Debian,
            name: "web".into(),
            version: "1".into(),
            source: "web".into(),
        };
        let holes = ids.split(' ').map(str::to_owned).collect();
        Target {
            path: path.into(),
            build: path.into(),
            beside: BTreeMap::new(),
            steps: vec![Step {
                from,
                to: Some("2".into()),
                holes,
                fixes: BTreeMap::new(),
                unavailable: None,
            }],
        }
    }

    fn after<'t>(target: &'t Target, outcome: &Outcome) -> Evidence<'t> {
        let mut evidence = Evidence::new(target);
        evidence.add(&target.steps[0], outcome);
        evidence
    }

    fn live(coverage: Coverage) -> Outcome {
        Built { coverage, ..Built::new(Compared { delta: Some(Vec::new()), ..Compared::default() }) }.into()
    }

    fn unchanged(changes_code: bool) -> Outcome {
        Outcome::Unchanged("web".into(), Coverage { changes_code, ..Coverage::default() })
    }

    fn open(files: Vec<Evidence<'_>>, loaded: &[&str]) -> String {
        conclude([files], loaded)
            .fates
            .into_iter()
            .filter_map(|(id, status)| matches!(status, FixStatus::Open(_)).then_some(id))
            .collect()
    }

    #[test]
    fn a_missing_delta_closes_nothing_without_a_proof() {
        let (web, library) = (target("/web", "a"), target("/libweb.so", "a"));
        assert_eq!(open(vec![after(&web, &Built::new(Compared::default()).into())], &[]), "a");
        assert_eq!(open(vec![after(&web, &unchanged(false))], &[]), "a");
        assert_eq!(open(vec![after(&web, &unchanged(true))], &[]), "");
        assert_eq!(
            open(vec![after(&web, &unchanged(false)), after(&library, &live(Coverage::default()))], &[]),
            ""
        );
    }

    #[test]
    fn a_changed_setting_leaves_only_its_vulnerabilities_open() {
        let web = target("/web", "a b c");
        let by_id = [("a".into(), None), ("b".into(), Some("web.conf".into()))].into();
        let coverage = Coverage { by_id, otherwise: Some("web.conf".into()), changes_code: true };
        for outcome in [live(coverage.clone()), Outcome::Unchanged("web".into(), coverage)] {
            assert_eq!(open(vec![after(&web, &outcome)], &[]), "bc");
        }
    }

    #[test]
    fn a_file_that_was_not_built_keeps_its_vulnerabilities_open() {
        let (web, library) = (target("/web", "a"), target("/libweb.so", "a b"));
        let skipped = Evidence::skipped(&library, &FixStatus::Open("no source".into()));
        assert_eq!(open(vec![after(&web, &live(Coverage::default())), skipped], &[]), "ab");
    }

    #[test]
    fn a_fix_that_reaches_into_a_library_needs_that_library_if_it_may_run() {
        let (web, library) = (target("/web", "a"), target("/usr/lib/libweb.so", "a"));
        let patched = |target| after(target, &live(Coverage::default()));
        let with_library_of = |package: &str| {
            let file = PackageFile { package: package.into(), file: "/lib/libweb.so".into() };
            Evidence { libraries: [("a".into(), vec![file])].into(), ..patched(&web) }
        };
        assert_eq!(open(vec![with_library_of("web")], &[]), "a");
        assert_eq!(open(vec![with_library_of("libweb")], &[&library.path]), "a");
        assert_eq!(open(vec![with_library_of("libweb")], &[]), "");
        assert_eq!(open(vec![with_library_of("web"), patched(&library)], &[]), "");
    }
}
