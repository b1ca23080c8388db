//! A totem ring with votequorum. A client on each member sends to a process group, and logs what arrives.

use std::fmt::Write as _;
use std::fs;
use std::io::{PipeWriter, Write as _};
use std::path::{Path, PathBuf};

use super::{Group, probe, write_probe};
use crate::Failure;
use crate::drill::bundles::Patch;
use crate::drill::fleet::process_name;
use crate::drill::network::{Network, succeed};
use crate::drill::writes::Store;
use crate::site::{Site, WAIT_MAX};

const FIXES: Patch<'static> = Patch {
    role: "good",
    title: "Check the lengths in totem messages",
    program: Ring::PROGRAM,
    script: "demo/build-corosync",
    source: "corosync.tar",
    diff: "corosync.new.patch",
};
const PAUSING: Patch<'static> =
    Patch { role: "pausing", title: "The same with a slow hook", diff: "corosync.pausing.patch", ..FIXES };

pub(super) struct Ring {
    /// The input and the output of each client.
    clients: Vec<(PipeWriter, PathBuf)>,
}

fn settings(home: &str, hosts: &[String]) -> String {
    let mut nodes = String::new();
    for (id, host) in (1..).zip(hosts) {
        let _ = writeln!(nodes, "  node {{\n    nodeid: {id}\n    ring0_addr: {host}\n  }}");
    }
    include_str!("../../../drill/corosync/corosync.conf").replace("@HOME@", home).replace("@NODES@", &nodes)
}

/// The value of a line of `corosync-quorumtool`.
fn status(network: &Network<'_>, member: usize, key: &str) -> Option<String> {
    let output = network.command(member, Path::new("corosync-quorumtool"), "-s").output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    text.lines().find_map(|line| Some(line.strip_prefix(key)?.trim().to_owned()))
}

fn is_in(log: &Path, text: &str) -> bool {
    fs::read_to_string(log).is_ok_and(|log| log.contains(text))
}

impl Store for Ring {
    fn put(&self, member: usize, key: &str) -> bool {
        (&self.clients[member].0).write_all(format!("{key}\n").as_bytes()).is_ok()
    }

    fn has(&self, member: usize, key: &str) -> bool {
        is_in(&self.clients[member].1, &format!("'{key}\n"))
    }
}

impl Group for Ring {
    const PROGRAM: &str = "corosync";
    const MEMBERS: usize = 3;
    const PATCHES: &[(&str, Patch<'static>)] = &[("new", FIXES), ("pausing", PAUSING)];
    const PROTOCOL: &str = "*totem*.c";

    fn prepare_rehearsal(site: &Site) -> Result<(), Failure> {
        site.write("rehearsal/rehearsal.toml", include_str!("../../../drill/corosync/rehearsal.toml"))?;
        site.write("rehearsal/corosync.conf", &settings("/rehearsal", &["127.0.0.1".to_owned()]))?;
        write_probe(site, include_str!("../../../drill/corosync/probe"))
    }

    fn start(site: &Site, network: &Network<'_>) -> Result<Self, Failure> {
        if !network.is_divided() {
            return Err("each member of corosync needs a network namespace; run this as root".into());
        }
        // A corosync that is killed leaves its buffers there.
        succeed(&mut site.command("mount", "--types tmpfs none /dev/shm"))?;
        let hosts: Vec<_> = (0..Self::MEMBERS).map(|member| network.host(member)).collect();
        for member in 0..Self::MEMBERS {
            let home = site.path(&format!("v{member}"));
            fs::create_dir_all(home.join("run"))?;
            fs::write(home.join("corosync.conf"), settings(&home.to_string_lossy(), &hosts))?;
            let mut command = network.command(member, &site.path(&process_name(member)), "-f -c");
            site.spawn(&format!("v{member}"), command.arg(home.join("corosync.conf")))?;
        }
        let mut ring = Self { clients: Vec::new() };
        site.until("the ring", WAIT_MAX, || Ok(ring.is_whole(network)))?;
        for member in 0..Self::MEMBERS {
            let ((reader, writer), name) = (std::io::pipe()?, format!("client-{member}"));
            let mut command = network.command(member, Path::new("stdbuf"), "--output=L");
            site.spawn(&name, command.arg(site.builds.join("corosync.client")).stdin(reader))?;
            ring.clients.push((writer, site.log(&name)));
        }
        let all = format!("nodes in group now {}", Self::MEMBERS);
        site.until("the clients", WAIT_MAX, || Ok(ring.clients.iter().all(|(_, log)| is_in(log, &all))))?;
        Ok(ring)
    }

    fn preset(&self, _: &Site, _: usize) -> Option<String> {
        Some("preset = 'corosync'".to_owned())
    }

    fn is_whole(&self, network: &Network<'_>) -> bool {
        (0..Self::MEMBERS).all(|member| status(network, member, "Nodes:") == Some(Self::MEMBERS.to_string()))
    }

    /// Each new membership has a new id.
    fn history(&self, network: &Network<'_>) -> Result<String, Failure> {
        let ids = (0..Self::MEMBERS).map(|member| status(network, member, "Ring ID:"));
        Ok(ids.collect::<Option<String>>().ok_or("a member doesn't tell the id of its ring")?)
    }

    fn is_vulnerable(&self, network: &Network<'_>, member: usize) -> Result<bool, Failure> {
        probe(network, member, &format!("{} v{member}/log", network.host(member)))
    }
}
