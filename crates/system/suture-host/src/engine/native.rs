//! The engine for machine code.

pub(super) mod config;
mod drift;
pub mod explanation;
mod images;
mod switch;

use std::any::Any;

use suture_authorization::Patch;
use suture_delta::Delta;
use suture_livepatch::outcome::Refusal as NativeRefusal;
use suture_patch::{Heeded, Told};
use suture_process::{Readiness, TargetProcess};

use self::explanation::explain;
pub(crate) use self::images::applied;
use super::live::applied::Applied;
use super::live::audit::{Auditor, Known};
use super::live::operate::{Goal, OperationRequest, StopOptions};
use super::live::outcome::Refusal;
use super::live::patch_name::Part;
use super::live::process::Process;
use super::live::row::Row;
use super::live::{Engine, View};
use super::{Module, OtherBuild};

pub(super) struct Native;

impl Engine for Native {
    fn takes(&self, delta: &Delta) -> bool {
        !delta.meta.kind.is_jar()
    }

    fn examine(&self, process: &Process) -> Result<Option<Box<dyn View>>, Refusal> {
        Ok(Some(Box::new(examine(process.pid)?)))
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

    fn warm_up(&self) -> Box<dyn Any> {
        // If the kernel denies the events, the operation only takes longer.
        let readiness = Readiness::begin().ok();
        // Examining any process pages in the code that the operation will need.
        let _ = TargetProcess::examine(std::os::unix::process::parent_id().cast_signed());
        Box::new(readiness)
    }

    fn raise_priority(&self) {
        suture_process::use_realtime_priority();
    }

    fn interrupt(&self) {
        suture_process::interrupt();
    }
}

impl View for TargetProcess {
    fn modules(&self) -> Vec<Module> {
        let modules = self.modules.iter().map(|module| Module {
            path: module.path.clone(),
            build: module.build_id.clone(),
            is_program: module.is_executable && !module.is_interpreter,
        });
        modules.collect()
    }

    fn patches(&self) -> Result<Vec<Applied>, Refusal> {
        Ok(applied(self))
    }

    fn unreadable(&self) -> Option<Refusal> {
        self.unreadable.first().map(|error| explain(self.pid, &NativeRefusal::PatchImage(error.clone())))
    }

    fn concerns(&self, part: &Part<'_>) -> bool {
        switch::concerns(part, self)
    }

    fn has_left(&self, goal: Goal, part: &Part<'_>) -> bool {
        switch::concerns(part, self) && !switch::has_reached_goal(goal, part, self)
    }

    fn other_builds(&self, bundles: &[Patch], is_thorough: bool) -> Vec<OtherBuild> {
        drift::other_builds(bundles, self, is_thorough)
    }

    fn tell(&self, ids: &[String], told: Told) -> Option<Result<Heeded, Refusal>> {
        let images = || self.applied().filter(|image| ids.contains(&image.record.id));
        let passed =
            images().try_fold(0, |most, image| Self::tell(self, image, told).map(|passed| passed.max(most)));
        let is_on =
            images().any(|image| !image.record.points.is_empty()) && images().all(|image| image.head.switch);
        Some(
            passed
                .map(|passed| Heeded { is_on, passed })
                .map_err(|_| explain(self.pid, &NativeRefusal::Gone)),
        )
    }
}

fn examine(pid: i32) -> Result<TargetProcess, Refusal> {
    TargetProcess::examine(pid).map_err(|why| explain(pid, &why))
}
