//! The fix that changes the format of snapshots and of the state file.

use std::fs;
use std::process::Command;

use chain_harness::{Network, built, fails, succeeds, wait_until};

use crate::{assert_says, snapshot};

const NEW: &str = "chain.state-checksum";

/// A chain of one validator that has the value `precious`, and a state file of version 1.
fn with_state() -> Network {
    let network = Network::init(1, 50, 1000).started();
    assert_eq!(network[0].put("key", "precious"), 202);
    wait_until("it is stored", || {
        network[0].has("key", "precious") && network[0].home.join("data/state.v1").exists()
    });
    network
}

fn damaged(mut snapshot: Vec<u8>) -> Vec<u8> {
    let at = snapshot.windows(8).position(|bytes| bytes == b"precious").unwrap();
    snapshot[at] ^= 1;
    snapshot
}

#[test]
fn the_live_fix_migrates_the_state_and_finds_damage() {
    let mut network = with_state();
    let validator = &mut network[0];
    let (data, file) = (validator.home.join("data"), validator.home.join("snapshot"));
    validator.apply("state-checksum");
    wait_until("it has migrated", || data.join("state.v2").exists() && !data.join("state.v1").exists());
    let served = validator.get("/snapshot").unwrap();
    validator.kill();

    fs::write(&file, &served).unwrap();
    assert_says(
        &fails(&mut snapshot("chain", "load", validator, &file)),
        "can't read snapshots of version 2",
    );
    fs::write(&file, damaged(served)).unwrap();
    assert_says(&fails(&mut snapshot(NEW, "load", validator, &file)), "the checksum is wrong");

    // The old program ignores the new file, and executes the blocks again.
    let state = succeeds(&mut snapshot(NEW, "write", validator, &file));
    assert_eq!(succeeds(&mut snapshot("chain", "write", validator, &file)), state);
    assert_eq!(succeeds(&mut snapshot(NEW, "load", validator, &file)), state, "version 1 still loads");

    // The hole: the old program takes damage for state.
    fs::write(&file, damaged(fs::read(&file).unwrap())).unwrap();
    assert_ne!(succeeds(&mut snapshot("chain", "load", validator, &file)), state);
}

#[test]
fn a_migration_that_is_killed_at_any_step_finishes_the_next_time() {
    let mut network = with_state();
    network[0].kill();
    let validator = &network[0];
    let (data, file) = (validator.home.join("data"), validator.home.join("snapshot"));
    // Loading a snapshot drops the blocks. After that the state file is the only copy.
    let state = succeeds(&mut snapshot("chain", "write", validator, &file));
    succeeds(&mut snapshot("chain", "load", validator, &file));
    let old = fs::read(data.join("state.v1")).unwrap();
    let names = || {
        let mut names: Vec<_> = fs::read_dir(&data)
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        names.join(" ")
    };

    let mut seen = std::collections::BTreeSet::new();
    for call in ["openat", "write", "fsync", "/^rename", "/^unlink"] {
        for count in 1.. {
            fs::remove_dir_all(&data).unwrap();
            fs::create_dir(&data).unwrap();
            fs::write(data.join("state.v1"), &old).unwrap();
            let mut traced = Command::new("strace");
            traced.env_remove("LD_LIBRARY_PATH").args([
                "-o",
                "/dev/null",
                "-e",
                &format!("inject={call}:signal=KILL:when={count}"),
            ]);
            let ended = traced
                .arg(built(NEW))
                .args(["snapshot", "write"])
                .arg(&validator.home)
                .arg(&file)
                .output()
                .unwrap();
            assert!(matches!(ended.status.code(), None | Some(0)), "{ended:?}");
            seen.insert(names());
            assert_eq!(succeeds(&mut snapshot(NEW, "write", validator, &file)), state, "{call} {count}");
            assert_eq!(names(), "blocks state.v2", "{call} {count}");
            if ended.status.success() {
                break;
            }
        }
    }
    for step in
        ["blocks state.v1", "blocks state.v1 state.v2.next", "blocks state.v1 state.v2", "blocks state.v2"]
    {
        assert!(seen.contains(step), "{step} is not among {seen:?}");
    }
    network[0].start(NEW);
    network.agree();
    assert!(network[0].has("key", "precious"));
}
