//! The agent's view of the available bundles and the running processes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
pub use suture_patch::PatchState;
use suture_patch::{Method, Part, Relation, relate};
use suture_rollout::Decider;

/// A bundle, or a single delta, that could be applied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bundle {
    /// The name of its file.
    pub file: String,
    /// SHA-256 of its content.
    pub digest: String,
    /// Its deltas.
    pub deltas: Vec<Delta>,
    /// Whether it may run here.
    pub verdict: Verdict,
    /// What its dossier says about data. Only agents in a fleet read it.
    #[serde(default)]
    pub data: DataBoundary,
    /// How a server may switch it on. Only agents in a fleet read it.
    #[serde(default, rename = "road")]
    pub switch_on: SwitchOn,
    /// How it gets into a service. Each delta of a full update stands for a file that it replaces.
    #[serde(default, skip_serializing_if = "Method::is_live")]
    pub method: Method,
}

/// How a server may switch a patch on. Its consensus class decides that.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SwitchOn {
    /// On any node at any time: it is `local` or `wire`.
    #[default]
    Stages,
    /// Only for a signed point of activation: it is `replicated`. The verdict is about applying it dark.
    Activation {
        /// Why it may not go on even then.
        refusal: Option<String>,
        /// Whose outcome the patch asks for.
        #[serde(default, skip_serializing_if = "Decider::is_group")]
        decider: Decider,
    },
}

/// What a patch does to the data of a service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataBoundary {
    /// Whether the new code writes data differently, so that a rollback has to restore it.
    pub modifies: bool,
    /// The paths that must stay as they are.
    pub untouched: Vec<String>,
}

impl DataBoundary {
    /// Reads the answers of a dossier. Of `untouched`, only absolute paths can be compared.
    pub fn of(modified: &[String], untouched: &[String]) -> Self {
        let paths = untouched.iter().map(|answer| answer.trim()).filter(|answer| answer.starts_with('/'));
        Self {
            modifies: modified.iter().any(|answer| !answer.trim().eq_ignore_ascii_case("none")),
            untouched: paths.map(str::to_owned).collect(),
        }
    }
}

/// One delta of a bundle.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delta {
    /// What it changes, and in which build.
    #[serde(flatten)]
    pub part: Part,
    /// Whether it is for a library, which a program loads some time after it was started.
    pub is_for_library: bool,
    /// What it means for each delta of the same build in the catalog, by id.
    #[serde(skip)]
    relations: BTreeMap<String, Relation>,
    /// The builds of full updates that have its fix.
    #[serde(skip)]
    pub(crate) later: BTreeSet<String>,
}

/// Computes what each delta means for the others. It is done once, because each step asks.
pub(crate) fn relate_all<'a>(bundles: impl Iterator<Item = &'a mut Bundle>) {
    let mut builds: BTreeMap<String, Vec<&mut Delta>> = BTreeMap::new();
    for delta in bundles.filter(|bundle| bundle.method.is_live()).flat_map(|bundle| &mut bundle.deltas) {
        builds.entry(delta.part.old.clone()).or_default().push(delta);
    }
    for deltas in builds.into_values() {
        let parts: Vec<&Part> = deltas.iter().map(|delta| &delta.part).collect();
        let of = |own| parts.iter().map(|other| (other.id.clone(), relate(own, other, &parts))).collect();
        let relations: Vec<_> = parts.iter().copied().map(of).collect();
        for (delta, relations) in deltas.into_iter().zip(relations) {
            delta.relations = relations;
        }
    }
}

/// The decision of this machine's policy on a bundle.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "verdict", rename_all = "lowercase")]
pub enum Verdict {
    /// It may run.
    Allowed,
    /// It may not, or it can't be read.
    Refused {
        /// A stable error code.
        code: String,
        /// A description of the problem.
        why: String,
        /// Advice for the user.
        help: Option<String>,
    },
}

/// A snapshot of a process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Process {
    /// Its id.
    pub pid: i32,
    /// Its name.
    pub name: String,
    /// The path of its program.
    pub program: String,
    /// The main class or jar of a JVM, the script of an interpreter, or else the program. Empty if it is unknown.
    pub main: String,
    /// Its real user id. A forked child has that of the process that it descends from.
    pub user: u32,
    /// The systemd units that it belongs to, with and without `.service`.
    pub units: Vec<String>,
    /// The build-ids of its program and libraries.
    pub builds: Vec<String>,
    /// Its patches by their ids.
    pub patches: Vec<(String, PatchState)>,
    /// The old code that still runs although its patch is on, in words, with the id of that patch.
    pub old_code: Vec<(String, String)>,
    /// How it began.
    pub origin: Origin,
}

impl Process {
    /// Why a bundle that is on doesn't protect it yet. If another patch stands in for that bundle, all old code counts.
    pub(crate) fn why_exposed(&self, bundle: &Bundle) -> Option<String> {
        let is_on = bundle.state_in(self) == PatchState::On;
        let (_, code) = self
            .old_code
            .iter()
            .find(|(id, _)| !is_on || bundle.deltas.iter().any(|delta| delta.part.id == *id))?;
        Some(format!("the patch is on, but old code is still in effect: {code}"))
    }

    /// Whether it has one of these names, or belongs to one of these units.
    pub fn is_among(&self, names: &[String], units: &[String]) -> bool {
        let program = self.program.rsplit('/').next().unwrap_or_default();
        names.iter().any(|name| *name == self.name || name == program)
            || units.iter().any(|unit| self.units.contains(unit))
    }
}

/// How a process began.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Origin {
    /// The process of the same program that has forked it, while that lives.
    pub parent: Option<i32>,
    /// How long ago it was started.
    pub age: Duration,
    /// A hash of its arguments, unless it has overwritten them.
    pub arguments: Option<u64>,
    /// The inode of its network namespace.
    pub network: Option<u64>,
}

impl Bundle {
    /// Whether `name` is this bundle's file name or a prefix of its digest.
    pub(crate) fn is_called(&self, name: &str) -> bool {
        self.file == name || (!name.is_empty() && self.digest.starts_with(name))
    }

    /// Whether its file was taken away while a process had it.
    pub(crate) fn is_gone(&self) -> bool {
        matches!(&self.verdict, Verdict::Refused { code, .. } if code == "gone")
    }

    /// Whether a process runs a build that it patches, or has one of its patches. For a full update, the new
    /// build is the patch.
    pub(crate) fn concerns(&self, process: &Process) -> bool {
        self.deltas.iter().any(|delta| delta.concerns(process)) || self.is_installed_in(process)
    }

    /// Whether it is a full update, and a process runs its new builds and none of its old ones.
    fn is_installed_in(&self, process: &Process) -> bool {
        self.method.is_update()
            && self.concerned_deltas(process).next().is_none()
            && self.deltas.iter().any(|delta| process.builds.contains(&delta.part.new))
    }

    /// Whether a process runs the build with the fix, and none that needs it.
    pub(crate) fn is_fixed_in(&self, process: &Process) -> bool {
        !self.concerns(process) && self.fixed_build_in(process).is_some()
    }

    fn fixed_build_in(&self, process: &Process) -> Option<&str> {
        let mut fixed = self.deltas.iter().flat_map(|delta| delta.later.iter().chain([&delta.part.new]));
        fixed.find(|build| process.builds.contains(build)).map(String::as_str)
    }

    /// The build of a process that it patches, or else the one with its fix.
    pub(crate) fn build_in<'a>(&'a self, process: &Process) -> Option<&'a str> {
        let old = self.concerned_deltas(process).next().map(|delta| delta.part.old.as_str());
        old.or_else(|| self.fixed_build_in(process))
    }

    /// The build-ids whose code a process runs once this bundle is on.
    pub(crate) fn builds_in<'a>(&'a self, process: &'a Process) -> impl Iterator<Item = &'a str> {
        let is_base = |delta: &Delta| {
            self.concerned_deltas(process).any(|other| other.part.bases.contains(&delta.part.id))
        };
        let deltas = self.deltas.iter().filter(move |delta| {
            delta.concerns(process) && !is_base(delta) || process.builds.contains(&delta.part.new)
        });
        deltas.map(|delta| delta.part.new.as_str())
    }

    /// Which code of this bundle runs in a process that it concerns.
    pub(crate) fn state_in(&self, process: &Process) -> PatchState {
        if self.is_installed_in(process) {
            return PatchState::On;
        }
        let states = self.deltas.iter().filter(|delta| delta.concerns(process)).map(|delta| {
            let patch = process.patches.iter().find(|(id, _)| *id == delta.part.id);
            patch.map_or(PatchState::Absent, |(_, state)| *state)
        });
        states
            .reduce(|one, other| if one == other { one } else { PatchState::Partly })
            .unwrap_or(PatchState::Absent)
    }

    /// The natural sort key of the file name, so that `fix-10` comes after `fix-2`.
    pub(crate) fn order(&self) -> Vec<(&str, usize, &str)> {
        let mut parts = Vec::new();
        let mut rest = self.file.as_str();
        while !rest.is_empty() {
            let (text, tail) = rest.split_at(rest.find(|c: char| c.is_ascii_digit()).unwrap_or(rest.len()));
            let end = tail.find(|c: char| !c.is_ascii_digit()).unwrap_or(tail.len());
            let (number, tail) = tail.split_at(end);
            // Without leading zeros the longer number is the larger.
            let number = number.trim_start_matches('0');
            parts.push((text, number.len(), number));
            rest = tail;
        }
        parts
    }

    /// What each of its deltas means for each delta of `other` for the same build of a process.
    fn relations<'a>(&'a self, other: &'a Self, process: &'a Process) -> impl Iterator<Item = &'a Relation> {
        other.concerned_deltas(process).flat_map(|theirs| self.relations_to(theirs))
    }

    fn relations_to<'a>(&'a self, theirs: &'a Delta) -> impl Iterator<Item = &'a Relation> {
        self.deltas.iter().filter_map(|own| own.relations.get(&theirs.part.id))
    }

    /// Whether a process can have only one of the two bundles.
    pub(crate) fn excludes(&self, other: &Self, process: &Process) -> bool {
        self.digest != other.digest && self.relations(other, process).any(Relation::excludes)
    }

    /// Why this bundle can't take the place of `other` without the loss of a fix. `None` if it can, or
    /// if both can run.
    pub(crate) fn lacks(&self, other: &Self, process: &Process) -> Option<String> {
        let mut lost = other.concerned_deltas(process).filter(|theirs| !self.contains(theirs));
        lost.find_map(|theirs| {
            self.relations_to(theirs).find_map(|relation| match relation {
                Relation::Overlaps(why) => Some(why.clone()),
                Relation::ContainedIn => Some("it has only a part of that fix".to_owned()),
                _ => None,
            })
        })
    }

    fn contains(&self, theirs: &Delta) -> bool {
        self.relations_to(theirs).any(|relation| *relation == Relation::Contains)
    }

    /// Whether this bundle has the fix of each delta of `other` that is not on in a process.
    pub(crate) fn covers(&self, other: &Self, process: &Process) -> bool {
        other.concerned_deltas(process).all(|theirs| {
            process.patches.iter().any(|(id, state)| *id == theirs.part.id && *state == PatchState::On)
                || self.contains(theirs)
        })
    }

    /// The ids of the deltas in the catalog that can run beside all of its own.
    pub fn independent(&self) -> Vec<String> {
        let all = || self.deltas.iter().flat_map(|delta| &delta.relations);
        let is_apart =
            |id: &String| all().all(|(other, relation)| other != id || *relation == Relation::Independent);
        all().map(|(id, _)| id).filter(|id| is_apart(id)).cloned().collect()
    }

    /// Whether `other` has one of its base patches.
    pub(crate) fn is_based_on(&self, other: &Self) -> bool {
        let mut bases = self.deltas.iter().flat_map(|delta| &delta.part.bases);
        self.digest != other.digest
            && bases.any(|base| other.deltas.iter().any(|delta| delta.part.id == *base))
    }

    /// A base patch that neither the process nor the bundle itself has.
    pub(crate) fn missing_base(&self, process: &Process) -> Option<String> {
        let present =
            || process.patches.iter().map(|(id, _)| id).chain(self.deltas.iter().map(|delta| &delta.part.id));
        let mut bases = self.concerned_deltas(process).flat_map(|delta| &delta.part.bases);
        bases.find(|base| present().all(|id| id != *base)).cloned()
    }

    fn concerned_deltas(&self, process: &Process) -> impl Iterator<Item = &Delta> {
        self.deltas.iter().filter(|delta| delta.concerns(process))
    }

    fn patches_in<'p>(&self, process: &'p Process) -> impl Iterator<Item = &'p (String, PatchState)> {
        process.patches.iter().filter(|(id, _)| self.deltas.iter().any(|delta| delta.part.id == *id))
    }

    /// Whether a process has any of its patches, on or off.
    pub(crate) fn has_patch_in(&self, process: &Process) -> bool {
        self.patches_in(process).next().is_some()
    }

    /// Whether any new code of it runs in a process.
    pub(crate) fn runs_in(&self, process: &Process) -> bool {
        self.is_installed_in(process)
            || self.patches_in(process).any(|(_, state)| matches!(state, PatchState::On | PatchState::Partly))
    }

    /// The largest number of base patches that one of its deltas needs.
    pub(crate) fn depth(&self) -> usize {
        self.deltas.iter().map(|delta| delta.part.bases.len()).max().unwrap_or(0)
    }
}

impl Delta {
    /// A delta that is in no catalog yet.
    pub fn new(part: Part, is_for_library: bool) -> Self {
        Self { part, is_for_library, relations: BTreeMap::new(), later: BTreeSet::new() }
    }

    fn concerns(&self, process: &Process) -> bool {
        process.builds.contains(&self.part.old) || process.patches.iter().any(|(id, _)| *id == self.part.id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tenth_fix_comes_after_the_second() {
        let bundle = |file: &str| Bundle {
            file: file.to_owned(),
            digest: String::new(),
            deltas: Vec::new(),
            verdict: Verdict::Allowed,
            data: DataBoundary::default(),
            method: Method::Live,
            switch_on: SwitchOn::Stages,
        };
        let names =
            ["fix-2.bundle", "fix-02a.bundle", "fix-10.bundle", "fix-2026-9.bundle", "fix-2026-12.bundle"];
        for pair in names.windows(2) {
            assert!(bundle(pair[0]).order() < bundle(pair[1]).order(), "{pair:?}");
        }
    }
}
