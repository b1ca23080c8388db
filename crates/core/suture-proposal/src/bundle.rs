//! Makes the bundle of a proposal, and reads its documents again.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use suture_bundle::dossier::{Dossier, Draft, Origin, Stated, draft, lint};
use suture_bundle::{Bundle, Contents, DOSSIER, Facts, Member, MemberName, payload_name};
use suture_case::names::VulnerabilityId;
use suture_fleet_api::proposal::plain;
use suture_fleet_api::software::Component;

use crate::answers::{Authorship, derive};
use crate::plan::Plan;
use crate::update::{FixStatus, FixStatuses, Update};
use crate::upstream::{PortReviews, UpstreamTests};

const RECORD: &str = "documents/proposal.json";
const PLAN: &str = "documents/plan.toml";
const DIFF: &str = "documents/change.patch";
const SCHEMA: u32 = 1;

/// By build-id and vulnerability, the old functions in which a goroutine may stay without lacking that fix.
pub type UnrelatedCode = BTreeMap<String, BTreeMap<String, BTreeSet<String>>>;

/// The result of the builds of an update.
#[derive(Debug, Clone, Default)]
pub struct Made {
    /// One for each build that changes.
    pub deltas: Vec<Delta>,
    /// What becomes of each vulnerability.
    pub fates: FixStatuses,
    /// The component versions that the deltas bring in, including dependencies that were raised on the way.
    pub raised: Vec<Component>,
    /// The same by the build-id of each delta.
    pub raised_in: BTreeMap<String, Vec<Component>>,
    /// Upstream's tests of the ported fixes that go live.
    pub tests: UpstreamTests,
    /// How those ports compare with upstream's releases.
    pub ports: PortReviews,
    /// The old code that leaves other vulnerabilities open, but not these.
    pub unrelated_code: UnrelatedCode,
    /// By build-id and vulnerability, the top-level classes of a jar that an open fix changes.
    pub classes: BTreeMap<String, BTreeMap<String, BTreeSet<String>>>,
    /// Whether the same inputs would leave the same vulnerabilities open. After a failed download, they may not.
    pub is_conclusive: bool,
}

/// One delta.
#[derive(Debug, Clone)]
pub struct Delta {
    /// Its file.
    pub bytes: Vec<u8>,
    /// What it does.
    pub facts: Facts,
    /// The build that it was made from, if that was kept.
    pub fixed_build: Option<Vec<u8>>,
    /// How it was built.
    pub origin: Origin,
    /// The change of its source.
    pub diff: String,
    /// What it does about each vulnerability.
    pub fates: FixStatuses,
}

/// `proposal.json`: all that a reviewer needs to repeat the builds.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Record {
    schema: u32,
    /// What was built.
    pub update: Update,
    /// The names in which the twins may differ from the shipped programs.
    pub accepted: Vec<String>,
    /// What came of it.
    pub fates: FixStatuses,
    /// The component versions that the deltas bring in, including dependencies that were raised on the way.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub raised: Vec<Component>,
    /// The same by build-id, if there are several deltas.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    raised_in: BTreeMap<String, Vec<Component>>,
    /// Upstream's tests of the ported fixes that go live, as they ran for the author.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tests: UpstreamTests,
    /// How those ports compare with upstream's releases.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub ports: PortReviews,
    /// The old code that leaves other vulnerabilities open, but not these.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unrelated_code: UnrelatedCode,
}

impl Record {
    /// Whether an earlier release has made its ports, without comparing them with the fixed releases.
    pub fn is_unjudged(&self) -> bool {
        self.ports.is_empty() && !self.tests.is_empty()
    }

    /// Why the port for a vulnerability is unconfirmed.
    pub fn doubt(&self, id: &str) -> Option<&str> {
        let earlier =
            "an earlier release of Suture has made the port, and didn't compare it with the fixed release";
        self.ports.get(id).map_or(self.tests.contains_key(id).then_some(earlier), |port| port.doubt())
    }

    /// The versions that the delta for one build brings in.
    pub fn raised_in(&self, build: &str) -> &[Component] {
        if self.raised_in.is_empty() {
            &self.raised
        } else {
            self.raised_in.get(build).map_or(&[], Vec::as_slice)
        }
    }
}

/// The bundle of a proposal, read.
pub struct Opened {
    /// Its record.
    pub record: Record,
    /// Its dossier.
    pub dossier: Dossier,
    /// Its deltas.
    pub facts: Vec<Facts>,
    /// The text of its plan.
    pub plan: String,
    /// The change of the source.
    pub diff: String,
}

impl Made {
    /// The result of building [`Update::combined`] of the updates that these are for.
    pub fn combined(parts: &[&Self]) -> Self {
        let mut all = Self { is_conclusive: parts.iter().all(|part| part.is_conclusive), ..Self::default() };
        for part in parts.iter().copied().cloned() {
            all.deltas.extend(part.deltas);
            crate::update::merge(&mut all.fates, part.fates);
            all.raised.extend(part.raised);
            all.raised_in.extend(part.raised_in);
            all.unrelated_code.extend(part.unrelated_code);
            for (id, tests) in part.tests {
                all.tests.entry(id).or_default().extend(tests);
            }
            for (id, review) in part.ports {
                review.add_to(&mut all.ports, &id);
            }
        }
        all.deltas.sort_by(|one, other| one.facts.old_build_id.cmp(&other.facts.old_build_id));
        all.raised.sort();
        all.raised.dedup();
        all
    }

    /// Whether its patch closes a vulnerability that one with these fates doesn't.
    pub fn closes_more_than(&self, earlier: &FixStatuses) -> bool {
        self.fates.iter().any(|(id, status)| *status == FixStatus::Live && earlier.get(id) != Some(status))
    }

    fn unconfirmed(&self) -> Vec<String> {
        self.ports.iter().filter(|(_, port)| port.doubt().is_some()).map(|(id, _)| id.clone()).collect()
    }

    /// The changes of the source, each once.
    pub fn diff(&self) -> String {
        let own = self
            .deltas
            .iter()
            .enumerate()
            .filter(|(at, own)| self.deltas[..*at].iter().all(|other| other.diff != own.diff));
        own.map(|(_, delta)| delta.diff.as_str()).collect()
    }

    /// The CVE and GHSA ids that its deltas close, and those that they leave open.
    pub fn closed_and_open(&self) -> [Vec<String>; 2] {
        let mut fates = FixStatuses::new();
        self.deltas.iter().for_each(|delta| crate::update::merge(&mut fates, delta.fates.clone()));
        fates
            .retain(|id, status| *status != FixStatus::NotInProgram && id.parse::<VulnerabilityId>().is_ok());
        [true, false].map(|is_closed| {
            fates
                .iter()
                .filter(|(_, status)| matches!(status, FixStatus::Live | FixStatus::Restart) == is_closed)
                .map(|(id, _)| id.clone())
                .collect()
        })
    }

    /// The file of the bundle.
    pub fn bundle(
        &self,
        update: &Update,
        accepted: &[String],
        authorship: Authorship<'_>,
    ) -> Result<Vec<u8>, String> {
        let ([closes, leaves_open], mut answers) = (self.closed_and_open(), derive(update, authorship));
        if self.deltas.iter().any(|delta| delta.facts.is_update()) {
            crate::answers::for_restart(&mut answers, update, authorship);
        }
        let stated = |Delta { facts, origin, .. }: &Delta| {
            let platform = if origin.source_revision.is_empty() {
                format!("{} as published", facts.program)
            } else {
                origin.source_revision.clone()
            };
            let builder = format!("urn:suture:principal:{}", plain(authorship.by));
            let (closes, leaves_open, source_revision) =
                (closes.clone(), leaves_open.clone(), platform.clone());
            let unconfirmed = self.unconfirmed();
            Stated {
                platform,
                origin: Origin {
                    source_revision,
                    builder,
                    closes,
                    leaves_open,
                    unconfirmed,
                    ..origin.clone()
                },
                ..Stated::of(facts)
            }
        };
        answers.delta = self.deltas.iter().map(stated).collect();
        let deltas = self.deltas.iter().map(|delta| (&delta.facts, None)).collect();
        let dossier = draft(&Draft { deltas, case: None, earlier: Some(&answers) });
        let record = Record {
            schema: SCHEMA,
            update: update.clone(),
            accepted: accepted.to_vec(),
            fates: self.fates.clone(),
            raised: self.raised.clone(),
            raised_in: if self.deltas.len() > 1 { self.raised_in.clone() } else { BTreeMap::new() },
            tests: self.tests.clone(),
            ports: self.ports.clone(),
            unrelated_code: self.unrelated_code.clone(),
        };
        let (record, diff) = (serde_json::to_string_pretty(&record).map_err(words)?, self.diff());
        let texts = [
            (DOSSIER, dossier.as_str()),
            (RECORD, &record),
            (DIFF, &diff),
            (PLAN, authorship.plan.map_or("", Plan::text)),
        ];
        let texts = texts
            .into_iter()
            .filter(|(_, text)| !text.is_empty())
            .map(|(name, text)| (MemberName::new(name), text.as_bytes()));
        let files =
            texts.chain(self.deltas.iter().map(|delta| (payload_name(&delta.facts), delta.bytes.as_slice())));
        let members = files.map(|(name, content)| Ok(Member { name: name.map_err(words)?, content }));
        let bytes = Bundle::new(members.collect::<Result<_, String>>()?)
            .and_then(|bundle| bundle.write())
            .map_err(words)?;
        Opened::read(&bytes).map(|_| bytes)
    }
}

impl Opened {
    /// Reads the file of a bundle, and holds its dossier against its deltas.
    pub fn read(bytes: &[u8]) -> Result<Self, String> {
        let bundle = Bundle::read(bytes).map_err(words)?;
        let contents = Contents::read(&bundle).map_err(words)?;
        let (dossier, facts) = (Dossier::parse(contents.dossier).map_err(words)?, contents.facts());
        if let Some(gap) = lint(&dossier, Some(&facts)).first() {
            return Err(format!("its dossier has a gap at {}: {}", gap.id, gap.asks));
        }
        let record = bundle.content(RECORD).ok_or("it was not made by `suture propose`")?;
        let record: Record = serde_json::from_slice(record).map_err(|error| format!("{RECORD}: {error}"))?;
        if record.schema != SCHEMA {
            return Err(format!(
                "{RECORD} has the schema {}; use the author's version of suture",
                record.schema
            ));
        }
        let [plan, diff] = [PLAN, DIFF]
            .map(|name| String::from_utf8_lossy(bundle.content(name).unwrap_or_default()).into_owned());
        Ok(Self { record, dossier, facts, plan, diff })
    }

    /// Whether it is a full update.
    pub fn is_update(&self) -> bool {
        self.facts.iter().any(Facts::is_update)
    }

    /// How it differs from what a second build has made.
    pub fn difference(&self, made: &Made) -> Option<String> {
        let is_made = |facts: &&Facts| made.deltas.iter().any(|own| own.facts.id == facts.id);
        let ([closed, _], claimed) = (made.closed_and_open(), &self.dossier.answers.case.vulnerabilities);
        let is_hidden = |(id, status): &(&String, &FixStatus)| {
            matches!(status, FixStatus::Open(_))
                && !matches!(self.record.fates.get(*id), Some(FixStatus::Open(_)))
        };
        let is_recorded = |raised: &Component| {
            let mut versions = self
                .record
                .update
                .steps()
                .filter(|step| step.from.name == raised.name)
                .flat_map(|step| &step.to);
            self.record.raised.contains(raised)
                || versions.any(|to| to.trim_start_matches('v') == raised.version.trim_start_matches('v'))
        };
        let admitted = self.dossier.answers.unconfirmed();
        let is_overstated = |id: &String| !admitted.contains(id) || self.record.doubt(id).is_none();
        if let Some((id, FixStatus::Open(why))) = made.fates.iter().find(is_hidden) {
            Some(format!("{id} stays open here: {why}"))
        } else if let Some(facts) = self.facts.iter().find(|facts| !is_made(facts)) {
            Some(format!("the delta for {} is not what the published update gives", facts.program))
        } else if made.deltas.len() != self.facts.len() {
            Some("the update changes a file for which the bundle has no delta".to_owned())
        } else if let Some(raised) = made.raised.iter().find(|raised| !is_recorded(raised)) {
            Some(format!("it brings in {} {}, which its record omits", raised.name, raised.version))
        } else if !self.record.raised_in.is_empty() && self.record.raised_in != made.raised_in {
            Some("its record names other versions for a file than its delta brings in".to_owned())
        } else if !self.record.unrelated_code.is_empty() && self.record.unrelated_code != made.unrelated_code
        {
            Some("its record calls other old code unrelated to a fix than the build does".to_owned())
        } else if let Some(id) = made.unconfirmed().into_iter().find(is_overstated) {
            Some(format!("the port for {id} is unconfirmed here, which the bundle doesn't say"))
        } else if made.diff() != self.diff {
            Some("the source change that it shows is not the one that was built".to_owned())
        } else {
            claimed
                .iter()
                .find(|id| !closed.contains(id))
                .map(|id| format!("it doesn't close {id}, as it claims"))
        }
    }
}

#[expect(clippy::needless_pass_by_value, reason = "it is the argument of `map_err`")]
fn words(error: impl ToString) -> String {
    error.to_string()
}
