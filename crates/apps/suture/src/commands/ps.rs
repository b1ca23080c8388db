//! `suture ps`: lists processes and the patches recorded in their memory.

use std::collections::BTreeSet;

use serde::Serialize;
use suture_host::engine::live::applied::PatchState;
use suture_host::engine::native::explanation::explain;
use suture_host::listing::{Process, fixes, outdated, process, unreadable};
use suture_host::{Failure, processes};
use suture_process::TargetProcess;
use suture_text::page::{Column, Look, Page, Tone};
use suture_workflow::fix;
use suture_workflow::patches::Sources;
use suture_workflow::scan::report::Report;

use super::short_way::{advisories, verdicts};
use super::symbols;
use crate::args::PsArgs;
use crate::console::Console;
use crate::exit::Exit;

#[derive(Serialize)]
struct Document {
    schema: u32,
    processes: Vec<Process>,
    #[serde(flatten)]
    report: Option<Report>,
}

pub(super) fn run(args: &PsArgs, console: &Console) -> Result<Exit, Failure> {
    let selection = args.processes.selection();
    let asked = !selection.is_empty();
    let pids = if asked { processes::chosen(&selection)? } else { processes::all()? };
    if args.symbols.is_some() && pids.len() != 1 {
        let what = format!("--symbols is for one process, and {} are chosen", pids.len());
        return Err(Failure::usage(what).help("choose one with --pid"));
    }
    let mut processes = Vec::new();
    let mut all_readable = true;
    for pid in pids {
        match TargetProcess::examine(pid) {
            Ok(target) => {
                if let Some(directory) = &args.symbols {
                    symbols::write(&target, directory)?;
                }
                processes.push(process(&target));
            }
            // A process that can't be examined is listed only if it was selected explicitly.
            Err(why) if asked => {
                all_readable = false;
                processes.push(unreadable(pid, explain(pid, &why).reason));
            }
            Err(_) => {}
        }
    }
    let report = args.outdated.then(|| judge(&mut processes, args, console)).transpose()?;
    if let Some(report) = report.as_ref().filter(|_| !asked) {
        let mut vulnerable = BTreeSet::<i32>::new();
        vulnerable.extend(
            report
                .verdicts
                .iter()
                .filter(|row| row.fixed_in.is_some() || row.next.is_some())
                .flat_map(|row| &row.pids),
        );
        processes.retain(|process| !process.outdated.is_empty() || vulnerable.contains(&process.pid));
    }
    let document = Document { schema: 1, processes, report };
    console.answer(&document, |look| text(&document, look))?;
    Ok(if all_readable { Exit::Done } else { Exit::TargetRefused })
}

fn judge(processes: &mut [Process], args: &PsArgs, console: &Console) -> Result<Report, Failure> {
    let sources = Sources {
        advisories: advisories(args.advisories.as_deref())?,
        cache: Sources::CACHE.into(),
        ..Sources::default()
    };
    let fixes = fixes::read(&args.bundles, &fix::bundle_directories(), Some(&args.place.cases))?;
    outdated::mark(processes, &fixes)?;
    let pids: Vec<_> = processes.iter().map(|process| process.pid).collect();
    Ok(fix::verdicts(&pids, &fixes, &sources, console))
}

fn text(Document { processes, report, .. }: &Document, look: &Look) -> String {
    const ID_DIGITS: usize = 12;
    const UNFINISHED: &str = "an operation is in progress or was interrupted: apply, toggle or revert again";
    let mut page = Page::new(*look);
    let cell = |text: &str, tone| (text.to_owned(), tone);
    let mut rows = Vec::new();
    for process in processes {
        let build = match process.builds.first() {
            Some(build) => build.build_id.as_str(),
            None if process.is_unknown => "unknown",
            None => "no build-id",
        };
        let short: String = build.chars().take(ID_DIGITS).collect();
        let state = process.why.clone().unwrap_or_else(|| can_be_patched(&process.lacks));
        rows.push(vec![
            cell(&process.pid.to_string(), Tone::Strong),
            cell(&process.name, Tone::Plain),
            cell(&short, Tone::Faint),
            cell(&state, if process.patchable == Some(false) { Tone::Faint } else { Tone::Plain }),
        ]);
        for file in &process.outdated {
            let tone = if file.security { Tone::Bad } else { Tone::Plain };
            rows.push(vec![
                cell("", Tone::Plain),
                cell("outdated", tone),
                cell("", Tone::Plain),
                cell(&file.text(process), Tone::Plain),
            ]);
        }
        for patch in &process.patches {
            let short: String = patch.id.chars().take(ID_DIGITS).collect();
            let state = match patch.state {
                PatchState::Partly => format!("on in {} of {} copies of", patch.copies_on, patch.copies),
                state if patch.copies > 1 => format!("{state} in {} copies of", patch.copies),
                state => format!("{state} in"),
            };
            // A patch may only add symbols for other patches.
            let functions = match &patch.functions[..] {
                [] => "replaces no function".to_owned(),
                functions => functions.join(", "),
            };
            let what = format!(
                "{state} {} since {}, by {}: {functions}",
                patch.name,
                local_time(patch.changed_at),
                patch.by,
            );
            let what = if patch.unfinished { format!("{what}; {UNFINISHED}") } else { what };
            let what = match patch.reapply {
                Some(why) => format!("{what}; {why}: apply it again"),
                None => what,
            };
            let tone = if patch.protects() { Tone::Good } else { Tone::Plain };
            rows.push(vec![
                cell("", Tone::Plain),
                cell("patch", Tone::Plain),
                cell(&short, Tone::Strong),
                cell(&what, tone),
            ]);
            for remaining in &patch.old_code {
                let empty = || cell("", Tone::Plain);
                rows.push(vec![
                    empty(),
                    cell("old code", Tone::Bad),
                    empty(),
                    cell(&remaining.to_string(), Tone::Plain),
                ]);
            }
        }
    }
    page.table(&[Column::Right, Column::Name, Column::Left, Column::Left], rows);
    if let Some(report) = report {
        verdicts::report(&mut page, report, &|_| false);
    }
    page.finish()
}

/// Describes a patchable process, and the inputs for a delta that its file lacks.
fn can_be_patched(lacks: &[&str]) -> String {
    if lacks.is_empty() {
        return "can be patched".to_owned();
    }
    let missing: Vec<String> = lacks.iter().map(|what| what.replace('-', " ")).collect();
    format!(
        "can be patched by a delta from a complete copy of its build; its file has no {}",
        missing.join(", no ")
    )
}

/// Formats a Unix time in the local zone, with its offset.
fn local_time(unix_s: u64) -> String {
    let time = i64::try_from(unix_s).ok().and_then(|seconds| jiff::Timestamp::from_second(seconds).ok());
    let zoned = time.map(|time| time.to_zoned_datetime(jiff::tz::TimeZone::system()));
    zoned.map_or_else(|| unix_s.to_string(), |time| time.strftime("%F %T%:z").to_string())
}
