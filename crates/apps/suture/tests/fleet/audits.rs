//! Which processes `suture audit fleet` compares, and when it is incomplete.

use std::fs;
use std::process::Command;

use serde_json::Value;
use suture_fleet_api::act::Steering;
use suture_fleet_api::view::NodeState;
use suture_fleet_api::view::RolloutState::{Completed, RolledBack};

use crate::harness::{Fleet, QUICK, Running};
use crate::patch;

/// The answer of the node `a`. The command must end with `exit`.
#[track_caller]
pub(crate) fn audit(fleet: &Fleet, exit: i32) -> Value {
    let output = fleet.command(&["audit", "fleet", "--key", "cora", "--json"]).output().unwrap();
    assert_eq!(output.status.code(), Some(exit), "{output:?}");
    serde_json::from_slice::<Value>(&output.stdout).unwrap()["nodes"]["a"].take()
}

#[test]
fn a_process_is_compared_without_a_bundle_and_on_any_build() {
    let fleet = Fleet::start("audit-covered", "");
    let [mut node] = fleet.nodes(["a"], "");
    assert_eq!(audit(&fleet, 0)["processes"], 1);
    fleet.roll_out("fix", QUICK);
    fleet.await_state("fix", Completed);

    let program = fs::read_link(format!("/proc/{}/exe", node.target.as_ref().unwrap().0.id())).unwrap();
    patch::compile(&fleet.here, "other", "#include <unistd.h>\nint main(void) { pause(); }");
    fs::rename(fleet.here.join("other"), &program).unwrap();
    let other = Running::start(&mut Command::new(program), &node.here.join("other.log"));
    assert_eq!(audit(&fleet, 0)["processes"], 2);
    fleet.steer("fix", Steering::RollBack(1)).unwrap();
    fleet.await_state("fix", RolledBack);
    assert_eq!(audit(&fleet, 0)["processes"], 2);

    node.target = None;
    drop(other);
    assert!(audit(&fleet, 1)["unchecked"][0].as_str().unwrap().starts_with("no process was compared"));
}

#[test]
fn a_process_that_the_agent_may_not_examine_is_listed() {
    assert!(nix::unistd::geteuid().is_root(), "this test needs root");
    let fleet = Fleet::start("audit-hidden", "");
    let mut node = fleet.prepare_node("a", "");
    let mut agent = Command::new("setpriv");
    agent.args(["--bounding-set=-sys_ptrace", env!("CARGO_BIN_EXE_suture")]).args(node.agent_arguments());
    node.agent = Some(Running::start(agent.current_dir(&node.here), &node.here.join("agent.log")));
    fleet.await_node("a", NodeState::Online);
    let process = format!("process {} ", node.target.as_ref().unwrap().0.id());
    assert!(audit(&fleet, 1)["unchecked"][0].as_str().unwrap().starts_with(&process));
}
