//! Which versions advisories call for.

use serde_json::{Value, json};
use suture_advisory::incoming::Published;
use suture_fleet_api::scan::Impact;
use suture_fleet_api::software::{Component, Ecosystem, Linked, LoadedFile};
use suture_proposal::advisories::{Advisories, Matches};

const MODULE: &str = "example.org/frames";

/// `events` is such as `introduced=0 fixed=1.2.0`.
fn advisory(number: u8, events: &str) -> Value {
    let events: Vec<_> = events
        .split(' ')
        .filter_map(|event| event.split_once('='))
        .map(|(kind, at)| json!({ kind: at }))
        .collect();
    json!({ "id": format!("GO-2099-{number}"), "aliases": [format!("CVE-2099-000{number}")], "affected": [{
        "package": { "ecosystem": "Go", "name": MODULE }, "ranges": [{ "type": "SEMVER", "events": events }],
    }]})
}

fn index(all: &[Value]) -> Advisories {
    let mut advisories = Advisories::default();
    for advisory in all {
        advisories.insert(Published::read(&advisory.to_string()).unwrap());
    }
    advisories
}

fn module(version: &str) -> Component {
    Component {
        ecosystem: Ecosystem::Go,
        name: MODULE.into(),
        version: version.into(),
        source: String::new(),
    }
}

fn matches(all: &[Value], version: &str) -> Matches {
    index(all).matches("Go", &module(version), &LoadedFile::default())
}

#[test]
fn an_update_goes_to_the_first_version_that_has_all_fixes() {
    let mut all = [
        advisory(1, "introduced=1.10.0-0 fixed=1.10.2 introduced=0 fixed=1.9.4"),
        advisory(2, "introduced=1.9.0 fixed=1.10.0"),
        advisory(3, "introduced=2.0.0 last_affected=2.1.0"),
        advisory(4, "introduced=0"),
    ];
    all[3]["withdrawn"] = json!("2099-01-01T00:00:00Z");
    let step = |version| {
        matches(&all, version).steps.pop().map(|step| (step.to.unwrap_or_default(), step.holes.len()))
    };
    // 1.9.4 would bring the second vulnerability in.
    assert_eq!(step("v0.0.0-20200101000000-abcdef012345"), Some(("1.10.2".into(), 1)));
    assert_eq!(step("v1.9.1"), Some(("1.10.2".into(), 2)));
    assert_eq!(step("v2.1.0+incompatible"), Some((String::new(), 1)));
    assert_eq!([step("v1.10.2"), step("v2.1.1")], [None, None]);
}

#[test]
fn the_version_that_a_patch_brings_is_judged_too() {
    let all = [advisory(1, "introduced=0 fixed=1.0.2"), advisory(2, "introduced=1.0.1")];
    assert_eq!(matches(&all, "v1.0.0").introduced, ["CVE-2099-0002".to_owned()].into());
    let patched = LoadedFile { raised: vec![module("v1.0.2")], ..LoadedFile::default() };
    let found = index(&all).matches("Go", &module("v1.0.0"), &patched).findings.pop().unwrap();
    assert_eq!(
        (&*found.id, found.component, found.impact),
        ("CVE-2099-0002", module("v1.0.2"), Impact::Unfixed)
    );
}

#[test]
fn a_loose_version_is_ordered_or_reported() {
    for (fixed, findings, gaps) in
        [("1.8", 1, 0), ("1.0.25.1", 1, 0), ("0.52", 0, 0), ("1.0.0.beta.9", 0, 1), ("0abc123", 0, 1)]
    {
        let found = matches(&[advisory(1, &format!("introduced=0 fixed={fixed}"))], "v1.0.0");
        assert_eq!((found.findings.len(), found.gaps.len()), (findings, gaps), "{fixed}");
    }
}

#[test]
fn code_that_is_not_linked_is_not_affected() {
    let linked = LoadedFile {
        linked: Some(Linked::new("linux", "amd64", &[("p", "Reader.Next")])),
        ..LoadedFile::default()
    };
    for (imports, is_affected) in [
        (json!([{ "path": "p" }]), true),
        (json!([{ "path": "q" }, { "path": "p", "symbols": ["Open", "Reader.Next"] }]), true),
        (json!([{ "path": "q" }]), false),
        (json!([{ "path": "p", "symbols": ["Open"] }]), false),
        (json!([{ "path": "p", "goos": ["windows"] }]), false),
        (json!([{ "path": "p", "goarch": ["ppc64le"] }]), false),
    ] {
        // GitHub publishes the same vulnerability with a severity, and without packages.
        let mut all = [0, 1].map(|_| advisory(1, "introduced=0 fixed=2.0.0"));
        all[0]["affected"][0]["ecosystem_specific"] = json!({ "imports": imports });
        all[1]["id"] = json!("GHSA-2222-3333-4444");
        all[1]["database_specific"] = json!({ "severity": "MODERATE" });
        let advisories = index(&all);
        let found = advisories.matches("Go", &module("v1.0.0"), &linked);
        assert_eq!((found.findings.len(), found.steps.len()), (1, usize::from(is_affected)), "{imports}");
        assert_eq!(matches(&all, "v1.0.0").steps.len(), 1);
        assert_eq!(
            advisories.vulnerability(advisories.called("go-2099-1").next().unwrap()).severity,
            "medium"
        );
    }
}

#[test]
fn no_patch_of_a_module_closes_a_vulnerability_of_the_toolchain() {
    for (summary, symbols, needs_restart) in [
        ("frames: Multiple Go Runtime CVEs Impact Security and Availability", json!([]), true),
        ("Releases are built with a vulnerable Golang standard library.", json!([]), true),
        ("Next exhausts the Go runtime", json!(["Next"]), false),
        ("Escape from the Argo runtime", json!([]), false),
    ] {
        let mut advisory = advisory(1, "introduced=0 fixed=1.0.1");
        advisory["summary"] = json!(summary);
        advisory["affected"][0]["ecosystem_specific"] =
            json!({ "imports": [{ "path": MODULE, "symbols": symbols }] });
        let step = matches(&[advisory], "v1.0.0").steps.remove(0);
        assert_eq!(step.needs_restart("CVE-2099-0001").is_some(), needs_restart, "{summary}");
    }
}

#[test]
fn a_jar_without_a_group_matches_any() {
    let mut jar = advisory(1, "introduced=0 fixed=2.0");
    jar["affected"][0]["package"] = json!({ "ecosystem": "Maven", "name": "org.example:frames" });
    let advisories = index(&[jar]);
    let found = [":frames", "org.other:frames"].map(|name| {
        let component = Component { name: name.into(), ..module("1.0") };
        advisories.matches("Maven", &component, &LoadedFile::default()).steps.pop().map(|step| step.from.name)
    });
    assert_eq!(found, [Some("org.example:frames".to_owned()), None]);
}

#[test]
fn a_release_is_backported_only_if_it_is_known_to_have_made_the_fix_and_no_vulnerability() {
    for (other, version, release) in [
        (advisory(2, "introduced=0 fixed=1.0.5"), "1.0.3", Some("1.0.3")),
        (advisory(2, "introduced=1.0.1 fixed=1.0.5"), "1.0.5", Some("1.0.3")),
        (advisory(2, "introduced=1.0.3-rc.1 fixed=1.0.5"), "1.0.5", None),
        (advisory(1, "introduced=0 fixed=1.0.2"), "1.0.3", None),
    ] {
        let found = matches(&[advisory(1, "introduced=0 fixed=1.0.3"), other], "v1.0.0");
        let fix = &found.steps[0].fixes["CVE-2099-0001"];
        assert_eq!((&*fix.version, fix.release.as_deref()), (version, release));
    }
}

#[test]
fn a_feature_of_a_later_line_of_go_comes_with_no_backport() {
    let all = [1, 2].map(|number| {
        let mut own = advisory(number, "introduced=0 fixed=1.25.8");
        own["affected"][0]["package"]["name"] = json!("stdlib");
        own
    });
    let go = |version| Component { name: "stdlib".into(), ..module(version) };
    let judged = |key: &str| {
        let text = format!(
            "version = 1\nadvisory = 'CVE-2099-0001'\ncomponent = 'stdlib'\nserves = ['1.23.0..1.23.99']\n\
             author = 'a test'\nnot_affected = 'It lacks the feature.'\n{key}"
        );
        let mut advisories = index(&all);
        advisories.add_recipe(suture_advisory::recipe::Recipe::parse(&text)?);
        let patched = LoadedFile { raised: vec![go("1.24.13")], ..LoadedFile::default() };
        let [before, after] =
            [LoadedFile::default(), patched].map(|file| advisories.matches("Go", &go("1.23.11"), &file));
        let is_backported = before.steps[0].fixes["CVE-2099-0002"].release.is_some();
        Ok::<_, String>([is_backported, matches!(after.findings[0].impact, Impact::NotAffected(_))])
    };
    assert_eq!([judged(""), judged("introduced = '1.24.0'")], [Ok([false; 2]), Ok([true; 2])]);
    assert!(judged("introduced = '1.24.12'").unwrap_err().contains("first release"));
}
