//! The files that are staged for the next publication.

use crate::channel_dir::{self, content_files, read};
use crate::limits::FILE_LEN_MAX;
use crate::name::Kind;
use crate::policy::staged;
use crate::{ChannelDir, ChannelError, metadata};

/// The files that were staged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Added {
    /// Names in the channel, as everyone will see them.
    pub names: Vec<String>,
    /// Names that are taken out with the next publication.
    pub replaced: Vec<String>,
}

impl ChannelDir {
    /// The SHA-256 of a file that the next publication will contain, in hexadecimal digits; `None`
    /// if it is not there.
    ///
    /// # Errors
    /// It can't be read.
    pub fn content_sha256(&self, name: &str) -> Result<Option<String>, ChannelError> {
        let content = self.read_content(name)?;
        Ok(content.map(|content| metadata::sha256(&metadata::target(&content))))
    }

    /// A file that the next publication will contain.
    pub(crate) fn read_content(&self, name: &str) -> Result<Option<Vec<u8>>, ChannelError> {
        match Kind::parse(name) {
            Ok(Kind::Policy(file)) => Ok(staged::read(self)?.remove(&file)),
            _ => read(&self.content().join(name), FILE_LEN_MAX),
        }
    }
}

/// The name of a file of the trust policy in the channel.
pub(crate) fn policy_target(name: String) -> String {
    Kind::Policy(name).target()
}

/// Names of all files that the next publication will contain.
pub(crate) fn content_names(dir: &ChannelDir) -> Result<Vec<String>, ChannelError> {
    let mut names = content_files(dir)?;
    names.extend(staged::read(dir)?.into_keys().map(policy_target));
    names.sort();
    names.dedup();
    Ok(names)
}

/// Checks that `content` holds only regular files. A link could publish a file that was never
/// added.
pub(crate) fn check_content(dir: &ChannelDir) -> Result<(), ChannelError> {
    let directory = dir.content();
    for name in content_files(dir)? {
        let path = directory.join(&name);
        let kind = path.symlink_metadata().map_err(ChannelError::at(&path))?.file_type();
        if !kind.is_file() {
            let what = if kind.is_symlink() { "it is a link" } else { "it is not a file" };
            let help = "remove it; only `suture channel add` puts files there";
            return Err(ChannelError::input(format!("`{}`", path.display()), what, help));
        }
    }
    Ok(())
}

pub(crate) fn put(dir: &ChannelDir, kind: &Kind, content: &[u8]) -> Result<(), ChannelError> {
    channel_dir::replace(&dir.content().join(kind.target()), content)
}
