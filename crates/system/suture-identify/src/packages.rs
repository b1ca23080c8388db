//! Reads the package database of this machine or of a container. No program of the container is run.

mod apk;
mod dpkg;
mod entry;
mod history;
pub mod host;
mod root;
mod rpm;
#[cfg(test)]
mod tests;

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::Path;

use jiff::tz::TimeZone;
use suture_fleet_api::profile::{PackageManager, Profile};
use suture_fleet_api::software::{Component, Ecosystem, Gap, LoadedFile, PackagedUnit};

pub use self::entry::Algorithm;
use self::entry::{Budget, Entry};
use self::history::History;
pub use self::history::Replaced;
use self::root::Root;
use crate::debian::{control, version};
use crate::package::Package;

/// The files and directories that hold a database, relative to the root of a system.
pub const DATABASES: [(PackageManager, &str); 7] = [
    (PackageManager::Apt, dpkg::STATUS),
    (PackageManager::Apt, dpkg::DISTROLESS),
    (PackageManager::Dnf, rpm::SQLITE[0]),
    (PackageManager::Dnf, rpm::SQLITE[1]),
    (PackageManager::Dnf, rpm::BERKELEY),
    (PackageManager::Apk, apk::INSTALLED[0]),
    (PackageManager::Apk, apk::INSTALLED[1]),
];
/// Debian keeps this many rotated logs, and dnf fewer.
const OLD_LOGS: u32 = 12;
const UNITS: [(&str, &str); 3] =
    [("/lib/systemd/system/", ".service"), ("/usr/lib/systemd/system/", ".service"), ("/etc/init.d/", "")];

/// The packages of one system. Each part is read when it is first needed.
#[derive(Debug, Default)]
pub struct Database {
    /// The name of its release, which selects its [`Profile`].
    pub release: String,
    family: Option<PackageManager>,
    root: Root,
    index: OnceCell<Index>,
    history: OnceCell<History>,
}

#[derive(Debug, Default)]
struct Index {
    packages: Vec<Entry>,
    /// Why the database can't be read.
    failure: Option<String>,
    /// The original paths of diverted files, by their new paths.
    diversions: BTreeMap<String, String>,
    /// By the name of their source package.
    units: BTreeMap<String, Vec<PackagedUnit>>,
}

/// Where the content of a file comes from.
#[derive(Debug)]
enum Ownership<'a> {
    /// No package lists the file.
    Unpackaged,
    /// It is a file of the installed version of a package.
    Installed(&'a Entry),
    /// It is a file of this earlier version of an installed package.
    Earlier(&'a Entry, Package),
    /// The package lists the path, but the content is of no known version.
    Unverified(&'a Entry),
}

/// A loaded file as the package manager of its system knows it.
pub struct Installation<'a> {
    /// The packages of that system.
    pub database: &'a Database,
    /// Gives a digest of the content, in hexadecimal.
    pub digest: &'a mut dyn FnMut(Algorithm) -> Option<String>,
    /// When the file was removed from its path, if it was.
    pub replaced: Option<Replaced>,
}

/// The package manager of a known release, or else the one whose database the system has.
fn family(root: &Root, release: &str) -> Option<PackageManager> {
    let present =
        || DATABASES.iter().find(|(_, path)| root.find(path).is_some()).map(|(manager, _)| *manager);
    Profile::of(release).manager().or_else(present)
}

/// Gives bytes to each parser of databases and logs, for fuzzing. Returns the number of packages in them.
pub fn read_untrusted(bytes: &[u8]) -> usize {
    let text = String::from_utf8_lossy(bytes);
    let release = suture_fleet_api::profile::release_of(&text);
    let (profile, mut budget) = (Profile::of(&release), Budget::default());
    let mut entries = apk::parse(&text).unwrap_or_default();
    entries.extend(dpkg::parse(&text, profile));
    let visit =
        &mut |header: &[u8]| rpm::entry(header, profile, &mut budget).map(|entry| entries.extend(entry));
    // An error is a right answer to such bytes.
    let _ = (visit(bytes), rpm::berkeley::read(std::io::Cursor::new(bytes), visit));
    History::parse_dnf([text.into_owned()].into_iter()).version("a:x86_64", Replaced::After(0));
    entries.len()
}

impl Installation<'_> {
    /// Adds the installed package of a file, or the gap if it has another content. False if no package lists the file.
    pub fn attribute(self, file: &mut LoadedFile) -> bool {
        let Self { database, digest, replaced } = self;
        let Some(manager) = database.family else { return false };
        let (entry, package) = match database.identify(&file.path, digest, replaced) {
            Ownership::Unpackaged => return false,
            Ownership::Installed(entry) => {
                file.built_using = built_using(entry);
                if !file.components.is_empty() {
                    file.changelog_cves.clone_from(&entry.changelog_cves);
                }
                (entry, Some(entry.package.clone()))
            }
            Ownership::Earlier(entry, package) => {
                file.replaced_by = Some(entry.package.binary_version.clone());
                (entry, Some(package))
            }
            Ownership::Unverified(entry) => (entry, None),
        };
        // The package is all that there is to know about a file without other components.
        file.gaps.retain(|gap| gap.reason != crate::Contents::UNIDENTIFIED);
        let Some(Package { name, source, version, binary_version }) = package else {
            file.gaps.push(database.mismatch(manager, &file.path, &entry.package.name, replaced.is_some()));
            return true;
        };
        let ecosystem = match manager {
            PackageManager::Apt => Ecosystem::Debian,
            PackageManager::Dnf => Ecosystem::Rpm,
            PackageManager::Apk => Ecosystem::Apk,
        };
        file.source_version = (version != binary_version).then_some(version);
        (file.packager, file.stream) = (entry.packager, entry.stream.clone());
        file.components.insert(0, Component { ecosystem, name, version: binary_version, source });
        true
    }
}

impl Database {
    /// The database of the system at `root`. A system without one has no packages.
    pub fn read(root: &Path) -> Self {
        let root = Root::at(root);
        let release = root.release();
        Self { family: family(&root, &release), release, root, ..Self::default() }
    }

    /// The gap of a database that can't be read.
    pub fn gap(&self) -> Option<Gap> {
        let why = suture_text::page::clean(&format!("{:.300}", self.index().failure.as_ref()?));
        let remedy = "repair it, or scan again after the package manager has finished";
        Some(Gap::new("package database", format!("it can't be read: {why}"), remedy))
    }

    /// The installed package that lists a path, whatever content the file has.
    pub fn owner(&self, path: &str) -> Option<&Package> {
        self.candidates(path)
            .iter()
            .find(|(_, listed)| merged(listed) == merged(path))
            .map(|(entry, _)| &entry.package)
    }

    /// The packages that list a path or an end of it, each with the path that it lists.
    fn candidates(&self, path: &str) -> Vec<(&Entry, String)> {
        let (name, mut candidates) = (name_checksum(path), Vec::new());
        let finder = memchr::memmem::Finder::new(&name);
        for entry in self.index().packages.iter().filter(|entry| finder.find(&entry.names).is_some()) {
            let list = entry.paths(&self.root);
            // A chroot, such as that of postfix, has copies of libraries under their usual paths.
            let listed: BTreeSet<_> = list.lines().filter(|listed| path.ends_with(merged(listed))).collect();
            candidates.extend(listed.into_iter().map(|listed| (entry, listed.to_owned())));
        }
        candidates
    }

    /// Identifies the content that was loaded from `path`. `digest` is asked only if a package may have it.
    fn identify(
        &self,
        path: &str,
        digest: &mut dyn FnMut(Algorithm) -> Option<String>,
        replaced: Option<Replaced>,
    ) -> Ownership<'_> {
        let path = path.trim_end_matches(".dpkg-new").trim_end_matches(".dpkg-tmp");
        let path = self.index().diversions.get(merged(path)).map_or(path, String::as_str);
        let (mut candidates, mut digests) = (self.candidates(path), BTreeMap::new());
        for (entry, listed) in &candidates {
            let digest = digests.entry(entry.algorithm as u8).or_insert_with(|| digest(entry.algorithm));
            if digest.as_ref().is_some_and(|digest| entry.has_digest(&self.root, listed, digest)) {
                return Ownership::Installed(entry);
            }
        }
        candidates.retain(|(_, listed)| merged(listed) == merged(path));
        match candidates[..] {
            [] => Ownership::Unpackaged,
            [(entry, _), ..] => replaced
                .filter(|_| candidates.len() == 1)
                .and_then(|replaced| self.earlier(entry, replaced))
                .map_or(Ownership::Unverified(entry), |package| Ownership::Earlier(entry, package)),
        }
    }

    fn mismatch(&self, manager: PackageManager, path: &str, package: &str, is_replaced: bool) -> Gap {
        let (database, log) = match manager {
            PackageManager::Apt => ("dpkg", "dpkg's log doesn't show"),
            PackageManager::Dnf => ("RPM", "dnf's log doesn't show"),
            PackageManager::Apk => ("apk", "apk doesn't record"),
        };
        if is_replaced {
            let reason = format!("the file was replaced, and {log} which version of {package} still runs");
            return Gap::new(path, reason, "restart the process");
        }
        let diversion = if manager == PackageManager::Apt { "remove any diversion, " } else { "" };
        let remedy = if self.root.is_host && host::manager().is_some() {
            format!("{diversion}run `{}`, and restart the process", manager.reinstall(package))
        } else {
            format!("install {package} again, and restart the process")
        };
        Gap::new(
            path,
            format!("its content doesn't match {database}'s digest for the installed {package}"),
            remedy,
        )
    }

    /// One wanted file of each installed package that a package depends on or recommends, directly or not.
    pub fn files_of_dependencies(&self, package: &str, is_wanted: &dyn Fn(&str) -> bool) -> Vec<String> {
        let mut by_name = BTreeMap::<_, Vec<_>>::new();
        for (position, entry) in self.index().packages.iter().enumerate() {
            for name in entry.provides.split_whitespace().chain([entry.package.name.as_str()]) {
                by_name.entry(name).or_default().push((position, entry));
            }
        }
        let (mut pending, mut seen, mut files) = (vec![package], BTreeSet::new(), BTreeSet::new());
        while let Some(name) = pending.pop() {
            for (_, entry) in
                by_name.remove(name).into_iter().flatten().filter(|(position, _)| seen.insert(*position))
            {
                pending.extend(entry.uses.split_whitespace());
                let sums = entry.sums(&self.root);
                let listed =
                    sums.lines().filter_map(|line| Some(line.split_once("  ")?.1.trim_start_matches('/')));
                files.extend(listed.map(|path| format!("/{path}")).find(|path| is_wanted(path)));
            }
        }
        files.into_iter().collect()
    }

    /// The installed units of a source package.
    pub fn units(&self, source: &str) -> &[PackagedUnit] {
        self.index().units.get(source).map_or(&[], Vec::as_slice)
    }

    /// Opens a regular file. The links of a container must not lead out of it, and its devices and pipes are not opened.
    pub fn open(&self, path: &str) -> Option<File> {
        self.root.open(path)
    }

    fn earlier(&self, entry: &Entry, replaced: Replaced) -> Option<Package> {
        let installed = &entry.package;
        let binary =
            self.history().version(&format!("{}:{}", installed.name, entry.architecture), replaced)?;
        let version = version::of_source(binary, installed).filter(|_| binary != installed.binary_version)?;
        Some(Package { version, binary_version: binary.to_owned(), ..installed.clone() })
    }

    fn history(&self) -> &History {
        let logs = |path: &'static str| {
            let rotated = (1..=OLD_LOGS).rev().map(move |age| match self.open(&format!("{path}.{age}.gz")) {
                Some(file) => root::text(flate2::read::GzDecoder::new(file)),
                None => self.root.text(&format!("{path}.{age}")),
            });
            rotated.chain([self.root.text(path)])
        };
        self.history.get_or_init(|| match self.family {
            Some(PackageManager::Apt) => {
                let zone = self
                    .open("etc/localtime")
                    .and_then(|file| TimeZone::tzif("local", &root::bytes(file)).ok());
                History::parse(logs("var/log/dpkg.log"), &zone.unwrap_or(TimeZone::UTC))
            }
            Some(PackageManager::Dnf) => History::parse_dnf(logs("var/log/dnf.rpm.log")),
            Some(PackageManager::Apk) | None => History::default(),
        })
    }

    fn entries(&self) -> Result<Vec<Entry>, String> {
        let (root, profile) = (&self.root, Profile::of(&self.release));
        match self.family {
            Some(PackageManager::Apt) => dpkg::read(root, profile),
            Some(PackageManager::Dnf) => rpm::read(root, profile),
            Some(PackageManager::Apk) => {
                apk::parse(&apk::INSTALLED.iter().find_map(|path| root.open(path)).map_or_default(root::text))
            }
            None => Ok(Vec::new()),
        }
    }

    fn index(&self) -> &Index {
        self.index.get_or_init(|| {
            let mut index = Index::default();
            for mut entry in self.entries().map_err(|why| index.failure = Some(why)).unwrap_or_default() {
                for path in entry.paths(&self.root).lines() {
                    entry.names.extend_from_slice(&name_checksum(path));
                    let unit =
                        UNITS.iter().find_map(|(begin, end)| path.strip_prefix(begin)?.strip_suffix(end));
                    if let Some(unit) = unit.filter(|unit| !unit.contains(['@', '/'])) {
                        let unit =
                            PackagedUnit { name: unit.to_owned(), package: entry.package.name.clone() };
                        index.units.entry(entry.package.source.clone()).or_default().push(unit);
                    }
                }
                index.packages.push(entry);
            }
            for [from, to, _] in
                self.root.text("var/lib/dpkg/diversions").lines().collect::<Vec<_>>().as_chunks().0
            {
                index.diversions.insert(merged(to).to_owned(), (*from).to_owned());
            }
            index
        })
    }
}

/// The sources of Go and Rust that a Debian package has linked statically.
fn built_using(entry: &Entry) -> Vec<Component> {
    let source = |item: &str| {
        let (name, version) = item.trim().strip_suffix(')')?.split_once(" (= ")?;
        let is_linked = ["golang", "rust"].iter().any(|start| name.starts_with(start));
        let [source, name, version] = [name, name, version].map(str::to_owned);
        (is_linked && control::is_name(&name) && control::is_version(&version)).then_some(Component {
            ecosystem: Ecosystem::Debian,
            name,
            version,
            source,
        })
    };
    Vec::from_iter(entry.built_using.split(',').filter_map(source).collect::<BTreeSet<_>>())
}

/// `/bin` and `/lib` are links into `/usr`, and a package may list either path.
fn merged(path: &str) -> &str {
    path.strip_prefix("/usr").filter(|rest| rest.starts_with('/')).unwrap_or(path)
}

/// FNV-1a of the file name, from its end. Each scan computes it for every packaged file.
fn name_checksum(path: &str) -> [u8; 4] {
    let name = path.bytes().rev().take_while(|byte| *byte != b'/');
    name.fold(0x811c_9dc5_u32, |sum, byte| (sum ^ u32::from(byte)).wrapping_mul(0x0100_0193)).to_le_bytes()
}
