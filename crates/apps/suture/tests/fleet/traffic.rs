//! Rollouts that drain nodes at a real HAProxy.

use std::io::Write as _;
use std::net::{TcpListener, TcpStream};

use suture_fleet_api::act::Steering;
use suture_fleet_api::record::Record;
use suture_fleet_api::view::RolloutState::{Completed, RolledBack};

use crate::harness::{Fleet, Node, running, until};
use crate::real_haproxy::{Haproxy, free_address};

/// `a`, then `b`. The server waits for requests longer than any test.
const PLAN: &str = "drain = true\nattempt_timeout = \"30m\"\n\
                    [[stage]]\nnodes = [\"a\"]\nsoak = \"1s\"\n[[stage]]\npercent = 100\nsoak = \"0s\"\n";
const BEFORE: [&str; 2] = ["UP 7", "UP 3"];

struct Site {
    fleet: Fleet,
    nodes: [Node; 2],
    haproxy: Haproxy,
    /// Both ends of a request that `a` hasn't answered.
    request: Option<(TcpStream, TcpStream)>,
}

impl Site {
    fn start(name: &str) -> Self {
        let (front, service) = (free_address(), TcpListener::bind("127.0.0.1:0").unwrap());
        let back = service.local_addr().unwrap();
        let haproxy = Haproxy::start(&format!(
            "listen web\n bind {front}\n use-server a if TRUE\n server a {back}\n server b {back} weight 3"
        ));
        haproxy.ask("set server web/a weight 7");
        let mut client = TcpStream::connect(front).unwrap();
        client.write_all(b"GET / HTTP/1.0\r\n\r\n").unwrap();
        let request = Some((client, service.accept().unwrap().0));
        let fleet = Fleet::start(
            name,
            &format!("[traffic]\nkind = 'haproxy'\nsocket = '{}'\n", haproxy.socket.display()),
        );
        Self { nodes: fleet.nodes(["a", "b"], ""), fleet, haproxy, request }
    }

    #[track_caller]
    fn await_states(&self, expected: [&str; 2]) {
        until("HAProxy's states", || self.haproxy.states(), |states| *states == expected);
    }

    /// Waits until the log has exactly these drains, patches and restores.
    #[track_caller]
    fn await_steps(&self, expected: &[&str]) {
        let step = |record: Record| match &record {
            Record::Draining { node, .. } => Some(format!("drain {node}")),
            Record::Restored(node) => Some(format!("restore {node}")),
            _ => record.text()?.split_once(" runs the patch").map(|(node, _)| format!("patch {node}")),
        };
        let steps = || self.fleet.records().into_iter().filter_map(step).collect::<Vec<_>>();
        assert_eq!(until("the steps", steps, |steps| steps.len() >= expected.len()), expected);
    }
}

#[test]
fn nodes_are_patched_without_traffic_and_restored_also_after_the_server_was_killed() {
    let mut site = Site::start("drain");
    site.fleet.roll_out("fix", PLAN);
    site.await_states(["DRAIN 7", "UP 3"]);
    site.fleet.server = None;
    // Now only the log knows the weight.
    site.haproxy.ask("set server web/a weight 1");
    site.fleet.start_server();
    site.fleet.await_node("a", suture_fleet_api::view::NodeState::Online);
    site.await_steps(&["drain a"]);
    assert_eq!(running(&mut site.nodes, "old"), 2);

    site.request = None;
    site.fleet.await_state("fix", Completed);
    site.await_steps(&["drain a", "patch a", "restore a", "drain b", "patch b", "restore b"]);
    assert_eq!(site.haproxy.states(), BEFORE);
    assert_eq!(running(&mut site.nodes, "fixed"), 2);
}

#[test]
fn the_last_server_keeps_its_traffic_and_a_rollback_ends_a_drain() {
    let site = Site::start("last-server");
    site.haproxy.ask("set server web/b state maint");
    site.fleet.roll_out("fix", PLAN);
    site.fleet.await_blocker("fix", "a is the last server that serves `web`");
    assert_eq!(site.haproxy.states(), ["UP 7", "MAINT 3"]);

    site.haproxy.ask("set server web/b state ready");
    site.await_states(["DRAIN 7", "UP 3"]);
    site.fleet.steer("fix", Steering::RollBack(1)).unwrap();
    site.fleet.await_state("fix", RolledBack);
    site.await_steps(&["drain a", "restore a"]);
    assert_eq!(site.haproxy.states(), BEFORE);
}
