//! Finds the largest set of fixes that can go live together, for Go programs, jars and series of patches.
//!
//! Each fix has *candidates*: source changes that may contain it. A *trial* is a build with some of them. The results of trials
//! go in, and the next trial or the final choice comes out. The first trial has all fixes, and each failure narrows down its cause.
#![forbid(unsafe_code)]

use std::collections::{BTreeMap, BTreeSet};

/// Candidates by their numbers. One with a lower number is applied first.
pub type Set = BTreeSet<usize>;

/// What keeps a candidate from going live.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    /// It doesn't merge.
    Conflict,
    /// It doesn't build.
    Build,
    /// A running process can't take it, or wouldn't be protected by it.
    Comparison,
    /// It must wait for the threads in this function.
    Wait(String),
    /// Nothing shows that it has the whole fix.
    Unconfirmed,
    /// It fails a test of upstream.
    Test,
}

impl Obstacle {
    /// A refusal with this explanation.
    pub fn because(self, why: impl Into<String>) -> Refusal {
        Refusal { obstacle: self, why: why.into() }
    }
}

/// Why a candidate is refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// Decisions depend on this alone.
    pub obstacle: Obstacle,
    /// The explanation for people.
    pub why: String,
}

/// A failed trial, which one of its suspects has caused.
#[derive(Debug)]
pub struct Failure {
    /// Each suspect, with the other candidates that must fail if it is the cause.
    pub suspects: BTreeMap<usize, Set>,
    /// What the cause is refused for.
    pub refusal: Refusal,
}

/// The state of a search.
#[derive(Debug, Default)]
pub struct Search {
    /// For each fix, its candidates from the best to the worst.
    options: Vec<Vec<usize>>,
    /// They enter a trial first, so a conflict refuses the other side.
    pub preferred: Set,
    /// They stay out of the trials for now.
    pub held: Set,
    accepted: Set,
    refused: BTreeMap<usize, Refusal>,
    /// The candidates that are refused for one fix only, after the number of that fix.
    disqualified: BTreeMap<(usize, usize), Refusal>,
    /// They have had their one [`Self::retry`].
    retried: Set,
    /// A trial has at most half of the suspects of each.
    unexplained: Vec<Failure>,
}

impl Search {
    /// Takes the candidates of each fix, the best first.
    pub fn new(options: Vec<Vec<usize>>) -> Self {
        Self { options, ..Self::default() }
    }

    /// The same for candidates without numbers. Returns the distinct ones, in the order of their numbers.
    pub fn among<C: Clone + Ord>(options: &[Vec<C>]) -> (Self, Vec<C>) {
        let candidates = Vec::from_iter(options.iter().flatten().cloned().collect::<BTreeSet<_>>());
        let numbers =
            |all: &Vec<_>| all.iter().filter_map(|one| candidates.binary_search(one).ok()).collect();
        (Self::new(options.iter().map(numbers).collect()), candidates)
    }

    /// The accepted candidates and at least one more. `merges` says why some can't be applied together.
    pub fn next(&mut self, merges: &mut dyn FnMut(&Set) -> Result<(), String>) -> Option<Set> {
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
                    found.insert(candidate, Obstacle::Conflict.because(why));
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
            self.refused.extend(conflicts);
            return None;
        }
        Some(trial)
    }

    /// A trial without failures is accepted.
    pub fn report(&mut self, trial: &Set, failures: Vec<Failure>) {
        if failures.is_empty() {
            self.accepted.clone_from(trial);
        }
        self.unexplained.extend(failures);
    }

    /// Refuses a candidate, even an accepted one. The others may have passed only together with it.
    pub fn reject(&mut self, candidate: usize, refusal: Refusal) {
        self.refused.insert(candidate, refusal);
        if self.accepted.contains(&candidate) {
            self.accepted.clear();
        }
    }

    /// Refuses a candidate for one fix. It stays for the others that have chosen it.
    pub fn disqualify(&mut self, fix: usize, candidate: usize, refusal: Refusal) {
        self.disqualified.insert((fix, candidate), refusal);
        let is_chosen = self.choices(&self.accepted).values().any(|chosen| *chosen == candidate);
        if self.accepted.contains(&candidate) && !is_chosen {
            self.accepted.clear();
        }
    }

    /// Gives a fix another candidate, which comes right after one that it has.
    pub fn offer(&mut self, fix: usize, after: usize, candidate: usize) {
        let all = &mut self.options[fix];
        if !all.contains(&candidate) {
            all.insert(all.iter().position(|one| *one == after).map_or(all.len(), |at| at + 1), candidate);
        }
    }

    /// Gives a fix back the candidates that were unconfirmed.
    pub fn allow_unconfirmed(&mut self, fix: usize) {
        self.disqualified
            .retain(|(own, _), refusal| *own != fix || refusal.obstacle != Obstacle::Unconfirmed);
    }

    /// Starts again without the `held` candidates, and returns the accepted ones. The refusals stay.
    pub fn restart(&mut self, held: Set) -> Set {
        self.held = held;
        std::mem::take(&mut self.accepted)
    }

    /// Whether a trial may have this candidate now.
    fn is_open(&self, candidate: usize) -> bool {
        !self.refused.contains_key(&candidate) && !self.held.contains(&candidate)
    }

    /// Refuses a candidate without a trial of its own, unless it has passed one.
    pub fn rule_out(&mut self, candidate: usize, refusal: &Refusal) {
        if !self.accepted.contains(&candidate) {
            self.refused.entry(candidate).or_insert_with(|| refusal.clone());
        }
    }

    /// Forgets the refusals that `may_pass` in each fix that has no other candidate left, and returns those candidates.
    /// They may resolve earlier conflicts. `planned` is the next trial without them.
    pub fn retry(&mut self, planned: &Set, may_pass: &dyn Fn(&Obstacle) -> bool) -> Set {
        // Any other candidate is refused, or conflicts with the planned ones.
        let is_left = |option: &usize| {
            planned.contains(option)
                || !self.refused.contains_key(option)
                    && (self.held.contains(option) || self.must_wait(*option, planned))
        };
        let lost = self.qualified().filter(|all| !all.iter().any(is_left)).flatten();
        let again =
            lost.filter(|option| self.refused.get(option).is_some_and(|refusal| may_pass(&refusal.obstacle)));
        let again = &again.collect() - &self.retried;
        if !again.is_empty() {
            self.refused
                .retain(|option, refusal| !again.contains(option) && refusal.obstacle != Obstacle::Conflict);
            self.retried.extend(&again);
        }
        again
    }

    /// The members of a trial that have passed no earlier one.
    pub fn untried(&self, trial: &Set) -> Set {
        trial - &self.accepted
    }

    /// The candidates of the last trial that has passed.
    pub fn accepted(&self) -> &Set {
        &self.accepted
    }

    /// The best candidate of each fix that has one in a trial.
    pub fn choices(&self, trial: &Set) -> BTreeMap<usize, usize> {
        let best =
            |(fix, all): (usize, Vec<usize>)| Some((fix, all.into_iter().find(|one| trial.contains(one))?));
        self.qualified().enumerate().filter_map(best).collect()
    }

    /// The accepted candidate of a fix, or the distinct refusals of all of them.
    pub fn result(&self, fix: usize) -> Result<usize, Vec<&Refusal>> {
        self.choices(&self.accepted).remove(&fix).ok_or_else(|| {
            let mut seen = BTreeSet::new();
            let all = self.refusals(fix).into_iter().map(|(_, refusal)| refusal);
            all.filter(|refusal| seen.insert(&refusal.why)).collect()
        })
    }

    /// The refused candidates of a fix, the best first.
    pub fn refusals(&self, fix: usize) -> Vec<(usize, &Refusal)> {
        let refusal =
            |one: &usize| Some((*one, self.refused.get(one).or(self.disqualified.get(&(fix, *one)))?));
        self.options[fix].iter().filter_map(refusal).collect()
    }

    /// The candidates of each fix that are not disqualified.
    fn qualified(&self) -> impl Iterator<Item = Vec<usize>> {
        self.options.iter().enumerate().map(|(fix, all)| {
            all.iter().copied().filter(|one| !self.disqualified.contains_key(&(fix, *one))).collect()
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
    fn pending(&self, trial: &Set, conflicts: &BTreeMap<usize, Refusal>) -> Set {
        let is_left = |option: &usize| self.is_open(*option) && !conflicts.contains_key(option);
        let open = self.qualified().filter(|all| all.iter().all(|option| !trial.contains(option)));
        open.filter_map(|all| all.iter().copied().find(is_left)).collect()
    }

    /// Refuses the remaining suspects of a failure if all of them must fail, whichever is the cause.
    fn explain(&mut self) {
        for Failure { suspects, refusal } in &mut self.unexplained {
            suspects.retain(|suspect, _| !self.accepted.contains(suspect));
            let with_each = suspects.iter().map(|(cause, others)| others | &[*cause].into());
            let doomed = with_each.reduce(|all, next| &all & &next).unwrap_or_default();
            if suspects.keys().all(|suspect| doomed.contains(suspect)) {
                for candidate in doomed {
                    self.refused.entry(candidate).or_insert_with(|| refusal.clone());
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
                refusal: Obstacle::Build.because("bad"),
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
        search.report(&both, vec![Failure { suspects, refusal: Obstacle::Build.because("bad") }]);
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
        let mut search = Search::new(vec![vec![0, 3], vec![1, 4], vec![2, 5]]);
        let [wait, bad] =
            &[Obstacle::Wait("serve".into()), Obstacle::Build].map(|obstacle| obstacle.because(""));
        let reasons = |obstacle: &Obstacle| *obstacle == wait.obstacle;
        for (candidate, why) in [(0, wait), (1, wait), (2, bad), (5, bad)] {
            search.rule_out(candidate, why);
        }
        let merges = &mut |trial: &Set| if trial.contains(&4) { Err(String::new()) } else { Ok(()) };
        let planned = search.next(merges).unwrap();
        assert_eq!(search.retry(&planned, &reasons), [1].into());
        assert_eq!(search.next(merges), Some([1, 3].into()));
        search.rule_out(1, wait);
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
        assert_eq!(
            [0, 1, 2].map(|fix| search.result(fix)),
            [Ok(0), Ok(1), Err(vec![&Obstacle::Conflict.because("conflict")])]
        );
    }

    #[test]
    fn a_candidate_that_one_fix_loses_stays_only_for_another() {
        let mut search = Search::new(vec![vec![0], vec![0, 1]]);
        let mut after = |change: &dyn Fn(&mut Search)| {
            change(&mut search);
            run(&mut search, &Set::new(), |all, _| all.clone());
            ([0, 1].map(|fix| search.result(fix).ok()), search.accepted.len())
        };
        let unconfirmed = || Obstacle::Unconfirmed.because("");
        assert_eq!(after(&|search| search.disqualify(0, 0, unconfirmed())), ([None, Some(0)], 1));
        assert_eq!(after(&|search| search.disqualify(1, 0, unconfirmed())), ([None, Some(1)], 1));
        assert_eq!(after(&|search| search.allow_unconfirmed(0)), ([Some(0), Some(1)], 2));
    }
}
