//! Keeps the server's orders on disk.
//!
//! A bundle that is ordered on also has an empty file. Deleting that works on a full disk, so a
//! restart never brings back a patch that was rolled back.

use std::cmp::Reverse;
use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;

use suture_agent::member::{Assignments, bundle_file};
use suture_host::{Failure, files};

use crate::{StateDirectory, others_may_write};

/// Beyond these limits, the oldest withdrawn bundles are deleted.
const WITHDRAWN_MAX: usize = 64;
const WITHDRAWN_BYTES_MAX: u64 = 256 << 20;

pub(crate) fn file(state: &StateDirectory) -> PathBuf {
    state.fleet().join("orders.json")
}

fn mark(state: &StateDirectory, bundle: &str) -> PathBuf {
    state.fleet().join(format!("{bundle}.on"))
}

pub(crate) fn make_directories(state: &StateDirectory) -> Result<(), Failure> {
    let made = DirBuilder::new().recursive(true).mode(0o700).create(state.assigned());
    made.map_err(|error| files::unwritable(&state.fleet(), &error))?;
    others_may_write(&state.fleet()).map_or(Ok(()), |why| {
        Err(Failure::usage("the agent's state can't be used").why(&why).help("let root alone write to it"))
    })
}

/// Reads the orders. A damaged file is renamed, and patches stay as they are until the server answers.
pub(crate) fn read(state: &StateDirectory, fleet: &str) -> Result<Assignments, Failure> {
    let path = file(state);
    if !files::may_exist(&path) {
        return Ok(Assignments::new(fleet));
    }
    let content = files::read(&path, "the agent's orders")?;
    let is_on = |bundle: &str| files::may_exist(&mark(state, bundle));
    Ok(Assignments::parse(&String::from_utf8_lossy(&content), fleet, is_on).unwrap_or_else(|why| {
        let aside = path.with_extension("damaged");
        tracing::warn!("`{}` can't be used ({why}), and is now `{}`", path.display(), aside.display());
        let _ = fs::rename(&path, &aside);
        Assignments::new(fleet)
    }))
}

pub(crate) fn write(state: &StateDirectory, assignments: &Assignments) -> Result<(), Failure> {
    let marks = |on: bool| {
        assignments.bundles().filter(move |(_, is_on)| *is_on == on).map(|(bundle, _)| mark(state, bundle))
    };
    for mark in marks(false) {
        // Usually it is gone already.
        let _ = fs::remove_file(mark);
    }
    files::write(&file(state), assignments.to_json().as_bytes())?;
    marks(true).filter(|mark| !mark.exists()).try_for_each(|mark| files::write(&mark, b""))
}

/// Sets a bundle aside for audits, and deletes its checkpoints and staged files. What is left after a failure only
/// takes space.
pub(crate) fn discard(state: &StateDirectory, bundle: &str) {
    let _ = fs::remove_dir_all(state.checkpoints(bundle));
    let _ = fs::remove_dir_all(state.update(bundle));
    let [from, to] = [state.assigned(), state.withdrawn()].map(|place| place.join(bundle_file(bundle)));
    if fs::create_dir_all(state.withdrawn()).and_then(|()| fs::rename(&from, to)).is_err() {
        let _ = fs::remove_file(from);
    }
    let mut bytes = 0;
    for (at, path) in withdrawn(state).iter().enumerate() {
        bytes += path.metadata().map_or(0, |file| file.len());
        if at >= WITHDRAWN_MAX || at > 0 && bytes > WITHDRAWN_BYTES_MAX {
            let _ = fs::remove_file(path);
        }
    }
}

/// The bundles that were set aside, the newest first.
pub(crate) fn withdrawn(state: &StateDirectory) -> Vec<PathBuf> {
    let entries = state.withdrawn().read_dir().into_iter().flatten().flatten();
    let mut paths: Vec<_> = entries.map(|entry| entry.path()).collect();
    paths.sort_by_cached_key(|path| Reverse(path.metadata().and_then(|file| file.modified()).ok()));
    paths
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;

    #[test]
    fn only_the_newest_withdrawn_bundles_are_kept() {
        let directory = tempfile::tempdir().unwrap();
        let state = StateDirectory(directory.path().to_owned());
        fs::create_dir_all(state.assigned()).unwrap();
        let withdraw = |number: u64, bytes| {
            let file = fs::File::create(state.assigned().join(bundle_file(&number.to_string()))).unwrap();
            file.set_len(bytes).unwrap();
            file.set_modified(UNIX_EPOCH + Duration::from_secs(number)).unwrap();
            discard(&state, &number.to_string());
            withdrawn(&state).len()
        };
        assert_eq!((0..70).map(|number| withdraw(number, 1)).max(), Some(WITHDRAWN_MAX));
        assert_eq!(withdraw(70, WITHDRAWN_BYTES_MAX - 1), 2);
        assert_eq!(withdrawn(&state), ["70", "69"].map(|name| state.withdrawn().join(bundle_file(name))));
    }
}
