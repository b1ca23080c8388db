//! Puts tests into as few programs as possible. Each test gets exactly the declarations that it has in its own release.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use super::{Kind, Needs, Package, Place};

/// The variable that tells a program which of several tests with one name to run.
const VARIANT: &str = "SUTURE_TEST_VARIANT";

/// Tests that are compiled together. They go by their positions in [`Package::tests`].
#[derive(Debug, Default)]
pub(crate) struct Program {
    tests: BTreeMap<usize, Needs>,
    /// The suite and the place of each declaration, by its digest. Only the first is compiled.
    places: BTreeMap<u64, BTreeSet<(usize, Place)>>,
}

impl Package {
    /// A program with as many of these tests as fit, and those that need a broken part, with the compiler's message.
    pub(crate) fn program(&self, tests: &[usize]) -> (Program, BTreeMap<usize, String>) {
        let (mut program, mut dropped, mut indexes) = (Program::default(), BTreeMap::new(), BTreeMap::new());
        for &test in tests {
            let (number, name) = &self.tests[test];
            let suite = &self.suites[number];
            match suite.needs(indexes.entry(number).or_insert_with(|| suite.index()), name) {
                Ok(needs) if program.tests.values().all(|other| needs.agrees_with(other)) => {
                    for (digest, place) in &needs.places {
                        program.places.entry(*digest).or_default().insert((*number, *place));
                    }
                    program.tests.insert(test, needs);
                }
                Ok(_) => {}
                Err(why) => drop(dropped.insert(test, why)),
            }
        }
        (program, dropped)
    }

    /// Leaves out the parts that the compiler's output blames. Returns whether any of them is new.
    pub(crate) fn blame(&mut self, program: &Program, output: &str) -> bool {
        let place = |line: &str| {
            let (path, rest) = line.split_once(".go:").filter(|_| !line.starts_with('\t'))?;
            let (suite, name) = path.rsplit('/').next()?.strip_prefix("suture")?.split_once('-')?;
            let (suite, at): (usize, usize) = (suite.parse().ok()?, name.split('-').next()?.parse().ok()?);
            let (position, message) = rest.split_once(": ")?;
            let (number, mut end) = (position.split(':').next()?.parse::<usize>().ok()?, 0);
            let part = self.suites.get(&suite)?.files.get(at)?.1.parts.iter().position(|part| {
                end += part.text.split_inclusive('\n').count();
                number <= end
            })?;
            Some(((suite, (at, part)), message.to_owned()))
        };
        let mut found: Vec<_> = output.lines().filter_map(place).collect();
        // For a package that can't be loaded, Go prints the chain of imports instead of a position.
        let chains =
            output.lines().zip(output.lines().skip(1)).filter(|(head, _)| head.starts_with("package "));
        for path in chains.filter_map(|(_, line)| line.strip_prefix("\timports ")?.split([':', ' ']).next()) {
            for (number, suite) in &self.suites {
                for (at, (_, file)) in suite.files.iter().enumerate() {
                    let import = file.parts.iter().position(|part| {
                        matches!(part.kind, Kind::Import(_)) && part.text.contains(&format!("\"{path}\""))
                    });
                    found.extend(import.map(|part| ((*number, (at, part)), path.to_owned())));
                }
            }
        }
        let mut is_new = false;
        for (blamed, message) in found {
            let copies = program.places.values().filter(|all| all.contains(&blamed)).flatten();
            for (number, place) in copies.chain([&blamed]) {
                if let Some(suite) = self.suites.get_mut(number) {
                    is_new |= suite.broken.insert(*place, message.clone()).is_none();
                }
            }
        }
        is_new
    }
}

impl Needs {
    /// Whether each word means the same for both tests. Only a name that they share may have two declarations.
    fn agrees_with(&self, other: &Self) -> bool {
        let is_own =
            |word: &str| [self, other].iter().all(|test| test.own.as_ref().is_some_and(|own| own.0 == word));
        let agrees = |(word, meaning): (&String, _)| {
            other.meanings.get(word).is_none_or(|theirs| theirs == meaning || is_own(word))
        };
        self.meanings.iter().all(agrees)
    }
}

impl Program {
    pub(crate) fn tests(&self) -> Vec<usize> {
        self.tests.keys().copied().collect()
    }

    /// Whether it has declarations in the tested package itself.
    pub(crate) fn is_inside(&self, package: &Package) -> bool {
        let mut files =
            self.places.values().flatten().map(|(suite, (at, _))| &package.suites[suite].files[*at]);
        files.any(|(_, file)| !file.package.ends_with("_test"))
    }

    /// Its tests, divided by their startup code, and also by their suites if `by_suite`.
    pub(crate) fn split(&self, package: &Package, by_suite: bool) -> Vec<Vec<usize>> {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for (test, needs) in &self.tests {
            let suite = by_suite.then_some(package.tests[*test].0);
            groups.entry((suite, &needs.computed)).or_default().push(*test);
        }
        groups.into_values().collect()
    }

    /// The shell's assignment that selects a test among those with its name. It is the same for equal tests.
    pub(crate) fn variant(&self, test: usize) -> String {
        format!("{VARIANT}={:x}", self.tests[&test].own.as_ref().map_or(0, |(_, digest)| *digest))
    }

    /// The names and texts of the files to compile. Each line keeps its number.
    pub(crate) fn files(&self, package: &Package) -> Vec<(String, String)> {
        let mut variants = BTreeMap::<_, BTreeSet<_>>::new();
        for (name, digest) in self.tests.values().filter_map(|needs| needs.own.as_ref()) {
            variants.entry(name).or_default().insert(*digest);
        }
        variants.retain(|_, digests| digests.len() > 1);
        let mut kept = BTreeMap::<_, BTreeMap<_, _>>::new();
        for (digest, (suite, (file, part))) in
            self.places.iter().filter_map(|(digest, all)| Some((digest, all.first()?)))
        {
            kept.entry((*suite, *file)).or_default().insert(*part, *digest);
        }
        let (mut files, mut dispatchers) = (Vec::new(), BTreeMap::new());
        for ((number, at), kept) in kept {
            let (suite, mut text) = (&package.suites[&number], String::new());
            let file = &suite.files[at].1;
            let imports: BTreeSet<_> =
                kept.keys().flat_map(|part| file.imports(&file.parts[*part])).collect();
            for (index, part) in file.parts.iter().enumerate() {
                match (&part.kind, kept.get(&index)) {
                    (Kind::Function(name), Some(digest)) if variants.contains_key(name) => {
                        let own = format!("suture{digest:x}");
                        text += &part.text.replacen(&format!("func {name}("), &format!("func {own}("), 1);
                        dispatchers.entry(&file.package).or_insert_with(BTreeSet::new).insert(name);
                    }
                    (Kind::Frame, _) | (_, Some(_)) => text += &part.text,
                    _ if imports.contains(&index) && !suite.broken.contains_key(&(at, index)) => {
                        text += &part.text;
                    }
                    _ => text += &"\n".repeat(part.text.matches('\n').count()),
                }
            }
            files.push((format!("suture{number}-{at}-{}", file.name), text));
        }
        for (at, (clause, names)) in dispatchers.into_iter().enumerate() {
            let mut text = format!("package {clause}\nimport (sutureOS \"os\"; \"testing\")\n");
            for name in names {
                let _ = writeln!(text, "func {name}(t *testing.T) {{ switch sutureOS.Getenv({VARIANT:?}) {{");
                for digest in &variants[name] {
                    let _ = writeln!(text, "case \"{digest:x}\": suture{digest:x}(t)");
                }
                text += "default: t.Skip() } }\n";
            }
            files.push((format!("suture-variants{at}_test.go"), text));
        }
        files
    }
}
