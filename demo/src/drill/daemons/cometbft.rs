//! Four validators of CometBFT with its key-value application. A client keeps writing keys that a new rule reserves.

use std::collections::BTreeMap;
use std::fs;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use serde_json::Value;

use super::{Group, Restartable};
use crate::Failure;
use crate::drill::bundles::Patch;
use crate::drill::fleet::process_name;
use crate::drill::http;
use crate::drill::network::Network;
use crate::drill::writes::Store;
use crate::site::{Site, WAIT_MAX};

/// The validators talk to each other ten ports higher.
const FIRST_PORT: usize = 17600;
const ANSWER_MAX: Duration = Duration::from_secs(15);
const BETWEEN_WRITES: Duration = Duration::from_millis(100);
const FIX: Patch<'static> = Patch {
    role: "good",
    title: "Refuse a block part whose index is not that of its proof",
    program: Chain::PROGRAM,
    script: "demo/build-cometbft",
    source: "cometbft.tar",
    diff: "cometbft.delta.patch",
};
const RULE: Patch<'static> =
    Patch { role: "rule", title: "Reserve the keys below system/", diff: "cometbft.rule.patch", ..FIX };
const REHEARSAL: &str = include_str!("../../../drill/cometbft/rehearsal.toml");
const RULE_PROBE: &str = r#"probe = '''curl -sf "127.0.0.1:26657/broadcast_tx_commit?tx=%22system/$(date +%N)=v%22" | grep -q '"tx_result":{"code":2' '''"#;

/// The load ends when this is dropped.
pub(super) struct Chain(Arc<Clients>);

struct Clients {
    http: reqwest::blocking::Client,
    hosts: Vec<String>,
    /// The ids and addresses of all.
    peers: String,
    /// For each height with a reserved key, whether that was taken.
    taken: Mutex<BTreeMap<u64, bool>>,
}

fn number(value: &Value) -> Option<u64> {
    value.as_str()?.parse().ok()
}

impl Clients {
    fn url(&self, member: usize) -> String {
        format!("http://{}:{}", self.hosts[member], FIRST_PORT + member)
    }

    fn peer(&self, member: usize) -> String {
        format!("{}:{}", self.hosts[member], FIRST_PORT + member + 10)
    }

    fn ask(&self, member: usize, method: &str) -> Option<Value> {
        let text = http::text(self.http.get(format!("{}/{method}", self.url(member)))).ok()?;
        Some(serde_json::from_str::<Value>(&text).ok()?.get_mut("result")?.take())
    }

    fn height(&self, member: usize) -> Option<u64> {
        number(&self.ask(member, "status")?["sync_info"]["latest_block_height"])
    }

    fn keep_writing(self: &Arc<Self>) {
        let clients = Arc::downgrade(self);
        std::thread::spawn(move || {
            for (count, clients) in (0..).map_while(|count| Some((count, clients.upgrade()?))) {
                let answer = clients
                    .ask(count % Chain::MEMBERS, &format!("broadcast_tx_commit?tx=\"system/{count}=v\""));
                let taken =
                    answer.and_then(|own| Some((number(&own["height"])?, own["tx_result"]["code"] == 0)));
                clients.taken.lock().unwrap_or_else(PoisonError::into_inner).extend(taken);
                drop(clients);
                std::thread::sleep(BETWEEN_WRITES);
            }
        });
    }
}

impl Store for Chain {
    fn put(&self, member: usize, key: &str) -> bool {
        self.0.ask(member, &format!("broadcast_tx_sync?tx=\"{key}=v\"")).is_some_and(|own| own["code"] == 0)
    }

    fn has(&self, member: usize, key: &str) -> bool {
        self.0
            .ask(member, &format!("abci_query?data=\"{key}\""))
            .is_some_and(|own| own["response"]["log"] == "exists")
    }
}

impl Restartable for Chain {
    /// A write waits for the next block, which takes a second.
    fn pace(&self) -> [Duration; 2] {
        [BETWEEN_WRITES, Duration::from_secs(3)]
    }

    fn commit(&self, member: usize, key: &str) -> bool {
        self.0
            .ask(member, &format!("broadcast_tx_commit?tx=\"{key}=v\""))
            .is_some_and(|own| number(&own["height"]) > Some(0))
    }

    fn start_member(&self, site: &Site, network: &Network<'_>, member: usize) -> Result<(), Failure> {
        let line = format!(
            "start --home node{member} --proxy_app kvstore --p2p.pex=false --p2p.persistent_peers {} --p2p.laddr tcp://{} --rpc.laddr {}",
            self.0.peers,
            self.0.peer(member),
            self.0.url(member).replace("http", "tcp")
        );
        site.spawn(
            &format!("v{member}"),
            &mut network.command(member, &site.path(&process_name(member)), &line),
        )
    }

    fn is_back(&self, member: usize) -> bool {
        self.0.ask(member, "status").is_some_and(|own| own["sync_info"]["catching_up"] == false)
            && self.0.ask(member, "net_info").is_some_and(|own| own["n_peers"] == "3")
    }

    fn upsets(&self) -> Option<u64> {
        let round = |height| {
            self.0.ask(0, &format!("commit?height={height}"))?["signed_header"]["commit"]["round"].as_u64()
        };
        (1..=self.0.height(0)?).map(round).sum()
    }
}

impl Group for Chain {
    const PROGRAM: &str = "cometbft";
    const RUNS: &str = "stock";
    const MEMBERS: usize = 4;
    const PATCHES: &[(&str, Patch<'static>)] = &[("new", FIX), ("rule", RULE)];
    const PROTOCOL: &str = "internal/consensus/reactor.go";
    const RULES: Option<[&str; 2]> =
        Some(["abci/example/kvstore/*", include_str!("../../../drill/cometbft/activation.toml")]);

    fn prepare_rehearsal(site: &Site) -> Result<(), Failure> {
        let lines: Vec<_> =
            REHEARSAL.lines().map(|line| if line.starts_with("probe") { RULE_PROBE } else { line }).collect();
        site.write("rehearsal/rehearsal.toml", REHEARSAL)?;
        site.write("rehearsal/rule.toml", &lines.join("\n"))?;
        Ok(fs::copy(site.builds.join("cometbft.probe"), site.path("rehearsal/probe")).map(drop)?)
    }

    fn start(site: &Site, network: &Network<'_>) -> Result<Self, Failure> {
        let hosts = (0..Self::MEMBERS).map(|member| network.host(member)).collect();
        let clients = Clients {
            http: http::client(ANSWER_MAX, 2)?,
            hosts,
            peers: String::new(),
            taken: Mutex::default(),
        };
        let output = |line: &str| -> Result<String, Failure> {
            let output = network.command(0, &site.path(&process_name(0)), line).output()?;
            Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
        };
        output(&format!("testnet --v {} --o .", Self::MEMBERS))?;
        let peer = |member| {
            Ok(format!("{}@{}", output(&format!("show-node-id --home node{member}"))?, clients.peer(member)))
        };
        let peers = (0..Self::MEMBERS).map(peer).collect::<Result<Vec<_>, Failure>>()?.join(",");
        let chain = Self(Arc::new(Clients { peers, ..clients }));
        (0..Self::MEMBERS).try_for_each(|member| chain.start_member(site, network, member))?;
        site.until("the validators", WAIT_MAX, || Ok(chain.is_whole(network)))?;
        chain.0.keep_writing();
        Ok(chain)
    }

    fn preset(&self, _: &Site, member: usize) -> Option<String> {
        Some(format!("preset = 'cometbft'\nurl = '{}'\n", self.0.url(member)))
    }

    fn restartable(&self) -> Option<&dyn Restartable> {
        Some(self)
    }

    fn is_whole(&self, network: &Network<'_>) -> bool {
        let is_far = |member| self.0.height(member) >= Some(3);
        (0..Self::MEMBERS).all(is_far)
            && self.history(network).is_ok_and(|peers| peers == [3; 4].map(|own| own.to_string()).join(" "))
    }

    fn history(&self, _: &Network<'_>) -> Result<String, Failure> {
        let peers = |member| Some(self.0.ask(member, "net_info")?["n_peers"].as_str()?.to_owned());
        Ok((0..Self::MEMBERS)
            .map(peers)
            .collect::<Option<Vec<_>>>()
            .ok_or("a validator doesn't tell its peers")?
            .join(" "))
    }

    /// The header of a block has the application's root after the one before it.
    fn blocks(&self, from: u64) -> Vec<String> {
        let line = |member, height| {
            let signed = &self.0.ask(member, &format!("commit?height={height}"))?["signed_header"];
            Some(format!(
                "v{member} {height} {} {}",
                signed["commit"]["round"],
                signed["header"]["app_hash"].as_str()?
            ))
        };
        let of_member = |member| {
            let last = self.0.height(member).unwrap_or(0);
            (if from == 0 { last } else { from }..=last).filter_map(move |height| line(member, height))
        };
        (0..Self::MEMBERS).flat_map(of_member).collect()
    }

    fn summary(&self, _: &Network<'_>) -> Result<Option<String>, Failure> {
        let taken = self.0.taken.lock().unwrap_or_else(PoisonError::into_inner);
        let heights =
            |wanted| taken.iter().filter(move |(_, is_taken)| **is_taken == wanted).map(|(height, _)| height);
        match (heights(true).max(), heights(false).min()) {
            (Some(last), Some(first)) if last > first => {
                Err(format!("a reserved key was refused at {first}, and one was taken at {last}").into())
            }
            (Some(last), Some(first)) => {
                Ok(Some(format!("reserved keys were taken up to height {last}, and refused from {first} on")))
            }
            _ => Ok(None),
        }
    }

    fn is_vulnerable(&self, network: &Network<'_>, member: usize) -> Result<bool, Failure> {
        super::probe(network, member, &self.0.peer(member))
    }
}
