//! The publisher's channel directory. Only `public` is served.
//!
//! ```text
//! channel.toml          settings: lifetimes, and the keys of the patch team
//! pending/root.json     a root that is not yet published
//! pending/publication.json  files of a publication that is going on, or was cut short
//! content/              bundles staged for the next publication, by their channel names
//! policy.json           the trust policy that it will contain
//! embargo/              embargoed bundles, in the clear: mode 0700
//! refusals/             known refusals, by the digest of the bundle: mode 0700
//! public/metadata/      1.root.json … timestamp.json
//! public/targets/       SHA256.NAME
//! ```

use std::fs::{self, DirBuilder, File};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use suture_trust::TrustRoot;

use crate::limits::KEY_FILE_LEN_MAX;
use crate::{ChannelError, Keys, Lifetimes, Role, directories};

/// A channel's directory.
#[derive(Debug, Clone)]
pub struct ChannelDir {
    directory: PathBuf,
    /// The publisher's trust root, which decides whose refusals count.
    trust: Option<TrustRoot>,
}

/// The content of `channel.toml`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Settings {
    pub(crate) schema: u32,
    /// The validity period of each role's metadata.
    pub(crate) expires: Lifetimes,
    /// The patch team.
    pub(crate) patches: Keys,
}

/// Held while something is changed; other changes wait.
pub(crate) struct Lock(#[expect(dead_code, reason = "the lock is the open file")] File);

/// Version of `channel.toml`.
const SCHEMA: u32 = 1;
pub(crate) use suture_os::files::UNFINISHED;

impl ChannelDir {
    /// The channel in `directory`.
    pub fn new(directory: &Path) -> Self {
        Self { directory: directory.to_owned(), trust: None }
    }

    /// Sets the publisher's trust root. Signers in the channel's own trust policy are trusted too.
    #[must_use]
    pub fn with_trust_root(self, trust: Option<TrustRoot>) -> Self {
        Self { trust, ..self }
    }

    pub(crate) fn trust(&self) -> Option<&TrustRoot> {
        self.trust.as_ref()
    }

    /// The directory that a web server serves.
    pub fn public(&self) -> PathBuf {
        self.directory.join("public")
    }

    /// The root that waits for signatures or for being published.
    pub fn pending_root(&self) -> PathBuf {
        self.directory.join("pending/root.json")
    }

    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    pub(crate) fn metadata(&self) -> PathBuf {
        self.directory.join("public/metadata")
    }

    pub(crate) fn targets(&self) -> PathBuf {
        self.directory.join("public/targets")
    }

    pub(crate) fn content(&self) -> PathBuf {
        self.directory.join("content")
    }

    pub(crate) fn embargo(&self) -> PathBuf {
        self.directory.join("embargo")
    }

    pub(crate) fn refusals(&self) -> PathBuf {
        self.directory.join("refusals")
    }

    fn settings_file(&self) -> PathBuf {
        self.directory.join("channel.toml")
    }

    /// Makes the directories of a new channel.
    pub(crate) fn create(&self) -> Result<Lock, ChannelError> {
        if self.settings_file().exists() {
            let what = format!("`{}`", self.directory.display());
            return Err(ChannelError::input(
                what,
                "there is a channel in it already",
                "name another directory",
            ));
        }
        create_directories(self)?;
        self.lock_file()
    }

    pub(crate) fn lock_file(&self) -> Result<Lock, ChannelError> {
        let path = self.directory.join(".lock");
        let file = suture_os::lock::open(&path).map_err(ChannelError::at(&path))?;
        file.lock().map_err(ChannelError::at(&path))?;
        Ok(Lock(file))
    }

    pub(crate) fn settings(&self) -> Result<Settings, ChannelError> {
        let path = self.settings_file();
        let what = || format!("`{}`", path.display());
        let Some(text) = read(&path, KEY_FILE_LEN_MAX)? else {
            let what = format!("`{}`", self.directory.display());
            return Err(ChannelError::input(
                what,
                "there is no channel in it",
                "make one with `suture channel init`",
            ));
        };
        let input = |why: String| {
            ChannelError::input(what(), why, "`suture help channel-format` shows how to write it")
        };
        let text = String::from_utf8(text).map_err(|error| input(error.to_string()))?;
        let settings: Settings = toml::from_str(&text).map_err(|error| input(error.to_string()))?;
        if settings.schema != SCHEMA {
            return Err(input(format!("schema {}, this program knows {SCHEMA}", settings.schema)));
        }
        Keys::new(Role::Patches, settings.patches.keys.clone(), settings.patches.threshold)?;
        Ok(settings)
    }

    pub(crate) fn write_settings(&self, expires: Lifetimes, patches: Keys) -> Result<(), ChannelError> {
        let path = self.settings_file();
        let settings = Settings { schema: SCHEMA, expires, patches };
        let text = toml::to_string(&settings)
            .map_err(|error| ChannelError::input(format!("`{}`", path.display()), error, ""))?;
        replace(&path, text.as_bytes())
    }
}

/// The content of a file, or nothing if it is not there.
pub(crate) fn read(path: &Path, limit: u64) -> Result<Option<Vec<u8>>, ChannelError> {
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(ChannelError::at(path)(error)),
    };
    let mut content = Vec::new();
    file.take(limit + 1).read_to_end(&mut content).map_err(ChannelError::at(path))?;
    if content.len() as u64 > limit {
        let what = format!("`{}`", path.display());
        return Err(ChannelError::input(what, format!("it is longer than {limit} bytes"), ""));
    }
    Ok(Some(content))
}

/// Writes a file atomically, readable by everyone as far as the umask allows.
pub(crate) fn replace(path: &Path, content: &[u8]) -> Result<(), ChannelError> {
    suture_os::files::replace(path, |file| file.write_all(content)).map_err(ChannelError::at(path))
}

/// Removes a file, if it is there.
pub(crate) fn remove(path: &Path) -> Result<(), ChannelError> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(ChannelError::at(path)(error)),
        _ => Ok(()),
    }
}

fn create_directories(dir: &ChannelDir) -> Result<(), ChannelError> {
    for directory in [dir.metadata(), dir.targets(), dir.content(), dir.directory().join("pending")] {
        fs::create_dir_all(&directory).map_err(ChannelError::at(&directory))?;
    }
    let embargo = dir.embargo();
    DirBuilder::new().recursive(true).mode(0o700).create(&embargo).map_err(ChannelError::at(&embargo))
}

/// Recreates the empty directories that a copy lacks. A missing `content` is an error once files
/// are public: the next publication would withdraw every patch.
pub(crate) fn restore_directories(dir: &ChannelDir) -> Result<(), ChannelError> {
    let content = dir.content();
    if !content.exists() && !directories::entries(&dir.targets())?.is_empty() {
        return Err(ChannelError::input(
            format!("`{}`", content.display()),
            "it is missing, though files of it have been published",
            "bring it back from a copy of the channel",
        ));
    }
    create_directories(dir)
}

/// Names of all files in `content`.
pub(crate) fn content_files(dir: &ChannelDir) -> Result<Vec<String>, ChannelError> {
    let entries = directories::entries(&dir.content())?;
    let names = entries.iter().map(|entry| entry.file_name().to_string_lossy().into_owned());
    let mut names: Vec<String> = names.filter(|name| !name.starts_with('.')).collect();
    names.sort();
    Ok(names)
}
