//! Runs system calls and functions in the target process, on a thread that is blocked anyway.
//!
//! A [`ResumeFrame`] is written before the borrowed thread's registers change. Normally the patcher
//! restores the exact state, and the kernel restarts the interrupted system call. If the patcher is
//! killed, the thread restores itself from the frame.

mod function_calls;

use std::io;
use std::time::{Duration, Instant};

use suture_livepatch::arch::registers::{NO_SYSTEM_CALL, Registers};
use suture_livepatch::arch::resume_frame::{ResumeFrame, ThreadContext};
use suture_livepatch::dispatch::{self, Dispatch};
use suture_livepatch::image::{CALL_PENDING_OFFSET, Record};
use suture_livepatch::memory::Memory as _;
use suture_livepatch::outcome::Refusal;

use crate::arch::stubs::{self, BLOCK_LEN, Block, CALL_RETURNED_OFFSET, CALL_STUB_OFFSET};
use crate::memory::RemoteMemory;
use crate::sys::{self, Alarm};
use crate::tracee::{self, Stop, Tracee};
use function_calls::FunctionCalls;

/// Direction, trap and alignment-check flags, which must be clear when a function is entered.
const FLAGS_NOT_FOR_FUNCTIONS: u64 = 0x400 | 0x100 | 0x4_0000;
/// Synchronous signals, including `SIGSYS`. If one is raised while blocked, the kernel resets its
/// handler before delivery (kernel/signal.c, `force_sig_info_to_task`).
const FAULTS: [i32; 6] =
    [libc::SIGSEGV, libc::SIGBUS, libc::SIGFPE, libc::SIGILL, libc::SIGTRAP, libc::SIGSYS];
/// The signals that are blocked while a thread is borrowed.
const BLOCKED: u64 = {
    let (mut mask, mut index) = (u64::MAX, 0);
    while index < FAULTS.len() {
        mask &= !(1 << (FAULTS[index] - 1));
        index += 1;
    }
    mask
};
/// Length of the `syscall` instruction that precedes the resume code in the stub.
const SYSCALL_LEN: u64 = 2;
/// Timeout of a remote system call. None of them blocks.
const SYSTEM_CALL_MAX: Duration = Duration::from_secs(10);
/// A stopped target thread that runs remote calls. [`BorrowedThread::give_back`] restores it, or it
/// restores itself.
#[expect(clippy::struct_excessive_bools, reason = "each is about something else")]
pub(crate) struct BorrowedThread<'m> {
    memory: &'m RemoteMemory,
    tracee: Tracee,
    context: ThreadContext,
    moved: bool,
    /// Address of the patch image's flag that marks a pending call on this thread.
    pending_flag: Option<u64>,
    /// Whether syscall user dispatch may be on without the kernel reporting it (before Linux 6.4).
    may_dispatch: bool,
    /// Whether it is blocked in a 32-bit system call.
    is_32_bit: bool,
    /// Whether a remote function has invalidated the restart block of the interrupted system call.
    is_wait_forgotten: bool,
    _alarm: Alarm,
}

/// Where a thread may be borrowed from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BorrowFrom {
    /// Only when it is blocked in a system call or leaving one.
    Waiting,
    /// Also in user code. This is for remote system calls, which the target does not notice.
    Anywhere,
}

/// The result of a remote function call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Called {
    /// It returned this value.
    Returned(i64),
    /// It raised this signal, and the call was abandoned.
    Crashed(i32),
    /// It timed out. The thread finishes the function and then restores itself.
    StillRunning,
}

impl<'m> BorrowedThread<'m> {
    /// Borrows a thread that is in or just leaving a system call, or in user code if the caller
    /// allows that. Otherwise returns `Ok(None)`.
    pub(crate) fn take(
        memory: &'m RemoteMemory,
        tid: i32,
        from: BorrowFrom,
    ) -> Result<Option<Self>, Refusal> {
        let alarm = Alarm::begin().map_err(|error| failed(tid, "set a timer", &error))?;
        let seized = Tracee::seize(memory.pid(), tid).map_err(|error| failed(tid, "attach", &error))?;
        if !seized {
            return Ok(None);
        }
        let mut tracee = Tracee::new(tid);
        tracee.interrupt().map_err(|error| failed(tid, "interrupt", &error))?;
        let stop = tracee.wait_stopped()?;
        if stop != Stop::Event || !is_fit(&tracee, memory, from) {
            tracee.release().map_err(|error| failed(tid, "release", &error))?;
            return Ok(None);
        }
        let found = context_of(&tracee)
            .map_err(|error| failed(tid, "read the state of", &error))
            .and_then(|context| Ok((context, dispatch_of(tid)?)));
        let is_32_bit =
            tracee.registers.uses_restart_syscall() && sys::is_32_bit_call(tid, &tracee.registers);
        match found {
            Ok((context, (is_reported, dispatch))) => Ok(Some(Self {
                memory,
                tracee,
                is_32_bit,
                context: ThreadContext { dispatch, ..context },
                moved: false,
                pending_flag: None,
                may_dispatch: !is_reported,
                is_wait_forgotten: false,
                _alarm: alarm,
            })),
            Err(refusal) => {
                tracee.release().map_err(|error| failed(tid, "release", &error))?;
                Err(refusal)
            }
        }
    }

    /// Refuses a thread whose system calls do not go to the kernel. `stub` is that of
    /// [`Self::system_call`].
    pub(crate) fn check_dispatch(&mut self, stub: u64) -> Result<(), Refusal> {
        const SYS_GETPID: u64 = 39;
        if !self.may_dispatch {
            return Ok(());
        }
        let tried = self.system_call(stub, SYS_GETPID, [0; 6]);
        if self.tracee.stop == Some(Stop::Signal(libc::SIGSYS)) {
            return Err(Refusal::EmulatedCalls { thread: self.tid() });
        }
        tried.map(drop).map_err(|error| failed(self.tid(), "run a system call on", &error))
    }

    /// Whether the thread uses syscall user dispatch.
    pub(crate) fn is_dispatched(&self) -> bool {
        self.context.dispatch.is_some()
    }

    /// The thread.
    pub(crate) fn tid(&self) -> i32 {
        self.tracee.tid
    }

    /// Its registers as it was found.
    pub(crate) fn registers(&self) -> &Registers {
        &self.context.registers
    }

    /// Makes the thread run one system call from the stub at `stub`; returns what the kernel
    /// returned.
    pub(crate) fn system_call(&mut self, stub: u64, number: u64, arguments: [u64; 6]) -> io::Result<i64> {
        let frame = self.write_resume_frame(stub, false)?;
        let [rdi, rsi, rdx, r10, r8, r9] = arguments;
        self.redirect(
            &Registers {
                rip: stub,
                rsp: frame,
                rax: number,
                orig_rax: NO_SYSTEM_CALL,
                rdi,
                rsi,
                rdx,
                r10,
                r8,
                r9,
                ..self.context.registers
            },
            BLOCKED,
        )?;
        self.run_to_system_call()?;
        self.run_to_system_call()?;
        Ok(sys::registers(self.tracee.tid)?.rax as i64)
    }

    /// Leaves bytes on the thread's stack, below its resume frame, where they stay until it is
    /// given back.
    pub(crate) fn leave(&self, bytes: &[u8]) -> io::Result<u64> {
        // Do not rewrite the frame: the thread may have been redirected already.
        let top = self.resume_frame(0, false)?.address;
        let address = top.saturating_sub(bytes.len() as u64) & !15;
        self.memory.write(address, bytes)?;
        Ok(address)
    }

    /// Makes the thread run a function with two arguments on the call stack of `image`, which no
    /// other thread uses.
    pub(crate) fn function(
        &mut self,
        image: &Record,
        function: u64,
        arguments: [u64; 2],
        time: Duration,
    ) -> io::Result<Called> {
        let stub = image.text.start + CALL_STUB_OFFSET;
        let pending_flag = image.image.start + CALL_PENDING_OFFSET;
        let resume_frame = self.write_resume_frame(image.text.start, true)?;
        let block = Block { function, arguments, errno: image.errno, resume_frame, pending_flag };
        let block = self.write_block(image.call_stack.end, &block)?;
        self.memory.write(pending_flag, &1_u32.to_le_bytes())?;
        self.pending_flag = Some(pending_flag);
        let registers = Registers {
            rip: stub,
            rsp: block,
            rbx: block,
            rbp: 0,
            orig_rax: NO_SYSTEM_CALL,
            eflags: self.context.registers.eflags & !FLAGS_NOT_FOR_FUNCTIONS,
            ..self.context.registers
        };
        self.redirect(&registers, BLOCKED)?;
        let masks = [BLOCKED, self.context.signal_mask];
        let mut calls = FunctionCalls::new(self.memory, self.tracee.tid, masks);
        let called = self.follow_function(stub + CALL_RETURNED_OFFSET, block, time, &mut calls);
        self.is_wait_forgotten |= calls.is_wait_forgotten;
        called
    }

    fn follow_function(
        &mut self,
        returned: u64,
        block: u64,
        time: Duration,
        calls: &mut FunctionCalls<'_>,
    ) -> io::Result<Called> {
        let begun = Instant::now();
        let mut arrived = false;
        let mut deliver = 0;
        loop {
            sys::resume_to_system_call(self.tracee.tid, deliver)?;
            deliver = 0;
            match self.next_stop(begun, time)? {
                None => return self.leave_running(),
                Some(Stop::SystemCall) => {
                    let registers = sys::registers(self.tracee.tid)?;
                    let here = registers.rip == returned;
                    if here && arrived {
                        return Ok(Called::Returned(stubs::result(&self.block(block)?)));
                    }
                    arrived = here;
                    calls.see(&registers, begun + time)?;
                }
                Some(Stop::Signal(signal)) if sys::is_sent(self.tracee.tid)? => {
                    calls.defer_signal(signal)?;
                    deliver = signal;
                }
                Some(Stop::Signal(signal)) => {
                    if let Some((errno, was)) = stubs::errno(&self.block(block)?) {
                        self.memory.write(errno, &was.to_le_bytes())?;
                    }
                    return Ok(Called::Crashed(signal));
                }
                Some(Stop::Event | Stop::Clone(_)) => {}
                Some(Stop::Gone) => return Err(io::Error::from_raw_os_error(libc::ESRCH)),
            }
        }
    }

    fn block(&self, address: u64) -> io::Result<[u8; BLOCK_LEN as usize]> {
        let mut bytes = [0; BLOCK_LEN as usize];
        self.memory.read_exact(address, &mut bytes)?;
        Ok(bytes)
    }

    /// Detaches in the middle of the function. The stub restores the thread afterwards.
    fn leave_running(&mut self) -> io::Result<Called> {
        self.tracee.interrupt()?;
        // A blocking call of the function is restarted like any other.
        while self.tracee.wait_stopped().map_err(io::Error::other)? == Stop::SystemCall {
            sys::resume(self.tracee.tid, 0)?;
        }
        (self.moved, self.pending_flag) = (false, None);
        self.tracee.release()?;
        Ok(Called::StillRunning)
    }

    /// Restores the exact state of the thread and detaches.
    pub(crate) fn give_back(mut self) -> io::Result<()> {
        self.restore()
    }

    fn restore(&mut self) -> io::Result<()> {
        if self.tracee.stop.is_none() {
            return Ok(());
        }
        if self.moved {
            self.reach_event_stop()?;
            // With this order the thread still restores itself if the patcher is killed in between.
            sys::set_extended_state(self.tracee.tid, &self.context.extended)?;
            sys::set_signal_mask(self.tracee.tid, self.context.signal_mask)?;
            if let Some(dispatch) = self.context.dispatch {
                sys::set_dispatch(self.tracee.tid, dispatch.to_set())?;
            }
            if self.is_wait_forgotten {
                self.context.registers.begin_anew();
            }
            sys::set_registers(self.tracee.tid, &self.context.registers)?;
            self.moved = false;
        }
        if let Some(pending_flag) = self.pending_flag.take() {
            self.memory.write(pending_flag, &0_u32.to_le_bytes())?;
        }
        self.tracee.release()
    }

    /// The kernel checks for a system call restart only when the thread leaves an event stop.
    fn reach_event_stop(&mut self) -> io::Result<()> {
        if self.tracee.stop == Some(Stop::Event) {
            return Ok(());
        }
        sys::interrupt(self.tracee.tid)?;
        sys::resume(self.tracee.tid, 0)?;
        let begun = Instant::now();
        loop {
            match self.next_stop(begun, SYSTEM_CALL_MAX)? {
                Some(Stop::Event) => return Ok(()),
                Some(Stop::Gone) => return Err(io::Error::from_raw_os_error(libc::ESRCH)),
                Some(_) => sys::resume(self.tracee.tid, 0)?,
                None => return Err(io::Error::from_raw_os_error(libc::ETIMEDOUT)),
            }
        }
    }

    /// Builds the resume frame for the code after the system call at `stub`.
    ///
    /// A thread that uses it restarts its call by the 64-bit number, if there is one. No tracer can
    /// then check whether a sleeping function invalidated the restart block. In that case the
    /// original call starts over, if its number is known.
    fn resume_frame(&self, stub: u64, may_sleep: bool) -> io::Result<ResumeFrame> {
        let mut context = self.context.clone();
        if self.is_32_bit || may_sleep && !context.registers.was_continued() {
            context.registers.begin_anew();
        }
        ResumeFrame::new(&context, stub.wrapping_add(SYSCALL_LEN))
            .ok_or_else(|| io::Error::other("the thread has no room on its stack"))
    }

    /// Writes the resume frame to the thread's stack and returns its address.
    fn write_resume_frame(&self, stub: u64, may_sleep: bool) -> io::Result<u64> {
        let frame = self.resume_frame(stub, may_sleep)?;
        self.memory.write(frame.address, &frame.bytes)?;
        Ok(frame.address)
    }

    /// Writes the extended state at the top of a stack and the block below it. The stack below the
    /// returned address is free and aligned for a call.
    fn write_block(&self, top: u64, block: &Block) -> io::Result<u64> {
        let extended = top.saturating_sub(self.context.extended.len() as u64) & !(BLOCK_LEN - 1);
        let address = extended.saturating_sub(BLOCK_LEN);
        self.memory.write(extended, &self.context.extended)?;
        self.memory.write(address, &block.bytes())?;
        Ok(address)
    }

    /// Replaces the thread's registers, then blocks signals. Only this order ensures that the
    /// thread reaches the instruction that unblocks them.
    fn redirect(&mut self, registers: &Registers, blocked: u64) -> io::Result<()> {
        self.moved = true;
        sys::set_registers(self.tracee.tid, registers)?;
        if self.context.dispatch.is_some() {
            sys::set_dispatch(self.tracee.tid, Dispatch::default())?;
        }
        sys::set_signal_mask(self.tracee.tid, blocked)
    }

    fn run_to_system_call(&mut self) -> io::Result<()> {
        let begun = Instant::now();
        let mut later = 0;
        loop {
            sys::resume_to_system_call(self.tracee.tid, later)?;
            later = 0;
            match self.next_stop(begun, SYSTEM_CALL_MAX)? {
                Some(Stop::SystemCall) => return Ok(()),
                Some(Stop::Event | Stop::Clone(_)) => {}
                // Sent by a process. The kernel keeps a signal that is blocked when it is to be
                // delivered.
                Some(Stop::Signal(signal)) if sys::is_sent(self.tracee.tid)? => {
                    sys::set_signal_mask(self.tracee.tid, BLOCKED | 1 << (signal - 1))?;
                    later = signal;
                }
                Some(Stop::Signal(signal)) => {
                    return Err(io::Error::other(format!("the injected call raised signal {signal}")));
                }
                Some(Stop::Gone) => return Err(io::Error::from_raw_os_error(libc::ESRCH)),
                None => return Err(io::Error::from_raw_os_error(libc::ETIMEDOUT)),
            }
        }
    }

    /// The next stop, or `None` if there is none in time.
    fn next_stop(&mut self, begun: Instant, time: Duration) -> io::Result<Option<Stop>> {
        self.tracee.stop = None;
        loop {
            if let Some(status) = sys::wait(self.tracee.tid, true)? {
                let stop = tracee::decode(self.tracee.tid, status)?;
                self.tracee.stop = Some(stop);
                return Ok(Some(stop));
            }
            if begun.elapsed() > time {
                return Ok(None);
            }
        }
    }
}

impl Drop for BorrowedThread<'_> {
    fn drop(&mut self) {
        // The thread is still borrowed here only if an error is already being returned. If
        // restoring fails, the thread restores itself when the tracer thread exits.
        if let Err(error) = self.restore() {
            tracing::warn!(tid = self.tracee.tid, %error, "could not restore a borrowed thread; it resumes by itself");
        }
    }
}

/// Whether the thread can be borrowed. It is found at a system call exit if its process was stopped
/// just then. Restartable sequences contain no system calls, so only other positions are checked
/// for one.
fn is_fit(tracee: &Tracee, memory: &RemoteMemory, from: BorrowFrom) -> bool {
    let registers = &tracee.registers;
    if registers.in_system_call() || registers.at_end_of_system_call() {
        return true;
    }
    from == BorrowFrom::Anywhere && !in_restartable_sequence(tracee, memory)
}

/// Whether the thread is in a restartable sequence, assuming yes if unknown. An interruption must
/// abort the sequence, but the kernel would not notice a remote call.
fn in_restartable_sequence(tracee: &Tracee, memory: &RemoteMemory) -> bool {
    match sys::restartable_sequence(tracee.tid) {
        Ok(Some(pointer)) => !matches!(memory.read_u64(pointer), Ok(0)),
        Ok(None) => false,
        Err(_) => true,
    }
}

fn context_of(tracee: &Tracee) -> io::Result<ThreadContext> {
    Ok(ThreadContext {
        registers: tracee.registers,
        extended: sys::extended_state(tracee.tid)?,
        signal_mask: sys::signal_mask(tracee.tid)?,
        dispatch: None,
    })
}

/// Whether the kernel reports syscall user dispatch, and the thread's setting. Refuses a setting
/// that could not be restored.
fn dispatch_of(tid: i32) -> Result<(bool, Option<Dispatch>), Refusal> {
    match sys::dispatch(tid) {
        Ok(Dispatch { mode: dispatch::OFF, .. }) => Ok((true, None)),
        Ok(found) => match sys::set_dispatch(tid, found.to_set()) {
            Ok(()) => Ok((true, Some(found))),
            Err(_) => Err(Refusal::EmulatedCalls { thread: tid }),
        },
        Err(error) if error.raw_os_error() == Some(libc::ESRCH) => Err(Refusal::Gone),
        Err(_) => Ok((false, None)),
    }
}

fn failed(tid: i32, what: &str, error: &io::Error) -> Refusal {
    match error.raw_os_error() {
        Some(libc::EPERM | libc::EACCES) => Refusal::NoPermission {
            what: format!("{what} thread {tid}"),
            missing: "CAP_SYS_PTRACE, or kernel.yama.ptrace_scope".to_owned(),
        },
        Some(libc::ESRCH) => Refusal::Gone,
        _ => Refusal::System { what: format!("{what} thread {tid}"), error: error.to_string() },
    }
}
