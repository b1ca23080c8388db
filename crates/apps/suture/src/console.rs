//! Prints answers to stdout as text or one JSON document, and diagnostics and progress to stderr.

use std::cell::RefCell;
use std::io::{self, ErrorKind, IsTerminal as _, Write as _};
use std::time::Duration;

use clap::ColorChoice;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use serde::Serialize;
use suture_host::Failure;
use suture_text::page::{Look, Page, clean};

use crate::exit::Exit;
use crate::failure;

/// The output streams of a command.
pub(crate) struct Console {
    json: bool,
    color: ColorChoice,
    /// Whether `--verbose` was given.
    pub(crate) is_verbose: bool,
    /// Answers that are held back.
    held: RefCell<Option<String>>,
}

/// A progress spinner, which is cleared when dropped.
pub(crate) struct Spinner(ProgressBar);

/// Shows the current step of long work in one line, without details. A file gets a line for each step that isn't indented.
pub(crate) struct BriefProgress<'a> {
    console: &'a Console,
    current: RefCell<Option<(String, Spinner)>>,
}

/// The delay before the spinner appears.
const PROGRESS_AFTER: Duration = Duration::from_secs(1);
const PROGRESS_EVERY: Duration = Duration::from_millis(100);
/// Wider lines than this are hard to read, however wide the terminal.
const WIDTH_MAX: usize = 160;

impl Console {
    /// With `json`, answers are JSON documents instead of text.
    pub(crate) fn new(json: bool, color: ColorChoice) -> Self {
        Self { json, color, is_verbose: false, held: RefCell::new(None) }
    }

    /// Prints the answer of a command: `document` with `--json`, otherwise `text`.
    pub(crate) fn answer(
        &self,
        document: &impl Serialize,
        text: impl FnOnce(&Look) -> String,
    ) -> Result<(), Failure> {
        if self.json { self.print(&in_one_line(document)?) } else { self.print(&text(&self.look())) }
    }

    /// Prints an answer that is the same for people and for scripts.
    pub(crate) fn print(&self, text: &str) -> Result<(), Failure> {
        match self.held.borrow_mut().as_mut() {
            Some(held) => held.push_str(text),
            None => print(text)?,
        }
        Ok(())
    }

    /// Buffers answers from now on. They are not final until the audit log has the operation.
    pub(crate) fn hold(&self) {
        self.held.replace(Some(String::new()));
    }

    /// Prints the buffered answers.
    pub(crate) fn release(&self) -> Result<(), Failure> {
        self.held.take().map_or(Ok(()), |text| print(&text))
    }

    /// Prints an operation's answer or failure, and the error that kept it out of the audit log.
    /// Returns the exit code.
    pub(crate) fn unrecorded(
        &self,
        ended: Result<Exit, Failure>,
        unrecorded: &Failure,
    ) -> Result<Exit, Failure> {
        let held = self.held.take().unwrap_or_default();
        if self.json {
            let (exit, answer) = match &ended {
                Ok(exit) => (*exit, held),
                Err(failure) => (Exit::of(failure), in_one_line(&failure::document(failure))?),
            };
            // An answer that is not JSON is embedded as a string.
            let answer = serde_json::from_str(&answer).unwrap_or(serde_json::Value::String(answer));
            print(&in_one_line(&failure::document_with(unrecorded, exit, &answer))?)?;
        } else {
            match ended {
                Ok(_) => print(&held)?,
                Err(failure) => drop(self.explain(&failure)),
            }
        }
        Ok(self.explain(unrecorded))
    }

    /// Whether somebody is there to answer a question.
    pub(crate) fn may_ask(&self) -> bool {
        !self.json && io::stdin().is_terminal() && io::stderr().is_terminal()
    }

    /// Whether `--json` was given.
    pub(crate) fn is_json(&self) -> bool {
        self.json
    }

    /// Reports a failure instead of an answer, and returns its exit code.
    pub(crate) fn fail(&self, failure: &Failure) -> Exit {
        // Write errors are ignored: there is nowhere left to report them.
        if self.json {
            let _ = in_one_line(&failure::document(failure)).and_then(|document| print(&document));
        }
        self.explain(failure)
    }

    /// Prints a failure to stderr only, and returns its exit code. Stdout may already have a
    /// document.
    pub(crate) fn explain(&self, failure: &Failure) -> Exit {
        let _ = io::stderr().write_all(failure::text(failure, self.colour_for(&io::stderr())).as_bytes());
        Exit::of(failure)
    }

    /// Prints a note to stderr.
    pub(crate) fn note(&self, text: &str) {
        let stderr = io::stderr();
        let word = if self.colour_for(&stderr) { "\x1b[1;33mnote:\x1b[0m" } else { "note:" };
        // The answer does not depend on notes, so a write error is ignored.
        let _ = writeln!(stderr.lock(), "{word} {}", clean(text));
    }

    /// Prints a page to stderr, for a command whose stdout is for its answer alone.
    pub(crate) fn preface(&self, fill: impl FnOnce(&mut Page)) {
        let mut page = Page::new(Look { colour: self.colour_for(&io::stderr()), ..self.look() });
        fill(&mut page);
        // The answer does not depend on it, so a write error is ignored.
        let _ = writeln!(io::stderr(), "{}", page.finish());
    }

    /// The width and colours of stdout.
    pub(crate) fn look(&self) -> Look {
        let stdout = io::stdout();
        let width =
            terminal_size::terminal_size_of(&stdout).map(|(width, _)| usize::from(width.0).min(WIDTH_MAX));
        Look { width, colour: self.colour_for(&stdout) }
    }

    /// Whether to use colours. Any non-empty `NO_COLOR` (<https://no-color.org>) turns automatic
    /// colours off, and so does a `dumb` terminal, which would show the escape codes.
    fn colour_for(&self, stream: &impl io::IsTerminal) -> bool {
        match self.color {
            ColorChoice::Always => true,
            ColorChoice::Never => false,
            ColorChoice::Auto => {
                stream.is_terminal()
                    && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
                    && std::env::var_os("TERM").is_none_or(|terminal| terminal != "dumb")
            }
        }
    }
}

impl suture_workflow::Progress for Console {
    fn step(&self, what: &str) {
        let line = if self.colour_for(&io::stderr()) {
            format!("\x1b[2m{}\x1b[0m", clean(what))
        } else {
            clean(what)
        };
        // Nobody may read it.
        let _ = writeln!(io::stderr(), "{line}");
    }

    fn note(&self, text: &str) {
        Self::note(self, text);
    }
}

impl<'a> BriefProgress<'a> {
    pub(crate) fn new(console: &'a Console) -> Self {
        Self { console, current: RefCell::new(None) }
    }
}

impl suture_workflow::Progress for BriefProgress<'_> {
    fn step(&self, what: &str) {
        let mut current = self.current.borrow_mut();
        if let Some((part, (step, Spinner(bar)))) = what.strip_prefix(' ').zip(current.as_ref()) {
            bar.set_message(clean(&format!("{step}: {}", part.trim())));
        } else {
            // The old spinner must be gone before the next one draws.
            *current = None;
            *current = Some((what.to_owned(), Spinner::step(&clean(what))));
        }
    }

    fn note(&self, text: &str) {
        match self.current.borrow().as_ref() {
            Some((_, Spinner(bar))) => bar.suspend(|| self.console.note(text)),
            None => self.console.note(text),
        }
    }

    fn detail(&self, _: &str) {}
}

impl Spinner {
    /// Shows that `what` is being done, on a terminal, if it takes more than a second.
    pub(crate) fn start(what: &str) -> Self {
        let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::hidden());
        let style = ProgressStyle::with_template("{spinner} {elapsed:>3} {wide_msg}");
        if let (true, Ok(style)) = (io::stderr().is_terminal(), style) {
            bar.set_style(style);
            bar.set_message(what.to_owned());
            let shown = bar.downgrade();
            std::thread::spawn(move || {
                std::thread::sleep(PROGRESS_AFTER);
                if let Some(bar) = shown.upgrade().filter(|bar| !bar.is_finished()) {
                    bar.set_draw_target(ProgressDrawTarget::stderr());
                    bar.enable_steady_tick(PROGRESS_EVERY);
                }
            });
        }
        Self(bar)
    }

    /// The same for a step that takes long. In a pipe or a file, it is one plain line.
    pub(crate) fn step(what: &str) -> Self {
        if !io::stderr().is_terminal() {
            // Nobody may read it.
            let _ = writeln!(io::stderr(), "{what}");
        }
        Self::start(what)
    }
}

impl Drop for Spinner {
    fn drop(&mut self) {
        self.0.finish_and_clear();
    }
}

/// A JSON document as `--json` prints it.
pub(crate) fn in_one_line(document: &impl Serialize) -> Result<String, Failure> {
    let mut json = serde_json::to_string(document)
        .map_err(|error| Failure::unexpected("the answer can't be written as JSON").why(&error))?;
    json.push('\n');
    Ok(json)
}

/// Writes to stdout. A broken pipe (`suture ps | head -1`) is not an error.
pub(crate) fn print(text: &str) -> Result<(), Failure> {
    let mut stdout = io::stdout().lock();
    match stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            Err(Failure::unexpected("the answer can't be written to stdout").why(&error))
        }
        _ => Ok(()),
    }
}
