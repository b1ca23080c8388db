//! Transcripts of the key and signing commands.

use crate::fixture::{BUNDLE, Fixture};

#[test]
fn the_manual() {
    let fixture = Fixture::open();
    for command in [&["key"][..], &["key", "new"], &["key", "show"], &["sign"], &["statements"]] {
        let arguments = [command, &["--help"]].concat();
        insta::assert_snapshot!(format!("manual_{}", command.join("_")), fixture.transcript(&arguments));
    }
}

/// From no statements to a withdrawn refusal.
#[test]
fn a_story() {
    let fixture = Fixture::open();
    let mut scenario = String::new();
    for line in [
        "key show bob --trust trust",
        "statements fix.delta --trust trust",
        "sign --as author --key alice fix.delta",
        "sign --as reviewer --key bob --comment looks-good fix.delta",
        "statements fix.delta",
        "statements fix.delta --trust trust",
        "sign --as commander --key carol --refuse --reason not-now fix.delta",
        "statements fix.delta --trust trust",
        "sign --as commander --key bob --withdraw fix.delta",
        "sign --as commander --key carol --withdraw fix.delta",
        "sign --as operator --key alice fix.delta",
        "statements fix.delta --trust trust",
    ] {
        scenario += &fixture.transcript(&line.split(' ').collect::<Vec<_>>());
        scenario.push('\n');
    }
    insta::assert_snapshot!(scenario);
}

#[test]
fn mistakes() {
    let fixture = Fixture::open();
    std::fs::write(fixture.path("notes.json"), "[]").unwrap();
    std::fs::write(fixture.path("short.json"), r#"{"result":"PASSED"}"#).unwrap();
    let mut mistakes = String::new();
    for line in [
        "sign --as reviewer fix.delta",
        "sign --as tester --key bob fix.delta",
        "sign --as witness --key bob fix.delta",
        "sign --as author --says approved --key alice fix.delta",
        "sign --as builder --key alice fix.delta",
        "sign --as author --predicate notes.json --key alice fix.delta",
        "sign --as rehearser --predicate notes.json --key alice fix.delta",
        "sign --as rehearser --predicate short.json --key alice fix.delta",
        "sign --as reviewer --key bob --refuse fix.delta",
        "sign --as reviewer --key bob --withdraw --refuse --reason x fix.delta",
        "sign --as reviewer --key bob missing.bundle",
        "sign --as reviewer --key missing fix.delta",
        "sign --as reviewer --key bob.pub fix.delta",
        "sign --as reviewer --key fix.delta fix.delta",
        "sign --as reviewer --agent bob fix.delta",
        "sign --as commander --says committed --key carol fix.delta",
        "statements fix.delta --trust nowhere",
        "statements fix.delta --trust fix.delta",
        "key new -o alice --no-passphrase",
        "key new -o eve",
        "key show fix.delta",
        "key show",
    ] {
        mistakes += &fixture.transcript(&line.split(' ').collect::<Vec<_>>());
        mistakes.push('\n');
    }
    insta::assert_snapshot!(mistakes);
    assert!(!fixture.path("fix.delta.intoto.jsonl").exists(), "nothing was written by mistake");
}

#[test]
fn scripts_see_the_documented_keys() {
    let fixture = Fixture::open();
    let (signed, exit) = fixture.json(&["sign", "--as", "author", "--key", "alice", BUNDLE]);
    assert_eq!((exit, &signed["schema"]), (0, &1.into()));
    let (document, exit) = fixture.json(&["statements", BUNDLE, "--trust", "trust"]);
    assert_eq!((exit, &document["verified"], &document["refused"]), (0, &true.into(), &false.into()));
    assert_eq!(document["digest"], signed["signed"][0]["digest"]);
    let row = &document["statements"][0];
    assert_eq!(
        (&row["principal"], &row["team"], &row["role"]),
        (&"alice".into(), &"core".into(), &"author".into())
    );
    assert_eq!((&row["kind"], &row["counts"], &row["line"]), (&"authored".into(), &true.into(), &1.into()));
    assert_eq!((&row["id"], &row["key"]), (&signed["signed"][0]["id"], &fixture.id("alice").into()));
    let (document, _) = fixture.json(&["key", "show", "alice", "--trust", "trust"]);
    assert_eq!(
        (&document["keys"][0]["id"], &document["keys"][0]["trust"]["state"]),
        (&row["key"], &"valid".into())
    );
}
