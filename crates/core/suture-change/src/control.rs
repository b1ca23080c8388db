//! Control dependence within one iteration of a loop, for the control flow graph of any engine.

use std::collections::BTreeSet;

use petgraph::algo::dominators::{Dominators, simple_fast};
use petgraph::graph::{DiGraph, NodeIndex};

/// The rest of a loop's iteration, from one step on. Paths that leave the loop are ignored.
#[derive(Debug)]
pub struct Iteration<'g> {
    next: &'g [Vec<usize>],
    /// The first step and its dominators. Reaching any of them begins the next iteration.
    pub starts: BTreeSet<usize>,
    post_dominators: Dominators<NodeIndex<usize>>,
}

impl<'g> Iteration<'g> {
    /// `next` has the successors of each step.
    pub fn new(next: &'g [Vec<usize>], entry: usize, first: usize) -> Self {
        let end = next.len();
        let edges = || {
            let all = next.iter().enumerate().flat_map(|(from, all)| all.iter().map(move |to| (from, *to)));
            all.chain([(end, end)])
        };
        let forward = simple_fast(&DiGraph::<(), (), usize>::from_edges(edges()), entry.into());
        let starts: BTreeSet<_> = forward
            .dominators(first.into())
            .into_iter()
            .flatten()
            .map(NodeIndex::index)
            .chain([first])
            .collect();
        let reversed = edges().map(|(from, to)| (if starts.contains(&to) { end } else { to }, from));
        let post_dominators = simple_fast(&DiGraph::<(), (), usize>::from_edges(reversed), end.into());
        Self { next, starts, post_dominators }
    }

    /// The steps between a branch and the place where its paths meet again.
    pub fn controlled_by(&self, branch: usize) -> BTreeSet<usize> {
        let join = |step: usize| self.post_dominators.immediate_dominator(step.into()).map(NodeIndex::index);
        let is_inside = |step: &usize| {
            Some(*step) != join(branch) && join(*step).is_some() && !self.starts.contains(step)
        };
        let next = |step: usize| self.next[step].iter().copied().filter(is_inside);
        crate::paths::reach(next(branch), usize::MAX, next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_branch_controls_what_it_can_skip_without_leaving_the_loop() {
        // Step 1 is an `if` with an `else`, 4 is a `break`, and 5 is a `continue`.
        let next = [vec![1], vec![2, 3], vec![4], vec![4], vec![5, 8], vec![0, 6], vec![7], vec![0], vec![]];
        let iteration = Iteration::new(&next, 0, 0);
        let found = [1, 4, 5].map(|branch| Vec::from_iter(iteration.controlled_by(branch)));
        assert_eq!(found, [vec![2, 3], vec![], vec![6, 7]]);
    }
}
