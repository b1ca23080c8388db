//! A recipe says how the fix of one advisory goes into a running program. `docs/guides/recipes.md` has the format.

mod edit;
mod take;
#[cfg(test)]
mod tests;

use std::cmp::Ordering;

use serde::{Deserialize, Serialize};
use suture_text::page::clean;

pub use self::edit::Edit;
pub use self::take::{Commit, FilePart, Releases, Take};
use crate::incoming::compare;

/// The size of the largest recipe.
pub const BYTES_MAX: u64 = 256 << 10;
const FORMAT: u32 = 1;

/// The content of a recipe file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Recipe {
    version: u32,
    /// The id or an alias of the vulnerability.
    pub advisory: String,
    /// A Go module, `stdlib`, or `GROUP:ARTIFACT`.
    pub component: String,
    /// The running versions that it serves.
    pub serves: Vec<Releases>,
    /// Who answers for it.
    pub author: String,
    /// What the patch does.
    pub summary: String,
    /// Its effect on the objects and connections that a process already has.
    pub existing: String,
    /// What it rejects that upstream's fix accepts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stricter: Option<String>,
    /// The first version with the whole fix, if the advisory names an earlier one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fixed: Option<String>,
    /// Why these versions lack the vulnerability.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_affected: Option<String>,
    /// The later line of Go that has added the vulnerable code, which no backport from a point release brings along.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub introduced: Option<String>,
    /// Why no live patch closes the vulnerability.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub needs_restart: Option<String>,
    /// The decision that a draft still needs.
    #[serde(skip_serializing_if = "Option::is_none")]
    missing: Option<String>,
    /// Options of the comparison, such as `--value Gate.limit=8`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub options: Vec<String>,
    /// A Go function that repairs live data, as `DIRECTORY.FUNCTION`.
    #[serde(skip_serializing_if = "Option::is_none")]
    hook: Option<String>,
    /// The probe of a rehearsal.
    pub probe: String,
    /// Upstream's changes, in the order in which they are merged.
    #[serde(rename = "take", skip_serializing_if = "Vec::is_empty")]
    pub takes: Vec<Take>,
    /// The author's changes, which follow those.
    #[serde(rename = "edit", skip_serializing_if = "Vec::is_empty")]
    pub edits: Vec<Edit>,
}

impl Recipe {
    /// Reads a file. The error is one line.
    pub fn parse(text: &str) -> Result<Self, String> {
        let text = suture_text::with_line_feeds(text);
        let recipe: Self = toml::from_str(&text).map_err(|error| {
            let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
            let what = suture_text::mistake(error.message());
            clean(&format!("line {}: {what:.300}", before.matches('\n').count() + 1))
        })?;
        recipe.check().map(|()| recipe).map_err(|why| clean(&why))
    }

    /// The text of a recipe that a person has to finish, because `take` was refused for the reason `why`.
    pub fn draft(advisory: &str, (component, running): (&str, &str), take: Take, why: &str) -> String {
        let draft = Self {
            version: FORMAT,
            advisory: advisory.to_owned(),
            component: component.to_owned(),
            serves: Releases::new(running, running).into_iter().collect(),
            missing: Some(format!(
                "choose the lines of the fix, or an edit or option that avoids this: {why}"
            )),
            takes: vec![take],
            ..Self::default()
        };
        toml::to_string_pretty(&draft).unwrap_or_default()
    }

    /// Finds what its types can't rule out. A recipe also arrives in proposals, which are untrusted.
    pub fn check(&self) -> Result<(), String> {
        if self.version != FORMAT {
            return Err(format!("this release reads only `version = {FORMAT}`"));
        }
        if let Some(decision) = &self.missing {
            return Err(format!("it is a draft; {decision:.300}; then remove the key `missing`"));
        }
        let has_changes = !self.takes.is_empty() || !self.edits.is_empty();
        let own = match (has_changes, &self.not_affected, &self.needs_restart) {
            (true, None, None) => vec![("summary", &self.summary), ("existing", &self.existing)],
            (false, Some(why), None) => vec![("not_affected", why)],
            (false, None, Some(why)) => vec![("needs_restart", why)],
            _ => {
                return Err(
                    "give either [[take]] and [[edit]], or `not_affected`, or `needs_restart`".to_owned()
                );
            }
        };
        let common = [("advisory", &self.advisory), ("component", &self.component), ("author", &self.author)];
        if let Some((key, _)) = common.into_iter().chain(own).find(|(_, text)| text.trim().is_empty()) {
            return Err(format!("`{key}` is missing or empty"));
        }
        if self.serves.is_empty() || !self.serves.iter().all(|range| self.is_in_order(&range.from, &range.to))
        {
            return Err(
                "`serves` must list versions or ascending ranges, such as \"1.4.0..1.4.7\"".to_owned()
            );
        }
        let is_later = |fixed: &String| {
            self.serves
                .iter()
                .all(|range| compare(self.ecosystem(), fixed, &range.to) == Some(Ordering::Greater))
        };
        if !self.fixed.iter().all(is_later) {
            return Err("`fixed` must be a version after those of `serves`".to_owned());
        }
        let is_line = |first: &String| {
            self.component == "stdlib"
                && self.not_affected.is_some()
                && first.ends_with(".0")
                && is_later(first)
        };
        if !self.introduced.iter().all(is_line) {
            return Err("`introduced` needs `not_affected`, and must be the first release of a later line of Go, such as \"1.24.0\"".to_owned());
        }
        if self.hook.is_some()
            && (self.hook().is_none() || self.ecosystem() != "Go" || self.component == "stdlib")
        {
            return Err(
                "`hook` must name a function of a Go module, such as \"server.closeSessions\"".to_owned()
            );
        }
        let is_known = |option: &&String| {
            ["--data ", "--type ", "--value ", "--ignore-symbol ", "--brief "]
                .iter()
                .any(|name| option.starts_with(name))
        };
        if let Some(option) = self.options.iter().find(|option| !is_known(option)) {
            return Err(format!(
                "`{option:.100}` is none of --data, --type, --value, --ignore-symbol and --brief with a value"
            ));
        }
        let is_sound = |take: &Take| match (&take.releases, &take.commit) {
            (Some(Releases { from, to }), None) => from != to && self.is_in_order(from, to),
            (releases, commit) => releases.is_none() && commit.is_some(),
        };
        if let Some(at) = self.takes.iter().position(|take| !is_sound(take)) {
            return Err(format!("[[take]] {} needs either `releases = \"OLD..NEW\"` or `commit`", at + 1));
        }
        (1..)
            .zip(&self.edits)
            .try_for_each(|(at, edit)| edit.check().map_err(|why| format!("[[edit]] {at} {why}")))
    }

    /// Whether it is meant for this version of a component.
    pub fn serves(&self, component: &str, version: &str) -> bool {
        let contains =
            |range: &Releases| self.is_in_order(&range.from, version) && self.is_in_order(version, &range.to);
        self.component.eq_ignore_ascii_case(component) && self.serves.iter().any(contains)
    }

    /// Whether its `not_affected` holds for a program with ports from this release.
    pub fn holds_with(&self, component: &str, release: &str) -> bool {
        self.introduced.is_some() || self.serves(component, release)
    }

    /// The directory and the name of its hook.
    pub fn hook(&self) -> Option<(&str, &str)> {
        let hook = self.hook.as_deref()?;
        let (directory, name) = hook.rsplit_once('.').unwrap_or(("", hook));
        let is_name =
            !name.is_empty() && name.chars().all(|letter| letter.is_alphanumeric() || letter == '_');
        (is_name && (directory.is_empty() || is_inner_path(directory))).then_some((directory, name))
    }

    /// Its author's statements, for those who decide about the patch.
    pub fn statements(&self) -> Vec<String> {
        let head = format!("by a recipe ({}): {} {}", self.author, self.summary.trim(), self.existing.trim());
        [head]
            .into_iter()
            .chain(self.stricter.iter().map(|how| format!("stricter than upstream: {how}")))
            .collect()
    }

    /// One of its reasons, with its author.
    pub fn attributed(&self, why: &str) -> String {
        format!("{}, says a recipe ({})", why.trim().trim_end_matches('.'), self.author)
    }

    fn ecosystem(&self) -> &'static str {
        if self.component.contains(':') { "Maven" } else { "Go" }
    }

    fn is_in_order(&self, first: &str, second: &str) -> bool {
        compare(self.ecosystem(), first, second).is_some_and(Ordering::is_le)
    }
}

/// Whether a path stays inside its tree, and needs no quoting in a diff or a command.
pub fn is_inner_path(path: &str) -> bool {
    path.split('/').all(|name| {
        !matches!(name, "" | "." | "..")
            && !name.starts_with('-')
            && name.chars().all(|letter| letter.is_alphanumeric() || "._-+$".contains(letter))
    })
}
