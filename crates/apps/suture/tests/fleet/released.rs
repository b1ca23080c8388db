//! What the first server and its agents stored still opens. The keys in `fixtures/released/fleet` guard nothing.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use suture_fleet_api::act::Steering;
use suture_fleet_api::view::RolloutState::{Completed, RolledBack, RollingBack};
use suture_transport::OperatorClient;

use crate::fixture::done;
use crate::harness::{Fleet, Running, free_address, until};
use crate::transcript::{directory, run, suture};

/// Only the owner may read the copy, as with the original.
fn copy(stored: &str, to: &Path) {
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../fixtures/released");
    assert!(Command::new("cp").arg("-rT").arg(released.join(stored)).arg(to).status().unwrap().success());
    assert!(Command::new("chmod").args(["-R", "go="]).arg(to).status().unwrap().success());
}

fn said(here: &Path, arguments: &[&str]) -> String {
    let output = run(here, arguments);
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
fn a_server_goes_on_with_the_stored_settings_database_plan_and_drills() {
    let mut fleet = Fleet::prepare("released", "");
    copy("fleet", &fleet.here);
    let read = |name: &str| fs::read_to_string(fleet.here.join(name)).unwrap();
    let (host, port) = fleet.endpoint.urls[0].trim_start_matches("https://").split_once(':').unwrap();
    for name in ["server/server.toml", "target.toml"] {
        let moved = read(name).replace("127.0.0.1", host).replace(":17017", &format!(":{port}"));
        fs::write(fleet.here.join(name), moved).unwrap();
    }
    fs::copy(fleet.here.join("cora"), fleet.here.join("key")).unwrap();
    copy("greet.bundle", &fleet.here.join("greet.bundle"));
    fleet.endpoint.ca = read("server/ca.pem");
    fleet.client = OperatorClient::new(&fleet.endpoint).unwrap();
    fleet.start_server();
    fleet.log_in();

    fleet.await_state("greet", Completed);
    fleet.await_state("drill-good-patch-d5944d64-1", RolledBack);
    done(&fleet.here, &["rollout", "check", "plan.toml"]);
    let report = said(&fleet.here, &["drill", "report", "--target", "target.toml"]);
    assert!(report.contains("good-patch at staging: passed, score 100"), "{report}");
    fleet.steer("greet", Steering::RollBack(1)).unwrap();
    fleet.await_state("greet", RollingBack);
    assert_eq!(fleet.count("operator.schedule-drill"), 1);
}

#[test]
fn an_agent_without_its_server_keeps_to_the_stored_orders() {
    let here = directory("fleet-released-agent").join("stored");
    copy(".", &here);
    let node = here.join("fleet/node");
    fs::rename(here.join("trust"), here.join("fleet/trust")).unwrap();
    fs::rename(here.join("greet"), node.join("stored-a")).unwrap();
    let mut program = Command::new(node.join("stored-a"));
    let target = Running::start(program.stdout(Stdio::null()), &node.join("target.log"));
    let line = format!(
        "agent --settings agent.toml --state state --ca ../server/ca.pem --server https://{}",
        free_address()
    );
    let arguments: Vec<_> = line.split(' ').collect();
    let _agent = Running::start(&mut suture(&node, &arguments), &node.join("agent.log"));
    let pid = target.0.id().to_string();
    until("the patch", || said(&node, &["ps", "--pid", &pid, "--json"]), |said| said.contains("\"on\""));
}
