//! Reads the files of this machine or of a container, within limits.

use std::fs::File;
use std::io::Read;
use std::os::fd::AsRawFd as _;
use std::path::Path;

use nix::fcntl::{OFlag, OpenHow, ResolveFlag, openat2};
use suture_fleet_api::profile::release_of;

const FILE_BYTES_MAX: u64 = 64 << 20;
const DIRECTORY_ENTRIES_MAX: usize = 20_000;

/// The root directory of a system.
#[derive(Debug, Default)]
pub(super) struct Root {
    directory: Option<File>,
    pub(super) is_host: bool,
}

impl Root {
    pub(super) fn at(path: &Path) -> Self {
        Self { directory: File::open(path).ok(), is_host: path == Path::new("/") }
    }

    /// The name of its release.
    pub(super) fn release(&self) -> String {
        let file = self.open("etc/os-release").or_else(|| self.open("usr/lib/os-release"));
        release_of(&file.map_or_default(text))
    }

    /// The links of a container must not lead out of it.
    pub(super) fn find(&self, path: &str) -> Option<File> {
        let (root, flags) = (self.directory.as_ref()?, OFlag::O_PATH | OFlag::O_CLOEXEC);
        let place = if self.is_host {
            nix::fcntl::openat(root, path, flags, nix::sys::stat::Mode::empty())
        } else {
            openat2(root, path, OpenHow::new().flags(flags).resolve(ResolveFlag::RESOLVE_IN_ROOT))
        };
        place.ok().map(File::from)
    }

    /// Opens a regular file, and never a device or a pipe.
    pub(super) fn open(&self, path: &str) -> Option<File> {
        let place = self.find(path)?;
        place.metadata().ok().filter(std::fs::Metadata::is_file)?;
        File::open(format!("/proc/self/fd/{}", place.as_raw_fd())).ok()
    }

    pub(super) fn text(&self, path: &str) -> String {
        self.open(path).map_or_default(text)
    }

    /// The sorted names in a directory.
    pub(super) fn names(&self, path: &str) -> Vec<String> {
        let Some(place) = self.find(path) else { return Vec::new() };
        let entries = std::fs::read_dir(format!("/proc/self/fd/{}", place.as_raw_fd())).into_iter().flatten();
        let mut names: Vec<_> = entries
            .take(DIRECTORY_ENTRIES_MAX)
            .flatten()
            .flat_map(|entry| entry.file_name().into_string())
            .collect();
        names.sort();
        names
    }
}

/// A file that can't be read counts as empty, and so identifies nothing.
pub(super) fn bytes(file: impl Read) -> Vec<u8> {
    // Most lists fit, and so take one read.
    let mut bytes = Vec::with_capacity(1 << 15);
    file.take(FILE_BYTES_MAX).read_to_end(&mut bytes).map_or_default(|_| bytes)
}

pub(super) fn text(file: impl Read) -> String {
    // The strict conversion is several times faster.
    String::from_utf8(bytes(file))
        .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned())
}
