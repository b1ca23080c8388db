//! Group commit: entries that arrive during a write share the next batch.
//!
//! A sync costs the same for one entry as for a thousand, so entries get cheaper under load. One
//! waiting thread, the leader, writes the batch. It then passes leadership to a thread of the next
//! batch.

use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use suture_audit_log::{Draft, Signer, Time};

use crate::batch::BATCH_ENTRIES_MAX;
use crate::error::Error;
use crate::log::Log;

/// A log that many threads append to.
pub struct SharedLog<S> {
    queue: Mutex<Queue>,
    writer: Mutex<(Log, S)>,
}

#[derive(Default)]
struct Queue {
    waiting: Vec<Waiting>,
    /// Whether a leader is active. It will wake the waiting threads.
    is_led: bool,
}

struct Waiting {
    draft: Draft,
    sender: SyncSender<Message>,
}

/// A message to a waiting thread.
enum Message {
    /// Number of the entry, which is on the disk; or why it is not in the log.
    Written(Result<u64, Arc<Error>>),
    /// The thread must write the next batch.
    Lead,
}

/// A waiter receives at most two messages: `Lead` and its result.
const MESSAGES_MAX: usize = 2;

impl<S: Signer> SharedLog<S> {
    /// Shares `log`, which signs with `signer`.
    pub fn new(log: Log, signer: S) -> Self {
        Self { queue: Mutex::default(), writer: Mutex::new((log, signer)) }
    }

    /// Appends an entry and returns its index once it is durable. `now` is called when the batch is
    /// formed.
    ///
    /// # Errors
    /// The draft is invalid, or the write failed. A write error goes to every thread in the batch.
    pub fn append(&self, draft: Draft, now: impl Fn() -> Time) -> Result<u64, Arc<Error>> {
        let (sender, answer) = sync_channel(MESSAGES_MAX);
        let is_led = {
            let mut queue = lock_ignoring_poison(&self.queue);
            queue.waiting.push(Waiting { draft, sender });
            std::mem::replace(&mut queue.is_led, true)
        };
        let mut next = if is_led { answer.recv().ok() } else { Some(Message::Lead) };
        if matches!(next, Some(Message::Lead)) {
            self.lead(now);
            next = answer.recv().ok();
        }
        match next {
            Some(Message::Written(result)) => result,
            // The leader panicked.
            Some(Message::Lead) | None => Err(Arc::new(Error::Poisoned)),
        }
    }

    /// Returns the number of threads queued for the next batch.
    pub fn waiting(&self) -> usize {
        lock_ignoring_poison(&self.queue).waiting.len()
    }

    /// The log, when nobody appends any more.
    pub fn into_log(self) -> Log {
        self.writer.into_inner().unwrap_or_else(PoisonError::into_inner).0
    }

    /// Writes a batch for all who wait.
    fn lead(&self, now: impl Fn() -> Time) {
        let _leading = Leading(&self.queue);
        let batch: Vec<Waiting> = {
            let mut queue = lock_ignoring_poison(&self.queue);
            let len = queue.waiting.len().min(BATCH_ENTRIES_MAX);
            queue.waiting.drain(..len).collect()
        };
        let (log, signer) = &mut *lock_ignoring_poison(&self.writer);
        write(log, signer, now(), &batch);
    }
}

/// Passes leadership to a waiting thread on drop, even during a panic.
struct Leading<'q>(&'q Mutex<Queue>);

impl Drop for Leading<'_> {
    fn drop(&mut self) {
        let mut queue = lock_ignoring_poison(self.0);
        match queue.waiting.first() {
            // The send cannot fail: the channel has room and the receiver is waiting.
            Some(next) => drop(next.sender.try_send(Message::Lead)),
            None => queue.is_led = false,
        }
    }
}

fn lock_ignoring_poison<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Writes the valid drafts. An invalid draft fails alone.
fn write<S: Signer>(log: &mut Log, signer: &S, now: Time, batch: &[Waiting]) {
    let mut good = Vec::with_capacity(batch.len());
    for waiting in batch {
        match waiting.draft.at(now).encode() {
            Ok(_) => good.push(waiting),
            Err(why) => reply(waiting, Err(Arc::new(why.into()))),
        }
    }
    let drafts: Vec<Draft> = good.iter().map(|waiting| waiting.draft.clone()).collect();
    match log.append(now, &drafts, signer) {
        Ok(appended) => {
            for (waiting, index) in good.iter().zip(appended.first..) {
                reply(waiting, Ok(index));
            }
        }
        Err(error) => {
            let error = Arc::new(error);
            for waiting in good {
                reply(waiting, Err(Arc::clone(&error)));
            }
        }
    }
}

fn reply(waiting: &Waiting, result: Result<u64, Arc<Error>>) {
    // The send cannot fail: the channel has room and the receiver is waiting.
    let _ = waiting.sender.try_send(Message::Written(result));
}
