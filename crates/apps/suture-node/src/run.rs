//! Starts the agent: takes the lock, reads settings and state, and spawns the listeners.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

use suture_host::processes::{ProcessEvents, watch_stop_signals};
use suture_host::{Failure, files};

use crate::driver::Driver;
use crate::exits::Forks;
use crate::messages::Message;
use crate::settings::{SettingsFile, read_settings};
use crate::{StateDirectory, control, metrics};

/// Runs the agent until `SIGINT` or `SIGTERM`. Patches stay applied afterwards.
pub fn run(settings_file: SettingsFile, state: &StateDirectory) -> Result<(), Failure> {
    std::fs::create_dir_all(&state.0).map_err(|error| files::unwritable(&state.0, &error))?;
    let _lock = lock(state)?;
    let settings = read_settings(&settings_file)?;

    let (sender, receiver) = channel();
    let failed = |error: io::Error| Failure::unexpected("signals can't be watched").why(&error);
    let mut signals = Signals::new([SIGINT, SIGTERM]).map_err(failed)?;
    let stop = sender.clone();
    std::thread::spawn(move || signals.forever().for_each(|_| drop(stop.send(Message::Stop))));
    control::listen(state, sender.clone())?;
    if let Some(address) = &settings.metrics {
        metrics::listen(address, sender.clone()).map_err(|error| {
            Failure::usage(format!("`metrics = \"{address}\"` can't be used")).why(&error)
        })?;
    }
    listen_to_kernel(sender.clone());
    let agent = sender.clone();
    crate::unloaded::watch(state.clone(), move |alarm| agent.send(Message::Alarm(alarm)).is_ok());
    tracing::info!("the agent keeps patches as `{}` says", settings_file.path.display());
    Driver::new(state, settings_file, settings, sender)?.work(&receiver);
    Ok(())
}

/// Locks the state directory against a second agent.
fn lock(state: &StateDirectory) -> Result<File, Failure> {
    let path = state.lock();
    let file = suture_os::lock::open(&path).map_err(|error| files::unwritable(&path, &error))?;
    // A child that a killed agent was starting shares the lock until it calls `exec`.
    let deadline = Instant::now() + Duration::from_secs(2);
    while file.try_lock().is_err() && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(10));
    }
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(std::fs::TryLockError::WouldBlock) => Err(Failure::usage("another agent is running")
            .with_code("running")
            .why(&format!("{} holds `{}`", suture_os::lock::holder(&path), path.display()))
            .help("`suture agent status` shows what it does; a second one needs another --state")),
        Err(std::fs::TryLockError::Error(error)) => Err(files::unwritable(&path, &error)),
    }
}

/// The initial PID namespace (`PROC_PID_INIT_INO` in `linux/proc_ns.h`). The kernel silently
/// ignores listeners for process events in other namespaces.
const FIRST_PID_NAMESPACE: &str = "pid:[4026531836]";

fn listen_to_kernel(agent: Sender<Message>) {
    std::thread::spawn(move || {
        let namespace = std::fs::read_link("/proc/self/ns/pid");
        if namespace.is_ok_and(|namespace| namespace != Path::new(FIRST_PID_NAMESPACE)) {
            let _ = agent.send(Message::NoEvents("the agent is in a PID namespace of its own".to_owned()));
            return;
        }
        let ended = ProcessEvents::listen().and_then(|mut events| {
            watch_signals(agent.clone());
            let mut forks = Forks::default();
            loop {
                let Some(news) = forks.take(events.wait()?) else { continue };
                if agent.send(Message::Process(news)).is_err() {
                    return Ok(());
                }
            }
        });
        if let Err(error) = ended {
            let _ = agent.send(Message::NoEvents(error.to_string()));
        }
    });
}

fn watch_signals(agent: Sender<Message>) {
    std::thread::spawn(move || match watch_stop_signals() {
        Ok(signals) => drop(agent.send(Message::Signals(signals))),
        Err(error) => tracing::warn!(
            "the kernel does not report signals ({error}): a stop with an exit code looks like a failure"
        ),
    });
}
