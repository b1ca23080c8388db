//! Independent verification of the log. `auditor.py` follows the specifications and shares no code
//! with Suture. It uses `cryptography` for Ed25519 and `rfc8785` for canonical JSON.

use std::path::Path;
use std::process::{Command, Output};

use suture_test_support::python;

use crate::support::LogFixture;

const PACKAGES: [&str; 2] = ["cryptography==51.0.1", "rfc8785==0.1.4"];

fn auditor(place: &LogFixture, arguments: &[&str]) -> Output {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/log/auditor.py");
    Command::new(python(&PACKAGES))
        .arg(script)
        .args(arguments)
        .current_dir(&place.directory)
        .output()
        .unwrap()
}

fn agrees(place: &LogFixture, arguments: &[&str]) -> String {
    let output = auditor(place, arguments);
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn an_auditor_who_knows_only_the_specifications_agrees() {
    let place = LogFixture::with_log("foreign");
    place.acts(3);
    std::fs::copy(place.path("log/public/checkpoint"), place.path("kept")).unwrap();
    place.acts(6);
    place.make_key("w");
    let witness = place.json(&[
        "audit",
        "witness",
        "--json",
        "--log-key",
        &place.vkey,
        "--key",
        "w",
        "--name",
        "witness.example/w",
        "--state",
        "w.state",
    ]);
    let witness = witness["vkey"].as_str().unwrap();
    let key = place.vkey.as_str();
    assert_eq!(agrees(&place, &["tiles", "log/public", key, witness]), "10 entries, 1 witness\n");
    place.done(&["audit", "export", "-o", "log.export"]);
    assert_eq!(agrees(&place, &["export", "log.export", key]), "10 entries\n");
    for entry in ["0", "4", "9"] {
        place.done(&["audit", "prove", entry, "-o", "entry.tlog-proof"]);
        assert_eq!(agrees(&place, &["proof", "entry.tlog-proof", key, witness]), format!("entry {entry}\n"));
    }
    place.done(&["audit", "consistency", "kept", "-o", "on.proof"]);
    assert_eq!(agrees(&place, &["consistency", "on.proof", "kept", key]), "4 to 10\n");

    // Control: the auditor rejects a forged export too.
    place.write("forged.export", &place.read("log.export").replacen("\"refused\"", "\"done\"", 1));
    assert!(!auditor(&place, &["export", "forged.export", key]).status.success());
    place.write("forged.proof", &place.read("entry.tlog-proof").replace("index 9", "index 8"));
    assert!(!auditor(&place, &["proof", "forged.proof", key, witness]).status.success());
}
