//! The schedules and reports of drills.

use suture_fleet_api::ErrorKind::{BadInput, Forbidden};
use suture_fleet_api::act::Command;
use suture_fleet_api::drill::{Line, Mark, Outcome, Part, Report, Schedule};

use crate::world::{HOUR, World};

fn schedule(cron: &str) -> Command {
    let schedule = Schedule { cron: cron.to_owned(), zone: "UTC".to_owned(), grace: 3600 };
    Command::ScheduleDrill { scenario: "partition".to_owned(), schedule: Some(schedule) }
}

fn report(outcome: Outcome, detail: &str) -> Command {
    let (name, detail) = ("step".to_owned(), detail.to_owned());
    let line = Line {
        part: Part::Step,
        name,
        mark: Mark::Failed,
        score: Some(0),
        took_ms: None,
        budget_ms: None,
        detail,
    };
    Command::ReportDrill(Box::new(Report {
        scenario: "partition".to_owned(),
        site: "staging".to_owned(),
        outcome,
        score: 0,
        took_ms: 0,
        rollouts: Vec::new(),
        lacks: Vec::new(),
        lines: vec![line],
    }))
}

#[test]
fn an_overdue_drill_has_one_reminder_also_under_the_next_leader() {
    let mut world = World::new(&[]);
    let reminders_after = |world: &mut World, hours: u32| {
        world.pass(hours * HOUR);
        world.fleet.tick();
        world.texts("drill.overdue").len()
    };
    world.act("operator", schedule("0 * * * *")).unwrap();
    assert_eq!([1, 1, 5].map(|hours| reminders_after(&mut world, hours)), [0, 1, 1]);
    world.restart(0, 1);
    assert_eq!(reminders_after(&mut world, 5), 1);
    world.act("operator", report(Outcome::Failed, "")).unwrap();
    assert_eq!([1, 1].map(|hours| reminders_after(&mut world, hours)), [1, 2]);
    assert_eq!(
        world.texts("operator.report-drill"),
        ["operator (operator) ran the drill partition: failed, score 0"]
    );
}

#[test]
fn bad_schedules_and_reports_are_refused() {
    let mut world = World::new(&[]);
    for command in [schedule("@daily"), report(Outcome::Failed, "")] {
        assert_eq!(world.act("reviewer", command).unwrap_err().code, Forbidden);
    }
    for command in
        [schedule("often"), report(Outcome::Passed, ""), report(Outcome::Failed, &"x".repeat(30_000))]
    {
        assert_eq!(world.act("operator", command).unwrap_err().code, BadInput);
    }
}
