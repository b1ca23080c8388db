//! Steps, expectations, scores and the clean-up.

use serde_json::json;
use suture_drill::{BUILT_IN, SiteError, check_report};
use suture_fleet_api::drill::Mark::{Failed, Late, Passed, Skipped};
use suture_fleet_api::drill::{Mark, Outcome, Report};
use suture_fleet_api::record::RolloutRecord;
use suture_rollout::{Action, Alarm, Blocker, Desired, Event, Order};

use crate::site::Invented;

const ROLL_OUT: &str = "roll_out = 'good', plan = 'staged'";
const FAULTS: [&str; 4] = [ROLL_OUT, "inject = 'load'", "inject = 'cut'", "steer = 'pause'"];

fn marks(report: &Report) -> Vec<Mark> {
    report.lines.iter().map(|line| line.mark).collect()
}

fn refusal(why: &str) -> SiteError {
    SiteError::Refused(why.to_owned())
}

#[test]
fn placeholders_stay_single_arguments_and_the_clean_up_undoes_all_in_reverse() {
    let mut site = Invented::default();
    let report = site.drill(&FAULTS, "");
    assert_eq!((report.outcome, report.score), (Outcome::Passed, 100));
    assert_eq!(
        site.done,
        ["create", "start", "load", "cut|ns-c b|a", "pause", "join|c|${x}", "unload", "roll-back"]
    );
}

#[test]
fn a_failure_or_a_signal_at_any_point_leaves_nothing_behind() {
    for (index, failing) in ["create", "start", "load", "cut", "pause"].into_iter().enumerate() {
        let failed = Invented {
            troubles: vec![(failing, SiteError::Unavailable(String::new()))],
            ..Invented::default()
        };
        let interrupted = Invented { interrupt_after: Some(index), ..Invented::default() };
        for (mut site, outcome) in [(failed, Outcome::Failed), (interrupted, Outcome::Interrupted)] {
            assert_eq!(site.drill(&FAULTS, "").outcome, outcome, "{failing}");
            let did = |start: &str| site.done.iter().any(|done| done.starts_with(start));
            assert_eq!((did("load"), did("cut")), (did("unload"), did("join")), "{:?}", site.done);
            assert_eq!(site.rollouts, site.rolled_back);
        }
    }
}

#[test]
fn a_heal_that_fails_is_tried_again_and_fails_the_drill_without_ending_the_clean_up() {
    let mut site = Invented { troubles: vec![("join", refusal("no"))], ..Invented::default() };
    let report = site.drill(&[&FAULTS[..3], &["heal = 'cut'", "heal = 'load'"]].concat(), "");
    assert_eq!(marks(&report), [Passed, Passed, Passed, Failed, Skipped, Failed, Passed]);
    assert_eq!(site.done[4..], ["join|c|${x}", "join|c|${x}", "unload", "roll-back"]);
    assert_eq!((report.lines[5].detail.as_str(), report.score), ("cut may still be in effect: no", 57));
}

#[test]
fn each_condition_waits_for_its_state_and_no_longer_than_its_timeout() {
    let silent = json!([{ "name": "a", "desired": "on", "unavailable": true, "skipped": false, "drained": false,
                          "problem": "it crashed" }]);
    let (approval, gate) = (Blocker::Approval.to_string(), "gate g has not passed");
    for (condition, before, after) in [
        ("state = 'paused'", json!({}), json!({ "state": "paused" })),
        ("stage = 2, patched = 1", json!({}), json!({ "stage": 3 })),
        ("patched = 'all'", json!({ "patched": 0, "targets": 0 }), json!({ "patched": 3 })),
        ("dark = 2", json!({ "dark": 1 }), json!({ "dark": 2 })),
        ("ready_for = 'promote'", json!({ "blockers": [gate, approval] }), json!({ "blockers": [approval] })),
        ("ready_for = 'arm'", json!({}), json!({ "blockers": [Blocker::NoPoint.to_string()] })),
        ("approved = false", json!({}), json!({ "approvals": { "present": [], "missing": ["x"] } })),
        ("away = true", json!({}), json!({ "nodes": silent })),
        ("problem = 'crashed'", json!({}), json!({ "nodes": silent })),
        ("blocker = 'gate g'", json!({ "blockers": [approval] }), json!({ "blockers": [gate] })),
    ] {
        for (view, mark, took) in [(before, Failed, 3000), (after, Passed, 0)] {
            let wait = format!("wait = {{ {condition} }}, timeout = '3s'");
            let line = &Invented { view, ..Invented::default() }.drill(&[ROLL_OUT, &wait], "").lines[1];
            assert_eq!((line.mark, line.took_ms), (mark, Some(took)), "{condition}");
        }
    }
    let mut site = Invented { view: json!({ "state": "completed" }), ..Invented::default() };
    let line = &site.drill(&[ROLL_OUT, "wait = { state = 'rolled-back' }"], "").lines[1];
    assert_eq!((line.mark, line.took_ms), (Failed, Some(0)));
}

#[test]
fn only_the_expected_refusal_passes() {
    for (trouble, mark) in [
        (Some(refusal("it is replicated")), Passed),
        (Some(refusal("the name is taken")), Failed),
        (Some(SiteError::Other("replicated.bundle can't be read".to_owned())), Failed),
        (None, Failed),
    ] {
        let mut site =
            Invented { troubles: Vec::from_iter(trouble.map(|own| ("create", own))), ..Invented::default() };
        assert_eq!(site.drill(&[&format!("{ROLL_OUT}, refused = 'replicated'")], "").lines[0].mark, mark);
        assert_eq!(site.rollouts, site.rolled_back);
    }
}

#[test]
fn a_probe_that_breaks_says_neither_yes_nor_no() {
    for (trouble, mark) in [(refusal(""), Passed), (SiteError::Other(String::new()), Failed)] {
        let mut site = Invented { troubles: vec![("writes", trouble)], ..Invented::default() };
        let report = site.drill(&["check = 'writes', answer = false"], "expect = { nothing_lost = true }");
        assert_eq!(marks(&report), [mark, Failed]);
    }
}

#[test]
fn budgets_are_measured_in_the_log_of_the_own_rollout() {
    let order = Order { desired: Desired::On, ..Order::default() };
    let alarm = |action| Event::Raised(Alarm::MissingData, action, "why".to_owned());
    let events = [
        (1000, Event::Ordered("a".to_owned(), order)),
        (1500, alarm(Action::Tell)),
        (5000, alarm(Action::RollBack)),
        (5000, Event::RollbackStarted(0)),
        (7000, Event::RollbackFinished),
    ];
    let log = events.map(|(at, event)| (at, RolloutRecord::Event(event))).to_vec();
    let expect = "[expect]\ndetected_within = '1s'\nrolled_back_within = '2s'\ncanary_only = true\n\
                  nothing_patched = true\nrestored = true";
    let report = Invented { log, ..Invented::default() }.drill(&[ROLL_OUT], expect);
    assert_eq!(marks(&report), [Passed, Late, Passed, Passed, Passed, Failed, Passed]);
    assert_eq!((report.lines[1].took_ms, report.lines[1].score), (Some(4000), Some(25)));
    assert_eq!(report.outcome, Outcome::Failed);
    assert!(check_report(&Report { outcome: Outcome::Passed, ..report.clone() }).is_err());
    assert!(check_report(&Report { score: 100, ..report }).is_err());

    let notes = vec!["restored the checkpoint sha256:00".to_owned()];
    let operated =
        RolloutRecord::Operated { node: "a".to_owned(), desired: Desired::On, pause_us: None, notes };
    let log = vec![(0, operated), (1, RolloutRecord::Event(Event::StageStarted(1)))];
    let report = Invented { log, ..Invented::default() }.drill(&[ROLL_OUT], expect);
    assert_eq!(marks(&report), [Passed, Failed, Failed, Failed, Failed, Passed, Passed]);
}

#[test]
fn a_chain_must_run_before_and_after_the_steps() {
    let expect = "[expect]\nno_height_missed = true\nno_fork = true";
    assert_eq!(marks(&Invented::default().drill(&[ROLL_OUT], expect)), [Passed; 5]);
    let report = Invented { halts_at: Some(1), ..Invented::default() }.drill(&[ROLL_OUT], expect);
    assert_eq!(marks(&report), [Passed, Passed, Failed, Failed, Passed]);
    let mut site = Invented { halts_at: Some(0), ..Invented::default() };
    assert_eq!(marks(&site.drill(&[ROLL_OUT], expect))[..2], [Failed, Skipped]);
    assert_eq!(site.done, [] as [String; 0]);
}

#[test]
fn a_second_person_approves_the_point_and_an_active_rule_stays() {
    let activation =
        json!({ "group": "g", "feature": "f", "version": 1, "unit": "height", "threshold": 95, "wait": 20 });
    let view = json!({ "activation": { "activation": activation, "at": 77, "progress": "active", "position": 1000 },
                       "blockers": [Blocker::Activation("height 77".to_owned()).to_string()] });
    let steps = [ROLL_OUT, "steer = 'arm'", "wait = { ready_for = 'activate' }", "steer = 'activate'"];
    let mut site = Invented { view: view.clone(), ..Invented::default() };
    let report = site.drill(&steps, "irreversible = true");
    assert_eq!(site.done[2..], ["arm 1120 by Commander", "activate 77 by Approver"]);
    assert_eq!(report.lines[4].detail, "drill-x-id-1 stays, because its rule is active");

    let mut site = Invented { view, troubles: vec![("roll-back", refusal("active"))], ..Invented::default() };
    assert_eq!(marks(&site.drill(&[ROLL_OUT], "")), [Passed, Failed]);
}

#[test]
fn a_scenario_that_needs_more_than_the_target_has_does_nothing() {
    let mut site = Invented::default();
    let report = site.run_file(BUILT_IN.iter().find(|(name, _)| *name == "partition").unwrap().1);
    assert_eq!((report.outcome, report.score), (Outcome::NotApplicable, 0));
    assert_eq!(report.lacks, ["faults.partition", "plans.held"]);
    assert_eq!(site.done, [] as [String; 0]);
}

#[test]
fn the_longest_report_fits_into_the_log() {
    let long = "\"".repeat(1000);
    let step = format!("[[step]]\nname = '{long}'\nroll_out = 'good'\nplan = 'staged'\nrefused = ''\n");
    let mut site = Invented { troubles: vec![("start", refusal(&long))], ..Invented::default() };
    let expect =
        "[expect]\ndetected_within = '1s'\nrolled_back_within = '1s'\nno_fork = true\nnothing_lost = true";
    let name = "n".repeat(40);
    let report =
        site.run_file(&format!("version = 1\nname = '{name}'\nabout = ''\n{}{expect}", step.repeat(32)));
    assert_eq!(site.rolled_back.len(), 32);
    // The server takes 28 KiB, and eight more lines are possible.
    assert!(serde_json::to_vec(&report).unwrap().len() < 23 << 10);
}
