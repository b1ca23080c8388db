//! Deltas of jars are built from source, from Debian's packages and from Maven's releases, and come out the same elsewhere.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::patch::json;
use crate::source::{bundle, reproduce, states};

const GATE: &str = "class Gate { static boolean admits(int count) { return count < 100; } }\n";
const FIX: &str = "--- a/Gate.java\n+++ b/Gate.java\n@@ -1 +1 @@\n";
const COMPILE: &str = "javac -J-XX:TieredStopAtLevel=1 -d classes Gate.java && jar -J-XX:TieredStopAtLevel=1 cf gate.jar -C classes .";

fn shell(here: &Path, script: &str) {
    assert!(
        Command::new("sh").args(["-ec", script]).current_dir(here).status().unwrap().success(),
        "{script}"
    );
}

/// A directory with the tree `source`, whose jar is built, and `fix.patch`.
fn project() -> tempfile::TempDir {
    let here = tempfile::tempdir().unwrap();
    fs::create_dir(here.path().join("source")).unwrap();
    fs::write(here.path().join("source/Gate.java"), GATE).unwrap();
    fs::write(here.path().join("fix.patch"), format!("{FIX}-{GATE}+{}", GATE.replace("100", "10"))).unwrap();
    shell(here.path(), &format!("cp -r source built; cd built; {COMPILE}"));
    here
}

fn build(here: &Path, options: &[&str]) -> Value {
    let made = json(here, 0, &[&["build", "-o", "fix.delta"], options].concat());
    fs::write(here.join("fix.delta.json"), made.to_string()).unwrap();
    made
}

#[test]
fn from_a_source_patch() {
    let directory = project();
    let here = directory.path();
    // The manifest of the jar that runs doesn't count.
    shell(here, "cd built; echo 'Built-By: another' > more; jar ufm gate.jar more");
    let options = [
        "--source",
        "source",
        "--patch",
        "fix.patch",
        "--run",
        COMPILE,
        "--artifact",
        "gate.jar",
        "--running",
        "built/gate.jar",
    ];
    assert_eq!(build(here, &options)["changed"][0]["name"], "Gate.admits(int)");
    bundle(here, &["fix"], &["fix.patch"]);
    assert_eq!(states(&reproduce(here, 0, "source", &["--running", "built/gate.jar"])), ["same"]);
    assert!(json(here, 2, &["reproduce", "fix.bundle"]).to_string().contains("--source"));
    shell(here, "cd built; echo other > setting; jar uf gate.jar setting");
    assert!(json(here, 2, &[&["build"], &options[..]].concat()).to_string().contains("setting differs"));
}

#[test]
fn from_two_packages() {
    let directory = project();
    let script = format!(
        r"for version in 1 2; do
            mkdir -p $version/DEBIAN $version/usr/share/java
            printf 'Package: libgate-java\nVersion: %s\nArchitecture: all\nMaintainer: nobody\nDescription: a gate\n' $version > $version/DEBIAN/control
            cp built/gate.jar $version/usr/share/java; cp built/gate.jar $version/usr/share/java/other.jar
            dpkg-deb --root-owner-group --build $version . > /dev/null
            [ $version = 2 ] || (cd built; patch -s -p1 < ../fix.patch; {COMPILE})
          done"
    );
    shell(directory.path(), &script);
    let made = build(directory.path(), &["--package", "libgate-java=1", "--to", "2", "--sources", "."]);
    assert_eq!(
        (&made["changed"][0]["name"], &made["provenance"]["artifact"]),
        (&"Gate.admits(int)".into(), &"/usr/share/java/gate.jar".into())
    );
    json(
        directory.path(),
        2,
        &["build", "--package", "libgate-java=1", "--patch", "fix.patch", "--sources", "."],
    );
}

#[test]
fn from_two_releases_of_maven() {
    const OLD: &str = "io.netty:netty-codec-smtp:4.1.127.Final";
    let directory = project();
    let here = directory.path();
    let made = build(
        here,
        &["--package", OLD, "--to", "4.1.128.Final", "--keep", ".", "--class", "DefaultSmtpRequest"],
    );
    bundle(here, &["fix"], &[]);
    assert_eq!(states(&json(here, 0, &["reproduce", "fix.bundle"])), ["same"]);
    let jar = "netty-codec-smtp-4.1.127.Final.jar";
    fs::rename(here.join(format!("{jar}.old")), here.join(jar)).unwrap();
    assert_eq!(
        build(here, &["--installed", jar, "--to", "4.1.128.Final", "--class", "DefaultSmtpRequest"])["id"],
        made["id"]
    );
    for (options, words) in [
        (["--package", OLD, "--to", "</version>"], "no version of Maven"),
        (["--package", OLD, "--to", "4.1.127.Final"], "the version that runs"),
        (["--installed", "built/gate.jar", "--to", "2"], "GROUP:ARTIFACT:VERSION"),
    ] {
        assert!(
            json(here, 2, &[&["build"], &options[..]].concat()).to_string().contains(words),
            "{options:?}"
        );
    }
}
