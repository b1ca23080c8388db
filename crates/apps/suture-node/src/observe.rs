//! Examines processes: which builds they run, and which patches they have.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::os::unix::fs::MetadataExt as _;

use suture_agent::{Origin, PatchRule, PatchState, Process};
use suture_host::Failure;
use suture_host::engine::engine;
use suture_host::processes;

use crate::namespaces::{is_of_node, is_rehearsed, network};

/// The suffix that the kernel adds to the path of a removed or replaced program.
const DELETED: &str = " (deleted)";
/// The capacity of the build-id cache. A full cache is cleared.
const PROGRAMS_MAX: usize = 50_000;
/// How many forks are followed back.
const GENERATIONS_MAX: usize = 16;
const NOBODY: u32 = 65_534;

/// Identifies a program file by device, inode and ctime.
type FileKey = (u64, u64, i64, i64);

/// The result of examining a process.
pub(crate) enum Look {
    /// It runs a wanted build or has a patch.
    Seen(Box<Process>),
    /// It has neither, or can't be examined.
    Unseen,
    /// It has ended.
    Gone,
}

/// Cached facts about programs and processes.
#[derive(Debug, Default)]
pub(crate) struct Observer {
    /// The build-id of each program file that was started.
    programs: HashMap<FileKey, String>,
    /// All processes that have been examined, relevant or not, each with its [`exec_stamp`].
    known: HashMap<i32, Vec<u8>>,
    /// The build-id of each mapped file, by device and inode. Each sweep clears it, because inodes
    /// are reused.
    mapped: HashMap<(String, String), Option<String>>,
    /// The processes that can't be examined, with the reason.
    inaccessible: HashMap<i32, String>,
}

impl Observer {
    /// Handles an `exec`. The process can't have a patch yet, so one `stat` is enough if its
    /// program is cached.
    pub(crate) fn started(&mut self, pid: i32, is_wanted: &dyn Fn(&str) -> bool) -> Option<Process> {
        // If the program can't be identified now, the next sweep examines the process.
        self.known.remove(&pid);
        let build = self.build_of_program(pid)?;
        // Without a stamp, the process is examined again when events are lost.
        self.known.insert(pid, Vec::new());
        let origin = || Origin { arguments: arguments(pid), network: network(pid), ..Origin::default() };
        (is_wanted(&build) && !is_rehearsed(pid))
            .then(|| Process { origin: origin(), ..process(pid, vec![build], Vec::new()) })
    }

    /// The build-id of the program that a process runs; empty if it has none.
    fn build_of_program(&mut self, pid: i32) -> Option<String> {
        let key = file_key(pid)?;
        if let Some(build) = self.programs.get(&key) {
            return Some(build.clone());
        }
        let target = engine().examine(pid).ok()?;
        let program = target.modules.iter().find(|module| module.is_program)?;
        let build = program.build.clone().unwrap_or_default();
        // The answer belongs to the file only if the process has neither ended nor called `exec`
        // meanwhile, and the file is not a loader that was asked to run another program.
        let path = suture_os::process::program(pid).ok()?;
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

    /// Examines all modules and patches of a process.
    pub(crate) fn look(&mut self, pid: i32, is_wanted: &dyn Fn(&str) -> bool) -> Look {
        self.known.insert(pid, exec_stamp(pid));
        self.inaccessible.remove(&pid);
        if is_rehearsed(pid) {
            return Look::Unseen;
        }
        let target = match engine().examine(pid) {
            Ok(target) => target,
            Err(why) if why.is_gone() => {
                self.known.remove(&pid);
                return Look::Gone;
            }
            Err(why) => {
                self.inaccessible.insert(pid, why.why);
                return Look::Unseen;
            }
        };
        for (key, path) in mapped_files(pid) {
            let module = target.modules.iter().find(|module| module.path == path);
            self.mapped.insert(key, module.and_then(|module| module.build.clone()));
        }
        let (builds, patches): (Vec<String>, _) = (target.builds().collect(), target.patches);
        if patches.is_empty() && !builds.iter().any(|build| is_wanted(build)) {
            return Look::Unseen;
        }
        Look::Seen(Box::new(Process {
            origin: origin(pid),
            old_code: target.old_code,
            ..process(pid, builds, patches)
        }))
    }

    /// Whether a process may use a wanted build, judged by its mapped files alone. This saves
    /// examining the many short-lived processes that map the same few files.
    pub(crate) fn may_concern(&self, pid: i32, is_wanted: &dyn Fn(&str) -> bool) -> bool {
        let mut files = mapped_files(pid).into_iter();
        // The jars of a JVM are not mapped.
        files.any(|(key, path)| {
            path.contains("/libjvm.so")
                || self.mapped.get(&key).is_none_or(|build| build.as_deref().is_some_and(is_wanted))
        })
    }

    /// Forgets a process that has exited.
    pub(crate) fn ended(&mut self, pid: i32) {
        self.known.remove(&pid);
        self.inaccessible.remove(&pid);
    }

    /// Lists the processes in `scope`, or all. Returns those not yet examined, and those that have exited unnoticed.
    ///
    /// With `missed_events`, a process that has called `exec` counts as not yet examined.
    pub(crate) fn sweep(
        &mut self,
        scope: Option<&BTreeSet<i32>>,
        missed_events: bool,
    ) -> (Vec<i32>, Vec<i32>) {
        self.mapped.clear();
        let Ok(running) = within(scope) else { return Default::default() };
        let running: HashSet<i32> = running.into_iter().collect();
        let ended: Vec<i32> = self.known.keys().filter(|pid| !running.contains(pid)).copied().collect();
        let is_new =
            |pid: &i32| self.known.get(pid).is_none_or(|stamp| missed_events && *stamp != exec_stamp(*pid));
        let new: Vec<i32> = running.into_iter().filter(is_new).collect();
        for pid in &ended {
            self.ended(*pid);
        }
        // Kernel threads never need to be examined.
        let (programs, others): (Vec<i32>, Vec<i32>) =
            new.into_iter().partition(|pid| suture_os::process::runs_a_program(*pid));
        self.known.extend(others.into_iter().map(|pid| (pid, Vec::new())));
        (programs, ended)
    }

    /// The processes that can't be examined, in ascending order.
    pub(crate) fn unexamined(&self) -> Vec<i32> {
        let mut pids: Vec<i32> = self.inaccessible.keys().copied().collect();
        pids.sort_unstable();
        pids
    }

    /// Whether the last attempt to examine a process has failed.
    pub(crate) fn is_unexamined(&self, pid: i32) -> bool {
        self.inaccessible.contains_key(&pid)
    }

    /// Returns a warning if some processes can't be examined.
    pub(crate) fn unexamined_warning(&self) -> Option<String> {
        let why = self.inaccessible.values().next()?;
        let many = if self.inaccessible.len() == 1 {
            "1 process".to_owned()
        } else {
            format!("{} processes", self.inaccessible.len())
        };
        Some(format!("{many} can't be examined, and may need a patch: {why}"))
    }

    /// Makes the next sweep return every process, for example after the wanted builds have changed.
    pub(crate) fn forget_processes(&mut self) {
        self.known.clear();
    }
}

fn within(scope: Option<&BTreeSet<i32>>) -> Result<Vec<i32>, Failure> {
    scope.map_or_else(processes::all, |scope| Ok(scope.iter().copied().collect()))
}

/// The processes that `rules` cover, whatever their builds, and whether or not they can be examined.
pub(crate) fn covered(rules: &[PatchRule], scope: Option<&BTreeSet<i32>>) -> Result<Vec<i32>, Failure> {
    let mut pids = within(scope)?;
    pids.retain(|pid| {
        let process = process(*pid, Vec::new(), Vec::new());
        rules.iter().any(|rule| rule.may_be_for(&process)) && is_of_node(*pid)
    });
    Ok(pids)
}

pub(crate) fn process(pid: i32, builds: Vec<String>, patches: Vec<(String, PatchState)>) -> Process {
    let program = program(pid).unwrap_or_default();
    Process {
        pid,
        name: suture_os::process::name(pid),
        main: suture_host::software::main_of(pid, &program),
        program,
        user: user(pid),
        units: processes::units(pid),
        builds,
        patches,
        old_code: Vec::new(),
        origin: Origin::default(),
    }
}

/// The path of the program that a process runs.
pub(crate) fn program(pid: i32) -> Option<String> {
    let program = suture_os::process::program(pid).ok()?;
    let program = program.to_string_lossy();
    Some(program.strip_suffix(DELETED).unwrap_or(&program).to_owned())
}

/// The process of the same program that has forked a process.
fn forked_from(pid: i32) -> Option<i32> {
    suture_os::process::forked_from(pid).filter(|parent| file_key(*parent) == file_key(pid))
}

/// The process that a forked child descends from, or else the process itself.
pub(crate) fn leader(pid: i32) -> i32 {
    std::iter::successors(Some(pid), |pid| forked_from(*pid)).take(GENERATIONS_MAX).last().unwrap_or(pid)
}

/// The user of its leader. A process that has already ended counts as one of `nobody`.
pub(crate) fn user(pid: i32) -> u32 {
    suture_os::process::user(leader(pid)).unwrap_or(NOBODY)
}

fn origin(pid: i32) -> Origin {
    Origin {
        parent: forked_from(pid),
        age: suture_os::process::age(pid).unwrap_or_default(),
        arguments: arguments(pid),
        network: network(pid),
    }
}

/// A hash of the arguments of a process. Some put a title there, which is one text with spaces.
fn arguments(pid: i32) -> Option<u64> {
    let line = std::fs::read(format!("/proc/{pid}/cmdline")).ok()?;
    let (name, arguments) = line.split_at(line.iter().position(|byte| *byte == 0)?);
    let mut hasher = DefaultHasher::new();
    arguments.hash(&mut hasher);
    (!name.contains(&b' ')).then(|| hasher.finish())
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

/// A value that `exec` changes: the auxiliary vector has the addresses of program and stack.
pub(crate) fn exec_stamp(pid: i32) -> Vec<u8> {
    suture_os::process::read_record(&format!("/proc/{pid}/auxv")).unwrap_or_default()
}

fn file_key(pid: i32) -> Option<FileKey> {
    let file = std::fs::metadata(format!("/proc/{pid}/exe")).ok()?;
    Some((file.dev(), file.ino(), file.ctime(), file.ctime_nsec()))
}
