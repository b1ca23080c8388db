//! A server whose database, keys and policy are in the wrong hands.

use std::fs;
use std::time::Duration;

use suture_fleet_api::act::digest;
use suture_fleet_api::node::{NodeReport, PatchReport, Peer};
use suture_rollout::Desired;
use suture_transport::{Ca, NodeClient, csr, new_key};

use crate::harness::{Fleet, QUICK};
use crate::isolation::shell;

#[test]
fn a_node_refuses_an_order_for_a_bundle_that_nobody_has_signed() {
    let mut fleet = Fleet::start("stolen", "");
    let [mut node] = fleet.nodes(["a"], "");
    node.agent = None;
    shell(
        &fleet.here,
        r#": > fix.bundle.intoto.jsonl; cd server; cp -r ../trust lax; mkdir lax/policy
           echo '@id("all") @says("All may run.") permit (principal, action, resource);' > lax/policy/all.cedar
           sed -i 's/^trust = .*/trust = "lax"/' server.toml"#,
    );
    fleet.start_server();
    fleet.roll_out("fix", &format!("attempts = 1\n{QUICK}"));

    // With the key of the CA, the thief reports in the node's name that it is ready.
    let read = |path| fs::read_to_string(fleet.here.join(path)).unwrap();
    let (ca, key) = (Ca::load(&fleet.endpoint.ca, &read("server/ca.key")).unwrap(), new_key().unwrap());
    let peer = Peer { node: "a".to_owned(), enrollment: digest(read("a/token").as_bytes()) };
    let certificate = ca.issue(&peer, &csr(&key).unwrap(), jiff::Timestamp::now(), Duration::from_hours(1));
    let patches = vec![PatchReport { rollout: "fix".to_owned(), ready: true, ..PatchReport::default() }];
    let thief = NodeClient::new(&fleet.endpoint, &certificate.unwrap(), &key).unwrap();
    thief.report(&NodeReport { patches, ..NodeReport::default() }).unwrap();
    fleet.await_view("fix", |view| view.nodes[0].desired == Desired::On);

    node.start_agent();
    let blockers = fleet.await_blocker("fix", "failed too often").blockers;
    assert!(blockers.concat().contains("independent-review"), "{blockers:?}");
    assert_eq!(node.runs(), "old");
}
