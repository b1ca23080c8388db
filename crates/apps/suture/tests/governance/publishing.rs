//! Publishing needs the key of a person whom the policy allows, and must leak nothing under
//! embargo.

use std::fs;
use std::path::{Path, PathBuf};

use crate::fixture::{done, open, sign_all};
use crate::patch::{self, json};
use crate::transcript::run;

pub(crate) const LATER: &str = "2999-01-01T00:00:00Z";

/// Sets up all people, an empty channel and a bundle for the case `greet-1`.
pub(crate) fn prepared(name: &str, case: &[&str]) -> PathBuf {
    let here = open(name);
    for key in ["team", "node"] {
        done(&here, &["key", "new", "-o", key, "--no-passphrase", "--comment", key]);
    }
    let new = ["case", "new", "greet-1", "--title", "Greeting reveals the moonstone", "--program", "server"];
    done(&here, &[&new, case].concat());
    patch::delta(&here, "server", "fix", "fixed %d");
    patch::dossier_with(&here, &["fix.delta"], &["--case", "greet-1"]);
    patch::bundle_of_fix(&here);
    let keys =
        "--root-key cora --targets-key cora --patches-key team --snapshot-key team --timestamp-key team";
    let init: Vec<&str> = ["channel", "init", "channel"].into_iter().chain(keys.split(' ')).collect();
    done(&here, &init);
    done(&here, &["channel", "add", "channel", "--policy", "trust"]);
    here
}

/// Publishes with the channel's keys and that of `person`. Returns the message if refused.
pub(crate) fn publish(here: &Path, person: &str, more: &[&str]) -> Result<(), String> {
    let line = ["channel", "publish", "channel", "--key", "cora", "--key", "team", "--trust", "trust"];
    // The commander's key signs for targets; as another person's it must not count as the
    // commander's word.
    let line = [&line[..], &["--key", person], more].concat();
    let output = run(here, &line);
    match output.status.code() {
        Some(0) => Ok(()),
        Some(5) => Err(String::from_utf8(output.stderr).unwrap()),
        code => panic!("{code:?}: {}", String::from_utf8_lossy(&output.stderr)),
    }
}

/// Names of the public files of the channel.
pub(crate) fn public(here: &Path) -> Vec<String> {
    let entries = fs::read_dir(here.join("channel/public/targets")).unwrap();
    entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

pub(crate) fn add(here: &Path, more: &[&str]) {
    done(here, &[&["channel", "add", "channel", "--bundle", "fix.bundle"], more].concat());
}

/// Takes the bundle out of the channel again.
fn take_out(here: &Path) {
    done(here, &["channel", "remove", "channel", "fix.bundle"]);
}

#[test]
fn the_policy_is_asked_before_a_bundle_is_public() {
    let here = prepared("publish-policy", &[]);
    add(&here, &[]);
    let why = publish(&here, "cora", &[]).unwrap_err();
    for rule in ["patch-has-author", "independent-review", "rehearsal-passed"] {
        assert!(why.contains(rule), "{why}");
    }
    assert!(why.contains("published by cora"), "{why}");
    // The message names who can resolve it, since publishing and running have different rules.
    assert!(
        why.contains("independent-review could be given by art, rob, ray") && !why.contains("policy check"),
        "{why}"
    );
    assert_eq!(public(&here), Vec::<String>::new());
    sign_all(&here, "fix.bundle");
    add(&here, &[]);
    publish(&here, "cora", &[]).unwrap();
    assert!(public(&here).iter().any(|name| name.ends_with(".bundle.fix.bundle")));
    // Published bundles are not checked again, so a policy change does not block a refresh.
    fs::remove_file(here.join("fix.bundle.intoto.jsonl")).unwrap();
    publish(&here, "cora", &[]).unwrap();
}

#[test]
fn the_publisher_is_identified_by_key() {
    let here = prepared("publish-who", &[]);
    sign_all(&here, "fix.bundle");
    add(&here, &[]);
    // A machine key belongs to no person.
    let keys = ["channel", "rotate", "channel", "--targets-key", "team", "--key", "cora"];
    done(&here, &keys);
    let output = run(&here, &["channel", "publish", "channel", "--key", "team", "--trust", "trust"]);
    assert_eq!(output.status.code(), Some(5));
    assert!(String::from_utf8_lossy(&output.stderr).contains("belongs to anybody in the trust root"));
    // A reviewer may not publish, an author may.
    let line = ["channel", "publish", "channel", "--key", "team", "--trust", "trust", "--key"];
    let output = run(&here, &[&line[..], &["rob"]].concat());
    assert_eq!(output.status.code(), Some(5));
    let why = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(why.contains("published by rob") && why.contains("no rule permits it"), "{why}");
    assert_eq!(public(&here), Vec::<String>::new());
    done(&here, &[&line[..], &["ann"]].concat());
}

/// The case says until when it is secret; a bundle for it goes out encrypted, or not at all.
#[test]
fn an_embargoed_bundle_is_encrypted() {
    let here = prepared("publish-embargo", &["--embargo-until", LATER]);
    sign_all(&here, "fix.bundle");
    add(&here, &[]);
    let why = publish(&here, "cora", &[]).unwrap_err();
    assert!(why.contains("embargo-is-encrypted"), "{why}");
    // It was never published, so the encrypted bundle replaces it.
    add(&here, &["--embargo-until", LATER, "--to-file", "node.pub"]);
    publish(&here, "cora", &[]).unwrap();
    assert!(public(&here).iter().any(|name| name.contains(".sealed.")));
    // An early reveal violates the policy.
    done(&here, &["channel", "reveal", "channel", "fix.bundle", "--early"]);
    let why = publish(&here, "cora", &[]).unwrap_err();
    assert!(why.contains("embargo-is-encrypted"), "{why}");
}

/// A missing case may be under embargo, so it blocks publication.
#[test]
fn a_missing_case_blocks_publication() {
    let here = prepared("publish-no-case", &["--embargo-until", LATER]);
    sign_all(&here, "fix.bundle");
    add(&here, &[]);
    let why = publish(&here, "cora", &["--cases", "elsewhere"]).unwrap_err();
    assert!(why.contains("`greet-1`") && why.contains("not in `elsewhere`"), "{why}");
    assert!(why.contains("--cases") && why.contains("--without-case"), "{why}");
    // Waiving another bundle's case does not cover this one.
    publish(&here, "cora", &["--cases", "elsewhere", "--without-case", "greet-2"]).unwrap_err();
    // An available case record overrides `--without-case`.
    let why = publish(&here, "cora", &["--without-case", "greet-1"]).unwrap_err();
    assert!(why.contains("embargo-is-encrypted"), "{why}");
    // It can be published encrypted. Only its case lists the terms that would leak it.
    take_out(&here);
    add(&here, &["--embargo-until", LATER, "--to-file", "node.pub"]);
    publish(&here, "cora", &["--cases", "elsewhere"]).unwrap_err();
    assert_eq!(public(&here), Vec::<String>::new());
    publish(&here, "cora", &["--cases", "elsewhere", "--without-case", "greet-1"]).unwrap();
}

/// Without a trust root the policy is skipped, but the embargo and the leak check still apply.
#[test]
fn an_embargo_holds_without_a_trust_root() {
    let here = prepared("publish-no-trust", &["--embargo-until", LATER]);
    add(&here, &[]);
    let line = ["channel", "publish", "channel", "--key", "cora", "--key", "team"];
    let refused = json(&here, 5, &line);
    let why = refused["error"]["why"].as_str().unwrap();
    assert!(why.contains("case is under embargo until") && why.contains(LATER), "{refused}");
    let missing = json(&here, 5, &[&line[..], &["--cases", "elsewhere"]].concat());
    assert!(missing["error"]["why"].as_str().unwrap().contains("not in `elsewhere`"), "{missing}");
    assert_eq!(public(&here), Vec::<String>::new());
    take_out(&here);
    add(&here, &["--embargo-until", LATER, "--to-file", "node.pub"]);
    done(&here, &line);
    fs::create_dir(here.join("trust/policy")).unwrap();
    let rule = "// The greeting reveals the moonstone.\n\
                @id(\"all\")\n@says(\"Everything may run.\")\npermit (principal, action, resource);\n";
    fs::write(here.join("trust/policy/1.cedar"), rule).unwrap();
    done(&here, &["channel", "add", "channel", "--policy", "trust"]);
    let leaking = json(&here, 5, &line);
    assert!(
        leaking["error"]["what"].as_str().unwrap().contains("reveal a bundle under embargo"),
        "{leaking}"
    );
    assert!(!public(&here).iter().any(|name| name.ends_with("policy.1.cedar")));
}

/// Rules that let everything be published end no embargo: the record of the case does.
#[test]
fn an_embargo_holds_whatever_the_rules_say() {
    let here = prepared("publish-lax", &["--embargo-until", LATER]);
    fs::create_dir(here.join("trust/policy")).unwrap();
    let rule = "@id(\"all\")\n@says(\"Everything may run.\")\npermit (principal, action, resource);\n";
    fs::write(here.join("trust/policy/1.cedar"), rule).unwrap();
    add(&here, &[]);
    let why = publish(&here, "cora", &[]).unwrap_err();
    assert!(why.contains("before its embargo ends") && why.contains(LATER), "{why}");
    assert_eq!(public(&here), Vec::<String>::new());
}

/// A bundle that can't be read here can't be approved.
#[test]
fn an_encrypted_bundle_that_is_not_known_is_not_published() {
    let here = prepared("publish-unknown", &[]);
    fs::write(here.join("channel/content").join(format!("sealed.{}", "0".repeat(32))), "age").unwrap();
    let line = ["channel", "publish", "channel", "--key", "cora", "--key", "team", "--trust", "trust"];
    let refused = json(&here, 5, &line);
    assert!(refused["error"]["why"].as_str().unwrap().contains("is not in `embargo`"), "{refused}");
    assert_eq!(public(&here), Vec::<String>::new());
}

/// Files added to the content by hand are reported by path. Symlinks are not followed.
#[test]
fn content_added_by_hand_is_named_by_its_path() {
    let here = prepared("publish-junk", &[]);
    let content = here.join("channel/content");
    let line = ["channel", "publish", "channel", "--key", "cora", "--key", "team", "--trust", "trust"];
    fs::write(content.join("bundle.junk"), "junk").unwrap();
    let refused = json(&here, 2, &line);
    assert!(refused["error"]["what"].as_str().unwrap().contains("`content/bundle.junk`"), "{refused}");
    fs::remove_file(content.join("bundle.junk")).unwrap();
    sign_all(&here, "fix.bundle");
    add(&here, &[]);
    for name in ["bundle.fix.bundle", "policy.root.toml", "bundle.passwd"] {
        let held = fs::read(content.join(name)).ok();
        let _ = fs::remove_file(content.join(name));
        std::os::unix::fs::symlink(here.join("fix.bundle"), content.join(name)).unwrap();
        let refused = json(&here, 2, &line).to_string();
        assert!(
            refused.contains(&format!("content/{name}")) && refused.contains("it is a link"),
            "{refused}"
        );
        fs::remove_file(content.join(name)).unwrap();
        if let Some(held) = held {
            fs::write(content.join(name), held).unwrap();
        }
    }
    assert_eq!(public(&here), Vec::<String>::new());
    publish(&here, "cora", &[]).unwrap();
}

/// During an embargo, unsearchable files such as compressed documents are not published.
#[test]
fn unsearchable_files_wait_for_the_end_of_an_embargo() {
    let here = prepared("publish-closed", &[]);
    sign_all(&here, "fix.bundle");
    fs::write(here.join("notes.gz"), b"\x1f\x8b\x08\0").unwrap();
    patch::delta(&here, "other", "more", "more %d");
    patch::dossier_with(&here, &["more.delta"], &["--case", "greet-1"]);
    let more = ["bundle", "create", "more.delta", "--dossier", "dossier.toml", "--document", "notes.gz"];
    done(&here, &[&more[..], &["-o", "more.bundle"]].concat());
    sign_all(&here, "more.bundle");
    add(&here, &["--embargo-until", LATER, "--to-file", "node.pub"]);
    publish(&here, "cora", &[]).unwrap();
    done(&here, &["channel", "add", "channel", "--bundle", "more.bundle"]);
    let words = ["greeting", "reveals", "moonstone", "check", "count", "greet-1", "check.c"];
    let known: Vec<&str> = words.iter().flat_map(|word| ["--known", word]).collect();
    let why = publish(&here, "cora", &known).unwrap_err();
    assert!(why.contains("notes.gz in it") && why.contains("compressed with gzip"), "{why}");
    assert!(!public(&here).iter().any(|name| name.contains("more.bundle")));
}

/// The title of the case, the name of the bundle and the names of what it changes are looked for in
/// everything that is new.
#[test]
fn nothing_gives_away_what_is_under_embargo() {
    let here = prepared("publish-leak", &[]);
    sign_all(&here, "fix.bundle");
    add(&here, &["--embargo-until", LATER, "--to-file", "node.pub"]);
    publish(&here, "cora", &[]).unwrap();
    fs::create_dir(here.join("trust/policy")).unwrap();
    let rule = "// While the greeting reveals the moonstone, two people look at it.\n\
                @id(\"all\")\n@says(\"Everything may run.\")\npermit (principal, action, resource);\n";
    fs::write(here.join("trust/policy/1.cedar"), rule).unwrap();
    done(&here, &["channel", "add", "channel", "--policy", "trust"]);
    let why = publish(&here, "cora", &[]).unwrap_err();
    assert!(why.contains("reveal a bundle under embargo"), "{why}");
    assert!(why.contains("policy.1.cedar:1") && why.contains("is in the title"), "{why}");
    assert!(!public(&here).iter().any(|name| name.ends_with("policy.1.cedar")));
    // The machines go on refreshing what is public.
    done(&here, &["channel", "refresh", "channel", "--key", "team"]);
    let known = ["greeting", "reveals", "moonstone"].iter().flat_map(|word| ["--known", word]);
    publish(&here, "cora", &known.collect::<Vec<_>>()).unwrap();
    assert!(public(&here).iter().any(|name| name.ends_with("policy.1.cedar")));
}

/// A case whose bundle is not in the channel yet is kept secret if it is named.
#[test]
fn a_case_that_is_named_is_not_given_away_either() {
    let here = prepared("publish-secret", &["--id", "CVE-2026-12345"]);
    fs::create_dir(here.join("trust/policy")).unwrap();
    let rule = "// CVE-2026-12345\n@id(\"all\")\n@says(\"Everything may run.\")\npermit (principal, action, resource);\n";
    fs::write(here.join("trust/policy/1.cedar"), rule).unwrap();
    done(&here, &["channel", "add", "channel", "--policy", "trust"]);
    let why = publish(&here, "cora", &["--secret", "greet-1"]).unwrap_err();
    assert!(why.contains("policy.1.cedar:1: `CVE-2026-12345`"), "{why}");
    let document = json(
        &here,
        5,
        &[
            "channel", "publish", "channel", "--key", "cora", "--key", "team", "--trust", "trust",
            "--secret", "greet-1",
        ],
    );
    assert_eq!(document["error"]["exit"], 5);
    publish(&here, "cora", &[]).unwrap();
}
