//! The store against real databases.

mod both;
mod certificates;
mod cluster;
mod postgres;
mod sqlite;

use std::time::{Duration, Instant};

use suture_server::database::{Lease, Store, Term};

/// No test outlasts a lease of this length.
const HOUR: Duration = Duration::from_hours(1);

/// Opens the store, and takes the lease at the first attempt.
fn leader(location: &str, holder: &str) -> (Store, Term) {
    let mut store = Store::open(location).unwrap();
    let term = lead(&mut store, holder, HOUR);
    (store, term)
}

#[track_caller]
fn lead(store: &mut Store, holder: &str, life: Duration) -> Term {
    match store.lease(holder, &format!("{holder}:7443"), life) {
        Ok(Lease::Mine(term)) => term,
        other => panic!("{holder} doesn't lead: {other:?}"),
    }
}

/// One entry for each letter.
fn entries(letters: &str) -> Vec<Vec<u8>> {
    letters.bytes().map(|letter| vec![letter]).collect()
}

#[track_caller]
fn assert_log(store: &mut Store, letters: &str, checkpoint: &str) {
    assert_eq!(store.entries(0, usize::MAX), Ok(entries(letters)));
    assert_eq!(store.checkpoint().unwrap().as_deref(), Some(checkpoint));
}

#[track_caller]
fn assert_refused(location: &str, expected: &str) {
    let error = Store::open(location).err().expect(location).to_string();
    assert!(error.contains(expected) && !error.contains(cluster::PASSWORD), "{location}: {error}");
}

#[track_caller]
fn wait_until(mut condition: impl FnMut() -> bool) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < Duration::from_mins(2), "it never happened");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// The command line that runs the current test in another process.
fn this_test() -> [std::ffi::OsString; 3] {
    [std::env::current_exe().unwrap().into(), "--exact".into(), std::thread::current().name().unwrap().into()]
}
