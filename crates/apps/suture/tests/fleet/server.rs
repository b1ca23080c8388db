//! Setting a server up, and looking after it.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;

use nix::sys::signal::Signal;
use serde_json::Value;
use suture_fleet_api::ErrorKind;
use suture_transport::{Endpoint, OperatorClient};

use crate::cluster::Cluster;
use crate::harness::{Fleet, Running, answered, free_address, until};
use crate::patch::json;

#[test]
fn mistakes_in_the_settings_are_named_and_no_password_is_shown() {
    let fleet = Fleet::start("settings", "");
    let good = fs::read_to_string(fleet.here.join("server/server.toml")).unwrap();
    let elsewhere = good.replace(fleet.endpoint.urls[0].trim_start_matches("https://"), &free_address());
    for (settings, expected) in [
        (good.replace("version = 1", "version = 2"), "version = 1"),
        (good.replace("\"fleet.db\"", "postgresql://me:hunter2@localhost"), "line 6"),
        (format!("{good}certificate_life = \"soon\""), "such as 30d"),
        (format!("{good}advertise = \"host\""), "HOST:PORT"),
        (format!("{good}[roles]\nstrat = []"), "no command `strat`"),
        (format!("{good}[roles]\nroll-back = []"), "nobody could roll back"),
        (format!("\u{feff}{}", good.replace('\n', "\r\n")), "can't listen"),
        (elsewhere, "another server"),
    ] {
        fs::write(fleet.here.join("server/other.toml"), settings).unwrap();
        let answer = json(&fleet.here, 2, &["server", "--settings", "server/other.toml"]).to_string();
        assert!(answer.contains(expected) && !answer.contains("hunter2"), "{expected}: {answer}");
    }
}

#[test]
fn a_replica_that_passes_connections_on_keeps_files_for_its_database() {
    let database = Cluster::start();
    let fleet = Fleet::start("few-files", &format!("database = \"{}\"\n", database.url()));
    let (address, log) = (free_address(), fleet.here.join("replica.log"));
    let settings = fs::read_to_string(fleet.here.join("server/server.toml")).unwrap();
    let settings = settings.replace(fleet.endpoint.urls[0].trim_start_matches("https://"), &address);
    fs::write(fleet.here.join("server/replica.toml"), settings).unwrap();
    let mut command = Command::new("prlimit");
    command.args([
        "--nofile=400",
        env!("CARGO_BIN_EXE_suture"),
        "server",
        "--settings",
        "server/replica.toml",
    ]);
    let _replica = Running::start(command.current_dir(&fleet.here), &log);
    let endpoint = Endpoint { urls: vec![format!("https://{address}")], ca: fleet.endpoint.ca.clone() };
    answered(|| OperatorClient::new(&endpoint).unwrap().info()).unwrap();

    let _idle: Vec<_> = (0..250).map(|_| TcpStream::connect(&address).unwrap()).collect();
    let text = until("the limit", || fs::read_to_string(&log).unwrap(), |log| log.contains("open files for"));
    assert!(text.contains("few files are left") && !text.contains("Too many open files"), "{text}");
}

#[test]
fn init_overwrites_no_keys_and_leaves_nothing_half_done() {
    let fleet = Fleet::prepare("init", "");
    let listing = || fs::read_dir(&fleet.here).unwrap().count();
    let before = listing();
    for arguments in [&["server"][..], &["next", "--listen", "0.0.0.0:7443"], &["next", "--name", "no name"]]
    {
        json(&fleet.here, 2, &[&["server", "init", "--trust", "trust"], arguments].concat());
    }
    assert_eq!(listing(), before);
    assert_eq!(fs::read_to_string(fleet.here.join("server/ca.pem")).unwrap(), fleet.endpoint.ca);
}

#[test]
fn a_server_has_metrics_and_a_log_in_json_and_follows_its_trust_root() {
    let address = free_address();
    let fleet = Fleet::prepare("observed", &format!("metrics = \"{address}\"\n"));
    let log = fleet.here.join("server.log");
    let mut server =
        Running::start(&mut fleet.command(&["--json", "server", "--settings", "server/server.toml"]), &log);
    fleet.log_in();
    fleet.invite("a");
    let metrics = || {
        let (mut stream, mut text) = (TcpStream::connect(&address).unwrap(), String::new());
        stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
        stream.read_to_string(&mut text).unwrap();
        text
    };
    until("the node", metrics, |text| text.contains("suture_server_nodes{state=\"invited\"} 1\n"));

    let (path, identity) =
        (fleet.here.join("trust/root.toml"), || fleet.client.identity(&fleet.credentials()));
    let root = fs::read_to_string(&path).unwrap();
    fs::write(&path, "a typo").unwrap();
    until("the complaint", || fs::read_to_string(&log).unwrap(), |log| log.contains("stay in effect"));
    assert_eq!(identity().unwrap().name, "cora");
    fs::write(&path, root.replace("commander", "operator")).unwrap();
    assert_eq!(until("the refusal", identity, Result::is_err).unwrap_err().code, ErrorKind::Unauthenticated);

    server.signal(Signal::SIGTERM);
    assert!(server.0.wait().unwrap().success());
    let text = fs::read_to_string(log).unwrap();
    let lines: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert!(lines.iter().any(|line| line["kind"] == "operator.invite" && line["entry"] == 2), "{text}");
}
