//! How an operation on one process ended: the one type from which command line, JSON and journal
//! print.

mod fault;

use serde::{Deserialize, Serialize};
use suture_elf::runtime::Runtime;
use thiserror::Error;

pub use fault::Fault;

/// The row of one process in the answer of `apply`, `revert` and `toggle`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// How it ended.
    pub end: End,
    /// The longest time that the process was stopped as a whole, in microseconds; 0 if it was not.
    pub pause_us: u64,
    /// How long its hooks ran, in milliseconds, if any did. One of its threads did nothing else meanwhile.
    pub hooks_ms: Option<u32>,
    /// How often the process was stopped.
    pub attempts: u32,
}

impl Outcome {
    /// Whether the process is in the requested state.
    pub fn is_success(&self) -> bool {
        matches!(self.end, End::Done | End::Already)
    }
}

/// How an operation ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum End {
    /// The requested state was reached.
    Done,
    /// The process was already in the requested state.
    Already,
    /// Nothing was changed, and this is why.
    Refused(Refusal),
    /// Something unexpected; the process goes on, on old or on new code.
    Failed(Fault),
}

/// One frame of a stack, as a refusal shows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FrameText {
    /// Program counter in the process.
    pub pc: u64,
    /// `function+0x12 (module)`, or the module alone, or nothing that is known.
    pub place: String,
}

/// The message suffix for a thread's start function.
const FIRST: &str = ", which is its start function and returns only when it ends";

/// Why nothing was changed. Every variant has a stable code ([`Refusal::code`]).
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Refusal {
    /// The process runs other builds.
    #[error("no module of the process is build {wanted}; {}", found_text(.found))]
    WrongBuild {
        /// Build-id of the delta.
        wanted: String,
        /// Builds of the same name, or the executable, that the process has: name and build-id.
        found: Vec<(String, String)>,
    },
    /// The module is loaded more than once, and only some of its copies have the patch.
    #[error("{module} is loaded more than once, and the patch is not in {}", .without.join(", "))]
    SomeCopies {
        /// Name of the module.
        module: String,
        /// The copies without the patch: path and address.
        without: Vec<String>,
    },
    /// A replaced function is on a stack.
    #[error("thread {thread} ({thread_name}) is in {function}{}", if *.is_first { FIRST } else { "" })]
    Busy {
        /// Thread id.
        thread: i32,
        /// Its name.
        thread_name: String,
        /// The function that would have been replaced under it, demangled.
        function: String,
        /// Whether the thread began with this function, as the first one does with `main`.
        is_first: bool,
        /// Its stack, innermost frame first.
        stack: Vec<FrameText>,
    },
    /// A thread's return addresses can't be determined.
    #[error("where thread {thread} ({thread_name}) returns to is unknown: {why}")]
    UnknownStack {
        /// Thread id.
        thread: i32,
        /// Its name.
        thread_name: String,
        /// Why unwinding failed, and which function the thread may return into.
        why: String,
        /// Its stack as far as it is known, innermost frame first.
        stack: Vec<FrameText>,
    },
    /// The caller interrupted the operation while it waited. It was rolled back.
    #[error("interrupted while it waited: {0}")]
    Interrupted(Box<Refusal>),
    /// A thread could not be stopped in time.
    #[error("thread {thread} ({thread_name}) does not stop: {why}")]
    Unstoppable {
        /// Thread id.
        thread: i32,
        /// Its name.
        thread_name: String,
        /// A description of the current thread activity.
        why: String,
    },
    /// No thread was found on which injected code may run.
    #[error("no thread is parked where {what} may run: {why}")]
    NoSafeThread {
        /// The code that was to run.
        what: String,
        /// A description of the current thread activity.
        why: String,
    },
    /// Go's runtime is in the middle of something.
    #[error("the Go program was not ready at any try: {0}")]
    RuntimeBusy(String),
    /// The process is still in the dynamic loader, or Go's runtime is setting itself up.
    #[error("it is being started: the loader has not handed over to the program")]
    Starting,
    /// The cgroup of the process is frozen.
    #[error("its control group is frozen, as that of a paused container")]
    Frozen,
    /// Another process runs in the same memory, and is not a thread of this one: it would not be
    /// stopped.
    #[error("process {pid} ({name}) shares its memory and is not a thread of it")]
    SharedMemory {
        /// The other process.
        pid: i32,
        /// Its name.
        name: String,
    },
    /// A debugger or another patcher has the process.
    #[error("process {tracer} ({tracer_name}) is attached to it")]
    Traced {
        /// Process id of the tracer.
        tracer: i32,
        /// Its name.
        tracer_name: String,
    },
    /// Another patcher works on the process.
    #[error("another `suture` (process {0}) is working on it")]
    AnotherPatcher(i32),
    /// The kernel denies permission.
    #[error("no permission to {what}: {missing}")]
    NoPermission {
        /// The attempted action.
        what: String,
        /// The capability or setting that is missing.
        missing: String,
    },
    /// The kernel returned an error that no other variant covers.
    #[error("could not {what}: {error}")]
    System {
        /// The attempted action, with the process or thread.
        what: String,
        /// The error.
        error: String,
    },
    /// A seccomp filter of the process does not allow what has to be done in it.
    #[error("its seccomp filter answers {call} with {answer}")]
    Seccomp {
        /// Name of the system call.
        call: &'static str,
        /// The filter's action.
        answer: String,
    },
    /// A thread uses Syscall User Dispatch, and this kernel can't suspend it.
    #[error(
        "the program itself answers system calls of thread {thread} (Syscall User Dispatch), and this kernel can't suspend that"
    )]
    EmulatedCalls {
        /// Thread id.
        thread: i32,
    },
    /// The process has something that patching does not handle.
    #[error("{0}")]
    Unsupported(String),
    /// The process has loaded a JVM, or Go code that the patch is not for.
    #[error("{0}")]
    UnsupportedRuntime(String),
    /// The process can't get what the patch needs.
    #[error("the process could not {call}: {error}")]
    NoResources {
        /// The failed action, usually a system call.
        call: &'static str,
        /// Why not.
        error: String,
    },
    /// A limit of the process, of its control group or of the machine is reached.
    #[error("the process could not {call}: {limit}")]
    LimitReached {
        /// The failed action, usually a system call.
        call: &'static str,
        /// Which limit, and how much is missing.
        limit: String,
    },
    /// No mount shows this control group of the process.
    #[error("the memory limit of the process is unknown, because no mount shows its control group {0}")]
    UnknownMemoryLimit(String),
    /// A rule of the kernel or of a security module forbids the process to execute new memory.
    #[error("the process may not execute new memory ({call}): {rule}")]
    MemoryPolicy {
        /// The system call that was refused.
        call: &'static str,
        /// Which rule.
        rule: String,
    },
    /// Memory that the patch changes can't be written with any privileges.
    #[error("{object} at {address:#x} can't be written: {why}")]
    Unwritable {
        /// The function or constant, demangled.
        object: String,
        /// The address.
        address: u64,
        /// The kind of memory that it is in.
        why: String,
    },
    /// The number given is that of a thread.
    #[error("{thread} is a thread of process {process} ({name}), not a process")]
    Thread {
        /// The number given.
        thread: i32,
        /// The process that it belongs to.
        process: i32,
        /// Name of that process.
        name: String,
    },
    /// No free address range fits the patch image.
    #[error("no room for {len} bytes within 2 GiB of the module")]
    NoRoom {
        /// Length of the patch image.
        len: u64,
    },
    /// A reference of the delta could not be resolved in the process.
    #[error("{symbol} could not be resolved in the process: {why}")]
    Unresolved {
        /// Symbol name.
        symbol: String,
        /// The reason.
        why: String,
    },
    /// The code in memory is not the code of the build.
    #[error(
        "{function} at {address:#x} begins with {found} where the build has {expected}: something else has patched it"
    )]
    ForeignCode {
        /// Function, demangled.
        function: String,
        /// The address.
        address: u64,
        /// Bytes of the build, hex.
        expected: String,
        /// Bytes in memory, hex.
        found: String,
    },
    /// A constant in memory is not that of the build.
    #[error(
        "{object} has {found} at {address:#x} where the build has {expected}: something else has changed this constant"
    )]
    ForeignData {
        /// The constant, demangled.
        object: String,
        /// Where it begins to differ.
        address: u64,
        /// Bytes of the build, hex.
        expected: String,
        /// Bytes in memory, hex.
        found: String,
    },
    /// A hook returned a non-zero value.
    #[error("{hook} returned {result}")]
    Hook {
        /// Its name.
        hook: &'static str,
        /// Its return value.
        result: i64,
    },
    /// A hook of Go returned an error.
    #[error("{hook} returned the error \"{}\"", .text.escape_debug())]
    HookError {
        /// Its name.
        hook: &'static str,
        /// The text of the error.
        text: String,
    },
    /// A hook of Go panicked.
    #[error("{hook} panicked with \"{}\"", .text.escape_debug())]
    HookPanic {
        /// Its name.
        hook: &'static str,
        /// The text of the panic.
        text: String,
    },
    /// A hook raised a signal.
    #[error("{hook} raised signal {signal}")]
    HookCrashed {
        /// Its name.
        hook: &'static str,
        /// The number of the signal.
        signal: i32,
    },
    /// Dependent patches must be handled first, or base patches are missing.
    #[error("{why}: {}", .order.join(", "))]
    Order {
        /// A description of the problem.
        why: String,
        /// Ids of the patches to deal with, in the order to do it.
        order: Vec<String>,
    },
    /// The patch is not in the process.
    #[error("the patch is not applied to the process")]
    NotApplied,
    /// The journal can't be written, so nothing is begun.
    #[error("the journal {path} can't be written: {error}")]
    Journal {
        /// Its file.
        path: String,
        /// The reason.
        error: String,
    },
    /// The process is gone.
    #[error("no process has this id now")]
    Gone,
    /// The record of a patch in the process can't be read.
    #[error(transparent)]
    PatchImage(#[from] crate::image::ImageError),
}

impl Refusal {
    /// Stable code for scripts.
    pub fn code(&self) -> &'static str {
        match self {
            Self::WrongBuild { .. } => "wrong-build",
            Self::SomeCopies { .. } => "some-copies",
            Self::Busy { .. } | Self::RuntimeBusy(_) => "busy",
            Self::UnknownStack { .. } => "unknown-stack",
            Self::Interrupted(_) => "interrupted",
            Self::Unstoppable { .. } => "unstoppable",
            Self::NoSafeThread { .. } => "no-safe-thread",
            Self::Starting => "starting",
            Self::Frozen => "frozen",
            Self::SharedMemory { .. } => "shared-memory",
            Self::Traced { .. } => "traced",
            Self::AnotherPatcher(_) => "another-surgeon",
            Self::NoPermission { .. } => "no-permission",
            Self::System { .. } => "system-error",
            Self::Seccomp { .. } => "seccomp",
            Self::EmulatedCalls { .. } => "emulated-calls",
            Self::Unsupported(_) => "unsupported",
            Self::UnsupportedRuntime(_) => Runtime::CODE,
            Self::NoResources { .. } | Self::LimitReached { .. } | Self::UnknownMemoryLimit(_) => {
                "no-resources"
            }
            Self::MemoryPolicy { .. } => "memory-policy",
            Self::Unwritable { .. } => "unwritable-memory",
            Self::Thread { .. } => "thread",
            Self::NoRoom { .. } => "no-room",
            Self::Unresolved { .. } => "unresolved-symbol",
            Self::ForeignCode { .. } => "foreign-code",
            Self::ForeignData { .. } => "foreign-data",
            Self::Hook { .. } | Self::HookError { .. } => "hook-refused",
            Self::HookCrashed { .. } | Self::HookPanic { .. } => "hook-crashed",
            Self::Order { .. } => "order",
            Self::NotApplied => "not-applied",
            Self::Journal { .. } => "journal",
            Self::Gone => "gone",
            Self::PatchImage(_) => "home",
        }
    }

    /// Whether trying again a moment later may help.
    pub fn is_transient(&self) -> bool {
        // Between `vfork` and `exec` a process shares memory for a moment.
        matches!(
            self,
            Self::Busy { .. }
                | Self::RuntimeBusy(_)
                | Self::UnknownStack { .. }
                | Self::Unstoppable { .. }
                | Self::NoSafeThread { .. }
                | Self::SharedMemory { .. }
                | Self::System { .. }
        )
    }

    /// Whether an operation keeps waiting while this refusal persists.
    pub fn is_waited_for(&self) -> bool {
        self.is_transient() || matches!(self, Self::Starting | Self::AnotherPatcher(_))
    }

    /// The stack of the thread that is in the way, innermost frame first; empty if none is.
    pub fn stack(&self) -> &[FrameText] {
        match self {
            Self::Busy { stack, .. } | Self::UnknownStack { stack, .. } => stack,
            Self::Interrupted(why) => why.stack(),
            _ => &[],
        }
    }

    /// Advice for the user, in one sentence.
    pub fn help(&self) -> &'static str {
        match self {
            Self::WrongBuild { .. } => {
                "make the delta against the build that runs; `suture ps` shows the build-ids"
            }
            Self::SomeCopies { .. } => "apply the patch again: that puts it into every copy",
            Self::Busy { is_first: true, .. } => {
                "leave that function out of the fix (`suture diff` says what changes it), or restart the program with the fixed build"
            }
            Self::Busy { .. } => {
                "try again with a longer --timeout; a function that never returns can't be patched while it runs"
            }
            Self::Interrupted(_) => "the process is as it was before; give the command again when you like",
            Self::UnknownStack { .. } => {
                "try again with a longer --timeout, or when the thread waits elsewhere; build the program with unwind tables (-fasynchronous-unwind-tables)"
            }
            Self::Unstoppable { .. } => {
                "try again when the thread has left the kernel, or when fewer threads start"
            }
            Self::NoSafeThread { .. } => "try again with a longer --timeout, when a thread waits for work",
            Self::RuntimeBusy(_) => "try again, or with a longer --timeout",
            Self::Starting => "try again when it runs, or with a longer --timeout",
            Self::Frozen => "thaw it (unpause the container) and try again",
            Self::SharedMemory { .. } => "try again when that process has ended",
            Self::Traced { .. } => "detach the debugger first",
            Self::AnotherPatcher(_) => "wait for it, or give a longer --timeout",
            Self::NoPermission { .. } => "run `suture` as root, or as the owner of the process",
            Self::System { .. } | Self::NoResources { .. } => {
                "remove the cause that the error names, then try again"
            }
            Self::Seccomp { .. } => {
                "allow the call in the filter, or restart the process with the fixed build"
            }
            Self::EmulatedCalls { .. } => {
                "use Linux 6.4 or later, or restart the process with the fixed build"
            }
            Self::Unsupported(_) | Self::NoRoom { .. } => "restart the process with the fixed build",
            Self::UnsupportedRuntime(_) => Runtime::HELP,
            Self::LimitReached { .. } => "raise the limit named and try again",
            Self::UnknownMemoryLimit(_) => {
                "mount the machine's /sys/fs/cgroup where Suture runs, or give it CAP_SYS_ADMIN and the machine's pid namespace"
            }
            Self::MemoryPolicy { .. } => "change the rule named, or restart the process with the fixed build",
            Self::Unwritable { .. } => "start the program without that kind of memory, with the fixed build",
            Self::Thread { .. } => "give the id of the process",
            Self::Unresolved { .. } => "make the delta without that symbol, or load the library that has it",
            Self::ForeignCode { .. } => "undo what changed the code, then try again",
            Self::ForeignData { .. } => "undo what changed the data, then try again",
            Self::Hook { .. } | Self::HookError { .. } => {
                "look up in the source of the fix what this hook checks"
            }
            Self::HookCrashed { .. } | Self::HookPanic { .. } => {
                "correct the hook in the fix, and make the delta again"
            }
            Self::Order { .. } => "follow the order named",
            Self::NotApplied => "`suture ps` shows what is applied",
            Self::Journal { .. } => {
                "remove the cause that the error names, or set SUTURE_STATE_DIR to a directory that you may write to"
            }
            Self::Gone => "`suture ps` lists the running processes; one that was restarted has another id",
            Self::PatchImage(_) => "`suture ps --pid PID` shows what can be read of it",
        }
    }
}

fn found_text(found: &[(String, String)]) -> String {
    if found.is_empty() {
        return "none of its modules has a build-id".to_owned();
    }
    let builds: Vec<_> = found.iter().map(|(name, id)| format!("{name} is build {id}")).collect();
    format!("its {}", builds.join(", "))
}
