//! Which versions a restart installs.

use serde_json::json;
use suture_advisory::incoming::Published;
use suture_fleet_api::software::{Component, Ecosystem, LoadedFile, Service};
use suture_proposal::advisories::Advisories;
use suture_proposal::restart::{Constraints, Planner};

/// Each file has components at version 1.0.0. Each fix has a component and its versions from and to. The first is open.
fn changes(ecosystem: Ecosystem, jars: &[&[&str]], fixes: &[[&str; 3]], patched: &[&str]) -> Vec<String> {
    let mut advisories = Advisories::default();
    for (number, [name, introduced, fixed]) in fixes.iter().enumerate() {
        let advisory = json!({ "id": format!("CVE-2099-100{number}"), "affected": [{
            "package": { "ecosystem": format!("{ecosystem:?}"), "name": name },
            "ranges": [{ "type": "ECOSYSTEM", "events": [{ "introduced": introduced }, { "fixed": fixed }] }],
        }]});
        advisories.insert(Published::read(&advisory.to_string()).unwrap());
    }
    let component = |name: &&str| Component {
        ecosystem,
        name: (*name).into(),
        version: "1.0.0".into(),
        source: String::new(),
    };
    let file = |names: &&[&str]| LoadedFile {
        build: names[0].into(),
        components: names.iter().map(component).collect(),
        ..LoadedFile::default()
    };
    let planner = Planner {
        service: &Service { files: jars.iter().map(file).collect(), ..Service::default() },
        ecosystem,
        advisories: &advisories,
        updates: &[],
        rebuilds: &[].into(),
        open: ["CVE-2099-1000".into()].into(),
        patched: patched.iter().map(|id| (*id).into()).collect(),
        leaves_line: false,
        newest: [("org.c:maintained".into(), "1.0.9".into())].into(),
    };
    let (update, _) = planner.plan(&Constraints::default());
    update.steps().map(|step| format!("{} {}", step.from.name, step.to.as_ref().unwrap())).collect()
}

#[test]
fn the_jars_of_one_release_move_together_and_past_later_vulnerabilities() {
    let jars: [&[&str]; 4] = [&["org.a:core"], &["org.a:util"], &[":unrecorded"], &["org.b:other"]];
    let fixes =
        [["org.a:core", "0", "1.0.1"], ["org.a:util", "1.0.1", "1.0.2"], ["org.b:other", "0", "1.1.0"]];
    assert_eq!(
        changes(Ecosystem::Maven, &jars[..3], &fixes, &[]),
        ["org.a:unrecorded 1.0.2", "org.a:core 1.0.2", "org.a:util 1.0.2"]
    );
    assert_eq!(changes(Ecosystem::Maven, &[jars[0], jars[3]], &fixes, &[]), ["org.a:core 1.0.1"]);
    assert_eq!(changes(Ecosystem::Maven, &[&["org.b:shaded", "org.a:core"]], &fixes, &[]), [""; 0]);
}

#[test]
fn a_program_and_its_consensus_library_stay_in_their_lines() {
    let names = ["example.org/daemon", "example.org/raft", "example.org/text"];
    let fixes = [2, 1, 0].map(|at| [names[at], "0", "1.1.0"]);
    assert_eq!(changes(Ecosystem::Go, &[&names], &fixes, &[]), ["example.org/text 1.1.0"]);
}

#[test]
fn the_newest_patch_release_is_taken_unless_it_has_another_vulnerability() {
    let (jars, fixes) = ([["org.c:maintained"].as_slice()], [["0", "1.0.1"], ["1.0.5", "1.1.0"]]);
    let fixes = fixes.map(|[from, to]| ["org.c:maintained", from, to]);
    assert_eq!(changes(Ecosystem::Maven, &jars, &fixes[..1], &[]), ["org.c:maintained 1.0.9"]);
    assert_eq!(changes(Ecosystem::Maven, &jars, &fixes, &[]), ["org.c:maintained 1.0.1"]);
}

#[test]
fn no_restart_reopens_what_a_live_patch_closes() {
    let fixes = [["org.a:core", "0", "1.0.1"], ["org.a:core", "0", "1.1.0"]];
    assert_eq!(changes(Ecosystem::Maven, &[&["org.a:core"]], &fixes, &[]), ["org.a:core 1.0.1"]);
    assert_eq!(changes(Ecosystem::Maven, &[&["org.a:core"]], &fixes, &["CVE-2099-1001"]), [""; 0]);
}
