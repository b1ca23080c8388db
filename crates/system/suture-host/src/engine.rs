//! The seam between engines and all that decides. Above it, no code knows how a process is patched.
//!
//! A full update is no [`Engine`]: it changes the files of a service, and its work goes on while no process runs.

pub mod jvm;
pub mod native;
pub mod update;

use std::any::Any;
use std::path::PathBuf;
use std::time::Duration;

use suture_authorization::Patch;
use suture_fleet_api::exposure::Finding;
use suture_fleet_api::node::MemoryAudit;
use suture_patch::{Goal, Heeded, Outcome, PatchState, Refusal, Told};

use crate::Failure;

/// Patches running processes of one kind.
pub trait Engine: Sync {
    /// Finds the builds and the patches of a process, without stopping it.
    fn examine(&self, pid: i32) -> Result<Examined, Refusal>;

    /// Makes the next operation of this process quicker, for as long as the result lives.
    fn warm_up(&self) -> Box<dyn Any>;

    /// Brings processes to a goal, and records that in the audit log. `authorize` runs inside that record.
    fn operate(&self, operation: &Operation<'_>, authorize: Authorize<'_>) -> Result<Vec<Outcome>, Failure>;

    /// Tells the payloads with these ids in a process about their point of activation.
    fn tell(&self, pid: i32, ids: &[String], told: Told) -> Result<Heeded, Refusal>;

    /// Compares the code of processes with their builds. `bundles` are the files of the patches that they
    /// may have, and `withdrawn` those of patches that they may have had. The result has no id.
    fn audit(&self, bundles: &[PathBuf], withdrawn: &[PathBuf], pids: &[i32]) -> MemoryAudit;

    /// Looks for the fixes of `bundles` in builds of a process that they don't name. Unless it `is_thorough`,
    /// only files with the name of a patched build are read.
    fn search(
        &self,
        pid: i32,
        bundles: &[Patch],
        is_thorough: bool,
    ) -> Result<(Examined, Vec<OtherBuild>), Refusal>;
}

/// The engine for the processes of this machine.
pub fn engine() -> &'static dyn Engine {
    &native::Native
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
    /// The old code that still runs although its patch is on, in words.
    pub old_code: Option<String>,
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
    /// Whether a point of activation comes by [`Engine::tell`]. Otherwise a new rule holds at once.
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
