//! An update that the fleet needs, from the moment it is found until its rollout starts.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What an author says about one update. It takes the place of an earlier one with its name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Proposal {
    /// Its name, which its rollout gets too.
    pub name: String,
    /// The source package, jar or program that is updated.
    pub subject: String,
    /// The update in one line.
    pub title: String,
    /// The ids of the vulnerabilities that are open in the builds.
    pub vulnerabilities: BTreeSet<String>,
    /// The build-ids that lack the update.
    pub builds: BTreeSet<String>,
    /// How far it is.
    pub progress: Readiness,
    /// Whether its author has given answers or a plan of their own.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_answered: bool,
    /// Those of `vulnerabilities` that the patch closes in all builds. A build without a delta lacks their code.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub closed: BTreeSet<String>,
    /// The other vulnerabilities of the update, whose fixes change no code of the builds.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub absent: BTreeSet<String>,
    /// For a build to which only some of the vulnerabilities applied, a bit set of the others, in the order of all ids.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub skipped: BTreeMap<String, Vec<u32>>,
    /// Present if it is a full update: the proposals of the live patches that come first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub follows: Option<Vec<String>>,
}

/// All that an earlier release reports of a scan. Each update that it has found has a proposal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Search {
    /// The first digits of each build-id.
    pub builds: BTreeSet<String>,
    /// What it could not check, and why.
    pub unchecked: Vec<String>,
}

/// How far a proposal is.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Readiness {
    /// The patch is being made.
    #[default]
    Building,
    /// The bundle with this SHA-256 waits for a reviewer.
    Ready(String),
    /// There is no patch, for this reason.
    Failed(String),
    /// The update changes no code that runs.
    NotNeeded,
}

/// The value of [`Proposal::label`].
pub const RUNS: &str = "yes";

/// A text in the characters that proposals, rollouts and cases may have in their names.
pub fn plain(text: &str) -> String {
    let parts =
        text.split(|own: char| !own.is_ascii_alphanumeric() && own != '.').flat_map(|part| part.split(".."));
    parts
        .map(|part| part.trim_matches('.'))
        .filter(|part| !part.is_empty())
        .collect::<Vec<_>>()
        .join("-")
        .to_ascii_lowercase()
}

impl Proposal {
    /// The SHA-256 of its bundle.
    pub fn bundle(&self) -> Option<&str> {
        if let Readiness::Ready(bundle) = &self.progress { Some(bundle) } else { None }
    }

    /// Whether its author knew of this vulnerability in this build.
    pub fn covers(&self, build: &str, id: &str) -> bool {
        let is_named = self.vulnerabilities.contains(id) || self.absent.contains(id);
        is_named && self.builds.contains(build) && !self.skips(build, id)
    }

    /// Whether it has a vulnerability only for other builds. An advisory may have been extended to this one since.
    pub fn skips(&self, build: &str, id: &str) -> bool {
        self.skipped.get(build).is_some_and(|bits| {
            let at = self.vulnerabilities.union(&self.absent).position(|other| other == id);
            at.is_some_and(|at| bits.get(at / 32).is_none_or(|word| (word >> (at % 32)) & 1 == 1))
        })
    }

    /// Adds a build, and notes which of the vulnerabilities apply to it.
    pub fn add_build(&mut self, build: &str, applies: impl Fn(&str) -> bool) {
        let ids: Vec<_> = self.vulnerabilities.union(&self.absent).collect();
        let word =
            |ids: &[&String]| ids.iter().rev().fold(0, |word, id| (word << 1) | u32::from(!applies(id)));
        let bits: Vec<_> = ids.chunks(32).map(word).collect();
        self.builds.insert(build.to_owned());
        self.skipped.extend(bits.iter().any(|word| *word != 0).then(|| (build.to_owned(), bits)));
    }

    /// The server gives this label to each node that runs a build which the bundle patches.
    pub fn label(subject: &str) -> String {
        format!("runs-{subject}")
    }

    /// What it waits for.
    pub fn state(&self) -> String {
        let name = &self.name;
        match &self.progress {
            Readiness::Building => format!("the patch {name} is being built"),
            Readiness::Ready(_) if self.follows.is_some() => {
                format!("the restart waits for a reviewer: `suture approve {name}`")
            }
            Readiness::Failed(why) if self.follows.is_some() => format!("{name} can't be made: {why}"),
            Readiness::Ready(_) => format!("the patch waits for a reviewer: `suture approve {name}`"),
            Readiness::Failed(why) => format!("{name} has no live patch: {why}"),
            Readiness::NotNeeded => format!("{name} changes no code that runs"),
        }
    }
}

/// A proposal in the list of a fleet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ProposalSummary {
    /// What was proposed.
    pub proposal: Proposal,
    /// Its author.
    pub by: String,
    /// When.
    pub at: Timestamp,
    /// Whether a node needs it, its rollout has yet to start, and no later patch has taken its place.
    pub is_open: bool,
}

/// What a reviewer reads.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReviewPage {
    /// The title of the bundle.
    pub title: String,
    /// Its parts.
    pub sections: Vec<ReviewSection>,
    /// The change of the source, as a unified diff. A published jar has none.
    pub diff: String,
}

/// A part of that page.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReviewSection {
    /// Its heading.
    pub title: String,
    /// Its statements.
    pub rows: Vec<ReviewRow>,
}

/// One statement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReviewRow {
    /// What it rests on.
    pub basis: Basis,
    /// Its text.
    pub text: String,
}

/// What a statement rests on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Basis {
    /// Suture has read or computed it.
    Derived,
    /// It is usual for a security update, and nobody has checked it.
    Assumed,
    /// The author has written it.
    Answered,
}
