//! Keeps the audit record of an operation current, and handles interruptions.
//!
//! If this process is killed, the next operation logs its pending record. A thread waits for
//! Ctrl-C, SIGTERM and SIGHUP, logs the interruption and ends the process.
//! [`Act::ignore_interruptions`] protects steps that must not be left half done.

use std::mem;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use signal_hook::{flag, low_level};
use suture_audit_log::Outcome;

use super::act::{Act, INTERRUPTED};
use super::record::Record;
use crate::Failure;

/// The termination signals that are handled.
const TERMINATION_SIGNALS: [i32; 3] = [SIGHUP, SIGINT, SIGTERM];

/// The recording state of an operation.
pub(super) enum Recording {
    /// There is no log, or the outcome is already recorded.
    Closed,
    /// The operation is running and may be interrupted.
    Open(Record),
    /// The operation is running, and a signal no longer ends it.
    Uninterruptible(Record),
}

/// A request to a command to finish early.
#[derive(Default)]
pub(super) struct EarlyEnd {
    /// The function that the first interruption calls.
    end: Option<fn()>,
    /// When it was called.
    called: Option<Instant>,
}

/// Signals within this time of the first count as duplicates: `timeout` signals both the process
/// and its group.
const SAME_SIGNAL: Duration = Duration::from_secs(1);

impl EarlyEnd {
    /// Whether the command handles this interruption itself.
    fn takes_interruption(&mut self) -> bool {
        if let Some(end) = self.end.take() {
            end();
            self.called = Some(Instant::now());
        }
        self.called.is_some_and(|called| called.elapsed() < SAME_SIGNAL)
    }
}

/// Waits for signals as long as the program runs.
fn on_signals(mut interrupt: impl FnMut(i32) + Send + 'static) -> Result<(), Failure> {
    let failed = |error: std::io::Error| Failure::unexpected("signals can't be watched").why(&error);
    let mut signals = Signals::new(TERMINATION_SIGNALS.into_iter().filter(|signal| !is_ignored(*signal)))
        .map_err(failed)?;
    let thread = std::thread::Builder::new().spawn(move || signals.forever().for_each(&mut interrupt));
    thread.map(drop).map_err(failed)
}

/// Whether the signal is ignored, as under `nohup`.
fn is_ignored(signal: i32) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|digits| u64::from_str_radix(digits.trim(), 16).ok()).unwrap_or(0);
    mask & 1 << (signal - 1) != 0
}

impl Act {
    /// Whether the operation is being logged. If so, its result is final only once its outcome is
    /// logged.
    pub fn is_recorded(&self) -> bool {
        !matches!(&*self.recording(), Recording::Closed)
    }

    /// Starts the thread that ends the operation on a termination signal.
    pub(super) fn watch(self: &Arc<Self>) -> Result<(), Failure> {
        let act = Arc::clone(self);
        on_signals(move |signal| act.interrupt(signal))
    }

    /// Ignores interruptions from here on, so that the command can finish a short write and report
    /// it.
    pub fn ignore_interruptions(&self) {
        let caught = Arc::new(AtomicBool::new(false));
        for signal in TERMINATION_SIGNALS.into_iter().filter(|_| self.ends_process) {
            // Writes are atomic even if this fails. At worst a temporary file stays.
            let _ = flag::register(signal, Arc::clone(&caught));
        }
        self.delegate_interruptions();
    }

    /// Leaves interruptions to the command, which must stop, clean up and report them.
    pub fn delegate_interruptions(&self) {
        let mut recording = self.recording();
        *recording = match mem::replace(&mut *recording, Recording::Closed) {
            Recording::Open(record) => Recording::Uninterruptible(record),
            recording => recording,
        };
    }

    /// Makes the first interruption call `end`. The command then finishes soon, and its actual
    /// outcome is logged. A second interruption ends the process at once.
    pub fn on_first_interruption(&self, end: fn()) -> Result<(), Failure> {
        if !matches!(&*self.recording(), Recording::Closed) {
            self.early_end().end = Some(end);
            return Ok(());
        }
        let mut early = EarlyEnd { end: Some(end), called: None };
        on_signals(move |signal| {
            if !early.takes_interruption() {
                // If this fails, the command still ends by itself.
                let _ = low_level::emulate_default_handler(signal);
            }
        })
    }

    fn early_end(&self) -> MutexGuard<'_, EarlyEnd> {
        self.early_end.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the outcome. Later calls do nothing.
    pub fn end(&self, outcome: &Outcome) -> Result<(), Failure> {
        let mut recording = self.recording();
        match mem::replace(&mut *recording, Recording::Closed) {
            Recording::Closed => Ok(()),
            Recording::Open(record) | Recording::Uninterruptible(record) => {
                record.end(&self.entries(outcome), outcome, false)
            }
        }
    }

    /// Updates the pending record.
    pub fn note(&self) {
        if let Recording::Open(record) | Recording::Uninterruptible(record) = &*self.recording() {
            record.note(&self.entries(&Outcome::failed(INTERRUPTED)));
        }
    }

    /// Logs the interruption and ends the process as `signal` would, if the operation is
    /// interruptible. The lock keeps it from passing [`Self::ignore_interruptions`] meanwhile.
    fn interrupt(&self, signal: i32) {
        if self.early_end().takes_interruption() {
            return;
        }
        let recording = self.recording();
        if let Recording::Open(record) = &*recording {
            let outcome = Outcome::failed(INTERRUPTED);
            if let Err(failure) = record.end(&self.entries(&outcome), &outcome, true) {
                tracing::error!("{}", failure.in_one_line());
            }
            // This ends the process. If it fails, the operation continues and is logged again.
            let _ = low_level::emulate_default_handler(signal);
        }
    }

    pub(super) fn recording(&self) -> MutexGuard<'_, Recording> {
        self.recording.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
