//! The crates of a Rust program or library, from the record of cargo-auditable, or else from source paths.

use std::collections::BTreeSet;
use std::io::{BufReader, Read as _};

use serde::Deserialize;

use super::elf::{Elf, Match};
use super::identifiers::Crates;
use super::{Contents, PARTS_MAX, Remedy};

const RECORD: &str = ".dep-v0";
const RECORD_BYTES_MAX: u64 = 8 << 20;
/// It is followed by `INDEX/NAME-VERSION`.
const REGISTRY: &[u8] = b"/registry/src/";
const GIT: &[u8] = b"/git/checkouts/";
/// A compilation unit is named `FILE/@/CRATE.HASH`.
const UNIT: &[u8] = b".rs/@/";
/// It is followed by the version of the compiler, which is that of the standard library.
const COMPILER: &[u8] = b"rustc version ";

#[derive(Deserialize)]
struct Record {
    packages: Vec<Package>,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    version: String,
    #[serde(default)]
    kind: String,
}

/// Where the source of a compilation unit is from.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Toolchain,
    Workspace,
    Registry,
    Elsewhere,
}

pub(super) fn read(elf: &Elf<'_>, found: &mut Contents) {
    if !read_crates(elf, found) {
        return;
    }
    let mut versions = BTreeSet::new();
    // Before Rust 1.73, only the debug information names the compiler.
    for section in [".comment", ".debug_str"] {
        if versions.is_empty() {
            elf.search(section, &[COMPILER], |place| {
                let version = place.after.split(|byte| matches!(byte, b' ' | b')' | 0)).next();
                let version = version.map(|version| String::from_utf8_lossy(version).into_owned());
                versions.extend(version.filter(|_| versions.len() < PARTS_MAX));
            });
        }
    }
    for version in &versions {
        found.add(&Crates, Crates::STANDARD, version);
    }
    if versions.is_empty() {
        found.lacks(Some(Crates::STANDARD), "the program records no version of Rust", Remedy::State(&Crates));
    }
}

/// False for a file without Rust code.
fn read_crates(elf: &Elf<'_>, found: &mut Contents) -> bool {
    if let Some(record) = record(elf) {
        // A crate such as openssl-src runs only during the build, and leaves its C code in the program.
        let is_linked = |package: &&Package| package.kind != "build" || package.name.ends_with("-src");
        for package in record.packages.iter().filter(is_linked) {
            found.add(&Crates, &package.name, &package.version);
        }
        return true;
    }
    let (mut is_rust, mut in_panics) = (elf.offset(RECORD).is_some(), BTreeSet::new());
    elf.search(".comment", &[COMPILER], |_| is_rust = true);
    let mut whole = elf.search(".rodata", &[REGISTRY, b"library/core/src/"], |place| {
        is_rust |= place.needle != REGISTRY;
        note_crate(&place, &mut in_panics);
    });
    if !is_rust && in_panics.is_empty() {
        return false;
    }
    let (mut in_debug, mut sources, mut members) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    // A crate that is only inlined has no unit, but the line tables name its files.
    for section in [".debug_str", ".debug_line", ".debug_line_str"] {
        whole = whole.and(elf.search(section, &[REGISTRY, GIT, UNIT], |place| match place.needle {
            GIT => _ = sources.insert(Source::Elsewhere),
            UNIT => {
                let source = source(place.before);
                let is_member = source == Source::Workspace && members.len() < PARTS_MAX;
                members.extend(crate_of_unit(place.after).filter(|_| is_member));
                sources.insert(source);
            }
            _ => note_crate(&place, &mut in_debug),
        }));
    }
    for (name, version) in in_panics.union(&in_debug) {
        found.add(&Crates, name, version);
    }
    // After `cargo install`, the workspace is a published crate.
    for name in members {
        if in_debug.iter().all(|(published, _)| published.replace('-', "_") != name) {
            found.add(&Crates, &name, Crates::UNRECORDED);
        }
    }
    // A profile can leave out the debug information of dependencies alone.
    let covers_dependencies =
        in_panics.is_subset(&in_debug) && (in_panics.is_empty() || sources.contains(&Source::Registry));
    if sources.contains(&Source::Elsewhere) {
        let reason = "it has crates from Git or from directories, whose versions are not recorded";
        found.lacks(None, reason, Remedy::Advice("build it with `cargo auditable build`"));
    } else if whole.is_none()
        || !sources.contains(&Source::Workspace)
        || !covers_dependencies
        || in_debug.is_empty()
    {
        let remedy = "build it with `cargo auditable build`, or deploy it with its debug information";
        found.lacks(None, "the Rust program has no complete list of its crates", Remedy::Advice(remedy));
    }
    true
}

/// An incremental build names its units by hashes alone.
fn crate_of_unit(after: &[u8]) -> Option<String> {
    let unit = str::from_utf8(after.split(|byte| *byte == 0).next()?).ok()?;
    Some(unit.split_once('.')?.0.to_owned())
}

fn record(elf: &Elf<'_>) -> Option<Record> {
    let section = elf.section(RECORD)?;
    let json = flate2::read::ZlibDecoder::new(section.as_slice()).take(RECORD_BYTES_MAX);
    serde_json::from_reader(BufReader::new(json)).ok()
}

fn source(before: &[u8]) -> Source {
    let path = String::from_utf8_lossy(before.rsplit(|byte| *byte == 0).next().unwrap_or_default());
    match &*path {
        path if path.starts_with("library/") || suture_elf::rust_toolchain::has(path) => Source::Toolchain,
        path if path.contains("/registry/src/") => Source::Registry,
        path if path.starts_with(['/', '.']) || path.contains("vendor/") => Source::Elsewhere,
        _ => Source::Workspace,
    }
}

fn note_crate(place: &Match<'_>, crates: &mut BTreeSet<(String, String)>) {
    let parse = || {
        let directory = str::from_utf8(place.after.split(|byte| matches!(byte, b'/' | 0)).nth(1)?).ok()?;
        let (name, version) = directory.split_at(directory[..directory.find('.')?].rfind('-')?);
        version[1..].starts_with(char::is_numeric).then(|| (name.to_owned(), version[1..].to_owned()))
    };
    if place.needle == REGISTRY && crates.len() < PARTS_MAX {
        crates.extend(parse());
    }
}

#[cfg(test)]
mod tests {
    use super::super::elf::tests::file;
    use super::*;

    fn summary(sections: &[(&str, &[u8])]) -> String {
        let file =
            file(&[sections, &[(".comment", b"rustc version 1.80.1 (3f5fd8dd4 2024-08-06)")]].concat());
        Contents::of_elf(&file, file.len() as u64).summary()
    }

    #[test]
    fn the_standard_library_has_the_version_of_the_compiler_or_is_unknown() {
        for (producer, expected) in [
            ("clang LLVM (rustc version 1.57.0 (f1edd0429 2021-11-29))", "std 1.57.0, ?"),
            ("clang LLVM (rustc version 1.63.0)", "std 1.63.0, ?"),
            ("", "?, ?std"),
        ] {
            let file = file(&[(".rodata", b"library/core/src/"), (".debug_str", producer.as_bytes())]);
            assert_eq!(Contents::of_elf(&file, file.len() as u64).summary(), expected);
        }
    }

    #[test]
    fn paths_are_complete_only_with_the_debug_information_of_all_crates() {
        let panics = (".rodata", &b"/c/registry/src/i/sha-1-0.9.8-rc.1/src/lib.rs"[..]);
        let (main, unit) = ("src/main.rs/@/app.1", "/c/registry/src/i/sha-1-0.9.8-rc.1/src/lib.rs/@/sha1.1");
        for (strings, expected) in [
            (vec![], "std 1.80.1, ?"),
            (vec!["library/std/src/lib.rs/@/std.1", unit], "std 1.80.1, ?"),
            (vec![main], "app unrecorded, std 1.80.1, ?"),
            (vec![main, unit, "/c/registry/src/i/tiny-1.0.0"], "tiny 1.0.0, app unrecorded, std 1.80.1"),
            (vec![main, unit, "/app/vendor/b/src/lib.rs/@/b.1"], "app unrecorded, std 1.80.1, ?"),
        ] {
            let found = summary(&[panics, (".debug_str", strings.join("\0").as_bytes())]);
            assert_eq!(found, format!("sha-1 0.9.8-rc.1, {expected}"), "{strings:?}");
        }
        let installed = [main, "/c/registry/src/i/app-2.0.0"].join("\0");
        assert_eq!(summary(&[(".debug_str", installed.as_bytes())]), "app 2.0.0, std 1.80.1");
    }

    #[test]
    fn the_record_of_cargo_auditable_is_complete_unless_it_is_damaged() {
        let json = br#"{"packages":[{"name":"a","version":"1.0.0","source":"local","root":true},
            {"name":"cc","version":"1.2.0","source":"crates.io","kind":"build"},
            {"name":"openssl-src","version":"3.0.0","source":"crates.io","kind":"build"}]}"#;
        let mut record = Vec::new();
        flate2::read::ZlibEncoder::new(&json[..], flate2::Compression::fast())
            .read_to_end(&mut record)
            .unwrap();
        assert_eq!(summary(&[(RECORD, &record)]), "a 1.0.0, openssl-src 3.0.0, std 1.80.1");
        assert_eq!(summary(&[(RECORD, &record[..40])]), "std 1.80.1, ?");
    }
}
