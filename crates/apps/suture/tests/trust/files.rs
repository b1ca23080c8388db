//! Statements files and trust roots on disk: rejected statements, and atomic, lossless updates.

use std::os::unix::fs::PermissionsExt as _;

use crate::fixture::{BUNDLE, Fixture};

const STATEMENTS: &str = "fix.delta.intoto.jsonl";

fn sign(fixture: &Fixture, role: &str, key: &str) {
    fixture.done(&["sign", "--as", role, "--key", key, BUNDLE]);
}

fn refused(fixture: &Fixture, file: &str, code: &str) {
    assert_eq!(fixture.rejected(file), (vec![code.to_owned()], 5));
}

#[test]
fn each_rejection_exits_with_five() {
    let fixture = Fixture::open();
    sign(&fixture, "operator", "dave");
    assert_eq!(fixture.rejected(BUNDLE), (vec![], 0));

    // A statement of another bundle, and a bundle that was changed after it was signed.
    std::fs::write(fixture.path("other.delta"), "another\n").unwrap();
    std::fs::copy(fixture.path(STATEMENTS), fixture.path("other.delta.intoto.jsonl")).unwrap();
    refused(&fixture, "other.delta", "another-subject");
    std::fs::write(fixture.path(BUNDLE), "the bundle, changed\n").unwrap();
    refused(&fixture, BUNDLE, "another-subject");
    std::fs::write(fixture.path(BUNDLE), "the bundle\n").unwrap();

    let (from, until) = ("2020-01-01T00:00:00Z", "2099-01-01T00:00:00Z");
    fixture.trust(from, until, "revoked = { at = 2021-01-01T00:00:00Z, reason = \"lost\" }");
    refused(&fixture, BUNDLE, "key-revoked");
    fixture.trust(from, "2020-02-01T00:00:00Z", "");
    refused(&fixture, BUNDLE, "key-expired");
    fixture.trust("2098-01-01T00:00:00Z", until, "");
    refused(&fixture, BUNDLE, "key-not-yet-valid");
    std::fs::write(fixture.path("trust/root.toml"), "schema = 1\n").unwrap();
    // An untrusted signer's statement proves nothing and blocks nothing.
    assert_eq!(fixture.rejected(BUNDLE), (vec!["unknown-key".to_owned()], 0));
    fixture.trust(from, until, "");

    let line = std::fs::read_to_string(fixture.path(STATEMENTS)).unwrap();
    std::fs::write(fixture.path(STATEMENTS), line.repeat(2)).unwrap();
    refused(&fixture, BUNDLE, "duplicate");
    std::fs::write(fixture.path(STATEMENTS), line.replace("\"sig\":\"", "\"sig\":\"AAAA")).unwrap();
    refused(&fixture, BUNDLE, "wrong-key-type");
    std::fs::write(fixture.path(STATEMENTS), line.replace("vnd.in-toto+json", "json")).unwrap();
    refused(&fixture, BUNDLE, "bad-signature");
}

/// Existing lines are preserved, and malformed ones are reported.
#[test]
fn nothing_of_a_file_is_lost() {
    let fixture = Fixture::open();
    let path = fixture.path(STATEMENTS);
    std::fs::write(&path, "{\"from\": \"another tool\"}").unwrap();
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o640)).unwrap();
    sign(&fixture, "author", "alice");
    sign(&fixture, "reviewer", "bob");
    let text = std::fs::read_to_string(&path).unwrap();
    let lines: Vec<_> = text.lines().collect();
    assert_eq!((lines.len(), lines[0]), (3, "{\"from\": \"another tool\"}"));
    assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o640);
    let (document, exit) = fixture.json(&["statements", BUNDLE, "--trust", "trust"]);
    assert_eq!((exit, &document["unread"][0]["line"]), (5, &1.into()));
    assert_eq!(document["statements"].as_array().unwrap().len(), 2);
}

/// A link stays a link.
#[test]
fn statements_go_where_a_link_leads() {
    let fixture = Fixture::open();
    std::fs::create_dir(fixture.path("elsewhere")).unwrap();
    std::fs::write(fixture.path("elsewhere/kept.jsonl"), "").unwrap();
    std::os::unix::fs::symlink("elsewhere/kept.jsonl", fixture.path(STATEMENTS)).unwrap();
    sign(&fixture, "author", "alice");
    assert!(fixture.path(STATEMENTS).is_symlink());
    assert_eq!(std::fs::read_to_string(fixture.path("elsewhere/kept.jsonl")).unwrap().lines().count(), 1);
}

/// Many people sign at once, each with a program of its own.
#[test]
fn concurrent_signers_lose_no_statement() {
    const EACH: usize = 8;
    let fixture = Fixture::open();
    let people = [("author", "alice"), ("reviewer", "bob"), ("commander", "carol")];
    let comments: Vec<String> = (0..EACH).map(|number| number.to_string()).collect();
    let sign = |(role, key): (&str, &str), comment: &str| {
        fixture.suture(&["sign", "--as", role, "--key", key, "--comment", comment, BUNDLE]).spawn().unwrap()
    };
    let signing = people.into_iter().flat_map(|who| comments.iter().map(move |comment| (who, comment)));
    let running: Vec<_> = signing.map(|(who, comment)| sign(who, comment)).collect();
    for mut child in running {
        assert!(child.wait().unwrap().success());
    }
    let (document, exit) = fixture.json(&["statements", BUNDLE, "--trust", "trust"]);
    assert_eq!((exit, document["statements"].as_array().unwrap().len()), (0, people.len() * EACH));
}

/// Where nothing can be written, the old file stays, and nothing is left lying about.
#[test]
fn a_file_that_can_not_be_written() {
    let fixture = Fixture::open();
    sign(&fixture, "author", "alice");
    let before = std::fs::read(fixture.path(STATEMENTS)).unwrap();
    let entries = |fixture: &Fixture| std::fs::read_dir(fixture.here()).unwrap().count();
    let count = entries(&fixture);
    // No file may grow beyond one block: the new one is cut off, and so never takes the old one's
    // place.
    let mut command = std::process::Command::new("sh");
    command.args(["-c", "trap '' XFSZ; ulimit -f 1; exec \"$0\" \"$@\"", env!("CARGO_BIN_EXE_suture")]);
    command.args(["sign", "--as", "author", "--key", "alice", "--comment", &"x".repeat(2000), BUNDLE]);
    let output = command.current_dir(fixture.here()).output().unwrap();
    assert_eq!(output.status.code(), Some(1), "{}", String::from_utf8_lossy(&output.stderr));
    assert_eq!(std::fs::read(fixture.path(STATEMENTS)).unwrap(), before);
    assert_eq!(entries(&fixture), count);
}

#[test]
fn a_file_that_is_too_long() {
    let fixture = Fixture::open();
    let file = std::fs::File::create(fixture.path(STATEMENTS)).unwrap();
    file.set_len(10 << 30).unwrap();
    let rows = [
        (&["statements", BUNDLE][..], 2, "longer than 62 MiB"),
        (&["statements", BUNDLE, "--trust", "trust"], 5, "10737418240 bytes long"),
        (&["statements", BUNDLE, "--trust", "trust", "--prune"], 2, "longer than 1024 MiB"),
        (&["sign", "--as", "author", "--key", "alice", BUNDLE], 2, "longer than 64 MiB"),
    ];
    for (arguments, exit, why) in rows {
        let output = fixture.run(arguments);
        let told = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(exit), "{told}");
        assert!(told.contains(why), "{told}");
    }
}

/// A file that somebody has named must be there.
#[test]
fn a_file_that_is_named_and_is_not_there() {
    let fixture = Fixture::open();
    let digest = "0".repeat(64);
    let rows = [
        &["statements", BUNDLE, "--statements", "nope.jsonl"][..],
        &["statements", BUNDLE, "--statements", "nope.jsonl", "--trust", "trust", "--prune"],
        &["statements", "--digest", &digest, "--statements", "nope.jsonl", "--trust", "trust"],
        &["sign", "--as", "author", "--key", "alice", "--withdraw", "--statements", "nope.jsonl", BUNDLE],
    ];
    for arguments in rows {
        let output = fixture.run(arguments);
        let told = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{arguments:?}: {told}");
        assert!(told.contains("there is no statements file `nope.jsonl`"), "{told}");
    }
    assert!(!fixture.path("nope.jsonl").exists());
    // A missing default file means that nobody has signed yet, which is reported.
    let (told, exit) = fixture.json(&["statements", BUNDLE, "--trust", "trust"]);
    assert_eq!((exit, &told["absent"]), (0, &format!("there is no statements file `{STATEMENTS}`").into()));
}

/// Any number of untrusted lines leaves trusted signers able to sign and be counted. The lines can
/// be removed.
#[test]
fn untrusted_lines_do_not_crowd_out_trusted_ones() {
    let fixture = Fixture::open();
    fixture.done(&["key", "new", "-o", "eve", "--no-passphrase"]);
    sign(&fixture, "operator", "eve");
    let stranger = std::fs::read_to_string(fixture.path(STATEMENTS)).unwrap();
    let unnamed = stranger.replace(&fixture.id("eve"), "");
    assert_ne!(unnamed, stranger);
    std::fs::write(fixture.path(STATEMENTS), stranger.repeat(3000)).unwrap();
    sign(&fixture, "author", "alice");
    fixture.done(&["sign", "--as", "operator", "--key", "dave", "--refuse", "--reason", "no", BUNDLE]);
    let asked = ["statements", BUNDLE, "--trust", "trust"];
    let (told, exit) = fixture.json(&asked);
    assert_eq!((exit, &told["refused"], &told["left_out"]), (5, &true.into(), &3000.into()));
    let lines: Vec<_> =
        told["statements"].as_array().unwrap().iter().map(|row| row["line"].as_u64()).collect();
    assert_eq!(lines, [Some(3001), Some(3002)]);

    // Lines without a key id may be from a trusted signer until they are checked.
    let own: Vec<String> = std::fs::read_to_string(fixture.path(STATEMENTS))
        .unwrap()
        .lines()
        .skip(3000)
        .map(str::to_owned)
        .collect();
    let damaged = "this was a refusal once";
    let text = format!("{}{}\n{damaged}\n{}\n{stranger}", unnamed.repeat(1025), own[0], own[1]);
    std::fs::write(fixture.path(STATEMENTS), text).unwrap();
    let output = fixture.run(&asked);
    let why = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(5), "{why}");
    assert!(why.contains("more than 1024 statements that may count") && why.contains("--prune"), "{why}");
    let (told, exit) = fixture.json(&[&asked[..], &["--prune"]].concat());
    assert_eq!((exit, &told["pruned"], &told["left_out"]), (5, &1026.into(), &0.into()));
    let left = std::fs::read_to_string(fixture.path(STATEMENTS)).unwrap();
    assert_eq!(left, format!("{}\n{damaged}\n{}\n", own[0], own[1]), "what may have counted stays");
}

/// Untrusted signers fill the file to its size limit. Either a refusal still fits, or no decision
/// is made.
#[test]
fn a_full_file_keeps_no_refusal_out() {
    let fixture = Fixture::open();
    let fill = |mebibytes: usize| {
        let line = format!("{}\n", " ".repeat((1 << 20) - 1));
        std::fs::write(fixture.path(STATEMENTS), line.repeat(mebibytes)).unwrap();
    };
    let refuse = ["sign", "--as", "operator", "--key", "dave", "--refuse", "--reason", "no", BUNDLE];
    let asked = ["statements", BUNDLE, "--trust", "trust"];
    fill(62);
    assert_eq!(fixture.run(&asked).status.code(), Some(0));
    fixture.done(&refuse);
    assert_eq!(fixture.run(&asked).status.code(), Some(5), "what can't be decided on is not let through");
    fill(64);
    let output = fixture.run(&refuse);
    let told = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{told}");
    assert!(told.contains("is full") && told.contains("--prune"), "{told}");
    assert_eq!(fixture.run(&asked).status.code(), Some(5));
}

/// An advisory is committed to before it is published; committing twice keeps the salt.
#[test]
fn an_advisory_is_committed_to() {
    let fixture = Fixture::open();
    std::fs::write(fixture.path("advisory.json"), "{\"title\":\"a hole\"}\n").unwrap();
    let commit =
        ["sign", "--as", "commander", "--says", "committed", "--advisory", "advisory.json", "--key", "carol"];
    fixture.done(&[&commit[..], &[BUNDLE]].concat());
    let salt = std::fs::read(fixture.path("advisory.json.salt")).unwrap();
    assert_eq!(fixture.path("advisory.json.salt").metadata().unwrap().permissions().mode() & 0o777, 0o600);
    fixture.done(&[&commit[..], &["--statements", "second.jsonl", BUNDLE]].concat());
    assert_eq!(std::fs::read(fixture.path("advisory.json.salt")).unwrap(), salt);

    let published = std::fs::read_to_string(fixture.path(STATEMENTS)).unwrap();
    assert!(!published.contains(String::from_utf8(salt).unwrap().trim()));
    let ask = ["statements", BUNDLE, "--trust", "trust", "--advisory", "advisory.json"];
    let (document, exit) = fixture.json(&ask);
    assert_eq!((exit, &document["advisory"]["committed_by"]), (0, &"carol".into()));
    // A reader of the published advisory has the salt and the statement, but no bundle.
    let digest = document["digest"].as_str().unwrap();
    let reader = ["statements", "--digest", digest, "--statements", STATEMENTS];
    let told = fixture.json(&[&reader[..], &ask[2..]].concat());
    assert_eq!((told.1, &told.0["advisory"]["committed_by"]), (0, &"carol".into()));
    std::fs::write(fixture.path("advisory.json"), "{\"title\":\"another hole\"}\n").unwrap();
    let (document, exit) = fixture.json(&ask);
    assert_eq!((exit, &document["advisory"]["committed_by"]), (5, &serde_json::Value::Null));
}

/// A refusal that another key of the same person has signed is withdrawn by its id.
#[test]
fn a_withdrawal_by_id() {
    let fixture = Fixture::open();
    let (document, _) =
        fixture.json(&["sign", "--as", "operator", "--key", "dave", "--refuse", "--reason", "no", BUNDLE]);
    let id = document["signed"][0]["id"].as_str().unwrap();
    let withdraw = format!("--withdraw={id}");
    assert_eq!(
        fixture.run(&["sign", "--as", "operator", "--key", "dave", "--withdraw=00", BUNDLE]).status.code(),
        Some(2)
    );
    // Carol may write it, but it does not count.
    fixture.done(&["sign", "--as", "approver", "--key", "carol", &withdraw, BUNDLE]);
    assert_eq!(fixture.rejected(BUNDLE), (vec!["not-their-refusal".to_owned()], 5));
    fixture.done(&["sign", "--as", "operator", "--key", "dave", &withdraw, BUNDLE]);
    let (document, exit) = fixture.json(&["statements", BUNDLE, "--trust", "trust"]);
    assert_eq!((exit, &document["refused"]), (5, &false.into()), "carol's line is still told");
}

/// Where there is a trust root to ask, nobody writes a withdrawal that would never count.
#[test]
fn somebody_else_s_refusal_is_not_withdrawn() {
    let fixture = Fixture::open();
    let refuse = ["sign", "--as", "operator", "--key", "dave", "--refuse", "--reason", "no", BUNDLE];
    let (document, _) = fixture.json(&refuse);
    let withdraw = format!("--withdraw={}", document["signed"][0]["id"].as_str().unwrap());
    let sign = |role, key| {
        let line = ["sign", "--as", role, "--key", key, &withdraw, BUNDLE];
        fixture.suture(&line).env("SUTURE_TRUST_DIR", "trust").output().unwrap()
    };
    fixture.done(&["key", "new", "-o", "eve", "--no-passphrase"]);
    for (role, key, who) in [("approver", "carol", "carol"), ("operator", "eve", "nobody in the trust root")]
    {
        let output = sign(role, key);
        let told = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{told}");
        assert!(told.contains("dave has refused") && told.contains(who), "{told}");
    }
    assert_eq!(std::fs::read_to_string(fixture.path(STATEMENTS)).unwrap().lines().count(), 1);
    assert_eq!(sign("operator", "dave").status.code(), Some(0));
    assert_eq!(fixture.rejected(BUNDLE), (vec![], 0));
}

/// An invalid file that is named or was signed as a bundle counts as damaged.
#[test]
fn an_invalid_bundle_is_not_signed() {
    let fixture = Fixture::open();
    std::fs::write(fixture.path("fix.bundle"), "nothing of a bundle is left\n").unwrap();
    let sign = |file: &str, more: &[&str]| {
        let output = fixture.run(&[&["sign", "--as", "operator", "--key", "dave", file], more].concat());
        (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    let (exit, told) = sign("fix.bundle", &[]);
    assert_eq!(exit, Some(2), "{told}");
    assert!(told.contains("`fix.bundle` is not a bundle that can be used"), "{told}");
    assert!(!fixture.path("fix.bundle.intoto.jsonl").exists());
    assert_eq!(
        sign("fix.bundle", &["--refuse", "--reason", "damaged"]).0,
        Some(0),
        "to refuse it does no harm"
    );
    std::fs::rename(fixture.path("fix.bundle"), fixture.path("renamed")).unwrap();
    let (exit, told) = sign("renamed", &["--statements", "fix.bundle.intoto.jsonl"]);
    assert_eq!(exit, Some(2), "{told}");
    assert!(told.contains("`renamed` is not a bundle that can be used"), "{told}");
    assert_eq!(sign(BUNDLE, &[]).0, Some(0), "any other file is signed as it is");
}
