//! The author's choices for a comparison, and their strings in a build record.

use super::{DataChoice, TypeChoice};

const DATA: &str = "--data";
const TYPE: &str = "--type";
const VALUE: &str = "--value";
const CLASS: &str = "--class";
const ON_LOAD: &str = "--on-load";
/// No option: the record says that Suture has rewritten the fix, and by which rules.
const REWRITE: &str = "--rewrite 1";
/// No option either: Suture makes this choice for a fix that would have to wait for a connection.
const UNREDIRECTED: &str = "--unredirected";
const IGNORE: &str = "--ignore-symbol";
/// Only a recipe has it. It chooses among fixes and changes no delta, so it isn't recorded.
const BRIEF: &str = "--brief";

/// What the author says about a change that would be refused otherwise.
#[derive(Debug, Clone, Default, serde::Serialize, serde::Deserialize)]
pub struct Choices {
    /// About variables whose initial value changed.
    pub data: Vec<DataChoice>,
    /// About types whose layout changed.
    pub types: Vec<TypeChoice>,
    /// The symbols whose differences don't count.
    pub ignore_symbol: Vec<String>,
    /// The changed functions of Go whose old callers keep the old version.
    #[serde(default)]
    pub unredirected: Vec<String>,
    /// The functions of Go whose calls end soon, so that a switch may wait for them.
    #[serde(skip)]
    pub brief: Vec<String>,
    /// The only classes to take from a jar.
    pub classes: Vec<String>,
    /// Whether a class that can't be rewritten gets its fixed form when it loads.
    #[serde(default)]
    pub on_load: bool,
    /// Each new field with its value in live objects.
    pub values: Vec<(String, String)>,
    /// If the fix of a Go program has been rewritten, the notes about that.
    pub rewrite: Option<Vec<String>>,
}

impl Choices {
    /// Returns the options in canonical order. Base patches are omitted because the delta names
    /// them, and critical marks because they are recorded by digest.
    pub fn recorded(&self) -> Vec<String> {
        let data = self.data.iter().map(|choice| format!("{DATA} {choice}"));
        let types = self.types.iter().map(|choice| format!("{TYPE} {choice}"));
        let ignored = self.ignore_symbol.iter().map(|name| format!("{IGNORE} {name}"));
        let classes = self.classes.iter().map(|name| format!("{CLASS} {name}"));
        let values = self.values.iter().map(|(field, value)| format!("{VALUE} {field}={value}"));
        let mut choices: Vec<String> =
            data.chain(types).chain(ignored).chain(classes).chain(values).collect();
        choices.extend(self.unredirected.iter().map(|name| format!("{UNREDIRECTED} {name}")));
        choices.extend(self.rewrite.as_ref().map(|_| REWRITE.to_owned()));
        choices.extend(self.on_load.then(|| ON_LOAD.to_owned()));
        choices.sort();
        choices.dedup();
        choices
    }

    /// Parses the output of [`Self::recorded`].
    pub fn read(choices: &[String]) -> Result<Self, String> {
        let (mut data, mut types, mut ignore_symbol, mut classes, mut values) =
            (Vec::new(), Vec::new(), Vec::new(), Vec::new(), Vec::new());
        let (mut unredirected, mut brief) = (Vec::new(), Vec::new());
        for choice in choices.iter().filter(|choice| ![REWRITE, ON_LOAD].contains(&choice.as_str())) {
            match choice.split_once(' ') {
                Some((DATA, value)) => data.push(value.parse()?),
                Some((TYPE, value)) => types.push(value.parse()?),
                Some((VALUE, value)) => values.push(field_value(value)?),
                Some((CLASS, value)) => classes.push(value.to_owned()),
                Some((IGNORE, value)) => ignore_symbol.push(value.to_owned()),
                Some((UNREDIRECTED, value)) => unredirected.push(value.to_owned()),
                Some((BRIEF, value)) => brief.push(value.to_owned()),
                _ => return Err(format!("`{}` is not a choice that is known", choice.escape_debug())),
            }
        }
        Ok(Self {
            data,
            types,
            ignore_symbol,
            unredirected,
            brief,
            classes,
            on_load: choices.iter().any(|choice| choice == ON_LOAD),
            values,
            rewrite: choices.iter().any(|choice| choice == REWRITE).then(Vec::new),
        })
    }

    /// Those that the rewrite of a Go fix needs.
    pub fn decisions(&self) -> suture_builder::Decisions {
        let compatible =
            self.types.iter().filter(|choice| choice.compatible.is_some()).map(|choice| choice.name.clone());
        suture_builder::Decisions {
            values: self.values.iter().cloned().collect(),
            compatible: compatible.collect(),
        }
    }
}

/// Reads `CLASS.FIELD=VALUE`.
pub fn field_value(text: &str) -> Result<(String, String), String> {
    let parts = text.split_once('=').map(|(field, value)| (field.trim().to_owned(), value.trim().to_owned()));
    parts
        .filter(|(field, value)| field.contains('.') && !value.is_empty())
        .ok_or_else(|| "write it as in Gate.limit=128".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn choices_are_read_as_they_are_written() {
        let written = [
            "--data a b=keep",
            "--ignore-symbol built at",
            "--on-load",
            "--type a=compatible: why",
            "--type ns::row=hooks",
            "--unredirected a.f",
            "--value a.B.c=\"d=e\"",
        ]
        .map(str::to_owned);
        assert_eq!(Choices::read(&written).unwrap().recorded(), written);
        for wrong in ["--data a=drop", "--on fix.delta", "data", ""] {
            assert!(Choices::read(&[wrong.to_owned()]).is_err(), "{wrong}");
        }
    }
}
