//! Finds the patches that the agents look after, says what leaving means for each, and reverts them on request.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::Serialize;
use suture_agent::member::{Obligation, bundle_file};
use suture_agent::{Settings, Wanted};
use suture_authorization::Patch;
use suture_host::engine::update::has_begun;
use suture_host::engine::{Examined, engine};
use suture_host::{Failure, files, processes, software};
use suture_node::DepartingNode;
use suture_patch::PatchState;
use suture_proposal::bundle::Opened;
use suture_proposal::update::FixStatus;
use suture_text::page::listed;

use super::{Obstacle, node_state};
use crate::Progress;
use crate::fix::{installed, keeper};
use crate::machine::daemons;
use crate::machine::long_way::Suture;

/// A patch or a full update.
#[derive(Debug, Default, Serialize)]
pub struct Protection {
    /// What it fixes.
    pub title: String,
    /// Its rollout, unless `suture fix` has made it.
    pub rollout: Option<String>,
    /// The vulnerabilities that it closes.
    pub vulnerabilities: BTreeSet<String>,
    /// The processes in which it is on, by name.
    pub processes: BTreeMap<String, Vec<i32>>,
    /// What happens to it.
    pub outcome: Outcome,
    /// Why the old build must not run without it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<&'static str>,
    /// The process and the id of each of its deltas, whether on or off.
    #[serde(skip)]
    applied: Vec<(i32, String)>,
    /// Whether it is wanted, and no process runs a build that it is for.
    #[serde(skip)]
    awaits_process: bool,
}

/// What happens to a patch or a full update.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// It stays in its processes until they exit, and new ones don't get it.
    UntilRestart,
    /// It is taken out of its processes.
    Reverted,
    /// The full update stays installed, and the copy of the previous version is deleted.
    StaysInstalled,
    /// Its bundle can't be read, so nothing is known about it.
    #[default]
    Unknown,
}

/// All processes that can be examined.
pub(super) struct Processes(Vec<Examined>);

impl Processes {
    pub(super) fn read() -> Result<Self, Failure> {
        Ok(Self(processes::all()?.into_iter().flat_map(|pid| engine().examine(pid)).collect()))
    }

    fn running(&self, builds: &BTreeSet<String>) -> Vec<i32> {
        let runs_one = |process: &&Examined| process.builds().any(|build| builds.contains(&build));
        self.0.iter().filter(runs_one).map(|process| process.pid).collect()
    }
}

fn read(file: &Path) -> Option<(Patch, Vec<u8>)> {
    let bytes = files::read_perhaps_bundle(file, "the patch").ok()?;
    Some((Patch::read(&bytes).ok()?, bytes))
}

fn entries(directory: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> =
        directory.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

impl Protection {
    fn of(file: &Path, is_wanted: bool, processes: &Processes) -> Self {
        let unknown = Self { title: file.display().to_string(), ..Self::default() };
        let Some((patch, bytes)) = read(file) else { return unknown };
        let (mut title, mut vulnerabilities) =
            (patch.title.clone(), BTreeSet::from_iter(patch.vulnerabilities.clone()));
        // A dossier has only the ids of CVE and GHSA, and its title also names those that stay open.
        if let Ok(Opened { record, .. }) = Opened::read(&bytes) {
            title = Some(format!("{} {}", record.update.subject, record.update.to));
            let closed = record
                .fates
                .into_iter()
                .filter(|(_, fate)| matches!(fate, FixStatus::Live | FixStatus::Restart));
            vulnerabilities.extend(closed.map(|(id, _)| id));
        }
        let described = Self { title: title.unwrap_or(unknown.title), vulnerabilities, ..Self::default() };
        if patch.method.is_update() {
            return Self { outcome: Outcome::StaysInstalled, awaits_process: is_wanted, ..described };
        }
        let (mut applied, mut on) = (Vec::new(), BTreeSet::new());
        for process in &processes.0 {
            for (id, state) in
                process.patches.iter().filter(|(id, _)| patch.facts().any(|facts| facts.id == *id))
            {
                applied.extend((*state != PatchState::Absent).then(|| (process.pid, id.clone())));
                on.extend(matches!(state, PatchState::On | PatchState::Partly).then_some(process.pid));
            }
        }
        let builds = patch.facts().map(|facts| facts.old_build_id.clone()).collect();
        Self {
            processes: daemons::by_name(&Vec::from_iter(on)),
            outcome: Outcome::UntilRestart,
            applied,
            awaits_process: is_wanted && processes.running(&builds).is_empty(),
            ..described
        }
    }

    /// One that was rolled back or replaced protects nothing.
    pub(super) fn is_listed(&self) -> bool {
        !self.processes.is_empty()
            || self.awaits_process
            || self.warning.is_some()
            || matches!(self.outcome, Outcome::Reverted | Outcome::Unknown)
    }
}

pub(super) fn of_fix(processes: &Processes) -> Vec<Protection> {
    let patches = entries(&keeper::bundles())
        .into_iter()
        .filter(|file| file.extension().is_some_and(|end| end == "bundle"));
    let updates =
        entries(Path::new(installed::DIRECTORY)).into_iter().filter(|directory| has_begun(directory));
    let files = patches.chain(updates.map(|directory| directory.join(installed::BUNDLE)));
    files.map(|file| Protection::of(&file, true, processes)).collect()
}

pub(super) fn of_fleet(node: &DepartingNode, processes: &Processes) -> Vec<Protection> {
    let protection = |order: &Obligation| {
        let file = node.bundles.join(bundle_file(&order.bundle));
        let warning = if order.changes_rule {
            Some("without it, the old build disagrees with its consensus group")
        } else {
            (order.modifies_data && order.is_on)
                .then_some("it has changed how data is written, and its checkpoint is deleted")
        };
        // A bundle that was never ordered on may not have been fetched.
        (order.is_on || warning.is_some() || file.exists()).then(|| Protection {
            rollout: Some(order.rollout.clone()),
            warning,
            ..Protection::of(&file, order.is_on, processes)
        })
    };
    node.obligations.iter().filter_map(protection).collect()
}

fn named(pids: &[i32]) -> String {
    listed(&pids.iter().map(|pid| format!("{} ({pid})", software::name(*pid))).collect::<Vec<_>>(), 4)
}

/// A member that restarts without an activated patch forks, so it needs its agent while it runs the old build.
pub(super) fn rule_obstacles(node: Option<&DepartingNode>, processes: &Processes) -> Vec<Obstacle> {
    let obstacle = |order: &Obligation| {
        let pids = processes.running(&order.builds);
        (!pids.is_empty()).then(|| Obstacle {
            code: "activated",
            why: format!(
                "the patch of the rollout {} changes a consensus rule, and {} would restart without it and disagree with its group",
                order.rollout,
                named(&pids)
            ),
            help: format!(
                "install a build with the fix, or stop the daemon for good; before the activation, `suture rollout call-off {}` is enough",
                order.rollout
            ),
        })
    };
    node.into_iter()
        .flat_map(|node| &node.obligations)
        .filter(|order| order.changes_rule)
        .filter_map(obstacle)
        .collect()
}

/// Marks the running patches as reverted, and says why some of them must not be.
pub(super) fn plan_reverts(
    patches: &mut [Protection],
    settings: Option<&Settings>,
    includes_members: bool,
) -> Vec<Obstacle> {
    let mut obstacles = Vec::new();
    for patch in
        patches.iter_mut().filter(|patch| !patch.applied.is_empty() || patch.outcome == Outcome::Unknown)
    {
        let pids = Vec::from_iter(patch.applied.iter().map(|(pid, _)| *pid).collect::<BTreeSet<_>>());
        let rollback =
            patch.rollout.as_ref().map(|name| format!("run `suture rollout rollback {name}` first, or "));
        let mut refuse = |code, why: String, remedy: &str| {
            let help = format!("{}{remedy}", rollback.as_deref().unwrap_or_default());
            obstacles.push(Obstacle { code, why: format!("{} can't be reverted: {why}", patch.title), help });
        };
        if patch.outcome == Outcome::Unknown {
            refuse(
                "unreadable",
                "its bundle can't be read".to_owned(),
                "leave without --revert, and then use `suture revert`",
            );
        } else if let Some(warning) = patch.warning {
            refuse("needs-rollback", warning.to_owned(), "leave without --revert");
        } else if !includes_members && has_member(&pids, settings) {
            let why = format!(
                "{} may be in a consensus group, whose quorum margin only a rollout protects",
                named(&pids)
            );
            refuse("member", why, "give --members");
        } else {
            patch.outcome = Outcome::Reverted;
        }
    }
    obstacles
}

fn has_member(pids: &[i32], settings: Option<&Settings>) -> bool {
    let (stated, running) = (settings.map_or_default(Settings::consensus), software::services(pids));
    let has_groups = settings.is_some_and(|settings| !settings.groups.is_empty());
    daemons::by_name(pids).iter().any(|(name, pids)| {
        stated.get(name).copied().unwrap_or_else(|| has_groups || daemons::is_member(name, pids, &running))
    })
}

/// Runs `suture revert` for one process at a time. A patch can go only after those that build on it.
pub(super) fn revert(patches: &[Protection], progress: &dyn Progress) -> Result<(), Failure> {
    let reverted = patches.iter().rev().filter(|patch| patch.outcome == Outcome::Reverted);
    let mut left: Vec<_> = reverted.flat_map(|patch| patch.applied.iter().rev()).collect();
    while !left.is_empty() {
        let (count, mut reason) = (left.len(), String::new());
        left.retain(|(pid, id)| {
            progress.step(&format!("reverting patch {id:.12} in {}", named(&[*pid])));
            let answer = Suture::new(&["revert", id])
                .with("pid", [pid.to_string()])
                .run::<serde_json::Value>(Path::new("/"), progress);
            let remains = engine().examine(*pid).map_or_else(
                |_| suture_os::process::runs_a_program(*pid),
                |process| {
                    process.patches.iter().any(|(other, state)| other == id && *state != PatchState::Absent)
                },
            );
            if remains {
                let cause = answer.err().map_or_default(|failure| format!(": {}", failure.in_one_line()));
                reason = format!("`suture revert {id:.12} --pid {pid}` has failed{cause}");
            }
            remains
        });
        if left.len() == count {
            return Err(Failure::unexpected(
                "a patch can't be reverted; the agents are stopped, and no file was removed",
            )
            .why(&reason)
            .help("run this again, with or without --revert"));
        }
    }
    Ok(())
}

/// Says which agents of this machine will undo a manual revert of these patches. An id may be a prefix.
pub fn reapplied(reverted: &[&str]) -> Vec<String> {
    let wants_one = |state, directory: &dyn Fn() -> PathBuf| {
        let Ok(running) = suture_node::status(&state) else { return Vec::new() };
        let wanted = running.status.bundles.into_iter().filter(|bundle| bundle.wanted == Some(Wanted::On));
        let has_one =
            |patch: Patch| patch.facts().any(|facts| reverted.iter().any(|id| facts.id.starts_with(id)));
        wanted
            .filter(|bundle| read(&directory().join(&bundle.file)).is_some_and(|(patch, _)| has_one(patch)))
            .collect()
    };
    let mut notes = Vec::new();
    if !wants_one(keeper::state(), &keeper::bundles).is_empty() {
        notes.push("the agent of `suture fix` will apply the patch again, at the latest after a restart; `sudo suture fix --undo` reverts it for good".to_owned());
    }
    for bundle in wants_one(node_state(), &suture_node::bundles_of_machine) {
        let orders = DepartingNode::read(&node_state()).map_or_default(|node| node.obligations);
        notes.push(match orders.iter().find(|order| order.bundle == bundle.digest) {
            Some(Obligation { rollout, .. }) => format!(
                "the fleet's agent will apply the patch again; `suture rollout rollback {rollout}` reverts it on all nodes, and `suture rollout skip` on one"
            ),
            None => format!("the agent will apply {} again, unless its [[patch]] has `state = \"removed\"`", bundle.file),
        });
    }
    notes
}
