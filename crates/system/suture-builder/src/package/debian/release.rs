//! Fetches both versions of the packages of a full update.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use suture_fleet_api::software::Component;

use super::apt;
use crate::interrupt::Watch;
use crate::package::{tool, watched};
use crate::release::{Order, Packed, failed};
use crate::{BuildError, Origins, PackageError};

/// Puts the old packages into the first directory, and the new ones into the second.
pub(crate) fn fetch(order: &Order, sides: &[PathBuf; 2]) -> Result<Option<Packed>, BuildError> {
    let offered = tool::query(Command::new("apt-cache").arg("dumpavail"))?;
    let installed = tool::query(Command::new("dpkg-query").args([
        "-W",
        "-f",
        "${db:Status-Status} ${Package} ${Version}\n",
    ]))?;
    let installed: BTreeMap<_, _> =
        installed.lines().filter_map(|line| line.strip_prefix("installed ")?.split_once(' ')).collect();
    let (mut done, mut rejected) = (BTreeSet::new(), Vec::new());
    let origins =
        Origins { directory: order.sources.as_deref(), cache: Some(&order.cache), ..Origins::default() };
    watched(&mut |_| (), |watch, _| {
        for (from, to) in order.changes() {
            let siblings =
                siblings(&offered, from, to).filter(|name| !order.is_local || installed.contains_key(name));
            for name in siblings.chain([&*from.name]).filter(|name| done.insert(*name)) {
                let can_repack = order.is_local && installed.get(name) == Some(&&*from.version);
                let get = |version: &str, can_repack| one(watch, (name, version), origins, can_repack);
                match (get(&from.version, can_repack)?, get(to, false)?) {
                    (Some(old), Some(new)) => {
                        for (side, content) in sides.iter().zip([old, new]) {
                            fs::write(side.join(format!("{name}.deb")), content).map_err(failed)?;
                        }
                    }
                    // A node that needs this package says so before it installs anything.
                    _ if !order.is_local && order.changes().all(|(loaded, _)| loaded.name != name) => {}
                    (old, _) => {
                        let why = match old {
                            Some(_) => format!("{name} {to} can't be downloaded"),
                            None if can_repack => format!(
                                "no archive has {name} {} for a rollback; install dpkg-repack",
                                from.version
                            ),
                            None => format!(
                                "no archive has {name} {} for a rollback; put it into the directory of --sources",
                                from.version
                            ),
                        };
                        let family = order.changes().filter(|(other, _)| other.source == from.source);
                        rejected.extend(family.map(|change| (change.clone(), why.clone())));
                    }
                }
            }
        }
        Ok((!rejected.is_empty()).then_some(Packed::Rejected(rejected)))
    })
}

/// The packages of the same source and version, which often require each other exactly.
fn siblings<'a>(offered: &'a str, from: &Component, to: &str) -> impl Iterator<Item = &'a str> {
    offered.split("\n\n").filter_map(move |record| {
        let field = |name| record.lines().find_map(|line| line.strip_prefix(name)?.split(' ').next());
        let name = field("Package: ")
            .filter(|name| !["-doc", "-dbg", "-dbgsym", "-source"].iter().any(|end| name.ends_with(end)))?;
        (field("Version: ")? == to && field("Source: ").unwrap_or(name) == from.source).then_some(name)
    })
}

/// The content of a package. Archives drop a version when the next one comes, so the installed files are the last resort.
fn one(
    watch: &Watch,
    (name, version): (&str, &str),
    origins: Origins<'_>,
    can_repack: bool,
) -> Result<Option<Vec<u8>>, BuildError> {
    let work = tempfile::tempdir().map_err(failed)?;
    let find = |directory: &Path| apt::find_deb(directory, name, Some(version));
    let repack = || {
        tool::run(watch, Command::new("dpkg-repack").args(["--tag=none", name]).current_dir(&work)).ok()?;
        find(work.path())
    };
    let file = match apt::download(watch, name, Some(version), origins, work.path()) {
        Err(BuildError::Package(PackageError::NotInstalled { .. })) => {
            find("/var/cache/apt/archives".as_ref()).or_else(|| can_repack.then(repack)?)
        }
        found => Some(found?),
    };
    file.map(fs::read).transpose().map_err(failed)
}
