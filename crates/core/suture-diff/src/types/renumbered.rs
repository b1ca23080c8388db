//! Compares unnamed enumerations, whose values are stored in plain integers such as `int state`.
//!
//! Such constants may be limits too, which a fix may change. So a new value counts only where
//! constants have traded places: then what was stored under one name is read under another.

use std::collections::HashMap;

use suture_elf::debug::{DebugError, DebugInfo, EntryId, Shape};

type Values = Vec<(String, u64)>;

/// Enumerations without a name of the old units.
#[derive(Debug, Default)]
pub(super) struct Unnamed {
    /// By unit.
    old: HashMap<String, Vec<Values>>,
}

impl Unnamed {
    /// Records the type if it is an unnamed enumeration.
    pub(super) fn add_old(&mut self, old: &DebugInfo<'_>, unit: &str, id: EntryId) -> Result<(), DebugError> {
        if let Some(values) = values(old, id)? {
            self.old.entry(unit.to_owned()).or_default().push(values);
        }
        Ok(())
    }

    /// Returns a display name and a description if a value has moved from one enumerator to
    /// another.
    pub(super) fn difference(
        &self,
        new: &DebugInfo<'_>,
        unit: &str,
        id: EntryId,
    ) -> Result<Option<(String, String)>, DebugError> {
        let (Some(news), Some(olds)) = (values(new, id)?, self.old.get(unit)) else { return Ok(None) };
        let traded = news.iter().find_map(|one| traded(one, &news, olds));
        let first = news.first().map_or_default(|(name, _)| name.as_str());
        Ok(traded.map(|description| (format!("enum {{ {first}, … }}"), description)))
    }
}

fn traded((name, is): &(String, u64), news: &Values, olds: &[Values]) -> Option<String> {
    let mut before = olds.iter().filter_map(|old| {
        let (_, was) = old.iter().find(|(other, _)| other == name)?;
        Some((old, *was))
    });
    let (old, was) = before.next()?;
    // Same-named constants in several blocks are indistinguishable, so any equal value is accepted.
    if was == *is || before.any(|(_, was)| was == *is) {
        return None;
    }
    let has =
        |values: &Values, wanted: u64| values.iter().any(|(other, value)| other != name && *value == wanted);
    let trades = has(old, *is) || has(news, was);
    trades.then(|| format!("constant '{name}' changes from {} to {}", was as i64, *is as i64))
}

fn values(debug: &DebugInfo<'_>, id: EntryId) -> Result<Option<Values>, DebugError> {
    if debug.is_named(id)? {
        return Ok(None);
    }
    let shape = debug.shape(id)?;
    Ok(if let Shape::Enumeration(found) = &*shape { Some(found.values.clone()) } else { None })
}
