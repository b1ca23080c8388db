//! Runs the tests of one compiled program, each in a process and a sandbox of its own.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use suture_proposal::upstream::TestOutcome;
use tempfile::TempDir;

use crate::go::suite::{Package, Program};
use crate::interrupt::Watch;
use crate::sandbox::{Mount, Sandbox, files};
use crate::scratch::Scratch;
use crate::test_run::{self, Outcomes, Results};
use crate::wrappers::quoted;

pub(super) const PROGRAM: &str = "package.test";
/// A longer startup costs more than another build, because each test repeats it.
const STARTUP_TIME: Duration = Duration::from_secs(1);

pub(super) struct Runner<'a> {
    watch: &'a Watch,
    package: &'a Package,
    sandbox: Sandbox,
    _work: TempDir,
}

impl<'a> Runner<'a> {
    /// Takes the program that the last build has made.
    pub(super) fn take(watch: &'a Watch, scratch: &Scratch, package: &'a Package) -> io::Result<Self> {
        let (work, mut sandbox) = (tempfile::tempdir_in(scratch.path(""))?, Sandbox::of_host());
        fs::write(work.path().join(PROGRAM), files::read(&scratch.temporary(), PROGRAM.as_ref())?)?;
        fs::remove_file(scratch.temporary().join(PROGRAM))?;
        fs::set_permissions(work.path().join(PROGRAM), fs::Permissions::from_mode(0o755))?;
        test_run::provide(&mut sandbox, work.path())?;
        Ok(Self { watch, package, sandbox, _work: work })
    }

    /// Notes the results. If the startup code of some tests would harm others, it instead returns groups to build apart.
    pub(super) fn run(
        &self,
        program: &Program,
        results: &mut Results,
        deadline: Instant,
    ) -> io::Result<Vec<Vec<usize>>> {
        let tests = program.tests();
        if program.split(self.package, true).len() > 1 {
            let (sandbox, script) = self.command(program, tests[0], "");
            let (has_passed, _) = test_run::attempt(self.watch, (&sandbox, &script), STARTUP_TIME)?;
            let by_suite = has_passed == Some(false) && program.split(self.package, false).len() == 1;
            let groups = program.split(self.package, by_suite);
            if has_passed != Some(true) && groups.len() > 1 {
                return Ok(groups);
            }
        }
        let (mut has_failed_startup, mut done) = (false, Vec::new());
        for test in tests {
            let name = &self.package.tests[test].1;
            let is_same = |other: &&usize| {
                program.variant(**other) == program.variant(test)
                    && self.package.tests[**other].1 == *name
                    && self.testdata(**other) == self.testdata(test)
            };
            results[test] = if let Some(same) = done.iter().find(is_same) {
                results[*same].clone()
            } else if has_failed_startup {
                Ok([(name.clone(), TestOutcome::Failed)].into())
            } else {
                let (sandbox, script) = self.command(program, test, name);
                let has_run = |said: &str| said.contains(&format!("--- PASS: {name} "));
                let (outcome, said) = test_run::outcome(
                    self.watch,
                    (&sandbox, &script),
                    (deadline, self.package.repeats),
                    &has_run,
                )?;
                let has_begun = |said: &String| {
                    said.contains("=== RUN") || said.len() as u64 >= test_run::OUTPUT_BYTES_MAX
                };
                // That may take long, and would happen again for each test.
                has_failed_startup = outcome == TestOutcome::Failed && !said.iter().any(has_begun);
                Ok(subtests(name, &said).into_iter().chain([(name.clone(), outcome)]).collect())
            };
            done.push(test);
        }
        Ok(Vec::new())
    }

    /// Runs what has this name, with the files of a test's release.
    fn command(&self, program: &Program, test: usize, name: &str) -> (Sandbox, String) {
        let (tree, directory) = &self.package.suites[&self.package.tests[test].0].data;
        let mut sandbox = self.sandbox.clone();
        sandbox.mount("/tmp/release", Mount::ReadOnly(tree.clone()));
        let script = format!(
            "cd {}; {} /tmp/work/{PROGRAM} -test.v -test.run {}",
            quoted(&Path::new("/tmp/release").join(directory)),
            program.variant(test),
            quoted(format!("^{name}$").as_ref())
        );
        (sandbox, script)
    }

    /// The files in which Go's tests keep their cases.
    fn testdata(&self, test: usize) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
        let (tree, directory) = &self.package.suites[&self.package.tests[test].0].data;
        let top = tree.join(directory).join("testdata");
        let all =
            walkdir::WalkDir::new(&top).into_iter().flatten().filter(|entry| entry.file_type().is_file());
        all.filter_map(|file| {
            Some((file.path().strip_prefix(&top).ok()?.to_owned(), fs::read(file.path()).ok()))
        })
        .collect()
    }
}

/// The subtests that have the same result in the output of each attempt.
fn subtests(test: &str, attempts: &[String]) -> Outcomes {
    let result = |line: &str| {
        let (word, rest) = line.trim_start().strip_prefix("--- ")?.split_once(": ")?;
        let name =
            rest.split(' ').next().filter(|name| name.split_once('/').is_some_and(|(top, _)| top == test))?;
        let outcome = [("PASS", TestOutcome::Passed), ("FAIL", TestOutcome::Failed)]
            .into_iter()
            .find_map(|(known, outcome)| (known == word).then_some(outcome))?;
        Some((name.to_owned(), outcome))
    };
    let each = attempts.iter().map(|said| said.lines().filter_map(result).collect::<Outcomes>());
    each.reduce(|mut first, second| {
        first.retain(|name, outcome| second.get(name) == Some(outcome));
        first
    })
    .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subtest_counts_if_its_result_repeats() {
        let said = |flaky| {
            format!(
                "=== RUN   TestA/good\n--- FAIL: TestA (0.00s)\n    --- PASS: TestA/good (0.00s)\n    --- SKIP: TestA/idle (0.00s)\n    \
                 --- {flaky}: TestA/flaky (0.00s)\n        --- FAIL: TestA/bad/deep (0.00s)\n    --- PASS: TestAB/other (0.00s)\n"
            )
        };
        let expected =
            [("TestA/bad/deep".into(), TestOutcome::Failed), ("TestA/good".into(), TestOutcome::Passed)];
        assert_eq!(subtests("TestA", &[said("PASS"), said("FAIL")]), expected.into());
    }
}
