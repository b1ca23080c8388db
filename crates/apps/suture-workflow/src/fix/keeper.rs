//! The agent that applies, watches and keeps the patches of `suture fix`. It has settings of its own.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Duration;

use suture_agent::{BundleStatus, Identity, Probation, Wanted};
use suture_host::listing::fixes::{doubt_file, probe_file};
use suture_host::{Failure, files};
use suture_node::StateDirectory;
use suture_node::unloaded::{self, Unloaded};
use suture_patch::PatchState;
use suture_proposal::bundle::{Opened, Record};
use suture_proposal::daemons::{Daemon, rule, written};
use suture_proposal::update::{FixStatus, FixStatuses, Update};
use suture_trust::Probed;
use toml::{Table, Value};

use super::audience::Audience;
use super::selection::Scope;
use crate::Progress;
use crate::machine::footprint::FIX_STATE;
use crate::machine::units::FIX;
use crate::machine::{close, daemons, locks, wait, write};

/// How long the agent may try a busy process.
const PATIENCE: Duration = Duration::from_mins(1);

pub(super) struct Keeper {
    /// The oldest first.
    patches: Vec<Kept>,
    lock: Option<File>,
}

#[derive(Clone)]
struct Kept {
    file: String,
    bundle: Vec<u8>,
    record: Record,
    /// The ids of its deltas.
    deltas: Vec<String>,
    /// The functions that they replace, each with its build.
    replaced: BTreeSet<(String, u64)>,
    /// Its `[[patch]]`.
    rule: Table,
}

fn path(name: &str) -> PathBuf {
    Path::new(FIX_STATE).join(name)
}

pub(crate) fn bundles() -> PathBuf {
    path("bundles")
}

pub(crate) fn state() -> StateDirectory {
    StateDirectory(path("state"))
}

/// Whether `suture fix` keeps a patch on this machine.
pub(crate) fn has_patches() -> bool {
    Keeper::read().is_ok_and(|keeper| !keeper.patches.is_empty())
}

fn replaced(Opened { facts, .. }: &Opened) -> BTreeSet<(String, u64)> {
    let all = facts.iter().flat_map(|facts| {
        facts.functions.iter().map(|function| (facts.old_build_id.clone(), function.address))
    });
    all.collect()
}

impl Kept {
    fn read(rule: Table) -> Result<Self, Failure> {
        let file = rule.get("bundle").and_then(Value::as_str).unwrap_or_default().to_owned();
        let place = bundles().join(&file);
        let help =
            format!("take its [[patch]] out of {}, and run `suture revert`", path("agent.toml").display());
        let bundle = files::read_bundle(&place).map_err(|failure| failure.help(&help))?;
        let opened = Opened::read(&bundle).map_err(|why| {
            Failure::usage(format!("`{}` can't be used", place.display())).why(&why).help(help)
        })?;
        let (replaced, deltas) =
            (replaced(&opened), opened.facts.into_iter().map(|facts| facts.id).collect());
        Ok(Self { file, deltas, replaced, record: opened.record, bundle, rule })
    }

    /// Whether an advisory, a recipe or the way of porting has changed since it was made.
    fn is_stale(&self, update: &Update) -> bool {
        let has_changed = |id| {
            update
                .targets
                .iter()
                .any(|target| update.changed_input(&self.record.update, &target.build, id).is_some())
        };
        self.record.is_unjudged() && !self.record.update.builds().is_disjoint(&update.builds())
            || update.holes.keys().map(String::as_str).any(has_changed)
    }

    /// Whether the agent switches from it to a newer patch in one step. It does so only if no fix seems to get lost.
    fn yields_to(&self, newer: &Opened) -> bool {
        let mut closed = self.record.fates.iter().filter(|(_, fate)| **fate == FixStatus::Live);
        self.replaced.is_subset(&replaced(newer))
            && closed.all(|(id, fate)| newer.record.fates.get(id) == Some(fate))
    }

    /// Names only the vulnerabilities that the patch closes.
    fn title(&self) -> String {
        let live = self.record.fates.iter().filter(|(_, fate)| **fate == FixStatus::Live);
        let ids: Vec<_> = live.map(|(id, _)| id.clone()).collect();
        format!("{} for {}", self.record.update.subject, suture_text::page::listed(&ids, 2))
    }

    fn audience(&self) -> Audience {
        Audience::of(&self.rule)
    }

    fn with(&self, audience: &Audience) -> Self {
        let mut kept = self.clone();
        audience.write(&mut kept.rule);
        kept
    }

    /// Splits it into the part that a word names and the rest. `pids` are the processes of the word's `scope`.
    fn split(self, word: &str, scope: Option<&Scope>, pids: &[i32]) -> [Option<Self>; 2] {
        let audience = self.audience();
        let is_named = |pid: &i32| match scope {
            Some(Scope::Daemons(_)) => audience.has_by_name(*pid),
            _ => audience.has(*pid),
        };
        if self.record.update.is_called(word) || audience.names.contains(word) || pids.iter().any(is_named) {
            return [Some(self), None];
        }
        let is_meant = |daemon: &Identity| {
            daemon.unit.as_deref() == Some(word.trim_end_matches(".service"))
                || pids.iter().any(|pid| daemon.has(&daemons::snapshot(*pid)))
        };
        match audience.split(is_meant) {
            [meant, _] if meant.names.is_empty() => [None, Some(self)],
            parts => parts.map(|part| (!part.names.is_empty()).then(|| self.with(&part))),
        }
    }

    fn is_on_in(&self, pid: i32) -> bool {
        let patches = suture_host::engine::engine().examine(pid).map_or_default(|process| process.patches);
        patches.iter().any(|(id, state)| self.deltas.contains(id) && *state == PatchState::On)
    }

    fn status(&self) -> Result<BundleStatus, String> {
        let running = suture_node::status(&state()).map_err(|failure| failure.in_one_line())?;
        let own =
            running.status.bundles.into_iter().find(|own| own.file == self.file && own.wanted.is_some());
        own.ok_or_else(|| format!("the agent has not read the patch. {}", running.problems.join("; ")))
    }

    /// Why it was taken back, or `None` once it has passed and protects each process. Until either, what it waits for.
    /// Without `awaits_old_code`, the verdicts must show which fixes the remaining old code concerns.
    fn outcome(&self, awaits_old_code: bool) -> Result<Option<String>, String> {
        let is_excused = |pid| {
            !awaits_old_code
                && suture_host::engine::engine()
                    .examine(pid)
                    .is_ok_and(|process| process.old_code.iter().any(|(id, _)| self.deltas.contains(id)))
        };
        let (status, audience) = (self.status()?, self.audience());
        if status.probation == Probation::Failed {
            return Ok(Some(format!(
                "{}; after `suture fix --undo` it can be tried again",
                status.why.unwrap_or_default()
            )));
        }
        let own: Vec<_> = status.processes.iter().filter(|process| audience.has(process.pid)).collect();
        if let Some(process) = own.iter().find(|process| {
            !process.is_on()
                || process.why.is_some() && !is_excused(process.pid)
                || !self.is_on_in(process.pid)
        }) {
            let why = process.why.as_deref().or(status.why.as_deref()).unwrap_or("it isn't patched yet");
            return Err(format!("{} ({}): {why}; the agent keeps trying", process.name, process.pid));
        }
        match status.probation {
            _ if own.is_empty() => Err("the agent finds no process with the build".to_owned()),
            Probation::Before | Probation::Running => {
                Err("the patch is on, but has not passed its checks".to_owned())
            }
            _ => Ok(None),
        }
    }
}

impl Keeper {
    pub(super) fn read() -> Result<Self, Failure> {
        let settings = path("agent.toml");
        let text = if files::may_exist(&settings) {
            files::read_text(&settings, "the settings")?
        } else {
            String::new()
        };
        let rules = text
            .parse::<Table>()
            .and_then(|mut own| own.remove("patch").map_or(Ok(Vec::new()), Value::try_into));
        let rules = rules
            .map_err(|error| Failure::usage(format!("`{}` can't be used", settings.display())).why(&error))?;
        Ok(Self { patches: rules.into_iter().map(Kept::read).collect::<Result<_, _>>()?, lock: None })
    }

    /// The same, for a change. A second `suture fix` waits.
    pub(super) fn locked(progress: &dyn Progress) -> Result<Self, Failure> {
        let lock = locks::exclusive(Path::new("/run/suture-fix.lock"), progress)?;
        Ok(Self { lock: Some(lock), ..Self::read()? })
    }

    fn covering(&self, update: &Update) -> Option<&Kept> {
        let covers = |own: &Update| {
            own.to == update.to
                && own.builds().is_superset(&update.builds())
                && update.holes.keys().all(|id| own.holes.contains_key(id))
                && update.steps().filter(|step| step.is_ported()).flat_map(|step| &step.fixes).all(
                    |(id, fix)| {
                        own.steps()
                            .filter_map(|step| step.fixes.get(id))
                            .any(|tried| tried.version == fix.version && tried.recipe == fix.recipe)
                    },
                )
        };
        self.patches.iter().rfind(|kept| covers(&kept.record.update) && !kept.is_stale(update))
    }

    /// What the build of the kept patch has done about an update.
    pub(super) fn record_of(&self, update: &Update) -> Option<&Record> {
        self.covering(update).map(|kept| &kept.record)
    }

    /// Whether an earlier release has made the only patch for an update, and another build may correct it.
    pub(super) fn is_unjudged(&self, update: &Update) -> bool {
        self.covering(update).is_none()
            && self.patches.iter().any(|kept| kept.record.is_unjudged() && kept.is_stale(update))
    }

    /// The bundle of an update that has been built before.
    pub(super) fn bundle_for(&self, update: &Update) -> Option<(Vec<u8>, FixStatuses)> {
        self.covering(update).map(|kept| (kept.bundle.clone(), kept.record.fates.clone()))
    }

    /// What has become of an update in these processes, if the agent says that it is settled.
    pub(super) fn in_force<'a>(
        &self,
        update: &Update,
        pids: impl IntoIterator<Item = &'a i32>,
    ) -> Option<FixStatuses> {
        let kept = self.covering(update)?;
        let audience = kept.audience();
        pids.into_iter().all(|pid| audience.has(*pid)).then_some(())?;
        Some(settled(
            kept.record.fates.clone(),
            kept.outcome(kept.record.unrelated_code.is_empty()).ok()?.as_deref(),
        ))
    }

    /// Whether it has the patch of an update, but no agent would apply it after a restart.
    pub(super) fn neglects(&self, update: &Update) -> bool {
        self.covering(update).is_some_and(|kept| kept.status().is_err())
    }

    /// Gives the agent a bundle. Returns why it doesn't protect the daemons, if so.
    pub(super) fn keep(
        mut self,
        name: &str,
        (bundle, probed): (&[u8], &Probed),
        (daemons, only): (&[Daemon], &[Identity]),
        probation: Duration,
        progress: &dyn Progress,
    ) -> Result<Option<String>, Failure> {
        // An unfinished revert for one daemon leaves a rule before that of the others.
        let earlier = self.patches.extract_if(.., |kept| kept.bundle == bundle).last();
        // Of two bundles with the same fixes, the agent takes the last by name.
        let file = earlier.as_ref().map_or_else(
            || format!("{}-{name}.bundle", jiff::Timestamp::now().as_second()),
            |kept| kept.file.clone(),
        );
        let mut rule = rule(&file, daemons);
        let audience = Audience::new(daemons.iter().map(|own| own.name.clone()).collect(), only);
        audience.union(&earlier.as_ref().map_or_default(Kept::audience)).write(&mut rule);
        rule.insert("probation".to_owned(), format!("{}ms", probation.as_millis()).into());
        if !probed.ids.is_empty() {
            write(&probe_file(&bundles().join(&file)), 0o644, serde_json::json!(probed).to_string())?;
        }
        if let Some(doubt) = &probed.doubt {
            write(&doubt_file(&bundles().join(&file)), 0o644, doubt)?;
        }
        // A bundle has the source change, which may be private.
        write(&bundles().join(file), 0o600, bundle)?;
        self.patches.push(Kept::read(rule)?);
        self.store(progress)?;
        // The agent doesn't notice a manual revert unless it looks again.
        if let Some(kept) =
            earlier.filter(|kept| kept.status().is_ok_and(|status| status.probation != Probation::Failed))
        {
            suture_node::retry(&state(), &kept.file)?;
        }
        Ok(self
            .patches
            .last()
            .and_then(|kept| wait(probation + PATIENCE, || kept.outcome(true)).unwrap_or_else(Some)))
    }

    /// Has the agent watch these classes, in place of the earlier ones of these processes.
    pub(super) fn watch(
        self,
        pids: &[i32],
        mut all: BTreeSet<Unloaded>,
        progress: &dyn Progress,
    ) -> Result<(), Failure> {
        let processes: Vec<_> = pids.iter().map(|pid| daemons::snapshot(*pid)).collect();
        let earlier = unloaded::read(&state()).unwrap_or_default().into_iter();
        all.extend(earlier.filter(|own| !processes.iter().any(|process| own.daemon.has(process))));
        if all.is_empty() {
            return Self::end_watch(self.patches.is_empty());
        }
        write(&state().unloaded(), 0o600, serde_json::json!(all).to_string())?;
        self.store(progress)
    }

    fn end_watch(is_idle: bool) -> Result<(), Failure> {
        if fs::remove_file(state().unloaded()).is_ok() && is_idle { FIX.stop() } else { Ok(()) }
    }

    /// Reverts the patches that a word names, or all. Other daemons keep a patch that they share with the named one.
    pub(super) fn remove(
        mut self,
        word: Option<&str>,
        is_dry: bool,
        progress: &dyn Progress,
    ) -> Result<Vec<String>, Failure> {
        let scope = word.and_then(Scope::of_processes);
        let named = scope.as_ref().map(Scope::processes).transpose()?.unwrap_or_default();
        let pids: Vec<_> = named.into_values().flatten().collect();
        let gone = self.select(|kept| match word {
            Some(word) => kept.split(word, scope.as_ref(), &pids),
            None => [Some(kept), None],
        });
        let titles = gone.iter().map(Kept::title).collect();
        if !is_dry {
            if word.is_none() {
                Self::end_watch(gone.is_empty())?;
            }
            self.revert(gone, progress)?;
        }
        Ok(titles)
    }

    /// Reverts the stale patches of these processes that the agent wouldn't replace by a `newer` bundle. Returns their bundles.
    pub(super) fn retire(
        mut self,
        (update, newer): (&Update, &[u8]),
        (scope, pids): (&Scope, &[i32]),
        progress: &dyn Progress,
    ) -> Result<Vec<Vec<u8>>, Failure> {
        let newer = Opened::read(newer).map_err(Failure::unexpected)?;
        let gone = self.select(|kept| {
            if kept.is_stale(update) && !kept.yields_to(&newer) {
                kept.split("", Some(scope), pids)
            } else {
                [None, Some(kept)]
            }
        });
        let bundles = gone.iter().map(|kept| kept.bundle.clone()).collect();
        self.revert(gone, progress).map(|()| bundles)
    }

    /// Takes out the first part of each patch, and keeps the second.
    fn select(&mut self, split: impl Fn(Kept) -> [Option<Kept>; 2]) -> Vec<Kept> {
        let parts = std::mem::take(&mut self.patches).into_iter().map(split);
        let (gone, rest): (Vec<_>, Vec<_>) = parts.map(<(_, _)>::from).unzip();
        self.patches.extend(rest.into_iter().flatten());
        gone.into_iter().flatten().collect()
    }

    fn revert(mut self, mut gone: Vec<Kept>, progress: &dyn Progress) -> Result<(), Failure> {
        if gone.is_empty() {
            return Ok(());
        }
        let staying: BTreeSet<_> = self.patches.iter().map(|kept| kept.file.clone()).collect();
        for kept in &mut gone {
            kept.rule.insert("state".to_owned(), "removed".into());
            if !staying.contains(&kept.file) {
                kept.rule.remove("only");
            }
        }
        // The agent follows the first rule that matches.
        self.patches.splice(..0, gone.iter().cloned());
        self.store(progress)?;
        self.patches.drain(..gone.len());
        for kept in &gone {
            let (audience, is_shared) = (kept.audience(), staying.contains(&kept.file));
            let is_out = || {
                let status = Some(kept.status()?)
                    .filter(|own| own.wanted == Some(Wanted::Removed))
                    .ok_or("the agent has not read its settings")?;
                // An agent that has just started may not have seen the processes yet, so they are asked.
                let mut all = suture_os::process::all()
                    .unwrap_or_default()
                    .into_iter()
                    .filter(|pid| !is_shared || audience.has(*pid))
                    .flat_map(|pid| suture_host::engine::engine().examine(pid));
                let Some(left) = all.find(|own| {
                    own.patches
                        .iter()
                        .any(|(id, state)| kept.deltas.contains(id) && *state != PatchState::Absent)
                }) else {
                    return Ok(());
                };
                let why = status.processes.into_iter().find_map(|own| own.why).unwrap_or_default();
                Err(format!("process {} still has it. {why}", left.pid))
            };
            wait(PATIENCE, is_out).map_err(|why| {
                Failure::by_target("the patch can't be reverted yet")
                    .why(&why)
                    .help("the agent keeps trying; run this again")
            })?;
            if !is_shared {
                suture_node::retry(&state(), &kept.file)?;
            }
        }
        self.store(progress)?;
        let files: BTreeSet<_> = gone.into_iter().map(|kept| kept.file).collect();
        for file in files.difference(&staying).map(|file| bundles().join(file)) {
            // Only a bundle that was rehearsed has these.
            let _ = [probe_file(&file), doubt_file(&file)].map(fs::remove_file);
            fs::remove_file(&file).map_err(|error| files::unwritable(&file, &error))?;
        }
        if self.patches.is_empty() && !state().unloaded().exists() {
            FIX.stop()?;
        }
        drop(self.lock);
        Ok(())
    }

    fn store(&self, progress: &dyn Progress) -> Result<(), Failure> {
        let rules = written("patch", &self.patches.iter().map(|kept| kept.rule.clone()).collect::<Vec<_>>());
        let head = format!(
            "# Written by `suture fix`.\nversion = 1\nfolder = \"{FIX_STATE}/bundles\"\nunverified = true\n"
        );
        close(&bundles())?;
        write(&path("agent.toml"), 0o644, head + &rules)?;
        // The agent of an earlier release may not know all keys.
        if suture_node::status(&state()).is_err() || state().has_other_program() {
            FIX.start()?;
            FIX.caveat().inspect(|caveat| progress.note(caveat));
        }
        Ok(())
    }
}

/// The fates of a patch that the processes don't run, for the reason `refusal`.
pub(super) fn settled(mut fates: FixStatuses, refusal: Option<&str>) -> FixStatuses {
    if let Some(why) = refusal {
        fates
            .values_mut()
            .filter(|fate| **fate == FixStatus::Live)
            .for_each(|fate| *fate = FixStatus::Open(why.to_owned()));
    }
    fates
}
