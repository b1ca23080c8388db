//! Finds the bundle files that the agent manages.

use std::path::{Path, PathBuf};

use suture_agent::{Settings, Source};
use suture_host::Failure;
use suture_host::files::may_exist;

use crate::{StateDirectory, inputs, others_may_write};

/// The extensions of files that can be applied.
const EXTENSIONS: [&str; 2] = ["bundle", "delta"];
/// Far above any real number of bundles: a directory with more is the wrong directory.
const FILES_MAX: usize = 10_000;

/// The directory with the bundles.
pub(crate) fn directory(settings: &Settings, state: &StateDirectory) -> PathBuf {
    match &settings.source {
        Source::Folder(folder) => folder.clone(),
        Source::Server(_) => state.assigned(),
        Source::Channel { .. } => state.fetched().join("bundles"),
    }
}

/// Lists the bundles in a directory, sorted by name. A missing directory has none.
pub(crate) fn files(directory: &Path, settings: &Settings) -> Result<Vec<PathBuf>, Failure> {
    let unusable = || Failure::usage(format!("the bundles in `{}` can't be used", directory.display()));
    if !may_exist(directory) {
        return Ok(Vec::new());
    }
    if settings.unverified
        && let Some(why) = others_may_write(directory)
    {
        return Err(unusable()
            .why(&format!("{why}, and nobody verifies what is in it"))
            .help("let root alone write to it, or set up a trust root"));
    }
    let entries = directory.read_dir().map_err(|error| unusable().why(&error))?;
    let mut files: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    files.retain(|path| {
        let ending = path.extension().and_then(|ending| ending.to_str());
        ending.is_some_and(|ending| EXTENSIONS.iter().any(|own| ending.eq_ignore_ascii_case(own)))
    });
    if files.len() > FILES_MAX {
        return Err(unusable().why(&format!("there are more than {FILES_MAX}")));
    }
    files.sort_unstable();
    Ok(files)
}

/// Fingerprints all files that the catalog depends on.
pub(crate) fn fingerprint(directory: &Path, settings: &Settings) -> inputs::Fingerprint {
    let trust = inputs::of_trust(settings.trust.as_deref());
    inputs::Fingerprint::of(std::iter::once(directory).chain(trust.iter().map(PathBuf::as_path)))
}
