//! What the routes take and answer.

use std::collections::BTreeSet;
use std::io::BufRead;
use std::sync::atomic::Ordering;
use std::thread;

use jiff::Timestamp;
use serde_json::Value;
use suture_fleet_api::act::{Act, Command, Credentials, digest};
use suture_fleet_api::node::{DesiredState, JoinRequest, RenewRequest};
use suture_fleet_api::view::LogLine;
use suture_fleet_api::{ApiError, ErrorKind};
use tokio::sync::watch;

use crate::server::{DAY, Server, TOKEN, until};

#[test]
fn the_clients_arguments_arrive_unchanged() {
    let server = Server::start();
    let (operator, node, odd) = (server.operator(), server.node(Timestamp::now()), "a/../b?c&d=%20 é#");
    let act = Act { id: "good".to_owned(), reason: odd.to_owned(), command: Command::Login, signature: None };
    operator.act(None, &act).unwrap();
    assert_eq!(operator.act(Some("bad"), &act).unwrap_err().code, ErrorKind::Unauthenticated);
    for by in &[Credentials::Token("good\r\n".to_owned()), Credentials::Login(act.into())] {
        assert_eq!(operator.identity(by).unwrap().name, "good");
        assert_eq!(operator.upload_bundle(by, &vec![0; 3_000_000]).unwrap().present, ["good", "3000000"]);
        assert_eq!(operator.upload_statements(by, odd, b"").unwrap().present, [odd]);
        assert_eq!(operator.rollout(by, odd).unwrap_err(), ErrorKind::NotFound.because(odd));
        let lines = operator.log(by, Some(odd), Some(1)).unwrap();
        assert_eq!((lines[0].index, lines[0].rollout.as_deref()), (1, Some(odd)));
        assert_eq!(operator.log(by, None, None).unwrap()[0].rollout, None);
        assert_eq!(operator.export(by).unwrap(), b"log");
    }
    let request = JoinRequest { token: odd.to_owned(), csr: String::new(), host: None };
    assert_eq!(suture_transport::join(&server.endpoint, &request).unwrap().node, odd);
    assert_eq!(node.renew(&RenewRequest { csr: String::new() }).unwrap().node, "web");
    assert_eq!(node.file(&digest(b"web")).unwrap(), b"web");
}

#[test]
fn the_openapi_document_has_the_routes_with_their_methods_and_credentials() {
    let server = Server::start();
    let text = server.connect(None).ask("GET /v1/openapi.json", "", "").unwrap().body;
    let document: Value = serde_json::from_str(&text).unwrap();
    let quoted = |text: &str, before: &str| -> BTreeSet<String> {
        text.split(before).skip(1).map(|rest| rest.split('"').next().unwrap().to_owned()).collect()
    };
    for reference in quoted(&text, "\"$ref\":\"#") {
        assert!(document.pointer(&reference).is_some(), "{reference}");
    }
    let paths = document["paths"].as_object().unwrap();
    assert_eq!(quoted(include_str!("../../src/web/api.rs"), ".route(\""), paths.keys().cloned().collect());
    let node = server.certify(Timestamp::now(), DAY);
    for (path, method) in paths.keys().flat_map(|path| [(path, "GET"), (path, "POST")]) {
        let request = format!("{method} {path}");
        let operation = paths[path].get(method.to_lowercase());
        for (scheme, certificate, header) in
            [("{}", None, ""), ("node", Some(&node), ""), ("token", None, TOKEN)]
        {
            let status = server.connect(certificate).ask(&request, header, "").unwrap().status;
            assert_eq!(status == 405, operation.is_none(), "{request}");
            let Some(operation) = operation else { break };
            let security = operation.get("security").unwrap_or(&document["security"]).to_string();
            assert_eq!(
                status != 401,
                security.contains("{}") || security.contains(scheme),
                "{request} {scheme}"
            );
            assert!(
                include_str!("../../../../../docs/reference/http-api.md").contains(&request),
                "{request}"
            );
        }
    }
}

#[test]
fn every_error_is_json_and_large_bodies_are_refused_unread() {
    let server = Server::start();
    let large = "content-length: 99999999999\r\n";
    let chunks = format!("2001\r\n{}\r\n", " ".repeat(0x2001));
    for (request, headers, body, status, words) in [
        ("GET /v2", "", "", 404, "no such path"),
        ("PUT /", "", "", 405, "another method"),
        ("GET /v1/fleet", "authorization: Login é\r\n", "", 401, "Bearer TOKEN"),
        ("GET /v1/log?from=-1", TOKEN, "", 400, "from: invalid digit"),
        ("GET /v1/rollouts/%ff", TOKEN, "", 400, "UTF-8"),
        ("GET /v1/events?rollout=gone", TOKEN, "", 404, "gone"),
        ("POST /v1/acts", "content-length: 2\r\n", "{}", 400, "missing field `id`"),
        ("POST /v1/acts", large, "", 400, "128 KiB"),
        ("POST /v1/join", "transfer-encoding: chunked\r\n", &chunks, 400, "8 KiB"),
        ("POST /v1/report", large, "", 401, "certificate of a node"),
        ("POST /v1/bundles", large, "", 401, "Bearer TOKEN"),
        ("POST /v1/bundles", &format!("{TOKEN}{large}"), "", 400, "too large"),
    ] {
        let answer = server.connect(None).ask(request, headers, body).unwrap();
        let error: ApiError = serde_json::from_str(&answer.body).unwrap();
        assert!(answer.status == status && error.message.contains(words), "{request}: {answer:?}");
        for header in
            ["content-type: application/json", "x-content-type-options: nosniff", "cache-control: no-store"]
        {
            assert!(answer.head.contains(&header.to_owned()), "{request}: {answer:?}");
        }
    }
    let refused = server.operator().upload_bundle(&Credentials::Token("bad".to_owned()), &vec![0; 20 << 20]);
    assert_eq!(refused.unwrap_err().message, "unknown or revoked");
}

#[test]
fn a_poll_waits_for_another_version_or_a_revocation() {
    let server = Server::start();
    let node = server.node(Timestamp::now());
    let desired = || server.backend.desired.lock().unwrap();
    thread::scope(|scope| {
        let poll = scope.spawn(|| node.desired(""));
        until(|| desired().receiver_count() == 1);
        desired().send_replace(DesiredState { version: "2".to_owned(), ..DesiredState::default() }.into());
        assert_eq!(poll.join().unwrap().unwrap().version, "2");
        let poll = scope.spawn(|| node.desired("2"));
        until(|| desired().receiver_count() == 1);
        server.backend.revoked.store(true, Ordering::Relaxed);
        *desired() = watch::Sender::default();
        assert_eq!(poll.join().unwrap().unwrap_err().code, ErrorKind::Unauthenticated);
    });
}

#[test]
fn events_carry_only_changes_and_end_with_the_credentials() {
    let server = Server::start();
    let mut stream = server.connect(None);
    assert_eq!(stream.ask("GET /v1/events?from=1", TOKEN, "").unwrap().status, 200);
    // A chunk of the size 0 ends the body.
    let lines = stream.0.lines().map(Result::unwrap).take(60).chain(["data: no end".to_owned()]);
    let mut fields =
        lines.take_while(|line| line != "0").filter_map(|line| Some(line.split_once(": ")?.1.to_owned()));
    assert_eq!(fields.next().unwrap(), "fleet");
    assert!(fields.next().unwrap().contains("leader"));
    for index in [1, 2] {
        server.backend.log_size.send_replace(index + 1);
        assert_eq!(fields.next().unwrap(), "log");
        let [line]: [LogLine; 1] = serde_json::from_str(&fields.next().unwrap()).unwrap();
        assert_eq!(line.index, index);
    }
    server.backend.revoked.store(true, Ordering::Relaxed);
    assert_eq!(fields.next(), None);
}
