//! Installs either version of a full update. Each call can be repeated after it was interrupted.

mod dnf;
mod dpkg;
mod file;
mod location;
mod tools;

use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use suture_bundle::update::{Packaging, Side, Update};
use suture_bundle::{Bundle, BundledUpdate, Contents};
use suture_os::command::{self, Leftovers};
use suture_patch::Installer;

use self::file::Place;
pub use self::location::{Location, units};

const MARK: &str = "begun";

/// What is on the disk of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Installed {
    /// One version of the update, whole.
    Version(Side),
    /// Parts of both, or an installation that was interrupted.
    Between,
    /// What the update doesn't know, in words.
    Other(String),
    /// A command of the node's own installs, so nobody can tell.
    Unknown,
}

/// An update, and the directory for its files. Only one is worked on at a time.
pub struct Installation<'a> {
    bundled: BundledUpdate<'a>,
    directory: PathBuf,
    _lock: File,
}

impl<'a> Installation<'a> {
    /// Waits for the work on any other update, which may have outlived its agent. `directory` lies among theirs.
    pub fn open(bundle: &'a [u8], directory: &Path) -> Result<Self, String> {
        let contents = Contents::read(&Bundle::read(bundle).map_err(|why| why.to_string())?);
        let bundled =
            contents.map_err(|why| why.to_string())?.update.ok_or("the bundle has no full update")?;
        let lock = || {
            fs::create_dir_all(directory)?;
            let lock = File::open(suture_os::files::directory_of(directory))?;
            lock.lock()?;
            Ok((std::path::absolute(directory)?, lock))
        };
        let (directory, lock) = lock().map_err(|error| unwritable(directory, &error))?;
        Ok(Self { bundled, directory, _lock: lock })
    }

    /// Its description.
    pub fn update(&self) -> &Update {
        &self.bundled.update
    }

    /// Puts the files of one version on the disk, unless they are there unchanged.
    pub fn stage(&self, side: Side) -> Result<(), String> {
        for (index, contents) in self.bundled.contents.iter().enumerate() {
            let (path, content) = (self.staged(index, side), contents[side as usize]);
            if !fs::read(&path).is_ok_and(|staged| staged == content) {
                let mode = if self.update().packaging == Packaging::File { 0o755 } else { 0o644 };
                let written = fs::create_dir_all(self.directory.join(side.name())).and_then(|()| {
                    suture_os::files::replace(&path, |file| {
                        file.set_permissions(fs::Permissions::from_mode(mode))?;
                        file.write_all(content)
                    })
                });
                written.map_err(|error| unwritable(&path, &error))?;
            }
        }
        Ok(())
    }

    fn staged(&self, index: usize, side: Side) -> PathBuf {
        let ending = match self.update().packaging {
            Packaging::Deb => ".deb",
            Packaging::Rpm => ".rpm",
            Packaging::File | Packaging::Jars => "",
        };
        self.directory.join(side.name()).join(format!("{}{ending}", self.update().files[index].name))
    }

    /// The files that an installer replaces. A package manager or a command has none.
    fn places(&self, installer: &Installer, location: &Location) -> Result<Vec<Place<'_>>, String> {
        match (installer, self.update().packaging) {
            (Installer::Apt | Installer::Auto, Packaging::Deb)
            | (Installer::Auto, Packaging::Rpm)
            | (Installer::Command(_), _) => Ok(Vec::new()),
            (Installer::Auto, _) if location.files.is_empty() => {
                Err("the node has no record of where the service has its files".to_owned())
            }
            (Installer::Auto, _) => {
                location.files.iter().map(|(index, path)| Place::open(self.update(), *index, path)).collect()
            }
            (Installer::File(path), Packaging::File) => {
                let path = path
                    .canonicalize()
                    .map_err(|error| format!("`{}` can't be read: {error}", path.display()))?;
                Ok(vec![Place::open(self.update(), 0, &path)?])
            }
            (_, Packaging::Jars) => Err("the update has jars, which need the preset `auto`".to_owned()),
            (_, Packaging::Rpm) => {
                Err("the update has RPM packages, which need the preset `auto`".to_owned())
            }
            (_, Packaging::File) => Err("the update is a file, and the node has the preset `apt`".to_owned()),
            (_, Packaging::Deb) => {
                Err("the update has packages, and the node has the preset `file`".to_owned())
            }
        }
    }

    fn uses_dpkg(&self, installer: &Installer) -> bool {
        matches!(installer, Installer::Apt | Installer::Auto) && self.update().packaging == Packaging::Deb
    }

    fn uses_dnf(&self, installer: &Installer) -> bool {
        *installer == Installer::Auto && self.update().packaging == Packaging::Rpm
    }

    /// Says why the new version couldn't be installed, or taken back afterwards.
    pub fn check(&self, installer: &Installer, location: &Location, timeout: Duration) -> Result<(), String> {
        if let Installed::Other(what) = self.installed(installer, location)? {
            return Err(format!("{what}, so the update can't be rolled back to it"));
        }
        self.places(installer, location)?.iter().try_for_each(Place::check)?;
        if self.uses_dnf(installer) {
            return dnf::check(self, timeout);
        }
        if self.uses_dpkg(installer) { dpkg::check(self, timeout) } else { Ok(()) }
    }

    /// Looks at the disk.
    pub fn installed(&self, installer: &Installer, location: &Location) -> Result<Installed, String> {
        if self.uses_dpkg(installer) {
            return dpkg::installed(self.update());
        } else if self.uses_dnf(installer) {
            return dnf::installed(self);
        }
        self.places(installer, location)?.iter().try_fold(Installed::Unknown, |all, place| {
            Ok(match (all, place.installed()?) {
                (Installed::Unknown, one)
                | (one @ Installed::Other(_), _)
                | (_, one @ Installed::Other(_)) => one,
                (all, one) if all == one => all,
                _ => Installed::Between,
            })
        })
    }

    /// Waits until no package manager is at work.
    pub fn await_turn(&self, installer: &Installer, timeout: Duration) -> Result<(), String> {
        if self.uses_dnf(installer) {
            return dnf::await_lock(timeout);
        }
        if self.uses_dpkg(installer) { dpkg::await_locks(timeout) } else { Ok(()) }
    }

    /// Installs a version that has been staged. The scripts of a package may restart its service.
    pub fn install(
        &self,
        installer: &Installer,
        location: &Location,
        side: Side,
        timeout: Duration,
    ) -> Result<(), String> {
        match installer {
            Installer::Command(words) => self.run("install", words, side, timeout),
            _ if self.uses_dpkg(installer) => dpkg::install(self, side, timeout),
            _ if self.uses_dnf(installer) => dnf::install(self, side, timeout),
            _ => self
                .places(installer, location)?
                .iter()
                .try_for_each(|place| place.install(&self.staged(place.index, side), side)),
        }
    }

    /// Runs the command `key` of the node's settings. The error leaves its words out: they may hold a password.
    pub fn run(&self, key: &str, words: &[String], side: Side, timeout: Duration) -> Result<(), String> {
        let mut command = command::of_words(words)?;
        command
            .env("SUTURE_UPDATE_FILES", self.directory.join(side.name()))
            .env("SUTURE_UPDATE_TO", side.name());
        command::succeed(&mut command, timeout, Leftovers::Keep)
            .map(drop)
            .map_err(|why| format!("`{key}` {why}"))
    }

    fn mark(&self) -> PathBuf {
        self.directory.join(MARK)
    }

    /// Whether the new version may have been installed since the old one last ran.
    pub fn has_begun(&self) -> bool {
        has_begun(&self.directory)
    }

    /// Notes that, before it happens.
    pub fn begin(&self) -> Result<(), String> {
        suture_os::files::replace(&self.mark(), |_| Ok(())).map_err(|error| unwritable(&self.mark(), &error))
    }

    /// Notes that the old version runs. That works on a full disk.
    pub fn end(&self) {
        // If the mark stays, the next installation only skips its first checks.
        let _ = fs::remove_file(self.mark());
    }
}

/// [`Installation::has_begun`] for the update with this directory.
pub fn has_begun(directory: &Path) -> bool {
    crate::files::may_exist(&directory.join(MARK))
}

fn unwritable(path: &Path, error: &std::io::Error) -> String {
    crate::files::unwritable(path, error).in_one_line()
}
