//! Mistakes in plans, child plans, and logs that don't fit their plan.

use jiff::civil::Time;
use suture_rollout::{Blocker, Event, Plan, Refusal, Request, Rollout, Scope, Summary, Window};

use crate::fleet::{Fleet, node, plan, seconds};

/// The part of the plan that the error must name, and the mistake.
type Mistake = (&'static str, fn(&mut Plan));

fn window(zone: &str, day: i8) -> Window {
    Window { region: "eu".into(), zone: zone.into(), days: [day].into(), from: Time::MIN, to: Time::MIN }
}

#[test]
fn a_mistake_is_named_with_its_place() {
    let mistakes: [Mistake; _] = [
        ("stages", |plan| plan.stages.clear()),
        ("stages", |plan| _ = plan.stages.drain(..2)),
        ("stage 1", |plan| plan.stages[0].scope = Scope::Percent(100)),
        ("stage 1", |plan| plan.stages[0].scope = Scope::Count(0)),
        ("stage 1", |plan| plan.emergency_soak = Some(seconds(0))),
        ("stage 2", |plan| plan.stages[1].scope = Scope::Percent(101)),
        ("stage 2", |plan| plan.stages.truncate(2)),
        ("max_unavailable", |plan| plan.max_unavailable = 0),
        ("attempts", |plan| plan.attempts = 0),
        ("missing_data", |plan| plan.missing_data.0 = seconds(1)),
        ("group raft", |plan| plan.group_limits = [("raft".into(), 0)].into()),
        ("window 1", |plan| plan.windows.push(window("Europe/Nowhere", 1))),
        ("window 1", |plan| plan.windows.push(window("UTC", 0))),
    ];
    for (place, mistake) in mistakes {
        let mut plan = plan();
        mistake(&mut plan);
        let refusal = Rollout::new(plan, jiff::tz::db().clone()).unwrap_err().to_string();
        assert!(refusal.starts_with(&format!("{place}: ")), "{refusal}");
    }
}

#[test]
fn a_window_in_utc_needs_no_database_of_zones() {
    for (zone, is_known) in [("UTC", true), ("Europe/Berlin", false)] {
        let plan = Plan { windows: vec![window(zone, 1)], ..plan() };
        assert_eq!(Rollout::new(plan, jiff::tz::TimeZoneDatabase::none()).is_ok(), is_known);
    }
}

#[test]
fn the_first_stage_has_some_nodes_and_not_all() {
    for scope in [Scope::Count(3), Scope::Percent(99), Scope::Cohort(["n9".into()].into())] {
        let mut plan = plan();
        plan.stages[0].scope = scope;
        assert!(matches!(Fleet::new(plan, (0..3).map(node)).ask(Request::Start), Err(Refusal::NotNow(_))));
    }
}

#[test]
fn a_rollout_does_not_pass_its_first_stage_without_a_canary() {
    let mut plan = plan();
    plan.stages[0].scope = Scope::Cohort(["n0".into()].into());
    let mut fleet = Fleet::started(plan);
    fleet.ask(Request::Skip("n0".into())).unwrap();
    fleet.waits(Summary::Blocked, &[Blocker::NoCanary], "");
}

#[test]
fn a_child_names_its_parent_and_keeps_what_has_passed() {
    let mut fleet = Fleet::started(plan());
    fleet.reach_soak(1);
    let mut child = Plan { parent: Some(plan().digest()), ..plan() };
    child.stages[1].scope = Scope::Count(5);
    let mistakes: [Mistake; _] = [
        ("parent", |plan| plan.parent = None),
        ("bundle", |plan| plan.bundle.clear()),
        ("labels", |plan| plan.labels.clear()),
        ("stages", |plan| _ = plan.stages.remove(0)),
    ];
    for (place, mistake) in mistakes {
        let mut wrong = child.clone();
        mistake(&mut wrong);
        assert!(
            matches!(fleet.ask(Request::Replace(wrong.into())), Err(Refusal::Plan(error)) if error.place == place)
        );
    }
    fleet.ask(Request::Replace(child.clone().into())).unwrap();
    assert!(fleet.ask(Request::Replace(child.into())).is_err());
    fleet.reach_soak(1);
    assert_eq!(fleet.patched(), "n0 n1 n2 n3 n4");
}

#[test]
fn a_log_that_does_not_fit_is_refused() {
    for event in [Event::StageStarted(3), Event::RollbackStarted(3), Event::Confirmed("n9".into())] {
        let replayed = Rollout::replay(plan(), jiff::tz::db().clone(), &[Event::Joined(node(0)), event]);
        assert_eq!(replayed.unwrap_err(), Refusal::Replay(1));
    }
}

#[test]
fn a_stage_that_fits_no_node_needs_a_promotion() {
    let mut plan = plan();
    plan.stages[1].scope = Scope::Cohort(["typo".into()].into());
    let mut fleet = Fleet::started(plan);
    fleet.waits(Summary::Blocked, &[Blocker::EmptyStage], "n0");
    fleet.ask(Request::Promote(1)).unwrap();
    fleet.reach(Summary::Completed);
}

#[test]
fn nodes_that_join_cannot_make_the_whole_fleet_the_canary() {
    let mut plan = plan();
    plan.stages[0].scope = Scope::Labels(node(0).labels);
    let mut fleet = Fleet::new(plan, [node(0)]);
    fleet.ask(Request::Start).unwrap();
    fleet.reach_soak(0);
    (1..6).for_each(|number| fleet.join(node(number)));
    fleet.waits(Summary::Blocked, &[Blocker::NoCanary], "n0");
}
