//! Finds the order in which one call, or one round of a loop, runs some instructions.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use super::{Paths, reached};

/// More steps in a row count as a loop.
const REPEATS_MAX: usize = 8;

impl Paths {
    /// Whether one instruction can run after another.
    pub fn follows(&self, earlier: usize, later: usize) -> bool {
        !self.following(&[earlier], &[later], &[]).is_empty()
    }

    /// Those of the instructions that can run after another of them, in one round of the loops around all of them.
    pub fn successive(&self, sites: &[usize]) -> Vec<usize> {
        let mut headers = self.headers(sites);
        headers.retain(|header| sites.iter().all(|at| self.headers(&[*at]).contains(header)));
        self.following(sites, sites, &headers)
    }

    /// Whether only one version can run an instruction of the second group after one of the first.
    /// One that belongs to a new check doesn't count.
    pub fn is_reordered(&self, was: [&[usize]; 2], new: &Self, is: [&[usize]; 2]) -> bool {
        // A call stands for all stores of its callee, whose order is unknown.
        let is_unknown = |[first, second]: [&[usize]; 2]| {
            first.is_empty() || second.is_empty() || first.iter().any(|at| second.contains(at))
        };
        if is_unknown(was) || is_unknown(is) {
            return false;
        }
        let [before, after] = [(self, was), (new, is)]
            .map(|(paths, [first, second])| paths.following(first, second, &paths.headers(first)));
        let rejects = || is[1].len() > was[1].len() && new.are_checked(self, &after);
        before.is_empty() != after.is_empty() && (after.is_empty() || !rejects())
    }

    /// Whether a call or a store that only came after these instructions now only comes before them, or the reverse.
    pub fn is_swapped(&self, was: &[usize], new: &Self, is: &[usize]) -> bool {
        let [[earlier, later], [now_earlier, now_later]] = [self.work_around(was), new.work_around(is)];
        !earlier.is_disjoint(&now_later) || !later.is_disjoint(&now_earlier)
    }

    /// The work that can only run before some instructions, and that which can only run after them.
    fn work_around(&self, sites: &[usize]) -> [BTreeSet<u64>; 2] {
        let [earlier, later] = [(&self.previous, Ordering::Less), (&self.next, Ordering::Greater)].map(
            |(edges, order)| -> BTreeSet<_> {
                let found = reached(
                    edges,
                    sites.iter().flat_map(|at| &edges[self.block_of[*at]]).copied().collect(),
                    |_| true,
                );
                let is_beside = |at: usize| {
                    sites.iter().any(|own| self.block_of[*own] == self.block_of[at] && at.cmp(own) == order)
                };
                self.work
                    .iter()
                    .filter(|(at, _)| found[self.block_of[*at]] || is_beside(*at))
                    .map(|(_, work)| *work)
                    .collect()
            },
        );
        [&earlier - &later, &later - &earlier]
    }

    /// Groups instructions by how many of them can run earlier in the same round.
    pub(super) fn turns(&self, sites: &[usize]) -> Vec<Vec<usize>> {
        let stages = self.stages(sites, &self.headers(sites));
        let turn = |(number, stage): (usize, &Vec<usize>)| -> Vec<_> {
            stage
                .iter()
                .copied()
                .filter(|at| stages.get(number + 1).is_none_or(|next| !next.contains(at)))
                .collect()
        };
        stages.iter().enumerate().map(turn).filter(|turn| !turn.is_empty()).collect()
    }

    /// These instructions, then those that can follow one of them before one of the blocks `ends`, and so on.
    pub(super) fn stages(&self, sites: &[usize], ends: &[usize]) -> Vec<Vec<usize>> {
        let all =
            std::iter::successors(Some(sites.to_vec()), |earlier| Some(self.following(earlier, sites, ends)));
        all.take_while(|stage| !stage.is_empty()).take(REPEATS_MAX).collect()
    }

    fn following(&self, earlier: &[usize], sites: &[usize], ends: &[usize]) -> Vec<usize> {
        let starts = earlier
            .iter()
            .flat_map(|at| &self.next[self.block_of[*at]])
            .filter(|block| !ends.contains(block));
        let after = reached(&self.next, starts.copied().collect(), |(block, side)| {
            !ends.contains(&self.next[block][side])
        });
        let follows = |at: &usize| {
            after[self.block_of[*at]]
                || earlier.iter().any(|one| one < at && self.block_of[*one] == self.block_of[*at])
        };
        sites.iter().copied().filter(follows).collect()
    }
}
