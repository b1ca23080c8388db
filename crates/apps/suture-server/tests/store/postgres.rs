//! Leases, fail-over and TLS in PostgreSQL.

use std::io::Write as _;
use std::process::Stdio;
use std::time::Duration;

use nix::sys::signal::Signal;
use suture_server::database::{Error, Lease, Store, Term};

use crate::cluster::{Cluster, PASSWORD};
use crate::{HOUR, assert_log, assert_refused, entries, lead, leader, wait_until};

#[test]
fn a_lease_follows_the_clock_of_the_database() {
    let cluster = Cluster::start();
    let ((mut old, first), mut new) = (leader(&cluster.url(), "a"), Store::open(&cluster.url()).unwrap());
    assert_eq!(new.lease("b", "", HOUR), Ok(Lease::Other { address: "a:7443".into() }));
    lead(&mut old, "a", Duration::from_millis(200));
    wait_until(|| new.lease("b", "", HOUR) == Ok(Lease::Mine(Term { timeline: 1, epoch: 2 })));
    assert_eq!(old.put(first, "key", b""), Err(Error::Fenced));

    // The row as it looks after the clock was set back by a day.
    cluster.sql("update suture_fleet set valid = tstzrange(lower(valid) + '1 day', upper(valid) + '1 day')");
    assert_eq!(lead(&mut old, "a", HOUR).epoch, 3);
    // The row as it looks in a new cluster, after a dump was restored.
    cluster.sql("update suture_fleet set timeline = 5, wal_timeline = 5");
    let restored = lead(&mut old, "a", HOUR);
    assert_eq!((restored.timeline, old.put(restored, "key", b"")), (6, Ok(())));
}

#[test]
fn a_leader_that_froze_before_its_commit_does_not_block_the_next() {
    let cluster = Cluster::start();
    lead(&mut Store::open(&cluster.url()).unwrap(), "a", Duration::ZERO);
    let mut frozen =
        cluster.psql().stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let mut session = frozen.stdin.take().unwrap();
    writeln!(session, "begin; select suture_append(1, 1, 0, '{{x}}', 'lost');").unwrap();
    cluster.wait_until(
        "exists (select from pg_stat_activity where wait_event = 'ClientRead' and backend_xid is not null)",
    );

    let (mut next, term) = leader(&cluster.url(), "b");
    writeln!(session, "commit;").unwrap();
    drop(session);
    assert!(!frozen.wait().unwrap().success());
    next.append(term, 0, &entries("a"), "1").unwrap();
    assert_log(&mut next, "a", "1");
}

#[test]
fn a_killed_database_loses_nothing_and_keeps_the_term() {
    let mut cluster = Cluster::start();
    cluster.sql("alter database postgres set synchronous_commit = off");
    let (mut store, term) = leader(&cluster.url(), "a");
    store.append(term, 0, &entries("a"), "1").unwrap();
    cluster.restart();
    store.append(term, 1, &entries("b"), "2").unwrap();
    cluster.kill();
    assert!(matches!(store.checkpoint(), Err(Error::Unavailable(_))));
    cluster.restart();
    assert_eq!(lead(&mut store, "a", HOUR), term);
    assert_log(&mut store, "ab", "2");
}

#[test]
fn a_lagging_standby_repeats_an_epoch_but_not_a_term() {
    let mut primary = Cluster::start();
    let mut standby = primary.standby();
    let url = Cluster::url_of(&[&standby, &primary]);
    let (mut store, first) = leader(&url, "a");
    store.append(first, 0, &entries("a"), "1").unwrap();
    standby.catch_up(&primary);
    standby.cut_replication();
    store.release(first).unwrap();
    let (mut other, lost) = leader(&url, "b");
    other.append(lost, 1, &entries("x"), "2").unwrap();
    primary.kill();
    assert_refused(&url, "does not allow writes");

    standby.promote();
    assert_eq!(store.put(first, "key", b""), Err(Error::Fenced));
    let next = lead(&mut store, "a", HOUR);
    assert_eq!(next, Term { timeline: 2, epoch: lost.epoch });
    assert_eq!(other.append(lost, 1, &entries("x"), "2"), Err(Error::Fenced));
    store.append(next, 1, &entries("b"), "2").unwrap();
    assert_log(&mut other, "ab", "2");

    primary.restart();
    standby.kill();
    assert!(store.checkpoint().unwrap_err().to_string().contains("earlier timeline"));
}

#[test]
fn a_frozen_primary_is_left_for_its_standby() {
    let primary = Cluster::start();
    let standby = primary.standby();
    let (mut store, _) = leader(&Cluster::url_of(&[&primary, &standby]), "a");
    standby.catch_up(&primary);
    primary.signal(Signal::SIGSTOP);
    standby.promote();
    assert_eq!(store.lease("a", "", HOUR), Err(Error::Unavailable("no answer in 5 s".into())));
    assert_eq!(lead(&mut store, "a", HOUR).timeline, 2);
}

#[test]
fn tls_verifies_the_issuer_and_the_name() {
    let mut cluster = Cluster::start();
    let (ip, url) = (cluster.address.ip().to_string(), cluster.url());
    let own = rcgen::generate_simple_self_signed([ip.clone()]).unwrap();
    let foreign = rcgen::generate_simple_self_signed([ip.clone()]).unwrap();
    let trusting = |name, pem: String| format!("{url}?sslrootcert={}", cluster.write(name, &pem).display());
    let (good, bad) = (trusting("data/server.crt", own.cert.pem()), trusting("foreign", foreign.cert.pem()));
    assert_refused(&trusting("data/server.key", own.signing_key.serialize_pem()), "no certificate");
    assert_refused(&good, "server does not support TLS");

    cluster.sql("alter system set ssl = on");
    cluster.write("data/pg_hba.conf", "hostssl all all all scram-sha-256");
    cluster.restart();
    leader(&format!("{good}&sslmode=verify-full"), "a");
    assert_refused(&bad, "invalid peer certificate");
    assert_refused(&format!("{url}?sslmode=require"), "invalid peer certificate");
    assert_refused(&format!("{}&hostaddr={ip}", good.replace(&ip, "localhost")), "not valid for name");
}

#[test]
fn a_user_needs_only_a_schema_and_errors_show_no_password() {
    let cluster = Cluster::start();
    cluster
        .sql(&format!("revoke create on schema public from public; create user plain password '{PASSWORD}'"));
    let url = cluster.url().replace("suture:", "plain:");
    assert_refused(&url, "permission denied");
    cluster.sql("create schema authorization plain");
    let (mut store, term) = leader(&url, "a");
    store.append(term, 0, &entries("a"), "1").unwrap();

    cluster.sql("update plain.suture_fleet set schema = 2");
    for (location, expected) in [
        (url.clone(), "has schema 2"),
        (url.replace("plain:", "plain:x"), "password authentication failed"),
        (url.replace("plain:", "plain:x@"), "%40"),
        (url.replace("postgresql://", "postgresql:/"), "USER@HOST"),
        (url.replace("postgresql", "mysql"), "USER@HOST"),
        (format!("user=plain password={PASSWORD}"), "USER@HOST"),
        (format!("{url}x"), "does not exist"),
        (format!("{url}?sslmode=prefer"), "verify-full"),
        (format!("{url}?colour=red"), "unknown option `colour`"),
    ] {
        assert_refused(&location, expected);
    }
}

#[test]
fn only_a_synchronous_standby_makes_the_log_durable() {
    let primary = Cluster::start();
    let (_standby, mut store) = (primary.standby(), Store::open(&primary.url()).unwrap());
    assert_eq!(store.is_durable(), Ok(false));
    for (setting, is_durable) in
        [("synchronous_standby_names = '*'", true), ("synchronous_commit = local", false)]
    {
        primary.sql(&format!("alter system set {setting}"));
        primary.sql("select pg_reload_conf()");
        wait_until(|| store.is_durable() == Ok(is_durable));
    }
}
