//! `suture ps --symbols DIR`: writes the symbols of patches for gdb and perf.
//!
//! The directory looks like the file system that the process sees: perf takes it as its `--symfs`.
//! gdb takes the script in it.

use std::fmt::Write as _;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use suture_host::Failure;
use suture_host::files;
use suture_process::TargetProcess;

/// The script for gdb.
const SCRIPT: &str = "patches.gdb";

/// Writes the symbols of all patches of a process, and links to its modules.
pub(super) fn write(target: &TargetProcess, directory: &Path) -> Result<(), Failure> {
    let failed = |path: &Path, error: &std::io::Error| {
        Failure::unexpected(format!("`{}` can't be written", path.display()))
            .why(error)
            .help("name a directory that can be written")
    };
    std::fs::create_dir_all(directory).map_err(|error| failed(directory, &error))?;
    let directory = directory.canonicalize().map_err(|error| failed(directory, &error))?;
    let mut script = String::new();
    for image in target.applied() {
        let (name, file) = target.symbols(image).map_err(|why| {
            Failure::unexpected("the memory of the patch can't be read").why(&why).help(why.help())
        })?;
        let path = inside(&directory, &name);
        files::write(&path, &file)?;
        let _ = writeln!(script, "add-symbol-file '{}'", path.display());
    }
    files::write(&directory.join(SCRIPT), script.as_bytes())?;
    for module in target.modules.iter().filter(|module| module.path.starts_with('/')) {
        let link = inside(&directory, &module.path);
        let parent = link.parent().unwrap_or(&directory);
        std::fs::create_dir_all(parent).map_err(|error| failed(parent, &error))?;
        if link.symlink_metadata().is_err() {
            symlink(&module.path, &link).map_err(|error| failed(&link, &error))?;
        }
    }
    Ok(())
}

/// Maps an absolute path of the process to a path under `directory`.
fn inside(directory: &Path, path: &str) -> PathBuf {
    use std::path::Component;
    let parts = Path::new(path).components().filter(|part| matches!(part, Component::Normal(_)));
    parts.fold(directory.to_owned(), |path, part| path.join(part))
}
