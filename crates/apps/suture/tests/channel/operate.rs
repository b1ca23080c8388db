//! Runs the commands in `docs/guides`.
//!
//! One shell per page runs its `sh run` blocks in order. The directory holds the page's
//! prerequisites: keys, a bundle and a machine with a trust root.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::fixture::Fixture;
use crate::patch;

const KEV: &str = r#"{"title": "CISA Catalog of Known Exploited Vulnerabilities", "catalogVersion": "2026.10.30",
"dateReleased": "2026-10-30T17:02:45.3665Z", "count": 1, "vulnerabilities": [
{"cveID": "CVE-2022-24834", "dateAdded": "2026-10-26", "dueDate": "2026-10-29", "knownRansomwareCampaignUse": "Known"}]}
"#;
const EPSS: &str = "#model_version:v2025.03.14,score_date:2026-10-30T12:55:00Z\ncve,epss,percentile\n\
CVE-2022-24834,0.73123,0.98001\n";

/// Runs a page with the substitutions in `replaced`, each of which must match.
fn run(fixture: &Fixture, page: &str, replaced: &[(&str, &str)]) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/guides").join(page);
    let text = fs::read_to_string(path).unwrap();
    let blocks: Vec<&str> =
        text.split("```sh run\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
    let mut script = blocks.concat();
    assert!(script.contains("suture "), "{page} has nothing to run");
    for (from, to) in replaced {
        assert!(script.contains(from), "{page} no longer says {from}");
        script = script.replace(from, to);
    }
    let programs = Path::new(env!("CARGO_BIN_EXE_suture")).parent().unwrap();
    let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
    let output = Command::new("bash")
        .args(["-euxo", "pipefail", "-c", &script])
        .current_dir(fixture.path(""))
        .env("PATH", path)
        .env("SUTURE_TRUST_DIR", fixture.path("policies/production"))
        .env_remove("SUTURE_AUDIT_DIR")
        .output()
        .unwrap();
    let (said, why) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{page}\n{said}\n{why}");
}

/// A directory with the prerequisites of the pages.
fn fixture() -> Fixture {
    let fixture = Fixture::new();
    fixture.bundle();
    for name in ["ann", "node", "log"] {
        fixture.key(name, "");
    }
    fs::create_dir_all(fixture.path("policies")).unwrap();
    fs::rename(fixture.path("rules"), fixture.path("policies/production")).unwrap();
    let root = fixture.root().replace(fixture.read("bob.pub").trim(), fixture.read("ann.pub").trim());
    fs::write(fixture.path("policies/production/root.toml"), root).unwrap();
    fixture
}

#[test]
fn a_channel_is_run_as_its_page_says() {
    let fixture = fixture();
    let here = fixture.path("");
    patch::delta(&here, "other-server", "cve", "mended %d");
    patch::dossier_with(&here, &["cve.delta"], &["--case", "count-1"]);
    patch::json(
        &here,
        0,
        &["bundle", "create", "cve.delta", "--dossier", "dossier.toml", "-o", "cve.bundle"],
    );
    // The programs of both bundles had this name.
    fs::remove_file(fixture.path("new")).unwrap();
    fixture.key("new", "");
    for directory in ["etc", "var"] {
        fs::create_dir(fixture.path(directory)).unwrap();
    }
    fs::copy(fixture.path("node"), fixture.path("etc/identity")).unwrap();
    fs::copy(fixture.path("node.pub"), fixture.path("validators.txt")).unwrap();
    let replaced = [
        ("--recipient age1…", "--recipient \"$(cat machine.pub)\""),
        // The embargo lasts, and is ended before its time.
        ("2026-12-01T14:00:00Z", "2999-01-01T00:00:00Z"),
        ("reveal channel cve.bundle", "reveal channel cve.bundle --early"),
        // Stands in for the way nodes receive their software.
        ("suture fetch", "cp channel/public/metadata/1.root.json etc/root.json; suture fetch"),
        ("https://patches.example.org/channel", "\"file://$PWD/channel/public\""),
        ("/etc/suture/", "etc/"),
        ("/var/lib/suture/", "var/"),
    ];
    run(&fixture, "channel.md", &replaced);
    assert!(fixture.path("var/patches/bundles/cve.bundle").exists());
}

#[test]
fn a_case_and_a_log_are_kept_as_their_pages_say() {
    let fixture = fixture();
    fs::write(fixture.path("known_exploited_vulnerabilities.json"), KEV).unwrap();
    fs::write(fixture.path("epss_scores-2026-10-30.csv"), EPSS).unwrap();
    run(&fixture, "classify-a-case.md", &[]);
    run(&fixture, "audit-log.md", &[]);
}
