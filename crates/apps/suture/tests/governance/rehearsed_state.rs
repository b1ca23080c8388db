//! `suture rehearse` on a service with state: snapshots across the patch, and what is signed about it.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::Value;
use suture_trust::{Predicate, Statement, TestResult};

use crate::fixture::{done, open};
use crate::patch::{self, json};
use crate::transcript::transcript;

const SOURCE: &str = include_str!("rehearsed_state.c");
const SETTINGS: &str = r#"version = 1
copy = ["store"]
start = "./store"
ready = "./store r"
load = "./store a"
probe = "! ./store h | grep 4711"
compare.time_ratio = 1000
"#;
const SNAPSHOT: &str = "[snapshot]\nsave = './store s'\nload = './store l'\nfingerprint = './store f'\n";
const BOTH: [&str; 2] = ["snapshot-forward", "snapshot-backward"];

/// The bundle closes the hole, and makes these changes too. Its dossier says that it modifies data.
fn project(name: &str, changes: &[(&str, &str)]) -> PathBuf {
    let here = open(name);
    fs::write(here.join("suture.toml"), "[critical]\nnone = \"a server of its own\"\n").unwrap();
    patch::compile(&here, "store", SOURCE);
    let fixed =
        changes.iter().fold(SOURCE.replace("4711", "0"), |source, (old, new)| source.replace(old, new));
    patch::compile(&here, "fixed", &fixed);
    done(&here, &["diff", "--old", "store", "--new", "fixed", "-o", "fix.delta"]);
    patch::dossier(&here, &["fix.delta"]);
    patch::bundle_of_fix(&here);
    here
}

fn rehearse(here: &Path, exit: i32, snapshot: &str) -> Value {
    fs::write(here.join("rehearsal.toml"), format!("{SETTINGS}{snapshot}")).unwrap();
    json(here, exit, &["rehearse", "fix.bundle", "--key", "bot"])
}

fn signed(here: &Path) -> TestResult {
    let lines = fs::read(here.join("fix.bundle.intoto.jsonl")).unwrap();
    let envelope = suture_trust::lines(&lines).last().unwrap().1.unwrap();
    match Statement::parse(&envelope.payload).unwrap().predicate {
        Predicate::Rehearsed(result) => result,
        other => panic!("{other:?}"),
    }
}

#[test]
fn compatible_snapshots_and_the_longest_pause_are_signed() {
    let here = project("snapshots-good", &[("/* KNOWN */ 1", "2")]);
    let answer = rehearse(&here, 0, SNAPSHOT);
    let result = signed(&here);
    assert!(result.passed.ends_with(&BOTH.map(str::to_owned)), "{result:?}");
    assert!(!answer["warnings"].to_string().contains("snapshot"), "{answer}");

    let longest = answer["longest_pause_us"].as_u64().unwrap();
    assert_eq!(result.pause(), Some(Duration::from_micros(longest)));
    let details = answer["checks"].as_array().unwrap().iter().map(|check| check["detail"].as_str().unwrap());
    let stops =
        details.filter_map(|detail| detail.strip_prefix("the service was stopped for ")?.strip_suffix(" µs"));
    let stops: Vec<u64> = stops.map(|stop| stop.parse().unwrap()).collect();
    assert!(stops.len() == 2 && stops.iter().all(|stop| *stop <= longest), "{answer}");
}

#[test]
fn a_snapshot_that_the_old_code_refuses_fails_backward() {
    let here = project("snapshots-newer", &[("/* KNOWN */ 1", "2"), ("/* WRITTEN */ 1", "2")]);
    let answer = rehearse(&here, 5, SNAPSHOT);
    assert!(answer.to_string().contains("`snapshot.load` failed with exit status 1"), "{answer}");
    assert_eq!(signed(&here).failed, BOTH[1..]);
}

#[test]
fn a_snapshot_that_loads_but_loses_data_fails_forward() {
    let here = project("snapshots-lossy", &[("/* READ */ 4", "3")]);
    let answer = rehearse(&here, 5, SNAPSHOT);
    assert!(answer.to_string().contains("`1234` was saved, and `1230` was loaded"), "{answer}");
    assert_eq!(signed(&here).failed, BOTH[..1]);
}

#[test]
fn commands_that_prove_nothing_sign_nothing() {
    let here = project("snapshots-broken", &[]);
    for (old, new, why) in [
        ("./store s", "true", "has written no file"),
        ("./store l", "true", "without the patch, the snapshot loads, but"),
        ("./store f", "echo same", "`load` must change the state"),
        ("./store f", " ", "`snapshot.fingerprint` must be a command"),
        ("load = './store l'", "", "missing field `load`"),
    ] {
        let answer = rehearse(&here, 2, &SNAPSHOT.replace(old, new));
        assert!(answer["error"]["why"].as_str().unwrap().contains(why), "{answer}");
    }
    assert!(!here.join("fix.bundle.intoto.jsonl").exists());
}

#[test]
fn a_patch_that_modifies_data_gets_a_warning_without_snapshots() {
    let here = project("snapshots-absent", &[]);
    fs::write(here.join("rehearsal.toml"), SETTINGS).unwrap();
    let shown = transcript(&here, &["rehearse", "fix.bundle"]);
    assert!(shown.contains("warning: the dossier says that the patch modifies data"), "{shown}");

    let dossier = fs::read_to_string(here.join("dossier.toml")).unwrap();
    fs::write(here.join("dossier.toml"), dossier.replace("answer to modified", "none")).unwrap();
    patch::bundle_of_fix(&here);
    assert!(!rehearse(&here, 0, "")["warnings"].to_string().contains("snapshot"));
    assert!(!signed(&here).passed.iter().any(|name| name.starts_with("snapshot")));
}
