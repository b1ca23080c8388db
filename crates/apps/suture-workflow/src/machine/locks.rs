//! Takes the locks of the commands that change this machine, and says whom a command waits for.

use std::fs::{File, TryLockError};
use std::io;
use std::path::Path;

use suture_host::{Failure, files};
use suture_os::lock;
use suture_text::page::clean;

use crate::Progress;

pub(super) fn open(path: &Path) -> Result<File, Failure> {
    lock::open(path).map_err(|error| files::unwritable(path, &error))
}

pub(crate) fn exclusive(path: &Path, progress: &dyn Progress) -> Result<File, Failure> {
    take(path, File::try_lock, File::lock, progress)
}

pub(super) fn shared(path: &Path, progress: &dyn Progress) -> Result<File, Failure> {
    take(path, File::try_lock_shared, File::lock_shared, progress)
}

fn take(
    path: &Path,
    attempt: fn(&File) -> Result<(), TryLockError>,
    wait: fn(&File) -> io::Result<()>,
    progress: &dyn Progress,
) -> Result<File, Failure> {
    let file = open(path)?;
    if attempt(&file).is_err() {
        progress.note(&clean(&format!(
            "waiting for {}, which holds `{}`",
            lock::holder(path),
            path.display()
        )));
        wait(&file).map_err(|error| Failure::unexpected("no lock can be taken").why(&error))?;
    }
    Ok(file)
}
