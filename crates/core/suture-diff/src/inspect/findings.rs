//! The parts of a report.

use super::brief::brief;
use suture_delta::old_state::{doubt_in, path_in};
use suture_delta::refusal::Refusal;
use suture_delta::report::{DataChange, FunctionRef, Impact, Readers, Report, Unmatched, Verdict};
use suture_text::page::{Cell, Column, INDENT, Page, Tone, counted, grouped, listed};

/// How many names of a list are shown; `--json` has them all.
const NAMES_SHOWN_MAX: usize = 6;

pub(super) fn verdict(report: &Report, text: &mut Page) {
    let (word, tone) = match report.verdict {
        Verdict::Hot => ("HOT:", Tone::Good),
        Verdict::FullUpdate => ("FULL UPDATE:", Tone::Bad),
    };
    text.gap();
    text.prose(0, word, tone, &summary(report));
    // Reasons that repeat a refusal are printed with that refusal, its location and its help.
    let refused = |reason: &str| report.refusals.iter().any(|refusal| reason.contains(&refusal.message));
    for reason in report.reasons.iter().filter(|reason| !refused(reason)) {
        text.prose(INDENT, "·", Tone::Faint, reason);
    }
    if report.verdict == Verdict::Hot && !report.already_run.is_empty() {
        already_run(report, text);
    }
    if report.verdict == Verdict::Hot {
        doubts(report, text);
    }
}

fn doubts(report: &Report, text: &mut Page) {
    if !report.in_loops.is_empty() {
        text.heading("a process is not protected while a thread from before the patch is in these loops");
    }
    for code in &report.in_loops {
        text.prose(INDENT, "·", Tone::Warn, &format!("{} {}", brief(&code.function), code.why));
    }
    let all: Vec<_> = report.notes.iter().filter_map(|note| doubt_in(note)).collect();
    if !all.is_empty() {
        text.heading("it is unknown whether results of the old code stay in use");
        for doubt in all {
            text.prose(INDENT, "·", Tone::Warn, doubt);
        }
        text.prose(INDENT, "help:", Tone::Good, "review these, or rehearse the patch with a probe");
    }
}

fn already_run(report: &Report, text: &mut Page) {
    text.heading("a process that has run this code will not be protected");
    for code in &report.already_run {
        text.prose(INDENT, "·", Tone::Bad, &format!("{} {}", brief(&code.function), code.why));
        if !code.holders.is_empty() {
            let use_of_it =
                if code.is_in_objects() { "executed a template" } else { "filled that value or cache" };
            text.prose(2 * INDENT, "unless:", Tone::Faint, &format!("the process has not {use_of_it}"));
        }
        for path in
            report.notes.iter().filter_map(|note| path_in(note)).filter(|path| path[0] == code.function)
        {
            text.prose(
                2 * INDENT,
                "path:",
                Tone::Faint,
                &path.into_iter().map(brief).collect::<Vec<_>>().join(" → "),
            );
        }
    }
    let help =
        "the results of the old code stay in use: restart with the fixed build, or let the patch repair them";
    text.prose(INDENT, "help:", Tone::Good, help);
}

/// The report in a line.
fn summary(report: &Report) -> String {
    let counts = [
        (report.changed.len(), "changed function"),
        (report.new.len(), "new function"),
        (report.removed.len(), "removed function"),
        (report.data.len(), "data object"),
        (report.critical.len(), "critical path"),
        (report.refusals.len(), "refusal"),
    ];
    let parts: Vec<_> =
        counts.iter().filter(|(count, _)| *count > 0).map(|(count, noun)| counted(*count, noun)).collect();
    if parts.is_empty() { "no difference".to_owned() } else { parts.join(", ") }
}

pub(super) fn changed(report: &Report, text: &mut Page) {
    if report.changed.is_empty() {
        return;
    }
    text.heading("changed functions");
    let columns =
        [Column::Name, Column::Path, Column::Right, Column::Unit, Column::After, Column::Unit, Column::Name];
    let rows = report.changed.iter().map(|function| {
        let mut row = vec![named(&function.name), place(&function.file, function.line)];
        row.extend(sizes(function.old_size, function.new_size));
        row.push(faint(function.why.clone()));
        row
    });
    text.table(&columns, rows.collect());
}

pub(super) fn functions(heading: &str, functions: &[FunctionRef], text: &mut Page) {
    if functions.is_empty() {
        return;
    }
    text.heading(heading);
    let rows = functions.iter().map(|function| {
        let size = (grouped(function.size), Tone::Plain);
        vec![named(&function.name), place(&function.file, function.line), size, plain("B")]
    });
    text.table(&[Column::Name, Column::Path, Column::Right, Column::Unit], rows.collect());
}

pub(super) fn data(objects: &[DataChange], text: &mut Page) {
    if objects.is_empty() {
        return;
    }
    text.heading("data");
    let columns = [
        Column::Name,
        Column::Left,
        Column::Left,
        Column::Right,
        Column::Unit,
        Column::After,
        Column::Unit,
        Column::Left,
    ];
    let rows = objects.iter().map(|object| {
        let tone = if object.action == "refused" { Tone::Bad } else { Tone::Plain };
        let mut row = vec![named(&object.name), plain(&object.change), (object.action.clone(), tone)];
        row.extend(sizes(object.old_size, object.new_size));
        row.push(faint(if object.writable { "writable" } else { "constant" }.to_owned()));
        row
    });
    text.table(&columns, rows.collect());
}

/// Renders the functions that refer to objects changed in place.
pub(super) fn readers(readers: &[Readers], text: &mut Page) {
    if readers.is_empty() {
        return;
    }
    text.heading("who refers to data that changes");
    for Readers { object, functions, complete } in readers {
        text.table(&[Column::Name], vec![vec![named(object)]]);
        let mut parts = Vec::new();
        if !functions.is_empty() {
            parts.push(format!("used by {}", names(functions)));
        }
        if !complete {
            parts.push("used in a way that can't be computed".to_owned());
        }
        text.prose(2 * INDENT, "", Tone::Plain, &parts.join("; "));
    }
}

pub(super) fn impact(impact: &[Impact], text: &mut Page) {
    if impact.is_empty() {
        return;
    }
    text.heading("impact");
    for reached in impact {
        text.table(&[Column::Name], vec![vec![named(&reached.function)]]);
        text.prose(2 * INDENT, "", Tone::Plain, &reach(reached));
    }
}

/// Describes the callers of a function in one sentence.
fn reach(impact: &Impact) -> String {
    let mut parts = Vec::new();
    if !impact.callers.is_empty() {
        parts.push(format!("called by {}", names(&impact.callers)));
    }
    if impact.reached_from > impact.callers.len() {
        parts.push(format!("reached from {}", counted(impact.reached_from, "function")));
    }
    if !impact.roots.is_empty() {
        parts.push(format!("roots: {}", names(&impact.roots)));
    }
    if impact.only_by_pointer {
        parts.push("reached only by pointer".to_owned());
    } else if impact.address_taken {
        parts.push("may be called by pointer too".to_owned());
    }
    if parts.is_empty() { "not called by anything in this build".to_owned() } else { parts.join("; ") }
}

/// Renders the paths to marked code and the gaps in that analysis.
pub(super) fn critical(report: &Report, text: &mut Page) {
    let paths = &report.critical;
    let unseen = report.unseen();
    let is_silent = report.unmatched.is_empty() && report.none_critical.is_none() && unseen.is_empty();
    if paths.is_empty() && is_silent {
        return;
    }
    text.heading("critical");
    for path in paths {
        let mark = format!("{}:", path.mark);
        text.prose(
            INDENT,
            &mark,
            Tone::Warn,
            &format!("{} (marked by `{}`)", path.told(" → "), path.pattern),
        );
    }
    for what in unseen {
        text.prose(
            INDENT,
            "unseen:",
            Tone::Bad,
            &format!("{what}, so that the strictest consensus class counts"),
        );
    }
    if let Some(why) = &report.none_critical {
        text.prose(INDENT, "none:", Tone::Warn, &format!("{why} (by suture.toml)"));
    }
    for Unmatched { mark, pattern, line } in &report.unmatched {
        let row =
            vec![("pattern-unmatched".to_owned(), Tone::Bad), strong(pattern), place("suture.toml", *line)];
        text.table(&[Column::Left, Column::Name, Column::Path], vec![row]);
        let message = format!(
            "it marks nothing in either build as {mark}, so that the consensus class is not computed and the strictest counts"
        );
        text.prose(2 * INDENT, "", Tone::Plain, &message);
        let help = "correct the pattern or take it out; where nothing is left of a function, mark its callers or its file";
        text.prose(2 * INDENT, "help:", Tone::Good, help);
    }
}

pub(super) fn notes(notes: &[String], text: &mut Page) {
    let notes: Vec<_> =
        notes.iter().filter(|note| doubt_in(note).is_none() && path_in(note).is_none()).collect();
    if notes.is_empty() {
        return;
    }
    text.heading("notes");
    for note in notes {
        text.prose(INDENT, "·", Tone::Faint, note);
    }
}

pub(super) fn refusals(refusals: &[Refusal], text: &mut Page) {
    if refusals.is_empty() {
        return;
    }
    text.heading("refused because");
    for refusal in refusals {
        let code = (refusal.code.to_string(), Tone::Bad);
        let row = vec![code, named(&refusal.symbol), place(&refusal.file, refusal.line)];
        text.table(&[Column::Left, Column::Name, Column::Path], vec![row]);
        text.prose(2 * INDENT, "", Tone::Plain, &refusal.message);
        text.prose(2 * INDENT, "help:", Tone::Good, &refusal.help);
    }
}

/// `file:line`, as far as known.
pub(super) fn place(file: &str, line: u32) -> Cell {
    let text = match (file, line) {
        ("", _) => String::new(),
        (file, 0) => file.to_owned(),
        (file, line) => format!("{file}:{line}"),
    };
    (text, Tone::Faint)
}

/// Old and new size, as the four cells `96 → 112 B`.
pub(super) fn sizes(old: u64, new: u64) -> [Cell; 4] {
    let size = |size| if size == 0 { plain("–") } else { (grouped(size), Tone::Plain) };
    [size(old), faint("→".to_owned()), size(new), plain("B")]
}

fn named(name: &str) -> Cell {
    (brief(name), Tone::Strong)
}

fn names(all: &[String]) -> String {
    listed(&all.iter().map(|name| brief(name)).collect::<Vec<_>>(), NAMES_SHOWN_MAX)
}

pub(super) fn strong(text: &str) -> Cell {
    (text.to_owned(), Tone::Strong)
}

pub(super) fn plain(text: &str) -> Cell {
    (text.to_owned(), Tone::Plain)
}

pub(super) fn faint(text: String) -> Cell {
    (text, Tone::Faint)
}
