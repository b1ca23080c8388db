//! What a process of Go needs beside one of C: another check of its threads, and a count of the old code that goes on.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use suture_delta::go::{GoRuntime, ITAB_TABLE_LEN, OldCode};
use suture_delta::model::Range;
use suture_delta::report::AlreadyRun;
use suture_livepatch::go::{Found, HookState, OldFrames, Runtime, Thread};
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
    /// How many other values do, if it belongs to a former patch.
    pub values: u64,
}

/// No record says which functions of a former patch have a later fix, so all count.
fn code_of(former: &Record) -> impl Iterator<Item = OldCode> {
    former.functions.iter().map(|RecordedFunction { name, range }| {
        let [start, end] = [range.start, range.end].map(|address| address.wrapping_sub(former.bias));
        let is_closure = CLOSURE_WORDS.iter().any(|word| name.contains(word));
        let closure_size = if is_closure { CLOSURE_SIZE_MAX } else { 0 };
        OldCode { name: name.clone(), range: Range { start, end }, closure_size }
    })
}

impl TargetProcess {
    /// The patches that are replaced, reverted or off, unless they were built on top of `record`.
    fn former_patches(&self, record: &Record) -> Vec<&Record> {
        let is_former = |other: &&Record| {
            (&other.build_id, other.bias) == (&record.build_id, record.bias)
                && other.id != record.id
                && !other.on.contains(&record.id)
        };
        self.images.iter().filter(|own| !own.head.switch).map(|own| &own.record).filter(is_former).collect()
    }

    /// The functions and variables with results that outlast a former patch of Go, and which `record` hasn't judged.
    ///
    /// A comparison knows only the old build. It has judged a function that it changes too, and its hook is taken to redo an earlier one.
    pub fn results_of_former_patches(&self, record: &Record) -> Vec<AlreadyRun> {
        let active = || self.images.iter().filter(|own| own.head.switch).map(|own| &own.record);
        let has_hook = |own: &Record| own.hooks.pre_apply.or(own.hooks.post_apply).is_some();
        let is_judged = |name: &str| {
            active().flat_map(|own| &own.go).flat_map(|go| &go.old_code).any(|code| code.name == name)
        };
        let has_run = |own: &&Record| {
            own.go.is_some()
                && self.images.iter().any(|image| image.record.id == own.id && image.head.ever_on)
        };
        let later: Vec<_> = active().flat_map(|own| &own.go).map(|go| &go.stores).collect();
        let mut all = BTreeMap::new();
        for former in self.former_patches(record).into_iter().filter(has_run) {
            let hooks = former.hooks;
            let is_left = hooks.pre_revert.or(hooks.post_revert).is_none() && !active().any(has_hook);
            let starts = [hooks.pre_apply, hooks.post_apply];
            let left =
                former.functions.iter().filter(|own| is_left && starts.contains(&Some(own.range.start)));
            // A template that it has escaped is no less safe than one that the old code would escape now.
            let lasting = former.already_run.iter().filter(|run| !run.is_in_objects());
            let lasting = lasting.map(|run| &run.function).filter(|name| !is_judged(name));
            let variables = former.go.iter().flat_map(|go| go.stores.left_by(&later));
            all.extend(
                lasting.chain(left.map(|own| &own.name)).chain(variables).map(|name| (name, &former.id)),
            );
        }
        let describe = |(name, id): (&String, &String)| {
            AlreadyRun::new(name, format!("may have results of the former patch {id:.12}"))
        };
        all.into_iter().map(describe).collect()
    }

    /// The variables of the program, and of the patches that are on.
    fn go_variables(&self, layout: &GoRuntime, bias: u64) -> Vec<Range> {
        let writable = |start: u64, end: u64| {
            let all = self.maps.iter().filter(|own| own.writable).map(|own| own.range);
            all.filter(move |range| range.start < end && start < range.end)
        };
        // One variable has an initial value, and the other begins as zeros.
        let [data, zeros] = [layout.itab_table, layout.spans].map(|own| own.wrapping_add(bias));
        let mut all: Vec<_> = writable(data, zeros).collect();
        for Record { text, call_stack, go, .. } in
            self.images.iter().filter(|own| own.head.switch).map(|own| &own.record)
        {
            for range in writable(text.end, call_stack.start) {
                match go.as_ref().and_then(|own| own.itab_table).filter(|table| range.contains(*table)) {
                    Some(table) => all.extend([
                        Range { end: table, ..range },
                        Range { start: table + ITAB_TABLE_LEN, ..range },
                    ]),
                    None => all.push(range),
                }
            }
        }
        all
    }

    /// The changed packages of which a plugin has brought an old copy since the patch went on.
    ///
    /// # Errors
    /// The runtime's tables can't be read.
    pub fn packages_in_plugins(&self, image: &PatchImage) -> Result<Vec<String>, MemoryError> {
        let Some(module) = image.record.go.as_ref().filter(|_| image.head.switch) else {
            return Ok(Vec::new());
        };
        let runtime = Runtime::new(&module.runtime, image.record.bias, &self.memory);
        Ok(runtime.in_plugins(module)?.into_iter().map(str::to_owned).collect())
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
        let former = self.former_patches(&image.record);
        old_code.extend(former.iter().copied().flat_map(code_of));
        let mut goroutines = vec![0; old_code.len()];
        for function in frames_in(runtime, &old_code)?.into_iter().flat_map(|found| found.functions) {
            goroutines[function] += 1;
        }
        let closures = runtime.closures(&old_code)?;
        let values =
            runtime.values(&former, &old_code, &self.go_variables(&module.runtime, image.record.bias))?;
        let all = old_code.into_iter().enumerate().map(|(index, code)| Remaining {
            function: code.name,
            goroutines: goroutines[index],
            closures: closures[index],
            values: values[index],
        });
        Ok(all.filter(|own| own.goroutines + own.closures + own.values > 0).collect())
    }
}

/// The goroutines that have frames of some functions.
pub(crate) fn frames_in(runtime: Runtime<'_>, code: &[OldCode]) -> Result<Vec<Found>, MemoryError> {
    let (frames, mut open, mut all) = (OldFrames::new(runtime, code), runtime.goroutines()?, Vec::new());
    for look in 1..=LOOKS_MAX {
        for goroutine in std::mem::take(&mut open) {
            match frames.of(goroutine) {
                Ok(found) if !found.is_doubtful || look == LOOKS_MAX => {
                    all.extend((!found.functions.is_empty()).then_some(found));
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
    Ok(all)
}
