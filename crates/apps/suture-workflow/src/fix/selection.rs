//! Finds the processes that the word after `suture fix` means.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use suture_fleet_api::software::{LoadedFile, Service};
use suture_host::Failure;
use suture_host::processes::{self, Selection};
use suture_host::software::{self, Running};

use crate::machine::{daemons, scripts};

/// What a word means.
pub(super) enum Scope {
    /// All processes with these names, or all. The agent knows processes by their names.
    Processes(BTreeSet<String>),
    /// A daemon whose process has another name, such as one in a JVM, with all its libraries.
    Daemon(String),
    /// One package, module, crate or jar, wherever it runs.
    Component(String),
    /// One vulnerability, by any of its ids.
    Vulnerability(String),
}

impl Scope {
    /// Also returns the services that a patch for this scope could reach.
    pub(super) fn of(word: Option<&str>) -> Result<(Self, Vec<Running>), Failure> {
        let names = word.map(names).unwrap_or_default();
        let word = word.filter(|_| names.is_empty());
        let processes = Self::Processes(names);
        let running = processes.running()?;
        let scope = match word {
            None => processes,
            Some(word) if running.iter().any(|found| found.service.is_called(word)) => {
                Self::Daemon(word.to_owned())
            }
            Some(word) if running.iter().any(|found| found.service.has(word)) => {
                Self::Component(word.to_owned())
            }
            Some(word) if word.contains('-') => Self::Vulnerability(word.to_owned()),
            Some(word) => return Err(unknown(word)),
        };
        Ok((scope, running))
    }

    /// Those services, as they are now.
    pub(super) fn running(&self) -> Result<Vec<Running>, Failure> {
        let mut all = daemons::by_name(&processes::all()?);
        if let Self::Processes(names) = self {
            all.retain(|name, _| names.is_empty() || names.contains(name));
        }
        Ok(software::services(&all.into_values().flatten().collect::<Vec<_>>()))
    }

    pub(super) fn includes(&self, service: &Service) -> bool {
        match self {
            Self::Daemon(word) => service.is_called(word),
            // Anything that could not be identified may be that component too.
            Self::Component(word) => {
                let is_identified = |file: &LoadedFile| file.gaps.is_empty();
                service.has(word)
                    || service.files.is_empty()
                    || !service.gaps.is_empty()
                    || !service.files.iter().all(is_identified)
            }
            Self::Processes(_) | Self::Vulnerability(_) => true,
        }
    }
}

pub(super) fn unknown(word: &str) -> Failure {
    Failure::by_target(format!("`{word}` is no running process, unit or package"))
        .with_code("gone")
        .help("`suture fix --dry-run` lists all that is exposed")
}

/// The processes that a word chooses.
pub(super) fn chosen(word: &str) -> Vec<i32> {
    let (none, own) = (Selection::default, vec![word.to_owned()]);
    let ways = [
        Selection { pids: Vec::from_iter(word.parse().ok()), ..none() },
        Selection { names: own.clone(), ..none() },
        Selection { units: own, ..none() },
    ];
    ways.iter().flat_map(processes::chosen).flatten().collect()
}

pub(super) fn names(word: &str) -> BTreeSet<String> {
    daemons::by_name(&chosen(word)).into_keys().collect()
}

/// Waits for services that are starting.
///
/// No event tells when a daemon has loaded its libraries, or whether a script is going to become one.
pub(super) fn await_start(word: Option<&str>) -> Result<(), Failure> {
    const LOADING: Duration = Duration::from_secs(2);
    const START_SCRIPT: Duration = Duration::from_secs(15);
    let look = || -> Result<_, Failure> {
        let named = word.map(chosen).filter(|pids| !pids.is_empty());
        let is_named = named.is_some();
        let pids = named.map_or_else(processes::all, Ok)?;
        let is_script = |pid: &i32| scripts::runs_script(*pid) && (is_named || scripts::leads_service(*pid));
        Ok((pids.iter().copied().filter(is_script).collect::<Vec<_>>(), pids))
    };
    let youngest = |pids: &[i32]| pids.iter().copied().filter_map(suture_os::process::age).min();
    std::thread::sleep(LOADING.saturating_sub(youngest(&look()?.1).unwrap_or(LOADING)));
    let (first, began) = (look()?.0, Instant::now());
    let mut now = first.clone();
    while youngest(&now).is_some_and(|age| age.max(began.elapsed()) < START_SCRIPT) {
        std::thread::sleep(Duration::from_millis(100));
        now = look()?.0;
    }
    // A process keeps its age when a script makes way for the daemon.
    if now != first {
        std::thread::sleep(LOADING);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use suture_fleet_api::software::Gap;

    use super::*;

    #[test]
    fn the_name_of_a_component_includes_all_that_is_unidentified() {
        let includes = |files, gaps| {
            Scope::Component("log4j-core".into()).includes(&Service { files, gaps, ..Service::default() })
        };
        let (file, gaps) = (LoadedFile::default(), vec![Gap::new("org.apache.logging", "no record", "")]);
        assert!(!includes(vec![file.clone()], Vec::new()));
        assert!(includes(vec![LoadedFile { gaps: gaps.clone(), ..file.clone() }], Vec::new()));
        assert!(includes(vec![file], gaps) && includes(Vec::new(), Vec::new()));
    }
}
