//! What an engine has to do, and what all engines share. The command line uses these parts, to show more than the seam tells.

pub mod applied;
pub(super) mod audit;
pub mod entries;
pub(super) mod findings;
mod new_processes;
pub mod operate;
pub mod outcome;
pub mod patch_name;
pub(super) mod process;
pub mod row;

use std::any::Any;

use suture_authorization::Patch;
use suture_delta::Delta;
use suture_patch::{Heeded, Told};

use self::applied::Applied;
use self::audit::{Auditor, Known};
use self::operate::{Goal, OperationRequest, StopOptions};
use self::outcome::Refusal;
use self::patch_name::Part;
use self::process::Process;
use self::row::Row;
use super::{Module, OtherBuild};

/// Patches one kind of code. A process may have several: a JVM has classes and machine code.
pub(super) trait Engine: Sync {
    /// Whether a delta has its kind of code.
    fn takes(&self, delta: &Delta) -> bool;

    /// Looks at a process, which has the views of the earlier engines. `None` if it has no code of this kind.
    fn examine(&self, process: &Process) -> Result<Option<Box<dyn View>>, Refusal>;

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

    /// Makes the next operation quicker, for as long as the result lives.
    fn warm_up(&self) -> Box<dyn Any> {
        Box::new(())
    }

    /// Gives the following operations priority over the process that they patch.
    fn raise_priority(&self) {}

    /// Ends the waiting of all current and future operations.
    fn interrupt(&self) {}
}

/// The code of one engine's kind in one process.
pub(super) trait View {
    /// The modules with that code.
    fn modules(&self) -> Vec<Module>;

    /// The patches, each with its old code.
    fn patches(&self) -> Result<Vec<Applied>, Refusal>;

    /// Why there may be patches that can't be seen.
    fn unreadable(&self) -> Option<Refusal>;

    /// Whether the process runs the build that a part is for, or has the part.
    fn concerns(&self, part: &Part<'_>) -> bool;

    /// Whether a process that has reached a goal has left it since, such as by loading a library.
    fn has_left(&self, goal: Goal, part: &Part<'_>) -> bool;

    /// Looks for the fixes of `bundles` in builds that they don't name.
    fn other_builds(&self, bundles: &[Patch], is_thorough: bool) -> Vec<OtherBuild>;

    /// Tells the patches with these ids about their point of activation. `None` if the engine has no such points.
    fn tell(&self, _ids: &[String], _told: Told) -> Option<Result<Heeded, Refusal>> {
        None
    }
}
