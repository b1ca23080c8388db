//! Thousands of seeds, larger fleets, and forecasts.

use std::collections::BTreeMap;
use std::time::Duration;

use suture_rollout::{Action, Activation, Class, Gate, Plan, Scope, Stage, Unit};
use suture_sim::{Assumptions, Churn, Forecast, ForecastError, Invariant, Mishap, Scenario, Sweep};

#[track_caller]
fn assert_holds(sweep: &Sweep) {
    assert!(sweep.failures.is_empty(), "run `suture sim --seed N` for {:#?}", sweep.failures);
    assert_eq!(sweep.completed + sweep.rolled_back + sweep.refused, sweep.seeds);
}

#[test]
fn two_thousand_seeds_keep_all_invariants() {
    assert_seeds_hold(2);
}

#[test]
fn ten_thousand_seeds_keep_all_invariants() {
    assert_seeds_hold(10);
}

fn assert_seeds_hold(thousands: u64) {
    let sweep = Sweep::of(0..1000 * thousands, None);
    assert_holds(&sweep);
    // A generator that reaches only one kind of end would pass too easily.
    assert!(
        [sweep.completed, sweep.rolled_back, sweep.activated].iter().all(|count| *count > 150 * thousands),
        "{sweep:?}"
    );
    assert!(sweep.refused < 50 * thousands && sweep.with_real_agents > 20 * thousands, "{sweep:?}");
    assert_eq!((sweep.compared, sweep.with_day), (20 * thousands, 10 * thousands));
}

#[test]
fn a_member_that_repeats_its_order_on_a_new_machine_counts_as_away() {
    assert_holds(&Sweep::of(8429..8430, None));
}

#[test]
fn a_migration_whose_first_start_has_failed_is_not_rolled_back() {
    assert_holds(&Sweep::of(4687..4688, None));
}

#[test]
fn fleets_of_a_thousand_nodes_keep_all_invariants() {
    assert_holds(&Sweep::of(0..10, Some(1000)));
}

#[test]
fn everyday_events_leave_a_standing_rule_alone() {
    let runs = Churn::of(0..2, Mishap::None).unwrap();
    assert!(
        runs.iter().all(|run| run.starts_alone > 0 && run.failures > 0 && run.held_after.is_none()),
        "{runs:?}"
    );
}

#[test]
fn a_standing_rule_outlasts_the_restore_of_a_backup() {
    let runs = Churn::of(0..2, Mishap::Restore).unwrap();
    assert!(runs.iter().all(|run| run.held_after.is_none()), "{runs:?}");
}

#[test]
fn a_hold_needs_a_person_only_if_the_patch_is_the_cause() {
    let of = |seed, mishap| Churn::of(seed..seed + 1, mishap).unwrap().remove(0);
    let (outage, crashes) = (of(0, Mishap::Outage), of(4, Mishap::CrashAtStart));
    assert!(outage.held_after.is_some() && !outage.is_held, "{outage:?}");
    assert_eq!((crashes.harmed, crashes.is_held), (3, true));
}

#[test]
fn members_that_a_hold_has_spared_get_the_patch_in_turn() {
    for (seed, mishap) in [(51, Mishap::CrashAtStart), (2, Mishap::CrashEvery(60))] {
        assert!(Churn::of(seed..seed + 1, mishap).unwrap()[0].held_after.is_some());
    }
}

#[test]
fn a_pod_that_is_killed_at_three_starts_gets_the_patch_again() {
    let run = Churn::of(21..22, Mishap::None).unwrap().remove(0);
    assert!(!run.has_timed_out, "{run:?}");
}

#[test]
fn explaining_does_not_change_the_run() {
    for seed in (0..50).chain([99, 199]) {
        let scenario = Scenario::generate(seed, None);
        let (quiet, told) = (scenario.run(), scenario.explain());
        assert_eq!((quiet.digest, &quiet.end, quiet.steps), (told.digest, &told.end, told.steps));
        assert!(quiet.trace.is_empty() && !told.trace.is_empty() && scenario.shrink().is_none());
    }
}

#[test]
fn the_page_lists_each_invariant() {
    let page = include_str!("../README.md");
    for invariant in Invariant::ALL {
        let row = format!("| `{}` | {} |", invariant.name(), invariant.rule());
        assert!(page.contains(&row), "{row}");
    }
}

const FLEET: Assumptions =
    Assumptions { nodes: 20, requests: 100, error_rate: 0.01, restart: Duration::from_mins(1) };

fn stage(scope: Scope, soak: u64, is_dark: bool) -> Stage {
    Stage { scope, soak: Duration::from_secs(soak), needs_approval: false, is_dark }
}

fn plan() -> Plan {
    Plan {
        method: suture_rollout::Method::Live,
        after: None,
        bundle: String::new(),
        class: Class::Local,
        activation: None,
        groups: BTreeMap::new(),
        parent: None,
        labels: BTreeMap::new(),
        stages: vec![stage(Scope::Count(1), 300, false), stage(Scope::Percent(100), 0, false)],
        gates: [("slow".to_owned(), Gate { action: Action::RollBack, needs_control: true })].into(),
        windows: Vec::new(),
        emergency_soak: None,
        deadline: None,
        max_unavailable: 5,
        group_limits: BTreeMap::new(),
        attempts: 3,
        attempt_timeout: Duration::from_mins(5),
        fresh_for: Duration::from_secs(20),
        missing_data: (Duration::from_mins(5), Action::Hold),
        gone_after: None,
    }
}

#[test]
fn a_longer_soak_protects_later_and_finds_a_late_fault() {
    let forecast = Forecast::of(&plan(), FLEET).unwrap();
    let policy = |name| forecast.policies.iter().find(|policy| policy.name == name).unwrap();
    let figures = |name| (policy(name).time_to_protect.unwrap().as_secs() / 60, policy(name).risks[2].nodes);
    assert_eq!(
        [figures("a fifth of the soaks"), figures("this plan"), figures("twice the soaks")],
        [(1, 20), (5, 20), (10, 1)]
    );
    // One node, then four rounds of five.
    assert_eq!(figures("rolling restart without stages").0, 5);
    assert!(policy("this plan").risks[..2].iter().all(|risk| (risk.nodes, risk.stopped) == (1, risk.runs)));
}

#[test]
fn a_gate_without_enough_requests_never_lets_the_plan_finish() {
    let forecast = Forecast::of(&plan(), Assumptions { requests: 1, ..FLEET }).unwrap();
    assert_eq!((forecast.policies[0].time_to_protect, forecast.policies[0].exposure), (None, None));
}

#[test]
fn a_new_rule_protects_only_from_its_point_and_needs_a_group_with_a_margin() {
    let (group, feature) = ("chain".to_owned(), "keys".to_owned());
    let activation = Some(Activation {
        group,
        feature,
        version: 3,
        unit: Unit::Height,
        threshold: 95,
        wait: 200,
        decided_by: suture_rollout::Decider::Group,
    });
    let all = |is_dark| stage(Scope::Percent(100), 0, is_dark);
    let plan =
        Plan { activation, stages: vec![stage(Scope::Count(1), 20, true), all(true), all(false)], ..plan() };
    let forecast = Forecast::of(&plan, FLEET).unwrap();
    let own = &forecast.policies[0];
    assert!(
        forecast.nodes == 7
            && own.exposure == own.time_to_protect
            && own.exposure > Some(Duration::from_secs(220))
    );
    let refusal = Forecast::of(&plan, Assumptions { nodes: 3, ..FLEET });
    assert!(matches!(refusal, Err(ForecastError::Refused(why)) if why.contains("can spare 0")));
}
