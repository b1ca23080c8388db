//! The rollout of a `wire` patch over nodes that each carry a member of a real etcd cluster.

use std::fs;
use std::process::Command;

use suture_fleet_api::act::Steering;
use suture_fleet_api::view::NodeState;
use suture_fleet_api::view::RolloutState::Completed;

use crate::agents::await_status;
use crate::harness::{Fleet, Node, QUICK, Running, free_address, running, until};

const NAMES: [&str; 3] = ["a", "b", "c"];

fn leads(node: &Node) -> bool {
    await_status(node, "/fleet/groups/0/caught_up", "true")["fleet"]["groups"][0]["leads"] == true
}

#[test]
fn a_rollout_waits_while_a_member_is_down_and_takes_the_leader_last_after_a_hand_over() {
    let mut fleet = Fleet::prepare("etcd", "");
    fs::create_dir(fleet.here.join("trust/policy")).unwrap();
    let rule = "@id(\"all\") @says(\"All may run.\") permit (principal, action, resource);";
    fs::write(fleet.here.join("trust/policy/all.cedar"), rule).unwrap();
    fleet.bundle("wire", "\"fixed\"", |dossier| dossier.replace("class = \"local\"", "class = \"wire\""));
    fleet.start_server();
    fleet.log_in();
    let [clients, peers] = [(); 2].map(|()| NAMES.map(|_| format!("http://{}", free_address())));
    let cluster: Vec<_> = NAMES.iter().zip(&peers).map(|(name, url)| format!("{name}={url}")).collect();
    let start = |at: usize| {
        let arguments = format!(
            "--name {0} --listen-client-urls {1} --advertise-client-urls {1} --listen-peer-urls {2} \
             --initial-advertise-peer-urls {2} --initial-cluster {3} --election-timeout 5000",
            NAMES[at],
            clients[at],
            peers[at],
            cluster.join(",")
        );
        let mut etcd = Command::new("etcd");
        Some(Running::start(
            etcd.args(arguments.split(' ')).current_dir(&fleet.here),
            &fleet.here.join("etcd.log"),
        ))
    };
    let mut members = [0, 1, 2].map(start);
    let mut nodes = [0, 1, 2].map(|at| {
        let group =
            format!("[[group]]\nname = 'store'\npreset = 'etcd'\nurl = '{}'\ntimeout = '10s'", clients[at]);
        fleet.prepare_node(NAMES[at], &group)
    });
    for (node, name) in nodes.iter_mut().zip(NAMES) {
        node.start_agent();
        fleet.await_node(name, NodeState::Online);
    }
    let leader = until("a leader", || nodes.iter().position(leads), Option::is_some).unwrap();
    let (down, follower) = ((leader + 1) % 3, (leader + 2) % 3);
    assert!(!leads(&nodes[down]) && !leads(&nodes[follower]));

    // The server hears of each change later than the node. Only the word of the member's own node lasts.
    fleet.create("fix", "wire", QUICK).unwrap();
    fleet.await_view("fix", |view| {
        view.groups.first().is_some_and(|group| (group.power, group.away) == (3, 0))
    });
    members[down] = None;
    fleet.await_view("fix", |view| {
        let member = view.groups[0].members.iter().find(|member| member.name == NAMES[down]);
        member.and_then(|member| member.away.as_ref()).is_some_and(|why| why.contains("Connection refused"))
    });
    fleet.steer("fix", Steering::Start).unwrap();
    fleet.await_blocker("fix", "store");
    assert_eq!([leader, follower].map(|at| nodes[at].runs()), ["old", "old"]);

    members[down] = start(down);
    fleet.await_state("fix", Completed);
    assert_eq!(running(&mut nodes, "fixed"), 3);
    assert!(!leads(&nodes[leader]));
    let log = format!("{:?}", fleet.records());
    let confirmed = NAMES.map(|name| log.find(&format!("Confirmed(\"{name}\")")).unwrap());
    assert_eq!(confirmed.iter().max(), Some(&confirmed[leader]), "{log}");
    assert_eq!(log.matches("has handed the lead over").count(), 1, "{log}");
}
