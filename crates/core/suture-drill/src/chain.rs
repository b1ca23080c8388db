//! Follows a chain through the samples of a probe: its heights, rounds and state roots.

use std::collections::BTreeMap;
use std::time::Duration;

const HEIGHTS_MAX: usize = 1 << 20;
const NODES_MAX: usize = 4096;
const WORD_BYTES_MAX: usize = 253;
/// The probe isn't asked for older heights than this on behalf of a node that lags.
const LAG_MAX: u64 = 1000;

/// All that the samples have shown.
#[derive(Debug, Clone, Default)]
pub struct Chain {
    heights: BTreeMap<u64, Block>,
    /// The last height of each node.
    nodes: BTreeMap<String, u64>,
    /// The highest height of the first sample. Later ones belong to the drill.
    first: Option<u64>,
    /// When the highest height was first seen.
    top_since: Duration,
    halt: Duration,
    fork: Option<String>,
}

#[derive(Debug, Clone)]
struct Block {
    /// The first node that showed it.
    node: String,
    root: String,
    round: u32,
    is_compared: bool,
}

fn parse(line: &str) -> Option<(&str, u64, u32, &str)> {
    let mut words = line.split_whitespace();
    let (node, height, round, root) = (words.next()?, words.next()?, words.next()?, words.next()?);
    let fits = words.next().is_none() && node.len().max(root.len()) <= WORD_BYTES_MAX;
    fits.then_some((node, height.parse().ok()?, round.parse().ok()?, root))
}

impl Chain {
    /// Takes the output of a probe that ran from `began` to `ended`: lines of `NODE HEIGHT ROUND ROOT`.
    pub fn add(&mut self, output: &str, began: Duration, ended: Duration) -> Result<(), String> {
        let lines = (1..).zip(output.lines()).filter(|(_, line)| !line.trim().is_empty());
        let lines = lines.map(|(number, line): (usize, _)| {
            parse(line).ok_or_else(|| format!("line {number} of its output is not `NODE HEIGHT ROUND ROOT`"))
        });
        let (lines, before) = (lines.collect::<Result<Vec<_>, _>>()?, self.top());
        if lines.is_empty() {
            return Err("it printed no height".to_owned());
        }
        for (node, height, round, root) in lines {
            if self.heights.len() >= HEIGHTS_MAX || self.nodes.len() >= NODES_MAX {
                return Err(format!("it has shown {HEIGHTS_MAX} heights or {NODES_MAX} nodes, the limit"));
            }
            let last = self.nodes.entry(node.to_owned()).or_default();
            *last = height.max(*last);
            let new = || Block { node: node.to_owned(), root: root.to_owned(), round, is_compared: false };
            let block = self.heights.entry(height).or_insert_with(new);
            block.round = block.round.max(round);
            block.is_compared |= block.node != node;
            if block.root != root && self.fork.is_none() {
                let (other, theirs) = (&block.node, &block.root);
                self.fork =
                    Some(format!("at height {height}, {other} has {theirs:.16} and {node} {root:.16}"));
            }
        }
        self.first = self.first.or(self.top());
        if self.top() == before {
            self.halt = self.halt.max(began.saturating_sub(self.top_since));
        } else {
            self.top_since = ended;
        }
        Ok(())
    }

    /// The highest height so far.
    pub fn top(&self) -> Option<u64> {
        self.heights.last_key_value().map(|(height, _)| *height)
    }

    /// The lowest height that the next sample should have, or 0 for the first sample.
    pub fn from(&self) -> u64 {
        let slowest = self.nodes.values().min().copied().unwrap_or_default();
        slowest.max(self.top().unwrap_or_default().saturating_sub(LAG_MAX))
    }

    /// The longest time for which the samples prove that no height was decided.
    pub fn longest_halt(&self) -> Duration {
        self.halt
    }

    /// Passes if the samples have each height of the drill, and each was decided in round 0.
    pub fn no_height_missed(&self) -> Result<String, String> {
        let span = self.first.zip(self.top()).filter(|(first, top)| first < top);
        let (first, top) = span.ok_or("the chain has decided no height")?;
        let own = || self.heights.range(first + 1..);
        let mut late = own().filter(|(_, block)| block.round > 0);
        if let Some((height, block)) = late.next() {
            let (count, all) = (late.count() + 1, top - first);
            return Err(format!(
                "{count} of {all} heights missed round 0; {height} took round {}",
                block.round
            ));
        }
        match own().zip(first..top).find(|((height, _), before)| **height != before + 1) {
            Some((_, before)) => Err(format!("the probe never showed height {}", before + 1)),
            None => Ok(format!("heights {} to {top}, each in round 0", first + 1)),
        }
    }

    /// Passes if nodes could be compared, and had the same root at each height.
    pub fn no_fork(&self) -> Result<String, String> {
        match (&self.fork, self.heights.values().filter(|block| block.is_compared).count()) {
            (Some(fork), _) => Err(fork.clone()),
            (None, 0) => Err("the probe showed no height of two nodes".to_owned()),
            (None, count) => Ok(format!("{} nodes agree at {count} heights", self.nodes.len())),
        }
    }
}
