//! Judges the ends of forked children, by comparing them with the time before the patch.
//!
//! Only crashes and kills count. Many services end their children with an exit code or another
//! signal all day.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::ends::{Harm, IN_TIME};
use super::{Agent, TrackedProcess, report};
use crate::account::Account;
use crate::messages::{Child, Effect, End};
use crate::saved_state::{CRASHES_MAX, Loss, Usual};

/// Children must end this many times as often as before the patch, and this many more, to show harm.
const FACTOR: usize = 3;
const MARGIN: usize = 5;
/// The ends before a patch that count: at most so many, of so long ago.
const USUAL_MAX: usize = 256;
const USUAL_WITHIN: Duration = Duration::from_hours(24);
/// A single end counts as one in this time, however shortly before the patch it came. The more there
/// were, the better their own times tell their rate.
const SPAN_OF_ONE: Duration = Duration::from_secs(10);
/// Harm that follows within this time belongs to the same incident.
const SAME_INCIDENT: Duration = Duration::from_mins(1);
const ENDS_MAX: usize = (FACTOR + 1) * USUAL_MAX;
const PROGRAMS_MAX: usize = 128;

/// When the children of each program were lost, also of programs without a bundle yet.
#[derive(Debug, Default)]
pub(super) struct Children(BTreeMap<(String, Loss), Ends>);

#[derive(Debug, Default)]
struct Ends {
    times: VecDeque<Duration>,
    /// The last one that was harm. It and those before it say nothing about what is usual.
    harm: Option<Duration>,
}

/// A child that has ended, and the bundles that ran in it.
struct Lost<'a> {
    program: &'a str,
    account: Account,
    name: String,
    born: Duration,
    suspects: Vec<(String, Duration)>,
}

impl Children {
    /// Forgets the ends in a program that turns out to have been patched all along.
    pub(super) fn forget(&mut self, program: &str) {
        self.0.retain(|(known, _), _| known != program);
    }

    fn of(&mut self, program: &str, loss: Loss) -> &mut Ends {
        let key = (program.to_owned(), loss);
        if self.0.len() >= PROGRAMS_MAX && !self.0.contains_key(&key) {
            let oldest = self.0.iter().min_by_key(|(_, ends)| ends.times.back()).map(|(key, _)| key.clone());
            self.0.retain(|key, _| Some(key) != oldest.as_ref());
        }
        self.0.entry(key).or_default()
    }
}

impl Ends {
    /// How often children were lost before `since`.
    fn usual(&self, since: Duration) -> Usual {
        let counts = |at: &&Duration| **at < since && since <= **at + USUAL_WITHIN && Some(**at) > self.harm;
        let before: Vec<_> = self.times.iter().rev().filter(counts).take(USUAL_MAX).collect();
        let least = || SPAN_OF_ONE / u32::try_from(before.len()).unwrap_or(u32::MAX);
        let span = before.last().map_or(IN_TIME, |first| since.saturating_sub(**first).max(least()));
        Usual { count: before.len(), within_ms: u64::try_from(span.as_millis()).unwrap_or(u64::MAX) }
    }
}

impl Agent {
    /// A child has ended before the agent looked at it. It ran what its parent ran when it was forked.
    pub(super) fn child_ended(&mut self, child: &Child, now: Duration, effects: &mut Vec<Effect>) {
        let born = now.saturating_sub(child.age);
        let parent = self.processes.get(&child.parent);
        // In the middle of an operation, nobody knows which code the child ran.
        if parent.and_then(|parent| parent.order).is_some_and(|order| self.orders.contains_key(&order)) {
            return;
        }
        let mut suspects = parent.map_or_default(|parent| self.suspects(parent));
        suspects.retain(|(_, since)| *since <= born);
        let name = parent.map(|parent| format!("a child of {} ({})", parent.process.name, child.parent));
        let account = parent.map_or(Account::of(child.user), TrackedProcess::account);
        let lost = Lost { program: &child.program, account, name: name.unwrap_or_default(), born, suspects };
        self.lose_child(&lost, &child.end, now, effects);
    }

    pub(super) fn known_child_ended(
        &mut self,
        child: &TrackedProcess,
        parent: i32,
        end: &End,
        now: Duration,
        effects: &mut Vec<Effect>,
    ) {
        let mut suspects = self.suspects(child);
        for (digest, since) in &mut suspects {
            let inherited = self.processes.get(&parent).and_then(|parent| parent.on_since.get(digest));
            *since = *inherited.unwrap_or(since);
        }
        let name = format!("{} ({}), a child of {parent},", child.process.name, child.process.pid);
        let account = self.processes.get(&parent).unwrap_or(child).account();
        let lost =
            Lost { program: &child.process.program, account, name, born: child.life.first_seen, suspects };
        self.lose_child(&lost, end, now, effects);
    }

    fn lose_child(&mut self, lost: &Lost<'_>, end: &End, now: Duration, effects: &mut Vec<Effect>) {
        let (kind, tolerated) = match end {
            End::Crashed(_) => (Loss::Crash, 0),
            End::Killed => (Loss::Kill, CRASHES_MAX as usize - 1),
            End::Well | End::Failed { .. } | End::Unknown => return,
        };
        let program = lost.account.counted_as(lost.program);
        let ends = self.children.of(&program, kind);
        // Children that are killed together count once.
        if kind == Loss::Kill && ends.times.back().is_some_and(|last| *last > lost.born) {
            return;
        }
        if ends.times.len() >= ENDS_MAX {
            ends.times.pop_front();
        }
        ends.times.push_back(now);
        let is_new = ends.harm.is_none_or(|last| last + SAME_INCIDENT < now);
        let mut harms = Vec::new();
        for (digest, since) in &lost.suspects {
            let usual = self.memory.usual(&program, digest, kind).unwrap_or_else(|| {
                let usual = ends.usual(*since);
                self.memory.set_usual(&program, digest, kind, usual);
                effects.push(Effect::Remember);
                usual
            });
            let span = Duration::from_millis(usual.within_ms);
            let from = now.saturating_sub(span).max(*since);
            let count = ends.times.iter().rev().take_while(|at| **at >= from).count();
            let (limit, comparison) = match (usual.count, count) {
                (0, 1) => (tolerated, String::new()),
                (0, _) => (tolerated, format!(", {count} times")),
                (before, _) => (
                    before.saturating_mul(FACTOR).saturating_add(MARGIN),
                    format!(", {count} times within {span:.1?}, and {before} before the patch"),
                ),
            };
            if count > limit {
                let why = format!("{} {}{comparison}", lost.name, end.words());
                harms.push(Harm { digest: digest.clone(), why, is_new });
            }
        }
        if !harms.is_empty() {
            ends.harm = Some(now);
        }
        for harm in harms {
            if self.is_watching(&harm.digest) {
                self.harm_in(lost.account, harm, effects);
            } else if is_new {
                report(effects, true, format!("`{}` may do harm: {}", self.file(&harm.digest), harm.why));
            }
        }
    }
}
