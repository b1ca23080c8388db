//! Compiles some source files of a jar in the sandbox, without and with a fix. No build of the project runs.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use suture_classes::graft::{self, Files, Mismatch};
use suture_classes::jar::Jar;
use suture_text::page::clean;

use super::sources::{files, write};
use crate::changes::{Changes, Content, read};
use crate::error::{BuildError, PackageError, PortError};
use crate::package::{tool, watched};
use crate::sandbox::{self, Mount, Sandbox};
use crate::wrappers;

const OPTIONS: &str = "-J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC -J-XX:-UsePerfData -g -nowarn -proc:none \
    -implicit:none -sourcepath /none -encoding UTF-8 -Xlint:-options";
/// Current compilers make no older class files, and no older JVM can be patched.
const OLDEST_JAVA: u16 = 8;
/// The major version of a class file is that of Java plus this.
const MAJOR_OFFSET: u16 = 44;

pub(super) fn is_java(file: &Path) -> bool {
    file.extension().is_some_and(|end| end == "java")
}

fn failed() -> impl FnOnce(std::io::Error) -> BuildError {
    BuildError::doing("compiling the fix")
}

/// The options for the language, and the source files with their contents.
type Job = (String, Vec<(PathBuf, Content)>);

pub(super) struct Compiler {
    home: PathBuf,
    /// Most trials repeat the files of an earlier one.
    made: RefCell<BTreeMap<Job, Files>>,
}

impl Compiler {
    /// That of `JAVA_HOME`, or else of `PATH`.
    pub(super) fn find() -> Result<Self, BuildError> {
        sandbox::require_sandbox()?;
        let named = std::env::var_os("JAVA_HOME").map(|home| Path::new(&home).join("bin/javac"));
        let program =
            named.into_iter().chain(wrappers::find("javac")).find_map(|path| path.canonicalize().ok());
        let home = program.and_then(|program| Some(program.ancestors().nth(2)?.to_owned()));
        Ok(Self::at(home.ok_or(PackageError::ToolMissing { name: "javac".to_owned() })?))
    }

    fn at(home: PathBuf) -> Self {
        Self { home, made: RefCell::default() }
    }

    /// The JDKs that are installed beside it, the newest first, unless other users can change them.
    pub(super) fn others(&self) -> Vec<Self> {
        let entries = self.home.parent().into_iter().flat_map(fs::read_dir).flatten().flatten();
        let mut homes: BTreeSet<_> = entries.flat_map(|entry| entry.path().canonicalize()).collect();
        homes.retain(|home| {
            let javac = home.join("bin/javac");
            *home != self.home && javac.is_file() && suture_os::owners::others_may_replace(&javac).is_none()
        });
        let feature = |jdk: &Self| jdk.version().split('.').next()?.parse::<u16>().ok();
        let mut all: Vec<_> = homes.into_iter().map(Self::at).collect();
        all.retain(|jdk| feature(jdk).is_some() && feature(jdk) != feature(self));
        all.sort_by_cached_key(|jdk| std::cmp::Reverse(feature(jdk)));
        all.dedup_by_key(|jdk| feature(jdk));
        all
    }

    /// A sandbox with the JDK, whose compiler is `$JAVAC`.
    pub(super) fn sandbox(&self) -> Sandbox {
        let mut sandbox = Sandbox::of_host();
        "bin conf jre lib release".split(' ').for_each(|part| sandbox.show(&self.home.join(part)));
        sandbox.set("JAVAC", self.home.join("bin/javac"));
        sandbox
    }

    pub(super) fn version(&self) -> String {
        let release =
            suture_text::properties::parse(&fs::read(self.home.join("release")).unwrap_or_default());
        release.get("JAVA_VERSION").map_or_default(|version| version.replace('"', ""))
    }

    /// The jar `old` with these changes of its source `trees`. A copy of it lies at `path`, beside its libraries.
    pub(super) fn rebuild(
        &self,
        (old, path): (&[u8], &Path),
        trees: &[PathBuf],
        changes: &Changes,
    ) -> Result<Vec<u8>, BuildError> {
        let jar = Jar::open(old, old.len() as u64).map_err(|error| failed()(std::io::Error::other(error)))?;
        let is_foreign = |file: &&PathBuf| {
            !is_java(file) && changes[*file][0].is_some() && jar.summary(&file.to_string_lossy()).is_none()
        };
        if let Some(file) = changes.keys().find(is_foreign) {
            return Err(PortError::Outside { file: file.display().to_string() }.into());
        }
        let major = |file: &PathBuf| {
            let class = jar.read(&file.with_extension("class").to_string_lossy()).ok()?;
            u16::from_be_bytes(*class.get(6..)?.first_chunk()?).checked_sub(MAJOR_OFFSET)
        };
        let java = changes.keys().filter_map(major).fold(OLDEST_JAVA, u16::max);
        let attempt = |language: String| {
            let mut changes = changes.clone();
            loop {
                let compile = |side: usize| {
                    let files = changes.iter().map(|(file, sides)| (file.clone(), sides[side].clone()));
                    let job = (language.clone(), files.collect());
                    if !self.made.borrow().contains_key(&job) {
                        let made = self.compile(&changes, side, &language, path)?;
                        self.made.borrow_mut().insert(job.clone(), made);
                    }
                    Ok::<_, BuildError>(self.made.borrow()[&job].clone())
                };
                let (twin, fixed) = (compile(0)?, compile(1)?);
                let constants = graft::changed_constants(&twin, &fixed);
                if !trees.iter().any(|tree| add_users(&mut changes, tree, &constants)) {
                    return graft::graft(&jar, &twin, &fixed).map_err(|Mismatch { path, why }| {
                        let stem = path.strip_suffix(".class").and_then(|name| name.split('$').next());
                        PortError::NoTwin {
                            file: stem.map_or(path.clone(), |stem| format!("{stem}.java")),
                            why,
                        }
                        .into()
                    });
                }
            }
        };
        match attempt(format!("--release {java}")) {
            // The project may have used the libraries of a newer JDK, or its internal classes.
            Err(BuildError::Port(PortError::NoTwin { .. })) => {
                attempt(format!("-source {java} -target {java}"))
            }
            result => result,
        }
    }

    /// The classes and resources of the old or the new side.
    fn compile(
        &self,
        changes: &Changes,
        side: usize,
        language: &str,
        jar: &Path,
    ) -> Result<Files, BuildError> {
        let scratch = tempfile::tempdir().map_err(failed())?;
        sandbox::files::directory(scratch.path(), 0o700).map_err(failed())?;
        let (work, mut made, mut list) = (scratch.path().join("work"), Files::new(), Vec::new());
        for (file, content) in changes.iter().filter_map(|(file, sides)| Some((file, sides[side].as_ref()?)))
        {
            if is_java(file) {
                write(&work.join("source").join(file), content).map_err(failed())?;
                list.push(file.display().to_string());
            } else {
                made.insert(file.display().to_string(), content.to_vec());
            }
        }
        if list.is_empty() {
            return Ok(made);
        }
        write(&work.join("list"), list.join("\n").as_bytes()).map_err(failed())?;
        let class_path =
            copy_libraries(jar, None, &work).and_then(|path| sandbox::files::hand_over(&work).map(|()| path));
        let mut sandbox = self.sandbox();
        sandbox.mount("/tmp/work", Mount::Writable(work.clone()));
        sandbox.set("CLASSPATH", class_path.map_err(failed())?);
        let script = format!(
            "cd /tmp/work/source && mkdir ../out && \"$JAVAC\" {OPTIONS} {language} -d ../out @../list"
        );
        let mut command = sandbox.shell(&script).map_err(failed())?;
        let output = watched(&mut |_| (), |watch, _| tool::output(watch, &mut command))?;
        if !output.status.success() {
            let log = String::from_utf8_lossy(&output.stderr);
            if let Some(wider) = with_exports(language, &log) {
                return self.compile(changes, side, &wider, jar);
            }
            let (file, said) = first_error(&log, &list[0]);
            return Err(if side == 0 {
                PortError::NoTwin { file, why: said }
            } else {
                PortError::Uncompilable { file, said }
            }
            .into());
        }
        for file in files(&work.join("out")) {
            let class = sandbox::files::read(&work, &Path::new("out").join(&file)).map_err(failed())?;
            made.insert(file.display().to_string(), class);
        }
        Ok(made)
    }
}

/// The options with the JDK's internal packages that the compiler has missed, if there are any new ones. `--release` allows none.
fn with_exports(language: &str, log: &str) -> Option<String> {
    const PACKAGES_MAX: usize = 20;
    let option = |line: &str| {
        let (package, rest) = line.trim().strip_prefix("(package ")?.split_once(" is declared in module ")?;
        let module = rest.split_once(", which does not export it")?.0;
        let is_name = |name: &&str| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '.');
        [package, module]
            .iter()
            .all(is_name)
            .then(|| format!(" --add-exports {module}/{package}=ALL-UNNAMED"))
    };
    let new: BTreeSet<_> = log.lines().filter_map(option).filter(|own| !language.contains(own)).collect();
    let is_possible =
        !language.starts_with("--release") && language.matches("--add-exports").count() < PACKAGES_MAX;
    (is_possible && !new.is_empty()).then(|| language.to_owned() + &String::from_iter(new))
}

/// Returns the class path: the jar itself, then those beside its `published` form, and then those beside it.
pub(super) fn copy_libraries(jar: &Path, published: Option<&Path>, work: &Path) -> std::io::Result<String> {
    let others = published.into_iter().chain([jar]).flat_map(|own| {
        let directory = suture_os::files::directory_of(own);
        let all = files(directory).into_iter().map(|file| directory.join(file));
        all.filter(move |file| file != own && file.extension().is_some_and(|end| end == "jar"))
    });
    let copy = |(at, file)| fs::copy(file, work.join(format!("{at}.jar"))).map(|_| format!("../{at}.jar"));
    Ok([jar.to_owned()]
        .into_iter()
        .chain(others)
        .enumerate()
        .map(copy)
        .collect::<Result<Vec<_>, _>>()?
        .join(":"))
}

/// Adds the unchanged files that mention a constant. Returns whether there were any.
fn add_users(changes: &mut Changes, tree: &Path, constants: &[String]) -> bool {
    let (before, all) = (changes.len(), if constants.is_empty() { BTreeSet::new() } else { files(tree) });
    for file in all.into_iter().filter(|file| is_java(file)) {
        let content = read(tree, &file);
        let text = String::from_utf8_lossy(content.as_deref().unwrap_or_default());
        if constants.iter().any(|name| text.contains(name)) {
            changes.entry(file).or_insert([content.clone(), content]);
        }
    }
    changes.len() > before
}

/// The file and the message of the first error.
pub(super) fn first_error(log: &str, default: &str) -> (String, String) {
    let mut lines = log.lines().skip_while(|line| log.contains(": error: ") && !line.contains(": error: "));
    let first = lines.next().unwrap_or_default();
    let symbol = lines.take(3).find_map(|line| line.trim().strip_prefix("symbol:")).unwrap_or_default();
    let file = first.split_once(".java:").map_or(default.to_owned(), |(stem, _)| format!("{stem}.java"));
    (clean(&file), clean(format!("{first:.300} {:.100}", symbol.trim()).trim()))
}
