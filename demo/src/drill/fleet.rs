//! The server, and an agent beside each validator.

use super::chain::{Api, VALIDATORS, process_name};
use super::network::Network;
use crate::Failure;
use crate::site::{Site, WAIT_MAX};

/// The server has a trust directory of its own, which some faults change.
pub(super) const SERVER_TRUST: &str = "server-trust";

pub(super) fn start(site: &Site, network: &Network<'_>, api: &Api) -> Result<(), Failure> {
    let host = site.server.split(':').next().unwrap_or_default();
    site.run(&format!("server init server --trust {SERVER_TRUST} --listen {} --name {host}", site.server))?;
    start_server(site)?;
    for index in 0..VALIDATORS {
        site.write(&format!("v{index}.token"), &site.run(&format!("fleet invite v{index} --key cora"))?)?;
        let settings = include_str!("../../drill/agent.toml")
            .replace("@SITE@", &site.path("").display().to_string())
            .replace("@NODE@", &format!("v{index}"))
            .replace("@PROCESS@", &process_name(index))
            .replace("@API@", &api.addresses[index]);
        site.write(&format!("v{index}.toml"), &settings)?;
        start_agent(site, network, index)?;
    }
    until_online(site)
}

pub(super) fn start_server(site: &Site) -> Result<(), Failure> {
    site.spawn("server", &mut site.suture("server --settings server/server.toml"))?;
    site.until("the server", WAIT_MAX, || Ok(site.run("fleet nodes --key cora").is_ok()))
}

pub(super) fn start_agent(site: &Site, network: &Network<'_>, index: usize) -> Result<(), Failure> {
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
