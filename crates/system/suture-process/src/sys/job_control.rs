//! Keeps the terminal from suspending the patcher. Threads that it holds would stay stopped until
//! it continues.

use std::sync::{Mutex, PoisonError};

use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};

/// The signals of job control that stop a process and can be ignored (`signal(7)`).
const SUSPENDING: [Signal; 3] = [Signal::SIGTSTP, Signal::SIGTTIN, Signal::SIGTTOU];

/// The number of guards, and the actions from before the first.
static IGNORED: Mutex<(usize, Vec<(Signal, SigAction)>)> = Mutex::new((0, Vec::new()));

/// Ignores Ctrl-Z and its like until the last guard is dropped.
pub(crate) struct NoSuspension(());

impl NoSuspension {
    pub(crate) fn begin() -> Self {
        let (guards, before) = &mut *IGNORED.lock().unwrap_or_else(PoisonError::into_inner);
        *guards += 1;
        if *guards == 1 {
            let ignore = SigAction::new(SigHandler::SigIgn, SaFlags::empty(), SigSet::empty());
            // SAFETY: to ignore a signal runs no code, and the former action is only put back.
            let replace = |signal| Some((signal, unsafe { sigaction(signal, &ignore) }.ok()?));
            *before = SUSPENDING.into_iter().filter_map(replace).collect();
        }
        Self(())
    }
}

impl Drop for NoSuspension {
    fn drop(&mut self) {
        let (guards, before) = &mut *IGNORED.lock().unwrap_or_else(PoisonError::into_inner);
        *guards -= 1;
        if *guards == 0 {
            for (signal, action) in before.drain(..) {
                // SAFETY: this process had that action before. It can't fail for these signals.
                let _ = unsafe { sigaction(signal, &action) };
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_ignored(signal: Signal) -> bool {
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:")).unwrap();
        u64::from_str_radix(mask.trim(), 16).unwrap() & 1 << (signal as i32 - 1) != 0
    }

    #[test]
    fn the_last_guard_restores_the_signals() {
        let before = SUSPENDING.map(is_ignored);
        let (first, second) = (NoSuspension::begin(), NoSuspension::begin());
        drop(first);
        assert_eq!(SUSPENDING.map(is_ignored), [true; 3]);
        drop(second);
        assert_eq!(SUSPENDING.map(is_ignored), before);
    }
}
