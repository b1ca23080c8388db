//! Sizes claimed in channel metadata cause no large allocations, even if validly signed.

use std::fs;

use serde_json::Value;
use suture_keys::FileKey;
use suture_trust::{Digest, Signer as _};

use crate::fixture::Fixture;
use crate::little_memory::{TEN_GIGABYTES, in_little_memory, refused_in_little_memory, sparse};

/// Fetches the channel, checks the exit code and returns the message.
fn fetch(fixture: &Fixture, exit: i32) -> String {
    let url = format!("file://{}", fixture.path("channel/public").display());
    let arguments = ["fetch", &url, "--root", "pinned.json", "--datastore", "seen", "--out", "got"];
    if exit != 0 {
        return refused_in_little_memory(&fixture.path(""), exit, &arguments);
    }
    let output = in_little_memory(&fixture.path(""), &arguments);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::new()
}

/// Canonical JSON (OLPC), as far as metadata needs it.
fn canonical(value: &Value) -> String {
    match value {
        Value::Object(fields) => {
            let mut fields: Vec<_> =
                fields.iter().map(|(key, value)| format!("{key:?}:{}", canonical(value))).collect();
            fields.sort();
            format!("{{{}}}", fields.join(","))
        }
        Value::Array(items) => {
            format!("[{}]", items.iter().map(canonical).collect::<Vec<_>>().join(","))
        }
        other => other.to_string(),
    }
}

/// Edits a metadata file and signs it with its role's key. Returns its entry for the parent
/// metadata.
fn forge(fixture: &Fixture, file: &str, key: &str, change: impl FnOnce(&mut Value)) -> Value {
    let path = fixture.path("channel/public/metadata").join(file);
    let mut document: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    change(&mut document["signed"]);
    let key = FileKey::read(&fixture.path(key), 1, &mut |_| unreachable!("it has no passphrase")).unwrap();
    let signature = key.sign(canonical(&document["signed"]).as_bytes()).unwrap();
    document["signatures"][0]["sig"] = hex::encode(signature).into();
    let text = document.to_string();
    fs::write(path, &text).unwrap();
    let version = &document["signed"]["version"];
    let digest = Digest::of(text.as_bytes()).to_string();
    serde_json::json!({ "version": version, "length": text.len(), "hashes": { "sha256": digest } })
}

/// A validly signed channel whose targets entry for the policy was edited by `change`.
fn claiming(change: impl FnOnce(&mut Value)) -> Fixture {
    let fixture = Fixture::new();
    fixture.publish_first(&[]);
    let targets = forge(&fixture, "1.targets.json", "policy", |signed| {
        let targets = signed["targets"].as_object_mut().unwrap();
        change(targets.get_mut("policy.root.toml").unwrap());
    });
    let snapshot =
        forge(&fixture, "1.snapshot.json", "machine", |signed| signed["meta"]["targets.json"] = targets);
    forge(&fixture, "timestamp.json", "machine", |signed| signed["meta"]["snapshot.json"] = snapshot);
    fixture
}

#[test]
fn the_length_of_a_target() {
    // Control: re-signing alone does not make the fetch fail.
    fetch(&claiming(|_| {}), 0);
    for length in [TEN_GIGABYTES, u64::MAX / 2] {
        let fixture = claiming(|target| target["length"] = length.into());
        let said = fetch(&fixture, 5);
        assert!(said.contains(&length.to_string()), "{said}");
    }
}

/// Files that have ten gigabytes, where a few bytes were promised.
#[test]
fn oversized_files() {
    let fixture = Fixture::new();
    fixture.publish_first(&[]);
    let mut count = 0;
    let public = fixture.path("channel/public");
    for folder in ["metadata", "targets"] {
        for entry in fs::read_dir(public.join(folder)).unwrap() {
            let path = entry.unwrap().path();
            if path.ends_with("1.root.json") {
                // The client has it.
                continue;
            }
            let kept = fs::read(&path).unwrap();
            sparse(&path);
            fetch(&fixture, 5);
            fs::write(path, kept).unwrap();
            count += 1;
        }
    }
    assert!(count > 5, "{count}");
    fetch(&fixture, 0);
}

/// The initial root comes from others, so it needs a size limit too.
#[test]
fn an_oversized_root() {
    let fixture = Fixture::new();
    fixture.publish_first(&[]);
    let root = fixture.path("pinned.json");
    let kept = fs::read(&root).unwrap();
    fs::File::create(&root).unwrap().set_len(1 << 30).unwrap();
    let said = fetch(&fixture, 2);
    assert!(
        said.contains("the root `pinned.json` can't be read") && said.contains("longer than 256 KiB"),
        "{said}"
    );
    // A device has no length that could be asked for.
    fs::remove_file(&root).unwrap();
    std::os::unix::fs::symlink("/dev/zero", &root).unwrap();
    fetch(&fixture, 2);
    fs::remove_file(&root).unwrap();
    fs::write(&root, kept).unwrap();
    fetch(&fixture, 0);
}
