//! Running system calls and functions inside the target, on a thread that waits in the kernel anyway.
//!
//! A borrowed thread has its resume frame laid before its registers are touched ([`ResumeFrame`]). Normally the
//! patcher gives everything back itself, to the bit, and the kernel then restarts the interrupted system
//! call as if nothing had been. A patcher killed on the way is not needed for that.

mod function_calls;
mod stubs;

use std::io;
use std::time::{Duration, Instant};

use suture_livepatch::dispatch::{self, Dispatch};
use suture_livepatch::image::{CALL_PENDING_OFFSET, Record};
use suture_livepatch::memory::Memory as _;
use suture_livepatch::outcome::Refusal;
use suture_livepatch::registers::{NO_SYSTEM_CALL, Registers};
use suture_livepatch::resume_frame::{ResumeFrame, ThreadContext};

use crate::memory::RemoteMemory;
use crate::sys::{self, Alarm};
use crate::tracee::{self, Stop, Tracee};
use function_calls::FunctionCalls;
use stubs::{BLOCK_LEN, Block, CALL_RETURNED_OFFSET, CALL_STUB_OFFSET};

pub(crate) use stubs::{prelude, system_call_stub};

/// Direction, trap and alignment-check flags, which must be clear when a function is entered.
const FLAGS_NOT_FOR_FUNCTIONS: u64 = 0x400 | 0x100 | 0x4_0000;
/// Signals that an instruction raises, a system call among them (`SIGSYS`): if one of them is blocked, the kernel takes the program's
/// handler away before it delivers it (kernel/signal.c, `force_sig_info_to_task`).
const FAULTS: [i32; 6] =
    [libc::SIGSEGV, libc::SIGBUS, libc::SIGFPE, libc::SIGILL, libc::SIGTRAP, libc::SIGSYS];
/// The signals that wait while a thread is borrowed.
const BLOCKED: u64 = {
    let (mut mask, mut index) = (u64::MAX, 0);
    while index < FAULTS.len() {
        mask &= !(1 << (FAULTS[index] - 1));
        index += 1;
    }
    mask
};
/// Length of the instruction in front of the resume frame in the stub of system calls.
const SYSCALL_LEN: u64 = 2;
/// How long an injected system call may take; it is none that waits for anything.
const SYSTEM_CALL_MAX: Duration = Duration::from_secs(10);
/// A stopped thread of the target that runs something for us. Given back by [`BorrowedThread::give_back`], or by itself.
#[expect(clippy::struct_excessive_bools, reason = "each is about something else")]
pub(crate) struct BorrowedThread<'m> {
    memory: &'m RemoteMemory,
    tracee: Tracee,
    context: ThreadContext,
    moved: bool,
    /// The word in the patch image that says that a function is under way on this thread.
    pending_flag: Option<u64>,
    /// Whether the program may answer system calls itself and the kernel does not tell (before Linux 6.4).
    may_dispatch: bool,
    /// Whether it waits in a call of the table of 32-bit programs.
    is_32_bit: bool,
    /// Whether a function has made the kernel forget how to continue what the thread waits for.
    is_wait_forgotten: bool,
    _alarm: Alarm,
}

/// Where a thread may be borrowed from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BorrowFrom {
    /// Only from the kernel: from a wait there, or at the end of a call.
    Waiting,
    /// From anywhere in its own code too: for system calls, of which the program notices nothing.
    Anywhere,
}

/// What became of an injected function.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Called {
    /// It came back with this.
    Returned(i64),
    /// It raised this signal; the thread was taken back from it.
    Crashed(i32),
    /// It had not come back in time; the thread goes on with it and then comes patch image by itself.
    StillRunning,
}

impl<'m> BorrowedThread<'m> {
    /// Borrows a thread, if it waits in a system call or has just ended one or, should that be enough, runs its own
    /// code. `Ok(None)` if it does anything else just now.
    pub(crate) fn take(
        memory: &'m RemoteMemory,
        tid: i32,
        from: BorrowFrom,
    ) -> Result<Option<Self>, Refusal> {
        let alarm = Alarm::begin().map_err(|error| failed(tid, "set a timer", &error))?;
        let seized = Tracee::seize(tid).map_err(|error| failed(tid, "attach", &error))?;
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
        let is_32_bit = tracee.registers.is_to_be_continued() && sys::is_32_bit_call(tid, &tracee.registers);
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

    /// Refuses a thread whose system calls do not go to the kernel. `stub` is that of [`Self::system_call`].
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

    /// Whether the program answers system calls of the thread itself.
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

    /// Makes the thread run one system call from the stub at `stub`; gives what the kernel returned.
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

    /// Leaves bytes on the thread's stack, below its resume frame, where they stay until it is given back.
    pub(crate) fn leave(&self, bytes: &[u8]) -> io::Result<u64> {
        // Where it leads is not changed: the thread may have been sent away already.
        let top = self.resume_frame(0, false)?.address;
        let address = top.saturating_sub(bytes.len() as u64) & !15;
        self.memory.write(address, bytes)?;
        Ok(address)
    }

    /// Makes the thread run a function with two arguments on the call stack of `patch image`, which no other thread uses.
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
                    calls.put_off(signal)?;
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

    /// Detaches in the middle of the function: the stub brings the thread patch image.
    fn leave_running(&mut self) -> io::Result<Called> {
        self.tracee.interrupt()?;
        // What the function waits for goes on like any other wait.
        while self.tracee.wait_stopped().map_err(io::Error::other)? == Stop::SystemCall {
            sys::resume(self.tracee.tid, 0)?;
        }
        (self.moved, self.pending_flag) = (false, None);
        self.tracee.release()?;
        Ok(Called::StillRunning)
    }

    /// Puts the thread back where it was, to the bit, and lets it go.
    pub(crate) fn give_back(mut self) -> io::Result<()> {
        self.restore()
    }

    fn restore(&mut self) -> io::Result<()> {
        if self.tracee.stop.is_none() {
            return Ok(());
        }
        if self.moved {
            self.reach_event_stop()?;
            // In this order: killed in between, the thread still walks patch image by itself.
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

    /// Only when it leaves an event stop does the kernel look whether a system call is to be restarted.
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

    /// The resume frame, behind the system call at `stub`.
    ///
    /// A thread that goes it continues its wait by the number that 64-bit programs have for that, if any. And nobody sees then whether
    /// the kernel still knows that wait after a function that may have slept: it begins anew, if its own number is known.
    fn resume_frame(&self, stub: u64, may_sleep: bool) -> io::Result<ResumeFrame> {
        let mut context = self.context.clone();
        if self.is_32_bit || may_sleep && !context.registers.was_continued() {
            context.registers.begin_anew();
        }
        ResumeFrame::new(&context, stub.wrapping_add(SYSCALL_LEN))
            .ok_or_else(|| io::Error::other("the thread has no room on its stack"))
    }

    /// Puts it on the thread's stack; gives where.
    fn write_resume_frame(&self, stub: u64, may_sleep: bool) -> io::Result<u64> {
        let frame = self.resume_frame(stub, may_sleep)?;
        self.memory.write(frame.address, &frame.bytes)?;
        Ok(frame.address)
    }

    /// Puts the extended state at the top of a stack, and the block below it; what is below its address is free and aligned
    /// for a function.
    fn write_block(&self, top: u64, block: &Block) -> io::Result<u64> {
        let extended = top.saturating_sub(self.context.extended.len() as u64) & !(BLOCK_LEN - 1);
        let address = extended.saturating_sub(BLOCK_LEN);
        self.memory.write(extended, &self.context.extended)?;
        self.memory.write(address, &block.bytes())?;
        Ok(address)
    }

    /// From here on the registers are not the thread's own. Signals are blocked after the registers are
    /// set, not before: only then is the thread on its way to the instruction that unblocks them.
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
                // Sent by a process. The kernel keeps a signal that is blocked when it is to be delivered.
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
        // Reached with a thread still on loan only when an error is on its way to the user already; what
        // can't be restored here is restored by the thread itself when the patcher's thread ends.
        if let Err(error) = self.restore() {
            tracing::warn!(tid = self.tracee.tid, %error, "could not give a thread back; it returns by itself");
        }
    }
}

/// At the end of a call a thread is found when its process was stopped just then. No restartable sequence may
/// contain a call, so that only elsewhere one has to be looked for.
fn is_fit(tracee: &Tracee, memory: &RemoteMemory, from: BorrowFrom) -> bool {
    let registers = &tracee.registers;
    if registers.in_system_call() || registers.at_end_of_system_call() {
        return true;
    }
    from == BorrowFrom::Anywhere && !in_restartable_sequence(tracee, memory)
}

/// A restartable sequence ends early when its thread leaves it for anything; the kernel would not see that we
/// had been in between. Where nothing can be learned about it, it is assumed.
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

/// Which system calls of a thread the program answers itself, if any, and whether the kernel tells that. Refused if that could not be
/// set again.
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
