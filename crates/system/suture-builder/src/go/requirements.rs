//! Follows the `go.mod` of a fixed release, because its fix may be, or may need, a newer dependency.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt::Debug;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use suture_fleet_api::software::{Component, Ecosystem};
use suture_os::command::{Leftovers, Run};

use super::modules::{STANDARD, fetch_go_mod, is_path};
use super::recipe::Recipe;
use super::versions::ModuleChange;
use crate::error::{BuildError, GoError};
use crate::module_fix::ModuleFix;

const READ_TIMEOUT: Duration = Duration::from_mins(5);

/// A `go.mod`, as `go mod edit -json` prints it.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct GoMod {
    go: Option<String>,
    require: Option<Vec<Module>>,
    replace: Option<Vec<Replace>>,
    #[serde(alias = "Godebug")]
    go_debug: Option<Vec<BTreeMap<String, String>>>,
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Module {
    path: String,
    #[serde(default)]
    version: String,
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Replace {
    old: Module,
    new: Module,
}

impl GoMod {
    pub(crate) fn of(module: &str, version: &str) -> Result<Self, BuildError> {
        let file = fetch_go_mod(module, version)?;
        if !file.exists() {
            return Ok(Self::default());
        }
        let failed = |why| GoError::Requirement { release: format!("{module} {version}"), why };
        let mut go = Command::new("go");
        go.current_dir("/")
            .envs([("GO111MODULE", "on"), ("GOWORK", "off")])
            .args(["mod", "edit", "-json"])
            .arg(file);
        let run = Run::start(&mut go, READ_TIMEOUT, Leftovers::Kill)
            .and_then(Run::succeed)
            .map_err(|why| failed(format!("`go` {why}")))?;
        Ok(serde_json::from_slice(&run.stdout.bytes()).map_err(|why| failed(why.to_string()))?)
    }

    /// The lines that Go honours only in a main module, for one that builds this release with Go 1.`toolchain`.
    pub(crate) fn main_lines(&self, toolchain: u64) -> Vec<String> {
        let language = super::versions::minor(self.go.as_deref().unwrap_or_default()).max(20);
        let stated = self
            .go_debug
            .iter()
            .flatten()
            .filter_map(|pair| Some((pair.get("Key")?.as_str(), pair.get("Value")?.clone())));
        let settings: BTreeMap<_, _> =
            [("default", format!("go1.{language}"))].into_iter().chain(stated).collect();
        let settings =
            settings.iter().filter(|_| toolchain >= 23).map(|(key, value)| format!("godebug {key}={value}"));
        let published = self.replace.iter().flatten().filter(|replace| !replace.new.version.is_empty());
        settings
            .chain(published.map(|Replace { old, new }| {
                format!("replace {:?} {} => {:?} {:?}", old.path, old.version, new.path, new.version)
            }))
            .collect()
    }

    /// The first version of Go that builds it.
    pub(crate) fn language(&self) -> Option<semver::Version> {
        super::modules::number(STANDARD, self.go.as_ref()?).ok()
    }

    fn replacements(&self, module: &str) -> Vec<&Replace> {
        self.replace.iter().flatten().filter(|replace| replace.old.path == module).collect()
    }
}

/// The `go.mod` files that were read. Each costs two runs of `go`, and the releases of a large program share hundreds.
#[derive(Default)]
pub struct GoMods(BTreeMap<(String, String), Arc<GoMod>>);

impl GoMods {
    fn of(&mut self, module: &str, version: &str) -> Result<Arc<GoMod>, BuildError> {
        Ok(Arc::clone(match self.0.entry((module.to_owned(), version.to_owned())) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(Arc::new(GoMod::of(module, version)?)),
        }))
    }
}

fn order(one: &str, other: &str) -> Option<Ordering> {
    let parse = |version: &str| semver::Version::parse(version.strip_prefix('v')?).ok();
    Some(parse(one)?.cmp_precedence(&parse(other)?))
}

/// Keeps the higher version of a module, and returns whether that is the new one.
pub fn raise(versions: &mut BTreeMap<String, String>, module: &str, version: &str) -> bool {
    let is_higher = versions.get(module).is_none_or(|known| order(version, known) == Some(Ordering::Greater));
    versions.extend(is_higher.then(|| (module.to_owned(), version.to_owned())));
    is_higher
}

/// A module as a component.
pub fn component(name: &str, version: &str) -> Component {
    Component {
        ecosystem: Ecosystem::Go,
        name: name.to_owned(),
        version: version.to_owned(),
        source: String::new(),
    }
}

impl Recipe<'_> {
    /// Adds the linked modules that the new versions require in a higher version, as Go's version selection does.
    pub fn with_requirements(
        &self,
        changes: &[ModuleChange],
        files: &mut GoMods,
    ) -> Result<(Vec<ModuleChange>, ModuleFix), BuildError> {
        let linked = self.modules();
        let running = |module: &str| {
            let used = linked.iter().map(|(required, replacement)| replacement.unwrap_or(*required));
            used.enumerate()
                .find(|(_, used)| used.path == module && is_path(used.version))
                .map(|(at, used)| (at == 0 && !self.is_from_files(), used.version))
        };
        let is_whole = |change: &ModuleChange| {
            change.from.is_none() && change.module != STANDARD && running(&change.module).is_some()
        };
        let (whole, mut changes): (Vec<_>, Vec<_>) = changes.iter().cloned().partition(is_whole);
        let mut pending: Vec<_> = whole.into_iter().map(|change| (change.module, change.to)).collect();
        let (mut selected, mut fix) = (BTreeMap::new(), ModuleFix::default());
        while let Some((module, to)) = pending.pop() {
            let Some((is_main, from)) = running(&module).filter(|_| raise(&mut selected, &module, &to))
            else {
                continue;
            };
            let [old, new] = [files.of(&module, from)?, files.of(&module, &to)?];
            let mut unmet = |why: String, wanted: &dyn Debug| {
                fix.unmet.0.insert((why, format!("{wanted:?}")), format!("{module} {to}"));
            };
            // Go obeys these two directives only in the main module.
            for path in linked.iter().map(|(required, _)| required.path).filter(|_| is_main) {
                if old.replacements(path) != new.replacements(path) {
                    unmet(format!("it changes the replacement of {path}"), &new.replacements(path));
                }
            }
            if is_main && old.go_debug != new.go_debug {
                unmet("it changes the defaults of GODEBUG".to_owned(), &new.go_debug);
            }
            let is_new = |required: &&Module| old.require.iter().flatten().all(|before| before != *required);
            for Module { path, version } in new.require.iter().flatten().filter(is_new) {
                let Some(at) = linked.iter().position(|(required, _)| required.path == path) else {
                    raise(&mut fix.unlinked, path, version);
                    continue;
                };
                let used = running(path).map(|(_, used)| used);
                match order(version, used.unwrap_or(linked[at].0.version)) {
                    // No requirement moves the main module, or a module of which the user has chosen a part.
                    _ if at == 0 || changes.iter().any(|change| change.module == *path) => {}
                    Some(Ordering::Equal) => {}
                    Some(Ordering::Less) if !is_main => {}
                    Some(Ordering::Greater) if used.is_some() => {
                        pending.push((path.clone(), version.clone()));
                    }
                    Some(Ordering::Less) => unmet(format!("it lowers {path}"), version),
                    _ => unmet(
                        format!("it raises {path}, and the program has a replacement of that module"),
                        version,
                    ),
                }
            }
        }
        fix.raised = selected.iter().map(|(module, to)| component(module, to)).collect();
        changes.extend(selected.into_iter().map(|(module, to)| ModuleChange { module, from: None, to }));
        Ok((changes, fix))
    }
}

impl ModuleFix {
    /// Adds the Go modules that only the new build links. Go has chosen their versions by the old requirements.
    pub fn add_newly_linked(&mut self, old: &[u8], new: &[u8]) -> Result<(), BuildError> {
        let (Ok(old), Ok(new)) = (Recipe::of(super::rebuilt(old)), Recipe::of(new)) else { return Ok(()) };
        let before = old.info.module_versions();
        for (module, replacement) in new.info.module_versions() {
            if before.iter().any(|(known, _)| known.path == module.path) {
                continue;
            }
            let used = replacement.unwrap_or(module);
            if let Some(required) = self.unlinked.get(module.path)
                && order(used.version, required).is_none_or(Ordering::is_lt)
            {
                let why = format!("it adds {} {required}, and the build has {}", module.path, used.version);
                return Err(GoError::Requirement { release: "the new version".to_owned(), why }.into());
            }
            self.raised.push(component(used.path, used.version));
        }
        Ok(())
    }
}
