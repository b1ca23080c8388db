//! `suture rollout watch`: follows a rollout until it ends, on a live screen or in plain lines.

use std::collections::BTreeSet;
use std::io::{self, Write as _};
use std::time::{Duration, Instant};

use suture_fleet_api::view::{GateVerdict, LogLine, RolloutState, RolloutView};
use suture_host::Failure;
use suture_text::page::{INDENT, Look, Page, Tone, clean, paint};

use super::status::{self, Detail};
use super::{consensus, gates, view};
use crate::args::rollout::RolloutName;
use crate::commands::connection::{Connection, UNAVAILABLE, document};
use crate::console::Console;
use crate::exit::Exit;

const ASK_EVERY: Duration = Duration::from_millis(500);
/// How long the server may be away, unless the user says otherwise.
const OUTAGE_MAX: Duration = Duration::from_mins(10);
/// The status gets brief if it would leave fewer rows for the log.
const LOG_ROWS_MIN: usize = 5;

/// What is known about the rollout, and how much of it a pipe has been told.
struct Watch {
    view: RolloutView,
    log: Vec<LogLine>,
    unavailable_since: Option<Instant>,
    printed_lines: usize,
    printed_facts: BTreeSet<String>,
}

pub(super) fn run(
    mut server: Connection<'_>,
    rollout: &RolloutName,
    timeout: Option<Duration>,
    console: &Console,
) -> Result<Exit, Failure> {
    let mut watch = Watch::new(view(&server, rollout)?, server.log_from(Some(&rollout.name), 0)?);
    // From here on the loop repeats requests, so that it can show an outage.
    server.timeout = Duration::ZERO;
    if let Some(rows) = screen_rows().filter(|_| !console.is_json()) {
        // Scrolls the earlier output away instead of erasing it.
        write(&"\n".repeat(rows))?;
    }
    loop {
        if !console.is_json() {
            watch.show(&console.look())?;
        }
        if let Some(exit) = watch.exit() {
            console.answer(&document(&watch.view), |_| String::new())?;
            return Ok(exit);
        }
        std::thread::sleep(ASK_EVERY);
        if let Err(failure) = watch.update(&server, rollout) {
            let outage = watch.unavailable_since.get_or_insert_with(Instant::now).elapsed();
            if failure.code != UNAVAILABLE || outage >= timeout.unwrap_or(OUTAGE_MAX) {
                return Err(failure);
            }
        }
    }
}

impl Watch {
    fn new(view: RolloutView, log: Vec<LogLine>) -> Self {
        Self { view, log, unavailable_since: None, printed_lines: 0, printed_facts: BTreeSet::new() }
    }

    fn exit(&self) -> Option<Exit> {
        match self.view.summary.state {
            RolloutState::Completed => Some(Exit::Done),
            RolloutState::RolledBack | RolloutState::Aborted => Some(Exit::TargetRefused),
            _ => None,
        }
    }

    /// Reads the log after the status, so that it has the lines that led to an end.
    fn update(&mut self, server: &Connection<'_>, rollout: &RolloutName) -> Result<(), Failure> {
        let (view, name) = (view(server, rollout)?, Some(rollout.name.as_str()));
        let lines = server.log_from(name, self.log.last().map_or(0, |last| last.index))?;
        if lines.first() == self.log.last() {
            self.log.extend(lines.into_iter().skip(1));
        } else {
            // The database has failed over and lost entries, whose indices are used again.
            let log = server.log_from(name, 0)?;
            self.printed_lines = log.iter().zip(&self.log).take_while(|(new, old)| new == old).count();
            self.log = log;
        }
        (self.view, self.unavailable_since) = (view, None);
        Ok(())
    }

    fn show(&mut self, look: &Look) -> Result<(), Failure> {
        let Some(rows) = screen_rows() else { return write(&self.news()) };
        // The last screen leaves room for a prompt, which would push the outcome off the top.
        let rows = rows.saturating_sub(if self.exit().is_some() { 3 } else { 1 }).max(1);
        // Overwrites the screen from the top, without wrapping. No mode stays set, so Ctrl-C needs no cleanup.
        write(&format!("\x1b[H\x1b[?7l\x1b[K{}\n\x1b[J\x1b[?7h", self.screen(look, rows).join("\n\x1b[K")))
    }

    fn outage(&self) -> Option<&'static str> {
        self.unavailable_since.map(|_| "the server is unavailable; waiting for it")
    }

    /// At most `rows` lines: the status, and as much of the log's end as fits.
    fn screen(&self, look: &Look, rows: usize) -> Vec<String> {
        let mut text = status::text(&self.view, look, Detail::Full) + "\n";
        if text.lines().count() + LOG_ROWS_MIN > rows {
            text = status::text(&self.view, look, Detail::Brief);
        }
        let outage = self.outage().map(|outage| paint(*look, outage, Tone::Bad));
        let mut lines: Vec<_> = outage.into_iter().chain(text.lines().map(str::to_owned)).collect();
        lines.push(paint(*look, "Log (UTC)", Tone::Strong));
        let top = lines.len();
        for line in self.log.iter().rev() {
            let mut page = Page::new(*look);
            page.prose(INDENT, &line.at.strftime("%T").to_string(), Tone::Faint, &line.text);
            let text = page.finish();
            if lines.len() > top && lines.len() + text.lines().count() > rows {
                break;
            }
            lines.splice(top..top, text.lines().map(str::to_owned));
        }
        lines.truncate(rows);
        lines
    }

    /// The lines of the log and the facts that are new since the last call.
    fn news(&mut self) -> String {
        let new = self.log.iter().skip(self.printed_lines);
        let mut lines: Vec<_> = new.map(|line| format!("{:.0}  {}", line.at, line.text)).collect();
        self.printed_lines = self.log.len();
        let earlier = std::mem::take(&mut self.printed_facts);
        for (fact, detail) in self.facts() {
            if !earlier.contains(&fact) {
                lines.push(format!("{fact}{detail}"));
            }
            self.printed_facts.insert(fact);
        }
        lines.iter().map(|line| clean(line) + "\n").collect()
    }

    /// What holds now, each with a detail whose change is no news, such as the counts of a gate.
    fn facts(&self) -> Vec<(String, String)> {
        let view = &self.view;
        // A gate that holds the rollout up is among the blockers, and the log has the last verdicts.
        let gates = view
            .gates
            .iter()
            .filter(|gate| gate.verdict != GateVerdict::Wait && self.exit().is_none())
            .map(|gate| (format!("gate {}", gates::verdict(gate).0), format!(": {}", gate.text)));
        let blockers = view.blockers.iter().map(|blocker| {
            let (fact, detail) = blocker.split_at(blocker.find(": ").unwrap_or(blocker.len()));
            (format!("waits: {fact}"), detail.to_owned())
        });
        let missing = view.approvals.missing.iter().map(|missing| format!("missing: {missing}"));
        let problems = status::problems(&view.nodes).into_iter().map(|problem| format!("problem: {problem}"));
        let headline = self.outage().map_or_else(|| status::headline(view), str::to_owned);
        let warnings = view.warnings.iter().map(|warning| format!("warning: {warning}"));
        let activation =
            view.activation.iter().map(|own| format!("activation: {}", consensus::progress(own)));
        let plain = missing
            .chain(problems)
            .chain(warnings)
            .chain(activation)
            .chain([headline])
            .map(|fact| (fact, String::new()));
        gates.chain(blockers).chain(plain).collect()
    }
}

/// The height of the terminal, if stdout is one that can move its cursor.
fn screen_rows() -> Option<usize> {
    let (_, height) = terminal_size::terminal_size_of(io::stdout())?;
    std::env::var_os("TERM").is_none_or(|terminal| terminal != "dumb").then_some(usize::from(height.0))
}

/// A closed pipe is an error here: it ends the command, and the outcome of the rollout is unknown.
fn write(text: &str) -> Result<(), Failure> {
    let mut stdout = io::stdout().lock();
    let written = stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush());
    written.map_err(|error| Failure::unexpected("the status can't be written to stdout").why(&error))
}
