//! The distribution's record of how it built a package (deb-buildinfo(5)).
//!
//! The record needs no trust: it only helps to make a twin, and the twin is proven afterwards.

use std::fs;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use super::control;
use super::version::{split_rebuild, without_epoch};
use crate::error::{BuildError, PackageError};
use crate::package::distribution::{Origins, Package};

/// Records of large packages have some tens of kilobytes.
const LEN_MAX: u64 = 4 << 20;
/// Directories in which a build path may be. It is emptied before each build.
const BUILD_DIRECTORIES: [&str; 5] = ["/build/", "/home/", "/srv/", "/tmp/", "/usr/src/"];
/// Recorded variables that are set again. Those with flags or commands are not, because they could
/// change the build with the fix and leave the twin alone.
const VARIABLES: [&str; 6] = ["SOURCE_DATE_EPOCH", "TZ", "LANG", "LC_ALL", "LC_COLLATE", "LC_CTYPE"];

#[derive(Debug, PartialEq, Eq)]
pub(super) struct BuildInfo {
    source: String,
    /// Version of the source.
    version: String,
    pub(super) date: Option<jiff::Timestamp>,
    pub(super) build_path: Option<PathBuf>,
    /// Name and version of each package that was installed.
    pub(super) dependencies: Vec<(String, String)>,
    pub(super) environment: Vec<(String, String)>,
    /// The changelog entry of a rebuild without a change of the source (`+b1`).
    pub(super) rebuild_entry: Option<String>,
}

/// The content of the record that the user names, or of the one for `package` in the user's directory.
pub(super) fn find(package: &Package, origins: Origins<'_>) -> Result<Option<Vec<u8>>, BuildError> {
    let Some(path) =
        origins.buildinfo.map(Path::to_owned).or_else(|| in_directory(origins.directory?, package))
    else {
        return Ok(None);
    };
    let bytes = read(&path).map_err(|error| BuildError::input(".buildinfo file", &path, error))?;
    let wrong = |why| PackageError::BadBuildInfo { path: path.clone(), why };
    let BuildInfo { source, version, .. } = BuildInfo::parse(&bytes).map_err(wrong)?;
    if (&source, &version) != (&package.source, &package.version) {
        let (source, version) = (source.escape_debug(), version.escape_debug());
        return Err(wrong(format!(
            "it is of {source} {version}, and the program is of {} {}",
            package.source, package.version
        ))
        .into());
    }
    Ok(Some(bytes))
}

fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if fs::File::open(path)?.take(LEN_MAX + 1).read_to_end(&mut bytes)? as u64 > LEN_MAX {
        return Err(io::Error::other("it is larger than 4 MiB"));
    }
    Ok(bytes)
}

/// Finds `SOURCE_VERSION[+bN]_ARCHITECTURES.buildinfo`. A rebuild without its own record gets that of the first build.
fn in_directory(directory: &Path, package: &Package) -> Option<PathBuf> {
    let files: Vec<PathBuf> = fs::read_dir(directory).ok()?.flatten().map(|entry| entry.path()).collect();
    let named = |version: &str| {
        let is_it = |path: &&PathBuf| {
            let name = path.file_name().unwrap_or_default().to_string_lossy().replace("%3a", ":");
            let parts: Vec<&str> = name.strip_suffix(".buildinfo").unwrap_or_default().split('_').collect();
            matches!(parts[..], [source, of, kinds] if source == package.source
                && without_epoch(of) == version
                && kinds.split('-').any(|kind| kind == "amd64"))
        };
        files.iter().filter(is_it).max().cloned()
    };
    let (version, rebuild) = (without_epoch(&package.version), split_rebuild(&package.binary_version).1);
    named(&[version, rebuild].concat()).or_else(|| {
        let first = named(version)?;
        tracing::warn!("{} is of the first build, and the package is the rebuild {rebuild}", first.display());
        Some(first)
    })
}

impl BuildInfo {
    pub(super) fn parse(bytes: &[u8]) -> Result<Self, String> {
        let fields = control::parse(bytes)?;
        let field = |name: &str| fields.get(name).map(str::trim);
        let required = |name: &str| field(name).ok_or_else(|| format!("it has no field {name}"));
        let dependencies =
            required("Installed-Build-Depends")?.split(',').map(str::trim).filter(|entry| !entry.is_empty());
        let architectures = required("Architecture")?;
        if !architectures.split_whitespace().any(|architecture| architecture == "amd64") {
            return Err(format!("it is of a build for `{}`, not for amd64", architectures.escape_debug()));
        }
        let source = required("Source")?;
        let (source, version) = match source.split_once('(') {
            Some((name, version)) => (name.trim(), version.trim_end_matches(')')),
            None => (source, required("Version")?),
        };
        let path = |text: &str| {
            build_path(text).ok_or_else(|| {
                format!(
                    "its Build-Path `{}` is not a plain path in {}",
                    text.escape_debug(),
                    BUILD_DIRECTORIES.join(", ")
                )
            })
        };
        Ok(Self {
            source: source.to_owned(),
            version: version.to_owned(),
            date: field("Build-Date").and_then(|date| jiff::fmt::rfc2822::parse(date).ok()).map(Into::into),
            build_path: field("Build-Path").map(path).transpose()?,
            dependencies: dependencies.map(dependency).collect::<Result<_, _>>()?,
            environment: field("Environment").unwrap_or_default().lines().filter_map(variable).collect(),
            rebuild_entry: field("Binary-Only-Changes").map(changelog_entry),
        })
    }
}

/// A path at which a source may be unpacked.
pub(super) fn build_path(text: &str) -> Option<PathBuf> {
    let rest = BUILD_DIRECTORIES.iter().find_map(|directory| text.strip_prefix(directory))?;
    let is_plain = |name: &str| !matches!(name, "" | "." | "..") && control::consists_of(name, "-+._~");
    rest.split('/').all(is_plain).then(|| PathBuf::from(text))
}

/// `NAME[:ARCHITECTURE] (= VERSION)`.
fn dependency(entry: &str) -> Result<(String, String), String> {
    let parsed = entry.strip_suffix(')').and_then(|entry| entry.split_once("(="));
    let parsed =
        parsed.map(|(name, version)| (name.split(':').next().unwrap_or(name).trim(), version.trim()));
    match parsed {
        Some((name, version)) if control::is_name(name) && control::is_version(version) => {
            Ok((name.to_owned(), version.to_owned()))
        }
        _ => Err(format!(
            "`{}` in Installed-Build-Depends is not a package with a version",
            entry.escape_debug()
        )),
    }
}

/// `NAME="VALUE"`, if it is one of [`VARIABLES`].
fn variable(line: &str) -> Option<(String, String)> {
    let (name, value) = line.trim().split_once('=')?;
    let value = value.trim_matches('"');
    (VARIABLES.contains(&name) && control::consists_of(value, "-+._/:@"))
        .then(|| (name.to_owned(), value.to_owned()))
}

/// Restores the indentation and the empty lines that a field can't have (deb-changelog(5)).
fn changelog_entry(field: &str) -> String {
    let line = |(index, line): (usize, &str)| match line.trim() {
        "." => "\n".to_owned(),
        line if index == 0 => format!("{line}\n"),
        line if line.starts_with("-- ") => format!(" {line}\n\n"),
        line => format!("  {line}\n"),
    };
    field.lines().enumerate().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const RECORD: &str = r#"-----BEGIN PGP SIGNED MESSAGE-----
Hash: SHA512

Format: 1.0
Source: proxy (1:1.0-2)
Architecture: amd64
Version: 1:1.0-2+b1
Binary-Only-Changes:
 proxy (1:1.0-2+b1) sid; urgency=low, binary-only=yes
 .
   * Rebuild.
 .
  -- Build Daemon <buildd@example.org>  Mon, 02 Jan 2023 03:04:05 +0000
Build-Date: Mon, 02 Jan 2023 04:04:05 +0100
Build-Path: /build/proxy-a1B2c3/proxy-1.0
Installed-Build-Depends:
 g++ (= 4:12.2.0-3),
 libssl3:amd64 (= 3.0.9-1~deb12u1)
Environment:
 CC="cc -include /tmp/x"
 LANG="$(id)"
 SOURCE_DATE_EPOCH="1672628645"

-----BEGIN PGP SIGNATURE-----

AAAA
-----END PGP SIGNATURE-----
"#;

    #[test]
    fn a_signed_record_of_a_rebuild() {
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let entry = "proxy (1:1.0-2+b1) sid; urgency=low, binary-only=yes\n\n  * Rebuild.\n\n \
                     -- Build Daemon <buildd@example.org>  Mon, 02 Jan 2023 03:04:05 +0000\n\n";
        let wanted = BuildInfo {
            source: "proxy".into(),
            version: "1:1.0-2".into(),
            date: "2023-01-02T03:04:05Z".parse().ok(),
            build_path: Some("/build/proxy-a1B2c3/proxy-1.0".into()),
            dependencies: vec![pair("g++", "4:12.2.0-3"), pair("libssl3", "3.0.9-1~deb12u1")],
            environment: vec![pair("SOURCE_DATE_EPOCH", "1672628645")],
            rebuild_entry: Some(entry.into()),
        };
        let saved_on_windows = format!("\u{feff}\n{RECORD}").replace('\n', "\r\n");
        for text in [RECORD, &saved_on_windows, &RECORD.replace("Build-Path", "build-path")] {
            assert_eq!(BuildInfo::parse(text.as_bytes()).as_ref(), Ok(&wanted));
        }
    }

    #[test]
    fn the_record_of_this_very_build_is_found() {
        let directory = tempfile::tempdir().unwrap();
        let names = [
            "1.0-2_amd64",
            "1.0-2+b1_amd64",
            "1.0-2+b1_arm64",
            "1.0-2+b10_amd64-buildd",
            "1%3a1.0-2+b2_amd64",
        ];
        let path = |name: &str| directory.path().join(format!("proxy_{name}.buildinfo"));
        for name in names {
            fs::write(path(name), "").unwrap();
        }
        for (binary, wanted) in
            [("1:1.0-2", 0), ("1:1.0-2+b1", 1), ("7:3.3-2+b10", 3), ("1:1.0-2+b2", 4), ("1:1.0-2+b3", 0)]
        {
            let (name, source, version) = ("tools".into(), "proxy".into(), "1:1.0-2".into());
            let package = Package { name, source, version, binary_version: binary.into() };
            assert_eq!(in_directory(directory.path(), &package), Some(path(names[wanted])), "{binary}");
        }
    }

    #[test]
    fn wrong_fields_are_named() {
        for (right, wrong, named) in [
            ("/build/proxy-a1B2c3", "/build/../../..", "Build-Path"),
            ("/build/proxy-a1B2c3", "/var/run", "Build-Path"),
            ("proxy-a1B2c3", "a'b", "Build-Path"),
            ("g++ (=", "--purge (=", "--purge"),
            ("g++ (=", "g++ (>=", "g++"),
            ("Architecture: amd64", "Architecture: all", "not for amd64"),
            ("Installed-Build-Depends", "Build-Depends", "no field Installed-Build-Depends"),
        ] {
            let why = BuildInfo::parse(RECORD.replace(right, wrong).as_bytes()).unwrap_err();
            assert!(why.contains(named), "{wrong}: {why}");
        }
    }

    #[test]
    fn no_damaged_record_names_a_path_outside_the_build_directory() {
        for at in 0..RECORD.len() {
            for damage in ["", "\n", " ", ":", "(", "#", "/../", "\0", "é"] {
                for rest in ["", &RECORD[at + 1..]] {
                    let record = BuildInfo::parse([&RECORD[..at], damage, rest].concat().as_bytes());
                    let path = record.ok().and_then(|record| record.build_path);
                    assert!(path.is_none_or(
                        |path| path.starts_with("/build") && !path.iter().any(|name| name == "..")
                    ));
                }
            }
        }
    }
}
