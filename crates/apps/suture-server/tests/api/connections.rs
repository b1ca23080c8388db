//! Who may connect, for how long, and to which replica.

use std::io::{BufReader, Read};
use std::iter;
use std::time::Duration;

use jiff::Timestamp;
use nix::sys::resource::{Resource, getrlimit};
use suture_fleet_api::ErrorKind;
use suture_fleet_api::node::NodeReport;
use suture_server::web::Route;
use suture_transport::NodeClient;

use crate::server::{DAY, Raw, Server, TOKEN, tcp, until};

#[test]
fn a_certificate_counts_two_hours_early_but_not_late_or_in_another_fleet() {
    let (server, now, report) = (Server::start(), Timestamp::now(), NodeReport::default());
    server.node(now + Duration::from_hours(2)).report(&report).unwrap();
    let (certificate, key) = Server::start().certify(now, DAY);
    let foreign = NodeClient::new(&server.endpoint, &certificate, &key).unwrap();
    for (node, words) in [(server.node(now - 2 * DAY), "has expired"), (foreign, "another fleet")] {
        let error = node.report(&report).unwrap_err();
        assert!(error.code == ErrorKind::Unauthenticated && error.message.contains(words), "{error}");
    }
}

#[test]
fn a_certificate_expires_on_an_open_connection() {
    let server = Server::start();
    // On a busy machine, a short life may end before the handshake.
    let polled = [2, 8, 30].into_iter().find_map(|seconds| {
        let mut node = server.connect(Some(&server.certify(Timestamp::now(), Duration::from_secs(seconds))));
        (node.get("/v1/desired?version=") == Some(200)).then_some(node)
    });
    let mut node = polled.unwrap();
    until(|| node.get("/v1/desired").unwrap() == 401);
}

#[test]
fn a_replica_passes_connections_on_until_the_route_changes() {
    let (mut leader, replica) = (Server::start(), Server::start());
    replica.backend.route.send_replace(Route::Leader(leader.address.to_string()));
    leader.address = replica.address;
    let mut node = leader.connect(Some(&leader.certify(Timestamp::now(), DAY)));
    assert_eq!(node.ask("GET /v1/files/x", "", "").unwrap().body, "web");
    replica.backend.route.send_replace(Route::Leader(replica.address.to_string()));
    until(|| node.get("/v1/desired").is_none());
    assert_eq!(tcp(replica.address).read(&mut [0]).unwrap(), 0, "it doesn't pass on to itself");
    replica.backend.route.send_replace(Route::Here);
    replica.operator().info().unwrap();
}

#[test]
fn anonymous_clients_displace_only_each_other_and_a_node_only_itself() {
    let server = Server::start();
    let certificate = server.certify(Timestamp::now(), DAY);
    let connect = |node, header| {
        let mut connection = server.connect(node);
        connection.ask("GET /v1/fleet", header, "").unwrap();
        connection
    };
    let (mut node, mut operator) = (connect(Some(&certificate), ""), connect(None, TOKEN));
    let mut anonymous = connect(None, "");
    // The limit that the manual states. With `anonymous`, there is one connection more.
    let limit = (getrlimit(Resource::RLIMIT_NOFILE).unwrap().1 / 4).min(3072);
    let _idle: Vec<_> = (0..limit).map(|_| tcp(server.address)).collect();
    until(|| anonymous.get("/v1/info").is_none());
    assert_eq!(node.get("/v1/desired"), Some(200));
    let _more: Vec<_> = iter::repeat_with(|| connect(Some(&certificate), "")).take(16).collect();
    until(|| node.get("/v1/desired").is_none());
    assert_eq!(operator.get("/v1/info"), Some(200));
}

#[test]
fn the_plain_port_has_only_metrics() {
    let mut plain = Raw(BufReader::new(tcp(Server::start().metrics)));
    assert_eq!(plain.ask("GET /metrics", "", "").unwrap().body, "# EOF\n");
    assert_eq!(plain.ask("GET /v1/fleet", TOKEN, "").unwrap().status, 404);
}
