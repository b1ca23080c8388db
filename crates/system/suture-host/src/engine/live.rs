//! What an engine has to do, and what all engines share. The command line uses these parts, to show more than the seam tells.

pub mod applied;
pub(super) mod audit;
pub mod entries;
pub mod explanation;
pub(super) mod findings;
mod new_processes;
pub mod operate;
pub mod patch_name;
pub mod row;

use std::any::Any;

use suture_authorization::Patch;
use suture_delta::Delta;
use suture_livepatch::operation::Goal;
use suture_livepatch::outcome::Refusal;
use suture_patch::{Heeded, Told};
use suture_process::TargetProcess;

use self::applied::Applied;
use self::audit::{Auditor, Known};
use self::operate::{OperationRequest, StopOptions};
use self::patch_name::Part;
use self::row::Row;
use super::{Module, OtherBuild};

/// Patches one kind of code. A process may have several: a JVM has classes and machine code.
pub(super) trait Engine: Sync {
    /// Whether a delta has its kind of code.
    fn takes(&self, delta: &Delta) -> bool;

    /// The modules with that kind.
    fn modules(&self, target: &TargetProcess) -> Vec<Module>;

    /// Its patches in a process, each with its old code.
    fn patches(&self, target: &TargetProcess) -> Result<Vec<Applied>, Refusal>;

    /// Why a process may have patches that can't be seen.
    fn unreadable(&self, target: &TargetProcess) -> Option<Refusal>;

    /// Whether a process runs the build that a part is for, or has the part.
    fn concerns(&self, part: &Part<'_>, target: &TargetProcess) -> bool;

    /// Whether a process that has reached a goal has left it since, such as by loading a library.
    fn has_left(&self, goal: Goal, part: &Part<'_>, target: &TargetProcess) -> bool;

    /// Switches all parts that concern a process at once. `None` leaves them to the next engine.
    fn operate(
        &self,
        request: OperationRequest<'_>,
        parts: &[Part<'_>],
        pid: i32,
        stop: StopOptions,
    ) -> Option<Vec<Row>>;

    /// Prepares an audit with the deltas that it takes.
    fn auditor<'k>(&self, known: &'k Known) -> Auditor<'k>;

    /// Looks for the fixes of `bundles` in builds that they don't name.
    fn other_builds(&self, bundles: &[Patch], target: &TargetProcess, is_thorough: bool) -> Vec<OtherBuild>;

    /// Tells its patches with these ids about their point of activation. `None` if it has no such points.
    fn tell(&self, _target: &TargetProcess, _ids: &[String], _told: Told) -> Option<Result<Heeded, Refusal>> {
        None
    }

    /// Makes the next operation quicker, for as long as the result lives.
    fn warm_up(&self) -> Box<dyn Any> {
        Box::new(())
    }
}
