//! Builds a Go program from later releases of its modules and its toolchain, with the settings that it records.

use std::fs;
use std::path::{Path, PathBuf};

use semver::Version;
use suture_fleet_api::software::Component;

use crate::go::modules::{STANDARD, fetch, number, spelt};
use crate::go::recipe::{MODULE, Recipe};
use crate::go::requirements::GoMod;
use crate::isolated::Isolated;
use crate::package::{tool, watched};
use crate::release::{Packed, Replacement, failed};
use crate::scratch::Scratch;
use crate::wrappers::{FlagMode, quoted};
use crate::{BuildError, Builds, GoError, Order, artifact, command, environment};

/// The versions of the new build.
struct Versions {
    toolchain: Version,
    /// The main module first.
    modules: Vec<(String, String)>,
}

/// Writes the running program to the first path, and the new one to the second.
pub(super) fn build(
    program: &Replacement,
    sides: &[PathBuf; 2],
    on_step: &mut dyn FnMut(&str),
) -> Result<Option<Packed>, BuildError> {
    let copy = program
        .copy
        .as_ref()
        .ok_or_else(|| failed(format!("this machine doesn't have that build of {}", program.path)))?;
    let running = fs::read(copy).map_err(failed)?;
    let (recipe, tree) = (Recipe::of_any_cpu(&running)?, tempfile::tempdir().map_err(failed)?);
    let stated = program.changes.iter().map(|(from, _)| (from.name.clone(), from.version.clone()));
    let findings = recipe.find(&stated.collect(), None);
    let recipe = recipe.with(&findings);
    let mut versions = Versions::of(&recipe)?;
    let before = versions.modules[0].1.clone();
    for change @ (from, to) in &program.changes {
        if let Err(error) = versions.raise(from, to) {
            return Ok(Some(Packed::Rejected(vec![(change.clone(), error.to_string())])));
        }
    }
    let stated = program
        .changes
        .iter()
        .find(|(from, _)| from.name == "stdlib")
        .map_or(recipe.info.toolchain(), |(_, to)| to);
    if versions.toolchain > number(STANDARD, stated)? {
        // The first release of that line has vulnerabilities of its own, so the caller chooses the version.
        let version = format!("v{}", number(STANDARD, recipe.info.toolchain())?);
        let standard = Component { name: "stdlib".to_owned(), version, ..program.changes[0].0.clone() };
        return Ok(Some(Packed::Needs(standard, versions.toolchain.to_string())));
    }
    crate::require_sandbox()?;
    let toolchain = spelt(STANDARD, &versions.toolchain);
    let recorded = recorded_command(&recipe, on_step)?;
    let (_, rest) = recorded.split_once(' ').unwrap_or_default();
    // Without paths in the program, a reviewer gets the same file.
    let rest = rest.replacen("go build -buildvcs=true", "go build -buildvcs=false", 1).replacen(
        "go build ",
        "go build -trimpath ",
        1,
    );
    let run = format!("GOTOOLCHAIN={toolchain} {}", restamped(&rest, &before, &versions.modules[0].1));
    versions.write(tree.path())?;
    on_step(&format!("building {} {} with {toolchain}", versions.modules[0].0, versions.modules[0].1));
    let (main, release) = &versions.modules[0];
    let new = compile(&recipe, tree.path(), (main, release), &toolchain, &run)?;
    fs::write(&sides[0], &running).and_then(|()| fs::write(&sides[1], new)).map(|()| None).map_err(failed)
}

/// Runs a build command in a tree that has only a `go.mod`.
fn compile(
    recipe: &Recipe<'_>,
    tree: &Path,
    (main, release): (&str, &str),
    toolchain: &str,
    run: &str,
) -> Result<Vec<u8>, BuildError> {
    watched(&mut |_| (), |watch, _| {
        // A build loads the module graph lazily, and would ignore what a raised library requires.
        let script = format!(
            "GOWORK=off go get {} && {}",
            quoted(format!("{main}@{release}").as_ref()),
            recipe.download(false)
        );
        let mut download = crate::sandbox::downloader("sh");
        tool::run(watch, download.args(["-c", &script]).env("GOTOOLCHAIN", toolchain).current_dir(tree))?;
        let (source, artifact) = (tree.canonicalize().map_err(failed)?, recipe.artifact());
        let mut scratch = Scratch::new(
            watch,
            &source,
            source.clone(),
            environment::of_process(),
            FlagMode::recorded(None),
            true,
        )?;
        Isolated::new(watch, &scratch, &order(&source, run, &artifact, recipe))?.prepare(
            watch,
            &mut scratch,
            &[],
        )?;
        command::run(watch, &scratch, run, "of the release")?;
        artifact::read(&scratch, &artifact).map_err(failed)
    })
}

fn order<'a>(source: &'a Path, run: &'a str, artifact: &'a Path, recipe: &'a Recipe<'a>) -> Order<'a> {
    Order {
        source,
        patch: source,
        run,
        artifact,
        directory: None,
        environment: None,
        flags: None,
        running: Some(recipe.program),
        recorded: Some(recipe),
    }
}

/// Only a twin shows the values that the linker was given with `-trimpath`, and that a checkout had nothing but the published source.
fn recorded_command(recipe: &Recipe<'_>, on_step: &mut dyn FnMut(&str)) -> Result<String, BuildError> {
    let (run, tree) = (recipe.command(false)?, tempfile::tempdir().map_err(failed)?);
    if recipe.info.setting("-trimpath").is_none() && recipe.is_repeatable() {
        return Ok(run);
    }
    recipe.write_tree(tree.path())?;
    on_step("rebuilding the running release, to find its linker options");
    let builds =
        Builds::start_sandboxed(order(tree.path(), &run, &recipe.artifact(), recipe), b"", &mut |_| ())?;
    match builds.proof.as_ref().map(|proof| (&proof.other_data, &proof.stamps)) {
        Some((Some(name), _)) => Err(failed(format!(
            "its variable {} has data that no published release has, and a new build would lose that",
            name.escape_debug()
        ))),
        Some((None, stamps)) if !recipe.is_repeatable() => recipe.stamped_command(false, stamps),
        _ => Ok(builds.run),
    }
}

/// Gives the new version to each `-X` that has stated the old one.
fn restamped(command: &str, old: &str, new: &str) -> String {
    let [old, new] = [old, new].map(|version| version.trim_start_matches('v'));
    let parts = command.split('=').map(|part| {
        let is_whole = part
            .trim_start_matches('v')
            .strip_prefix(old)
            .is_some_and(|rest| rest.starts_with([' ', '"', '\'']));
        if is_whole { part.replacen(old, new, 1) } else { part.to_owned() }
    });
    parts.collect::<Vec<_>>().join("=")
}

impl Versions {
    /// Refuses a program with code that no published release has.
    fn of(recipe: &Recipe<'_>) -> Result<Self, BuildError> {
        let mut all = recipe.modules();
        all.sort_by_key(|(module, _)| !recipe.is_main(module.path));
        let unpublished = |name: &str| {
            failed(format!(
                "its {} is no published release, and a new build would lose the difference",
                name.escape_debug()
            ))
        };
        match recipe.lacks_source() {
            Some(GoError::FromDirectory { module, .. }) => {
                return Err(unpublished(module.trim_start_matches("its ")));
            }
            Some(other) => return Err(other.into()),
            None => {}
        }
        let main = all[0].0;
        let upstream = GoMod::of(main.path, main.version)?.main_lines(0);
        for (module, replacement) in &all[1..] {
            let is_published = match replacement {
                Some(other) => upstream
                    .iter()
                    .any(|line| line.ends_with(&format!("=> {:?} {:?}", other.path, other.version))),
                None => true,
            };
            if !is_published {
                return Err(unpublished(module.path));
            }
        }
        let modules =
            all.iter().map(|(module, _)| (module.path.to_owned(), module.version.to_owned())).collect();
        Ok(Self { toolchain: number(STANDARD, recipe.info.toolchain())?, modules })
    }

    fn raise(&mut self, from: &Component, to: &str) -> Result<(), BuildError> {
        let version = number(&from.name, to)?;
        let needed = if from.name == "stdlib" {
            fetch(STANDARD, &spelt(STANDARD, &version)).map(|_| Some(version))?
        } else {
            let version = spelt(&from.name, &version);
            match self.modules.iter_mut().find(|(path, _)| *path == from.name) {
                Some((_, known)) => known.clone_from(&version),
                None => self.modules.push((from.name.clone(), version.clone())),
            }
            GoMod::of(&from.name, &version)?.language()
        };
        if let Some(needed) = needed.filter(|needed| *needed > self.toolchain) {
            self.toolchain = needed;
        }
        Ok(())
    }

    /// Go raises these versions further where a new release requires that.
    fn write(&self, tree: &Path) -> Result<(), BuildError> {
        let main = GoMod::of(&self.modules[0].0, &self.modules[0].1)?;
        let language = match main.language() {
            // Only this line can give an older toolchain the release's defaults of `GODEBUG`.
            Some(Version { minor, .. }) if self.toolchain.minor < 23 => format!("go 1.{}", minor.max(17)),
            _ => format!("go {}", self.toolchain),
        };
        let required = self.modules.iter().map(|(path, version)| format!("require {path:?} {version:?}"));
        let lines: Vec<_> = [MODULE.to_owned(), language]
            .into_iter()
            .chain(main.main_lines(self.toolchain.minor))
            .chain(required)
            .collect();
        fs::write(tree.join("go.mod"), lines.join("\n")).map_err(failed)
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_a_whole_version_is_restamped() {
        let command =
            super::restamped("-ldflags='-X a.v=v1.2.3 -X a.abi=1.2.30 -X a.n=1.2.3'", "v1.2.3", "v1.2.9");
        assert_eq!(command, "-ldflags='-X a.v=v1.2.9 -X a.abi=1.2.30 -X a.n=1.2.9'");
    }
}
