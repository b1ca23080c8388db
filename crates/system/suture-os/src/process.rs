//! Plain facts about processes, from `/proc`. PIDs are those of this PID namespace.

mod meter;

use std::fs;
use std::io::{self, Read as _};
use std::path::PathBuf;
use std::time::Duration;

pub use self::meter::Meter;

/// Length of a user-visible clock tick (`USER_HZ` is 100 on x86-64 and aarch64).
const TICK_MS: u64 = 10;

/// Fields of the `stat` file of a process or a thread.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stat {
    /// Its name.
    pub name: String,
    /// One of `R`, `S`, `D`, `T`, `t`, `Z` and `X`.
    pub state: char,
    /// The PID of its parent.
    pub parent: i32,
    /// The `PF_` flags of `include/linux/sched.h`.
    pub flags: u64,
    /// CPU time that it has used, in ticks.
    pub cpu_ticks: u64,
    /// The threads of its process.
    pub threads: u32,
    /// When it was started, in ticks since boot.
    pub start: u64,
    /// The size of its address space. It is 0 in a kernel thread and after the exit.
    pub virtual_bytes: u64,
    /// Its memory that is not swapped out.
    pub resident_pages: u64,
    /// The initial stack pointer, or 0 without permission to read it.
    pub start_stack: u64,
}

impl Stat {
    /// Reads that of a process.
    pub fn of(pid: i32) -> io::Result<Self> {
        Self::read(&format!("/proc/{pid}/stat"))
    }

    fn read(path: &str) -> io::Result<Self> {
        Self::parse(&String::from_utf8_lossy(&read_record(path)?))
    }

    /// Parses the text of the file.
    pub fn parse(text: &str) -> io::Result<Self> {
        Self::fields(text)
            .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "/proc/PID/stat has another form"))
    }

    fn fields(text: &str) -> Option<Self> {
        // The name, in parentheses, may hold anything.
        let (before, rest) = text.rsplit_once(')')?;
        let mut words = rest.split_ascii_whitespace();
        let fields: [&str; 26] = std::array::from_fn(|_| words.next().unwrap_or_default());
        // Numbered as in proc(5).
        let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
        Some(Self {
            name: before.split_once('(')?.1.to_owned(),
            state: fields.first()?.chars().next()?,
            parent: field(4)?.try_into().ok()?,
            flags: field(9)?,
            cpu_ticks: field(14)?.saturating_add(field(15)?),
            threads: field(20)?.try_into().ok()?,
            start: field(22)?,
            virtual_bytes: field(23)?,
            resident_pages: field(24)?,
            start_stack: field(28)?,
        })
    }
}

/// Reads a short file that the kernel writes in one piece, such as `stat` or `auxv`. `fs::read` takes seven calls for it.
pub fn read_record(path: &str) -> io::Result<Vec<u8>> {
    let (mut file, mut buffer) = (fs::File::open(path)?, [0; 1024]);
    let length = file.read(&mut buffer)?;
    let mut record = buffer[..length].to_vec();
    if length == buffer.len() {
        file.read_to_end(&mut record)?;
    }
    Ok(record)
}

/// The id of the process or thread that was started last, if the kernel tells.
pub fn last_id() -> Option<i32> {
    str::from_utf8(&read_record("/proc/sys/kernel/ns_last_pid").ok()?).ok()?.trim().parse().ok()
}

/// The user as whom this process acts.
pub fn effective_uid() -> u32 {
    nix::unistd::geteuid().as_raw()
}

/// The real user id of a process. That user can send it signals.
pub fn user(pid: i32) -> Option<u32> {
    let status = read_record(&format!("/proc/{pid}/status")).ok()?;
    let status = String::from_utf8_lossy(&status);
    status.lines().find_map(|line| line.strip_prefix("Uid:"))?.split_whitespace().next()?.parse().ok()
}

/// All processes, ascending.
pub fn all() -> io::Result<Vec<i32>> {
    let entries = fs::read_dir("/proc")?;
    let mut pids: Vec<i32> =
        entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok()).collect();
    pids.sort_unstable();
    Ok(pids)
}

/// The name of a process; `?` if it is gone.
pub fn name(pid: i32) -> String {
    let name = read_record(&format!("/proc/{pid}/comm")).unwrap_or_else(|_| b"?".into());
    String::from_utf8_lossy(&name).trim_end().to_owned()
}

/// The path of the program that a process runs, as it was when it was started.
pub fn program(pid: i32) -> io::Result<PathBuf> {
    fs::read_link(format!("/proc/{pid}/exe"))
}

/// Whether a process is alive and not a kernel thread. One that can't be inspected counts as such.
pub fn runs_a_program(pid: i32) -> bool {
    let has_memory = |path: &str| match Stat::read(path) {
        Ok(stat) => stat.virtual_bytes > 0,
        Err(error) => !matches!(error.raw_os_error(), Some(nix::libc::ENOENT | nix::libc::ESRCH)),
    };
    // After `pthread_exit` in `main`, only the other threads have memory.
    let threads = || fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    has_memory(&format!("/proc/{pid}/task/{pid}/stat"))
        || threads().any(|thread| has_memory(&format!("{}/stat", thread.path().display())))
}

/// How long ago a process was started; `None` if it is gone.
pub fn age(pid: i32) -> Option<Duration> {
    let uptime = fs::read_to_string("/proc/uptime").ok()?.split_whitespace().next()?.parse().ok()?;
    let start = Duration::from_millis(Stat::of(pid).ok()?.start.saturating_mul(TICK_MS));
    Some(Duration::try_from_secs_f64(uptime).ok()?.saturating_sub(start))
}

/// The parent of a process that has not called `exec` since it was forked.
pub fn forked_from(pid: i32) -> Option<i32> {
    const PF_FORKNOEXEC: u64 = 0x40;
    let stat = Stat::read(&format!("/proc/{pid}/task/{pid}/stat")).ok()?;
    (stat.flags & PF_FORKNOEXEC != 0).then_some(stat.parent)
}

/// CPU time that all threads of a process have used; `None` if it is gone.
pub fn cpu_time(pid: i32) -> Option<Duration> {
    Some(Duration::from_millis(Stat::of(pid).ok()?.cpu_ticks.saturating_mul(TICK_MS)))
}

/// Memory of a process that is not swapped out, in bytes; `None` if it is gone.
pub fn memory_in_use(pid: i32) -> Option<u64> {
    Some(Stat::of(pid).ok()?.resident_pages.saturating_mul(page_bytes()))
}

/// The length of a page. Kernels for aarch64 have one of 4, 16 or 64 KiB.
pub fn page_bytes() -> u64 {
    nix::unistd::sysconf(nix::unistd::SysconfVar::PAGE_SIZE).ok().flatten().map_or(4096, i64::unsigned_abs)
}
