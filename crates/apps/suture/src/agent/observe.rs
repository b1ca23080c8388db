//! Looking at processes: which programs they run, and which patches they have.

use std::collections::{HashMap, HashSet};
use std::os::unix::fs::MetadataExt as _;

use suture_agent::{PatchState, Process};
use suture_host::operation::applied::{self, applied};
use suture_host::operation::processes;
use suture_livepatch::outcome::Refusal;
use suture_process::TargetProcess;

/// What the kernel adds to the path of a program whose file was removed or replaced.
const DELETED: &str = " (deleted)";
/// Programs whose build-id is remembered; with more all are forgotten, and read again.
const PROGRAMS_MAX: usize = 50_000;

/// Which file a program is: its device, inode, and the last change of it.
type FileKey = (u64, u64, i64, i64);

/// What a look at a process has shown.
pub(super) enum Look {
    /// It is of interest.
    Seen(Process),
    /// It is not, or may not be looked at.
    Unseen,
    /// It has ended.
    Gone,
}

/// What is known of programs and processes without looking again.
#[derive(Debug, Default)]
pub(super) struct Observer {
    /// The build-id of each program file that was started.
    programs: HashMap<FileKey, String>,
    /// Processes that have been looked at, whether they are of interest or not.
    known: HashSet<i32>,
    /// The build-id of each file that processes have mapped, by device and inode. Inodes are used again, so that it is not kept for long.
    mapped: HashMap<(String, String), Option<String>>,
    /// Those that may not be looked at, and why.
    closed: HashMap<i32, String>,
}

impl Observer {
    /// A process has just begun to run a program. Nothing can be in it yet, so that one look at its file is enough if that is known.
    pub(super) fn started(&mut self, pid: i32, is_wanted: &dyn Fn(&str) -> bool) -> Option<Process> {
        // If the program can't be identified now, the next sweep examines the process.
        self.known.remove(&pid);
        let build = self.build_of_program(pid)?;
        self.known.insert(pid);
        is_wanted(&build).then(|| process(pid, vec![build], Vec::new()))
    }

    /// The build-id of the program that a process runs; empty if it has none.
    fn build_of_program(&mut self, pid: i32) -> Option<String> {
        let key = file_key(pid)?;
        if let Some(build) = self.programs.get(&key) {
            return Some(build.clone());
        }
        let target = TargetProcess::examine(pid).ok()?;
        let program = target.modules.iter().find(|module| module.is_executable && !module.is_interpreter)?;
        let build = program.build_id.clone().unwrap_or_default();
        // The answer belongs to the file only if the process has neither ended nor called `exec`
        // meanwhile, and the file is not a loader that was asked to run another program.
        let path = suture_process::program(pid).ok()?;
        let is_file =
            path.to_string_lossy().trim_end_matches(DELETED) == program.path.trim_end_matches(DELETED);
        if is_file && file_key(pid) == Some(key) {
            if self.programs.len() >= PROGRAMS_MAX {
                self.programs.clear();
            }
            self.programs.insert(key, build.clone());
        }
        Some(build)
    }

    /// Looks at a process as a whole.
    pub(super) fn look(&mut self, pid: i32, is_wanted: &dyn Fn(&str) -> bool) -> Look {
        self.known.insert(pid);
        self.closed.remove(&pid);
        let target = match TargetProcess::examine(pid) {
            Ok(target) => target,
            Err(Refusal::Gone) => {
                self.known.remove(&pid);
                return Look::Gone;
            }
            Err(why) => {
                self.closed.insert(pid, why.to_string());
                return Look::Unseen;
            }
        };
        for (key, path) in mapped_files(pid) {
            let module = target.modules.iter().find(|module| module.path == path);
            self.mapped.insert(key, module.and_then(|module| module.build_id.clone()));
        }
        let builds: Vec<String> =
            target.modules.iter().filter_map(|module| module.build_id.clone()).collect();
        let patches: Vec<(String, PatchState)> =
            applied(&target).iter().map(|patch| (patch.id.clone(), state(patch))).collect();
        if patches.is_empty() && !builds.iter().any(|build| is_wanted(build)) {
            return Look::Unseen;
        }
        Look::Seen(process(pid, builds, patches))
    }

    /// Whether a process may have something of interest, from the list of its mapped files alone. Many processes start and end that have
    /// the same few files.
    pub(super) fn may_concern(&self, pid: i32, is_wanted: &dyn Fn(&str) -> bool) -> bool {
        let mut files = mapped_files(pid).into_iter();
        files
            .any(|(key, _)| self.mapped.get(&key).is_none_or(|build| build.as_deref().is_some_and(is_wanted)))
    }

    /// A process is no more.
    pub(super) fn ended(&mut self, pid: i32) {
        self.known.remove(&pid);
        self.closed.remove(&pid);
    }

    /// Processes that nobody has looked at, and those that have ended unseen.
    pub(super) fn news(&mut self) -> (Vec<i32>, Vec<i32>) {
        self.mapped.clear();
        let Ok(running) = processes::all() else { return Default::default() };
        let running: HashSet<i32> = running.into_iter().collect();
        let ended: Vec<i32> = self.known.difference(&running).copied().collect();
        let new: Vec<i32> = running.difference(&self.known).copied().collect();
        for pid in &ended {
            self.ended(*pid);
        }
        // Threads of the kernel stay what they are.
        let (programs, others): (Vec<i32>, Vec<i32>) =
            new.into_iter().partition(|pid| suture_process::runs_a_program(*pid));
        self.known.extend(others);
        (programs, ended)
    }

    /// The processes that can't be looked at, ascending.
    pub(super) fn unexamined(&self) -> Vec<i32> {
        let mut pids: Vec<i32> = self.closed.keys().copied().collect();
        pids.sort_unstable();
        pids
    }

    /// That some processes can't be looked at, if that is so.
    pub(super) fn blindness(&self) -> Option<String> {
        let why = self.closed.values().next()?;
        let many = if self.closed.len() == 1 {
            "1 process".to_owned()
        } else {
            format!("{} processes", self.closed.len())
        };
        Some(format!("{many} can't be examined, and may need a patch: {why}"))
    }

    /// Begins anew: other builds are of interest now.
    pub(super) fn forget_processes(&mut self) {
        self.known.clear();
    }
}

fn process(pid: i32, builds: Vec<String>, patches: Vec<(String, PatchState)>) -> Process {
    let program = suture_process::program(pid).unwrap_or_default();
    let program = program.to_string_lossy();
    Process {
        pid,
        name: suture_process::process_name(pid),
        program: program.strip_suffix(DELETED).unwrap_or(&program).to_owned(),
        units: processes::units(pid),
        builds,
        patches,
    }
}

/// The files that a process has mapped as code: device, inode and path.
fn mapped_files(pid: i32) -> Vec<((String, String), String)> {
    let maps = std::fs::read(format!("/proc/{pid}/maps")).unwrap_or_default();
    let maps = String::from_utf8_lossy(&maps);
    let file = |line: &str| {
        let mut fields = line.splitn(6, ' ');
        let rights = fields.nth(1)?;
        let (device, inode) = (fields.nth(1)?, fields.next()?);
        let path = fields.next()?.trim_start();
        (rights.contains('x') && inode != "0")
            .then(|| ((device.to_owned(), inode.to_owned()), path.to_owned()))
    };
    maps.lines().filter_map(file).collect()
}

fn state(patch: &applied::Applied) -> PatchState {
    match patch.state {
        _ if patch.unfinished => PatchState::Partly,
        applied::PatchState::On => PatchState::On,
        applied::PatchState::Off | applied::PatchState::Dark => PatchState::Off,
        applied::PatchState::Partly => PatchState::Partly,
    }
}

fn file_key(pid: i32) -> Option<FileKey> {
    let file = std::fs::metadata(format!("/proc/{pid}/exe")).ok()?;
    Some((file.dev(), file.ino(), file.ctime(), file.ctime_nsec()))
}
