//! Reads `agent.toml`.

use std::path::{Path, PathBuf};

use suture_agent::{SETTINGS_BYTES_MAX, ServerOptions, Settings};
use suture_host::{Failure, files};

use crate::{DEFAULT_SETTINGS, DEFAULT_STATE};
use crate::{StateDirectory, catalog, others_may_write};

/// The file with the settings, and the options that replace some of them.
pub struct SettingsFile {
    /// The file.
    pub path: PathBuf,
    /// Whether the options are enough if there is no such file.
    pub is_optional: bool,
    /// The options.
    pub options: ServerOptions,
}

/// Where an agent with the default paths keeps its bundles. One without settings is in a fleet.
pub fn bundles_of_machine() -> PathBuf {
    let state = StateDirectory(DEFAULT_STATE.into());
    let file =
        SettingsFile { path: DEFAULT_SETTINGS.into(), is_optional: false, options: ServerOptions::default() };
    read_settings(&file).map_or_else(|_| state.assigned(), |settings| catalog::directory(&settings, &state))
}

/// Reads the settings. Refuses them if other users can write to the file or its directory.
pub(crate) fn read_settings(file: &SettingsFile) -> Result<Settings, Failure> {
    let path = file.path.as_path();
    if file.is_optional && !files::may_exist(path) {
        return Settings::parse_with("version = 1", &file.options)
            .map_err(|error| Failure::usage(error.what));
    }
    let unusable = || Failure::usage(format!("the settings `{}` can't be used", path.display()));
    let text = files::read_text_up_to(path, "the settings", SETTINGS_BYTES_MAX as u64)?;
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    if let Some(why) = others_may_write(path).or_else(|| others_may_write(directory)) {
        return Err(unusable().with_code("unsafe-settings").why(&why).help("let root alone write to it"));
    }
    let settings = Settings::parse_with(&text, &file.options)
        .map_err(|error| unusable().why(&error).help("`suture help agent-settings` describes them"))?;
    for signals in settings.instances.iter().map(|rule| &rule.signals).chain([&settings.signals]) {
        suture_signals::Sampler::new(signals).map_err(|error| unusable().why(&error))?;
    }
    settings
        .groups
        .iter()
        .chain(settings.instances.iter().flat_map(|rule| &rule.groups))
        .try_for_each(suture_signals::groups::check)
        .map_err(|error| unusable().why(&error))?;
    Ok(settings)
}

/// Finds the mistakes that would keep the agent from starting. Returns the names of its signals.
pub fn check_settings(file: &SettingsFile) -> Result<Vec<String>, Failure> {
    Ok(suture_signals::Sampler::names(&read_settings(file)?.signals))
}
