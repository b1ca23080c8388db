//! An upgrade of `suture` itself in the middle of a rollout.

use std::fs;
use std::path::{Path, PathBuf};

use nix::sys::signal::Signal;
use suture_fleet_api::act::Steering;
use suture_fleet_api::view::NodeState;
use suture_fleet_api::view::RolloutState::{Completed, RolledBack};
use suture_test_support::suture_in;

use crate::agents::await_status;
use crate::audits::audit;
use crate::harness::{Fleet, Node, Running, running, until};

const PLAN: &str = "[[stage]]\nnodes = [\"a\"]\nsoak = \"1s\"\napproval = true\n\
                    [[stage]]\nnodes = [\"b\"]\nsoak = \"1s\"\napproval = true\n\
                    [[stage]]\npercent = 100\nsoak = \"0s\"\n";

/// The installed program.
struct Package(PathBuf);

impl Package {
    /// Puts a new file in its place, as a package manager does.
    fn install(&self) {
        let next = self.0.with_extension("next");
        // A copy made in this process could still be open in the child of another test.
        let copied = std::process::Command::new("cp").arg(env!("CARGO_BIN_EXE_suture")).arg(&next).status();
        assert!(copied.unwrap().success());
        fs::rename(next, &self.0).unwrap();
    }

    /// Stops a daemon as systemd does, and starts the installed file.
    fn restart(&self, old: Option<Running>, log: &Path, arguments: &[&str]) -> Running {
        if let Some(mut old) = old {
            assert!(is_replaced(&old));
            old.signal(Signal::SIGTERM);
            assert!(until("the end", || old.0.try_wait().unwrap(), Option::is_some).unwrap().success());
        }
        Running::start(suture_in(&self.0, log.parent().unwrap(), arguments).env("SUTURE_LOG", "info"), log)
    }

    fn restart_server(&self, fleet: &mut Fleet) {
        let arguments = ["server", "--settings", "server/server.toml"];
        fleet.server = Some(self.restart(fleet.server.take(), &fleet.here.join("server.log"), &arguments));
    }

    fn restart_agent(&self, node: &mut Node) {
        node.agent =
            Some(self.restart(node.agent.take(), &node.here.join("agent.log"), &node.agent_arguments()));
        await_status(node, "/fleet/connected", "true");
    }
}

impl Drop for Package {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

fn is_replaced(daemon: &Running) -> bool {
    fs::read_link(format!("/proc/{}/exe", daemon.0.id())).unwrap().to_string_lossy().ends_with(" (deleted)")
}

/// How often the agents of a node have applied, switched or removed the patch.
fn operations(node: &Node) -> usize {
    fs::read_to_string(node.here.join("agent.log")).unwrap().matches(".bundle` is ").count()
}

#[test]
fn a_rollout_goes_on_while_server_and_agents_are_upgraded() {
    let mut fleet = Fleet::prepare("upgrade", "");
    let package = Package(fleet.here.join("suture"));
    package.install();
    package.restart_server(&mut fleet);
    fleet.log_in();
    let mut nodes = ["a", "b", "c"].map(|name| {
        let mut node = fleet.prepare_node(name, "");
        package.restart_agent(&mut node);
        fleet.await_node(name, NodeState::Online);
        node
    });
    fleet.roll_out("fix", PLAN);
    fleet.await_blocker("fix", "approval");
    let before = fleet.records();

    // The server and the agent of `b` stop while `b` gets the patch.
    package.install();
    fleet.steer("fix", Steering::Promote(1)).unwrap();
    fleet.await_view("fix", |view| view.nodes[1].stage.is_some());
    package.restart_server(&mut fleet);
    for at in [1, 0] {
        package.restart_agent(&mut nodes[at]);
        assert_eq!(nodes[0].runs(), "fixed");
    }
    fleet.await_view("fix", |view| view.summary.patched == 2);
    fleet.await_blocker("fix", "approval");
    assert_eq!(nodes.each_mut().map(Node::runs), ["fixed", "fixed", "old"]);

    // The old agent of `c` takes orders from the new server, and starts workers without its file.
    until("the promotion", || fleet.steer("fix", Steering::Promote(2)), Result::is_ok).unwrap();
    assert_eq!(fleet.await_state("fix", Completed).alarms, [""; 0]);
    assert_eq!(audit(&fleet, 0)["processes"], 1);
    package.restart_agent(&mut nodes[2]);
    assert_eq!(running(&mut nodes, "fixed"), 3);

    assert_eq!(fleet.records()[..before.len()], before);
    let kinds = ["node.join", "rollout.order", "rollout.operated", "rollout.stage", "server.entries-lost"];
    assert_eq!(kinds.map(|kind| fleet.count(kind)), [3, 3, 3, 3, 0]);
    // The agent of `b` may have stopped before it heard from its worker.
    assert!(matches!(nodes.each_ref().map(operations), [1, 0 | 1, 1]));
    fleet.steer("fix", Steering::RollBack(1)).unwrap();
    fleet.await_state("fix", RolledBack);
    assert_eq!(running(&mut nodes, "old"), 3);
}
