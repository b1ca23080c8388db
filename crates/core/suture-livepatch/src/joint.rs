//! Several patches that are switched in one stop of the process: all of them, or none.
//!
//! Each has an [`Operation`] of its own, which comes as far as it can by itself. When all that are left want to throw their switch, that is
//! done at once:
//!
//! ```text
//!  patch 1   hook ─► mark ─┐                     ┌─► hook
//!  patch 2           mark ─┼─► one stop for all ─┼─►
//!  patch 3   hook ─► mark ─┘                     └─► hook
//! ```
//!
//! If one is refused before that, the others are taken back. One that is refused behind it, by its last hook, is taken back alone;
//! whoever asked for the operation sees that in the outcomes.

use std::collections::BTreeSet;

use crate::image::{PatchImage, SWITCH_OFFSET};
use crate::operation::{Commit, Effect, Input, Now, Operation};
use crate::outcome::{End, Outcome, Refusal};
use crate::switch::Write;

/// Operations that throw their switches together.
#[derive(Debug, Clone)]
pub struct Joint {
    members: Vec<Member>,
    asked: Asked,
}

#[derive(Debug, Clone)]
struct Member {
    operation: Operation,
    progress: Progress,
}

/// How far a member has come.
#[derive(Debug, Clone)]
enum Progress {
    /// It can go on with this.
    Answered(Input),
    Throws(Commit),
    Waits(u64),
    Over(Outcome),
}

/// Whose effect is carried out.
#[derive(Debug, Clone, Copy)]
enum Asked {
    One(usize),
    /// Of all that want to throw.
    Commit,
    /// Of all that wait.
    Wait,
}

impl Joint {
    /// The given operations, in the order in which their writes are to happen.
    pub fn new(operations: Vec<Operation>) -> Self {
        let members = operations
            .into_iter()
            .map(|operation| Member { operation, progress: Progress::Answered(Input::Start) });
        Self { members: members.collect(), asked: Asked::One(0) }
    }

    /// The patches as they stand now.
    pub fn images(&self) -> impl Iterator<Item = &PatchImage> {
        self.members.iter().map(|member| member.operation.image())
    }

    /// The patch that the effect is for which was asked for last; of a stop for several it is the first.
    pub fn image(&self) -> &PatchImage {
        let index = if let Asked::One(index) = self.asked { index } else { 0 };
        self.members[index].operation.image()
    }

    /// What to do next, `input` being the answer to the effect before. [`Effect::Finish`] sums up how the members ended.
    pub fn step(&mut self, input: &Input, now: Now) -> Effect {
        for (index, member) in self.members.iter_mut().enumerate() {
            let is_answered = match (self.asked, &member.progress) {
                (Asked::One(asked), _) => asked == index,
                (Asked::Commit, progress) => matches!(progress, Progress::Throws(_)),
                (Asked::Wait, progress) => matches!(progress, Progress::Waits(_)),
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
            Progress::Over(outcome) => Some(outcome.clone()),
            _ => None,
        });
        outcomes.collect()
    }

    /// Lets each member come as far as it can by itself. Gives the next effect that is for one of them alone.
    fn advance(&mut self, now: Now) -> Option<Effect> {
        for (index, member) in self.members.iter_mut().enumerate() {
            let Progress::Answered(input) = &member.progress else { continue };
            member.progress = match member.operation.step(input.clone(), now) {
                Effect::Commit(throw) => Progress::Throws(throw),
                Effect::Wait { ms } => Progress::Waits(ms),
                Effect::Finish(outcome) => Progress::Over(outcome),
                effect => {
                    self.asked = Asked::One(index);
                    return Some(effect);
                }
            };
        }
        None
    }

    /// Where one has been refused, takes back those that have not been switched yet. Whether there are any.
    fn abandon(&mut self) -> bool {
        let why = self.members.iter().find_map(|member| match &member.progress {
            Progress::Over(Outcome { end: End::Refused(why), .. }) => Some(why.clone()),
            Progress::Over(Outcome { end: End::Failed(why), .. }) => {
                Some(Refusal::Unsupported(why.to_string()))
            }
            _ => None,
        });
        let Some(why) = why else { return false };
        let mut is_any = false;
        for member in &mut self.members {
            let is_on_its_way = matches!(member.progress, Progress::Throws(_) | Progress::Waits(_));
            if is_on_its_way && !member.operation.is_taking_back() {
                member.progress = Progress::Answered(Input::Abandoned { why: why.clone() });
                is_any = true;
            }
        }
        is_any
    }

    /// Nobody comes further alone.
    fn all_at_once(&mut self) -> Effect {
        let waits = self.members.iter().filter_map(|member| match &member.progress {
            Progress::Waits(ms) => Some(*ms),
            _ => None,
        });
        if let Some(ms) = waits.max() {
            self.asked = Asked::Wait;
            return Effect::Wait { ms };
        }
        let throws = self.members.iter().filter_map(|member| match &member.progress {
            Progress::Throws(throw) => Some((member.operation.image(), throw)),
            _ => None,
        });
        let throws: Vec<_> = throws.collect();
        if throws.is_empty() {
            return Effect::Finish(sum(&self.outcomes()));
        }
        let throw = together(&throws);
        self.asked = Asked::Commit;
        Effect::Commit(throw)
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
        attempts: outcomes.iter().map(|outcome| outcome.attempts).max().unwrap_or(0),
    }
}

/// One stop for all.
fn together(throws: &[(&PatchImage, &Commit)]) -> Commit {
    if let [(_, only)] = throws {
        return (*only).clone();
    }
    let mut all =
        Commit { forbidden: Vec::new(), entries: Vec::new(), expected: Vec::new(), writes: Vec::new() };
    for (_, throw) in throws {
        all.forbidden.extend_from_slice(&throw.forbidden);
        all.entries.extend_from_slice(&throw.entries);
        for expected in &throw.expected {
            // One patch may take the place of another.
            match all.expected.iter_mut().find(|known| known.address == expected.address) {
                Some(known) => known.any_of.extend_from_slice(&expected.any_of),
                None => all.expected.push(expected.clone()),
            }
        }
    }
    all.writes = writes(throws);
    all
}

/// The writes of all. Where the patches are at different places, their switches are thrown by writes that follow each other, so that a
/// patcher would have to be killed between these to leave some old and some new. One that takes the place of another comes behind it.
fn writes(throws: &[(&PatchImage, &Commit)]) -> Vec<Write> {
    let mut places = BTreeSet::new();
    let is_apart = throws
        .iter()
        .all(|(image, _)| image.record.sites.iter().all(|site| places.insert(site.jump_address)));
    if !is_apart {
        return throws.iter().flat_map(|(_, throw)| throw.writes.clone()).collect();
    }
    let parts = throws.iter().map(|(image, throw)| {
        let switch = image.record.image.start + SWITCH_OFFSET;
        let is_switch = |write: &Write| matches!(write, Write::Bytes { address, .. } if *address == switch);
        let at = throw.writes.iter().position(is_switch).unwrap_or(throw.writes.len());
        let (before, rest) = throw.writes.split_at(at);
        let (switch, behind) = rest.split_at(rest.len().min(1));
        [before, switch, behind]
    });
    let parts: Vec<_> = parts.collect();
    (0..3).flat_map(|part| parts.iter().flat_map(move |parts| parts[part].to_vec())).collect()
}
