//! What a rehearsal is evidence for: old connections, old state, the fixed build, and the code that was reached.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::fixture::{check, done, open};
use crate::patch;
use crate::transcript::transcript;

const SOURCE: &str = include_str!("rehearsed_evidence.c");
const ASK: &str =
    "exec 3<> /dev/tcp/127.0.0.1/7000; echo 1 >&3; read -u3; $HOLD; echo $1 >&3; read -u3; echo $REPLY";
const SETTINGS: &str = r#"version = 1
copy = ["gate", "ask"]
start = "./gate"
ready = "bash -c ': < /dev/tcp/127.0.0.1/7000'"
load = "bash ask 5; bash ask 100"
compare.time_ratio = 1000
"#;
const PROBE: &str = "probe = 'test $(bash ask 150) = 0'\n";
const REHEARSE: [&str; 4] = ["rehearse", "fix.bundle", "--fixed=fixed", "--key=bot"];

/// The fix lowers the limits at these places, for the vulnerabilities in `closes`.
fn project(name: &str, places: &[&str], closes: &[&str]) -> PathBuf {
    let here = open(name);
    fs::write(here.join("ask"), ASK).unwrap();
    fs::write(here.join("suture.toml"), "[critical]\nnone = \"a server of its own\"\n").unwrap();
    let lower = |source: String, place| source.replace(&format!("/* {place} */ 200"), "10");
    patch::compile(&here, "gate", SOURCE);
    patch::compile(&here, "fixed", &places.iter().fold(SOURCE.to_owned(), lower));
    done(&here, &["diff", "--old", "gate", "--new", "fixed", "-o", "fix.delta"]);
    patch::dossier(&here, &["fix.delta"]);
    let dossier = fs::read_to_string(here.join("dossier.toml")).unwrap();
    let lines: Vec<_> = dossier.lines().filter(|line| !line.starts_with("vulnerabilities")).collect();
    let dossier = lines.join("\n").replace("\n[case]", &format!("\n[case]\nvulnerabilities = {closes:?}"));
    fs::write(here.join("dossier.toml"), dossier).unwrap();
    patch::bundle_of_fix(&here);
    here
}

fn rehearse(here: &Path, exit: i32, more: &str) -> Value {
    fs::write(here.join("rehearsal.toml"), format!("{SETTINGS}{more}")).unwrap();
    patch::json(here, exit, &REHEARSE)
}

/// The last example in a language, in the guide or in the README that it links for Go's tests.
fn example(language: &str) -> &'static str {
    let pages = concat!(
        include_str!("../../../../../docs/guides/rehearse.md"),
        include_str!("../../../suture-rehearsal/README.md"),
    );
    pages.rsplit("```").find_map(|block| block.strip_prefix(language)).unwrap()
}

fn add_rule(here: &Path, rule: &str) {
    let signing = include_str!("../../../../../policies/default/1-signing.cedar");
    let running = include_str!("../../../../../policies/default/2-running.cedar");
    fs::create_dir_all(here.join("trust/policy")).unwrap();
    fs::write(here.join("trust/policy/rules.cedar"), [signing, running, rule].concat()).unwrap();
}

fn failed(answer: &Value) -> Vec<&Value> {
    let checks = answer["checks"].as_array().unwrap().iter();
    checks.filter(|check| check["passed"] == false).map(|check| &check["name"]).collect()
}

#[test]
fn a_probe_verifies_what_it_names_and_a_policy_can_require_that() {
    let here = project("evidence-verified", &["REQUEST"], &["CVE-2099-0001", "CVE-2099-0002"]);
    add_rule(&here, example("cedar"));
    for (verifies, ids, evidence) in [
        ("", json!([]), "applied"),
        ("'cve-2099-0002', 'CVE-2099-0003'", json!(["CVE-2099-0002"]), "applied"),
        ("'CVE-2099-0001', 'CVE-2099-0002'", json!(["CVE-2099-0001", "CVE-2099-0002"]), "verified"),
    ] {
        let answer = rehearse(&here, 0, &format!("{PROBE}verifies = [{verifies}]"));
        assert_eq!(answer["verified"].as_object().unwrap().values().collect::<Vec<_>>(), [&ids]);
        assert_eq!(answer["evidence"], evidence);
        assert_eq!(answer["warnings"].to_string().contains("`verifies`"), evidence != "verified", "{answer}");
        assert_eq!(
            answer["functions"],
            json!([{"function": "fits", "at_startup": false, "under_load": true}])
        );
        let is_missing = check(&here, "fix.bundle", &[]).0.contains(&"verified-by-a-probe".to_owned());
        assert_eq!(is_missing, evidence != "verified");
    }
}

#[test]
fn a_fix_that_misses_old_connections_fails() {
    let answer = rehearse(&project("evidence-connections", &["CONNECTION"], &[]), 5, PROBE);
    assert_eq!(failed(&answer), ["old-connections"]);
    assert_eq!((&answer["evidence"], &answer["verified"]), (&Value::Null, &json!({})));
}

#[test]
fn state_from_earlier_requests_shows_beside_the_fixed_build() {
    let here = project("evidence-state", &["FILE"], &[]);
    assert_eq!(failed(&rehearse(&here, 5, "")), ["as-fixed"]);
    let refusal = patch::json(&here, 2, &["rehearse", "fix.bundle", "--fixed=gate"]);
    assert_eq!(refusal["error"]["what"], "no delta of the bundle was made from `gate`");
}

#[test]
fn a_rehearsal_that_never_reaches_the_fix_says_so() {
    let here = project("evidence-unreached", &["STARTUP", "UNUSED"], &[]);
    let answer = rehearse(&here, 0, "compare.output = false");
    assert_eq!(answer["evidence"], "not-protected");
    assert_eq!(answer["doubt"], "configure ran while a copy started, and not afterwards");
    add_rule(&here, &example("cedar").replace("unless", "when { context.patch.unknown_state } unless"));
    assert!(check(&here, "fix.bundle", &[]).0.contains(&"verified-by-a-probe".to_owned()));
    let shown = transcript(&here, &REHEARSE);
    for line in [
        "ran only at startup: configure",
        "never ran: unused",
        "no request has reached the changed code",
        "not protected: configure",
    ] {
        assert!(shown.contains(line), "{shown}");
    }
}

#[test]
fn a_test_that_passes_in_a_patched_program_of_tests_verifies_nothing() {
    const RULES: &str = "package rules\n//go:noinline\nfunc Fits(n int) bool { return n < 200 }\n";
    const TESTS: &str = r#"package rules
import "testing"
func TestUsual(t *testing.T) { if !Fits(5) { t.Fail() } }
func TestFix(t *testing.T) { if Fits(150) { t.Fail() } }"#;
    const BUILD: &str = "CGO_ENABLED=0 go test -c -trimpath -o rules.test";
    let here = open("evidence-tested");
    fs::create_dir(here.join("a")).unwrap();
    let fix = format!(
        "--- a/rules.go\n+++ b/rules.go\n@@ -2,2 +2,2 @@\n //go:noinline\n-{0}200 }}\n+{0}10 }}\n",
        "func Fits(n int) bool { return n < "
    );
    for (name, text) in [
        ("a/go.mod", "module example.org/rules\ngo 1.19\n"),
        ("a/rules.go", RULES),
        ("a/rules_test.go", TESTS),
        ("a/main_test.go", example("go")),
        ("fix", &fix),
        (
            "rehearsal.toml",
            &format!("{}compare.time_ratio = 1000\ncompare.memory_ratio = 1000", example("toml")),
        ),
    ] {
        fs::write(here.join(name), text).unwrap();
    }
    let mut build = std::process::Command::new(env!("CARGO_BIN_EXE_suture"));
    build.args([
        "build",
        "--source=a",
        "--patch=fix",
        "--run",
        BUILD,
        "--artifact=rules.test",
        "--keep=.",
        "-ofix.delta",
    ]);
    let output = build.current_dir(&here).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    for (kept, name) in [("rules.test.old", "rules.test"), ("rules.test.new", "fixed")] {
        fs::rename(here.join(kept), here.join(name)).unwrap();
    }
    patch::dossier(&here, &["fix.delta"]);
    patch::bundle_of_fix(&here);
    let answer = patch::json(&here, 0, &REHEARSE);
    assert_eq!((&answer["evidence"], &answer["verified"]), (&json!("tested"), &json!({})), "{answer}");
}
