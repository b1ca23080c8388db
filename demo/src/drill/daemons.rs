//! The drills on daemons that people run, with their real security fixes and the default policy.

mod beside_restart;
mod cometbft;
mod corosync;
mod etcd;
mod geth;
mod jvm;
mod kafka;
mod litecoind;
mod redis;
mod rnacos;
mod zookeeper;

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::Arc;

use super::bundles::{self, Patch};
use super::control::Answer;
use super::fleet;
use super::network::{self, Network};
use super::scenarios::{Scenarios, Stage};
use super::writes::{Store, Writer};
use crate::Failure;
use crate::scenario::say;
use crate::site::{Site, WAIT_MAX};
use beside_restart::Restartable;

/// The scenario of the README's first command. It runs alone, and needs only the good patch.
const FIRST_PATCH: &str = "first-patch";

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub(crate) enum Kind {
    /// A chain of four validators
    Cometbft,
    /// A ring of three members
    Corosync,
    /// A Raft group of three members, as Debian ships it
    Etcd,
    /// Three nodes of a private network
    Geth,
    /// Three controllers of `KRaft`
    Kafka,
    /// Three nodes of a private network
    Litecoind,
    /// A cluster of three masters and three replicas
    Redis,
    /// A Raft group of three members
    Rnacos,
    /// An ensemble of three members
    Zookeeper,
}

/// A running group. Its members are the processes that [`fleet::process_name`] names.
trait Group: Store + Sized {
    /// The builds are `PROGRAM.old` and those that the patches name.
    const PROGRAM: &str;
    /// The build that the members run: the old one, or the shipped program whose twin that is.
    const RUNS: &str = "old";
    const MEMBERS: usize;
    /// Each with the name of its build.
    const PATCHES: &[(&str, Patch<'static>)];
    /// Further options of `suture diff`, each after a space.
    const CHOICES: &str = "";
    /// The files with the code that makes or takes the messages between members.
    const PROTOCOL: &str;
    /// For a group without a preset, which the plans declare: the time after which a silent member counts as lost.
    const TIMEOUT: Option<&str> = None;
    /// For a group with blocks: the files with its rules, and the plan that activates a new one.
    const RULES: Option<[&str; 2]> = None;

    /// Writes `rehearsal/rehearsal.toml` and the files that it names. A patch may have its own, `rehearsal/ROLE.toml`.
    fn prepare_rehearsal(site: &Site) -> Result<(), Failure>;

    fn start(site: &Site, network: &Network<'_>) -> Result<Self, Failure>;

    /// The keys of a member's `[[group]]`.
    fn preset(&self, _: &Site, _member: usize) -> Option<String> {
        None
    }

    /// The keys of a member's `[[patch.check]]`.
    fn check(&self, _: &Site, _member: usize) -> Option<String> {
        None
    }

    /// Whether each member sees all others.
    fn is_whole(&self, network: &Network<'_>) -> bool;

    /// It changes when a member takes another for lost.
    fn history(&self, network: &Network<'_>) -> Result<String, Failure>;

    fn is_vulnerable(&self, network: &Network<'_>, member: usize) -> Result<bool, Failure>;

    /// The lines of the probe `chain`.
    fn blocks(&self, _from: u64) -> Vec<String> {
        Vec::new()
    }

    /// Its part in the comparison with a rolling restart, if it has one.
    fn restartable(&self) -> Option<&dyn Restartable> {
        None
    }

    /// The scenario [`FIRST_PATCH`].
    fn show_first_patch(&self, _: &Site, _: &Network<'_>) -> Result<(), Failure> {
        Err(format!("only ZooKeeper has the scenario {FIRST_PATCH}").into())
    }

    /// What its own clients have seen in all drills.
    fn summary(&self, _: &Network<'_>) -> Result<Option<String>, Failure> {
        Ok(None)
    }
}

fn write_probe(site: &Site, script: &str) -> Result<(), Failure> {
    site.write("rehearsal/probe", script)?;
    Ok(fs::set_permissions(site.path("rehearsal/probe"), fs::Permissions::from_mode(0o755))?)
}

/// Whether the probe of the rehearsal finds the hole in a member.
fn probe(network: &Network<'_>, member: usize, arguments: &str) -> Result<bool, Failure> {
    let output = network.command(member, Path::new("rehearsal/probe"), arguments).output()?;
    match output.status.code() {
        Some(code @ (0 | 1)) => Ok(code == 1),
        _ => Err(String::from_utf8_lossy(&output.stderr).into()),
    }
}

/// Runs the `chosen` scenarios, or all that the site can carry.
pub(crate) fn run(
    kind: Kind,
    suture: &Path,
    builds: &Path,
    out: &Path,
    chosen: &[String],
) -> Result<(), Failure> {
    match kind {
        Kind::Cometbft => run_on::<cometbft::Chain>(suture, builds, &out.join("cometbft"), chosen),
        Kind::Corosync => run_on::<corosync::Ring>(suture, builds, &out.join("corosync"), chosen),
        Kind::Etcd => run_on::<etcd::Cluster>(suture, builds, &out.join("etcd"), chosen),
        Kind::Geth => run_on::<geth::Nodes>(suture, builds, &out.join("geth"), chosen),
        Kind::Kafka => run_on::<kafka::Controllers>(suture, builds, &out.join("kafka"), chosen),
        Kind::Zookeeper => run_on::<zookeeper::Ensemble>(suture, builds, &out.join("zookeeper"), chosen),
        Kind::Litecoind => run_on::<litecoind::Nodes>(suture, builds, &out.join("litecoind"), chosen),
        Kind::Redis => run_on::<redis::Cluster>(suture, builds, &out.join("redis-cluster"), chosen),
        Kind::Rnacos => run_on::<rnacos::Cluster>(suture, builds, &out.join("rnacos"), chosen),
    }
}

fn run_on<G: Group>(suture: &Path, builds: &Path, out: &Path, chosen: &[String]) -> Result<(), Failure> {
    network::leave_the_machines_network()?;
    let site = &Site::new(suture, builds, out, network::server_host())?;
    let network = &Network::new(site, G::MEMBERS)?;
    let old = site.builds.join(format!("{}.old", G::PROGRAM));
    for member in 0..G::MEMBERS {
        std::os::unix::fs::symlink(old.with_extension(G::RUNS), site.path(&fleet::process_name(member)))?;
    }
    let group = Arc::new(G::start(site, network)?);
    let mut target: toml::Table = include_str!("../../drill/daemons/target.toml").parse()?;
    let is_first_patch = chosen == [FIRST_PATCH];
    target.insert("bundles".into(), release::<G>(site, &old, !is_first_patch)?.into());
    fleet::start(site, network, |member| {
        let check = group.check(site, member).map(|check| format!("[[patch.check]]\n{check}\n"));
        let preset =
            group.preset(site, member).map(|preset| format!("[[group]]\nname = '{}'\n{preset}", G::PROGRAM));
        check.into_iter().chain(preset).collect()
    })?;
    say("start", &format!("{} members of {}, with an agent each", G::MEMBERS, G::PROGRAM));

    let files = [
        ("staged", include_str!("../../drill/daemons/staged.toml")),
        ("good-patch", include_str!("../../drill/daemons/good-patch.toml")),
        ("bad-patch", include_str!("../../drill/daemons/bad-patch.toml")),
        ("near-timeout", include_str!("../../drill/daemons/near-timeout.toml")),
    ];
    if let Some([_, plan]) = G::RULES {
        site.write("activation.toml", plan)?;
        let more: toml::Table = include_str!("../../drill/daemons/with-blocks.toml").parse()?;
        for (key, value) in more {
            match (target.get_mut(&key), value) {
                (Some(toml::Value::Table(known)), toml::Value::Table(own)) => known.extend(own),
                (_, value) => drop(target.insert(key, value)),
            }
        }
    }
    let mut scenarios = Scenarios::new(site, target, &files)?;
    if let Some(timeout) = G::TIMEOUT {
        let members: toml::Table = (0..G::MEMBERS).map(|member| (format!("v{member}"), 1.into())).collect();
        let (name, members) = (G::PROGRAM, toml::Value::Table(members));
        let group = format!(
            "[[group]]\nname = '{name}'\nquorum = 'majority'\nmembers = {members}\ntimeout = '{timeout}'"
        );
        for plan in ["staged.toml", "held.toml"] {
            site.write(plan, &format!("{}\n{group}\n", site.read(plan)?))?;
        }
    }
    if is_first_patch {
        return group.show_first_patch(site, network);
    }
    let writer = Writer::start(group.clone(), G::MEMBERS);
    let mut stage = Daemons { site, network, writer, history: group.history(network)?, group };
    for name in scenarios.names(chosen)? {
        if name == beside_restart::NAME {
            let group = stage.group.clone();
            let group =
                group.restartable().ok_or("only etcd, CometBFT and ZooKeeper are compared with a restart")?;
            beside_restart::compare(site, network, group, &old, || scenarios.run("good-patch", &mut stage))?;
        } else {
            scenarios.run(&name, &mut stage)?;
        }
    }
    if let Some(summary) = stage.group.summary(network)? {
        say("load", &summary);
    }
    scenarios.finish()
}

/// Takes each patch from its builds to a rehearsed and approved bundle. Returns the files by role.
fn release<G: Group>(site: &Site, old: &Path, with_bad: bool) -> Result<toml::Table, Failure> {
    bundles::trust(site, |_| true)?;
    let rules = G::RULES.map_or_default(|[files, _]| format!("[critical]\nfiles = ['{files}']\n"));
    site.write("suture.toml", &format!("{rules}[critical.protocol]\nfiles = ['{}']\n", G::PROTOCOL))?;
    fs::create_dir(site.path("rehearsal"))?;
    fs::copy(old.with_extension(G::RUNS), site.path("rehearsal").join(G::PROGRAM))?;
    G::prepare_rehearsal(site)?;
    let mut files = toml::Table::new();
    // The short form of a demo has only the good patch.
    for (build, patch) in G::PATCHES
        .iter()
        .filter(|(build, _)| *build == "new" || with_bad && old.with_extension(build).exists())
    {
        let (role, new) = (patch.role, old.with_extension(build));
        site.run_with(
            &format!("diff -o {role}.delta{}", G::CHOICES),
            &["--old", &old.to_string_lossy(), "--new", &new.to_string_lossy()],
        )?;
        patch.bundle(site)?;
        let settings = if site.path(&format!("rehearsal/{role}.toml")).exists() { role } else { "rehearsal" };
        let rehearsal =
            site.json(&format!("rehearse {role}.bundle --settings rehearsal/{settings}.toml --key bot"))?;
        let pause = rehearsal["longest_pause_us"].as_f64().ok_or("the rehearsal names no pause")? / 1000.0;
        say("rehearsed", &format!("{}: it holds a member for {pause:.1} ms", patch.title));
        patch.sign(site)?;
        files.insert(role.into(), format!("{role}.bundle").into());
    }
    Ok(files)
}

struct Daemons<'s, G> {
    site: &'s Site,
    network: &'s Network<'s>,
    group: Arc<G>,
    writer: Writer,
    /// As it was before this drill.
    history: String,
}

impl<G: Group> Stage for Daemons<'_, G> {
    fn carry_out(&mut self, words: &[&str]) -> Answer {
        let Self { site, network, group, .. } = self;
        let is_yes = match *words {
            ["vulnerable"] => {
                let answers = (0..G::MEMBERS).map(|member| group.is_vulnerable(network, member));
                answers.collect::<Result<Vec<_>, _>>()?.contains(&true)
            }
            ["chain", from] => return Ok((true, group.blocks(from.parse()?))),
            ["steady"] => group.history(network)? == self.history,
            ["writes"] => self.writer.are_all_there(site, 0..G::MEMBERS, || Ok(())),
            ["reset"] => {
                site.until("all members", WAIT_MAX, || Ok(group.is_whole(network)))?;
                self.history = group.history(network)?;
                self.writer.forget();
                fleet::until_online(site).map(|()| true)?
            }
            _ => fleet::carry_out(site, network, words).map(|()| true)?,
        };
        Ok((is_yes, Vec::new()))
    }
}
