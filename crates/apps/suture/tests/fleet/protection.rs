//! Second fixes, upgrades and exposure, with real builds and processes.

use std::fs;
use std::process::Command;

use suture_authorization::Patch;
use suture_fleet_api::ErrorKind;
use suture_fleet_api::exposure::Protection::{self, Exposed, Fixed, Patched, Unknown};
use suture_fleet_api::view::RolloutState::{Completed, RolledBack};
use suture_patch::{Relation, relate};

use crate::fixture::{done, open};
use crate::harness::{Fleet, Node, QUICK, answered, running, until};
use crate::patch;

/// A program that answers with what its two functions return.
fn source(one: &str, two: &str) -> String {
    format!(
        "#include <stdio.h>\n#include <stdlib.h>\n\
         __attribute__((noipa)) int one(int n) {{ return {one}; }}\n\
         __attribute__((noipa)) int two(int n) {{ return {two}; }}\n\
         int main(void) {{ while (getchar() != EOF) {{ printf(\"%d %d code\\n\", one(0), two(0)); fflush(stdout); }} }}\n"
    )
}

const OLD: &str = "n * n * 77";
const ONE: &str = "n < 0 ? -1 : n * n * 77 + 1";
const TWO: &str = "n < 0 ? -1 : n * n * 77 + 2";

/// A fleet whose bundle `first` closes CVE-2026-0001 in the function `one`.
fn fleet(name: &str) -> Fleet {
    let fleet = Fleet::start(name, "");
    patch::compile(&fleet.here, "target", &source(OLD, OLD));
    let id = |dossier: &str| dossier.replace("[case]\n", "[case]\nvulnerabilities = ['cve-2026-0001']\n");
    fleet.bundle_of("first", &source(ONE, OLD), &[], id);
    fleet
}

/// Waits until the nodes are in these states, in the order of their names.
#[track_caller]
pub(crate) fn await_exposure(fleet: &Fleet, name: &str, expected: &[Protection]) {
    let states = || {
        let view = answered(|| fleet.client.exposure(&fleet.credentials(), Some(name))).unwrap();
        let mut processes = view.vulnerabilities[0].processes.clone();
        processes.sort_by_key(|process| process.node.clone());
        processes
    };
    until(name, states, |processes| processes.iter().map(|process| &process.state).eq(expected));
}

fn run(fleet: &Fleet, arguments: &[&str]) -> (Option<i32>, String) {
    let output = fleet.command(arguments).env("SUTURE_TOKEN", &fleet.token).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    (output.status.code(), text.split_whitespace().collect::<Vec<_>>().join(" "))
}

#[test]
fn what_a_patch_means_for_another_is_computed_from_the_deltas() {
    let here = open("fleet-relations");
    fs::write(here.join("suture.toml"), "[critical]\nnone = \"a server of its own\"\n").unwrap();
    patch::compile(&here, "old", &source(OLD, OLD));
    let part = |one: &str, two: &str| {
        patch::compile(&here, "new", &source(one, two));
        done(&here, &["diff", "--old", "old", "--new", "new", "-o", "fix.delta"]);
        Patch::read(&fs::read(here.join("fix.delta")).unwrap()).unwrap().fix().parts.remove(0)
    };
    let text = |word: &str| format!("puts(\"{word}\") + n");
    let overlaps = |why: &str| Relation::Overlaps(why.to_owned());
    let first = part(&text("checked"), OLD);
    let rows = [
        (text("checked"), text("too"), Relation::Contains),
        (OLD.to_owned(), text("checked"), Relation::Independent),
        // The code is equal, and only the constant that it points to differs.
        (text("chucked"), text("too"), overlaps("both change one")),
        (ONE.to_owned(), OLD.to_owned(), overlaps("both change one")),
        (
            OLD.to_owned(),
            "one(n) + 2".to_owned(),
            overlaps("one changes one, and the other relies on it as it was"),
        ),
    ];
    for (one, two, expected) in rows {
        assert_eq!(relate(&part(&one, &two), &first, &[]), expected, "{one}; {two}");
    }
}

#[test]
fn a_second_fix_runs_beside_the_first_or_contains_it_or_is_refused() {
    let fleet = fleet("second-fix");
    let mut nodes = fleet.nodes(["a", "b"], "");
    fleet.roll_out("first", QUICK);
    fleet.await_state("first", Completed);

    fleet.bundle_of("lacking", &source(TWO, TWO), &[], str::to_owned);
    let error = fleet.create("lacking", "lacking", QUICK).unwrap_err();
    assert!(error.code == ErrorKind::Conflict && error.message.contains("both change one"), "{error}");

    fleet.bundle_of("second", &source(OLD, TWO), &[], str::to_owned);
    fleet.roll_out("second", QUICK);
    fleet.await_state("second", Completed);
    assert_eq!(running(&mut nodes, "1 2"), 2);
    nodes[0].start_target();
    until("both fixes after a restart", || nodes[0].runs(), |runs| runs == "1 2");
    await_exposure(&fleet, "CVE-2026-0001", &[Patched; 2]);
    assert_eq!(run(&fleet, &["audit", "fleet"]).0, Some(0));

    fleet.bundle_of("both", &source(ONE, TWO), &[], str::to_owned);
    fleet.roll_out("both", QUICK);
    fleet.await_state("both", Completed);
    let (_, answer) = run(&fleet, &["rollout", "rollback", "first"]);
    assert!(answer.contains("leaves its change running in the patch of both"), "{answer}");
    fleet.await_state("first", RolledBack);
    await_exposure(&fleet, "CVE-2026-0001", &[Patched; 2]);
    assert_eq!(running(&mut nodes, "1 2"), 2);

    run(&fleet, &["rollout", "rollback", "both"]);
    await_exposure(&fleet, "CVE-2026-0001", &[Exposed; 2]);
    until("the second fix alone", || running(&mut nodes, "0 2"), |count| *count == 2);
    let (code, text) = run(&fleet, &["exposure", "CVE-2026-0001"]);
    assert!(
        code == Some(5) && text.contains("is open: 2 exposed") && text.contains("first was rolled back"),
        "{text}"
    );

    let [mut late] = fleet.nodes(["c"], "");
    patch::compile(&fleet.here, "without", &source(OLD, "n + 3"));
    late.upgrade("without");
    await_exposure(&fleet, "CVE-2026-0001", &[Exposed, Exposed, Unknown]);
}

#[test]
fn an_upgrade_is_an_alarm_unless_it_has_the_fix_and_the_patch_retires_when_all_have_it() {
    let fleet = fleet("upgrades");
    let mut nodes = fleet.nodes(["a", "b", "c"], "");
    fleet.roll_out("first", QUICK);
    fleet.await_state("first", Completed);
    patch::compile(&fleet.here, "with", &source(ONE, TWO));
    patch::compile(&fleet.here, "without", &source(OLD, TWO));
    patch::compile(&fleet.here, "rewritten", &source("abs(n) * rand() + 1", TWO));
    for (node, build) in nodes.iter_mut().zip(["with", "without", "rewritten"]) {
        node.upgrade(build);
    }
    await_exposure(&fleet, "CVE-2026-0001", &[Fixed, Exposed, Unknown]);
    let view = fleet.await_view("first", |view| view.alarms.len() == 2);
    assert!(view.alarms[0].starts_with("b is not protected"), "{:?}", view.alarms);
    assert_eq!((view.summary.patched, view.summary.fixed, view.summary.targets), (0, 1, 2));

    let [mut late] = fleet.nodes(["d"], "");
    until("the patch on a new node", || late.runs(), |runs| runs == "1 0");
    for node in nodes.iter_mut().skip(1).chain([&mut late]) {
        node.upgrade("with");
    }
    fleet.await_view("first", |view| view.summary.retired && view.alarms.is_empty());
    let (code, text) = run(&fleet, &["exposure", "first"]);
    assert!(code == Some(0) && text.starts_with("CVE-2026-0001 is closed: 4 fixed in the build"), "{text}");
}

/// Has dpkg install a build as a package, with the node's own database, and restarts the target.
fn install(node: &mut Node, build: &str, version: &str) {
    let (tree, program) = (node.here.join("package"), node.here.join(&node.program));
    let packed = tree.join(program.strip_prefix("/").unwrap());
    for directory in [packed.parent().unwrap(), &tree.join("DEBIAN"), &node.here.join("dpkg")] {
        fs::create_dir_all(directory).unwrap();
    }
    fs::copy(node.here.join("..").join(build), packed).unwrap();
    let control =
        format!("Package: answers\nVersion: {version}\nArchitecture: all\nMaintainer: -\nDescription: -\n");
    fs::write(tree.join("DEBIAN/control"), control).unwrap();
    let script = "dpkg-deb --nocheck -b package answers.deb && \
                  dpkg --admindir=dpkg --log=dpkg.log --force-not-root --force-bad-path -i answers.deb";
    let output = Command::new("sh").args(["-c", script]).current_dir(&node.here).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    node.start_target();
}

#[test]
fn the_version_of_its_package_tells_about_a_release_whose_code_does_not() {
    let fleet = Fleet::start("versions", "");
    patch::compile(&fleet.here, "target", &source(OLD, OLD));
    let update =
        |dossier: &str| dossier.replace("[delta.origin]\n", "[delta.origin]\nupdate = '1.0-1+deb12u2'\n");
    fleet.bundle_of("first", &source(ONE, OLD), &[], update);
    let mut nodes = fleet.nodes(["a", "b", "c"], "");
    fleet.roll_out("first", QUICK);
    fleet.await_state("first", Completed);
    patch::compile(&fleet.here, "rewritten", &source("abs(n) * rand() + 1", TWO));
    for (node, version) in nodes.iter_mut().zip(["1.0-1+deb12u10", "1.0-1+deb12u1", "2.0-1+deb13u1"]) {
        install(node, "rewritten", version);
    }
    await_exposure(&fleet, "first", &[Fixed, Exposed, Unknown]);
    let (_, text) = run(&fleet, &["exposure", "first"]);
    assert!(text.contains("answers 1.0-1+deb12u1 is older than the update 1.0-1+deb12u2"), "{text}");
}
