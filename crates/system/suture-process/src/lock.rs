//! Ensures that only one patcher works on a process at a time.
//!
//! A patcher holds an `flock` on `/proc/PID/mem`. Opening that file requires ptrace permission, so
//! unauthorized users cannot block patchers. The lock works across users and state directories, and
//! the kernel releases it if the patcher is killed.
//!
//! Another `/proc` mount, as in a container, has different inodes. Patchers therefore also lock the
//! pidfd (`pidfd_open`, Linux 6.9). Anyone who sees the process can open it. A patcher thus waits
//! only for lock owners that could patch the process or are invisible from here.
//!
//! Older kernels have no per-process pidfd inode. There, patch from one side only or share one
//! state directory.
//!
//! The rule of one tracer per thread is not enough, because a patcher detaches between stops.

use std::fs::File;
use std::os::linux::fs::MetadataExt as _;
use std::time::{Duration, Instant};

use suture_livepatch::outcome::Refusal;

use crate::memory::RemoteMemory;
use crate::{deadline, proc, sys, target};

/// Excludes other patchers from a process until dropped.
pub(crate) struct ProcessLock {
    _memory: RemoteMemory,
    _everywhere: Option<File>,
}

const RETRY: Duration = Duration::from_millis(5);
/// Time allowed for the kernel to detach the tracees of a killed patcher.
const FORMER_TRACER_MAX: Duration = Duration::from_millis(50);
const FORMER_TRACER_RETRY: Duration = Duration::from_millis(1);

impl ProcessLock {
    /// Locks process `pid`, waiting up to `until` for another patcher.
    pub(crate) fn take(pid: i32, until: Instant) -> Result<Self, Refusal> {
        // `pid` may be a thread id, which has different files in `/proc`.
        let process = proc::status(pid).map_err(|_| Refusal::Gone)?.thread_group;
        let (status, memory) = target::open(process)?;
        let mut was_free = lock_in_time(memory.file(), until)?;
        // The process may have exited, or the kernel may lack pidfds.
        let everywhere = sys::file_of_process(process).unwrap_or_default();
        if let Some(file) = &everywhere {
            was_free &= lock_against(file, until, |holder| may_operate(holder, status.uid))?;
        }
        if !was_free || is_former_tracer(status.tracer) {
            wait_for_former_tracers(process, until);
        }
        Ok(Self { _memory: memory, _everywhere: everywhere })
    }
}

/// Locks a file, waiting up to `until` for its owner. Returns whether no wait was needed.
pub(crate) fn lock_in_time(file: &File, until: Instant) -> Result<bool, Refusal> {
    lock_against(file, until, |_| true)
}

/// Like [`lock_in_time`], but ignores a lock whose owner fails `is_patcher`.
fn lock_against(file: &File, until: Instant, is_patcher: impl Fn(i32) -> bool) -> Result<bool, Refusal> {
    let mut was_free = true;
    loop {
        match sys::try_lock(file) {
            Ok(true) => return Ok(was_free),
            Ok(false) => {
                let holder = holder(file);
                if !is_patcher(holder) {
                    return Ok(was_free);
                }
                if deadline::is_over(until) {
                    return Err(Refusal::AnotherPatcher(holder));
                }
                if was_free {
                    tracing::debug!(holder, "waiting for another patcher");
                }
                was_free = false;
                std::thread::sleep(RETRY);
            }
            Err(error) => {
                return Err(Refusal::Journal { path: "lock".to_owned(), error: error.to_string() });
            }
        }
    }
}

/// Whether a process could work on one of user `owner`: it is root's, that user's, one of ours, or
/// can't be seen.
fn may_operate(holder: i32, owner: u32) -> bool {
    let user = proc::status(holder).map(|status| status.uid);
    user.is_ok_and(|user| [0, owner, sys::effective_uid()].contains(&user)) || holder == 0
}

/// A killed patcher loses its lock shortly before its tracees are detached.
fn wait_for_former_tracers(pid: i32, until: Instant) {
    let until = until.max(Instant::now() + FORMER_TRACER_MAX);
    let is_held =
        |tid: &i32| proc::thread_status(pid, *tid).is_ok_and(|status| is_former_tracer(status.tracer));
    while proc::threads(pid).is_ok_and(|threads| threads.iter().any(is_held)) && Instant::now() < until {
        std::thread::sleep(FORMER_TRACER_RETRY);
    }
}

fn is_former_tracer(tracer: i32) -> bool {
    tracer != 0 && proc::has_exited(tracer)
}

/// The process that has locked a file, 0 if it is not known here.
fn holder(file: &File) -> i32 {
    let locks = sys::read_file("/proc/locks").unwrap_or_default();
    let found = file.metadata().ok().and_then(|file| {
        let (major, minor) = (libc::major(file.st_dev()), libc::minor(file.st_dev()));
        holder_in(&String::from_utf8_lossy(&locks), &format!("{major:02x}:{minor:02x}:{}", file.st_ino()))
    });
    found.unwrap_or(0)
}

/// The process that has locked the whole of `file` (device and inode as `/proc/locks` writes them).
fn holder_in(locks: &str, file: &str) -> Option<i32> {
    locks.lines().find_map(|line| {
        // `1: FLOCK ADVISORY WRITE 4711 00:15:1823581 0 EOF`. Waiters have `->` after the number.
        let words: Vec<&str> = line.split_whitespace().collect();
        let [_, "FLOCK", _, _, pid, of, ..] = words[..] else { return None };
        (of == file).then(|| pid.parse().ok())?
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lock_holder_is_found_and_waiters_are_ignored() {
        let locks = "1: POSIX  ADVISORY  WRITE 11 00:15:77 0 EOF\n2: FLOCK  ADVISORY  WRITE 12 fe:00:77 0 EOF\n\
                     2: -> FLOCK  ADVISORY  WRITE 13 00:15:77 0 EOF\n3: FLOCK  ADVISORY  WRITE 14 00:15:77 0 EOF\n";
        assert_eq!(holder_in(locks, "00:15:77"), Some(14));
        assert_eq!(holder_in(locks, "fe:00:77"), Some(12));
        assert_eq!(holder_in(locks, "00:15:7"), None);
    }

    #[test]
    fn only_possible_patchers_block_the_lock() {
        let (pid, own) = (std::process::id() as i32, sys::effective_uid());
        assert!(may_operate(pid, own), "one of ours");
        assert!(may_operate(0, own), "somebody in another namespace");
        // A process that no other test locks.
        let mut sleep = std::process::Command::new("sleep").arg("600").spawn().unwrap();
        let file = || sys::file_of_process(sleep.id() as i32).unwrap();
        let (file, other) = (file(), file());
        sleep.kill().and_then(|()| sleep.wait()).unwrap();
        let (file, other) = file.zip(other).expect("this test needs Linux 6.9");
        assert_eq!(lock_in_time(&file, Instant::now()), Ok(true));
        assert_eq!(lock_against(&other, Instant::now(), |holder| holder != pid), Ok(true), "it is no matter");
        assert_eq!(lock_against(&other, Instant::now(), |_| true), Err(Refusal::AnotherPatcher(pid)));
    }

    #[test]
    fn a_process_has_one_patcher_whichever_thread_is_named() {
        let free = Instant::now();
        let pid = std::process::id() as i32;
        let lock = ProcessLock::take(pid, free).expect("nobody else has it");
        let thread = sys::thread_id();
        assert_ne!(thread, pid, "tests run on threads of their own");
        for name in [pid, thread] {
            let refused = ProcessLock::take(name, free).map(drop);
            assert_eq!(refused, Err(Refusal::AnotherPatcher(pid)));
        }
        drop(lock);
        ProcessLock::take(thread, free).expect("it is free again");
    }
}
