//! A change that the author of a recipe has written. It finds its place by a short text, so it needs no lines of upstream's.

use serde::{Deserialize, Serialize};

/// One change of one file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Edit {
    /// The path in the module or the sources jar.
    pub file: String,
    /// Texts that lead to the place. The first occurs once, and each other one is the next after it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    find: Vec<String>,
    /// Lines to insert above that place.
    #[serde(skip_serializing_if = "Option::is_none")]
    before: Option<String>,
    /// The text that replaces the last one found.
    #[serde(skip_serializing_if = "Option::is_none")]
    replace: Option<String>,
    /// Lines to insert below that place, or without `find` at the end of the file.
    #[serde(skip_serializing_if = "Option::is_none")]
    after: Option<String>,
}

impl Edit {
    pub(super) fn check(&self) -> Result<(), &'static str> {
        let needs_place = self.before.is_some() || self.replace.is_some();
        if !super::is_inner_path(&self.file) {
            Err("needs a relative path as its `file`")
        } else if !needs_place && self.after.is_none() {
            Err("needs `before`, `replace` or `after`")
        } else if needs_place && self.find.is_empty() || self.find.iter().any(|text| text.trim().is_empty()) {
            Err("needs a text in `find`")
        } else {
            Ok(())
        }
    }

    /// The edited content, or why the place can't be found.
    pub fn apply(&self, text: &str) -> Result<String, String> {
        let [before, after] = [&self.before, &self.after]
            .map(|lines| lines.as_ref().map_or_default(|lines| format!("{}\n", lines.trim_end())));
        let ending = if text.is_empty() || text.ends_with('\n') { "" } else { "\n" };
        let text = [text, ending].concat();
        let Some(first) = self.find.first() else { return Ok(text + &after) };
        if text.matches(first).nth(1).is_some() {
            return Err(format!("`{first}` occurs more than once in {}", self.file));
        }
        let mut place = 0..0;
        for wanted in &self.find {
            let found = text[place.end..]
                .find(wanted)
                .ok_or_else(|| format!("`{wanted}` is not in {}", self.file))?;
            place = place.end + found..place.end + found + wanted.len();
        }
        let start = text[..place.start].rfind('\n').map_or(0, |at| at + 1);
        let end = text[place.end..].find('\n').map_or(text.len(), |at| place.end + at + 1);
        let middle = self.replace.as_deref().unwrap_or(&text[place.clone()]);
        let line = [&text[start..place.start], middle, &text[place.end..end]].concat();
        Ok([&text[..start], &before, &line, &after, &text[end..]].concat())
    }
}
