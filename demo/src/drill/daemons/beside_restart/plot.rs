//! Plots the slowest write of each second, in a panel for each group.

use std::collections::BTreeMap;

use plotters::prelude::*;

use super::Run;
use crate::Failure;
use crate::plot::{BLUE, FONT, GREY, ORANGE};

const WIDTH: u32 = 1200;
const PANEL: u32 = 300;

pub(super) fn svg(runs: &[Run]) -> Result<String, Failure> {
    let mut text = String::new();
    let page = SVGBackend::with_string(&mut text, (WIDTH, PANEL * runs.len() as u32)).into_drawing_area();
    page.fill(&WHITE)?;
    for (run, panel) in runs.iter().zip(page.split_evenly((runs.len(), 1))) {
        let mut seconds = BTreeMap::<u64, (f64, bool)>::new();
        for request in &run.requests {
            let (slowest, has_failed) = seconds.entry(request.end() as u64).or_default();
            (*slowest, *has_failed) =
                (slowest.max(request.took * 1000.0), *has_failed || request.failures > 0);
        }
        let point = |(second, (slowest, _)): (&u64, &(f64, bool))| (*second as f64 + 0.5, *slowest);
        let high = seconds.values().map(|(slowest, _)| slowest * 1.25).fold(1.0, f64::max);
        let title = format!(
            "{}: the slowest write of each second. A dot marks one in which a write went to another member.",
            run.program
        );
        panel.draw(&Text::new(title, (90, 14), FONT))?;
        let mut chart = ChartBuilder::on(&panel)
            .margin_top(40)
            .margin_right(24)
            .x_label_area_size(48)
            .y_label_area_size(90)
            .build_cartesian_2d(
                0.0..seconds.keys().last().map_or(1.0, |last| *last as f64 + 1.0),
                0.0..high,
            )?;
        let mut mesh = chart.configure_mesh();
        mesh.disable_x_mesh().max_light_lines(0).y_labels(5).label_style(FONT).x_desc("seconds");
        mesh.x_label_formatter(&|at| format!("{at:.0}"))
            .y_label_formatter(&|ms| format!("{ms:.0} ms"))
            .draw()?;
        for (phase, colour) in run.phases.iter().zip([GREY, BLUE, ORANGE]) {
            chart.draw_series([Rectangle::new(
                [(phase.begin, 0.0), (phase.end, high)],
                colour.mix(0.08).filled(),
            )])?;
            let name = Text::new(phase.name.clone(), (8, 6), FONT.into_font().color(&colour));
            chart.draw_series([EmptyElement::at((phase.begin, high)) + name])?;
        }
        chart.draw_series(LineSeries::new(seconds.iter().map(point), BLACK))?;
        let failed = seconds.iter().filter(|(_, (_, has_failed))| *has_failed);
        chart.draw_series(failed.map(|own| Circle::new(point(own), 4, ORANGE.filled())))?;
    }
    page.present()?;
    drop(page);
    Ok(text)
}
