//! Three nodes of Litecoin Core on a private network. They take turns to mine the transactions of a client.

use std::collections::HashMap;
use std::fs;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde_json::{Value, json};

use super::{Group, probe, write_probe};
use crate::Failure;
use crate::drill::bundles::Patch;
use crate::drill::fleet::process_name;
use crate::drill::http;
use crate::drill::network::Network;
use crate::drill::writes::Store;
use crate::site::{Site, WAIT_MAX};

const SETTINGS: &str = include_str!("../../../drill/litecoind/litecoin.conf");
/// The user and the password of the settings.
const LOGIN: &str = "Basic ZHJpbGw6ZHJpbGw=";
const RPC_PORT: usize = 17500;
const PEER_PORT: usize = 17510;
/// A peer that sends invalid blocks to this port stays connected.
const PROBE_PORT: usize = 17520;
const ANSWER_MAX: Duration = Duration::from_secs(30);
const BETWEEN_BLOCKS: Duration = Duration::from_millis(200);
const PAYMENTS_PER_BLOCK: usize = 10;
/// An output that anyone can spend.
const ANYONE: &str = "raw(51)";
/// A reward in the smallest unit, and the number of blocks until it can be spent.
const REWARD: (u64, u32) = (5_000_000_000, 100);
const FEE: u64 = 10_000;
const FIX: Patch<'static> = Patch {
    role: "good",
    title: "Limit what peers can make a node log",
    program: Nodes::PROGRAM,
    script: "demo/build-litecoind",
    source: "litecoin.tar",
    diff: "litecoind.patch",
};

/// The load ends when this is dropped.
pub(super) struct Nodes(Arc<Client>);

struct Client {
    http: reqwest::blocking::Client,
    hosts: Vec<String>,
    ledger: Mutex<Ledger>,
}

/// What the client knows of the chain. Whoever holds it is the only miner, so the chain never forks.
#[derive(Default)]
struct Ledger {
    tip: Value,
    /// The transaction whose first output is spent next, and its amount.
    coin: (String, u64),
    /// The transaction that has each key.
    keys: HashMap<String, String>,
    payments: usize,
    failed: usize,
}

/// A transaction that spends `coin` to anyone, and has `note` in a second output.
fn payment((id, amount): &(String, u64), note: &str) -> Result<String, Failure> {
    let mut previous = hex::decode(id)?;
    previous.reverse();
    let input = format!("{}0000000000ffffffff", hex::encode(previous));
    let change = format!("{}0151", hex::encode((amount - FEE).to_le_bytes()));
    let note = format!("00000000000000002a6a28{}", hex::encode(format!("{note:40.40}")));
    Ok(format!("0200000001{input}02{change}{note}00000000"))
}

fn text(value: &Value) -> Result<String, Failure> {
    Ok(value.as_str().ok_or_else(|| format!("a node has answered {value}"))?.to_owned())
}

impl Client {
    fn call(&self, member: usize, method: &str, params: &[Value]) -> Result<Value, Failure> {
        let request = self.http.post(format!("http://{}:{}", self.hosts[member], RPC_PORT + member));
        let body = json!({ "method": method, "params": params }).to_string();
        let answer = http::text(request.header("Authorization", LOGIN).body(body))?;
        Ok(serde_json::from_str::<Value>(&answer)?["result"].take())
    }

    fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until a member is at `tip`, and returns the height.
    fn reach(&self, member: usize, tip: &Value) -> Result<Value, Failure> {
        let mut block =
            self.call(member, "waitforblock", &[tip.clone(), json!(ANSWER_MAX.as_millis() / 2)])?;
        if block["hash"] == *tip {
            Ok(block["height"].take())
        } else {
            Err(format!("v{member} lacks the tip").into())
        }
    }

    /// Has a member take a payment for each key, and mine them.
    fn mine(&self, member: usize, keys: &[&str]) -> bool {
        let mut ledger = self.ledger();
        let mut mine = || {
            self.reach(member, &ledger.tip)?;
            for key in keys {
                let id =
                    text(&self.call(member, "sendrawtransaction", &[payment(&ledger.coin, key)?.into()])?)?;
                ledger.keys.insert((*key).to_owned(), id.clone());
                ledger.coin = (id, ledger.coin.1 - FEE);
                ledger.payments += 1;
            }
            ledger.tip = self.call(member, "generatetodescriptor", &[json!(1), json!(ANYONE)])?[0].take();
            Ok::<_, Failure>(())
        };
        let is_mined = mine().is_ok();
        ledger.failed += usize::from(!is_mined);
        is_mined
    }

    /// The ids of a member's connections to the others. A new connection has a new id.
    fn peers(&self, member: usize) -> Result<Vec<Value>, Failure> {
        let peers = self.call(member, "getpeerinfo", &[])?;
        let nodes = peers.as_array().into_iter().flatten().filter(|peer| peer["subver"] != "");
        Ok(nodes.map(|peer| peer["id"].clone()).collect())
    }
}

impl Store for Nodes {
    fn put(&self, member: usize, key: &str) -> bool {
        self.0.mine(member, &[key])
    }

    fn has(&self, member: usize, key: &str) -> bool {
        let Some(id) = self.0.ledger().keys.get(key).cloned() else { return false };
        let found = self.0.call(member, "getrawtransaction", &[id.into(), true.into()]);
        found.is_ok_and(|found| found["confirmations"].as_u64() > Some(0))
    }
}

impl Group for Nodes {
    const PROGRAM: &str = "litecoind";
    const MEMBERS: usize = 3;
    const PATCHES: &[(&str, Patch<'static>)] = &[("new", FIX)];
    const PROTOCOL: &str = "*net_processing.cpp";
    const TIMEOUT: Option<&str> = Some("60s");

    fn prepare_rehearsal(site: &Site) -> Result<(), Failure> {
        site.write("rehearsal/rehearsal.toml", include_str!("../../../drill/litecoind/rehearsal.toml"))?;
        site.write("rehearsal/litecoin.conf", SETTINGS)?;
        write_probe(site, include_str!("../../../drill/litecoind/probe.py"))
    }

    fn start(site: &Site, network: &Network<'_>) -> Result<Self, Failure> {
        let hosts: Vec<_> = (0..Self::MEMBERS).map(|member| network.host(member)).collect();
        let http = http::client(ANSWER_MAX, 3)?;
        let nodes = Self(Arc::new(Client { http, hosts, ledger: Mutex::default() }));
        let client = &nodes.0;
        let address = |member: usize, first: usize| format!("{}:{}", client.hosts[member], first + member);
        for member in 0..Self::MEMBERS {
            let name = format!("v{member}");
            fs::create_dir(site.path(&name))?;
            site.write(&format!("{name}/litecoin.conf"), SETTINGS)?;
            let [rpc, peers, probes] = [RPC_PORT, PEER_PORT, PROBE_PORT].map(|first| address(member, first));
            let line = format!("-datadir={name} -rpcbind={rpc} -bind={peers} -whitebind=noban@{probes}");
            site.spawn(&name, &mut network.command(member, &site.path(&process_name(member)), &line))?;
            site.until("a node", WAIT_MAX, || Ok(client.peers(member).is_ok()))?;
            for earlier in 0..member {
                client.call(member, "addnode", &[address(earlier, PEER_PORT).into(), "onetry".into()])?;
            }
        }
        site.until("the connections", WAIT_MAX, || Ok(nodes.is_whole(network)))?;
        let blocks = client.call(0, "generatetodescriptor", &[json!(REWARD.1 + 1), json!(ANYONE)])?;
        let reward = text(&client.call(0, "getblock", &[blocks[0].clone()])?["tx"][0])?;
        let tip = client.call(0, "getbestblockhash", &[])?;
        *client.ledger() = Ledger { tip, coin: (reward, REWARD.0), ..Ledger::default() };
        let load = Arc::downgrade(client);
        std::thread::spawn(move || {
            for member in (0..Self::MEMBERS).cycle() {
                let Some(client) = load.upgrade() else { return };
                client.mine(member, &["load"; PAYMENTS_PER_BLOCK]);
                drop(client);
                std::thread::sleep(BETWEEN_BLOCKS);
            }
        });
        Ok(nodes)
    }

    fn is_whole(&self, _: &Network<'_>) -> bool {
        (0..Self::MEMBERS)
            .all(|member| self.0.peers(member).is_ok_and(|peers| peers.len() == Self::MEMBERS - 1))
    }

    fn history(&self, _: &Network<'_>) -> Result<String, Failure> {
        let peers = (0..Self::MEMBERS).map(|member| self.0.peers(member)).collect::<Result<Vec<_>, _>>()?;
        Ok(format!("{} failed, and the peers have the ids {}", self.0.ledger().failed, json!(peers)))
    }

    fn summary(&self, network: &Network<'_>) -> Result<Option<String>, Failure> {
        let (history, ledger) = (self.history(network)?, self.0.ledger());
        let height =
            (0..Self::MEMBERS).try_fold(Value::Null, |_, member| self.0.reach(member, &ledger.tip))?;
        Ok(Some(format!("all have the same tip at {height}; of {} payments {history}", ledger.payments)))
    }

    fn is_vulnerable(&self, network: &Network<'_>, member: usize) -> Result<bool, Failure> {
        let (host, port) = (network.host(member), PROBE_PORT + member);
        probe(network, member, &format!("{host} {port} v{member}/regtest/debug.log"))
    }
}
