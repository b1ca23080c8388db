//! The order of the trials, and whether a failure is the patch's or the set-up's.

use suture_host::{Failure, Note};

use crate::compare;
use crate::messages::{Check, Observed, Trial};
use crate::sandbox::{Setup, broken};

/// The result of a rehearsal whose set-up works.
#[derive(Debug)]
pub struct Outcome {
    /// The ids of the deltas that were tried. A bundle may have more, for other builds.
    pub deltas: Vec<String>,
    /// What was checked. Some checks can't follow a failed one.
    pub checks: Vec<Check>,
}

/// Rehearses a bundle, and tells `progress` of each copy that it starts.
///
/// # Errors
/// Something fails that would fail without the patch too.
pub fn rehearse(setup: &Setup<'_>, progress: Note<'_>) -> Result<Outcome, Failure> {
    progress("probing a copy without the patch");
    let Observed { deltas, mut checks, .. } = unpatched(setup, Trial::Exposed)?;
    progress("probing a copy with the patch");
    checks.extend(setup.run(Trial::Protected)?.checks);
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
    Ok(Outcome { deltas, checks })
}

fn unpatched(setup: &Setup<'_>, trial: Trial) -> Result<Observed, Failure> {
    let observed = setup.run(trial)?;
    match observed.failure() {
        Some(check) => Err(broken(&format!("without the patch, {}", check.detail))),
        None => Ok(observed),
    }
}
