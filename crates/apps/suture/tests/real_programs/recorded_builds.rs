//! A package whose twin needs the recorded build environment, and the ways in which its build can fail.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::{Value, json};

const RECORD: &str = "shipped/greeter_1.0_amd64.buildinfo";

/// The files of `fixtures/package/make-archive`, and a cache with nothing but the base system.
struct Fixture {
    directory: tempfile::TempDir,
    cache: PathBuf,
    /// The tests share the name of the package's build root.
    _lock: fs::File,
}

impl Fixture {
    fn new() -> Self {
        assert_eq!(suture_os::process::effective_uid(), 0, "only root can build a package");
        let cache = Path::new(env!("CARGO_TARGET_TMPDIR")).join("packages");
        let lock = fs::File::create(cache.with_extension("lock")).unwrap();
        lock.lock().unwrap();
        let directory = tempfile::tempdir_in("/tmp").unwrap();
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../fixtures/package/make-archive");
        let made = Command::new(script).current_dir(&directory).output().unwrap();
        assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
        Self { directory, cache, _lock: lock }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn roots(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.cache.join("roots")).into_iter().flatten().flatten();
        let ours = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with("greeter_"));
        ours.map(|entry| entry.path()).filter(|path| path.join("suture").is_dir()).collect()
    }

    /// Runs `suture` through `wrapper`, and returns its exit code and its document.
    fn suture(&self, wrapper: &[&str], arguments: &[&str]) -> (Option<i32>, Value) {
        let mut command = Command::new("env");
        command.args(wrapper).args([env!("CARGO_BIN_EXE_suture"), "--json"]).args(arguments);
        let output = command
            .current_dir(&self.directory)
            .env("SUTURE_STATE_DIR", self.path("state"))
            .output()
            .unwrap();
        (output.status.code(), serde_json::from_slice(&output.stdout).unwrap())
    }

    fn build_through(&self, wrapper: &[&str], more: &[&str]) -> (Option<i32>, Value) {
        let archive = format!("[trusted=yes] file:{} ./", self.path("archive").display());
        let cache = self.cache.to_str().unwrap();
        let build = [
            "build",
            "--package",
            "greeter=1.0",
            "--sources",
            "shipped",
            "--archive",
            &archive,
            "--cache",
            cache,
        ];
        self.suture(wrapper, &[&build, more].concat())
    }

    fn build(&self, more: &[&str]) -> Value {
        let (exit, document) = self.build_through(&[], more);
        assert_eq!(exit, Some(0), "{document}");
        document
    }

    fn refused(&self, more: &[&str], exit: i32, why: &str) {
        assert_refused(&self.build_through(&[], more), exit, why);
    }

    /// Writes `fix.patch`, which lets the build run a shell command first.
    fn patch_running(&self, command: &str) {
        fs::write(
            self.path("fix.patch"),
            format!("--- a/debian/before\n+++ b/debian/before\n@@ -0,0 +1 @@\n+{command}\n"),
        )
        .unwrap();
    }
}

impl Drop for Fixture {
    fn drop(&mut self) {
        self.roots().into_iter().for_each(|root| fs::remove_dir_all(root).unwrap());
    }
}

fn assert_refused((exit, document): &(Option<i32>, Value), wanted: i32, why: &str) {
    assert!(
        *exit == Some(wanted) && document["error"].to_string().contains(why),
        "{why}: {exit:?} {document}"
    );
}

#[test]
fn an_update_is_built_in_the_recorded_environment_and_goes_live() {
    let fixture = Fixture::new();
    assert_eq!(fixture.build(&["--prepare"])["package"]["version"], "1.0");
    let report = fixture.build(&["--to", "1.1", "-o", "fix.delta"]);
    let library = json!([{ "package": "greeter", "file": "/usr/lib/libgreeter.so" }]);
    assert_eq!(report["provenance"]["package"]["also_changed"], library);

    let mut command = Command::new(fixture.path("greeter-1.0/debian/tmp/usr/bin/greeter"));
    let mut shipped = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut answers = BufReader::new(shipped.stdout.take().unwrap()).lines();
    for (verb, wanted) in [("apply", "hello 1.1"), ("revert", "hello 1.0")] {
        let (exit, document) = fixture.suture(&[], &[verb, "fix.delta", "--pid", &shipped.id().to_string()]);
        assert_eq!(exit, Some(0), "{document}");
        shipped.stdin.as_ref().unwrap().write_all(b"\n").unwrap();
        assert_eq!(answers.next().unwrap().unwrap(), wanted);
    }
    assert!(shipped.wait().unwrap().success());

    fixture.refused(
        &["--to", "1.1", "--installed", "/usr/lib/libgreeter.so"],
        2,
        "without debug information",
    );
    fixture.refused(&["--to", "9.9"], 2, "the source of greeter 9.9 is not available");
    fixture.refused(&["--to", "../1"], 2, "not a version number");
    fixture.refused(&["--prepare", "--archive", "nowhere"], 2, "names no archive");
    fixture.refused(
        &["--prepare", "--buildinfo", "archive/greeter_1.0.dsc"],
        2,
        "no field Installed-Build-Depends",
    );
    fixture.patch_running("echo out of order; exit 1");
    fixture.refused(&["--patch", "fix.patch"], 1, "out of order");
    fixture.patch_running("sleep 1000");
    fixture.refused(&["--patch", "fix.patch", "--timeout", "1s"], 1, "--timeout");
    fixture.patch_running("true");
    fixture.refused(&["--patch", "fix.patch"], 2, "no other program or library either");
    let nobody = ["setpriv", "--reuid=65534", "--inh-caps=+dac_override", "--ambient-caps=+dac_override"];
    assert_refused(&fixture.build_through(&nobody, &["--prepare"]), 2, "sudo");
    assert_refused(&fixture.build_through(&["unshare", "--net"], &["--to", "1.2"]), 1, "can't be reached");
}

#[test]
#[ignore = "makes five build roots; `make real` runs it"]
fn missing_ingredients_are_named() {
    let fixture = Fixture::new();
    let rename = |from: &str, to: &str| fs::rename(fixture.path(from), fixture.path(to)).unwrap();
    rename(RECORD, "record");
    rename("archive/libmotto-dev_2_all.deb", "newer");
    fixture.refused(&["--prepare"], 1, "build dependencies can't be installed");
    rename("newer", "archive/libmotto-dev_2_all.deb");

    fs::copy(fixture.path("archive/greeter_1.0.dsc"), fixture.path("shipped/greeter_1.0.dsc")).unwrap();
    let source = |version: &str| {
        fs::copy(
            fixture.path(&format!("archive/greeter_{version}.tar.xz")),
            fixture.path("shipped/greeter_1.0.tar.xz"),
        )
        .unwrap()
    };
    source("1.1");
    fixture.refused(&["--prepare"], 2, "another digest");
    assert_eq!(fixture.roots(), Vec::<PathBuf>::new());
    source("1.0");

    fixture.refused(&["--prepare"], 2, ".rodata: `built_at`, `motto`");
    fixture.refused(&["--prepare", "--accept", "motto"], 2, "--buildinfo");
    let accepted = fixture.build(&["--prepare", "--accept", "motto", "--accept", "built_at"]);
    assert_eq!(accepted["package"]["accepted"], json!(["motto", "built_at"]));

    rename("shipped/libmotto-dev_1_all.deb", "older");
    fixture.refused(&["--prepare", "--buildinfo", "record"], 2, "libmotto-dev=1");
    rename("older", "shipped/libmotto-dev_1_all.deb");
    fixture.build(&["--prepare", "--buildinfo", "record"]);
}
