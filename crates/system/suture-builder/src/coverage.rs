//! The parts of an update that a delta can't contain, such as settings, scripts and newer dependencies.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use suture_text::page::listed;

/// The extensions of the files that a build compiles, or that control the build.
const COMPILED: [&str; 34] = [
    "c", "cc", "cpp", "cxx", "h", "hh", "hpp", "hxx", "lex", "inl", "ipp", "tcc", "def", "s", "asm", "y",
    "yy", "l", "ll", "rs", "go", "java", "scala", "kt", "proto", "ac", "am", "mk", "cmake", "sym", "num",
    "symbols", "gradle", "gperf",
];
const BUILD_FILES: [&str; 8] = [
    "makefile",
    "gnumakefile",
    "configure",
    "cmakelists.txt",
    "meson.build",
    "build.info",
    "build.xml",
    "openssl.txt",
];
const TEST_DIRECTORIES: [&str; 8] =
    ["t", "test", "tests", "testdata", "testsuite", "reg-tests", "regress", "result"];
const INERT_DIRECTORIES: [&str; 11] = [
    "doc",
    "docs",
    "man",
    "manual",
    "examples",
    "po",
    "fuzz",
    ".github",
    "lintian",
    "maven-repo",
    "changes-entries",
];
const INERT_EXTENSIONS: [&str; 11] =
    ["md", "rst", "adoc", "pod", "texi", "1", "3", "5", "7", "8", "lintian-overrides"];
const INERT_NAMES: [&str; 17] = [
    "authors",
    "changelog",
    "changes",
    "copying",
    "copyright",
    "license",
    "news",
    "notice",
    "readme",
    "thanks",
    "relnotes",
    "watch",
    "gbp.conf",
    "salsa-ci.yml",
    "gitlab-ci.yml",
    ".gitlab-ci.yml",
    ".gitignore",
];

/// How much of an update the comparison of its builds has seen.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coverage {
    /// The CVEs whose part of the update is known, each with what a delta would omit.
    pub by_id: BTreeMap<String, Option<String>>,
    /// The omission for every other vulnerability, whose fix may be any part of the update.
    pub otherwise: Option<String>,
    /// Whether the source of the update changes compiled code. Only then can an unchanged build show that a fix is for another program.
    pub changes_code: bool,
}

impl Coverage {
    /// Why a delta with all changed code still may lack the fix of this vulnerability.
    pub fn omission(&self, id: &str) -> Option<&str> {
        self.by_id.get(id).unwrap_or(&self.otherwise).as_deref()
    }
}

/// What a changed file means for a live patch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FileKind {
    /// Its effect is in the builds.
    Compiled,
    /// Documentation or a test.
    Inert,
    /// Anything else. A service may read or run it.
    Other,
}

impl FileKind {
    pub(crate) fn of(path: &str) -> Self {
        let path = path.to_ascii_lowercase();
        let (directory, name) = path.rsplit_once('/').unwrap_or(("", &path));
        let name = name.strip_suffix(".in").unwrap_or(name);
        let extension = name.rsplit_once('.').map_or("", |(_, extension)| extension);
        let stem = if ["txt", "debian", "source"].contains(&extension) {
            &name[..name.len() - extension.len() - 1]
        } else {
            name
        };
        if is_among_tests(&path)
            || directory.split('/').any(|part| INERT_DIRECTORIES.contains(&part))
            || INERT_EXTENSIONS.contains(&extension)
            || INERT_NAMES.contains(&stem)
            || ["debian/source", "debian/upstream"].contains(&directory)
        {
            Self::Inert
        } else if COMPILED.contains(&extension) || BUILD_FILES.contains(&name) {
            Self::Compiled
        } else {
            Self::Other
        }
    }
}

/// Whether a file is for people, or the data of a test. Source code is neither, wherever it lies.
pub(crate) fn is_document(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path);
    FileKind::of(path) == FileKind::Inert && FileKind::of(name) != FileKind::Compiled
}

/// Whether a file is in a directory of tests.
pub fn is_among_tests(path: &str) -> bool {
    path.rsplit('/').skip(1).any(|part| TEST_DIRECTORIES.iter().any(|own| part.eq_ignore_ascii_case(own)))
}

/// The reason for an open vulnerability, if there are such files.
pub(crate) fn omitted(subject: &str, files: &[String]) -> Option<String> {
    (!files.is_empty())
        .then(|| format!("{subject} changes {}, which a live patch can't contain", listed(files, 3)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_file_may_be_a_setting_or_a_script() {
        for (kind, paths) in [
            (FileKind::Compiled, "src/a.c ssl.h.in Makefile.in x/sha.S a/B.java"),
            (FileKind::Inert, "tests/a.c NEWS README.Debian debian/changelog a.conf.5 usr/share/doc/a/b"),
            (
                FileKind::Other,
                "a.conf.in debian/postinst debian/control debian/rules news.php words.txt tests a.py",
            ),
        ] {
            for path in paths.split(' ') {
                assert_eq!(FileKind::of(path), kind, "{path}");
            }
        }
    }
}
