//! Writes a [`Case`] as `case.toml`, deterministically and with minimal diffs.
//!
//! An existing file is *edited*: unchanged values keep their position, formatting and comments.

use toml_edit::{DocumentMut, Item, Table, TableLike, Value};

use crate::error::CaseError;
use crate::model::Case;

const HEADING: &str =
    "# A case of Suture. `suture help case-format` lists the keys. Scores and due dates are computed.\n\n";

impl Case {
    /// The text of a new `case.toml`.
    ///
    /// # Errors
    /// A value can't be represented in TOML. This never happens for a parsed case.
    pub fn to_text(&self) -> Result<String, CaseError> {
        let fault = |what: String| CaseError::in_line(1, what, "report this as a fault of suture");
        let plain = toml::to_string(self).map_err(|error| fault(error.to_string()))?;
        let mut document: DocumentMut =
            plain.parse().map_err(|error: toml_edit::TomlError| fault(error.to_string()))?;
        lay_out(document.as_table_mut());
        Ok(format!("{HEADING}{document}"))
    }

    /// Edits the `case.toml` text `old` to match this case.
    ///
    /// # Errors
    /// If `old` is not TOML.
    pub fn edit(&self, old: &str) -> Result<String, CaseError> {
        edited(old, &self.to_text()?)
    }
}

/// Edits the TOML text `old` to have the values of `fresh`. Unchanged values keep their position,
/// formatting and comments.
///
/// # Errors
/// If one of them is not TOML.
pub fn edited(old: &str, fresh: &str) -> Result<String, CaseError> {
    let parse = |text: &str| {
        text.parse::<DocumentMut>().map_err(|error| {
            let offset = error.span().unwrap_or_default().start;
            CaseError::at(text, offset, error.message(), "write it as TOML")
        })
    };
    let (mut document, fresh) = (parse(old)?, parse(fresh)?);
    merge(document.as_table_mut(), fresh.as_table());
    Ok(document.to_string())
}

/// Lists of several items get a line for each item.
fn lay_out(table: &mut dyn TableLike) {
    for (_, item) in table.iter_mut() {
        match item {
            Item::Value(Value::Array(array)) if array.len() > 1 => {
                for value in array.iter_mut() {
                    value.decor_mut().set_prefix("\n    ");
                }
                array.set_trailing("\n");
                array.set_trailing_comma(true);
            }
            Item::Table(table) => lay_out(table),
            Item::ArrayOfTables(tables) => tables.iter_mut().for_each(|table| lay_out(table)),
            _ => {}
        }
    }
}

/// Updates `old` to the values of `new`, leaving equal items untouched.
fn merge(old: &mut Table, new: &Table) {
    let gone: Vec<String> =
        old.iter().map(|(key, _)| key.to_owned()).filter(|key| !new.contains_key(key)).collect();
    for key in gone {
        old.remove(&key);
    }
    for (key, item) in new {
        match (old.get_mut(key), item) {
            (Some(Item::Table(old)), Item::Table(new)) => merge(old, new),
            (Some(old), new) if value_of(old) == value_of(new) => {}
            (Some(Item::Value(old)), Item::Value(new)) => {
                let decor = old.decor().clone();
                *old = new.clone();
                *old.decor_mut() = decor;
            }
            _ => drop(old.insert(key, at_the_end(item))),
        }
    }
}

/// Clears a new table's position, so that it is written after the existing tables.
fn at_the_end(item: &Item) -> Item {
    let mut item = item.clone();
    if let Item::Table(table) = &mut item {
        clear_positions(table);
    }
    item
}

fn clear_positions(table: &mut Table) {
    table.set_position(None);
    for (_, item) in table.iter_mut() {
        match item {
            Item::Table(table) => clear_positions(table),
            Item::ArrayOfTables(tables) => tables.iter_mut().for_each(clear_positions),
            _ => {}
        }
    }
}

/// The value of an item, without its formatting.
fn value_of(item: &Item) -> Option<toml::Value> {
    let mut document = DocumentMut::new();
    document.insert("it", item.clone());
    toml::from_str::<toml::Table>(&document.to_string()).ok()?.remove("it")
}
