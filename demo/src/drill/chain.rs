//! The drills on a chain of seven validators, and the plot of its blocks.

mod faults;
mod plot;
mod validators;

use std::fs;
use std::path::Path;

use super::bundles::{self, Patch};
use super::fleet;
use super::network::{self, Network};
use super::scenarios::Scenarios;
use crate::Failure;
use crate::scenario::say;
use crate::site::{Site, WAIT_MAX};
use faults::Incidents;
use plot::Panel;
use validators::{Chain, VALIDATORS};

/// The role in the drills, the patch in `demo/fixes`, and its title.
const BUNDLES: [[&str; 3]; 9] = [
    ["good", "frame-length", "Refuse a frame that is longer than its batch"],
    ["rule", "reserved-keys", "Reserve the keys below system/"],
    ["writing", "state-checksum", "Add a checksum to the stored state"],
    ["unsigned", "pool-limit", "Limit the pool of transactions"],
    ["slow", "bad-lag", "Throttle the check of proposals"],
    ["stalling", "bad-slow", "Throttle the announcements of peers"],
    ["crashing", "bad-crash", "End the validator on an empty batch"],
    ["leaking", "bad-leak", "Copy each batch to a buffer"],
    ["forking", "bad-fork", "Store keys in lower case"],
];
/// The drills that the plot shows, with their titles.
const PLOTTED: [(&str, &str); 3] = [
    ("good-patch", "Live patch"),
    ("stalling-patch", "Bad patch, rolled back"),
    ("rule-activation", "New rule at one height"),
];

/// Runs the `chosen` scenarios, or all of them and a rolling restart.
pub(crate) fn run(suture: &Path, builds: &Path, out: &Path, chosen: &[String]) -> Result<(), Failure> {
    network::leave_the_machines_network()?;
    let site = &Site::new(suture, builds, &out.join("drill"), network::server_host())?;
    let network = &Network::new(site, VALIDATORS)?;
    let chain = Chain::start(site, network)?;
    sign_all(site)?;
    fleet::start(site, network, |index| {
        include_str!("../../drill/chain/agent.toml")
            .replace("@HOME@", &site.path(&format!("v{index}")).display().to_string())
            .replace("@API@", &chain.api.addresses[index])
    })?;
    let mut incidents = Incidents::new(site, network, chain)?;
    let mut scenarios = scenarios(site, network)?;
    let place = if network.is_divided() { "each in a network namespace" } else { "on loopback" };
    say("start", &format!("{VALIDATORS} validators under load, {place}, with an agent each"));

    let mut panels = Vec::new();
    for name in scenarios.names(chosen)? {
        let first = incidents.chain.height()?;
        scenarios.run(&name, &mut incidents)?;
        if let Some((_, title)) = PLOTTED.iter().find(|(plotted, _)| *plotted == name) {
            let report = site.json(&format!("drill report {name} --target target.toml"))?;
            panels.push(Panel::of(title, incidents.chain.blocks_after(first)?, plot::marks(site, &report)?));
        }
    }
    if chosen.is_empty() {
        panels.push(rolling_restart(&mut incidents.chain)?);
        fs::write(site.out.join("blocks.svg"), plot::svg(&panels)?)?;
        println!("\n{}", plot::table(&panels));
        say("plot", &site.out.join("blocks.svg").display().to_string());
    }
    scenarios.finish()
}

fn is_built(site: &Site, patch: &str) -> bool {
    site.builds.join(format!("{patch}.delta")).exists()
}

fn sign_all(site: &Site) -> Result<(), Failure> {
    // The rehearsal would stop most bad patches before the drill.
    bundles::trust(site, |rule| !rule.contains("@id(\"rehearsal-passed\")"))?;
    for [role, name, title] in BUNDLES.into_iter().filter(|[_, name, _]| is_built(site, name)) {
        fs::copy(site.builds.join(format!("{name}.delta")), site.path(&format!("{role}.delta")))?;
        let diff = &format!("{name}.patch");
        let patch =
            Patch { role, title, program: "chain", script: "demo/build-chain", source: "source.tar", diff };
        patch.bundle(site)?;
        if role != "unsigned" {
            patch.sign(site)?;
        }
    }
    Ok(())
}

fn scenarios<'s>(site: &'s Site, network: &Network<'_>) -> Result<Scenarios<'s>, Failure> {
    let mut target: toml::Table = include_str!("../../drill/chain/target.toml").parse()?;
    if !network.is_divided() {
        target["faults"].as_table_mut().and_then(|faults| faults.remove("partition"));
    }
    for [role, ..] in BUNDLES.into_iter().filter(|[_, name, _]| !is_built(site, name)) {
        target["bundles"].as_table_mut().and_then(|bundles| bundles.remove(role));
    }
    let plans = [
        ("staged", include_str!("../../drill/chain/staged.toml")),
        ("activation", include_str!("../../drill/chain/activation.toml")),
    ];
    Scenarios::new(site, target, &plans)
}

/// Restarts one validator after the other, each as soon as the last has caught up.
fn rolling_restart(chain: &mut Chain<'_>) -> Result<Panel, Failure> {
    let first = chain.height()?;
    let mut marks = Vec::new();
    for index in 0..VALIDATORS {
        marks.push((jiff::Timestamp::now(), "restart"));
        chain.restart(index)?;
    }
    let last = chain.height()? + VALIDATORS as u64;
    chain.until("more blocks", WAIT_MAX, |chain| Ok(chain.height()? >= last))?;
    Ok(Panel::of("Rolling restart", chain.blocks_after(first)?, marks))
}
