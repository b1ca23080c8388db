//! Searches in graphs.

use std::collections::BTreeSet;

use super::Edge;

/// The nodes within `depth` edges of the first ones, which are included.
pub fn reach<T: Copy + Ord, I: IntoIterator<Item = T>>(
    first: impl IntoIterator<Item = T>,
    depth: usize,
    mut next: impl FnMut(T) -> I,
) -> BTreeSet<T> {
    let mut found: BTreeSet<T> = first.into_iter().collect();
    let mut level: Vec<T> = found.iter().copied().collect();
    for _ in 0..depth {
        level = level.into_iter().flat_map(&mut next).filter(|node| found.insert(*node)).collect();
        if level.is_empty() {
            break;
        }
    }
    found
}

/// The nearest node that `is_goal` accepts, at any depth.
pub fn nearest<T: Copy + Ord>(
    first: Vec<T>,
    is_goal: impl Fn(T) -> bool,
    next: impl Fn(T) -> Vec<T>,
) -> Option<T> {
    let mut found = None;
    reach(first, usize::MAX, |node| {
        found = found.or_else(|| is_goal(node).then_some(node));
        if found.is_some() { Vec::new() } else { next(node) }
    });
    found
}

/// For each node, whether open edges lead there from the nodes in `open`.
pub fn reached(edges: &[Vec<usize>], mut open: Vec<usize>, is_open: impl Fn(Edge) -> bool) -> Vec<bool> {
    let mut found = vec![false; edges.len()];
    while let Some(at) = open.pop() {
        if !std::mem::replace(&mut found[at], true) {
            for (side, to) in edges[at].iter().enumerate() {
                if !found[*to] && is_open((at, side)) {
                    open.push(*to);
                }
            }
        }
    }
    found
}
