//! Changes the patches of a bundle, in all loaded copies of their modules, all or nothing.
//!
//! Steps that can fail without a switch come first: every patch is installed before any is enabled.
//! All are then switched in one stop. If one is refused, the others are rolled back.

use suture_livepatch::operation::Goal;
use suture_livepatch::outcome::{End, Fault, Outcome};
use suture_livepatch::switch::Direction;

/// A patch in one loaded copy of its module.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Subject {
    /// Index of the requested patch.
    pub(crate) patch: usize,
    /// The load bias of the copy, if there are several.
    pub(crate) copy: Option<u64>,
}

/// Carries out the operations that a request consists of.
pub(crate) trait Operator {
    /// Runs operations that commit in one stop and returns an outcome for each. `is_rollback` means
    /// that they undo earlier ones.
    fn operate(&mut self, goals: &[(Goal, Subject)], is_rollback: bool) -> Vec<Outcome>;
}

/// Brings `levels` to `goal` in order. Patches within a level are independent. The stop that
/// switches the first level also removes the patches `out`.
///
/// # Errors
/// The first refused patch. The process is unchanged unless the outcome reports otherwise.
pub(crate) fn operate(
    goal: Goal,
    out: &[Subject],
    levels: &[Vec<Subject>],
    operator: &mut dyn Operator,
) -> Result<Vec<(Subject, Outcome)>, (usize, Outcome)> {
    let mut changed = Vec::new();
    let mut outcomes: Vec<(Subject, Outcome)> = Vec::new();
    let mut out = out;
    for level in levels {
        for step in steps(goal) {
            let goals = level.iter().map(|subject| (step.goal, *subject));
            let (goals, ended): (Vec<_>, Vec<_>) = match step.how {
                How::Alone => goals.map(|one| (one, operator.operate(&[one], false))).unzip(),
                How::Together => {
                    let leaving = std::mem::take(&mut out).iter().map(|subject| (Goal::Revert, *subject));
                    let goals: Vec<_> = leaving.chain(goals).collect();
                    let ended = operator.operate(&goals, false);
                    (goals, vec![ended])
                }
            };
            let ended = goals.into_iter().zip(ended.into_iter().flatten());
            let ended: Vec<((Goal, Subject), Outcome)> = ended.collect();
            for ((goal, subject), outcome) in &ended {
                if outcome.end == End::Done {
                    changed.push((*subject, step.rollback_goal.filter(|_| *goal == step.goal)));
                }
            }
            let ended = ended.into_iter().map(|((_, subject), outcome)| (subject, outcome));
            let ended: Vec<(Subject, Outcome)> = ended.collect();
            if let Some((subject, outcome)) = ended.iter().find(|(_, outcome)| !outcome.is_success()) {
                let mut outcome = outcome.clone();
                roll_back(&changed, &mut outcome, operator);
                return Err((subject.patch, outcome));
            }
            for (subject, outcome) in ended {
                match outcomes.iter_mut().find(|(known, _)| *known == subject) {
                    Some((_, total)) => add(total, outcome),
                    None => outcomes.push((subject, outcome)),
                }
            }
        }
    }
    Ok(outcomes)
}

/// One step toward a goal.
struct Step {
    goal: Goal,
    how: How,
    /// The goal that undoes this step.
    rollback_goal: Option<Goal>,
}

#[derive(Clone, Copy)]
enum How {
    Alone,
    Together,
}

fn steps(goal: Goal) -> Vec<Step> {
    let (on, off) = (Goal::Toggle(Direction::On), Goal::Toggle(Direction::Off));
    let alone = |goal, rollback_goal| Step { goal, how: How::Alone, rollback_goal };
    let together =
        |goal, rollback_goal| Step { goal, how: How::Together, rollback_goal: Some(rollback_goal) };
    let put_in = alone(Goal::Apply { dark: true }, Some(Goal::Revert));
    match goal {
        Goal::Apply { dark: true } => vec![put_in],
        Goal::Apply { dark: false } => vec![put_in, together(goal, off)],
        Goal::Toggle(Direction::On) => vec![together(on, off)],
        Goal::Toggle(Direction::Off) => vec![together(off, on)],
        // A patch that is off can always be removed.
        Goal::Revert => vec![together(off, on), alone(Goal::Revert, None)],
    }
}

fn roll_back(changed: &[(Subject, Option<Goal>)], refused: &mut Outcome, operator: &mut dyn Operator) {
    for (subject, rollback_goal) in changed.iter().rev() {
        let ended = rollback_goal.map(|rollback_goal| operator.operate(&[(rollback_goal, *subject)], true));
        let rollback = ended.into_iter().flatten().next();
        if rollback.as_ref().is_some_and(Outcome::is_success) {
            continue;
        }
        let (first, rollback) =
            (Box::new(refused.end.clone()), rollback.map(|outcome| Box::new(outcome.end)));
        refused.end = End::Failed(Fault::Mixed { first, copy: subject.copy, rollback });
    }
}

/// Adds another operation's cost and results. A shared stop counts once.
pub(crate) fn add(total: &mut Outcome, one: Outcome) {
    total.pause_us = total.pause_us.max(one.pause_us);
    total.hooks_ms = total.hooks_ms.max(one.hooks_ms);
    total.attempts = total.attempts.max(one.attempts);
    if total.end == End::Already {
        total.end = one.end;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use suture_livepatch::outcome::Refusal;

    /// The state of each subject: absent, installed or enabled.
    struct FakeProcess<'s> {
        states: &'s mut [&'static str],
        refuses: Option<(usize, &'static str)>,
        together_max: usize,
    }

    impl Operator for FakeProcess<'_> {
        fn operate(&mut self, goals: &[(Goal, Subject)], is_rollback: bool) -> Vec<Outcome> {
            self.together_max = self.together_max.max(goals.len());
            let (goal, subjects) = (goals[0].0, goals.iter().map(|(_, subject)| subject));
            let next = |state: &'static str| match goal {
                Goal::Apply { dark: true } if state == "none" => "dark",
                Goal::Apply { dark: false } | Goal::Toggle(Direction::On) => "on",
                Goal::Toggle(Direction::Off) if state == "on" => "off",
                Goal::Apply { dark: true } | Goal::Toggle(Direction::Off) => state,
                Goal::Revert => "none",
            };
            let is_refused = |subject: &Subject| {
                !is_rollback && self.refuses == Some((subject.patch, next(self.states[subject.patch])))
            };
            let refuses = subjects.clone().any(is_refused);
            let ends: Vec<End> = subjects
                .clone()
                .map(|subject| match (refuses, next(self.states[subject.patch])) {
                    (true, _) if is_refused(subject) => End::Refused(Refusal::Frozen),
                    (false, next) if next != self.states[subject.patch] => End::Done,
                    _ => End::Already,
                })
                .collect();
            for subject in subjects.filter(|_| !refuses) {
                self.states[subject.patch] = next(self.states[subject.patch]);
            }
            ends.into_iter().map(|end| Outcome { end, pause_us: 7, hooks_ms: None, attempts: 1 }).collect()
        }
    }

    fn run(goal: Goal, states: &mut [&'static str], refuses: Option<(usize, &'static str)>) -> End {
        let level = (0..states.len()).map(|patch| Subject { patch, copy: None }).collect();
        let mut process = FakeProcess { states, refuses, together_max: 0 };
        let outcome = match operate(goal, &[], &[level], &mut process) {
            Ok(mut outcomes) => outcomes.swap_remove(0).1,
            Err((_, outcome)) => outcome,
        };
        if refuses.is_none_or(|(_, state)| state != "dark") {
            assert_eq!(process.together_max, process.states.len(), "all are switched in one stop");
        }
        outcome.end
    }

    #[test]
    fn all_subjects_change_or_none() {
        let on = Goal::Apply { dark: false };
        let mut states = ["none", "on", "off"];
        assert_eq!(run(on, &mut states, None), End::Done);
        assert_eq!(states, ["on", "on", "on"]);
        assert_eq!(run(on, &mut states, None), End::Already);
        for (goal, before, refuses) in [
            (on, ["none", "none", "none"], (2, "on")),
            (on, ["none", "off", "none"], (1, "on")),
            (on, ["none", "off", "none"], (2, "dark")),
            (on, ["on", "off", "none"], (2, "on")),
            (Goal::Toggle(Direction::Off), ["on", "on", "on"], (1, "off")),
            (Goal::Revert, ["on", "on", "on"], (2, "off")),
        ] {
            let mut states = before;
            assert_eq!(run(goal, &mut states, Some(refuses)), End::Refused(Refusal::Frozen));
            assert_eq!(states, before, "{goal:?}");
        }
    }
}
