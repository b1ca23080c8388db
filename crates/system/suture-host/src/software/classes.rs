//! Tells whether a JVM has loaded the classes that have a vulnerability, without attaching to it.

use std::collections::{BTreeMap, BTreeSet};

use suture_classes::outermost;
use suture_fleet_api::classes::VulnerableCode;
use suture_jvm::Jvm;

/// The top-level classes of one JVM.
pub struct Classes {
    loaded: BTreeSet<String>,
    /// By the build-ids of its jars.
    jars: BTreeMap<String, BTreeSet<String>>,
}

/// The copies in other jars of the classes that a JVM's patches for this jar replace.
pub fn shaded_copies(pid: i32, build: &str) -> Option<VulnerableCode> {
    let copies = Jvm::of(pid)?.shaded_copies(build);
    let classes = copies.iter().map(|class| outermost(class).to_owned()).collect();
    (!copies.is_empty()).then(|| VulnerableCode { build: build.to_owned(), classes })
}

impl Classes {
    /// `None` unless the process is a JVM whose classes can be listed.
    pub fn of(pid: i32) -> Option<Self> {
        let (jvm, mut jars) = (Jvm::of(pid)?, BTreeMap::<_, BTreeSet<_>>::new());
        let top = |class: &str| outermost(class).to_owned();
        for (jar, classes) in jvm.classes_of_jars() {
            jars.entry(jar.build_id).or_default().extend(classes.split_terminator(';').map(top));
        }
        Some(Self { loaded: jvm.loaded_classes().ok()?.iter().map(|class| top(class)).collect(), jars })
    }

    /// How many classes of its jars are loaded.
    pub fn count(&self) -> usize {
        self.jars.values().map(|all| all.intersection(&self.loaded).count()).sum()
    }

    /// Those classes of the code that are loaded. `None` if the JVM lacks the jar, or that has no classes.
    pub fn loaded<'a>(&'a self, code: &'a VulnerableCode) -> Option<Vec<&'a String>> {
        let all = self.jars.get(&code.build).filter(|all| !all.is_empty())?;
        Some(if code.classes.is_empty() { all } else { &code.classes }.intersection(&self.loaded).collect())
    }
}
