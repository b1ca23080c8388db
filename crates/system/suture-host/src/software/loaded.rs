//! Opens a file that a process has loaded, by its build-id. Its path may be gone, or name another file by now.

use std::fs::File;

use suture_jvm::Jvm;
use suture_process::TargetProcess;

use super::jars;

/// The program, library or jar of a process that has this build-id. A jar inside another is not found.
pub fn open_loaded(pid: i32, build: &str) -> Option<File> {
    let target = TargetProcess::examine(pid).ok()?;
    if let Some(module) = target.modules.iter().find(|module| module.build_id.as_deref() == Some(build)) {
        return target.mapped_file(target.first_mapping(module).ok()?).ok();
    }
    let mut files = Jvm::of(pid)?.sources().archives.into_iter().map(|archive| archive.file);
    files.find(|file| jars::open(file).is_ok_and(|jar| jar.build_id() == build))
}
