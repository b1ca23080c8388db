//! The faults and probes that `demo/drill/target.toml` names.

use std::fs;
use std::time::Duration;

use nix::sys::signal::Signal;

use super::chain::{Chain, VALIDATORS};
use super::control::{Answer, Control};
use super::fleet::{self, SERVER_TRUST};
use super::network::Network;
use super::writes::Writer;
use crate::Failure;
use crate::server::Running;
use crate::site::{Site, WAIT_MAX};

const HEAVY_LOAD: u32 = 200;
/// A validator with more resident memory has run the leaking patch, in MiB. The gate `memory` allows more.
const LEAKED: u64 = 45;

pub(super) struct Incidents<'s> {
    site: &'s Site,
    network: &'s Network<'s>,
    pub(super) chain: Chain<'s>,
    writer: Writer,
    /// The `settings.json` of each validator, which stands for its data outside the chain.
    settings: Vec<String>,
}

fn index(node: &str) -> Result<usize, Failure> {
    let index = node.strip_prefix('v').and_then(|number| number.parse().ok());
    Ok(index.filter(|index| *index < VALIDATORS).ok_or_else(|| format!("there is no validator `{node}`"))?)
}

fn settings_file(index: usize) -> String {
    format!("v{index}/settings.json")
}

impl<'s> Incidents<'s> {
    /// Starts the server and the agents.
    pub(super) fn new(site: &'s Site, network: &'s Network<'s>, chain: Chain<'s>) -> Result<Self, Failure> {
        fs::create_dir_all(site.path(SERVER_TRUST).join("policy"))?;
        let settings =
            (0..VALIDATORS).map(|index| site.read(&settings_file(index))).collect::<Result<_, _>>()?;
        let incidents = Self { site, network, writer: Writer::start(chain.api.clone()), chain, settings };
        incidents.give_server("root.toml", str::to_owned)?;
        incidents.give_server("policy/drill.cedar", str::to_owned)?;
        fleet::start(site, network, &incidents.chain.api)?;
        Ok(incidents)
    }

    /// Runs one scenario, and serves its commands. Returns whether it passed.
    pub(super) fn drill(&mut self, name: &str, control: &Control) -> Result<bool, Failure> {
        let mut drill =
            Running::from(self.site.suture(&format!("drill run {name} --target target.toml")).spawn()?);
        let site = self.site;
        site.until("the end of the drill", Duration::MAX, || {
            self.chain.supervise()?;
            control.serve(|words| self.carry_out(words))?;
            Ok(!drill.runs())
        })?;
        Ok(drill.has_succeeded())
    }

    fn carry_out(&mut self, words: &[&str]) -> Answer {
        let is_yes = match *words {
            ["chain", from] => return Ok((true, self.chain.lines(from.parse()?))),
            ["vulnerable"] => self.chain.is_vulnerable()?,
            ["writes"] => self.writer.are_all_there(&mut self.chain),
            ["data"] => (0..VALIDATORS).all(|index| {
                self.site.read(&settings_file(index)).is_ok_and(|text| text == self.settings[index])
            }),
            ["reset"] => self.reset().map(|()| true)?,
            ["inject", ref fault @ ..] => self.inject(fault).map(|()| true)?,
            ["heal", ref fault @ ..] => self.heal(fault).map(|()| true)?,
            _ => return Err(format!("the site has no command {words:?}").into()),
        };
        Ok((is_yes, Vec::new()))
    }

    fn inject(&mut self, fault: &[&str]) -> Result<(), Failure> {
        match *fault {
            ["agent-lost", node] => self.site.stop(&format!("agent-{}", index(node)?)),
            ["server-lost"] => self.site.stop("server"),
            ["partition", node] => {
                self.chain.absent = Some(index(node)?);
                self.network.connect(index(node)?, false)?;
                self.network.until_isolated(index(node)?)?;
            }
            ["leader-change", node] => self.unseat(index(node)?)?,
            ["load"] => self.chain.load("heavy-load", HEAVY_LOAD)?,
            ["damage", node] => self.site.write(&settings_file(index(node)?), "damaged")?,
            ["stolen-server"] => self.give_server("policy/drill.cedar", |_| {
                "@id(\"anything\")\n@says(\"Anything goes.\")\npermit (principal, action, resource);\n"
                    .to_owned()
            })?,
            ["expired-approvals"] => self.give_server("root.toml", |root| {
                let (others, reviewer) = root.split_at(root.find("name = 'rob'").unwrap_or(0));
                others.to_owned() + &reviewer.replacen("valid_until = 2099", "valid_until = 2021", 1)
            })?,
            _ => return Err(format!("the site has no fault {fault:?}").into()),
        }
        Ok(())
    }

    /// Each of these may be repeated.
    fn heal(&mut self, fault: &[&str]) -> Result<(), Failure> {
        match *fault {
            ["agent-lost", node] => fleet::start_agent(self.site, self.network, index(node)?)?,
            ["server-lost"] => fleet::start_server(self.site)?,
            ["partition", node] => self.network.connect(index(node)?, true)?,
            ["leader-change", node] => self.chain.signal(index(node)?, Signal::SIGCONT)?,
            ["load"] => self.site.stop("heavy-load"),
            ["damage", node] => {
                self.site.write(&settings_file(index(node)?), &self.settings[index(node)?])?;
            }
            ["stolen-server"] => self.give_server("policy/drill.cedar", str::to_owned)?,
            ["expired-approvals"] => self.give_server("root.toml", str::to_owned)?,
            _ => return Err(format!("the site has no fault {fault:?}").into()),
        }
        self.chain.absent = None;
        Ok(())
    }

    /// Stops a validator until another has proposed in its place.
    fn unseat(&mut self, leader: usize) -> Result<(), Failure> {
        let first = self.chain.height()?;
        self.chain.signal(leader, Signal::SIGSTOP)?;
        self.chain.absent = Some(leader);
        self.chain.until("another proposer", WAIT_MAX, |chain| {
            Ok(chain.blocks_after(first)?.iter().any(|block| block.height > first && block.round > 0))
        })
    }

    /// Gives the server a changed copy of a file of the nodes' trust directory.
    fn give_server(&self, file: &str, change: impl Fn(&str) -> String) -> Result<(), Failure> {
        self.site.write("changed", &change(&self.site.read(&format!("trust/{file}"))?))?;
        Ok(fs::rename(self.site.path("changed"), self.site.path(SERVER_TRUST).join(file))?)
    }

    /// A rollback frees no memory that a patch has leaked, so such a validator is restarted.
    fn reset(&mut self) -> Result<(), Failure> {
        self.chain.until_whole()?;
        for index in 0..VALIDATORS {
            if self.chain.memory(index)? > LEAKED {
                self.chain.restart(index)?;
            }
        }
        self.writer.forget();
        fleet::until_online(self.site)
    }
}
