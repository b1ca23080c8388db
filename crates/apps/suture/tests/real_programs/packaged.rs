//! A server as the distribution ships it: nothing was prepared, and its package says how it is
//! built.

use std::fs;
use std::io::{Read as _, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde_json::Value;

use crate::program::{Running, connect, free_port};

const SERVER: &str = "/usr/bin/tinyproxy";
const OLD: &str = "Content-Type: text/html\\r\\n";
const NEW: &str = "Content-Type: text/html; charset=utf-8\\r\\n";

/// A patch for the source of the installed version, as a user writes one.
fn fix(cache: &Path, scratch: &Path) -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let fetched =
        Command::new(root.join("scripts/fetch-source")).arg("tinyproxy").arg(cache).output().unwrap();
    assert!(fetched.status.success(), "{}", String::from_utf8_lossy(&fetched.stderr));
    let file = "src/html-error.c";
    let source = fs::read_to_string(cache.join("tinyproxy").join(file)).unwrap();
    assert!(source.contains(OLD));
    for (side, text) in [("a", source.clone()), ("b", source.replace(OLD, NEW))] {
        fs::create_dir_all(scratch.join(side).join("src")).unwrap();
        fs::write(scratch.join(side).join(file), text).unwrap();
    }
    let diff = Command::new("diff").args(["-ru", "a", "b"]).current_dir(scratch).output().unwrap();
    let patch = scratch.join("fix.patch");
    fs::write(&patch, diff.stdout).unwrap();
    patch
}

/// Returns the server's response to a request that it can't serve.
fn answer(port: u16) -> String {
    let mut connection = connect(port);
    connection.write_all(b"GET / HTTP/1.0\r\n\r\n").unwrap();
    let mut said = String::new();
    connection.read_to_string(&mut said).unwrap();
    said
}

fn suture(scratch: &Path, arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_suture"));
    command.arg("--json").args(arguments).env("SUTURE_STATE_DIR", scratch.join("state")).output().unwrap()
}

#[test]
#[ignore = "builds a package twice: make real"]
fn a_stock_server_is_patched_as_it_runs() {
    assert_eq!(fs::metadata("/proc/self").unwrap().uid(), 0, "a package is built by root alone");
    let scratch = tempfile::tempdir().unwrap();
    let here = scratch.path();
    let cache = Path::new(env!("CARGO_TARGET_TMPDIR")).join("packages");
    let patch = fix(&cache, here);
    let port = free_port();
    let configuration = here.join("tinyproxy.conf");
    fs::write(&configuration, format!("Port {port}\nListen 127.0.0.1\nTimeout 60\nMaxClients 20\n")).unwrap();
    let server = Running::server(Command::new(SERVER).arg("-d").arg("-c").arg(&configuration), port);
    let pid = server.pid().to_string();
    let delta = here.join("fix.delta");
    let [patch, delta, cache] = [&patch, &delta, &cache].map(|path| path.to_str().unwrap());

    let of_process = ["build", "--cache", cache, "--pid", &pid, "--patch"];
    let built = suture(here, &[&of_process[..], &[patch, "-o", delta]].concat());
    assert_eq!(built.status.code(), Some(0), "{}", String::from_utf8_lossy(&built.stderr));
    let report: Value = serde_json::from_slice(&built.stdout).unwrap();
    assert_eq!(report["changed"][0]["name"], "send_http_headers", "{report}");
    let package = &report["provenance"]["package"];
    assert_eq!((&package["package"], &package["source"]), (&"tinyproxy-bin".into(), &"tinyproxy".into()));

    let (old, new) = (OLD.replace("\\r\\n", "\r\n"), NEW.replace("\\r\\n", "\r\n"));
    assert!(answer(port).contains(&old));
    for (verb, wanted) in [("apply", &new), ("revert", &old)] {
        let done = suture(here, &[verb, delta, "--pid", &pid]);
        assert_eq!(done.status.code(), Some(0), "{}", String::from_utf8_lossy(&done.stdout));
        assert!(answer(port).contains(wanted), "{verb}");
        // Suture's own changes of memory don't count against the proof.
        let proven = suture(here, &["build", "--cache", cache, "--pid", &pid, "--prepare"]);
        assert_eq!(proven.status.code(), Some(0), "{}", String::from_utf8_lossy(&proven.stdout));
    }

    // A patch that does not apply is reported before building. The package can be given by name
    // too.
    let wrong = here.join("wrong.patch");
    fs::write(&wrong, "--- a/src/none.c\n+++ b/src/none.c\n@@ -1 +1 @@\n-nothing\n+something\n").unwrap();
    let of_package = ["build", "--cache", cache, "--package", "tinyproxy-bin", "--patch"];
    let refused = suture(here, &[&of_package[..], &[wrong.to_str().unwrap()]].concat());
    assert_eq!(refused.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&refused.stdout).contains("does not apply"));
    // The newest version is installed, and no older one is fetched for nothing.
    let refused = suture(here, &["build", "--cache", cache, "--installed", SERVER, "--to", "candidate"]);
    assert_eq!(refused.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&refused.stdout).contains("is the version that runs"));

    // Somebody else changes the first byte of its code, which runs only at the start.
    let maps = fs::read_to_string(format!("/proc/{pid}/maps")).unwrap();
    let code = maps.lines().find(|line| line.contains("r-xp") && line.ends_with(SERVER)).unwrap();
    let address = u64::from_str_radix(code.split('-').next().unwrap(), 16).unwrap();
    let write = format!("set {{char}}{address} = 0xcc");
    assert!(
        Command::new("gdb").args(["-batch", "-p", &pid, "-ex", &write]).output().unwrap().status.success()
    );
    let refused = suture(here, &[&of_process[..], &[patch]].concat());
    assert!(
        String::from_utf8_lossy(&refused.stdout).contains(&format!("differs from the file at {address:#x}"))
    );
}

#[test]
fn a_file_of_no_package() {
    let refused = |arguments: &[&str], why: &str| {
        let output = suture(Path::new("/tmp"), &[&["build", "--patch", "/dev/null"], arguments].concat());
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.code() == Some(2) && said.contains(why), "{arguments:?}: {said}");
    };
    refused(&["--installed", env!("CARGO_BIN_EXE_suture")], "belongs to no package");
    refused(&["--package", "no-such-package"], "is not installed");
    refused(&["--package", "openssh-client"], "/usr/bin/ssh-keygen");
}

/// A file is replaced under a process as an upgrade does it, in a mount namespace of its own.
/// The process has changed its root directory, as many daemons do.
#[test]
fn a_file_replaced_on_disk_is_outdated() {
    const SCRIPT: &str = r#"
cp -r /usr/lib/openssh "$1"
cp /usr/bin/perl "$1/openssh/ssh-pkcs11-helper"
mount --bind "$1/openssh" /usr/lib/openssh
/usr/lib/openssh/ssh-pkcs11-helper -e 'chroot shift; sleep 300' "$1" &
trap 'kill $!' EXIT
until [ "$(readlink /proc/$!/root)" = "$1" ]; do :; done
cp /usr/lib/openssh/ssh-sk-helper "$1/openssh/new"
mv "$1/openssh/new" "$1/openssh/ssh-pkcs11-helper"
"$2" --json ps --outdated --pid $!
"#;
    assert_eq!(
        fs::metadata("/proc/self").unwrap().uid(),
        0,
        "only root can put a file in the place of one of the system"
    );
    let scratch = tempfile::tempdir().unwrap();
    let mut command = Command::new("unshare");
    command.args(["--mount", "bash", "-euc", SCRIPT, "bash"]).arg(scratch.path());
    let output = command.arg(env!("CARGO_BIN_EXE_suture")).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let document: Value = serde_json::from_slice(&output.stdout).unwrap();
    let outdated = &document["processes"][0]["outdated"][0];
    let found = ["path", "package", "replaced"].map(|key| &outdated[key]);
    let wanted = ["/usr/lib/openssh/ssh-pkcs11-helper".into(), "openssh-client".into(), Value::Bool(true)];
    assert_eq!(found, wanted.each_ref(), "{document}");
}
