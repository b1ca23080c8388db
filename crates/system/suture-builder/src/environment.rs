//! The environment variables that affect builds, taken from this process or from a recorded build.

use std::collections::BTreeMap;
use std::process::Command;

use crate::error::BuildError;

/// The date that builds embed in their output, in seconds since 1970.
pub(crate) const DATE: &str = "SOURCE_DATE_EPOCH";

/// The variables that affect build output.
const VARIABLES: [&str; 13] = [
    "CC",
    "CXX",
    "CPPFLAGS",
    "CFLAGS",
    "CXXFLAGS",
    "LDFLAGS",
    "LIBS",
    "MAKEFLAGS",
    "RUSTFLAGS",
    "RUSTUP_TOOLCHAIN",
    "PKG_CONFIG_PATH",
    "LANG",
    DATE,
];

/// The variables that are set, by name.
pub(crate) type Environment = BTreeMap<String, String>;

/// Reads the build variables of this process.
pub(crate) fn of_process() -> Environment {
    let set = VARIABLES.iter().filter_map(|name| Some(((*name).to_owned(), std::env::var(name).ok()?)));
    set.collect()
}

/// Refuses variables outside [`VARIABLES`], since they could change which programs run.
pub(crate) fn check(environment: &Environment) -> Result<(), BuildError> {
    match environment.keys().find(|name| !VARIABLES.contains(&name.as_str())) {
        Some(name) => Err(BuildError::ForeignVariable { name: name.clone() }),
        None => Ok(()),
    }
}

/// Sets these variables for a command, and unsets the rest of [`VARIABLES`].
pub(crate) fn apply(command: &mut Command, environment: &Environment) {
    for name in VARIABLES {
        match environment.get(name) {
            Some(value) => command.env(name, value),
            None => command.env_remove(name),
        };
    }
}
