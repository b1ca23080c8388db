//! Watches a new version where no server does, and takes it back if it fails.

use std::time::{Duration, Instant};

use suture_agent::member::UpdateResult;
use suture_bundle::update::Side;
use suture_os::process;

use super::{Work, checks};

const CHECK_EVERY: Duration = Duration::from_secs(1);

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
