//! Which programs are members of consensus groups, and how they are asked.

use suture_agent::Settings;
use suture_fleet_api::software::Ecosystem::{self, Cargo, Go, Maven};
use suture_fleet_api::software::{Component, Linked, LoadedFile, Service, ServiceView, SoftwareView};
use suture_fleet_api::view::Sources;
use suture_proposal::consensus::Role::{self, Local, Member, Unknown};
use suture_proposal::daemons::{Daemon, Guess, Process, rule, written};
use suture_proposal::plan::{Nodes, Plan};
use suture_proposal::update::{Target, Update};

fn settings(tables: &str) -> Settings {
    Settings::parse(&format!("version = 1\n[server]\nurls = ['https://a']\nca = '/'\n{tables}")).unwrap()
}

fn app(ecosystem: Ecosystem, library: &str) -> Service {
    let components =
        vec![Component { ecosystem, name: library.into(), version: "1".into(), source: String::new() }];
    let file = LoadedFile { build: "old".into(), components, ..LoadedFile::default() };
    Service { name: "app".into(), files: vec![file], ..Service::default() }
}

#[test]
fn the_agent_reads_the_guess_for_each_usual_start() {
    let addresses = ["127.0.0.1:1", "[::1]:26657"].map(|address| address.parse().unwrap()).to_vec();
    for (name, line, expected) in [
        ("etcd", "etcd", "Etcd"),
        ("etcd", "etcd", "hand_over: BeforeRestarts"),
        ("etcd", "etcd|grpc-proxy|start", "Standalone"),
        ("tendermint", "", "CometBft"),
        ("app", "", "CometBft(Website { url: \"http://[::1]:26657\""),
        ("nats-server", "", "Nats"),
        ("corosync", "", "Corosync"),
        ("valkey-server", "valkey-server *:1 [cluster]", "RedisCluster"),
        ("redis-server", "redis-server *:1", "Standalone"),
        ("redis-server", "redis-server|redis.conf", "NoPreset"),
        ("java", "java|/log.cfg|a.QuorumPeerMain|conf/z.properties", "ZooKeeper(\"/srv/conf/z.properties\""),
        ("java", "java|a.QuorumPeerMain|2181|/data", "Standalone"),
        ("java", "java|-Dmain=a.QuorumPeerMain|kafka.Kafka|/k|--override|a=b", "Kraft(\"/k\")"),
        ("java", "java|com.example.kafka.KafkaReader|/a.properties", "NoPreset"),
        ("java", "java|-cp|/etc/cassandra|org.apache.cassandra.tools.NodeTool", "NoPreset"),
        ("nginx", "", "NoPreset"),
        ("a\"\n]", "", "NoPreset"),
    ] {
        let arguments = line.split('|').map(String::from).collect();
        let process = Process { arguments, directory: "/srv".into(), addresses: addresses.clone() };
        let daemon = Daemon { name: name.into(), addresses: addresses.clone(), ..Daemon::default() }
            .linking([&app(Go, "github.com/cometbft/cometbft")]);
        let guess = match daemon.group(&process) {
            Guess::Tables(tables) => format!("{:?}", settings(&written("group", &tables)).groups[0]),
            other => format!("{other:?}"),
        };
        assert!(guess.contains(expected), "{name} {line}: {guess}");
        let signals: Vec<_> = daemon.signals().into_iter().filter_map(|mut list| list.pop()).collect();
        let read = settings(&(written("signal", &signals) + &written("patch", &[rule("*", &[daemon])])));
        assert_eq!(read.patches[0].checks.len(), 1);
    }
}

#[test]
fn cassandra_is_found_by_its_settings_and_probed_only_at_its_client_port() {
    let addresses =
        ["10.0.0.1:7000", "10.0.0.1:9042", "10.0.0.1:9043"].map(|own| own.parse().unwrap()).to_vec();
    for (options, files, port) in [
        (
            "-cp|/etc/cassandra:/lib/a.jar:lib/*:more",
            "/etc/cassandra/cassandra.yaml /srv/more/cassandra.yaml",
            Some(9042),
        ),
        ("-Dcassandra.config=own.yaml|-classpath|/etc:", "/etc/own.yaml /srv/./own.yaml", Some(9042)),
        ("-Dcassandra.config=file:/a|-Dcassandra.config=file:///b%20c|-cp|/etc", "/b c", Some(9042)),
        ("-Dcassandra.config=file:a|-Dcassandra.native_transport_port=9043", "/srv/a", Some(9043)),
        ("-Dcassandra.config=file://localhost/a|-Dcassandra.native_transport_port=1", "/a", None),
        ("-Dcassandra.config=https://example.org/a|-cp|/etc", "", Some(9042)),
    ] {
        let line = format!("java|{options}|org.apache.cassandra.service.CassandraDaemon");
        let arguments = line.split('|').map(String::from).collect();
        let processes = vec![Process { arguments, directory: "/srv".into(), addresses: addresses.clone() }];
        let daemon =
            Daemon { name: "java".into(), processes, addresses: addresses.clone(), ..Daemon::default() };
        let Guess::Tables(tables) = daemon.group(&daemon.processes[0]) else { panic!("{line}") };
        assert_eq!(settings(&written("group", &tables)).groups.len(), tables.len());
        assert_eq!(tables.iter().filter_map(|own| own["file"].as_str()).collect::<Vec<_>>().join(" "), files);
        let address = port.map(|port| format!("10.0.0.1:{port}"));
        assert!(
            tables.iter().all(|own| own.get("address").and_then(|own| own.as_str()) == address.as_deref())
        );
        assert_eq!(daemon.probed(), address);
    }
}

#[test]
fn a_member_is_known_by_its_libraries_and_a_client_is_no_member() {
    for (ecosystem, library, packages, role) in [
        (Go, "github.com/a-fork/cometbft/v2", "", Member),
        (Go, "github.com/tendermint/tendermint", "rpc/client node", Member),
        (Go, "github.com/tendermint/tendermint", "rpc/client", Unknown),
        (Go, "github.com/ethereum/go-ethereum", "common eth", Member),
        (Go, "github.com/ethereum/go-ethereum", "common ethclient", Unknown),
        (Go, "github.com/hashicorp/raft", "", Member),
        (Go, "go.etcd.io/raft/v3", "raftpb", Member),
        (Go, "go.etcd.io/etcd/client/v3", "", Unknown),
        (Cargo, "openraft", "", Member),
        (Cargo, "tendermint", "", Unknown),
        (Maven, "org.apache.ratis:ratis-server", "", Member),
        (Maven, "org.apache.zookeeper:zookeeper", "", Unknown),
        (Maven, "org.apache.kafka:kafka-clients", "", Unknown),
    ] {
        let mut service = app(ecosystem, library);
        let symbols = packages.split_whitespace().flat_map(|package| {
            (0..50).map(move |number| (format!("{library}/{package}"), format!("F{number}")))
        });
        service.files[0].linked =
            (!packages.is_empty()).then(|| Linked::new("linux", "amd64", &symbols.collect::<Vec<_>>()));
        assert_eq!(Role::of(&service, &[].into()), role, "{library} {packages}");
    }
    for (name, path, role) in [
        ("java", "/lib/jraft-core-1.3.jar", Member),
        ("java", "/lib/ratis-server-api-3.jar", Unknown),
        ("mariadbd", "/lib/libgalera_smm.so", Member),
        ("geth", "/geth", Member),
        ("nginx", "/nginx", Local),
    ] {
        let files = vec![LoadedFile { path: path.into(), ..LoadedFile::default() }];
        assert_eq!(
            Role::of(&Service { name: name.into(), files, ..Service::default() }, &[].into()),
            role,
            "{path}"
        );
    }
}

#[test]
fn a_program_is_local_only_if_all_its_nodes_say_so() {
    let targets = vec![Target { path: "/app".into(), build: "old".into(), ..Target::default() }];
    let update = Update { targets, ..Update::default() };
    let (yes, no) = ("consensus = true", "consensus = false");
    for (library, keys, expected) in [
        ("log", [no, no], (false, 0)),
        ("log", [no, ""], (false, 1)),
        ("log", [no, yes], (true, 0)),
        ("raft", [no, ""], (true, 0)),
        ("raft", [no, no], (false, 0)),
    ] {
        let services = vec![ServiceView {
            images: [].into(),
            service: app(Cargo, library),
            nodes: vec!["0".into(), "1".into()],
        }];
        let software = SoftwareView { services, ..SoftwareView::default() };
        let sources = [0, 1].map(|node| Sources {
            nodes: vec![node.to_string()],
            consensus: settings(&format!("[[patch]]\nbundle = '*'\nnames = ['app']\n{}", keys[node]))
                .consensus(),
            ..Sources::default()
        });
        let nodes = Nodes::of(&update, &software, &sources);
        assert_eq!((nodes.in_group(), nodes.unrecognised().len()), expected, "{library} {keys:?}");
    }
}

#[test]
fn the_group_of_another_daemon_does_not_cover_a_member() {
    let targets = vec![Target { path: "/app".into(), build: "old".into(), ..Target::default() }];
    let update = Update { targets, ..Update::default() };
    let services =
        vec![ServiceView { images: [].into(), service: app(Cargo, "raft"), nodes: vec!["n".into()] }];
    let software = SoftwareView { services, ..SoftwareView::default() };
    let derive = |groups: &str| {
        let sources = [Sources {
            nodes: vec!["n".into()],
            groups: groups.split(' ').map(str::to_owned).collect(),
            consensus: [("app".into(), true), ("etcd".into(), true)].into(),
            ..Sources::default()
        }];
        Plan::derive("app", std::time::Duration::ZERO, &Nodes::of(&update, &software, &sources))
    };
    assert!(derive("etcd-1").unwrap_err().contains("only the groups etcd-1"));
    derive("etcd-1 app-1").unwrap();
}

#[test]
fn the_probe_of_a_pod_gives_the_first_port_and_its_scheme() {
    let addresses: Vec<_> = ["127.0.0.1:8222", "127.0.0.1:9000"].map(|text| text.parse().unwrap()).into();
    let daemon =
        Daemon { name: "nats-server".into(), probed_ports: [(9000, true)].into(), ..Daemon::default() };
    let process = Process { arguments: Vec::new(), directory: "/".into(), addresses };
    let Guess::Tables(tables) = daemon.group(&process) else { panic!("no guess") };
    let urls: Vec<_> = tables.iter().map(|table| table["url"].as_str().unwrap()).collect();
    assert_eq!(urls, ["https://127.0.0.1:9000", "http://127.0.0.1:8222", "https://127.0.0.1:8222"]);
}
