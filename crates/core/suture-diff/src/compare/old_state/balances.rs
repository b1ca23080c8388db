//! Finds a count that the fix makes one function raise and another lower, such as that of references or connections.
//!
//! New code would lower it for work that old code began without raising it. The same holds for the words of a lock that
//! is compiled into both functions.

use std::collections::{BTreeMap, BTreeSet};

use super::graph::{Graph, Site};
use super::members::{Location, location};
use super::outputs::Version;
use super::repairs::{Hooks, may_repair};
use super::results::Change;
use crate::arch::{Instruction, Op, Register};

/// A callee of at most so many bytes counts as a part of its caller, as `get` and `put` do.
const HELPER_LEN_MAX: u64 = 128;
/// How far apart the words of one lock may be, in bytes.
const LOCK_LEN: u64 = 8;

/// A member or a variable. One that the fix adds has its id in the new build.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Word {
    is_new: bool,
    location: Location,
}

fn word(version: Version<'_, '_>, instruction: &Instruction) -> Option<Word> {
    let live = location(version, instruction);
    let location = live.or_else(|| location(Version { to_old: &Some, ..version }, instruction))?;
    Some(Word { is_new: live.is_none(), location })
}

/// What a fix changes about the counts and atomic words of one function.
#[derive(Default)]
pub(super) struct Balance {
    /// For each count, 1 if the function begins to raise it or ceases to lower it, and -1 for the opposite.
    counts: BTreeMap<Word, i32>,
    /// The words that only one version changes atomically, and then waits for.
    acquired: BTreeSet<Word>,
    /// The words that only one version writes, without waiting.
    released: BTreeSet<Word>,
}

impl Balance {
    pub(super) fn of(change: &Change<'_, '_>, hooks: &Hooks) -> Self {
        let versions = [change.old, change.new];
        let [before, after] = versions.map(directions);
        let direction = |all: &BTreeMap<Word, i32>, count| all.get(count).copied().unwrap_or(0);
        let counts = before
            .keys()
            .chain(after.keys())
            .map(|count| (*count, direction(&after, count) - direction(&before, count)));
        // In Rust, a reference or a lock that outlives a call is held by a value, whose type would change.
        let is_rust = change.old.program.is_rust(change.old.function);
        let is_own = |id| !is_of_rust_runtime(&versions[0].program.name(id));
        let is_open = |count: &Word| match count.location.0 {
            // Old code never sees it, so a revert needs no correction.
            Some(id) if count.is_new => !hooks.prepared.contains(&id),
            variable if is_rust && !variable.is_some_and(is_own) => false,
            _ => ![&hooks.prepared, &hooks.reverted].iter().all(|reached| may_repair(reached, change.new)),
        };
        let [[took, wrote], [takes, writes]] = if is_rust { Default::default() } else { versions.map(words) };
        Self {
            counts: counts.filter(|(count, change)| *change != 0 && is_open(count)).collect(),
            acquired: &took ^ &takes,
            released: &wrote ^ &writes,
        }
    }

    pub(super) fn raises_count_of(&self, other: &Self) -> bool {
        self.counts
            .iter()
            .any(|(count, change)| *change > 0 && other.counts.get(count).is_some_and(|other| *other < 0))
    }

    pub(super) fn takes_lock_of(&self, other: &Self) -> bool {
        let is_near = |a: &Word, b: &Word| {
            (a.is_new, a.location.0) == (b.is_new, b.location.0)
                && a.location.1.abs_diff(b.location.1) <= LOCK_LEN
        };
        self.acquired.iter().any(|word| other.released.iter().any(|other| is_near(word, other)))
    }
}

/// Whether an instruction writes a lock that a changed function waits for. The switch waits until such a lock is free.
pub(super) fn writes_lock(version: Version<'_, '_>, site: Site, changes: &[Change<'_, '_>]) -> bool {
    let Some(written) = word(version, &version.graph().code[site]) else {
        return false;
    };
    changes.iter().flat_map(|change| [change.old, change.new]).any(|taker| {
        let graph = taker.graph();
        let exchanges = |at: &Site| {
            matches!(graph.code[*at].op(), Op::Exchange | Op::CompareExchange)
                && word(taker, addressing(&graph.code[..=*at])) == Some(written)
        };
        let only_tries = |sites: &BTreeSet<Site>| {
            sites.iter().any(exchanges)
                && spins(&graph, &sites.iter().copied().filter(|at| !exchanges(at)).collect())
        };
        words(taker)[0].contains(&written) || taker.program.loops(taker.function).iter().any(only_tries)
    })
}

/// Such variables count panics and threads, in code that is inlined into the program's functions.
fn is_of_rust_runtime(variable: &str) -> bool {
    ["std::", "core::", "alloc::"].iter().any(|start| variable.starts_with(start))
}

/// The counts that a function only raises (1) or only lowers (-1). One that it raises and lowers has 0.
fn directions(version: Version<'_, '_>) -> BTreeMap<Word, i32> {
    let Version { program, function, .. } = version;
    let helpers = program
        .local_callees(function)
        .into_iter()
        .filter(|id| program.side.entity(*id).size <= HELPER_LEN_MAX);
    let mut steps = BTreeSet::new();
    for graph in helpers.chain([function]).map(|id| program.graph(id)) {
        let sites = 0..graph.code.len();
        steps.extend(sites.filter_map(|site| {
            let step = step(&graph.code[..=site])?;
            Some((word(version, &graph.code[site])?, step))
        }));
    }
    let mut found = BTreeMap::new();
    for (count, step) in steps {
        *found.entry(count).or_default() += step;
    }
    found
}

/// The 1 or -1 that the last instruction adds to memory outside the frame.
fn step(code: &[Instruction]) -> Option<i32> {
    let (last, before) = code.split_last()?;
    if !last.is_memory(0) || (last.offset() as i64) < 0 {
        return None;
    }
    let source = || definition(before, last.register(1)?);
    let amount = match last.op() {
        Op::FetchAdd => source()?.0.number(1)? as i32,
        Op::Move => {
            let (sum, earlier) = source()?;
            let (load, _) =
                definition(earlier, if sum.op() == Op::Address { sum.base() } else { sum.register(0) }?)?;
            sum.added().filter(|_| load.is_memory(1) && load.offset() == last.offset())?
        }
        _ => last.added()?,
    };
    matches!(amount, 1 | -1).then_some(amount)
}

/// The last instruction that sets a register, and those before it.
fn definition(code: &[Instruction], register: Register) -> Option<(&Instruction, &[Instruction])> {
    let sets = |one: &Instruction| {
        one.register(0) == Some(register) && !one.is_test() && !matches!(one.op(), Op::Push | Op::Pop)
    };
    code[..=code.iter().rposition(sets)?].split_last()
}

/// The instruction that names the memory of the last one. Before a loop, a compiler may compute its address.
fn addressing(code: &[Instruction]) -> &Instruction {
    let (before, last) = (&code[..code.len() - 1], &code[code.len() - 1]);
    let sum = last.base().and_then(|base| Some(definition(before, base)?.0));
    sum.filter(|sum| sum.op() == Op::Address && last.offset() == 0).unwrap_or(last)
}

/// The words that a function changes atomically before it waits for a lock, and those that it writes if it never waits.
fn words(version: Version<'_, '_>) -> [BTreeSet<Word>; 2] {
    let Version { program, function, .. } = version;
    let graph = program.graph(function);

    let atomic: BTreeSet<_> =
        graph.code.iter().filter(|one| one.is_atomic()).filter_map(|one| word(version, one)).collect();
    let blocks = |site: &Site| {
        graph.code[*site].may_wait() || matches!(program.callee(function, *site), "syscall" | "sched_yield")
    };
    if !atomic.is_empty()
        && program.loops(function).iter().any(|sites| sites.iter().any(blocks) || spins(&graph, sites))
    {
        return [atomic, BTreeSet::new()];
    }
    let values = program.values(function);
    [
        BTreeSet::new(),
        values.stores.iter().filter_map(|store| word(version, &graph.code[store.site])).collect(),
    ]
}

/// Whether a loop does nothing but read and compare.
fn spins(graph: &Graph<'_>, sites: &BTreeSet<Site>) -> bool {
    sites.iter().map(|site| &graph.code[*site]).all(|one| match one.op() {
        Op::Move | Op::Widen => one.register(0).is_some() && one.register(0) != one.base(),
        own => own == Op::Nothing || one.is_test() || one.is_branch(),
    })
}
