//! What SQLite and PostgreSQL must do alike.

use std::process::Command;
use std::sync::Barrier;
use std::time::Duration;
use std::{env, io, thread};

use suture_server::database::{Error, Lease, Store, Term};

use crate::cluster::Cluster;
use crate::{HOUR, assert_log, entries, lead, leader, this_test};

macro_rules! on_both {
    ($($check:ident,)*) => {$(
        mod $check {
            #[test]
            fn sqlite() {
                super::on_sqlite(super::$check);
            }

            #[test]
            fn postgres() {
                super::$check(&super::Cluster::start().url());
            }
        }
    )*};
}

on_both! {
    the_log_only_grows,
    any_bytes_come_back,
    only_the_latest_term_writes,
    one_of_many_first_servers_leads,
}

fn on_sqlite(check: fn(&str)) {
    check(tempfile::tempdir().unwrap().path().join("fleet.db").to_str().unwrap());
}

fn the_log_only_grows(location: &str) {
    let (mut store, term) = leader(location, "a");
    assert_eq!((store.entries(0, 9), store.checkpoint()), (Ok(vec![]), Ok(None)));
    for (first, letters, checkpoint) in
        [(0, "", "0"), (0, "ab", "2"), (0, "ab", "2"), (1, "bcd", "4"), (0, "ab", "2")]
    {
        store.append(term, first, &entries(letters), checkpoint).unwrap();
    }
    for (first, letters) in [(5, "f"), (5, ""), (0, "x"), (2, "cxe"), (u64::MAX, "xy")] {
        assert_eq!(store.append(term, first, &entries(letters), "wrong"), Err(Error::Diverged));
    }
    assert_eq!(store.entries(1, 2), Ok(entries("bc")));
    assert_eq!((store.entries(u64::MAX, 2), store.entries(0, 0)), (Ok(vec![]), Ok(vec![])));
    drop(store);
    assert_log(&mut Store::open(location).unwrap(), "abcd", "4");
}

fn any_bytes_come_back(location: &str) {
    let (mut store, term) = leader(location, "o'brien");
    let (key, values) = ("k'\0é", [noise(4 << 20), vec![], vec![0, 255, b'\\']]);
    assert_eq!(store.get(key), Ok(None));
    for value in &values {
        store.put(term, key, value).unwrap();
        assert_eq!(store.get(key).unwrap().as_ref(), Some(value));
    }
    store.append(term, 0, &values, "3\n\n— key\n").unwrap();
    assert_eq!(store.entries(0, 3).unwrap(), values);
    assert_eq!(store.checkpoint().unwrap().unwrap(), "3\n\n— key\n");
}

fn only_the_latest_term_writes(location: &str) {
    let (mut old, first) = leader(location, "a");
    assert_eq!(lead(&mut old, "a", Duration::ZERO), first);
    assert_eq!(lead(&mut old, "a", HOUR), first, "the lease had expired, but nobody took it");
    Store::open(location).unwrap().append(first, 0, &entries("a"), "1").unwrap();
    old.release(first).unwrap();
    assert_eq!(old.put(first, "key", b"late"), Err(Error::Fenced));

    let (mut new, second) = leader(location, "b");
    assert!(second > first);
    for stale in [first, Term { timeline: 7, ..second }, Term { epoch: u64::MAX, ..second }] {
        assert_eq!(old.append(stale, 1, &entries("x"), "wrong"), Err(Error::Fenced));
        assert_eq!(old.put(stale, "key", b"late"), Err(Error::Fenced));
        old.release(stale).unwrap();
    }
    new.append(second, 1, &entries("b"), "2").unwrap();
    assert_log(&mut old, "ab", "2");
    assert_eq!(new.get("key"), Ok(None));
}

fn one_of_many_first_servers_leads(location: &str) {
    let (names, together) = (["a", "b", "c", "d", "e", "f"], &Barrier::new(6));
    let start = |name| {
        together.wait();
        let mut store = Store::open(location).unwrap();
        (name, store.lease(name, name, HOUR), store)
    };
    let servers = thread::scope(|scope| {
        names.map(|name| scope.spawn(move || start(name))).map(|server| server.join().unwrap())
    });
    let (leaders, others): (Vec<_>, _) =
        servers.iter().partition(|(_, lease, _)| matches!(lease, Ok(Lease::Mine(_))));
    assert_eq!(leaders.len(), 1);
    for (_, lease, _) in others {
        let follows = *lease == Ok(Lease::Other { address: leaders[0].0.into() });
        assert!(follows || matches!(lease, Err(Error::InUse(_))), "{lease:?}");
    }
}

#[test]
fn a_write_to_a_full_disk_fails_whole_and_can_be_repeated() {
    if env::var_os("ON_SMALL_DISK").is_some() {
        on_sqlite(fill_the_disk);
        return fill_the_disk(&Cluster::start().url());
    }
    let disk = tempfile::tempdir().unwrap();
    let mut sandbox = Command::new("bwrap");
    sandbox.args(["--dev-bind", "/", "/", "--size", "64000000", "--tmpfs"]).arg(disk.path());
    let output =
        sandbox.args(this_test()).env("TMPDIR", disk.path()).env("ON_SMALL_DISK", "").output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
}

fn fill_the_disk(location: &str) {
    let (mut store, term) = leader(location, "a");
    store.append(term, 0, &entries("a"), "1").unwrap();
    let mut ballast = tempfile::tempfile().unwrap();
    let filled = io::copy(&mut io::Read::take(io::repeat(0), 64_000_000), &mut ballast);
    assert_eq!(filled.unwrap_err().kind(), io::ErrorKind::StorageFull);

    let more = [vec![1], noise(200_000)];
    for outcome in [store.append(term, 1, &more, "3"), store.put(term, "key", &more[1])] {
        let error = outcome.unwrap_err().to_string();
        assert!(error.contains("disk is full") || error.contains("No space left"), "{error}");
    }
    assert_log(&mut store, "a", "1");
    assert_eq!(lead(&mut store, "a", HOUR), term);
    drop(ballast);
    store.append(term, 1, &more, "3").unwrap();
    assert_eq!(store.entries(1, 9).unwrap(), more);
}

/// Bytes that a database can't compress.
fn noise(length: usize) -> Vec<u8> {
    let states =
        std::iter::successors(Some(1_u64), |state| Some(state.wrapping_mul(6_364_136_223_846_793_005)));
    states.map(|state| (state >> 56) as u8).take(length).collect()
}
