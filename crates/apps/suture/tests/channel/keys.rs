//! Role keys in encrypted files and in an ssh-agent.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use crate::agent::Agent;
use crate::fixture::Fixture;

const INIT: &str = "channel init channel --root-key ada.pub --targets-key policy.pub --patches-key team.pub \
                    --snapshot-key machine.pub --timestamp-key machine.pub";

/// Makes the key of `name` anew, encrypted.
fn encrypt(fixture: &Fixture, name: &str, passphrase: &str) {
    fs::remove_file(fixture.path(name)).unwrap();
    fixture.key(name, passphrase);
}

fn variable(path: &Path) -> [(&'static str, &Path); 1] {
    [("SUTURE_PASSPHRASE_FILE", path)]
}

#[test]
fn encrypted_keys_sign() {
    let fixture = Fixture::new();
    encrypt(&fixture, "ada", "correct horse");
    let words = fixture.passphrase("words", "correct horse");
    let other = fixture.passphrase("other", "battery staple");
    fixture.does(&format!("{INIT} --key ada --passphrase-file words"), &[]);
    let sign = "channel rotate channel --key ada";
    let signed = fixture.run_with(sign, &[], &variable(&words));
    assert!(signed.exit == 0 && signed.stdout.contains("it is signed"), "{}", signed.stderr);
    // The file on the command line overrides the one in the environment.
    let signed = fixture.run_with(sign, &["--passphrase-file", "words"], &variable(&other));
    assert_eq!(signed.exit, 0, "{}", signed.stderr);
    let refused = fixture.run_with(sign, &[], &variable(&other));
    assert!(refused.exit == 2 && refused.stderr.contains("not the right one"), "{}", refused.stderr);
    fs::set_permissions(&words, fs::Permissions::from_mode(0o644)).unwrap();
    let refused = fixture.run_with(sign, &[], &variable(&words));
    assert!(refused.exit == 2 && refused.stderr.contains("can be read by others"), "{}", refused.stderr);
}

#[test]
fn keys_of_an_agent_sign_for_every_role() {
    let fixture = Fixture::new();
    let agent = Agent::start();
    for name in ["ada", "policy", "team", "machine"] {
        agent.add(&fixture.path(name));
        fs::remove_file(fixture.path(name)).unwrap();
    }
    let socket: &Path = &agent.socket();
    let with_agent = |line: &str| {
        let outcome = fixture.run_with(line, &[], &[("SSH_AUTH_SOCK", socket)]);
        assert_eq!(outcome.exit, 0, "{line}: {}", outcome.stderr);
        outcome.stdout
    };
    let waits = with_agent(INIT);
    assert!(waits.contains("1 more signature is needed"), "{waits}");
    assert!(with_agent("channel rotate channel --agent ada").contains("it is signed"));
    fixture.does("channel add channel --policy rules", &[]);
    with_agent("channel publish channel --agent policy --agent team --agent machine");
    with_agent("channel refresh channel --agent machine");
    // One operation uses both a key file and the ssh-agent.
    fixture.key("next", "");
    with_agent("channel rotate channel --timestamp-key next.pub --agent ada --key bob");
    with_agent("channel publish channel --agent policy --agent machine --key next");
    fs::copy(fixture.path("channel/public/metadata/1.root.json"), fixture.path("pinned.json")).unwrap();
    let fetched = fixture.fetch(&["--json"]).json();
    assert_eq!((&fetched["versions"]["root"], &fetched["versions"]["timestamp"]), (&2.into(), &3.into()));

    let unknown = fixture.run_with("channel refresh channel --agent bob", &[], &[("SSH_AUTH_SOCK", socket)]);
    assert!(unknown.exit == 2 && unknown.stderr.contains("no Ed25519 key `bob`"), "{}", unknown.stderr);
}

#[test]
fn a_key_that_others_can_read_signs_nothing() {
    let fixture = Fixture::new();
    fs::set_permissions(fixture.path("ada"), fs::Permissions::from_mode(0o640)).unwrap();
    for line in [INIT.replace("ada.pub", "ada"), format!("{INIT} --key ada")] {
        let refused = fixture.run(&line, &[]);
        assert_eq!(refused.exit, 2);
        assert!(refused.stderr.contains("others can read it (mode 0640)"), "{}", refused.stderr);
        assert!(!fixture.path("channel").exists());
    }
}
