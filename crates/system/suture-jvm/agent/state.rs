//! What the agent remembers, and the record of it that `suture` reads through `/proc`.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use suture_classfile::shown;

use crate::jvm::Weak;
use crate::request::{Earlier, Patch};
use crate::system::{self, Lock};

/// No call of the JVM is made while it is held.
pub static STATE: Lock<State> = Lock::new(State {
    serial: 0,
    listing: String::new(),
    patches: Vec::new(),
    round: Round::of(Vec::new()),
    switching: None,
    earlier: Earlier::NONE,
    old_frames: Vec::new(),
    made: Vec::new(),
    held: Vec::new(),
    withdrawn: Vec::new(),
    unfit: BTreeSet::new(),
    reflected: BTreeSet::new(),
    leaving: Vec::new(),
    lasting: Vec::new(),
    is_redefined: false,
    record: None,
    pipe: None,
});

pub struct State {
    /// Counts the changes.
    pub serial: u32,
    pub listing: String,
    pub patches: Vec<Arc<Patch>>,
    pub round: Round,
    pub switching: Option<Switching>,
    pub earlier: Earlier,
    /// The method of each frame in old code. An empty name says that the count is incomplete.
    pub old_frames: Vec<String>,
    /// What lambdas and objects were made of, among `earlier`.
    pub made: Vec<String>,
    pub held: Vec<Held>,
    /// The patches that the agent has switched off by itself. The listing has them as on, and `held` has the reason.
    pub withdrawn: Vec<Arc<Patch>>,
    /// The loaders in which the new code of a patch would fail to link, each with that patch.
    pub unfit: BTreeSet<(i32, String)>,
    /// The classes whose fields code has listed. The JVM forgets that after a switch.
    pub reflected: BTreeSet<String>,
    /// During a switch, the patches whose hosts may get their old files back.
    pub leaving: Vec<Arc<Patch>>,
    /// The patches that have given a loaded class another shape. All such hosts of theirs stay when they are off.
    pub lasting: Vec<Arc<Patch>>,
    /// Whether another agent has redefined a host since the hosts were read.
    pub is_redefined: bool,
    record: Option<i32>,
    /// Both ends of the pipe for requests, if a start option has loaded the agent.
    pub pipe: Option<[i32; 2]>,
}

/// A condition that leaves the JVM unprotected.
pub struct Held {
    pub patch: Arc<Patch>,
    pub index: usize,
    /// It ends with the last of these. Without them, it lasts.
    pub objects: Option<Vec<Weak>>,
}

/// What holds from one switch to the next. A loader is known by its hash code.
pub struct Round {
    pub on: Vec<Arc<Patch>>,
    /// For a loader and a patch, whether the first of its hosts was the old jar's.
    pub fits: BTreeMap<(i32, String), bool>,
    /// The hosts that have passed the hook.
    pub seen: BTreeSet<(i32, String)>,
    /// Those that are loaded, and don't have the new code.
    pub unpatched: BTreeSet<String>,
    /// Those that have the new code, and another agent's besides.
    pub extended: BTreeSet<String>,
}

#[derive(Default)]
pub struct Switching {
    /// Why the hook has made the switch fail.
    pub refusal: Option<String>,
    /// Whether a class has got new code that a failure doesn't take back.
    pub has_effect: bool,
}

impl Round {
    pub const fn of(on: Vec<Arc<Patch>>) -> Self {
        Self {
            on,
            fits: BTreeMap::new(),
            seen: BTreeSet::new(),
            unpatched: BTreeSet::new(),
            extended: BTreeSet::new(),
        }
    }
}

impl State {
    /// The topmost patch that is on for a class or has changed its shape, and the index of the host.
    pub fn host(&self, name: &str) -> Option<(Arc<Patch>, usize)> {
        let lasting = self.lasting.iter().filter(|patch| patch.reshapes(name));
        lasting.chain(&self.round.on).rev().find_map(|patch| {
            patch.hosts.iter().position(|host| host.name == name).map(|index| (patch.clone(), index))
        })
    }

    /// Notes a condition that leaves the JVM unprotected for as long as its patch is on.
    pub fn hold(&mut self, patch: &Arc<Patch>, index: usize) {
        if !self.held.iter().any(|held| held.patch.id == patch.id && held.index == index) {
            self.held.push(Held { patch: patch.clone(), index, objects: None });
            self.publish();
        }
    }

    pub fn miss(&mut self, name: &str) {
        if self.round.unpatched.insert(name.into()) {
            self.publish();
        }
    }

    /// Replaces the record, and says whether that has worked.
    pub fn publish(&mut self) -> bool {
        let mut text = format!("serial {}\npatches {}\n", self.serial, self.listing);
        text.extend(self.pipe.map(|[_, end]| format!("pipe {end}\n")));
        let earlier = self.earlier.methods.len() + self.earlier.hosts.len();
        // An older `suture` ignores the rest of this line, but would refuse a line of another kind.
        text.extend([format!("earlier {earlier} conditions\n")]);
        text.extend(self.held.iter().map(|Held { patch, index, objects }| {
            format!("holds {} {index} {}\n", patch.id, objects.as_ref().map_or(0, Vec::len))
        }));
        let made = self.made.iter().map(|name| ("made", name));
        let frames = self.old_frames.iter().map(|name| ("frame", name));
        let unpatched = self.round.unpatched.iter().map(|name| ("unpatched", name));
        let extended = self.round.extended.iter().map(|name| ("extended", name));
        // Until the hosts have been read again, the count is incomplete.
        text.extend(self.is_redefined.then_some("frame \n"));
        for (word, name) in frames.chain(made).chain(unpatched).chain(extended) {
            text.extend([word, " ", &shown(name).replace('\n', " "), "\n"]);
        }
        system::replace_record(&mut self.record, &text)
    }
}
