//! The file lock, and files that are no store.

use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::process::{Command, Stdio};
use std::{env, fs};

use suture_server::database::{Error, Store};

use crate::{HOUR, assert_log, assert_refused, entries, leader, this_test, wait_until};

#[test]
fn a_second_server_is_refused_until_the_first_is_killed() {
    if let Ok(location) = env::var("LEAD_ON") {
        let (mut store, term) = leader(&location, "first");
        store.append(term, 0, &entries("ab"), "2").unwrap();
        return drop(std::io::stdin().lines().next());
    }
    let directory = tempfile::tempdir().unwrap();
    let [file, link] = ["fleet.db", "link"].map(|name| format!("{}/{name}", directory.path().display()));
    let mut reader = Store::open(&file).unwrap();
    let [program, arguments @ ..] = this_test();
    let mut first = Command::new(program)
        .args(arguments)
        .env("LEAD_ON", &file)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    wait_until(|| reader.checkpoint().unwrap().is_some());
    drop(reader);
    symlink(&file, &link).unwrap();
    assert!(matches!(Store::open(&link).unwrap().lease("second", "", HOUR), Err(Error::InUse(_))));

    first.kill().unwrap();
    first.wait().unwrap();
    assert_eq!(fs::metadata(format!("{file}-wal")).unwrap().permissions().mode() & 0o777, 0o600);
    let (mut second, term) = leader(&file, "second");
    assert_eq!(term.epoch, 2);
    assert_log(&mut second, "ab", "2");
}

#[test]
fn other_files_are_refused_and_left_alone() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| format!("{}/{name}", directory.path().display());
    let sql =
        |name, statement| rusqlite::Connection::open(path(name)).unwrap().execute_batch(statement).unwrap();
    fs::write(path("text"), "some notes").unwrap();
    sql("foreign", "create table songs (title)");
    Store::open(&path("newer")).unwrap();
    sql("newer", "pragma user_version = 2");
    for (name, expected) in [
        ("text", "text`: file is not a database"),
        ("foreign", "another program"),
        ("newer", "has schema 2, but this Suture knows schema 1"),
        ("missing/fleet.db", "No such file"),
        (".", "not a file"),
    ] {
        let before = fs::read(path(name)).ok();
        assert_refused(&path(name), expected);
        assert!(fs::read(path(name)).ok() == before, "{name}");
    }
}
