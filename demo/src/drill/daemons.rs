//! The drills on daemons that people run, with their real security fixes and the default policy.

mod corosync;
mod redis;

use std::fs;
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

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub(crate) enum Kind {
    /// A ring of three members
    Corosync,
    /// A cluster of three masters and three replicas
    Redis,
}

/// A running group. Its members are the processes that [`fleet::process_name`] names.
trait Group: Store + Sized {
    /// The builds are `PROGRAM.old` and those that the patches name.
    const PROGRAM: &str;
    const MEMBERS: usize;
    /// Each with the name of its build.
    const PATCHES: &[(&str, Patch<'static>)];
    /// The files with the code that makes or takes the messages between members.
    const PROTOCOL: &str;

    /// Writes `rehearsal/rehearsal.toml`, and the files beside the program that it names.
    fn prepare_rehearsal(site: &Site) -> Result<(), Failure>;

    fn start(site: &Site, network: &Network<'_>) -> Result<Self, Failure>;

    /// The keys of a member's `[[group]]`.
    fn preset(&self, member: usize) -> String;

    /// Whether each member sees all others.
    fn is_whole(&self, network: &Network<'_>) -> bool;

    /// It changes when a member takes another for lost.
    fn history(&self, network: &Network<'_>) -> Result<String, Failure>;

    fn is_vulnerable(&self, network: &Network<'_>, member: usize) -> Result<bool, Failure>;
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
        Kind::Corosync => run_on::<corosync::Ring>(suture, builds, &out.join("corosync"), chosen),
        Kind::Redis => run_on::<redis::Cluster>(suture, builds, &out.join("redis-cluster"), chosen),
    }
}

fn run_on<G: Group>(suture: &Path, builds: &Path, out: &Path, chosen: &[String]) -> Result<(), Failure> {
    network::leave_the_machines_network()?;
    let site = &Site::new(suture, builds, out, network::server_host())?;
    let network = &Network::new(site, G::MEMBERS)?;
    let old = site.builds.join(format!("{}.old", G::PROGRAM));
    for member in 0..G::MEMBERS {
        std::os::unix::fs::symlink(&old, site.path(&fleet::process_name(member)))?;
    }
    let group = Arc::new(G::start(site, network)?);
    let mut target: toml::Table = include_str!("../../drill/daemons/target.toml").parse()?;
    target.insert("bundles".into(), release::<G>(site, &old)?.into());
    fleet::start(site, network, |member| {
        format!("[[group]]\nname = '{}'\n{}", G::PROGRAM, group.preset(member))
    })?;
    say("start", &format!("{} members of {}, with an agent each", G::MEMBERS, G::PROGRAM));

    let files = [
        ("staged", include_str!("../../drill/daemons/staged.toml")),
        ("good-patch", include_str!("../../drill/daemons/good-patch.toml")),
        ("near-timeout", include_str!("../../drill/daemons/near-timeout.toml")),
    ];
    let mut scenarios = Scenarios::new(site, target, &files)?;
    let writer = Writer::start(group.clone(), G::MEMBERS);
    let mut stage = Daemons { site, network, writer, history: group.history(network)?, group };
    for name in scenarios.names(chosen)? {
        scenarios.run(&name, &mut stage)?;
    }
    scenarios.finish()
}

/// Takes each patch from its builds to a rehearsed and approved bundle. Returns the files by role.
fn release<G: Group>(site: &Site, old: &Path) -> Result<toml::Table, Failure> {
    bundles::trust(site, |_| true)?;
    site.write("suture.toml", &format!("[critical.protocol]\nfiles = ['{}']\n", G::PROTOCOL))?;
    fs::create_dir(site.path("rehearsal"))?;
    fs::copy(old, site.path("rehearsal").join(G::PROGRAM))?;
    G::prepare_rehearsal(site)?;
    let mut files = toml::Table::new();
    for (build, patch) in G::PATCHES {
        let (role, new) = (patch.role, old.with_extension(build));
        site.run_with(
            &format!("diff -o {role}.delta"),
            &["--old", &old.to_string_lossy(), "--new", &new.to_string_lossy()],
        )?;
        patch.bundle(site)?;
        let rehearsal =
            site.json(&format!("rehearse {role}.bundle --settings rehearsal/rehearsal.toml --key bot"))?;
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
