//! Prints and plots how often and how soon the judge and two common rules roll a patch back.
//!
//! A number as argument says how many traces each row has. The argument `soaks` selects the tables of short soaks.

mod rules;
mod scale;
mod soaks;
#[path = "../../tests/gates/traces.rs"]
mod traces;

use std::error::Error;

use plotters::coord::Shift;
use plotters::prelude::*;
use traces::{Outcome, Scenario, Trace};

const RUNS: u32 = 2000;
/// The tests use lower seeds.
const FIRST_SEED: u32 = 1_000_000;
const RULES: [(&str, RGBColor); 5] = [
    ("Suture", RGBColor(0, 114, 178)),
    ("its judge alone", RGBColor(86, 180, 233)),
    ("held instead", RGBColor(0, 158, 115)),
    ("Mann-Whitney", RGBColor(230, 159, 0)),
    ("threshold", RGBColor(150, 150, 150)),
];
const PLOT: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/judge.svg");

fn main() -> Result<(), Box<dyn Error>> {
    let runs = std::env::args().find_map(|word| word.parse().ok()).unwrap_or(RUNS).max(1);
    soaks::print(runs);
    if std::env::args().any(|word| word == "soaks") {
        return Ok(());
    }
    if runs >= RUNS {
        scale::print();
    }
    let page = SVGBackend::new(PLOT, (1280, 2710)).into_drawing_area();
    page.fill(&WHITE)?;
    let mut rest = page.clone();
    let other_days = [&traces::ORDINARY[..], &[traces::DEPARTURE]].concat();
    let tables = [
        ("good patch", &traces::GOOD[..], false),
        ("bad patch", &traces::BAD, true),
        ("good patch, other days", &other_days, false),
        ("bad patch, hidden from a control", &traces::HIDDEN, true),
    ];
    for (table, (kind, scenarios, is_bad)) in tables.into_iter().enumerate() {
        // The other tools' rules are imitated only for sides that both have traffic.
        let columns = if table < 2 { RULES.len() } else { 3 };
        let names = RULES.map(|rule| rule.0)[..columns].join(" | ");
        println!("| {kind} | {names} |\n|{}", " --- |".repeat(columns + 1));
        let rows = scenarios.len().div_ceil(4);
        let area;
        (area, rest) = rest.split_vertically(200 * rows as u32 + 27);
        let title = format!("Percent rolled back, by seconds since the patch: {kind}");
        let panels = area.titled(&title, ("sans-serif", 24))?.split_evenly((rows, 4));
        for (index, (scenario, panel)) in scenarios.iter().zip(panels).enumerate() {
            let seconds = &measure(scenario, runs, columns)[..columns];
            let cells = seconds.iter().map(|seconds| match seconds.get(seconds.len() / 2) {
                Some(median) if is_bad => format!("{:.1} % ({median} s)", percent(seconds.len(), runs)),
                _ => format!("{:.1} %", percent(seconds.len(), runs)),
            });
            println!("| {} | {} |", scenario.name, cells.collect::<Vec<_>>().join(" | "));
            plot(&panel, scenario.name, seconds, runs, index == 0 && table == 0)?;
        }
        println!();
    }
    page.present()?;
    println!("plot: {PLOT}");
    Ok(())
}

/// For each rule, the seconds until it acts, ascending. Those after the first `columns` may be left out.
fn measure(scenario: &Scenario, runs: u32, columns: usize) -> [Vec<usize>; RULES.len()] {
    let outcomes = |run| {
        let trace = scenario.trace(FIRST_SEED + run);
        let Outcome { failure, judge, hold } = traces::gates(&trace);
        let other = |rule: fn(&Trace) -> _| if columns == RULES.len() { rule(&trace) } else { None };
        [
            failure,
            judge,
            hold.filter(|_| failure.is_none()),
            other(rules::mann_whitney),
            other(rules::threshold),
        ]
    };
    let runs: Vec<_> = (0..runs).map(outcomes).collect();
    std::array::from_fn(|rule| {
        let mut seconds: Vec<usize> = runs.iter().filter_map(|run| run[rule]).collect();
        seconds.sort_unstable();
        seconds
    })
}

fn percent(part: usize, runs: u32) -> f64 {
    100.0 * f64::from(part as u32) / f64::from(runs)
}

fn plot(
    panel: &DrawingArea<SVGBackend<'_>, Shift>,
    title: &str,
    seconds: &[Vec<usize>],
    runs: u32,
    with_legend: bool,
) -> Result<(), Box<dyn Error>> {
    let mut chart = ChartBuilder::on(panel)
        .caption(title, ("sans-serif", 17))
        .margin(12)
        .x_label_area_size(20)
        .y_label_area_size(36)
        .build_cartesian_2d(0..600usize, -3.0..103.0)?;
    chart.configure_mesh().light_line_style(TRANSPARENT).x_labels(4).y_labels(3).draw()?;
    for ((name, colour), seconds) in RULES.into_iter().zip(seconds).rev() {
        let style = colour.stroke_width(2);
        let points =
            (0..=600).step_by(2).map(|now| (now, percent(seconds.partition_point(|at| *at <= now), runs)));
        let line = chart.draw_series(LineSeries::new(points, style))?;
        line.label(name).legend(move |(x, y)| PathElement::new([(x, y), (x + 20, y)], style));
    }
    if with_legend {
        let mut legend = chart.configure_series_labels();
        legend.position(SeriesLabelPosition::UpperLeft).background_style(WHITE).draw()?;
    }
    Ok(())
}
