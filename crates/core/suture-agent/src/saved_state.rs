//! The agent's persistent state: probation results and crash counts.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::account::Account;

/// The only version of the format.
const SCHEMA: u32 = 1;
/// After this many consecutive crashes soon after patching, a program no longer gets the bundle.
pub(crate) const CRASHES_MAX: u32 = 3;

/// The state that survives a restart. Applied patches are read from the processes instead.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Memory {
    /// Bundles that have passed their probation, by digest.
    passed: BTreeSet<String>,
    /// Bundles that have failed their probation, with the reason.
    failed: BTreeMap<String, String>,
    /// Bundles that have failed their probation only in the processes of one user, with the reason.
    failed_for_users: BTreeMap<String, BTreeMap<u32, String>>,
    /// How often each program has crashed soon after it was patched, in a row, by bundle.
    crashes: BTreeMap<(String, String), u32>,
    /// How often each program lost children before it got a bundle.
    usual: BTreeMap<(String, String, Loss), Usual>,
}

/// How a service has lost a child.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Loss {
    Crash,
    Kill,
}

/// How many children were lost in what time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Usual {
    pub(crate) count: usize,
    pub(crate) within_ms: u64,
}

/// The saved state can't be parsed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct MemoryError(String);

#[derive(Serialize, Deserialize)]
struct Document {
    schema: u32,
    passed: BTreeSet<String>,
    failed: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    failed_for_users: BTreeMap<String, BTreeMap<u32, String>>,
    crashes: Vec<Crashes>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    children: Vec<Children>,
}

#[derive(Serialize, Deserialize)]
struct Children {
    program: String,
    bundle: String,
    loss: Loss,
    before: Usual,
}

#[derive(Serialize, Deserialize)]
struct Crashes {
    program: String,
    bundle: String,
    count: u32,
}

impl Memory {
    /// Reads what [`Self::to_json`] has written.
    ///
    /// # Errors
    /// It is damaged, or of a later release.
    pub fn parse(text: &str) -> Result<Self, MemoryError> {
        let document: Document =
            serde_json::from_str(text).map_err(|error| MemoryError(error.to_string()))?;
        if document.schema != SCHEMA {
            let what = format!("schema {} is unknown here; this release reads {SCHEMA}", document.schema);
            return Err(MemoryError(what));
        }
        let crashes = document.crashes.into_iter().map(|row| ((row.program, row.bundle), row.count));
        let usual =
            document.children.into_iter().map(|row| ((row.program, row.bundle, row.loss), row.before));
        Ok(Self {
            passed: document.passed,
            failed: document.failed,
            failed_for_users: document.failed_for_users,
            crashes: crashes.collect(),
            usual: usual.collect(),
        })
    }

    /// One line of JSON.
    pub fn to_json(&self) -> String {
        let row = |((program, bundle), count): (&(String, String), &u32)| Crashes {
            program: program.clone(),
            bundle: bundle.clone(),
            count: *count,
        };
        let children = self.usual.clone().into_iter();
        let children =
            children.map(|((program, bundle, loss), before)| Children { program, bundle, loss, before });
        let document = Document {
            schema: SCHEMA,
            passed: self.passed.clone(),
            failed: self.failed.clone(),
            failed_for_users: self.failed_for_users.clone(),
            crashes: self.crashes.iter().map(row).collect(),
            children: children.collect(),
        };
        serde_json::to_string(&document).unwrap_or_default()
    }

    /// Whether the bundle with this digest has passed its probation.
    pub fn has_passed(&self, bundle: &str) -> bool {
        self.passed.contains(bundle)
    }

    /// Why a bundle was rolled back on this machine.
    pub(crate) fn failure(&self, bundle: &str) -> Option<&str> {
        self.failed.get(bundle).map(String::as_str)
    }

    /// Why a bundle was reverted in the processes of one account, and not in the others.
    pub(crate) fn failure_for(&self, bundle: &str, account: Account) -> Option<&str> {
        let Account::User(user) = account else { return None };
        self.failed_for_users.get(bundle)?.get(&user).map(String::as_str)
    }

    /// Returns whether that is new.
    pub(crate) fn fail_for(&mut self, bundle: &str, user: u32, why: &str) -> bool {
        self.failed_for_users.entry(bundle.to_owned()).or_default().insert(user, why.to_owned()).is_none()
    }

    /// Whether a program crashes again and again with this bundle.
    pub(crate) fn is_crash_looping(&self, program: &str, bundle: &str) -> bool {
        self.crash_count(program, bundle) >= CRASHES_MAX
    }

    pub(crate) fn crash_count(&self, program: &str, bundle: &str) -> u32 {
        self.crashes.get(&(program.to_owned(), bundle.to_owned())).copied().unwrap_or(0)
    }

    pub(crate) fn pass(&mut self, bundle: &str) {
        self.passed.insert(bundle.to_owned());
    }

    /// Counts a bundle as passed, whatever has failed or crashed. Returns whether anything changed.
    pub(crate) fn overrule(&mut self, bundle: &str) -> bool {
        self.clear_failures(bundle) | self.passed.insert(bundle.to_owned())
    }

    pub(crate) fn fail(&mut self, bundle: &str, why: &str) {
        self.passed.remove(bundle);
        self.failed.insert(bundle.to_owned(), why.to_owned());
    }

    /// Counts a crash, and gives how many there have been in a row.
    pub(crate) fn crash(&mut self, program: &str, bundle: &str) -> u32 {
        let count = self.crashes.entry((program.to_owned(), bundle.to_owned())).or_default();
        *count = count.saturating_add(1);
        *count
    }

    /// Resets the crash count of a program that survived the patch. Returns whether anything
    /// changed.
    pub(crate) fn survive(&mut self, program: &str, bundle: &str) -> bool {
        !self.is_crash_looping(program, bundle)
            && self.crashes.remove(&(program.to_owned(), bundle.to_owned())).is_some()
    }

    /// Resets the crash count of a program that fails without the patch too. Returns whether anything changed.
    pub(crate) fn excuse(&mut self, program: &str, bundle: &str) -> bool {
        self.crashes.remove(&(program.to_owned(), bundle.to_owned())).is_some()
    }

    /// Whether any program crashes again and again with this bundle.
    pub(crate) fn leaves_out(&self, bundle: &str) -> bool {
        self.crashes.iter().any(|((_, of), count)| of == bundle && *count >= CRASHES_MAX)
    }

    /// Lets a program have a bundle again, until its next crash.
    pub(crate) fn allow_one_more(&mut self, program: &str, bundle: &str) {
        self.crashes.insert((program.to_owned(), bundle.to_owned()), CRASHES_MAX - 1);
    }

    /// Whether any crash count is still below the limit and so can be reset.
    pub(crate) fn counts_crashes(&self) -> bool {
        self.crashes.values().any(|count| *count < CRASHES_MAX)
    }

    pub(crate) fn usual(&self, program: &str, bundle: &str, loss: Loss) -> Option<Usual> {
        self.usual.get(&(program.to_owned(), bundle.to_owned(), loss)).copied()
    }

    pub(crate) fn set_usual(&mut self, program: &str, bundle: &str, loss: Loss, usual: Usual) {
        self.usual.insert((program.to_owned(), bundle.to_owned(), loss), usual);
    }

    /// The next attempt compares with the time before it. Returns whether anything changed.
    pub(crate) fn forget_usual(&mut self, bundle: &str) -> bool {
        self.usual.extract_if(.., |(_, of, _), _| of == bundle).count() > 0
    }

    /// Forgets how a bundle has fared. Returns whether anything changed.
    pub(crate) fn forget(&mut self, bundle: &str) -> bool {
        self.passed.remove(bundle) | self.clear_failures(bundle) | self.forget_usual(bundle)
    }

    /// Clears a bundle's failure and crash counts. Returns whether there were any.
    pub(crate) fn clear_failures(&mut self, bundle: &str) -> bool {
        let crashes = self.crashes.len();
        self.crashes.retain(|(_, of), _| of != bundle);
        self.failed.remove(bundle).is_some() | self.failed_for_users.remove(bundle).is_some()
            || self.crashes.len() < crashes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn saved_state_round_trips() {
        let mut memory = Memory::default();
        memory.pass("a");
        memory.fail("b", "it \"crashed\"\n");
        memory.fail_for("a", 1500, "it crashed");
        memory.crash("/usr/bin/x", "a");
        memory.set_usual("/usr/bin/x", "a", Loss::Kill, Usual { count: 2, within_ms: 30 });
        assert_eq!(Memory::parse(&memory.to_json()), Ok(memory));
        assert!(Memory::parse("{\"schema\":2,\"passed\":[],\"failed\":{},\"crashes\":[]}").is_err());
    }
}
