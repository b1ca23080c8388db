//! Files written by earlier versions can still be read. `fixtures/released` has one of each format.

use std::path::Path;
use std::process::{Command, Stdio};

use crate::transcript::{directory, run};

fn done(here: &Path, arguments: &[&str]) -> String {
    let output = run(here, arguments);
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(0), "{arguments:?}: {said}");
    String::from_utf8(output.stdout).unwrap()
}

/// A copy of what was stored, that a test may write to.
fn stored(name: &str) -> std::path::PathBuf {
    let here = directory(name).join("stored");
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../fixtures/released");
    let copied = Command::new("cp").arg("-r").arg(released).arg(&here).status().unwrap();
    assert!(copied.success());
    here
}

#[test]
fn documents_of_the_released_version_open() {
    let here = stored("released-documents");
    assert!(done(&here, &["inspect", "fix.delta"]).contains("greet"));
    assert!(done(&here, &["bundle", "show", "greet.bundle"]).contains("greet-2026-1"));
    let said = done(&here, &["bundle", "verify", "greet.bundle", "--trust", "trust"]);
    assert!(said.contains("reviewed, by rob of security"), "{said}");
    assert!(done(&here, &["policy", "check", "greet.bundle", "--trust", "trust"]).contains("may run"));
    assert!(done(&here, &["case", "show", "greet-2026-1"]).contains("hot-patch"));
    assert!(done(&here, &["case", "list"]).contains("greet-2026-1"));
    done(&here, &["dossier", "render", "dossier.toml", "-o", "papers"]);
    assert!(done(&here, &["channel", "show", "channel"]).contains("bundle.greet.bundle"));
    let log = std::fs::read_to_string(here.join("audit/log.toml")).unwrap();
    let key = log.lines().find_map(|line| line.strip_prefix("vkey = ")).unwrap().trim_matches('"');
    assert!(done(&here, &["audit", "verify", "audit", "--key", key]).contains("all 14 entries"));
}

#[test]
fn a_delta_of_the_released_version_is_applied() {
    let here = stored("released-delta");
    let mut program = Command::new(here.join("greet"));
    let mut process = program.stdout(Stdio::null()).spawn().unwrap();
    let pid = process.id().to_string();
    for verb in [&["apply", "fix.delta"][..], &["toggle", "fix.delta", "off"], &["revert", "fix.delta"]] {
        assert!(done(&here, &[verb, &["--pid", &pid]].concat()).contains("done"), "{verb:?}");
    }
    process.kill().unwrap();
    process.wait().unwrap();
}

#[test]
fn a_stored_update_its_bundle_and_a_delta_of_schema_9_open() {
    let here = stored("released-update");
    for arguments in [&["inspect", "service.update"][..], &["bundle", "show", "service.bundle"]] {
        assert!(done(&here, arguments).contains("build ed176be0abcb → 42b6dc2939a0"));
    }
    assert!(done(&here, &["inspect", "jars.update"]).contains("new gate-1.0.0.jar 1.0.1"));
    assert!(done(&here, &["inspect", "rpms.update"]).contains("new gate 1:1.1-1"));
    assert!(done(&here, &["bundle", "verify", "service.bundle"]).contains("the full update can be used"));
    let delta: serde_json::Value =
        serde_json::from_str(&done(&here, &["--json", "inspect", "converted.delta"])).unwrap();
    assert_eq!(
        (&delta["meta"]["schema"], &delta["meta"]["report"]["converted"][0]),
        (&9.into(), &"limits".into())
    );
    let delta: serde_json::Value =
        serde_json::from_str(&done(&here, &["--json", "inspect", "go.delta"])).unwrap();
    assert_eq!(
        (&delta["meta"]["schema"], &delta["meta"]["go"]["old_code"][0]["name"]),
        (&10.into(), &"main.greet".into())
    );
    let delta: serde_json::Value =
        serde_json::from_str(&done(&here, &["--json", "inspect", "jar.delta"])).unwrap();
    assert_eq!(
        (&delta["meta"]["schema"], &delta["meta"]["jvm"]["hosts"][0]["name"]),
        (&11.into(), &"Gate".into())
    );
    let delta: serde_json::Value =
        serde_json::from_str(&done(&here, &["--json", "inspect", "go-leaf.delta"])).unwrap();
    assert!(delta["meta"]["schema"] == 12 && delta["meta"]["go"]["runtime"]["scheduler"].is_object());
    let shown = done(&here, &["inspect", "startup.delta"]);
    assert!(
        shown.contains("will not be protected") && shown.contains("set_up runs only at startup"),
        "{shown}"
    );
}
