//! What a delta for a jar has in place of machine code. Each class file is a section with one symbol.

use serde::{Deserialize, Serialize};

/// The classes of a delta.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Classes {
    /// Those of the old jar that get new bodies.
    pub hosts: Vec<HostClass>,
    /// Those that a loader gets with the first host, each after its supertypes.
    pub added: Vec<AddedClass>,
}

/// A class that gets new bodies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostClass {
    /// Such as `org/example/Gate`.
    pub name: String,
    /// The symbol of its file in the old jar.
    pub old: u32,
    /// The symbol of the file that takes its place.
    pub new: u32,
    /// The indices of the added classes that extend it, so that they must wait until it is loaded.
    pub after_load: Vec<u32>,
    /// Those that extend an old subclass, whose loading may be what loads this one.
    pub after_link: Vec<u32>,
}

/// A class that the old jar lacks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddedClass {
    /// Such as `org/example/Limit`.
    pub name: String,
    /// The symbol of its file.
    pub content: u32,
    /// Whether it has a supertype in the old jar.
    pub extends_old: bool,
}
