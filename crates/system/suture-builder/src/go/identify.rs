//! Finds the published versions of the modules that a Go program has taken from a checkout.
//!
//! The program's claims come first: its record and its variables. A release counts if the program's functions are in
//! its source at the same lines. Without a claim that holds, the releases whose `go.mod` agrees with the record are tried.

mod fit;
mod proxy;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use memchr::memmem;
use semver::{Prerelease, Version};
use serde::{Deserialize, Serialize};
use suture_elf::Build;
use suture_elf::runtime::GoModuleVersion;
use suture_go::Listed;

use self::fit::Fit;
use self::proxy::Proxy;
use super::findings::Key;
use super::modules::{is_path, is_release};
use super::recipe::Recipe;

/// The most modules of one program that are searched for, and the most releases of each that are downloaded.
const MODULES_MAX: usize = 32;
const DOWNLOADS_MAX: usize = 16;
/// The most numbers in a program that are taken for releases which the proxy doesn't list.
const GUESSES_MAX: usize = 64;
/// The names of variables that hold the version of their program, in lower case.
const STAMPS: [&str; 7] =
    ["version", "appversion", "buildversion", "fullversion", "gitversion", "semver", "serverversion"];

/// The version of a module of which the program records none, or no digest.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identified {
    /// The path of the module.
    pub module: String,
    /// Ascending. There are none if it is unknown, and several if nothing in the program tells them apart.
    pub versions: Vec<String>,
    /// Why it is that version.
    pub evidence: String,
    /// Whether the record has a version too, so that a scan finds no gap there.
    pub is_recorded: bool,
    /// Whether the published release has all of the program's source files.
    pub is_published: bool,
}

struct Search<'s> {
    recipe: &'s Recipe<'s>,
    build: &'s Build<'s>,
    proxy: Proxy,
    /// The functions that the source declares, by their modules.
    functions: BTreeMap<&'s str, Vec<(String, Listed<'s>)>>,
    /// The versions in string variables, by their addresses.
    strings: BTreeMap<u64, String>,
}

/// A version as Go writes it.
fn version_in(text: &str) -> Option<String> {
    let version = Version::parse(text.trim().trim_start_matches('v')).ok()?;
    Some(format!("v{version}")).filter(|version| is_release(version, true))
}

fn sorted(versions: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut all = Vec::from_iter(versions);
    all.sort_by_cached_key(|version| Version::parse(&version[1..]).ok());
    all
}

/// The earlier releases in the lines of these that aren't `known`. A mirror may list only what it has cached.
fn unlisted<'v>(versions: impl Iterator<Item = &'v String>, known: &BTreeSet<String>) -> BTreeSet<String> {
    let earlier = versions.filter_map(|version| Version::parse(&version[1..]).ok()).flat_map(|last| {
        let patches = (0..last.patch).rev().take(GUESSES_MAX);
        patches.map(move |patch| format!("v{}", Version { patch, pre: Prerelease::EMPTY, ..last.clone() }))
    });
    let all: BTreeSet<_> = earlier.filter(|version| !known.contains(version)).collect();
    sorted(all).into_iter().rev().take(GUESSES_MAX).collect()
}

impl Recipe<'_> {
    /// Asks the module proxy about each module that came from a directory, the main one first.
    pub fn identify(&self, announce: &mut dyn FnMut(&str)) -> Vec<Identified> {
        let mut found = self.identify_except(&BTreeMap::new(), announce);
        if found.iter().all(|own| !self.is_main(&own.module)) && self.is_from_files() {
            found.push(Identified { module: "its main package".to_owned(), ..Identified::default() });
        }
        found
    }

    fn identify_except(
        &self,
        stated: &BTreeMap<String, String>,
        announce: &mut dyn FnMut(&str),
    ) -> Vec<Identified> {
        let local = self.local_modules();
        let is_needed = local.iter().any(|module| !stated.contains_key(module.path));
        let Some(build) = is_needed.then(|| Build::parse_any_cpu(self.program).ok()).flatten() else {
            return Vec::new();
        };
        let mut functions = BTreeMap::<_, Vec<_>>::new();
        let modules = self.info.module_versions();
        for function in self.table.into_iter().flat_map(suture_go::FunctionTable::functions) {
            let package = function.declared_name().map_or_default(|_| function.package());
            let package = if package == "main" { self.info.package().unwrap_or_default() } else { &package };
            if local.iter().any(|module| package.starts_with(module.path))
                && let Some((module, directory)) = super::modules::owner(&modules, package)
            {
                functions.entry(module).or_default().push((directory.to_owned(), function));
            }
        }
        let strings = suture_go::short_strings(&build)
            .into_iter()
            .filter_map(|(at, text)| Some((at, version_in(text)?)));
        let search = Search {
            recipe: self,
            build: &build,
            proxy: Proxy::new(),
            functions,
            strings: strings.collect(),
        };
        let (mut found, mut of_main) = (Vec::new(), None);
        for module in local.iter().take(MODULES_MAX) {
            let is_main = self.is_main(module.path);
            let identified = (!stated.contains_key(module.path)).then(|| {
                announce(module.path);
                let found = search.module(module, is_main, of_main.as_deref()).unwrap_or_default();
                let is_recorded = is_main && is_release(module.version, true);
                Identified { module: module.path.to_owned(), is_recorded, ..found }
            });
            if is_main {
                let only =
                    identified.as_ref().filter(|own| own.versions.len() == 1).map(|own| &own.versions[0]);
                of_main = stated.get(module.path).or(only).cloned();
            }
            found.extend(identified);
        }
        found
    }

    /// The findings for [`Self::with`]. `stated` has the versions that a scan has used, and `tree` is the user's.
    pub fn find(&self, stated: &BTreeMap<String, String>, tree: Option<&Path>) -> String {
        let mut versions: BTreeMap<_, _> = self
            .identify_except(stated, &mut |_| ())
            .into_iter()
            .filter_map(|found| Some((found.module, found.versions.into_iter().next()?)))
            .collect();
        versions.extend(stated.clone());
        let mut words = Vec::new();
        for module in self.local_modules() {
            let Some(version) = versions.get(module.path).filter(|version| is_path(version)) else {
                continue;
            };
            words.push(format!(" {}@{version}", module.path));
            if self.is_from_files() && self.is_main(module.path) && tree.is_none() {
                let functions = self.table.into_iter().flat_map(suture_go::FunctionTable::functions);
                let main: Vec<_> = functions
                    .filter(|own| own.name.starts_with("main.") && own.declared_name().is_some())
                    .collect();
                let directory = Proxy::new()
                    .download(module.path, version)
                    .and_then(|tree| fit::main_package(&tree, &main));
                let package = directory
                    .map(|inner| format!("{}/{inner}", module.path).trim_end_matches('/').to_owned());
                words.extend(
                    package.filter(|package| is_path(package)).map(|package| Key::Main.word(&package)),
                );
            }
        }
        words.extend(
            tree.filter(|tree| tree.join(self.artifact()).is_dir()).map(|_| Key::Into.word("suture-built")),
        );
        words.concat()
    }
}

impl Search<'_> {
    /// `recorded` has the version that the record claims: that of a checkout, or that which `go.mod` requires of a directory.
    fn module(
        &self,
        recorded: &GoModuleVersion<'_>,
        is_main: bool,
        of_main: Option<&str>,
    ) -> Option<Identified> {
        let (module, functions) =
            (recorded.path, self.functions.get(recorded.path).map_or(&[][..], Vec::as_slice));
        let stamp = self.stamp(module).filter(|_| is_main);
        let claims = [
            of_main.map(|version| (version.to_owned(), "the main module has this version".to_owned())),
            version_in(recorded.version.trim_end_matches("+dirty").trim_end_matches(".dirty"))
                .map(|version| (version, "the program records this version".to_owned())),
            stamp.clone().map(|(name, version)| (version, format!("the variable {name} has this value"))),
        ];
        // Only the main module's version can confirm what `go.mod` claims about a directory without functions.
        let is_testable = is_main || !functions.is_empty() || of_main == Some(recorded.version);
        let mut fallback = None;
        for (version, claim) in claims.into_iter().flatten().filter(|_| is_testable) {
            let fit = self.proxy.download(module, &version).map(|tree| Fit::of(&tree, functions));
            let is_stamped = is_main
                && (version == recorded.version
                    || fit.is_none() && stamp.as_ref().is_some_and(|(_, own)| *own == version));
            let found = |evidence, is_published| Identified {
                versions: vec![version.clone()],
                evidence,
                is_published,
                ..Identified::default()
            };
            match fit {
                Some(fit) if fit.wrong == 0 => {
                    return Some(found(format!("{claim}, and {fit}"), fit.unpublished == 0));
                }
                _ if is_stamped => drop(
                    fallback.get_or_insert(found(format!("{claim}; no published source confirms it"), false)),
                ),
                _ => {}
            }
        }
        (!functions.is_empty())
            .then(|| self.among_releases(module, is_main, functions))
            .flatten()
            .or(fallback)
    }

    /// The variable of a module that has its version, with that version. It needs a symbol table.
    fn stamp(&self, module: &str) -> Option<(&str, String)> {
        let modules = self.recipe.info.module_versions();
        let stamps = self.build.symbols().iter().filter_map(|symbol| {
            let version = self.strings.get(&symbol.address)?;
            let (package, name) = symbol.name.rsplit_once('.')?;
            let is_own = package == "main" || super::modules::owner(&modules, package)?.0 == module;
            (is_own && STAMPS.contains(&&*name.to_ascii_lowercase())).then(|| (version.clone(), symbol.name))
        });
        let mut stamps: BTreeMap<_, _> = stamps.collect();
        stamps.pop_first().filter(|_| stamps.is_empty()).map(|(version, name)| (name, version))
    }

    fn among_releases(
        &self,
        module: &str,
        is_main: bool,
        functions: &[(String, Listed<'_>)],
    ) -> Option<Identified> {
        let mut candidates = self.proxy.versions(module);
        candidates.extend(self.guesses(&candidates));
        let recorded = self.recipe.info.module_versions();
        // The main module's `go.mod` has chosen the versions of all others, also those of its siblings.
        let disagreements = |text: &str| {
            let required: BTreeMap<_, _> = text.lines().filter_map(proxy::requirement).collect();
            let differs = |(other, _): &&(GoModuleVersion<'_>, _)| {
                required.get(other.path).is_some_and(|version| *version != other.version)
            };
            recorded.iter().filter(|(other, _)| is_main && other.path != module).filter(differs).count()
        };
        let rate = |versions: &BTreeSet<String>| {
            let found = self.proxy.requirements(module, versions).into_iter();
            found.map(|(version, text)| (version, disagreements(&text))).collect::<Vec<_>>()
        };
        let mut rated = rate(&candidates);
        let fewest = rated.iter().map(|(_, count)| *count).min()?;
        let best = rated.iter().filter(|(_, count)| *count == fewest).map(|(version, _)| version);
        rated.extend(rate(&unlisted(best, &candidates)));
        let fewest = rated.iter().map(|(_, count)| *count).min()?;
        let is_in_variable = |version: &String| self.strings.values().any(|text| text == version);
        let mut candidates =
            sorted(rated.into_iter().filter(|(_, count)| *count == fewest).map(|(version, _)| version));
        candidates.sort_by_key(|version| is_in_variable(version));
        let (mut fitting, mut is_complete) = (Vec::new(), candidates.len() <= DOWNLOADS_MAX);
        for version in candidates.iter().rev().take(DOWNLOADS_MAX) {
            match self.proxy.download(module, version).map(|tree| Fit::of(&tree, functions)) {
                Some(fit) if fit.wrong == 0 && fit.right > 0 => fitting.push((version.clone(), fit)),
                Some(_) => {}
                None => is_complete = false,
            }
        }
        // A missing file may be a generated one, or one that a later release has added.
        let is_named = fitting.iter().any(|(version, _)| is_in_variable(version));
        fitting.retain(
            |(version, fit)| {
                if is_named { is_in_variable(version) } else { fit.unpublished == 0 && is_complete }
            },
        );
        let fit = fitting.first()?.1;
        let others =
            if fitting.len() == 1 { ", and in no other release that agrees with its record" } else { "" };
        Some(Identified {
            versions: sorted(fitting.into_iter().map(|(version, _)| version)),
            evidence: if is_named {
                format!("a variable has this value, and {fit}")
            } else {
                format!("{fit}{others}")
            },
            is_published: fit.unpublished == 0,
            ..Identified::default()
        })
    }

    /// The numbers in the program that look like releases of the listed lines.
    fn guesses(&self, listed: &BTreeSet<String>) -> Vec<String> {
        let lines: BTreeSet<_> = listed
            .iter()
            .filter_map(|version| Version::parse(&version[1..]).ok())
            .map(|own| (own.major, own.minor))
            .collect();
        let is_of_major =
            |version: &&String| lines.iter().any(|(major, _)| version.starts_with(&format!("v{major}.")));
        let siblings =
            self.recipe.local_modules().into_iter().filter_map(|module| version_in(module.version));
        let mut all: Vec<_> = siblings.chain(self.strings.values().filter(is_of_major).cloned()).collect();
        let constants = self.build.section(".rodata").map_or(&[][..], |section| section.data);
        for (major, minor) in lines.iter().rev() {
            let start = format!("{major}.{minor}.");
            // The record has the versions of other modules, each after a `v`. Strings have no end, so each length may be the right one.
            for at in memmem::find_iter(constants, &start)
                .filter(|at| !constants[..*at].ends_with(b"\tv"))
                .take(GUESSES_MAX)
            {
                let digits = constants[at + start.len()..]
                    .iter()
                    .take(2)
                    .take_while(|byte| byte.is_ascii_digit())
                    .count();
                all.extend((1..=digits).filter_map(|len| {
                    version_in(str::from_utf8(&constants[at..at + start.len() + len]).ok()?)
                }));
            }
        }
        let mut seen = listed.clone();
        all.into_iter().filter(|version| seen.insert(version.clone())).take(GUESSES_MAX).collect()
    }
}
