//! Scores the lines of a report, and keeps them short enough for the log.

use std::time::Duration;

use suture_fleet_api::drill::{Line, Mark, Outcome, Part, Report};

use crate::file::check_name;

const NAME_BYTES_MAX: usize = 80;
const DETAIL_BYTES_MAX: usize = 300;

/// One line whose JSON takes about `bytes` at most.
fn clip(text: &str, bytes: usize) -> String {
    let (mut kept, mut used) = (String::new(), 0);
    for letter in text.trim().chars().map(|letter| if letter.is_control() { ' ' } else { letter }) {
        used += letter.len_utf8() + usize::from(matches!(letter, '"' | '\\'));
        if used > bytes {
            return kept + "…";
        }
        kept.push(letter);
    }
    kept
}

pub(crate) fn millis(time: Duration) -> u64 {
    time.as_millis().try_into().unwrap_or(u64::MAX)
}

pub(crate) fn marked(part: Part, name: &str, mark: Mark, detail: &str) -> Line {
    let score = (mark != Mark::NotApplicable).then_some(if mark == Mark::Passed { 100 } else { 0 });
    let (name, detail) = (clip(name, NAME_BYTES_MAX), clip(detail, DETAIL_BYTES_MAX));
    Line { part, name, mark, score, took_ms: None, budget_ms: None, detail }
}

pub(crate) fn judged(part: Part, name: &str, result: Result<String, String>) -> Line {
    match result {
        Ok(detail) => marked(part, name, Mark::Passed, &detail),
        Err(detail) => marked(part, name, Mark::Failed, &detail),
    }
}

/// A passed line that missed its budget is late. It scores the budget's share of its time.
pub(crate) fn timed(line: Line, took: Option<Duration>, budget: Option<Duration>) -> Line {
    let line = Line { took_ms: took.map(millis), budget_ms: budget.map(millis), ..line };
    match line.took_ms.zip(line.budget_ms) {
        Some((took, budget)) if took > budget && line.mark == Mark::Passed => {
            Line { mark: Mark::Late, score: Some((100 * budget / took) as u8), ..line }
        }
        _ => line,
    }
}

pub(crate) fn mean(scores: impl Iterator<Item = u8>) -> u8 {
    let (sum, count) = scores.fold((0, 0), |(sum, count), score| (sum + u64::from(score), count + 1));
    sum.checked_div(count).unwrap_or_default() as u8
}

pub(crate) fn all_pass(lines: &[Line]) -> bool {
    lines.iter().any(|line| line.mark == Mark::Passed)
        && lines.iter().all(|line| matches!(line.mark, Mark::Passed | Mark::NotApplicable))
}

/// Refuses a report that contradicts itself.
pub fn check_report(report: &Report) -> Result<(), String> {
    check_name(&report.scenario)?;
    check_name(&report.site)?;
    let scores = || report.lines.iter().filter_map(|line| line.score);
    let fits = scores().all(|score| score <= 100)
        && report.score == mean(scores())
        && (report.outcome != Outcome::Passed || all_pass(&report.lines) && report.lacks.is_empty());
    if fits {
        return Ok(());
    }
    Err("the outcome or score of the report doesn't follow from its lines; use `suture drill run`".into())
}
