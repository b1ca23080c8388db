//! Runs a hook of Go. A borrowed thread only wakes the goroutine that starts it, so a killed patcher leaves nothing half done.

use std::time::Instant;

use suture_delta::go::Runner;
use suture_livepatch::go::{GoSwitch, HookState, Runtime};
use suture_livepatch::image::Record;
use suture_livepatch::operation::{Call, Commit, Input};
use suture_livepatch::outcome::{Fault, Refusal};

use super::{Executor, FUNCTION_MAX, LEFT_ON_STACK_MAX, Need, THREAD_RETRY, call_on};
use crate::remote_call::BorrowedThread;
use crate::{deadline, go};

/// A goroutine that is awake, and about to sleep, misses a wake-up. It gets another after this many looks.
const LOOKS_PER_WAKE: u32 = 50;

impl Executor<'_, '_> {
    /// Makes the runtime know a patch.
    pub(crate) fn introduce(&mut self, switch: &GoSwitch) -> Input {
        if switch.is_registered(&self.target.memory) {
            return Input::Switched { pause_us: 0 };
        }
        let (forbidden, entries, expected, writes, loops) = Default::default();
        self.commit(&Commit { forbidden, entries, expected, writes, loops, go: Some(vec![switch.clone()]) })
    }

    pub(super) fn run_on_goroutine(
        &mut self,
        record: &Record,
        runtime: Runtime<'_>,
        runner: Runner<u64>,
        call: Call,
    ) -> Result<Input, Refusal> {
        go::await_hook(self.target, record, self.deadline)?;
        let mut wake = |hook| {
            let thread = self.borrow(Need::Scheduler(runner), Some(runtime), call.what)?;
            let system = runtime.idle_thread(&runner, thread.registers().rsp)?.ok_or(Refusal::Gone)?;
            call_on(thread, record, Call { function: runner.wake, arguments: [system, hook], ..call })
        };
        let failed = |error: String| Ok(Input::Failed(Fault::Call { function: call.what.to_owned(), error }));
        match wake(call.function)? {
            Input::Returned(_) => {}
            Input::Crashed(signal) => return Ok(Input::Failed(Fault::CallCrashed { signal })),
            other => return Ok(other),
        }
        // From here on it may run, so only its own answer is a refusal.
        let (hook, until) = (call.what, Instant::now() + FUNCTION_MAX);
        for look in 1.. {
            match runtime.hook_state(&runner) {
                Ok(HookState::Succeeded) => return Ok(Input::Returned(0)),
                Ok(HookState::Failed(text)) => return Err(Refusal::HookError { hook, text }),
                Ok(HookState::Panicked(text)) => return Err(Refusal::HookPanic { hook, text }),
                Err(error) => return failed(error.to_string()),
                Ok(_) if deadline::is_over(until) => break,
                Ok(HookState::Requested) if look % LOOKS_PER_WAKE == 0 => drop(wake(0)),
                Ok(HookState::Requested | HookState::Running) => std::thread::sleep(THREAD_RETRY),
            }
        }
        failed(format!("its goroutine has not ended after {} s", FUNCTION_MAX.as_secs()))
    }
}

/// Why a thread of a Go program can't be borrowed.
pub(super) fn unfit(runtime: Runtime<'_>, need: Need, thread: &BorrowedThread<'_>) -> Option<String> {
    let (rsp, tid) = (thread.registers().rsp, thread.tid());
    match need {
        _ if !runtime.has_room(rsp, LEFT_ON_STACK_MAX) => {
            Some(format!("thread {tid} is on the stack of a goroutine"))
        }
        Need::Scheduler(runner) if !matches!(runtime.idle_thread(&runner, rsp), Ok(Some(_))) => {
            Some(format!("thread {tid} holds a lock, a processor or a goroutine of the runtime"))
        }
        _ => None,
    }
}
