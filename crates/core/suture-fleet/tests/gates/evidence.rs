//! Harm that a control can't show: nodes that hang, jumps on both sides, and stages without a control.

use suture_fleet_api::signal::Reading;
use suture_rollout::judge::Verdict;

use crate::fleet::{Fleet, NOTHING, STAGES, errors, latency, says};

const COMPARE: &str = "compare = 'errors'";
const COUNTING: [&str; 3] = [COMPARE, "slo = 'errors'\nobjective = 99", "threshold = 'errors'\nmax = 5"];

fn served(requests: u32) -> Reading {
    Reading::Counts { requests, bad: 0 }
}

/// The first of so many nodes has had the patch for a while.
fn soaked(nodes: usize, gate: &str) -> Fleet {
    let mut fleet = Fleet::new(nodes, gate).after(120, &[errors(1)]);
    says(&fleet.run(90, &[errors(1)]), "Pass", "");
    fleet
}

#[track_caller]
fn never(fleet: &mut Fleet, kinds: &[&str], seconds: u64, readings: &[Reading]) -> Verdict {
    let mut last = fleet.tick();
    for _ in 0..seconds {
        last = fleet.run(1, readings);
        assert!(!kinds.iter().any(|kind| format!("{last:?}").starts_with(kind)), "{last:?}");
    }
    last
}

#[test]
fn a_node_that_hangs_with_its_patch_fails_each_gate_that_counts_requests() {
    for gate in COUNTING {
        let (mut fleet, hung) = (soaked(4, gate), [errors(1), served(0), errors(1)]);
        fleet.patched = 2;
        says(&never(&mut fleet, &["Pass"], 20, &hung), "Fail", "n1 served requests before");
        fleet.restart();
        says(&never(&mut fleet, &["Pass"], 20, &hung), "Fail", "");
        says(&fleet.run(30, &[errors(1)]), "Pass", "");
    }
}

#[test]
fn the_only_node_and_a_histogram_can_hang_too() {
    let mut fleet = Fleet::new(1, COMPARE).after(60, &[latency([90, 10, 0, 0])]);
    fleet.run(3, &[latency([90, 10, 0, 0])]);
    says(&fleet.run(20, &[latency([0; 4])]), "Fail", "only the patch explains that");
    fleet.gates.replace(&fleet.file);
    says(&fleet.run(1, &[latency([0; 4])]), "Suspect", "");
}

#[test]
fn a_stall_whose_signal_ends_is_missing_data() {
    let mut fleet = soaked(3, COMPARE);
    says(&fleet.run(8, &[served(0), errors(1)]), "Unsure", "");
    says(&fleet.run(20, &[NOTHING, errors(1)]), "Wait", "no fresh count");
}

#[test]
fn a_later_stall_waits_for_an_operator_who_may_accept_it() {
    let (mut fleet, hung) = (soaked(3, COMPARE), [errors(1), served(0), errors(1)]);
    fleet.patched = 2;
    fleet.run(30, &[errors(1)]);
    says(&fleet.run(6, &hung), "Unsure", "for 6 s");
    fleet.gates.acknowledge();
    says(&never(&mut fleet, &["Pass", "Fail"], 100, &hung), "Suspect", "its traffic has moved away");
    fleet.gates.acknowledge();
    says(&fleet.run(300, &hung), "Pass", "");
    fleet.run(700, &[errors(1)]);
    says(&fleet.run(20, &hung), "Suspect", "");
}

#[test]
fn a_later_stall_that_lasts_fails_unless_it_is_one_node_of_many_or_its_traffic_has_moved() {
    let (well, hung) = (errors(1), served(0));
    for gate in COUNTING {
        let rows = [
            (1, vec![hung.clone(), well.clone()], "Fail"),
            (4, vec![well.clone(), hung.clone(), hung.clone(), hung.clone()], "Fail"),
            (3, vec![well.clone(), hung.clone(), well.clone()], "Suspect"),
            (1, vec![hung.clone(), served(133)], "Suspect"),
        ];
        for (patched, readings, kind) in rows {
            let mut fleet = soaked(4, gate);
            fleet.patched = patched;
            fleet.run(30, &[errors(1)]);
            says(&never(&mut fleet, &["Fail"], 100, &readings), "Suspect", "");
            says(&fleet.run(40, &readings), kind, "served requests before");
        }
    }
}

#[test]
fn traffic_that_moves_or_ends_with_the_patch_fails_nothing() {
    for (keys, after) in [("", served(150)), ("", served(0)), ("drain = true\n", served(100))] {
        let plan = format!("{keys}{STAGES}[[gate]]\nname = 'g'\n{COMPARE}");
        let mut fleet = Fleet::planned(3, &plan).after(120, &[served(100)]);
        says(&never(&mut fleet, &["Pass", "Fail"], 60, &[served(0), after]), "Suspect", "");
    }
}

#[test]
fn idle_nights_and_uneven_traffic_raise_no_alarm() {
    for gate in COUNTING {
        let mut fleet = soaked(3, gate);
        says(&never(&mut fleet, &["Suspect", "Fail"], 900, &[served(0)]), "Wait", "");
        never(&mut fleet, &["Suspect", "Fail"], 30, &[served(100)]);
    }
    let mut fleet = Fleet::new(3, COMPARE);
    for round in 0..10 {
        never(&mut fleet, &["Suspect", "Fail"], 10, &[served(100)]);
        fleet.patched = usize::from(round >= 4);
        never(&mut fleet, &["Suspect", "Fail"], 50, &[served(0), served(100)]);
    }
    let mut standby = Fleet::new(3, COMPARE).after(60, &[served(100), served(0), served(100)]);
    standby.patched = 2;
    says(&standby.run(60, &[served(100), served(0), served(100)]), "Pass", "");
}

#[test]
fn without_a_control_traffic_may_fade_but_not_break_off() {
    says(&soaked(1, COMPARE).run(20, &[served(0)]), "Suspect", "");
    let mut evening = soaked(1, COMPARE);
    for requests in (0..100).rev() {
        never(&mut evening, &["Suspect", "Fail"], 3, &[served(requests)]);
    }
    says(&never(&mut evening, &["Suspect", "Fail"], 60, &[served(0)]), "Lacking", "no other node serves");
}

#[test]
fn a_jump_on_both_sides_with_the_patch_is_suspect_until_it_is_acknowledged() {
    for (before, after) in [
        (errors(0), errors(50)),
        (errors(1), errors(10)),
        (latency([90, 10, 0, 0]), latency([10, 10, 80, 0])),
    ] {
        let (before, after) = ([before], [after]);
        let mut fleet = Fleet::new(3, COMPARE).after(15, &before);
        // The patch runs before its node has confirmed it.
        fleet.patched = 0;
        fleet.run(2, &after);
        fleet.patched = 1;
        says(&never(&mut fleet, &["Pass", "Fail"], 15, &after), "Suspect", "both sides got worse");
        fleet.restart();
        says(&fleet.run(5, &after), "Suspect", "");
        fleet.gates.acknowledge();
        says(&fleet.run(60, &after), "Pass", "");
        fleet.patched = 3;
        says(&fleet.run(60, &after), "Pass", "");
    }
}

#[test]
fn a_short_jump_a_later_one_and_an_earlier_one_are_not_the_patch() {
    let mut short = Fleet::new(3, COMPARE).after(120, &[errors(1)]);
    short.run(5, &[errors(90)]);
    says(&never(&mut short, &["Suspect", "Fail"], 30, &[errors(1)]), "Pass", "");
    let mut later = soaked(3, COMPARE);
    never(&mut later, &["Suspect", "Fail", "Unsure"], 60, &[errors(50)]);
    later.patched = 2;
    says(&never(&mut later, &["Suspect", "Fail"], 60, &[errors(50)]), "Pass", "");
}

#[test]
fn without_a_control_the_time_before_the_patch_decides() {
    for (nodes, bad, kind) in
        [(1, 2, "Pass"), (1, 10, "Suspect"), (1, 60, "Fail"), (2, 100, "Fail"), (3, 100, "Fail")]
    {
        let mut fleet = Fleet::new(nodes, COMPARE).after(120, &[errors(1)]);
        fleet.run(3, &[errors(1)]);
        fleet.patched = nodes;
        says(&fleet.run(15, &[errors(bad)]), kind, "compares with the time before the patch");
    }
    let mut later = Fleet::new(1, COMPARE).after(120, &[errors(1)]);
    later.run(8, &[errors(1)]);
    says(&never(&mut later, &["Fail"], 60, &[errors(100)]), "Suspect", "");
}

#[test]
fn only_a_stage_of_all_nodes_goes_on_without_that_comparison() {
    for (nodes, kind) in [(1, "Lacking"), (2, "Lacking"), (3, "Wait")] {
        let mut fleet = Fleet::new(nodes, COMPARE).after(60, &[errors(1)]);
        fleet.patched = nodes;
        says(&fleet.run(3, &[errors(1)]), kind, "it needs 1000 requests");
        says(&fleet.run(30, &[NOTHING]), kind, "no fresh count");
    }
}

#[test]
fn without_a_past_only_good_requests_pass() {
    for (bad, kind) in [(1, "Pass"), (100, "Suspect")] {
        says(&Fleet::new(1, COMPARE).after(5, &[NOTHING]).run(20, &[errors(bad)]), kind, "0 in 0");
    }
}

#[test]
fn a_node_that_was_always_worse_is_held_against_its_own_past() {
    let usual = [errors(30), served(5000)];
    let mut fleet = Fleet::new(2, COMPARE).after(120, &usual);
    fleet.run(90, &usual);
    let arms = suture_fleet::gates::Arms { stage: 2, canary: vec!["n0"], ..Default::default() };
    for second in 1000..1030 {
        fleet.clock += std::time::Duration::from_secs(1);
        fleet.history.add("n0", fleet.clock, &[crate::fleet::sample(second, 0, errors(30))]);
        says(&fleet.gates.tick(fleet.clock, fleet.now, &fleet.history, &arms)[0].1, "Pass", "");
    }
}

#[test]
fn gates_on_the_whole_service_rest_while_another_rollout_has_changed_nodes() {
    for gate in ["alerts = {}", "promql = 'x'\nmax = 0"] {
        let mut fleet = Fleet::new(2, gate).after(1, &[NOTHING]);
        fleet.overtaken_by = Some("urgent");
        fleet.gates.answer(fleet.clock, "g", Ok(vec![("x".into(), 1.0)]));
        says(&fleet.tick(), "Unsure", "rollout urgent");
        fleet.overtaken_by = None;
        says(&fleet.tick(), "Wait", "no fresh answer");
    }
}
