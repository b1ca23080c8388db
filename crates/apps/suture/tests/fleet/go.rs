//! A Go program in a fleet: two stacked patches, a restart, exposure and audits.

use std::fs;
use std::path::Path;
use std::process::Command;

use suture_fleet_api::exposure::Protection::{Exposed, Patched};
use suture_fleet_api::view::RolloutState::{Completed, RolledBack};

use crate::audits::audit;
use crate::harness::{Fleet, QUICK, until};
use crate::protection::await_exposure;

const PROGRAM: &str = r#"package main

import ("fmt"; "os")

//go:noinline
func answer() string { return "old" }

func main() {
	for _, err := os.Stdin.Read([]byte{0}); err == nil; _, err = os.Stdin.Read([]byte{0}) { fmt.Println(answer(), "code") }
}
"#;
/// The fixes bring a hook, a variable, and a type with an itab.
const ADDED: &str = r#"package main

import "example.org/own/hook"

type word string

func (w *word) Error() string { return string(*w) }

var said error

func init() { hook.PreApply(func() error { own := word("first"); said = &own; return nil }) }
"#;

/// Makes `NAME.bundle`, which closes `id`. The two builds are `own.old` and `own.new`.
fn bundle(fleet: &Fleet, name: &str, [answer, id, options]: [&str; 3]) {
    for (side, answer) in [("go-old", "\"old\""), ("go-new", answer)] {
        fs::create_dir_all(fleet.here.join(side)).unwrap();
        fs::write(fleet.here.join(side).join("go.mod"), "module example.org/own\ngo 1.19\n").unwrap();
        fs::write(fleet.here.join(side).join("main.go"), PROGRAM.replace("\"old\"", answer)).unwrap();
    }
    fs::write(fleet.here.join("go-new/added.go"), ADDED).unwrap();
    let script = format!(
        r#"cp -r "$1" go-new; diff -ruN go-old go-new > go.patch || true
        "$0" build --source go-old --patch go.patch --run 'go build -trimpath' --artifact own --keep . -o {name}.delta {options}"#
    );
    let mut shell = Command::new("sh");
    shell
        .args(["-ec", &script, env!("CARGO_BIN_EXE_suture")])
        .current_dir(&fleet.here)
        .env("CGO_ENABLED", "0");
    let output =
        shell.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../hooks/go/hook")).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    fleet.bundle_delta(name, |dossier| {
        dossier.replace("[case]\n", &format!("[case]\nvulnerabilities = ['{id}']\n"))
    });
}

#[test]
fn stacked_patches_return_after_a_restart_and_pass_each_audit() {
    let fleet = Fleet::start("go", "");
    bundle(&fleet, "first", ["said.Error()", "CVE-2026-0001", ""]);
    bundle(&fleet, "second", ["said.Error() + \" second\"", "CVE-2026-0002", "--base first.delta"]);
    fs::rename(fleet.here.join("own.old"), fleet.here.join("target")).unwrap();
    let [mut node] = fleet.nodes(["a"], "");
    for (name, answer) in [("first", "first"), ("second", "first second")] {
        fleet.roll_out(name, QUICK);
        fleet.await_state(name, Completed);
        assert_eq!((node.runs().as_str(), &audit(&fleet, 0)["processes"]), (answer, &1.into()));
    }
    node.start_target();
    until("both patches after a restart", || node.runs(), |runs| runs == "first second");
    await_exposure(&fleet, "CVE-2026-0002", &[Patched]);
    audit(&fleet, 0);

    fleet.steer("second", suture_fleet_api::act::Steering::RollBack(1)).unwrap();
    fleet.await_state("second", RolledBack);
    await_exposure(&fleet, "CVE-2026-0002", &[Exposed]);
    assert_eq!(node.runs(), "first");
    audit(&fleet, 0);
}
