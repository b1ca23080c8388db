//! The figures and plots of `benches/README.md` and the `README.md` of this crate.
//!
//! Arguments choose parts: `speed`, `standing`, `exposure`. The plots go to `docs/images`.

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

use plotters::prelude::*;
use suture_rollout::{Action, Class, Gate, Plan, Scope, Stage};
use suture_sim::{Assumptions, Churn, End, Forecast, Mishap, Scenario};

const IMAGES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/images");
const COLOURS: [RGBColor; 6] = [
    RGBColor(0, 0, 0),
    RGBColor(0, 114, 178),
    RGBColor(86, 180, 233),
    RGBColor(0, 158, 115),
    RGBColor(213, 94, 0),
    RGBColor(230, 159, 0),
];

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

/// The stages that the guide begins with: one node, 1 %, 10 %, all. A twentieth of the fleet goes at once.
fn plan(nodes: usize, soak: Duration) -> Plan {
    let stage = |scope, soak| Stage { scope, soak, needs_approval: false, is_dark: false };
    let watched = [Scope::Count(1), Scope::Percent(1), Scope::Percent(10)].map(|scope| stage(scope, soak));
    Plan {
        method: suture_rollout::Method::Live,
        after: None,
        bundle: String::new(),
        class: Class::Local,
        activation: None,
        groups: BTreeMap::new(),
        parent: None,
        labels: BTreeMap::new(),
        stages: watched.into_iter().chain([stage(Scope::Percent(100), Duration::ZERO)]).collect(),
        gates: [("errors".to_owned(), Gate { action: Action::RollBack, needs_control: true })].into(),
        windows: Vec::new(),
        emergency_soak: None,
        deadline: None,
        max_unavailable: nodes / 20,
        group_limits: BTreeMap::new(),
        attempts: 3,
        attempt_timeout: Duration::from_mins(5),
        fresh_for: Duration::from_secs(20),
        missing_data: (Duration::from_mins(5), Action::Hold),
        gone_after: None,
    }
}

fn fleet(nodes: usize) -> Assumptions {
    Assumptions { nodes, requests: 100, error_rate: 0.01, restart: Duration::from_mins(1) }
}

/// The time that this thread has had a CPU. Other load doesn't add to it.
fn cpu_time() -> Outcome<Duration> {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat")?;
    Ok(Duration::from_nanos(text.split(' ').next().unwrap_or_default().parse()?))
}

fn measure(what: &str, count: u32, scenario: impl Fn(u64) -> Scenario) -> Outcome {
    let (began, mut steps, mut time) = (cpu_time()?, 0, Duration::ZERO);
    for seed in 0..count {
        let run = scenario(seed.into()).run();
        if let End::Broken(violation) = run.end {
            return Err(format!("seed {seed}: {violation}").into());
        }
        (steps, time) = (steps + run.steps, time + run.time);
    }
    let rate = 60.0 * f64::from(count) / cpu_time()?.saturating_sub(began).as_secs_f64();
    println!("| {what} | {} s | {} | {rate:.0} |", (time / count).as_secs(), steps / u64::from(count));
    Ok(())
}

fn speed() -> Outcome {
    println!(
        "| rollouts | virtual time of one | inputs of one | per minute of CPU time |\n| --- | --- | --- | --- |"
    );
    measure("the seeds of the tests", 2000, |seed| Scenario::generate(seed, None))?;
    measure("seeds with 1,000 nodes", 100, |seed| Scenario::generate(seed, Some(1000)))?;
    for (minutes, count) in [(1, 100), (5, 30)] {
        let (scenario, _) = Scenario::of_plan(&plan(1000, Duration::from_mins(minutes)), fleet(1000))?;
        measure(&format!("1,000 nodes, three soaks of {minutes} min"), count, |_| scenario.clone())?;
    }
    Ok(())
}

fn clock(time: Option<Duration>) -> String {
    time.map_or("never".to_owned(), |time| format!("{}:{:02}", time.as_secs() / 60, time.as_secs() % 60))
}

fn exposure() -> Outcome {
    let nodes = 100_000;
    let forecast = Forecast::of(&plan(nodes, Duration::from_mins(5)), fleet(nodes))?;
    let patches: Vec<_> = forecast.policies[0].risks.iter().map(|risk| risk.patch).collect();
    println!(
        "\n| policy | all protected | mean exposure | {} |\n|{}",
        patches.join(" | "),
        " --- |".repeat(6)
    );
    for policy in &forecast.policies {
        let risks: Vec<_> = policy.risks.iter().map(|risk| risk.nodes.to_string()).collect();
        let (all, mean) = (clock(policy.time_to_protect), clock(policy.exposure));
        println!("| {} | {all} | {mean} | {} |", policy.name, risks.join(" | "));
    }
    plot(&forecast)
}

fn plot(forecast: &Forecast) -> Outcome {
    let path = format!("{IMAGES}/exposure.svg");
    let area = SVGBackend::new(&path, (900, 460)).into_drawing_area();
    area.fill(&WHITE)?;
    let minutes = |seconds: usize| f64::from(seconds as u32) / 60.0;
    let longest = forecast.policies.iter().map(|policy| policy.protected.len()).max().unwrap_or(1);
    let mut chart = ChartBuilder::on(&area)
        .caption("Nodes that are still open to attack, of 100,000", ("sans-serif", 22))
        .margin(15)
        .x_label_area_size(45)
        .y_label_area_size(60)
        .build_cartesian_2d(0.0..1.45 * minutes(longest), 0.0..102.0)?;
    chart
        .configure_mesh()
        .light_line_style(TRANSPARENT)
        .label_style(("sans-serif", 15))
        .x_label_formatter(&|minute| format!("{minute:.0}"))
        .y_label_formatter(&|percent| format!("{percent:.0} %"))
        .x_desc("minutes since the start")
        .draw()?;
    for (policy, colour) in forecast.policies.iter().zip(COLOURS) {
        let counts = &policy.protected;
        let is_corner = |at: &usize| {
            *at == 0 || counts[at - 1] != counts[*at] || counts.get(at + 1) != Some(&counts[*at])
        };
        let open = |at: usize| {
            (minutes(at), 100.0 - 100.0 * f64::from(counts[at]) / f64::from(forecast.nodes as u32))
        };
        chart
            .draw_series(LineSeries::new(
                (0..counts.len()).filter(is_corner).map(open),
                colour.stroke_width(2),
            ))?
            .label(policy.name.replace("this plan", "1 node, 1 %, 10 %, all"))
            .legend(move |(x, y)| PathElement::new([(x, y), (x + 20, y)], colour.stroke_width(3)));
    }
    let mut legend = chart.configure_series_labels();
    legend
        .position(SeriesLabelPosition::UpperRight)
        .label_font(("sans-serif", 16))
        .background_style(WHITE)
        .draw()?;
    Ok(area.present()?)
}

/// Prints a row for each mishap. `SEEDS` sets the number of runs.
fn standing() -> Outcome {
    let seeds = std::env::var("SEEDS").map_or(Ok(100), |seeds| seeds.parse())?;
    let spread = |mut all: Vec<u64>| {
        all.sort_unstable();
        all.last().map_or("-".to_owned(), |most| format!("{}, at most {most}", all[all.len() / 2]))
    };
    println!(
        "| mishap | starts | without a server | other failures | timed out | held | still held | seconds | pods |"
    );
    for mishap in [
        Mishap::None,
        Mishap::Kills,
        Mishap::Outage,
        Mishap::CrashAtStart,
        Mishap::CrashEvery(60),
        Mishap::CrashEvery(600),
    ] {
        let runs =
            Churn::of(0..seeds, mishap).map_err(|(seed, what)| format!("{mishap:?}, seed {seed}: {what}"))?;
        let sum = |count: fn(&Churn) -> u32| runs.iter().map(count).sum::<u32>();
        let held = || runs.iter().filter(|run| run.held_after.is_some());
        println!(
            "| {mishap:?} | {} | {} | {} | {} | {} | {} | {} | {} |",
            sum(|run| run.starts),
            sum(|run| run.starts_alone),
            sum(|run| run.failures),
            sum(|run| run.has_timed_out.into()),
            held().count(),
            sum(|run| run.is_held.into()),
            spread(held().filter_map(|run| run.held_after).collect()),
            spread(held().map(|run| run.harmed as u64).collect())
        );
    }
    Ok(())
}

fn main() -> Outcome {
    let parts: Vec<_> = std::env::args().skip(1).filter(|argument| !argument.starts_with('-')).collect();
    let is_chosen = |part: &str| parts.is_empty() || parts.iter().any(|chosen| chosen == part);
    if is_chosen("speed") {
        speed()?;
    }
    if is_chosen("standing") {
        standing()?;
    }
    if is_chosen("exposure") { exposure() } else { Ok(()) }
}
