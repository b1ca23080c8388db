//! Counts the calls, checks and writes of a changed function in both builds.

use std::collections::{BTreeMap, BTreeSet};

use suture_flow::{Action, Program as _};

use crate::changes::edits::{Edit, Edits};
use crate::link_map::Id;
use crate::names;

/// For each kind of lock, how the names end that take it and that release it. Inlined methods leave their slow paths.
const LOCKS: [[&[&str]; 2]; 3] = [
    [&["(*Mutex).Lock", "(*Mutex).lockSlow"], &["(*Mutex).Unlock", "(*Mutex).unlockSlow"]],
    [&["(*RWMutex).Lock"], &["(*RWMutex).Unlock"]],
    [
        &["(*RWMutex).RLock", "sync.runtime_SemacquireRWMutexR", "sync.runtime_SemacquireMutex"],
        &["(*RWMutex).RUnlock", "(*RWMutex).rUnlockSlow"],
    ],
];
/// The functions of the runtime that stand for statements with effects.
const STATEMENTS: [&str; 4] = ["runtime.chan", "runtime.closechan", "runtime.mapassign", "runtime.mapdelete"];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Work<'d> {
    Call(&'d str),
    /// A call through an interface or a value.
    IndirectCall,
    /// Any comparison.
    Check,
    /// A comparison with this number.
    Limit(u64),
    /// A change of a variable.
    Write(&'d str),
    /// A change of a counter at this offset in an object.
    Update(u64),
    /// Taking any lock.
    Lock,
}

impl Work<'_> {
    /// Whether two unrelated functions are unlikely to lose and gain it in one fix.
    pub(super) fn is_distinctive(&self) -> bool {
        match self {
            Self::Call(name) => {
                !names::is_standard(name)
                    || ["strings.", "bytes.", "path", "regexp.", "crypto/"]
                        .iter()
                        .any(|start| name.starts_with(start))
            }
            Self::Limit(number) => *number > 8,
            Self::Write(_) => true,
            _ => false,
        }
    }
}

pub(super) struct Difference<'d> {
    /// The work of which the old function does more, and that of which the new one does.
    pub(super) surplus: [BTreeSet<Work<'d>>; 2],
    /// Whether it returns with other locks held, and whether it releases other locks of its caller.
    pub(super) changes_acquiring: bool,
    pub(super) changes_releasing: bool,
}

impl<'d> Difference<'d> {
    pub(super) fn of(edits: &Edits<'_, 'd>, edit: &Edit<'_>) -> Self {
        let counts = [0, 1].map(|side| count(edits, side, edit.ids[side]));
        let surplus = [0, 1].map(|side| {
            let more = counts[side].iter().filter(|(work, count)| Some(*count) > counts[1 - side].get(work));
            more.map(|(work, _)| *work).collect()
        });
        let unmatched = |side: usize, half: usize| {
            let has = |ends: &[&str]| {
                counts[side].keys().any(|work| matches!(work, Work::Call(name) if ends_with_any(name, ends)))
            };
            LOCKS.map(|lock| has(lock[half]) && !has(lock[1 - half]))
        };
        let [changes_acquiring, changes_releasing] =
            [0, 1].map(|half| unmatched(0, half) != unmatched(1, half));
        Self { surplus, changes_acquiring, changes_releasing }
    }
}

fn ends_with_any(name: &str, ends: &[&str]) -> bool {
    ends.iter().any(|end| name.ends_with(end))
}

fn count<'d>(edits: &Edits<'_, 'd>, side: usize, function: Id) -> BTreeMap<Work<'d>, usize> {
    let (analysis, parts) = (&edits.sides[side], edits.parts(side, function));
    let mut counts = BTreeMap::new();
    let mut add = |work| *counts.entry(work).or_default() += 1;
    for part in parts.iter().copied() {
        let body = analysis.body(part);
        for (at, step) in body.steps.iter().enumerate() {
            match (step.action, body.steps[at].symbol) {
                (_, Some((id, name)))
                    if id == part
                        || names::is_runtime(name)
                            && !STATEMENTS.iter().any(|start| name.starts_with(start)) => {}
                (Action::Compare, _) => {
                    add(Work::Check);
                    if step.number != 0 {
                        add(Work::Limit(step.number));
                    }
                }
                (Action::Call, None) => add(Work::IndirectCall),
                (Action::Update, None) => add(Work::Update(step.pointer.map_or(0, |(_, offset)| offset))),
                (_, Some((id, name))) if analysis.is_function(id) && !parts.contains(&id) => {
                    add(Work::Call(name));
                    if LOCKS.iter().any(|[taking, _]| ends_with_any(name, taking)) {
                        add(Work::Lock);
                    }
                }
                (_, Some((id, name)))
                    if analysis.is_variable(id)
                        && !analysis.type_of(id).ends_with("Mutex")
                        && analysis.modifies((part, at)) =>
                {
                    add(Work::Write(name));
                }
                _ => {}
            }
        }
    }
    counts
}
