//! Runs the commands in the guides. `scripts/try-readme` runs the one of the README.
//!
//! One shell per sequence of pages runs their `sh run` blocks in order, in the project root.

use std::path::{Path, PathBuf};
use std::process::Command;

/// Redefines `sleep` to work on slow machines. It waits until the background program has written a
/// line and two more, so that one is entirely new.
///
/// The program is built already. Building it with other settings would replace it under the other tests.
const PRELUDE: &str = r#"
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
cargo() { [ "$*" = 'build --package suture' ] || command cargo "$@"; }
sleep() {
  local log=/proc/$pid/fd/1 lines
  until [ -f "$log" ]; do kill -0 "$pid"; command sleep 0.01; done
  lines=$(wc -l < "$log")
  until [ "$(wc -l < "$log")" -gt $((lines + 2)) ]; do kill -0 "$pid"; command sleep 0.01; done
}
"#;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..")
}

/// Runs the blocks of these pages in one shell, and returns what it has printed.
fn run(pages: &[&str]) -> String {
    let mut script = PRELUDE.to_owned();
    for page in pages {
        let text = std::fs::read_to_string(root().join(page)).unwrap();
        let blocks: Vec<&str> =
            text.split("```sh run\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
        assert!(!blocks.is_empty(), "{page} has nothing to run");
        script.push_str(&blocks.concat());
    }
    let state = tempfile::tempdir().unwrap();
    let programs = Path::new(env!("CARGO_BIN_EXE_suture")).parent().unwrap();
    let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
    let output = Command::new("bash")
        .args(["-euc", &script])
        .current_dir(root())
        .env("PATH", path)
        // The reader of these pages has not set where cargo builds.
        .env_remove("CARGO_TARGET_DIR")
        .env("TMPDIR", state.path())
        .env("SUTURE_STATE_DIR", state.path())
        .output()
        .unwrap();
    let (said, why) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{pages:?}\n{said}\n{why}");
    said.into_owned()
}

#[test]
fn first_patches_a_governed_release_and_a_fleet() {
    run(&[
        "docs/getting-started.md",
        "docs/guides/build-a-patch.md",
        "docs/guides/governed-release.md",
        "docs/guides/fleet.md",
    ]);
    let greeting = "hello, fixed, still counting: ";
    for (log, fixed) in [
        ("greet.log", greeting),
        ("twice.log", "hello again, fixed, still counting: "),
        ("governed.log", greeting),
        ("govern/greet-1/output", greeting),
        ("govern/greet-2/output", greeting),
        ("tick.log", "tick, fixed: "),
    ] {
        let log = std::fs::read_to_string(root().join("target/first").join(log)).unwrap();
        assert!(log.lines().any(|line| line.starts_with(fixed)), "{log}");
        let numbers: Vec<u64> =
            log.lines().filter_map(|line| line.rsplit(' ').next()?.parse().ok()).collect();
        assert!(numbers.is_sorted() && numbers.len() > 2, "the state is the one from before: {log}");
    }
}

#[test]
fn a_fix_with_a_hook_and_a_shadow_variable() {
    let said = run(&["docs/guides/hooks-and-shadow-variables.md"]);
    let counted = |line: &str| line.strip_prefix("first served ").is_some_and(|count| count != "0");
    assert!(said.lines().any(counted), "{said}");
}
