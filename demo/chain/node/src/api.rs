//! The HTTP API.

use chain_engine::Application;
use serde_json::{Value, json};
use suture_activation::{Rules, suture_activation_negotiated};

use crate::block::Block;
use crate::home::name;
use crate::node::{Node, Shared, lock};
use crate::server::{Request, Response};
use crate::transaction::{Rejection, Transaction};
use crate::{batch, gossip, snapshot};

const ROUTES: &str = "use GET /status, /metrics, /timings, /snapshot, /blocks/HEIGHT or /keys/KEY, PUT /keys/KEY, or POST /transactions";

pub(crate) fn answer(node: &Shared, request: &Request) -> Response {
    let path = request.path.trim_start_matches('/');
    match (request.method.as_str(), path.split_once('/').unwrap_or((path, ""))) {
        ("POST", ("transactions", "")) => submit(node, batch::parse(&request.body)),
        ("PUT", ("keys", key)) => {
            submit(node, Ok(vec![Transaction { key: key.into(), value: request.body.clone() }]))
        }
        ("GET", ("keys", key)) => {
            let value = lock(node).store.state.get(key.as_bytes()).cloned();
            value.map_or_else(|| Response::text(404, "no such key"), binary)
        }
        ("GET", ("blocks", height)) => {
            let found = height.parse().ok().and_then(|height| block(&lock(node), height));
            found
                .map_or_else(|| Response::text(404, "this validator has no such block"), |block| json(&block))
        }
        ("GET", ("status", "")) => json(&status(&lock(node))),
        ("GET", ("timings", from)) if from.is_empty() || from.parse::<u64>().is_ok() => {
            let from = from.parse().unwrap_or(0);
            json(&lock(node).timings.iter().filter(|timing| timing.height >= from).collect::<Vec<_>>())
        }
        ("GET", ("snapshot", "")) => binary(snapshot::encode(&lock(node).store.state)),
        ("GET", ("metrics", "")) => {
            let node = lock(node);
            let body = node.metrics.text(&node.levels()).into_bytes();
            Response { status: 200, kind: "application/openmetrics-text; version=1.0.0; charset=utf-8", body }
        }
        _ => Response::text(404, ROUTES),
    }
}

fn submit(node: &Shared, transactions: Result<Vec<Transaction>, Rejection>) -> Response {
    let mut node = lock(node);
    node.metrics.submissions.inc();
    let Err(rejection) = transactions.and_then(|transactions| node.submit(transactions)) else {
        return Response::text(202, "accepted");
    };
    node.metrics.refused_submissions.inc();
    node.metrics.reject(rejection);
    Response::text(
        if matches!(rejection.reason, "pool" | "stopped" | "forked") { 503 } else { 400 },
        rejection.text,
    )
}

fn status(node: &Node) -> Value {
    let (levels, state) = (node.levels(), &node.store.state);
    let peer = |member| {
        let agreed = node.agreement(member).map(|own| suture_activation_negotiated(&own, gossip::feature()));
        (name(member), agreed.map_or_else(Value::from, Value::from))
    };
    let peers = (0..levels.members.len()).filter(|member| *member != levels.own).map(peer);
    json!({
        "member": name(levels.own),
        "height": levels.height,
        "root": hex::encode(state.root()),
        "caught_up": levels.caught_up,
        "rules": rules(state.ledger.rules()),
        "peers": peers.collect::<serde_json::Map<_, _>>(),
        "stopped": node.fork.clone().or_else(|| node.stop()),
    })
}

fn block(node: &Node, height: u64) -> Option<Value> {
    let block: Block = borsh::from_slice(&node.decided(height)?.block).ok()?;
    Some(json!({
        "height": block.height,
        "time_ms": block.time_ms,
        "root": hex::encode(block.root),
        "rules": rules(&Rules::decode(&block.flag).ok()?),
        "transactions": block.transactions.len(),
        "signals": block.signals.iter().map(|signal| name(signal.member)).collect::<Vec<_>>(),
    }))
}

fn rules(rules: &Rules) -> Value {
    rules
        .iter()
        .map(|rule| json!({ "feature": rule.feature.as_str(), "version": rule.version, "since": rule.since }))
        .collect()
}

fn json(value: &impl serde::Serialize) -> Response {
    let mut body = serde_json::to_vec(value).expect("all keys are strings");
    body.push(b'\n');
    Response { status: 200, kind: "application/json", body }
}

fn binary(body: Vec<u8>) -> Response {
    Response { status: 200, kind: "application/octet-stream", body }
}
