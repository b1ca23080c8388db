//! Parses a patch file: a bundle or a bare payload.

use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr as _;

use suture_bundle::dossier::{Compatibility, Dossier, lint};
use suture_bundle::{
    Bundle, BundleError, Contents, ContentsError, Facts, Payload, PayloadError, begins_like_a_bundle,
};
use suture_case::names::VulnerabilityId;
use suture_patch::{Fix, Method};
use suture_policy::Class;
use suture_text::page::counted;
use suture_trust::Digest;
use thiserror::Error;

/// A patch that has been read.
#[derive(Debug)]
pub struct Patch {
    /// SHA-256 of its file, which is the subject of statements.
    pub digest: Digest,
    /// Length of its file, in bytes.
    pub bytes: usize,
    /// Its payloads with their facts.
    pub payloads: Vec<(Payload, Facts)>,
    /// How it gets into a service.
    pub method: Method,
    /// Consensus class that its author declares.
    pub declared: Option<Class>,
    /// The case that it is for.
    pub case: Option<String>,
    /// The ids of the vulnerabilities that its dossier says it closes.
    pub vulnerabilities: Vec<String>,
    /// Those of the same update that it leaves open.
    pub left_open: BTreeSet<String>,
    /// The vulnerabilities whose backport is unconfirmed.
    pub unconfirmed: BTreeSet<String>,
    /// For each delta that is made from an update of a package: that version, by the delta's id.
    pub updates: BTreeMap<String, String>,
    /// The title from its dossier.
    pub title: Option<String>,
    /// What its dossier says about nodes with and without it.
    pub compatibility: Compatibility,
    /// Whether it is a bundle.
    pub is_bundle: bool,
    /// The gaps in its dossier. A patch with gaps can only be rolled back.
    pub gaps: Option<Gaps>,
}

/// Missing or wrong answers in a dossier: their count and the first one.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("its dossier has {}, first {first}: {asks}", counted(*count, "gap"))]
pub struct Gaps {
    count: usize,
    first: String,
    asks: String,
}

impl Gaps {
    /// Returns the findings of `suture dossier lint` for a dossier of these deltas.
    pub fn of(dossier: &Dossier, facts: &[Facts]) -> Option<Self> {
        let found = lint(dossier, Some(facts));
        let first = found.first()?;
        Some(Self { count: found.len(), first: first.id.clone(), asks: first.asks.clone() })
    }
}

/// Why a file is not a valid patch.
#[derive(Debug, Error)]
pub enum PatchError {
    /// A bare payload that can't be used.
    #[error("{0}")]
    Payload(PayloadError),
    /// A bundle that can't be used.
    #[error("{0}")]
    Bundle(BundleError),
    /// The bundle's contents are invalid.
    #[error("{0}")]
    Contents(ContentsError),
    /// The bundle's dossier is invalid.
    #[error("dossier.toml: {0}")]
    Dossier(String),
}

impl Patch {
    /// Reads a file: a bundle or a delta.
    ///
    /// # Errors
    /// The input is invalid.
    pub fn read(bytes: &[u8]) -> Result<Self, PatchError> {
        let digest = Digest::of(bytes);
        if begins_like_a_bundle(bytes) { bundle(digest, bytes) } else { bare(digest, bytes) }
    }

    /// What it changes and closes.
    pub fn fix(&self) -> Fix {
        let parts =
            self.payloads.iter().flat_map(|(payload, facts)| payload.parts(facts, &self.vulnerabilities));
        Fix {
            case: self.case.clone(),
            method: self.method,
            left_open: self.left_open.clone(),
            unconfirmed: self.unconfirmed.clone(),
            has_unknown_state: self.doubt().is_some(),
            has_only_jars: self.facts().all(Facts::is_of_jar),
            parts: parts.collect(),
        }
    }

    /// Why it is unknown whether results of the old code stay in use.
    pub fn doubt(&self) -> Option<String> {
        self.facts().find_map(|facts| facts.doubt.clone())
    }

    /// The summary of each payload.
    pub fn facts(&self) -> impl Iterator<Item = &Facts> + Clone {
        self.payloads.iter().map(|(_, facts)| facts)
    }

    /// Whether new code is known to refer to a symbol whose name contains `text`.
    pub fn refers_to(&self, text: &str) -> bool {
        self.payloads.iter().any(|(payload, _)| payload.refers_to(text))
    }
}

fn bare(digest: Digest, bytes: &[u8]) -> Result<Patch, PatchError> {
    let (payload, facts) = Payload::read(bytes).map_err(PatchError::Payload)?;
    let method = if facts.is_update() { Method::Update } else { Method::Live };
    let payloads = vec![(payload, facts)];
    Ok(Patch {
        digest,
        bytes: bytes.len(),
        payloads,
        method,
        declared: None,
        case: None,
        vulnerabilities: Vec::new(),
        left_open: BTreeSet::new(),
        unconfirmed: BTreeSet::new(),
        updates: BTreeMap::new(),
        title: None,
        compatibility: Compatibility::default(),
        is_bundle: false,
        gaps: None,
    })
}

fn bundle(digest: Digest, bytes: &[u8]) -> Result<Patch, PatchError> {
    let bundle = Bundle::read(bytes).map_err(PatchError::Bundle)?;
    let contents = Contents::read(&bundle).map_err(PatchError::Contents)?;
    let dossier = Dossier::parse(contents.dossier).map_err(|error| PatchError::Dossier(error.to_string()))?;
    let title = Some(dossier.answers.title.trim().to_owned()).filter(|title| !title.is_empty());
    let case = &dossier.answers.case;
    let class = Some(case.consensus_class.trim()).filter(|class| !class.is_empty());
    let declared = class.map(declared).transpose()?;
    let ids =
        case.vulnerabilities.iter().map(|id| id.parse().map(|id: VulnerabilityId| id.as_str().to_owned()));
    let vulnerabilities = ids.collect::<Result<_, _>>().map_err(PatchError::Dossier)?;
    let updates = dossier.answers.delta.iter().filter(|stated| !stated.origin.update.is_empty());
    let updates = updates.map(|stated| (stated.id.clone(), stated.origin.update.clone())).collect();
    let case = Some(case.id.trim().to_owned()).filter(|id| !id.is_empty());
    let gaps = Gaps::of(&dossier, &contents.facts());
    let (payloads, method) = (contents.into_payloads(), dossier.answers.method());
    let compatibility = dossier.answers.compatibility.clone();
    Ok(Patch {
        digest,
        bytes: bytes.len(),
        payloads,
        method,
        declared,
        case,
        vulnerabilities,
        left_open: dossier.answers.left_open(),
        unconfirmed: dossier.answers.unconfirmed(),
        updates,
        title,
        compatibility,
        is_bundle: true,
        gaps,
    })
}

fn declared(class: &str) -> Result<Class, PatchError> {
    Class::from_str(class).map_err(|_| {
        PatchError::Dossier(format!(
            "`{class}` is not a consensus class; it is one of `local`, `wire` and `replicated`"
        ))
    })
}
