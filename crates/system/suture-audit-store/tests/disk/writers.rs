//! One writer at a time.

use std::sync::mpsc::channel;
use std::time::Duration;

use suture_audit_store::{Log, Reader, lock_within};

use crate::support::{Key, append, create};

/// A second writer waits until the first is done, and then goes on behind it.
#[test]
fn a_second_writer_waits() {
    let here = tempfile::tempdir().unwrap();
    let mut first = create(here.path());
    let (at_the_door, opened) = channel();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            at_the_door.send(()).unwrap();
            let mut second = Log::open(here.path(), &Key::new()).unwrap();
            assert_eq!(second.size(), 7);
            append(&mut second, 1).unwrap();
        });
        opened.recv().unwrap();
        append(&mut first, 7).unwrap();
        drop(first);
    });
    assert_eq!(Reader::open(here.path()).unwrap().size(), 8);
}

/// A waiter that times out leaves the lock to others.
#[test]
fn a_lock_is_not_waited_for_for_ever() {
    let here = tempfile::NamedTempFile::new().unwrap();
    let open = || std::fs::File::open(here.path()).unwrap();
    let holder = lock_within(open(), Duration::ZERO).unwrap().unwrap();
    assert!(lock_within(open(), Duration::ZERO).unwrap().is_none());
    assert!(lock_within(open(), Duration::from_millis(20)).unwrap().is_none());
    drop(holder);
    assert!(lock_within(open(), Duration::from_mins(1)).unwrap().is_some());
}
