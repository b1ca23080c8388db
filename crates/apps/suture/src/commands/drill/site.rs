//! The real world of a drill: the server, the commands of the target file, time and signals.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use jiff::Timestamp;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use suture_drill::{Calendar, Person, Site, SiteError};
use suture_fleet_api::act::Command;
use suture_fleet_api::drill::Line;
use suture_fleet_api::record::Record;
use suture_fleet_api::view::RolloutView;
use suture_host::Failure;
use suture_text::page::clean;
use suture_transport::OperatorClient;

use super::files::TargetFile;
use super::program;
use crate::args::connection::Reason;
use crate::commands::connection::{Connection, UNAVAILABLE};
use crate::commands::report::records;
use crate::commands::rollout::{create, plan};
use crate::console::Console;

const POLL: Duration = Duration::from_millis(100);

pub(super) struct RealSite<'a> {
    file: &'a TargetFile,
    pub(super) commander: Connection<'a>,
    approver: Option<Connection<'a>>,
    began: Instant,
    is_interrupted: Arc<AtomicBool>,
    console: &'a Console,
}

/// The whole log of a fleet.
pub(super) fn log(server: &Connection<'_>) -> Result<Vec<(Timestamp, Record)>, Failure> {
    let log = records(&server.ask(OperatorClient::export)?).map_err(|error| {
        Failure::unexpected("the server's log can't be read")
            .why(&error)
            .help("use a version as new as the server")
    })?;
    Ok(log.into_iter().map(|logged| (logged.at, logged.record)).collect())
}

/// The schedules of a fleet, and the server's time.
pub(super) fn calendar(server: &Connection<'_>) -> Result<(Calendar, Timestamp), Failure> {
    let mut calendar = Calendar::new(jiff::tz::db().clone());
    for (at, record) in log(server)? {
        calendar.apply(at, &record);
    }
    Ok((calendar, server.expiry(Duration::ZERO)?))
}

#[expect(clippy::needless_pass_by_value, reason = "it is for `map_err`")]
fn trouble(failure: Failure) -> SiteError {
    match failure.code {
        UNAVAILABLE => SiteError::Unavailable(failure.in_one_line()),
        "not-found" => SiteError::NotFound(failure.what.clone()),
        "conflict" | "forbidden" | "bad-input" => SiteError::Refused(failure.what.clone()),
        _ => SiteError::Other(failure.in_one_line()),
    }
}

impl<'a> RealSite<'a> {
    /// Reads the keys. Nothing is sent yet.
    pub(super) fn new(file: &'a TargetFile, console: &'a Console) -> Result<Self, Failure> {
        let connect = |key: &String| file.connect(key, None, console);
        let commander = connect(&file.target.commander)?;
        let approver = file.target.approver.as_ref().map(connect).transpose()?;
        Ok(Self { file, commander, approver, began: Instant::now(), is_interrupted: Arc::default(), console })
    }

    /// From now on a signal doesn't end the program, so that the clean-up runs.
    pub(super) fn catch_signals(&self) -> Result<(), Failure> {
        for signal in [SIGINT, SIGTERM, SIGHUP] {
            signal_hook::flag::register(signal, self.is_interrupted.clone())
                .map_err(|error| Failure::unexpected("signals can't be caught").why(&error))?;
        }
        Ok(())
    }

    /// Asks without repeating, because the drill does its own waiting.
    fn once<T>(&mut self, ask: impl FnOnce(&Connection<'_>) -> Result<T, Failure>) -> Result<T, SiteError> {
        let timeout = std::mem::take(&mut self.commander.timeout);
        let answer = ask(&self.commander);
        self.commander.timeout = timeout;
        answer.map_err(trouble)
    }
}

impl Site for RealSite<'_> {
    fn clock(&self) -> Duration {
        self.began.elapsed()
    }

    fn pause(&mut self) {
        std::thread::sleep(POLL);
    }

    fn is_interrupted(&self) -> bool {
        self.is_interrupted.load(Ordering::Relaxed)
    }

    fn upload(&mut self, bundle: &str, plan: &str) -> Result<(String, String), SiteError> {
        let upload = || {
            let (plan, _) = plan::read(&self.file.directory.join(plan))?;
            let (bundle, _) =
                create::send(&self.commander, &self.file.directory.join(bundle), None, self.console)?;
            Ok((bundle, plan))
        };
        // A file that can't be used must not pass for the refusal that a step expects.
        upload().map_err(|failure: Failure| SiteError::Other(failure.in_one_line()))
    }

    fn act(&mut self, by: Person, command: Command, reason: &str) -> Result<(), SiteError> {
        let server = self.approver.as_ref().filter(|_| by == Person::Approver).unwrap_or(&self.commander);
        server.act(command, &Reason { text: reason.to_owned() }).map(drop).map_err(trouble)
    }

    fn rollout(&mut self, name: &str) -> Result<RolloutView, SiteError> {
        self.once(|server| server.ask(|client, login| client.rollout(login, name)))
    }

    fn log(&mut self) -> Result<Vec<(Timestamp, Record)>, SiteError> {
        self.once(log)
    }

    fn run(&mut self, command: &[String], timeout: Duration) -> Result<String, SiteError> {
        program::run(command, &self.file.directory, timeout)
    }

    fn tell(&mut self, line: &Line) {
        self.console.note(&clean(&format!("{}: {}", line.name, line.mark)));
    }
}
