//! Reads process and thread information from `/proc`.
//!
//! PIDs are those of this `/proc` mount, that is, of the patcher's PID namespace. A target in
//! another namespace has a PID here too.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use suture_os::process::Stat;

use crate::sys;

/// Length of a user-visible clock tick (`USER_HZ` is 100 on every x86-64 machine).
const TICK_MS: u64 = 10;

/// Fields of `/proc/PID/status` that patching looks at.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Status {
    /// Thread that traces it, 0 if none.
    pub(crate) tracer: i32,
    /// Process that the thread belongs to.
    pub(crate) thread_group: i32,
    /// Effective user id.
    pub(crate) uid: u32,
    /// 0 none, 1 strict, 2 filters.
    pub(crate) seccomp: u32,
    /// Effective capabilities, bit n for capability n.
    pub(crate) capabilities: u64,
    /// Pending signals, bit n-1 for signal n.
    pub(crate) pending_signals: u64,
    /// Signals that it blocks.
    pub(crate) blocked_signals: u64,
    /// Signals that the program has handlers for.
    pub(crate) caught_signals: u64,
    /// Whether the kernel keeps a shadow stack for it.
    pub(crate) shadow_stack: bool,
    /// Whether it has no memory of its own: a kernel thread, or one that has exited.
    pub(crate) no_memory: bool,
}

/// `/proc/PID/FILE`.
pub(crate) fn path(pid: i32, file: &str) -> PathBuf {
    PathBuf::from(format!("/proc/{pid}/{file}"))
}

/// Reads `/proc/PID/FILE` whole.
pub(crate) fn read(pid: i32, file: &str) -> io::Result<Vec<u8>> {
    sys::read_file(path(pid, file))
}

/// Reads `/proc/PID/FILE` as text; what is not UTF-8 is replaced.
pub(crate) fn read_text(pid: i32, file: &str) -> io::Result<String> {
    Ok(String::from_utf8_lossy(&read(pid, file)?).into_owned())
}

/// A live thread: the main thread, or another one after `pthread_exit` in `main`. Memory, mappings
/// and files are accessible only through live threads.
pub(crate) fn living_thread(pid: i32) -> i32 {
    let has_ended = |tid: i32| thread_stat(pid, tid).is_ok_and(|stat| matches!(stat.state, 'Z' | 'X'));
    if !has_ended(pid) {
        return pid;
    }
    threads(pid).into_iter().flatten().find(|tid| !has_ended(*tid)).unwrap_or(pid)
}

/// Name of a process or thread, or `?`.
pub(crate) fn name(tid: i32) -> String {
    read_text(tid, "comm").map_or_else(|_| "?".to_owned(), |text| text.trim_end().to_owned())
}

/// Status of a process or thread.
pub(crate) fn status(tid: i32) -> io::Result<Status> {
    read_status(tid, "status")
}

/// Status of a thread of `pid`. Fails if its id has gone to another process.
pub(crate) fn thread_status(pid: i32, tid: i32) -> io::Result<Status> {
    read_status(pid, &format!("task/{tid}/status"))
}

fn read_status(pid: i32, file: &str) -> io::Result<Status> {
    let text = read_text(pid, file)?;
    let mut status = Status { no_memory: true, ..Status::default() };
    for (key, value) in text.lines().filter_map(|line| line.split_once(':')) {
        let mut words = value.split_whitespace();
        let number = |word: Option<&str>| word.and_then(|w| w.parse().ok()).unwrap_or(0);
        let mask = |word: Option<&str>| word.and_then(|w| u64::from_str_radix(w, 16).ok()).unwrap_or(0);
        match key {
            "TracerPid" => status.tracer = number(words.next()) as i32,
            "Tgid" => status.thread_group = number(words.next()) as i32,
            "Uid" => status.uid = number(words.nth(1)),
            "Seccomp" => status.seccomp = number(words.next()),
            "CapEff" => status.capabilities = mask(words.next()),
            "SigPnd" => status.pending_signals = mask(words.next()),
            "SigBlk" => status.blocked_signals = mask(words.next()),
            "SigCgt" => status.caught_signals = mask(words.next()),
            "x86_Thread_features" => status.shadow_stack = words.any(|word| word == "shstk"),
            "VmSize" => status.no_memory = false,
            _ => {}
        }
    }
    Ok(status)
}

/// Whether a thread is one of this process.
pub(crate) fn is_own_thread(tid: i32) -> bool {
    Path::new("/proc/self/task").join(tid.to_string()).exists()
}

/// Whether `pid` has this thread, alive or as a zombie.
pub(crate) fn has_thread(pid: i32, tid: i32) -> bool {
    path(pid, &format!("task/{tid}")).exists()
}

/// Whether a thread of `pid` is a zombie or gone.
pub(crate) fn has_thread_ended(pid: i32, tid: i32) -> bool {
    thread_stat(pid, tid).map_or_else(|error| means_gone(&error), |stat| matches!(stat.state, 'Z' | 'X'))
}

/// The tracer of any thread of `pid`, other than this process.
pub(crate) fn debugger(pid: i32) -> io::Result<Option<i32>> {
    let threads = threads(pid)?.into_iter();
    // One that has exited meanwhile is traced by nobody.
    let mut tracers = threads.filter_map(|tid| Some(thread_status(pid, tid).ok()?.tracer));
    Ok(tracers.find(|tracer| *tracer != 0 && !is_own_thread(*tracer)))
}

/// Threads of a process now, ascending. The kernel may skip one if another exits meanwhile.
pub(crate) fn threads(pid: i32) -> io::Result<Vec<i32>> {
    sys::call(|| {
        let entries = std::fs::read_dir(path(pid, "task"))?;
        let mut threads: Vec<i32> =
            entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok()).collect();
        threads.sort_unstable();
        Ok(threads)
    })
}

/// A separate process that shares the memory of `pid` (`clone` with `CLONE_VM` alone, `vfork`).
///
/// Only processes with the same executable are candidates. Without `kcmp`, none is found.
pub(crate) fn memory_sharer(pid: i32) -> Option<i32> {
    let program = |pid| std::fs::read_link(path(pid, "exe")).ok();
    let thread = living_thread(pid);
    let own = program(thread)?;
    let same_program = |other: &i32| *other != pid && program(*other).as_ref() == Some(&own);
    let others = suture_os::process::all().ok()?.into_iter().filter(same_program);
    others.into_iter().find(|other| sys::share_memory(thread, *other).unwrap_or(false))
}

/// State letter of a thread (`R`, `S`, `D`, `T`, `t`, `Z`, `X`), and when it was started, in ticks
/// since boot.
pub(crate) fn state_and_start(tid: i32) -> io::Result<(char, u64)> {
    stat(tid).map(|stat| (stat.state, stat.start))
}

/// The initial stack pointer, or 0 without permission to read it.
pub(crate) fn start_stack(pid: i32) -> io::Result<u64> {
    stat(living_thread(pid)).map(|stat| stat.start_stack)
}

/// How long ago a process was started.
pub(crate) fn age(pid: i32) -> io::Result<Duration> {
    let odd = || io::Error::new(io::ErrorKind::InvalidData, "/proc/uptime has another form");
    let text = String::from_utf8_lossy(&sys::read_file("/proc/uptime")?).into_owned();
    let uptime: f64 = text.split_whitespace().next().and_then(|word| word.parse().ok()).ok_or_else(odd)?;
    let start = Duration::from_millis(stat(pid)?.start.saturating_mul(TICK_MS));
    Ok(Duration::try_from_secs_f64(uptime).map_err(|_| odd())?.saturating_sub(start))
}

/// Whether a process is gone or all its threads are exiting.
pub(crate) fn has_exited(pid: i32) -> bool {
    match threads(pid) {
        Ok(threads) => threads.into_iter().all(|tid| is_ending(pid, tid)),
        Err(error) => means_gone(&error),
    }
}

/// Whether a thread is exiting or gone. A killed thread stops responding at once, but until it is
/// scheduled only its pending `SIGKILL` shows that.
fn is_ending(pid: i32, tid: i32) -> bool {
    let is_killed = match thread_status(pid, tid) {
        Ok(status) => status.pending_signals & SIGKILL_PENDING != 0,
        Err(error) => return means_gone(&error),
    };
    is_killed
        || match thread_stat(pid, tid) {
            Ok(stat) => matches!(stat.state, 'Z' | 'X') || stat.flags & PF_EXITING != 0,
            Err(error) => means_gone(&error),
        }
}

/// Whether a `/proc` error means that the thread does not exist. Other errors are inconclusive.
fn means_gone(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::ENOENT | libc::ESRCH))
}

/// Whether a thread is a kernel worker (`io_uring`, vhost and the like), which runs no user code.
/// Interrupting it would interrupt its work for the process.
///
/// Older kernels used the same flag bits for ordinary threads (`PF_VCPU`, `PF_USED_ASYNC`), so the
/// name must match too. A renamed worker counts as an ordinary thread and blocks every operation.
pub(crate) fn is_kernel_worker(pid: i32, tid: i32) -> bool {
    const NAMES: [&str; 3] = ["iou-wrk-", "iou-sqp-", "vhost-"];
    thread_stat(pid, tid).is_ok_and(|stat| {
        stat.flags & (PF_IO_WORKER | PF_USER_WORKER) != 0
            && NAMES.iter().any(|name| stat.name.starts_with(name))
    })
}

/// SIGKILL among the signals that wait for a thread.
const SIGKILL_PENDING: u64 = 1 << (libc::SIGKILL - 1);

/// Flags of a thread in `stat` (include/linux/sched.h).
const PF_EXITING: u64 = 0x4;
const PF_IO_WORKER: u64 = 0x10;
const PF_USER_WORKER: u64 = 0x4000;

fn stat(tid: i32) -> io::Result<Stat> {
    Stat::parse(&read_text(tid, "stat")?)
}

/// The same for a thread of `pid`. In a process of many threads much cheaper: for
/// `/proc/TID/stat` the kernel adds up the times of all.
fn thread_stat(pid: i32, tid: i32) -> io::Result<Stat> {
    Stat::parse(&read_text(pid, &format!("task/{tid}/stat"))?)
}

/// Whether the thread waits in a system call now, and in which.
pub(crate) fn blocked_in(pid: i32, tid: i32) -> Option<u64> {
    let text = read_text(pid, &format!("task/{tid}/syscall")).ok()?;
    text.split_whitespace().next()?.parse().ok()
}

/// Whether a thread is blocked in a call whose timeout restarts in full after an interruption.
/// Socket timeouts are not detected.
pub(crate) fn would_reset_timeout(pid: i32, tid: i32) -> bool {
    let text = sys::peek_file(path(pid, &format!("task/{tid}/syscall"))).unwrap_or_default();
    let mut words = text.split_whitespace();
    let call = words.next().and_then(|number| number.parse().ok());
    let mut argument = |index| u64::from_str_radix(words.nth(index)?.strip_prefix("0x")?, 16).ok();
    match call {
        // `epoll_wait` and `epoll_pwait` take milliseconds, negative for no timeout.
        Some(232 | 281) => argument(3).is_some_and(|limit| limit & 1 << 31 == 0),
        // The others take a pointer to the timeout: `epoll_pwait2`, `semtimedop`,
        // `rt_sigtimedwait`, `io_getevents` and `io_pgetevents`.
        Some(441 | 220) => argument(3) != Some(0),
        Some(128) => argument(2) != Some(0),
        Some(208 | 333) => argument(4) != Some(0),
        _ => false,
    }
}

/// The user-space position at which a thread entered the kernel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ThreadPosition {
    /// After the instruction of its system call, if it is in one.
    pub(crate) pc: u64,
    pub(crate) stack_pointer: u64,
}

impl ThreadPosition {
    /// The position of a thread, or `None` if it is not blocked.
    pub(crate) fn of(pid: i32, tid: i32) -> Option<Self> {
        Self::parse(&sys::peek_file(path(pid, &format!("task/{tid}/syscall"))).ok()?)
    }

    /// `NUMBER ARGUMENTS... SP PC` in a system call, `-1 SP PC` elsewhere, `running`.
    fn parse(text: &str) -> Option<Self> {
        let mut words = text.split_whitespace().rev();
        let mut address = || u64::from_str_radix(words.next()?.strip_prefix("0x")?, 16).ok();
        let (pc, stack_pointer) = (address()?, address()?);
        // An exited thread has no position.
        (pc != 0 && stack_pointer != 0).then_some(Self { pc, stack_pointer })
    }
}

/// Whether a thread is traced, assuming yes if unknown.
pub(crate) fn is_traced(pid: i32, tid: i32) -> bool {
    let status = sys::peek_file(path(pid, &format!("task/{tid}/status"))).unwrap_or_default();
    let tracer = status.lines().find_map(|line| line.strip_prefix("TracerPid:"));
    tracer.is_none_or(|tracer| tracer.trim() != "0")
}

/// Whether a thread has seccomp filters.
pub(crate) fn is_filtered(tid: i32) -> bool {
    let status = sys::peek_file(path(tid, "status")).unwrap_or_default();
    let mode = status.lines().find_map(|line| line.strip_prefix("Seccomp:"));
    mode.is_some_and(|mode| mode.trim() != "0")
}

/// How many threads a process has.
pub(crate) fn thread_count(pid: i32) -> Option<u64> {
    // The link count is the number of threads plus two.
    Some(std::fs::metadata(path(pid, "task")).ok()?.nlink().saturating_sub(2))
}

/// When the thread last had a CPU, in nanoseconds of the scheduler's clock, if the kernel reports
/// it (`CONFIG_SCHED_DEBUG`).
pub(crate) fn last_run_ns(pid: i32, tid: i32) -> Option<u64> {
    let text = sys::peek_file(path(pid, &format!("task/{tid}/sched"))).ok()?;
    let line = text.lines().find(|line| line.starts_with("se.exec_start"))?;
    let (millis, nanos) = line.rsplit_once(':')?.1.trim().split_once('.')?;
    Some(millis.parse::<u64>().ok()? * 1_000_000 + nanos.parse::<u64>().ok()?)
}
