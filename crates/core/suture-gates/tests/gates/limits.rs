//! Gates with fixed limits: thresholds, burn rates, queries and alerts.

use suture_fleet_api::signal::{Query, Reading::Gauge};
use suture_fleet_api::view::GateVerdict;
use suture_gates::Arms;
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
    says(&fleet("threshold = 'errors'\nmax = 2").run(2, &[errors(3)]), "Fail", "% errors is 3,");
    let run = |max, counts| {
        fleet(&format!("threshold = 'errors'\nquantile = 0.9\nmax = {max}")).run(2, &[latency(counts)])
    };
    says(&run(0.1, [0, 80, 20, 0]), "Fail", "is 0.15,");
    says(&run(0.25, [0, 80, 20, 0]), "Pass", "");
    says(&run(0.25, [0, 0, 0, 9]), "Fail", "");
    says(&run(0.25, [0; 4]), "Wait", "");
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

fn answer(fleet: &mut Fleet, values: &[f64]) -> Verdict {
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
    let mut arms = Arms { stage: 0, canary: vec!["a.b", "\"$control"], control: vec!["c-1"] };
    let text = r#"x{n=~"(?:a[.]b|\\x{22}\\x{24}control)"} / x{n=~"(?:c-1)"}"#;
    assert_eq!(fleet.gates.queries(&arms), [("g".into(), Query::Prometheus(text.into()))]);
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
