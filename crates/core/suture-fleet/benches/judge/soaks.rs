//! What the length of the soak changes in a rollout to three nodes.

use crate::traces::{self, BAD, GOOD, PROBED, Scenario, Soaked};
use crate::{FIRST_SEED, percent};

const SOAKS: [usize; 3] = [6, 10, 120];

pub(crate) fn print(runs: u32) {
    let header = |title| {
        let soaks = SOAKS.map(|soak| format!("{soak} s")).join(" | ");
        println!("| {title} | {soaks} |\n|{}", " --- |".repeat(SOAKS.len() + 1));
    };
    header("good patches that a gate stops, with a soak of");
    row("the good patches of the other table, together", &GOOD, runs, |run| run.is_stopped);
    row(PROBED[0].name, &PROBED[..1], runs, |run| run.is_stopped);
    println!();
    header("bad patches that pass the canary, with a soak of");
    for scenario in [&PROBED[1..], &BAD[..2], &BAD[5..6]].concat() {
        row(scenario.name, &[scenario], runs, |run| run.passed.is_some());
    }
    println!();
}

fn row(name: &str, scenarios: &[Scenario], runs: u32, counts: fn(&Soaked) -> bool) {
    let mut sums = [0; SOAKS.len()];
    for trace in scenarios.iter().flat_map(|scenario| (0..runs).map(|run| scenario.trace(FIRST_SEED + run))) {
        for (sum, soak) in sums.iter_mut().zip(SOAKS) {
            *sum += usize::from(counts(&traces::soaked(&trace, soak)));
        }
    }
    let cells = sums.map(|sum| format!("{:.2} %", percent(sum, runs * scenarios.len() as u32)));
    println!("| {name} | {} |", cells.join(" | "));
}
