//! Describes processes: their builds, their patches, and the updates that they lack.

mod cves;
pub mod fixes;
pub mod outdated;

use serde::Serialize;
use suture_livepatch::outcome::Refusal;
use suture_process::{Patchability, TargetProcess};

use self::outdated::Outdated;
use crate::engine::live::applied::Applied;
use crate::engine::{jvm, native};

/// One process.
#[derive(Serialize)]
pub struct Process {
    /// Its id.
    pub pid: i32,
    /// Its name.
    pub name: String,
    /// Its executable and libraries, as far as they have a build-id.
    pub builds: Vec<Build>,
    /// Those in its memory.
    pub patches: Vec<Applied>,
    /// Whether a patch could be applied; `null` if that is unknown without attaching.
    pub patchable: Option<bool>,
    /// The reason if `patchable` is not true.
    pub why: Option<String>,
    /// The inputs for a delta that its executable lacks: `relocations`, `symbols`,
    /// `debug-information`. A delta made from a complete copy of the same build can still be
    /// applied.
    pub lacks: Vec<&'static str>,
    /// With `--outdated`: its files that a package has replaced since, or has an update for.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub outdated: Vec<Outdated>,
    /// Whether it could not be examined, so that nothing is known of its builds.
    #[serde(skip)]
    pub is_unknown: bool,
    /// Whether it has loaded Go or a JVM, so that only a restart helps.
    #[serde(skip)]
    pub is_foreign: bool,
}

/// A program, a library or a jar.
#[derive(Serialize)]
pub struct Build {
    /// Its file name.
    pub name: String,
    /// Its path.
    pub path: String,
    /// Its build-id.
    pub build_id: String,
}

/// What a process shows without an attachment.
pub fn process(target: &TargetProcess) -> Process {
    let builds = target.modules.iter().filter_map(|module| {
        let build_id = module.build_id.clone()?;
        Some(Build { name: module.name.clone(), path: module.path.clone(), build_id })
    });
    let jars = jvm::modules(target.pid).into_iter().map(|jar| Build {
        name: jar.path.rsplit('/').next().unwrap_or_default().to_owned(),
        build_id: jar.build.unwrap_or_default(),
        path: jar.path,
    });
    let patchability = target.patchability();
    let is_foreign = matches!(patchability, Patchability::Blocked(Refusal::UnsupportedRuntime(_)));
    let (patchable, why) = match (jvm::obstacle(target.pid), patchability) {
        (Some(obstacle), _) => (Some(obstacle.is_none()), obstacle.map(|refusal| refusal.reason)),
        (None, Patchability::Clear) => (Some(true), None),
        (None, Patchability::Open(why)) => (None, Some(why)),
        (None, Patchability::Blocked(refusal)) => (Some(false), Some(refusal.to_string())),
    };
    Process {
        pid: target.pid,
        name: suture_os::process::name(target.pid),
        builds: builds.chain(jars).collect(),
        patches: [native::applied(target), jvm::applied(target.pid)].concat(),
        patchable,
        why,
        lacks: if target.foreign_runtime().is_some() { Vec::new() } else { target.lacks() },
        outdated: Vec::new(),
        is_unknown: false,
        is_foreign,
    }
}

/// A process that can't be examined.
pub fn unreadable(pid: i32, why: String) -> Process {
    let name = suture_os::process::name(pid);
    Process {
        pid,
        name,
        builds: Vec::new(),
        patches: Vec::new(),
        patchable: Some(false),
        why: Some(why),
        lacks: Vec::new(),
        outdated: Vec::new(),
        is_unknown: true,
        is_foreign: false,
    }
}
