//! Loads the advisories that name running components, and says whether those of an ecosystem are fresh.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, Metadata};
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use suture_advisory::incoming::{BYTES_MAX, Header, Published};
use suture_fleet_api::profile::Profile;
use suture_fleet_api::scan::AdvisorySource;
use suture_fleet_api::software::{Component, Gap};
use suture_host::files;
use suture_proposal::advisories::Advisories;

use super::download::{Download, OSV};
use super::index::{Index, IndexFile};
use super::{Data, commits, exploited, folder};
use crate::Progress;
use crate::ecosystems::{Registry, registry};
use crate::machine::is_root;
use crate::patches::{AdvisoryOrigin, Sources};

const FOLDER: &str = "/var/lib/suture/advisories";
const FETCHED_DAYS_MAX: i64 = 7;
/// A new copy of old data is stale too. Each of OSV's archives changes far more often than this.
const ARCHIVE_UNCHANGED_DAYS_MAX: i64 = 60;
/// Single files may be a selection for a few programs.
const FILES_UNCHANGED_DAYS_MAX: i64 = 730;
const UNREADABLE_MAX: usize = 100;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Form {
    Archive,
    Files,
}

#[derive(Default)]
pub(super) struct Feeds {
    pub(super) advisories: Advisories,
    /// Any of these files may be about any component.
    pub(super) unreadable: BTreeSet<Gap>,
    /// The keys of the running components.
    wanted: BTreeSet<String>,
    by_ecosystem: BTreeMap<&'static str, Feed>,
    folder: PathBuf,
    /// Whether the operator has named the folder, and so has stated that it has all advisories.
    is_folder_complete: bool,
    /// The files that were read. Their advisories about other packages may have a severity that is missing.
    indexes: Vec<(PathBuf, Form, Index)>,
    exploited: BTreeSet<String>,
    /// The list of Debian's tracker as a download, and its copies in the folder.
    tracker: (Option<Download>, Vec<PathBuf>),
    /// The releases of distributions for which there is any advisory.
    releases: BTreeSet<String>,
}

#[derive(Default)]
struct Feed {
    /// Each archive by its path, and all single files together.
    parts: BTreeMap<(Form, PathBuf), AdvisorySource>,
    download_failure: Option<String>,
}

impl Feeds {
    pub(super) fn read<'a>(
        components: impl Iterator<Item = (&'a Component, Profile<'a>)>,
        sources: &Sources,
        data: Data,
        progress: &dyn Progress,
    ) -> Self {
        let (server, folder) = match &sources.advisories {
            AdvisoryOrigin::Osv => (Some(OSV), Path::new(FOLDER)),
            AdvisoryOrigin::Mirror(url) => (Some(url.as_str()), Path::new(FOLDER)),
            AdvisoryOrigin::Folder(folder) => (None, folder.as_path()),
        };
        let mut feeds =
            Self { folder: folder.to_owned(), is_folder_complete: server.is_none(), ..Self::default() };
        for (component, profile) in components {
            feeds.wanted.extend([&component.name, &component.source].map(|name| Advisories::key(name)));
            feeds.by_ecosystem.extend(
                registry(component.ecosystem).and_then(|known| Some((known.feed(profile)?, Feed::default()))),
            );
        }
        let cache =
            files::cache(None).ok().filter(|_| !is_root() && sources.cache == Path::new(Sources::CACHE));
        let cache = cache.as_ref().unwrap_or(&sources.cache);
        if let Some(server) = server {
            feeds.download(server, cache, data, progress);
            feeds.tracker.0 = Some(Download::tracker(server, cache));
        }
        for file in folder::files(folder).take_while(|_| files::may_exist(folder)) {
            match file {
                Ok(file) if file.extension().is_some_and(|end| end.eq_ignore_ascii_case("zip")) => {
                    feeds.read_archive(&file, cache);
                }
                Ok(file) if file.ends_with(exploited::FILE) => feeds.read_catalog(&file, progress),
                Ok(file) if file.ends_with(commits::FILE) => feeds.tracker.1.push(file),
                Ok(file) => feeds.read_file(&file),
                Err((place, why)) => feeds.reject(&place, &why),
            }
        }
        feeds
    }

    fn download(&mut self, server: &str, cache: &Path, data: Data, progress: &dyn Progress) {
        let mut has_answered = false;
        for ecosystem in self.by_ecosystem.keys().copied().collect::<Vec<_>>() {
            let download = Download::archive(server, ecosystem, cache);
            match (data == Data::Refreshed).then(|| download.refresh(progress)) {
                Some(Err(why)) => {
                    progress.note(&format!("the advisories for {ecosystem} can't be downloaded: {why}"));
                    self.by_ecosystem.entry(ecosystem).or_default().download_failure = Some(why);
                }
                result => has_answered |= result == Some(Ok(true)),
            }
            if files::may_exist(&download.file) {
                self.read_archive(&download.file, cache);
            }
        }
        // So a machine without a network doesn't wait for it, and a mirror without it isn't asked on each run.
        let catalog = Download::catalog(server, cache);
        if has_answered && let Err(why) = catalog.refresh(progress) {
            progress.detail(&format!("the catalog of exploited vulnerabilities can't be downloaded: {why}"));
        }
        if files::may_exist(&catalog.file) {
            self.read_catalog(&catalog.file, progress);
        }
        // A machine without a network could not get its copies back.
        if has_answered && self.is_online() {
            suture_builder::cache::prune(&cache.join("advisories"), suture_builder::cache::UNUSED_MAX);
        }
    }

    fn is_online(&self) -> bool {
        self.by_ecosystem.values().all(|feed| feed.download_failure.is_none())
    }

    /// The copies of the list of Debian's tracker. It is large, so it is fetched only when an update may need it.
    pub(super) fn tracker_lists(&self, data: Data, progress: &dyn Progress) -> Vec<PathBuf> {
        let (download, local) = &self.tracker;
        let refreshed = download.as_ref().filter(|_| data == Data::Refreshed && self.is_online());
        if let Some(Err(why)) = refreshed.map(|download| download.refresh(progress)) {
            progress.detail(&format!("the list of Debian's tracker can't be downloaded: {why}"));
        }
        let fetched = download.iter().map(|download| &download.file).filter(|file| files::may_exist(file));
        fetched.chain(local).cloned().collect()
    }

    fn read_catalog(&mut self, path: &Path, progress: &dyn Progress) {
        match File::open(path).map_err(|error| error.to_string()).and_then(exploited::read) {
            Ok(ids) => self.exploited.extend(ids),
            Err(why) => {
                progress.note(&format!("{} is ignored, because {why}; replace or remove it", path.display()));
            }
        }
    }

    /// The advisories, with the severity and the exploitation of these vulnerabilities as far as any file has them.
    pub(super) fn rated(&mut self, ids: &BTreeSet<&String>) -> Advisories {
        let (mut advisories, indexes) =
            (std::mem::take(&mut self.advisories), std::mem::take(&mut self.indexes));
        let unrated = ids.iter().copied().filter(|id| advisories.vulnerability(id).severity.is_empty());
        let unrated = unrated.cloned().collect();
        let mut take = |content: &[u8]| {
            if let Ok(advisory) = Published::read(&String::from_utf8_lossy(&suture_text::unmarked(content))) {
                advisories.rate_by(&advisory);
            }
        };
        // A file that can't be read any more only leaves a severity unknown.
        for (path, form, index) in indexes {
            let positions = index.positions(&unrated);
            match form {
                _ if positions.is_empty() => {}
                Form::Files => files::read_regular_up_to(&path, "the advisory", BYTES_MAX)
                    .iter()
                    .for_each(|content| take(content)),
                Form::Archive => {
                    let _ = File::open(path).map(|file| {
                        folder::unzip(file, Some(&positions), &mut |_, _, content| take(content))
                    });
                }
            }
        }
        advisories.mark_exploited(&self.exploited);
        advisories
    }

    fn read_file(&mut self, path: &Path) {
        let mut index = Index::default();
        let content = files::read_regular_up_to(path, "the advisory", BYTES_MAX)
            .map_err(|failure| failure.in_one_line());
        if let Err(why) = content.and_then(|content| self.take(&content, Form::Files, 0, &mut index)) {
            self.reject(path, &why);
        }
        self.count(&index, (Form::Files, Path::new("")), path.metadata().ok().as_ref());
        self.indexes.push((path.to_owned(), Form::Files, index));
    }

    fn read_archive(&mut self, path: &Path, cache: &Path) {
        let (found, file) = match File::open(path).and_then(|file| Ok((file.metadata()?, file))) {
            Ok(opened) => opened,
            Err(error) => return self.reject(path, &error.to_string()),
        };
        let stored = IndexFile::of(path, &found, cache);
        let known = stored.as_ref().and_then(IndexFile::read);
        let only = known.as_ref().map(|known| known.positions(&self.wanted));
        let mut index = Index::default();
        let read = folder::unzip(file, only.as_ref(), &mut |position, name, content| {
            if let Err(why) = self.take(content, Form::Archive, position, &mut index) {
                self.reject(&path.join(name.trim_start_matches('/')), &why);
            }
        });
        if let Err(why) = read {
            self.reject(path, &why);
        }
        // A later scan must find the unreadable entries again.
        if let Some(stored) = stored.filter(|_| known.is_none() && self.unreadable.is_empty()) {
            stored.write(&index);
        }
        let index = known.unwrap_or(index);
        self.count(&index, (Form::Archive, path), Some(&found));
        self.indexes.push((path.to_owned(), Form::Archive, index));
    }

    /// Adds an advisory to the index, and keeps it if it names a running component.
    fn take(&mut self, content: &[u8], form: Form, position: u64, index: &mut Index) -> Result<(), String> {
        let content = suture_text::unmarked(content);
        // The strict conversion is several times faster.
        let text = str::from_utf8(&content).map_or_else(|_| String::from_utf8_lossy(&content), Into::into);
        let header = Header::read(text.as_bytes())?;
        // OSV's archives have records that only name commits. Somebody who adds a file expects it to count.
        if form == Form::Files && header.matches_nothing() {
            return Err("it names no package".to_owned());
        }
        let keys: BTreeSet<_> = header.packages().map(|(_, name)| Advisories::key(name)).collect();
        if !keys.is_disjoint(&self.wanted) {
            self.advisories.insert(Published::read(&text)?);
        }
        for key in keys.into_iter().chain(header.cves().map(str::to_owned)) {
            index.entries.entry(key).or_default().push(position);
        }
        index.releases.extend(header.packages().map(|(ecosystem, _)| ecosystem));
        // An advisory for several ecosystems is in the archive of each, so it shows for none that its archive is here.
        // Each of Wolfi's advisories is for Chainguard too.
        let ecosystems: BTreeSet<_> = header
            .packages()
            .filter_map(|(ecosystem, _)| ecosystem.split(':').next().map(str::to_owned))
            .filter(|ecosystem| ecosystem != "Chainguard")
            .collect();
        if let Ok([ecosystem]) = <[String; 1]>::try_from(Vec::from_iter(ecosystems)) {
            // Go's repository has the year 1 in place of a date.
            let modified = header
                .modified
                .and_then(|time| time.parse().ok())
                .filter(|time| *time > Timestamp::UNIX_EPOCH);
            let (count, newest) = index.ecosystems.entry(ecosystem).or_default();
            (*count, *newest) = (*count + 1, modified.max(*newest));
        }
        Ok(())
    }

    /// Adds the advisories of a file to a part of each feed.
    fn count(&mut self, index: &Index, (form, archive): (Form, &Path), file: Option<&Metadata>) {
        let modified = file.and_then(|file| file.modified().ok());
        let fetched = modified.and_then(|time| Timestamp::try_from(time).ok()).unwrap_or_default();
        self.releases.extend(index.releases.iter().cloned());
        for (ecosystem, (count, newest)) in &index.ecosystems {
            let Some(feed) = self.by_ecosystem.get_mut(ecosystem.as_str()) else { continue };
            let empty = AdvisorySource { ecosystem: ecosystem.clone(), count: 0, newest: None, fetched };
            let part = feed.parts.entry((form, archive.to_owned())).or_insert(empty);
            (part.count, part.newest, part.fetched) =
                (part.count + count, part.newest.max(*newest), part.fetched.max(fetched));
        }
    }

    fn reject(&mut self, file: &Path, why: &str) {
        let remedy = "replace it with a file in OSV or a zip archive of such files, or remove it";
        self.unreadable.insert(if self.unreadable.len() < UNREADABLE_MAX {
            Gap::new(file.display().to_string(), format!("the advisory can't be used: {why}"), remedy)
        } else {
            Gap::new("advisories", "further files can't be used", "correct the others first")
        });
    }

    /// The number and the age of the advisories of each ecosystem in use.
    pub(super) fn sources(&self) -> Vec<AdvisorySource> {
        let summed = |feed: &Feed| {
            let count = feed.parts.values().map(|part| part.count).sum();
            Some(AdvisorySource { count, ..self.main(feed)?.1.clone() })
        };
        self.by_ecosystem.values().filter_map(summed).collect()
    }

    /// Why a file can't count as checked against the advisories of an ecosystem.
    ///
    /// Advisories that are not `required` may be missing, but not stale.
    pub(super) fn gap(
        &self,
        registry: &dyn Registry,
        (component, profile): (&Component, Profile<'_>),
        path: &str,
        required: bool,
    ) -> Option<Gap> {
        let (ecosystem, only) = (registry.feed(profile)?, registry.only_package());
        let release = profile.osv_ecosystem().filter(|_| component.ecosystem.is_package());
        let lacks_release =
            release.filter(|release| !self.releases.contains(release) && !self.releases.contains(ecosystem));
        let feed = self.by_ecosystem.get(ecosystem);
        let name = only.map_or(lacks_release.clone().unwrap_or_else(|| ecosystem.to_owned()), |_| {
            format!("{} {}", component.name, component.version)
        });
        let is_covered = only.is_none_or(|package| self.advisories.has_package(ecosystem, package));
        let mut reason = match feed.and_then(|feed| self.main(feed)).filter(|_| is_covered) {
            // OSV drops a release when its support ends.
            Some((form, _)) if lacks_release.is_some() && (required || form == Form::Archive) => {
                format!("there are no advisories for {name}")
            }
            Some((Form::Files, _)) if required && !self.is_folder_complete => {
                format!("there is no archive of the advisories for {name}, only single files")
            }
            Some((form, source)) => {
                format!("the advisories for {name} are stale: {}", staleness(form, source)?)
            }
            None if required => format!("there are no advisories for {name}"),
            None => return None,
        };
        if let Some(why) = feed.and_then(|feed| feed.download_failure.as_ref()) {
            reason = format!("{reason}, and the download has failed: {why}");
        }
        let remedy = format!(
            "put {OSV}/{}/all.zip below {}, or name a mirror or a complete directory with --advisories",
            ecosystem.replace(' ', "%20"),
            self.folder.display()
        );
        Some(Gap::new(path, reason, remedy))
    }

    /// The largest part decides, so that one new file doesn't make an old archive fresh.
    ///
    /// Single files in the usual folder only add to an archive.
    fn main<'f>(&self, feed: &'f Feed) -> Option<(Form, &'f AdvisorySource)> {
        let may_be_complete = |form| form == Form::Archive || self.is_folder_complete;
        let largest = feed
            .parts
            .iter()
            .max_by_key(|((form, _), part)| (may_be_complete(*form), part.count, part.fetched));
        largest.map(|((form, _), part)| (*form, part))
    }
}

fn staleness(form: Form, source: &AdvisorySource) -> Option<String> {
    let days = |time: Timestamp| Timestamp::now().duration_since(time).as_hours() / 24;
    let unchanged_max =
        if form == Form::Files { FILES_UNCHANGED_DAYS_MAX } else { ARCHIVE_UNCHANGED_DAYS_MAX };
    if !(0..FETCHED_DAYS_MAX).contains(&days(source.fetched)) {
        return Some(format!("they were fetched on {}", source.fetched.strftime("%F")));
    }
    let newest = source.newest.filter(|newest| days(*newest) > unchanged_max)?;
    Some(format!("the newest is of {}", newest.strftime("%F")))
}
