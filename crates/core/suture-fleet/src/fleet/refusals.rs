//! Records refusals. Those of unknown senders are counted, so that they can't fill the log.

use std::time::Duration;

use suture_fleet_api::ApiError;
use suture_fleet_api::record::Record;

use super::Fleet;
use crate::limits::{check_name, line};

const SUMMARY_EVERY: Duration = Duration::from_mins(10);

/// The refusals of unknown senders that have no record yet.
#[derive(Debug, Default)]
pub(super) struct Anonymous {
    count: u64,
    /// The last one's command and reason.
    last: Option<(&'static str, String)>,
    due: Duration,
}

impl Fleet {
    /// Records that a principal was refused a command.
    pub fn refuse(&mut self, by: &str, command: &str, rollout: Option<&str>, error: &ApiError) {
        self.record(Record::Refused {
            by: Some(by.to_owned()),
            command: command.to_owned(),
            rollout: rollout.filter(|name| check_name("", name).is_ok()).map(str::to_owned),
            why: line(&error.message),
        });
    }

    pub(super) fn refuse_unknown(&mut self, command: &'static str, error: &ApiError) {
        self.anonymous.count += 1;
        self.anonymous.last = Some((command, line(&error.message)));
        self.summarize_refusals();
    }

    pub(super) fn summarize_refusals(&mut self) {
        let is_due = self.clock >= self.anonymous.due;
        let Some((command, why)) = self.anonymous.last.take_if(|_| is_due) else { return };
        let why = match self.anonymous.count {
            1 => format!("an unknown sender was refused `{command}`: {why}"),
            count => format!("unknown senders were refused {count} times, last `{command}`: {why}"),
        };
        self.anonymous = Anonymous { count: 0, last: None, due: self.clock + SUMMARY_EVERY };
        self.record(Record::Refused { by: None, command: command.to_owned(), rollout: None, why });
    }
}
