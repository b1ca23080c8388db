//! References to upstream's changes.

use std::fmt;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use super::is_inner_path;

/// The change between two releases, or that of a commit.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Take {
    /// The releases.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub releases: Option<Releases>,
    /// The commit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commit: Option<Commit>,
    /// The parts to take. Without any, all are taken.
    pub files: Vec<FilePart>,
}

/// `FROM..TO`, or one version for both.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
#[non_exhaustive]
pub struct Releases {
    /// The first.
    pub from: String,
    /// The last.
    pub to: String,
}

/// `https://HOST/REPOSITORY/commit/HASH`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
#[non_exhaustive]
pub struct Commit {
    /// The address of its repository.
    pub repository: String,
    /// Its full hash.
    pub hash: String,
}

/// `PATH`, or `PATH:12,40-48` for the hunks that touch those lines of the new file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
#[non_exhaustive]
pub struct FilePart {
    /// The path in the module or the sources jar.
    pub path: String,
    /// The lines, counted from 1.
    pub lines: Vec<RangeInclusive<usize>>,
}

impl Releases {
    /// `None` if a word can't be a version.
    pub fn new(from: &str, to: &str) -> Option<Self> {
        let is_version = |word: &str| is_inner_path(word) && !word.contains(['/', '$']);
        (is_version(from) && is_version(to)).then(|| Self { from: from.to_owned(), to: to.to_owned() })
    }
}

impl TryFrom<String> for Releases {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let (from, to) = text.split_once("..").unwrap_or((&text, &text));
        Self::new(from.trim(), to.trim()).ok_or("write a version, or two as in \"1.4.0..1.4.7\"")
    }
}

impl From<Releases> for String {
    fn from(Releases { from, to }: Releases) -> Self {
        if from == to { from } else { format!("{from}..{to}") }
    }
}

impl TryFrom<String> for Commit {
    type Error = &'static str;

    fn try_from(url: String) -> Result<Self, Self::Error> {
        let read = || {
            let (repository, rest) = url.trim().split_once("/commit/")?;
            let (repository, hash) =
                (repository.trim_end_matches("/-"), rest.split(['#', '?', '.', '/']).next()?);
            let is_sound = is_inner_path(&repository.strip_prefix("https://")?.replacen(':', "-", 1))
                && hash.len() == 40
                && hash.bytes().all(|byte| byte.is_ascii_hexdigit());
            is_sound.then(|| Self { repository: repository.to_owned(), hash: hash.to_ascii_lowercase() })
        };
        read().ok_or("write a commit as https://HOST/REPOSITORY/commit/HASH, with all 40 digits")
    }
}

impl fmt::Display for Commit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/commit/{}", self.repository, self.hash)
    }
}

impl From<Commit> for String {
    fn from(commit: Commit) -> Self {
        commit.to_string()
    }
}

impl TryFrom<String> for FilePart {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let range = |range: &str| {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            Some(first.trim().parse().ok()?..=last.trim().parse().ok()?).filter(|range| !range.is_empty())
        };
        let (path, lines) = match text.split_once(':') {
            Some((path, lines)) => (path.trim(), lines.split(',').map(range).collect()),
            None => (text.trim(), Some(Vec::new())),
        };
        let part = lines.filter(|_| is_inner_path(path)).map(|lines| Self { path: path.to_owned(), lines });
        part.ok_or("write a relative path, perhaps with lines as in \"server/auth.go:12,40-48\"")
    }
}

impl From<FilePart> for String {
    fn from(FilePart { path, lines }: FilePart) -> Self {
        let range = |range: RangeInclusive<_>| match range.into_inner() {
            (first, last) if first == last => format!("{first}"),
            (first, last) => format!("{first}-{last}"),
        };
        let lines: Vec<_> = lines.into_iter().map(range).collect();
        if lines.is_empty() { path } else { format!("{path}:{}", lines.join(",")) }
    }
}

impl fmt::Display for Take {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { releases, commit, files } = self.clone();
        let origin = releases.map(String::from).or(commit.map(String::from)).unwrap_or_default();
        let files: Vec<_> = files.into_iter().map(String::from).collect();
        if files.is_empty() {
            write!(f, "all of {origin}")
        } else {
            write!(f, "{} of {origin}", files.join(", "))
        }
    }
}
