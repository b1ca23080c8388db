//! `[patch.update]`: how the node installs a full update, and restarts its service.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use suture_patch::Installer;

use super::duration;

const TIMEOUT: Duration = Duration::from_mins(2);
/// A unit whose new version has failed again and again refuses to start until it is reset.
const RESTART_UNITS: &str = r#"systemctl reset-failed -- "$@"; exec systemctl restart -- "$@""#;

/// How a service gets another version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpdateSettings {
    /// How the files are installed.
    pub installer: Installer,
    /// The command that restarts the service, or starts it if it is down. If empty, the units of its processes are restarted.
    pub restart: Vec<String>,
    /// The time limit for each: the wait for the package manager, the installation and the restart.
    pub timeout: Duration,
}

impl UpdateSettings {
    /// The command that restarts these systemd units.
    pub fn restart_of(units: &[String]) -> Vec<String> {
        ["sh", "-c", RESTART_UNITS, "sh"].map(str::to_owned).into_iter().chain(units.to_vec()).collect()
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Preset {
    Auto,
    Apt,
    File,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct UpdateTable {
    preset: Option<Preset>,
    path: Option<PathBuf>,
    install: Option<Vec<String>>,
    restart: Option<Vec<String>>,
    timeout: Option<String>,
}

impl UpdateTable {
    /// `names` and `units` are those of its rule.
    pub(super) fn settings(self, names: &[String], units: &[String]) -> Result<UpdateSettings, String> {
        let Self { preset, path, install, restart, timeout } = self;
        if names.is_empty() && units.is_empty() {
            return Err("an update restarts one service: give its [[patch]] `names` or `units`".to_owned());
        }
        if [&install, &restart].into_iter().flatten().any(Vec::is_empty) {
            return Err("a command of the update is empty".to_owned());
        }
        let installer = match (preset, path, install) {
            (Some(Preset::Auto), None, None) => Installer::Auto,
            (Some(Preset::Apt), None, None) => Installer::Apt,
            (Some(Preset::File), Some(path), None) if path.is_absolute() => Installer::File(path),
            (Some(Preset::File), _, None) => {
                return Err("the preset `file` needs the absolute `path` of the program".to_owned());
            }
            (None, None, Some(words)) => Installer::Command(words),
            _ => {
                return Err(
                    "an update has `preset = \"auto\"`, `preset = \"apt\"`, `preset = \"file\"` with `path`, or `install`"
                        .to_owned(),
                );
            }
        };
        let restart = restart.or_else(|| (!units.is_empty()).then(|| UpdateSettings::restart_of(units)));
        let restart = restart.or_else(|| (installer == Installer::Auto).then(Vec::new));
        let restart = restart.ok_or("the update needs `restart`, or `units` in its [[patch]]")?;
        Ok(UpdateSettings { installer, restart, timeout: timeout.as_deref().map_or(Ok(TIMEOUT), duration)? })
    }
}
