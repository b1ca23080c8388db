//! The commands of a target file: argument lists with placeholders, which no shell reads.

use std::collections::BTreeMap;

use serde::Deserialize;
use suture_fleet_api::view::{MemberView, RolloutView};
use suture_rollout::Desired;

/// The placeholder that only the chain probe has.
pub(crate) const FROM: &str = "from";
/// The placeholders that stand for something in the current rollout.
pub(crate) const OF_ROLLOUT: [&str; 4] = ["canary", "leader", "unpatched", "rollout"];

pub(crate) type Values = BTreeMap<String, String>;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Vec<String>")]
pub(crate) struct Template(Vec<String>);

impl TryFrom<Vec<String>> for Template {
    type Error = &'static str;

    fn try_from(words: Vec<String>) -> Result<Self, Self::Error> {
        match words.first() {
            _ if words.iter().any(|word| word.contains('\0')) => Err("an argument has a NUL; remove it"),
            Some(program) if split(program).is_some() => Err("a placeholder can't name the program"),
            Some(program) if !program.is_empty() => Ok(Self(words)),
            _ => Err("the command is empty; write [\"PROGRAM\", \"ARGUMENT\", …]"),
        }
    }
}

/// The text before the first placeholder, its name, and the rest. `${x}` and `%{x}` are none.
fn split(word: &str) -> Option<(&str, &str, &str)> {
    word.match_indices('{').find_map(|(at, _)| {
        let (before, rest) = (&word[..at], &word[at + 1..]);
        let (name, after) = rest.split_at(rest.find(|letter: char| !letter.is_ascii_lowercase())?);
        let after = after.strip_prefix('}')?;
        (!name.is_empty() && !before.ends_with(['$', '%'])).then_some((before, name, after))
    })
}

impl Template {
    pub(crate) fn placeholders(&self) -> impl Iterator<Item = &str> {
        let parts = self.0.iter().flat_map(|word| std::iter::successors(split(word), |part| split(part.2)));
        parts.map(|(_, name, _)| name)
    }

    /// Each argument stays one argument, and a value isn't searched for placeholders.
    pub(crate) fn fill(&self, values: &Values) -> Vec<String> {
        let fill = |word: &String| {
            let (mut filled, mut rest) = (String::new(), word.as_str());
            while let Some((before, name, after)) = split(rest) {
                filled.extend([before, values.get(name).map_or("", String::as_str)]);
                rest = after;
            }
            filled + rest
        };
        self.0.iter().map(fill).collect()
    }
}

/// What a placeholder stands for now.
pub(crate) fn value(placeholder: &str, view: &RolloutView) -> Result<String, String> {
    let mut nodes = view.nodes.iter().filter(|node| !node.skipped);
    let name = |node: &MemberView| node.name.clone();
    let found = match placeholder {
        "canary" => nodes.filter(|node| node.stage.is_some()).min_by_key(|node| node.stage).map(name),
        "unpatched" => nodes.find(|node| node.desired == Desired::Removed).map(name),
        "leader" => {
            // A member without a node has a name that the group chose, which no command gets.
            let voters = || view.groups.iter().flat_map(|group| &group.members);
            nodes.find(|node| voters().any(|voter| voter.leads && voter.name == node.name)).map(name)
        }
        _ => Some(view.summary.name.clone()),
    };
    found.ok_or_else(|| format!("no node of the rollout fits {{{placeholder}}}"))
}
