//! An installed package, in the same form for each database.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use suture_fleet_api::software::Packager;

use super::root::Root;
use crate::package::Package;

/// The most bytes that the lists of one system may take in memory.
const LISTS_BYTES_MAX: usize = 256 << 20;
/// No process runs a file from these directories, which have most of the files of a system.
const INERT: [&str; 7] = [
    "/usr/include/",
    "/usr/lib/firmware/",
    "/usr/lib/modules/",
    "/usr/share/locale/",
    "/usr/share/man/",
    "/usr/share/zoneinfo/",
    "/usr/src/kernels/",
];

/// The kind of digest that a database records.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Algorithm {
    /// dpkg's, and that of old RPM packages.
    #[default]
    Md5,
    /// apk's.
    Sha1,
    /// That of RPM, and of newer apk packages.
    Sha256,
}

#[derive(Debug, Default)]
pub(super) struct Entry {
    pub(super) package: Package,
    pub(super) architecture: String,
    pub(super) files: Files,
    pub(super) algorithm: Algorithm,
    /// The checksums of its file names, which are quicker to search than the paths.
    pub(super) names: Vec<u8>,
    /// The names that it depends on or recommends, and those that it provides. Spaces separate them.
    pub(super) uses: String,
    pub(super) provides: String,
    /// dpkg's fields that name the source packages which it has linked statically.
    pub(super) built_using: String,
    pub(super) packager: Option<Packager>,
    pub(super) stream: Option<String>,
    pub(super) changelog_cves: BTreeSet<String>,
}

#[derive(Debug)]
pub(super) enum Files {
    /// dpkg's lists are read again when they are needed.
    OnDisk {
        /// Their path, without the extension.
        info: String,
        /// The digests of configuration files, such as init scripts.
        conffiles: BTreeMap<String, String>,
    },
    /// Lines of `DIGEST  PATH`.
    Listed(String),
}

impl Default for Files {
    fn default() -> Self {
        Self::Listed(String::new())
    }
}

/// Limits the memory that a database takes. A short record can stand for many long paths.
#[derive(Default)]
pub(super) struct Budget(usize);

impl Budget {
    pub(super) fn spend(&mut self, bytes: usize) -> Result<(), String> {
        self.0 = self.0.saturating_add(bytes);
        if self.0 > LISTS_BYTES_MAX {
            return Err(format!("its lists have more than {} MiB", LISTS_BYTES_MAX >> 20));
        }
        Ok(())
    }
}

impl Entry {
    /// Adds a file with its absolute path. A digest that is no long hexadecimal number matches no content.
    pub(super) fn add_file(&mut self, path: &str, digest: &str, budget: &mut Budget) -> Result<(), String> {
        budget.spend(path.len() + digest.len() + 8)?;
        let is_digest = digest.len() >= 32 && digest.bytes().all(|byte| byte.is_ascii_hexdigit());
        if let Files::Listed(sums) = &mut self.files
            && !path.contains('\n')
            && !INERT.iter().any(|directory| path.starts_with(directory))
        {
            sums.extend([if is_digest { digest } else { "-" }, "  ", path, "\n"]);
        }
        Ok(())
    }

    /// Its absolute paths, one on each line.
    pub(super) fn paths(&self, root: &Root) -> String {
        match &self.files {
            Files::OnDisk { info, .. } => root.text(&format!("{info}.list")),
            Files::Listed(sums) => {
                sums.split_inclusive('\n').filter_map(|line| Some(line.split_once("  ")?.1)).collect()
            }
        }
    }

    /// Its digests, as `md5sum` prints them.
    pub(super) fn sums(&self, root: &Root) -> Cow<'_, str> {
        match &self.files {
            Files::OnDisk { info, .. } => root.text(&format!("{info}.md5sums")).into(),
            Files::Listed(sums) => sums.into(),
        }
    }

    /// Whether the recorded digest of one of its paths is this one. apk may record only the first 160 bits.
    pub(super) fn has_digest(&self, root: &Root, path: &str, digest: &str) -> bool {
        let (sums, relative) = (self.sums(root), path.trim_start_matches('/'));
        let mut lines = sums.lines().filter_map(|line| line.strip_suffix(relative)?.split_once(' '));
        let found = lines.find(|(_, between)| matches!(between.trim_start(), "" | "*" | "/" | "./"));
        let recorded = match (found, &self.files) {
            (Some((recorded, _)), _) => Some(recorded),
            (None, Files::OnDisk { conffiles, .. }) => conffiles.get(path).map(String::as_str),
            (None, Files::Listed(_)) => None,
        };
        recorded.is_some_and(|recorded| {
            recorded.eq_ignore_ascii_case(digest) || recorded.len() == 40 && digest.starts_with(recorded)
        })
    }
}

/// Whether a text can be a name or a version in RPM or apk. Both are shown to people, and become arguments.
pub(super) fn is_word(text: &str) -> bool {
    text.len() <= 200
        && text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._+-~^:".contains(&byte))
}
