//! An update that the fleet needs, from the moment it is found until its rollout starts.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::software::Service;

/// What an author says about one update. It takes the place of an earlier one with its name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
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
}

/// A search of all that a fleet runs. Each update that it has found has a proposal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Search {
    /// The first digits of each build-id.
    pub builds: BTreeSet<String>,
    /// What it could not check, and why.
    pub unchecked: Vec<String>,
}

impl Search {
    /// These keep it within an entry of the log.
    const DIGITS: usize = 10;
    const BUILDS_MAX: usize = 1500;
    const UNCHECKED_MAX: usize = 8;
    const SENTENCE_BYTES_MAX: usize = 400;

    /// The search of these services.
    pub fn of<'a>(services: impl Iterator<Item = &'a Service>, unchecked: &[String]) -> Self {
        let builds: BTreeSet<_> = services.flat_map(Self::builds).collect();
        let cut = |text: &String| text[..text.floor_char_boundary(Self::SENTENCE_BYTES_MAX)].to_owned();
        Self {
            builds: builds.into_iter().take(Self::BUILDS_MAX).map(str::to_owned).collect(),
            unchecked: unchecked.iter().take(Self::UNCHECKED_MAX).map(cut).collect(),
        }
    }

    /// Whether it has had all files of a service.
    pub fn covers(&self, service: &Service) -> bool {
        Self::builds(service).all(|build| self.builds.contains(build))
    }

    fn builds(service: &Service) -> impl Iterator<Item = &str> {
        service.files.iter().map(|file| &file.build[..file.build.floor_char_boundary(Self::DIGITS)])
    }
}

/// How far a proposal is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Readiness {
    /// The patch is being made.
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

    /// The server gives this label to each node that runs a build which the bundle patches.
    pub fn label(subject: &str) -> String {
        format!("runs-{subject}")
    }

    /// What it waits for.
    pub fn state(&self) -> String {
        let name = &self.name;
        match &self.progress {
            Readiness::Building => format!("the patch {name} is being built"),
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
