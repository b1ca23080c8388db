//! Several patches that are switched in one stop of the process: all of them, or none.
//!
//! Each patch has its own [`Operation`], which advances independently. When all unfinished
//! operations are ready to commit, they commit together:
//!
//! ```text
//!  patch 1   hook ─► mark ─┐                     ┌─► hook
//!  patch 2           mark ─┼─► one stop for all ─┼─►
//!  patch 3   hook ─► mark ─┘                     └─► hook
//! ```
//!
//! If one is refused before the commit, the others are rolled back. If its last hook refuses after
//! the commit, only that one is rolled back. The caller sees this in the outcomes.

use crate::image::{PatchImage, SWITCH_OFFSET};
use crate::operation::{Commit, Effect, Expected, Input, Now, Operation};
use crate::outcome::{End, Outcome, Refusal};
use crate::switch::{Write, overlaid, overlap};

/// Operations that commit in the same stop.
#[derive(Debug, Clone)]
pub struct JointOperation {
    members: Vec<Member>,
    pending: Pending,
}

#[derive(Debug, Clone)]
struct Member {
    operation: Operation,
    progress: Progress,
}

/// How far a member has come.
#[derive(Debug, Clone)]
enum Progress {
    /// It can continue with this input.
    Answered(Input),
    Commits(Commit),
    Waits(u64),
    Finished(Outcome),
}

/// The members whose effect is pending.
#[derive(Debug, Clone, Copy)]
enum Pending {
    One(usize),
    /// All that are ready to commit.
    Commit,
    /// All that are waiting.
    Wait,
}

impl JointOperation {
    /// The given operations, in the order in which their writes are to happen.
    pub fn new(operations: Vec<Operation>) -> Self {
        let members = operations
            .into_iter()
            .map(|operation| Member { operation, progress: Progress::Answered(Input::Start) });
        Self { members: members.collect(), pending: Pending::One(0) }
    }

    /// The current state of the patches.
    pub fn images(&self) -> impl Iterator<Item = &PatchImage> {
        self.members.iter().map(|member| member.operation.image())
    }

    /// The patch that the last effect is for. For a joint effect this is the first patch.
    pub fn image(&self) -> &PatchImage {
        let index = if let Pending::One(index) = self.pending { index } else { 0 };
        self.members[index].operation.image()
    }

    /// Takes the result of the previous effect and returns the next effect. [`Effect::Finish`] sums
    /// up how the members ended.
    pub fn step(&mut self, input: &Input, now: Now) -> Effect {
        for (index, member) in self.members.iter_mut().enumerate() {
            let is_answered = match (self.pending, &member.progress) {
                (Pending::One(pending), _) => pending == index,
                (Pending::Commit, progress) => matches!(progress, Progress::Commits(_)),
                (Pending::Wait, progress) => matches!(progress, Progress::Waits(_)),
            };
            if is_answered {
                member.progress = Progress::Answered(input.clone());
            }
        }
        loop {
            if let Some(effect) = self.advance(now) {
                return effect;
            }
            if !self.abandon() {
                return self.all_at_once();
            }
        }
    }

    /// How each member ended, in their order, once all have.
    pub fn outcomes(&self) -> Vec<Outcome> {
        let outcomes = self.members.iter().filter_map(|member| match &member.progress {
            Progress::Finished(outcome) => Some(outcome.clone()),
            _ => None,
        });
        outcomes.collect()
    }

    /// Advances the members. Returns the next effect that concerns only one of them.
    fn advance(&mut self, now: Now) -> Option<Effect> {
        for (index, member) in self.members.iter_mut().enumerate() {
            let Progress::Answered(input) = &member.progress else { continue };
            member.progress = match member.operation.step(input.clone(), now) {
                Effect::Commit(commit) => Progress::Commits(commit),
                Effect::Wait { ms } => Progress::Waits(ms),
                Effect::Finish(outcome) => Progress::Finished(outcome),
                effect => {
                    self.pending = Pending::One(index);
                    return Some(effect);
                }
            };
        }
        None
    }

    /// After a refusal, rolls back the members that have not switched. Returns whether there are
    /// any.
    fn abandon(&mut self) -> bool {
        let why = self.members.iter().find_map(|member| match &member.progress {
            Progress::Finished(Outcome { end: End::Refused(why), .. }) => Some(why.clone()),
            Progress::Finished(Outcome { end: End::Failed(why), .. }) => {
                Some(Refusal::Unsupported(why.to_string()))
            }
            _ => None,
        });
        let Some(why) = why else { return false };
        let mut is_any = false;
        for member in &mut self.members {
            let is_on_its_way = matches!(member.progress, Progress::Commits(_) | Progress::Waits(_));
            if is_on_its_way && !member.operation.is_rolling_back() {
                member.progress = Progress::Answered(Input::Abandoned { why: why.clone() });
                is_any = true;
            }
        }
        is_any
    }

    /// Returns the joint effect, once no member can advance alone.
    fn all_at_once(&mut self) -> Effect {
        let waits = self.members.iter().filter_map(|member| match &member.progress {
            Progress::Waits(ms) => Some(*ms),
            _ => None,
        });
        if let Some(ms) = waits.max() {
            self.pending = Pending::Wait;
            return Effect::Wait { ms };
        }
        let commits = self.members.iter().filter_map(|member| match &member.progress {
            Progress::Commits(commit) => Some((member.operation.image(), commit)),
            _ => None,
        });
        let commits: Vec<_> = commits.collect();
        if commits.is_empty() {
            return Effect::Finish(sum(&self.outcomes()));
        }
        let commit = merge_commits(&commits);
        self.pending = Pending::Commit;
        Effect::Commit(commit)
    }
}

fn sum(outcomes: &[Outcome]) -> Outcome {
    let of_each = || outcomes.iter().map(|outcome| &outcome.end);
    let worst = of_each().find(|end| matches!(end, End::Failed(_)));
    let worst = worst.or_else(|| of_each().find(|end| matches!(end, End::Refused(_))));
    let end = worst.or_else(|| of_each().find(|end| **end == End::Done)).unwrap_or(&End::Already);
    Outcome {
        end: end.clone(),
        pause_us: outcomes.iter().map(|outcome| outcome.pause_us).max().unwrap_or(0),
        hooks_ms: outcomes.iter().filter_map(|outcome| outcome.hooks_ms).reduce(u32::saturating_add),
        attempts: outcomes.iter().map(|outcome| outcome.attempts).max().unwrap_or(0),
    }
}

/// Merges the commits into one stop.
fn merge_commits(commits: &[(&PatchImage, &Commit)]) -> Commit {
    if let [(_, only)] = commits {
        return (*only).clone();
    }
    let mut all = Commit {
        forbidden: Vec::new(),
        entries: Vec::new(),
        expected: Vec::new(),
        writes: Vec::new(),
        go: None,
        loops: Vec::new(),
    };
    for (_, commit) in commits {
        all.forbidden.extend_from_slice(&commit.forbidden);
        all.entries.extend_from_slice(&commit.entries);
        all.loops.extend_from_slice(&commit.loops);
        if let Some(switches) = &commit.go {
            all.go.get_or_insert_default().extend_from_slice(switches);
        }
        for expected in &commit.expected {
            // One patch may take the place of another.
            match all.expected.iter_mut().find(|known| known.address == expected.address) {
                Some(known) => known.any_of.extend_from_slice(&expected.any_of),
                None => all.expected.push(after(&all.expected, expected)),
            }
        }
    }
    all.writes = writes(commits);
    all
}

/// A site may also hold a part of an earlier commit's jump.
fn after(earlier: &[Expected], expected: &Expected) -> Expected {
    let mut all = expected.clone();
    for other in earlier.iter().filter(|other| overlap(other.address, expected.address)) {
        for theirs in &other.any_of {
            let mixed = |ours: &[u8; 5]| overlaid((expected.address, *ours), (other.address, *theirs));
            all.any_of.extend(expected.any_of.iter().map(mixed));
        }
    }
    all
}

/// Orders the writes of all commits.
///
/// If the patches share no site, their switch bytes are written consecutively. Only a kill between
/// these writes can leave some patches on and others off. A patch that replaces another is written
/// after it.
fn writes(commits: &[(&PatchImage, &Commit)]) -> Vec<Write> {
    let mut places: Vec<_> =
        commits.iter().flat_map(|(image, _)| &image.record.sites).map(|site| site.jump_address).collect();
    places.sort_unstable();
    if places.windows(2).any(|pair| overlap(pair[0], pair[1])) {
        return commits.iter().flat_map(|(_, commit)| commit.writes.clone()).collect();
    }
    let parts = commits.iter().map(|(image, commit)| {
        let switch = image.record.image.start + SWITCH_OFFSET;
        let is_switch = |write: &Write| matches!(write, Write::Bytes { address, .. } if *address == switch);
        let at = commit.writes.iter().position(is_switch).unwrap_or(commit.writes.len());
        let (before, rest) = commit.writes.split_at(at);
        let (switch, behind) = rest.split_at(rest.len().min(1));
        [before, switch, behind]
    });
    let parts: Vec<_> = parts.collect();
    (0..3).flat_map(|part| parts.iter().flat_map(move |parts| parts[part].to_vec())).collect()
}
