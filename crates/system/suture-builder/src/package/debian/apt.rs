//! Installs packages into a build root.
//!
//! apt runs outside and fetches, with lists of its own and a copy of the root's status. It runs dpkg
//! in a sandbox. So the system doesn't change, and install scripts have neither root's rights nor a network.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::buildinfo::BuildInfo;
use super::version::without_epoch;
use super::{archives, dpkg};
use crate::error::{BuildError, PackageError};
use crate::interrupt::Watch;
use crate::package::distribution::{Origins, Package};
use crate::package::root::Root;
use crate::package::tool;
use crate::sandbox::files;
use crate::tree;

/// The directory of the cache with downloaded packages.
pub(super) const KEPT: &str = "packages";

const OWN_ENDING: &str = if cfg!(target_arch = "aarch64") { "arm64.deb" } else { "amd64.deb" };

/// apt reads the system's settings, for its proxies. The system's hooks must not run for a root.
///
/// A recursive installation would hand dpkg a temporary directory, which its sandbox lacks.
const SETTINGS: &str = r#"#clear DPkg::Pre-Install-Pkgs;
#clear DPkg::Pre-Invoke;
#clear DPkg::Post-Invoke;
#clear APT::Update;
#clear APT::Install;
#clear AptCli::Hooks;
#clear APT::Default-Release;
#clear APT::Architectures;
APT::Architectures:: "amd64";
DPkg::Options:: "--force-unsafe-io";
DPkg::Chroot-Directory "/";
DPkg::Install::Recursive "false";
DPkg::Install::Recursive::Force "true";
DPkg::Use-Pty "false";
Dir::Bin::dpkg "/usr/bin/dpkg";
Dir::Cache::pkgcache "pkgcache.bin";
Dir::Cache::srcpkgcache "srcpkgcache.bin";
APT::Sandbox::User "root";
APT::Install-Recommends "false";
Acquire::Languages "none";
Acquire::Retries "3";
"#;

/// The copy of dpkg's database, within apt's directory and within the root.
const STATUS: &str = "var/lib/dpkg/status";

/// The lists that apt fetches. Those of binary packages are most of the download.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lists {
    Sources,
    All,
}

/// Gives apt the archives, keys and logins of the system. Lists from an earlier time stay.
fn configure(root: &Root, sources: [(&str, String); 3], lists: Lists) -> io::Result<()> {
    let top = root.apt();
    tree::remove(&top.join("etc"))?;
    for directory in [
        "etc/apt/sources.list.d",
        "etc/apt/preferences.d",
        "var/lib/apt/lists/partial",
        "var/cache/apt/archives/partial",
        "var/lib/dpkg",
        "var/log/apt",
    ] {
        fs::create_dir_all(top.join(directory))?;
    }
    for name in ["trusted.gpg", "trusted.gpg.d", "auth.conf", "auth.conf.d"] {
        let shared = Path::new("/etc/apt").join(name);
        if shared.exists() {
            std::os::unix::fs::symlink(shared, top.join("etc/apt").join(name))?;
        }
    }
    for (name, text) in sources {
        fs::write(top.join("etc/apt/sources.list.d").join(name), text)?;
    }
    let has_packages = lists == Lists::All;
    let settings =
        format!("{SETTINGS}Acquire::IndexTargets::deb::Packages::DefaultEnabled \"{has_packages}\";\n");
    fs::write(top.join("apt.conf"), settings)?;
    copy_status(root)
}

fn copy_status(root: &Root) -> io::Result<()> {
    let status = match root.read(STATUS) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        status => status?,
    };
    fs::write(root.apt().join(STATUS), status)
}

/// Fetches the lists of all archives. It must precede every other use of apt for a root.
pub(super) fn update(
    watch: &Watch,
    root: &Root,
    origins: Origins<'_>,
    lists: Lists,
) -> Result<(), BuildError> {
    let updated = tool::attempt(watch, &mut updating(root, origins, lists)?)?;
    Ok(updated.map(drop).map_err(|said| PackageError::ArchiveUnusable { said })?)
}

/// Writes apt's settings, and returns the command for [`update`].
pub(super) fn updating(root: &Root, origins: Origins<'_>, lists: Lists) -> Result<Command, BuildError> {
    let failed = || BuildError::doing("preparing the search for packages");
    let added: String =
        origins.archives.iter().map(|archive| archives::added(archive)).collect::<Result<_, _>>()?;
    let codename = archives::codename().ok_or(PackageError::UnknownDistribution)?;
    let [stanzas, lines] = archives::of_system(&archives::Release::of_system(&codename)?).map_err(failed())?;
    let sources = [("system.sources", stanzas), ("system.list", lines), ("added.list", added)];
    configure(root, sources, lists).map_err(failed())?;
    let mut update = command("apt-get", root);
    update.args(["-qq", "-o", "APT::Update::Error-Mode=any", "update"]);
    Ok(update)
}

/// Installs the build dependencies of a source package, without a record of their versions.
///
/// Programs contain the versions of the libraries that they were built with. So a package of the
/// release gets the libraries of the release, and an update gets the newest. Ubuntu builds its security
/// updates without its other updates.
pub(super) fn install_likely(
    watch: &Watch,
    root: &Root,
    package: &Package,
    dsc: &Path,
) -> Result<(), BuildError> {
    let listed = tool::run(watch, command("apt-cache", root).args(["madison", &package.source]))?;
    let codename = archives::codename().unwrap_or_default();
    let release = archives::Release::of_system(&codename)?;
    let indexes = ["indextargets", "--format", "$(RELEASE) $(SUITE) $(CODENAME)", "Created-By: Packages"];
    let indexes = tool::run(watch, command("apt-get", root).args(indexes))?;
    prefer(root, &pins(&suites_with(&listed, &package.version), &indexes, &release))?;
    install(watch, root, &["dist-upgrade"], &[])?;
    install(watch, root, &["--arch-only", "build-dep"], &[dsc.to_owned()])
}

/// Installs the versions that the distribution has recorded, from `directory` or the archives. A
/// version that neither has is replaced by the current one; [`substitutes`] names those.
pub(super) fn install_recorded(
    watch: &Watch,
    root: &Root,
    record: &BuildInfo,
    directory: Option<&Path>,
    dsc: &Path,
) -> Result<(), BuildError> {
    let pin = |(name, version): &(String, String)| {
        format!("Package: {name}\nPin: version {version}\nPin-Priority: 1001\n")
    };
    prefer(root, &record.dependencies.iter().map(pin).collect::<Vec<_>>().join("\n"))?;
    let names = record.dependencies.iter().map(|(name, _)| name);
    let listed = tool::run(watch, command("apt-cache", root).arg("madison").args(names))?;
    let available: BTreeSet<&str> =
        rows(&listed).filter(|[.., archive]| archive.ends_with("Packages")).map(|[name, ..]| name).collect();
    let mut wanted = Vec::new();
    for (name, version) in &record.dependencies {
        if let Some(file) = directory.and_then(|directory| find_deb(directory, name, Some(version))) {
            wanted
                .push(offer(root, name, &file).map_err(|error| BuildError::input("package", &file, error))?);
        } else if available.contains(&**name) {
            wanted.push(name.into());
        }
    }
    install(watch, root, &["install"], &wanted)?;
    install(watch, root, &["--arch-only", "build-dep"], &[dsc.to_owned()])
}

/// The recorded build dependencies that the root lacks, as `NAME=VERSION`. Headers and compilers come first.
pub(super) fn substitutes(root: &Root, record: &BuildInfo) -> Vec<String> {
    let installed = root.ask(r"dpkg-query -W -f '${Package}=${Version}\n'").unwrap_or_default();
    let installed: BTreeSet<&str> = installed.lines().collect();
    let recorded = record.dependencies.iter().map(|(name, version)| format!("{name}={version}"));
    let mut missing: Vec<String> = recorded.filter(|recorded| !installed.contains(&**recorded)).collect();
    missing.sort_by_key(|package| !["-dev=", "gcc", "binutils"].iter().any(|sign| package.contains(sign)));
    missing
}

/// Installs `fakeroot`, and a compiler cache if the archives have one, and removes all downloads.
pub(super) fn finish(watch: &Watch, root: &Root) -> Result<(), BuildError> {
    install(watch, root, &["--no-remove", "install", "fakeroot"], &[])?;
    match install(watch, root, &["--no-remove", "install", "ccache"], &[]) {
        Err(BuildError::Package(PackageError::NoDependencies { said, .. })) => {
            tracing::info!(said, "building without a compiler cache");
        }
        installed => installed?,
    }
    tree::remove(&root.apt()).map_err(BuildError::doing("removing the downloaded packages"))
}

/// Fetches a binary package: from the directory of `origins`, or else from the system's archives.
pub(super) fn download(
    watch: &Watch,
    name: &str,
    version: Option<&str>,
    origins: Origins<'_>,
    into: &Path,
) -> Result<PathBuf, BuildError> {
    if let Some(package) = at_hand(name, version, origins) {
        return Ok(package);
    }
    let wanted = version.map_or_else(|| name.to_owned(), |version| format!("{name}={version}"));
    let mut command = Command::new("apt-get");
    command.args(["-qq", "-o", "APT::Sandbox::User=root", "download", "--", &wanted]).current_dir(into);
    let bare = name.split(':').next().unwrap_or(name);
    let file = tool::attempt(watch, &mut command)?
        .and_then(|_| find_deb(into, bare, None).ok_or_else(|| "apt fetched no such file".to_owned()));
    let file = file.map_err(|said| PackageError::NotInstalled { package: wanted, said })?;
    if let Some((kept, name)) = origins.cache.map(|cache| cache.join(KEPT)).zip(file.file_name()) {
        let copy = |to: &mut fs::File| io::copy(&mut fs::File::open(&file)?, to).map(drop);
        crate::cache::prune(&kept, crate::cache::UNUSED_MAX);
        // Without the copy, it is downloaded again.
        let _ = fs::create_dir_all(&kept).and_then(|()| suture_os::files::replace(&kept.join(name), copy));
    }
    Ok(file)
}

/// A binary package that needs no download.
fn at_hand(name: &str, version: Option<&str>, origins: Origins<'_>) -> Option<PathBuf> {
    let kept = || find_deb(&origins.cache?.join(KEPT), name, Some(version?));
    origins.directory.and_then(|directory| find_deb(directory, name, version)).or_else(kept)
}

/// Installs `NAME` or `NAME=VERSION`. Other packages with such a version come in it too, since those of one source must match.
pub(super) fn install_exactly(
    watch: &Watch,
    root: &Root,
    packages: &[String],
    origins: Origins<'_>,
) -> Result<(), BuildError> {
    let exact = || packages.iter().filter_map(|package| package.split_once('='));
    let pins: Vec<_> = exact()
        .map(|(_, version)| format!("Package: /./\nPin: version {version}\nPin-Priority: 1001\n"))
        .collect();
    prefer(root, &pins.join("\n"))?;
    let is_loose = |package: &&String| !package.contains('=') && exact().all(|(name, _)| name != *package);
    let mut wanted: Vec<PathBuf> = packages.iter().filter(is_loose).map(PathBuf::from).collect();
    for (name, version) in exact() {
        let copy = at_hand(name, Some(version), origins).and_then(|file| offer(root, name, &file).ok());
        wanted.push(copy.unwrap_or_else(|| format!("{name}={version}").into()));
    }
    install(watch, root, &["install"], &wanted)
}

/// Copies a package to where dpkg sees it.
fn offer(root: &Root, name: &str, file: &Path) -> io::Result<PathBuf> {
    let directory = root.apt().join(dpkg::PACKAGES).join("local");
    let copy = directory.join(format!("{name}.deb"));
    files::directory(&directory, 0o755)?;
    fs::copy(file, &copy)?;
    fs::set_permissions(&copy, fs::Permissions::from_mode(0o644)).map(|()| copy)
}

/// The file of a package in a directory. Archives leave the epoch out of its name, and apt doesn't.
pub(super) fn find_deb(directory: &Path, name: &str, version: Option<&str>) -> Option<PathBuf> {
    let is_it = |path: &PathBuf| {
        let file = path.file_name().unwrap_or_default().to_string_lossy().replace("%3a", ":");
        matches!(file.split('_').collect::<Vec<_>>()[..], [found, of, end]
            if found == name && [OWN_ENDING, "all.deb"].contains(&end) && version.is_none_or(|version| without_epoch(version) == without_epoch(of)))
    };
    fs::read_dir(directory).ok()?.flatten().map(|entry| entry.path()).filter(is_it).max()
}

/// The version of the source that the system's archives have for an installed package.
pub(in crate::package) fn candidate(watch: &Watch, package: &Package) -> Result<String, BuildError> {
    let format = |text: &str, field: &str| -> Option<String> {
        text.lines().find_map(|line| line.strip_prefix(field)).map(|value| value.trim().to_owned())
    };
    let text =
        tool::run(watch, Command::new("apt-cache").args(["show", "--no-all-versions", &package.name]))?;
    // `Source: name (version)` where it has another version than the package.
    let of_source = format(&text, "Source:")
        .and_then(|source| Some(source.split_once('(')?.1.trim_end_matches(')').to_owned()));
    of_source.or_else(|| format(&text, "Version:")).ok_or_else(|| {
        PackageError::NoSource {
            package: package.source.clone(),
            version: "candidate".to_owned(),
            said: "the archives have no version of it".to_owned(),
        }
        .into()
    })
}

fn prefer(root: &Root, pins: &str) -> Result<(), BuildError> {
    fs::write(root.apt().join("etc/apt/preferences.d/suture"), pins)
        .map_err(BuildError::doing("choosing versions"))
}

pub(super) fn install(
    watch: &Watch,
    root: &Root,
    verb: &[&str],
    packages: &[PathBuf],
) -> Result<(), BuildError> {
    let failed = || BuildError::doing("installing packages");
    let dpkg = format!("Dir::Bin::dpkg={}", dpkg::wrapper(root).map_err(failed())?.display());
    copy_status(root).map_err(failed())?;
    let mut apt = command("apt-get", root);
    apt.env_remove("TMPDIR")
        .args(["-o", &dpkg, "-q", "--yes", "--allow-downgrades"])
        .args(verb)
        .args(packages);
    dpkg::install(watch, root, &mut apt)
}

/// The rows of `apt-cache madison`: `NAME | VERSION | URL SUITE/COMPONENT KIND`.
fn rows(listed: &str) -> impl Iterator<Item = [&str; 3]> {
    listed.lines().filter_map(|line| line.split('|').map(str::trim).collect::<Vec<_>>().try_into().ok())
}

/// The suites that have a version, as the sources name them.
fn suites_with<'l>(listed: &'l str, version: &str) -> Vec<&'l str> {
    let archives = rows(listed).filter(|[_, found, _]| *found == version);
    archives.filter_map(|[.., archive]| archive.split_whitespace().nth(1)?.split('/').next()).collect()
}

/// Prefers the suites against which a package of the suites `own` was built.
///
/// Each line of `indexes` has a suite as the sources name it, and the `Suite` and `Codename` of its release file.
/// All pockets of an Ubuntu release have one codename, so only `Suite` tells them apart.
fn pins(own: &[&str], indexes: &str, release: &archives::Release) -> String {
    let indexes = indexes.lines().filter_map(|line| line.split(' ').collect::<Vec<_>>().try_into().ok());
    let indexes: BTreeSet<[&str; 3]> =
        indexes.filter(|[.., codename]: &[&str; 3]| *codename == release.codename).collect();
    let is_security =
        |name: &str| name.ends_with("-security") && indexes.iter().any(|[known, ..]| *known == name);
    let is_of_release = own.iter().any(|name| release.is_named(name));
    if !is_of_release && !own.iter().any(|name| is_security(name)) {
        return String::new();
    }
    let used =
        indexes.iter().filter(|[name, ..]| release.is_named(name) || !is_of_release && is_security(name));
    let pin = |[_, suite, codename]: &[&str; 3]| {
        // apt leaves the variable in place if the file lacks the field.
        let suite = if suite.starts_with("$(") { String::new() } else { format!("a={suite},") };
        format!("Package: *\nPin: release {suite}n={codename}\nPin-Priority: 1001\n")
    };
    used.map(pin).collect::<Vec<_>>().join("\n")
}

/// `apt-get` or `apt-cache` with the lists and the status of a root. Only [`install`] may change packages.
pub(super) fn command(program: &str, root: &Root) -> Command {
    let (mut command, top) = (Command::new(program), root.apt());
    command.arg("-c").arg(top.join("apt.conf"));
    command.args(["-o", &format!("Dir={}/", top.display())]);
    command.args(["-o", &format!("Dir::State::status={}", top.join(STATUS).display())]);
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The pins for a source of which the first suite has version 1, and the second version 2.
    fn pinned(version: &str, suites: [&str; 2], indexes: &str, release: &archives::Release) -> Vec<String> {
        let [first, second] = suites;
        let listed = format!(
            "web | 2 | http://one {second}/main Sources\nweb | 1 | http://one {first}/main Sources\n"
        );
        let pins = pins(&suites_with(&listed, version), indexes, release);
        pins.lines().filter_map(|line| line.strip_prefix("Pin: release ")).map(str::to_owned).collect()
    }

    #[test]
    fn only_a_package_of_the_release_gets_its_libraries() {
        let release =
            archives::Release::new("bookworm", "stable bookworm\nstable-security bookworm-security");
        for name in ["bookworm", "stable"] {
            let security = format!("{name}-security");
            let indexes = format!("{name} stable bookworm\n{security} stable-security bookworm-security\n");
            assert_eq!(pinned("1", [name, &security], &indexes, &release), ["a=stable,n=bookworm"]);
            assert_eq!(pinned("2", [name, &security], &indexes, &release), [""; 0]);
        }
        assert_eq!(
            pinned("1", ["bookworm", "other"], "bookworm $(SUITE) bookworm", &release),
            ["n=bookworm"]
        );
    }

    #[test]
    fn the_pockets_of_ubuntu_are_told_apart() {
        let release = archives::Release::new("noble", "");
        let indexes =
            ["", "-backports", "-security", "-updates"].map(|end| format!("noble{end} noble{end} noble\n"));
        let pinned = |version, pocket| pinned(version, ["noble", pocket], &indexes.concat(), &release);
        assert_eq!(pinned("1", "noble-updates"), ["a=noble,n=noble"]);
        assert_eq!(pinned("2", "noble-security"), ["a=noble,n=noble", "a=noble-security,n=noble"]);
        assert_eq!(pinned("2", "noble-updates"), [""; 0]);
    }
}
