//! A running process, as all engines see it.

use super::View;
use super::outcome::Refusal;
use super::patch_name::Part;
use crate::engine::{Module, engine};

/// A process that was examined without being stopped.
pub(in crate::engine) struct Process {
    pub(in crate::engine) pid: i32,
    /// One for each engine whose kind of code the process has.
    pub(in crate::engine) views: Vec<Box<dyn View>>,
}

impl Process {
    pub(in crate::engine) fn examine(pid: i32) -> Result<Self, Refusal> {
        let mut process = Self { pid, views: Vec::new() };
        for engine in engine().0 {
            let view = engine.examine(&process)?;
            process.views.extend(view);
        }
        Ok(process)
    }

    /// An engine lists its modules only when the iterator reaches them.
    pub(in crate::engine) fn modules(&self) -> impl Iterator<Item = Module> {
        self.views.iter().flat_map(|view| view.modules())
    }

    /// Whether it runs the build that one of the parts is for, or has one of them.
    pub(super) fn is_concerned(&self, parts: &[Part<'_>]) -> bool {
        parts.iter().any(|part| self.views.iter().any(|view| view.concerns(part)))
    }

    /// Why it may have patches that can't be seen.
    pub(in crate::engine) fn unreadable(&self) -> Option<Refusal> {
        self.views.iter().find_map(|view| view.unreadable())
    }
}
