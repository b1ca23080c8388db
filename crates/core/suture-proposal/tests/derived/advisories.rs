//! Which versions advisories call for.

use serde_json::{Value, json};
use suture_advisory::incoming::{Published, compare};
use suture_fleet_api::software::{Component, Ecosystem, LoadedFile};
use suture_proposal::advisories::updates;

fn advisory(number: u8, events: &Value, withdrawn: Option<&str>) -> Published {
    let affected = json!([{ "package": { "ecosystem": "Go", "name": "example.org/frames" }, "ranges": [{ "type": "SEMVER", "events": events }] }]);
    Published::read(
        &json!({ "id": format!("CVE-2099-000{number}"), "affected": affected, "withdrawn": withdrawn })
            .to_string(),
    )
    .unwrap()
}

#[test]
fn an_update_goes_to_the_first_version_that_has_all_fixes() {
    let all = [
        advisory(
            1,
            &json!([{ "introduced": "1.10.0-0" }, { "fixed": "1.10.2" }, { "introduced": "0" }, { "fixed": "1.9.4" }]),
            None,
        ),
        advisory(2, &json!([{ "introduced": "1.9.0" }, { "fixed": "1.10.0" }]), None),
        advisory(3, &json!([{ "introduced": "2.0.0" }, { "last_affected": "2.1.0" }]), None),
        advisory(4, &json!([{ "introduced": "0" }]), Some("2099-01-01T00:00:00Z")),
    ];
    let steps = |version: &str| {
        let module = Component {
            ecosystem: Ecosystem::Go,
            name: "example.org/frames".into(),
            version: version.into(),
            source: String::new(),
        };
        let found = updates(
            &[&LoadedFile {
                path: "/opt/server".into(),
                build: "b".into(),
                components: vec![module],
                ..LoadedFile::default()
            }],
            &all,
        );
        found
            .first()
            .and_then(|own| own.steps().next())
            .map(|step| (step.to.clone().unwrap_or_default(), step.holes.len()))
    };
    assert_eq!(steps("v0.0.0-20200101000000-abcdef012345"), Some(("1.9.4".into(), 1)));
    assert_eq!(steps("v1.9.1"), Some(("1.10.2".into(), 2)));
    assert_eq!(steps("v2.1.0+incompatible"), Some((String::new(), 1)));
    assert_eq!([steps("v1.10.2"), steps("v2.1.1")], [None, None]);
}

#[test]
fn jars_are_in_the_order_of_maven() {
    let rising = [
        "0",
        "2.0-alpha1",
        "2.0-beta9",
        "2.0.0.M1",
        "2.0-rc1",
        "2.0",
        "2.0-sp1",
        "2.0.v2020",
        "2.0.1",
        "2.9.10.8",
        "2.10",
    ];
    assert!(rising.windows(2).all(|pair| compare("Maven", pair[0], pair[1]).is_lt()));
    assert!(compare("Maven", "4.1.0.Final", "4.1").is_eq());
}
