//! An advisory in the Open Source Vulnerability format.
//!
//! <https://ossf.github.io/osv-schema/>. The id has the prefix for unregistered databases. CVE and
//! GHSA ids are aliases, because `CVE-…` as the id would claim to be the CVE programme's own
//! record.
//!
//! Versions are always included verbatim. They also appear as ranges if the ecosystem is known, and
//! as commits if the repository is. Scanners treat unlisted versions as unaffected, so the list of
//! single versions is omitted if it would be incomplete ([`inexpressible_versions`]). OSV has no field for hot
//! patches, so they appear in the details and under `database_specific`.

use serde::Serialize;

pub use crate::ecosystem::Ecosystem;
use crate::model::{Advisory, Commit, CreditRole, ReferenceKind};
use crate::products;
use crate::scores;
use crate::versions::{Comparison, Versions};

/// The version of the schema.
const SCHEMA_VERSION: &str = "1.7.4";
/// An OSV record.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Osv {
    schema_version: &'static str,
    id: String,
    modified: String,
    published: String,
    aliases: Vec<String>,
    summary: String,
    details: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    severity: Vec<Severity>,
    affected: Vec<Affected>,
    references: Vec<Reference>,
    credits: Vec<Credit>,
    database_specific: Specific,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
struct Severity {
    r#type: &'static str,
    score: String,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
struct Affected {
    #[serde(skip_serializing_if = "Option::is_none")]
    package: Option<Package>,
    ranges: Vec<Range>,
    versions: Vec<String>,
    database_specific: Written,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
struct Package {
    ecosystem: String,
    name: String,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
struct Range {
    r#type: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    repo: Option<String>,
    events: Vec<Event>,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Event {
    Introduced(String),
    Fixed(String),
    LastAffected(String),
}

/// Program and versions as the advisory has them.
#[derive(Debug, Clone, PartialEq, Serialize)]
struct Written {
    program: String,
    affected: Vec<String>,
    fixed: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
struct Reference {
    r#type: &'static str,
    url: String,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
struct Credit {
    name: String,
    r#type: &'static str,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
struct Specific {
    version: String,
    tlp: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    cwe_ids: Vec<String>,
    hot_patches: Vec<HotPatch>,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
struct HotPatch {
    #[serde(skip_serializing_if = "Option::is_none")]
    reported_version: Option<String>,
    build_id: String,
    patch_id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    bundle: Option<String>,
    restart_required: bool,
    how_to_tell: String,
}

/// `advisory` as OSV; `None` if it has no version yet.
pub fn osv(advisory: &Advisory) -> Option<Osv> {
    let (first, last) = (advisory.history().next()?, advisory.history().next_back()?);
    let reference = |reference: &crate::model::Reference| Reference {
        r#type: match reference.kind {
            ReferenceKind::Advisory => "ADVISORY",
            ReferenceKind::Fix => "FIX",
            ReferenceKind::Report => "REPORT",
            ReferenceKind::Web => "WEB",
        },
        url: reference.url.to_string(),
    };
    let credit = |credit: &crate::model::Credit| Credit {
        name: credit.name.to_string(),
        r#type: match credit.role {
            CreditRole::Reporter => "REPORTER",
            CreditRole::Author => "REMEDIATION_DEVELOPER",
            CreditRole::Reviewer => "REMEDIATION_REVIEWER",
            CreditRole::Verifier => "REMEDIATION_VERIFIER",
        },
    };
    Some(Osv {
        schema_version: SCHEMA_VERSION,
        id: format!("x_suture-{}", advisory.id),
        modified: last.at.to_string(),
        published: first.at.to_string(),
        aliases: advisory.ids.iter().map(ToString::to_string).collect(),
        summary: advisory.title.to_string(),
        details: details(advisory),
        severity: severity(advisory),
        affected: vec![affected(advisory)],
        references: advisory.reference.iter().map(reference).collect(),
        credits: advisory.credit.iter().map(credit).collect(),
        database_specific: Specific {
            version: last.number.to_string(),
            tlp: advisory.tlp.name().to_uppercase(),
            cwe_ids: advisory.cwe.iter().map(ToString::to_string).collect(),
            hot_patches: advisory.hot_patch.iter().map(hot_patch).collect(),
        },
    })
}

/// `CommonMark`, so what people wrote is escaped.
fn details(advisory: &Advisory) -> String {
    let mut parts: Vec<String> = Vec::new();
    let mut part = |heading: &str, text: &str| {
        let text = crate::markdown::escaped(text);
        parts.push(if heading.is_empty() { text } else { format!("## {heading}\n\n{text}") });
    };
    if let Some(summary) = &advisory.summary {
        part("", summary.as_str());
    }
    if let Some(impact) = &advisory.impact {
        part("Impact", impact.as_str());
    }
    for patch in advisory.hot_patch.iter() {
        let text = format!("{} {}", products::what_to_do(patch), products::how_to_tell(patch));
        part(&format!("Hot patch for {}", crate::markdown::escaped(&products::build_name(patch))), &text);
    }
    if let Some(workaround) = &advisory.workaround {
        part("Workaround", workaround.as_str());
    }
    parts.join("\n\n")
}

fn severity(advisory: &Advisory) -> Vec<Severity> {
    let v3 =
        scores::v3(&advisory.severity).map(|scored| Severity { r#type: "CVSS_V3", score: scored.vector });
    let v4 =
        scores::v4(&advisory.severity).map(|scored| Severity { r#type: "CVSS_V4", score: scored.vector });
    v3.into_iter().chain(v4).collect()
}

/// The affected versions that OSV can't express, which a scanner would treat as unaffected. Empty
/// if the record is complete.
///
/// Commit ranges help only consumers that match by repository, not those that match by package.
pub fn inexpressible_versions(advisory: &Advisory) -> Vec<String> {
    let program = &advisory.program;
    if program.package.is_none() && commits(advisory).is_some() {
        return Vec::new();
    }
    if program.affected.is_empty() {
        return vec!["all versions, since none is named as affected".to_owned()];
    }
    let is_expressible = |line: &&str| match Versions::of(line) {
        Versions::One(_) => true,
        range @ Versions::Range(_) => program.package.is_some() && events(&range).is_some(),
        Versions::Words(_) => false,
    };
    let lines = program.affected.iter().map(suture_case::values::Line::as_str);
    lines.filter(|line| !is_expressible(line)).map(str::to_owned).collect()
}

fn affected(advisory: &Advisory) -> Affected {
    let program = &advisory.program;
    let lines = || program.affected.iter().map(|line| Versions::of(line.as_str()));
    let mut versions: Vec<String> = lines()
        .filter_map(|versions| match versions {
            Versions::One(version) => Some(version.to_owned()),
            _ => None,
        })
        .collect();
    for patch in advisory.hot_patch.iter() {
        if let Some(version) =
            patch.version.as_ref().map(ToString::to_string).filter(|new| !versions.contains(new))
        {
            versions.push(version);
        }
    }
    if !inexpressible_versions(advisory).is_empty() {
        versions.clear();
    }
    let mut ranges: Vec<Range> = commits(advisory).into_iter().collect();
    if let Some(package) = &program.package {
        let events = lines().filter_map(|versions| events(&versions));
        ranges.extend(events.map(|events| Range {
            r#type: package.ecosystem.range_type(),
            repo: None,
            events,
        }));
    }
    let written = |list: &[suture_case::values::Line]| list.iter().map(ToString::to_string).collect();
    Affected {
        package: program.package.as_ref().map(|package| Package {
            ecosystem: package.ecosystem.clone().into(),
            name: package.name.to_string(),
        }),
        ranges,
        versions,
        database_specific: Written {
            program: program.name.to_string(),
            affected: written(&program.affected),
            fixed: written(&program.fixed),
        },
    }
}

/// Converts a version range to OSV events. Returns `None` for an exclusive lower bound, which
/// events can't express.
fn events(versions: &Versions<'_>) -> Option<Vec<Event>> {
    let Versions::Range(bounds) = versions else { return None };
    let mut events = Vec::new();
    if bounds.iter().all(|bound| matches!(bound.comparison, Comparison::AtMost | Comparison::Below)) {
        events.push(Event::Introduced("0".to_owned()));
    }
    for bound in bounds {
        let version = bound.version.to_owned();
        events.push(match bound.comparison {
            Comparison::AtLeast => Event::Introduced(version),
            Comparison::Below => Event::Fixed(version),
            Comparison::AtMost => Event::LastAffected(version),
            Comparison::Above => return None,
        });
    }
    Some(events)
}

/// The range of affected commits, if any. Returns `None` if there is a fixed version but no fixing
/// commit, because all future commits would count as affected.
fn commits(advisory: &Advisory) -> Option<Range> {
    let program = &advisory.program;
    let repo = program.repository.as_ref()?;
    let (introduced, fixed) = (&program.introduced_commits, &program.fixed_commits);
    if fixed.is_empty() && (introduced.is_empty() || !program.fixed.is_empty()) {
        return None;
    }
    let id = |commit: &Commit| commit.as_str().to_owned();
    let mut events: Vec<Event> = introduced.iter().map(id).map(Event::Introduced).collect();
    if events.is_empty() {
        events.push(Event::Introduced("0".to_owned()));
    }
    events.extend(fixed.iter().map(id).map(Event::Fixed));
    Some(Range { r#type: "GIT", repo: Some(repo.to_string()), events })
}

fn hot_patch(patch: &crate::model::HotPatch) -> HotPatch {
    HotPatch {
        reported_version: patch.version.as_ref().map(ToString::to_string),
        build_id: patch.build_id.as_str().to_owned(),
        patch_id: patch.patch.to_string(),
        bundle: patch.bundle.as_ref().map(ToString::to_string),
        restart_required: false,
        how_to_tell: products::how_to_tell(patch),
    }
}
