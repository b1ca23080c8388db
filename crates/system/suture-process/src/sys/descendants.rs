//! Traces a process and all of its descendants. `nix` can't pass real-time signals on.

use nix::sys::ptrace::{self, Options};
use nix::unistd::Pid;

/// Why a traced thread has stopped.
pub(crate) enum Stop {
    /// It is new, or it has begun another program.
    Begun,
    SystemCall,
    Signal(i32),
    Other,
}

pub(crate) fn seize(pid: i32) -> nix::Result<()> {
    let options = Options::PTRACE_O_TRACESYSGOOD
        | Options::PTRACE_O_TRACEFORK
        | Options::PTRACE_O_TRACEVFORK
        | Options::PTRACE_O_TRACECLONE
        | Options::PTRACE_O_TRACEEXEC
        | Options::PTRACE_O_EXITKILL;
    ptrace::seize(Pid::from_raw(pid), options)
}

/// Waits for a thread that the calling thread traces. `None` once all have ended.
pub(crate) fn next_stop() -> Option<(i32, Stop)> {
    loop {
        let mut status = 0;
        // SAFETY: it writes only the status.
        let thread = unsafe { libc::waitpid(-1, &raw mut status, libc::__WALL | libc::__WNOTHREAD) };
        if thread < 0 && nix::Error::last() != nix::Error::EINTR {
            return None;
        }
        if thread > 0 && libc::WIFSTOPPED(status) {
            let stop = match (status >> 16, libc::WSTOPSIG(status)) {
                (libc::PTRACE_EVENT_STOP | libc::PTRACE_EVENT_EXEC, _) => Stop::Begun,
                (0, 0x80..) => Stop::SystemCall,
                (0, signal) => Stop::Signal(signal),
                _ => Stop::Other,
            };
            return Some((thread, stop));
        }
    }
}

/// It fails only if the thread has been killed.
pub(crate) fn resume(thread: i32, signal: i32, stops_at_calls: bool) {
    let request = if stops_at_calls { libc::PTRACE_SYSCALL } else { libc::PTRACE_CONT };
    // SAFETY: these requests take no pointer.
    unsafe { libc::ptrace(request, thread, 0_usize, libc::c_long::from(signal)) };
}
