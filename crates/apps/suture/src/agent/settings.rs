//! Reads `agent.toml`.

use std::path::Path;

use suture_agent::{SETTINGS_BYTES_MAX, Settings};
use suture_host::{Failure, files};

use super::others_may_write;

/// Reads the settings. Refuses them if other users can write to the file or its directory.
pub(super) fn read_settings(path: &Path) -> Result<Settings, Failure> {
    let unusable = || Failure::usage(format!("the settings `{}` can't be used", path.display()));
    let text = files::read_text_up_to(path, "the settings", SETTINGS_BYTES_MAX as u64)?;
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    if let Some(why) = others_may_write(path).or_else(|| others_may_write(directory)) {
        return Err(unusable().with_code("unsafe-settings").why(&why).help("let root alone write to it"));
    }
    Settings::parse(&text)
        .map_err(|error| unusable().why(&error).help("`suture help agent-settings` describes them"))
}
