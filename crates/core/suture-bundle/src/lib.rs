//! The bundle: what is signed and shipped, as one file.
//!
//! ```text
//!  payloads, dossier, papers ──► Bundle ─► write ─► bytes ─► read ─► Bundle ─► Contents ─► facts, differences
//!                                           │                                     └ each `Payload`
//!                                           └ SHA-256 of all of it: the bundle's id
//! ```
//!
//! The file is a tar archive, so that a reviewer can use standard tools. Its encoding is canonical:
//!
//! - The manifest comes first and can be computed from the other members.
//! - Members are sorted by name.
//! - Headers vary only in name and length.
//!
//! The reader recomputes every header and the manifest, and refuses a file that differs in a single
//! byte. So no data can hide in padding, links, owners, dates or duplicate members. Two bundles
//! have the same contents if and only if they have the same id. The crate's `FORMAT.md`
//! describes each field.
//!
//! A bundle's claims about its deltas are not trusted: [`Contents`] parses the deltas, and
//! [`Facts`] summarizes them.
//!
//! Pure: bytes and values in, values out.
#![forbid(unsafe_code)]

mod contents;
mod difference;
pub mod dossier;
mod error;
mod facts;
mod header;
mod manifest;
mod name;
mod name_rule;
mod payload;
mod read;
pub mod update;
mod write;

pub use contents::{BundledDelta, BundledUpdate, Contents, ContentsError, DOSSIER, delta_name, payload_name};
pub use difference::{
    Change, DeltaDifference, Difference, MemberDifference, PartDifference, PartKind, difference, parts,
};
pub use error::{BundleError, EntryKind, HeaderField};
pub use facts::{Facts, FunctionFact, HookFact, OverwriteFact};
pub use name::{MemberName, Role};
pub use name_rule::NameRule;
pub use payload::{Payload, PayloadError};
pub use read::begins_like_a_bundle;
pub use suture_trust::Digest;

/// Version of the manifest and of the file format.
pub const SCHEMA: u32 = 1;
/// The version of a bundle with a full update.
pub const SCHEMA_UPDATE: u32 = 2;
/// Longest bundle file, in bytes.
pub const FILE_BYTES_MAX: u64 = 1 << 30;
/// Maximum number of members beside the manifest.
pub const MEMBERS_MAX: usize = 4096;
/// Maximum number of deltas.
pub const DELTAS_MAX: usize = 256;
/// Longest name of a member, in bytes: what the name field of a `ustar` header holds.
pub const NAME_BYTES_MAX: usize = 100;
/// Longest manifest, in bytes: that of [`MEMBERS_MAX`] members with the longest names is shorter.
pub const MANIFEST_BYTES_MAX: usize = 2 << 20;
/// Longest dossier, in bytes.
pub const DOSSIER_BYTES_MAX: usize = 1 << 20;
/// Longest document, in bytes.
pub const DOCUMENT_BYTES_MAX: usize = 64 << 20;

/// The files that are shipped together, sorted by their unique names.
///
/// [`Contents`] checks whether the members form a valid patch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bundle<'a> {
    members: Vec<Member<'a>>,
}

/// One file in a bundle.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member<'a> {
    /// Its path in the archive.
    pub name: MemberName,
    /// Its bytes.
    pub content: &'a [u8],
}

impl<'a> Bundle<'a> {
    /// A bundle of `members`, in whatever order they come.
    ///
    /// # Errors
    /// There are too many members, one is too long, or names conflict.
    pub fn new(mut members: Vec<Member<'a>>) -> Result<Self, BundleError> {
        members.sort_by(|a, b| a.name.cmp(&b.name));
        let bundle = Self { members };
        bundle.check()?;
        Ok(bundle)
    }

    /// The members, ascending by name; the manifest is not among them.
    pub fn members(&self) -> &[Member<'a>] {
        &self.members
    }

    /// The content of the member of that name.
    pub fn content(&self, name: &str) -> Option<&'a [u8]> {
        let at = self.members.binary_search_by(|member| member.name.as_str().cmp(name)).ok()?;
        self.members.get(at).map(|member| member.content)
    }

    fn check(&self) -> Result<(), BundleError> {
        if self.members.len() > MEMBERS_MAX {
            return Err(BundleError::TooMany { what: "members", limit: MEMBERS_MAX });
        }
        for member in &self.members {
            let limit = member.name.role().bytes_max();
            if member.content.len() > limit {
                let (name, bytes) = (member.name.to_string(), member.content.len() as u64);
                return Err(BundleError::MemberTooLong { name, bytes, limit });
            }
        }
        name::check_together(self.members.iter().map(|member| &member.name))
    }
}
