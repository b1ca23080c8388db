//! Seven validators under load. One that ends is started again, as a supervisor would do.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::time::Duration;

use jiff::Timestamp;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde::Deserialize;
use serde_json::Value;

use crate::Failure;
use crate::drill::fleet::process_name;
use crate::drill::http;
use crate::drill::network::{Network, succeed};
use crate::drill::writes::Store;
use crate::server::Running;
use crate::site::{Site, WAIT_MAX};

pub(super) const VALIDATORS: usize = 7;
const PORT: usize = 26600;
const TRANSACTIONS_PER_SECOND: u32 = 20;
const ANSWER_MAX: Duration = Duration::from_secs(2);
/// A frame that claims more bytes than follow. It ends a validator without `frame-length`.
const CRAFTED: [u8; 3] = [9, 0, 9];

/// The HTTP API of the validators.
#[derive(Clone)]
pub(super) struct Api {
    client: reqwest::blocking::Client,
    pub(super) addresses: Vec<String>,
}

impl Api {
    fn get(&self, validator: usize, path: &str) -> reqwest::Result<String> {
        http::text(self.client.get(format!("http://{}/{path}", self.addresses[validator])))
    }

    fn json(&self, validator: usize, path: &str) -> Option<Value> {
        serde_json::from_str(&self.get(validator, path).ok()?).ok()
    }
}

impl Store for Api {
    fn put(&self, validator: usize, key: &str) -> bool {
        let request = self.client.put(format!("http://{}/keys/{key}", self.addresses[validator]));
        http::text(request.body(key.to_owned())).is_ok()
    }

    fn has(&self, validator: usize, key: &str) -> bool {
        self.get(validator, &format!("keys/{key}")).is_ok_and(|value| value == key)
    }
}

/// A height as one validator has decided it.
#[derive(Clone, Copy, Deserialize)]
pub(super) struct Block {
    pub(super) height: u64,
    pub(super) round: u32,
    committed_us: i64,
}

impl Block {
    pub(super) fn time(&self) -> Timestamp {
        Timestamp::from_microsecond(self.committed_us).unwrap_or_default()
    }
}

pub(super) struct Chain<'s> {
    site: &'s Site,
    network: &'s Network<'s>,
    pub(super) api: Api,
    validators: Vec<Running>,
    /// The validator that a fault has cut off or stopped. Asking it would only wait.
    pub(super) absent: Option<usize>,
    /// A restart clears a validator's timings, so the first sight of each height is kept.
    blocks: BTreeMap<u64, Block>,
}

impl<'s> Chain<'s> {
    pub(super) fn start(site: &'s Site, network: &'s Network<'s>) -> Result<Self, Failure> {
        let hosts: Vec<_> = (0..VALIDATORS).map(|index| network.host(index)).collect();
        let init = format!("init . --validators {VALIDATORS} --port {PORT} --hosts {}", hosts.join(","));
        succeed(&mut site.command(site.builds.join("chain"), &init))?;
        let addresses =
            hosts.iter().enumerate().map(|(index, host)| format!("{host}:{}", PORT + 2 * index + 1));
        let api = Api { client: http::client(ANSWER_MAX, 0)?, addresses: addresses.collect() };
        let mut chain =
            Self { site, network, api, validators: Vec::new(), absent: None, blocks: BTreeMap::new() };
        for index in 0..VALIDATORS {
            std::os::unix::fs::symlink(site.builds.join("chain"), site.path(&process_name(index)))?;
            chain.validators.push(chain.spawn(index)?);
        }
        chain.until_whole()?;
        chain.load("load", TRANSACTIONS_PER_SECOND)?;
        Ok(chain)
    }

    fn spawn(&self, index: usize) -> Result<Running, Failure> {
        let log = File::options().create(true).append(true).open(self.site.log(&format!("v{index}")))?;
        let mut command =
            self.network.command(index, &self.site.path(&process_name(index)), &format!("run v{index}"));
        Ok(command.stdout(log.try_clone()?).stderr(log).spawn()?.into())
    }

    pub(super) fn load(&self, name: &str, rate: u32) -> Result<(), Failure> {
        let line = format!("load --seconds 7200 --rate {rate} {}", self.api.addresses.join(","));
        self.site.spawn(name, &mut self.site.command(self.site.builds.join("chain"), &line))
    }

    pub(super) fn supervise(&mut self) -> Result<(), Failure> {
        for index in 0..VALIDATORS {
            if !self.validators[index].runs() {
                self.validators[index] = self.spawn(index)?;
            }
        }
        Ok(())
    }

    /// Waits for a condition, and meanwhile starts the validators that end.
    pub(super) fn until(
        &mut self,
        what: &str,
        timeout: Duration,
        mut holds: impl FnMut(&mut Self) -> Result<bool, Failure>,
    ) -> Result<(), Failure> {
        self.site.until(what, timeout, || self.supervise().and_then(|()| holds(self)))
    }

    /// Waits until each validator has caught up, and sees all others vote.
    pub(super) fn until_whole(&mut self) -> Result<(), Failure> {
        let is_whole = |metrics: String| {
            let states = metrics.lines().filter(|line| {
                line.starts_with("consensus_member_up{") || line.starts_with("consensus_caught_up")
            });
            states.filter(|line| line.ends_with(" 1")).count() == VALIDATORS + 1
        };
        self.until("all validators", WAIT_MAX, |chain| {
            Ok((0..VALIDATORS).all(|index| chain.api.get(index, "metrics").is_ok_and(is_whole)))
        })
    }

    pub(super) fn present(&self) -> impl Iterator<Item = usize> + use<> {
        let absent = self.absent;
        (0..VALIDATORS).filter(move |index| Some(*index) != absent)
    }

    /// The last height that a validator has decided.
    pub(super) fn height(&self) -> Result<u64, Failure> {
        let heights = self.present().filter_map(|index| self.api.json(index, "status")?["height"].as_u64());
        Ok(heights.max().ok_or("no validator answers")?)
    }

    fn timings(&mut self, index: usize, from: u64) -> Vec<Block> {
        let timings = self.api.json(index, &format!("timings/{from}"));
        let blocks: Vec<Block> =
            timings.and_then(|timings| serde_json::from_value(timings).ok()).unwrap_or_default();
        for block in &blocks {
            let known = self.blocks.entry(block.height).or_insert(*block);
            known.committed_us = known.committed_us.min(block.committed_us);
        }
        blocks
    }

    /// The blocks from this height on, each with the time at which the first validator had it.
    pub(super) fn blocks_after(&mut self, first: u64) -> Result<Vec<Block>, Failure> {
        for index in self.present() {
            self.timings(index, first);
        }
        let blocks: Vec<_> = self.blocks.range(first..).map(|(_, block)| *block).collect();
        if blocks.is_empty() { Err("no validator has the times of its blocks".into()) } else { Ok(blocks) }
    }

    /// A line of node, height, round and state root for each block that a validator has decided.
    pub(super) fn lines(&mut self, from: u64) -> Vec<String> {
        let mut lines = Vec::new();
        for index in self.present() {
            let last =
                self.api.json(index, "status").and_then(|status| status["height"].as_u64()).unwrap_or(0);
            let from = if from == 0 { last } else { from };
            for Block { height, round, .. } in self.timings(index, from) {
                let block = self.api.json(index, &format!("blocks/{height}"));
                lines.extend(block.and_then(|block| {
                    Some(format!("v{index} {height} {round} {}", block["root"].as_str()?))
                }));
            }
        }
        lines
    }

    pub(super) fn signal(&self, index: usize, signal: Signal) -> Result<(), Failure> {
        Ok(kill(Pid::from_raw(self.validators[index].pid().try_into()?), signal)?)
    }

    /// Ends a validator as a service manager does, and waits until it takes part again.
    pub(super) fn restart(&mut self, index: usize) -> Result<(), Failure> {
        let pid = self.validators[index].pid();
        self.signal(index, Signal::SIGTERM)?;
        self.until("the restart", WAIT_MAX, |chain| Ok(chain.validators[index].pid() != pid))?;
        self.until_whole()
    }

    /// The resident memory of a validator, in MiB.
    pub(super) fn memory(&self, index: usize) -> Result<u64, Failure> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.validators[index].pid()))?;
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap_or("0");
        Ok(line.trim().trim_end_matches(" kB").parse::<u64>()? >> 10)
    }

    /// Whether the crafted batch ends a validator. The one that has just proposed gets it first, so
    /// that it is back before its next turn.
    pub(super) fn is_vulnerable(&mut self) -> Result<bool, Failure> {
        let proposer = self.height()? as usize;
        for index in (proposer..proposer + VALIDATORS).map(|index| index % VALIDATORS) {
            let pid = self.validators[index].pid();
            let url = format!("http://{}/transactions", self.api.addresses[index]);
            if !self
                .api
                .client
                .post(url)
                .body(CRAFTED.to_vec())
                .send()
                .is_ok_and(|answer| answer.status() == 400)
            {
                self.until("the crash", 5 * ANSWER_MAX, |chain| Ok(chain.validators[index].pid() != pid))?;
                return self.until_whole().map(|()| true);
            }
        }
        Ok(false)
    }
}
