//! An agent's certificate, its own judgement of bundles, and what it does without server or disk.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use jiff::Timestamp;
use serde_json::Value;
use suture_fleet_api::act::{Command, Steering};
use suture_fleet_api::view::RolloutState::{Completed, RolledBack};

use crate::audits::audit;
use crate::fixture::open;
use crate::harness::{Fleet, Node, QUICK, until};
use crate::isolation::{is_isolated, shell};
use crate::transcript::run;

fn status(node: &Node) -> Value {
    let output = run(&node.here, &["agent", "status", "--state", "state", "--json"]);
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

/// Waits until the part of the status at `pointer` contains `text`.
#[track_caller]
pub(crate) fn await_status(node: &Node, pointer: &str, text: &str) -> Value {
    until(
        text,
        || status(node),
        |status| status.pointer(pointer).is_some_and(|part| part.to_string().contains(text)),
    )
}

fn identity(node: &Node) -> Value {
    serde_json::from_slice(&fs::read(node.here.join("state/fleet/identity.json")).unwrap()).unwrap()
}

fn await_expiry(identity: &Value) {
    let (_, end) = suture_transport::validity(identity["current"]["certificate"].as_str().unwrap()).unwrap();
    until("the end of the certificate", Timestamp::now, |now| now.as_second() > end.as_second());
}

#[test]
fn a_certificate_is_renewed_and_an_expired_one_needs_a_new_token() {
    let fleet = Fleet::start("renewal", "certificate_life = \"16s\"\n");
    let [mut awake, mut asleep] = fleet.nodes(["awake", "asleep"], "");
    let joined = |node| until("the certificate", || identity(node), |stored| stored["current"].is_object());
    let (first, _) = (joined(&awake), joined(&asleep));
    asleep.agent = None;
    fs::remove_file(awake.here.join("token")).unwrap();
    await_expiry(&first);
    await_expiry(&identity(&asleep));
    assert_ne!(identity(&awake)["current"]["key"], first["current"]["key"]);
    let file = awake.here.join("state/fleet/identity.json").metadata().unwrap();
    assert_eq!(file.permissions().mode() & 0o777, 0o600);
    awake.start_agent();
    await_status(&awake, "/fleet/connected", "true");

    asleep.start_agent();
    assert_eq!(await_status(&asleep, "/problems", "certificate expired")["fleet"]["connected"], false);
    fs::write(asleep.here.join("token"), fleet.invite("asleep")).unwrap();
    await_status(&asleep, "/fleet/connected", "true");
}

#[test]
fn a_token_works_once_and_a_revoked_node_keeps_its_patch_until_it_joins_again() {
    let fleet = Fleet::start("revoked", "");
    let [mut node] = fleet.nodes(["a"], "");
    let mut twin = fleet.prepare_node("twin", "");
    fs::copy(node.here.join("token"), twin.here.join("token")).unwrap();
    twin.start_agent();
    assert_eq!(await_status(&twin, "/problems", "can't join")["fleet"]["node"], Value::Null);
    drop(twin);

    fleet.roll_out("fix", QUICK);
    fleet.await_state("fix", Completed);
    fleet.act(Command::Revoke("a".to_owned())).unwrap();
    await_status(&node, "/problems", "no orders can be received");
    let text = String::from_utf8(run(&node.here, &["agent", "status", "--state", "state"]).stdout).unwrap();
    assert!(text.contains("a is not connected to https://") && text.contains("rollout fix"), "{text}");
    fleet.steer("fix", Steering::RollBack(1)).unwrap();
    node.start_agent();
    node.start_target();
    until("the patch", || node.runs(), |code| code == "fixed");

    fs::write(node.here.join("token"), format!("\u{feff}{}\r\n", fleet.invite("a"))).unwrap();
    fleet.await_state("fix", RolledBack);
    assert_eq!(node.runs(), "old");
}

#[test]
fn the_trust_root_of_the_node_decides_whatever_the_server_orders() {
    let fleet = Fleet::start("own-root", "");
    let mut node = fleet.prepare_node("a", "");
    let (path, other) = (node.here.join("agent.toml"), open("fleet-other-root").join("trust"));
    let trusting = fs::read_to_string(&path).unwrap();
    let doubting = trusting.replace("../trust", other.to_str().unwrap());
    fs::write(&path, &doubting).unwrap();
    node.start_agent();
    await_status(&node, "/fleet/connected", "true");
    fleet.roll_out("fix", QUICK);
    let refused = await_status(&node, "/fleet/patches/0/error", "policy does not let");
    assert_eq!(
        (&refused["fleet"]["patches"][0]["ready"], node.runs().as_str()),
        (&Value::Bool(false), "old")
    );

    // The server orders only nodes that are ready. So the order comes first, and then the other root.
    fs::write(&path, trusting).unwrap();
    fleet.await_state("fix", Completed);
    node.agent = None;
    fs::write(&path, doubting).unwrap();
    node.start_target();
    node.start_agent();
    await_status(&node, "/bundles/0/why", "policy does not let");
    assert_eq!(await_status(&node, "/bundles/0/processes/0/why", "policy")["bundles"][0]["wanted"], "on");
    assert_eq!(node.runs(), "old");
}

#[test]
fn an_earlier_fix_returns_in_the_same_process_and_passes_an_audit() {
    let fleet = Fleet::start("replaced", "");
    fleet.bundle("later", "\"later\"", str::to_owned);
    let [mut node] = fleet.nodes(["a"], "");
    for (name, code) in [("fix", "fixed"), ("later", "later")] {
        fleet.roll_out(name, QUICK);
        fleet.await_state(name, Completed);
        assert_eq!(node.runs(), code);
    }
    assert_eq!(status(&node)["fleet"]["patches"][0]["observed"], "on");
    fleet.steer("later", Steering::RollBack(1)).unwrap();
    assert_eq!(until("the rollback", || node.runs(), |code| code != "later"), "fixed");
    fleet.await_state("later", RolledBack);

    let bundles = || {
        let files = fs::read_dir(node.here.join("state/fleet/bundles")).unwrap().flatten();
        files.filter(|file| file.path().extension().is_some_and(|ending| ending == "bundle")).count()
    };
    until("the end of the later bundle", bundles, |count| *count == 1);
    assert_eq!(audit(&fleet, 0)["processes"], 1);
}

#[test]
fn a_full_disk_neither_blocks_a_rollback_nor_lets_a_restart_undo_it() {
    if !is_isolated() {
        return;
    }
    let mut fleet = Fleet::start("full-node", "");
    let mut node = fleet.prepare_node("a", "");
    shell(&node.here, "mkdir state; mount -t tmpfs -o size=2m,mode=700 none state");
    node.start_agent();
    await_status(&node, "/fleet/connected", "true");
    fleet.roll_out("fix", QUICK);
    fleet.await_state("fix", Completed);
    // The agent deletes the rules if it can't write them, which must make no room.
    let keep = || fs::hard_link(node.here.join("state/fleet/rules.json"), node.here.join("state/kept"));
    until("the rules", keep, Result::is_ok).unwrap();
    node.agent = None;
    let filler = node.here.join("state/filler");
    fs::write(&filler, vec![1; 2 << 20]).unwrap_err();
    node.start_agent();
    fleet.steer("fix", Steering::RollBack(1)).unwrap();
    fleet.await_state("fix", RolledBack);
    await_status(&node, "/problems", "orders.json` can't be written");

    fleet.server = None;
    node.start_agent();
    await_status(&node, "/bundles/0/wanted", "off");
    assert_eq!(node.runs(), "old");

    fs::remove_file(filler).unwrap();
    fleet.start_server();
    fleet.create("again", "fix", QUICK).unwrap();
    fleet.steer("again", Steering::Start).unwrap();
    fleet.await_state("again", Completed);
    assert_eq!(node.runs(), "fixed");
}

#[test]
fn a_rule_and_the_deposit_are_written_as_soon_as_they_can_be() {
    let mut fleet = Fleet::start("unwritten", "");
    let mut node = fleet.prepare_node("a", "");
    node.start_agent();
    await_status(&node, "/fleet/connected", "true");
    let files = ["rules.json", "deposit.json"].map(|name| node.here.join("state/fleet").join(name));
    for file in &files {
        drop(fs::remove_file(file));
        fs::create_dir(file).unwrap();
    }
    fleet.roll_out("fix", QUICK);
    fleet.await_state("fix", Completed);
    await_status(&node, "/problems", "rules.json");
    await_status(&node, "/problems", "deposit.json");
    fleet.server = None;
    for file in &files {
        fs::remove_dir(file).unwrap();
        until("the file", || file.is_file(), |exists| *exists);
    }
}

#[test]
fn an_agent_that_cannot_join_says_so_at_the_start() {
    let fleet = Fleet::start("no-start", "");
    let node = fleet.prepare_node("a", "");
    for (file, content, expected) in [
        ("token", "two words", "one token"),
        ("state/fleet/identity.json", "{", "is damaged"),
        ("../server/ca.pem", "no certificate", "ca.pem"),
        ("agent.toml", "version = 1\nunverified = true", "`unverified`"),
    ] {
        fs::write(node.here.join(file), content).unwrap();
        let output = run(&node.here, &node.agent_arguments());
        assert!(
            output.status.code() == Some(2) && String::from_utf8_lossy(&output.stderr).contains(expected),
            "{output:?}"
        );
    }
}
