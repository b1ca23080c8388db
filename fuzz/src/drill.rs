//! The files of drills, the output of their chain probe, and cron expressions.

use std::time::Duration;

use jiff::Timestamp;
use suture_drill::{Chain, Scenario, Target, next_time};
use suture_fleet_api::drill::Schedule;

/// Reads the bytes as each of them.
///
/// # Panics
/// If an error has no line or can't be shown, or a schedule's next time isn't in the future.
pub fn drill_read(file: &[u8]) {
    let text = String::from_utf8_lossy(file);
    for error in [Scenario::parse(&text).err(), Target::parse(&text).err()].into_iter().flatten() {
        assert!((1..=text.lines().count() + 1).contains(&error.line));
        crate::check_sentence(&error.what);
    }
    let mut chain = Chain::default();
    for sample in text.split("\n\n") {
        if chain.add(sample, Duration::ZERO, Duration::ZERO).is_ok() {
            assert!(chain.top().is_some_and(|top| chain.from() <= top));
        }
    }
    let _ = (chain.no_height_missed(), chain.no_fork());
    let schedule = Schedule { cron: text.into_owned(), zone: "Europe/Berlin".to_owned(), grace: 0 };
    match next_time(&schedule, Timestamp::UNIX_EPOCH, jiff::tz::db()) {
        Ok(next) => assert!(next > Timestamp::UNIX_EPOCH),
        Err(why) => crate::check_sentence(&why),
    }
}
