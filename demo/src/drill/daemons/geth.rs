//! Three nodes of geth on a private network. A client of the drill has them build blocks in turn, and ends if one is refused.

use std::collections::HashMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use serde_json::{Value, json};

use super::{Group, probe, write_probe};
use crate::Failure;
use crate::drill::bundles::Patch;
use crate::drill::fleet::process_name;
use crate::drill::http;
use crate::drill::network::{Network, succeed};
use crate::drill::writes::Store;
use crate::site::{Site, WAIT_MAX};

/// A node's engine listens ten ports higher, and its peers reach it twenty higher.
const FIRST_PORT: usize = 17700;
const ANSWER_MAX: Duration = Duration::from_secs(15);
const FIX: Patch<'static> = Patch {
    role: "good",
    title: "Refuse a public key that is not on the curve",
    program: Nodes::PROGRAM,
    script: "demo/build-geth",
    source: "geth.tar",
    diff: "geth.delta.patch",
};

pub(super) struct Nodes {
    http: reqwest::blocking::Client,
    client: PathBuf,
    addresses: Vec<String>,
    /// The transaction that has each key.
    keys: Mutex<HashMap<String, String>>,
}

impl Nodes {
    fn call(&self, member: usize, method: &str, params: &Value) -> Result<Value, Failure> {
        let body = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
        let answer = http::text(self.http.post(format!("http://{}", self.addresses[member])).json(&body))?;
        Ok(serde_json::from_str::<Value>(&answer)?["result"].take())
    }

    /// The ends of a member's connections. A new connection has a new port.
    fn peers(&self, member: usize) -> Result<Vec<Value>, Failure> {
        let peers = self.call(member, "admin_peers", &json!([]))?;
        let ends = |peer: &Value| json!([peer["network"]["localAddress"], peer["network"]["remoteAddress"]]);
        Ok(peers.as_array().into_iter().flatten().map(ends).collect())
    }

    fn height(&self, member: usize) -> Result<u64, Failure> {
        let number = self.call(member, "eth_blockNumber", &json!([]))?;
        Ok(u64::from_str_radix(number.as_str().unwrap_or_default().trim_start_matches("0x"), 16)?)
    }
}

impl Store for Nodes {
    fn put(&self, member: usize, key: &str) -> bool {
        let output = Command::new(&self.client).args(["put", &self.addresses[member], key]).output();
        let Some(output) = output.ok().filter(|output| output.status.success()) else { return false };
        let hash = String::from_utf8_lossy(&output.stdout).trim().to_owned();
        self.keys.lock().unwrap_or_else(PoisonError::into_inner).insert(key.to_owned(), hash);
        true
    }

    fn has(&self, member: usize, key: &str) -> bool {
        let hash = self.keys.lock().unwrap_or_else(PoisonError::into_inner).get(key).cloned();
        self.call(member, "eth_getTransactionReceipt", &json!([hash]))
            .is_ok_and(|receipt| receipt["status"] == "0x1")
    }
}

impl Group for Nodes {
    const PROGRAM: &str = "geth";
    const RUNS: &str = "stock";
    const MEMBERS: usize = 3;
    const PATCHES: &[(&str, Patch<'static>)] = &[("new", FIX)];
    const PROTOCOL: &str = "eth/protocols/*";
    const TIMEOUT: Option<&str> = Some("30s");

    fn prepare_rehearsal(site: &Site) -> Result<(), Failure> {
        site.write("rehearsal/rehearsal.toml", include_str!("../../../drill/geth/rehearsal.toml"))?;
        write_probe(site, include_str!("../../../drill/geth/probe"))
    }

    fn start(site: &Site, network: &Network<'_>) -> Result<Self, Failure> {
        let addresses =
            (0..Self::MEMBERS).map(|member| format!("{}:{}", network.host(member), FIRST_PORT + member));
        let (http, client) = (http::client(ANSWER_MAX, 2)?, site.builds.join("geth.client"));
        let nodes = Self { http, client, addresses: addresses.collect(), keys: Mutex::default() };
        fs::write(site.path("genesis.json"), site.command(&nodes.client, "genesis").output()?.stdout)?;
        site.write("engine.key", &"0".repeat(64))?;
        for member in 0..Self::MEMBERS {
            let (name, host, port) = (format!("v{member}"), network.host(member), FIRST_PORT + member);
            let geth = |line: &str| {
                network.command(
                    member,
                    &site.path(&process_name(member)),
                    &format!("--datadir {name} --cache 64 {line}"),
                )
            };
            succeed(&mut geth("init genesis.json"))?;
            site.write(
                &format!("{name}/geth.toml"),
                &format!("[Node.P2P]\nListenAddr = '{host}:{}'\n", port + 20),
            )?;
            let line = format!(
                "--config {name}/geth.toml --networkid 1337 --syncmode full --nodiscover --nat extip:{host} --ipcdisable \
                 --http --http.api admin,eth --http.addr {host} --http.port {port} \
                 --authrpc.addr {host} --authrpc.port {} --authrpc.jwtsecret engine.key",
                port + 10
            );
            site.spawn(&name, &mut geth(&line))?;
            site.until("a node", WAIT_MAX, || Ok(nodes.peers(member).is_ok()))?;
            for earlier in 0..member {
                let info = nodes.call(earlier, "admin_nodeInfo", &json!([]))?;
                nodes.call(member, "admin_addPeer", &json!([info["enode"]]))?;
            }
        }
        site.until("the connections", WAIT_MAX, || Ok(nodes.is_whole(network)))?;
        site.spawn(
            "client",
            &mut site.command(&nodes.client, &format!("drive {}", nodes.addresses.join(" "))),
        )?;
        site.until("the first blocks", WAIT_MAX, || Ok(nodes.height(0)? > 2))?;
        Ok(nodes)
    }

    fn is_whole(&self, _: &Network<'_>) -> bool {
        (0..Self::MEMBERS)
            .all(|member| self.peers(member).is_ok_and(|peers| peers.len() == Self::MEMBERS - 1))
    }

    fn history(&self, _: &Network<'_>) -> Result<String, Failure> {
        Ok(json!((0..Self::MEMBERS).map(|member| self.peers(member)).collect::<Result<Vec<_>, _>>()?)
            .to_string())
    }

    fn summary(&self, _: &Network<'_>) -> Result<Option<String>, Failure> {
        // The last node imports each block last.
        let height = self.height(Self::MEMBERS - 1)?;
        let block = |member, height: u64| {
            self.call(member, "eth_getBlockByNumber", &json!([format!("{height:#x}"), false]))
        };
        let tips = (0..Self::MEMBERS).map(|member| block(member, height)).collect::<Result<Vec<_>, _>>()?;
        if tips.iter().any(|tip| tip["hash"] != tips[0]["hash"]) {
            return Err(format!("the nodes have different blocks at {height}").into());
        }
        let count = |height| Ok(block(0, height)?["transactions"].as_array().map_or(0, Vec::len));
        let payments = (1..=height).map(count).sum::<Result<usize, Failure>>()?;
        Ok(Some(format!("all have the same block at {height}, after {payments} payments")))
    }

    fn is_vulnerable(&self, network: &Network<'_>, member: usize) -> Result<bool, Failure> {
        probe(network, member, &self.addresses[member])
    }
}
