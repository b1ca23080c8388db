//! The engine for machine code.

pub(super) mod config;
mod drift;
mod images;
mod switch;

use std::any::Any;

use suture_authorization::Patch;
use suture_delta::Delta;
use suture_livepatch::operation::Goal;
use suture_livepatch::outcome::Refusal;
use suture_patch::{Heeded, Told};
use suture_process::{Readiness, TargetProcess};

use super::live::Engine;
use super::live::applied::Applied;
use super::live::audit::{Auditor, Known};
use super::live::operate::{OperationRequest, StopOptions};
use super::live::patch_name::Part;
use super::live::row::Row;
use super::{Module, OtherBuild};

pub(super) struct Native;

impl Engine for Native {
    fn takes(&self, delta: &Delta) -> bool {
        !delta.meta.kind.is_jar()
    }

    fn modules(&self, target: &TargetProcess) -> Vec<Module> {
        let modules = target.modules.iter().map(|module| Module {
            path: module.path.clone(),
            build: module.build_id.clone(),
            is_program: module.is_executable && !module.is_interpreter,
        });
        modules.collect()
    }

    fn patches(&self, target: &TargetProcess) -> Result<Vec<Applied>, Refusal> {
        Ok(images::applied(target))
    }

    fn unreadable(&self, target: &TargetProcess) -> Option<Refusal> {
        target.unreadable.first().cloned().map(Refusal::PatchImage)
    }

    fn concerns(&self, part: &Part<'_>, target: &TargetProcess) -> bool {
        switch::concerns(part, target)
    }

    fn has_left(&self, goal: Goal, part: &Part<'_>, target: &TargetProcess) -> bool {
        switch::concerns(part, target) && !switch::has_reached_goal(goal, part, target)
    }

    fn operate(
        &self,
        request: OperationRequest<'_>,
        parts: &[Part<'_>],
        pid: i32,
        stop: StopOptions,
    ) -> Option<Vec<Row>> {
        Some(switch::operate(request, parts, pid, stop))
    }

    fn auditor<'k>(&self, known: &'k Known) -> Auditor<'k> {
        drift::auditor(known)
    }

    fn other_builds(&self, bundles: &[Patch], target: &TargetProcess, is_thorough: bool) -> Vec<OtherBuild> {
        drift::other_builds(bundles, target, is_thorough)
    }

    fn tell(&self, target: &TargetProcess, ids: &[String], told: Told) -> Option<Result<Heeded, Refusal>> {
        let images = || target.applied().filter(|image| ids.contains(&image.record.id));
        let passed =
            images().try_fold(0, |passed, image| target.tell(image, told).map(|own| own.max(passed)));
        let is_on =
            images().any(|image| !image.record.points.is_empty()) && images().all(|image| image.head.switch);
        Some(passed.map(|passed| Heeded { is_on, passed }).map_err(|_| Refusal::Gone))
    }

    fn warm_up(&self) -> Box<dyn Any> {
        // If the kernel denies the events, the operation only takes longer.
        let readiness = Readiness::begin().ok();
        // Examining any process pages in the code that the operation will need.
        let _ = TargetProcess::examine(std::os::unix::process::parent_id().cast_signed());
        Box::new(readiness)
    }
}
