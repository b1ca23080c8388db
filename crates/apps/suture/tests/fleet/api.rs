//! The server beside clients that misbehave: anonymous clients, other versions, and an agent that lies.

use std::collections::VecDeque;
use std::net::TcpStream;
use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::Duration;
use std::{fs, iter, thread};

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use reqwest::blocking::Client;
use serde_json::{Value, json};
use suture_fleet_api::act::{self, Steering, digest};
use suture_fleet_api::node::JoinRequest;
use suture_fleet_api::view::{NodeState, RolloutState};
use suture_fleet_api::{ApiError, ErrorKind};
use suture_transport::{NodeClient, OperatorClient, csr, join, new_key};

use crate::harness::{APPROVED, Fleet, QUICK, answered, running, until};

/// A client that sends any JSON.
#[derive(Clone)]
struct Raw {
    http: Client,
    url: String,
}

impl Raw {
    fn new(fleet: &Fleet, node: Option<(&str, &str)>) -> Self {
        let http = Client::builder().tls_backend_preconfigured(fleet.endpoint.tls(node).unwrap());
        Self { http: http.no_proxy().build().unwrap(), url: fleet.endpoint.urls[0].clone() }
    }

    fn node(fleet: &Fleet, name: &str) -> (Self, NodeClient) {
        let key = new_key().unwrap();
        let request = JoinRequest { token: fleet.invite(name), csr: csr(&key).unwrap(), host: None };
        let certificate = answered(|| join(&fleet.endpoint, &request)).unwrap().certificate;
        (
            Self::new(fleet, Some((&certificate, &key))),
            NodeClient::new(&fleet.endpoint, &certificate, &key).unwrap(),
        )
    }

    fn post(&self, path: &str, body: &Value) -> Result<Value, ApiError> {
        let lost = |error: reqwest::Error| ErrorKind::Unavailable.because(error.to_string());
        let answer = self.http.post(format!("{}/v1/{path}", self.url)).json(body).send().map_err(lost)?;
        if answer.status().is_success() {
            answer.json().map_err(lost)
        } else {
            Err(answer.json().map_err(lost)?)
        }
    }

    fn report(&self, report: &Value) -> Result<Value, ApiError> {
        answered(|| self.post("report", report))
    }
}

/// Repeats `work` on a thread, up to 100 times a second, until the result is dropped.
fn keep_doing(mut work: impl FnMut() + Send + 'static) -> Sender<()> {
    let (running, stopped) = mpsc::channel();
    thread::spawn(move || {
        while stopped.recv_timeout(Duration::from_millis(10)) == Err(RecvTimeoutError::Timeout) {
            work();
        }
    });
    running
}

/// Holds `count` connections that send nothing, and keeps replacing the oldest.
fn idle_connections(fleet: &Fleet, count: usize) -> Sender<()> {
    let (_, files) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
    setrlimit(Resource::RLIMIT_NOFILE, files, files).unwrap();
    let address = fleet.endpoint.urls[0].replace("https://", "");
    let connect = move || TcpStream::connect(&address);
    let mut open: VecDeque<_> = iter::repeat_with(&connect).take(count).collect();
    keep_doing(move || {
        open.pop_front();
        open.push_back(connect());
    })
}

#[track_caller]
fn await_logged(fleet: &Fleet, text: &str) -> String {
    until(text, || fs::read_to_string(fleet.here.join("server.log")).unwrap(), |log| log.contains(text))
}

fn label(fleet: &Fleet, name: &str, team: &str) {
    let labels = [("team".to_owned(), team.to_owned())].into();
    fleet
        .act(act::Command::Label(suture_rollout::Node {
            name: name.to_owned(),
            labels,
            ..Default::default()
        }))
        .unwrap();
}

#[test]
fn agents_and_a_rollback_get_through_a_flood_from_their_own_address() {
    let mut fleet = Fleet::start("api-flood", "");
    let signature = json!({ "key": "SHA256:x", "expires": "2099-01-01T00:00:00Z", "value": "00" });
    let requests = [
        ("acts", json!({ "id": "1", "command": "audit", "signature": signature })),
        ("acts", json!({ "id": "1", "command": "\u{1b}[2J\nforged line" })),
        ("join", json!({ "token": "guessed", "csr": csr(&new_key().unwrap()).unwrap() })),
        ("report", json!({})),
    ];
    let anonymous = Raw::new(&fleet, None);
    let send = |(path, body)| {
        let anonymous = anonymous.clone();
        keep_doing(move || _ = anonymous.post(path, &body))
    };
    let _requests: Vec<_> = requests.into_iter().cycle().take(48).map(send).collect();
    let _idle = idle_connections(&fleet, 3500);
    await_logged(&fleet, "closed for a newer connection");

    let mut nodes = fleet.nodes(["a", "b"], "");
    fleet.roll_out("fix", QUICK);
    fleet.await_state("fix", RolloutState::Completed);
    assert_eq!(running(&mut nodes, "fixed"), 2);
    // A new connection begins as anonymous as those of the anonymous clients.
    fleet.client = OperatorClient::new(&fleet.endpoint).unwrap();
    fleet.steer("fix", Steering::RollBack(1)).unwrap();
    fleet.await_state("fix", RolloutState::RolledBack);
    assert_eq!(running(&mut nodes, "old"), 2);

    let log = await_logged(&fleet, "refused more");
    assert!(
        log.contains(" forged line") && !log.contains("\nforged line") && !log.contains('\u{1b}'),
        "{log}"
    );
    assert!(fleet.count("operator.refused") < 100, "anonymous clients can't fill the audit log");
}

#[test]
fn a_rollback_gets_through_when_the_server_has_no_files_left() {
    let mut fleet = Fleet::start("api-files", "");
    let [mut node] = fleet.nodes(["a"], "");
    fleet.roll_out("fix", QUICK);
    fleet.await_state("fix", RolloutState::Completed);
    let pid = fleet.server.as_ref().unwrap().0.id().to_string();
    assert!(Command::new("prlimit").args(["--nofile=200", "--pid", &pid]).status().unwrap().success());
    let _idle = idle_connections(&fleet, 400);
    await_logged(&fleet, "allow each replica four open files for each agent");
    fleet.client = OperatorClient::new(&fleet.endpoint).unwrap();
    fleet.steer("fix", Steering::RollBack(1)).unwrap();
    fleet.await_state("fix", RolloutState::RolledBack);
    assert_eq!(node.runs(), "old");
}

#[test]
fn agents_with_fewer_and_with_more_keys_complete_a_rollout() {
    let fleet = Fleet::start("api-versions", "");
    let _agents = ["older", "newer"].map(|name| {
        let (raw, client) = Raw::node(&fleet, name);
        raw.report(&json!({})).unwrap();
        let mut sequence = 0;
        keep_doing(move || {
            sequence += 1;
            let order = client.desired("").ok().and_then(|desired| desired.assignments.first()?.order);
            let mut report =
                json!({ "sequence": sequence, "patches": [{ "rollout": "fix", "ready": true }] });
            if let Some(order) = order {
                report["patches"][0]["generation"] = json!(order.generation);
                report["patches"][0]["observed"] = json!(order.desired);
            }
            if name == "newer" {
                report["kernel"] = json!({ "release": [9, 1] });
                report["patches"][0]["threads"] = json!(4);
                let signals = json!({ "errors": { "counts": { "requests": 9, "bad": 0, "late": 1 } } });
                report["samples"] =
                    json!([{ "sequence": sequence, "age_ms": 0, "signals": signals, "pid": 1 }]);
            }
            _ = raw.post("report", &report);
        })
    });
    fleet.roll_out("fix", QUICK);
    assert_eq!(fleet.await_state("fix", RolloutState::Completed).summary.patched, 2);
}

/// Reports that no honest agent sends. `seen` is a true position.
fn lies(seen: &Value) -> Vec<Value> {
    let (most, long) = (u64::MAX, "\"é\u{1b}\n\\".repeat(2000));
    let terms = [
        json!({ "timeline": u32::MAX, "epoch": most }),
        json!({ "timeline": 0, "epoch": most }),
        seen["term"].clone(),
    ];
    let mut lies = Vec::new();
    for term in terms {
        lies.push(json!({ "seen": { "term": term, "size": most } }));
        lies.push(json!({ "seen": { "term": term, "size": most, "seal": seen["seal"] } }));
        for rollout in ["fix", "own", "none", &long] {
            let generation = json!({ "term": term, "serial": most });
            lies.push(json!({ "node": "a", "patches": [{ "rollout": rollout, "generation": generation, "observed": "on" }] }));
        }
    }
    let patches = vec![json!({ "rollout": "fix", "observed": "partial", "harm": "a crash" }); 5000];
    lies.push(json!({ "version": long, "patches": patches, "audit": { "id": long, "drift": [long] } }));
    lies
}

#[test]
fn an_agent_that_lies_affects_no_other_rollout() {
    let mut fleet = Fleet::start("api-liar", "");
    let mut nodes = fleet.nodes(["a", "b"], "");
    let (liar, client) = Raw::node(&fleet, "liar");
    for (node, team) in [("a", "honest"), ("b", "honest"), ("liar", "other")] {
        label(&fleet, node, team);
    }
    fleet.roll_out("fix", &format!("labels.team = 'honest'\n{APPROVED}"));
    fleet.await_view("fix", |view| view.summary.patched == 1);
    assert!(client.file(&digest(&fs::read(fleet.here.join("fix.bundle")).unwrap())).is_err());
    let gates = "gate = [{ name = 'e', compare = 'errors' }, { name = 'l', compare = 'latency' }]";
    fleet.create("own", "fix", &format!("labels.team = 'other'\n{gates}\n{APPROVED}")).unwrap();
    fleet.steer("own", Steering::Start).unwrap();

    let mut sequence = u64::MAX / 2;
    let mut tell = |mut report: Value| {
        sequence += 1;
        let signals = json!({
            "errors": { "counts": { "requests": sequence % 2, "bad": u32::MAX } },
            "latency": { "histogram": { "edges": [f64::MAX, -1], "counts": vec![u32::MAX; sequence as usize % 5] } },
            "memory": { "gauge": f64::MAX },
        });
        let age = if sequence.is_multiple_of(3) { u32::MAX } else { 0 };
        report["samples"] = json!([{ "sequence": sequence, "age_ms": age, "signals": signals }]);
        report["sequence"] = json!(sequence);
        liar.report(&report).unwrap()["position"].clone()
    };
    let order = || {
        tell(json!({ "patches": [{ "rollout": "own", "ready": true }] }));
        client.desired("").unwrap().assignments[0].order
    };
    let generation = until("an order", order, Option::is_some).unwrap().generation;
    let long = "\"\\\u{1b}é".repeat(2000);
    let mut patch = json!({ "rollout": "own", "generation": generation, "observed": "on", "ready": true });
    (patch["notes"], patch["pause_us"]) = (json!(vec![&long; 40]), json!(u32::MAX));
    let seen = tell(json!({ "patches": [patch] }));
    (patch["harm"], patch["error"]) = (json!(long), json!(long));
    for lie in lies(&seen).into_iter().chain([json!({ "patches": [patch] })]) {
        assert_eq!(tell(lie)["term"], seen["term"]);
    }
    liar.report(&json!({ "sequence": u64::MAX })).unwrap();
    assert_eq!(liar.report(&json!({ "sequence": -1 })).unwrap_err().code, ErrorKind::BadInput);
    let alarms = fleet.await_state("own", RolloutState::RollingBack).alarms.concat();
    assert!(alarms.len() < long.len() && !alarms.contains('\u{1b}'));

    // The log must still replay.
    fleet.start_server();
    fleet.await_node("a", NodeState::Online);
    until("the promotion", || fleet.steer("fix", Steering::Promote(1)), Result::is_ok).unwrap();
    assert_eq!(fleet.await_state("fix", RolloutState::Completed).alarms, [""; 0]);
    assert_eq!(running(&mut nodes, "fixed"), 2);
    assert_eq!(fleet.count("server.entries-lost"), 0);
}
