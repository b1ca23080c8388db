//! `suture server backup` and `restore`, with SQLite and PostgreSQL.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::Value;
use suture_fleet_api::act::Steering;
use suture_fleet_api::view::RolloutState::Completed;
use suture_transport::OperatorClient;

use crate::cluster::Cluster;
use crate::harness::{APPROVED, Fleet, running, until};
use crate::patch::json;

const SETTINGS: &str = "--settings=server/server.toml";

fn server(fleet: &Fleet, code: i32, arguments: &[&str]) -> Value {
    json(&fleet.here, code, &[&["server"], arguments].concat())
}

#[track_caller]
fn assert_fails(fleet: &Fleet, code: i32, arguments: &[&str], expected: &str) {
    let answer = server(fleet, code, arguments).to_string();
    assert!(answer.contains(expected), "{arguments:?}: {answer}");
}

fn setting(database: &Cluster) -> String {
    format!("database = \"{}\"\n", database.url())
}

/// The restored server has lost all files. It continues a rollout, and has the bundle for a new node.
fn moves(name: &str, from: &str, to: Option<&str>) {
    let mut fleet = Fleet::start(name, from);
    let mut nodes = Vec::from(fleet.nodes(["a", "b"], ""));
    fleet.roll_out("fix", APPROVED);
    fleet.await_blocker("fix", "approval");
    server(&fleet, 0, &["backup", "saved", SETTINGS]);
    assert_eq!(fleet.here.join("saved").metadata().unwrap().permissions().mode() & 0o777, 0o600);
    fleet.server = None;
    let path = fleet.here.join("server/server.toml");
    let settings = fs::read_to_string(&path).unwrap().replace("database =", "#");
    for directory in ["server", "trust"] {
        fs::remove_dir_all(fleet.here.join(directory)).unwrap();
    }
    if let Some(database) = to {
        fs::create_dir(fleet.here.join("server")).unwrap();
        fs::write(&path, settings + database).unwrap();
    }
    server(&fleet, 0, &["restore", "saved", SETTINGS]);
    fleet.start_server();
    fleet.await_blocker("fix", "approval");
    until("the promotion", || fleet.steer("fix", Steering::Promote(1)), Result::is_ok).unwrap();
    fleet.await_state("fix", Completed);
    nodes.extend(fleet.nodes(["c"], ""));
    until("the patch", || running(&mut nodes, "fixed"), |count| *count == 3);
}

#[test]
fn a_lost_server_is_restored_from_one_file() {
    moves("backup-lost", "", None);
}

#[test]
fn a_fleet_moves_from_sqlite_to_postgres() {
    moves("backup-to-postgres", "", Some(&setting(&Cluster::start())));
}

#[test]
fn a_fleet_moves_from_postgres_to_sqlite() {
    moves("backup-to-sqlite", &setting(&Cluster::start()), Some("database = \"fleet.db\"\n"));
}

/// As in a pod: the backup goes through pipes, and the server has already started on an empty database.
fn restores_while_it_runs(name: &str, settings: &str, lose: impl Fn(&Fleet)) {
    let mut fleet = Fleet::start(name, settings);
    let (saved, is_done) = (fleet.here.join("saved"), AtomicBool::new(false));
    fleet.invite("first");
    let mut backup = fleet.command(&["server", "backup", "-", SETTINGS]);
    let mut verify = fleet.command(&["server", "restore", "--verify", "saved"]);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for number in (0..5000).take_while(|_| !is_done.load(Ordering::Relaxed)) {
                fleet.invite(&format!("node-{number}"));
            }
        });
        let mut is_intact = || {
            backup.stdout(File::create(&saved).unwrap()).output().unwrap().status.success()
                && verify.output().unwrap().status.success()
        };
        let are_intact = (0..5).all(|_| is_intact());
        is_done.store(true, Ordering::Relaxed);
        assert!(are_intact);
    });
    fleet.server = None;
    lose(&fleet);
    fleet.start_server();
    fleet.log_in();
    assert_fails(&fleet, 2, &["restore", "saved", SETTINGS], "--replace");
    assert_eq!(fleet.count("operator.invite"), 0);

    let mut restore = fleet.command(&["server", "restore", "-", "--replace", SETTINGS]);
    let output = restore.stdin(File::open(&saved).unwrap()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let nodes = || fleet.client.fleet(&fleet.credentials()).map_or_default(|view| view.nodes);
    until("the restored node", nodes, |nodes| nodes.iter().any(|node| node.node.name == "first"));
    fleet.invite("later");
}

#[test]
fn a_running_server_is_backed_up_and_restored_with_sqlite() {
    restores_while_it_runs("backup-running", "", |fleet| {
        for name in ["fleet.db", "fleet.db-wal", "fleet.db-shm"] {
            fs::remove_file(fleet.here.join("server").join(name)).unwrap();
        }
    });
}

#[test]
fn a_running_server_is_backed_up_and_restored_with_postgres() {
    let database = Cluster::start();
    restores_while_it_runs("backup-running-postgres", &setting(&database), |_| {
        database.sql("drop schema public cascade; create schema public");
    });
}

#[test]
fn a_restore_never_returns_to_an_older_trust_root() {
    let mut fleet = Fleet::start("backup-trust", "");
    let path = fleet.here.join("trust/root.toml");
    let older = fs::read_to_string(&path).unwrap();
    let newer = format!("{older}# An amendment.\n");
    fleet.server = None;
    server(&fleet, 0, &["backup", "older", SETTINGS]);
    fs::write(&path, &newer).unwrap();
    server(&fleet, 0, &["backup", "newer", SETTINGS]);
    for (present, backup, is_kept) in [(&newer, "older", true), (&older, "newer", false)] {
        fs::write(&path, present).unwrap();
        assert_eq!(server(&fleet, 0, &["restore", backup, SETTINGS])["kept_trust_root"], is_kept);
        assert_eq!(fs::read_to_string(&path).unwrap(), newer);
    }
}

#[test]
fn a_bad_backup_or_place_is_refused_and_nothing_changes() {
    let mut fleet = Fleet::prepare("backup-refusals", "");
    assert_fails(&fleet, 2, &["backup", "saved", SETTINGS], "never run");
    fleet.start_server();
    fleet.log_in();
    fleet.server = None;
    assert_fails(&fleet, 2, &["backup", "server/fleet.db", SETTINGS], "is no backup");
    assert_fails(&fleet, 2, &["backup", "-", SETTINGS], "--json");
    server(&fleet, 0, &["backup", "saved", SETTINGS]);

    let good = fs::read(fleet.here.join("saved")).unwrap();
    let mut flipped = good.clone();
    flipped[good.len() / 2] ^= 1;
    for bad in [&[][..], b"text", &good[..good.len() / 2], &good[..good.len() - 1], &flipped] {
        fs::write(fleet.here.join("bad"), bad).unwrap();
        assert_fails(&fleet, 2, &["restore", "bad", "--settings=fresh/server.toml"], "the backup `bad`");
        assert!(!fleet.here.join("fresh").exists());
    }

    server(&fleet, 0, &["init", "other", "--trust", "trust"]);
    assert_fails(
        &fleet,
        2,
        &["restore", "saved", "--replace", "--settings=other/server.toml"],
        "another fleet",
    );
    let settings = fs::read_to_string(fleet.here.join("server/server.toml")).unwrap();
    fs::create_dir(fleet.here.join("fresh")).unwrap();
    fs::write(fleet.here.join("fresh/server.toml"), settings.replace("fleet.db", "absent/fleet.db")).unwrap();
    assert_fails(&fleet, 2, &["restore", "saved", "--settings=fresh/server.toml"], "database");
    assert_eq!(fs::read_dir(fleet.here.join("fresh")).unwrap().count(), 1);

    let change = "import sqlite3; sqlite3.connect('server/fleet.db').executescript('delete from log where number = 0')";
    assert!(
        Command::new("python3").args(["-c", change]).current_dir(&fleet.here).status().unwrap().success()
    );
    assert_fails(&fleet, 5, &["backup", "saved", SETTINGS], "damaged-log");
    assert_eq!(fs::read(fleet.here.join("saved")).unwrap(), good);
}

#[test]
fn a_stored_backup_is_restored() {
    let mut fleet = Fleet::prepare("backup-stored", "");
    let stored =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../fixtures/released/server-backup.tar.gz");
    let directory = fleet.here.join("server");
    let settings = fs::read_to_string(directory.join("server.toml")).unwrap();
    fs::remove_dir_all(&directory).unwrap();
    fs::create_dir(&directory).unwrap();
    fs::write(directory.join("server.toml"), settings).unwrap();
    server(&fleet, 0, &["restore", stored.to_str().unwrap(), SETTINGS]);
    fleet.endpoint.ca = fs::read_to_string(directory.join("ca.pem")).unwrap();
    fleet.client = OperatorClient::new(&fleet.endpoint).unwrap();
    fleet.start_server();
    fleet.log_in();
    fleet.await_state("greet", Completed);
}
