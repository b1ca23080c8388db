//! The record that the agent keeps open in a JVM. It is read without attaching.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use suture_classes::copies::Prints;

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
    /// The descriptor through which an agent from the start takes requests.
    pub(crate) pipe: Option<u32>,
}

/// The part that `suture` writes, and the agent only keeps.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Listing {
    pub(crate) patches: Vec<Patch>,
    /// The digest of each class that a patch has ever added. A loader can't forget one.
    pub(crate) added: BTreeMap<String, String>,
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
}

/// Old code that goes on although its patch is on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OldCode {
    /// So many frames run the old body of a method.
    Frames(String, u64),
    /// A loader has a class of this name that is not the old jar's.
    Class(String),
    /// A jar has a shaded copy of this class, with the old code.
    Copy(String, String),
    /// The stacks could not be read.
    Unknown,
}

impl Jvm {
    /// Why it takes no patch, as far as that can be seen without touching it.
    pub fn obstacle(&self) -> Option<Refusal> {
        match self.record() {
            Ok(Record { pipe: Some(_), .. }) => None,
            record => self.attach_obstacle().or(record.err()),
        }
    }

    pub(crate) fn record(&self) -> Result<Record, Refusal> {
        let Some((descriptor, _)) =
            self.descriptors().find(|(_, path)| path == "/memfd:suture-jvm (deleted)")
        else {
            return std::fs::read_dir(self.path("fd"))
                .map(|_| Record::default())
                .map_err(|error| Refusal::system("list its files", error));
        };
        let text = reopen(&descriptor).and_then(read).and_then(|bytes| String::from_utf8(bytes).ok());
        text.as_deref()
            .and_then(Record::parse)
            .ok_or_else(|| Refusal::new("home", "its record of patches can't be read", RESTART))
    }
}

impl Record {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut record = Self::default();
        for line in text.lines() {
            match line.split_once(' ')? {
                ("serial", number) => record.serial = number.parse().ok()?,
                ("pipe", number) => record.pipe = Some(number.parse().ok()?),
                ("patches", "") => {}
                ("patches", listing) => record.listing = serde_json::from_str(listing).ok()?,
                ("frame", name) => record.frames.push(name.to_owned()),
                ("unpatched", name) => record.unpatched.push(name.to_owned()),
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
        for name in
            self.frames.iter().filter(|name| is_own(name.rsplit_once('.').map_or("", |(class, _)| class)))
        {
            *counts.entry(name).or_default() += 1;
        }
        let frames = counts.into_iter().map(|(name, count)| {
            if name.is_empty() { OldCode::Unknown } else { OldCode::Frames(name.replace('/', "."), count) }
        });
        frames
            .chain(
                self.unpatched
                    .iter()
                    .filter(|name| is_own(name))
                    .map(|name| OldCode::Class(name.replace('/', "."))),
            )
            .collect()
    }
}
