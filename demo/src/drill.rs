//! The drills on a chain of seven validators: builds the site, runs `suture drill`, and plots the blocks.
//!
//! ```text
//!  load ─► 7 × validator ◄─ 7 × suture agent ─► suture server ◄─ suture drill run
//!               ▲                  ▲                  ▲                 │
//!               └──────────────────┴── faults, probes ┴─── control ◄────┘
//! ```

mod bundles;
mod chain;
pub(crate) mod control;
mod faults;
mod fleet;
mod network;
mod plot;
mod writes;

use std::fs;
use std::path::Path;

use crate::Failure;
use crate::scenario::say;
use crate::site::{Site, WAIT_MAX};
use chain::{Chain, VALIDATORS};
use control::Control;
use faults::Incidents;
use network::Network;
use plot::Panel;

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
    bundles::sign_all(site)?;
    let mut incidents = Incidents::new(site, network, chain)?;
    write_target(site, network)?;
    let place = if network.is_divided() { "each in a network namespace" } else { "on loopback" };
    say("start", &format!("{VALIDATORS} validators under load, {place}, with an agent each"));

    let names = if chosen.is_empty() { applicable(site)? } else { chosen.to_vec() };
    let control = Control::listen(&site.path(""))?;
    let (mut panels, mut failed) = (Vec::new(), Vec::new());
    for name in &names {
        println!();
        let first = incidents.chain.height()?;
        if !incidents.drill(name, &control)? {
            failed.push(name.as_str());
        }
        if let Some((_, title)) = PLOTTED.iter().find(|(plotted, _)| plotted == name) {
            let report = site.json(&format!("drill report {name} --target target.toml"))?;
            panels.push(Panel::of(title, incidents.chain.blocks_after(first)?, plot::marks(site, &report)?));
        }
    }
    if chosen.is_empty() {
        panels.push(rolling_restart(&mut incidents.chain)?);
        fs::write(site.out.join("blocks.svg"), plot::svg(&panels))?;
        println!("\n{}", plot::table(&panels));
        say("plot", &site.out.join("blocks.svg").display().to_string());
    }
    site.run_with("fleet export --key cora -o", &[&site.out.join("fleet.log").to_string_lossy()])?;
    if failed.is_empty() { Ok(()) } else { Err(format!("these drills failed: {}", failed.join(", ")).into()) }
}

fn write_target(site: &Site, network: &Network) -> Result<(), Failure> {
    let mut target: toml::Table = include_str!("../drill/target.toml").parse()?;
    target.insert("server".into(), site.url().into());
    if !network.is_divided() {
        target["faults"].as_table_mut().and_then(|faults| faults.remove("partition"));
    }
    std::os::unix::fs::symlink(std::env::current_exe()?, site.path(control::PROGRAM))?;
    site.write("target.toml", &target.to_string())?;
    for (name, plan) in [
        ("staged", include_str!("../drill/staged.toml")),
        ("held", include_str!("../drill/held.toml")),
        ("activation", include_str!("../drill/activation.toml")),
    ] {
        site.write(&format!("{name}.toml"), plan)?;
    }
    Ok(())
}

/// The scenarios that this site can carry. Those that can't be taken back come last.
fn applicable(site: &Site) -> Result<Vec<String>, Failure> {
    let list = site.json("drill list --target target.toml")?;
    let mut scenarios = list["scenarios"].as_array().ok_or("the list has no scenarios")?.clone();
    scenarios.sort_by_key(|scenario| scenario["irreversible"] == true);
    let mut names = Vec::new();
    for scenario in scenarios {
        let name = scenario["name"].as_str().ok_or("a scenario has no name")?;
        match scenario["lacks"].as_array().filter(|lacks| !lacks.is_empty()) {
            Some(lacks) => say("left out", &format!("{name}, for the site lacks {}", lacks[0])),
            None => names.push(name.to_owned()),
        }
    }
    Ok(names)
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
