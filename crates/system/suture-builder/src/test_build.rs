//! Compiles some tests of a Go package in the copy of a build, and runs each in a sandbox of its own.
//!
//! A test runs other people's code, so it never sees the build cache or the copy, from which later builds are made.

mod runner;

use std::fs;
use std::io;
use std::path::Path;
use std::time::Instant;

use self::runner::{PROGRAM, Runner};
use crate::go::files::test_files;
use crate::go::modules::STANDARD;
use crate::go::suite::Package;
use crate::test_run::{self, NO_TIME, Results, not_run};
use crate::wrappers::{quoted, shell_words};
use crate::{BuildError, Builds, Recipe, patch};

/// Each attempt leaves out the declarations that the last one could not compile.
const ATTEMPTS_MAX: usize = 8;
/// The compiler then doesn't stop after ten errors.
const ALL_ERRORS: &str = "-gcflags='-e -dwarf=false'";
/// The tests may require more modules, which must not get into the `go.mod` of the program.
const REQUIREMENTS: [(&str, &str); 2] = [("go.mod", "suture-test.mod"), ("go.sum", "suture-test.sum")];

/// The shell commands that download the modules of some tests, and that compile them.
struct Commands {
    download: String,
    /// It lacks the package, which comes last.
    compile: String,
    import: String,
}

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
    ) -> Result<Results, BuildError> {
        let (tree, temporary) = (self.scratch.tree(), self.scratch.path("patch"));
        let named = format!("+++ b/{}\n", package.place.join(PROGRAM).display());
        if self.applied != [fix] {
            self.undo()?;
        }
        self.watch.staged(&mut |_| (), |_| {
            self.modules.add(&self.watch, &tree, &[named.as_bytes(), fix].concat())?;
            if !fix.is_empty() && self.applied.is_empty() {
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
            let result = self.test_programs(&mut package, &directory, deadline);
            remove_tests(&directory).map_err(failed()).and(result)
        });
        // Go records whether a tree has been modified.
        for (_, copy) in REQUIREMENTS {
            let _ = fs::remove_file(tree.join(copy));
        }
        move_tests(aside.path(), &directory).map_err(failed())?;
        self.watch.staged(&mut |_| (), |_| result)
    }

    /// Tests share a program until that turns out to harm some of them.
    fn test_programs(
        &mut self,
        package: &mut Package,
        directory: &Path,
        deadline: Instant,
    ) -> Result<Results, BuildError> {
        let (commands, count) = (self.test_commands(package)?, package.tests.len());
        let only = |package: &Package, test: usize, why: &str| {
            Ok([(package.tests[test].1.clone(), not_run(why))].into())
        };
        let mut results: Results = (0..count).map(|test| only(package, test, NO_TIME)).collect();
        let mut groups = vec![(Vec::from_iter(0..count), 1)];
        while let Some((mut tests, attempt)) = groups.pop().filter(|_| Instant::now() < deadline) {
            let (program, dropped) = package.program(&tests);
            tests.retain(|test| !dropped.contains_key(test));
            for (test, why) in dropped {
                results[test] = only(package, test, &format!("it doesn't compile: {why}"));
            }
            if tests.is_empty() {
                continue;
            }
            // Other flags would have the package compiled again, which only tests inside it need.
            let flags = if attempt > 1 || program.is_inside(package) { ALL_ERRORS } else { "" };
            let files = program.files(package);
            let parts = match self.compile((&commands, flags), (directory, &files), deadline)? {
                Ok(()) => {
                    let runner = Runner::take(&self.watch, &self.scratch, package).map_err(failed())?;
                    runner.run(&program, &mut results, deadline).map_err(failed())?
                }
                Err(output) if attempt < ATTEMPTS_MAX && package.blame(&program, &output) => {
                    groups.push((tests, attempt + 1));
                    continue;
                }
                Err(output) => {
                    let first = output.lines().find(|line| !line.starts_with('#')).unwrap_or_default();
                    for test in program.tests() {
                        results[test] = Err(format!("their package doesn't compile: {first}"));
                    }
                    Some(program.split(package, true)).filter(|parts| parts.len() > 1).unwrap_or_default()
                }
            };
            tracing::debug!(package.import, attempt, tests = ?program.tests(), ?parts);
            tests.retain(|test| !program.tests().contains(test));
            groups.extend(parts.into_iter().chain([tests]).map(|tests| (tests, 1)));
        }
        Ok(results)
    }

    fn test_commands(&self, package: &Package) -> Result<Commands, BuildError> {
        let (recipe, tree, mut flags) = (
            Recipe::of(crate::go::rebuilt(&self.old))?,
            self.scratch.tree(),
            String::from("-buildvcs=false"),
        );
        if !["vendor", "go.work"].iter().any(|name| tree.join(name).exists()) {
            for (file, copy) in REQUIREMENTS.into_iter().filter(|(file, _)| tree.join(file).exists()) {
                fs::copy(tree.join(file), tree.join(copy)).map_err(failed())?;
            }
            flags = format!("{flags} -mod=mod -modfile={}", REQUIREMENTS[0].1);
        }
        // With the program's own settings, most packages are in the cache already.
        let (own, variables) = (shell_words(&recipe.compiler_flags()), recipe.variables()?.join(" "));
        let (flags, import) = (format!("{flags} {own}"), quoted(package.import.as_ref()));
        let work = if tree.join("go.work").exists() { "" } else { "GOWORK=off" };
        let is_standard = package.place.to_string_lossy().starts_with(&format!("{STANDARD}@"));
        let download = format!("{work} {variables} go list -e -deps -test {flags} {import}");
        Ok(Commands {
            download: if is_standard { ":".to_owned() } else { download },
            compile: format!(
                "cd {} && {variables} go test -c -toolexec= -work=false -vet=off -ldflags='-s -w' -o {} {flags}",
                quoted(&self.scratch.build_path()),
                quoted(&self.scratch.temporary().join(PROGRAM))
            ),
            import,
        })
    }

    /// Compiles the package in a directory with these test files. The inner error is the compiler's output.
    fn compile(
        &mut self,
        (commands, flags): (&Commands, &str),
        (directory, files): (&Path, &[(String, String)]),
        deadline: Instant,
    ) -> Result<Result<(), String>, BuildError> {
        let Self { scratch, watch, modules, isolated, .. } = self;
        remove_tests(directory).map_err(failed())?;
        files.iter().try_for_each(|(name, text)| fs::write(directory.join(name), text)).map_err(failed())?;
        if let Some(isolated) = isolated {
            isolated.prepare_for(&commands.download, watch, scratch, modules.mounts())?;
        }
        let sandbox = scratch.sandbox().ok_or_else(|| io::Error::other("the build has no sandbox"));
        let script = format!("{} {flags} {}", commands.compile, commands.import);
        sandbox.and_then(|sandbox| test_run::compile(watch, (sandbox, &script), deadline)).map_err(failed())
    }
}

fn move_tests(from: &Path, to: &Path) -> io::Result<()> {
    let all: Vec<_> = test_files(from).collect();
    all.iter().try_for_each(|file| fs::rename(file, to.join(file.file_name().unwrap_or_default())))
}

fn remove_tests(directory: &Path) -> io::Result<()> {
    test_files(directory).try_for_each(fs::remove_file)
}
