//! Reads dpkg's database of this machine or of a container. No program of the container is run.

pub mod control;
mod history;
pub mod version;

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Read;
use std::os::fd::AsRawFd as _;
use std::path::Path;

use jiff::tz::TimeZone;
use nix::fcntl::{OFlag, OpenHow, ResolveFlag, openat2};
use suture_fleet_api::software::{Component, Ecosystem, PackagedUnit};

use self::history::History;
pub use self::history::Replaced;

const FILE_BYTES_MAX: u64 = 64 << 20;
/// Debian keeps this many rotated logs.
const OLD_LOGS: u32 = 12;
const UNITS: [(&str, &str); 3] =
    [("/lib/systemd/system/", ".service"), ("/usr/lib/systemd/system/", ".service"), ("/etc/init.d/", "")];

/// A version of a package.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Package {
    /// Its name.
    pub name: String,
    /// Name of the source package that it is built from.
    pub source: String,
    /// Version of the source package.
    pub version: String,
    /// Version of the package itself. It differs for a rebuild, and for packages with numbers of their own.
    pub binary_version: String,
}

/// The packages of one system. Each part is read when it is first needed.
#[derive(Debug, Default)]
pub struct Database {
    /// The codename of its release.
    pub release: String,
    root: Option<File>,
    is_host: bool,
    index: OnceCell<Index>,
    history: OnceCell<History>,
}

#[derive(Debug, Default)]
struct Index {
    packages: Vec<Entry>,
    /// The original paths of diverted files, by their new paths.
    diversions: BTreeMap<String, String>,
    /// By the name of their source package.
    units: BTreeMap<String, Vec<PackagedUnit>>,
}

#[derive(Debug)]
struct Entry {
    package: Package,
    architecture: String,
    /// The path of its lists, without their extension.
    info: String,
    /// The checksums of its file names, which take far less memory than the paths.
    names: Vec<u8>,
    /// The digests of its configuration files, such as init scripts.
    conffiles: BTreeMap<String, String>,
    /// The fields that name the packages which it may use.
    uses: String,
    /// Its field `Provides`.
    provides: String,
    /// The fields that name the source packages which it has linked statically.
    built_using: String,
}

/// Where the content of a file comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Ownership {
    /// No package lists the file.
    Unpackaged,
    /// It is a file of this version of a package.
    Packaged {
        /// The package.
        package: Component,
        /// The version of its source, if that differs.
        source_version: Option<String>,
        /// The installed version, if that has replaced the file.
        replaced_by: Option<String>,
    },
    /// The package with this name lists the path, but the content is of no known version.
    Unverified(String),
}

impl Database {
    /// The database of the system at `root`. A system without dpkg has no packages.
    pub fn read(root: &Path) -> Self {
        let database =
            Self { root: File::open(root).ok(), is_host: root == Path::new("/"), ..Self::default() };
        let release = database
            .text("etc/os-release")
            .lines()
            .find_map(|line| Some(line.strip_prefix("VERSION_CODENAME=")?.replace('"', "")));
        Self { release: release.unwrap_or_default(), ..database }
    }

    /// Identifies the content that was loaded from `path`. `md5` gives its digest, if a package may have it.
    pub(crate) fn identify(
        &self,
        path: &str,
        md5: impl FnOnce() -> Option<String>,
        replaced: Option<Replaced>,
    ) -> Ownership {
        let index = self.index();
        let path = path.trim_end_matches(".dpkg-new").trim_end_matches(".dpkg-tmp");
        let path = index.diversions.get(merged(path)).map_or(path, String::as_str);
        let (name, mut candidates) = (name_checksum(path), Vec::new());
        let finder = memchr::memmem::Finder::new(&name);
        for entry in index.packages.iter().filter(|entry| finder.find(&entry.names).is_some()) {
            let list = self.text(&format!("{}.list", entry.info));
            // A chroot, such as that of postfix, has copies of libraries under their usual paths.
            let listed = list.lines().filter(|listed| path.ends_with(merged(listed)));
            candidates.extend(
                listed.map(|listed| (entry, merged(listed) == merged(path), self.digest(entry, listed))),
            );
        }
        let digest = (!candidates.is_empty()).then(md5).flatten();
        if let Some((entry, ..)) =
            candidates.iter().find(|(.., listed)| digest.is_some() && *listed == digest)
        {
            return packaged(entry.package.clone(), None);
        }
        candidates.retain(|(_, is_in_place, _)| *is_in_place);
        match candidates[..] {
            [] => Ownership::Unpackaged,
            [(entry, ..), ..] => replaced
                .filter(|_| candidates.len() == 1)
                .and_then(|replaced| self.earlier(entry, replaced))
                .unwrap_or_else(|| Ownership::Unverified(entry.package.name.clone())),
        }
    }

    /// One wanted file of each installed package that a package depends on or recommends, directly or not.
    pub fn files_of_dependencies(&self, package: &str, is_wanted: &dyn Fn(&str) -> bool) -> Vec<String> {
        let mut by_name = BTreeMap::<_, Vec<_>>::new();
        for entry in &self.index().packages {
            for name in related(&entry.provides).chain([entry.package.name.as_str()]) {
                by_name.entry(name).or_default().push(entry);
            }
        }
        let (mut pending, mut files) = (vec![package], BTreeSet::new());
        while let Some(name) = pending.pop() {
            for entry in by_name.remove(name).into_iter().flatten() {
                pending.extend(related(&entry.uses));
                let sums = self.text(&format!("{}.md5sums", entry.info));
                let mut paths =
                    sums.lines().filter_map(|line| Some(format!("/{}", line.split_once("  ")?.1)));
                files.extend(paths.find(|path| is_wanted(path)));
            }
        }
        files.into_iter().collect()
    }

    /// The sources of Go and Rust that an installed package has linked statically. An earlier version's are not known.
    pub(crate) fn built_using(&self, package: &Component) -> Vec<Component> {
        let is_it = |entry: &&Entry| {
            (&entry.package.name, &entry.package.binary_version) == (&package.name, &package.version)
        };
        let items = self.index().packages.iter().filter(is_it).flat_map(|entry| entry.built_using.split(','));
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
        Vec::from_iter(items.filter_map(source).collect::<BTreeSet<_>>())
    }

    /// The installed units of a source package.
    pub fn units(&self, source: &str) -> &[PackagedUnit] {
        self.index().units.get(source).map_or(&[], Vec::as_slice)
    }

    /// Opens a regular file. The links of a container must not lead out of it, and its devices and pipes are not opened.
    pub fn open(&self, path: &str) -> Option<File> {
        let flags = OFlag::O_PATH | OFlag::O_CLOEXEC;
        let place = if self.is_host {
            nix::fcntl::openat(self.root.as_ref()?, path, flags, nix::sys::stat::Mode::empty())
        } else {
            openat2(
                self.root.as_ref()?,
                path,
                OpenHow::new().flags(flags).resolve(ResolveFlag::RESOLVE_IN_ROOT),
            )
        };
        let place = File::from(place.ok()?);
        place.metadata().ok().filter(std::fs::Metadata::is_file)?;
        File::open(format!("/proc/self/fd/{}", place.as_raw_fd())).ok()
    }

    fn text(&self, path: &str) -> String {
        self.open(path).map(text).unwrap_or_default()
    }

    fn digest(&self, entry: &Entry, path: &str) -> Option<String> {
        let sums = self.text(&format!("{}.md5sums", entry.info));
        let relative = path.trim_start_matches('/');
        let mut lines = sums.lines().filter_map(|line| line.strip_suffix(relative)?.split_once(' '));
        let found = lines.find(|(_, between)| matches!(between.trim_start(), "" | "*" | "/" | "./"));
        found.map(|(digest, _)| digest.to_ascii_lowercase()).or_else(|| entry.conffiles.get(path).cloned())
    }

    fn earlier(&self, entry: &Entry, replaced: Replaced) -> Option<Ownership> {
        let installed = &entry.package;
        let binary =
            self.history().version(&format!("{}:{}", installed.name, entry.architecture), replaced)?;
        let version = version::of_source(binary, installed).filter(|_| binary != installed.binary_version)?;
        let package = Package { version, binary_version: binary.to_owned(), ..installed.clone() };
        Some(packaged(package, Some(installed.binary_version.clone())))
    }

    fn history(&self) -> &History {
        self.history.get_or_init(|| {
            let zone = self.open("etc/localtime").and_then(|file| TimeZone::tzif("local", &bytes(file)).ok());
            let rotated =
                (1..=OLD_LOGS).rev().map(|age| match self.open(&format!("var/log/dpkg.log.{age}.gz")) {
                    Some(file) => text(flate2::read::GzDecoder::new(file)),
                    None => self.text(&format!("var/log/dpkg.log.{age}")),
                });
            History::parse(rotated.chain([self.text("var/log/dpkg.log")]), &zone.unwrap_or(TimeZone::UTC))
        })
    }

    fn index(&self) -> &Index {
        self.index.get_or_init(|| {
            let mut index = Index::default();
            for mut entry in self.text("var/lib/dpkg/status").split("\n\n").filter_map(Entry::parse) {
                for path in self.text(&format!("{}.list", entry.info)).lines() {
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
                self.text("var/lib/dpkg/diversions").lines().collect::<Vec<_>>().as_chunks().0
            {
                index.diversions.insert(merged(to).to_owned(), (*from).to_owned());
            }
            index
        })
    }
}

impl Entry {
    fn parse(stanza: &str) -> Option<Self> {
        let lines: Vec<_> = stanza.lines().collect();
        let field = |name: &str| lines.iter().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
        let name = field("Package").filter(|name| control::is_name(name))?;
        let binary_version = field("Version").filter(|version| control::is_version(version))?;
        let source = field("Source").unwrap_or(name).trim_end_matches(')');
        let (source, version) = source.split_once(" (").unwrap_or((source, binary_version));
        let architecture = field("Architecture").unwrap_or_default().to_owned();
        let suffix =
            if field("Multi-Arch") == Some("same") { format!(":{architecture}") } else { String::new() };
        let conffiles = lines.iter().skip_while(|line| **line != "Conffiles:").skip(1);
        let conffiles = conffiles.map_while(|line| line.strip_prefix(' ')?.split_once(' '));
        let [name, source, version, binary_version] =
            [name, source, version, binary_version].map(str::to_owned);
        Some(Self {
            info: format!("var/lib/dpkg/info/{name}{suffix}"),
            package: Package { name, source, version, binary_version },
            architecture,
            names: Vec::new(),
            uses: ["Pre-Depends", "Depends", "Recommends"]
                .map(|name| field(name).unwrap_or_default())
                .join(","),
            provides: field("Provides").unwrap_or_default().to_owned(),
            built_using: ["Built-Using", "Static-Built-Using", "X-Cargo-Built-Using"]
                .map(|name| field(name).unwrap_or_default())
                .join(","),
            conffiles: conffiles.map(|(path, digest)| (path.to_owned(), digest.to_owned())).collect(),
        })
    }
}

/// The names in a field such as `a (>= 1), b:any | c`.
fn related(field: &str) -> impl Iterator<Item = &str> {
    field.split([',', '|']).filter_map(|item| item.split([' ', '(', ':']).find(|name| !name.is_empty()))
}

fn packaged(package: Package, replaced_by: Option<String>) -> Ownership {
    let Package { name, source, version, binary_version } = package;
    Ownership::Packaged {
        source_version: (version != binary_version).then_some(version),
        package: Component { ecosystem: Ecosystem::Debian, name, version: binary_version, source },
        replaced_by,
    }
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

/// A file that can't be read counts as empty, and so identifies nothing.
fn bytes(file: impl Read) -> Vec<u8> {
    // Most lists fit, and so take one read.
    let mut bytes = Vec::with_capacity(1 << 15);
    file.take(FILE_BYTES_MAX).read_to_end(&mut bytes).map(|_| bytes).unwrap_or_default()
}

fn text(file: impl Read) -> String {
    // The strict conversion is several times faster.
    String::from_utf8(bytes(file))
        .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn system() -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        let status = "Package: served\nArchitecture: amd64\nSource: serve (1.0-2)\nVersion: 1.0-2+b1\n\
                      Conffiles:\n /etc/init.d/served cc\n";
        for (path, text) in [
            ("lib/dpkg/status", status),
            ("lib/dpkg/info/served.list", "/.\n/usr\n/bin/served\n/bin/unsummed\n/etc/init.d/served\n"),
            ("lib/dpkg/info/served.md5sums", "bb  sbin/served\naa  bin/served\n"),
            ("lib/dpkg/diversions", "/bin/served\n/bin/served.distrib\n:\n"),
            ("log/dpkg.log.1", "1970-01-01 00:00:10 upgrade served:amd64 1.0-1 1.0-2+b1\n"),
        ] {
            let path = root.path().join("var").join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        root
    }

    #[test]
    fn a_version_belongs_to_content() {
        let root = system();
        let database = Database::read(root.path());
        let removed = |at| Some(Replaced::At { at, modified: 0 });
        let current = r#"1.0-2+b1 Some("1.0-2") None"#;
        for (path, digest, replaced, expected) in [
            ("/usr/bin/served", "aa", None, current),
            ("/usr/bin/served", "aa", removed(10), current),
            ("/usr/bin/served.distrib", "aa", None, current),
            ("/jail/bin/served", "aa", None, current),
            ("/etc/init.d/served", "cc", None, current),
            ("/usr/bin/served", "bb", removed(10), r#"1.0-1 None Some("1.0-2+b1")"#),
            ("/usr/bin/served", "bb", removed(20), "unverified"),
            ("/usr/bin/served", "bb", None, "unverified"),
            ("/usr/bin/unsummed", "aa", None, "unverified"),
            ("/jail/bin/served", "bb", removed(10), "unpackaged"),
        ] {
            let found = match database.identify(path, || Some(digest.to_owned()), replaced) {
                Ownership::Packaged { package, source_version, replaced_by } => {
                    format!("{} {source_version:?} {replaced_by:?}", package.version)
                }
                Ownership::Unverified(_) => "unverified".to_owned(),
                Ownership::Unpackaged => "unpackaged".to_owned(),
            };
            assert_eq!(found, expected, "{path} {digest} {replaced:?}");
        }
    }

    #[test]
    fn a_link_of_a_container_does_not_reach_the_packages_of_the_machine() {
        let (machine, container) = (system(), tempfile::tempdir().unwrap());
        std::os::unix::fs::symlink(machine.path().join("var"), container.path().join("var")).unwrap();
        assert_eq!(
            Database::read(container.path()).identify("/bin/served", || None, None),
            Ownership::Unpackaged
        );
    }
}
