//! Prints and plots how often and how soon the judge and two common rules roll a patch back.

mod rules;
mod scale;
#[path = "../../tests/gates/traces.rs"]
mod traces;

use std::error::Error;

use plotters::coord::Shift;
use plotters::prelude::*;
use traces::{Scenario, Trace};

type Rule = fn(&Trace) -> Option<usize>;

const RUNS: u32 = 2000;
/// The tests use lower seeds.
const FIRST_SEED: u32 = 1_000_000;
const RULES: [(&str, Rule, RGBColor); 3] = [
    ("Suture", traces::gates, RGBColor(0, 114, 178)),
    ("Mann-Whitney", rules::mann_whitney, RGBColor(230, 159, 0)),
    ("threshold", rules::threshold, RGBColor(150, 150, 150)),
];
const PLOT: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/judge.svg");

fn main() -> Result<(), Box<dyn Error>> {
    scale::print();
    let page = SVGBackend::new(PLOT, (1280, 1660)).into_drawing_area();
    page.fill(&WHITE)?;
    let (upper, lower) = page.split_vertically(1030);
    for (kind, scenarios, area) in [("good", &traces::GOOD[..], upper), ("bad", &traces::BAD, lower)] {
        println!("| {kind} patch | {} |\n| --- | --- | --- | --- |", RULES.map(|rule| rule.0).join(" | "));
        let title = format!("Percent of {kind} patches rolled back, by seconds since the patch");
        let panels = area.titled(&title, ("sans-serif", 24))?.split_evenly((scenarios.len().div_ceil(4), 4));
        for (index, (scenario, panel)) in scenarios.iter().zip(panels).enumerate() {
            let seconds = measure(scenario);
            let cells = seconds.each_ref().map(|seconds| match seconds.get(seconds.len() / 2) {
                Some(median) if kind == "bad" => format!("{:.1} % ({median} s)", percent(seconds.len())),
                _ => format!("{:.1} %", percent(seconds.len())),
            });
            println!("| {} | {} |", scenario.name, cells.join(" | "));
            plot(&panel, scenario.name, &seconds, index == 0 && kind == "good")?;
        }
        println!();
    }
    page.present()?;
    println!("plot: {PLOT}");
    Ok(())
}

/// For each rule, the seconds until each rollback, ascending.
fn measure(scenario: &Scenario) -> [Vec<usize>; 3] {
    let outcomes = |run| {
        let trace = scenario.trace(FIRST_SEED + run);
        RULES.map(|(_, rule, _)| rule(&trace))
    };
    let runs: Vec<_> = (0..RUNS).map(outcomes).collect();
    std::array::from_fn(|rule| {
        let mut seconds: Vec<usize> = runs.iter().filter_map(|run| run[rule]).collect();
        seconds.sort_unstable();
        seconds
    })
}

fn percent(runs: usize) -> f64 {
    100.0 * f64::from(runs as u32) / f64::from(RUNS)
}

fn plot(
    panel: &DrawingArea<SVGBackend<'_>, Shift>,
    title: &str,
    seconds: &[Vec<usize>; 3],
    with_legend: bool,
) -> Result<(), Box<dyn Error>> {
    let mut chart = ChartBuilder::on(panel)
        .caption(title, ("sans-serif", 17))
        .margin(12)
        .x_label_area_size(20)
        .y_label_area_size(36)
        .build_cartesian_2d(0..600usize, -3.0..103.0)?;
    chart.configure_mesh().light_line_style(TRANSPARENT).x_labels(4).y_labels(3).draw()?;
    for ((name, _, colour), seconds) in RULES.into_iter().zip(seconds).rev() {
        let style = colour.stroke_width(2);
        let points = (0..=600).step_by(2).map(|now| (now, percent(seconds.partition_point(|at| *at <= now))));
        let line = chart.draw_series(LineSeries::new(points, style))?;
        line.label(name).legend(move |(x, y)| PathElement::new([(x, y), (x + 20, y)], style));
    }
    if with_legend {
        let mut legend = chart.configure_series_labels();
        legend.position(SeriesLabelPosition::UpperLeft).background_style(WHITE).draw()?;
    }
    Ok(())
}
