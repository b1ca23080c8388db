//! Replaces one program or jar. The old file stays on its file system, so the way back needs no free space.
//!
//! A jar whose name has its version gets a new name. The old name becomes a link, for class paths that list it.
//! The directory may belong to the service's user. So it is held open, and no link in it is followed.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Read as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, fchown, symlink};
use std::path::{Path, PathBuf};

use nix::libc::{O_NOFOLLOW, O_NONBLOCK};
use rustix::fs::{XattrFlags, fgetxattr, flistxattr, fsetxattr, fstatvfs};
use suture_bundle::Digest;
use suture_bundle::update::{File as Versions, Packaging, Side, Update};
use suture_os::files::directory_of;

use super::Installed;

/// The most that Linux allows for the names, and for each value.
const ATTRIBUTE_BYTES_MAX: usize = 64 << 10;
/// These describe the content of the old file.
const OF_CONTENT: [&[u8]; 2] = [b"security.ima", b"security.evm"];

/// Where one file of an update lies.
pub(super) struct Place<'u> {
    pub(super) index: usize,
    versions: &'u Versions,
    path: PathBuf,
    directory: File,
    /// The old and the new file name.
    names: [PathBuf; 2],
}

fn open(path: &Path) -> io::Result<File> {
    File::options().read(true).custom_flags(O_NOFOLLOW | O_NONBLOCK).open(path)
}

fn within(directory: &File, name: impl AsRef<Path>) -> PathBuf {
    Path::new("/proc/self/fd").join(directory.as_raw_fd().to_string()).join(name)
}

fn digest(file: &File) -> io::Result<Digest> {
    let mut content = Vec::new();
    file.take(suture_bundle::FILE_BYTES_MAX).read_to_end(&mut content).map(|_| Digest::of(&content))
}

impl<'u> Place<'u> {
    /// The directory of `path` must be named without links.
    pub(super) fn open(update: &'u Update, index: usize, path: &Path) -> Result<Self, String> {
        let unreadable = |why: &dyn std::fmt::Display| format!("`{}` can't be read: {why}", path.display());
        let (versions, name) = update
            .files
            .get(index)
            .zip(path.file_name())
            .ok_or_else(|| unreadable(&"it is no file of the update"))?;
        let directory = open(directory_of(path)).map_err(|error| unreadable(&error))?;
        if !within(&directory, ".").canonicalize().is_ok_and(|real| real == directory_of(path)) {
            return Err(unreadable(&"its directory has moved"));
        }
        let renamed = name
            .to_str()
            .filter(|_| update.packaging == Packaging::Jars)
            .map(|name| name.replace(&versions.old.version, &versions.new.version));
        Ok(Self {
            index,
            versions,
            path: path.to_owned(),
            directory,
            names: [name.into(), renamed.map_or(name.into(), PathBuf::from)],
        })
    }

    fn entry(&self, side: Side) -> PathBuf {
        within(&self.directory, &self.names[side as usize])
    }

    fn has_second_name(&self) -> bool {
        self.names[0] != self.names[1] && self.entry(Side::New).symlink_metadata().is_ok()
    }

    /// The file that the service would load now, and what it is.
    fn current(&self) -> Result<(File, Installed), String> {
        let (path, is_link) = (
            self.path.display(),
            self.entry(Side::Old).read_link().is_ok_and(|target| target == self.names[1]),
        );
        let read = open(&self.entry(if is_link { Side::New } else { Side::Old }))
            .and_then(|file| Ok((digest(&file)?, file)));
        let (digest, file) = read.map_err(|error| format!("`{path}` can't be read: {error}"))?;
        Ok((
            file,
            match Side::BOTH.into_iter().find(|side| self.versions.release(*side).sha256 == digest) {
                Some(Side::Old) if self.has_second_name() => Installed::Between,
                Some(side) => Installed::Version(side),
                None => Installed::Other(format!(
                    "`{path}` has the SHA-256 {digest}, and not {}",
                    self.versions.old.sha256
                )),
            },
        ))
    }

    pub(super) fn installed(&self) -> Result<Installed, String> {
        self.current().map(|(_, installed)| installed)
    }

    pub(super) fn check(&self) -> Result<(), String> {
        let (path, bytes) = (self.path.display(), self.versions.new.bytes);
        let space =
            fstatvfs(&self.directory).map_err(|error| format!("`{path}` can't be examined: {error}"))?;
        if space.f_bavail.saturating_mul(space.f_frsize) < bytes as u64 {
            Err(format!("the file system of `{path}` has no room for {bytes} more bytes"))
        } else if self.installed()? == Installed::Between {
            Err(format!("`{}` already lies beside `{path}`; remove one of them", self.names[1].display()))
        } else if within(&self.directory, "_remote.repositories").exists() {
            Err(format!(
                "`{path}` is in a repository of Maven, whose files must not change; run the service from copies"
            ))
        } else {
            Ok(())
        }
    }

    pub(super) fn install(&self, staged: &Path, side: Side) -> Result<(), String> {
        match self.current()? {
            (_, Installed::Other(what)) => Err(what),
            (_, installed) if installed == Installed::Version(side) => Ok(()),
            (model, _) => self
                .replace(staged, &model, side)
                .map_err(|error| format!("`{}` can't be replaced: {error}", self.path.display())),
        }
    }

    fn replace(&self, staged: &Path, model: &File, side: Side) -> io::Result<()> {
        // Nobody else may run the vulnerable program from there, with the rights that it has.
        let name = format!(".{}.suture", self.names[0].display());
        DirBuilder::new().recursive(true).mode(0o700).create(within(&self.directory, &name))?;
        let is_private = |found: fs::Metadata| {
            found.is_dir() && found.uid() == suture_os::process::effective_uid() && found.mode() & 0o022 == 0
        };
        let aside =
            open(&within(&self.directory, &name)).ok().filter(|aside| aside.metadata().is_ok_and(is_private));
        let aside =
            aside.ok_or_else(|| io::Error::other(format!("`{name}` is not a directory of the agent")))?;
        let [next, left] = [side, side.other()].map(|side| within(&aside, side.name()));
        if !open(&next)
            .and_then(|kept| digest(&kept))
            .is_ok_and(|kept| kept == self.versions.release(side).sha256)
        {
            copy(staged, &next, model).inspect_err(|_| drop(fs::remove_file(&next)))?;
        }
        if side == Side::New {
            let _ = fs::remove_file(&left);
            fs::hard_link(self.entry(Side::Old), &left)?;
        }
        fs::rename(&next, self.entry(side))?;
        match side {
            _ if !self.has_second_name() => {}
            Side::New => {
                symlink(&self.names[1], &next).and_then(|()| fs::rename(&next, self.entry(Side::Old)))?;
            }
            Side::Old => fs::remove_file(self.entry(Side::New))?,
        }
        self.directory.sync_all()
    }
}

/// Gives the copy the owner, mode, capabilities and labels of `model`.
fn copy(from: &Path, to: &Path, model: &File) -> io::Result<()> {
    let _ = fs::remove_file(to);
    let (mut file, metadata) = (File::create_new(to)?, model.metadata()?);
    io::copy(&mut File::open(from)?, &mut file)?;
    // A new owner clears capabilities and the set-user-ID bit, so it comes first.
    fchown(&file, Some(metadata.uid()), Some(metadata.gid()))?;
    file.set_permissions(metadata.permissions())?;
    let (mut names, mut value) = (vec![0; ATTRIBUTE_BYTES_MAX], vec![0; ATTRIBUTE_BYTES_MAX]);
    // A file system may have no attributes.
    let len = flistxattr(model, names.as_mut_slice()).unwrap_or(0);
    for name in
        names[..len].split(|byte| *byte == 0).filter(|name| !name.is_empty() && !OF_CONTENT.contains(name))
    {
        let len = fgetxattr(model, name, value.as_mut_slice())?;
        fsetxattr(&file, name, &value[..len], XattrFlags::empty())?;
    }
    file.sync_all()
}
