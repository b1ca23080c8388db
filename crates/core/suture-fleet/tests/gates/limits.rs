//! Gates with fixed limits: thresholds, burn rates, queries and alerts.

use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use suture_fleet::gates::Arms;
use suture_fleet_api::signal::Query;
use suture_fleet_api::signal::Reading::{Counts, Gauge};
use suture_fleet_api::view::GateVerdict;
use suture_rollout::judge::Verdict;

use crate::fleet::{Fleet, NOTHING, errors, latency, sample, says};

fn fleet(gate: &str) -> Fleet {
    let mut fleet = Fleet::new(3, gate).after(20, &[errors(100)]);
    fleet.run(1, &[errors(100)]);
    fleet
}

#[test]
fn a_threshold_fails_after_its_time_of_measured_seconds() {
    let mut fleet = fleet("threshold = 'errors'\nmin = 1\nmax = 5\nfor = '10s'");
    says(&fleet.run(9, &[Gauge(0.5)]), "Unsure", "for 9 s");
    says(&fleet.run(1, &[Gauge(5.0), Gauge(9.0)]), "Pass", "at least 1 and at most 5 on 1 patched node");
    says(&fleet.run(6, &[Gauge(6.0)]), "Unsure", "for 6 s");
    says(&fleet.run(60, &[NOTHING]), "Wait", "from n0");
    fleet.restart();
    says(&fleet.run(5, &[Gauge(6.0)]), "Fail", "n0 has been outside the limit for 10 s: errors is 6");
    fleet.patched = 0;
    says(&fleet.run(1, &[Gauge(6.0)]), "Wait", "no node runs");
    assert_eq!(fleet.gates.views()[0].verdict, GateVerdict::Fail);
}

#[test]
fn one_bad_second_within_a_report_is_seen() {
    let mut fleet = fleet("threshold = 'errors'\nmax = 0");
    fleet.clock += std::time::Duration::from_secs(2);
    for node in ["n0", "n1", "n2"] {
        fleet.history.add(node, fleet.clock, &[sample(50, 1000, Gauge(1.0)), sample(51, 0, Gauge(0.0))]);
    }
    says(&fleet.tick(), "Fail", "is 1,");
}

#[test]
fn thresholds_take_percentages_and_quantiles_since_the_patch() {
    says(&fleet("threshold = 'errors'\nmax = 2").run(12, &[errors(6)]), "Fail", "% errors is 6,");
    let run = |max, counts| {
        fleet(&format!("threshold = 'errors'\nquantile = 0.9\nmax = {max}")).run(12, &[latency(counts)])
    };
    says(&run(0.1, [0, 60, 40, 0]), "Fail", "is 0.2,");
    says(&run(0.25, [0, 80, 20, 0]), "Pass", "");
    says(&run(0.25, [0, 0, 0, 100]), "Fail", "");
    says(&run(0.25, [0; 4]), "Wait", "");
}

#[test]
fn a_threshold_counts_the_seconds_between_the_readings_of_a_slow_source() {
    let mut fleet = fleet("threshold = 'errors'\nmax = 5\nfor = '10s'");
    for (kind, time) in [("Unsure", "for 1 s"), ("Unsure", "for 6 s"), ("Fail", "for 11 s")] {
        says(&fleet.run(1, &[Gauge(6.0)]), kind, time);
        fleet.run(4, &[NOTHING]);
    }
}

#[test]
fn a_threshold_waits_for_enough_requests_however_slowly_they_come() {
    let ten = |bad| [Counts { requests: 10, bad }];
    for (bad, kind) in [(0, "Pass"), (2, "Fail")] {
        let mut fleet = Fleet::new(3, "threshold = 'errors'\nmax = 5").after(20, &ten(0));
        fleet.run(1, &ten(0));
        says(&fleet.run(1, &ten(1)), "Wait", "n0 has had 10 of the 1000 requests");
        says(&fleet.run(90, &ten(bad)), "Wait", "");
        says(&fleet.run(20, &ten(bad)), kind, "");
    }
    let mut slow = fleet("threshold = 'errors'\nmax = 0.1");
    says(&slow.run(1, &[latency([9, 0, 0, 1])]), "Wait", "10 of the 1000");
}

#[test]
fn a_threshold_fails_only_on_more_than_chance() {
    let mut slightly = fleet("threshold = 'errors'\nmax = 2");
    says(&slightly.run(12, &[errors(3)]), "Unsure", "by chance: % errors is 3,");
    says(&slightly.run(60, &[errors(3)]), "Fail", "");
    let mut strict = fleet("threshold = 'errors'\nmax = 0\nmin_requests = 1");
    says(&strict.run(1, &[errors(1)]), "Unsure", "by chance");
    says(&strict.run(1, &[errors(9)]), "Fail", "");
    says(&fleet("threshold = 'errors'\nmin = 50").run(12, &[errors(49)]), "Unsure", "");
    says(&fleet("threshold = 'errors'\nmin = 50").run(12, &[errors(20)]), "Fail", "");
}

#[test]
fn random_errors_below_a_threshold_never_fail_it() {
    let mut random = SmallRng::seed_from_u64(1);
    for (requests, share) in [(10, 0.01), (10, 0.045), (200, 0.045)].repeat(10) {
        let mut fleet = fleet("threshold = 'errors'\nmax = 5");
        for _ in 0..300 {
            let bad = (0..requests).map(|_| u32::from(random.random_bool(share))).sum();
            let verdict = fleet.run(1, &[Counts { requests, bad }]);
            assert!(!matches!(verdict, Verdict::Fail(_)), "{verdict:?}");
        }
    }
}

#[test]
fn a_budget_must_burn_in_both_windows() {
    let mut fleet = fleet("slo = 'errors'\nobjective = 99\nburn_rate = 5\nwindow = '1m'");
    says(&fleet.run(9, &[errors(1)]), "Wait", "needs 1000");
    says(&fleet.run(60, &[errors(1)]), "Pass", "at rate 1, lately 1,");
    says(&fleet.run(5, &[errors(10)]), "Unsure", "lately 10,");
    fleet.restart();
    says(&fleet.run(30, &[errors(10)]), "Fail", "");
    says(&fleet.run(6, &[NOTHING]), "Wait", "");
    says(&fleet.run(60, &[errors(0)]), "Pass", "");
}

#[test]
fn an_objective_for_latency_needs_its_bucket_edge() {
    let run = |edge| {
        fleet(&format!("slo = 'errors'\nobjective = 99\nslower_than = '{edge}'"))
            .run(30, &[latency([0, 80, 20, 0])])
    };
    says(&run("50ms"), "Fail", "at rate 20,");
    says(&run("250ms"), "Pass", "");
    says(&run("100ms"), "Wait", "edge at 0.1 s");
}

#[test]
fn a_quantile_in_the_open_bucket_is_missing_data_unless_the_limit_is_below_it() {
    for (limits, kind) in [
        ("max = 0.3", "Wait"),
        ("max = 9", "Wait"),
        ("min = 0.3", "Wait"),
        ("max = 0.25", "Fail"),
        ("min = 0.1", "Pass"),
    ] {
        says(
            &fleet(&format!("threshold = 'errors'\n{limits}")).run(12, &[latency([0, 0, 50, 50])]),
            kind,
            "",
        );
    }
    let mut late = fleet("threshold = 'errors'\nmax = 9\nquantile = 0.9");
    says(&late.run(300, &[latency([95, 0, 0, 5])]), "Pass", "");
    says(&late.run(3, &[latency([0, 0, 0, 100])]), "Wait", "above the last bucket edge, 0.25");
}

#[test]
fn limits_take_units() {
    let run = |max, reading| fleet(&format!("threshold = 'errors'\nmax = '{max}'")).run(12, &[reading]);
    says(&run("2.5 %", errors(9)), "Fail", "at most 2.5");
    says(&run("50ms", latency([0, 0, 100, 0])), "Fail", "at most 0.05");
    says(&run("2GiB", Gauge(2049.0)), "Fail", "at most 2048");
    says(&run("50ms", errors(0)), "Wait", "give a percentage");
    says(&run("25%", latency([100, 0, 0, 0])), "Wait", "give a time");
    says(&answer(&mut fleet("promql = 'x'\nmax = '25%'"), &[0.3]), "Fail", "at most 0.25");
    says(&fleet("slo = 'errors'\nobjective = '99%'").run(30, &[errors(1)]), "Pass", "at rate 1,");
}

#[test]
fn a_query_waits_for_each_patched_node() {
    let run = |query: &str, answer: &[&str], census: &[&str]| {
        let mut fleet = Fleet::new(11, &format!("promql = '{query}'\nmax = 1")).after(1, &[NOTHING]);
        fleet.patched = 3;
        fleet.run(2, &[NOTHING]);
        for (name, nodes) in [("g", answer), ("g/nodes", census)] {
            let series = |node: &&str| {
                (if node.is_empty() { String::new() } else { format!("x{{a=\"b\",n=\"{node}:80\"}}") }, 1.0)
            };
            fleet.gates.answer(fleet.clock, name, Ok(nodes.iter().map(series).collect()));
        }
        fleet.tick()
    };
    let (plain, all, some) = (r#"x{n=~"$canary:80"}"#, ["n0", "n1", "n10"], ["n0", "n10"]);
    says(&run(plain, &all, &all), "Pass", "");
    says(&run(plain, &some, &all), "Wait", "no series of n1");
    says(&run(&format!("sum({plain})"), &[""], &all), "Pass", "");
    says(&run(&format!("sum({plain})"), &[""], &some), "Wait", "no series of n1");
    says(&run(&format!("topk(1, {plain})"), &["n0"], &all), "Pass", "");
    says(&run(&format!("sum({plain}) or vector(0)"), &[""], &[]), "Pass", "");
}

#[test]
fn the_second_query_counts_the_selectors_of_the_patched_nodes() {
    let census = |query: &str| {
        let arms = Arms { canary: vec!["a"], control: vec!["b"], ..Arms::default() };
        let queries = fleet(&format!("promql = '''{query}'''\nmax = 1")).gates.queries(&arms);
        queries.into_iter().nth(1).map(|(_, query)| query)
    };
    for (query, expected) in [
        (
            r#"sum(rate(a:b {p="}\"", i =~ "$canary"} [5m] offset 1m))"#,
            Some(r#"count by (i) (last_over_time(a:b{p="}\"", i =~ "(?:a)"}[5m]))"#),
        ),
        (
            r#"x{i=~`$canary`} or {j=~"$canary"} / x{i=~"$control"}"#,
            Some(r#"count by (i, j) (x{i=~`(?:a)`} or {j=~"(?:a)"})"#),
        ),
        (r#"vector_errors{i=~"$canary"}"#, Some(r#"count by (i) (vector_errors{i=~"(?:a)"})"#)),
        (r#"x{i!~"$canary"}"#, None),
        (r#"absent_over_time(x{i=~"$canary"}[1m])"#, None),
        (r#"x{i=~"$canary"#, None),
    ] {
        assert_eq!(census(query), expected.map(|text| Query::Prometheus(text.into())), "{query}");
    }
}

fn answer(fleet: &mut Fleet, values: &[f64]) -> Verdict {
    fleet.gates.answer(fleet.clock, "g/nodes", Ok(vec![("{n=\"n0\"}".into(), 1.0)]));
    fleet.gates.answer(
        fleet.clock,
        "g",
        Ok(values.iter().map(|value| ("x\x1b".to_owned(), *value)).collect()),
    );
    fleet.run(5, &[NOTHING])
}

#[test]
fn a_query_decides_only_on_fresh_numbers() {
    let mut fleet = fleet("promql = 'x{n=~\"$canary\"}'\nmax = 1\nfor = '10s'");
    says(&answer(&mut fleet, &[0.0]), "Wait", "older than the last patched node");
    says(&answer(&mut fleet, &[]), "Wait", "no series");
    says(&answer(&mut fleet, &[0.0, f64::NAN]), "Wait", "NaN");
    says(&answer(&mut fleet, &[f64::INFINITY]), "Wait", "NaN");
    says(&answer(&mut fleet, &[0.0, 1.0]), "Pass", "the worst of 2 series, is 1,");
    says(&answer(&mut fleet, &[2.0, f64::NAN]), "Unsure", "");
    says(&fleet.run(60, &[NOTHING]), "Wait", "no fresh answer");
    for kind in ["Unsure", "Unsure", "Fail"] {
        says(&answer(&mut fleet, &[2.0]), kind, "is 2, and must be at most 1");
    }
    assert!(!fleet.gates.views()[0].text.contains('\x1b'));
    fleet.gates.answer(fleet.clock, "g", Err("refused".into()));
    says(&fleet.tick(), "Wait", "refused");
}

#[test]
fn names_in_a_query_stay_names() {
    let fleet = fleet("promql = 'x{n=~\"$canary\"} / x{n=~\"$control\"}'\nmax = 1");
    let mut arms =
        Arms { stage: 0, canary: vec!["a.b", "\"$control"], control: vec!["c-1"], ..Arms::default() };
    let text = r#"x{n=~"(?:a[.]b|\\x{22}\\x{24}control)"} / x{n=~"(?:c-1)"}"#;
    assert_eq!(fleet.gates.queries(&arms)[0], ("g".into(), Query::Prometheus(text.into())));
    arms.control.clear();
    assert_eq!(fleet.gates.queries(&arms), []);
    assert!(fleet.file.plan("", None).gates["g"].needs_control);
}

#[test]
fn an_alert_fails_a_gate_even_before_the_first_node() {
    let mut fleet = Fleet::new(2, "alerts = { team = 'web' }");
    assert_eq!(
        fleet.gates.queries(&Arms::default())[0].1,
        Query::Alerts([("team".into(), "web".into())].into())
    );
    says(&fleet.tick(), "Wait", "");
    says(&answer(&mut fleet, &[1.0]), "Fail", "1 firing alert");
    says(&answer(&mut fleet, &[]), "Pass", "no alert");
}

#[test]
fn a_node_that_warms_up_may_be_slow_but_may_not_fail() {
    let warming = |gate, usual: &_| {
        let mut fleet = Fleet::new(3, gate).after(20, std::slice::from_ref(usual));
        fleet.gates.allow_warm_up(std::time::Duration::from_secs(30));
        fleet
    };
    let (quick, slow) = (latency([900, 90, 10, 0]), latency([0, 0, 0, 1000]));
    for gate in ["threshold = 'errors'\nmax = 0.25", "compare = 'errors'"] {
        for (later, kind) in [(&quick, "Pass"), (&slow, "Fail")] {
            let mut fleet = warming(gate, &quick);
            says(&fleet.run(25, &[slow.clone(), quick.clone()]), "Unsure", "n0 is warming up");
            says(&fleet.run(90, &[later.clone(), quick.clone()]), kind, "");
        }
    }
    says(&warming("threshold = 'errors'\nmax = 2", &errors(0)).run(15, &[errors(50)]), "Fail", "");
}
