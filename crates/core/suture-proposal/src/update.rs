//! An update that running files lack, and what becomes of each of its vulnerabilities.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use suture_advisory::incoming::{FixLink, FixLocation};
use suture_advisory::recipe::Recipe;
use suture_bundle::Digest;
use suture_fleet_api::proposal::plain;
use suture_fleet_api::scan::Vulnerability;
use suture_fleet_api::software::{Component, Ecosystem, Service};
use suture_text::page::listed;

/// The newest version of one source package, jar or program.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update {
    /// What is updated, as a plain name.
    pub subject: String,
    /// The version or versions with the fixes.
    pub to: String,
    /// The vulnerabilities, by id.
    pub holes: BTreeMap<String, Vulnerability>,
    /// The known vulnerabilities that the new versions have and the running ones don't.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub introduces: BTreeMap<String, Vulnerability>,
    /// The items of its changelog.
    pub log: Vec<String>,
    /// The builds that lack it.
    pub targets: Vec<Target>,
}

/// One build that lacks an update.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    /// Its path.
    pub path: String,
    /// Its build-id.
    pub build: String,
    /// Its outdated components. Only a program outside the distribution has several.
    pub steps: Vec<Step>,
    /// For a jar of a fleet, the coordinates of the other jars in its JVMs, by their build-ids. Its source may need them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub beside: BTreeMap<String, String>,
}

/// One component, from the version that runs to the one with the fixes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// What runs.
    pub from: Component,
    /// The version with the fixes, if there is one.
    pub to: Option<String>,
    /// The ids of the vulnerabilities.
    pub holes: BTreeSet<String>,
    /// Where the fix of each is, if advisories say so.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub fixes: BTreeMap<String, FixLocation>,
    /// Why this machine can't get that version of a package, of which it knows only from advisories.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unavailable: Option<String>,
}

/// The digests of what a port is made from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PortInputs {
    /// The packages, functions and links in its advisories. They don't matter if there is a recipe.
    advisory: String,
    /// The code of its recipe.
    recipe: String,
}

/// What becomes of a vulnerability, from the best to the worst.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "state", content = "why")]
pub enum FixStatus {
    /// Its fix changes no code that runs.
    NotInProgram,
    /// The patch closes it.
    Live,
    /// A full update closes it.
    Restart,
    /// It stays open, for this reason.
    Open(String),
}

/// The fates by the ids of vulnerabilities.
pub type FixStatuses = BTreeMap<String, FixStatus>;

/// Keeps the worse status of each vulnerability.
pub fn merge(all: &mut FixStatuses, more: FixStatuses) {
    for (id, status) in more {
        let known = all.entry(id).or_insert(FixStatus::NotInProgram);
        *known = status.max(known.clone());
    }
}

/// A vulnerability that goes live in one of these files and not in another. Half of a fix may do harm.
pub fn halved<'a>(files: &[&'a FixStatuses]) -> Option<(&'a String, &'a String)> {
    files.iter().copied().flatten().find_map(|(id, status)| match status {
        FixStatus::Open(why) if files.iter().any(|other| other.get(id) == Some(&FixStatus::Live)) => {
            Some((id, why))
        }
        _ => None,
    })
}

/// The value of `LoadedFile::ported` for a build that has the patches of these updates.
pub fn ported<'a>(
    build: &str,
    patches: impl Iterator<Item = (&'a Update, &'a FixStatuses)>,
) -> BTreeMap<String, BTreeSet<Component>> {
    let mut all = BTreeMap::<_, BTreeSet<_>>::new();
    for (update, fates) in patches {
        let steps =
            update.targets.iter().filter(|target| target.build == build).flat_map(|target| &target.steps);
        for step in steps.filter(|step| step.is_ported()) {
            for (id, fix) in step.fixes.iter().filter(|(id, _)| fates.get(*id) == Some(&FixStatus::Live)) {
                let version = fix.release.as_ref().unwrap_or(&fix.version).clone();
                all.entry(id.clone()).or_default().insert(Component { version, ..step.from.clone() });
            }
        }
    }
    all
}

impl Update {
    /// One update for several files of a daemon, whose name is `subject`.
    pub fn combined(subject: &str, parts: &[&Self]) -> Self {
        let versions: Vec<_> = parts.iter().map(|part| format!("{} {}", part.subject, part.to)).collect();
        Self {
            subject: subject.to_owned(),
            to: versions.join(", "),
            holes: parts.iter().flat_map(|part| part.holes.clone()).collect(),
            introduces: parts.iter().flat_map(|part| part.introduces.clone()).collect(),
            log: parts.iter().flat_map(|part| part.log.clone()).collect(),
            targets: parts.iter().flat_map(|part| part.targets.clone()).collect(),
        }
    }

    /// Whether it is for jars from Maven.
    pub fn is_of_maven(&self) -> bool {
        self.steps().all(|step| step.from.ecosystem == Ecosystem::Maven)
    }

    /// Such as `pgbouncer-1.18.0-1-deb12u2`.
    pub fn name(&self) -> String {
        const VERSION_BYTES_MAX: usize = 28;
        let version = plain(self.to.split_once(':').map_or(&self.to, |(_, version)| version));
        if version.len() > VERSION_BYTES_MAX || version.is_empty() {
            return plain(&format!("{:.30}-{:.8}", self.subject, Digest::of(self.to.as_bytes()).to_string()));
        }
        plain(&format!("{:.30}-{version}", self.subject))
    }

    /// The update in one line.
    pub fn title(&self) -> String {
        format!(
            "{} for {}",
            format!("{} {:.100}", self.subject, self.to).trim_end(),
            listed(&self.holes.keys().cloned().collect::<Vec<_>>(), 2)
        )
    }

    /// The build-ids that lack it.
    pub fn builds(&self) -> BTreeSet<String> {
        self.targets.iter().map(|target| target.build.clone()).collect()
    }

    /// Whether a service runs one of them.
    pub fn concerns(&self, service: &Service) -> bool {
        self.targets.iter().any(|target| target.is_in(service))
    }

    /// Whether a word is its subject, one of its components, or one of its vulnerabilities.
    pub fn is_called(&self, word: &str) -> bool {
        let aliases = self.holes.values().flat_map(|vulnerability| &vulnerability.aliases);
        self.steps().any(|step| step.from.is_called(word))
            || aliases
                .chain(self.holes.keys())
                .chain([&self.subject, &self.name()])
                .any(|name| name.eq_ignore_ascii_case(word))
    }

    /// Which input of the port of a vulnerability has changed since an `earlier` form of the update.
    pub fn changed_input(&self, earlier: &Self, build: &str, id: &str) -> Option<&'static str> {
        self.steps_of(build).find_map(|step| {
            let now = step.inputs(id)?;
            let then = earlier
                .steps_of(build)
                .filter(|other| other.from == step.from)
                .find_map(|other| other.inputs(id))?;
            if now.recipe == then.recipe { (now != then).then_some("advisory") } else { Some("recipe") }
        })
    }

    /// The vulnerabilities for which a patch of an `earlier` form, made on any machine, lacks a correction.
    /// Only its own author corrects a recipe, because other machines may lack it or have another.
    pub fn corrected_since(&self, earlier: &Self) -> BTreeSet<String> {
        let author = |update: &Self, build: &str, id: &str| {
            update.steps_of(build).find_map(|step| Some(step.recipe(id)?.author.clone()))
        };
        let builds = self.targets.iter().map(|target| &*target.build);
        let mut all = BTreeSet::new();
        for (build, id) in builds.flat_map(|build| self.holes.keys().map(move |id| (build, &**id))) {
            let is_comparable =
                author(earlier, build, id).is_none_or(|then| Some(then) == author(self, build, id));
            all.extend(
                (is_comparable && self.changed_input(earlier, build, id).is_some()).then(|| id.to_owned()),
            );
        }
        all
    }

    /// Lets the vulnerabilities with these ids or aliases have a port that can't be confirmed.
    pub fn take_unconfirmed(&mut self, names: &[String]) {
        let steps = self.targets.iter_mut().flat_map(|target| &mut target.steps);
        for (id, fix) in steps.flat_map(|step| &mut step.fixes) {
            let mut own = self.holes.get(id).into_iter().flat_map(|hole| &hole.aliases).chain([id]);
            fix.takes_unconfirmed |=
                own.any(|own| names.iter().any(|name| name.trim().eq_ignore_ascii_case(own)));
        }
    }

    /// The steps of one build.
    pub fn steps_of<'a>(&'a self, build: &'a str) -> impl Iterator<Item = &'a Step> {
        self.targets.iter().filter(move |target| target.build == build).flat_map(|target| &target.steps)
    }

    /// The rank of its worst vulnerability.
    pub fn rank(&self) -> u8 {
        self.holes.values().map(Vulnerability::rank).max().unwrap_or_default()
    }

    /// The steps of all targets.
    pub fn steps(&self) -> impl Iterator<Item = &Step> {
        self.targets.iter().flat_map(|target| &target.steps)
    }
}

impl Target {
    /// The name of its file.
    pub fn name(&self) -> &str {
        self.path.rsplit('/').next().unwrap_or_default()
    }

    /// Whether it is a jar.
    pub fn is_jar(&self) -> bool {
        self.name().rsplit_once('.').is_some_and(|(_, ending)| ending == "jar")
    }

    /// What the targets share that may run in one process: the files of one version of a source package.
    pub fn family(&self) -> &str {
        let package = self.steps.first().map(|step| &step.from).filter(|own| own.ecosystem.is_package());
        package.map_or(&self.build, |own| &own.version)
    }

    /// Whether a service runs it.
    pub fn is_in(&self, service: &Service) -> bool {
        service.files.iter().any(|file| file.build == self.build)
    }
}

impl Step {
    /// Whether each of its fixes can be ported by itself. Other steps take whole releases.
    pub fn is_ported(&self) -> bool {
        matches!(self.from.ecosystem, Ecosystem::Go | Ecosystem::Maven) && !self.fixes.is_empty()
    }

    /// Whether it takes a package of Debian to another release of upstream.
    pub fn is_new_release(&self) -> bool {
        let upstream = |version: &'_ str| version.rsplit_once('-').map_or(version, |(own, _)| own).to_owned();
        self.from.ecosystem == Ecosystem::Debian
            && self.to.as_ref().is_some_and(|to| upstream(to) != upstream(&self.from.version))
    }

    /// The recipe for one of its vulnerabilities.
    pub fn recipe(&self, id: &str) -> Option<&Recipe> {
        self.fixes.get(id)?.recipe.as_ref()
    }

    /// What the port of one of its vulnerabilities is made from, if it takes no whole release.
    pub fn inputs(&self, id: &str) -> Option<PortInputs> {
        let fix = self.fixes.get(id).filter(|_| self.is_ported() || self.is_new_release())?;
        let recipe = fix.recipe.as_ref().map(|recipe| {
            (&recipe.takes, &recipe.edits, &recipe.options, recipe.hook(), recipe.needs_restart.is_some())
        });
        let links: Vec<_> =
            fix.commits.iter().cloned().chain(fix.tracked.iter().cloned().map(FixLink::Commit)).collect();
        let advisory = recipe.is_none().then_some((&fix.packages, &fix.functions, links));
        let [advisory, recipe] = [serde_json::json!(advisory), serde_json::json!(recipe)]
            .map(|value| Digest::of(value.to_string().as_bytes()).to_string());
        Some(PortInputs { advisory, recipe })
    }

    /// Why no live patch closes a vulnerability, if its recipe says so, or else its advisory.
    pub fn needs_restart(&self, id: &str) -> Option<String> {
        let Some(recipe) = self.recipe(id) else {
            let why = "its advisory puts the cause in Go itself, and a patch keeps the program's toolchain";
            return self.fixes.get(id)?.needs_toolchain.then(|| why.to_owned());
        };
        Some(recipe.attributed(recipe.needs_restart.as_ref()?))
    }

    /// The step to the latest earlier version that has some of its fixes.
    pub fn earlier(&self, is_later: impl Fn(&str, &str) -> bool) -> Option<Self> {
        let (mut fixes, to) = (self.fixes.clone(), self.to.as_ref()?);
        fixes.retain(|_, fix| is_later(to, &fix.version));
        let to = fixes
            .values()
            .map(|fix| &fix.version)
            .reduce(|one, other| if is_later(other, one) { other } else { one })?;
        Some(Self {
            from: self.from.clone(),
            to: Some(to.clone()),
            holes: fixes.keys().cloned().collect(),
            fixes,
            unavailable: None,
        })
    }

    /// The same status for all of its vulnerabilities.
    pub fn all(&self, status: &FixStatus) -> FixStatuses {
        self.holes.iter().map(|id| (id.clone(), status.clone())).collect()
    }

    /// Whether its words can be arguments of a package manager. They come from nodes and advisories.
    pub fn is_plain(&self) -> bool {
        self.to.iter().chain([&self.from.name, &self.from.version]).all(|word| is_plain(word))
            && (self.from.source.is_empty() || is_plain(&self.from.source))
    }
}

/// Whether a word can be the name or the version of a component.
pub fn is_plain(word: &str) -> bool {
    word.starts_with(|first: char| first.is_ascii_alphanumeric())
        && !word.contains("..")
        && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-+~:/".contains(&byte))
}
