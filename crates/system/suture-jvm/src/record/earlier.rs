//! The code of earlier patches that counts as old code of a later one.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use suture_classfile::shown;
use suture_delta::Delta;
use suture_delta::jvm::Fact;

use super::{Listing, OldCode, Patch};

/// What a JVM keeps of a patch, also after a revert.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Trace {
    hosts: Vec<String>,
    bases: Vec<String>,
    /// The name of each added method, its digest, and whether an object of its class leads to it.
    methods: Vec<(String, String, bool)>,
    /// The name and the digest by which each can be compared with a copy in the patch of another jar.
    #[serde(default)]
    sources: BTreeSet<(String, String)>,
    /// The ids of the patches that have taken its place.
    pub(crate) successors: BTreeSet<String>,
}

impl Trace {
    /// Each with its class.
    pub(super) fn added_methods(&self) -> impl Iterator<Item = (&str, &str)> {
        self.methods.iter().filter_map(|(name, ..)| name.rsplit_once('.'))
    }

    pub(crate) fn of(patch: &Patch, delta: &Delta) -> Self {
        let methods = suture_classes::added::methods(delta);
        Self {
            hosts: patch.hosts.clone(),
            bases: patch.bases.clone(),
            sources: methods.iter().map(|own| own.source.clone()).collect(),
            methods: methods.into_iter().map(|own| (own.name, own.print, own.is_of_object)).collect(),
            successors: BTreeSet::new(),
        }
    }
}

/// What the agent looks for, in the encoding of class files.
#[derive(Default)]
pub(crate) struct Earlier {
    /// Their frames and lambdas are old code.
    pub(crate) methods: BTreeSet<String>,
    /// So are their objects.
    pub(crate) classes: BTreeSet<String>,
    /// So are the frames of their earlier bodies.
    pub(crate) hosts: BTreeSet<String>,
}

impl Earlier {
    pub(crate) fn is_empty(&self) -> bool {
        self.methods.is_empty() && self.hosts.is_empty()
    }
}

impl Listing {
    /// The methods that a patch adds, and of which the patch of another jar has copied another version.
    pub(super) fn other_copies(&self, patch: &Patch) -> Vec<OldCode> {
        let sources = |patch: &Patch| self.traces.get(&patch.id).into_iter().flat_map(|trace| &trace.sources);
        let is_copied = |patch: &Patch, class: &str| {
            patch.conditions.iter().any(|condition| condition.facts == [Fact::OtherLoader(shown(class))])
        };
        let mut found = Vec::new();
        for other in self.patches.iter().filter(|other| other.is_on && patch.is_on) {
            let copies = sources(other)
                .filter(|(name, _)| is_copied(other, class_of(name)) && !is_copied(patch, class_of(name)));
            for copy @ (name, _) in copies {
                if sources(patch).any(|own| own.0 == *name) && sources(patch).all(|own| own != copy) {
                    found.push(OldCode::Copy(shown(name).replace('/', "."), other.name.clone()));
                }
            }
        }
        found
    }

    /// The code of the patches that these have followed, unless a topmost patch has the same.
    pub(crate) fn earlier(&self, patches: &[Patch]) -> Earlier {
        let on = || self.patches.iter().filter(|patch| patch.is_on);
        let topmost = on().filter(|patch| on().all(|other| !other.bases.contains(&patch.id)));
        let current = topmost.filter_map(|patch| self.traces.get(&patch.id)).flat_map(|own| &own.methods);
        let current: BTreeSet<_> = current.map(|(_, print, _)| print).collect();
        let mut earlier = Earlier::default();
        for patch in patches.iter().filter(|patch| patch.is_on) {
            // A patch that lay on this one has its fix.
            let others =
                self.traces.iter().filter(|(id, own)| **id != patch.id && !own.bases.contains(&patch.id));
            for (_, trace) in others {
                if trace.successors.contains(&patch.id) {
                    let dropped = trace.hosts.iter().filter(|host| !patch.hosts.contains(host));
                    earlier.hosts.extend(dropped.map(|host| suture_classfile::encoded(host)));
                } else if !trace.hosts.iter().any(|host| patch.hosts.contains(host)) {
                    continue;
                }
                for (name, _, is_of_object) in trace.methods.iter().filter(|own| !current.contains(&own.1)) {
                    earlier.methods.insert(name.clone());
                    earlier.classes.extend(is_of_object.then(|| class_of(name).to_owned()));
                }
            }
        }
        earlier
    }
}

pub(crate) fn class_of(method: &str) -> &str {
    method.rsplit_once('.').map_or("", |(class, _)| class)
}
