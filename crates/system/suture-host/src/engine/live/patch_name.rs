//! A patch as people name it: the file of a delta or of a bundle, or the id of a delta.

use std::path::Path;

use suture_authorization::Patch;
use suture_delta::Delta;

use crate::Failure;
use crate::trust::permission;

/// Shortest prefix of an id that is taken for one.
const PREFIX_LEN_MIN: usize = 4;
const ID_LEN: usize = 64;

/// A patch as the user names it.
pub enum PatchName {
    /// A file.
    File(Box<Patch>),
    /// The files of several deltas, of which each chosen process needs all.
    Deltas(Vec<Patch>),
    /// The id of a delta, or the beginning of one, in lower-case hex.
    Id(String),
    /// Every patch of the process.
    Every,
}

/// One delta to operate with.
#[derive(Debug, Clone, Copy)]
pub enum Part<'a> {
    /// A loaded delta and its id.
    Delta(&'a Delta, &'a str),
    /// By its id, or the beginning of it.
    Id(&'a str),
    /// Every patch of the process.
    Every,
}

impl<'a> Part<'a> {
    /// The id of the delta, or the beginning of it.
    pub fn id(&self) -> Option<&'a str> {
        match self {
            Self::Delta(_, id) | Self::Id(id) => Some(id),
            Self::Every => None,
        }
    }
}

impl PatchName {
    /// Takes `text` as an id if it looks like one and no such file exists. Otherwise reads it as a
    /// file.
    pub fn resolve(text: &str) -> Result<Self, Failure> {
        let looks_like_id = (PREFIX_LEN_MIN..=ID_LEN).contains(&text.len())
            && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        if looks_like_id && !Path::new(text).exists() {
            return Ok(Self::Id(text.to_ascii_lowercase()));
        }
        let patch = permission::read_patch(Path::new(text))?;
        permission::require_live(&patch, Path::new(text))?;
        Ok(Self::File(Box::new(patch)))
    }

    /// Its deltas, each after its base patches.
    pub fn parts(&self) -> Vec<Part<'_>> {
        let files = match self {
            Self::Id(id) => return vec![Part::Id(id)],
            Self::Every => return vec![Part::Every],
            Self::File(patch) => std::slice::from_ref(&**patch),
            Self::Deltas(patches) => patches,
        };
        let payloads = files.iter().flat_map(|patch| &patch.payloads);
        let mut deltas: Vec<_> =
            payloads.filter_map(|(payload, facts)| Some((payload.delta()?, facts))).collect();
        // A delta lists more base patches than any of its bases does.
        deltas.sort_by_key(|(_, facts)| facts.on.len());
        deltas.into_iter().map(|(delta, facts)| Part::Delta(delta, &facts.id)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_of_four_digits_is_an_id() {
        assert!(matches!(PatchName::resolve("AB12"), Ok(PatchName::Id(id)) if id == "ab12"));
    }

    #[test]
    fn anything_else_is_a_file() {
        assert!(PatchName::resolve("ab1").is_err());
        assert!(PatchName::resolve("no-such-file.delta").is_err());
    }
}
