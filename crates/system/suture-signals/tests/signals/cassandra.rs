//! Rings of Cassandra: stand-ins for single nodes, and three real nodes from Maven.

use std::fs;
use std::io::{self, Read as _, Write as _};
use std::net::TcpListener;
use std::process::Command;

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use suture_agent::GroupSettings;
use suture_rollout::Membership;
use suture_signals::groups::cassandra::membership;
use suture_signals::groups::{discover, has_peers, identity};
use suture_test_support::foreign;
use tempfile::TempDir;

use crate::rig::{Daemon, common_identity, member, ports, sees, votes};

fn counted(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_be_bytes(), bytes].concat()
}

fn frame(opcode: u8, body: &[u8]) -> Vec<u8> {
    [vec![0x84, 0, 0, 0, opcode], counted(body)].concat()
}

/// What node 1 of a ring answers. `None` is a table that it refuses.
struct Ring {
    start: Vec<u8>,
    peers: Vec<Value>,
    links: Option<Vec<Value>>,
    gossip: Option<Vec<Value>>,
    keyspaces: Vec<Value>,
}

fn node(id: usize, key: &str, value: impl Into<Value>) -> Value {
    json!({ "address": format!("10.0.0.{id}"), "port": 7000, "host_id": id.to_string(), key: value.into() })
}

impl Ring {
    /// Each letter is the data center of one node.
    fn new(centers: &str, replication: &Value) -> Self {
        let keyspace = |name, replication| json!({ "keyspace_name": name, "replication": replication });
        let single = json!({ "class": "SimpleStrategy", "replication_factor": "1" });
        Self {
            start: frame(2, b""),
            peers: centers
                .chars()
                .zip(1..)
                .map(|(center, id)| node(id, "data_center", center.to_string()))
                .collect(),
            links: Some((2..=centers.len()).map(|id| node(id, "active_connections", 2)).collect()),
            gossip: None,
            keyspaces: vec![
                keyspace("system_auth", &single),
                keyspace("system_traces", &single),
                keyspace("shop", replication),
            ],
        }
    }

    fn usual(centers: &str) -> Self {
        Self::new(centers, &json!({ "class": "SimpleStrategy", "replication_factor": "3" }))
    }

    fn answers(&self) -> Vec<u8> {
        let table = |rows: Option<&[Value]>| {
            let Some(rows) = rows else { return frame(0, b"\0\0\x21\0\0\0") };
            let mut body = [2, 4, 1, rows.len() as u32].map(u32::to_be_bytes).concat();
            body.extend(rows.iter().flat_map(|row| counted(row.to_string().as_bytes())));
            frame(8, &body)
        };
        let (own, peers) = self.peers.split_at(1);
        let tables =
            [Some(own), Some(peers), self.links.as_deref(), self.gossip.as_deref(), Some(&self.keyspaces)];
        [self.start.clone(), tables.map(table).concat()].concat()
    }

    fn seen(&self) -> Membership {
        membership(&self.answers()[..], io::sink(), None).unwrap()
    }
}

/// How many more nodes a rollout may take.
fn spare(seen: &Membership) -> usize {
    let (up, total) = votes(seen);
    (1..=up).take_while(|more| seen.quorum.tolerates((total - up + more).into(), total.into())).count()
}

/// A member with these settings, in which `PORT` is the port of a server that sends `answers` once.
fn served(settings: &str, keys: &str, answers: Vec<u8>) -> (GroupSettings, TempDir) {
    let (listener, folder) = (TcpListener::bind("127.0.0.1:0").unwrap(), tempfile::tempdir().unwrap());
    let (port, file) =
        (listener.local_addr().unwrap().port().to_string(), folder.path().join("cassandra.yaml"));
    fs::write(&file, settings.replace("PORT", &port)).unwrap();
    std::thread::spawn(move || {
        let mut stream = listener.accept()?.0;
        stream.write_all(&answers)?;
        stream.read_to_end(&mut Vec::new())
    });
    (
        member(&format!(
            "preset = 'cassandra'; file = '{}'; {}",
            file.display(),
            keys.replace("PORT", &port)
        )),
        folder,
    )
}

const LOCAL: &str = "rpc_address: 0.0.0.0\nnative_transport_port: PORT\n";

#[test]
fn the_margin_follows_the_replication_and_is_one_node_at_most() {
    for (centers, replication, expected, level) in [
        ("aaa", json!({ "replication_factor": "3" }), 1, ""),
        ("aaaa", json!({ "a": "3" }), 1, ""),
        ("aaaaaaaaa", json!({ "a": "5" }), 1, ""),
        ("aaabbb", json!({ "b": "3" }), 1, ""),
        ("abbb", json!({ "a": "1", "b": "3" }), 1, "LOCAL_QUORUM"),
        ("aaaaa", json!({ "replication_factor": "2" }), 0, "QUORUM"),
        ("aaa", json!({ "a": "1" }), 0, "QUORUM"),
        ("aaa", json!({ "a": "5" }), 0, "QUORUM"),
        ("aaa", json!({ "a": "3", "gone": "3" }), 0, "QUORUM"),
        ("aa", json!({ "a": "3" }), 0, "QUORUM"),
        ("aaa", json!({ "a": "3/1" }), 0, "QUORUM"),
        ("aaa", json!({ "class": "OwnStrategy" }), 0, "QUORUM"),
    ] {
        let seen = Ring::new(centers, &replication).seen();
        let warned =
            seen.warning.as_ref().map(|text| text.contains("`shop`") && text.contains(&format!(" {level} ")));
        assert_eq!(
            (spare(&seen), warned),
            (expected, (!level.is_empty()).then_some(true)),
            "{centers} {replication}"
        );
        assert!(seen.caught_up && !seen.leads && seen.member == "1");
    }
    assert_eq!(spare(&Ring { keyspaces: Vec::new(), ..Ring::usual("aa") }.seen()), 0);
}

#[test]
fn a_node_that_is_down_or_unknown_uses_up_the_margin() {
    let links = |active: [u8; 2]| {
        Some(vec![node(2, "active_connections", active[0]), node(3, "active_connections", active[1])])
    };
    let status = |id, text| Some(vec![node(id, "status_with_port", text)]);
    for (links, gossip, expected) in [
        (links([1, 3]), status(2, "NORMAL,5"), (Some(true), true, 1)),
        (links([1, 3]), status(4, "LEFT,5,1"), (Some(true), true, 1)),
        (links([0, 3]), status(2, "NORMAL,5"), (Some(false), true, 0)),
        (links([1, 3]), status(2, "shutdown,true"), (Some(false), true, 0)),
        (links([1, 3]), status(4, "BOOT,5"), (Some(true), true, 0)),
        (links([1, 3]), status(1, "shutdown,true"), (Some(true), false, 1)),
        (Some(Vec::new()), None, (Some(false), false, 0)),
        (None, None, (None, true, 0)),
    ] {
        let seen = Ring { links, gossip, ..Ring::usual("aaa") }.seen();
        assert_eq!((seen.peers["2"].is_up, seen.caught_up, spare(&seen)), expected, "{seen:?}");
    }
}

#[test]
fn with_authentication_the_ring_is_unknown_without_a_login() {
    let asks = frame(3, b"\0\x01a");
    let ring = Ring { start: [asks.clone(), frame(16, b"\xff\xff\xff\xff")].concat(), ..Ring::usual("aaa") };
    let (group, folder) = served(LOCAL, "", ring.answers());
    assert!(has_peers(&group).unwrap_err().contains("needs a login"));
    assert_eq!(identity(&group).unwrap(), "Test Cluster");

    let password = folder.path().join("password");
    fs::write(&password, "secret\n").unwrap();
    let keys = format!("user = 'me'; password_file = '{}'", password.display());
    let seen = discover(&served(LOCAL, &keys, ring.answers()).0).unwrap();
    assert!(spare(&seen) == 0 && seen.warning.unwrap().contains("`system_auth`"));

    let (refusal, mut sent) = ([asks, frame(0, b"\0\0\x01\0\0\0")].concat(), Vec::new());
    assert!(membership(&refusal[..], &mut sent, Some(["me", "secret"])).unwrap_err().contains("the login"));
    assert!(sent.ends_with(&counted(b"\0me\0secret")));
}

#[test]
fn the_settings_name_the_ring_and_lead_to_the_node() {
    let tls = format!("{LOCAL}client_encryption_options:\n  enabled: true\n");
    let comments = "# A remark.\n".repeat(2000);
    for (settings, keys, expected) in [
        (format!("{comments}rpc_address: a\nseed_provider:\n{comments}  - a:\n{LOCAL}"), "", "Ok(true)"),
        ("rpc_interface: lo".to_owned(), "address = '127.0.0.1:PORT'", "Ok(true)"),
        ("rpc_address:".to_owned(), "", "give an `address`"),
        (tls.clone(), "", "only clients with TLS"),
        (format!("{tls}  optional: true"), "", "Ok(true)"),
        (format!("{tls}  optional: 'yes'"), "", "Ok(true)"),
        (format!("{tls}native_transport_port_ssl: 1"), "", "Ok(true)"),
        (format!("{tls}native_transport_port_ssl: \"1\""), "", "Ok(true)"),
        ("native_transport_port: secret".to_owned(), "", "Err(\"its settings have a mistake in line 2\")"),
        (format!("a: {}", "[".repeat(100_000)), "", "a mistake"),
    ] {
        let (group, _folder) =
            served(&format!("cluster_name: 2024\n{settings}"), keys, Ring::usual("aaa").answers());
        let answer = format!("{:?}", has_peers(&group));
        assert!(answer.contains(expected), "{answer}");
        assert!(answer.contains("mistake") || identity(&group).unwrap() == "2024");
    }
    assert_eq!(has_peers(&served(LOCAL, "", Ring::usual("a").answers()).0), Ok(false));
}

#[test]
fn bad_answers_are_errors() {
    let whole = Ring::usual("aaa").answers();
    assert!((0..whole.len()).all(|len| membership(&whole[..len], io::sink(), None).is_err()));
    for (answer, why) in [
        (b"HTTP/1.1 400".to_vec(), "not that of a Cassandra node"),
        (b"\x84\0\0\0\x08\xff\xff\xff\xff".to_vec(), "longer than"),
        (frame(8, &[2, 4, 1, u32::MAX].map(u32::to_be_bytes).concat()), "not that of a Cassandra node"),
        (frame(0, b"\0\0\x22\0\0\0"), "older than 4.0"),
        (b"\x84\x08\0\0\0\0\0\0\x09\0\x01\0\x01w\0\0\x10\x01".to_vec(), "the error 0x1001"),
    ] {
        let error = membership(&[frame(2, b""), answer].concat()[..], io::sink(), None).unwrap_err();
        assert!(error.contains(why), "{error}");
    }
    let (silent, _folder) = served(LOCAL, "", Vec::new());
    let timeout = std::time::Duration::from_millis(50);
    assert!(discover(&GroupSettings { timeout, ..silent }).unwrap_err().contains("doesn't answer"));
}

/// Runs statements through the driver that comes with Cassandra.
const CLIENT: &str = "class Client { public static void main(String[] words) {
    var options = new com.datastax.driver.core.SocketOptions().setReadTimeoutMillis(60000);
    try (var cluster = com.datastax.driver.core.Cluster.builder().addContactPoint(words[0]).withoutMetrics()
            .withPort(Integer.parseInt(words[1])).withSocketOptions(options).build()) {
        cluster.connect().execute(words[2]);
    }
    System.exit(0);
} }";

#[test]
fn deep_three_nodes_of_cassandra() {
    let jars = foreign("maven", &["org.apache.cassandra:cassandra-all:5.0.2"]).display().to_string();
    let packages = "java.io java.lang java.lang.reflect java.nio java.util java.util.concurrent \
        java.util.concurrent.atomic jdk.internal.misc jdk.internal.ref sun.nio.ch";
    let opened = packages.split(' ').map(|package| format!("--add-opens=java.base/{package}=ALL-UNNAMED"));
    let options = format!(
        "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xmx384m -javaagent:{jars}/jamm-0.4.0.jar {} -cp .:{jars}/* \
         -Dcassandra-foreground=yes -Dcassandra.config=conf -Dcassandra.storagedir=. \
         -Dcassandra.skip_wait_for_gossip_to_settle=0",
        opened.collect::<Vec<_>>().join(" ")
    );
    // Cassandra needs a security manager, which Java 24 has removed.
    let java = foreign("conda", &["openjdk=17"]).join("bin/java").display().to_string();
    let (host, port) = ports();
    let start = |id: u16| {
        let settings = format!(
            "cluster_name: shop\npartitioner: Murmur3Partitioner\nendpoint_snitch: SimpleSnitch\n\
             commitlog_sync: periodic\ncommitlog_sync_period: 10s\nauto_bootstrap: false\n\
             num_tokens: 1\ninitial_token: '{id}'\nlisten_address: {host}\nrpc_address: {host}\n\
             storage_port: {}\nnative_transport_port: {}\nseed_provider:\n\
             - class_name: org.apache.cassandra.locator.SimpleSeedProvider\n  parameters: [seeds: '{host}:{port}']",
            port + id,
            port + 10 + id
        );
        let node = Daemon::start(
            &format!("{java} {options} org.apache.cassandra.service.CassandraDaemon"),
            &settings,
        );
        let group = member(&format!("preset = 'cassandra'; file = '{}/conf'", node.folder.path().display()));
        let name = sees(&group, |seen| seen.caught_up).member;
        (node, group, name)
    };
    let [(first, one, _), (second, two, second_name), (third, three, third_name)] = [0, 1, 2].map(start);
    let groups = [one, two, three];
    assert_eq!(common_identity(&groups), "shop");
    let execute = |verb: &str, factor: u8| {
        let source = first.folder.path().join("Client.java");
        fs::write(&source, CLIENT).unwrap();
        let statement = format!(
            "{verb} KEYSPACE shop WITH replication = {{'class': 'NetworkTopologyStrategy', 'datacenter1': {factor}}}"
        );
        let mut java = Command::new("java");
        java.args(["-XX:TieredStopAtLevel=1", "-cp", &format!("{jars}/*")]).arg(source);
        let output = java.args([&host, &(port + 10).to_string(), &statement]).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    };
    let is_whole = |seen: &Membership| votes(seen) == (3, 3) && spare(seen) == 1 && seen.warning.is_none();
    sees(&groups[0], is_whole);
    execute("CREATE", 2);
    sees(&groups[1], |seen| spare(seen) == 0 && seen.warning.is_some());
    execute("ALTER", 3);
    for group in &groups {
        sees(group, is_whole);
    }

    second.signal(Signal::SIGSTOP);
    sees(&groups[0], |seen| {
        seen.caught_up && seen.peers[&second_name].is_up == Some(false) && spare(seen) == 0
    });
    second.signal(Signal::SIGCONT);
    sees(&groups[0], is_whole);
    third.signal(Signal::SIGTERM);
    sees(&groups[0], |seen| seen.caught_up && seen.peers[&third_name].is_up == Some(false));
    second.signal(Signal::SIGKILL);
    sees(&groups[0], |seen| !seen.caught_up);
    assert!(discover(&groups[1]).is_err());
}
