//! Raises an alarm when a JVM loads a vulnerable class that `suture fix` has found to be unloaded.
//!
//! The JVM's list of classes is read from outside, so loading a class takes no longer.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use suture_agent::Identity;
use suture_fleet_api::classes::VulnerableCode;
use suture_host::software::classes::Classes;
use suture_text::page::{clean, listed};

use crate::{StateDirectory, daemons};

const LOOK_EVERY: Duration = Duration::from_secs(5);
/// Looking takes at most one part in this many of a CPU.
const IDLE_FACTOR: u32 = 200;

/// One vulnerability that a daemon has only in unloaded classes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Unloaded {
    /// The daemon. Its later processes are watched too.
    pub daemon: Identity,
    /// The id of the vulnerability.
    pub id: String,
    /// The classes.
    #[serde(flatten)]
    pub code: VulnerableCode,
}

/// What the agent with this state watches.
pub fn read(state: &StateDirectory) -> Result<Vec<Unloaded>, String> {
    let path = state.unloaded();
    let all = match std::fs::read(&path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Vec::new()),
        json => json.and_then(|json| Ok(serde_json::from_slice(&json)?)),
    };
    all.map_err(|error| format!("`{}` can't be read ({error}); run `sudo suture fix`", path.display()))
}

/// Tells each change of the alarm from a background thread, until `tell` returns false.
pub(crate) fn watch(state: StateDirectory, tell: impl Fn(Option<String>) -> bool + Send + 'static) {
    std::thread::spawn(move || {
        let mut told = None;
        paced(|| {
            let alarm = read(&state).map_or_else(Some, |watched| look(&watched));
            std::mem::replace(&mut told, alarm.clone()) == alarm || tell(alarm)
        });
    });
}

/// Repeats a look at the JVMs until it returns false.
pub(crate) fn paced(mut look: impl FnMut() -> bool) {
    let mut began = cpu_time();
    while look() {
        std::thread::sleep(
            (cpu_time().saturating_sub(began) * IDLE_FACTOR).clamp(LOOK_EVERY, 12 * LOOK_EVERY),
        );
        began = cpu_time();
    }
}

fn cpu_time() -> Duration {
    nix::time::clock_gettime(nix::time::ClockId::CLOCK_THREAD_CPUTIME_ID).map_or_default(Into::into)
}

fn look(watched: &[Unloaded]) -> Option<String> {
    watched.first()?;
    let (mut pids, mut texts) = (suture_os::process::all().unwrap_or_default(), Vec::new());
    pids.retain(|pid| {
        let name = suture_host::software::name(*pid);
        watched.iter().any(|own| own.daemon.name == name)
    });
    for pid in pids {
        let process = daemons::snapshot(pid);
        let own: Vec<_> = watched.iter().filter(|own| own.daemon.has(&process)).collect();
        let Some(classes) = own.first().and_then(|_| Classes::of(pid)) else { continue };
        let loaded = own.iter().filter_map(|own| Some((&own.id, *classes.loaded(&own.code)?.first()?)));
        texts.extend(finding(
            (&own[0].daemon.name, pid),
            &loaded.collect(),
            &format!("sudo suture fix {pid}"),
        ));
    }
    alarm(&texts)
}

/// The sentence for a process that has `loaded` a class of each of these vulnerabilities.
pub(crate) fn finding(
    (name, pid): (&str, i32),
    loaded: &BTreeMap<&String, &String>,
    command: &str,
) -> Option<String> {
    let items: Vec<_> =
        loaded.iter().map(|(id, class)| format!("{} ({id})", class.replace('/', "."))).collect();
    (!items.is_empty())
        .then(|| format!("{name} ({pid}) has loaded the vulnerable {}; run `{command}`", listed(&items, 12)))
}

pub(crate) fn alarm(findings: &[String]) -> Option<String> {
    (!findings.is_empty()).then(|| clean(&format!("alarm: {}", findings.join(". "))))
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_stored_list_opens() {
        let stored = include_str!("../../../../fixtures/released/fix/unloaded.json");
        let all: Vec<super::Unloaded> = serde_json::from_str(stored).unwrap();
        assert!(all[0].code.classes.contains("org/example/Gate") && all[0].daemon.name == "java");
    }
}
