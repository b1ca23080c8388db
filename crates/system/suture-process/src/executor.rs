//! Executes the effects of an operation on the target process.

mod go_hooks;
mod prefetch;
mod writes;

use std::collections::VecDeque;
use std::io;
use std::time::{Duration, Instant};

use suture_delta::go::Runner;
use suture_delta::model::Range;
use suture_livepatch::go::{self, Runtime};
use suture_livepatch::image::{PatchImage, Record};
use suture_livepatch::install::Installation;
use suture_livepatch::loops::OldFrames;
use suture_livepatch::memory::Memory;
use suture_livepatch::operation::{Call, Commit, Input};
use suture_livepatch::outcome::{Fault, Refusal};
use suture_livepatch::stack_check::{self, Forbidden, Verdict};
use suture_livepatch::switch::Write;

use crate::address_space::{self, AddressSpace};
use crate::arch::stubs;
use crate::backoff::Backoff;
use crate::go::{StoppedThreads, ThreadChecker};
use crate::install::{self, Caller, InstallError, Leftovers};
use crate::journal::{Journal, JournalEntry};
use crate::loop_check::Census;
use crate::proc::ThreadPosition;
use crate::remote_call::{BorrowFrom, BorrowedThread, Called};
use crate::stack_check::{StackCheck, StackChecker};
use crate::stop_the_world::{self, CriticalSection, StepOutBudget, StopError, Stopped};
use crate::sys::{CpuLatencyGuard, Readiness};
use crate::target::TargetProcess;
use crate::writer::{self, Writer};
use crate::{access, deadline, pages, proc, seccomp_check};
use prefetch::Prefetch;
use writes::{prefault, write};

/// The executor of one operation.
pub(crate) struct Executor<'p, 'j> {
    target: &'p TargetProcess,
    journal: &'j mut Journal,
    deadline: Instant,
    /// Whether every thread is to be stopped in any case.
    stop_all: bool,
    /// The current memory layout of the process.
    address_space: Option<AddressSpace>,
    /// Whether it is known that no other process runs in the memory of this one.
    is_alone: bool,
    /// The step-out time limits for the next stop.
    budget: StepOutBudget,
    backoff: Backoff,
    /// Keeps perf events enabled for breakpoints, if the kernel allows them.
    breakpoints: Option<Readiness>,
}

/// Total step-out time of a stop: per thread of the process, and the upper limit. It adds to the
/// pause, and an acceptable pause depends on how many threads share the CPUs.
///
/// The budget doubles after a stop that exhausted it. On CPUs that wake slowly, many short stops
/// cost more than one long stop.
const STEP_OUT_PER_THREAD: Duration = Duration::from_millis(1);
const STEP_OUT_PER_THREAD_MAX: Duration = Duration::from_millis(4);
const STEP_OUT_ALL: Duration = Duration::from_millis(250);
const STEP_OUT_ALL_MAX: Duration = Duration::from_secs(1);
/// Step-out time for one thread: in the first stop, and the upper limit. It doubles with each stop.
///
/// A thread that is quiescent 10% of the time fails 70 polls in one case in a thousand. A poll
/// takes up to 0.5 ms on CPUs that wake slowly. The budget resets after the limit, so that a thread
/// that never leaves does not make every stop long.
const STEP_OUT_EACH_FIRST: Duration = Duration::from_millis(3);
const STEP_OUT_EACH_MAX: Duration = Duration::from_millis(48);

/// The location reported for a thread whose return addresses are hidden.
const PROBED: &str = "a function that returns to a probe (uretprobe)";
/// The location reported for a thread that a killed patcher had borrowed.
const RETURNING: &str = "code that resumes it after a remote call by a killed suture";
/// The longest that a remote function may take before the operation goes on without it.
const FUNCTION_MAX: Duration = Duration::from_secs(30);
const THREAD_RETRY: Duration = Duration::from_millis(2);
/// The least time to wait for a blocked thread. One that the previous step borrowed needs a CPU
/// before it is back in its system call.
const BLOCK_AGAIN: Duration = Duration::from_millis(250);
/// Most bytes that are left on the stack of a borrowed thread: the red zone, its resume frame, and
/// a name.
const LEFT_ON_STACK_MAX: u64 = 512;
/// Searches for a blocked thread before a running one is accepted.
const ROUNDS_WAITING: u32 = 3;

/// The requirements of a remote call on the borrowed thread.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Need {
    /// System calls only: any thread will do, preferably a blocked one.
    SystemCalls,
    /// A function call: the thread must hold no allocator, loader or unwinder lock.
    Function,
    /// A call of Go's scheduler: the thread must hold nothing of the runtime.
    Scheduler(Runner<u64>),
}

/// The original entry code, saved while the stub replaces it.
struct EntryStub {
    range: Range,
    /// Whether a killed patcher has left the stub.
    was_left: bool,
}

impl<'p, 'j> Executor<'p, 'j> {
    pub(crate) fn new(
        target: &'p TargetProcess,
        journal: &'j mut Journal,
        time: Duration,
        stop_all: bool,
    ) -> Self {
        Self {
            target,
            journal,
            deadline: Instant::now() + time,
            stop_all,
            address_space: None,
            is_alone: false,
            budget: StepOutBudget {
                per_thread: STEP_OUT_PER_THREAD,
                all: STEP_OUT_ALL,
                each: STEP_OUT_EACH_FIRST,
                last_busy: None,
            },
            backoff: Backoff::default(),
            breakpoints: None,
        }
    }

    /// Puts a patch image into the process.
    pub(crate) fn install(&mut self, installation: &Installation) -> Result<(), InstallError> {
        let leftovers = Leftovers::find(self.target);
        let go = Runtime::of(&installation.image.record, &self.target.memory);
        self.with_caller(go, |caller| {
            caller.clean_up(&leftovers)?;
            caller.install(installation)
        })?;
        Ok(self.choose(installation)?)
    }

    /// Fills in the words of a mapped patch image whose values only the target process can compute.
    fn choose(&mut self, installation: &Installation) -> Result<(), Refusal> {
        const WHAT: &str = "an IFUNC resolver";
        for choice in &installation.choices {
            let call = Call { what: WHAT, function: choice.chooser, arguments: [0; 2] };
            let chosen = match self.try_call(&installation.image, call)? {
                Input::Returned(address) if address != 0 => address,
                other => return Err(Refusal::Unsupported(format!("{WHAT} ended with {other:?}"))),
            };
            self.write(choice.word, &chosen.to_le_bytes())?;
        }
        Ok(())
    }

    /// Fills a retained patch image again.
    pub(crate) fn refill(&mut self, installation: &Installation) -> Result<Input, InstallError> {
        let image = installation.image.record.image;
        if let Err(error) =
            writer::while_running(&self.target.memory, |writer| install::refill(writer, installation))
        {
            return Ok(Input::Failed(Fault::Write { address: image.start, error: error.to_string() }));
        }
        self.choose(installation)?;
        Ok(Input::Done)
    }

    /// Runs a function of the process.
    pub(crate) fn call(&mut self, image: &PatchImage, call: Call) -> Input {
        let called = match image.record.go.as_ref().and_then(|module| Some((module, module.runner?))) {
            Some((module, runner)) => {
                let runtime = Runtime::new(&module.runtime, image.record.bias, &self.target.memory);
                self.run_on_goroutine(&image.record, runtime, runner, call)
            }
            None => self.try_call(image, call),
        };
        called.unwrap_or_else(|why| Input::Refused { why, pause_us: 0 })
    }

    fn try_call(&mut self, image: &PatchImage, call: Call) -> Result<Input, Refusal> {
        let _awake = CpuLatencyGuard::begin();
        call_on(self.borrow(Need::Function, None, call.what)?, &image.record, call)
    }

    /// Lets time pass before the next commit.
    pub(crate) fn wait(&mut self, time: Duration) -> Input {
        self.backoff.wait(time, self.deadline);
        Input::Done
    }

    /// Stops the process, and writes if every thread is quiescent.
    pub(crate) fn commit(&mut self, commit: &Commit) -> Input {
        let target = self.target;
        if !self.is_alone {
            if let Some(pid) = proc::memory_sharer(target.pid) {
                let why = Refusal::SharedMemory { pid, name: proc::name(pid) };
                return Input::Refused { why, pause_us: 0 };
            }
            self.is_alone = true;
            self.breakpoints =
                Readiness::begin().inspect_err(|error| tracing::debug!(%error, "no breakpoints")).ok();
        }
        let budget = self.budget;
        let next = budget.each * 2;
        self.budget.each = if next > STEP_OUT_EACH_MAX { STEP_OUT_EACH_FIRST } else { next };
        let (stop_all, awaited) = (self.stop_all, self.backoff.take_awaited());
        if let Some(switches) = &commit.go {
            let roster = switches.iter().find_map(|switch| switch.roster(&target.memory));
            let survey = |memory: &dyn Memory| {
                for switch in switches {
                    switch.survey(roster.as_ref(), memory);
                }
            };
            let prefetch = Prefetch::record(&target.memory, survey);
            let threads = StoppedThreads::default();
            let checker = || -> Box<dyn StackCheck> {
                // The tracer thread's heap and caches are then warm when the stop begins.
                prefetch.read(|memory, _| survey(memory));
                Box::new(ThreadChecker { forbidden: &commit.forbidden, threads: &threads })
            };
            let action = |writer: &Writer<'_>, all_stopped: &dyn Fn() -> bool| {
                let first = prefetch.read(|memory, paged| {
                    go::before_switch(
                        switches,
                        &commit.forbidden,
                        &threads.all(),
                        roster.as_ref(),
                        memory,
                        paged,
                    )
                });
                let mut first = first.map_err(StopError::Refused)?;
                first.extend(commit.loops.iter().map(|loops| loops.write(&OldFrames::unknown(), 0)));
                write(target, writer, commit, &first, all_stopped)
            };
            let memory = &target.memory;
            let section = CriticalSection {
                memory,
                budget,
                awaited: None,
                checker: &checker,
                action: &action,
                prefault: None,
            };
            let stopped = stop(target.pid, &section);
            if stopped.result.is_ok() {
                target.list_goroutines(&commit.loops, switches);
            }
            return self.conclude(stopped, budget);
        }
        let awaited = awaited.as_ref();
        let passage = self.stub().ok().map(|stub| (stub, RETURNING.to_owned()));
        let address_space = match self.refresh_address_space() {
            Ok(address_space) => address_space,
            Err(why) => return Input::Refused { why, pause_us: 0 },
        };
        let mut forbidden = commit.forbidden.clone();
        forbidden.extend(address_space.probed().into_iter().map(|range| (range, PROBED.to_owned())));
        let forbidden = Forbidden::new(&forbidden, &commit.entries).with_passage(passage);
        let census = Census::new(target, &commit.loops);
        let checker =
            || census.beside(StackChecker::new(target, address_space, &forbidden), target, address_space);
        let action = |writer: &Writer<'_>, all_stopped: &dyn Fn() -> bool| {
            // The layout is as old as the wait for the thread.
            if awaited.is_some() {
                address_space.check_current(target.pid).map_err(StopError::Refused)?;
            }
            write(target, writer, commit, &census.writes(&target.memory), all_stopped)
        };
        let prefault = |writer: &Writer<'_>| prefault(target, writer, commit);
        let can_prefault =
            !stop_all && commit.writes.iter().all(|write| matches!(write, Write::Bytes { .. }));
        let prefault = can_prefault.then_some(&prefault as _);
        let memory = &target.memory;
        let section =
            CriticalSection { memory, budget, awaited, checker: &checker, action: &action, prefault };
        let stopped = stop(target.pid, &section);
        self.conclude(stopped, budget)
    }

    /// Notes what a stop has found, for the next one.
    fn conclude(&mut self, Stopped { result, took, busy }: Stopped, budget: StepOutBudget) -> Input {
        self.backoff.note(busy);
        let pause_us = took.as_micros() as u64;
        if let Err(StopError::Refused(Refusal::Busy { thread, .. } | Refusal::UnknownStack { thread, .. })) =
            &result
        {
            self.budget.last_busy = Some(*thread);
            self.budget.per_thread = (budget.per_thread * 2).min(STEP_OUT_PER_THREAD_MAX);
            self.budget.all = (budget.all * 2).min(STEP_OUT_ALL_MAX);
        }
        match result {
            Ok(()) => Input::Switched { pause_us },
            Err(StopError::Refused(why)) => Input::Refused { why, pause_us },
            Err(StopError::Action(error)) => Input::Failed(Fault::Switch { error: error.to_string() }),
        }
    }

    fn with_caller<T>(
        &mut self,
        go: Option<Runtime<'_>>,
        action: impl FnOnce(&mut Caller<'_, '_>) -> Result<T, InstallError>,
    ) -> Result<T, InstallError> {
        let entry_stub = self.install_stub()?;
        let stub = entry_stub.range.start;
        let _awake = CpuLatencyGuard::begin();
        let thread = self.borrow(Need::SystemCalls, go, "system calls");
        let mut thread = match thread.and_then(|mut thread| check_calls(&mut thread, stub).map(|()| thread)) {
            Ok(thread) => thread,
            Err(why) => {
                self.remove_stub(&entry_stub)?;
                return Err(why.into());
            }
        };
        let mut caller = Caller { memory: &self.target.memory, thread: &mut thread, stub };
        let result = action(&mut caller);
        let returned = thread.give_back();
        self.remove_stub(&entry_stub)?;
        if let Err(error) = returned {
            return Err(install::unexpected("go on", &error).into());
        }
        result
    }

    /// The location of the system call stub: the executable's entry point, whose code never runs
    /// again.
    fn stub(&self) -> Result<Range, Refusal> {
        let start = suture_livepatch::modules::entry_point(&self.target.auxv).ok_or_else(|| {
            Refusal::Unsupported("the kernel does not say where the program begins".to_owned())
        })?;
        Ok(Range { start, end: start + stubs::system_call_stub().len() as u64 })
    }

    /// Writes the stub over the entry point, or reuses one left by a killed patcher.
    fn install_stub(&mut self) -> Result<EntryStub, Refusal> {
        let range = self.stub()?;
        let stub = stubs::system_call_stub();
        let mut bytes = vec![0; stub.len()];
        let failed = |error: io::Error| access::refused(self.target.pid, &error);
        self.target.memory.read_exact(range.start, &mut bytes).map_err(failed)?;
        let was_left = bytes == stub;
        if !was_left {
            self.journal.write(&JournalEntry::EntryPointSaved { address: range.start, bytes })?;
            self.write(range.start, &stub)?;
        }
        Ok(EntryStub { range, was_left })
    }

    /// Writes any page of the process while it runs.
    fn write(&self, address: u64, bytes: &[u8]) -> Result<(), Refusal> {
        let written = writer::while_running(&self.target.memory, |writer| writer.write(address, bytes));
        written.map_err(|error| pages::refusal(self.target.pid, "its code".to_owned(), address, &error))
    }

    /// Restores the entry point if its original bytes are known. A leftover stub stays while a
    /// thread may be in it.
    fn remove_stub(&mut self, entry_stub: &EntryStub) -> Result<(), Refusal> {
        let found =
            self.journal.saved_entry_point().filter(|(address, _)| *address == entry_stub.range.start);
        let Some((address, bytes)) = found else { return Ok(()) };
        if entry_stub.was_left && !self.is_left_by_all(entry_stub.range) {
            tracing::debug!("a thread may still return through the entry point: the stub stays there");
            return Ok(());
        }
        self.write(address, &bytes)?;
        self.journal.write(&JournalEntry::EntryPointRestored)
    }

    /// Whether it is certain that no thread is executing in `range`.
    fn is_left_by_all(&self, range: Range) -> bool {
        let is_elsewhere = |tid: &i32| {
            ThreadPosition::of(self.target.pid, *tid).is_some_and(|place| !range.contains(place.pc))
        };
        proc::threads(self.target.pid).is_ok_and(|threads| threads.iter().all(is_elsewhere))
    }

    /// A thread that can be borrowed, the first that is found before the deadline.
    fn borrow(
        &mut self,
        need: Need,
        go: Option<Runtime<'_>>,
        what: &str,
    ) -> Result<BorrowedThread<'p>, Refusal> {
        let (mut why, begun) = (None, Instant::now());
        for round in 0.. {
            let from = if need == Need::SystemCalls && round >= ROUNDS_WAITING {
                BorrowFrom::Anywhere
            } else {
                BorrowFrom::Waiting
            };
            if need == Need::Function {
                self.refresh_address_space()?;
            }
            let threads = proc::threads(self.target.pid).map_err(|_| Refusal::Gone)?;
            let mut queue: VecDeque<(i32, bool)> = threads.into_iter().map(|tid| (tid, false)).collect();
            while let Some((tid, is_second_time)) = queue.pop_front() {
                if !is_second_time && proc::would_reset_timeout(self.target.pid, tid) {
                    queue.push_back((tid, true));
                    continue;
                }
                let unfit = from == BorrowFrom::Waiting && proc::blocked_in(self.target.pid, tid).is_none();
                if unfit || proc::is_kernel_worker(self.target.pid, tid) {
                    continue;
                }
                let Some(thread) = BorrowedThread::take(&self.target.memory, tid, from)? else { continue };
                let unfit = go.and_then(|runtime| go_hooks::unfit(runtime, need, &thread));
                match unfit.or_else(|| self.unfit(need, &thread)) {
                    None => return Ok(thread),
                    Some(reason) => why = Some(reason),
                }
            }
            if proc::has_exited(self.target.pid) {
                return Err(Refusal::Gone);
            }
            let deadline = if why.is_none() { self.deadline.max(begun + BLOCK_AGAIN) } else { self.deadline };
            if deadline::is_over(deadline) && (need != Need::SystemCalls || from == BorrowFrom::Anywhere) {
                break;
            }
            std::thread::sleep(THREAD_RETRY);
        }
        let why = why.unwrap_or_else(|| "none of its threads waits in a system call".to_owned());
        Err(Refusal::NoSafeThread { what: what.to_owned(), why })
    }

    /// Why a borrowed thread is unusable: its stack is full, or it may hold a lock that the
    /// function needs.
    fn unfit(&self, need: Need, thread: &BorrowedThread<'_>) -> Option<String> {
        let rsp = thread.registers().rsp;
        if !address_space::has_room(&self.target.maps, rsp, LEFT_ON_STACK_MAX)
            && !address_space::has_room(&self.target.maps_now(), rsp, LEFT_ON_STACK_MAX)
        {
            return Some(format!("the stack of thread {} is full", thread.tid()));
        }
        if need == Need::SystemCalls {
            return None;
        }
        if self.stub().is_ok_and(|stub| stub.contains(thread.registers().rip)) {
            return Some(format!("thread {} is in {RETURNING}", thread.tid()));
        }
        let address_space = self.address_space.as_ref().filter(|_| need == Need::Function)?;
        let registers = thread.registers();
        // No coroutine is entered from within the allocator or the loader.
        let live = address_space.live_stack(self.target, thread.tid(), registers).alone();
        let guarded = match address_space.guarded(self.target) {
            Ok(guarded) => guarded,
            Err(error) => {
                return Some(format!("what thread {} is in can't be determined: {error}", thread.tid()));
            }
        };
        match stack_check::judge(guarded, registers, &live, &address_space.unwinder()) {
            Verdict::Clear => None,
            Verdict::Busy { function, .. } => Some(format!("thread {} is inside {function}", thread.tid())),
            Verdict::Undecided { doubt, .. } => {
                Some(format!("the stack of thread {} can't be followed: {doubt}", thread.tid()))
            }
        }
    }

    /// Sees what has changed in the process since the last check.
    fn refresh_address_space(&mut self) -> Result<&AddressSpace, Refusal> {
        let target = self.target;
        let address_space = self.address_space.get_or_insert_with(AddressSpace::empty);
        address_space.renew(target)?;
        Ok(address_space)
    }
}

fn call_on(mut thread: BorrowedThread<'_>, record: &Record, call: Call) -> Result<Input, Refusal> {
    check_calls(&mut thread, record.text.start)?;
    let called = thread.function(record, call.function, call.arguments, FUNCTION_MAX);
    let tid = thread.tid();
    let returned = thread.give_back();
    Ok(match (called, returned) {
        (Ok(Called::Returned(result)), Ok(())) => Input::Returned(result),
        (Ok(Called::Crashed(signal)), Ok(())) => Input::Crashed(signal),
        (Ok(Called::StillRunning), _) => Input::Failed(Fault::CallPending {
            function: call.what.to_owned(),
            waited: FUNCTION_MAX,
            thread: tid,
        }),
        (Err(error), _) | (_, Err(error)) => {
            Input::Failed(Fault::Call { function: call.what.to_owned(), error: error.to_string() })
        }
    })
}

fn stop(pid: i32, section: &CriticalSection<'_>) -> Stopped {
    let _awake = CpuLatencyGuard::begin();
    stop_the_world::stop(pid, section)
}

/// Refuses a thread on which system calls from `stub` would be filtered or redirected.
fn check_calls(thread: &mut BorrowedThread<'_>, stub: u64) -> Result<(), Refusal> {
    seccomp_check::check(thread.tid(), stub, thread.is_dispatched())?;
    thread.check_dispatch(stub)
}
