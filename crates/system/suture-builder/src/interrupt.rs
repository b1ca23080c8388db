//! Stops the builds and cleans up when a termination signal arrives.
//!
//! While a [`Watch`] is held, such a signal is only recorded and terminates the process group of
//! the running command. The build fails at its next check, and its scratch directory is removed as
//! after any failure.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, ExitStatus};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, mpsc};
use std::thread::JoinHandle;
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::{Handle, Signals};

/// The termination signals that are handled.
const TERMINATION_SIGNALS: [i32; 3] = [SIGHUP, SIGINT, SIGTERM];

/// Catches termination signals while it is held. Their default action applies again afterwards.
pub(crate) struct Watch {
    state: Arc<Mutex<SignalState>>,
    default: Arc<AtomicBool>,
    /// It is false inside another watch.
    was_default: bool,
    handle: Handle,
    thread: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct SignalState {
    caught: Option<Signal>,
    running: Option<Pid>,
}

impl Watch {
    /// Begins to watch.
    pub(crate) fn begin() -> io::Result<Self> {
        let default = default_action()?;
        let mut signals = Signals::new(TERMINATION_SIGNALS)?;
        let handle = signals.handle();
        let was_default = default.swap(false, Ordering::SeqCst);
        let state = Arc::<Mutex<SignalState>>::default();
        let shared = Arc::clone(&state);
        let thread = std::thread::spawn(move || {
            for signal in signals.forever().filter_map(|signal| Signal::try_from(signal).ok()) {
                let mut state = lock(&shared);
                state.caught.get_or_insert(signal);
                if let Some(group) = state.running {
                    // It may just have ended by itself.
                    let _ = killpg(group, Signal::SIGTERM);
                }
            }
        });
        Ok(Self { state, default, was_default, handle, thread: Some(thread) })
    }

    /// The first signal that has come.
    pub(crate) fn caught(&self) -> Option<Signal> {
        lock(&self.state).caught
    }

    /// Fails if a signal has arrived.
    pub(crate) fn check(&self) -> io::Result<()> {
        self.caught().map_or(Ok(()), |signal| Err(interrupted(signal)))
    }

    /// Starts `command` and lets `wait` wait for it. A signal ends it.
    pub(crate) fn run<T>(
        &self,
        command: &mut Command,
        wait: impl FnOnce(Child) -> io::Result<T>,
    ) -> io::Result<T> {
        let child = {
            let mut state = lock(&self.state);
            if let Some(signal) = state.caught {
                return Err(interrupted(signal));
            }
            let child = command.process_group(0).spawn()?;
            state.running = Some(Pid::from_raw(child.id().cast_signed()));
            child
        };
        let result = wait(child);
        lock(&self.state).running = None;
        result
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.default.store(self.was_default, Ordering::SeqCst);
        self.handle.close();
        if let Some(thread) = self.thread.take() {
            // The thread doesn't panic.
            let _ = thread.join();
        }
    }
}

/// Waits for the leader of a process group. After `timeout` it kills the group and returns `None`.
pub(crate) fn wait(mut child: Child, timeout: Duration) -> io::Result<Option<ExitStatus>> {
    let group = Pid::from_raw(child.id().cast_signed());
    let (send, ended) = mpsc::channel();
    std::thread::scope(|scope| {
        scope.spawn(move || send.send(child.wait()));
        let status = ended.recv_timeout(timeout).ok();
        if status.is_none() {
            // It may have just ended by itself.
            let _ = killpg(group, Signal::SIGKILL);
        }
        status.transpose()
    })
}

fn lock(state: &Mutex<SignalState>) -> MutexGuard<'_, SignalState> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

fn interrupted(signal: Signal) -> io::Error {
    io::Error::new(io::ErrorKind::Interrupted, signal.as_str())
}

/// The flag that enables the signals' default action. It is needed because handlers stay
/// registered.
fn default_action() -> io::Result<Arc<AtomicBool>> {
    static DEFAULT: OnceLock<Arc<AtomicBool>> = OnceLock::new();
    if let Some(default) = DEFAULT.get() {
        return Ok(Arc::clone(default));
    }
    let default = Arc::new(AtomicBool::new(true));
    for signal in TERMINATION_SIGNALS {
        signal_hook::flag::register_conditional_default(signal, Arc::clone(&default))?;
    }
    Ok(Arc::clone(DEFAULT.get_or_init(|| default)))
}
