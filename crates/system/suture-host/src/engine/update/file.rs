//! Replaces one program. The old file stays on its file system, so the way back needs no free space.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, fchown};
use std::path::Path;

use rustix::fs::{XattrFlags, fsetxattr, getxattr, listxattr, statvfs};
use suture_bundle::Digest;
use suture_bundle::update::{File as Versions, Side};
use suture_os::files::directory_of;

use super::Installed;

/// The most that Linux allows for the names, and for each value.
const ATTRIBUTE_BYTES_MAX: usize = 64 << 10;
/// These describe the content of the old file.
const OF_CONTENT: [&[u8]; 2] = [b"security.ima", b"security.evm"];

pub(super) fn installed(path: &Path, versions: &Versions) -> Result<Installed, String> {
    let digest =
        Digest::of(&fs::read(path).map_err(|error| format!("`{}` can't be read: {error}", path.display()))?);
    let side = Side::BOTH.into_iter().find(|side| versions.release(*side).sha256 == digest);
    let other = || format!("`{}` has the SHA-256 {digest}, and not {}", path.display(), versions.old.sha256);
    Ok(side.map_or_else(|| Installed::Other(other()), Installed::Version))
}

pub(super) fn check(path: &Path, bytes: usize) -> Result<(), String> {
    let space = statvfs(path).map_err(|error| format!("`{}` can't be examined: {error}", path.display()))?;
    if space.f_bavail.saturating_mul(space.f_frsize) < bytes as u64 {
        return Err(format!("the file system of `{}` has no room for {bytes} more bytes", path.display()));
    }
    Ok(())
}

pub(super) fn install(path: &Path, staged: &Path, versions: &Versions, side: Side) -> io::Result<()> {
    let path = path.canonicalize()?;
    // Nobody else may run the vulnerable program from there, with the rights that it has.
    let aside =
        directory_of(&path).join(format!(".{}.suture", path.file_name().unwrap_or_default().display()));
    DirBuilder::new().recursive(true).mode(0o700).create(&aside)?;
    let owner = aside.symlink_metadata()?;
    if !owner.is_dir() || owner.uid() != suture_os::process::effective_uid() {
        return Err(io::Error::other(format!("`{}` is not a directory of the agent", aside.display())));
    }
    let [next, left] = [side, side.other()].map(|side| aside.join(side.name()));
    if !fs::read(&next).is_ok_and(|kept| Digest::of(&kept) == versions.release(side).sha256) {
        copy(staged, &next, &path).inspect_err(|_| drop(fs::remove_file(&next)))?;
    }
    if side == Side::New {
        let _ = fs::remove_file(&left);
        fs::hard_link(&path, &left)?;
    }
    fs::rename(&next, &path)?;
    File::open(directory_of(&path))?.sync_all()
}

/// Gives the copy the owner, mode, capabilities and labels of `model`.
fn copy(from: &Path, to: &Path, model: &Path) -> io::Result<()> {
    let _ = fs::remove_file(to);
    let (mut file, metadata) = (File::create_new(to)?, model.metadata()?);
    io::copy(&mut File::open(from)?, &mut file)?;
    // A new owner clears capabilities and the set-user-ID bit, so it comes first.
    fchown(&file, Some(metadata.uid()), Some(metadata.gid()))?;
    file.set_permissions(metadata.permissions())?;
    let (mut names, mut value) = (vec![0; ATTRIBUTE_BYTES_MAX], vec![0; ATTRIBUTE_BYTES_MAX]);
    // A file system may have no attributes.
    let len = listxattr(model, names.as_mut_slice()).unwrap_or(0);
    for name in
        names[..len].split(|byte| *byte == 0).filter(|name| !name.is_empty() && !OF_CONTENT.contains(name))
    {
        let len = getxattr(model, name, value.as_mut_slice())?;
        fsetxattr(&file, name, &value[..len], XattrFlags::empty())?;
    }
    file.sync_all()
}
