//! Remote calls that are still running after their patcher has gone.
//!
//! A patcher that is killed or times out can leave a borrowed thread in a hook. The thread restores
//! itself once the hook returns. Until then the image's call stack, code and data are in use. No
//! other call may run there, and the image may not be refilled.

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

/// Waits until no remote call into this patch image is pending.
///
/// # Errors
/// [`Refusal::Busy`] if one is still pending at the deadline.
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
            // The patcher was killed after the call, when the thread was already restored.
            return target.memory.write(word, &[0; 4]).map_err(failed);
        };
        if deadline::is_over(deadline) {
            return Err(busy(target, &thread));
        }
        std::thread::sleep(RETRY);
    }
}

/// Finds the thread on the call stack of a patch image. Running threads are stopped briefly for the
/// check.
fn thread_on_call_stack(target: &TargetProcess, image: &Record) -> Result<Option<Tracee>, Refusal> {
    for tid in proc::threads(target.pid).map_err(|_| Refusal::Gone)? {
        let sleeps_elsewhere = proc::ThreadPosition::of(target.pid, tid)
            .is_some_and(|place| !image.call_stack.contains(place.stack_pointer));
        if sleeps_elsewhere || proc::is_kernel_worker(target.pid, tid) {
            continue;
        }
        let failed = |error: std::io::Error| access::refused(tid, &error);
        let _alarm = Alarm::begin().map_err(failed)?;
        if !Tracee::seize(target.pid, tid).map_err(failed)? {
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
