//! Compiles the test class that a commit changes against a jar, and runs its changed methods with `JUnit`'s launcher.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Instant;

use suture_advisory::recipe::is_inner_path;
use suture_classes::jar::Jar;
use suture_proposal::upstream::TestOutcome;

use super::javac::{Compiler, copy_libraries, first_error};
use super::sources::write;
use crate::changes::{Changes, TestFile, java_tests, read};
use crate::error::BuildError;
use crate::package::watched;
use crate::sandbox::{Mount, files};
use crate::test_run::{self, Outcomes, not_run};
use crate::wrappers::quoted;

/// It has the engines for `JUnit` 3 to 5, and runs on Java 8.
pub(super) const LAUNCHER: &str = "org.junit.platform:junit-platform-console-standalone:1.13.4";
const SOURCE: &str = "/tmp/work/source";
const RELEASE: &str = "release.jar";
const QUICK_START: &str = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData";

/// The directory of the default package.
fn source_path(file: &Path) -> Option<PathBuf> {
    let root = java_tests(file)?;
    Some(if file.starts_with(root.join("java")) { root.join("java") } else { root.to_owned() })
}

/// The name of the class in a file.
fn class(file: &Path) -> Option<String> {
    let inner = file.strip_prefix(source_path(file)?).ok()?.with_extension("");
    Some(inner.to_str()?.replace('/', "."))
}

/// The lines of each test method, from its annotations to the brace with its own indentation.
fn methods(text: &str) -> BTreeMap<&str, Vec<&str>> {
    let (mut all, mut lines, mut annotations) = (BTreeMap::new(), text.lines(), Vec::new());
    while let Some(line) = lines.next() {
        let code = line.trim();
        annotations.extend(code.starts_with('@').then_some(code));
        let head = code.split_once("void ").and_then(|(_, rest)| rest.split_once('('));
        let Some((name, _)) = head.filter(|(name, _)| name.chars().all(|c| c.is_alphanumeric() || c == '_'))
        else {
            continue;
        };
        let (end, mut method) = (
            format!("{}}}", &line[..line.len() - line.trim_start().len()]),
            std::mem::take(&mut annotations),
        );
        let is_test = name.starts_with("test") || method.iter().any(|annotation| annotation.contains("Test"));
        method.push(code);
        if !code.ends_with(['}', ';']) {
            method.extend(lines.by_ref().take_while(|line| line.trim_end() != end).map(str::trim));
        }
        all.extend(is_test.then_some((name, method)));
    }
    all
}

/// The class of a file, with the tests that it adds and then those that it alters.
pub fn changed_tests(file: &TestFile) -> Option<(String, Vec<String>)> {
    let texts = file.texts();
    let [old, new] = texts.each_ref().map(|text| methods(text));
    let mut names: Vec<_> = new.keys().copied().filter(|name| old.get(name) != new.get(name)).collect();
    names.sort_by_key(|name| old.contains_key(name));
    Some((class(&file.path)?, names.into_iter().map(str::to_owned).collect()))
}

/// The file whose class runs the tests of another: that file itself, or the first class beside it that completes an abstract one.
fn concrete(source: &Path, file: &Path) -> PathBuf {
    let words = |file: &Path| {
        let text = String::from_utf8_lossy(&read(source, file).unwrap_or_default()).into_owned();
        let all = text.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|word| !word.is_empty());
        all.fold(String::from(" "), |all, word| all + word + " ")
    };
    let name = |file: &Path| file.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    let is_abstract = |file: &Path| words(file).contains(&format!(" abstract class {} ", name(file)));
    let (directory, mut pending) = (suture_os::files::directory_of(file), VecDeque::from([file.to_owned()]));
    let mut others: Vec<_> =
        super::sources::files(&source.join(directory)).iter().map(|own| directory.join(own)).collect();
    while let Some(next) = pending.pop_front() {
        if !is_abstract(&next) {
            return next;
        }
        let extends = |own: &mut PathBuf| {
            words(own).contains(&format!(" class {} extends {} ", name(own), name(&next)))
        };
        pending.extend(others.extract_if(.., extends));
    }
    file.to_owned()
}

/// A file of tests, with what it may need from upstream's later code.
pub struct Suite<'a> {
    /// The tests.
    pub file: &'a TestFile,
    /// The source files that upstream has added, and that the tested jar lacks.
    pub added: &'a Changes,
    /// The jar of the release that has these tests. They are compiled against it if the tested jar doesn't suffice.
    pub release: &'a [u8],
    /// If the tested jar is a release, where that lies beside the jars that it requires.
    pub published: Option<&'a Path>,
}

/// Runs tests of one file. `jar` lies beside the libraries of the tests.
pub(super) fn run(
    compiler: &Compiler,
    jar: &Path,
    suite @ &Suite { file, .. }: &Suite<'_>,
    names: &[&str],
    deadline: Instant,
) -> Result<Outcomes, BuildError> {
    watched(&mut |_| (), |watch, _| {
        let failed = || BuildError::doing("running the tests");
        let scratch = tempfile::tempdir().map_err(failed())?;
        let (work, mut sandbox) = (scratch.path().join("work"), compiler.sandbox());
        let (root, libraries) = lay_out(suite, jar, &work).map_err(failed())?;
        let main = concrete(&work.join("source"), &file.path);
        let class = class(&main).unwrap_or_default();
        test_run::provide(&mut sandbox, &work).map_err(failed())?;
        sandbox.mount(
            "/tmp/classes",
            Mount::Writable(files::writable(scratch.path().join("classes")).map_err(failed())?),
        );
        let sources = Path::new(SOURCE).join(source_path(&file.path).unwrap_or_default());
        sandbox.set(
            "CLASSPATH",
            format!(
                "/tmp/classes:{}:{}:{}",
                root.join("resources").display(),
                sources.display(),
                libraries.replace("../", "/tmp/work/")
            ),
        );
        let script = format!(
            "\"$JAVAC\" -J{} -nowarn -proc:none -encoding UTF-8 -d /tmp/classes -sourcepath {}:{}:/tmp/work/added {}",
            QUICK_START.replace(' ', " -J"),
            quoted(&sources),
            quoted(&root.with_file_name("test/java")),
            quoted(&Path::new(SOURCE).join(&main))
        );
        let compile = |script: &str| test_run::compile(watch, (&sandbox, script), deadline).map_err(failed());
        let own = compile(&script)?;
        let is_foreign = own.is_err();
        // The classes of a failed attempt would keep the compiler from making those that they use.
        if let Err(output) = own
            && compile(&format!("rm -rf /tmp/classes/*; CLASSPATH=/tmp/work/{RELEASE}:$CLASSPATH {script}"))?
                .is_err()
        {
            let (_, said) = first_error(&output.replace(&format!("{}/", sources.display()), ""), "");
            let outcome = not_run(&format!("it doesn't compile: {said}"));
            return Ok(names.iter().map(|name| ((*name).to_owned(), outcome.clone())).collect());
        }
        // Tests name their files by paths from the directory of their module.
        let top = if root.parent().is_some_and(|own| own.ends_with("src")) {
            suture_os::files::directory_of(&root)
        } else {
            &root
        };
        let outcome = |name: &&str| {
            let script = format!(
                "cd /var/tmp && ln -sf {} . && \"${{JAVAC%c}}\" {QUICK_START} -ea org.junit.platform.console.ConsoleLauncher \
                 execute --disable-banner --details=summary --select-class={} --include-methodname={}",
                quoted(top),
                quoted(class.as_ref()),
                quoted(format!(".*#{name}").as_ref())
            );
            let has_run =
                |said: &str| said.contains(" tests successful") && !said.contains(" 0 tests successful");
            let (outcome, said) = test_run::outcome(watch, (&sandbox, &script), (deadline, true), &has_run)?;
            let unlinked = said
                .first()
                .and_then(|said| link_error(said))
                .filter(|_| is_foreign && outcome == TestOutcome::Failed);
            let why = unlinked.map(|error| format!("it needs code that this version lacks: {error}"));
            Ok(((*name).to_owned(), why.map_or(outcome, |why| not_run(&why))))
        };
        names.iter().map(outcome).collect::<io::Result<Outcomes>>().map_err(failed())
    })
}

/// The first error with which the JVM has refused to link a class.
fn link_error(output: &str) -> Option<&str> {
    const ERRORS: [&str; 7] = [
        "AbstractMethod",
        "IllegalAccess",
        "IncompatibleClassChange",
        "NoClassDefFound",
        "NoSuchField",
        "NoSuchMethod",
        "Verify",
    ];
    let start = ERRORS.iter().filter_map(|name| output.find(&format!("java.lang.{name}Error"))).min()?;
    output[start..].lines().next()
}

/// Fills `work`. Returns the directory of the tests as the sandbox sees it, and the class path of the jars.
fn lay_out(
    &Suite { file, added, release, published }: &Suite<'_>,
    jar: &Path,
    work: &Path,
) -> io::Result<(PathBuf, String)> {
    files::directory(suture_os::files::directory_of(work), 0o700)?;
    let (source, root) = (work.join("source"), java_tests(&file.path).unwrap_or(Path::new("")));
    for archive in &file.archives {
        let archive = Jar::open(&**archive, archive.len() as u64).map_err(io::Error::other)?;
        // All jars are on the class path.
        let is_needed = |name: &&str| {
            [root, &root.with_file_name("test")].iter().any(|own| Path::new(name).starts_with(own))
                && !name.ends_with("/module-info.java")
        };
        for name in archive.names().filter(|name| is_inner_path(name)).filter(is_needed) {
            write(&source.join(name), &archive.read(name).map_err(io::Error::other)?)?;
        }
    }
    for (path, [_, text]) in added {
        write(&work.join("added").join(path), text.as_deref().unwrap_or_default())?;
    }
    write(&work.join(RELEASE), release)?;
    write(&source.join(&file.path), file.sides[1].as_deref().unwrap_or_default())?;
    Ok((Path::new(SOURCE).join(root), copy_libraries(jar, published, work)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subclass_runs_the_tests_of_an_abstract_class() {
        let source = tempfile::tempdir().unwrap();
        for (name, head) in [
            ("Base", "public abstract class Base"),
            ("Alone", "abstract class Alone"),
            ("Half", "abstract class Half extends Base"),
            ("Other", "class Other extends Basement"),
            ("Whole", "class Whole\n    extends Half"),
        ] {
            write(&source.path().join(format!("test/p/{name}.java")), format!("{head} {{}}").as_bytes())
                .unwrap();
        }
        let runner = |name| class(&concrete(source.path(), format!("test/p/{name}.java").as_ref())).unwrap();
        assert_eq!(["Base", "Other", "Alone"].map(runner), ["p.Whole", "p.Other", "p.Alone"]);
    }

    #[test]
    fn only_new_and_changed_test_methods_count() {
        let text = |limit: u8, more: &str| {
            let text = format!(
                "class T {{\n  @Test(timeout = {limit})\n  void slow() {{\n    if (a) {{\n    }}\n  }}\n  \
                 void helper() {{ b({limit}); }}\n  @Test void same() {{ }}\n{more}}}\n"
            );
            Some(text.into_bytes().into())
        };
        let sides = [text(1, ""), text(2, "  public void testNew() throws Exception {\n    c();\n  }\n")];
        let tests = changed_tests(&TestFile::new(("core/src/test/java/org/T.java".into(), sides)));
        assert_eq!(tests, Some(("org.T".into(), vec!["testNew".into(), "slow".into()])));
        let classes = ["test/org/test/T.java", "java/org/test/T.java"].map(|file| class(file.as_ref()));
        assert_eq!(classes, [Some("org.test.T".into()), None]);
        let classes =
            ["test-jdk17", "test21", "testing"].map(|top| class(format!("src/{top}/java/T.java").as_ref()));
        assert_eq!(classes, [Some("T".into()), Some("T".into()), None]);
    }
}
