//! Compiles some tests of a Go package in the copy of a build, and runs each in a sandbox of its own.
//!
//! A test runs other people's code, so it never sees the build cache or the copy, from which later builds are made.

use std::fs;
use std::io;
use std::path::Path;
use std::time::Instant;

use suture_proposal::upstream::TestOutcome;

use crate::go::files::test_files;
use crate::go::suite::Package;
use crate::sandbox::{Mount, Sandbox, files};
use crate::test_run::{self, Outcomes, not_run};
use crate::wrappers::quoted;
use crate::{BuildError, Builds, Recipe, patch};

/// Each attempt leaves out the declarations that the last one could not compile.
const ATTEMPTS_MAX: usize = 8;
/// The tests may require more modules, which must not get into the `go.mod` of the program.
const REQUIREMENTS: [(&str, &str); 2] = [("go.mod", "suture-test.mod"), ("go.sum", "suture-test.sum")];
const PROGRAM: &str = "package.test";

fn failed() -> impl FnOnce(io::Error) -> BuildError {
    BuildError::doing("running the tests")
}

impl Builds {
    /// Runs the tests on the source with this fix, which may be empty.
    pub fn test(
        &mut self,
        fix: &[u8],
        mut package: Package,
        deadline: Instant,
    ) -> Result<Outcomes, BuildError> {
        self.undo()?;
        let (tree, temporary) = (self.scratch.tree(), self.scratch.path("patch"));
        let named = format!("+++ b/{}\n", package.place.join(PROGRAM).display());
        self.watch.staged(&mut |_| (), |_| {
            self.modules.add(&self.watch, &tree, &[named.as_bytes(), fix].concat())?;
            if !fix.is_empty() {
                patch::apply_and_keep(&self.watch, &tree, &temporary, fix)?;
                self.applied.push(fix.to_vec());
            }
            Ok(())
        })?;
        let directory = tree.join(&package.place);
        if !directory.canonicalize().is_ok_and(|real| real == directory) {
            return Err(failed()(io::Error::other("this version has no such package")));
        }
        let aside = tempfile::tempdir_in(self.scratch.path("")).map_err(failed())?;
        let result = move_tests(&directory, aside.path()).map_err(failed()).and_then(|()| {
            let result = self.compile_tests(&mut package, &directory, deadline);
            remove_tests(&directory).map_err(failed()).and(result)
        });
        // Go records whether a tree has been modified.
        for (_, copy) in REQUIREMENTS {
            let _ = fs::remove_file(tree.join(copy));
        }
        move_tests(aside.path(), &directory).map_err(failed())?;
        self.watch.staged(&mut |_| (), |_| {
            let mut outcomes = result?;
            self.run_tests(&package, &mut outcomes, deadline).map(|()| outcomes).map_err(failed())
        })
    }

    /// Returns the outcomes of the tests that don't compile.
    fn compile_tests(
        &mut self,
        package: &mut Package,
        directory: &Path,
        deadline: Instant,
    ) -> Result<Outcomes, BuildError> {
        let Self { scratch, watch, old, modules, isolated: Some(isolated), .. } = self else {
            return Err(failed()(io::Error::other("the build has no sandbox")));
        };
        let (recipe, tree, mut flags) =
            (Recipe::of(crate::go::rebuilt(old))?, scratch.tree(), String::from("-buildvcs=false"));
        if !["vendor", "go.work"].iter().any(|name| tree.join(name).exists()) {
            for (file, copy) in REQUIREMENTS.into_iter().filter(|(file, _)| tree.join(file).exists()) {
                fs::copy(tree.join(file), tree.join(copy)).map_err(failed())?;
            }
            flags = format!("{flags} -mod=mod -modfile={}", REQUIREMENTS[0].1);
        }
        // With the program's own settings, most packages are in the cache already.
        let (tags, import) =
            (recipe.info.setting("-tags").unwrap_or_default(), quoted(package.import.as_ref()));
        let trim = if recipe.info.setting("-trimpath").is_some() { "-trimpath" } else { "" };
        let (arguments, variables) =
            (format!("{flags} -tags={} {import}", quoted(tags.as_ref())), recipe.variables()?.join(" "));
        let work = if tree.join("go.work").exists() { "" } else { "GOWORK=off" };
        let download = format!("{work} {variables} go list -e -deps -test {arguments}");
        let script = format!(
            "cd {} && {variables} go test -c -toolexec= -work=false -vet=off -gcflags='-e -dwarf=false' -ldflags='-s -w' {trim} -o {} {arguments}",
            quoted(&scratch.build_path()),
            quoted(&scratch.temporary().join(PROGRAM))
        );
        let uncompiled = |why: &str| not_run(&format!("it doesn't compile: {why}"));
        let mut last = String::new();
        for _ in 0..ATTEMPTS_MAX {
            let extract = package.suite.extract(&package.tests);
            let dropped = extract.dropped.iter().map(|(name, why)| (name.clone(), uncompiled(why))).collect();
            if extract.files.is_empty() {
                return Ok(dropped);
            }
            remove_tests(directory).map_err(failed())?;
            extract
                .files
                .iter()
                .try_for_each(|(name, text)| fs::write(directory.join(name), text))
                .map_err(failed())?;
            isolated.prepare_for(&download, watch, scratch, modules.mounts())?;
            let Some(sandbox) = scratch.sandbox() else { break };
            let Err(output) = test_run::compile(watch, (sandbox, &script), deadline).map_err(failed())?
            else {
                return Ok(dropped);
            };
            output.lines().find(|line| !line.starts_with('#')).unwrap_or_default().clone_into(&mut last);
            if !package.suite.blame(&output) {
                break;
            }
        }
        Err(failed()(io::Error::other(format!("their package doesn't compile: {last}"))))
    }

    /// Adds the outcomes of the tests that have none.
    fn run_tests(&self, package: &Package, outcomes: &mut Outcomes, deadline: Instant) -> io::Result<()> {
        let pending: Vec<_> = package.tests.iter().filter(|name| !outcomes.contains_key(*name)).collect();
        if pending.is_empty() {
            return Ok(());
        }
        let (work, mut sandbox) = (tempfile::tempdir_in(self.scratch.path(""))?, Sandbox::of_host());
        fs::write(work.path().join(PROGRAM), files::read(&self.scratch.temporary(), PROGRAM.as_ref())?)?;
        fs::remove_file(self.scratch.temporary().join(PROGRAM))?;
        fs::set_permissions(work.path().join(PROGRAM), std::os::unix::fs::PermissionsExt::from_mode(0o755))?;
        test_run::provide(&mut sandbox, work.path())?;
        let (tree, directory) = &package.data;
        sandbox.mount("/tmp/release", Mount::ReadOnly(tree.clone()));
        let directory = quoted(&Path::new("/tmp/release").join(directory));
        for &name in &pending {
            let script = format!(
                "cd {directory}; /tmp/work/{PROGRAM} -test.v -test.run {}",
                quoted(format!("^{name}$").as_ref())
            );
            let has_run = |said: &str| said.contains(&format!("--- PASS: {name} "));
            let (outcome, said) = test_run::outcome(&self.watch, (&sandbox, &script), deadline, &has_run)?;
            let has_begun = said.contains("=== RUN") || said.len() as u64 >= test_run::OUTPUT_BYTES_MAX;
            if outcome == TestOutcome::Failed && !has_begun {
                // The package's startup code has failed, which may take long, and would do so for each test.
                for name in pending {
                    outcomes.entry(name.clone()).or_insert(TestOutcome::Failed);
                }
                break;
            }
            outcomes.insert(name.clone(), outcome);
        }
        Ok(())
    }
}

fn move_tests(from: &Path, to: &Path) -> io::Result<()> {
    let all: Vec<_> = test_files(from).collect();
    all.iter().try_for_each(|file| fs::rename(file, to.join(file.file_name().unwrap_or_default())))
}

fn remove_tests(directory: &Path) -> io::Result<()> {
    test_files(directory).try_for_each(fs::remove_file)
}
