//! Prints the outcome of an operation, one row per process, as text or JSON.

use std::collections::BTreeMap;

use serde::Serialize;
use suture_delta::old_state::OldState;
use suture_delta::report::Report;
use suture_host::Failure;
use suture_host::engine::live::applied::OldCode;
use suture_host::engine::live::operate::Operated;
use suture_host::engine::live::outcome::{End, Frame, Outcome};
use suture_host::engine::live::patch_name::Part;
use suture_host::engine::live::row::{Replaced, Row, Unexamined};
use suture_text::page::{Column, Look, Page, Tone, grouped, listed};

use crate::console::Console;
use crate::exit::Exit;

/// The JSON output of `apply`, `toggle` and `revert`.
#[derive(Serialize)]
struct Document<'a> {
    schema: u32,
    results: Vec<Line<'a>>,
    /// How many processes could not be examined with `--all`.
    unexamined: usize,
    /// Whether new processes with the old state kept appearing, so that some may be left.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    incomplete: bool,
}

#[derive(Serialize)]
struct Line<'a> {
    pid: i32,
    name: &'a str,
    outcome: &'static str,
    /// Code of the refusal, otherwise `null`.
    code: Option<&'static str>,
    reason: Option<String>,
    help: Option<String>,
    pause_us: u64,
    /// How long hooks took, if any ran.
    #[serde(skip_serializing_if = "Option::is_none")]
    hooks_ms: Option<u32>,
    attempts: u32,
    /// The stack of the busy thread, innermost frame first.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    stack: &'a [Frame],
    /// Ids of the deltas that were taken out in the same stop (`--replace`).
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    replaced: Vec<&'a str>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    dropped: &'a [Replaced],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    old_code: &'a [OldCode],
    /// Only for a delta that is on.
    #[serde(skip_serializing_if = "Option::is_none")]
    old_state: Option<OldState>,
    #[serde(skip_serializing_if = "Option::is_none")]
    doubt: Option<String>,
}

const INDENT: usize = 4;
const GROWING: &str = "some processes may be left: new ones keep starting with the old code";
const GROWING_WHY: &str = "something starts them faster than `suture` can handle them";
const GROWING_HELP: &str =
    "handle the process that starts them first, or keep it from starting more, then try again";

/// The message that no process matched. `processes` describes those that were searched.
fn nobody(parts: &[Part<'_>], processes: &str) -> String {
    match parts {
        [Part::Id(id)] => format!("no {processes} has a patch whose id begins with {id}"),
        [Part::Every] => format!("no {processes} has a patch"),
        _ => format!("no {processes} uses this build or has this patch applied"),
    }
}

/// Prints the rows, and returns the worst exit code of all processes. No match is a success only if
/// every process could be examined. `parts` is the requested patch, and `is_on` says that it was to go on.
pub(super) fn answer(
    Operated { rows, unexamined }: &Operated,
    parts: &[Part<'_>],
    is_on: bool,
    console: &Console,
) -> Result<Exit, Failure> {
    let running = if is_on { parts } else { &[] };
    let nobody_at_all = nobody(parts, "running process");
    console.answer(&document(rows, unexamined, running), |look| {
        text(rows, unexamined, running, &nobody_at_all, look)
    })?;
    if unexamined.is_growing {
        let left = console.explain(&Failure::by_target(GROWING).why(GROWING_WHY).help(GROWING_HELP));
        return Ok(if Exit::of_rows(rows) == Exit::Failed { Exit::Failed } else { left });
    }
    let Some(why) = &unexamined.why else {
        if rows.is_empty() && console.is_json() {
            console.note(&nobody_at_all);
        }
        return Ok(Exit::of_rows(rows));
    };
    let many = if unexamined.count == 1 {
        "1 process".to_owned()
    } else {
        format!("{} processes", unexamined.count)
    };
    let why_not = format!("{many} could not be examined: {why}");
    if rows.is_empty() {
        let nobody_seen = nobody(parts, "process that you may examine");
        return Ok(console.explain(&Failure::by_target(nobody_seen).why(&why_not).help(&why.help)));
    }
    console.note(&why_not);
    Ok(Exit::of_rows(rows))
}

/// The report of the delta that a process now runs.
fn report<'a>(row: &Row, running: &[Part<'a>]) -> Option<&'a Report> {
    running.iter().find_map(|part| match part {
        Part::Delta(delta, id) if *id == row.patch && row.outcome.is_success() => Some(&delta.meta.report),
        _ => None,
    })
}

fn document<'a>(rows: &'a [Row], unexamined: &Unexamined, running: &[Part<'_>]) -> Document<'a> {
    Document {
        schema: 1,
        results: rows.iter().map(|row| line(row, report(row, running))).collect(),
        unexamined: unexamined.count,
        incomplete: unexamined.is_growing,
    }
}

fn line<'a>(row: &'a Row, report: Option<&Report>) -> Line<'a> {
    let doubt = report.and_then(Report::doubt);
    let is_unread = row.old_code.iter().any(|code| code.function.is_none());
    let is_found = row.old_code.iter().any(|code| code.already_run.is_some());
    let refusal = match &row.outcome.end {
        End::Refused(refusal) => Some(refusal),
        _ => None,
    };
    let (reason, help) = match &row.outcome.end {
        End::Refused(refusal) => (Some(refusal.reason.clone()), Some(refusal.help.clone())),
        End::Failed(why) => (Some(why.clone()), None),
        End::Done | End::Already => (None, None),
    };
    Line {
        pid: row.pid,
        name: &row.name,
        outcome: word(&row.outcome.end).0,
        code: refusal.map(|refusal| refusal.code),
        reason,
        help,
        pause_us: row.outcome.pause_us,
        hooks_ms: row.outcome.hooks_ms,
        attempts: row.outcome.attempts,
        stack: refusal.map_or(&[], |refusal| &refusal.stack),
        replaced: row.replaced.iter().map(|patch| patch.id.as_str()).collect(),
        dropped: &row.replaced,
        old_code: &row.old_code,
        old_state: report.map(|_| OldState::of(is_found, doubt.is_some() || is_unread)),
        doubt,
    }
}

fn text(rows: &[Row], unexamined: &Unexamined, running: &[Part<'_>], nobody: &str, look: &Look) -> String {
    let mut page = Page::new(*look);
    if rows.is_empty() && unexamined.why.is_none() {
        page.line(nobody);
    }
    let columns = [Column::Right, Column::Name, Column::Left, Column::Left];
    let cells = rows.iter().map(|row| {
        let (word, tone) = word(&row.outcome.end);
        let cell = |text: &str, tone| (text.to_owned(), tone);
        vec![
            cell(&row.pid.to_string(), Tone::Strong),
            cell(&row.name, Tone::Plain),
            cell(word, tone),
            cell(&pause(&row.outcome), Tone::Faint),
        ]
    });
    page.table(&columns, cells.collect());
    for row in rows {
        reason(row, &mut page);
        old_code(row, &mut page);
    }
    let mut others = rows.iter().filter(|row| row.old_code.is_empty());
    if let Some(doubt) = others.find_map(|row| report(row, running)?.doubt()) {
        page.heading("it is unknown whether results of the old code stay in use");
        page.prose(INDENT, "why:", Tone::Warn, &doubt);
    }
    dropped(rows, &mut page);
    page.finish()
}

fn old_code(row: &Row, page: &mut Page) {
    if row.old_code.is_empty() {
        return;
    }
    let (yet, help) = if row.old_code.iter().any(|code| code.already_run.is_some() && !code.in_loop) {
        ("", "restart it with the fixed build; the old build would run this code again before any patch")
    } else {
        (" yet", "close its old connections, or restart it; `suture ps` shows what remains")
    };
    page.heading(&format!("{} is not protected{yet}", row.pid));
    for remaining in &row.old_code {
        page.prose(INDENT, "old code:", Tone::Bad, &remaining.to_string());
    }
    page.prose(INDENT, "help:", Tone::Good, help);
}

/// Names each replaced patch once, with the fixes that are gone for certain and those that may be.
fn dropped(rows: &[Row], page: &mut Page) {
    const NAMES_MAX: usize = 20;
    let patches: BTreeMap<_, _> =
        rows.iter().flat_map(|row| &row.replaced).map(|own| (&own.id, own)).collect();
    for Replaced { id, functions, reopened } in patches.into_values() {
        page.heading(&format!("patch {id:.16} is gone"));
        if !reopened.is_empty() {
            let text = format!("its fix of {}; the old code runs again", listed(reopened, NAMES_MAX));
            page.prose(INDENT, "dropped:", Tone::Bad, &text);
        }
        let others: Vec<_> = functions.iter().filter(|name| !reopened.contains(name)).cloned().collect();
        if !others.is_empty() {
            let names = listed(&others, NAMES_MAX);
            let text = format!("its fix of {names}, which stays only if the new patch was built with it");
            page.prose(INDENT, "replaced:", Tone::Warn, &text);
        }
    }
}

/// Explains the refusal or failure of one process.
fn reason(row: &Row, page: &mut Page) {
    match &row.outcome.end {
        End::Done | End::Already => {}
        End::Failed(why) => {
            page.heading(&format!("{} failed", row.pid));
            page.prose(INDENT, "", Tone::Plain, why);
        }
        End::Refused(refusal) => {
            page.heading(&format!("{} refused: {}", row.pid, refusal.code));
            page.prose(INDENT, "", Tone::Plain, &refusal.reason);
            for (index, frame) in refusal.stack.iter().enumerate() {
                page.prose(
                    INDENT,
                    &format!("#{index:<2}"),
                    Tone::Faint,
                    &format!("{:#x} {}", frame.pc, frame.place),
                );
            }
            page.prose(INDENT, "help:", Tone::Good, &refusal.help);
        }
    }
}

fn word(end: &End) -> (&'static str, Tone) {
    match end {
        End::Done => ("done", Tone::Good),
        End::Already => ("already", Tone::Good),
        End::Refused(_) => ("refused", Tone::Bad),
        End::Failed(_) => ("failed", Tone::Bad),
    }
}

fn pause(outcome: &Outcome) -> String {
    match outcome.attempts {
        0 => String::new(),
        1 => format!("stopped for {} µs", grouped(outcome.pause_us)),
        attempts => format!("stopped {attempts} times, longest {} µs", grouped(outcome.pause_us)),
    }
}

#[cfg(test)]
mod tests {
    use suture_host::engine::native::explanation::explain;
    use suture_livepatch::outcome::{Fault, FrameText, Refusal};

    use super::*;

    fn rows() -> Vec<Row> {
        let row = |pid, end, pause_us, attempts| Row {
            pid,
            name: "server".to_owned(),
            patch: String::new(),
            replaced: Vec::new(),
            old_code: Vec::new(),
            outcome: Outcome { end, pause_us, hooks_ms: None, attempts },
        };
        let busy = Refusal::Busy {
            thread: 4713,
            thread_name: "worker".to_owned(),
            function: "parse".to_owned(),
            is_first: false,
            stack: vec![
                FrameText { pc: 0x40_1010, place: "parse+0x10 (server)".to_owned() },
                FrameText { pc: 0x40_2000, place: "main+0x20 (server)".to_owned() },
            ],
        };
        vec![
            row(4711, End::Done, 1_312, 1),
            row(17, End::Already, 0, 0),
            row(4712, End::Refused(explain(4712, &busy)), 410, 23),
            row(4714, End::Failed(Fault::Overwritten.to_string()), 0, 0),
        ]
    }

    #[test]
    fn people_see_each_process_and_why_not() {
        insta::assert_snapshot!(text(&rows(), &Unexamined::default(), &[], "nobody", &Look::default()));
    }

    #[test]
    fn scripts_see_the_documented_keys() {
        let rows = rows();
        let mut unexamined = Unexamined::default();
        unexamined.extend([Refusal::Gone, Refusal::NotApplied].map(|why| explain(4715, &why)));
        let document = document(&rows, &unexamined, &[]);
        insta::assert_snapshot!(serde_json::to_string_pretty(&document).unwrap());
    }

    #[test]
    fn the_worst_outcome_decides_the_exit_code() {
        let rows = rows();
        assert_eq!(Exit::of_rows(&rows[..2]), Exit::Done);
        assert_eq!(Exit::of_rows(&rows[..3]), Exit::TargetRefused);
        assert_eq!(Exit::of_rows(&rows), Exit::Failed);
        assert_eq!(Exit::of_rows(&[]), Exit::Done);
    }
}
