//! Calls that a patcher has begun in the process and did not live to see the end of.
//!
//! A patcher that is killed, or that has waited long enough, leaves a thread behind in a function of the patch, a hook; the thread
//! comes patch image by itself, but not before the function has returned. Until then the call stack of that patch image is taken, and
//! the code and data of the patch are in use: nothing may be called there, and the patch image may not be filled again.

use std::time::{Duration, Instant};

use suture_livepatch::image::{CALL_PENDING_OFFSET, Record};
use suture_livepatch::memory::Memory as _;
use suture_livepatch::outcome::Refusal;

use crate::address_space::AddressSpace;
use crate::sys::Alarm;
use crate::target::TargetProcess;
use crate::tracee::{Stop, Tracee};
use crate::{access, deadline, proc};

const RETRY: Duration = Duration::from_millis(2);

/// Waits until no thread is in a function of this patch image that a patcher has called.
///
/// # Errors
/// [`Refusal::Busy`] if one is at the deadline.
pub(crate) fn wait_for_return(
    target: &TargetProcess,
    image: &Record,
    deadline: Instant,
) -> Result<(), Refusal> {
    let word = image.image.start + CALL_PENDING_OFFSET;
    let failed = |error: std::io::Error| access::refused(target.pid, &error);
    let mut bytes = [0; 4];
    loop {
        target.memory.read(word, &mut bytes).map_err(|_| Refusal::Gone)?;
        if bytes == [0; 4] {
            return Ok(());
        }
        let Some(thread) = thread_on_call_stack(target, image)? else {
            // The patcher was killed behind the call, when the thread was patch image already.
            return target.memory.write(word, &[0; 4]).map_err(failed);
        };
        if deadline::is_over(deadline) {
            return Err(busy(target, &thread));
        }
        std::thread::sleep(RETRY);
    }
}

/// The thread that runs on the call stack of a patch image, stopped and let go to find out if it does not sleep.
fn thread_on_call_stack(target: &TargetProcess, image: &Record) -> Result<Option<Tracee>, Refusal> {
    for tid in proc::threads(target.pid).map_err(|_| Refusal::Gone)? {
        let sleeps_elsewhere = proc::ThreadPosition::of(target.pid, tid)
            .is_some_and(|place| !image.call_stack.contains(place.stack_pointer));
        if sleeps_elsewhere || proc::is_kernel_worker(target.pid, tid) {
            continue;
        }
        let failed = |error: std::io::Error| access::refused(tid, &error);
        let _alarm = Alarm::begin().map_err(failed)?;
        if !Tracee::seize(tid).map_err(failed)? {
            continue;
        }
        let mut tracee = Tracee::new(tid);
        tracee.interrupt().map_err(failed)?;
        let is_there = tracee.wait_stopped()? != Stop::Gone;
        tracee.release().map_err(failed)?;
        if is_there && image.call_stack.contains(tracee.registers.rsp) {
            return Ok(Some(tracee));
        }
    }
    Ok(None)
}

fn busy(target: &TargetProcess, thread: &Tracee) -> Refusal {
    let address_space = AddressSpace::examined(target);
    let stack = address_space.unwinder().unwind(&thread.registers, &target.memory);
    Refusal::Busy {
        thread: thread.tid,
        thread_name: proc::name(thread.tid),
        function: "a hook that an earlier operation has called".to_owned(),
        is_first: false,
        stack: address_space.stack_text(target, &stack),
    }
}
