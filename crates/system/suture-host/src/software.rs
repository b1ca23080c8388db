//! Finds out which packages, modules, crates and jars running processes are made of.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use suture_builder::{Database, contained};
use suture_fleet_api::software::{Component, LoadedFile, PackagedUnit, Service};
use suture_os::process;

use crate::engine::{Module, engine, jvm};
use crate::{files, processes};

/// The suffix that the kernel adds to the path of a removed or replaced file.
const DELETED: &str = " (deleted)";
const STATUS: &str = "var/lib/dpkg/status";

/// A service of this machine.
#[derive(Debug, Clone)]
pub struct Running {
    /// What it is made of.
    pub service: Service,
    /// Its processes.
    pub pids: Vec<i32>,
    /// Whether they have packages of their own.
    pub in_container: bool,
}

/// The services that these processes belong to. A process that can't be examined is a service without files.
pub fn services(pids: &[i32]) -> Vec<Running> {
    let mut systems = BTreeMap::<_, BTreeMap<_, (Vec<Module>, Vec<i32>)>>::new();
    for pid in pids.iter().copied() {
        let mut modules = engine().examine(pid).map(|own| own.modules).unwrap_or_default();
        modules.retain(|module| module.path.starts_with('/'));
        modules.sort_by_key(|module| (!module.is_program, module.path.clone()));
        if process::runs_a_program(pid) {
            let key = (name(pid), modules.iter().map(|own| own.build.clone()).collect::<Vec<_>>());
            let container = identity(&root(pid)).filter(|_| !is_of_system(pid));
            systems.entry(container).or_default().entry(key).or_insert((modules, Vec::new())).1.push(pid);
        }
    }
    systems
        .into_iter()
        .flat_map(|(container, groups)| of_system(container.is_some(), groups.into_values().collect()))
        .collect()
}

/// What Suture loads into a JVM is no part of the service. It may be of another release, so its build says nothing.
const JVM_AGENT: &str = "/suture-agent.so";

/// The name by which settings choose a process. A service may rename its processes, but not their file.
pub fn name(pid: i32) -> String {
    let own = process::name(pid);
    let file =
        process::program(pid).ok().and_then(|path| Some(path.file_name()?.to_str()?.replace(DELETED, "")));
    // Debian's redis-server is a link to a file with another name.
    let is_command =
        ["/usr/bin", "/usr/sbin"].iter().any(|place| root(pid).join(&place[1..]).join(&own).is_symlink());
    file.filter(|_| !is_command).unwrap_or(own)
}

fn of_system(in_container: bool, groups: Vec<(Vec<Module>, Vec<i32>)>) -> Vec<Running> {
    let system =
        groups.first().filter(|_| in_container).map_or_else(|| "/".into(), |(_, pids)| root(pids[0]));
    // The files of a plain chroot are seen with its directory before them.
    let outside =
        fs::read_link(&system).unwrap_or_default().to_string_lossy().trim_end_matches('/').to_owned();
    let inside =
        |module: &Module| module.path.strip_prefix(&outside).unwrap_or(&module.path).replace(DELETED, "");
    let paths: Vec<_> = groups.iter().flat_map(|(modules, _)| modules).map(inside).collect();
    let database = Database::read(&system, &paths.iter().map(String::as_str).collect::<Vec<_>>());
    let running = |(modules, pids): (Vec<Module>, Vec<i32>)| {
        let file = |module: &Module| {
            let (path, started) =
                (inside(module), SystemTime::now() - process::age(pids[0]).unwrap_or_default());
            let components = match database.owner(&path) {
                _ if module.build.is_none() => Vec::new(),
                Some(owner) if !module.path.contains(DELETED) => vec![owner.clone()],
                Some(_) if in_container => Vec::new(),
                Some(_) => Vec::from_iter(Database::earlier_owner(&path, started)),
                None => recorded(pids[0], module),
            };
            LoadedFile {
                path,
                build: module.build.clone().unwrap_or_default(),
                components,
                ..LoadedFile::default()
            }
        };
        let is_agent = |own: &LoadedFile| own.path.ends_with(JVM_AGENT) && jvm::obstacle(pids[0]).is_some();
        let files: Vec<_> = modules.iter().map(file).filter(|own| !is_agent(own)).collect();
        let (name, release, unit) =
            (name(pids[0]), database.release.clone(), unit(&database, &files, pids[0]));
        Running {
            service: Service { name, release, unit, files, usage: usage(&pids), ..Service::default() },
            pids,
            in_container,
        }
    };
    groups.into_iter().map(running).collect()
}

fn recorded(pid: i32, module: &Module) -> Vec<Component> {
    let content = if module.is_program {
        files::read(Path::new(&format!("/proc/{pid}/exe")), "the program").ok()
    } else {
        jvm::jar(pid, module.path.trim_end_matches(DELETED)).map(|(_, content)| content)
    };
    content.map(|content| contained(&content)).unwrap_or_default()
}

/// A unit of the source of its program or of one of its jars, the one with its own name first.
fn unit(database: &Database, files: &[LoadedFile], pid: i32) -> Option<PackagedUnit> {
    let jars = files.iter().filter(|file| Path::new(&file.path).extension().is_some_and(|own| own == "jar"));
    let units = files
        .iter()
        .take(1)
        .chain(jars)
        .filter_map(LoadedFile::package)
        .flat_map(|own| database.units(&own.source));
    let (own, name) = (processes::units(pid), name(pid));
    units.min_by_key(|unit| (!own.contains(&unit.name), unit.name != name, unit.name.len())).cloned()
}

fn usage(pids: &[i32]) -> BTreeMap<String, u64> {
    let entries = |name: &str| {
        pids.iter().flat_map(|pid| fs::read_dir(format!("/proc/{pid}/{name}"))).flatten().count() as u64
    };
    let memory = pids.iter().copied().filter_map(process::memory_in_use).sum::<u64>() >> 20;
    let all = [("memory", memory), ("threads", entries("task")), ("descriptors", entries("fd"))];
    all.map(|(name, used)| (name.to_owned(), used.next_power_of_two())).into()
}

/// Whether a process runs this system's packages. A container has its own. A chrooted daemon, such
/// as haproxy or postfix, runs the system's.
pub fn is_of_system(pid: i32) -> bool {
    let root = root(pid);
    let is_outside = |program: PathBuf| {
        root.join(program.to_string_lossy().trim_start_matches('/').trim_end_matches(DELETED))
            .symlink_metadata()
            .is_err()
    };
    identity(&root) == identity(Path::new("/"))
        || !root.join(STATUS).exists() && process::program(pid).is_ok_and(is_outside)
}

/// The build-id of a program or a library on disk.
pub fn build_id(file: &Path) -> Option<String> {
    suture_elf::notes::identity(&files::read_regular_up_to(file, "the program", 4 << 30).ok()?)?.build_id
}

fn root(pid: i32) -> PathBuf {
    format!("/proc/{pid}/root").into()
}

fn identity(path: &Path) -> Option<(u64, u64)> {
    fs::metadata(path).map(|file| (file.dev(), file.ino())).ok()
}
