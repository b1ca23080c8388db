//! `suture join`: makes this machine a node, or logs a person in.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use serde::Serialize;
use suture_host::{Failure, files, processes, software};
use suture_node::{DEFAULT_SETTINGS, DEFAULT_STATE, StateDirectory};
use suture_proposal::consensus::Role;
use suture_proposal::daemons::{Daemon, rule, update_key, written};
use suture_proposal::invitation::Invitation;
use suture_text::page::listed;
use suture_transport::{Endpoint, OperatorClient};
use suture_trust::{Digest, TrustRoot};
use toml::{Table, Value};

use super::login::{self, Login};
use super::member::Member;
use crate::Progress;
use crate::machine::daemons::{Group, Groups};
use crate::machine::footprint::{self, CA, Installed, TOKEN, TRUST, TRUST_LINK};
use crate::machine::units::AGENT;
use crate::machine::{daemons, require_root, wait, write};

const HEADING: &str = "# Written by `suture join`";
pub(crate) const PACKAGED_SETTINGS: &str = include_str!("../../../../../deploy/agent.toml");
const PATIENCE: Duration = Duration::from_secs(45);

/// A node and its settings.
#[derive(Serialize)]
pub struct Joined {
    /// Its name, unless it was a dry run.
    pub node: Option<String>,
    /// What it looks after.
    pub daemons: Vec<Recognised>,
    /// The text of its `agent.toml`.
    pub settings: String,
    /// The files and the unit that it gets.
    pub installs: Vec<Installed>,
}

/// One daemon of a node.
#[derive(Serialize)]
pub struct Recognised {
    /// The name of its processes.
    pub name: String,
    /// The address that must take connections.
    pub check: Option<String>,
    /// The sources of its signals.
    pub signals: Vec<String>,
    /// Its consensus groups.
    pub groups: Vec<String>,
    /// Whether it is a member of a consensus group, if that is known.
    pub consensus: Option<bool>,
}

/// Asks which of these daemons are members of a consensus group. `None` leaves that unknown.
pub type Question<'a> = &'a dyn Fn(&[String]) -> Option<Vec<String>>;

/// Reads a token.
pub fn invitation(token: &str) -> Result<Invitation, Failure> {
    Invitation::read(token).map_err(|why| {
        Failure::usage("the token can't be used")
            .why(&why)
            .help("copy the whole line that `suture init` or `suture fleet invite NAME --line` has printed")
    })
}

/// Logs the user in with that key of theirs which the trust root has. Returns their name.
pub fn as_person(
    invitation: &Invitation,
    key: Option<&Path>,
    is_dry: bool,
    progress: &dyn Progress,
) -> Result<String, Failure> {
    let root = TrustRoot::parse(&invitation.root).ok();
    let known = login::own_keys(key)?
        .into_iter()
        .find_map(|own| Some((root.as_ref()?.key(&own.public.id())?.0.name.clone(), own)));
    let (name, own) = known.ok_or_else(|| {
        Failure::refused("none of your keys is in the trust root")
            .help("this line is for people: run it without sudo, or name your private key with --key")
    })?;
    reach(invitation)?;
    if !is_dry {
        Member::connect(Login::write(&login::home()?, invitation, &own)?, progress)?;
    }
    Ok(name)
}

fn reach(invitation: &Invitation) -> Result<(), Failure> {
    let endpoint = Endpoint { urls: vec![invitation.server.clone()], ca: invitation.ca.clone() };
    OperatorClient::new(&endpoint).and_then(|client| client.info()).map(drop).map_err(|error| {
        Failure::unexpected(format!("the server {} can't be reached", invitation.server))
            .with_code(crate::connection::UNAVAILABLE)
            .why(&error)
            .help("nothing was changed; check that it runs, and that this machine reaches its name and port")
    })
}

/// Writes the agent's files, starts it, and waits until the server has its report. `names` replace the daemons that are found.
///
/// `announce` is called before the first file is written.
pub fn as_node(
    invitation: &Invitation,
    names: &[String],
    is_dry: bool,
    ask: Question<'_>,
    announce: &dyn Fn(&[Installed]),
    progress: &dyn Progress,
) -> Result<Joined, Failure> {
    require_root("join")?;
    let (daemons, tables) = recognise(invitation, names, ask, progress)?;
    daemons::parsed(&tables).map_err(|why| {
        Failure::usage("the agent can't manage all of these daemons")
            .why(&why)
            .help("choose some with --daemon")
    })?;
    let body = format!(
        "version = 1\ntrust = \"{TRUST}\"\nlist_software = true\n\n[server]\nurls = [{}]\nca = \"{CA}\"\ntoken_file = \"{TOKEN}\"\n{tables}",
        Value::from(invitation.server.as_str())
    );
    let settings = format!("{}\n{body}", heading(&body));
    let installs = footprint::of_join();
    if is_dry {
        announce(&installs);
        return Ok(Joined { node: None, daemons, settings, installs });
    }
    let _lock = footprint::lock_to_install(progress)?;
    require_unedited()?;
    for directory in [TRUST_LINK, TRUST] {
        login::require_same_trust(
            Path::new(directory),
            &invitation.root,
            "run `sudo suture leave` first; if that keeps the directory, move it away",
        )?;
    }
    reach(invitation)?;
    if crate::fix::has_patches() {
        progress.note("the patches of `suture fix` are not reviewed, so restarted processes lose them from now on; run `suture fix --undo` when their proposals are ready");
    }
    announce(&installs);
    login::write_trust(Path::new(TRUST), &invitation.root)?;
    write(Path::new(CA), 0o644, &invitation.ca)?;
    write(Path::new(TOKEN), 0o600, invitation.secret.as_deref().unwrap_or_default())?;
    if !files::may_exist(Path::new(TRUST_LINK)) {
        std::os::unix::fs::symlink(TRUST, TRUST_LINK)
            .map_err(|error| files::unwritable(Path::new(TRUST_LINK), &error))?;
    }
    write(Path::new(DEFAULT_SETTINGS), 0o644, &settings)?;
    AGENT.start()?;
    AGENT.caveat().inspect(|caveat| progress.note(caveat));
    let node = wait(PATIENCE, || {
        let running = suture_node::status(&StateDirectory(DEFAULT_STATE.into()))
            .map_err(|failure| failure.in_one_line())?;
        running.fleet.filter(|link| link.connected).map(|link| link.node).ok_or(running.problems.join("; "))
    });
    Ok(Joined { node: node.map_err(|why| AGENT.failed(&why))?, daemons, settings, installs })
}

/// The digest tells whether somebody has changed the rest.
fn heading(body: &str) -> String {
    format!(
        "{HEADING} ({:.8}). `suture help agent-settings` describes all keys.",
        Digest::of(body.as_bytes()).to_string()
    )
}

/// Who has written the agent's settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Author {
    /// There are none, or those of the package.
    Nobody,
    Join,
    /// The operator has edited those of `join`.
    Both,
    Operator,
}

/// The author and the text of the agent's settings.
pub(crate) fn present_settings() -> Result<(Author, String), Failure> {
    let path = Path::new(DEFAULT_SETTINGS);
    if !files::may_exist(path) {
        return Ok((Author::Nobody, String::new()));
    }
    let text = files::read_text(path, "the settings")?;
    let author = match text.split_once('\n') {
        _ if text == PACKAGED_SETTINGS => Author::Nobody,
        Some((first, body)) if first == heading(body) => Author::Join,
        _ if text.lines().any(|line| line.starts_with(HEADING)) => Author::Both,
        _ => Author::Operator,
    };
    Ok((author, text))
}

fn require_unedited() -> Result<(), Failure> {
    if matches!(present_settings()?.0, Author::Nobody | Author::Join) {
        return Ok(());
    }
    Err(Failure::usage(format!("{DEFAULT_SETTINGS} has settings of your own"))
        .help("move it away, or copy the settings that `suture join --dry-run` prints"))
}

/// The `consensus` keys of an earlier `join`, and the answer to one question about the other `unknown` daemons.
fn answers(mut unknown: Vec<String>, ask: Question<'_>, progress: &dyn Progress) -> BTreeMap<String, bool> {
    let text = files::read_text(Path::new(DEFAULT_SETTINGS), "the settings").unwrap_or_default();
    let mut answers = suture_agent::Settings::parse(&text).map_or_default(|earlier| earlier.consensus());
    unknown.retain(|name| !answers.contains_key(name));
    if unknown.is_empty() {
        return answers;
    }
    match ask(&unknown) {
        Some(members) => answers.extend(unknown.iter().map(|name| (name.clone(), members.contains(name)))),
        None => progress.note(&format!(
            "reviewers will be told that the consensus class of {} is unknown; to state it, set `consensus` to true or false in each [[patch]] of {DEFAULT_SETTINGS}",
            listed(&unknown, 12)
        )),
    }
    answers
}

/// The `[[group]]` tables of a member.
fn group_tables(
    daemon: &Daemon,
    groups: Vec<Group>,
    invitation: &Invitation,
    progress: &dyn Progress,
) -> Vec<Table> {
    let name = &daemon.name;
    if groups.is_empty() {
        let evidence = daemon.libraries.first().map_or_default(|library| format!(" (it links {library})"));
        progress.note(&format!("{name} counts as a member of a consensus group{evidence}, but no preset reaches it; its rollouts need a [[group]] in {DEFAULT_SETTINGS} or in their plan. If it runs alone, set `consensus = false` in its [[patch]]"));
    }
    let table = |mut group: Group| {
        if let Some(why) = &group.problem {
            progress.note(&format!("{name} can't be asked about its group, and rollouts wait until its [[group]] in {DEFAULT_SETTINGS} is right: {why}"));
        }
        if group.identify(&|preset, identity| invitation.group_name(preset, identity)).is_err() {
            progress.note(&format!("the group of {name} can't be identified; give it the same `name` on all its nodes in {DEFAULT_SETTINGS}"));
        }
        group.table
    };
    groups.into_iter().map(table).collect()
}

fn recognise(
    invitation: &Invitation,
    names: &[String],
    ask: Question<'_>,
    progress: &dyn Progress,
) -> Result<(Vec<Recognised>, String), Failure> {
    let mut found = daemons::by_name(&processes::all()?);
    found.remove("suture");
    found.retain(|name, pids| if names.is_empty() { daemons::serves(pids) } else { names.contains(name) });
    if let Some(name) = names.iter().find(|name| !found.contains_key(*name)) {
        return Err(Failure::by_target(format!("no process is named `{name}`"))
            .with_code("gone")
            .help("`suture ps` lists them"));
    }
    if found.is_empty() {
        return Err(Failure::by_target("no process of this machine listens on a port")
            .with_code("gone")
            .help("start the daemons first, or name them with --daemon"));
    }
    let apart: Vec<_> =
        found.extract_if(.., |_, pids| daemons::is_apart(pids)).map(|(name, _)| name).collect();
    let running = software::services(&found.values().flatten().copied().collect::<Vec<_>>());
    let examine = |(name, pids): (String, Vec<i32>)| {
        let daemon = daemons::describe(&name, &pids).linking(running.iter().map(|running| &running.service));
        (daemons::groups(&daemon), daemon)
    };
    let found: Vec<_> = found.into_iter().map(examine).collect();
    let unknown = found.iter().filter(|(groups, _)| groups.role == Role::Unknown);
    let answers = answers(unknown.map(|(_, daemon)| daemon.name.clone()).collect(), ask, progress);
    let (mut all, mut text, mut signals) = (Vec::new(), String::new(), Vec::new());
    for (Groups { role, found: groups }, daemon) in found {
        let (name, known) = (daemon.name.clone(), signals.len());
        // ZooKeeper logs each connection that sends nothing, and a member is asked about its group anyway.
        let is_zookeeper =
            |group: &&Group| group.problem.is_none() && group.table["preset"].as_str() == Some("zookeeper");
        if groups.iter().filter(is_zookeeper).count() < daemon.processes.len() {
            signals.extend(daemons::signals(&daemon, true));
        }
        if !daemons::fit(&signals) {
            signals.truncate(known);
            progress
                .note(&format!("{name} gets no signals, because the node has reached its limit of signals"));
        }
        let consensus =
            if role == Role::Unknown { answers.get(&name).copied() } else { Some(role == Role::Member) };
        let groups = if consensus == Some(true) {
            group_tables(&daemon, groups, invitation, progress)
        } else {
            Vec::new()
        };
        let mut patch = rule("*", std::slice::from_ref(&daemon));
        // One standalone server says nothing about the JVMs that start later.
        let stated = consensus.filter(|_| role != Role::Local || name != "java");
        patch.extend(stated.map(|is_member| ("consensus".to_owned(), is_member.into())));
        patch.extend([update_key(None)]);
        text.extend([
            written("patch", &[patch]),
            written("signal", &signals[known..]),
            written("group", &groups),
        ]);
        let titles = |tables: &[Table]| {
            tables.iter().filter_map(|own| Some(own.get("name")?.as_str()?.to_owned())).collect()
        };
        all.push(Recognised {
            name,
            check: daemon.probed(),
            signals: titles(&signals[known..]),
            groups: titles(&groups),
            consensus,
        });
    }
    for name in apart {
        progress.note(&format!("{name} runs in containers, so each is an instance, whose check and [[group]] the agent finds itself"));
        text += &instance_tables(&name);
        all.push(Recognised { name, check: None, signals: Vec::new(), groups: Vec::new(), consensus: None });
    }
    Ok((all, text))
}

fn instance_tables(name: &str) -> String {
    let patch = rule("*", &[Daemon { name: name.to_owned(), ..Daemon::default() }]);
    written("patch", &[patch])
        + &written("instance", &[Table::from_iter([("names".to_owned(), vec![name].into())])])
}
