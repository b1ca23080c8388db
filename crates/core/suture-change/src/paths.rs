//! Compares the conditions under which two versions of a function make a store or a call.
//!
//! The *guards* of some instructions are the sides of branches that make one of them inevitable. Every path to them
//! passes a guard, so a path of the other version that passes none is new.

mod loops;
mod order;
mod search;

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

use self::loops::Loop;
pub use self::search::{nearest, reach, reached};

/// One side of a branch. Its fingerprints are the same in all builds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Condition {
    /// The value that is tested. `None` for one that can't be told from others, such as a position in a loop.
    pub subject: Option<u64>,
    /// The constant with which it is compared, and the outcome.
    pub test: u64,
    /// False if the fingerprint of the subject also depends on how a compiler arranges other paths.
    pub is_exact: bool,
}

/// An instruction with several successors.
pub struct Branch {
    /// Its position.
    pub at: usize,
    /// A condition for each successor.
    pub sides: Vec<Condition>,
    /// Its description for the case that those are inexact.
    pub operations: Operations,
}

/// Fingerprints of a test and of the operations before it, in any order.
#[derive(Debug, Clone, Copy)]
pub struct Operations {
    /// Those up to a call, or to where paths merge.
    pub direct: u64,
    /// Also those before such a place, which a compiler may rearrange if the fix adds a branch.
    pub merged: u64,
}

/// What a store leaves behind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    /// An added condition on it is a check of input.
    Input,
    /// A reset or a flag.
    Constant,
    /// It also matters how often it runs.
    Sum,
}

/// A block, and the position of one of its successors.
type Edge = (usize, usize);

/// A function, whose instructions are known by their positions.
pub struct Outline<'a> {
    /// For each instruction, those that can run next.
    pub successors: &'a [Vec<usize>],
    /// The first instruction.
    pub entry: usize,
    /// The last ones.
    pub exits: Vec<usize>,
    /// The conditional jumps and the switches.
    pub branches: Vec<Branch>,
    /// The calls and the stores, with fingerprints.
    pub work: Vec<(usize, u64)>,
    /// The instructions that make the results, with fingerprints.
    pub results: Vec<(usize, u64)>,
}

/// The basic blocks of a function.
pub struct Paths {
    block_of: Vec<usize>,
    next: Vec<Vec<usize>>,
    previous: Vec<Vec<usize>>,
    entry: usize,
    exits: Vec<usize>,
    conditions: BTreeMap<Edge, Condition>,
    /// The edges that have each condition.
    edges: BTreeMap<Condition, Vec<Edge>>,
    /// The guards of some blocks, once they were needed.
    guards: RefCell<BTreeMap<BTreeSet<usize>, Vec<Edge>>>,
    /// Those of the branch that ends a block.
    operations: BTreeMap<usize, Operations>,
    loops: OnceCell<Vec<Loop>>,
    work: Vec<(usize, u64)>,
    results: Vec<(usize, u64)>,
}

impl Paths {
    /// Takes time in proportion to the length of the function.
    pub fn new(outline: Outline<'_>) -> Self {
        let Outline { successors, entry, exits, branches, work, results } = outline;
        let ways_in = reversed(successors);
        let (mut block_of, mut ends) = (Vec::new(), Vec::new());
        for (at, from) in ways_in.iter().enumerate() {
            if at != entry && matches!(from[..], [only] if only + 1 == at && successors[only].len() == 1) {
                ends.pop();
            }
            block_of.push(ends.len());
            ends.push(at);
        }
        let blocks = |sites: &[usize]| sites.iter().map(|at| block_of[*at]).collect::<Vec<_>>();
        let next: Vec<_> = ends.iter().map(|end| blocks(&successors[*end])).collect();
        let (mut conditions, mut edges) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
        let operations = branches.iter().map(|branch| (block_of[branch.at], branch.operations)).collect();
        let (loops, guards) = (OnceCell::new(), RefCell::default());
        for Branch { at, sides, .. } in branches {
            for (side, condition) in sides.into_iter().enumerate() {
                conditions.insert((block_of[at], side), condition);
                edges.entry(condition).or_default().push((block_of[at], side));
            }
        }
        let (previous, entry, exits) =
            (reversed(&next), block_of.get(entry).copied().unwrap_or(0), blocks(&exits));
        Self {
            block_of,
            next,
            previous,
            entry,
            exits,
            conditions,
            edges,
            guards,
            operations,
            loops,
            work,
            results,
        }
    }

    /// Whether the `new` version runs the instructions `is` in other cases than this one runs their equivalents `was`.
    /// Input that a new or changed check rejects doesn't count.
    pub fn differs(&self, was: &[usize], new: &Self, is: &[usize], effect: Effect) -> bool {
        if was.is_empty() || is.is_empty() {
            return false;
        }
        // An instruction that always runs hides the guards of the others, so each in a row is compared alone too.
        let is_hidden = || {
            let (before, after) = (self.turns(was), new.turns(is));
            before.len() > 1
                && before.len() == after.len()
                && before.iter().zip(&after).any(|(was, is)| self.has_other_guards(was, new, is, effect))
        };
        self.has_other_guards(was, new, is, effect)
            || effect == Effect::Sum && is.len() != was.len() && self.has_other_repeats(was, new, is)
            || was.len() > 1 && is_hidden()
    }

    fn has_other_guards(&self, was: &[usize], new: &Self, is: &[usize], effect: Effect) -> bool {
        let (before, after) = (self.nested_guards(was), new.nested_guards(is));
        let has_fewer = is.len() < was.len() || after.first().map(Vec::len) < before.first().map(Vec::len);
        let is_unknown = |edge: &Edge| self.count(&new.conditions[edge]) == 0;
        let added: Vec<_> =
            after.concat().into_iter().filter(is_unknown).map(|edge| new.conditions[&edge]).collect();
        let is_replaced = |edge: &Edge| {
            let old = self.conditions[edge];
            new.count(&old) == 0
                && (old.is_exact && added.iter().all(|one| one.is_exact)
                    || old.subject.is_some() && added.iter().any(|one| one.subject == old.subject))
                && !self.is_check(*edge, was)
        };
        let is_retested = |(old, own): (&Vec<_>, &Vec<_>)| {
            // A parser that searched for a delimiter may now reject input that doesn't start with one.
            let is_demanded = |(block, _): Edge| {
                self.is_looped(block)
                    && after[0].iter().all(|edge| !new.is_looped(edge.0) && new.is_check(*edge, is))
            };
            self.retested(old, new, own)
                .into_iter()
                .any(|edge| !self.is_check(edge, was) && !is_demanded(edge))
        };
        let is_narrowed =
            |edge: &Edge| is_unknown(edge) && new.conditions[edge].is_exact && new.only_selects(*edge, is);
        // Input is kept by another rule, as with a maximum that becomes a minimum.
        let is_reversed = |edge: &Edge| {
            let old = self.conditions[edge];
            old.is_exact
                && new.count(&old) == 0
                && added.iter().any(|one| one.is_exact && one.subject == old.subject)
                && self.only_selects(*edge, was)
        };
        self.recognisable(&before).any(|guards| new.avoids(self, guards, is))
            || (has_fewer || effect != Effect::Input)
                && new.recognisable(&after).any(|guards| self.avoids(new, guards, was))
            || before.iter().flatten().any(is_reversed)
            || effect != Effect::Input
                && (before.iter().flatten().any(is_replaced)
                    || was.len() == is.len() && after.iter().flatten().any(is_narrowed)
                    || before.iter().zip(&after).any(is_retested)
                    || self.has_other_rounds(was, new, is))
    }

    /// The edges among `was` whose places the `new` version has given to other tests, unless all of those are exact.
    fn retested(&self, was: &[Edge], new: &Self, is: &[Edge]) -> Vec<Edge> {
        let is_alike = self.operations.len() == new.operations.len();
        let key = |one: &Operations| if is_alike { one.merged } else { one.direct };
        let lone = |own: &Self, edges: &[Edge], other: &Self, others: &[Edge]| -> Vec<_> {
            let is_lone = |(block, _): &Edge| {
                let is_same = |one: &Operations| key(one) == key(&own.operations[block]);
                let count = |paths: &Self| paths.operations.values().filter(|one| is_same(one)).count();
                !others.iter().any(|(block, _)| is_same(&other.operations[block]))
                    && count(other) < count(own)
            };
            edges.iter().copied().filter(is_lone).collect()
        };
        let (mut gone, come) = (lone(self, was, new, is), lone(new, is, self, was));
        gone.retain(|old| {
            was.len() == is.len()
                && come.iter().any(|own| !(self.conditions[old].is_exact && new.conditions[own].is_exact))
        });
        gone
    }

    /// The guards of some instructions, followed by the guards of those, and so on.
    fn nested_guards(&self, sites: &[usize]) -> Vec<Vec<Edge>> {
        let (mut targets, mut found) = (self.blocks(sites), Vec::new());
        while let guards = self.guards(&targets)
            && !guards.is_empty()
        {
            targets.extend(guards.iter().map(|(block, _)| *block));
            found.push(guards);
        }
        found
    }

    /// The levels of guards that can be found in another build. Outer ones are often those of loops, so they must be exact.
    fn recognisable<'a>(&self, levels: &'a [Vec<Edge>]) -> impl Iterator<Item = &'a Vec<Edge>> {
        levels.iter().enumerate().filter_map(|(level, guards)| {
            let mut conditions = guards.iter().map(|edge| self.conditions[edge]);
            conditions.all(|one| one.is_exact || level == 0).then_some(guards)
        })
    }

    /// Whether this version has the `guards` of the `other` one, but also gets to `sites` without them or a rejection.
    fn avoids(&self, other: &Self, guards: &[Edge], sites: &[usize]) -> bool {
        let conditions: BTreeSet<_> = guards.iter().map(|edge| other.conditions[edge]).collect();
        let targets = self.blocks(sites);
        let gets_there = |rejections: &[Edge]| {
            let own = conditions.iter().filter_map(|one| self.edges.get(one)).flatten();
            let closed: BTreeSet<_> = own.chain(rejections).copied().collect();
            // Guards are near their targets, so a backward search ends soon.
            let is_open = |(to, way): Edge| {
                let from = self.previous[to][way];
                (0..).zip(&self.next[from]).any(|(side, own)| *own == to && !closed.contains(&(from, side)))
            };
            reached(&self.previous, targets.iter().copied().collect(), is_open)[self.entry]
        };
        // A compiler may lead past a test of an unknown subject, so the new path must have a new condition.
        let is_added =
            |edge: &Edge| self.conditions[edge].is_exact && other.count(&self.conditions[edge]) == 0;
        conditions.iter().all(|one| self.count(one) >= other.count(one))
            && gets_there(&[])
            && (conditions.iter().all(|one| one.is_exact || one.subject.is_some())
                || self.guards(&targets).iter().any(is_added))
            && gets_there(
                &self
                    .guards(&targets)
                    .into_iter()
                    .filter(|edge| self.is_new_check(other, *edge, sites))
                    .collect::<Vec<_>>(),
            )
    }

    fn blocks(&self, sites: &[usize]) -> BTreeSet<usize> {
        sites.iter().map(|at| self.block_of[*at]).collect()
    }

    fn count(&self, condition: &Condition) -> usize {
        self.edges.get(condition).map_or(0, Vec::len)
    }

    fn guards(&self, targets: &BTreeSet<usize>) -> Vec<Edge> {
        self.guards.borrow_mut().entry(targets.clone()).or_insert_with(|| self.find_guards(targets)).clone()
    }

    fn find_guards(&self, targets: &BTreeSet<usize>) -> Vec<Edge> {
        let is_target = reached(&self.previous, targets.iter().copied().collect(), |_| false);
        let avoiding = reached(&self.previous, self.exits.clone(), |(block, _)| !is_target[block]);
        let can_avoid = |block: usize| avoiding[block] && !is_target[block];
        if !can_avoid(self.entry) {
            return Vec::new();
        }
        let leading =
            reached(&self.previous, targets.iter().copied().collect(), |(block, _)| !can_avoid(block));
        let is_guard = |edge @ &(block, side): &Edge| {
            let to = self.next[block][side];
            leading[to] && !can_avoid(to) && self.conditions.contains_key(edge)
        };
        let branches = (0..self.next.len()).filter(|block| leading[*block] && can_avoid(*block));
        branches
            .flat_map(|block| (0..self.next[block].len()).map(move |side| (block, side)))
            .filter(is_guard)
            .collect()
    }

    /// The branches that decide last whether some instructions run.
    pub fn tests(&self, sites: &[usize]) -> Vec<usize> {
        let end = |(block, _): Edge| self.block_of.partition_point(|own| *own <= block) - 1;
        self.guards(&self.blocks(sites)).into_iter().map(end).collect()
    }

    /// Whether some instructions depend on a check that the `old` version lacks.
    pub fn are_checked(&self, old: &Self, sites: &[usize]) -> bool {
        self.guards(&self.blocks(sites)).into_iter().any(|edge| self.is_new_check(old, edge, sites))
    }

    fn is_new_check(&self, other: &Self, edge: Edge, sites: &[usize]) -> bool {
        other.count(&self.conditions[&edge]) < self.count(&self.conditions[&edge])
            && self.is_check(edge, sites)
    }

    /// Whether a branch decides on nothing but the instructions at `sites`, and so rejects no request.
    fn only_selects(&self, (branch, _): Edge, sites: &[usize]) -> bool {
        (0..self.next[branch].len()).all(|side| !self.is_check((branch, side), sites))
    }

    /// Whether an edge changes the result, or skips work other than that at `sites`.
    fn is_check(&self, (branch, side): Edge, sites: &[usize]) -> bool {
        let mut others = self.next[branch].clone();
        let ways = [vec![others.remove(side)], others]
            .map(|starts| reached(&self.next, starts, |(block, _)| block != branch));
        let [[work, other_work], [results, other_results]] = [&self.work, &self.results].map(|all| {
            ways.each_ref().map(|side| -> BTreeSet<_> {
                let found = all.iter().filter(|(at, _)| {
                    side[self.block_of[*at]] && self.block_of[*at] != branch && !sites.contains(at)
                });
                found.map(|(_, value)| value).collect()
            })
        });
        results != other_results || !other_work.is_subset(&work)
    }
}

/// For each node of a graph, those that lead to it.
pub fn reversed(edges: &[Vec<usize>]) -> Vec<Vec<usize>> {
    let mut found = vec![Vec::new(); edges.len()];
    for (from, targets) in edges.iter().enumerate() {
        for to in targets {
            found[*to].push(from);
        }
    }
    found
}
