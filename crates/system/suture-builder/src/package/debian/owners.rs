//! Reads dpkg's database of this machine or of a container. No program of the container is run.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;
use std::path::Path;
use std::time::SystemTime;

use nix::fcntl::{OFlag, OpenHow, ResolveFlag, openat2};
use suture_fleet_api::software::{Component, Ecosystem, PackagedUnit};

use super::{control, database};
use crate::package::built::aliases;

const FILE_BYTES_MAX: u64 = 64 << 20;
const UNITS: [(&str, &str); 3] =
    [("/lib/systemd/system/", ".service"), ("/usr/lib/systemd/system/", ".service"), ("/etc/init.d/", "")];

/// The packages of one system.
#[derive(Debug, Default)]
pub struct Database {
    /// The codename of its release.
    pub release: String,
    /// The packages of the files that were asked for.
    owners: BTreeMap<String, Component>,
    /// By the name of their source package.
    units: BTreeMap<String, Vec<PackagedUnit>>,
}

impl Database {
    /// Finds the packages of `files` in the system at `root`. One without dpkg has none.
    pub fn read(root: &Path, files: &[&str]) -> Self {
        let read = |path: &str| within(root, path).unwrap_or_default();
        let both = files
            .iter()
            .flat_map(|file| aliases(Path::new(file)).map(|alias| (alias.display().to_string(), *file)));
        let wanted: BTreeMap<String, &str> = both.collect();
        let release = read("etc/os-release")
            .lines()
            .find_map(|line| Some(line.strip_prefix("VERSION_CODENAME=")?.replace('"', "")));
        let mut database = Self { release: release.unwrap_or_default(), ..Self::default() };
        for stanza in read("var/lib/dpkg/status").split("\n\n") {
            let field = |name: &str| {
                stanza.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": ")?.split(' ').next())
            };
            let Some((name, version)) =
                field("Package").filter(|name| control::is_name(name)).zip(field("Version"))
            else {
                continue;
            };
            let source = field("Source").unwrap_or(name);
            let suffix = field("Architecture")
                .filter(|_| field("Multi-Arch") == Some("same"))
                .map(|own| format!(":{own}"));
            for path in read(&format!("var/lib/dpkg/info/{name}{}.list", suffix.unwrap_or_default())).lines()
            {
                if let Some(file) = wanted.get(path) {
                    let [name, version, source] = [name, version, source].map(str::to_owned);
                    database.owners.insert(
                        (*file).to_owned(),
                        Component { ecosystem: Ecosystem::Debian, name, version, source },
                    );
                }
                let unit = UNITS.iter().find_map(|(begin, end)| path.strip_prefix(begin)?.strip_suffix(end));
                if let Some(unit) = unit.filter(|unit| !unit.contains(['@', '/'])) {
                    let unit = PackagedUnit { name: unit.to_owned(), package: name.to_owned() };
                    database.units.entry(source.to_owned()).or_default().push(unit);
                }
            }
        }
        database
    }

    /// The package of a file, as it is installed now.
    pub fn owner(&self, file: &str) -> Option<&Component> {
        self.owners.get(file)
    }

    /// The package of a file of this machine that was replaced after `started`.
    pub fn earlier_owner(file: &str, started: SystemTime) -> Option<Component> {
        let package = database::owner(Path::new(file), Some(started)).ok()?;
        Some(Component {
            ecosystem: Ecosystem::Debian,
            name: package.name,
            version: package.binary_version,
            source: package.source,
        })
    }

    /// The installed units of a source package.
    pub fn units(&self, source: &str) -> &[PackagedUnit] {
        self.units.get(source).map_or(&[], Vec::as_slice)
    }
}

/// The links of a container must not lead out of it, and its devices and pipes are not opened.
fn within(root: &Path, path: &str) -> Option<String> {
    use std::os::fd::AsRawFd as _;
    let how = OpenHow::new().flags(OFlag::O_PATH | OFlag::O_CLOEXEC).resolve(ResolveFlag::RESOLVE_IN_ROOT);
    let place = if root == Path::new("/") {
        File::open(root.join(path)).ok()?
    } else {
        openat2(File::open(root).ok()?, path, how).ok()?.into()
    };
    let mut bytes = Vec::new();
    place.metadata().ok().filter(std::fs::Metadata::is_file)?;
    File::open(format!("/proc/self/fd/{}", place.as_raw_fd()))
        .ok()?
        .take(FILE_BYTES_MAX)
        .read_to_end(&mut bytes)
        .ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_of_a_container_does_not_reach_the_packages_of_the_machine() {
        let own = Database::read(Path::new("/"), &["/usr/bin/ls"]);
        assert_eq!(own.owner("/usr/bin/ls").unwrap().name, "coreutils");
        let container = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("/var", container.path().join("var")).unwrap();
        assert_eq!(Database::read(container.path(), &["/usr/bin/ls"]).owner("/usr/bin/ls"), None);
    }
}
