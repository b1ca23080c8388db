//! Gives a test a network and mounts of its own.

use std::path::Path;
use std::process::Command;

pub(crate) fn shell(here: &Path, script: &str) {
    assert!(
        Command::new("sh").args(["-ec", script]).current_dir(here).status().unwrap().success(),
        "{script}"
    );
}

/// Runs the current test again with a network and mounts of its own. Returns whether this is that run.
pub(crate) fn is_isolated() -> bool {
    const MARK: &str = "SUTURE_TEST_ISOLATED";
    if std::env::var_os(MARK).is_some() {
        shell(Path::new("/"), "ip link set lo up");
        return true;
    }
    assert!(nix::unistd::geteuid().is_root(), "this test needs root");
    let mut again = Command::new("unshare");
    again.args(["--net", "--mount"]).arg(std::env::current_exe().unwrap()).env(MARK, "1");
    let output = again.args(["--exact", std::thread::current().name().unwrap()]).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
    false
}
