//! `suture doctor` on builds and processes that can and can't be patched.

use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::refusals::compile;

const SOURCE: &str = r"
#include <stdio.h>
#include <unistd.h>
static volatile int count;
__attribute__((noipa)) int answer(int n) { return count += n; }
__attribute__((noipa)) void work(void) { for (;;) { answer(1); pause(); } }
__attribute__((constructor)) static void begin(void) { count = 1; }
int main(void) { work(); return 0; }
";

fn doctor(target: &str, exit: i32) -> Value {
    let mut command = Command::new(env!("CARGO_BIN_EXE_suture"));
    let output = command.args(["--json", "doctor", target]).output().unwrap();
    let said = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(exit), "{target}: {said}");
    serde_json::from_str(&said).unwrap()
}

fn codes<'v>(document: &'v Value, list: &str) -> Vec<(&'v str, &'v str)> {
    let entries = document[list].as_array().unwrap().iter();
    entries.map(|one| (one["symbol"].as_str().unwrap(), one["code"].as_str().unwrap())).collect()
}

#[test]
fn a_release_is_ready_or_says_what_it_lacks() {
    let directory = tempfile::tempdir().unwrap();
    let path = |file: &Path| file.to_str().unwrap().to_owned();
    let ready =
        compile(directory.path(), "ready", SOURCE, "gcc -O2 -g -ffunction-sections -Wl,--emit-relocs");
    let document = doctor(&path(&ready), 0);
    assert_eq!((&document["ready"], &document["missing"]), (&true.into(), &Value::Array(Vec::new())));
    let closed = codes(&document, "closed");
    for expected in [("main", "never-returns"), ("work", "never-returns"), ("begin", "init-changed")] {
        assert!(closed.contains(&expected), "{document}");
    }
    assert!(!closed.iter().any(|(name, _)| *name == "answer"), "{document}");
    assert!(document["functions"].as_u64().unwrap() > closed.len() as u64);

    // The same in a process.
    let mut process = Command::new(&ready).stdout(Stdio::null()).spawn().unwrap();
    let document = doctor(&process.id().to_string(), 0);
    process.kill().unwrap();
    process.wait().unwrap();
    assert_eq!(document["process"]["patchable"], true, "{document}");
    assert_eq!(document["file"], path(&ready).as_str());

    let bare = compile(directory.path(), "bare", SOURCE, "gcc -O2");
    let missing = doctor(&path(&bare), 3);
    assert_eq!(codes(&missing, "missing"), [("", "no-relocations"), ("", "no-debug-info")]);
    assert_eq!(missing["ready"], false);
    doctor(&path(&directory.path().join("ready.c")), 2);
}

/// A file that came with a package needs nothing: it can be built again.
#[test]
fn a_program_of_the_distribution_is_ready() {
    let document = doctor("/bin/sleep", 0);
    assert_eq!((&document["package"], &document["ready"]), (&"coreutils".into(), &true.into()), "{document}");
    assert!(codes(&document, "missing").contains(&("", "no-symbols")), "{document}");
}
