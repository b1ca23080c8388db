//! A full update on a machine that has no server. One worker installs it, watches it, and takes it back.

use std::path::Path;
use std::time::{Duration, Instant};

use suture_agent::PatchRule;
use suture_agent::member::{Service, UpdateJob, UpdateResult, UpdateStep};
use suture_bundle::Digest;
use suture_bundle::update::Side;
use suture_host::files;
use suture_os::process;

use super::{UpdateRequest, Work, checks};
use crate::permit::Trust;
use crate::worker::Request;

const CHECK_EVERY: Duration = Duration::from_secs(1);

/// An update, and the services that get it.
pub struct LocalUpdate<'a> {
    /// The file of its bundle. Its directory gets both versions.
    pub bundle: &'a Path,
    /// Each rule with an update is a service.
    pub rules: &'a [PatchRule],
}

impl LocalUpdate<'_> {
    /// Installs one version, and returns what was done.
    pub fn go_to(&self, side: Side) -> Result<Vec<String>, String> {
        let rules = self.rules;
        let services = rules.iter().filter_map(Service::of).collect();
        let request = UpdateRequest {
            file: self.bundle.to_owned(),
            bundle: Digest::of(&files::read_bundle(self.bundle).map_err(|failure| failure.in_one_line())?)
                .to_string(),
            directory: suture_os::files::directory_of(self.bundle).to_owned(),
            trust: Trust::OF_MACHINE,
            job: UpdateJob {
                step: if side == Side::New { UpdateStep::Install } else { UpdateStep::TakeBack },
                services,
            },
            probation: rules.iter().map(|rule| rule.probation).max(),
        };
        let (limit, mut result) =
            (request.time_limit() + request.probation.unwrap_or_default(), Ok(UpdateResult::Kept));
        crate::workers::detached(&Request::Update(request))
            .map_err(|error| error.to_string())?
            .answer(limit, |answer| result = answer);
        match result? {
            UpdateResult::Done(notes) => Ok(notes),
            UpdateResult::Failed(why) | UpdateResult::Down(why) => Err(why),
            UpdateResult::Kept => Err("the update has no way back".to_owned()),
        }
    }
}

impl Work<'_> {
    pub(super) fn keep_or_take_back(&self, installed: UpdateResult, probation: Duration) -> UpdateResult {
        let why = match installed {
            UpdateResult::Failed(why) | UpdateResult::Down(why) => why,
            done => match self.watch(probation) {
                Ok(()) => return done,
                Err(why) => why,
            },
        };
        if !self.installation.has_begun() {
            return UpdateResult::Failed(format!("{why}; nothing was changed"));
        }
        match self.take_back(false).unwrap_or_else(UpdateResult::Failed) {
            UpdateResult::Done(notes) => {
                UpdateResult::Failed(format!("{why}. It was rolled back: {}", notes.join("; ")))
            }
            UpdateResult::Failed(more) | UpdateResult::Down(more) => {
                UpdateResult::Down(format!("{why}. THE ROLLBACK HAS FAILED TOO: {more}"))
            }
            UpdateResult::Kept => UpdateResult::Down(why),
        }
    }

    /// A supervisor hides a crash by another start, so one process must last for the whole time.
    fn watch(&self, probation: Duration) -> Result<(), String> {
        let begun = Instant::now();
        while begun.elapsed() < probation {
            std::thread::sleep(CHECK_EVERY.min(probation));
            for service in self.services {
                let pids = self.pids(service, Side::New);
                if !pids.iter().any(|pid| process::age(*pid).is_some_and(|age| age > begun.elapsed())) {
                    return Err("the new version has ended during its probation".to_owned());
                }
                checks(service, &pids).map_err(|why| format!("the new version fails a check: {why}"))?;
            }
        }
        Ok(())
    }
}
