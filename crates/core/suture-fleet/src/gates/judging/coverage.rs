//! Finds the patched nodes that a query about `$canary` says nothing about.
//!
//! A sum hides which nodes are in it. So a second query counts the series of the first one by node.

use super::moment::Member;
use crate::gates::rule::CANARY;

/// A query with one of these words expects that series are absent.
const EXPECTS_ABSENCE: [&str; 2] = ["vector", "absent"];
/// The answer to a query with one of these leaves nodes out on purpose.
const PICKS: [&str; 2] = ["topk", "bottomk"];

/// Where a query selects the patched nodes.
pub(super) struct Selectors<'a> {
    query: &'a str,
    /// The labels that are matched against their names.
    labels: Vec<&'a str>,
    /// Each as an instant vector.
    vectors: Vec<String>,
}

fn is_of_name(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || matches!(letter, '_' | ':')
}

/// The name with which `text` ends.
fn last_name(text: &str) -> &str {
    let text = text.trim_end();
    &text[text.trim_end_matches(is_of_name).len()..]
}

/// Whether the query calls a function whose name begins with one of `names`.
fn calls(query: &str, names: &[&str]) -> bool {
    let is_called = |name: &str| {
        query.match_indices(name).any(|(at, _)| {
            let rest = query[at..].trim_start_matches(is_of_name).trim_start();
            !query[..at].ends_with(is_of_name)
                && ["(", "by", "without"].iter().any(|next| rest.starts_with(next))
        })
    };
    names.iter().copied().any(is_called)
}

impl<'a> Selectors<'a> {
    /// `None` if the query doesn't promise a series for each patched node.
    pub(super) fn of(query: &'a str) -> Option<Self> {
        let mut found = Self { query, labels: Vec::new(), vectors: Vec::new() };
        let (mut letters, mut brace, mut is_about_canary) = (query.char_indices(), 0, false);
        while let Some((at, letter)) = letters.next() {
            match letter {
                '#' => _ = letters.find(|(_, letter)| *letter == '\n'),
                '"' | '\'' | '`' => {
                    let mut is_escaped = false;
                    let (end, _) = letters.find(|&(_, next)| {
                        let was_escaped = std::mem::replace(&mut is_escaped, false);
                        is_escaped = !was_escaped && next == '\\' && letter != '`';
                        !was_escaped && next == letter
                    })?;
                    let label = query[..at].trim_end().strip_suffix("=~").map(last_name);
                    if let Some(label) =
                        label.filter(|label| !label.is_empty() && query[at..end].contains(CANARY))
                    {
                        is_about_canary = true;
                        found.labels.push(label);
                    }
                }
                '{' => brace = at,
                '}' if std::mem::take(&mut is_about_canary) => {
                    found.vectors.push(selector(query, brace, at));
                }
                _ => {}
            }
        }
        found.labels.sort_unstable();
        found.labels.dedup();
        (!found.vectors.is_empty() && !calls(query, &EXPECTS_ABSENCE)).then_some(found)
    }

    /// The second query. It still has `$canary`.
    pub(super) fn census(&self) -> String {
        format!("count by ({}) ({})", self.labels.join(", "), self.vectors.join(" or "))
    }

    /// The patched nodes that lack a series in the `census`, or in an `answer` that has one for each node.
    pub(super) fn missing(&self, canary: &[Member<'_>], answer: &[String], census: &[String]) -> Vec<String> {
        let is_by_node = !calls(self.query, &PICKS) && self.values(answer).next().is_some();
        let mut is_missing = vec![false; canary.len()];
        for series in [Some(census), is_by_node.then_some(answer)].into_iter().flatten() {
            let mut is_named = vec![false; canary.len()];
            self.values(series)
                .filter_map(|value| node_in(value, canary))
                .for_each(|node| is_named[node] = true);
            is_missing.iter_mut().zip(is_named).for_each(|(is_missing, is_named)| *is_missing |= !is_named);
        }
        canary
            .iter()
            .zip(is_missing)
            .filter(|(_, is_missing)| *is_missing)
            .map(|(node, _)| node.name.into())
            .collect()
    }

    /// The values of the labels, in names such as `up{instance="web-1:9100"}`.
    fn values<'s>(&'s self, series: &'s [String]) -> impl Iterator<Item = &'s str> {
        let pairs =
            series.iter().filter_map(|name| name.split_once('{')).flat_map(|(_, pairs)| pairs.split("\","));
        let pairs = pairs.filter_map(|pair| pair.trim_end_matches("\"}").split_once("=\""));
        pairs.filter(|(label, _)| self.labels.contains(label)).map(|(_, value)| value)
    }
}

/// The selector between two braces, with its metric and its range.
fn selector(query: &str, open: usize, close: usize) -> String {
    const OPERATORS: [&str; 7] = ["or", "and", "unless", "bool", "atan2", "group_left", "group_right"];
    let name = Some(last_name(&query[..open])).filter(|name| !OPERATORS.contains(name)).unwrap_or_default();
    let instant = format!("{name}{}", &query[open..=close]);
    match query[close + 1..].trim_start().strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((range, _)) => format!("last_over_time({instant}[{range}])"),
        None => instant,
    }
}

/// The node with the longest name that stands in `value`, if possible as a word of its own.
fn node_in(value: &str, nodes: &[Member<'_>]) -> Option<usize> {
    let marks = || value.match_indices(|letter: char| !letter.is_ascii_alphanumeric()).take(16);
    let starts = marks().map(|(at, mark)| at + mark.len()).chain([0]);
    let words = starts.flat_map(|start| {
        marks().map(|(at, _)| at).chain([value.len()]).filter_map(move |end| value.get(start..end))
    });
    let length = |index: &usize| nodes[*index].name.len();
    let found = words.filter_map(|word| nodes.binary_search_by_key(&word, |node| node.name).ok());
    found
        .max_by_key(length)
        .or_else(|| (0..nodes.len()).filter(|index| value.contains(nodes[*index].name)).max_by_key(length))
}
