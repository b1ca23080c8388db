//! Which advisories of a distribution apply to a package.

use serde_json::{Value, json};
use suture_advisory::incoming::Published;
use suture_fleet_api::profile::Profile;
use suture_fleet_api::scan::Impact;
use suture_fleet_api::software::{Component, Ecosystem, LoadedFile};
use suture_proposal::advisories::Advisories;

const ID: &str = "CVE-2099-0001";

/// Each entry is an ecosystem, a package and its fixed version, which may be empty.
fn advisory(id: &str, entries: &[(&str, &str, &str)]) -> Value {
    let affected = entries.iter().map(|(ecosystem, name, fixed)| {
        let events = [json!({ "introduced": "0" })].into_iter().chain((!fixed.is_empty()).then(|| json!({ "fixed": fixed })));
        json!({ "package": { "ecosystem": ecosystem, "name": name }, "ranges": [{ "type": "ECOSYSTEM", "events": events.collect::<Vec<_>>() }] })
    });
    json!({ "id": id, "related": [ID], "summary": "Important: an update", "affected": affected.collect::<Vec<_>>() })
}

/// The fixed version for the package `liba` of the source `a`, or `deferred`, `absent` or `untracked`.
fn verdict(
    advisory: &Value,
    (ecosystem, release): (Ecosystem, &str),
    version: &str,
    stream: Option<&str>,
) -> String {
    let mut advisories = Advisories::default();
    advisories.insert(Published::read(&advisory.to_string()).unwrap());
    let package = Component { ecosystem, name: "liba".into(), version: version.into(), source: "a".into() };
    let file = LoadedFile { stream: stream.map(str::to_owned), ..LoadedFile::default() };
    let advised = advisories.of_package(&Profile::of(release).osv_ecosystem().unwrap(), &package, &file);
    assert_eq!(advised.gaps, []);
    match advised.impacts.get(ID) {
        Some(Impact::FixedIn(to)) => to.clone(),
        Some(_) => "deferred".to_owned(),
        None => if advised.absent.contains(ID) { "absent" } else { "untracked" }.to_owned(),
    }
}

#[test]
fn either_ubuntus_fix_or_that_of_pro_closes_a_vulnerability() {
    let (public, pro) = ("Ubuntu:24.04:LTS", "Ubuntu:Pro:24.04:LTS");
    for (entries, version, expected) in [
        (&[(public, "a", ""), (pro, "a", "1-1~esm1")][..], "1-0", "1-1~esm1"),
        (&[(public, "a", ""), (pro, "a", "1-1~esm1")], "1-1~esm1", "absent"),
        (&[(pro, "a", "1-1+esm1"), (public, "a", "1-1")], "1-1", "absent"),
        (&[(pro, "a", "")], "1-1", "deferred"),
        (
            &[("Ubuntu:Pro:FIPS-updates:24.04:LTS", "a", "1-2"), ("Ubuntu:22.04:LTS", "a", "1-2")],
            "1-1",
            "untracked",
        ),
    ] {
        let advisory = advisory("UBUNTU-CVE-2099-0001", entries);
        assert_eq!(verdict(&advisory, (Ecosystem::Debian, "noble"), version, None), expected, "{entries:?}");
    }
}

#[test]
fn an_erratum_applies_to_its_release_and_its_module_stream() {
    let (nine, modular) = ("Red Hat:enterprise_linux:9::appstream", "1:1.24.0-2.module+el9");
    for (entry, version, stream, expected) in [
        ((nine, "liba", "0:1-2.el9"), "1-1.el9", None, "1-2.el9"),
        ((nine, "liba", "0:2-1.el9"), "1:1-1.el9", None, "absent"),
        ((nine, "liba", "1-2.el9"), "3:1-1.el9", None, "3:1-2.el9"),
        ((nine, "a", "4:1-2.el9"), "1-2.el9", None, "absent"),
        (("Red Hat:enterprise_linux:9.2", "a", "0:1-2.el9"), "1-1.el9", None, "1-2.el9"),
        (("Red Hat:enterprise_linux:10.0", "a", "0:1-2"), "1-1.el9", None, "untracked"),
        (("Red Hat:rhel_eus:9.2::baseos", "a", "0:1-2"), "1-1.el9", None, "untracked"),
        ((nine, "liba", modular), "1:1.20.1-1.el9", None, "untracked"),
        ((nine, "liba", modular), "1:1.22.1-1.module+el9", Some("1.22"), "untracked"),
        ((nine, "liba", modular), "1:1.24.0-1.module+el9", Some("1.24"), modular),
        ((nine, "liba", modular), "1:1.22.1-1.module+el9", Some("main"), modular),
    ] {
        let advisory = advisory("RHSA-2099:1", &[entry]);
        assert_eq!(
            verdict(&advisory, (Ecosystem::Rpm, "rhel:9"), version, stream),
            expected,
            "{entry:?} {version}"
        );
    }
}

#[test]
fn only_errata_take_their_ids_and_ratings_from_other_fields() {
    let read = |advisory: &Value| Published::read(&advisory.to_string()).unwrap();
    let entries = [("AlmaLinux:9", "a", "1-2")];
    let (erratum, other) = (read(&advisory("ALSA-2099:1", &entries)), read(&advisory("OTHER-1", &entries)));
    assert_eq!((erratum.names(), erratum.rating()), (vec![ID], Some("high")));
    assert_eq!((other.names(), other.rating()), (vec!["OTHER-1"], None));
    let mut bug_fix = advisory("ALBA-2099:1", &entries);
    bug_fix["related"] = json!([]);
    assert!(read(&bug_fix).packages.is_empty());
}
