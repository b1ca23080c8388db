//! The data of a service: checkpoints, restores, and paths that must stay as they are.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use suture_fleet_api::act::{Steering, digest};
use suture_fleet_api::view::RolloutState::{Completed, RolledBack};
use suture_test_support::foreign;

use crate::agents::await_status;
use crate::harness::{APPROVED, Fleet, QUICK, Running, until};

/// The restore waits for the file `go`, or for the end of redis.
const REDIS: &str = r#"
[patch.checkpoint]
preset = "redis"
client = ["redis-cli", "-s", "redis.sock"]
restore = ["sh", "-ec", """
    echo once >> restores
    until [ -e go ]; do redis-cli -s redis.sock ping; sleep 0.1; done
    cp "$SUTURE_CHECKPOINT" dump.rdb
    redis-cli -s redis.sock debug reload nosave"""]
"#;

#[test]
fn redis_is_saved_before_the_patch_and_restored_once_although_the_agent_is_killed() {
    saved_and_restored("redis", Path::new("redis-server"));
}

/// From version 9 on, its dump begins with another word.
#[test]
fn valkey_is_saved_and_restored_as_redis_is() {
    saved_and_restored("valkey", &foreign("conda", &["valkey-server=9.1.0"]).join("bin/valkey-server"));
}

fn saved_and_restored(name: &str, program: &Path) {
    let fleet = Fleet::start(name, "");
    fleet.bundle("writes", "\"writing\"", |dossier| {
        dossier.replace("modified = [\"none\"]", "modified = [\"all keys\"]")
    });
    let [mut node] = fleet.nodes(["a"], "");
    let here = node.here.clone();
    let mut server = Command::new(program);
    server.args(["--port", "0", "--unixsocket", "redis.sock", "--save", "", "--enable-debug-command", "yes"]);
    let _server = Running::start(server.current_dir(&here).stdout(Stdio::null()), &here.join("redis.log"));
    let redis = |words: &str| {
        let output = Command::new("redis-cli")
            .args(["-s", "redis.sock"])
            .args(words.split(' '))
            .current_dir(&here)
            .output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    };
    until("redis", || redis("set key before"), |answer| answer == "OK\n");

    fleet.roll_out("writes", QUICK);
    await_status(&node, "/fleet/patches/0/error", "no [patch.checkpoint] with `restore`");
    fs::write(here.join("new.toml"), fs::read_to_string(here.join("agent.toml")).unwrap() + REDIS).unwrap();
    fs::rename(here.join("new.toml"), here.join("agent.toml")).unwrap();
    fleet.await_state("writes", Completed);
    let dump = digest(&fs::read(here.join("dump.rdb")).unwrap());
    assert_eq!(redis("set key after") + &redis("save"), "OK\nOK\n");

    fleet.steer("writes", Steering::RollBack(1)).unwrap();
    until("the restore", || here.join("restores").exists(), |has_begun| *has_begun);
    assert_eq!(node.runs(), "old");
    // Only the agent is killed, and its worker goes on.
    let Running(agent) = node.agent.as_mut().unwrap();
    agent.kill().and_then(|()| agent.wait()).unwrap();
    node.start_agent();
    await_status(&node, "/fleet/connected", "true");
    fs::write(here.join("go"), "").unwrap();
    fleet.await_state("writes", RolledBack);
    assert_eq!(redis("get key") + &fs::read_to_string(here.join("restores")).unwrap(), "before\nonce\n");
    let log = format!("{:?}", fleet.records());
    for note in [format!("0.checkpoint, sha256:{dump}"), format!("restored the checkpoint sha256:{dump}")] {
        assert!(log.contains(&note), "{note} is not in {log}");
    }
}

#[test]
fn a_patch_that_writes_to_an_untouched_path_is_rolled_back() {
    let fleet = Fleet::start("untouched", "");
    let ledger = fleet.here.join("ledger").display().to_string();
    fs::create_dir(&ledger).unwrap();
    let code = format!("(fclose(fopen(\"{ledger}/stray\", \"w\")), \"writing\")");
    fleet.bundle("writes", &code, |dossier| dossier.replace("answer to untouched", &ledger));
    let [mut node] = fleet.nodes(["a"], "probation = \"1h\"");
    fleet.roll_out("writes", APPROVED);
    fleet.await_blocker("writes", "approval");
    assert_eq!(node.runs(), "writing");
    fleet.await_state("writes", RolledBack);
    assert_eq!(node.runs(), "old");
    assert!(format!("{:?}", fleet.records()).contains("a reports: declared untouched, but changed"));
}
