//! Finds the updates that services lack, in the distribution's archives and in a directory of advisories.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde::Serialize;
use suture_advisory::incoming::{BYTES_MAX, Published};
use suture_builder::series::cves;
use suture_builder::{Database, News, Upgrade};
use suture_fleet_api::proposal::plain;
use suture_fleet_api::software::{Component, LoadedFile, Service};
use suture_host::{Failure, files};
use suture_proposal::advisories;
use suture_proposal::update::{Hole, Step, Target, Update, is_plain};
use suture_text::page::listed;

use super::Supply;
use crate::Voice;

const ADVISORIES: &str = "/var/lib/suture/advisories";
const LOG_ITEMS_MAX: usize = 200;

/// The things about which nobody can tell whether they have a hole, by the reason.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Unchecked(pub BTreeMap<String, BTreeSet<String>>);

impl Unchecked {
    pub(crate) fn add(&mut self, what: &str, why: &str) {
        self.0.entry(why.to_owned()).or_default().insert(what.to_owned());
    }

    /// One for each reason.
    pub fn sentences(&self) -> Vec<String> {
        let sentence = |(why, things): (&String, &BTreeSet<String>)| {
            format!("{}: {why}", listed(&things.iter().cloned().collect::<Vec<_>>(), 4))
        };
        self.0.iter().map(sentence).collect()
    }
}

/// It remembers changelogs, each of which takes the download of a package.
#[derive(Default)]
pub(crate) struct Search {
    news: BTreeMap<[String; 3], News>,
    pub(crate) unchecked: Unchecked,
}

impl Search {
    /// Lets apt fetch its lists. Old ones would hide an update.
    pub(crate) fn refresh(&mut self, voice: &dyn Voice) {
        voice.step("fetching the package lists");
        let sudo: &[&str] = if crate::machine::is_root() { &[] } else { &["sudo"] };
        let mut apt = Command::new("env");
        apt.args(sudo).args(["apt-get", "-qq", "-o", "APT::Update::Error-Mode=any", "update"]);
        // sudo must stay in this process group, to ask for a password.
        let fetch = || match apt.output() {
            Ok(output) if output.status.success() => Ok(Ok(())),
            Ok(output) => {
                let said =
                    String::from_utf8_lossy(&output.stderr).lines().next().unwrap_or_default().to_owned();
                if said.contains("/lists/lock") { Err(said) } else { Ok(Err(said)) }
            }
            Err(error) => Ok(Err(error.to_string())),
        };
        if let Err(why) = crate::machine::wait(Duration::from_mins(2), fetch).flatten() {
            self.unchecked.add("the newest updates", &format!("`apt-get update` has failed: {why}"));
        }
    }

    /// Those of programs come before those of libraries, which take longer to build.
    pub(crate) fn updates(
        &mut self,
        services: &[&Service],
        supply: &Supply,
        voice: &dyn Voice,
    ) -> Result<Vec<Update>, Failure> {
        let release = Database::read(Path::new("/"), &[]).release;
        let (mut packaged, mut others) = (BTreeMap::new(), BTreeMap::new());
        for service in services {
            if service.files.is_empty() {
                self.unchecked.add(&service.name, "the process can't be examined; `suture ps` says why");
            }
            for file in &service.files {
                match file.package() {
                    Some(_) if service.release != release => {
                        self.unchecked.add(
                            &service.name,
                            &format!(
                                "its packages are of `{}`, and this machine builds for `{release}`",
                                service.release
                            ),
                        );
                    }
                    Some(own) if is_plain(&own.name) && is_plain(&own.version) => {
                        _ = packaged.entry(&file.build).or_insert((file, own));
                    }
                    None if !file.components.is_empty() => _ = others.entry(&file.build).or_insert(file),
                    _ => self.unchecked.add(&file.path, "no package and no record names its version"),
                }
            }
        }
        let others: Vec<_> = others.into_values().collect();
        let advisories = self.advisories(supply.advisories.as_deref(), &others);
        let mut updates = self.of_packages(&packaged.into_values().collect::<Vec<_>>(), voice)?;
        for (id, hole) in updates.iter_mut().flat_map(|update| &mut update.holes) {
            if let Some(advisory) =
                advisories.iter().find(|own| own.names().contains(&id.as_str()) && own.rating().is_some())
            {
                *hole = advisories::hole(advisory);
            }
        }
        updates.extend(advisories::updates(&others, &advisories));
        updates.sort_by_key(|update| update.targets.iter().all(|target| target.path.contains(".so")));
        Ok(updates)
    }

    fn of_packages(
        &mut self,
        files: &[(&LoadedFile, &Component)],
        voice: &dyn Voice,
    ) -> Result<Vec<Update>, Failure> {
        if files.is_empty() {
            return Ok(Vec::new());
        }
        let asked: Vec<_> = files.iter().map(|(_, own)| (own.name.as_str(), own.version.as_str())).collect();
        let upgrades = suture_builder::upgrade(&asked)
            .map_err(|error| Failure::unexpected("the packages can't be looked up").why(&error))?;
        let mut updates = BTreeMap::<String, Update>::new();
        for ((file, package), upgrade) in files.iter().zip(upgrades) {
            let Upgrade::To(to, is_security) = upgrade else {
                if upgrade == Upgrade::Unlisted {
                    self.unchecked.add(&package.name, "no archive of this machine lists the package");
                }
                continue;
            };
            let news = self.news(package, &to, voice).unwrap_or_default();
            let (subject, mut holes) = (plain(&package.source), holes(&news));
            if holes.is_empty() && is_security {
                let title = "a security update whose CVEs are not known".to_owned();
                holes.insert(plain(&format!("{subject}-{to}")), Hole { title, ..Hole::default() });
            } else if holes.is_empty() {
                continue;
            }
            let update = updates.entry(subject.clone()).or_insert_with(|| Update {
                subject,
                to: to.clone(),
                ..Update::default()
            });
            let step =
                Step { from: (*package).clone(), to: Some(to), holes: holes.keys().cloned().collect() };
            update.targets.push(Target {
                path: file.path.clone(),
                build: file.build.clone(),
                steps: vec![step],
            });
            update.holes.append(&mut holes);
            if news.items.len() > update.log.len() {
                update.log =
                    news.items.iter().take(LOG_ITEMS_MAX).map(|(text, _)| format!("{text:.1000}")).collect();
            }
        }
        Ok(updates.into_values().collect())
    }

    pub(crate) fn news(&mut self, package: &Component, to: &str, voice: &dyn Voice) -> Option<News> {
        let key = [package.source.as_str(), &package.version, to].map(str::to_owned);
        if !self.news.contains_key(&key) {
            voice.step(&format!("reading the changelog of {} {to}", package.name));
            match suture_builder::news(&package.name, &package.version, to) {
                Some(news) => _ = self.news.insert(key.clone(), news),
                None => self.unchecked.add(&package.name, "the changelog of its update can't be had"),
            }
        }
        self.news.get(&key).cloned()
    }

    fn advisories(&mut self, named: Option<&Path>, needing: &[&LoadedFile]) -> Vec<Published> {
        let (top, mut all) = (named.unwrap_or(Path::new(ADVISORIES)), Vec::new());
        let mut directories = vec![PathBuf::from(top)];
        while let Some(directory) = directories.pop() {
            for path in directory
                .read_dir()
                .into_iter()
                .flatten()
                .flatten()
                .map(|entry| entry.path())
                .collect::<BTreeSet<_>>()
            {
                if path.is_dir() && !path.is_symlink() {
                    directories.push(path);
                } else if path.extension().is_some_and(|own| own.eq_ignore_ascii_case("json")) {
                    let text = files::read_text_up_to(&path, "the advisory", BYTES_MAX)
                        .map_err(|failure| failure.in_one_line());
                    match text.and_then(|text| Published::read(&text)) {
                        Ok(advisory) => all.push(advisory),
                        Err(why) => self
                            .unchecked
                            .add(&path.display().to_string(), &format!("the advisory can't be used: {why}")),
                    }
                }
            }
        }
        let covered: BTreeSet<_> =
            all.iter().flat_map(|own| &own.packages).map(|own| own.ecosystem.as_str()).collect();
        for file in needing {
            if let Some(name) =
                advisories::ecosystem(file.components[0].ecosystem).filter(|name| !covered.contains(name))
            {
                self.unchecked.add(
                    &file.path,
                    &format!("{} has no advisories for {name}; put files in OSV there", top.display()),
                );
            }
        }
        all
    }
}

/// Each CVE with the item that names the fewest others.
fn holes(news: &News) -> BTreeMap<String, Hole> {
    let hole = |id: String| {
        let (text, urgency) = news
            .items
            .iter()
            .filter(|(text, _)| cves(text).contains(&id))
            .min_by_key(|(text, _)| cves(text).len())?;
        let title = text.strip_prefix(&id).unwrap_or(text).trim_start_matches([':', ' ', '-']);
        let title = title.split_inclusive(". ").next().unwrap_or(title).trim_end();
        Some((
            id,
            Hole {
                title: format!("{title:.300}"),
                severity: format!("urgency {urgency}"),
                vectors: Vec::new(),
            },
        ))
    };
    news.cves().into_iter().filter_map(hole).collect()
}
