//! Reads the versions in a `Cargo.lock`.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use serde::Deserialize;
use suture_fleet_api::software::{Component, Ecosystem};

use crate::error::BuildError;

#[derive(Deserialize)]
struct Lock {
    package: Vec<Locked>,
}

#[derive(Deserialize)]
struct Locked {
    name: String,
    version: String,
}

pub(crate) fn read(file: &Path) -> Result<BTreeSet<Component>, BuildError> {
    let lock = std::fs::read_to_string(file)
        .and_then(|text| toml::from_str::<Lock>(&text).map_err(io::Error::other));
    let component = |Locked { name, version }| Component {
        ecosystem: Ecosystem::Cargo,
        name,
        version,
        source: String::new(),
    };
    Ok(lock
        .map_err(|error| BuildError::input("lock file", file, error))?
        .package
        .into_iter()
        .map(component)
        .collect())
}

/// The version that has to be updated for a crate to get from `from` to `to`, or `None` if it is there already.
/// The update of another crate may have raised it since the lock file was `before`.
pub(crate) fn outdated<'a>(
    name: &str,
    [from, to]: [&'a str; 2],
    before: &'a BTreeSet<Component>,
    now: &'a BTreeSet<Component>,
) -> Option<&'a str> {
    let is_raised = before.difference(now).any(|gone| gone.name == name && gone.version == from);
    let successors: Vec<_> = now.difference(before).filter(|added| is_raised && added.name == name).collect();
    let [successor] = successors[..] else { return Some(from) };
    match (semver::Version::parse(&successor.version), semver::Version::parse(to)) {
        (Ok(present), Ok(wanted)) if present >= wanted => None,
        _ => Some(&successor.version),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crate_that_another_update_has_raised_is_never_lowered() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let lock = |version| {
            std::fs::write(&file, format!("version = 4\n[[package]]\nname = 'a'\nversion = '{version}'\n"))
                .unwrap();
            read(file.path()).unwrap()
        };
        for (now, expected) in
            [("1.0.0", Some("1.0.0")), ("1.0.1", Some("1.0.1")), ("1.0.2", None), ("1.0.10", None)]
        {
            assert_eq!(outdated("a", ["1.0.0", "1.0.2"], &lock("1.0.0"), &lock(now)), expected);
        }
    }
}
