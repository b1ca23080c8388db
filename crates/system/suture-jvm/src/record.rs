//! The record that the agent keeps open in a JVM. It is read without attaching.

mod conditions;
mod earlier;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use suture_classes::copies::Prints;
use suture_classfile::encoded;
use suture_delta::jvm::Condition;

use self::conditions::Held;
pub(crate) use self::earlier::Trace;
use self::earlier::class_of;
use crate::process::{Jvm, read, reopen};
use crate::refusal::{RESTART, Refusal};

/// What the agent has, and has last seen.
#[derive(Debug, Clone, Default)]
pub(crate) struct Record {
    pub(crate) serial: u32,
    pub(crate) listing: Listing,
    /// The method of each frame in old code. An empty name stands for frames that could not be read.
    frames: Vec<String>,
    unpatched: Vec<String>,
    /// The classes that have their patch, and another agent's code besides.
    pub(crate) extended: Vec<String>,
    /// The methods and classes of earlier patches that lambdas or objects were made of.
    made: Vec<String>,
    /// Whether the agent looks for the code of earlier patches. That of an older `suture` doesn't.
    knows_earlier: bool,
    /// The same for the conditions of a patch.
    checks_conditions: bool,
    held: Vec<Held>,
    has_agent: bool,
    /// The descriptor through which an agent from the start takes requests.
    pub(crate) pipe: Option<u32>,
}

/// The part that `suture` writes, and the agent only keeps.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Listing {
    pub(crate) patches: Vec<Patch>,
    /// The digest of each class that a patch has ever added. A loader can't forget one.
    pub(crate) added: BTreeMap<String, String>,
    /// Of each patch that it has ever had, by id.
    #[serde(default)]
    pub(crate) traces: BTreeMap<String, Trace>,
}

/// A patch in a JVM.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Patch {
    /// SHA-256 of its delta.
    pub id: String,
    /// The file name of its jar.
    pub name: String,
    /// The build-id of that.
    pub build_id: String,
    /// Whether the new code runs.
    pub is_on: bool,
    /// Whether it ever has.
    pub was_on: bool,
    /// Seconds since 1970 of the last change.
    pub changed_at: u64,
    /// The user who has applied it.
    pub by: String,
    /// The methods that it replaces.
    pub functions: Vec<String>,
    /// Their classes.
    pub hosts: Vec<String>,
    /// The ids of the patches that it lies on.
    #[serde(default)]
    pub bases: Vec<String>,
    /// What shows a copy of its old code.
    #[serde(default)]
    pub prints: Prints,
    /// Those of its delta.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
}

/// Old code that goes on although its patch is on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OldCode {
    /// So many frames run the old body of a method.
    Frames(String, u64),
    /// An earlier patch has made lambdas of this method, or objects of this class, which may still live.
    Objects(String),
    /// A loader has a class of this name that is not the old jar's.
    Class(String),
    /// A jar has a shaded copy of this class, with the old code.
    Copy(String, String),
    /// Results of this method from before the patch may be in use, for this reason.
    Results(String, String),
    /// The same, but only until some threads have left a loop.
    InLoop(String, String),
    /// The stacks could not be read.
    Unknown,
}

impl Jvm {
    /// Why it takes no patch, as far as that can be seen without touching it.
    pub fn obstacle(&self) -> Option<Refusal> {
        match self.record() {
            Ok(Record { pipe: Some(_), .. }) => None,
            record => record.err().or_else(|| self.attach_obstacle()),
        }
    }

    pub(crate) fn record(&self) -> Result<Record, Refusal> {
        // While the agent writes a record, that is open beside the last one.
        let files = self.descriptors().filter(|(_, path)| path == "/memfd:suture-jvm (deleted)");
        let texts: Vec<_> = files.map(|(descriptor, _)| reopen(&descriptor).and_then(read)).collect();
        if let Some(record) =
            texts.iter().flatten().find_map(|text| Record::parse(str::from_utf8(text).ok()?))
        {
            return Ok(record);
        }
        match (std::fs::read_dir(self.path("fd")), &texts[..]) {
            (Err(_), _) if !suture_os::process::runs_a_program(self.pid) => Err(Refusal::gone()),
            (Err(error), _) => Err(Refusal::system("list its files", error)),
            (Ok(_), []) => Ok(Record::default()),
            (Ok(_), [Some(first)]) if first.is_empty() => Err(Refusal::new(
                "starting",
                "its record of patches is empty",
                "try again; if it stays so, restart the process with the fixed jar",
            )),
            (Ok(_), _) => Err(Refusal::new("home", "its record of patches can't be read", RESTART)),
        }
    }
}

impl Record {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut record = Self { has_agent: true, ..Self::default() };
        // A record that is cut short must not read as one without patches.
        text.strip_suffix('\n')?.lines().nth(1)?.strip_prefix("patches ")?;
        for line in text.lines() {
            match line.split_once(' ')? {
                ("serial", number) => record.serial = number.parse().ok()?,
                ("pipe", number) => record.pipe = Some(number.parse().ok()?),
                ("patches", "") => {}
                ("patches", listing) => record.listing = serde_json::from_str(listing).ok()?,
                ("frame", name) => record.frames.push(name.to_owned()),
                ("unpatched", name) => record.unpatched.push(name.to_owned()),
                ("extended", name) => record.extended.push(name.replace('/', ".")),
                ("made", name) => record.made.push(name.to_owned()),
                ("earlier", rest) => {
                    (record.knows_earlier, record.checks_conditions) = (true, rest.contains(" conditions"));
                }
                ("holds", line) => record.held.push(Held::parse(line)?),
                _ => return None,
            }
        }
        Some(record)
    }

    pub(crate) fn has_frames(&self) -> bool {
        !self.frames.is_empty()
    }

    pub(crate) fn old_code(&self, patch: &Patch) -> Vec<OldCode> {
        let is_own =
            |class: &str| patch.is_on && (class.is_empty() || patch.hosts.iter().any(|host| host == class));
        let mut counts = BTreeMap::<&str, u64>::new();
        let earlier = self.listing.earlier(std::slice::from_ref(patch));
        let is_earlier =
            |name: &str| earlier.methods.contains(name) || earlier.hosts.contains(class_of(name));
        for name in self.frames.iter().filter(|name| is_own(class_of(name)) || is_earlier(&encoded(name))) {
            *counts.entry(name).or_default() += 1;
        }
        let frames = counts.into_iter().map(|(name, count)| {
            if name.is_empty() { OldCode::Unknown } else { OldCode::Frames(name.replace('/', "."), count) }
        });
        let made = self.made.iter().filter(|name| {
            [&earlier.methods, &earlier.classes].iter().any(|names| names.contains(&encoded(name)))
        });
        frames
            .chain(self.old_results(patch))
            .chain(self.listing.other_copies(patch))
            .chain(made.map(|name| OldCode::Objects(name.replace('/', "."))))
            .chain((!earlier.is_empty() && !self.knows_earlier).then_some(OldCode::Unknown))
            .chain(
                self.unpatched
                    .iter()
                    .filter(|name| is_own(name))
                    .map(|name| OldCode::Class(name.replace('/', "."))),
            )
            .collect()
    }
}
