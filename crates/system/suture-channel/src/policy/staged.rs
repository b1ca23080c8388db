//! The trust policy staged for the next publication. It is one atomically replaced file,
//! `policy.json`, so a crash or a full disk leaves the previous policy.
//!
//! Older versions stored separate files in `content`. Those are never published, since they may be
//! incomplete.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::Files;
use crate::limits::FILE_LEN_MAX;
use crate::name::{self, Kind};
use crate::{ChannelDir, ChannelError, channel_dir};

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Document {
    schema: u32,
    /// Texts by the names of their files.
    files: BTreeMap<String, String>,
}

const SCHEMA: u32 = 1;

/// Reads the staged files. The result is empty if there is no policy.
pub(crate) fn read(dir: &ChannelDir) -> Result<Files, ChannelError> {
    let path = file(dir);
    let Some(text) = channel_dir::read(&path, FILE_LEN_MAX)? else { return Ok(Files::new()) };
    let wrong = |why: String| {
        let help = "put the policy in again with `suture channel add --policy`";
        ChannelError::input(format!("`{}`", path.display()), why, help)
    };
    let document: Document = serde_json::from_slice(&text).map_err(|error| wrong(error.to_string()))?;
    if document.schema != SCHEMA || document.files.keys().any(|name| name::check(name).is_err()) {
        return Err(wrong("it is not what this program writes".to_owned()));
    }
    Ok(document.files.into_iter().map(|(name, text)| (name, text.into_bytes())).collect())
}

/// Replaces the staged policy atomically.
pub(crate) fn replace(dir: &ChannelDir, files: &Files) -> Result<(), ChannelError> {
    let path = file(dir);
    if files.is_empty() {
        channel_dir::remove(&path)?;
    } else {
        let input = |error: String| ChannelError::input(format!("`{}`", path.display()), error, "");
        let text = |(name, content): (&String, &Vec<u8>)| {
            let text = String::from_utf8(content.clone()).map_err(|error| input(error.to_string()))?;
            Ok((name.clone(), text))
        };
        let files = files.iter().map(text).collect::<Result<_, ChannelError>>()?;
        let document = serde_json::to_vec_pretty(&Document { schema: SCHEMA, files });
        channel_dir::replace(&path, &document.map_err(|error| input(error.to_string()))?)?;
    }
    for stray in strays(dir)? {
        channel_dir::remove(&dir.content().join(stray))?;
    }
    Ok(())
}

/// Lists the policy files that older versions left in `content`.
pub(crate) fn strays(dir: &ChannelDir) -> Result<Vec<String>, ChannelError> {
    let mut names = channel_dir::content_files(dir)?;
    names.retain(|name| matches!(Kind::parse(name), Ok(Kind::Policy(_))));
    Ok(names)
}

pub(crate) fn file(dir: &ChannelDir) -> PathBuf {
    dir.directory().join("policy.json")
}
