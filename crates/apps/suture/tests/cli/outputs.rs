//! An output file replaces only a file of the same kind.

use std::path::Path;

use crate::builds::{delta, pair};
use crate::transcript::{directory, run};

fn diff(here: &Path, output: &str, more: &[&str]) -> (Option<i32>, String) {
    let command = ["diff", "--old", "old", "--new", "new", "-o", output];
    let output = run(here, &[&command[..], more].concat());
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
fn nothing_but_a_delta_is_overwritten_by_one() {
    let here = directory("outputs");
    pair(&here);
    std::fs::write(here.join("fix.patch"), "--- a/check.c\n+++ b/check.c\n").unwrap();
    std::os::unix::fs::symlink("check.c", here.join("link")).unwrap();
    std::fs::hard_link(here.join("old"), here.join("running")).unwrap();
    for file in ["old", "new", "check.c", "fix.patch", "link", "running"] {
        let before = std::fs::read(here.join(file)).unwrap();
        let (exit, said) = diff(&here, file, &[]);
        assert_eq!(exit, Some(2), "{file}: {said}");
        assert!(said.contains(file) && said.contains("is not overwritten"), "{said}");
        assert!(std::fs::read(here.join(file)).unwrap() == before, "{file} is as it was");
    }
    // An empty file or an earlier delta may be overwritten.
    std::fs::write(here.join("fix.delta"), "").unwrap();
    for _ in 0..2 {
        assert_eq!(diff(&here, "fix.delta", &[]).0, Some(0));
    }
    let (exit, said) = diff(&here, "missing/fix.delta", &[]);
    assert!(exit == Some(1) && said.contains("does not exist"), "{said}");
}

/// A base patch is a delta too, but it is still needed.
#[test]
fn an_input_file_is_not_overwritten() {
    let here = directory("outputs-on");
    let fix = delta(&here);
    let (exit, said) = diff(&here, &fix, &["--on", &fix]);
    assert!(exit == Some(2) && said.contains("the command reads it"), "{said}");
}
