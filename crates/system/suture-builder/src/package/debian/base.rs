//! Makes the base system of build roots: the essential packages and the compilers. The cache keeps it as an archive.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::apt::{self, Lists};
use super::{archives, dpkg};
use crate::error::{BuildError, PackageError};
use crate::interrupt::Watch;
use crate::package::distribution::Origins;
use crate::package::root::Root;
use crate::package::tool;

/// The selection of Debian's own build machines.
const PACKAGES: [&str; 3] = ["?priority(required)", "apt", "build-essential"];

/// Puts the base system into a root, in the place of whatever is there.
pub(super) fn install(watch: &Watch, root: &Root, cache: &Path) -> Result<(), BuildError> {
    let failed = || BuildError::doing("making a build root");
    let codename = archives::codename().ok_or(PackageError::UnknownDistribution)?;
    let base = Root::take(cache, &format!("base-{codename}"))?;
    let [archive, unfinished] = ["tar", "new.tar"].map(|end| base.directory().with_extension(end));
    if !archive.exists() {
        let made = make(watch, &base, &unfinished);
        // Neither is of use after a failure, and they may have filled the disk.
        let _ = base.remove();
        made.inspect_err(|_| _ = fs::remove_file(&unfinished))?;
        fs::rename(unfinished, &archive).map_err(failed())?;
    }
    root.clear().map_err(failed())?;
    tool::run(watch, tar(root, "--extract", &archive).arg("--exclude=./suture"))?;
    root.write("etc/hosts", "127.0.0.1 localhost\n::1 localhost\n", 0o644).map_err(failed())?;
    // Build dependencies must not start their services.
    root.write_script("usr/sbin/policy-rc.d", "exit 101\n").map_err(failed())
}

fn make(watch: &Watch, base: &Root, archive: &Path) -> Result<(), BuildError> {
    base.clear().map_err(BuildError::doing("making a build root"))?;
    apt::update(watch, base, Origins::default(), Lists::All)?;
    apt::install(watch, base, &["--download-only", "install", "?essential"], &[])?;
    dpkg::bootstrap(watch, base)?;
    apt::install(watch, base, &["install"], &PACKAGES.map(Into::into))?;
    tool::run(watch, tar(base, "--create", archive).args(["--exclude=./suture", "."])).map(drop)
}

fn tar(root: &Root, action: &str, archive: &Path) -> Command {
    let mut tar = Command::new("tar");
    tar.args([action, "--numeric-owner", "--file"]).arg(archive).arg("--directory").arg(root.directory());
    tar
}
