//! Answers where a vulnerability is open. Only scans, bundles and fresh reports count, never orders.

mod advice;
mod bundles;
mod gaps;
mod tally;
mod verdicts;
mod workloads;

use std::cmp::Reverse;
use std::collections::BTreeSet;

use suture_fleet_api::ApiError;
use suture_fleet_api::ErrorKind::NotFound;
use suture_fleet_api::exposure::{Counts, ExposureView, ScanSummary, VulnerabilityView};
use suture_fleet_api::scan::{self, ScanVerdict};

use self::bundles::Vulnerability;
use self::tally::{LISTED_MAX, Tally};
use self::verdicts::Verdicts;
use self::workloads::Workloads;
use super::Fleet;
use crate::gated::GatedRollout;
use crate::limits::line;

impl Fleet {
    /// Where the vulnerability with this id, alias, case, proposal, rollout or bundle is open. Without a name, all.
    pub fn exposure(&self, name: Option<&str>) -> Result<ExposureView, ApiError> {
        let (name, last, bundled) = (name.map(str::trim), self.scans.last.as_ref(), self.vulnerabilities());
        let verdicts = last.map_or_default(|last| Verdicts::of(self, &last.scan, &bundled));
        let mut views = self.unscanned(name, &bundled, &verdicts);
        let mut workloads = Workloads::default();
        for view in &mut views {
            workloads.add_view(self, view);
            view.processes.truncate(if name.is_some() { usize::MAX } else { LISTED_MAX });
        }
        let mut ids =
            name.map_or_else(|| verdicts.by_id.keys().copied().collect(), |name| self.ids_called(name));
        let mut tally = |id, known| Tally::view(self, &verdicts, id, known, name.is_some(), &mut workloads);
        let is_wanted = |known: &&Vulnerability<'_>| {
            name.is_none_or(|name| known.is_called(name)) || ids.contains(known.id)
        };
        views.extend(bundled.iter().filter(is_wanted).map(|known| tally(known.id, Some(known))));
        for view in &views {
            ids.remove(view.id.as_str());
        }
        views.extend(ids.into_iter().map(|id| tally(id, None)));
        if let Some(name) = name.filter(|_| views.is_empty()) {
            return Err(NotFound.because(line(&format!(
                "no scan and no bundle on the server names {name:?}, so the fleet can't tell where that is open; \
                 `suture exposure` lists what it knows"
            ))));
        }
        let is_deferred = |view: &mut VulnerabilityView| {
            let mut all = verdicts.by_id.get(view.id.as_str()).into_iter().flatten();
            let is_listed = name.is_some() || view.counts != Counts::default() || !view.accepted.is_empty();
            !is_listed && all.any(|(_, verdict)| verdict.judged.verdict == ScanVerdict::Deferred)
        };
        let deferred = views.extract_if(.., is_deferred).count() as u64;
        self.describe_and_sort(&mut views);
        self.drop_doubtful_images(&mut views);
        let with_gaps = |problems: Vec<String>| {
            problems.iter().map(|text| line(text)).chain(verdicts.gaps.sentences(false)).collect()
        };
        Ok(ExposureView {
            vulnerabilities: views,
            unchecked: self
                .scan_problems()
                .map(with_gaps)
                .into_iter()
                .chain(self.cluster.gap().map(|gap| vec![gap]))
                .reduce(|scan, cluster| [cluster, scan].concat()),
            scan: last.map(|last| ScanSummary {
                at: last.at,
                sources: last.scan.sources.clone(),
                deferred,
                accepted: verdicts.gaps.sentences(true),
            }),
            warnings: self.warnings(),
            workloads: workloads.finish(),
        })
    }

    fn warnings(&self) -> Vec<String> {
        let standing = self.rollouts.iter().map(GatedRollout::state).filter(|state| state.is_standing());
        let holds = standing.flat_map(|state| state.held_workloads().map(|(_, text)| text.as_str()));
        self.loss().into_iter().chain(holds).map(str::to_owned).collect()
    }

    /// The vulnerabilities of the last scan and of proposals that a name stands for.
    fn ids_called(&self, name: &str) -> BTreeSet<&str> {
        let is_name = |other: &str| other.eq_ignore_ascii_case(name);
        let mut ids = BTreeSet::new();
        if let Some(last) = &self.scans.last {
            let found = last.scan.vulnerabilities.keys().map(String::as_str);
            ids.extend(found.filter(|id| last.scan.names(id).any(is_name)));
        }
        for proposal in self.proposals.iter().map(|known| &known.proposal) {
            let named = proposal.vulnerabilities.iter().chain(&proposal.absent);
            ids.extend(
                named.filter(|id| proposal.name == name || is_name(id)).map(|id| self.scans.id_of(id)),
            );
        }
        ids
    }

    /// The vulnerabilities that only proposals name, while the server has no scan or only an outdated one.
    fn unscanned(
        &self,
        name: Option<&str>,
        bundled: &[Vulnerability<'_>],
        verdicts: &Verdicts<'_>,
    ) -> Vec<VulnerabilityView> {
        if self.scans.last.is_some() && self.scans.search.is_none() {
            return Vec::new();
        }
        let mut views = self.proposed_vulnerabilities(|id, proposal| {
            let mut remedies =
                bundled.iter().filter(|known| known.id == id).flat_map(|known| &known.remedies);
            // A bundle for the same vulnerability in another program tells nothing about this one.
            !remedies.any(|remedy| proposal.builds.iter().any(|build| remedy.knows(build)))
                && !verdicts.by_id.contains_key(self.scans.id_of(id))
                && name.is_none_or(|name| id.eq_ignore_ascii_case(name) || proposal.name == name)
        });
        if name.is_none() {
            views.retain(|view| view.counts.is_open());
        }
        views
    }

    /// Adds what the advisories say, and puts the worst first.
    fn describe_and_sort(&self, views: &mut [VulnerabilityView]) {
        let unrated = scan::Vulnerability::default();
        let published = |id: &str| {
            self.scans.last.as_ref().and_then(|last| last.scan.vulnerabilities.get(id)).unwrap_or(&unrated)
        };
        for view in &mut *views {
            let known = published(&view.id);
            (view.severity, view.aliases) = (line(&known.severity), known.aliases.clone());
            if !known.title.is_empty() {
                view.title = line(&known.title);
            }
        }
        views.sort_by_cached_key(|view| {
            (
                view.counts.exposed == 0,
                !view.counts.is_open(),
                view.is_not_loaded(),
                Reverse(published(&view.id).rank()),
                view.id.clone(),
            )
        });
    }
}
