//! A channel that came through git, an object store or an archive lacks the directories that were
//! empty.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use crate::fixture::{done, sign_all};
use crate::publishing::{LATER, add, prepared, public, publish};
use crate::transcript::run;

fn git(here: &Path, arguments: &[&str]) {
    let line = [&["-c", "user.name=channel", "-c", "user.email=channel@localhost"], arguments].concat();
    let output = Command::new("git").current_dir(here).args(line).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

/// Replaces the channel by a clone of it.
fn clone(here: &Path) {
    git(here, &["init", "--quiet", "channel"]);
    let channel = here.join("channel");
    git(&channel, &["add", "--all"]);
    git(&channel, &["commit", "--quiet", "--message", "The channel"]);
    std::fs::rename(channel, here.join("origin")).unwrap();
    git(here, &["clone", "--quiet", "origin", "channel"]);
    std::fs::remove_dir_all(here.join("origin")).unwrap();
}

#[test]
fn a_clone_of_a_new_channel_is_published_from() {
    let here = prepared("cloned-new", &[]);
    clone(&here);
    assert!(!here.join("channel/embargo").exists());
    done(&here, &["channel", "show", "channel"]);
    sign_all(&here, "fix.bundle");
    add(&here, &["--embargo-until", LATER, "--to-file", "node.pub"]);
    let mode = std::fs::metadata(here.join("channel/embargo")).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o700);
    publish(&here, "cora", &[]).unwrap();
    assert!(public(&here).iter().any(|name| name.contains(".sealed.")));
}

#[test]
fn without_its_content_a_published_channel_takes_nothing_back() {
    let here = prepared("cloned-partly", &[]);
    sign_all(&here, "fix.bundle");
    add(&here, &[]);
    publish(&here, "cora", &[]).unwrap();
    let before = public(&here);
    std::fs::rename(here.join("channel/content"), here.join("elsewhere")).unwrap();
    let output =
        run(&here, &["channel", "publish", "channel", "--key", "cora", "--key", "team", "--trust", "trust"]);
    let told = String::from_utf8_lossy(&output.stderr);
    assert_ne!(output.status.code(), Some(0));
    assert!(told.contains("channel/content") && told.contains("bring it back"), "{told}");
    assert_eq!(public(&here), before);
    std::fs::rename(here.join("elsewhere"), here.join("channel/content")).unwrap();
    publish(&here, "cora", &[]).unwrap();
}
