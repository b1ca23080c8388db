//! A system with the packages of one service, for rehearsals on a machine that doesn't have them.

use std::path::Path;

use super::{apt, base, control};
use crate::error::{BuildError, PackageError};
use crate::package::distribution::Origins;
use crate::package::root::Root;
use crate::package::watched;

/// Such a system. Other commands that want it wait until this is dropped.
#[derive(Debug)]
pub struct System(Root);

impl System {
    /// Installs each `NAME` or `NAME=VERSION`. The cache keeps one system for each first name.
    pub fn with(packages: &[String], directory: Option<&Path>, cache: &Path) -> Result<Self, BuildError> {
        let is_plain = |own: &&String| {
            own.split_once('=').map_or(control::is_name(own), |(name, version)| {
                control::is_name(name) && control::is_version(version)
            })
        };
        if let Some(package) = packages.iter().find(|own| !is_plain(own)) {
            return Err(PackageError::NotInstalled {
                package: package.clone(),
                said: "write NAME or NAME=VERSION".to_owned(),
            }
            .into());
        }
        if !nix::unistd::geteuid().is_root() {
            return Err(PackageError::NotRoot.into());
        }
        crate::require_sandbox()?;
        let cache = std::path::absolute(cache).map_err(|error| BuildError::input("cache", cache, error))?;
        let first = packages.first().and_then(|own| own.split('=').next()).unwrap_or_default();
        // With it, a sandbox can start a unit that needs root.
        let packages = &[packages, &["fakeroot".to_owned()]].concat();
        let root = Root::take(&cache, &format!("service-{first}"))?;
        let listed = root
            .ask(r"dpkg-query -W -f '${db:Status-Status} ${Package} ${Package}=${Version}\n'")
            .unwrap_or_default();
        let present: Vec<_> = listed
            .lines()
            .filter_map(|line| line.strip_prefix("installed "))
            .flat_map(str::split_whitespace)
            .collect();
        if !root.is_complete() || packages.iter().any(|own| !present.contains(&own.as_str())) {
            let origins = Origins { directory, cache: Some(&cache), ..Origins::default() };
            watched(&mut |_| (), |watch, _| {
                if !root.reopen() {
                    base::install(watch, &root, &cache)?;
                }
                apt::update(watch, &root, origins, apt::Lists::All)?;
                apt::install_exactly(watch, &root, packages, origins)?;
                root.complete()
            })?;
        }
        Ok(Self(root))
    }

    /// Its root directory.
    pub fn directory(&self) -> &Path {
        self.0.directory()
    }
}
