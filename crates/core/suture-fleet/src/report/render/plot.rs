//! Draws the plots of a report as SVG. They hold no foreign text, and don't grow with the fleet.
#![expect(clippy::cast_precision_loss, reason = "the numbers become pixels")]

use std::error::Error;

use plotters::prelude::*;

use super::MARK;
use crate::report::model::{Report, between};

const SIZE: (u32, u32) = (860, 280);
const FONT: (&str, u32) = ("sans-serif", 16);
const CURVE: RGBColor = RGBColor(0x0b, 0x5c, 0xad);
const STAGE: RGBColor = RGBColor(0x59, 0x63, 0x6e);
const STOP: RGBColor = RGBColor(0xc0, 0x2b, 0x1b);
const MARKS_MAX: usize = 20;

/// One picture of a report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plot {
    name: &'static str,
    /// What it shows.
    pub title: &'static str,
    /// The SVG document.
    pub svg: String,
}

impl Plot {
    /// The name of its file, beside a Markdown report whose name has this stem.
    pub fn file(&self, stem: &str) -> String {
        format!("{stem}.{}.svg", self.name)
    }
}

/// A percentage that changes in steps.
struct Curve {
    axes: [&'static str; 2],
    end: f64,
    points: Vec<(f64, f64)>,
    /// Vertical lines with their labels.
    marks: Vec<(f64, String, RGBColor)>,
}

/// The plots for which the report has data.
pub fn plots(report: &Report) -> Vec<Plot> {
    [progress(report), pauses(report)].into_iter().flatten().collect()
}

pub(super) fn progress(report: &Report) -> Option<Plot> {
    let started = report.started.filter(|_| report.progress.iter().any(|now| now.patched > 0))?;
    // Nodes that join weeks later would squeeze the stages into one pixel.
    let end = between(started, report.ended.unwrap_or(report.until)).max(1);
    let (unit, axis) = match end {
        ..300_000 => (1e3, "seconds since the start"),
        300_000..18_000_000 => (6e4, "minutes since the start"),
        _ => (3.6e6, "hours since the start"),
    };
    let x = |ms: u64| ms as f64 / unit;
    let points = report.progress.iter().filter(|now| now.after_ms <= end);
    let stages = report.stages.iter().map(|run| (run.began, format!("stage {}", run.stage), STAGE));
    let stops = report
        .prevented
        .iter()
        .map(|stop| (stop.at, stop.rollback_ms.map_or("stop", |_| "rollback").to_owned(), STOP));
    let marks = stages.chain(stops).map(|(at, label, colour)| (x(between(started, at)), label, colour));
    let curve = Curve {
        axes: [axis, "% of nodes patched"],
        end: x(end),
        points: points.map(|now| (x(now.after_ms), percent(now.patched, now.targets))).collect(),
        marks: marks.filter(|mark| mark.0 <= x(end)).take(MARKS_MAX).collect(),
    };
    Some(curve.plot("progress", "The share of patched nodes over time"))
}

pub(super) fn pauses(report: &Report) -> Option<Plot> {
    let longest =
        report.nodes.iter().filter_map(|node| node.operations.iter().filter_map(|done| done.pause_us).max());
    let mut pauses: Vec<_> = longest.map(|us| f64::from(us) / 1e3).collect();
    pauses.sort_by(f64::total_cmp);
    let curve = Curve {
        axes: ["longest pause of a node, in ms", "% of nodes up to it"],
        end: pauses.last().filter(|_| pauses.len() > 1)?.max(0.01),
        points: pauses.iter().zip(1..).map(|(ms, rank)| (*ms, percent(rank, pauses.len()))).collect(),
        marks: Vec::new(),
    };
    Some(curve.plot("pauses", "The distribution of the longest pause of each node"))
}

fn percent(part: usize, all: usize) -> f64 {
    100.0 * part as f64 / all.max(1) as f64
}

impl Curve {
    fn plot(&self, name: &'static str, title: &'static str) -> Plot {
        let mut svg = format!("{MARK}\n");
        self.draw(&mut svg).expect("drawing into a string needs no file and no font");
        Plot { name, title, svg }
    }

    fn draw(&self, svg: &mut String) -> Result<(), Box<dyn Error>> {
        let area = SVGBackend::with_string(svg, SIZE).into_drawing_area();
        area.fill(&WHITE)?;
        let mut chart = ChartBuilder::on(&area)
            .margin(10)
            .x_label_area_size(42)
            .y_label_area_size(52)
            .build_cartesian_2d(0.0..self.end * 1.08, -2.0..102.0)?;
        let number = |value: &f64| ((value * 1e4).round() / 1e4 + 0.0).to_string();
        let mut mesh = chart.configure_mesh();
        mesh.disable_x_mesh()
            .max_light_lines(0)
            .bold_line_style(STAGE.mix(0.2))
            .label_style(FONT)
            .y_labels(6);
        mesh.x_desc(self.axes[0])
            .y_desc(self.axes[1])
            .x_label_formatter(&number)
            .y_label_formatter(&number)
            .draw()?;
        // Labels alternate in height, so that close ones stay readable.
        for ((x, label, colour), y) in self.marks.iter().zip([97.0, 88.0, 77.0, 68.0].into_iter().cycle()) {
            chart.draw_series(LineSeries::new([(*x, 0.0), (*x, 100.0)], colour.mix(0.6)))?;
            chart.draw_series([Text::new(
                label.clone(),
                (x + self.end / 200.0, y),
                FONT.into_font().color(colour),
            )])?;
        }
        let mut line = vec![(0.0, 0.0)];
        let column = |(x, _): &(f64, f64)| chart.backend_coord(&(*x, 0.0)).0;
        for points in self.points.chunk_by(|one, next| column(one) == column(next)) {
            let ((x, y), peak) =
                (points[points.len() - 1], points.iter().map(|point| point.1).fold(0.0, f64::max));
            line.extend([(x, line[line.len() - 1].1), (x, peak), (x, y)]);
        }
        line.push((self.end, line[line.len() - 1].1));
        chart.draw_series(LineSeries::new(line, CURVE.stroke_width(2)))?;
        Ok(area.present()?)
    }
}
