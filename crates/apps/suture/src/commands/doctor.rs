//! `suture doctor FILE|PID`: finds obstacles to patching before a patch is needed.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::Serialize;
use suture_classes::jar;
use suture_delta::Refusal;
use suture_diff::ready::{self, Readiness};
use suture_elf::Build;
use suture_elf::runtime::{GoBuildInfo, Runtime};
use suture_go::GoBuild;
use suture_host::Failure;
use suture_host::engine::jvm;
use suture_host::engine::live::explanation;
use suture_host::files;
use suture_host::processes;
use suture_process::{Patchability, TargetProcess};
use suture_text::page::{Look, Page, Tone, grouped, listed};

use super::comparison::unsupported_runtime;
use crate::args::DoctorArgs;
use crate::console::{Console, Progress};
use crate::exit::Exit;
use crate::output::{Kind, Output};

#[derive(Default, Serialize)]
struct Document {
    schema: u32,
    /// Whether a patch can be made and, for a process, applied.
    ready: bool,
    /// The process, if one was named.
    process: Option<Process>,
    file: String,
    build_id: Option<String>,
    /// The file's package, which `suture build` can rebuild with everything in `missing`.
    package: Option<String>,
    /// The toolchain of a Go program.
    #[serde(skip_serializing_if = "Option::is_none")]
    go: Option<String>,
    /// The jars of a JVM. For a jar itself, the list is empty.
    #[serde(skip_serializing_if = "Option::is_none")]
    jars: Option<Vec<String>>,
    /// The inputs for a delta that the file lacks.
    missing: Vec<Refusal>,
    /// How many functions it has.
    functions: usize,
    /// The functions that can't be replaced while the program runs.
    closed: Vec<Refusal>,
}

#[derive(Serialize)]
struct Process {
    pid: i32,
    name: String,
    /// Whether a patch could be applied; `null` if that is unknown without attaching.
    patchable: Option<bool>,
    why: Option<String>,
    /// Whether it has a runtime that takes no patch.
    #[serde(skip)]
    is_foreign: bool,
}

pub(super) fn run(args: &DoctorArgs, console: &Console) -> Result<Exit, Failure> {
    if let Some(path) = &args.jvm_agent {
        return write_agent(path, console);
    }
    let named = match &args.target {
        Some(target) => target,
        None => &PathBuf::from(processes::of_one_program(&args.processes.selection())?.to_string()),
    };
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
        None => (None, named.canonicalize().unwrap_or_else(|_| named.clone()), named.clone()),
    };
    let progress = Progress::start("looking at each function");
    let content = files::read_build(&content, "the program")?;
    let is_jvm = process.as_ref().is_some_and(|process| jvm::obstacle(process.pid).is_some());
    if is_jvm || jar::is_one(&content) && Runtime::of_file(&content) == Some(Runtime::Jvm) {
        drop(progress);
        return of_java(process, &path, &content, console);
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
    drop(progress);
    let package = if missing.is_empty() && go.is_none() || foreign.is_some() { None } else { package(&path) };
    let can_be_made = missing.is_empty() || package.is_some();
    let is_open = process.as_ref().is_none_or(|process| process.patchable != Some(false));
    let document = Document {
        schema: 1,
        ready: can_be_made && is_open,
        process,
        file: path.display().to_string(),
        build_id: build.ok().and_then(|build| build.build_id().map(hex::encode)),
        package,
        go,
        jars: None,
        missing,
        functions,
        closed,
    };
    console.answer(&document, |look| text(&document, look))?;
    Ok(match (is_open, can_be_made) {
        (false, _) => Exit::TargetRefused,
        (true, false) => Exit::NotHot,
        (true, true) => Exit::Done,
    })
}

/// Suture knows its own agent among the options of a JVM by its name.
fn write_agent(path: &Path, console: &Console) -> Result<Exit, Failure> {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    if !path.to_string_lossy().contains("suture") {
        return Err(Failure::usage("the path of the agent lacks the word `suture`")
            .help("name a file such as /opt/suture-agent.so"));
    }
    Output::new(&path, Kind::Build, [])?.write(jvm::AGENT)?;
    files::make_executable(&path)?;
    let option = format!("-agentpath:{}", path.display());
    console.answer(&serde_json::json!({"schema": 1, "option": option}), |_| {
        format!("start the JVM with {option}\n")
    })?;
    Ok(Exit::Done)
}

/// A jar needs no preparation. A JVM has to take an agent.
fn of_java(
    mut process: Option<Process>,
    path: &Path,
    content: &[u8],
    console: &Console,
) -> Result<Exit, Failure> {
    let (mut build_id, mut jars) = (None, Vec::new());
    if let Some(process) = &mut process {
        process.why =
            jvm::obstacle(process.pid).flatten().map(|refusal| format!("{refusal}; {}", refusal.help()));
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
    let document = Document { schema: 1, ready, process, file, build_id, jars, ..Document::default() };
    console.answer(&document, |look| text(&document, look))?;
    Ok(if ready { Exit::Done } else { Exit::TargetRefused })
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
    let path = program.map(|module| module.path.trim_end_matches(" (deleted)")).unwrap_or_default();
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

fn text(document: &Document, look: &Look) -> String {
    const INDENT: usize = 2;
    let mut page = Page::new(*look);
    if let Some(process) = &document.process {
        page.heading(&format!("process {} ({})", process.pid, process.name));
        let (tone, words) = match (&process.why, process.patchable) {
            (None, _) => (Tone::Good, "can be patched"),
            (Some(why), Some(false)) => (Tone::Bad, why.as_str()),
            (Some(why), _) => (Tone::Plain, why.as_str()),
        };
        page.prose(INDENT, "", tone, words);
    }
    page.heading(&document.file);
    for missing in &document.missing {
        page.prose(INDENT, &missing.code.to_string(), Tone::Bad, &missing.message);
        page.prose(INDENT, "help:", Tone::Good, &missing.help);
    }
    if let Some(package) = &document.package {
        let program = match &document.process {
            Some(process) => format!("--pid {}", process.pid),
            None => format!("--installed {}", document.file),
        };
        let words = format!(
            "it came with the package {package}: `suture build {program} --patch FILE` makes what is missing"
        );
        page.prose(INDENT, "", Tone::Good, &words);
    }
    match &document.go {
        _ if !document.missing.is_empty() => {}
        _ if document.jars.is_some() => {
            page.prose(
                INDENT,
                "",
                Tone::Good,
                "a jar needs no preparation: `suture diff --old JAR --new JAR` makes its delta",
            );
            for jar in document.jars.iter().flatten() {
                page.prose(INDENT, "jar:", Tone::Plain, jar);
            }
        }
        Some(version) => {
            let words = format!(
                "it was built with {}, and needs no flags: `suture build` builds it again from its source",
                version.escape_debug()
            );
            page.prose(INDENT, "", Tone::Good, &words);
        }
        None => functions(document, &mut page, INDENT),
    }
    page.finish()
}

/// Shows how many functions can be replaced, and groups the others by refusal code.
fn functions(document: &Document, page: &mut Page, indent: usize) {
    const NAMES_MAX: usize = 6;
    let open = document.functions - document.closed.len();
    let words = format!(
        "{} of {} functions can be replaced while it runs",
        grouped(open as u64),
        grouped(document.functions as u64)
    );
    page.prose(indent, "", Tone::Good, &words);
    let mut closed: BTreeMap<String, (&str, Vec<String>)> = BTreeMap::new();
    for refusal in &document.closed {
        let of_kind = closed.entry(refusal.code.to_string());
        of_kind.or_insert_with(|| (&refusal.help, Vec::new())).1.push(refusal.symbol.clone());
    }
    for (code, (help, names)) in closed {
        page.prose(indent, &format!("{code} ({})", names.len()), Tone::Plain, &listed(&names, NAMES_MAX));
        page.prose(indent, "help:", Tone::Good, help);
    }
}
