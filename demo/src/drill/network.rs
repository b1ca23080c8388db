//! The network of the members. As root, each has a namespace on one bridge, so that it can be cut off.

use std::fs;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

use crate::Failure;
use crate::server::Running;
use crate::site::{Site, WAIT_MAX};

/// Set once the demo runs in a network namespace of its own.
const INSIDE: &str = "SUTURE_DEMO_IN_NAMESPACE";
const BRIDGE: &str = "10.77.0.254";

fn is_inside() -> bool {
    std::env::var_os(INSIDE).is_some()
}

/// Starts the demo again in new namespaces, if the user may make them. The machine's own network and
/// mounts then stay as they are.
pub(super) fn leave_the_machines_network() -> Result<(), Failure> {
    let unshare = || {
        let mut command = Command::new("unshare");
        command.args(["--net", "--mount"]);
        command
    };
    if is_inside() || !unshare().arg("true").output().is_ok_and(|output| output.status.success()) {
        return Ok(());
    }
    Err(unshare()
        .arg(std::env::current_exe()?)
        .args(std::env::args_os().skip(1))
        .env(INSIDE, "1")
        .exec()
        .into())
}

/// The address at which all nodes reach the server.
pub(super) fn server_host() -> &'static str {
    if is_inside() { BRIDGE } else { "127.0.0.1" }
}

pub(super) struct Network<'s> {
    site: &'s Site,
    pub(super) nodes: usize,
    /// Each keeps the namespace of one node alive.
    holders: Vec<Running>,
}

impl<'s> Network<'s> {
    pub(super) fn new(site: &'s Site, nodes: usize) -> Result<Self, Failure> {
        let mut network = Self { site, nodes, holders: Vec::new() };
        if !is_inside() {
            return Ok(network);
        }
        for line in
            ["link set lo up", "link add br0 up type bridge", &format!("addr add {BRIDGE}/24 dev br0")]
        {
            succeed(&mut site.command("ip", line))?;
        }
        let namespace = |process: &str| fs::read_link(format!("/proc/{process}/ns/net"));
        for index in 0..nodes {
            let holder = Running::from(site.command("unshare", "--net sleep 86400").spawn()?);
            let pid = holder.pid().to_string();
            site.until("a namespace", WAIT_MAX, || Ok(namespace(&pid)? != namespace("self")?))?;
            network.holders.push(holder);
            succeed(
                &mut site.command(
                    "ip",
                    &format!("link add v{index} up master br0 type veth peer eth0 netns {pid}"),
                ),
            )?;
            for line in [
                "link set lo up",
                &format!("addr add {}/24 dev eth0", network.host(index)),
                "link set eth0 up",
            ] {
                succeed(&mut network.command(index, Path::new("ip"), line))?;
            }
        }
        Ok(network)
    }

    pub(super) fn is_divided(&self) -> bool {
        !self.holders.is_empty()
    }

    /// The number of a node that the fleet knows by this name.
    pub(super) fn index(&self, node: &str) -> Result<usize, Failure> {
        let index = node.strip_prefix('v').and_then(|number| number.parse().ok());
        Ok(index.filter(|index| *index < self.nodes).ok_or_else(|| format!("there is no node `{node}`"))?)
    }

    pub(super) fn host(&self, node: usize) -> String {
        if self.is_divided() { format!("10.77.0.{}", node + 1) } else { "127.77.0.1".to_owned() }
    }

    /// A program in the namespace of a node.
    pub(super) fn command(&self, node: usize, program: &Path, line: &str) -> Command {
        let Some(holder) = self.holders.get(node) else { return self.site.command(program, line) };
        let mut command = self.site.command("nsenter", &format!("--net --target {}", holder.pid()));
        command.arg(program).args(line.split(' '));
        command
    }

    /// Joins a node to the bridge, or takes it off. Its packets then vanish, and nobody is told.
    pub(super) fn connect(&self, node: usize, is_connected: bool) -> Result<(), Failure> {
        let master = if is_connected { "master br0" } else { "nomaster" };
        succeed(&mut self.site.command("ip", &format!("link set v{node} {master}")))
    }

    /// Waits until a node that was taken off the bridge and its peers have given up on each other.
    ///
    /// Two validators have two connections. If only one outlives a partition, the engine may never
    /// again send votes over it.
    pub(super) fn until_isolated(&self, node: usize) -> Result<(), Failure> {
        for peer in (0..self.holders.len()).filter(|peer| *peer != node) {
            for (from, to) in [(node, peer), (peer, node)] {
                let line = format!("--tcp --no-header state established dst {}", self.host(to));
                self.site.until("the end of a connection", WAIT_MAX, || {
                    Ok(self.command(from, Path::new("ss"), &line).output()?.stdout.is_empty())
                })?;
            }
        }
        Ok(())
    }
}

pub(super) fn succeed(command: &mut Command) -> Result<(), Failure> {
    let output = command.output()?;
    if output.status.success() {
        Ok(())
    } else {
        Err(format!("{command:?} failed: {}", String::from_utf8_lossy(&output.stderr)).into())
    }
}
