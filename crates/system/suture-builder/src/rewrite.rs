//! Rewrites a fix that adds fields or computed variables, with the Go program in `rewriter/`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Component, Path, PathBuf};

use serde::Deserialize;

use crate::sandbox::files;
use crate::wrappers::{quoted, shell_words};
use crate::{BuildError, Builds, Pair, command, patch};

macro_rules! embedded {
    ($directory:literal: $($name:literal)*) => {
        [$(($name, include_str!(concat!($directory, "/", $name, ".go")))),*]
    };
}

const REWRITER: [(&str, &str); 11] = embedded!("../rewriter": "constants" "edits" "fields" "load" "main" "oldcode" "storage" "surface" "uses" "variables" "verdicts");
const SHADOW: [(&str, &str); 7] = embedded!("../../../../hooks/go/shadow": "mark_1_22" "mark_1_23" "profiled" "shadow" "weak" "weak_1_24" "weak_1_25");

/// What the author says about new state.
#[derive(Debug, Default)]
pub struct Decisions {
    /// The value of each new field in live objects or `old-code`, and `first-use` for a variable.
    pub values: BTreeMap<String, String>,
    /// The types that reflection neither copies, compares nor prints.
    pub compatible: Vec<String>,
}

/// The result of a rewrite.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Rewritten {
    /// The builds, if anything was rewritten.
    #[serde(skip)]
    pub pair: Option<Pair>,
    /// What the reviewer must know.
    pub notes: Vec<String>,
    /// Why a symbol was not rewritten. The empty name stands for all.
    pub obstacles: BTreeMap<String, String>,
    files: BTreeMap<PathBuf, String>,
    changed: Vec<String>,
}

fn failed() -> impl FnOnce(io::Error) -> BuildError {
    BuildError::doing("rewriting the fix")
}

impl Builds {
    /// Rewrites the last fix, and builds the result. The record still names that fix.
    pub fn rewrite(&mut self, decisions: &Decisions) -> Result<Rewritten, BuildError> {
        let mut result = self.watch.staged(&mut |_| (), |_| self.ask_rewriter(decisions))?;
        let (text, tree, mut diff) = (self.scratch.path("rewritten"), self.scratch.tree(), Vec::new());
        // A program from the sandbox has chosen these paths, so `patch` writes them.
        for (path, content) in &result.files {
            let name = self.places().find_map(|(name, seen)| Some(name.join(path.strip_prefix(seen).ok()?)));
            let name = name.filter(|name| name.components().all(|part| matches!(part, Component::Normal(_))));
            let name = name.ok_or_else(|| {
                failed()(io::Error::other("it would change a file outside the fixed modules"))
            })?;
            fs::write(&text, content).map_err(failed())?;
            diff.extend(patch::between(&name.to_string_lossy(), &[tree.join(&name), text.clone()])?);
        }
        if let Some(fix) = self.applied.first().cloned().filter(|_| !diff.is_empty()) {
            result.pair = Some(self.add_and_build(&diff, &fix, &mut |_| ())?);
        }
        Ok(result)
    }

    /// Each directory of the tree that a fix can change, with the path at which a build sees it.
    fn places(&self) -> impl Iterator<Item = (PathBuf, PathBuf)> {
        let copies = self.modules.mounts().iter().filter_map(|(copy, original)| {
            Some((
                copy.strip_prefix(self.scratch.tree()).ok()?.to_owned(),
                self.isolated.as_ref().map_or_else(|| original.clone(), |own| own.seen(original)),
            ))
        });
        copies.chain([(PathBuf::new(), self.scratch.build_path())])
    }

    fn ask_rewriter(&self, decisions: &Decisions) -> Result<Rewritten, BuildError> {
        let (recipe, originals) = (self.recipe()?, patch::originals(&self.scratch.path("patch")));
        let original = |file: PathBuf| {
            let name = file
                .strip_prefix(&originals)
                .ok()
                .filter(|name| name.extension().is_some_and(|end| end == "go"))?;
            let seen =
                self.places().find_map(|(place, seen)| Some(seen.join(name.strip_prefix(place).ok()?)))?;
            Some((seen.display().to_string(), String::from_utf8(files::read(&originals, name).ok()?).ok()?))
        };
        let before: BTreeMap<_, _> = walkdir::WalkDir::new(&originals)
            .into_iter()
            .flatten()
            .filter_map(|entry| original(entry.into_path()))
            .collect();
        let request = serde_json::json!({
            "Packages": recipe.arguments(),
            "Tags": recipe.info.setting("-tags"),
            "Before": before,
            "Values": decisions.values,
            "Compatible": decisions.compatible,
            "Shadow": BTreeMap::from(SHADOW),
        });
        self.run_rewriter(&request)
    }

    /// The packages that the applied fix changes, and each change that other packages may have compiled in.
    pub(crate) fn ask_for_surfaces(
        &self,
        main: Option<&str>,
    ) -> Result<(Vec<String>, BTreeMap<String, String>), BuildError> {
        let (recipe, mut before) = (self.recipe()?, BTreeMap::new());
        let lines =
            self.applied.iter().flat_map(|diff| diff.split(|byte| *byte == b'\n')).flat_map(str::from_utf8);
        let names = lines.filter_map(|line| {
            line.strip_prefix("+++ ").or_else(|| line.strip_prefix("--- "))?.split_once('/')
        });
        for name in names.filter_map(|(_, name)| Some(Path::new(name.split('\t').next()?.trim_end()))) {
            let is_source = name.extension().is_some_and(|end| end == "go")
                && !name.to_string_lossy().ends_with("_test.go");
            for ((place, seen), (_, original)) in
                self.places().zip(self.modules.mounts()).filter(|_| is_source)
            {
                if let Ok(inner) = name.strip_prefix(place) {
                    let text = files::read(original, inner).unwrap_or_default();
                    before.insert(seen.join(inner), String::from_utf8_lossy(&text).into_owned());
                }
            }
        }
        if before.is_empty() {
            return Ok(Default::default());
        }
        let flags = [vec!["-export".to_owned(), "-compiled".to_owned()], recipe.compiler_flags()].concat();
        let answer = self.run_rewriter(&serde_json::json!({
            "Packages": before.keys().filter_map(|file| file.parent()).collect::<BTreeSet<_>>(),
            "Tags": recipe.info.setting("-tags"),
            "Main": main,
            "Flags": flags,
            "Before": before,
            "Cache": self.scratch.temporary().join("verdicts"),
        }))?;
        Ok((answer.changed, answer.obstacles))
    }

    fn run_rewriter(&self, request: &serde_json::Value) -> Result<Rewritten, BuildError> {
        let recipe = self.recipe()?;
        let work = tempfile::tempdir_in(self.scratch.temporary()).map_err(failed())?;
        REWRITER
            .iter()
            .try_for_each(|(name, text)| fs::write(work.path().join(format!("{name}.go")), text))
            .map_err(failed())?;
        fs::write(work.path().join("request"), request.to_string()).map_err(failed())?;
        self.scratch.sandbox().map_or(Ok(()), |_| files::hand_over(work.path())).map_err(failed())?;
        // With the program's own settings, the standard library is in the cache already.
        let (variables, place) = (recipe.variables()?.join(" "), quoted(work.path()));
        let flags = shell_words(&recipe.compiler_flags());
        let program = quoted(&self.scratch.temporary().join("rewriter"));
        let script = format!(
            "export {variables}\n\
             [ -x {program} ] || (cd {place} && GOFLAGS=-buildvcs=false GOWORK=off go build {flags} -o {program} *.go) &&\n\
             {program} {place}/request {place}/answer"
        );
        let script = if self.isolated.is_some() { script } else { self.modules.around(&script) };
        command::run(&self.watch, &self.scratch, &script, "of the rewriter")?;
        let answer = work.path().strip_prefix(self.scratch.temporary()).unwrap_or(work.path()).join("answer");
        files::read(&self.scratch.temporary(), &answer)
            .and_then(|json| Ok(serde_json::from_slice(&json)?))
            .map_err(failed())
    }
}
