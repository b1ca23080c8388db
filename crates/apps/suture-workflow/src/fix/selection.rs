//! Finds the processes that the word after `suture fix` means.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use suture_agent::Identity;
use suture_fleet_api::software::{LoadedFile, Service};
use suture_host::Failure;
use suture_host::processes::{self, Selection};
use suture_host::software::{self, Running};

use crate::machine::{daemons, scripts};

/// What a word means.
pub(super) enum Scope {
    /// All processes with these names, or all.
    Processes(BTreeSet<String>),
    /// The daemons that a pid, a unit or a main class names, and no other processes with their names.
    Daemons(Vec<Identity>),
    /// One package, module, crate or jar, wherever it runs.
    Component(String),
    /// One vulnerability, by any of its ids.
    Vulnerability(String),
}

impl Scope {
    /// Also returns the services that a patch for this scope could reach.
    pub(super) fn of(word: Option<&str>) -> Result<(Self, Vec<Running>), Failure> {
        let with_services = |scope: Self| scope.running().map(|running| (scope, running));
        if let Some(scope) = word.and_then(Self::of_processes) {
            return with_services(scope);
        }
        let (all, running) = with_services(Self::Processes(BTreeSet::new()))?;
        let Some(word) = word else { return Ok((all, running)) };
        let called =
            running.iter().filter(|found| found.service.is_called(word)).flat_map(|found| &found.pids);
        if let Some(scope) = Self::of_daemons(called.copied().map(daemons::identity)) {
            with_services(scope)
        } else if running.iter().any(|found| found.service.has(word)) {
            Ok((Self::Component(word.to_owned()), running))
        } else if word.contains('-') {
            Ok((Self::Vulnerability(word.to_owned()), running))
        } else {
            Err(unknown(word))
        }
    }

    /// The scope of the name, the pid or the unit of running processes.
    pub(super) fn of_processes(word: &str) -> Option<Self> {
        let found = daemons::by_name(&chosen(word));
        let pid = word.parse().ok().filter(|pid| found.values().flatten().any(|own| own == pid));
        if let Some(pid) = pid {
            Self::of_daemons([daemons::identity(pid)])
        } else if processes::chosen(&Selection { names: vec![word.to_owned()], ..Selection::default() })
            .is_ok()
        {
            (!found.is_empty()).then(|| Self::Processes(found.into_keys().collect()))
        } else {
            let unit = Some(word.trim_end_matches(".service").to_owned());
            Self::of_daemons(found.into_keys().map(|name| Identity {
                name,
                unit: unit.clone(),
                ..Identity::default()
            }))
        }
    }

    fn of_daemons(all: impl IntoIterator<Item = Identity>) -> Option<Self> {
        let all = BTreeSet::from_iter(all);
        (!all.is_empty()).then(|| Self::Daemons(all.into_iter().collect()))
    }

    /// The daemons to which it limits the names of its processes.
    pub(super) fn only(&self) -> &[Identity] {
        if let Self::Daemons(only) = self { only } else { &[] }
    }

    /// The processes that a patch could reach now, by name.
    pub(super) fn processes(&self) -> Result<BTreeMap<String, Vec<i32>>, Failure> {
        let mut all = daemons::by_name(&processes::all()?);
        match self {
            Self::Processes(names) => all.retain(|name, _| names.is_empty() || names.contains(name)),
            Self::Daemons(only) => {
                all.retain(|name, _| only.iter().any(|daemon| daemon.name == *name));
                for pids in all.values_mut() {
                    pids.retain(|pid| Identity::admit(only, &daemons::snapshot(*pid)));
                }
            }
            Self::Component(_) | Self::Vulnerability(_) => {}
        }
        Ok(all)
    }

    /// Those services, as they are now.
    pub(super) fn running(&self) -> Result<Vec<Running>, Failure> {
        Ok(software::services(&self.processes()?.into_values().flatten().collect::<Vec<_>>()))
    }

    pub(super) fn includes(&self, service: &Service) -> bool {
        match self {
            // Anything that could not be identified may be that component too.
            Self::Component(word) => {
                let is_identified = |file: &LoadedFile| file.gaps.is_empty();
                service.has(word)
                    || service.files.is_empty()
                    || !service.gaps.is_empty()
                    || !service.files.iter().all(is_identified)
            }
            Self::Processes(_) | Self::Daemons(_) | Self::Vulnerability(_) => true,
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
