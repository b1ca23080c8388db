//! The file of a full update: both versions of a program, its packages or its jars, and the builds in them.
//!
//! It has a line that names the format, a line of JSON, and then each old and new file as it is.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use suture_text::page::{clean, listed};
use thiserror::Error;

use crate::Digest;

const FIRST_LINE: &[u8] = b"suture-update\n";
/// The newest version of the format.
const SCHEMA: u32 = 3;
const DESCRIPTION_BYTES_MAX: usize = 1 << 20;
const PACKAGES_MAX: usize = 64;
const JARS_MAX: usize = 512;
const NAME_BYTES_MAX: usize = 200;

/// The old and the new content of one file.
pub type Versions<'a> = [&'a [u8]; 2];

/// The description of a full update.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Update {
    /// Version of the format.
    pub schema: u32,
    /// What its files are.
    pub packaging: Packaging,
    /// What is installed.
    pub files: Vec<File>,
    /// The programs and libraries that differ, the main program first. A node checks that the new ones run.
    pub builds: Vec<BuildChange>,
    /// Why nothing of the program is critical, if its project says so.
    pub none_critical: Option<String>,
}

/// What the files of an update are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Packaging {
    /// One program.
    File,
    /// Debian packages.
    Deb,
    /// Jars of one class path.
    Jars,
    /// RPM packages.
    Rpm,
}

impl Packaging {
    /// The first version of the format that has it. Older nodes can then read all that they can install.
    pub fn schema(self) -> u32 {
        match self {
            Self::File | Self::Deb => 1,
            Self::Jars => 2,
            Self::Rpm => 3,
        }
    }

    /// Whether a package manager installs the files.
    pub fn is_packages(self) -> bool {
        matches!(self, Self::Deb | Self::Rpm)
    }
}

/// A program or a package, in both versions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct File {
    /// The name of the program or the package.
    pub name: String,
    /// What runs, and is the way back.
    pub old: Release,
    /// What has the fix.
    pub new: Release,
}

/// One version of a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Release {
    /// The version of a package. A program has the beginning of its digest here.
    pub version: String,
    /// SHA-256 of the file.
    pub sha256: Digest,
    /// Its length.
    pub bytes: usize,
}

/// A program or library that an update replaces.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BuildChange {
    /// Its file name.
    pub name: String,
    /// Whether any program may load it.
    pub is_library: bool,
    /// Its build-id before.
    pub old: String,
    /// Its build-id afterwards.
    pub new: String,
}

/// One of the two versions of an update.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Side {
    /// The version without the fix.
    Old,
    /// The version with it.
    New,
}

/// Why a file is no sound update.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum UpdateError {
    /// A later release has made it.
    #[error("the update has format {0}, and this suture reads formats up to {SCHEMA}")]
    UnknownSchema(u64),
    /// Its second line is wrong.
    #[error("its description is invalid: {}", clean(.0))]
    Description(String),
    /// A file in it differs from its description.
    #[error("{name} {version} doesn't have the length and the SHA-256 that the update states")]
    Content {
        /// The program or package.
        name: String,
        /// Its version.
        version: String,
    },
    /// More follows the last file.
    #[error("{0} bytes follow its last file")]
    Trailing(usize),
}

impl UpdateError {
    /// Advice for the user.
    pub const HELP: &str = "make it again with `suture diff --full-update`";
}

impl Side {
    /// Both, in the order of the file.
    pub const BOTH: [Self; 2] = [Self::Old, Self::New];

    /// `old` or `new`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Old => "old",
            Self::New => "new",
        }
    }

    /// The other one.
    #[must_use]
    pub fn other(self) -> Self {
        match self {
            Self::Old => Self::New,
            Self::New => Self::Old,
        }
    }
}

impl File {
    /// One of its versions.
    pub fn release(&self, side: Side) -> &Release {
        match side {
            Side::Old => &self.old,
            Side::New => &self.new,
        }
    }
}

impl Release {
    /// Describes a file. Without a `version`, it is named by its digest.
    pub fn of(version: Option<String>, content: &[u8]) -> Self {
        let sha256 = Digest::of(content);
        Self {
            version: version.unwrap_or_else(|| format!("{:.12}", sha256.to_string())),
            sha256,
            bytes: content.len(),
        }
    }
}

impl Update {
    /// Whether a file begins like an update.
    pub fn is_one(file: &[u8]) -> bool {
        file.starts_with(FIRST_LINE)
    }

    /// Reads a file, and checks the digests of all that it carries.
    pub fn read(file: &[u8]) -> Result<Self, UpdateError> {
        Self::unpack(file).map(|(update, _)| update)
    }

    /// Also returns the old and the new content of each of its `files`.
    pub fn unpack(file: &[u8]) -> Result<(Self, Vec<Versions<'_>>), UpdateError> {
        let rest = file.strip_prefix(FIRST_LINE).ok_or_else(|| invalid("the first line is missing"))?;
        let end = rest.iter().take(DESCRIPTION_BYTES_MAX).position(|byte| *byte == b'\n');
        let (line, mut rest) = rest.split_at(end.ok_or_else(|| invalid("it doesn't end"))? + 1);
        let update = Self::parse(line)?;
        let mut take = |name: &str, release: &Release| {
            let content =
                rest.split_off(..release.bytes).filter(|content| Digest::of(content) == release.sha256);
            content.ok_or_else(|| UpdateError::Content {
                name: name.to_owned(),
                version: release.version.clone(),
            })
        };
        let contents =
            update.files.iter().map(|File { name, old, new }| Ok([take(name, old)?, take(name, new)?]));
        let contents = contents.collect::<Result<_, _>>()?;
        if rest.is_empty() { Ok((update, contents)) } else { Err(UpdateError::Trailing(rest.len())) }
    }

    /// The file, with the old and the new content of each of its `files`.
    pub fn write(&self, contents: &[Versions<'_>]) -> Result<Vec<u8>, UpdateError> {
        let head = [FIRST_LINE, &self.line()].concat();
        let file = std::iter::once(head.as_slice())
            .chain(contents.iter().flatten().copied())
            .collect::<Vec<_>>()
            .concat();
        Self::read(&file).map(|_| file)
    }

    /// The build-ids of one version.
    pub fn builds_of(&self, side: Side) -> impl Iterator<Item = &String> + Clone {
        self.builds.iter().map(move |build| if side == Side::Old { &build.old } else { &build.new })
    }

    /// The files of one version, for people.
    pub fn name_of(&self, side: Side) -> String {
        let names = self.files.iter().map(|file| match self.packaging {
            Packaging::Jars => file.name.replace(&file.old.version, &file.release(side).version),
            _ => format!("{} {}", file.name, file.release(side).version),
        });
        listed(&names.collect::<Vec<_>>(), 4)
    }

    fn line(&self) -> Vec<u8> {
        // Strings, numbers and lists always serialize.
        [serde_json::to_vec(self).unwrap_or_default(), vec![b'\n']].concat()
    }

    fn parse(line: &[u8]) -> Result<Self, UpdateError> {
        #[derive(Deserialize)]
        struct Version {
            schema: u64,
        }
        let Version { schema } = serde_json::from_slice(line).map_err(invalid)?;
        if !(1..=u64::from(SCHEMA)).contains(&schema) {
            return Err(UpdateError::UnknownSchema(schema));
        }
        let update: Self = serde_json::from_slice(line).map_err(invalid)?;
        if update.line() != line {
            return Err(invalid("it is not written as Suture writes it"));
        }
        update.fault().map_or(Ok(update), |why| Err(invalid(why)))
    }

    /// Names become paths and arguments on a node.
    fn fault(&self) -> Option<&'static str> {
        let is_word = |text: &String, more: &[u8]| {
            text.len() <= NAME_BYTES_MAX
                && text.starts_with(|first: char| first.is_ascii_alphanumeric())
                && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || more.contains(&byte))
        };
        let is_id = |id: &String| {
            is_word(id, b"") && id.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
        };
        let names: BTreeSet<_> = self.files.iter().map(|file| &file.name).collect();
        let mut versions = self.files.iter().flat_map(|file| [&file.old.version, &file.new.version]);
        let [old, new] = Side::BOTH.map(|side| self.builds_of(side).collect::<BTreeSet<_>>());
        let most = match self.packaging {
            Packaging::File => 1,
            Packaging::Deb | Packaging::Rpm => PACKAGES_MAX,
            Packaging::Jars => JARS_MAX,
        };
        let signs: &[u8] = if self.packaging == Packaging::Rpm { b".+~:-_^" } else { b".+~:-" };
        let rules = [
            (
                (1..=most).contains(&self.files.len()),
                "it needs one program, 1 to 64 packages, or 1 to 512 jars",
            ),
            (self.schema == self.packaging.schema(), "its schema is not that of its packaging"),
            (
                self.packaging != Packaging::Jars
                    || self
                        .files
                        .iter()
                        .map(|file| &file.name)
                        .eq(self.builds.iter().map(|build| &build.name)),
                "each jar needs one build, in the same order",
            ),
            (names.len() == self.files.len(), "two files have the same name"),
            (
                names.iter().all(|name| is_word(name, b"._+-")),
                "a name has more than letters, digits and `._+-`",
            ),
            (
                versions.all(|version| is_word(version, signs)),
                "a version has more than letters, digits and `.+~:-`",
            ),
            (!self.builds.is_empty(), "no program or library differs"),
            (old.iter().chain(&new).all(|id| is_id(id)), "a build-id is not in lower-case hex"),
            (old.is_disjoint(&new), "a build is both old and new"),
        ];
        rules.into_iter().find(|(holds, _)| !holds).map(|(_, why)| why)
    }
}

fn invalid(why: impl std::fmt::Display) -> UpdateError {
    UpdateError::Description(why.to_string())
}
