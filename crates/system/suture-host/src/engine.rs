//! The seam between engines and all that decides. Above it, no code knows how a process is patched.
//!
//! A full update is no engine: it changes the files of a service, and its work goes on while no process runs.

pub mod coverage;
mod engines;
pub mod jvm;
pub mod live;
pub mod native;
pub mod update;

use std::path::PathBuf;
use std::time::Duration;

use suture_authorization::Patch;
use suture_fleet_api::exposure::Finding;
use suture_patch::{Goal, PatchState};

pub use self::engines::Engines;
pub(crate) use self::native::config::state_directory;
use crate::Failure;

/// The engines for the processes of this machine.
pub fn engine() -> &'static Engines {
    // The native one is the first: each process has a program.
    static ALL: Engines = Engines(&[&native::Native, &jvm::Classes]);
    &ALL
}

/// What a process runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Examined {
    /// Its id.
    pub pid: i32,
    /// Its program and its libraries.
    pub modules: Vec<Module>,
    /// Its patches, by the ids of their payloads.
    pub patches: Vec<(String, PatchState)>,
    /// The old code that still runs although its patch is on, in words, with the id of that patch.
    pub old_code: Vec<(String, String)>,
}

/// A program or a library in a process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Module {
    /// Its path, as it was when it was loaded.
    pub path: String,
    /// Its build-id.
    pub build: Option<String>,
    /// Whether it is the program.
    pub is_program: bool,
}

impl Examined {
    /// The build-ids of its modules.
    pub fn builds(&self) -> impl Iterator<Item = String> {
        self.modules.iter().filter_map(|module| module.build.clone())
    }
}

/// What is to be done, and where.
#[derive(Debug, Clone, Copy)]
pub struct Operation<'a> {
    /// The state to reach.
    pub goal: Goal,
    /// The processes.
    pub pids: &'a [i32],
    /// The ids of the patches that stay beside it.
    pub beside: &'a [String],
    /// How long to wait for a busy process.
    pub timeout: Duration,
    /// Whether a point of activation comes by [`Engines::tell`]. Otherwise a new rule holds at once.
    pub awaits_point: bool,
}

/// Reads the patch of an operation, and refuses one that may not run.
pub type Authorize<'a> = Box<dyn FnOnce() -> Result<Authorized, Failure> + 'a>;

/// The patch of an operation.
pub enum Authorized {
    /// It was read from its file.
    Patch(Box<Patch>),
    /// The ids of its payloads, each after its bases. They are enough to take it back.
    Ids(Vec<String>),
}

/// A module that is another build of what a bundle patches.
#[derive(Debug)]
pub struct OtherBuild {
    /// The index of the bundle.
    pub bundle: usize,
    /// The id of the payload that it was compared with.
    pub delta: String,
    /// Whether it has the fix.
    pub finding: Finding,
    /// Its path, if the file that is there now is the one that runs.
    pub installed: Option<PathBuf>,
}
