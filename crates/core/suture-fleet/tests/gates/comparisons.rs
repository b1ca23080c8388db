//! Canary against control: baselines, alignment, missing and senseless data, charts.

use std::time::Duration;

use suture_fleet_api::signal::{Reading, Sample};
use suture_fleet_api::view::GateVerdict;

use crate::fleet::{Fleet, NOTHING, errors, latency, sample, says};

const COMPARE: &str = "compare = 'errors'";

fn fleet(before: &[Reading]) -> Fleet {
    Fleet::new(3, COMPARE).after(300, before)
}

#[test]
fn latency_counts_above_the_old_ninetieth_percentile() {
    let usual = latency([50, 41, 8, 1]);
    let mut fleet = fleet(std::slice::from_ref(&usual));
    says(
        &fleet.run(11, std::slice::from_ref(&usual)),
        "Pass",
        "90 answers slower than 50ms in 1000 requests",
    );
    says(&fleet.run(30, &[latency([30, 45, 24, 1]), usual]), "Fail", "slower than 50ms");
}

#[test]
fn a_service_within_one_bucket_is_judged_at_its_upper_edge() {
    let mut fleet = fleet(&[latency([0, 100, 0, 0])]);
    says(&fleet.run(10, &[latency([0, 50, 50, 0]), latency([0, 100, 0, 0])]), "Fail", "slower than 50ms");
}

#[test]
fn signals_that_can_not_be_compared_say_why() {
    for (reading, why) in [
        (NOTHING, "check [[signal]]"),
        (Reading::Gauge(1.0), "use `threshold`"),
        (latency([0, 0, 0, 100]), "buckets"),
    ] {
        let readings = [reading];
        says(&fleet(&readings).run(30, &readings), "Wait", why);
    }
}

#[test]
fn an_old_difference_is_excused_in_a_later_stage_after_a_restart_and_a_child_plan() {
    let usual = [errors(2), errors(10), errors(2)];
    let mut fleet = fleet(&usual);
    says(&fleet.run(700, &usual), "Pass", "");
    fleet.restart();
    fleet.patched = 2;
    says(&fleet.run(100, &usual), "Pass", "tolerated 3.");
    fleet.gates.replace(&fleet.file);
    says(&fleet.run(100, &usual), "Pass", "tolerated 3.");
}

#[test]
fn a_late_node_need_not_be_as_good_as_the_first_canary() {
    let mut fleet = fleet(&[errors(1), NOTHING, errors(6)]);
    fleet.patched = 2;
    says(&fleet.run(300, &[errors(1), errors(6)]), "Pass", "");
}

#[test]
fn harm_never_becomes_the_baseline() {
    let (mut fleet, harm) = (fleet(&[errors(2)]), [errors(8), errors(2)]);
    says(&fleet.run(700, &harm), "Fail", "");
    fleet.gates.replace(&fleet.file);
    fleet.patched = 2;
    says(&fleet.run(1, &harm), "Wait", "");
    says(&fleet.run(30, &harm), "Fail", "tolerated 1.10");
}

#[test]
fn a_rollout_that_waits_renews_its_baseline() {
    let (mut fleet, usual) = (fleet(&[errors(2)]), [errors(6), errors(2)]);
    fleet.patched = 0;
    says(&fleet.run(700, &usual), "Wait", "no node runs the patch");
    fleet.patched = 1;
    says(&fleet.run(100, &usual), "Pass", "");
}

#[test]
fn harm_in_a_later_stage_is_found_after_a_long_good_one() {
    let mut fleet = fleet(&[errors(2)]);
    says(&fleet.run(3000, &[errors(2)]), "Pass", "");
    fleet.patched = 2;
    says(&fleet.run(30, &[errors(2), errors(8), errors(2)]), "Fail", "");
}

#[test]
fn evidence_and_a_failure_survive_restarts_and_the_rollback() {
    let mut fleet = fleet(&[errors(1)]);
    for _ in 0..5 {
        fleet.run(3, &[errors(20), errors(1)]);
        fleet.restart();
    }
    fleet.gates.restore(b"[{\"name\":");
    assert_eq!(fleet.gates.views()[0].verdict, GateVerdict::Fail);
    fleet.patched = 0;
    says(&fleet.run(30, &[errors(1)]), "Fail", "");
}

#[test]
fn missing_data_waits() {
    let mut fleet = fleet(&[errors(1)]);
    says(&fleet.run(20, &[errors(1)]), "Pass", "");
    fleet.restart();
    says(&fleet.tick(), "Wait", "from n0");
    says(&fleet.run(20, &[errors(100), NOTHING]), "Wait", "no unpatched node reports");
    says(&fleet.run(5, &[errors(1)]), "Pass", "");
    fleet.patched = 2;
    says(&fleet.run(3, &[errors(1), NOTHING, errors(1)]), "Wait", "`errors` from n1");
    says(&fleet.run(1, &[errors(1)]), "Pass", "");
    fleet.history.forget("n0");
    says(&fleet.tick(), "Wait", "from n0");
}

#[test]
fn no_doubt_stays_when_the_control_is_gone() {
    let mut fleet = fleet(&[errors(1)]);
    says(&fleet.run(12, &[errors(2), errors(1)]), "Unsure", "");
    fleet.patched = 3;
    says(&fleet.run(5, &[errors(1)]), "Pass", "no unpatched node is left");
}

#[test]
fn sides_that_deliver_in_turns_are_compared() {
    let mut fleet = fleet(&[errors(1)]);
    fleet.tick();
    for _ in 0..10 {
        fleet.run(1, &[NOTHING, errors(1)]);
        fleet.run(1, &[errors(1), NOTHING]);
    }
    says(&fleet.tick(), "Pass", "10 errors in 1000 requests and the control 20 in 2000");
}

#[test]
fn jittering_and_repeated_samples_count_once() {
    let mut fleet = Fleet::new(2, COMPARE).after(10, &[errors(1)]);
    fleet.tick();
    for second in 11..31 {
        fleet.clock = Duration::from_millis(second * 1000 + 50);
        for (node, age) in [("n0", 100 * (second % 2)), ("n1", 0), ("n1", 0)] {
            fleet.history.add(node, fleet.clock, &[sample(second, age as u32, errors(1))]);
        }
        fleet.tick();
    }
    says(&fleet.tick(), "Pass", "20 errors in 2000 requests and the control 20 in 2000");
}

#[test]
fn a_large_fleet_with_slow_reports_loses_no_second_and_saves_little() {
    let mut fleet = Fleet::new(5000, COMPARE);
    fleet.report_every = 5;
    let mut fleet = fleet.after(80, &[errors(1)]);
    says(&fleet.run(15, &[errors(1)]), "Pass", "10 errors in 1000 requests and the control 49990 in 4999000");
    assert!(fleet.gates.save().len() < 500_000);
}

#[test]
fn senseless_readings_are_missing_data() {
    let histogram =
        |edges: &[f64], counts: &[u32]| Reading::Histogram { edges: edges.into(), counts: counts.into() };
    let lies = [
        Reading::Gauge(f64::INFINITY),
        errors(101),
        Reading::Counts { requests: u32::MAX, bad: u32::MAX },
        latency([u32::MAX; 4]),
        histogram(&[], &[1]),
        histogram(&[1.0], &[1]),
        histogram(&[2.0, 1.0], &[1; 3]),
        histogram(&[f64::NAN], &[1; 2]),
        histogram(&(0..999).map(f64::from).collect::<Vec<_>>(), &[1; 1000]),
    ];
    for lie in lies {
        let mut fleet = Fleet::new(2, "threshold = 'errors'\nmax = 0").after(1, &[errors(0)]);
        says(&fleet.run(5, &[lie]), "Wait", "from n0");
    }
}

#[test]
fn endless_names_neither_grow_the_history_nor_displace_a_signal() {
    let mut fleet = fleet(&[errors(1)]);
    says(&fleet.run(20, &[errors(1)]), "Pass", "");
    for sequence in 1000..1100 {
        let signals = (0..100).map(|name| (format!("{sequence}-{name}"), errors(0))).collect();
        fleet.history.add("n0", fleet.clock, &[Sample { sequence, age_ms: 0, signals }]);
    }
    assert!(format!("{:?}", fleet.history).len() < 50_000);
    says(&fleet.tick(), "Pass", "");
}

#[test]
fn the_chart_covers_the_rollout_across_a_restart_and_a_clock_jump() {
    let mut fleet = fleet(&[errors(2)]);
    fleet.run(1000, &[errors(1), errors(2)]);
    fleet.restart();
    fleet.now -= Duration::from_hours(1);
    fleet.run(1000, &[errors(1), errors(2)]);
    let view = fleet.gates.views().remove(0);
    assert_eq!(view.unit, "% errors");
    assert!((150..=300).contains(&view.points.len()) && view.points.is_sorted_by_key(|point| point.at));
    let last = view.points.last().unwrap();
    assert!((1980..=2000).contains(&last.at.duration_since(view.points[0].at).as_secs()));
    assert_eq!(
        format!("{:.1?}", [last.canary, last.control, last.bound].map(Option::unwrap)),
        "[1.0, 2.0, 2.2]"
    );
}
