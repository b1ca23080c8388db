//! Decides which of two bundles a process gets if it can't have both. A fix never opens another's hole.

use super::{Agent, TrackedProcess, report};
use crate::catalog::{Bundle, PatchState, Process};
use crate::messages::Effect;
use crate::settings::Wanted;

/// A bundle that keeps another out of a process.
pub(crate) struct Overlap<'a> {
    pub(crate) with: &'a Bundle,
    /// Where the two meet.
    pub(crate) why: String,
}

impl Overlap<'_> {
    pub(crate) fn text(&self) -> String {
        format!("it would take out the fix of `{}`: {}", self.with.file, self.why)
    }

    pub(crate) fn help(&self) -> String {
        let file = &self.with.file;
        format!(
            "build it on top of that patch, from a source with both fixes: `suture build --base {file} …`"
        )
    }
}

impl Agent {
    /// Whether `bundle` has the whole fix of `other` for a process.
    fn has_fix_of(&self, bundle: &Bundle, other: &Bundle, process: &Process) -> bool {
        bundle.lacks(other, process).is_none() || self.succeeds(bundle, other)
    }

    fn succeeds(&self, bundle: &Bundle, other: &Bundle) -> bool {
        self.direction(other).is_some_and(|direction| direction.successors.contains(&bundle.digest))
    }

    /// Whether a process runs the fix of a bundle: the bundle itself, or one that has taken its place.
    pub(crate) fn protects(&self, bundle: &Bundle, process: &Process) -> bool {
        bundle.state_in(process) == PatchState::On
            || self.catalog.iter().any(|other| {
                other.state_in(process) == PatchState::On
                    && (other.covers(bundle, process)
                        || self.succeeds(other, bundle) && other.excludes(bundle, process))
            })
    }

    /// Whether a process still runs an older patch for the same vulnerabilities, which this bundle is to replace.
    pub(crate) fn awaits_replacement(&self, bundle: &Bundle, process: &Process) -> bool {
        bundle.state_in(process) != PatchState::On
            && self.catalog.iter().any(|other| {
                other.state_in(process) == PatchState::On
                    && self.is_newer(bundle, other)
                    && self.takes_place_of(bundle, other, process)
            })
    }

    /// Whether a person has let later patches take the place of this one.
    fn yields(&self, bundle: &Bundle) -> bool {
        self.direction(bundle).map_or(!self.in_fleet() && bundle.is_gone(), |direction| direction.yields)
    }

    /// Whether `bundle` may run in place of `other`. Of two with the same fix, the newer does.
    pub(super) fn takes_place_of(&self, bundle: &Bundle, other: &Bundle, process: &Process) -> bool {
        if !bundle.excludes(other, process) {
            return false;
        }
        let is_newer = self.is_newer(bundle, other);
        self.has_fix_of(bundle, other, process) && (is_newer || !self.has_fix_of(other, bundle, process))
            || self.yields(other) && (is_newer || other.is_gone())
    }

    /// The bundle whose fix a process would lose if it got this one.
    pub(crate) fn overlap(&self, bundle: &Bundle, known: &TrackedProcess) -> Option<Overlap<'_>> {
        let process = &known.process;
        self.catalog.iter().find_map(|other| {
            let wanted = || self.rule(other, known).and_then(|rule| self.wanted(other, rule));
            if !bundle.excludes(other, process)
                || matches!(wanted(), Some(Wanted::Off | Wanted::Removed))
                || self.takes_place_of(bundle, other, process)
            {
                return None;
            }
            // A new process has neither. The older goes in, unless the newer has been let run before.
            let has_run = |newer: &Bundle| self.in_fleet() || self.memory.has_passed(&newer.digest);
            let comes_first = || {
                wanted() == Some(Wanted::On)
                    && self.may_run(other, known)
                    && !bundle.runs_in(process)
                    && !self.takes_place_of(other, bundle, process)
                    && !known.refusals.contains_key(&other.digest)
                    && if self.is_newer(other, bundle) { has_run(other) } else { !has_run(bundle) }
            };
            let why = bundle.lacks(other, process).filter(|_| other.runs_in(process) || comes_first())?;
            Some(Overlap { with: other, why })
        })
    }

    /// Warns once of each bundle that can't go into a process, or that takes a fix out of it.
    pub(super) fn tell_of_overlaps(&mut self, pid: i32, effects: &mut Vec<Effect>) {
        let Some(known) = self.processes.get(&pid).filter(|_| !self.in_fleet()) else { return };
        let process = &known.process;
        let mut told = Vec::new();
        for bundle in self.catalog.iter().filter(|bundle| bundle.concerns(process)) {
            let wanted = self.rule(bundle, known).and_then(|rule| self.wanted(bundle, rule));
            if wanted != Some(Wanted::On) || self.protects(bundle, process) || !self.may_run(bundle, known) {
                continue;
            }
            let file = &bundle.file;
            if let Some(overlap) = self.overlap(bundle, known) {
                let text = format!("`{file}` is not applied: {}; {}", overlap.text(), overlap.help());
                told.push(((bundle.digest.clone(), overlap.with.digest.clone()), text));
                continue;
            }
            for other in self.catalog.iter().filter(|other| other.is_gone() && other.runs_in(process)) {
                told.extend(bundle.lacks(other, process).map(|why| {
                    let text =
                        format!("`{file}` drops the fix of `{}`, whose file is gone: {why}", other.file);
                    ((other.digest.clone(), bundle.digest.clone()), text)
                }));
            }
        }
        for (pair, text) in told {
            if self.told_overlaps.insert(pair) {
                report(effects, true, text);
            }
        }
    }
}
