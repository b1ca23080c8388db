//! Predicates, trust roots and files of statements as other programs save them.

use std::fs;

use crate::fixture::{BUNDLE, Fixture};
use crate::saved::saved;

const STATEMENTS: &str = "fix.delta.intoto.jsonl";
const TEST: &str =
    "{\n  \"result\": \"PASSED\", \"configuration\": [],\n  \"passedTests\": [\"größer\"]\n}\n";

#[test]
fn files_are_the_same_however_they_are_saved() {
    let fixture = Fixture::open();
    let root = fs::read_to_string(fixture.path("trust/root.toml")).unwrap();
    for (way, content) in saved(TEST) {
        fs::write(fixture.path("test.json"), content).unwrap();
        let _ = fs::remove_file(fixture.path(STATEMENTS));
        fixture.done(&["sign", "--as", "rehearser", "--key", "alice", "--predicate", "test.json", BUNDLE]);
        let line = fs::read_to_string(fixture.path(STATEMENTS)).unwrap();
        assert_eq!(fixture.rejected(BUNDLE), (vec![], 0), "{way}");
        // All statements in one file with the same encoding. Adding to it continues in UTF-8.
        let saved_so = |text: &str| saved(text).into_iter().find(|(other, _)| *other == way).unwrap().1;
        fs::write(fixture.path(STATEMENTS), saved_so(&line)).unwrap();
        fs::write(fixture.path("trust/root.toml"), saved_so(&root)).unwrap();
        assert_eq!(fixture.rejected(BUNDLE), (vec![], 0), "{way}");
        fixture.done(&["sign", "--as", "reviewer", "--key", "bob", BUNDLE]);
        assert_eq!(fixture.rejected(BUNDLE), (vec![], 0), "{way}");
        assert_eq!(fs::read_to_string(fixture.path(STATEMENTS)).unwrap().lines().count(), 2, "{way}");
    }
    let quoted = root.replace("2020-01-01T00:00:00Z", "\"2020-01-01t00:00:00z\"");
    fs::write(fixture.path("trust/root.toml"), quoted).unwrap();
    assert_eq!(fixture.rejected(BUNDLE), (vec![], 0), "times in quotes");
}

/// SLSA, parsing rules: unset, null and empty mean the same. In-toto says the same of its
/// predicates.
#[test]
fn null_means_unset() {
    let fixture = Fixture::open();
    let provenance = |more: &str, details: &str| {
        format!(
            r#"{{"buildDefinition": {{"buildType": "https://example.org/build", "externalParameters": {{}}{more}}},
            "runDetails": {{"builder": {{"id": "https://example.org/ci"}}{details}}}}}"#
        )
    };
    let summary = |more: &str| {
        format!(
            r#"{{"verifier": {{"id": "https://example.org/verifier"}}, "resourceUri": "https://example.org/fix",
            "policy": {{"uri": "https://example.org/policy"}}, "verificationResult": "PASSED",
            "verifiedLevels": ["SLSA_BUILD_LEVEL_3"]{more}}}"#
        )
    };
    let rows = [
        ("builder", "built", provenance("", "")),
        (
            "builder",
            "built",
            provenance(
                r#", "internalParameters": null, "resolvedDependencies": null"#,
                r#", "metadata": null, "byproducts": null"#,
            ),
        ),
        (
            "builder",
            "built",
            provenance("", r#", "metadata": {"invocationId": null, "startedOn": null, "finishedOn": null}"#),
        ),
        ("builder", "built", provenance("", r#", "metadata": {"finishedOn": ""}"#)),
        ("commander", "passed", summary("")),
        ("commander", "passed", summary(r#", "timeVerified": null, "inputAttestations": null"#)),
        ("commander", "passed", summary(r#", "timeVerified": "2026-10-30t17:00:00z", "slsaVersion": null"#)),
        (
            "rehearser",
            "rehearsed",
            r#"{"result": "PASSED", "configuration": [], "url": null, "passedTests": null, "failedTests": null}"#
                .to_owned(),
        ),
    ];
    for (role, kind, predicate) in rows {
        let key = if role == "commander" { "carol" } else { "alice" };
        fs::write(fixture.path("said.json"), &predicate).unwrap();
        let _ = fs::remove_file(fixture.path(STATEMENTS));
        fixture.done(&[
            "sign",
            "--as",
            role,
            "--says",
            kind,
            "--predicate",
            "said.json",
            "--key",
            key,
            BUNDLE,
        ]);
        assert_eq!(fixture.rejected(BUNDLE), (vec![], 0), "{predicate}");
    }
}
