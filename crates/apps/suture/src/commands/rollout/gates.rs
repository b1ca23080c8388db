//! Shows gates in a terminal: their verdicts, and sparklines of canary and control on one scale.

use suture_fleet_api::view::{GateVerdict, GateView, Point};
use suture_text::page::{Cell, Column, INDENT, Page, Tone, clean};

const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
/// The columns that names and values need beside the sparklines of a line.
const BESIDE: usize = 60;

pub(super) fn verdict(gate: &GateView) -> Cell {
    let (word, tone) = match gate.verdict {
        GateVerdict::Pass => ("passes", Tone::Good),
        GateVerdict::Wait => ("waits", Tone::Plain),
        GateVerdict::Unsure => ("is unsure", Tone::Warn),
        GateVerdict::Fail => ("fails", Tone::Bad),
    };
    (format!("{} {word}", gate.name), tone)
}

/// Each verdict with its sentence, and the sparklines below it.
pub(super) fn full(page: &mut Page, gates: &[GateView]) {
    for gate in gates {
        let (mark, tone) = verdict(gate);
        page.prose(INDENT, &format!("{}:", clean(&mark)), tone, &gate.text);
        let bound = gate.points.last().and_then(|point| point.bound);
        let mut bound = bound.map(|bound| format!(", bound {}", number(bound)));
        for (arm, line, last) in arms(gate, room(page)).into_iter().flatten() {
            let bound = bound.take().unwrap_or_default();
            page.line(&format!("    {arm:<7}  {line}  {last} {}{bound}", clean(&gate.unit)));
        }
    }
}

/// One line for each gate.
pub(super) fn brief(page: &mut Page, gates: &[GateView]) {
    let width = room(page) / 2;
    let row = |gate| {
        let [canary, control] = arms(gate, width)
            .map(|arm| arm.map_or_else(String::new, |(arm, line, last)| format!("{arm} {line} {last}")));
        vec![verdict(gate), (canary, Tone::Plain), (control, Tone::Plain), (gate.unit.clone(), Tone::Faint)]
    };
    page.table(&[Column::Left, Column::Left, Column::Left, Column::Name], gates.iter().map(row).collect());
}

fn room(page: &Page) -> usize {
    page.look().width.unwrap_or(100).saturating_sub(BESIDE).clamp(10, 60)
}

/// The name, sparkline and last value of each arm that has values among the newest `width` points.
fn arms(gate: &GateView, width: usize) -> [Option<(&'static str, String, String)>; 2] {
    let points = &gate.points[gate.points.len().saturating_sub(width)..];
    let values = points.iter().flat_map(|point| [point.canary, point.control]).flatten();
    let (low, high) =
        values.fold((0.0, f64::MIN_POSITIVE), |(low, high), value| (value.min(low), value.max(high)));
    let bar = |value: f64| BARS[(((value - low) / (high - low) * 7.0).round() as usize).min(7)];
    let arm = |name, of: fn(&Point) -> Option<f64>| {
        let last = points.iter().rev().find_map(of)?;
        Some((name, points.iter().map(|point| of(point).map_or('·', bar)).collect(), number(last)))
    };
    [arm("canary", |point| point.canary), arm("control", |point| point.control)]
}

fn number(value: f64) -> String {
    match value.abs() {
        0.0 | 100.0..1e7 => format!("{value:.0}"),
        1.0..100.0 => format!("{value:.1}"),
        0.001..1.0 => format!("{value:.3}"),
        _ => format!("{value:.2e}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(values: &[(Option<f64>, Option<f64>)]) -> Vec<String> {
        let point =
            |&(canary, control)| Point { at: jiff::Timestamp::UNIX_EPOCH, canary, control, bound: None };
        let gate = GateView {
            name: String::new(),
            action: suture_rollout::Action::Hold,
            verdict: GateVerdict::Wait,
            text: String::new(),
            unit: String::new(),
            points: values.iter().map(point).collect(),
        };
        arms(&gate, 3).into_iter().flatten().map(|(arm, line, last)| format!("{arm} {line} {last}")).collect()
    }

    #[test]
    fn the_newest_points_of_both_arms_share_a_scale() {
        let values = [(Some(99.0), None), (None, Some(1.0)), (Some(3.0), Some(0.0)), (Some(7.0), Some(1.0))];
        assert_eq!(lines(&values), ["canary ·▄█ 7.0", "control ▂▁▂ 1.0"]);
    }

    #[test]
    fn any_values_can_be_drawn() {
        assert_eq!(lines(&[]), [] as [String; 0]);
        assert_eq!(lines(&[(Some(0.0), None)]), ["canary ▁ 0"]);
        assert_eq!(lines(&[(Some(f64::MAX), Some(f64::MIN))]).len(), 2);
    }
}
