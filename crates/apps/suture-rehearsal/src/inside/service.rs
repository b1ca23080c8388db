//! One copy of the service: its start, its processes, and the commands that use it.

use std::fs;
use std::time::{Duration, Instant};

use nix::unistd::{Pid, getpgid};
use suture_host::engine::{Examined, engine};

use super::child::Child;
use super::probe::Probe;
use crate::messages::Phase;
use crate::settings::Settings;

const READY_EVERY: Duration = Duration::from_millis(50);
/// How much output of the load is kept to show a difference, in bytes.
const OUTPUT_MAX: u64 = 64 << 10;

/// A running service. It ends with the sandbox.
pub(super) struct Service<'s> {
    pub(super) settings: &'s Settings,
    start: Child,
    /// The build-ids that the bundle patches.
    builds: Vec<String>,
    /// The processes whose end is a crash.
    watched: Vec<i32>,
    /// The process groups of probes, which may load the same builds.
    pub(super) clients: Vec<Pid>,
}

pub(super) fn start_command(settings: &Settings) -> String {
    settings.start.clone().or_else(|| settings.unit.as_deref().map(super::unit::start)).unwrap_or_default()
}

/// The processes that the commands of the rehearsal file have started.
pub(super) fn processes() -> impl Iterator<Item = Examined> {
    let pids = suture_os::process::all().unwrap_or_default();
    pids.into_iter().filter(|pid| *pid > std::process::id() as i32).flat_map(|pid| engine().examine(pid))
}

/// Whether all of those have ended.
pub(super) fn is_deserted() -> bool {
    std::thread::sleep(READY_EVERY);
    let is_left = |pid: &i32| *pid > std::process::id() as i32 && suture_os::process::runs_a_program(*pid);
    suture_os::process::all().is_ok_and(|pids| !pids.iter().any(is_left))
}

/// A value that changes when a thread of these processes has run.
pub(super) fn activity(pids: &[i32]) -> (u64, Duration) {
    let threads = pids.iter().flat_map(|pid| fs::read_dir(format!("/proc/{pid}/task"))).flatten().flatten();
    let switches = threads.flat_map(|thread| fs::read(thread.path().join("status"))).map(|status| {
        let status = String::from_utf8_lossy(&status);
        let counts = status.lines().filter_map(|line| line.split_once("_ctxt_switches:"));
        counts.flat_map(|(_, count)| count.trim().parse::<u64>()).sum::<u64>()
    });
    (switches.sum(), pids.iter().copied().filter_map(suture_os::process::cpu_time).sum())
}

impl<'s> Service<'s> {
    /// Starts the service, and waits until it is ready.
    pub(super) fn start(settings: &'s Settings, command: &str, builds: Vec<String>) -> Result<Self, String> {
        let start = Child::shell("start", command, settings)?;
        let mut service = Self { settings, start, builds, watched: Vec::new(), clients: Vec::new() };
        service.await_ready().map(|()| service)
    }

    /// After this, the end of one of its processes is a crash.
    pub(super) fn warm_up(&mut self) -> Result<(), String> {
        if let Some(line) = &self.settings.warm_up {
            self.run("warm_up", line)?;
        }
        self.watched = self.pids();
        if self.settings.short_lived_workers {
            self.watched.truncate(1);
        }
        Ok(())
    }

    /// The processes that the bundle concerns, oldest first.
    pub(super) fn pids(&self) -> Vec<i32> {
        let is_concerned = |process: &Examined| process.builds().any(|build| self.builds.contains(&build));
        let is_client =
            |pid| getpgid(Some(Pid::from_raw(pid))).is_ok_and(|group| self.clients.contains(&group));
        processes().filter(is_concerned).map(|process| process.pid).filter(|pid| !is_client(*pid)).collect()
    }

    /// Fails if the service has crashed. `start` may end well, and leave a daemon.
    pub(super) fn alive(&mut self) -> Result<(), String> {
        if let Some(status) = self.start.run.status().filter(|status| !status.success()) {
            return Err(format!("the service died: {}", self.start.ended(status)));
        }
        match self.watched.iter().find(|pid| !suture_os::process::runs_a_program(**pid)) {
            Some(pid) => {
                Err(format!("the service died: its process {pid} ended{}", self.start.run.last_words()))
            }
            None => Ok(()),
        }
    }

    /// Waits until the service answers or has died.
    pub(super) fn await_ready(&mut self) -> Result<(), String> {
        let begun = Instant::now();
        loop {
            self.alive()?;
            match Child::shell("ready", &self.settings.ready, self.settings)?.succeed() {
                Ok(_) => return self.alive(),
                Err(why) if begun.elapsed() >= self.settings.timeout() => {
                    return Err(format!("the service is not ready in time: {why}"));
                }
                // A daemon that forks twice can slip through one list of processes, but not through two.
                Err(_) if self.start.run.status().is_some() && is_deserted() && is_deserted() => {
                    return Err(format!(
                        "`start` has ended, and has left no process{}",
                        self.start.run.last_words()
                    ));
                }
                Err(_) => std::thread::sleep(READY_EVERY),
            }
        }
    }

    /// Runs a command that must succeed, and that the service must survive.
    pub(super) fn run(&mut self, name: &'static str, line: &str) -> Result<Child, String> {
        self.finish(Child::shell(name, line, self.settings)?)
    }

    fn finish(&mut self, command: Child) -> Result<Child, String> {
        let (name, ended) = (command.name, command.succeed());
        // Output that was cut off would compare as equal.
        if nix::sys::statvfs::statvfs("/").is_ok_and(|space| space.blocks_available() == 0) {
            return Err(format!("the sandbox is full after `{name}`; raise `limits.space_mib`"));
        }
        self.alive().map_err(|why| format!("during `{name}` {why}")).and(ended)
    }

    /// Adds one run of the load to `phase`. `meanwhile` is called when it has started.
    pub(super) fn load<T>(
        &mut self,
        phase: &mut Phase,
        meanwhile: impl FnOnce(&Self, &mut Child) -> T,
    ) -> Result<T, String> {
        phase.runs += 1;
        let mut load = Child::shell("load", &self.settings.load, self.settings)?;
        let result = meanwhile(self, &mut load);
        let load = self.finish(load)?;
        let time = load.run.begun.elapsed();
        phase.fastest = if phase.runs == 1 { time } else { phase.fastest.min(time) };
        phase.output = load.run.stdout.beginning(OUTPUT_MAX);
        phase.digest = load.digest(&phase.digest);
        Ok(result)
    }

    /// Runs the probe. Returns how it showed the hole, if it did.
    pub(super) fn probe(&mut self) -> Result<Option<String>, String> {
        Probe::start(self)?.finish(self)
    }
}
