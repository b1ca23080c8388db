//! Matches components against advisories, and finds the version that has their fixes.

mod packages;
mod platform;

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use suture_advisory::incoming::{FixLink, FixLocation, Package, Published, Review, Standing, compare};
use suture_advisory::recipe::Recipe;
use suture_fleet_api::scan::{ComponentFinding, Impact, Vulnerability};
use suture_fleet_api::software::{Component, Gap, Linked, LoadedFile};
use suture_text::page::listed;

pub use self::packages::Advised;
use self::platform::{absence, other_platform};
use crate::update::Step;

/// Ends the search for a version if advisories refer to each other's fixes in a circle.
const HOPS_MAX: usize = 100;

/// Advisories, by the packages that they name.
#[derive(Debug, Default)]
pub struct Advisories {
    /// By [`Self::key`].
    entries: BTreeMap<String, Vec<Entry>>,
    vulnerabilities: BTreeMap<String, Vulnerability>,
    /// Of two for the same vulnerability and version, the later counts.
    recipes: Vec<Recipe>,
}

#[derive(Debug)]
struct Entry {
    advisory: String,
    ids: Vec<String>,
    package: Package,
    /// `None` stands for a part of the fix that can't be found.
    commits: Vec<Option<FixLink>>,
    bugs: Vec<String>,
    words: BTreeSet<String>,
    announcement: Option<Review>,
    blames_toolchain: bool,
}

/// What is known about one component.
#[derive(Debug, Clone, Default)]
pub struct Matches {
    /// Its vulnerabilities.
    pub findings: Vec<ComponentFinding>,
    /// What could not be decided.
    pub gaps: Vec<Gap>,
    /// The step to the version with the fixes, and one for what stays open there.
    pub steps: Vec<Step>,
    /// The vulnerabilities that only this new version has.
    pub introduced: BTreeSet<String>,
    /// The items of its changelog.
    pub log: Vec<String>,
}

/// The advisories of one package, by vulnerability. Several publishers may describe the same one.
struct History<'a> {
    advisories: &'a Advisories,
    ecosystem: &'a str,
    entries: BTreeMap<&'a str, Vec<&'a Entry>>,
}

/// The vulnerabilities that a release could bring to a program. Many fixes share a release, so each is looked up once.
#[derive(Default)]
struct Hazards<'a> {
    /// The advisories that don't apply to the running version.
    packages: Vec<&'a Package>,
    /// The recipes that call the running version unaffected.
    recipes: Vec<&'a Recipe>,
    next_fixes: BTreeMap<String, Option<&'a str>>,
    beginnings: BTreeMap<String, bool>,
}

impl<'a> Hazards<'a> {
    fn next_fix(&mut self, version: &str) -> Option<&'a str> {
        *self
            .next_fixes
            .entry(version.to_owned())
            .or_insert_with(|| next_fix(self.packages.iter().copied(), version))
    }

    fn begins_with(&mut self, release: &str) -> bool {
        let begins = || self.packages.iter().any(|package| package.begins_with(release));
        *self.beginnings.entry(release.to_owned()).or_insert_with(begins)
    }
}

/// The fixed version of the first of these advisories that applies to a version.
fn next_fix<'a>(mut packages: impl Iterator<Item = &'a Package>, version: &str) -> Option<&'a str> {
    packages.find_map(|package| match package.standing(version) {
        Ok(Standing::FixedIn(next)) => Some(next),
        _ => None,
    })
}

fn rate(vulnerability: &mut Vulnerability, advisory: &Published) {
    let v3 = advisory.cvss_v3.iter().map(ToString::to_string);
    vulnerability.vectors = v3.chain(advisory.cvss_v4.iter().map(ToString::to_string)).collect();
    advisory.rating().unwrap_or_default().clone_into(&mut vulnerability.severity);
}

impl Advisories {
    /// The same for all spellings of a name. It leaves out the group, which a jar may not record.
    pub fn key(name: &str) -> String {
        name.rsplit(':').next().unwrap_or_default().to_ascii_lowercase().replace('_', "-")
    }

    /// Adds an advisory.
    pub fn insert(&mut self, advisory: Published) {
        let ids: Vec<_> = advisory.names().into_iter().map(str::to_owned).collect();
        for id in ids.iter().filter(|_| !advisory.packages.is_empty()) {
            // The ids of an advisory for several vulnerabilities are no aliases of each other.
            let aliases =
                if ids.len() == 1 { advisory.aliases.clone() } else { [advisory.id.clone()].into() };
            let mut described = Vulnerability {
                title: format!("{:.300}", advisory.title),
                aliases,
                ..Vulnerability::default()
            };
            rate(&mut described, &advisory);
            self.describe(id, described);
        }
        for package in advisory.packages {
            let entry = Entry {
                advisory: advisory.id.clone(),
                ids: ids.clone(),
                commits: advisory
                    .fix_links
                    .iter()
                    .filter_map(|url| FixLink::of(url, &package.name))
                    .map(Some)
                    .collect(),
                bugs: advisory.bugs.clone(),
                words: advisory.words.clone(),
                package,
                announcement: advisory.announcement.clone(),
                blames_toolchain: advisory.blames_toolchain,
            };
            self.entries.entry(Self::key(&entry.package.name)).or_default().push(entry);
        }
    }

    /// Adds a recipe, after all advisories. It may correct their fixed version, and their commits are then incomplete.
    pub fn add_recipe(&mut self, recipe: Recipe) {
        if let Some(fixed) = &recipe.fixed {
            let ids: Vec<_> = self.called(recipe.advisory.trim()).cloned().collect();
            let is_meant = |entry: &&mut Entry| {
                entry.package.name.eq_ignore_ascii_case(&recipe.component)
                    && entry.ids.iter().any(|id| ids.contains(id))
            };
            for entry in
                self.entries.get_mut(&Self::key(&recipe.component)).into_iter().flatten().filter(is_meant)
            {
                for range in &recipe.serves {
                    entry.commits.extend(entry.package.postpone_fix(&range.from, fixed).then_some(None));
                }
            }
        }
        self.recipes.push(recipe);
    }

    /// Adds to what is known about a vulnerability. The first description with a severity counts.
    pub fn describe(&mut self, id: &str, mut described: Vulnerability) {
        let known = self.vulnerabilities.entry(id.to_owned()).or_default();
        if known.title.is_empty() || known.severity.is_empty() && !described.severity.is_empty() {
            std::mem::swap(known, &mut described);
        }
        known.aliases.append(&mut described.aliases);
        known.aliases.remove(id);
    }

    /// Takes only the severity from an advisory, for a vulnerability that has none.
    pub fn rate_by(&mut self, advisory: &Published) {
        // That of an advisory for several vulnerabilities is the worst of theirs.
        if let [id] = advisory.names()[..]
            && let Some(known) = self.vulnerabilities.get_mut(id).filter(|known| known.severity.is_empty())
        {
            rate(known, advisory);
        }
    }

    /// Marks the vulnerabilities with these ids as known to be exploited.
    pub fn mark_exploited(&mut self, ids: &BTreeSet<String>) {
        for (id, known) in &mut self.vulnerabilities {
            known.known_exploited = ids.contains(id);
        }
    }

    /// What is published about a vulnerability.
    pub fn vulnerability(&self, id: &str) -> Vulnerability {
        self.vulnerabilities.get(id).cloned().unwrap_or_default()
    }

    /// Whether any advisory is about a package, in any version.
    pub fn has_package(&self, ecosystem: &str, name: &str) -> bool {
        self.entries
            .get(&Self::key(name))
            .into_iter()
            .flatten()
            .any(|entry| entry.package.may_be_of(ecosystem, name))
    }

    /// The vulnerabilities that have this id or alias.
    pub fn called<'a>(&'a self, word: &'a str) -> impl Iterator<Item = &'a String> {
        let is_called = move |(id, known): &(&String, &Vulnerability)| {
            known.aliases.iter().chain([*id]).any(|name| name.eq_ignore_ascii_case(word))
        };
        self.vulnerabilities.iter().filter(is_called).map(|(id, _)| id)
    }

    fn recipe(&self, id: &str, component: &Component) -> Option<&Recipe> {
        let names = self.vulnerabilities.get(id)?.aliases.iter().map(String::as_str).chain([id]);
        self.recipes.iter().rfind(|recipe| {
            names.clone().any(|name| name.eq_ignore_ascii_case(recipe.advisory.trim()))
                && recipe.serves(&component.name, &component.version)
        })
    }

    /// Judges a component of a file, and the versions to which live patches have raised it.
    pub fn matches(&self, ecosystem: &str, component: &Component, file: &LoadedFile) -> Matches {
        self.judge(ecosystem, component, file, true)
    }

    /// The findings of [`Self::matches`], without the cost of locating each fix.
    pub fn findings(
        &self,
        ecosystem: &str,
        component: &Component,
        file: &LoadedFile,
    ) -> Vec<ComponentFinding> {
        self.judge(ecosystem, component, file, false).findings
    }

    fn judge(&self, ecosystem: &str, component: &Component, file: &LoadedFile, locates: bool) -> Matches {
        let group = |name: &str| name.split_once(':').unwrap_or_default().0.to_ascii_lowercase();
        let (mut histories, mut matches) = (BTreeMap::new(), Matches::default());
        for entry in self.entries.get(&Self::key(&component.name)).into_iter().flatten() {
            let (wanted, named) = (group(&component.name), group(&entry.package.name));
            if entry.package.may_be_of(ecosystem, &component.name)
                && (wanted == named || wanted.is_empty() || named.is_empty())
            {
                let name =
                    if component.name.starts_with(':') { &entry.package.name } else { &component.name };
                let history = histories.entry(name).or_insert_with(|| History {
                    advisories: self,
                    ecosystem,
                    entries: BTreeMap::new(),
                });
                for id in &entry.ids {
                    history.entries.entry(id.as_str()).or_default().push(entry);
                }
            }
        }
        for (name, history) in histories {
            history.judge(
                &Component { name: name.clone(), ..component.clone() },
                file,
                locates,
                &mut matches,
            );
        }
        matches
    }
}

impl<'a> History<'a> {
    fn judge(&self, from: &Component, file: &LoadedFile, locates: bool, matches: &mut Matches) {
        let mut running = self.impacts(from, &mut matches.gaps);
        for (id, impact) in &mut running {
            // A recipe speaks only for the versions that it serves, which a patch may have left.
            let raised = || file.raised.iter().filter(|raised| raised.name == from.name);
            let holds =
                |recipe: &&Recipe| raised().all(|raised| recipe.holds_with(&from.name, &raised.version));
            let recipe = self.advisories.recipe(id, from).filter(holds);
            let stated = recipe.and_then(|recipe| Some(recipe.attributed(recipe.not_affected.as_ref()?)));
            if let Some(why) = self
                .exclusion(id, from, file.linked.as_ref())
                .filter(|_| !file.raised.contains(from))
                .or(stated)
            {
                *impact = Impact::NotAffected(why);
            }
        }
        // A later version may bring code that the program doesn't link yet, so only known absences count there.
        let later = |component: &Component, gaps: &mut Vec<Gap>| {
            let mut impacts = self.impacts(component, gaps);
            impacts.retain(|id, _| !matches!(running.get(id), Some(Impact::NotAffected(_))));
            impacts
        };
        let mut versions = vec![(from, running.clone())];
        for source in
            file.patched_from().into_iter().filter(|source| source.name == from.name && *source != from)
        {
            let mut impacts = later(source, &mut matches.gaps);
            impacts.retain(|id, _| self.comes_with(id, source, file));
            versions.push((source, impacts));
        }
        let all = versions
            .iter()
            .flat_map(|(component, impacts)| impacts.iter().map(move |pair| (*component, pair)));
        let mut to = self.last_fix(all.clone().map(|(_, (_, impact))| impact));
        let mut left = BTreeMap::new();
        // The version with these fixes may have other vulnerabilities, or lie on a branch where one is open again.
        for hop in 0..=HOPS_MAX {
            let Some(version) = to.clone() else { break };
            left = later(&Component { version, ..from.clone() }, &mut matches.gaps);
            let Some(next) = self.last_fix(left.values()).filter(|_| hop < HOPS_MAX) else { break };
            to = Some(next);
        }
        let mut steps = BTreeMap::<_, BTreeSet<_>>::new();
        for (component, (id, impact)) in all.clone() {
            if !matches!(impact, Impact::NotAffected(_)) {
                steps.entry(to.clone().filter(|_| !left.contains_key(id))).or_default().insert(id.clone());
            }
            matches.findings.push(ComponentFinding {
                id: id.clone(),
                component: component.clone(),
                impact: impact.clone(),
            });
        }
        matches.introduced.extend(left.into_keys().filter(|id| !running.contains_key(id)));
        let mut hazards = self.hazards(from, &running);
        let mut locate = |id: &String| {
            let release = self.last_fix(versions.iter().filter_map(|(_, impacts)| impacts.get(id)));
            Some((
                id.clone(),
                self.locate(id, release.or(to.clone())?, from, &mut hazards, file.linked.as_ref()),
            ))
        };
        for (to, holes) in steps {
            let fixes = holes.iter().filter(|_| locates && to.is_some()).filter_map(&mut locate).collect();
            matches.steps.push(Step { from: from.clone(), to, holes, fixes, unavailable: None });
        }
    }

    /// Whether a vulnerability of a version is in the code that patches have taken from that version.
    fn comes_with(&self, id: &str, source: &Component, file: &LoadedFile) -> bool {
        let is_later = |other: &Component| {
            compare(self.ecosystem, &other.version, &source.version) == Some(Ordering::Greater)
        };
        let fixes: Vec<_> =
            file.ported.get(id).into_iter().flatten().filter(|fix| fix.name == source.name).collect();
        let is_fixed_since = !fixes.is_empty() && fixes.iter().all(|fix| is_later(fix));
        let begins = || self.entries[id].iter().any(|entry| entry.package.begins_with(&source.version));
        !is_fixed_since && (file.raised.contains(source) || fixes.contains(&source) || begins())
    }

    fn hazards(&self, from: &Component, running: &BTreeMap<String, Impact>) -> Hazards<'a> {
        let absent = self.entries.iter().filter(|(id, _)| !running.contains_key(**id));
        let recipes = running.keys().filter_map(|id| self.advisories.recipe(id, from));
        Hazards {
            packages: absent
                .flat_map(|(_, entries)| entries.iter().copied())
                .map(|entry| &entry.package)
                .collect(),
            recipes: recipes.filter(|recipe| recipe.not_affected.is_some()).collect(),
            ..Hazards::default()
        }
    }

    fn locate(
        &self,
        id: &str,
        release: String,
        from: &Component,
        hazards: &mut Hazards<'a>,
        linked: Option<&Linked>,
    ) -> FixLocation {
        let packages = || self.entries[id].iter().map(|entry| &entry.package);
        let mut version = release.clone();
        for _ in 0..HOPS_MAX {
            let Some(next) = next_fix(packages(), &version).or_else(|| hazards.next_fix(&version)) else {
                break;
            };
            next.clone_into(&mut version);
        }
        let agrees = |package: &Package| match package.standing(&from.version) {
            Ok(Standing::FixedIn(other)) => compare(self.ecosystem, other, &release) == Some(Ordering::Equal),
            standing => standing == Ok(Standing::Unaffected),
        };
        // A release beyond the versions that a recipe calls unaffected may bring that vulnerability.
        let is_sound = packages().all(agrees)
            && hazards.recipes.iter().all(|recipe| recipe.holds_with(&from.name, &release))
            && !packages().any(|package| package.begins_with(&release))
            && !hazards.begins_with(&release);
        let imports = || packages().flat_map(|package| &package.imports);
        let has_symbols = imports().all(|import| !import.symbols.is_empty());
        let symbols = imports().filter(|_| has_symbols).flat_map(|import| &import.symbols);
        // Some of the commits are not the whole fix.
        let links = self.entries[id].iter().flat_map(|entry| entry.commits.clone());
        let (mut commits, mut seen) =
            (links.collect::<Option<Vec<_>>>().unwrap_or_default(), BTreeSet::new());
        commits.retain(|commit| {
            seen.insert(match commit {
                FixLink::Commit(commit) => commit.hash.clone(),
                FixLink::Review(review) => review.to_string(),
            })
        });
        let names = self.entries[id].iter().flat_map(|entry| entry.ids.iter().chain(&entry.bugs));
        FixLocation {
            is_probed: false,
            probe: None,
            takes_unconfirmed: false,
            is_unloaded: false,
            also_in: BTreeSet::new(),
            commits,
            tracked: Vec::new(),
            repository: None,
            names: names.filter(|_| self.ecosystem == "Maven").cloned().collect(),
            words: self.entries[id].iter().flat_map(|entry| entry.words.clone()).collect(),
            recipe: self.advisories.recipe(id, from).filter(|recipe| recipe.not_affected.is_none()).cloned(),
            version,
            release: is_sound.then_some(release),
            packages: imports().map(|import| import.path.clone()).collect(),
            announcement: self.entries[id].iter().find_map(|entry| entry.announcement.clone()),
            receivers: symbols
                .clone()
                .filter_map(|symbol| Some(symbol.split_once('.')?.0.to_owned()))
                .collect(),
            functions: symbols.filter_map(|symbol| symbol.rsplit('.').next()).map(str::to_owned).collect(),
            // A patch can have a fix of the standard library itself.
            needs_toolchain: self.ecosystem == "Go"
                && from.name != "stdlib"
                && self.entries[id].iter().any(|entry| entry.blames_toolchain)
                && imports().all(|import| import.symbols.is_empty()),
            is_folded: linked.is_some_and(|linked| linked.has_folded(&from.name)),
        }
    }

    /// The vulnerabilities of a version, whatever a program links.
    fn impacts(&self, component: &Component, gaps: &mut Vec<Gap>) -> BTreeMap<String, Impact> {
        let mut all = BTreeMap::new();
        for (id, entries) in &self.entries {
            let mut impacts = Vec::new();
            for entry in entries {
                match entry.package.standing(&component.version) {
                    Ok(Standing::Unaffected) => {}
                    Ok(Standing::FixedIn(to)) => impacts.push(Impact::FixedIn(to.to_owned())),
                    Ok(Standing::Unfixed) => impacts.push(Impact::Unfixed),
                    Err(why) => gaps.push(Gap::new(
                        &entry.advisory,
                        format!("the advisory can't be applied to {}: {why}", component.name),
                        "read the advisory, and correct or accept it",
                    )),
                }
            }
            if !impacts.is_empty() {
                all.insert(
                    (*id).to_owned(),
                    self.last_fix(impacts.iter()).map_or(Impact::Unfixed, Impact::FixedIn),
                );
            }
        }
        all
    }

    fn last_fix<'i>(&self, impacts: impl Iterator<Item = &'i Impact>) -> Option<String> {
        let fixes =
            impacts.filter_map(|impact| if let Impact::FixedIn(to) = impact { Some(to) } else { None });
        fixes.max_by(|one, other| compare(self.ecosystem, one, other).unwrap_or(Ordering::Equal)).cloned()
    }

    /// Why a program lacks the vulnerable code. An advisory that locates the code refines those that don't.
    fn exclusion(&self, id: &str, component: &Component, linked: Option<&Linked>) -> Option<String> {
        let applies =
            |entry: &&&Entry| entry.package.standing(&component.version) != Ok(Standing::Unaffected);
        let entries: Vec<_> = self.entries.get(id)?.iter().filter(applies).collect();
        let locates = |package: &Package| !package.imports.is_empty() || !package.systems.is_empty();
        let mut reasons = BTreeSet::new();
        for Entry { advisory, package, .. } in entries.iter().copied().copied() {
            if !entries.iter().any(|other| other.advisory == *advisory && locates(&other.package)) {
                continue;
            }
            if package.imports.is_empty() {
                reasons.insert(other_platform(&package.systems, "linux")?);
            }
            for import in &package.imports {
                reasons.insert(absence(import, &component.name, linked?)?);
            }
        }
        (!reasons.is_empty()).then(|| listed(&Vec::from_iter(reasons), 2))
    }
}
