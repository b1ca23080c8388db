//! Finds obstacles to patching before a patch is needed.

use std::path::{Path, PathBuf};

use serde::Serialize;
use suture_classes::jar;
use suture_delta::Refusal;
use suture_diff::ready::{self, Readiness};
use suture_elf::Build;
use suture_elf::runtime::{GoBuildInfo, Runtime};
use suture_go::GoBuild;
use suture_process::{Patchability, TargetProcess};

use crate::comparison::unsupported_runtime;
use crate::engine::jvm;
use crate::engine::native::explanation;
use crate::{Failure, files};

/// Why a program can't be patched, if that follows from its version of Go, such as `go1.13`.
pub fn untested_go(version: &str, program: &str) -> Option<String> {
    GoBuildInfo { version, modules: "" }.untested(program)
}

/// What stands in the way of a patch.
#[derive(Default, Serialize)]
pub struct Diagnosis {
    /// The version of this document.
    pub schema: u32,
    /// Whether a patch can be made and, for a process, applied.
    pub ready: bool,
    /// The process, if one was named.
    pub process: Option<Process>,
    /// The path of the program.
    pub file: String,
    /// Its build-id.
    pub build_id: Option<String>,
    /// The file's package, which `suture build` can rebuild with everything in `missing`.
    pub package: Option<String>,
    /// The toolchain of a Go program.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub go: Option<String>,
    /// The jars of a JVM. For a jar itself, the list is empty.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jars: Option<Vec<String>>,
    /// The inputs for a delta that the file lacks.
    pub missing: Vec<Refusal>,
    /// How many functions it has.
    pub functions: usize,
    /// The functions that can't be replaced while the program runs.
    pub closed: Vec<Refusal>,
}

/// A process that was examined.
#[derive(Serialize)]
pub struct Process {
    /// Its id.
    pub pid: i32,
    /// Its name.
    pub name: String,
    /// Whether a patch could be applied; `null` if that is unknown without attaching.
    pub patchable: Option<bool>,
    /// The reason if it is not known to be.
    pub why: Option<String>,
    /// Whether it has a runtime that takes no patch.
    #[serde(skip)]
    pub is_foreign: bool,
}

/// Examines a file, or the process whose id stands in place of a path.
pub fn examine(named: &Path) -> Result<Diagnosis, Failure> {
    let pid = named.to_str().and_then(|text| text.parse::<i32>().ok()).filter(|_| !named.exists());
    let (process, path, content) = match pid {
        Some(pid) => {
            let (process, path) = examined(pid)?;
            (Some(process), path, PathBuf::from(format!("/proc/{pid}/exe")))
        }
        None if !named.exists() => {
            return Err(Failure::usage(format!("there is no file `{}`", named.display()))
                .help("name a file, or the id of a process: `suture ps --name NAME` shows the ids"));
        }
        None => (None, named.canonicalize().unwrap_or_else(|_| named.to_owned()), named.to_owned()),
    };
    let content = files::read_build(&content, "the program")?;
    let is_jvm = process.as_ref().is_some_and(|process| jvm::obstacle(process.pid).is_some());
    if is_jvm || jar::is_one(&content) && Runtime::of_file(&content) == Some(Runtime::Jvm) {
        return of_java(process, &path, &content);
    }
    let build = Build::parse(&content);
    let of_process =
        process.as_ref().filter(|process| process.is_foreign).and_then(|process| process.why.clone());
    let (foreign, go) = match (Runtime::of_file(&content), &build) {
        (Some(Runtime::Go), Ok(build)) => (
            suture_go::obstacle(GoBuild { build, file: &content }, "it"),
            GoBuildInfo::of_build(build).map(|info| info.version.to_owned()),
        ),
        (runtime, _) => (runtime.map(|runtime| unsupported_runtime(runtime.reason("it"))), None),
    };
    let foreign = of_process.map(unsupported_runtime).or(foreign);
    let Readiness { missing, functions, closed } = match (&foreign, &build) {
        (Some(refusal), _) => Readiness { missing: vec![refusal.clone()], ..Readiness::default() },
        (None, _) if go.is_some() => Readiness::default(),
        (None, Ok(build)) => ready::examine(build),
        (None, Err(error)) => {
            return Err(Failure::usage(format!("`{}` can't be read", path.display()))
                .why(error)
                .help("name a linked executable or shared library for x86-64 Linux, or a process"));
        }
    };
    let package = if missing.is_empty() && go.is_none() || foreign.is_some() { None } else { package(&path) };
    let can_be_made = missing.is_empty() || package.is_some();
    let is_open = process.as_ref().is_none_or(|process| process.patchable != Some(false));
    Ok(Diagnosis {
        schema: 1,
        ready: can_be_made && is_open,
        process,
        file: path.display().to_string(),
        build_id: build.ok().and_then(|build| build.id()),
        package,
        go,
        jars: None,
        missing,
        functions,
        closed,
    })
}

/// A jar needs no preparation. A JVM has to take an agent.
fn of_java(mut process: Option<Process>, path: &Path, content: &[u8]) -> Result<Diagnosis, Failure> {
    let (mut build_id, mut jars) = (None, Vec::new());
    if let Some(process) = &mut process {
        process.why =
            jvm::obstacle(process.pid).flatten().map(|refusal| format!("{refusal}; {}", refusal.help));
        process.patchable = Some(process.why.is_none());
        jars = jvm::modules(process.pid).into_iter().map(|jar| jar.path).collect();
    } else {
        let jar = jar::Jar::open(content, content.len() as u64);
        build_id = Some(
            jar.map_err(|error| {
                Failure::usage(format!("`{}` can't be read", path.display()))
                    .why(&error)
                    .help("name a whole jar")
            })?
            .build_id(),
        );
    }
    let ready = process.as_ref().is_none_or(|process| process.why.is_none());
    let (file, jars) = (path.display().to_string(), Some(jars));
    Ok(Diagnosis { schema: 1, ready, process, file, build_id, jars, ..Diagnosis::default() })
}

/// Examines a process without attaching. Also returns the original path of its executable.
fn examined(pid: i32) -> Result<(Process, PathBuf), Failure> {
    let target = TargetProcess::examine(pid).map_err(|refusal| {
        explanation::because(Failure::by_target(format!("process {pid} can't be examined")), pid, &refusal)
    })?;
    let (patchable, why) = match target.patchability() {
        Patchability::Clear => (Some(true), None),
        Patchability::Open(why) => (None, Some(why)),
        Patchability::Blocked(refusal) => (Some(false), Some(refusal.to_string())),
    };
    let program = target.modules.iter().find(|module| module.is_executable);
    let path = program.map_or_default(|module| module.path.trim_end_matches(" (deleted)"));
    let is_foreign = target.unsupported_runtime().is_some();
    Ok((
        Process { pid, name: suture_os::process::name(pid), patchable, why, is_foreign },
        PathBuf::from(path),
    ))
}

/// The package that owns `file`. Returns `None` without a supported package manager.
fn package(file: &Path) -> Option<String> {
    let mut known = suture_builder::installed(&[file.to_owned()]).ok()?;
    known.remove(file).map(|installed| installed.package)
}
