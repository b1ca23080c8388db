//! Finds processes by their ids, names and systemd units, and passes on what the kernel tells of them.

use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

pub use suture_process::{CPU_OBSTACLE, ProcessEvent, ProcessEvents, StopSignals, watch_stop_signals};

use crate::Failure;

/// Code of a selection that no process fits, for the audit log.
const NO_MATCH: &str = "gone";
/// The suffix that the kernel adds to the path of a removed or replaced program.
const DELETED: &str = " (deleted)";
/// How the names of most units end.
const SERVICE: &str = ".service";

/// The user's selection of processes.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Selection {
    /// By their ids.
    pub pids: Vec<i32>,
    /// By name: that of the process, or of its program file.
    pub names: Vec<String>,
    /// By the systemd unit that they belong to.
    pub units: Vec<String>,
}

impl Selection {
    /// Whether no process is asked for.
    pub fn is_empty(&self) -> bool {
        self.pids.is_empty() && self.names.is_empty() && self.units.is_empty()
    }
}

/// The selected processes, ascending. Ids are not checked for existence.
///
/// # Errors
/// A name or a unit matches no process.
pub fn chosen(selection: &Selection) -> Result<Vec<i32>, Failure> {
    let mut chosen: Vec<i32> = selection.pids.clone();
    if !selection.names.is_empty() || !selection.units.is_empty() {
        let running = all()?;
        for name in &selection.names {
            chosen.extend(matching(&running, |pid| has_name(pid, name)).ok_or_else(|| {
                no_match(format!("no process is named `{name}`"))
                    .help("`suture ps` lists the running processes with their names")
            })?);
        }
        for unit in &selection.units {
            chosen.extend(matching(&running, |pid| is_in_unit(pid, unit)).ok_or_else(|| {
                no_match(format!("no process belongs to the systemd unit `{unit}`"))
                    .help("`systemctl status UNIT` shows whether a unit runs, and its processes")
            })?);
        }
    }
    chosen.sort_unstable();
    chosen.dedup();
    Ok(chosen)
}

/// The one process that is asked for, or the first of several that run the same program file.
///
/// # Errors
/// There is none, or they run different programs.
pub fn of_one_program(selection: &Selection) -> Result<i32, Failure> {
    let chosen = chosen(selection)?;
    let file = |pid: &i32| {
        let file = std::fs::metadata(format!("/proc/{pid}/exe")).ok();
        file.map(|file| (file.dev(), file.ino()))
    };
    let [first, others @ ..] = chosen.as_slice() else {
        return Err(no_match("no process is chosen".to_owned()));
    };
    if others.iter().any(|other| file(other) != file(first)) {
        return Err(Failure::usage("the chosen processes run different programs")
            .help("choose one of them with --pid; `suture ps` lists them"));
    }
    Ok(*first)
}

/// All processes but this one, ascending.
///
/// # Errors
/// `/proc` can't be read.
pub fn all() -> Result<Vec<i32>, Failure> {
    let mut running = suture_os::process::all()
        .map_err(|error| Failure::unexpected("the processes can't be listed").why(&error))?;
    let own = std::process::id();
    running.retain(|pid| u32::try_from(*pid) != Ok(own));
    Ok(running)
}

/// The processes that match `fits`. Kernel threads and zombies are included only if nothing else
/// matches, so that the refusal explains them.
fn matching(running: &[i32], fits: impl Fn(i32) -> bool) -> Option<Vec<i32>> {
    let found = running.iter().copied().filter(|pid| fits(*pid));
    let (programs, others): (Vec<i32>, Vec<i32>) =
        found.partition(|pid| suture_os::process::runs_a_program(*pid));
    [programs, others].into_iter().find(|found| !found.is_empty())
}

/// Matches the process name or the program's file name, since the kernel truncates the former to 15
/// bytes.
fn has_name(pid: i32, name: &str) -> bool {
    let file = || -> Option<String> {
        let file = std::fs::read_link(format!("/proc/{pid}/exe")).ok()?;
        let file = file.file_name()?.to_string_lossy().into_owned();
        Some(file.strip_suffix(DELETED).map_or(file.clone(), str::to_owned))
    };
    suture_os::process::name(pid) == name || file().is_some_and(|file| file == name)
}

/// systemd gives each unit a control group of its name. `nginx` stands for `nginx.service`, as it
/// does for `systemctl`.
fn is_in_unit(pid: i32, unit: &str) -> bool {
    let unit = unit.strip_suffix(SERVICE).unwrap_or(unit);
    units(pid).iter().any(|own| own == unit)
}

/// The components of a process's cgroup paths, which include its systemd units without `.service`.
pub fn units(pid: i32) -> Vec<String> {
    let groups = std::fs::read(PathBuf::from(format!("/proc/{pid}/cgroup"))).unwrap_or_default();
    units_of(&String::from_utf8_lossy(&groups))
}

/// The names in `groups`, lines of `/proc/PID/cgroup`.
fn units_of(groups: &str) -> Vec<String> {
    let paths = groups.lines().filter_map(|line| line.splitn(3, ':').nth(2));
    let names = paths.flat_map(|path| path.split('/')).filter(|name| !name.is_empty());
    names.map(|name| name.strip_suffix(SERVICE).unwrap_or(name).to_owned()).collect()
}

fn no_match(what: String) -> Failure {
    Failure::by_target(what).with_code(NO_MATCH)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_is_found_in_both_versions_of_control_groups() {
        let second = "0::/system.slice/nginx.service\n";
        let first =
            "12:pids:/system.slice/nginx.service\n1:name=systemd:/system.slice/nginx.service/worker\n";
        for groups in [first, second] {
            let units = units_of(groups);
            assert!(units.iter().any(|unit| unit == "nginx"), "{groups}");
            assert!(!units.iter().any(|unit| unit.is_empty() || unit == "ngin"), "{groups}");
        }
        assert_eq!(units_of("0::/\n"), [] as [String; 0]);
    }
}
