//! Plots latency over time as SVG.
//!
//! Thousands of requests fall on one pixel. The longest is drawn, because the worst case matters.

use plotters::prelude::*;
use plotters::style::text_anchor::{HPos, Pos, VPos};

use crate::Failure;
use crate::latency::Sample;
use crate::patching::Operation;

const WIDTH: f64 = 1200.0;
const HEIGHT: u32 = 540;
/// The room for the title and the names of the operations.
const TOP: i32 = 104;
/// Width of a letter of a label, and the room between two labels.
const LETTER: f64 = 8.6;
const BETWEEN: f64 = 10.0;
/// Columns into which the time is divided.
const COLUMNS: usize = 1000;
/// Colours of Okabe and Ito, which people with any colour vision tell apart.
pub(crate) const BLUE: RGBColor = RGBColor(0x00, 0x72, 0xb2);
pub(crate) const ORANGE: RGBColor = RGBColor(0xd5, 0x5e, 0x00);
pub(crate) const GREY: RGBColor = RGBColor(0x55, 0x55, 0x55);
pub(crate) const FONT: (&str, u32) = ("sans-serif", 17);

/// Draws samples and operations that began at `begin_us`.
pub(crate) fn svg(samples: &[Sample], operations: &[Operation], begin_us: u64) -> Result<String, Failure> {
    let end_us = samples.last().map_or(begin_us + 1, |sample| sample.at_us);
    let seconds = |us: u64| (us - begin_us) as f64 / 1e6;
    let columns = envelope(samples, begin_us, end_us);
    let most = columns.iter().map(|(_, longest)| *longest).fold(1.0, f64::max);
    let least = columns.iter().map(|(_, longest)| *longest).fold(most, f64::min);
    let (low, high) = (10_f64.powf(least.log10().floor()), 10_f64.powf(most.log10().floor() + 1.0));

    let mut text = String::new();
    let page = SVGBackend::with_string(&mut text, (WIDTH as u32, HEIGHT)).into_drawing_area();
    page.fill(&WHITE)?;
    page.draw(&Text::new("Latency of GET on a loaded redis while it is patched", (80, 14), FONT))?;
    let explained =
        "longest of each thousandth of the time; redis-benchmark with 16 connections runs beside it";
    page.draw(&Text::new(explained, (80, 34), FONT.into_font().color(&GREY)))?;
    let mut chart = ChartBuilder::on(&page)
        .margin_top(TOP)
        .margin_right(24)
        .x_label_area_size(52)
        .y_label_area_size(80)
        .build_cartesian_2d(0.0..seconds(end_us), (low..high).log_scale())?;
    let time =
        |us: &f64| if *us >= 1000.0 { format!("{:.0} ms", us / 1000.0) } else { format!("{us:.0} µs") };
    let mut mesh = chart.configure_mesh();
    mesh.disable_x_mesh()
        .max_light_lines(0)
        .label_style(FONT)
        .x_desc("seconds")
        .y_label_formatter(&time)
        .draw()?;

    let stopped = |operation: &Operation| format!("{:.2} ms stopped", operation.pause_us as f64 / 1000.0);
    let ends = |operation: &Operation| {
        [operation.begin_us, operation.end_us].map(|us| chart.backend_coord(&(seconds(us), low)))
    };
    let middle = |operation: &Operation| ends(operation)[0].0.midpoint(ends(operation)[1].0);
    let width = |operation: &Operation| operation.name.len().max(stopped(operation).len()) as f64 * LETTER;
    let wanted: Vec<_> = operations.iter().map(|own| (f64::from(middle(own)), width(own))).collect();
    let label = FONT.into_font().color(&ORANGE).pos(Pos::new(HPos::Center, VPos::Bottom));
    for (operation, x) in operations.iter().zip(side_by_side(&wanted)) {
        let ([(from, floor), (to, _)], x) = (ends(operation), x as i32);
        page.draw(&Rectangle::new([(from, TOP), (to.max(from + 3), floor)], ORANGE.mix(0.3).filled()))?;
        page.draw_text(operation.name, &label, (x, TOP - 28))?;
        page.draw_text(&stopped(operation), &label, (x, TOP - 12))?;
        page.draw(&PathElement::new([(x, TOP - 8), (middle(operation), TOP)], ORANGE))?;
    }
    chart.draw_series(LineSeries::new(columns.iter().map(|(us, longest)| (us / 1e6, *longest)), BLUE))?;
    page.present()?;
    drop((chart, page));
    Ok(text)
}

/// For each column its time (microseconds from the beginning) and its longest latency, where it has
/// any.
fn envelope(samples: &[Sample], begin_us: u64, end_us: u64) -> Vec<(f64, f64)> {
    let mut longest = vec![0_u64; COLUMNS];
    let len = (end_us - begin_us).max(1) as f64;
    for sample in samples.iter().filter(|sample| sample.at_us >= begin_us) {
        let column = ((sample.at_us - begin_us) as f64 / len * (COLUMNS - 1) as f64) as usize;
        if let Some(slot) = longest.get_mut(column) {
            *slot = (*slot).max(sample.took_us);
        }
    }
    let drawn = longest.iter().enumerate().filter(|(_, longest)| **longest > 0);
    drawn.map(|(column, longest)| (column as f64 / COLUMNS as f64 * len, *longest as f64)).collect()
}

/// Places labels near their wanted positions: in order, without overlap and within the plot.
fn side_by_side(wanted: &[(f64, f64)]) -> Vec<f64> {
    let mut places: Vec<f64> = Vec::with_capacity(wanted.len());
    let mut free_from = 0.0;
    for (middle, width) in wanted {
        let place = middle.max(free_from + width / 2.0);
        places.push(place);
        free_from = place + width / 2.0 + BETWEEN;
    }
    let mut free_to = WIDTH;
    for (place, (_, width)) in places.iter_mut().zip(wanted).rev() {
        *place = place.min(free_to - width / 2.0);
        free_to = *place - width / 2.0 - BETWEEN;
    }
    places
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_plot_has_its_scale_and_names_each_operation() {
        let took_us = |at: u64| if at == 500 { 4000 } else { 60 + at % 37 };
        let samples: Vec<_> = (0..2000).map(|at| Sample { at_us: at * 5000, took_us: took_us(at) }).collect();
        let apply =
            Operation { name: "apply", begin_us: 2_400_000, end_us: 2_600_000, pause_us: 350, attempts: 1 };
        let svg = svg(&samples, &[apply], 0).unwrap();
        for words in ["apply", "0.35 ms stopped", "100 µs", "10 ms"] {
            assert!(svg.contains(words), "{words}");
        }
    }

    #[test]
    fn labels_do_not_overlap() {
        for middles in
            [vec![300.0, 310.0, 320.0, 900.0], vec![5.0, 6.0], vec![1190.0, 1195.0, 1199.0], vec![600.0]]
        {
            let wanted: Vec<(f64, f64)> = middles.iter().map(|middle| (*middle, 130.0)).collect();
            let places = side_by_side(&wanted);
            assert!(places.windows(2).all(|pair| pair[1] - pair[0] >= 130.0), "{places:?}");
            assert!(places.iter().all(|place| (65.0..=WIDTH - 65.0).contains(place)), "{places:?}");
        }
        assert_eq!(
            side_by_side(&[(300.0, 130.0), (900.0, 130.0)]),
            [300.0, 900.0],
            "no label moves without need"
        );
    }
}
