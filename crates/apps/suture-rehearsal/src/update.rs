//! The rehearsal of a full update: one copy restarts into the new version, and back.

use suture_host::{Failure, Note};

use crate::messages::Trial;
use crate::sandbox::Setup;
use crate::summary::Summary;

pub(crate) fn rehearse(setup: &Setup<'_>, progress: Note<'_>) -> Result<Summary, Failure> {
    progress("restarting a copy without the update");
    let control =
        setup.run(Trial::Outdated(setup.replaced.iter().map(|build| build.id.to_owned()).collect()))?;
    progress("restarting a copy into the new version, and back");
    let checks = [control.checks, setup.run(Trial::Updated(control.paths))?.checks].concat();
    Ok(Summary {
        passed: checks.iter().all(|check| check.passed),
        checks,
        deltas: setup.deltas.iter().map(|delta| delta.id.to_owned()).collect(),
        functions: Some(Vec::new()),
        warnings: vec!["only the programs, libraries and jars that the copy loads were replaced".to_owned()],
        ..Summary::default()
    })
}
