//! Runs one operation on one process, from inspection to outcome.
//!
//! The core's [`Operation`] decides, and this module applies its effects.

use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use suture_livepatch::image::{ImageState, PatchImage};
use suture_livepatch::joint::JointOperation;
use suture_livepatch::operation::{Effect, Goal, Input, Now, Operation};
use suture_livepatch::outcome::{End, Fault, Outcome, Refusal};
use suture_livepatch::switch::{Direction, Write};

use crate::config::Config;
use crate::executor::Executor;
use crate::install::InstallError;
use crate::journal::{Journal, JournalEntry};
use crate::lock::ProcessLock;
use crate::plan;
use crate::replacement;
use crate::request::{Patch, Request, Task};
use crate::sys::IdlePriority;
use crate::target::TargetProcess;
use crate::transaction::{self, Operator, Subject};
use crate::{cgroup_memory, deadline, pages, proc, startup, symbolize, sys};

/// Time allowed for the exit of a killed process to become visible.
const KILLED_MAX: Duration = Duration::from_millis(40);
/// Minimum time for rolling back one copy of a module after another was refused.
const ROLLBACK_MIN: Duration = Duration::from_secs(5);
/// Attempts to find a new address when the chosen one is mapped concurrently.
const PLACES_MAX: usize = 8;

/// Runs requests with the same goal atomically: all patches are switched in one stop, or none is.
/// Requires at least one request and returns an outcome for each.
///
/// # Errors
/// The refused patch and the reason. The process is unchanged unless the outcome reports otherwise.
pub fn operate(
    config: &Config,
    pid: i32,
    requests: &[Request<'_>],
) -> Result<Vec<Outcome>, (usize, Outcome)> {
    if let Some(why) = suture_livepatch::arch::OBSTACLE {
        return Err((0, refused(Refusal::Unsupported(why.to_owned()))));
    }
    let _idle = IdlePriority::begin();
    let _running = sys::NoSuspension::begin();
    sys::ignore_sigxfsz();
    carry_out(config, pid, requests).map_err(|(which, outcome)| (which, with_cause(pid, outcome)))
}

/// Puts the root cause into the outcome of a refused operation.
fn with_cause(pid: i32, outcome: Outcome) -> Outcome {
    let is_gone = match outcome.end {
        // A killed thread stops responding shortly before its exit is visible.
        End::Refused(
            Refusal::Unstoppable { .. }
            | Refusal::System { .. }
            | Refusal::NoResources { .. }
            | Refusal::LimitReached { .. }
            | Refusal::MemoryPolicy { .. }
            | Refusal::Unwritable { .. },
        )
        | End::Failed(_) => has_gone_by(pid, KILLED_MAX),
        End::Refused(_) => proc::has_exited(pid),
        End::Done | End::Already => false,
    };
    // If the process is exiting, that is the cause of the failure.
    let end = match outcome.end {
        _ if is_gone => End::Refused(Refusal::Gone),
        End::Refused(why) if deadline::is_interrupted() && why.is_waited_for() => {
            End::Refused(Refusal::Interrupted(Box::new(why)))
        }
        end => end,
    };
    Outcome { end, ..outcome }
}

fn has_gone_by(pid: i32, time: Duration) -> bool {
    let begun = Instant::now();
    loop {
        match proc::has_exited(pid) {
            false if begun.elapsed() < time => std::thread::sleep(time / 20),
            gone => return gone,
        }
    }
}

fn carry_out(config: &Config, pid: i32, requests: &[Request<'_>]) -> Result<Vec<Outcome>, (usize, Outcome)> {
    let begun = Instant::now();
    let deadline = requests.iter().map(|request| request.deadline).max().unwrap_or_default();
    let (_lock, mut journal) = begin(config, pid, deadline).map_err(|why| (0, refused(why)))?;
    let replaced = if requests.iter().any(|request| request.replace) {
        replacement::find(pid, requests).map_err(|(which, why)| (which, refused(why)))?
    } else {
        Vec::new()
    };
    let copies = match requests {
        // Nearly always there is one patch, and one copy of what it patches.
        [request] if replaced.is_empty() => {
            match once(pid, &[Task { request: *request, copy: None, leaving: &[] }], begun, &mut journal) {
                Ok(mut outcomes) => {
                    let outcome = outcomes.swap_remove(0);
                    return if outcome.is_success() { Ok(vec![outcome]) } else { Err((0, outcome)) };
                }
                Err(copies) => vec![copies],
            }
        }
        requests => copies(pid, requests)?,
    };
    let goal = requests[0].goal;
    let levels = levels(requests, &copies);
    let mut all: Vec<Request<'_>> = requests.to_vec();
    all.extend(replaced.iter().map(|id| Request { goal: Goal::Revert, patch: Patch::Id(id), ..requests[0] }));
    let out: Vec<Subject> = (requests.len()..all.len()).map(|patch| Subject { patch, copy: None }).collect();
    let leaving = if goal == Goal::Revert {
        requests.iter().map(|request| request.patch.id().to_owned()).collect()
    } else {
        replaced.clone()
    };
    let mut patcher = Patcher { pid, requests: &all, leaving: &leaving, begun, journal: &mut journal };
    let ended = transaction::operate(goal, &out, &levels, &mut patcher)
        .map_err(|(patch, outcome)| (patch.min(requests.len() - 1), outcome))?;
    let total = |patch: usize| {
        let mut total = Outcome { end: End::Already, pause_us: 0, hooks_ms: None, attempts: 0 };
        for (_, outcome) in ended.iter().filter(|(subject, _)| subject.patch == patch) {
            transaction::add(&mut total, outcome.clone());
        }
        total
    };
    Ok((0..requests.len()).map(total).collect())
}

fn refused(why: Refusal) -> Outcome {
    Outcome { end: End::Refused(why), pause_us: 0, hooks_ms: None, attempts: 0 }
}

/// The copies of the module that each request is about, by their load biases; none for a module
/// that is loaded once.
fn copies(pid: i32, requests: &[Request<'_>]) -> Result<Vec<Vec<u64>>, (usize, Outcome)> {
    let target = TargetProcess::examine(pid).map_err(|why| (0, refused(why)))?;
    let copies = requests.iter().enumerate().map(|(which, request)| {
        let concerned = target.concerned(request).map_err(|why| (which, refused(why)))?;
        Ok(if concerned.len() > 1 { concerned } else { Vec::new() })
    });
    copies.collect()
}

/// Groups the patches that are switched together. A patch is applied after its base patches and
/// reverted before them.
fn levels(requests: &[Request<'_>], copies: &[Vec<u64>]) -> Vec<Vec<Subject>> {
    let below = |request: &Request<'_>| match request.patch {
        Patch::Delta { delta, .. } => {
            let is_below = |other: &&Request<'_>| delta.meta.on.iter().any(|id| id == other.patch.id());
            requests.iter().filter(is_below).count()
        }
        Patch::Id(_) => 0,
    };
    let mut levels: BTreeMap<usize, Vec<Subject>> = BTreeMap::new();
    for (patch, (request, copies)) in requests.iter().zip(copies).enumerate() {
        let level = levels.entry(below(request)).or_default();
        let alone = copies.is_empty().then_some(Subject { patch, copy: None });
        level.extend(copies.iter().map(|copy| Subject { patch, copy: Some(*copy) }).chain(alone));
    }
    // Install patches that export symbols before those that may use them.
    let adds_symbols = |subject: &Subject| match requests[subject.patch].patch {
        Patch::Delta { delta, .. } => !delta.meta.exports.is_empty(),
        Patch::Id(_) => false,
    };
    for level in levels.values_mut() {
        level.sort_by_key(|subject| !adds_symbols(subject));
    }
    let is_out = matches!(requests[0].goal, Goal::Revert | Goal::Toggle(Direction::Off));
    if is_out { levels.into_values().rev().collect() } else { levels.into_values().collect() }
}

/// Works on one process.
struct Patcher<'r, 'j> {
    pid: i32,
    /// The caller's requests, plus one for each replaced patch.
    requests: &'r [Request<'r>],
    leaving: &'r [String],
    begun: Instant,
    journal: &'j mut Journal,
}

impl Operator for Patcher<'_, '_> {
    fn operate(&mut self, goals: &[(Goal, Subject)], is_rollback: bool) -> Vec<Outcome> {
        // A rollback gets its own deadline.
        let begun = if is_rollback { Instant::now() } else { self.begun };
        let task = |(goal, subject): &(Goal, Subject)| {
            let asked = self.requests[subject.patch];
            let deadline = if is_rollback { asked.deadline.max(ROLLBACK_MIN) } else { asked.deadline };
            let request = Request { goal: *goal, deadline, ..asked };
            Task { request, copy: subject.copy, leaving: self.leaving }
        };
        let tasks: Vec<Task<'_>> = goals.iter().map(task).collect();
        once(self.pid, &tasks, begun, self.journal)
            .unwrap_or_else(|_| goals.iter().map(|_| refused(Refusal::NotApplied)).collect())
    }
}

/// Runs one operation per task and commits all of them in one stop.
///
/// # Errors
/// The copies of the module, if it is loaded more than once.
fn once(
    pid: i32,
    tasks: &[Task<'_>],
    begun: Instant,
    journal: &mut Journal,
) -> Result<Vec<Outcome>, Vec<u64>> {
    let all = |which: usize, why: Refusal| {
        let already = Outcome { end: End::Already, pause_us: 0, hooks_ms: None, attempts: 0 };
        let mut outcomes = vec![already; tasks.len()];
        outcomes[which] = refused(why);
        Ok(outcomes)
    };
    for _ in 0..PLACES_MAX {
        match attempt(pid, tasks, begun, journal) {
            Ok(Attempt::Several(copies)) => return Err(copies),
            Ok(Attempt::Over(outcomes)) => {
                for outcome in &outcomes {
                    let entry = JournalEntry::End { at: unix_s(), outcome: format!("{:?}", outcome.end) };
                    if let Err(error) = journal.write(&entry) {
                        tracing::warn!(%error, "the operation is over, but the journal could not be updated");
                    }
                }
                journal.tidy();
                return Ok(outcomes);
            }
            Ok(Attempt::ModuleGone) | Err((_, InstallError::PlaceTaken)) => {}
            Err((which, InstallError::Refused(why))) => {
                journal.tidy();
                return all(which, why);
            }
        }
    }
    all(0, Refusal::Unsupported("its memory changes faster than a place in it can be taken".to_owned()))
}

/// How an attempt ended.
enum Attempt {
    /// An outcome for each task.
    Over(Vec<Outcome>),
    /// Nothing was done: each copy of the module needs its own operation.
    Several(Vec<u64>),
    /// The module was closed meanwhile.
    ModuleGone,
}

/// Locks the process for this patcher and opens its journal.
fn begin(config: &Config, pid: i32, time: Duration) -> Result<(ProcessLock, Journal), Refusal> {
    let until = Instant::now() + time;
    let (_, start) = proc::state_and_start(pid).map_err(|_| Refusal::Gone)?;
    let lock = ProcessLock::take(pid, until)?;
    let journal = Journal::open(&config.state_directory, pid, start, until)?;
    // The lock excludes other patchers, so any remaining tracer is a debugger.
    match crate::access::traced(pid) {
        Some(refusal) => Err(refusal),
        None => Ok((lock, journal)),
    }
}

/// Errors say which task they are about.
fn attempt(
    pid: i32,
    tasks: &[Task<'_>],
    begun: Instant,
    journal: &mut Journal,
) -> Result<Attempt, (usize, InstallError)> {
    let of_first = |why: Refusal| (0, InstallError::from(why));
    let time = tasks.iter().map(|task| task.request.deadline).max().unwrap_or_default();
    let deadline = begun + time;
    startup::wait(pid, deadline).map_err(of_first)?;
    let mut target = TargetProcess::examine(pid).map_err(of_first)?;
    target.forget_lost(unix_s()).map_err(of_first)?;
    let target = target;
    let mut outcomes = vec![None; tasks.len()];
    let mut operations = Vec::new();
    for (which, task) in tasks.iter().enumerate() {
        let of_this = |why: Refusal| (which, InstallError::from(why));
        match plan::plan(&target, task, deadline, unix_s()).map_err(of_this)? {
            plan::Plan::Over(outcome) => outcomes[which] = Some(outcome),
            plan::Plan::Each(copies) => return Ok(Attempt::Several(copies)),
            plan::Plan::Operate(plan) => {
                operations
                    .push((which, begin_operation(&target, &task.request, *plan, journal).map_err(of_this)?));
            }
        }
    }
    let (which, operations): (Vec<usize>, Vec<Operation>) = operations.into_iter().unzip();
    if let Some(first) = which.first() {
        let stop_all = tasks.iter().any(|task| task.request.stop_all);
        let executor = Executor::new(&target, journal, time, stop_all);
        let ended = perform(&target, executor, JointOperation::new(operations), begun)
            .map_err(|error| (*first, error))?;
        let Some(ended) = ended else { return Ok(Attempt::ModuleGone) };
        for (which, outcome) in which.into_iter().zip(ended) {
            outcomes[which] = Some(outcome);
        }
    }
    Ok(Attempt::Over(outcomes.into_iter().flatten().collect()))
}

/// Prepares an operation for its first effect.
fn begin_operation(
    target: &TargetProcess,
    request: &Request<'_>,
    plan: plan::Ready,
    journal: &mut Journal,
) -> Result<Operation, Refusal> {
    let settled = plan.is_base || target.is_settled(&plan.image);
    if cgroup_memory::is_needed(request.goal, &plan.image, settled) {
        cgroup_memory::check(target.pid, &plan.image)?;
        pages::check(target, &plan.image)?;
    }
    let (goal, patch) = (format!("{:?}", request.goal), plan.image.record.id.clone());
    journal.write(&JournalEntry::Begin { at: unix_s(), goal, patch })?;
    if let (Some(copy), Some(_)) = (plan.image.record.copy, &plan.installation) {
        target.mark(copy)?;
    }
    let deadline_ms = request.deadline.as_millis() as u64;
    let plan::Ready { image, installation, register_frames, .. } = plan;
    Ok(Operation::new(request.goal, image, settled, installation, register_frames, deadline_ms))
}

/// Carries out the effects of operations until all are over. `None` if a module was closed
/// meanwhile.
fn perform(
    target: &TargetProcess,
    mut executor: Executor<'_, '_>,
    mut joint: JointOperation,
    begun: Instant,
) -> Result<Option<Vec<Outcome>>, InstallError> {
    let mut input = Input::Start;
    loop {
        // An interrupt counts as reaching the deadline.
        let steady_ms =
            if deadline::is_interrupted() { u64::MAX } else { begun.elapsed().as_millis() as u64 };
        let now = Now { steady_ms, unix_s: unix_s() };
        let effect = joint.step(&input, now);
        tracing::debug!("{effect}");
        input = match effect {
            Effect::Finish(outcome) => {
                if !outcome.is_success() && joint.images().any(|image| has_lost_module(target.pid, image)) {
                    return Ok(None);
                }
                let outcomes = joint.outcomes().into_iter().zip(joint.images());
                let ended =
                    outcomes.map(|(outcome, image)| symbolized(target, verified(target, image, outcome)));
                return Ok(Some(ended.collect()));
            }
            Effect::Install(installation) => {
                executor.install(&installation)?;
                Input::Done
            }
            Effect::Refill(installation) => executor.refill(&installation)?,
            Effect::Call(call) => executor.call(joint.image(), call),
            Effect::Introduce(switch) => executor.introduce(&switch),
            Effect::Poke(writes) => poke(target, &writes),
            Effect::Commit(commit) => executor.commit(&commit),
            Effect::Wait { ms } => executor.wait(Duration::from_millis(ms)),
        };
    }
}

/// Whether the module of a patch was closed while an operation on it went on.
fn has_lost_module(pid: i32, image: &PatchImage) -> bool {
    image.record.copy.is_some()
        && TargetProcess::examine(pid).is_ok_and(|target| target.module_of(image).is_none())
}

fn poke(target: &TargetProcess, writes: &[Write]) -> Input {
    for write in writes {
        let Write::Bytes { address, bytes } = write else {
            return Input::Failed(Fault::Bug("memory was to be copied while the process runs"));
        };
        if let Err(error) = target.memory.write(*address, bytes) {
            return Input::Failed(Fault::Write { address: *address, error: error.to_string() });
        }
    }
    Input::Done
}

/// Reads the patch sites back and verifies that they match the outcome.
fn verified(target: &TargetProcess, image: &PatchImage, outcome: Outcome) -> Outcome {
    let was_written = image.head.state != ImageState::Installed && matches!(outcome.end, End::Done);
    // A base patch has only registered its frames. Its dependents own the sites that they share with it.
    let is_base = outcome.attempts == 0 && !plan::dependents(target, image).is_empty();
    if !was_written || is_base || target.is_settled(image) || proc::has_exited(target.pid) {
        return outcome;
    }
    let end = End::Failed(Fault::Overwritten);
    Outcome { end, ..outcome }
}

/// The outcome with the names of functions in it.
fn symbolized(target: &TargetProcess, mut outcome: Outcome) -> Outcome {
    match &mut outcome.end {
        End::Refused(Refusal::Busy { function, is_first, stack, .. }) => {
            symbolize::name(target, stack);
            *is_first = symbolize::is_first(function, stack);
        }
        End::Refused(Refusal::UnknownStack { stack, .. }) => symbolize::name(target, stack),
        _ => {}
    }
    outcome
}

fn unix_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_secs())
}
