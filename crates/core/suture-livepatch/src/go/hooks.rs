//! Reads how far a hook is, and which thread can start one.

use suture_delta::go::{Runner, runner};
use suture_delta::model::Range;

use super::Runtime;
use crate::memory::MemoryError;

/// What `hooks/go/hook` says about the last hook.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HookState {
    /// It has no goroutine yet.
    Requested,
    /// It has not ended.
    Running,
    /// It has returned no error, or none has run.
    Succeeded,
    /// It has returned an error with this text.
    Failed(String),
    /// It has panicked with this text.
    Panicked(String),
}

impl Runtime<'_> {
    /// Reads the state of the last hook.
    pub fn hook_state(&self, own: &Runner<u64>) -> Result<HookState, MemoryError> {
        let state = own.variable.wrapping_add(runner::STATE.into());
        let text = || {
            let len = self.number::<4>(state, 4)?.min((runner::LEN - u32::from(runner::STATE) - 8).into());
            Ok(String::from_utf8_lossy(&self.memory.read_vec(state.wrapping_add(8), len)?).into_owned())
        };
        Ok(match self.number::<1>(state, 0)? as u8 {
            runner::SUCCEEDED => HookState::Succeeded,
            runner::REQUESTED => HookState::Requested,
            runner::RUNNING => HookState::Running,
            runner::FAILED => HookState::Failed(text()?),
            _ => HookState::Panicked(text()?),
        })
    }

    /// The `g0` of the stopped thread with this stack pointer, if it has no lock, no processor and no goroutine.
    pub fn idle_thread(&self, own: &Runner<u64>, rsp: u64) -> Result<Option<u64>, MemoryError> {
        let (layout, [locks, processor, goroutine]) = (self.layout.thread, own.holdings);
        for thread in self.list(self.word(self.at(self.layout.threads), 0)?, layout.next)? {
            let system = self.word(thread, layout.system)?;
            if (Range { start: self.word(system, 0)?, end: self.word(system, 8)? }).contains(rsp) {
                let held = self.number::<4>(thread, locks)?
                    | self.word(thread, processor)?
                    | self.word(thread, goroutine)?;
                return Ok((held == 0).then_some(system));
            }
        }
        Ok(None)
    }
}
