//! The faults and probes that `demo/drill/chain/target.toml` names.

use std::sync::Arc;

use nix::sys::signal::Signal;

use super::validators::{Chain, VALIDATORS};
use crate::Failure;
use crate::drill::control::Answer;
use crate::drill::fleet::{self, give_server};
use crate::drill::network::Network;
use crate::drill::scenarios::Stage;
use crate::drill::writes::Writer;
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

fn settings_file(index: usize) -> String {
    format!("v{index}/settings.json")
}

impl Stage for Incidents<'_> {
    fn supervise(&mut self) -> Result<(), Failure> {
        self.chain.supervise()
    }

    fn carry_out(&mut self, words: &[&str]) -> Answer {
        let is_yes = match *words {
            ["chain", from] => return Ok((true, self.chain.lines(from.parse()?))),
            ["vulnerable"] => self.chain.is_vulnerable()?,
            ["writes"] => {
                self.writer.are_all_there(self.site, self.chain.present(), || self.chain.supervise())
            }
            ["data"] => (0..VALIDATORS).all(|index| {
                self.site.read(&settings_file(index)).is_ok_and(|text| text == self.settings[index])
            }),
            ["reset"] => self.reset().map(|()| true)?,
            [_, "agent-lost" | "server-lost", ..] => {
                fleet::carry_out(self.site, self.network, words).map(|()| true)?
            }
            ["inject", ref fault @ ..] => self.inject(fault).map(|()| true)?,
            ["heal", ref fault @ ..] => self.heal(fault).map(|()| true)?,
            _ => return Err(format!("the site has no command {words:?}").into()),
        };
        Ok((is_yes, Vec::new()))
    }
}

impl<'s> Incidents<'s> {
    pub(super) fn new(site: &'s Site, network: &'s Network<'s>, chain: Chain<'s>) -> Result<Self, Failure> {
        let settings =
            (0..VALIDATORS).map(|index| site.read(&settings_file(index))).collect::<Result<_, _>>()?;
        Ok(Self {
            site,
            network,
            writer: Writer::start(Arc::new(chain.api.clone()), VALIDATORS),
            chain,
            settings,
        })
    }

    fn inject(&mut self, fault: &[&str]) -> Result<(), Failure> {
        match *fault {
            ["partition", node] => {
                let index = self.network.index(node)?;
                self.chain.absent = Some(index);
                self.network.connect(index, false)?;
                self.network.until_isolated(index)?;
            }
            ["leader-change", node] => self.unseat(self.network.index(node)?)?,
            ["load"] => self.chain.load("heavy-load", HEAVY_LOAD)?,
            ["damage", node] => self.site.write(&settings_file(self.network.index(node)?), "damaged")?,
            ["stolen-server"] => give_server(self.site, "policy/drill.cedar", |_| {
                "@id(\"anything\")\n@says(\"Anything goes.\")\npermit (principal, action, resource);\n"
                    .to_owned()
            })?,
            ["expired-approvals"] => give_server(self.site, "root.toml", |root| {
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
            ["partition", node] => self.network.connect(self.network.index(node)?, true)?,
            ["leader-change", node] => self.chain.signal(self.network.index(node)?, Signal::SIGCONT)?,
            ["load"] => self.site.stop("heavy-load"),
            ["damage", node] => {
                let index = self.network.index(node)?;
                self.site.write(&settings_file(index), &self.settings[index])?;
            }
            ["stolen-server"] => give_server(self.site, "policy/drill.cedar", str::to_owned)?,
            ["expired-approvals"] => give_server(self.site, "root.toml", str::to_owned)?,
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
