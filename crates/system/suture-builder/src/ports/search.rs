//! Chooses the candidates of each build. The first has all fixes, and each failure narrows down its cause.

use std::collections::{BTreeMap, BTreeSet};

/// Candidates by their numbers. One with a lower number is applied first.
type Set = BTreeSet<usize>;

/// A failed build, which one of its suspects has caused.
#[derive(Debug)]
pub(crate) struct Failure {
    /// Each suspect, with the other candidates that must fail if it is the cause.
    pub(crate) suspects: BTreeMap<usize, Set>,
    pub(crate) why: String,
}

#[derive(Debug, Default)]
pub(crate) struct Search {
    /// For each fix, its candidates from the best to the worst.
    options: Vec<Vec<usize>>,
    /// They enter a trial first, so a conflict refuses the other side.
    pub(crate) preferred: Set,
    /// They stay out of the trials until the next [`Self::restart`].
    held: Set,
    accepted: Set,
    refused: BTreeMap<usize, String>,
    /// The refused candidates whose only obstacle is a conflict.
    conflicting: Set,
    /// They have had their one [`Self::retry`].
    retried: Set,
    /// A trial has at most half of the suspects of each.
    unexplained: Vec<Failure>,
}

impl Search {
    fn new(options: Vec<Vec<usize>>) -> Self {
        Self { options, ..Self::default() }
    }

    /// Takes the candidates of each fix, the best first. Returns the distinct ones, in the order of their numbers.
    pub(crate) fn among<C: Clone + Ord>(options: &[Vec<C>]) -> (Self, Vec<C>) {
        let candidates = Vec::from_iter(options.iter().flatten().cloned().collect::<BTreeSet<_>>());
        let numbers =
            |all: &Vec<_>| all.iter().filter_map(|one| candidates.binary_search(one).ok()).collect();
        (Self::new(options.iter().map(numbers).collect()), candidates)
    }

    /// The accepted candidates and at least one more. `merges` says why some can't be applied together.
    pub(crate) fn next(&mut self, merges: &mut dyn FnMut(&Set) -> Result<(), String>) -> Option<Set> {
        self.explain();
        let (mut trial, mut conflicts) = (self.accepted.clone(), BTreeMap::new());
        // A fix whose candidate conflicts gets its next one, in the same build.
        loop {
            let (size, mut found) = (trial.len(), BTreeMap::new());
            let pending = self.pending(&trial, &conflicts);
            for &candidate in pending.intersection(&self.preferred).chain(pending.difference(&self.preferred))
            {
                if self.must_wait(candidate, &trial) {
                    continue;
                }
                trial.insert(candidate);
                if let Err(why) = merges(&trial) {
                    trial.remove(&candidate);
                    found.insert(candidate, why);
                }
            }
            if trial.len() > size {
                // The added candidates may resolve them.
                conflicts.clear();
            } else if found.is_empty() {
                break;
            } else {
                conflicts.extend(found);
            }
        }
        if trial == self.accepted {
            self.conflicting.extend(conflicts.keys());
            self.refused.extend(conflicts);
            return None;
        }
        Some(trial)
    }

    /// A trial without failures is accepted.
    pub(crate) fn report(&mut self, trial: &Set, failures: Vec<Failure>) {
        if failures.is_empty() {
            self.accepted.clone_from(trial);
        }
        self.unexplained.extend(failures);
    }

    /// Refuses an accepted candidate. The others may have passed only together with it.
    pub(crate) fn reject(&mut self, candidate: usize, why: String) {
        self.refused.insert(candidate, why);
        self.accepted.clear();
    }

    /// Starts again without the `held` candidates, and returns the accepted ones. The refusals stay.
    pub(crate) fn restart(&mut self, held: Set) -> Set {
        self.held = held;
        std::mem::take(&mut self.accepted)
    }

    /// Whether a trial may have this candidate now.
    fn is_open(&self, candidate: usize) -> bool {
        !self.refused.contains_key(&candidate) && !self.held.contains(&candidate)
    }

    /// Refuses a candidate without a trial of its own, unless it has passed one.
    pub(crate) fn rule_out(&mut self, candidate: usize, why: &str) {
        if !self.accepted.contains(&candidate) {
            self.refused.entry(candidate).or_insert_with(|| why.to_owned());
        }
    }

    /// Forgets the refusals for these reasons in each fix that has no other candidate left, and returns those candidates.
    /// They may resolve earlier conflicts. `planned` is the next trial without them.
    pub(crate) fn retry(&mut self, planned: &Set, reasons: &BTreeSet<String>) -> Set {
        // Any other candidate is refused, or conflicts with the planned ones.
        let is_left = |option: &usize| {
            planned.contains(option)
                || !self.refused.contains_key(option)
                    && (self.held.contains(option) || self.must_wait(*option, planned))
        };
        let lost = self.options.iter().filter(|all| !all.iter().any(is_left)).flatten().copied();
        let again = lost.filter(|option| self.refused.get(option).is_some_and(|why| reasons.contains(why)));
        let again = &again.collect() - &self.retried;
        if !again.is_empty() {
            let conflicting = std::mem::take(&mut self.conflicting);
            self.refused.retain(|option, _| !again.contains(option) && !conflicting.contains(option));
            self.retried.extend(&again);
        }
        again
    }

    /// The members of a trial that have passed no earlier one.
    pub(crate) fn untried(&self, trial: &Set) -> Set {
        trial - &self.accepted
    }

    /// The accepted candidate of a fix, or the reasons against all of them.
    pub(crate) fn result(&self, fix: usize) -> Result<usize, String> {
        let options = self.options[fix].iter();
        options.clone().copied().find(|option| self.accepted.contains(option)).ok_or_else(|| {
            let mut seen = BTreeSet::new();
            let reasons =
                options.filter_map(|option| self.refused.get(option)).filter(|why| seen.insert(*why));
            reasons.map(String::as_str).collect::<Vec<_>>().join("; and ")
        })
    }

    /// Whether a trial has enough suspects of a candidate's failure: half of those to which it has been narrowed.
    fn must_wait(&self, candidate: usize, trial: &Set) -> bool {
        let all = || self.unexplained.iter().map(|failure| &failure.suspects);
        all().filter(|suspects| suspects.contains_key(&candidate)).any(|suspects| {
            let narrower = all().filter(|others| others.keys().all(|other| suspects.contains_key(other)));
            let half = narrower.map(|others| others.len() / 2).min().unwrap_or(0);
            suspects.keys().filter(|suspect| trial.contains(suspect)).count() >= half.max(1)
        })
    }

    /// The best remaining candidate of each fix that a trial lacks.
    fn pending(&self, trial: &Set, conflicts: &BTreeMap<usize, String>) -> Set {
        let is_left = |option: &usize| self.is_open(*option) && !conflicts.contains_key(option);
        let open = self.options.iter().filter(|all| all.iter().all(|option| !trial.contains(option)));
        open.filter_map(|all| all.iter().copied().find(is_left)).collect()
    }

    /// Refuses the remaining suspects of a failure if all of them must fail, whichever is the cause.
    fn explain(&mut self) {
        for Failure { suspects, why } in &mut self.unexplained {
            suspects.retain(|suspect, _| !self.accepted.contains(suspect));
            let with_each = suspects.iter().map(|(cause, others)| others | &[*cause].into());
            let doomed = with_each.reduce(|all, next| &all & &next).unwrap_or_default();
            if suspects.keys().all(|suspect| doomed.contains(suspect)) {
                for candidate in doomed {
                    self.refused.entry(candidate).or_insert_with(|| why.clone());
                }
            }
        }
        self.unexplained
            .retain(|failure| failure.suspects.keys().all(|suspect| !self.refused.contains_key(suspect)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the number of builds. `suspects` gets the new candidates of a trial, and one of them that is bad.
    fn run(search: &mut Search, bad: &Set, suspects: fn(&Set, usize) -> Set) -> usize {
        let mut builds = 0;
        while let Some(trial) = search.next(&mut |_| Ok(())) {
            builds += 1;
            let failure = |cause: &usize| Failure {
                suspects: suspects(&search.untried(&trial), *cause)
                    .into_iter()
                    .map(|one| (one, Set::new()))
                    .collect(),
                why: "bad".to_owned(),
            };
            let failures: Vec<_> = trial.intersection(bad).map(failure).collect();
            search.report(&trial, failures);
        }
        builds
    }

    #[test]
    fn a_refused_fix_never_blocks_another() {
        let options: Vec<_> = (0..4).map(|fix| vec![fix, fix + 4]).collect();
        for pattern in 0..1 << 8 {
            let bad: Set = (0..8).filter(|bit| pattern >> bit & 1 == 1).collect();
            let [mut exact, mut blind] = [(); 2].map(|()| Search::new(options.clone()));
            assert!(run(&mut exact, &bad, |_, cause| [cause].into()) <= 3);
            run(&mut blind, &bad, |all, _| all.clone());
            for (fix, all) in options.iter().enumerate() {
                let best = all.iter().copied().find(|option| !bad.contains(option));
                assert_eq!([exact.result(fix).ok(), blind.result(fix).ok()], [best; 2], "{bad:?}");
            }
        }
    }

    #[test]
    fn an_unknown_cause_is_found_by_halves() {
        for bad in 0..32 {
            let mut search = Search::new((0..32).map(|fix| vec![fix]).collect());
            assert!(run(&mut search, &[bad].into(), |all, _| all.clone()) <= 7, "{bad}");
        }
    }

    #[test]
    fn suspects_with_the_same_refused_edit_need_no_further_build() {
        let (mut search, both) = (Search::new(vec![vec![0], vec![1]]), Set::from([0, 1]));
        let suspects = [(0, both.clone()), (1, both.clone())].into();
        search.report(&both, vec![Failure { suspects, why: "bad".to_owned() }]);
        assert_eq!(search.next(&mut |_| Ok(())), None);
    }

    #[test]
    fn held_candidates_meet_only_the_survivors_of_the_others() {
        let mut search = Search { held: [2].into(), ..Search::new(vec![vec![0, 1], vec![2]]) };
        assert_eq!(run(&mut search, &[0].into(), |_, cause| [cause].into()), 2);
        assert_eq!(search.restart(Set::new()), [1].into());
        assert_eq!(search.next(&mut |_| Ok(())), Some([1, 2].into()));
    }

    #[test]
    fn only_a_fix_without_another_candidate_is_retried_and_only_once() {
        let (mut search, reasons) =
            (Search::new(vec![vec![0, 3], vec![1, 4], vec![2, 5]]), ["wait".to_owned()].into());
        for (candidate, why) in [(0, "wait"), (1, "wait"), (2, "bad"), (5, "bad")] {
            search.rule_out(candidate, why);
        }
        let merges = &mut |trial: &Set| if trial.contains(&4) { Err(String::new()) } else { Ok(()) };
        let planned = search.next(merges).unwrap();
        assert_eq!(search.retry(&planned, &reasons), [1].into());
        assert_eq!(search.next(merges), Some([1, 3].into()));
        search.rule_out(1, "wait");
        assert_eq!(search.retry(&planned, &reasons), Set::new());
    }

    #[test]
    fn conflicts_cost_no_build() {
        let mut search = Search::new(vec![vec![0, 3], vec![1, 4], vec![2]]);
        let merges = &mut |trial: &Set| if trial.first() < Some(&2) { Err(String::new()) } else { Ok(()) };
        assert_eq!(search.next(merges), Some([2, 3, 4].into()));
    }

    #[test]
    fn a_preferred_candidate_wins_a_conflict() {
        let mut search = Search { preferred: [1].into(), ..Search::new(vec![vec![0, 2], vec![1]]) };
        let merges =
            &mut |trial: &Set| if trial.is_superset(&[0, 1].into()) { Err(String::new()) } else { Ok(()) };
        assert_eq!(search.next(merges), Some([1, 2].into()));
    }

    #[test]
    fn a_conflict_waits_for_the_change_that_resolves_it() {
        let mut search = Search::new(vec![vec![0], vec![1], vec![2]]);
        let merges = &mut |trial: &Set| {
            let conflicts = trial.contains(&2) || trial.contains(&0) && !trial.contains(&1);
            if conflicts { Err("conflict".to_owned()) } else { Ok(()) }
        };
        while let Some(trial) = search.next(merges) {
            search.report(&trial, Vec::new());
        }
        assert_eq!([0, 1, 2].map(|fix| search.result(fix)), [Ok(0), Ok(1), Err("conflict".to_owned())]);
    }
}
