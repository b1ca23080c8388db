//! A redis cluster in which each master has a replica, so that it can hand over before it is patched.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use super::Group;
use crate::Failure;
use crate::drill::bundles::Patch;
use crate::drill::fleet::process_name;
use crate::drill::network::{Network, succeed};
use crate::drill::writes::Store;
use crate::site::{Site, WAIT_MAX};

const FIRST_PORT: usize = 17300;
const FIX: Patch<'static> = Patch {
    role: "good",
    title: "Refuse ACL rules that crash the server",
    program: Cluster::PROGRAM,
    script: "demo/build-redis",
    source: "redis_7.0.15.orig.tar.gz",
    diff: "redis/debian/patches/0002-Fix-Read-Write-key-pattern-selector-CVE-2024-51741-1.patch",
};

pub(super) struct Cluster {
    /// `HOST:PORT` of each member.
    addresses: Vec<String>,
    logs: Vec<PathBuf>,
}

impl Cluster {
    /// The answer to a command, or nothing. The client follows a key to its master.
    fn ask(&self, member: usize, command: &str) -> String {
        let mut client = Command::new("redis-cli");
        client.args(["-c", "-u", &format!("redis://{}", self.addresses[member])]).args(command.split(' '));
        client.output().map_or_default(|output| String::from_utf8_lossy(&output.stdout).trim().to_owned())
    }
}

impl Store for Cluster {
    fn put(&self, member: usize, key: &str) -> bool {
        self.ask(member, &format!("set {key} {key}")) == "OK"
    }

    fn has(&self, member: usize, key: &str) -> bool {
        self.ask(member, &format!("get {key}")) == key
    }
}

impl Group for Cluster {
    const PROGRAM: &str = "redis-server";
    const MEMBERS: usize = 6;
    const PATCHES: &[(&str, Patch<'static>)] = &[("new", FIX)];
    const PROTOCOL: &str = "*cluster.c";

    fn prepare_rehearsal(site: &Site) -> Result<(), Failure> {
        site.write("rehearsal/rehearsal.toml", include_str!("../../../drill/redis/rehearsal.toml"))
    }

    fn start(site: &Site, network: &Network<'_>) -> Result<Self, Failure> {
        let mut cluster = Self { addresses: Vec::new(), logs: Vec::new() };
        for member in 0..Self::MEMBERS {
            let (name, host, port) = (format!("v{member}"), network.host(member), FIRST_PORT + member);
            fs::create_dir(site.path(&name))?;
            let line = format!(
                "--bind {host} --bind-source-addr {host} --port {port} --protected-mode no --dir {name} \
                 --cluster-enabled yes --cluster-node-timeout 2000 --repl-diskless-sync-delay 0"
            );
            site.spawn(&name, &mut network.command(member, &site.path(&process_name(member)), &line))?;
            cluster.addresses.push(format!("{host}:{port}"));
            cluster.logs.push(site.log(&name));
            site.until("a redis", WAIT_MAX, || Ok(cluster.ask(member, "ping") == "PONG"))?;
        }
        let create =
            format!("--cluster create {} --cluster-replicas 1 --cluster-yes", cluster.addresses.join(" "));
        succeed(&mut site.command("redis-cli", &create))?;
        site.until("the cluster", WAIT_MAX, || Ok(cluster.is_whole(network)))?;
        Ok(cluster)
    }

    fn preset(&self, _: &Site, member: usize) -> Option<String> {
        Some(format!("preset = 'redis-cluster'\naddress = '{}'", self.addresses[member]))
    }

    fn is_whole(&self, _: &Network<'_>) -> bool {
        (0..Self::MEMBERS).all(|member| {
            self.ask(member, "cluster info").contains("cluster_state:ok")
                && !self.ask(member, "info replication").contains("master_link_status:down")
        })
    }

    /// A hand-over changes the epochs, so the logs must tell.
    fn history(&self, _: &Network<'_>) -> Result<String, Failure> {
        let logs = self.logs.iter().map(fs::read_to_string).collect::<Result<String, _>>()?;
        let signs = ["as failing", "FAIL message", "Cluster state changed: fail"];
        Ok(logs.lines().filter(|line| signs.iter().any(|sign| line.contains(sign))).collect())
    }

    /// CVE-2024-51741, with a user that nobody uses.
    fn is_vulnerable(&self, _: &Network<'_>, member: usize) -> Result<bool, Failure> {
        let answer = self.ask(member, "acl setuser probe %");
        self.ask(member, "acl deluser probe");
        if answer == "OK" || answer.contains("Syntax error") {
            Ok(answer == "OK")
        } else {
            Err(format!("the probe was answered {answer:?}").into())
        }
    }
}
