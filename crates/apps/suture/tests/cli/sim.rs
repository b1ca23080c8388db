//! `suture sim`: seeds, and the forecast for a plan.

use serde_json::Value;

use crate::transcript::{directory, run};

const PLAN: &str = "version = 1\nmax_unavailable = 4\n[[stage]]\ncount = 1\nsoak = '1m'\n[[stage]]\npercent = 100\n\
                    soak = '0s'\n[[gate]]\nname = 'errors'\ncompare = 'errors'\naction = 'roll-back'\n";

fn answer(name: &str, line: &str) -> (Option<i32>, String) {
    let here = directory(name);
    std::fs::write(here.join("plan.toml"), PLAN).unwrap();
    let output = run(&here, &line.split(' ').collect::<Vec<_>>());
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

fn json(name: &str, line: &str) -> Value {
    let (code, text) = answer(name, &format!("{line} --json"));
    assert_eq!(code, Some(0), "{text}");
    serde_json::from_str(&text).unwrap()
}

#[test]
fn a_seed_has_the_same_trace_in_each_process() {
    let (code, trace) = answer("sim-trace", "sim --seed 6 --explain");
    assert_eq!((code, &trace), (Some(0), &answer("sim-trace", "sim --seed 6 --explain").1));
    assert!(trace.contains("stage 1 begins") && trace.contains("all invariants held"), "{trace}");
    let digest = |line| json("sim-trace", line)["digest"].clone();
    assert_eq!(digest("sim --seed 6"), digest("sim --seed 6 --explain"));
    assert_ne!(digest("sim --seed 6"), digest("sim --seed 7"));
}

#[test]
fn each_seed_of_a_sweep_has_an_end() {
    let sweep = json("sim-sweep", "sim --seed 100 --seeds 20");
    let ends: u64 =
        ["completed", "rolled_back", "refused"].iter().map(|end| sweep[end].as_u64().unwrap()).sum();
    assert_eq!((ends, sweep["run_twice"].as_u64()), (20, Some(1)));
}

#[test]
fn a_forecast_compares_the_plan_with_a_rolling_restart() {
    let forecast = json("sim-plan", "sim plan plan.toml --nodes 8 --restart 30s");
    let policies = forecast["policies"].as_array().unwrap();
    let (own, restart) = (&policies[0], policies.last().unwrap());
    assert_eq!(restart["name"], "rolling restart without stages");
    assert!((60..80).contains(&own["time_to_protect"].as_u64().unwrap()), "{own}");
    assert_eq!((&own["risks"][1]["nodes"], &restart["risks"][1]["nodes"]), (&1.into(), &8.into()));
}

#[test]
fn bad_input_is_a_usage_error() {
    for (line, said) in [
        ("sim --nodes 2", "3..=100000"),
        ("sim --seed 18446744073709551615 --seeds 2", "beyond the largest number"),
        ("sim plan missing.toml", "missing.toml"),
        ("sim plan plan.toml --nodes 0", "from 2 to 100000 nodes"),
        ("sim plan plan.toml --errors NaN", "from 0 to 25 percent"),
        ("sim plan plan.toml --nodes 100000", "raise `max_unavailable`"),
    ] {
        let (code, text) = answer("sim-usage", line);
        assert!(code == Some(2) && text.contains(said), "{line}: {text}");
    }
}
