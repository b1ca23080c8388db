//! Proves during a stop that no thread of the process was missed.
//!
//! Seizing can miss a thread in three ways:
//!
//! - Its parent was seized inside `clone`, after the kernel had decided not to trace the child
//!   (kernel/fork.c, `kernel_clone`).
//! - `/proc/PID/task` skipped it because another thread exited (fs/proc/base.c, `next_tid`).
//! - It has the id of a thread that was seen to exit.
//!
//! The kernel's count of threads has none of these gaps.

use suture_livepatch::outcome::Refusal;

use crate::proc;

/// Refuses unless every thread is among `stopped` or can't run user code. Usually one system call.
pub(super) fn check(pid: i32, stopped: &mut [i32]) -> Result<(), Refusal> {
    if proc::thread_count(pid) == Some(stopped.len() as u64) {
        return Ok(());
    }
    stopped.sort_unstable();
    let mut others = proc::threads(pid).map_err(|_| Refusal::Gone)?;
    others.retain(|tid| stopped.binary_search(tid).is_err());
    others.dedup();
    let may_run = |tid: &&i32| !proc::is_kernel_worker(pid, **tid) && !proc::has_thread_ended(pid, **tid);
    if let Some(tid) = others.iter().find(may_run) {
        return Err(missed(*tid));
    }
    // A thread that exists before and after the count is part of it.
    let count = proc::thread_count(pid);
    others.retain(|tid| proc::has_thread(pid, *tid));
    if count == Some((stopped.len() + others.len()) as u64) { Ok(()) } else { Err(missed(pid)) }
}

fn missed(thread: i32) -> Refusal {
    let why = "threads started or ended while the others were being stopped".to_owned();
    Refusal::Unstoppable { thread, thread_name: proc::name(thread), why }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sys;

    #[test]
    fn a_thread_that_is_not_stopped_refuses_the_stop() {
        let pid = std::process::id() as i32;
        assert_ne!(sys::thread_id(), pid, "tests run on threads of their own");
        assert!(matches!(check(pid, &mut [pid]), Err(Refusal::Unstoppable { thread, .. }) if thread != pid));
    }
}
