//! Where the advisories of a vulnerability locate its fix.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::FixLink;
use crate::recipe::{Commit, Recipe};

/// The fix of one vulnerability in one component.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct FixLocation {
    /// The first version that has the fix, and introduces no vulnerability that a later version fixes.
    pub version: String,
    /// The release that made the fix, unless advisories disagree about it or it introduced a vulnerability.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<String>,
    /// The vulnerable Go packages. Without any, the fix may be anywhere in the component.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub packages: BTreeSet<String>,
    /// Their vulnerable functions and methods, without receivers. Without any, all may be vulnerable.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub functions: BTreeSet<String>,
    /// The types of those methods.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub receivers: BTreeSet<String>,
    /// Whether the program names no code of the module, so that only its source shows which functions it uses.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_folded: bool,
    /// Whether an advisory puts the cause in Go itself, and none names a function of the module.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_toolchain: bool,
    /// The commits that its advisories refer to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub commits: Vec<FixLink>,
    /// The commits that Debian's tracker gives as its fix.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tracked: Vec<Commit>,
    /// Upstream's repository as Debian's source package gives it, if no link shows one. Its commits may name the vulnerability.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repository: Option<String>,
    /// The advisory in the project's repository, which commits may name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub announcement: Option<super::Review>,
    /// The ids of the vulnerability and of its bug reports, which the commits of a jar's fix may name.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub names: BTreeSet<String>,
    /// The words by which its advisories describe a jar's vulnerability. Some may be the names of classes.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub words: BTreeSet<String>,
    /// The other artifacts that have this vulnerability too. They get their own patches, so this one leaves them alone.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub also_in: BTreeSet<String>,
    /// The recipe for the running version. It takes the place of all other sources.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipe: Option<Recipe>,
    /// Whether that recipe has passed its probe before it was shipped.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_probed: bool,
    /// A test that Suture ships for this vulnerability of Go's standard library.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub probe: Option<Probe>,
    /// Whether the user takes a port that can't be confirmed, if there is no other.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub takes_unconfirmed: bool,
    /// Whether no JVM of the fleet has loaded the classes that it changes, so that they can get their fixed form on load.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unloaded: bool,
}

/// A Go test that fails while a vulnerability is open. It uses only the public interface, so it compiles in each line of Go.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probe {
    /// The import path of the package that it tests.
    pub package: String,
    /// The name of its function.
    pub name: String,
    /// The text of its file.
    pub source: String,
}

impl FixLocation {
    /// The repositories in which its commits may lie. Each has an address that a link could have.
    pub fn repositories(&self) -> BTreeSet<String> {
        let in_own = |own| Commit::try_from(format!("{own}/commit/{:040}", 0)).ok();
        let commits = self.repository.iter().filter_map(in_own).chain(self.tracked.iter().cloned());
        commits.map(|commit| commit.repository).chain(self.commits.iter().map(FixLink::repository)).collect()
    }

    /// The options that its recipe gives to the comparison.
    pub fn options(&self) -> Vec<String> {
        self.recipe.iter().flat_map(|recipe| recipe.options.clone()).collect()
    }
}
