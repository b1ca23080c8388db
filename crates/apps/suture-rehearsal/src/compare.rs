//! Compares the output, time and memory of two copies that had the same load.

use crate::messages::{Check, Observed, PHASES, Phase, TIMED};
use crate::settings::Compare;

/// Smaller differences are noise, whatever their ratio.
const NOISE_MS: f64 = 100.0;
const NOISE_MIB: f64 = 4.0;

pub(crate) fn checks(limits: &Compare, control: &Observed, patched: &Observed) -> Vec<Check> {
    let time =
        |copy: &Observed| copy.phases.get(TIMED).map_or(f64::NAN, |phase| phase.fastest.as_secs_f64() * 1e3);
    let memory = |copy: &Observed| f64::from(u32::try_from(copy.memory >> 10).unwrap_or(u32::MAX)) / 1024.0;
    let measured = [
        within("time", [control, patched].map(time), limits.time_ratio, (NOISE_MS, "ms")),
        within("memory", [control, patched].map(memory), limits.memory_ratio, (NOISE_MIB, "MiB")),
    ];
    limits.output.then(|| output(control, patched)).into_iter().chain(measured).collect()
}

/// Whether a copy has answered the timed load as the fixed build has.
pub(crate) fn with_fixed(fixed: &Observed, copy: &Observed) -> Check {
    let phases = fixed.phases.get(TIMED).zip(copy.phases.get(TIMED));
    let is_same = phases.is_some_and(|(fixed, copy)| fixed.digest == copy.digest);
    let detail = match phases.and_then(|(fixed, copy)| first_difference(fixed, copy)) {
        _ if is_same => "`load` prints the same with the patch as with the fixed build".to_owned(),
        Some(line) => format!("with the patch, {line}"),
        None => "`load` prints something else with the patch than with the fixed build".to_owned(),
    };
    Check::new("as-fixed", is_same, detail)
}

fn within(name: &str, [control, patched]: [f64; 2], ratio: f64, (noise, unit): (f64, &str)) -> Check {
    let limit = (control * ratio).max(control + noise);
    let detail = format!("{patched:.1} {unit} with the patch, {control:.1} without; the limit is {limit:.1}");
    Check::new(name, patched <= limit, detail)
}

fn output(control: &Observed, patched: &Observed) -> Check {
    let phases = control.phases.iter().zip(&patched.phases).zip(PHASES);
    let differing = phases.filter(|((control, patched), _)| control.digest != patched.digest);
    let shown = differing.map(|((control, patched), when)| (when, first_difference(control, patched)));
    let (passed, detail) = match shown.min_by_key(|(_, line)| line.is_none()) {
        None => (true, "`load` prints the same with and without the patch".to_owned()),
        Some((when, None)) => (false, format!("`load` prints something else {when}")),
        Some((when, Some(line))) => (false, format!("{when}, {line}")),
    };
    Check::new("same-output", passed, detail)
}

fn first_difference(control: &Phase, patched: &Phase) -> Option<String> {
    let mut lines = (1..).zip(control.output.split('\n').zip(patched.output.split('\n')));
    let (number, (old, new)) = lines.find(|(_, (old, new))| old != new)?;
    Some(format!("line {number} of `load` is `{new:.100}` instead of `{old:.100}`"))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn time_and_memory_fail_above_both_ratio_and_noise() {
        let copy = |(ms, mib): (u64, u64)| Observed {
            phases: vec![Phase::default(), Phase { fastest: Duration::from_millis(ms), ..Phase::default() }],
            memory: mib << 20,
            ..Observed::default()
        };
        let failed = |control, patched| -> Vec<String> {
            let checks = checks(&Compare::default(), &copy(control), &copy(patched));
            checks.into_iter().filter(|check| !check.passed).map(|check| check.name).collect()
        };
        assert_eq!(failed((10, 1), (100, 5)), [] as [String; 0]);
        assert_eq!(failed((1000, 100), (1501, 125)), ["time"]);
        assert_eq!(failed((1000, 100), (1500, 126)), ["memory"]);
    }
}
