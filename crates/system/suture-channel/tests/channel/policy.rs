//! A trust policy that nodes can't use stops all of them: it is neither added nor published, and
//! does not replace one.

use std::fs;
use std::path::PathBuf;
use std::str;

use serde_json::{Value, json};
use suture_channel::{ChannelError, Rejection, Role, Scope, add_policy, plan, remove_policy};

use crate::fixture::{Client, Fixture, OTHER_RULES, ROOT, RULES, sha256, tree};

/// A policy file, its content, and the expected error text.
const BROKEN: [(&str, &[u8], &str); 6] = [
    ("policy/1-rules.cedar", b"permit (principal, action", "1-rules.cedar"),
    ("policy/1-rules.cedar", b"permit (principal, action, resource);\n", "1-rules.cedar"),
    ("root.toml", b"schema = ", "root.toml"),
    ("root.toml", b"schema = 1\n[[principal]]\nname = \"ann\"\n", "root.toml"),
    ("root.toml", b"\xff\xff", "root.toml: it is not text"),
    ("root.toml", b"schema = 1\n", "root.toml: there is nobody in it"),
];

/// The text of an input error.
fn input<T: std::fmt::Debug>(result: Result<T, ChannelError>) -> String {
    match result {
        Err(error @ ChannelError::Input { .. }) => error.to_string(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn an_unusable_policy_is_not_added() {
    let fixture = Fixture::new();
    for (file, content, words) in BROKEN {
        let policy = fixture.policy(RULES);
        fs::write(policy.join(file), content).unwrap();
        let before = tree(&fixture.scratch.path().join("channel"));
        let why = input(add_policy(&fixture.dir, &policy));
        assert!(why.contains(words), "{why}");
        assert_eq!(tree(&fixture.scratch.path().join("channel")), before, "{file}");
    }
    let policy = fixture.policy(RULES);
    fs::remove_file(policy.join("policy/1-rules.cedar")).unwrap();
    let why = input(add_policy(&fixture.dir, &policy));
    assert!(why.contains("has no rules in it"), "{why}");
}

/// The staged policy.
fn waiting(fixture: &Fixture) -> Value {
    serde_json::from_slice(&fs::read(kept(fixture)).unwrap()).unwrap()
}

fn kept(fixture: &Fixture) -> PathBuf {
    fixture.scratch.path().join("channel/policy.json")
}

/// Somebody has edited the channel's directory by hand.
#[test]
fn an_unusable_policy_is_not_published() {
    let fixture = Fixture::new();
    let published = || input(plan(&fixture.dir, Scope::Content, &fixture.signers(&Role::ALL), fixture.now));
    for (file, broken, words) in BROKEN {
        let Ok(broken) = str::from_utf8(broken) else { continue };
        add_policy(&fixture.dir, &fixture.policy(RULES)).unwrap();
        let mut document = waiting(&fixture);
        document["files"][file.rsplit('/').next().unwrap()] = broken.into();
        fs::write(kept(&fixture), document.to_string()).unwrap();
        let why = published();
        assert!(why.contains(words) && why.contains("trust policy"), "{why}");
    }
    add_policy(&fixture.dir, &fixture.policy(RULES)).unwrap();
    let mut document = waiting(&fixture);
    document["files"].as_object_mut().unwrap().remove("root.toml");
    fs::write(kept(&fixture), document.to_string()).unwrap();
    let why = published();
    assert!(why.contains("there is no root.toml"), "{why}");
    for damaged in ["", "{", "{\"schema\":2,\"files\":{}}", "{\"schema\":1,\"files\":{\"../x\":\"\"}}"] {
        fs::write(kept(&fixture), damaged).unwrap();
        let why = published();
        assert!(why.contains("policy.json"), "{why}");
    }
    // A published policy can't be withdrawn either.
    fs::remove_file(kept(&fixture)).unwrap();
    published();
    add_policy(&fixture.dir, &fixture.policy(OTHER_RULES)).unwrap();
    fixture.publish();
}

/// A crash or a full disk leaves the previous policy, never a mix of two.
#[test]
fn a_policy_is_replaced_as_a_whole_or_not_at_all() {
    let fixture = Fixture::new();
    let before = fs::read(kept(&fixture)).unwrap();
    let policy = fixture.policy(OTHER_RULES);
    fs::write(policy.join("policy/2-more.cedar"), OTHER_RULES.replace("some", "more")).unwrap();
    // No file can take the place of a directory that is not empty.
    fs::remove_file(kept(&fixture)).unwrap();
    fs::create_dir_all(kept(&fixture).join("in-the-way")).unwrap();
    add_policy(&fixture.dir, &policy).unwrap_err();
    fs::remove_dir_all(kept(&fixture)).unwrap();
    assert!(
        !fs::read_dir(fixture.scratch.path().join("channel/content"))
            .unwrap()
            .flatten()
            .any(|entry| { entry.file_name().to_string_lossy().starts_with("policy.") })
    );
    fs::write(kept(&fixture), &before).unwrap();
    let client = fixture.client();
    fixture.publish();
    client.fetch(&fixture.serve().url(), fixture.now).unwrap();
    assert_eq!(client.read("trust/policy/1-rules.cedar"), RULES.as_bytes());
    let added = add_policy(&fixture.dir, &policy).unwrap();
    assert_eq!(added.names, ["policy.1-rules.cedar", "policy.2-more.cedar", "policy.root.toml"]);
    assert!(added.replaced.is_empty(), "{added:?}");
    assert_eq!(add_policy(&fixture.dir, &fixture.policy(RULES)).unwrap().replaced, Vec::<String>::new());
    fs::remove_file(policy.join("policy/2-more.cedar")).unwrap();
    assert_eq!(add_policy(&fixture.dir, &policy).unwrap().replaced, ["policy.2-more.cedar"]);
}

/// Removal is atomic too: nothing changes if the published policy can't be restored.
#[test]
fn a_policy_is_taken_out_as_a_whole_or_not_at_all() {
    let fixture = Fixture::new();
    assert!(input(remove_policy(&fixture.dir)).contains("no trust policy waits"));
    let before = fs::read(kept(&fixture)).unwrap();
    add_policy(&fixture.dir, &fixture.policy(OTHER_RULES)).unwrap();
    let waits = fs::read(kept(&fixture)).unwrap();
    let copy =
        fixture.dir.public().join(format!("targets/{}.policy.1-rules.cedar", sha256(RULES.as_bytes())));
    fs::remove_file(&copy).unwrap();
    let why = input(remove_policy(&fixture.dir));
    assert!(why.contains("it is not what was published"), "{why}");
    assert_eq!(fs::read(kept(&fixture)).unwrap(), waits);
    fs::write(&copy, RULES).unwrap();
    let removed = remove_policy(&fixture.dir).unwrap();
    let removed: Vec<&str> = removed.iter().map(|file| file.name.as_str()).collect();
    assert_eq!(removed, ["policy.1-rules.cedar"]);
    assert_eq!(fs::read(kept(&fixture)).unwrap(), before);
    // A lost staged policy is restored too.
    fs::remove_file(kept(&fixture)).unwrap();
    assert_eq!(remove_policy(&fixture.dir).unwrap(), [] as [suture_channel::Removed; 0]);
    assert_eq!(fs::read(kept(&fixture)).unwrap(), before);
}

/// Older versions staged separate policy files, which may be incomplete.
#[test]
fn stray_policy_files_are_not_published() {
    let fixture = Fixture::new();
    let content = fixture.scratch.path().join("channel/content");
    for take_out in [true, false] {
        fs::remove_file(kept(&fixture)).unwrap();
        fs::write(content.join("policy.root.toml"), ROOT).unwrap();
        let why = input(plan(&fixture.dir, Scope::Content, &fixture.signers(&Role::ALL), fixture.now));
        assert!(why.contains("trust policy") && why.contains("all of it"), "{why}");
        if take_out {
            remove_policy(&fixture.dir).unwrap();
        } else {
            add_policy(&fixture.dir, &fixture.policy(OTHER_RULES)).unwrap();
        }
        assert!(!content.join("policy.root.toml").exists());
        fixture.publish();
    }
}

/// Publishes policy files with the channel's keys, without any checks.
fn force(fixture: &Fixture, files: &[(&str, &[u8])]) {
    force_with(fixture, files, None);
}

/// Like `force`, with a policy digest.
fn force_with(fixture: &Fixture, files: &[(&str, &[u8])], whole: Option<&str>) {
    let [targets, snapshot, timestamp] =
        [Role::Targets, Role::Snapshot, Role::Timestamp].map(|role| &fixture.keys[&role][0]);
    let mut listed = serde_json::Map::new();
    for (name, content) in files {
        let digest = sha256(content);
        let path = fixture.dir.public().join("targets").join(format!("{digest}.{name}"));
        fs::write(path, content).unwrap();
        let mut target = json!({"length": content.len(), "hashes": {"sha256": digest}});
        if let Some(whole) = whole.filter(|_| *name == "policy.root.toml") {
            target["custom"] = json!({ "policy_sha256": whole });
        }
        listed.insert((*name).to_owned(), target);
    }
    fixture.forge("1.targets.json", "2.targets.json", &[targets], |signed| {
        signed["version"] = 2.into();
        signed["targets"] = listed.into();
    });
    let targets = fixture.listed("2.targets.json", 2);
    fixture.forge("1.snapshot.json", "2.snapshot.json", &[snapshot], |signed| {
        signed["version"] = 2.into();
        signed["meta"]["targets.json"] = targets;
    });
    let snapshot = fixture.listed("2.snapshot.json", 2);
    fixture.forge("timestamp.json", "timestamp.json", &[timestamp], |signed| {
        signed["version"] = 2.into();
        signed["meta"]["snapshot.json"] = snapshot;
    });
}

fn refused(fixture: &Fixture, client: &Client) -> String {
    let refusal = client.refusal(&fixture.serve().url(), fixture.now);
    assert!(matches!(refusal, Rejection::TrustPolicy(_)), "{refusal}");
    assert_eq!(refusal.code(), "trust-policy");
    refusal.to_string()
}

/// Nodes keep their policy if another tool or an older version publishes an unusable one.
#[test]
fn an_unusable_policy_does_not_replace_a_fetched_one() {
    const OWN: (&str, &[u8]) = ("policy.root.toml", ROOT.as_bytes());
    for (files, words) in [
        (&[OWN, ("policy.1-rules.cedar", b"permit (")][..], "1-rules.cedar"),
        (&[("policy.root.toml", b"schema = 7\n"), ("policy.1-rules.cedar", RULES.as_bytes())], "root.toml"),
        (
            &[("policy.root.toml", b"schema = 1\n"), ("policy.1-rules.cedar", RULES.as_bytes())],
            "there is nobody",
        ),
        (&[("policy.1-rules.cedar", RULES.as_bytes())], "there is no root.toml"),
        (&[], "there is no root.toml"),
    ] {
        let fixture = Fixture::new();
        let client = fixture.client();
        client.fetch(&fixture.serve().url(), fixture.now).unwrap();
        force(&fixture, files);
        let why = refused(&fixture, &client);
        assert!(why.contains(words), "{why}");
        assert_eq!(client.read("trust/policy/1-rules.cedar"), RULES.as_bytes());
        // A new client refuses it too, unless the channel has no policy at all.
        let other = fixture.client();
        if files.is_empty() {
            other.fetch(&fixture.serve().url(), fixture.now).unwrap();
        } else {
            refused(&fixture, &other);
        }
    }
}

/// A policy with a missing or foreign file is refused, even if it would be usable.
#[test]
fn a_policy_that_is_not_complete_does_not_replace_what_a_node_has() {
    let files = [("policy.1-rules.cedar", RULES.as_bytes()), ("policy.root.toml", ROOT.as_bytes())];
    let line =
        |(name, content): &(&str, &[u8])| format!("{}  {}\n", sha256(content), &name["policy.".len()..]);
    let whole = sha256(files.iter().map(line).collect::<String>().as_bytes());
    for (listed, is_whole) in [(&files[..], true), (&files[1..], false)] {
        let fixture = Fixture::new();
        let client = fixture.client();
        force_with(&fixture, listed, Some(&whole));
        if is_whole {
            client.fetch(&fixture.serve().url(), fixture.now).unwrap();
        } else {
            let why = refused(&fixture, &client);
            assert!(why.contains("not those that were put in together"), "{why}");
        }
    }
    // Without a policy digest, rules must not vanish. A client that had none accepts that.
    let fixture = Fixture::new();
    let client = fixture.client();
    client.fetch(&fixture.serve().url(), fixture.now).unwrap();
    force(&fixture, &files[1..]);
    let why = refused(&fixture, &client);
    assert!(why.contains("it has no rules any more"), "{why}");
    fixture.client().fetch(&fixture.serve().url(), fixture.now).unwrap();
}

/// The rules can be evaluated with the maximum number of principals.
#[test]
fn a_policy_may_have_as_many_people_as_the_format_allows() {
    let fixture = Fixture::new();
    let policy = fixture.policy(RULES);
    let person =
        |number| format!("[[principal]]\nname = \"p{number}\"\nteam = \"core\"\nroles = [\"author\"]\n");
    let root = |count: usize| format!("schema = 1\n{}", (0..count).map(person).collect::<String>());
    fs::write(policy.join("root.toml"), root(1024)).unwrap();
    add_policy(&fixture.dir, &policy).unwrap();
    fs::write(policy.join("root.toml"), root(1025)).unwrap();
    assert!(input(add_policy(&fixture.dir, &policy)).contains("more than 1024 principals"));
}

/// A policy over the limits is not downloaded.
#[test]
fn a_policy_has_limits() {
    let fixture = Fixture::new();
    let long = vec![b'#'; (1 << 20) + 1];
    force(&fixture, &[("policy.root.toml", &long)]);
    assert_eq!(fixture.client().refusal(&fixture.serve().url(), fixture.now).code(), "too-much");
    let fixture = Fixture::new();
    let names: Vec<String> = (0..257).map(|number| format!("policy.{number}.cedar")).collect();
    force(&fixture, &names.iter().map(|name| (name.as_str(), RULES.as_bytes())).collect::<Vec<_>>());
    assert_eq!(fixture.client().refusal(&fixture.serve().url(), fixture.now).code(), "too-much");
}
