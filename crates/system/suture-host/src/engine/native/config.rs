//! Reads the settings of operations from the environment.

use std::env;
use std::path::{Path, PathBuf};

use suture_process::Config;

/// Names the directory of the journals.
const STATE_DIR_VARIABLE: &str = "SUTURE_STATE_DIR";

pub(super) fn from_environment() -> Config {
    Config { state_directory: state_directory() }
}

pub(crate) fn state_directory() -> PathBuf {
    env::var_os(STATE_DIR_VARIABLE).map_or_else(default_state_directory, PathBuf::from)
}

fn default_state_directory() -> PathBuf {
    match (suture_os::process::effective_uid(), env::var_os("XDG_RUNTIME_DIR")) {
        (0, _) => "/run/suture".into(),
        (_, Some(runtime)) => Path::new(&runtime).join("suture"),
        (user, None) => env::temp_dir().join(format!("suture-{user}")),
    }
}
