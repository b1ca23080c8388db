//! Schedules, reminders and trends.

use jiff::Timestamp;
use suture_drill::{Calendar, next_time, trends};
use suture_fleet_api::act::{Act, Command};
use suture_fleet_api::drill::{Outcome, Report, Schedule};
use suture_fleet_api::record::Record;

use crate::site::Invented;

fn time(text: &str) -> Timestamp {
    format!("2027-{text}Z").parse().unwrap()
}

fn schedule(cron: &str, zone: &str) -> Schedule {
    Schedule { cron: cron.to_owned(), zone: zone.to_owned(), grace: 3600 }
}

fn acted(command: Command) -> Record {
    let act = Act { id: String::new(), reason: String::new(), command, signature: None };
    Record::Acted { by: "cora".to_owned(), role: String::new(), act }
}

fn reported(scenario: &str, outcome: Outcome, score: u8) -> Record {
    let report = Invented::default().drill(&["check = 'writes'"], "");
    acted(Command::ReportDrill(Box::new(Report { scenario: scenario.to_owned(), outcome, score, ..report })))
}

#[test]
fn a_schedule_follows_its_zone_through_changes_of_the_clocks() {
    for (cron, after, next) in [
        ("0 9 * * MON", "01-01T00:00", "01-04T08:00"),
        ("0 9 * * MON", "01-04T08:00:00.5", "01-11T08:00"),
        ("0 9 * * MON", "07-01T00:00", "07-05T07:00"),
        // Half past two doesn't exist in March, and exists twice in October.
        ("30 2 * * *", "03-27T12:00", "03-28T01:00"),
        ("30 2 * * *", "10-30T12:00", "10-31T00:30"),
        ("30 2 * * *", "10-31T00:30", "11-01T01:30"),
    ] {
        assert_eq!(next_time(&schedule(cron, "Europe/Berlin"), time(after), jiff::tz::db()), Ok(time(next)));
    }
}

#[test]
fn utc_needs_no_database_of_zones() {
    let next = |zone| {
        next_time(&schedule("0 9 * * MON", zone), time("01-01T00:00"), &jiff::tz::TimeZoneDatabase::none())
    };
    assert_eq!(next("UTC"), Ok(time("01-04T09:00")));
    assert!(next("Europe/Berlin").is_err());
}

#[test]
fn a_bad_schedule_is_refused() {
    let (mut calendar, now) = (Calendar::new(jiff::tz::db().clone()), time("01-01T00:00"));
    for (cron, zone, what) in [
        ("", "UTC", "not a cron expression"),
        ("61 * * * *", "UTC", "not a cron expression"),
        ("0 0 30 2 *", "UTC", "never comes"),
        ("0 9 * * *", "Mars/Olympus", "is unknown"),
        (&"1,".repeat(99), "UTC", "longer than"),
    ] {
        let error = calendar.check("x", Some(&schedule(cron, zone)), now).unwrap_err();
        assert!(error.contains(what), "{error}");
    }
    assert!(calendar.check("x", None, now).unwrap_err().contains("has no schedule"));
    let daily = schedule("@daily", "UTC");
    for index in 0..100 {
        calendar.apply(
            now,
            &acted(Command::ScheduleDrill { scenario: format!("s{index}"), schedule: Some(daily.clone()) }),
        );
    }
    assert!(
        calendar.check("x", Some(&daily), now).is_err() && calendar.check("s1", Some(&daily), now).is_ok()
    );
}

#[test]
fn an_overdue_drill_gets_one_reminder_and_only_a_finished_drill_settles_it() {
    let mut calendar = Calendar::new(jiff::tz::db().clone());
    let stored = |schedule| acted(Command::ScheduleDrill { scenario: "x".to_owned(), schedule });
    calendar.apply(time("01-01T00:00"), &stored(Some(schedule("0 9 * * *", "UTC"))));
    assert!(!calendar.appointments()["x"].is_due(time("01-01T08:59")));
    assert!(calendar.appointments()["x"].is_due(time("01-01T09:00")));
    assert_eq!(calendar.reminders(time("01-01T09:59")), []);
    let now = time("01-05T12:00");
    let reminder = Record::DrillOverdue { scenario: "x".to_owned(), due: time("01-01T09:00") };
    assert_eq!(calendar.reminders(now), std::slice::from_ref(&reminder));
    for record in [reminder, reported("x", Outcome::Interrupted, 0), reported("y", Outcome::Passed, 100)] {
        calendar.apply(now, &record);
        assert!(calendar.reminders(now).is_empty() && calendar.appointments()["x"].is_overdue(now));
    }
    calendar.apply(now, &reported("x", Outcome::Failed, 50));
    assert_eq!(calendar.appointments()["x"].due, Some(time("01-06T09:00")));
    assert_eq!(calendar.reminders(time("01-06T10:00")).len(), 1);
    calendar.apply(now, &stored(None));
    assert!(calendar.appointments().is_empty());
}

#[test]
fn a_trend_compares_the_last_finished_drill_with_those_before() {
    let mut log = vec![reported("a", Outcome::Failed, 0); 5];
    log.extend(vec![reported("a", Outcome::Passed, 100); 8]);
    log.extend(
        [("z", Outcome::Passed, 100), ("a", Outcome::Failed, 70), ("a", Outcome::Interrupted, 5)]
            .map(|(name, outcome, score)| reported(name, outcome, score)),
    );
    let log: Vec<_> = log.into_iter().map(|record| (Timestamp::UNIX_EPOCH, record)).collect();
    let trends: Vec<_> =
        trends(&log).into_iter().map(|own| (own.scenario, own.drills.len(), own.change)).collect();
    assert_eq!(trends, [("z".to_owned(), 1, None), ("a".to_owned(), 10, Some(-30))]);
}
