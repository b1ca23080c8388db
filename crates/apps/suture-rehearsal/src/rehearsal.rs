//! The order of the trials, and whether a failure is the patch's or the set-up's.

use suture_host::{Failure, Note};

use crate::messages::{Check, Observed, Paths, Saved, Trial};
use crate::sandbox::{Setup, broken};
use crate::settings::Compare;
use crate::summary::Summary;
use crate::{compare, evidence};

/// Rehearses a bundle, and tells `progress` of each copy that it starts.
///
/// # Errors
/// Something fails that would fail without the patch too.
pub fn rehearse(setup: &Setup<'_>, progress: Note<'_>) -> Result<Summary, Failure> {
    if !setup.replaced.is_empty() {
        return crate::update::rehearse(setup, progress);
    }
    progress("probing a copy without the patch");
    let Observed { deltas, paths, mut checks, probe_holds, .. } = unpatched(setup, Trial::Exposed)?;
    let protected = if setup.settings.has_probe() {
        progress("probing a copy with the patch");
        setup.run(Trial::Protected { probe_holds })?
    } else {
        Observed::default()
    };
    checks.extend(protected.checks);
    progress("patching a copy under load");
    let patched = setup.run(Trial::Patched)?;
    checks.extend_from_slice(&patched.checks);
    checks.extend(comparisons(setup, progress, &patched, &paths)?);
    let (deltas, untried) =
        setup.deltas.iter().map(|delta| delta.id.to_owned()).partition(|id| deltas.contains(id));
    let mut summary = Summary {
        checks,
        deltas,
        untried,
        longest_pause_us: protected.pause_us.max(patched.pause_us),
        warm_up_ms: patched.warm_up.map(|time| time.as_millis() as u64),
        obstacle: protected.obstacle.or(patched.obstacle),
        ..Summary::default()
    };
    if setup.settings.has_snapshot() && summary.checks.iter().all(|check| check.passed) {
        snapshots(setup, progress, &mut summary)?;
    }
    progress("recording when the changed functions run");
    match setup.run(Trial::Traced(paths)) {
        Ok(traced) => {
            summary.functions = Some(traced.reached);
            summary.warnings.extend(summary.unreached());
        }
        Err(failure) => summary.warnings.push(format!("no calls were recorded: {}", reason(failure))),
    }
    summary.passed = summary.checks.iter().all(|check| check.passed);
    if summary.passed {
        evidence::conclude(setup, &mut summary);
    }
    Ok(summary)
}

/// Compares the patched copy with the old and the fixed build. It is blamed only for what two copies of those agree on.
fn comparisons(
    setup: &Setup<'_>,
    progress: Note<'_>,
    patched: &Observed,
    paths: &Paths,
) -> Result<Vec<Check>, Failure> {
    let runs = || patched.phases.iter().map(|phase| phase.runs).collect();
    let control = || {
        progress("running the load on a copy without the patch");
        unpatched(setup, Trial::Control(runs()))
    };
    let (old, mut checks, mut output) = (control()?, Vec::new(), setup.settings.compare.output);
    if patched.failure().is_some() {
        return Ok(checks);
    }
    if setup.deltas.iter().any(|delta| delta.fixed.is_some()) {
        progress("running the fixed build");
        let fixed = fixed_copy(setup, paths, runs())?;
        checks.extend_from_slice(&fixed.checks);
        if output && fixed.failure().is_none() {
            let check = compare::with_fixed(&fixed, patched);
            if !check.passed && !compare::with_fixed(&fixed, &fixed_copy(setup, paths, runs())?).passed {
                return Err(noise(&check));
            }
            checks.push(check);
            // If the fix changes answers of the load, the old build is no measure for them.
            output = compare::with_fixed(&fixed, &old).passed;
        }
    }
    let limits = &Compare { output, ..setup.settings.compare };
    let compared = compare::checks(limits, &old, patched);
    if compared.iter().any(|check| !check.passed) {
        let again = compare::checks(limits, &old, &control()?);
        if let Some((check, _)) = compared.iter().zip(again).find(|(one, other)| !one.passed && !other.passed)
        {
            return Err(noise(check));
        }
    }
    Ok([compared, checks].concat())
}

fn fixed_copy(setup: &Setup<'_>, paths: &Paths, runs: Vec<u32>) -> Result<Observed, Failure> {
    let unusable = |why: &str| {
        broken(&format!("with the fixed build, {why}"))
            .help("give --fixed for each patched file, and let `start` load those files without copying them")
    };
    let fixed = setup
        .run(Trial::Fixed { paths: paths.clone(), runs })
        .map_err(|failure| unusable(&reason(failure)))?;
    let mut missing = setup.deltas.iter().filter(|delta| !fixed.deltas.iter().any(|id| id == delta.id));
    match missing.find_map(|delta| paths.get(delta.build)) {
        Some(path) => Err(unusable(&format!("`{path}` is still the old build"))),
        None => Ok(fixed),
    }
}

fn reason(failure: Failure) -> String {
    failure.why.unwrap_or(failure.what)
}

fn noise(check: &Check) -> Failure {
    broken(&format!("two unpatched copies differ too, in `{}`", check.name))
        .help("make `load` repeatable, or change `[compare]` in the rehearsal file")
}

/// Each snapshot is loaded by a new copy. The copy that took it has the state anyway, and would hide a loss.
fn snapshots(setup: &Setup<'_>, progress: Note<'_>, summary: &mut Summary) -> Result<(), Failure> {
    let restore = |saved: &Saved, is_patched| {
        setup.run_with(Trial::Restore { is_patched, state: saved.state.clone() }, Some(&saved.content))
    };
    let check = |name, observed: &Observed, passed| match observed.failure() {
        Some(failed) => Check::new(name, false, failed.detail.as_str()),
        None => Check::new(name, true, passed),
    };
    progress("saving and loading a snapshot without the patch");
    let old = unpatched(setup, Trial::Save { is_patched: false })?.saved.unwrap_or_default();
    sound(restore(&old, false)?)?;
    progress("loading that snapshot with the patch");
    let forward = restore(&old, true)?;
    drop(old);
    progress("saving a snapshot with the patch, and loading it without");
    let new = setup.run(Trial::Save { is_patched: true })?;
    summary.longest_pause_us = summary.longest_pause_us.max(forward.pause_us).max(new.pause_us);
    let backward = match &new.saved {
        Some(saved) => restore(saved, false)?,
        None => new,
    };
    summary.checks.extend([
        check("snapshot-forward", &forward, "the patched code loads a snapshot of the old code"),
        check("snapshot-backward", &backward, "the old code loads a snapshot of the patched code"),
    ]);
    Ok(())
}

fn unpatched(setup: &Setup<'_>, trial: Trial) -> Result<Observed, Failure> {
    sound(setup.run(trial)?)
}

/// A check that fails without the patch says nothing about it.
fn sound(observed: Observed) -> Result<Observed, Failure> {
    match observed.failure() {
        Some(check) => Err(broken(&format!("without the patch, {}", check.detail))),
        None => Ok(observed),
    }
}
