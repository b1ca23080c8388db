//! RPM packages. The errata in dnf's repositories and OSV's advisories both name their fixes, and either is enough.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use suture_builder::dnf::{self, Offer};
use suture_fleet_api::profile::Profile;
use suture_fleet_api::scan::{Impact, Vulnerability};
use suture_fleet_api::software::{Component, Gap, LoadedFile, Packager};
use suture_host::Failure;
use suture_host::pipeline::Subject;
use suture_identify::identifiers::Rpm;
use suture_proposal::advisories::Matches;
use suture_proposal::update::is_plain;

use super::packages::{self, Archives};
use super::{Job, Lookup, Registry, Rehearsal};
use crate::Progress;

const REFUSAL: &str = "Suture can't build live patches of RPM packages";

/// The repositories of this machine, as one scan sees them.
#[derive(Default)]
pub(super) struct Repositories {
    offers: BTreeMap<String, Offer>,
    /// The result of the last refresh, if this process has asked for one.
    refreshed: Option<Result<(), String>>,
    failure: Option<String>,
}

impl Archives {
    /// What the repositories have for a package. The error says why they have nothing.
    fn offer(&self, package: &Component, profile: Profile<'_>) -> Result<&Offer, Gap> {
        if !self.serve(package, profile) {
            let remedy = "scan it from a machine that has its release, its repository and dnf";
            return Err(Gap::new(&package.name, self.absence(profile), remedy));
        }
        let offer = self
            .dnf
            .offers
            .get(&package.name)
            .filter(|offer| !dnf::is_later(&package.version, &offer.newest));
        offer.ok_or_else(|| {
            self.dnf.failure().unwrap_or_else(|| {
                let reason = "no repository of this machine lists this version of the package or a later one";
                Gap::new(&package.name, reason, "add its repository to dnf, and run `sudo dnf makecache`")
            })
        })
    }

    /// The same, if it is current.
    fn current_offer(&self, package: &Component, profile: Profile<'_>) -> Result<&Offer, Gap> {
        match (self.offer(package, profile)?, self.dnf.failure()) {
            (_, Some(gap)) => Err(gap),
            (offer, None) if offer.is_fresh || self.dnf.refreshed.is_some() => Ok(offer),
            _ => Err(Gap::new("dnf", "its metadata is older than two days", "run `sudo dnf makecache`")),
        }
    }
}

impl Repositories {
    fn failure(&self) -> Option<Gap> {
        let why = self.refreshed.clone().and_then(Result::err).or_else(|| self.failure.clone())?;
        Some(Gap::new("dnf", why, "repair dnf's repositories"))
    }
}

impl Registry for Rpm {
    fn name(&self) -> &'static str {
        "Red Hat"
    }

    fn needs_advisories(
        &self,
        package: &Component,
        file: &LoadedFile,
        profile: Profile<'_>,
        archives: &Archives,
    ) -> bool {
        file.packager != Some(Packager::Vendor)
            && !archives.current_offer(package, profile).is_ok_and(|offer| offer.has_errata)
    }

    fn look_up(
        &self,
        packages: &[&Component],
        archives: &mut Archives,
        refreshes: bool,
        progress: &dyn Progress,
    ) {
        let repositories = &mut archives.dnf;
        if refreshes {
            progress.step("fetching the metadata of the repositories");
            repositories.refreshed =
                Some(packages::refresh("dnf", &dnf::refresh_arguments()).map_err(|said| {
                    format!("`dnf makecache` has failed: {:.300}", said.lines().last().unwrap_or_default())
                }));
        }
        let names =
            packages.iter().map(|package| package.name.as_str()).filter(|name| is_plain(name)).collect();
        (repositories.offers, repositories.failure) = match dnf::offers(&names) {
            Ok(offers) => (offers, None),
            Err(why) => (BTreeMap::new(), Some(why)),
        };
    }

    fn find_fixes(&self, package: &Component, file: &LoadedFile, lookup: &mut Lookup<'_>) -> Matches {
        let mut advised = packages::advised(package, file, lookup);
        let is_advised = lookup.has_advisories && (file.packager.is_none() || advised.is_tracked());
        if !is_advised {
            advised.gaps.extend(gap(package, file, lookup));
        }
        let offer = lookup.archives.offer(package, lookup.profile);
        for erratum in offer
            .iter()
            .flat_map(|offer| &offer.errata)
            .filter(|own| self.is_later(&own.version, &package.version))
        {
            advised.add_fix(self.name(), &erratum.id, &erratum.version);
            let described = Vulnerability {
                title: format!("{}: security update of {}", erratum.advisory, package.source),
                severity: erratum.rating.unwrap_or_default().to_owned(),
                aliases: [erratum.advisory.clone()].into(),
                ..Vulnerability::default()
            };
            lookup.advisories.describe(&erratum.id, described);
        }
        let update = offer.as_ref().ok().filter(|offer| offer.newest != package.version).map(|offer| {
            let is_fixed =
                |impact: &Impact| matches!(impact, Impact::FixedIn(to) if !self.is_later(to, &offer.newest));
            let fixed = advised.impacts.iter().filter(|(_, impact)| is_fixed(impact));
            (offer.newest.clone(), fixed.map(|(id, _)| id.clone()).collect())
        });
        let unavailable =
            offer.map_or_else(|gap| gap.reason, |_| "no repository of this machine has the fix".to_owned());
        packages::conclude(self, (package, file), advised, update, &unavailable)
    }

    fn upgrade(&self, package: &Component, to: &str) -> String {
        packages::upgrade(package, to)
    }

    fn obstacle(&self, _: &Job<'_>) -> Option<String> {
        Some(REFUSAL.to_owned())
    }

    fn request(&self, _: &Job<'_>) -> Result<Subject, Failure> {
        Err(Failure::not_live_patchable(REFUSAL))
    }

    fn rehearsal(&self, _: &Job<'_>, _: &Path) -> Result<Option<Rehearsal>, Failure> {
        Ok(None)
    }
}

/// Why the repositories don't show all vulnerabilities of a package that no advisories cover.
fn gap(package: &Component, file: &LoadedFile, lookup: &Lookup<'_>) -> Option<Gap> {
    let is_of_vendor = file.packager == Some(Packager::Vendor) || lookup.has_advisories;
    // The scan has a gap for missing advisories, which are the remedy where dnf can't be asked.
    if !is_of_vendor && lookup.profile.feed().is_some() && !lookup.archives.serve(package, lookup.profile) {
        return None;
    }
    let (reason, remedy) = match lookup.archives.current_offer(package, lookup.profile) {
        Err(gap) => return Some(gap),
        Ok(offer) if offer.has_errata || is_of_vendor && offer.newest == package.version => return None,
        Ok(_) if is_of_vendor => (
            "its vendor has an update, and doesn't say whether that fixes vulnerabilities",
            "upgrade the package, and restart its processes",
        ),
        Ok(_) => (
            "dnf has no errata for it",
            "use a repository with `updateinfo`, and scan from a machine that has the package installed",
        ),
    };
    Some(Gap::new(&package.name, reason, remedy))
}

/// The vulnerabilities whose errata a package has.
pub(super) fn fixed_by_errata(package: &Component, lookup: &Lookup<'_>) -> BTreeSet<String> {
    let errata = lookup.archives.offer(package, lookup.profile).into_iter().flat_map(|offer| &offer.errata);
    errata.filter(|own| !dnf::is_later(&own.version, &package.version)).map(|own| own.id.clone()).collect()
}
