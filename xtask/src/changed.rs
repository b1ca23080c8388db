//! Selects the tests for changed files, as a filter for cargo-nextest. `.config/changed` has the table and its rules.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

const TABLE: &str = ".config/changed";
/// The end-to-end suites, which all depend on each crate.
const SUITES: &str = "crates/apps/suture/tests/";
const SCENARIOS: &str = "workflow/scenarios/";

/// The tests for the files that match a pattern.
#[derive(Default)]
struct Row {
    patterns: Vec<String>,
    tests: Vec<String>,
}

struct Tree {
    rows: Vec<Row>,
    files: Vec<String>,
    packages: BTreeSet<String>,
    /// Each suite, and each of its modules and scenarios as `SUITE/NAME`.
    end_to_end: BTreeSet<String>,
}

/// Returns the filter, and prints the reason for each file.
pub(crate) fn filter(root: &Path, changed: &[String]) -> Result<String, String> {
    let tree = Tree::read(root)?;
    let mut all = BTreeSet::new();
    for path in changed {
        let Some(selected) = tree.select(path) else {
            eprintln!("{path}: all tests, because {TABLE} doesn't list it");
            return Ok("all()".to_owned());
        };
        eprintln!("{path}: {}", if selected.is_empty() { "no tests".to_owned() } else { selected.join(" ") });
        all.extend(selected);
    }
    Ok(tree.filter(&all))
}

/// Finds the patterns and tests of the table that match nothing.
pub(crate) fn check(root: &Path) -> Result<Vec<String>, String> {
    Ok(Tree::read(root)?.unmatched())
}

impl Tree {
    fn read(root: &Path) -> Result<Self, String> {
        let table = fs::read_to_string(root.join(TABLE)).map_err(|error| format!("{TABLE}: {error}"))?;
        let mut files = Vec::new();
        walk(root, "", &mut files);
        Ok(Self::new(&table, files, |path| fs::read_to_string(root.join(path)).unwrap_or_default()))
    }

    fn new(table: &str, files: Vec<String>, read: impl Fn(&str) -> String) -> Self {
        let (mut rows, mut has_tests) = (Vec::<Row>::new(), true);
        for line in table.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let is_tests = line.starts_with(' ');
            if rows.is_empty() || has_tests && !is_tests {
                rows.push(Row::default());
            }
            has_tests = is_tests;
            if let Some(row) = rows.last_mut() {
                let words = line.split_whitespace().filter(|word| *word != "none").flat_map(alternatives);
                if is_tests { &mut row.tests } else { &mut row.patterns }.extend(words);
            }
        }
        let manifests = files.iter().filter(|path| path.ends_with("/Cargo.toml")).map(|path| read(path));
        let packages =
            manifests.filter_map(|text| crate::source::package_name(&text).map(str::to_owned)).collect();
        let mut end_to_end = BTreeSet::new();
        for path in &files {
            let Some((suite, name)) = suite_and_name(path) else { continue };
            end_to_end.insert(suite.to_owned());
            end_to_end.extend(name.filter(|_| !path.ends_with("/support.rs")).filter(|name| {
                let directory = format!("{SUITES}{name}/");
                path.contains(SCENARIOS)
                    || read(path).contains("#[test]")
                    || files.iter().any(|other| other.starts_with(&directory))
            }));
        }
        Self { rows, files, packages, end_to_end }
    }

    /// The tests for one file, with `rdeps:NAME` for a crate and its dependents. `None` if the file is unknown.
    fn select(&self, path: &str) -> Option<Vec<String>> {
        let row = self.rows.iter().find(|row| row.patterns.iter().any(|pattern| matches(pattern, path)));
        let listed = row.map(|row| row.tests.clone());
        if let Some((suite, name)) = suite_and_name(path) {
            let own = name.filter(|name| self.end_to_end.contains(name)).unwrap_or_else(|| suite.to_owned());
            return Some([own].into_iter().chain(listed.unwrap_or_default()).collect());
        }
        match path.splitn(4, '/').collect::<Vec<_>>()[..] {
            ["crates", _, name, rest] if self.packages.contains(name) => {
                if ["tests/*", "benches/*", "examples/*", "*.md"].iter().any(|own| matches(own, rest)) {
                    return Some(vec![name.to_owned()]);
                }
                Some([format!("rdeps:{name}")].into_iter().chain(listed?).collect())
            }
            _ => listed,
        }
    }

    fn filter(&self, selected: &BTreeSet<String>) -> String {
        let (mut crates, mut suites) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
        for test in selected {
            if let Some(name) = test.strip_prefix("rdeps:") {
                crates.push(format!("rdeps(={name})"));
            } else if self.packages.contains(test) {
                crates.push(format!("package(={test})"));
            }
        }
        for test in self.end_to_end.iter().filter(|test| selected.iter().any(|own| matches(own, test))) {
            let (suite, names) = match test.split_once('/') {
                None => (test.as_str(), ".".to_owned()),
                Some((suite, "main")) => (suite, "[^:]*$".to_owned()),
                Some(("workflow", scenario)) => ("workflow", format!("throwaway_machine::{scenario}$")),
                Some((suite, module)) => (suite, format!("{}::", module.replace('/', "::"))),
            };
            suites.entry(suite).or_default().push(names);
        }
        let crates = (!crates.is_empty())
            .then(|| format!("(({}) - (package(=suture) & kind(test)))", crates.join(" | ")));
        let suites = suites
            .iter()
            .map(|(suite, names)| format!("(binary_id(=suture::{suite}) & test(/^({})/))", names.join("|")));
        crates.into_iter().chain(suites).collect::<Vec<_>>().join(" | ")
    }

    fn unmatched(&self) -> Vec<String> {
        let patterns = self.rows.iter().flat_map(|row| &row.patterns);
        let patterns = patterns.filter(|pattern| !self.files.iter().any(|path| matches(pattern, path)));
        let tests = self.rows.iter().flat_map(|row| &row.tests).filter(|test| {
            !self.packages.contains(*test) && !self.end_to_end.iter().any(|known| matches(test, known))
        });
        let patterns = patterns.map(|pattern| format!("{TABLE}: `{pattern}` matches no file"));
        patterns
            .chain(tests.map(|test| format!("{TABLE}: `{test}` is no crate, and matches no test")))
            .collect()
    }
}

/// The suite of an end-to-end test's file, and its `SUITE/NAME` if it is a module or a scenario.
fn suite_and_name(path: &str) -> Option<(&str, Option<String>)> {
    let inner = path.strip_prefix(SUITES)?;
    let scenario = inner.strip_prefix(SCENARIOS).and_then(|file| file.strip_suffix(".sh"));
    let module = inner.strip_suffix(".rs").map(str::to_owned);
    Some((inner.split_once('/')?.0, scenario.map(|name| format!("workflow/{name}")).or(module)))
}

/// Expands each `{a,b}`.
fn alternatives(word: &str) -> Vec<String> {
    let Some((before, (choices, after))) =
        word.split_once('{').and_then(|(before, rest)| Some((before, rest.split_once('}')?)))
    else {
        return vec![word.to_owned()];
    };
    choices.split(',').flat_map(|choice| alternatives(&format!("{before}{choice}{after}"))).collect()
}

/// In a pattern, `*` stands for any text.
fn matches(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == text };
    text.strip_prefix(start)
        .is_some_and(|text| (0..=text.len()).any(|at| text.get(at..).is_some_and(|end| matches(rest, end))))
}

fn walk(root: &Path, folder: &str, files: &mut Vec<String>) {
    for entry in fs::read_dir(root.join(folder)).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if !entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            files.push(format!("{folder}{name}"));
        } else if !matches!(name.as_str(), ".git" | "target" | "out") {
            walk(root, &format!("{folder}{name}/"), files);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tree(table: &str) -> Tree {
        let suites =
            "cli/main.rs cli/help.rs cli/shell.rs workflow/scenarios/fix_a.sh workflow/scenarios/leave.sh";
        let others = "README.md crates/core/a/Cargo.toml crates/core/a/src/go.rs crates/core/b/Cargo.toml";
        let files = suites.split(' ').map(|file| format!("{SUITES}{file}"));
        let read = |path: &str| match path.split('/').collect::<Vec<_>>()[..] {
            [.., name, "Cargo.toml"] => format!("name = \"{name}\""),
            [.., "shell.rs"] => String::new(),
            _ => "#[test]".to_owned(),
        };
        Tree::new(table, files.chain(others.split(' ').map(str::to_owned)).collect(), read)
    }

    #[test]
    fn the_first_matching_row_selects_and_an_unknown_file_selects_everything() {
        let tree = tree("*/a/src/go*\n  workflow/fix_*\n*/a/*\n  cli/{main,help}\n  b\n*.md\n  none");
        let selected = |path: &str| tree.select(path).map(|tests| tests.join(" "));
        assert_eq!(selected("crates/core/a/src/go.rs").unwrap(), "rdeps:a workflow/fix_*");
        assert_eq!(selected("crates/core/a/src/lib.rs").unwrap(), "rdeps:a cli/main cli/help b");
        assert_eq!(selected("crates/core/a/tests/x.rs").unwrap(), "a");
        assert_eq!(selected("README.md").unwrap(), "");
        assert_eq!([selected("Cargo.lock"), selected("crates/core/b/src/lib.rs")], [None, None]);
        for (file, test) in [
            ("cli/help.rs", "cli/help"),
            ("cli/shell.rs", "cli"),
            ("cli/snapshots/a.snap", "cli"),
            ("workflow/scenarios/leave.sh", "workflow/leave"),
            ("workflow/machine.sh", "workflow"),
        ] {
            assert_eq!(selected(&format!("{SUITES}{file}")).unwrap(), test);
        }
    }

    #[test]
    fn a_crate_brings_its_dependents_but_only_the_listed_end_to_end_tests() {
        let selected = ["rdeps:a", "b", "cli/main", "cli/help", "workflow/fix_*"].map(str::to_owned).into();
        assert_eq!(
            tree("").filter(&selected),
            "((package(=b) | rdeps(=a)) - (package(=suture) & kind(test))) \
             | (binary_id(=suture::cli) & test(/^(help::|[^:]*$)/)) \
             | (binary_id(=suture::workflow) & test(/^(throwaway_machine::fix_a$)/))"
        );
    }

    #[test]
    fn patterns_and_tests_that_match_nothing_are_found() {
        assert_eq!(tree("README.md crates/*\n  a cli workflow/fix_*").unmatched(), [""; 0]);
        assert_eq!(tree("{README,GONE}.md\n  c cli/{help,shell} workflow/team_*").unmatched().len(), 4);
    }
}
