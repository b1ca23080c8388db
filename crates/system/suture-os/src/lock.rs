//! Opens lock files, and finds who holds them.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;

use crate::process;

/// Opens or creates a lock file. Any open descriptor can take an `flock`, so only those who may write to the file
/// can open it.
pub fn open(path: &Path) -> io::Result<File> {
    const READ_BY_OTHERS: u32 = 0o044;
    let file = File::options().create(true).truncate(false).write(true).mode(0o620).open(path)?;
    let mode = file.metadata()?.permissions().mode();
    if mode & READ_BY_OTHERS != 0 {
        // Earlier releases made it readable. Only its owner can change that.
        let _ = file.set_permissions(Permissions::from_mode(mode & !READ_BY_OTHERS));
    }
    Ok(file)
}

/// The processes that hold a lock on a file, among those that this user may inspect.
pub fn holders(path: &Path) -> Vec<i32> {
    let Ok(path) = path.canonicalize() else { return Vec::new() };
    let holds = |pid: &i32| {
        fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten().any(|entry| {
            let details =
                || fs::read_to_string(format!("/proc/{pid}/fdinfo/{}", entry.file_name().display()));
            fs::read_link(entry.path()).is_ok_and(|file| file == path)
                && details().is_ok_and(|text| text.contains("\nlock:"))
        })
    };
    process::all().unwrap_or_default().into_iter().filter(holds).collect()
}

/// Names a holder for a message, such as "flock (812) of the user 1500".
pub fn holder(path: &Path) -> String {
    let named =
        |pid: i32| Some(format!("{} ({pid}) of the user {}", process::name(pid), process::user(pid)?));
    holders(path).into_iter().find_map(named).unwrap_or_else(|| "another process".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn others_cannot_read_a_new_or_an_old_lock_and_its_holder_is_found() {
        let directory = tempfile::tempdir().unwrap();
        let [new, old] = ["new", "old"].map(|name| directory.path().join(name));
        fs::write(&old, "").unwrap();
        fs::set_permissions(&old, Permissions::from_mode(0o644)).unwrap();
        for path in [new, old] {
            let file = open(&path).unwrap();
            assert_eq!(file.metadata().unwrap().permissions().mode() & 0o047, 0);
            assert_eq!(holders(&path), []);
            file.lock().unwrap();
            assert!(holders(&path).contains(&std::process::id().cast_signed()));
        }
    }
}
