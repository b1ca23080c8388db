//! The trial that records when the changed functions run.

use std::error::Error;

use suture_host::engine::coverage::{Reached, Recorder};
use suture_host::trust::permission;

use super::service::{self, Service};
use crate::messages::{Job, Paths, patch_path};

pub(super) fn record(job: &Job, paths: &Paths) -> Result<Vec<Reached>, Box<dyn Error>> {
    let bundle = permission::read_patch(&patch_path(job.bases)).map_err(|why| why.in_one_line())?;
    let (settings, mut recorder) =
        (&job.settings, Recorder::new(&bundle, paths, "/run/rehearsal/coverage".into())?);
    let start = recorder.wrap(&service::start_command(settings))?;
    let mut service = Service::start(settings, &start, paths.keys().cloned().collect())?;
    recorder.end_startup()?;
    service.warm_up()?;
    service.run("load", &settings.load)?;
    if let Some(tests) = &settings.tests {
        service.run("tests", tests)?;
    }
    if settings.has_probe() {
        service.probe()?;
    }
    Ok(recorder.finish()?)
}
