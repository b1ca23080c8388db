//! `suture doctor [FILE|PID]`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use suture_host::diagnosis::{Diagnosis, examine};
use suture_host::engine::jvm;
use suture_host::{Failure, files, processes};
use suture_text::page::{Look, Page, Tone, grouped, listed};
use suture_workflow::doctor::{self, Status};

use crate::args::DoctorArgs;
use crate::console::{Console, Spinner};
use crate::exit::Exit;
use crate::output::{Kind, Output};

pub(super) fn run(args: &DoctorArgs, console: &Console) -> Result<Exit, Failure> {
    if let Some(path) = &args.jvm_agent {
        return write_agent(path, console);
    }
    let named = match &args.target {
        Some(target) => target,
        None if args.processes.selection().is_empty() => return machine(console),
        None => &PathBuf::from(processes::of_one_program(&args.processes.selection())?.to_string()),
    };
    let progress = Spinner::start("looking at each function");
    let document = examine(named)?;
    drop(progress);
    console.answer(&document, |look| text(&document, look))?;
    Ok(match &document.process {
        _ if document.ready => Exit::Done,
        Some(process) if process.patchable == Some(false) => Exit::TargetRefused,
        _ => Exit::NotHot,
    })
}

fn machine(console: &Console) -> Result<Exit, Failure> {
    let checkup = doctor::examine();
    console.answer(&checkup, |look| {
        let mut page = Page::new(*look);
        for check in &checkup.checks {
            let (tone, word) = match check.status {
                Status::Ok => (Tone::Good, "ok     "),
                Status::Warning => (Tone::Plain, "warning"),
                Status::Failed => (Tone::Bad, "failed "),
            };
            page.prose(0, word, tone, &format!("{}: {}", check.name, check.found));
            if let Some(remedy) = &check.remedy {
                page.prose(word.len() + 1, "help:", Tone::Good, remedy);
            }
        }
        page.finish()
    })?;
    Ok(if checkup.ready { Exit::Done } else { Exit::NotHot })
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

fn text(document: &Diagnosis, look: &Look) -> String {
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
fn functions(document: &Diagnosis, page: &mut Page, indent: usize) {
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
