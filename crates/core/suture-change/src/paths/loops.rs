//! Finds the loops of a function, and what decides how often they run an instruction.

use std::collections::BTreeMap;

use super::{Edge, Paths, reached};

pub(super) struct Loop {
    header: usize,
    /// The blocks that jump back to the header.
    latches: Vec<usize>,
    /// For each block, whether it is in the loop.
    body: Vec<bool>,
}

impl Paths {
    /// Whether a loop has another bound in the `new` version, or goes on after these instructions in only one version.
    pub(super) fn has_other_rounds(&self, was: &[usize], new: &Self, is: &[usize]) -> bool {
        let (before, after) = (self.headers(was), new.headers(is));
        // A loop that starts with a switch is a state machine. If it now returns earlier, the next call resumes it.
        let stops = after.is_empty() && before.iter().any(|header| self.next[*header].len() <= 2);
        was.len() == is.len() && (stops || before.is_empty() && !after.is_empty())
            || !self.retested(&self.bounds(was), new, &new.bounds(is)).is_empty()
    }

    /// Whether one call or one round runs another number of these instructions.
    pub(super) fn has_other_repeats(&self, was: &[usize], new: &Self, is: &[usize]) -> bool {
        self.stages(was, &[]).len() != new.stages(is, &[]).len()
            || self.repeats_in_round(was).zip(new.repeats_in_round(is)).is_some_and(|(old, own)| old != own)
    }

    /// The edges that end the loops which run one of these instructions in every round.
    fn bounds(&self, sites: &[usize]) -> Vec<Edge> {
        let (targets, mut found) = (self.blocks(sites), Vec::new());
        for Loop { header, latches, body } in self.loops_around(sites) {
            let idle =
                reached(&self.next, vec![*header], |(block, _)| body[block] && !targets.contains(&block));
            if latches.iter().all(|latch| targets.contains(latch) || !idle[*latch]) {
                // The other ways out are checks within a round.
                let ends = |&(block, side): &Edge| {
                    (block == *header || latches.contains(&block)) && !body[self.next[block][side]]
                };
                found.extend(self.conditions.keys().copied().filter(ends));
            }
        }
        found
    }

    /// How many of these instructions one round can run. `None` unless they share a loop.
    fn repeats_in_round(&self, sites: &[usize]) -> Option<usize> {
        self.loops_around(sites).find(|one| sites.iter().all(|at| one.body[self.block_of[*at]]))?;
        Some(self.stages(sites, &self.headers(sites)).len())
    }

    /// The first blocks of the loops around these instructions.
    pub(super) fn headers(&self, sites: &[usize]) -> Vec<usize> {
        self.loops_around(sites).map(|one| one.header).collect()
    }

    pub(super) fn is_looped(&self, block: usize) -> bool {
        self.loops().iter().any(|one| one.body[block])
    }

    fn loops_around<'a>(&'a self, sites: &'a [usize]) -> impl Iterator<Item = &'a Loop> {
        self.loops().iter().filter(|one| sites.iter().any(|at| one.body[self.block_of[*at]]))
    }

    fn loops(&self) -> &[Loop] {
        self.loops.get_or_init(|| {
            let with_body = |(header, latches): (usize, Vec<usize>)| {
                let after = reached(&self.next, vec![header], |_| true);
                let is_inside = |(block, side): Edge| block != header && after[self.previous[block][side]];
                Loop { header, body: reached(&self.previous, latches.clone(), is_inside), latches }
            };
            self.back_edges().into_iter().map(with_body).collect()
        })
    }

    /// The latches of each header, by a depth-first search.
    fn back_edges(&self) -> BTreeMap<usize, Vec<usize>> {
        let (mut found, mut path) = (BTreeMap::<_, Vec<_>>::new(), vec![(self.entry, 0)]);
        let mut is_on_path = vec![None; self.next.len()];
        while let Some((block, side)) = path.pop() {
            is_on_path[block] = Some(side < self.next[block].len());
            let Some(&to) = self.next[block].get(side) else { continue };
            path.push((block, side + 1));
            match is_on_path[to] {
                None => path.push((to, 0)),
                Some(true) => found.entry(to).or_default().push(block),
                Some(false) => {}
            }
        }
        found
    }
}
