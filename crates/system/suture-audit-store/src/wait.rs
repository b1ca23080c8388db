//! Fair file locking with a timeout.
//!
//! A blocking `flock` queues in the kernel in arrival order, whereas polling can starve a waiter.
//! It has no timeout, so a separate thread makes the call.

use std::fs::{File, TryLockError};
use std::io;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

/// Takes an exclusive `flock` on `file`. Returns `None` if `limit` expires first.
///
/// # Errors
/// It can't be locked.
pub fn lock_within(file: File, limit: Duration) -> io::Result<Option<File>> {
    match file.try_lock() {
        Ok(()) => return Ok(Some(file)),
        Err(TryLockError::WouldBlock) if !limit.is_zero() => {}
        Err(TryLockError::WouldBlock) => return Ok(None),
        Err(TryLockError::Error(error)) => return Err(error),
    }
    let (sender, receiver) = channel();
    std::thread::Builder::new().spawn(move || {
        let locked = loop {
            match file.lock() {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                locked => break locked,
            }
        };
        // If nobody waits any more, the file is closed here, which unlocks it.
        let _ = sender.send(locked.map(|()| file));
    })?;
    match receiver.recv_timeout(limit) {
        Ok(locked) => locked.map(Some),
        Err(RecvTimeoutError::Timeout) => Ok(None),
        Err(RecvTimeoutError::Disconnected) => Err(io::ErrorKind::Other.into()),
    }
}
