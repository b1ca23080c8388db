//! Keeps the server's orders on disk.
//!
//! A bundle that is ordered on also has an empty file. Deleting that works on a full disk, so a
//! restart never brings back a patch that was rolled back.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;

use suture_agent::member::{Duties, bundle_file};
use suture_host::{Failure, files};

use super::{StateDirectory, others_may_write};

fn file(state: &StateDirectory) -> PathBuf {
    state.fleet().join("orders.json")
}

fn mark(state: &StateDirectory, bundle: &str) -> PathBuf {
    state.fleet().join(format!("{bundle}.on"))
}

pub(super) fn make_directories(state: &StateDirectory) -> Result<(), Failure> {
    let made = DirBuilder::new().recursive(true).mode(0o700).create(state.assigned());
    made.map_err(|error| files::unwritable(&state.fleet(), &error))?;
    others_may_write(&state.fleet()).map_or(Ok(()), |why| {
        Err(Failure::usage("the agent's state can't be used").why(&why).help("let root alone write to it"))
    })
}

/// Reads the orders. A damaged file is renamed, and patches stay as they are until the server answers.
pub(super) fn read(state: &StateDirectory, fleet: &str) -> Result<Duties, Failure> {
    let path = file(state);
    if !files::may_exist(&path) {
        return Ok(Duties::new(fleet));
    }
    let content = files::read(&path, "the agent's orders")?;
    let is_on = |bundle: &str| files::may_exist(&mark(state, bundle));
    Ok(Duties::parse(&String::from_utf8_lossy(&content), fleet, is_on).unwrap_or_else(|why| {
        let aside = path.with_extension("damaged");
        tracing::warn!("`{}` can't be used ({why}), and is now `{}`", path.display(), aside.display());
        let _ = fs::rename(&path, &aside);
        Duties::new(fleet)
    }))
}

pub(super) fn write(state: &StateDirectory, duties: &Duties) -> Result<(), Failure> {
    let marks = |on: bool| {
        duties.bundles().filter(move |(_, is_on)| *is_on == on).map(|(bundle, _)| mark(state, bundle))
    };
    for mark in marks(false) {
        // Usually it is gone already.
        let _ = fs::remove_file(mark);
    }
    files::write(&file(state), duties.to_json().as_bytes())?;
    marks(true).filter(|mark| !mark.exists()).try_for_each(|mark| files::write(&mark, b""))
}

/// Deletes a bundle and its checkpoints. What is left after a failure only takes space.
pub(super) fn discard(state: &StateDirectory, bundle: &str) {
    let _ = fs::remove_file(state.assigned().join(bundle_file(bundle)));
    let _ = fs::remove_dir_all(state.checkpoints(bundle));
}
