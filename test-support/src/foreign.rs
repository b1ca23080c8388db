//! Third-party programs, as `scripts/foreign` installs them.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Installs `packages` once, and returns their directory. The script lists the kinds.
pub fn foreign(kind: &str, packages: &[&str]) -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut command = Command::new(root.join("scripts/foreign"));
    let output = command.arg(kind).args(packages).current_dir(root).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    PathBuf::from(String::from_utf8(output.stdout).unwrap().trim_end())
}

/// Returns a Python interpreter that has `packages`.
pub fn python(packages: &[&str]) -> PathBuf {
    foreign("pypi", packages).join("bin/python")
}

/// Runs a command that must succeed with `input` on its stdin, and returns its stdout.
pub fn pipe(command: &mut Command, input: &str) -> String {
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut stdin = child.stdin.take().unwrap();
    let input = input.to_owned();
    let writer = std::thread::spawn(move || stdin.write_all(input.as_bytes()));
    let output = child.wait_with_output().unwrap();
    let printed = [output.stdout.as_slice(), &output.stderr].map(String::from_utf8_lossy).concat();
    assert!(output.status.success(), "{printed}");
    writer.join().unwrap().unwrap();
    String::from_utf8(output.stdout).unwrap()
}

/// A module of Debian's JDK, such as `java.base`. Other builds have had no such files since Java 24.
pub fn jdk_module(name: &str) -> Vec<u8> {
    let mut homes = std::fs::read_dir("/usr/lib/jvm").into_iter().flatten().flatten();
    homes
        .find_map(|home| std::fs::read(home.path().join(format!("jmods/{name}.jmod"))).ok())
        .expect("a JDK with jmods, which `make setup` installs")
}
