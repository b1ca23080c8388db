//! The order of the trials, and whether a failure is the patch's or the set-up's.

use suture_host::{Failure, Note};

use crate::compare;
use crate::messages::{Check, Observed, Saved, Trial};
use crate::sandbox::{Setup, broken};

/// The result of a rehearsal whose set-up works.
#[derive(Debug)]
pub struct Outcome {
    /// The ids of the deltas that were tried. A bundle may have more, for other builds.
    pub deltas: Vec<String>,
    /// What was checked. Some checks can't follow a failed one.
    pub checks: Vec<Check>,
    /// The longest stop of a process by an apply or revert, in microseconds. Absent if none succeeded.
    pub pause_us: Option<u64>,
    /// For a JVM, how long the load was slower after the patch than later.
    pub warm_up: Option<std::time::Duration>,
}

/// Rehearses a bundle, and tells `progress` of each copy that it starts.
///
/// # Errors
/// Something fails that would fail without the patch too.
pub fn rehearse(setup: &Setup<'_>, progress: Note<'_>) -> Result<Outcome, Failure> {
    progress("probing a copy without the patch");
    let Observed { deltas, mut checks, .. } = unpatched(setup, Trial::Exposed)?;
    let protected = if setup.settings.has_probe() {
        progress("probing a copy with the patch");
        setup.run(Trial::Protected)?
    } else {
        Observed::default()
    };
    checks.extend(protected.checks);
    progress("patching a copy under load");
    let patched = setup.run(Trial::Patched)?;
    checks.extend_from_slice(&patched.checks);
    let control = || {
        progress("running the load on a copy without the patch");
        unpatched(setup, Trial::Control(patched.phases.iter().map(|phase| phase.runs).collect()))
    };
    let first = control()?;
    if patched.failure().is_none() {
        let limits = &setup.settings.compare;
        let compared = compare::checks(limits, &first, &patched);
        // The patch is blamed only for a difference that two unpatched copies don't show.
        if compared.iter().any(|check| !check.passed) {
            let again = compare::checks(limits, &first, &control()?);
            if let Some((_, noise)) =
                compared.iter().zip(again).find(|(one, other)| !one.passed && !other.passed)
            {
                return Err(broken(&format!("two unpatched copies differ too, in `{}`", noise.name))
                    .help("make `load` repeatable, or change `[compare]` in the rehearsal file"));
            }
        }
        checks.extend(compared);
    }
    let mut outcome = Outcome {
        deltas,
        checks,
        pause_us: protected.pause_us.max(patched.pause_us),
        warm_up: patched.warm_up,
    };
    if setup.settings.has_snapshot() && outcome.checks.iter().all(|check| check.passed) {
        snapshots(setup, progress, &mut outcome)?;
    }
    Ok(outcome)
}

/// Each snapshot is loaded by a new copy. The copy that took it has the state anyway, and would hide a loss.
fn snapshots(setup: &Setup<'_>, progress: Note<'_>, outcome: &mut Outcome) -> Result<(), Failure> {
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
    outcome.pause_us = outcome.pause_us.max(forward.pause_us).max(new.pause_us);
    let backward = match &new.saved {
        Some(saved) => restore(saved, false)?,
        None => new,
    };
    outcome.checks.extend([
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
