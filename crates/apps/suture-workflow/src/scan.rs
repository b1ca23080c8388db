//! Finds the vulnerabilities of services, and the updates that fix them.
//!
//! ```text
//!  OSV's archives ─► download ─► folder ─► feeds ─┐
//!  apt or dnf ────────────────────────────────────┴► each component's ecosystem ─► Scan ─► report
//! ```
//!
//! Each component ends as findings from fresh data, or as a gap.

mod commits;
mod download;
mod exploited;
mod feeds;
mod folder;
mod index;
pub mod report;
#[cfg(test)]
mod tests;
mod updates;
mod versions;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use suture_fleet_api::profile::Profile;
use suture_fleet_api::scan::{FileScan, Impact, Scan, Vulnerability};
use suture_fleet_api::software::{Component, Ecosystem, Gap, LoadedFile, Service};
use suture_host::software::Running;
use suture_identify::identifiers::Crates;
use suture_identify::packages::host;
use suture_proposal::advisories::Advisories;
use suture_proposal::restart::Rebuild;
use suture_proposal::update::Update;

use self::feeds::Feeds;
use self::report::Unchecked;
use self::updates::Updates;
use self::versions::Checkout;
pub use self::versions::FoundVersion;
use crate::Progress;
use crate::ecosystems::packages::{self, Archives};
use crate::ecosystems::{self, Lookup, debian, registry};
use crate::patches::Sources;

/// Whether a scan first fetches package lists and advisories.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Data {
    Refreshed,
    Cached,
}

/// It remembers what takes long to fetch, from one scan to the next.
#[derive(Default)]
pub(crate) struct Scanner {
    archives: Archives,
    /// The programs of this machine's processes, by their build-ids.
    programs: BTreeMap<String, Vec<PathBuf>>,
}

/// The result of a scan.
pub(crate) struct Scanned {
    pub(crate) scan: Scan,
    /// Those of programs come before those of libraries, which take longer to build.
    pub(crate) updates: Vec<Update>,
    /// All that name a running component, in any version.
    pub(crate) advisories: Advisories,
    /// The versions that Go programs from checkouts were found to have, and those programs by their build-ids.
    pub(crate) versions: BTreeSet<FoundVersion>,
    pub(crate) rebuilds: BTreeMap<String, Rebuild>,
}

/// A file, with the parts of it that have to be judged.
struct Subject<'a> {
    file: &'a LoadedFile,
    components: Vec<&'a Component>,
    gaps: BTreeSet<Gap>,
    /// Whether its package decides which vulnerabilities its jars have.
    is_of_distribution: bool,
}

/// The known vulnerabilities of the versions that a patch has `raised`, apart from those that the program had before.
pub(crate) fn introduced(
    update: &Update,
    raised: &[Component],
    sources: &Sources,
    progress: &dyn Progress,
) -> BTreeMap<String, Vulnerability> {
    // The scan has judged the steps themselves. Only the build knows their dependencies.
    let is_dependency = |component: &&Component| update.steps().all(|step| step.from.name != component.name);
    let components: Vec<_> = raised.iter().filter(is_dependency).cloned().collect();
    let mut found = update.introduces.clone();
    if !components.is_empty() {
        let file = LoadedFile { path: update.subject.clone(), components, ..LoadedFile::default() };
        let service = Service { files: vec![file], ..Service::default() };
        let scan = Scanner::default().scan(&[&service], sources, Data::Cached, progress).scan;
        for sentence in Unchecked::of(&scan, [&service].into_iter()).sentences() {
            progress.note(&format!("a dependency that the patch raises is not checked: {sentence}"));
        }
        found.extend(scan.vulnerabilities);
    }
    found.retain(|id, _| !update.holes.contains_key(id));
    found
}

impl Scanner {
    /// Lets the next scans read the programs of these processes.
    pub(crate) fn read_from(&mut self, running: &[&Running]) {
        self.programs.clear();
        for Running { service, pids, .. } in running {
            let known = self.programs.entry(service.files.first().map_or_default(|file| file.build.clone()));
            known.or_default().extend(pids.iter().map(|pid| PathBuf::from(format!("/proc/{pid}/exe"))));
        }
    }

    pub(crate) fn scan(
        &mut self,
        services: &[&Service],
        sources: &Sources,
        data: Data,
        progress: &dyn Progress,
    ) -> Scanned {
        let files =
            || services.iter().flat_map(|service| service.files.iter().map(move |file| (*service, file)));
        self.archives.detect();
        for registry in ecosystems::ALL {
            let served = files().filter_map(|(service, file)| {
                file.package().filter(|package| self.archives.serve(package, Profile::of(&service.release)))
            });
            let running: Vec<_> =
                served.filter(|package| package.ecosystem == registry.ecosystem()).collect();
            if !running.is_empty() {
                registry.look_up(&running, &mut self.archives, data == Data::Refreshed, progress);
            }
        }
        let mut checkouts = BTreeMap::new();
        for (service, file) in files() {
            let running = self.programs.get(&file.build).map_or(&[][..], Vec::as_slice);
            checkouts.entry(service.key_of(file)).or_insert_with(|| {
                (file, Profile::of(&service.release), Checkout::of(file, running, sources, data, progress))
            });
        }
        let found: Vec<_> = checkouts.values().flat_map(|(.., checkout)| checkout.components()).collect();
        let components = checkouts.values().flat_map(|(file, profile, _)| {
            let all = self.subject(file, *profile).components.into_iter().chain(&file.built_using);
            all.map(move |component| (component, *profile))
        });
        let found = found.iter().map(|component| (component, Profile::of("")));
        let mut feeds = Feeds::read(components.chain(found), sources, data, progress);
        let mut scan = Scan { sources: feeds.sources(), gaps: feeds.unreadable.clone(), ..Scan::default() };
        let (recipes, unusable) = crate::recipes::all(sources);
        for recipe in recipes {
            feeds.advisories.add_recipe(recipe);
        }
        scan.gaps.extend(unusable);
        let (mut updates, mut versions, mut rebuilds) =
            (Updates::default(), BTreeSet::new(), BTreeMap::new());
        for (key, (file, profile, checkout)) in checkouts {
            let (rebuild, found) = checkout.complete(file, &feeds.advisories);
            scan.files.insert(key, self.judge((&rebuild.file, profile), &mut feeds, &mut updates, progress));
            if !found.is_empty() || rebuild.obstacle.is_some() {
                rebuilds.insert(rebuild.file.build.clone(), rebuild);
            }
            versions.extend(found);
        }
        let ids: BTreeSet<_> =
            scan.files.values().flat_map(|file| &file.findings).map(|finding| &finding.id).collect();
        let advisories = feeds.rated(&ids);
        scan.vulnerabilities = ids.into_iter().map(|id| (id.clone(), advisories.vulnerability(id))).collect();
        let mut updates = updates.finish(&advisories);
        if commits::are_wanted(&updates) {
            commits::add(
                &mut updates,
                &feeds.tracker_lists(data, progress),
                &advisories,
                (sources, data),
                progress,
            );
        }
        for update in &mut updates {
            update.take_unconfirmed(&sources.unconfirmed);
        }
        Scanned { scan, updates, advisories, versions, rebuilds }
    }

    /// Judges each component of a file, and adds their fixes to `updates`.
    fn judge(
        &mut self,
        (file, profile): (&LoadedFile, Profile<'_>),
        feeds: &mut Feeds,
        updates: &mut Updates,
        progress: &dyn Progress,
    ) -> FileScan {
        let Subject { file, components, mut gaps, is_of_distribution } = self.subject(file, profile);
        // A package comes before its contents.
        let (mut findings, mut open_in_package, mut backported) =
            (Vec::new(), BTreeSet::new(), BTreeSet::new());
        if let Some(feed) = profile.feed().filter(|_| !file.built_using.is_empty())
            && feeds.sources().iter().all(|source| source.ecosystem != feed || source.count == 0)
        {
            let reason =
                format!("it has linked other packages statically, and there are no advisories for {feed}");
            gaps.insert(Gap::new(
                &file.path,
                reason,
                "let Suture download them, or add them to --advisories",
            ));
        }
        for component in components {
            let Some(registry) = registry(component.ecosystem) else {
                gaps.insert(Gap::new(
                    &component.name,
                    "only a later release knows its ecosystem",
                    "upgrade Suture here",
                ));
                continue;
            };
            let gap = |required| feeds.gap(registry, (component, profile), &file.path, required);
            let has_advisories = registry.feed(profile).is_some() && gap(true).is_none();
            let missing = gap(registry.needs_advisories(component, file, profile, &self.archives));
            let mut lookup = Lookup {
                advisories: &mut feeds.advisories,
                archives: &mut self.archives,
                profile,
                has_advisories,
                progress,
            };
            let mut matches = registry.find_fixes(component, file, &mut lookup);
            matches.gaps.extend(missing.into_iter().chain(packages::unknown_release(component, profile)));
            match file.package() {
                Some(package) if package == component && file.components.len() > 1 => {
                    open_in_package = matches.findings.iter().map(|finding| finding.id.clone()).collect();
                    // The distribution's advisories say nothing about a vendor's package of the same name.
                    if is_of_distribution || package.ecosystem != Ecosystem::Debian {
                        backported = packages::backported(package, file, &lookup, &matches);
                    }
                }
                Some(_) if is_of_distribution && component.ecosystem == Ecosystem::Maven => {
                    packages::restrict(&mut matches, &|id| open_in_package.contains(id));
                }
                Some(package) if package != component => {
                    packages::credit(&mut matches, &backported, package);
                    debian::credit_backports(component, file, &lookup, &mut matches);
                }
                _ => {}
            }
            if file.components.contains(component) {
                updates.add(registry.subject(component, file), file, &matches);
            }
            gaps.extend(matches.gaps);
            findings.extend(matches.findings);
        }
        FileScan { findings, gaps }
    }

    /// Checks for a reviewer that each step leads forward, and that a package's update has the `claimed` fixes.
    pub(crate) fn confirm(
        &mut self,
        update: &Update,
        claimed: &[&str],
        sources: &Sources,
        progress: &dyn Progress,
    ) -> Result<(), String> {
        let steps = || {
            update.steps().filter(|step| step.is_plain()).filter_map(|step| Some((step, step.to.as_deref()?)))
        };
        let mut data = Data::Refreshed;
        for (step, to) in steps() {
            let doubt =
                || format!("{} {to} is not found to be a later version with these fixes", step.from.name);
            let of_fixes = step.fixes.values().flat_map(|fix| fix.release.iter().chain([&fix.version]));
            let mut versions = of_fixes.map(String::as_str).chain([to]);
            let registry = registry(step.from.ecosystem)
                .filter(|registry| versions.all(|version| registry.is_later(version, &step.from.version)));
            // The author may have advisories that the reviewer lacks, but both have the archives.
            if !registry.ok_or_else(doubt)?.ecosystem().is_package() {
                continue;
            }
            let mut open_in = |version: &str| {
                let components = vec![Component { version: version.to_owned(), ..step.from.clone() }];
                let files = vec![LoadedFile { components, ..LoadedFile::default() }];
                let service = Service { release: host::release(), files, ..Service::default() };
                self.scan(&[&service], sources, std::mem::replace(&mut data, Data::Cached), progress)
                    .scan
                    .files
                    .into_values()
                    .flat_map(|file| file.findings)
                    .filter(|finding| finding.impact != Impact::Deferred)
                    .map(|finding| finding.id)
                    .collect::<BTreeSet<_>>()
            };
            let (before, after) = (open_in(&step.from.version), open_in(to));
            let mut ids = step.holes.iter().filter(|id| claimed.contains(&id.as_str()));
            if ids.any(|id| !before.contains(id) || after.contains(id)) {
                return Err(doubt());
            }
        }
        Ok(())
    }

    fn subject<'a>(&self, file: &'a LoadedFile, profile: Profile<'_>) -> Subject<'a> {
        let answers_for_file = |component: &&Component| {
            registry(component.ecosystem)
                .is_some_and(|known| known.answers_for_file(component, file, profile, &self.archives))
        };
        if let Some(package) = file.components.iter().find(answers_for_file) {
            // The distribution doesn't rebuild a program for each fix of what it has linked statically.
            let is_linked = |component: &&Component| {
                matches!(component.ecosystem, Ecosystem::Go | Ecosystem::Cargo)
                    && component.version != Crates::UNRECORDED
                    // Only Debian's packages can be patched from their updates. Another's jar is patched from Maven.
                    || component.ecosystem == Ecosystem::Maven && package.ecosystem != Ecosystem::Debian
            };
            let components = [package].into_iter().chain(file.components.iter().filter(is_linked)).collect();
            return Subject { file, components, gaps: BTreeSet::new(), is_of_distribution: true };
        }
        let mut gaps: BTreeSet<_> = file.gaps.iter().cloned().collect();
        let is_blank = |component: &Component| component.name.is_empty() || component.version.is_empty();
        if file.components.is_empty() && gaps.is_empty() || file.components.iter().any(is_blank) {
            let reason = "no package and no record names its version";
            gaps.insert(Gap::new(&file.path, reason, "state its version in /etc/suture/scan.toml"));
        }
        let is_added = |raised: &&Component| {
            file.components.iter().all(|known| Advisories::key(&known.name) != Advisories::key(&raised.name))
        };
        let components = file.components.iter().chain(file.raised.iter().filter(is_added)).collect();
        Subject { file, components, gaps, is_of_distribution: false }
    }
}
