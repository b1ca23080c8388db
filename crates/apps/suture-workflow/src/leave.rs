//! `suture leave`: takes a node out of its fleet, and removes what `join` and `fix` have installed.
//!
//! ```text
//!  check ─► stop the agents ─► check again ─► revert, if asked ─► tell the server ─► remove the files
//! ```
//!
//! Patches stay in their processes unless the user asks otherwise, because no rollout protects a quorum any more.
//! Each step can be repeated, and the files that prove who wrote the others are removed last.

mod patches;
mod removal;

use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};

use serde::Serialize;
use suture_agent::{Settings, Source};
use suture_fleet_api::ErrorKind;
use suture_host::Failure;
use suture_host::audit::Act;
use suture_host::trust::amendments;
use suture_node::{DEFAULT_STATE, DepartingNode, StateDirectory};

use self::patches::Processes;
pub use self::patches::{Outcome, Protection, reapplied};
use self::removal::Ownership;
pub use self::removal::{Action, Entry};
use crate::Progress;
use crate::fix::{installed, keeper};
use crate::machine::footprint::{self, TRUST};
use crate::machine::require_root;
use crate::machine::units::{self, AGENT, FIX, Unit};
use crate::team::join::{Author, present_settings};

/// What the user asks for.
#[derive(Debug, Clone, Copy)]
pub struct Request {
    /// Whether running patches are reverted.
    pub revert: bool,
    /// Whether that includes members of consensus groups.
    pub members: bool,
}

/// What leaving does to this machine.
#[derive(Serialize)]
pub struct Departure {
    /// The name of the node, if it is one.
    pub node: Option<String>,
    /// The consensus groups that it has a member of.
    pub groups: Vec<String>,
    /// The patches and full updates that no agent looks after any more.
    pub patches: Vec<Protection>,
    /// The agents that are stopped and disabled.
    pub units: Vec<&'static str>,
    /// What happens to each file.
    pub files: Vec<Entry>,
    /// Why the machine can't leave now.
    pub obstacles: Vec<Obstacle>,
    /// What the server was told, once the node has left.
    pub server: Option<Notice>,
    #[serde(skip)]
    membership: Option<DepartingNode>,
    #[serde(skip)]
    settings: Option<Settings>,
}

/// A reason to stay.
#[derive(Debug, Serialize)]
pub struct Obstacle {
    /// The cause in one word.
    pub code: &'static str,
    /// What would go wrong.
    pub why: String,
    /// The remedy.
    pub help: String,
}

/// What the server knows.
#[derive(Debug, Serialize)]
#[serde(rename_all = "kebab-case", tag = "state")]
pub enum Notice {
    /// It has retired the node.
    Retired,
    /// Another machine has the same identity, and goes on as the node.
    Cloned,
    /// It may still wait for the node.
    NotRetired {
        /// The reason.
        why: String,
        /// The command with which a commander retires the node.
        command: String,
    },
}

fn node_state() -> StateDirectory {
    StateDirectory(DEFAULT_STATE.into())
}

fn state_of(unit: &Unit) -> StateDirectory {
    if unit.name == FIX.name { keeper::state() } else { node_state() }
}

fn is_locked(directory: &Path) -> bool {
    File::open(directory).is_ok_and(|lock| lock.try_lock_shared().is_err())
}

impl Departure {
    /// Whether there is anything to stop or to remove.
    pub fn changes_anything(&self) -> bool {
        !self.units.is_empty() || self.files.iter().any(|entry| entry.action != Action::Keep)
    }

    /// Fails with the first obstacle.
    pub fn require_possible(&self) -> Result<(), Failure> {
        self.obstacles.first().map_or(Ok(()), |Obstacle { code, why, help }| {
            Err(Failure::by_target("this machine can't leave now, so nothing was changed")
                .with_code(code)
                .why(why)
                .help(help))
        })
    }

    fn agents(&self) -> impl Iterator<Item = &'static Unit> {
        [&AGENT, &FIX].into_iter().filter(|unit| self.units.contains(&unit.name))
    }

    fn tell_server(&self) -> Option<Notice> {
        let server = self.settings.as_ref().and_then(|settings| match &settings.source {
            Source::Server(server) => Some(server),
            _ => None,
        });
        match self.membership.as_ref()?.retire(server) {
            Ok(has_asked) => has_asked.then_some(Notice::Retired),
            Err(error) if error.code == ErrorKind::Conflict => Some(Notice::Cloned),
            Err(error) => {
                let why = if error.code == ErrorKind::Unauthenticated {
                    "it no longer accepts this machine's certificate; check that no other machine has the name now".to_owned()
                } else {
                    error.message
                };
                let command = format!("suture fleet retire {}", self.node.as_deref().unwrap_or("NAME"));
                Some(Notice::NotRetired { why, command })
            }
        }
    }
}

impl Request {
    /// Finds out what leaving would do, and changes nothing.
    pub fn survey(self) -> Result<Departure, Failure> {
        require_root("leave")?;
        self.look(node_state().is_in_use())
    }

    /// `is_active` says whether the node's agent would finish its orders.
    fn look(self, is_active: bool) -> Result<Departure, Failure> {
        let (author, text) = present_settings()?;
        let settings = Settings::parse(&text).ok();
        let has_fleet = node_state().has_fleet();
        // An agent that follows a folder or a channel is none of `join`'s.
        let is_node = match (author, &settings) {
            (Author::Join | Author::Both, _) => true,
            (Author::Operator, Some(settings)) => matches!(settings.source, Source::Server(_)),
            (Author::Operator | Author::Nobody, _) => has_fleet,
        };
        let has_joined = matches!(author, Author::Join | Author::Both)
            || author == Author::Nobody && Path::new(TRUST).join(amendments::FILE).exists();
        let membership = is_node.then(|| DepartingNode::read(&node_state())).transpose()?;
        let settings = settings.filter(|_| is_node);
        let processes = Processes::read()?;
        let mut patches = patches::of_fix(&processes);
        patches.extend(membership.iter().flat_map(|node| patches::of_fleet(node, &processes)));
        let mut obstacles = patches::rule_obstacles(membership.as_ref(), &processes);
        obstacles.extend(unfinished_work(membership.as_ref(), is_active));
        if self.revert {
            obstacles.extend(patches::plan_reverts(&mut patches, settings.as_ref(), self.members));
        }
        patches.retain(Protection::is_listed);
        let agents = [(&AGENT, is_node), (&FIX, true)].into_iter().filter(|(unit, is_ours)| {
            *is_ours && (unit.is_known() && is_set_up(unit, has_fleet) || state_of(unit).is_in_use())
        });
        let groups: BTreeSet<_> =
            settings.iter().flat_map(|settings| &settings.groups).map(|group| group.name.clone()).collect();
        Ok(Departure {
            node: membership.as_ref().and_then(|node| node.name.clone()),
            groups: Vec::from_iter(groups),
            patches,
            units: agents.map(|(unit, _)| unit.name).collect(),
            files: removal::plan(Ownership { author, is_node, has_joined }),
            obstacles,
            server: None,
            membership,
            settings,
        })
    }

    /// Leaves, by the state of the machine at this moment.
    pub fn carry_out(self, progress: &dyn Progress) -> Result<Departure, Failure> {
        require_root("leave")?;
        let _lock = footprint::lock_to_remove()?;
        Act::within("node.leave", &|text| progress.note(text), |_| {
            let mut departure = self.stop_agents(progress)?;
            patches::revert(&departure.patches, progress)?;
            departure.server = departure.tell_server();
            if let Some(Notice::NotRetired { command, .. }) = &departure.server {
                // After an interruption, no file may be left that has the name.
                progress.step(&format!("going on without the server, which needs `{command}`"));
            }
            departure.files.iter().try_for_each(Entry::carry_out)?;
            if units::has_systemd() {
                units::reload()?;
            }
            removal::remove_empty_directories();
            Ok(departure)
        })
    }

    /// An order can arrive until the agent has stopped, so the machine is surveyed once more.
    fn stop_agents(self, progress: &dyn Progress) -> Result<Departure, Failure> {
        let was_active = node_state().is_in_use();
        let before = self.look(was_active)?;
        before.require_possible()?;
        let mut stopped = Vec::new();
        let stop = |unit: &'static Unit| {
            let was_running = state_of(unit).is_in_use();
            progress.step(&format!("stopping {}", unit.name));
            if unit.is_known() || !units::has_systemd() {
                unit.stop()?;
            }
            if state_of(unit).is_in_use() {
                return Err(Failure::by_target(format!(
                    "an agent still runs with `{}`, so nothing was removed",
                    state_of(unit).0.display()
                ))
                .with_code("running")
                .why("Suture has not started it")
                .help("stop it, and run this again"));
            }
            stopped.extend(was_running.then_some(unit));
            Ok(())
        };
        let after = before.agents().try_for_each(stop).and_then(|()| self.look(was_active));
        match after.and_then(|after| after.require_possible().map(|()| after)) {
            Ok(after) => Ok(Departure { units: before.units, ..after }),
            Err(failure) => stopped.into_iter().try_for_each(Unit::resume).and(Err(failure)),
        }
    }
}

/// Whether a unit may still be enabled. A unit that stays after a departure is not.
fn is_set_up(unit: &Unit, has_fleet: bool) -> bool {
    let wanted =
        PathBuf::from(format!("{}/multi-user.target.wants/{}.service", units::UNIT_DIRECTORY, unit.name));
    wanted.is_symlink() || if unit.name == FIX.name { keeper::state().0.exists() } else { has_fleet }
}

/// A stopped agent finishes no order. Its live patch is then on or off, but its full update may be half installed.
fn unfinished_work(node: Option<&DepartingNode>, is_active: bool) -> Vec<Obstacle> {
    let unfinished = node.into_iter().flat_map(|node| &node.obligations);
    let mut obstacles: Vec<_> = unfinished
        .filter(|order| order.is_mid_update || order.is_in_progress && is_active)
        .map(|order| Obstacle {
            code: "busy",
            why: format!("the agent has not finished an order of the rollout {}", order.rollout),
            help: if order.is_mid_update {
                "keep the agent running until it has installed or rolled back the full update, and run this again"
            } else {
                "run this again when the agent has finished; if it never does, stop it first"
            }
            .to_owned(),
        })
        .collect();
    if is_locked(Path::new(installed::DIRECTORY)) || node.is_some_and(|node| is_locked(&node.updates)) {
        obstacles.push(Obstacle {
            code: "busy",
            why: "a full update is being installed".to_owned(),
            help: "run this again when it has finished".to_owned(),
        });
    }
    obstacles
}
