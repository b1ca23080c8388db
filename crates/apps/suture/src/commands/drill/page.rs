//! Shows scenarios, reports and trends to people.

use serde::Serialize;
use suture_drill::{Appointment, Past, Trend};
use suture_fleet_api::drill::{Line, Mark, Outcome, Part, Report};
use suture_text::page::{Column, INDENT, Look, Page, Tone, clean, paint};

/// A scenario in the list.
#[derive(Default, Serialize)]
pub(super) struct Row {
    pub(super) name: String,
    pub(super) about: String,
    pub(super) irreversible: bool,
    pub(super) lacks: Vec<String>,
    pub(super) schedule: Option<Appointment>,
    pub(super) is_due: bool,
    pub(super) is_overdue: bool,
}

pub(super) fn list(rows: &[Row], look: &Look) -> String {
    let mut page = Page::new(*look);
    let width = rows.iter().map(|row| row.name.len()).max().unwrap_or_default() + 1;
    for row in rows {
        let about = if row.about.is_empty() { "Only the fleet's log knows this name." } else { &row.about };
        page.prose(0, &format!("{:width$}", clean(&row.name)), Tone::Strong, about);
        if !row.lacks.is_empty() {
            page.prose(width + 1, "not applicable:", Tone::Faint, &lacks(&row.lacks));
        }
        if let Some(Appointment { schedule, due, .. }) = &row.schedule {
            let (word, tone) = match (row.is_overdue, row.is_due) {
                (true, _) => ("overdue:", Tone::Bad),
                (_, true) => ("due:", Tone::Warn),
                _ => ("next:", Tone::Plain),
            };
            let due = due.map_or_else(|| "unknown".to_owned(), |due| format!("{due:.0}"));
            page.prose(width + 1, word, tone, &format!("{due} (\"{}\" in {})", schedule.cron, schedule.zone));
        }
    }
    page.finish()
}

fn lacks(keys: &[String]) -> String {
    format!("the target lacks {}", keys.join(", "))
}

fn seconds(millis: u64) -> String {
    format!("{}.{:02} s", millis / 1000, millis % 1000 / 10)
}

fn tone(outcome: Outcome) -> Tone {
    match outcome {
        Outcome::Passed => Tone::Good,
        Outcome::Failed => Tone::Bad,
        Outcome::Interrupted | Outcome::NotApplicable => Tone::Warn,
    }
}

fn line(page: &mut Page, line: &Line) {
    let (word, tone) = match line.mark {
        Mark::Passed => ("passed", Tone::Good),
        Mark::Late => ("late", Tone::Warn),
        Mark::Failed => ("failed", Tone::Bad),
        Mark::Skipped => ("skipped", Tone::Faint),
        Mark::NotApplicable => ("n/a", Tone::Faint),
    };
    let time = match (line.took_ms.map(seconds), line.budget_ms.map(seconds)) {
        (Some(took), Some(budget)) => format!(" ({took}, budget {budget})"),
        (Some(took), None) => format!(" ({took})"),
        (None, _) => String::new(),
    };
    let score = line.score.map_or_default(|score| score.to_string());
    let mark = format!("{word:<7} {score:>3} ");
    page.prose(2 * INDENT, &mark, tone, &format!("{}{time}", line.name));
    if !line.detail.is_empty() {
        page.prose(3 * INDENT + mark.len() + 1, "", Tone::Faint, &line.detail);
    }
}

fn report(page: &mut Page, report: &Report) {
    let outcome = paint(page.look(), &report.outcome.to_string(), tone(report.outcome));
    let rest = if report.outcome == Outcome::NotApplicable {
        lacks(&report.lacks)
    } else {
        format!("score {}, {}", report.score, seconds(report.took_ms))
    };
    page.gap();
    page.line(&format!(
        "{} at {}: {outcome}, {}",
        clean(&report.scenario),
        clean(&report.site),
        clean(&rest)
    ));
    for (part, heading) in
        [(Part::Step, "steps"), (Part::Expectation, "expectations"), (Part::CleanUp, "clean-up")]
    {
        for (index, own) in report.lines.iter().filter(|own| own.part == part).enumerate() {
            if index == 0 {
                page.prose(INDENT, "", Tone::Strong, heading);
            }
            line(page, own);
        }
    }
}

pub(super) fn reports(reports: &[Report], look: &Look) -> String {
    let mut page = Page::new(*look);
    if reports.is_empty() {
        page.line("no drill is due");
    }
    for own in reports {
        report(&mut page, own);
    }
    page.finish()
}

/// Each measured expectation of the last drill, with its times in all drills.
fn times(page: &mut Page, drills: &[Past]) {
    let is_measured = |line: &&Line| line.part == Part::Expectation && line.budget_ms.is_some();
    for last in drills.last().iter().flat_map(|past| &past.report.lines).filter(is_measured) {
        let took = |past: &Past| {
            past.report.lines.iter().filter(is_measured).find(|own| own.name == last.name)?.took_ms
        };
        let times: Vec<_> =
            drills.iter().map(|past| took(past).map_or_else(|| "-".to_owned(), seconds)).collect();
        page.prose(2 * INDENT, &format!("{}:", clean(&last.name)), Tone::Faint, &times.join(", "));
    }
}

pub(super) fn history(last: &Past, trends: &[Trend], look: &Look) -> String {
    let mut page = Page::new(*look);
    report(&mut page, &last.report);
    page.prose(INDENT, "", Tone::Faint, &format!("run by {}, at {:.0}", last.by, last.at));
    page.heading("Scores, the oldest first");
    for trend in trends {
        let mut row = vec![(trend.scenario.clone(), Tone::Strong)];
        row.extend(trend.drills.iter().map(|past| match past.report.outcome {
            Outcome::Passed => (past.report.score.to_string(), Tone::Good),
            outcome => (format!("{} ({outcome})", past.report.score), tone(outcome)),
        }));
        row.extend(trend.change.map(|change| (format!("{change:+} against the mean"), Tone::Plain)));
        page.table(&vec![Column::Left; row.len()], vec![row]);
        times(&mut page, &trend.drills);
    }
    page.finish()
}
