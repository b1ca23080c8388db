//! The settings file of a server in Java.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::{Path, PathBuf};

const FILE_BYTES_MAX: u64 = 1 << 20;

/// Its keys and values. The default is an empty file.
#[derive(Debug, Default)]
pub struct Settings(pub(super) BTreeMap<String, String>);

/// The server's user may own the file, so no error quotes it, and a pipe in its place holds nothing up.
pub(super) fn read(path: &Path) -> Result<Vec<u8>, String> {
    let mut content = Vec::new();
    let file = crate::inside::open(path);
    file.and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut content))
        .map_err(|error| format!("`{}` can't be read: {error}", path.display()))?;
    Ok(content)
}

/// The address at which this machine reaches a server that listens on `host`.
pub(super) fn own_address(host: &str, port: &str) -> String {
    match host.trim_matches(['[', ']']) {
        "" | "0.0.0.0" => format!("127.0.0.1:{port}"),
        "::" => format!("[::1]:{port}"),
        host if host.contains(':') => format!("[{host}]:{port}"),
        host => format!("{host}:{port}"),
    }
}

impl Settings {
    /// Reads the content of a file.
    pub fn parse(content: &[u8]) -> Self {
        Self(suture_text::properties::parse(content))
    }

    pub(super) fn of(path: &Path) -> Result<Self, String> {
        read(path).map(|content| Self::parse(&content))
    }

    pub(super) fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    pub(super) fn number(&self, key: &str) -> Result<Option<u32>, String> {
        self.get(key)
            .map(|value| value.parse().map_err(|_| format!("`{key}` in its settings is no number")))
            .transpose()
    }

    pub(super) fn list(&self, key: &str) -> impl Iterator<Item = &str> {
        self.get(key).into_iter().flat_map(|value| value.split(',')).map(str::trim)
    }

    /// The first directory of the first of `keys` that the file has.
    pub(super) fn directory(&self, keys: &[&str]) -> Result<PathBuf, String> {
        let path = keys.iter().find_map(|key| self.list(key).next()).map(PathBuf::from);
        path.filter(|path| path.is_absolute())
            .ok_or_else(|| format!("`{}` in its settings is no absolute path", keys[0]))
    }
}
