//! The verdicts for the processes of this machine, as `fix` and `ps` show them.

use std::cell::LazyCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::Serialize;
use suture_fleet_api::classes::VulnerableCode;
use suture_fleet_api::exposure::PatchEvidence;
use suture_fleet_api::scan::{AdvisorySource, Impact, Judged, Scan, ScanVerdict, Vulnerability};
use suture_fleet_api::software::{Acceptance, Component, Gap, LoadedFile, Service};
use suture_host::listing::fixes::{Fix, InProcess, in_process};
use suture_host::software::Running;
use suture_host::software::classes::Classes;
use suture_proposal::update::Update;
use suture_text::page::listed;

use super::FoundVersion;
use crate::ecosystems::registry;
use crate::patches::records;

/// All verdicts, and all that has none.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    /// The worst first.
    pub verdicts: Vec<Row>,
    /// What was not checked.
    #[serde(flatten)]
    pub unchecked: Unchecked,
    /// The advisories that were consulted.
    pub advisories: Vec<AdvisorySource>,
    /// The versions that were found for Go programs from checkouts.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub versions: BTreeSet<FoundVersion>,
    /// The vulnerabilities that patches in the processes close, and that no advisory lists for them any more.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub withdrawn: BTreeSet<String>,
}

/// One vulnerability in those processes of a service that have the same verdict.
#[derive(Debug, Serialize)]
pub struct Row {
    /// Its id.
    pub id: String,
    /// What is published about it.
    #[serde(flatten)]
    pub vulnerability: Vulnerability,
    /// The verdict.
    #[serde(flatten)]
    pub verdict: ScanVerdict,
    /// Whether it is open only in classes that their JVMs have not loaded.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub not_loaded: bool,
    /// Those classes.
    #[serde(skip)]
    pub(crate) unloaded: Vec<VulnerableCode>,
    /// What is known about the effect of their patch, if they have one.
    pub evidence: Option<PatchEvidence>,
    /// Why that patch doesn't protect them.
    pub obstacle: Option<String>,
    /// The input that has changed since their patch was made, `advisory` or `recipe`. That patch then closes nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stale: Option<&'static str>,
    /// Why it is unknown whether results of the old code stay in use.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub doubt: Option<String>,
    /// Whether that patch was made from only some packages of a Go program.
    #[serde(skip)]
    pub(crate) is_partial: bool,
    /// Why the backport in that patch isn't known to have the whole fix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unconfirmed: Option<String>,
    /// The name of the processes.
    pub process: String,
    /// Their ids.
    pub pids: Vec<i32>,
    /// The file that decides the verdict.
    pub path: String,
    /// The build-id of that file.
    pub build: String,
    /// The component in that file.
    pub component: Component,
    /// The version with the fix.
    pub fixed_in: Option<String>,
    /// What to do, if it is open.
    pub next: Option<String>,
}

/// The gaps of a scan, each with its acceptance.
#[derive(Debug, Clone, Default)]
pub struct Unchecked(BTreeMap<Gap, Option<Acceptance>>);

impl Report {
    /// Reads each process to see which of these fixes protect it. `current` has the inputs that new patches would have.
    pub(crate) fn of(scan: &Scan, running: &[&Running], fixes: &[Fix], current: &[Update]) -> Self {
        let (mut verdicts, mut withdrawn) = (Vec::new(), BTreeSet::new());
        let changed_input = |fix: &Fix, file: &LoadedFile, id: &str| {
            current
                .iter()
                .find_map(|update| update.changed_input(&fix.record.as_ref()?.update, &file.build, id))
        };
        for Running { service, pids, in_container } in running {
            let mut rows = BTreeMap::new();
            for pid in pids {
                let patches = in_process(fixes, service, *pid);
                let is_patched = |file: &LoadedFile, id: &str| {
                    patches.iter().any(|patch| {
                        patch.fix.closes(service, file, id)
                            && patch.obstacle(id).is_none()
                            && changed_input(patch.fix, file, id).is_none()
                    })
                };
                let closed = patches.iter().filter(|patch| patch.fix.record.is_some());
                withdrawn.extend(closed.flat_map(|patch| patch.fix.vulnerabilities.iter().cloned()));
                let classes = LazyCell::new(|| Classes::of(*pid));
                for (id, judged) in scan.assess(service, &is_patched, Timestamp::now()).verdicts {
                    let is_open = judged.verdict == ScanVerdict::Open;
                    let jars = is_open.then(|| scan.open_jars(service, id, &is_patched)).flatten();
                    let code = |build| records::vulnerable_code(None, (build, id), current);
                    let mut unloaded = jars.into_iter().flatten().map(code).collect::<Vec<_>>();
                    if !unloaded
                        .iter()
                        .all(|code| classes.as_ref().and_then(|own| own.loaded(code)) == Some(Vec::new()))
                    {
                        unloaded.clear();
                    }
                    let (evidence, obstacle) = evidence(scan, service, &judged, &patches).unzip();
                    let obstacle = obstacle.flatten();
                    let closing = patches.iter().filter(|patch| {
                        evidence.is_some()
                            && scan.names(id).any(|name| patch.fix.closes(service, judged.file, name))
                    });
                    let doubt = closing.clone().find_map(|patch| patch.fix.doubt.clone());
                    let is_partial = closing.clone().any(|patch| patch.fix.is_partial);
                    // A later bundle may have confirmed the same delta.
                    let doubts = closing.map(|patch| patch.fix.record.as_ref()?.doubt(id));
                    let unconfirmed =
                        doubts.min().flatten().filter(|_| evidence == Some(PatchEvidence::Applied));
                    let stale = patches
                        .iter()
                        .filter(|patch| is_open && patch.fix.closes(service, judged.file, id))
                        .find_map(|patch| changed_input(patch.fix, judged.file, id));
                    let row = rows
                        .entry((id, judged.verdict.clone(), evidence, unloaded.is_empty()))
                        .or_insert_with(|| Row {
                            not_loaded: !unloaded.is_empty(),
                            unloaded,
                            evidence,
                            obstacle: obstacle.filter(|_| stale.is_none()),
                            stale,
                            doubt,
                            is_partial,
                            unconfirmed: unconfirmed.map(str::to_owned),
                            ..Row::of(scan, service, judged, *in_container)
                        });
                    row.pids.push(*pid);
                }
            }
            verdicts.extend(rows.into_values());
        }
        verdicts.sort_by_cached_key(|row: &Row| {
            (
                row.verdict.clone(),
                row.not_loaded,
                Reverse(row.vulnerability.rank()),
                row.id.clone(),
                row.evidence,
            )
        });
        let unchecked = Unchecked::of(scan, running.iter().map(|running| &running.service));
        let listed: BTreeSet<_> = scan.vulnerabilities.keys().flat_map(|id| scan.names(id)).collect();
        withdrawn.retain(|id| unchecked.is_empty() && !listed.contains(id.as_str()));
        Self { verdicts, unchecked, advisories: scan.sources.clone(), versions: BTreeSet::new(), withdrawn }
    }

    /// Whether a vulnerability is open in a process.
    pub fn is_open(&self) -> bool {
        self.verdicts.iter().any(|row| row.verdict == ScanVerdict::Open)
    }
}

/// The best evidence for a verdict among the patches of a process.
fn evidence(
    scan: &Scan,
    service: &Service,
    Judged { verdict, file, finding }: &Judged<'_>,
    patches: &[InProcess<'_>],
) -> Option<(PatchEvidence, Option<String>)> {
    let of_patch = |patch @ InProcess { fix, .. }: &InProcess<'_>| {
        let id = scan.names(&finding.id).find(|id| fix.closes(service, file, id))?;
        match (verdict, patch.obstacle(id)) {
            (ScanVerdict::Patched, None) => {
                Some((PatchEvidence::of_probe(fix.is_verified(service, id)), None))
            }
            (ScanVerdict::Open, obstacle @ Some(_)) => Some((PatchEvidence::NotProtected, obstacle)),
            _ => None,
        }
    };
    patches.iter().filter_map(of_patch).max()
}

impl Row {
    /// Its evidence, for people.
    pub fn evidence_text(&self) -> Option<String> {
        if let Some(input) = self.stale {
            return Some(format!("its {input} has changed since its patch was made"));
        }
        let words = match &self.unconfirmed {
            Some(why) => &format!("applied, but unconfirmed: {why}"),
            None => self.evidence?.words(),
        };
        Some(match (&self.obstacle, &self.doubt) {
            (Some(why), _) => format!("{words} by its patch: {why}"),
            (None, Some(doubt)) => format!("{words}; old state is unknown: {doubt}"),
            (None, None) => words.to_owned(),
        })
    }

    fn of(
        scan: &Scan,
        service: &Service,
        Judged { verdict, file, finding }: Judged<'_>,
        in_container: bool,
    ) -> Self {
        let fixed_in = if let Impact::FixedIn(to) = &finding.impact { Some(to.clone()) } else { None };
        let is_package = finding.component.ecosystem.is_package();
        let next = match (registry(finding.component.ecosystem).zip(fixed_in.as_ref()), &file.replaced_by) {
            (Some((registry, to)), Some(installed)) if is_package && !registry.is_later(to, installed) => {
                "restart the process, since the fix is installed".to_owned()
            }
            (Some((_, to)), _) if is_package && in_container => {
                format!("deploy an image with {} {to} or later", finding.component.name)
            }
            (Some((registry, to)), _) => registry.upgrade(&finding.component, to),
            (None, _) => {
                "no version has a fix: mitigate it, and accept it in /etc/suture/scan.toml".to_owned()
            }
        };
        Self {
            id: finding.id.clone(),
            vulnerability: scan.vulnerabilities.get(&finding.id).cloned().unwrap_or_default(),
            next: (verdict == ScanVerdict::Open).then_some(next),
            verdict,
            not_loaded: false,
            unloaded: Vec::new(),
            evidence: None,
            obstacle: None,
            stale: None,
            doubt: None,
            is_partial: false,
            unconfirmed: None,
            process: service.name.clone(),
            pids: Vec::new(),
            path: file.path.clone(),
            build: file.build.clone(),
            component: finding.component.clone(),
            fixed_in,
        }
    }
}

impl Unchecked {
    /// A gap counts as accepted only if each service with that gap accepts it.
    pub(crate) fn of<'a>(scan: &Scan, services: impl Iterator<Item = &'a Service>) -> Self {
        let mut all = BTreeMap::new();
        for (gap, accepted) in
            services.flat_map(|service| scan.assess(service, &|_, _| false, Timestamp::now()).gaps)
        {
            all.entry(gap).or_insert_with(|| accepted.cloned()).take_if(|_| accepted.is_none());
        }
        Self(all)
    }

    pub(crate) fn add(&mut self, gap: Gap) {
        self.0.insert(gap, None);
    }

    fn unaccepted(&self) -> impl Iterator<Item = &Gap> {
        self.0.iter().filter(|(_, accepted)| accepted.is_none()).map(|(gap, _)| gap)
    }

    /// Whether everything was checked or is accepted.
    pub fn is_empty(&self) -> bool {
        self.unaccepted().next().is_none()
    }

    /// The acceptances that are in use.
    pub fn accepted(&self) -> BTreeSet<&Acceptance> {
        self.0.values().flatten().collect()
    }

    /// One for each reason, with its remedy.
    pub fn sentences(&self) -> Vec<String> {
        let mut subjects = BTreeMap::<_, Vec<_>>::new();
        for gap in self.unaccepted() {
            subjects.entry((&gap.reason, &gap.remedy)).or_default().push(gap.subject.clone());
        }
        subjects
            .iter()
            .map(|((reason, remedy), subjects)| format!("{}: {reason}; {remedy}", listed(subjects, 4)))
            .collect()
    }
}

/// The keys `unchecked`, with the subjects for each reason, and `gaps`, with all details.
impl Serialize for Unchecked {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct Entry<'a> {
            #[serde(flatten)]
            gap: &'a Gap,
            accepted: Option<&'a Acceptance>,
        }
        let mut unchecked = BTreeMap::<_, BTreeSet<_>>::new();
        for gap in self.unaccepted() {
            unchecked.entry(&gap.reason).or_default().insert(&gap.subject);
        }
        let gaps: Vec<_> =
            self.0.iter().map(|(gap, accepted)| Entry { gap, accepted: accepted.as_ref() }).collect();
        serde_json::json!({ "unchecked": unchecked, "gaps": gaps }).serialize(serializer)
    }
}
