//! Identifies files in invented systems.

use std::fs;

use suture_fleet_api::software::Packager;

use super::*;

fn system() -> tempfile::TempDir {
    let root = tempfile::tempdir().unwrap();
    let status = "Package: served\nArchitecture: amd64\nSource: serve (1.0-2)\nVersion: 1.0-2+b1\n\
                      Conffiles:\n /etc/init.d/served cc\n";
    for (path, text) in [
        ("lib/dpkg/status", status),
        ("lib/dpkg/info/served.list", "/.\n/usr\n/bin/served\n/bin/unsummed\n/etc/init.d/served\n"),
        ("lib/dpkg/info/served.md5sums", "bb  sbin/served\naa  bin/served\n"),
        ("lib/dpkg/diversions", "/bin/served\n/bin/served.distrib\n:\n"),
        ("log/dpkg.log.1", "1970-01-01 00:00:10 upgrade served:amd64 1.0-1 1.0-2+b1\n"),
    ] {
        let path = root.path().join("var").join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    root
}

fn system_with(files: &[(&str, &str)]) -> tempfile::TempDir {
    let root = tempfile::tempdir().unwrap();
    for (path, text) in files {
        let path = root.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    root
}

/// `None` if no package lists the file.
fn attributed(
    database: &Database,
    path: &str,
    (algorithm, digest): (Algorithm, &str),
    replaced: Option<Replaced>,
) -> Option<LoadedFile> {
    let mut file = LoadedFile { path: path.to_owned(), ..LoadedFile::default() };
    let digest = &mut |asked| (asked == algorithm).then(|| digest.to_owned());
    Installation { database, digest, replaced }.attribute(&mut file).then_some(file)
}

#[test]
fn a_version_belongs_to_content() {
    let root = system();
    let database = Database::read(root.path());
    let removed = |at| Some(Replaced::At { at, modified: 0 });
    let current = r#"1.0-2+b1 Some("1.0-2") None"#;
    for (path, digest, replaced, expected) in [
        ("/usr/bin/served", "aa", None, current),
        ("/usr/bin/served", "aa", removed(10), current),
        ("/usr/bin/served.distrib", "aa", None, current),
        ("/jail/bin/served", "aa", None, current),
        ("/etc/init.d/served", "cc", None, current),
        ("/usr/bin/served", "bb", removed(10), r#"1.0-1 None Some("1.0-2+b1")"#),
        ("/usr/bin/served", "bb", removed(20), "unverified"),
        ("/usr/bin/served", "bb", None, "unverified"),
        ("/usr/bin/unsummed", "aa", None, "unverified"),
        ("/jail/bin/served", "bb", removed(10), "unpackaged"),
    ] {
        let found = match attributed(&database, path, (Algorithm::Md5, digest), replaced) {
            Some(file) if file.gaps.is_empty() => {
                format!("{} {:?} {:?}", file.components[0].version, file.source_version, file.replaced_by)
            }
            Some(_) => "unverified".to_owned(),
            None => "unpackaged".to_owned(),
        };
        assert_eq!(found, expected, "{path} {digest} {replaced:?}");
    }
}

#[test]
fn a_link_of_a_container_does_not_reach_the_packages_of_the_machine() {
    let (machine, container) = (system(), system_with(&[("etc/os-release", "ID=debian\nVERSION_ID=12")]));
    std::os::unix::fs::symlink(machine.path().join("var"), container.path().join("var")).unwrap();
    assert!(Database::read(machine.path()).owner("/bin/served").is_some());
    assert_eq!(Database::read(container.path()).owner("/bin/served"), None);
}

#[test]
fn apk_has_four_ways_to_write_a_digest() {
    let (sha1, sha256) = ((Algorithm::Sha1, &*"00".repeat(20)), (Algorithm::Sha256, &*"00".repeat(32)));
    let short = format!("Z:Q1{}=", "A".repeat(27));
    for (flags, recorded, digest, is_verified) in [
        ("", short.clone(), sha1, true),
        ("", short.clone(), (Algorithm::Sha1, &*"01".repeat(20)), false),
        ("f:S\n", short.clone(), sha256, true),
        ("", format!("{short}{}", "A".repeat(16)), sha256, true),
        ("", format!("Z:Q2{}=", "A".repeat(43)), sha256, true),
        ("", format!("Z:X1{}", sha1.1), sha1, true),
        ("", "Z:Q1".to_owned(), sha1, false),
        ("", format!("R:other\n{short}"), sha1, false),
    ] {
        let installed = format!(
            "P:a\nV:1-r0\n\nP:libb\nV:2.0-r1\no:b\nc:12ab\n{flags}F:usr\nF:usr/lib\nR:libb.so.2\na:0:0:755\n{recorded}\n\n"
        );
        let root = system_with(&[("lib/apk/db/installed", &installed)]);
        let file = attributed(&Database::read(root.path()), "/usr/lib/libb.so.2", digest, None).unwrap();
        let found = file.package().map(|own| (own.ecosystem, &*own.name, &*own.source, &*own.version));
        assert_eq!(found, is_verified.then_some((Ecosystem::Apk, "libb", "b", "2.0-r1")), "{recorded}");
        assert_eq!((file.gaps.is_empty(), file.packager), (is_verified, None));
    }
}

#[test]
fn a_distroless_image_has_one_file_for_each_package() {
    let digest = "ab".repeat(16);
    let root = system_with(&[
        ("usr/lib/os-release", "ID=\"debian\"\nVERSION_ID=\"13\"\n"),
        (
            "var/lib/dpkg/status.d/libb2",
            "Package: libb2\nSource: b\nVersion: 2-1\nMaintainer: <b@example.org>\n",
        ),
        ("var/lib/dpkg/status.d/libb2.md5sums", &format!("{digest}  lib/libb.so.2\n")),
    ]);
    let database = Database::read(root.path());
    let file = attributed(&database, "/usr/lib/libb.so.2", (Algorithm::Md5, &digest), None).unwrap();
    assert_eq!((&*database.release, &*file.components[0].source), ("trixie", "b"));
    assert_eq!(file.packager, Some(Packager::Unknown));
}

#[test]
fn an_rpm_database_that_computes_its_rows_is_a_gap() {
    for (schema, why) in [
        (
            "CREATE VIEW Packages AS WITH RECURSIVE r(blob) AS (SELECT 1 UNION ALL SELECT 1 FROM r) SELECT * FROM r",
            "no table of packages",
        ),
        ("CREATE TABLE Packages (hnum, blob AS (zeroblob(hnum)))", "computed columns"),
        (
            "CREATE TABLE Packages (blob); INSERT INTO Packages VALUES (x'ffffffffffffffff')",
            "header of a package is damaged",
        ),
    ] {
        let root = system_with(&[(rpm::SQLITE[1], "")]);
        rusqlite::Connection::open(root.path().join(rpm::SQLITE[1])).unwrap().execute_batch(schema).unwrap();
        let reason = Database::read(root.path()).gap().unwrap().reason;
        assert!(reason.contains(why), "{reason}");
    }
}
