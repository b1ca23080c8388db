//! A network that is cut, a disk that is full, and clocks that jump.

use std::fs;
use std::process::Command;

use suture_fleet_api::ErrorKind;
use suture_fleet_api::act::{self, Act, Steering};
use suture_fleet_api::view::NodeState::Online;
use suture_fleet_api::view::RolloutState::{Completed, RolledBack, RollingBack, Soaking};

use crate::harness::{APPROVED, Fleet, Running, answered, running, until};
use crate::isolation::{is_isolated, shell};
use crate::other_clock::{clocked_by_seconds, jump_to_seconds};

#[test]
fn the_network_is_cut_before_during_and_after_the_patch() {
    if !is_isolated() {
        return;
    }
    let mut fleet = Fleet::prepare("cut", "");
    let here = fleet.here.clone();
    shell(
        &here,
        r#"mkdir -p /run/netns; mount -t tmpfs none /run/netns; ip netns add far
           ip link add wire type veth peer name wire netns far
           ip address add 10.77.0.1/24 dev wire; ip link set wire up
           ip -n far address add 10.77.0.2/24 dev wire; ip -n far link set wire up
           sed -i 's/^listen = ".*:/listen = "0.0.0.0:/; s/^names = \[/&"10.77.0.1", /' server/server.toml"#,
    );
    let wire = |state: &str| shell(&here, &format!("ip link set wire {state}"));
    fleet.start_server();
    fleet.log_in();
    let [mut near] = fleet.nodes(["near"], "");
    // The checkpoint is made between the order and the patch.
    let cutter = format!("nsenter --target {} --net ip link set wire down", std::process::id());
    let checkpoint =
        format!("[patch.checkpoint]\ncommand = ['sh', '-ec', '{cutter}; echo > $SUTURE_CHECKPOINT']\n");
    let mut far = fleet.prepare_node("far", &checkpoint);
    far.urls = format!("https://10.77.0.1:{}", far.urls.rsplit(':').next().unwrap());
    let mut agent = Command::new("ip");
    agent.args(["netns", "exec", "far", env!("CARGO_BIN_EXE_suture")]).args(far.agent_arguments());
    far.agent = Some(Running::start(agent.current_dir(&far.here), &far.here.join("agent.log")));
    fleet.await_node("far", Online);

    wire("down");
    fleet.roll_out(
        "fix",
        &format!("fresh_for = \"3s\"\n{}", APPROVED.replace("count = 1", "nodes = [\"far\"]")),
    );
    fleet.await_blocker("fix", "far doesn't report");
    assert_eq!([far.runs(), near.runs()], ["old", "old"]);

    wire("up");
    until("the patch", || far.runs(), |code| code == "fixed");
    assert_eq!(fleet.await_blocker("fix", "far doesn't report").summary.patched, 0);
    wire("up");
    fleet.await_blocker("fix", "approval");

    wire("down");
    fleet.steer("fix", Steering::RollBack(1)).unwrap();
    assert_eq!(fleet.await_blocker("fix", "far doesn't report").summary.state, RollingBack);
    assert_eq!([far.runs(), near.runs()], ["fixed", "old"]);
    wire("up");
    fleet.await_state("fix", RolledBack);
    assert_eq!((far.runs().as_str(), fleet.count("rollout.order")), ("old", 3));
}

#[test]
fn a_server_with_a_full_disk_orders_nothing_and_goes_on_when_there_is_room() {
    if !is_isolated() {
        return;
    }
    let mut fleet = Fleet::prepare("full", "database = \"disk/fleet.db\"\n");
    shell(&fleet.here, "mkdir server/disk; mount -t tmpfs -o size=32m none server/disk");
    fleet.start_server();
    fleet.log_in();
    let mut nodes = fleet.nodes(["a", "b"], "");
    fleet.roll_out("fix", APPROVED);
    fleet.await_blocker("fix", "approval");
    let filler = fleet.here.join("server/disk/filler");
    fs::write(&filler, vec![1; 32 << 20]).unwrap_err();
    let command = act::Command::Steer { rollout: "fix".to_owned(), request: Steering::Promote(1) };
    let promotion = Act { id: "once".to_owned(), reason: String::new(), command, signature: None };
    let promote = || fleet.client.act(Some(&fleet.token), &promotion);
    assert_eq!(promote().unwrap_err().code, ErrorKind::Unavailable);
    until(
        "the cause",
        || fs::read_to_string(fleet.here.join("server.log")).unwrap(),
        |log| log.contains("is full"),
    );
    assert_eq!(running(&mut nodes, "fixed"), 1);
    fs::remove_file(filler).unwrap();
    until("the promotion", promote, Result::is_ok).unwrap();
    fleet.await_state("fix", Completed);
    assert_eq!((running(&mut nodes, "fixed"), fleet.count("operator.promote")), (2, 1));
}

#[test]
fn clocks_that_jump_an_hour_end_no_soak_and_block_no_rollback() {
    const HOUR: i64 = 3600;
    let mut fleet = Fleet::prepare("clocks", "");
    let mut server = clocked_by_seconds(&fleet.here, 0, &["server", "--settings", "server/server.toml"]);
    let server = Running::start(&mut server, &fleet.here.join("server.log"));
    let server_pid = server.0.id();
    fleet.server = Some(server);
    fleet.log_in();
    let mut node = fleet.prepare_node("a", "");
    let mut agent = clocked_by_seconds(&fleet.here, 0, &node.agent_arguments());
    let agent = Running::start(agent.current_dir(&node.here), &node.here.join("agent.log"));
    fleet.await_node("a", Online);
    fleet.roll_out("fix", &APPROVED.replace("\"1s\"", "\"30m\""));
    for seconds in [HOUR, -HOUR] {
        let before = fleet.await_state("fix", Soaking).soak_left.unwrap();
        jump_to_seconds(server_pid, seconds);
        jump_to_seconds(agent.0.id(), -seconds);
        let ahead = answered(|| fleet.client.info()).unwrap().now.duration_since(jiff::Timestamp::now());
        assert!((ahead.as_secs() - seconds).abs() < HOUR / 2);
        fleet.invite("written-at-another-time");
        let view = fleet.await_view("fix", |view| view.soak_left.is_some_and(|left| left + 2 < before));
        assert_eq!((view.alarms, node.runs().as_str()), (Vec::new(), "fixed"));
    }
    assert!(
        fleet.command(&["rollout", "rollback", "fix", "--key", "cora"]).output().unwrap().status.success()
    );
    fleet.await_state("fix", RolledBack);
    assert_eq!((node.runs().as_str(), fleet.count("rollout.stage")), ("old", 1));
}
