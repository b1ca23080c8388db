//! The apt archives of this machine, as one scan sees them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use suture_builder::{Listing, News, Offers};
use suture_fleet_api::software::{Component, Gap};
use suture_proposal::update::is_plain;

use crate::Progress;
use crate::ecosystems::packages;
use crate::machine::wait;

const SUBJECT: &str = "apt";
/// apt writes there in each update, even if no list has changed.
const DOWNLOADS: &str = "/var/lib/apt/lists/partial";
const LISTS_AGE_MAX: Duration = Duration::from_hours(48);

/// It remembers changelogs, each of which takes the download of a package.
#[derive(Default)]
pub(crate) struct AptLists {
    release: String,
    offers: Offers,
    refresh_failure: Option<String>,
    news: BTreeMap<[String; 3], Option<News>>,
}

impl AptLists {
    /// Lets apt fetch its lists. Old ones would hide an update.
    pub(super) fn refresh(&mut self, progress: &dyn Progress) {
        progress.step("fetching the package lists");
        let fetch =
            || match packages::refresh("apt-get", &["-qq", "-o", "APT::Update::Error-Mode=any", "update"]) {
                Ok(()) => Ok(Ok(())),
                Err(said) => {
                    let said = said.lines().next().unwrap_or_default().to_owned();
                    if said.contains("/lists/lock") { Err(said) } else { Ok(Err(said)) }
                }
            };
        self.refresh_failure = wait(Duration::from_mins(2), fetch).flatten().err();
        self.news.retain(|_, news| news.is_some());
    }

    /// Reads what the lists have for these packages. Without a working apt, none is listed.
    pub(super) fn look_up(&mut self, codename: &str, mut names: BTreeSet<&str>) {
        names.retain(|name| is_plain(name));
        codename.clone_into(&mut self.release);
        self.offers = Offers::read(&self.release, &names).unwrap_or_default();
    }

    /// Why the lists may lack a security update.
    pub(super) fn gaps(&self) -> Vec<Gap> {
        let mut gaps = Vec::new();
        let updated = Path::new(DOWNLOADS).metadata().and_then(|directory| directory.modified());
        if let Some(why) = &self.refresh_failure {
            gaps.push(Gap::new(
                SUBJECT,
                format!("`apt-get update` has failed: {why}"),
                "repair apt's sources",
            ));
        } else if !updated.is_ok_and(|time| time.elapsed().unwrap_or_default() < LISTS_AGE_MAX) {
            gaps.push(Gap::new(
                SUBJECT,
                "the package lists are older than two days",
                "run `sudo apt-get update`",
            ));
        }
        if !self.offers.has_security_archive {
            let remedy = format!("add the suite `{}-security` to apt's sources", self.release);
            gaps.push(Gap::new(SUBJECT, "it has no archive of security updates", remedy));
        }
        gaps
    }

    pub(super) fn listing(&self, package: &Component) -> Result<Listing, Gap> {
        self.offers
            .listing(&package.name, &package.version)
            .filter(|_| is_plain(&package.version))
            .ok_or_else(|| {
                let reason = "no archive of this machine lists this version of the package or a later one";
                Gap::new(&package.name, reason, "add its archive to apt's sources")
            })
    }

    /// What the changelog adds up to the version `to`.
    pub(super) fn news(&mut self, package: &Component, to: &str, progress: &dyn Progress) -> Option<News> {
        let key = [package.source.as_str(), &package.version, to].map(str::to_owned);
        let read = || {
            progress.step(&format!("reading the changelog of {} {to}", package.name));
            suture_builder::news(&package.name, &package.version, to)
        };
        self.news.entry(key).or_insert_with(read).clone()
    }
}
