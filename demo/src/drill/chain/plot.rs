//! Shows the time from each block to the next, as a plot and as a table.

use std::fmt::Write as _;

use jiff::Timestamp;
use serde_json::Value;

use super::validators::Block;
use crate::Failure;
use crate::site::Site;

const WIDTH: f64 = 1000.0;
const LEFT: f64 = 44.0;
const TOP: f64 = 84.0;
const FLOOR: f64 = 250.0;
const GAP: f64 = 18.0;
const GOOD: &str = "#0072b2";
const FAILED: &str = "#d55e00";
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
}

pub(super) fn table(panels: &[Panel]) -> String {
    let mut table = format!("{:24}  blocks  failed rounds  longest block time\n", "");
    for panel in panels {
        let (blocks, rounds) = (panel.intervals().count(), panel.failed_rounds());
        let _ = writeln!(table, "{:24}  {blocks:6}  {rounds:13}  {:16.2} s", panel.title, panel.longest());
    }
    table
}

pub(super) fn svg(panels: &[Panel]) -> String {
    let highest = panels.iter().map(Panel::longest).fold(2.0, f64::max).ceil();
    let y = |time: f64| FLOOR - time / highest * (FLOOR - TOP);
    let legend = MARKS.map(|(word, sign)| format!("{sign} {word}")).join("\u{2003}");
    let mut svg = format!(
        r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {}" font-family="sans-serif" font-size="13">
<rect width="100%" height="100%" fill="white"/>
<text x="{LEFT}" y="24" font-size="16" font-weight="bold">Time from block to block, on seven validators under load</text>
<text x="{LEFT}" y="46"><tspan fill="{GOOD}">■</tspan> decided at once{space}<tspan fill="{FAILED}">■</tspan> after a failed round{space}{legend}</text>
"#,
        FLOOR + 48.0,
        space = '\u{2003}'
    );
    for second in (0..=highest as u32).step_by((highest as usize).div_ceil(5)) {
        let (y, x) = (y(second.into()), LEFT - 6.0);
        let _ = writeln!(svg, r##"<path d="M{LEFT} {y:.1}H{}" stroke="#ddd"/>"##, WIDTH - GAP);
        let _ = writeln!(svg, r#"<text x="{x}" y="{:.1}" text-anchor="end">{second} s</text>"#, y + 4.0);
    }
    let width = (WIDTH - LEFT) / panels.len() as f64;
    for (index, panel) in panels.iter().enumerate() {
        let (left, start) = (LEFT + index as f64 * width, panel.blocks[0].time());
        let scale = (width - GAP) / panel.duration();
        let x = |at: Timestamp| left + seconds(start, at) * scale;
        let _ = writeln!(
            svg,
            r#"<text x="{left:.1}" y="{}" font-weight="bold">{}</text>"#,
            TOP - 10.0,
            panel.title
        );
        for (block, time) in panel.intervals() {
            let (colour, span) = (if block.round == 0 { GOOD } else { FAILED }, time * scale);
            let (x, top) = (x(block.time()) - span, y(time));
            let (span, height) = ((span - 0.8).max(0.4), FLOOR - top);
            let _ = writeln!(
                svg,
                r#"<rect x="{x:.1}" y="{top:.1}" width="{span:.1}" height="{height:.1}" fill="{colour}"/>"#
            );
        }
        for (word, sign) in MARKS {
            for (at, _) in panel.marks.iter().filter(|(_, own)| *own == word) {
                let x = x(*at).clamp(left, left + width - GAP);
                let _ = writeln!(
                    svg,
                    r#"<text x="{x:.1}" y="{}" font-size="10" text-anchor="middle">{sign}</text>"#,
                    FLOOR + 14.0
                );
            }
        }
        let summary = format!("{:.0} s, failed rounds: {}", panel.duration(), panel.failed_rounds());
        let _ = writeln!(svg, r##"<text x="{left:.1}" y="{}" fill="#555">{summary}</text>"##, FLOOR + 36.0);
    }
    svg + "</svg>\n"
}
