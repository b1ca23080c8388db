//! What the functions of a runtime and its library do. Each language has a file in `models`.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::step::{Place, place, word};

/// What a function does. The model files explain each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[expect(missing_docs)]
pub enum Effect {
    Allocates,
    Grows,
    Indexes,
    Assigns,
    Loads,
    Keeps,
    Pools,
    Sets,
    Unmarshals,
    Decodes,
    Unwraps,
    Fills,
    MakesText,
    Converts,
    Compares,
    Forgets,
    Starts,
    Sends,
    Selects,
    Pushes,
    Wakes,
    Waits,
    Reads,
    OpensFile,
    RunsOnce,
    Caches,
    Main,
    Serves,
    Retains,
    Handles,
    Binds,
}

/// The parts of a name, between which any text may stand.
type Pattern = Vec<&'static str>;

/// The functions with each effect, and the argument that it concerns.
#[derive(Debug, Default)]
pub struct Models(BTreeMap<Effect, Vec<(Pattern, Place)>>);

impl Models {
    /// The text of those for Go.
    pub const GO: &str = include_str!("../models/go.txt");

    /// Reads lines of an effect, a place, and names in which `…` stands for any text.
    pub fn parse(text: &'static str) -> Result<Self, String> {
        let mut models = Self::default();
        for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let mut words = line.split_whitespace().peekable();
            let effect = words.next().and_then(word).ok_or_else(|| format!("`{line}` has no effect"))?;
            let argument = words.next_if(|own| place(own).is_some()).and_then(place).unwrap_or(Place::Flags);
            models
                .0
                .entry(effect)
                .or_default()
                .extend(words.map(|name| (name.split('…').collect(), argument)));
        }
        Ok(models)
    }

    /// The argument on which a function has an effect.
    pub fn argument(&self, effect: Effect, name: &str) -> Option<Place> {
        let fits = |pattern: &[&str]| match pattern {
            [first, middle @ .., last] => {
                let inside = name.strip_prefix(first).and_then(|rest| rest.strip_suffix(last));
                middle.iter().fold(inside, |rest, part| Some(rest?.split_once(part)?.1)).is_some()
            }
            _ => pattern == [name],
        };
        self.0.get(&effect)?.iter().find(|(pattern, _)| fits(pattern)).map(|(_, argument)| *argument)
    }

    /// Whether it has that effect.
    pub fn has(&self, effect: Effect, name: &str) -> bool {
        self.argument(effect, name).is_some()
    }
}
