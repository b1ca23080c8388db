//! What a process of Go needs beside one of C: another check of its threads, and a count of the old code that goes on.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use suture_delta::go::{GoRuntime, OldCode};
use suture_delta::model::Range;
use suture_livepatch::go::{HookState, OldFrames, Runtime, Thread};
use suture_livepatch::image::{PatchImage, Record, RecordedFunction};
use suture_livepatch::memory::MemoryError;
use suture_livepatch::outcome::Refusal;

use crate::stack_check::{Obstacle, OffCpu, StackCheck};
use crate::target::TargetProcess;
use crate::tracee::Tracee;
use crate::{deadline, proc};

const RETRY: Duration = Duration::from_millis(1);
/// How often a goroutine that runs is looked at. The runtime preempts it after 10 to 20 ms.
const LOOKS_MAX: usize = 40;
/// The compiler puts one of these into the name of each function that a closure can lead to.
const CLOSURE_WORDS: [&str; 5] = [".func", ".gowrap", ".deferwrap", "-range", "-fm"];
/// A record lacks the sizes of its own closures. A captured variable takes at most 128 bytes, so this holds 255 of the largest.
const CLOSURE_SIZE_MAX: u64 = 32 << 10;

/// Waits until the runtime has started. Before that it would reject a new module, and its entry code may not have run.
pub(crate) fn await_start(
    target: &TargetProcess,
    layout: &GoRuntime,
    bias: u64,
    until: Instant,
) -> Result<(), Refusal> {
    while !Runtime::new(layout, bias, &target.memory).has_started() {
        if deadline::is_over(until) || proc::has_exited(target.pid) {
            return Err(Refusal::Starting);
        }
        std::thread::sleep(RETRY);
    }
    Ok(())
}

/// Waits for a hook whose patcher has gone.
pub(crate) fn await_hook(target: &TargetProcess, record: &Record, until: Instant) -> Result<(), Refusal> {
    let runner = record.go.as_ref().and_then(|module| module.runner);
    let Some((runtime, runner)) = Runtime::of(record, &target.memory).zip(runner) else { return Ok(()) };
    while matches!(runtime.hook_state(&runner), Ok(HookState::Requested | HookState::Running)) {
        if deadline::is_over(until) {
            return Err(Refusal::RuntimeBusy("a hook of an earlier operation has not ended".to_owned()));
        }
        std::thread::sleep(RETRY);
    }
    Ok(())
}

/// The registers of each stopped thread.
#[derive(Default)]
pub(crate) struct StoppedThreads(Mutex<BTreeMap<i32, Thread>>);

impl StoppedThreads {
    pub(crate) fn all(&self) -> Vec<Thread> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).values().copied().collect()
    }
}

fn thread(Tracee { registers: r, .. }: &Tracee) -> Thread {
    let others = [
        r.rax, r.rbx, r.rcx, r.rdx, r.rsi, r.rdi, r.rbp, r.r8, r.r9, r.r10, r.r11, r.r12, r.r13, r.r14, r.r15,
    ];
    Thread { rsp: r.rsp, others }
}

/// Old frames may finish in old code, so only the next instruction of a thread matters.
pub(crate) struct ThreadChecker<'c> {
    pub(crate) forbidden: &'c [(Range, String)],
    pub(crate) threads: &'c StoppedThreads,
}

impl StackCheck for ThreadChecker<'_> {
    fn check(&mut self, tracees: &[&Tracee]) -> Vec<Option<Obstacle>> {
        let mut known = self.threads.0.lock().unwrap_or_else(PoisonError::into_inner);
        known.extend(tracees.iter().map(|tracee| (tracee.tid, thread(tracee))));
        let obstacle = |tracee: &&Tracee| {
            let (_, function) =
                self.forbidden.iter().find(|(range, _)| range.contains(tracee.registers.rip))?;
            Some(Obstacle::in_function(function))
        };
        tracees.iter().map(obstacle).collect()
    }

    fn are_clear(&mut self, off_cpu: &[OffCpu]) -> Vec<bool> {
        vec![false; off_cpu.len()]
    }

    fn refusal(&self, tracee: &Tracee, _: Obstacle) -> Refusal {
        Refusal::RuntimeBusy(format!("thread {} is in code that has to end before the switch", tracee.tid))
    }
}

/// Old code that can still run although its patch is on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Remaining {
    /// The function.
    pub function: String,
    /// How many goroutines are in it.
    pub goroutines: u64,
    /// How many closures lead to it.
    pub closures: u64,
}

impl TargetProcess {
    /// The functions of patches that are replaced, reverted or off. No record says which of them have the fix of `record`,
    /// so all count, unless their patch was built on top of it.
    fn code_of_former_patches(&self, record: &Record) -> Vec<OldCode> {
        let is_former = |other: &&PatchImage| {
            !other.head.switch
                && (&other.record.build_id, other.record.bias) == (&record.build_id, record.bias)
                && other.record.id != record.id
                && !other.record.on.contains(&record.id)
        };
        let code = |RecordedFunction { name, range }: &RecordedFunction| {
            let [start, end] = [range.start, range.end].map(|address| address.wrapping_sub(record.bias));
            let is_closure = CLOSURE_WORDS.iter().any(|word| name.contains(word));
            let closure_size = if is_closure { CLOSURE_SIZE_MAX } else { 0 };
            OldCode { name: name.clone(), range: Range { start, end }, closure_size }
        };
        self.images.iter().filter(is_former).flat_map(|other| &other.record.functions).map(code).collect()
    }

    /// Counts the old code of a patch of Go that is on, without stopping the process. In doubt it counts too much.
    ///
    /// # Errors
    /// The runtime's tables can't be read.
    pub fn old_code(&self, image: &PatchImage) -> Result<Vec<Remaining>, MemoryError> {
        let Some(module) = image.record.go.as_ref().filter(|_| image.head.switch) else {
            return Ok(Vec::new());
        };
        let runtime = Runtime::new(&module.runtime, image.record.bias, &self.memory);
        let mut old_code = module.all_old_code(image.record.bias);
        old_code.extend(self.code_of_former_patches(&image.record));
        let (frames, mut goroutines) = (OldFrames::new(runtime, &old_code), vec![0; old_code.len()]);
        let mut open = runtime.goroutines()?;
        for look in 1..=LOOKS_MAX {
            for goroutine in std::mem::take(&mut open) {
                match frames.of(goroutine) {
                    Ok(found) if !found.is_doubtful || look == LOOKS_MAX => {
                        found.functions.into_iter().for_each(|function| goroutines[function] += 1);
                    }
                    Err(error) if look == LOOKS_MAX => return Err(error),
                    _ => open.push(goroutine),
                }
            }
            if open.is_empty() {
                break;
            }
            std::thread::sleep(RETRY);
        }
        let counts = goroutines.into_iter().zip(runtime.closures(&old_code)?);
        let remaining = old_code.iter().zip(counts).filter(|(_, counts)| *counts != (0, 0));
        Ok(remaining
            .map(|(code, (goroutines, closures))| Remaining {
                function: code.name.clone(),
                goroutines,
                closures,
            })
            .collect())
    }
}
