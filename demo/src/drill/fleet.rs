//! The server, and an agent beside each member.

use std::fs;

use super::network::Network;
use crate::Failure;
use crate::site::{Site, WAIT_MAX};

/// The server has a trust directory of its own, which some faults change.
const SERVER_TRUST: &str = "server-trust";

/// The agents share a machine, so each finds its member by a name that no other process has.
pub(super) fn process_name(index: usize) -> String {
    format!("v{index}-{}", std::process::id())
}

/// `settings` makes the part of an agent's settings that follows its `[[patch]]`.
pub(super) fn start(
    site: &Site,
    network: &Network<'_>,
    settings: impl Fn(usize) -> String,
) -> Result<(), Failure> {
    fs::create_dir_all(site.path(SERVER_TRUST).join("policy"))?;
    for file in ["root.toml", "policy/drill.cedar"] {
        give_server(site, file, str::to_owned)?;
    }
    let host = site.server.split(':').next().unwrap_or_default();
    site.run(&format!("server init server --trust {SERVER_TRUST} --listen {} --name {host}", site.server))?;
    start_server(site)?;
    for index in 0..network.nodes {
        site.write(&format!("v{index}.token"), &site.run(&format!("fleet invite v{index} --key cora"))?)?;
        let (trust, name, rest) = (site.path("trust"), process_name(index), settings(index));
        let head = format!(
            "version = 1\ntrust = '{}'\n[[patch]]\nbundle = '*'\nnames = ['{name}']",
            trust.display()
        );
        site.write(&format!("v{index}.toml"), &format!("{head}\n{rest}"))?;
        start_agent(site, network, index)?;
    }
    until_online(site)
}

/// Gives the server a changed copy of a file of the nodes' trust directory.
pub(super) fn give_server(site: &Site, file: &str, change: impl Fn(&str) -> String) -> Result<(), Failure> {
    site.write("changed", &change(&site.read(&format!("trust/{file}"))?))?;
    Ok(fs::rename(site.path("changed"), site.path(SERVER_TRUST).join(file))?)
}

/// Injects or heals a fault that any site has.
pub(super) fn carry_out(site: &Site, network: &Network<'_>, words: &[&str]) -> Result<(), Failure> {
    match *words {
        ["inject", "agent-lost", node] => site.stop(&format!("agent-{}", network.index(node)?)),
        ["inject", "server-lost"] => site.stop("server"),
        ["heal", "agent-lost", node] => start_agent(site, network, network.index(node)?)?,
        ["heal", "server-lost"] => start_server(site)?,
        _ => return Err(format!("the site has no command {words:?}").into()),
    }
    Ok(())
}

fn start_server(site: &Site) -> Result<(), Failure> {
    site.spawn("server", &mut site.suture("server --settings server/server.toml"))?;
    site.until("the server", WAIT_MAX, || Ok(site.run("fleet nodes --key cora").is_ok()))
}

fn start_agent(site: &Site, network: &Network<'_>, index: usize) -> Result<(), Failure> {
    let line = format!(
        "agent --server {} --ca server/ca.pem --token-file v{index}.token --settings v{index}.toml --state agent-{index}",
        site.url()
    );
    site.spawn(&format!("agent-{index}"), site.isolate(&mut network.command(index, &site.suture, &line)))
}

pub(super) fn until_online(site: &Site) -> Result<(), Failure> {
    site.until("the agents", WAIT_MAX, || {
        let fleet = site.json("fleet nodes --key cora")?;
        let nodes = fleet["nodes"].as_array().ok_or("the fleet has no list of nodes")?;
        Ok(nodes.iter().all(|node| node["state"] == "online"))
    })
}
