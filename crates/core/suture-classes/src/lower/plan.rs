//! What has been decided about a fix before its classes are rewritten.

use std::collections::{BTreeMap, BTreeSet};

use suture_change::Options;
use suture_classfile::access::{ABSTRACT, FINAL, PRIVATE, STATIC};
use suture_classfile::{Class, Method};

use crate::caches::Hook;
use crate::fields::Starts;
use crate::forwarding::Forwarded;
use crate::moved_steps::Copied;
use crate::resources::Messages;
use crate::versions::Versions;

/// Ends the name of the method that [`Plan::has_shortcut`] tells of.
pub(super) const SHORTCUT: &str = "$virtual";

pub(crate) struct Plan<'p> {
    pub(crate) versions: &'p Versions<'p>,
    pub(crate) options: &'p Options,
    /// Ends the name of each companion.
    pub(crate) suffix: &'p str,
    pub(crate) gained: BTreeMap<String, Vec<String>>,
    pub(crate) forwarded: Forwarded,
    pub(crate) copied: Copied,
    /// The classes that get their new static initialisers.
    pub(crate) initialisers: BTreeSet<String>,
    pub(crate) starts: Starts,
    pub(crate) messages: Messages,
    /// Those of the caches whose entries the fix changes.
    pub(crate) hooks: Vec<Hook>,
}

impl Plan<'_> {
    pub(super) fn companion(&self, class: &str) -> String {
        format!("{class}{}", self.suffix)
    }

    /// A loaded nest can't grow, so the private members of a newcomer are opened to its package.
    pub(super) fn is_opened(&self, class: &Class) -> bool {
        let old = &self.versions.old;
        !old.contains_key(&class.name)
            && !class.is_interface()
            && class.nest_host.as_ref().is_some_and(|host| old.contains_key(host))
    }

    /// The classes that newly override a method, if it passes its calls on.
    pub(super) fn overriders(&self, class: &str, method: &Method) -> Option<&[String]> {
        self.forwarded.get(&[class, &method.name, &method.descriptor].map(str::to_owned)).map(Vec::as_slice)
    }

    /// The methods whose copies a method calls.
    pub(super) fn copies_for(&self, class: &str, method: &Method) -> Vec<[String; 3]> {
        let key = [class, &method.name, &method.descriptor].map(str::to_owned);
        self.copied.get(&key).into_iter().flatten().cloned().collect()
    }

    /// Whether the companion has a copy of a method.
    pub(super) fn is_copied(&self, class: &str, method: &Method) -> bool {
        self.copied.values().flatten().any(|key| *key == [class, &method.name, &method.descriptor])
    }

    /// Whether the companion calls an added virtual method directly for objects of this very class.
    /// A link takes many frames until it is compiled, which a fix that limits a recursion can't afford.
    pub(super) fn has_shortcut(&self, class: &Class, method: &Method) -> bool {
        class.file.access & (ABSTRACT | FINAL) == 0
            && method.access & (STATIC | PRIVATE | FINAL) == 0
            && method.code.is_some()
            && self.versions.is_added(&class.name, &method.name, &method.descriptor)
    }

    /// Whether the new body of a method is in the companion of its class.
    pub(super) fn has_moved(&self, class: &str, method: &Method) -> bool {
        self.versions.gains_code(class, &method.name, &method.descriptor)
            || self.overriders(class, method).is_some()
    }
}
