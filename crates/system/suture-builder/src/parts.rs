//! Builds only some packages of a Go program whose whole source can't be had.
//!
//! A generated main package imports them, and calls each of their functions that the running program has, so that the
//! linker keeps those. It never runs. The README of `suture-go` says why a patch from such a twin is safe.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use suture_go::link_map::{self, Package, ROOTS};
use suture_go::shipped::Proof;

use crate::error::{BuildError, GoError};
use crate::go::findings::Key;
use crate::go::modules::{self, STANDARD};
use crate::go::recipe::{PARTS, Recipe};
use crate::interrupt::Watch;
use crate::isolated::Isolated;
use crate::sandbox::files;
use crate::scratch::Scratch;
use crate::wrappers::quoted;
use crate::{Builds, command};

/// The compiler is slow with long functions.
const CALLS_MAX: usize = 200;
const LIST: &str = "packages";

/// The generated main package.
#[derive(Debug)]
pub(crate) struct Parts {
    imports: BTreeSet<String>,
    /// The functions to keep, if the imported packages have them.
    functions: BTreeSet<String>,
    /// The command that compiles the packages, and prints their archives.
    list: String,
    /// The packages that the twin has.
    linked: BTreeSet<String>,
    /// For each package that the twin doesn't prove, one such function.
    unproven: BTreeMap<String, String>,
    /// Whether the program was compiled with a profile, which changes the code of its busiest functions.
    is_profiled: bool,
}

fn failed() -> impl FnOnce(io::Error) -> BuildError {
    BuildError::doing("building some packages of the program")
}

/// Prepares the sandbox of the next build, if it has one.
pub(crate) fn prepare(
    watch: &Watch,
    scratch: &mut Scratch,
    state: (Option<&mut Isolated>, Option<&mut Parts>),
    modules: &[(PathBuf, PathBuf)],
) -> Result<(), BuildError> {
    match state {
        (Some(isolated), Some(parts)) => parts.prepare(watch, (scratch, isolated), modules),
        (Some(isolated), None) => isolated.prepare(watch, scratch, modules),
        (None, _) => Ok(()),
    }
}

impl Parts {
    /// `None` unless the recipe is for a partial twin.
    pub(crate) fn of(recipe: &Recipe<'_>) -> Result<Option<Self>, BuildError> {
        let Some((wanted, table)) = recipe.findings.get(Key::Parts).zip(recipe.table) else {
            return Ok(None);
        };
        let (all, standard) = (recipe.modules(), modules::fetch(STANDARD, recipe.info.toolchain())?);
        let mut functions: BTreeSet<_> = table.functions().map(|function| function.name).collect();
        let mut packages: BTreeSet<_> = table.functions().map(|function| function.package()).collect();
        let is_wanted = |package: &str| match modules::owner(&all, package) {
            Some((module, _)) => {
                let fork = all.iter().find(|(own, _)| own.path == module).and_then(|(_, fork)| *fork);
                wanted.split(',').any(|name| name == fork.map_or(module, |fork| fork.path) || name == module)
            }
            None => standard.join(package).is_dir(),
        };
        let is_public = |package: &str| {
            modules::is_path(package) && package.split('/').all(|part| part != "internal" && part != "vendor")
        };
        packages.retain(|package| is_public(package) && is_wanted(package));
        // A function that exists only as inlined code shows which variables and types its callers use.
        let is_exported =
            |name: &&str| name.rsplit('.').next().is_some_and(|last| last.starts_with(char::is_uppercase));
        functions.extend(table.names().filter(is_exported));
        let is_nameable = |name: &&str| {
            !name.starts_with("main.")
                && !name.contains(|letter: char| letter.is_whitespace() || "[:".contains(letter))
        };
        Ok(Some(Self {
            imports: packages,
            functions: functions.into_iter().filter(is_nameable).map(str::to_owned).collect(),
            list: recipe.go("list -e -export -deps -f '{{.ImportPath}}={{.Export}}'")?,
            linked: BTreeSet::new(),
            unproven: BTreeMap::new(),
            is_profiled: recipe.info.setting("-pgo").is_some(),
        }))
    }

    /// Writes the main package for the current source, and prepares the sandbox. A fix may have removed some functions.
    fn prepare(
        &mut self,
        watch: &Watch,
        (scratch, isolated): (&mut Scratch, &mut Isolated),
        modules: &[(PathBuf, PathBuf)],
    ) -> Result<(), BuildError> {
        self.write(&scratch.tree(), &[]).map_err(failed())?;
        isolated.prepare(watch, scratch, modules)?;
        let script = format!("{} ./{PARTS} > {}", self.list, quoted(&scratch.temporary().join(LIST)));
        command::run(watch, scratch, &script, "of some packages")?;
        let list =
            String::from_utf8_lossy(&files::read(&scratch.temporary(), LIST.as_ref()).map_err(failed())?)
                .into_owned();
        let compiled =
            list.lines().filter_map(|line| line.split_once('=')).filter(|(_, file)| !file.is_empty());
        let read =
            |file| scratch.sandbox().map_or_else(|| fs::read(file), |sandbox| sandbox.read(Path::new(file)));
        let archives = compiled
            .map(|(path, file)| Ok((path, read(file)?)))
            .collect::<io::Result<Vec<_>>>()
            .map_err(failed())?;
        if self.linked.is_empty() {
            // A package that needs unavailable source is left out.
            self.linked = archives.iter().map(|(path, _)| (*path).to_owned()).collect();
            self.imports.retain(|package| self.linked.contains(package));
        }
        let packages: Vec<_> = archives.iter().map(|(path, archive)| Package { path, archive }).collect();
        let mut roots = link_map::callable(&packages).map_err(|error| failed()(io::Error::other(error)))?;
        roots.retain(|name| self.functions.contains(*name));
        roots.sort_unstable();
        self.write(&scratch.tree(), &roots).map_err(failed())?;
        isolated.prepare_for(":", watch, scratch, modules)
    }

    fn write(&self, tree: &Path, roots: &[&str]) -> io::Result<()> {
        let mut text = String::from("package main\nimport _ \"unsafe\"\n");
        for package in &self.imports {
            let _ = writeln!(text, "import _ {package:?}");
        }
        let _ = writeln!(text, "var never bool\nfunc main() {{ if never {{ {ROOTS}() }} }}");
        let mut groups = String::new();
        for (group, names) in roots.chunks(CALLS_MAX).enumerate() {
            let mut calls = String::new();
            for (index, name) in names.iter().enumerate() {
                let _ = writeln!(text, "//go:linkname f{group}_{index} {name}\nfunc f{group}_{index}()");
                let _ = write!(calls, "f{group}_{index}();");
            }
            let _ = writeln!(text, "//go:noinline\nfunc {ROOTS}{group}() {{ {calls} }}");
            let _ = write!(groups, "{ROOTS}{group}();");
        }
        let _ = writeln!(text, "//go:noinline\nfunc {ROOTS}() {{ {groups} }}");
        fs::create_dir_all(tree.join(PARTS))?;
        fs::write(tree.join(PARTS).join("main.go"), text)
    }

    /// Takes the proof of the build without a fix. Returns a function of the runtime that differs.
    pub(crate) fn accept<'p>(&mut self, proof: &'p Proof) -> Option<&'p str> {
        self.unproven.clone_from(&proof.unproven);
        proof.differing.get("runtime").filter(|_| !self.is_profiled).map(String::as_str)
    }

    /// Why a fix of this package can't be trusted to fit the program.
    fn obstacle(&self, package: &str) -> Option<String> {
        let function = self.unproven.get(package)?;
        if !self.linked.contains(package) {
            return Some("the package can't be rebuilt without the program's unpublished source".to_owned());
        }
        (!self.is_profiled)
            .then(|| format!("the published source doesn't give the program's code for `{function}`"))
    }
}

impl Builds {
    /// Refuses the applied fix if the packages that the twin lacks may have a part of the old code.
    pub(crate) fn check_surfaces(&self) -> Result<(), BuildError> {
        let Some(parts) = &self.parts else { return Ok(()) };
        let (changed, mut obstacles) = self.ask_for_surfaces()?;
        obstacles.extend(
            changed.iter().filter_map(|package| Some((format!("{package}."), parts.obstacle(package)?))),
        );
        if obstacles.is_empty() { Ok(()) } else { Err(GoError::Unavailable { obstacles }.into()) }
    }
}
