//! The trials of a full update. The service keeps its data over each restart.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use suture_host::comparison::build_id;

use super::service::{self, Service};
use crate::messages::{Check, Observed, Paths, build_path};
use crate::settings::Settings;

/// As long as systemd waits before it kills a service.
const STOP_MAX: Duration = Duration::from_secs(90);

/// Shows that the old version passes all that is asked of the new one, apart from the probe.
pub(super) fn control(settings: &Settings, builds: &[String]) -> Result<Observed, String> {
    let mut observed = Observed::default();
    serve(settings, builds.to_vec())?;
    stop();
    let mut service = serve(settings, builds.to_vec())
        .map_err(|why| format!("after a restart without the update, {why}"))?;
    let modules = service::processes().flat_map(|process| process.modules);
    observed.paths = modules
        .filter_map(|module| Some((module.build.filter(|id| builds.contains(id))?, module.path)))
        .collect();
    if observed.paths.is_empty() {
        return Err("the service runs no build that the update replaces".to_owned());
    }
    if settings.has_probe() {
        observed.checks.push(Check::new(
            "hole-shown",
            true,
            service.probe()?.ok_or("`probe` shows no vulnerability without the update")?,
        ));
    }
    Ok(observed)
}

pub(super) fn cycle(settings: &Settings, paths: &Paths) -> Result<Observed, String> {
    let mut observed = Observed::default();
    let mut passes = |name, result: Result<(), String>, detail: &str| {
        observed.checks.push(Check::new(
            name,
            result.is_ok(),
            result.as_ref().err().map_or(detail, String::as_str),
        ));
        result.is_ok()
    };
    serve(settings, paths.keys().cloned().collect())?;
    let new = restart(settings, paths, true)?;
    passes(
        "new-version",
        new.as_ref().map(drop).map_err(Clone::clone),
        "it starts on the data of the old version, and serves the load",
    );
    if let Ok(mut service) = new
        && (!settings.has_probe()
            || passes(
                "hole-closed",
                service.probe().and_then(|how| how.map_or(Ok(()), Err)),
                "`probe` shows no vulnerability",
            ))
    {
        passes(
            "way-back",
            restart(settings, paths, false)?.map(drop),
            "the old version starts on the data of the new one, and serves the load",
        );
    }
    Ok(observed)
}

/// The inner error counts against the update.
fn restart<'s>(
    settings: &'s Settings,
    paths: &Paths,
    is_new: bool,
) -> Result<Result<Service<'s>, String>, String> {
    stop();
    let replace = |(old, path): (&String, &String)| {
        let written = fs::read(build_path(old, is_new)).and_then(|content| {
            fs::set_permissions(path, Permissions::from_mode(0o755))?;
            fs::write(path, &content).map(|()| build_id(&content))
        });
        written.map_err(|error| format!("`{path}` can't be replaced: {error}"))
    };
    match serve(settings, paths.iter().map(replace).collect::<Result<_, _>>()?) {
        Ok(service) if service.pids().is_empty() => {
            Err("`start` doesn't load the replaced files; let it run them without copying them".to_owned())
        }
        served => Ok(served),
    }
}

fn serve(settings: &Settings, builds: Vec<String>) -> Result<Service<'_>, String> {
    let mut service = Service::start(settings, &service::start_command(settings), builds)?;
    service.warm_up()?;
    service.run("load", &settings.load)?;
    settings.tests.iter().try_for_each(|tests| service.run("tests", tests).map(drop))?;
    Ok(service)
}

/// Ends all that the rehearsal has started. The sandbox has its own process ids.
fn stop() {
    for signal in [Signal::SIGTERM, Signal::SIGKILL] {
        let begun = Instant::now();
        for pid in suture_os::process::all()
            .unwrap_or_default()
            .into_iter()
            .filter(|pid| *pid > std::process::id().cast_signed())
        {
            // It may just have ended.
            let _ = kill(Pid::from_raw(pid), signal);
        }
        while !service::is_deserted() && begun.elapsed() < STOP_MAX {}
    }
}
