//! Plots the commit latency of each height as SVG, with one panel for each phase.

use std::fmt::Write;

use crate::figures::Phase;

const WIDTH: f64 = 1200.0;
const HEIGHT: f64 = 420.0;
const LEFT: f64 = 70.0;
const TOP: f64 = 96.0;
const FLOOR: f64 = HEIGHT - 56.0;
const GAP: f64 = 16.0;
/// Colours of Okabe and Ito, which people with any colour vision tell apart.
const GOOD: &str = "#0072b2";
const FAILED: &str = "#d55e00";

/// A logarithmic axis from 10 ms to 10 s.
fn y(milliseconds: f64) -> f64 {
    FLOOR - (milliseconds.log10() - 1.0).clamp(0.0, 3.0) / 3.0 * (FLOOR - TOP)
}

pub(crate) fn svg(phases: &[Phase]) -> String {
    let mut svg = format!(
        r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {HEIGHT}" font-family="sans-serif" font-size="14">
<rect width="100%" height="100%" fill="white"/>
<text x="{LEFT}" y="30" font-size="18" font-weight="bold">Commit latency of each height while seven validators get a fix, one after the other</text>
<text x="{LEFT}" y="54" fill="{GOOD}">■ decided in round 0</text>
<text x="260" y="54" fill="{FAILED}">■ decided after a failed round</text>
<text x="510" y="54">▲ a validator is changed</text>
<text x="{}" y="{}" text-anchor="middle">heights</text>
"#,
        f64::midpoint(LEFT, WIDTH),
        HEIGHT - 12.0
    );
    for (milliseconds, label) in [(10.0, "10 ms"), (100.0, "100 ms"), (1000.0, "1 s"), (10_000.0, "10 s")] {
        let (y, x, end) = (y(milliseconds), LEFT - 8.0, WIDTH - GAP);
        let _ = writeln!(svg, r##"<path d="M{LEFT} {y:.1}H{end}" stroke="#ccc"/>"##);
        let _ = writeln!(svg, r#"<text x="{x}" y="{:.1}" text-anchor="end">{label}</text>"#, y + 5.0);
    }
    let panel = (WIDTH - LEFT) / phases.len() as f64;
    for (index, phase) in phases.iter().enumerate() {
        let (left, bar) = (LEFT + index as f64 * panel, (panel - GAP) / phase.heights.len() as f64);
        let _ = writeln!(svg, r#"<text x="{left:.1}" y="{}">{}</text>"#, TOP - 10.0, phase.name);
        for (place, height) in phase.heights.iter().enumerate() {
            let (x, top) = (left + (place as f64 + 0.5) * bar, y(height.latency_ms));
            let colour = if height.round == 0 { GOOD } else { FAILED };
            let _ = writeln!(
                svg,
                r#"<path d="M{x:.1} {FLOOR}V{top:.1}" stroke="{colour}" stroke-width="{:.1}"/>"#,
                bar * 0.75
            );
            if phase.steps.contains(&height.number) {
                let _ = writeln!(svg, r#"<path d="M{x:.1} {}l5 9h-10z"/>"#, FLOOR + 5.0);
            }
        }
    }
    svg + "</svg>\n"
}
