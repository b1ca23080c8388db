//! Shows the time from each block to the next, as a plot and as a table.

use std::fmt::Write as _;

use jiff::Timestamp;
use plotters::coord::Shift;
use plotters::prelude::*;
use serde_json::Value;

use super::validators::Block;
use crate::Failure;
use crate::plot::{BLUE, FONT, ORANGE};
use crate::site::Site;

/// What can happen to a node or the chain: the word in the legend, and its sign.
const MARKS: [(&str, &str); 4] = [("patch on", "▲"), ("patch off", "▼"), ("new rule", "◆"), ("restart", "●")];

/// When something happened, and its word in [`MARKS`].
type Mark = (Timestamp, &'static str);

/// The blocks during one change.
pub(super) struct Panel {
    title: &'static str,
    /// The first only begins the first interval.
    blocks: Vec<Block>,
    marks: Vec<Mark>,
}

/// The operations of a drill's rollouts, from the fleet's log.
pub(super) fn marks(site: &Site, report: &Value) -> Result<Vec<Mark>, Failure> {
    let mut marks = Vec::new();
    for rollout in report["last"]["rollouts"].as_array().ok_or("the report names no rollouts")? {
        let log =
            site.json(&format!("fleet log --rollout {} --key cora", rollout.as_str().unwrap_or_default()))?;
        for line in log["lines"].as_array().ok_or("the log has no lines")? {
            let (text, at) =
                (line["text"].as_str().unwrap_or_default(), line["at"].as_str().unwrap_or_default().parse()?);
            let words = [
                ("runs the patch", "patch on"),
                ("switched the patch off", "patch off"),
                ("is active since", "new rule"),
            ];
            marks.extend(
                words.into_iter().filter(|(said, _)| text.contains(said)).map(|(_, word)| (at, word)),
            );
        }
    }
    Ok(marks)
}

fn seconds(from: Timestamp, to: Timestamp) -> f64 {
    to.duration_since(from).as_secs_f64()
}

impl Panel {
    pub(super) fn of(title: &'static str, blocks: Vec<Block>, marks: Vec<Mark>) -> Self {
        Self { title, blocks, marks }
    }

    /// Each block with the seconds since the one before.
    fn intervals(&self) -> impl Iterator<Item = (Block, f64)> {
        self.blocks.windows(2).map(|pair| (pair[1], seconds(pair[0].time(), pair[1].time())))
    }

    fn longest(&self) -> f64 {
        self.intervals().map(|(_, time)| time).fold(0.0, f64::max)
    }

    fn duration(&self) -> f64 {
        self.intervals().map(|(_, time)| time).sum()
    }

    fn failed_rounds(&self) -> u32 {
        self.intervals().map(|(block, _)| block.round).sum()
    }

    /// Each bar is as wide as it is high: the time since the block before.
    fn draw(&self, area: &DrawingArea<SVGBackend<'_>, Shift>, highest: f64) -> Result<(), Failure> {
        let x = |at: Timestamp| seconds(self.blocks[0].time(), at).clamp(0.0, self.duration());
        let mut chart = ChartBuilder::on(area)
            .caption(self.title, (FONT.0, FONT.1, FontStyle::Bold))
            .margin_right(12)
            .x_label_area_size(44)
            .y_label_area_size(44)
            .build_cartesian_2d(0.0..self.duration(), 0.0..highest)?;
        let summary = format!("{:.0} s, failed rounds: {}", self.duration(), self.failed_rounds());
        let mut mesh = chart.configure_mesh();
        mesh.disable_x_mesh().max_light_lines(0).x_labels(0).y_labels(4).label_style(FONT).x_desc(summary);
        mesh.y_label_formatter(&|time| format!("{time} s")).draw()?;
        chart.draw_series(self.intervals().map(|(block, time)| {
            let (end, colour) = (x(block.time()), if block.round == 0 { BLUE } else { ORANGE });
            Rectangle::new(
                [(end - time, time), (end - time.min(self.duration() / 200.0), 0.0)],
                colour.filled(),
            )
        }))?;
        for (word, sign) in MARKS {
            let marks = self.marks.iter().filter(|(_, own)| *own == word);
            let mark =
                |(at, _): &Mark| EmptyElement::at((x(*at), 0.0)) + Text::new(sign, (-4, 5), (FONT.0, 13));
            chart.draw_series(marks.map(mark))?;
        }
        Ok(())
    }
}

pub(super) fn table(panels: &[Panel]) -> String {
    let mut table = format!("{:24}  blocks  failed rounds  longest block time\n", "");
    for panel in panels {
        let (blocks, rounds) = (panel.intervals().count(), panel.failed_rounds());
        let _ = writeln!(table, "{:24}  {blocks:6}  {rounds:13}  {:16.2} s", panel.title, panel.longest());
    }
    table
}

pub(super) fn svg(panels: &[Panel]) -> Result<String, Failure> {
    let highest = panels.iter().map(Panel::longest).fold(2.0, f64::max).ceil();
    let mut text = String::new();
    let page = SVGBackend::with_string(&mut text, (1200, 360)).into_drawing_area();
    page.fill(&WHITE)?;
    let title = "Time from block to block, on seven validators under load";
    page.draw(&Text::new(title, (48, 12), (FONT.0, 21, FontStyle::Bold)))?;
    let signs = MARKS.map(|(word, sign)| format!("{sign} {word}")).join("\u{2003}");
    for (x, words, colour) in
        [(48, "■ decided at once", BLUE), (210, "■ after a failed round", ORANGE), (400, &signs, BLACK)]
    {
        page.draw(&Text::new(words, (x, 40), FONT.into_font().color(&colour)))?;
    }
    for (panel, area) in panels.iter().zip(page.margin(70, 0, 0, 0).split_evenly((1, panels.len()))) {
        panel.draw(&area, highest)?;
    }
    page.present()?;
    drop(page);
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_block_is_a_bar_and_a_failed_round_has_another_colour() {
        let block = |height: i64| {
            let (round, late) = (u32::from(height == 9), 3 * i64::from(height >= 9));
            let block = serde_json::json!({"height": height, "round": round, "committed_us": (height + late) * 1_000_000});
            serde_json::from_value(block).unwrap()
        };
        let marks = vec![(Timestamp::from_second(5).unwrap(), "patch on")];
        let panels = ["one", "two", "three", "four"]
            .map(|title| Panel::of(title, (0..=20).map(block).collect(), marks.clone()));
        let svg = svg(&panels).unwrap();
        let bars =
            |colour| svg.lines().filter(|line| line.starts_with("<rect") && line.contains(colour)).count();
        assert_eq!(
            [bars("#0072B2"), bars("#D55E00"), svg.matches("23 s, failed rounds: 1").count()],
            [76, 4, 4]
        );
    }
}
