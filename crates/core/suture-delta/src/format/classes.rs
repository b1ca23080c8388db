//! Finds and validates the class files of a delta for a jar.

use super::error::Rule;
use crate::jvm::Classes;
use crate::model::{BuildKind, Delta, Hooks};

impl Delta {
    /// The bytes of a symbol.
    pub fn content(&self, symbol: u32) -> Option<&[u8]> {
        let symbol = self.symbols.get(symbol as usize)?;
        self.sections
            .get(symbol.section as usize)?
            .data
            .get(symbol.offset as usize..)?
            .get(..symbol.size as usize)
    }

    /// The same by the name of the symbol.
    pub fn content_named(&self, name: &str) -> Option<&[u8]> {
        self.content(self.symbols.iter().position(|symbol| symbol.name == name)? as u32)
    }

    /// A delta for a jar has classes and nothing else, and no other delta has any.
    pub(crate) fn check_jvm(&self) -> Result<(), Rule> {
        let meta = &self.meta;
        let are_jars = [meta.old.kind, meta.new.kind].map(|kind| kind == BuildKind::Jar);
        let is_sound =
            meta.kind.classes().map_or(are_jars == [false; 2], |Classes { hosts, added, .. }| {
                let mut symbols = hosts
                    .iter()
                    .flat_map(|host| [host.old, host.new])
                    .chain(added.iter().map(|class| class.content));
                let mut indices =
                    hosts.iter().flat_map(|host| host.after_load.iter().chain(&host.after_link));
                are_jars == [true; 2]
                    && !hosts.is_empty()
                    && symbols.all(|symbol| self.content(symbol).is_some())
                    && indices.all(|index| (*index as usize) < added.len())
                    && meta.hooks == Hooks::default()
                    && meta.sites.len() + meta.overwrites.len() + meta.exports.len() + self.references.len()
                        == 0
            });
        if is_sound { Ok(()) } else { Err(Rule::Classes) }
    }
}
