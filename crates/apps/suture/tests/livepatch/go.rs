//! Patches stripped Go programs whose collector, preemption and profiler are as busy as they can be.

mod bounds;
mod flows;
mod holders;
mod hooks;
mod loops;
mod mixed;
mod modules;
mod old_state;
mod owners;
mod preempted;
mod probed;
mod refused;
mod rewritten;
mod stacked;
mod state;
mod templates;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};
use suture_test_support::foreign;

use crate::effort::{repeats, stride};
use crate::shared_builds::{self, Inputs};
use crate::support::{LONG, Pair, Ran, Target, finish, root, run};
use crate::surroundings::until;

const OLD: &str = "stack=old panic=old preempt=old leaf=0 table=old text=old literal=old5 variable=old error=old type=old \
                   itab=old-member7 method=old3 generic=old signature=old defer=old closure=10 captures=old1";
const NEW: &str = "stack=new panic=new preempt=new leaf=1 table=new text=new literal=new5 variable=new error=new \
                   type=*main.refusal itab=new-member7 method=verified3 generic=new signature=new defer=new closure=11 captures=new1";

/// The oldest version, as Debian 12 has it, and the one that the machine has.
const DEBIAN: &str = "1.19";
pub(crate) const INSTALLED: &str = "";
const STRIPPED: &str = "-ldflags='-s -w'";

/// `PATH` with the command `go` of a version first.
fn path_with(version: &str) -> String {
    let path = std::env::var("PATH").unwrap();
    let prefix = match version {
        INSTALLED => return path,
        DEBIAN if Path::new("/usr/lib/go-1.19").exists() => PathBuf::from("/usr/lib/go-1.19"),
        _ => foreign("conda", &[&format!("go-nocgo={version}")]),
    };
    format!("{}/bin:{path}", prefix.display())
}

fn shell(directory: &Path, version: &str, script: &str) -> Command {
    let mut shell = Command::new("sh");
    shell
        .args(["-ec", script])
        .current_dir(directory)
        .env("PATH", path_with(version))
        .env("GOTOOLCHAIN", "local");
    shell
        .env("SUTURE", env!("CARGO_BIN_EXE_suture"))
        .env("FIXTURES", root().join("fixtures"))
        .env("CGO_ENABLED", "0");
    shell
}

/// Builds `fixtures/go` as its user would, and then makes the delta for that file.
fn cases(version: &str, flags: &str) -> Pair {
    let script = format!(
        r#"rm -rf source; mkdir source
        cp "$FIXTURES"/go/go.mod "$FIXTURES"/go/main.go "$FIXTURES"/go/cases.go source
        case "{flags}" in *external*) cp "$FIXTURES"/go/cgo.go source; export CGO_ENABLED=1 CC=gcc ;; esac
        sed '1s/fixed/!fixed/' "$FIXTURES"/go/fixed.go | diff -u --label a/cases.go --label b/cases.go source/cases.go - > fix || true
        build="go build -trimpath {flags} -o cases ."
        (cd source && eval "$build" && cp cases ../stock)
        "$SUTURE" --json build --source source --patch fix --run "$build" --artifact cases --keep . -o cases.delta > report.json"#
    );
    let inputs = Inputs::new(include_str!("go.rs"))
        .version(&mut shell(root(), version, "go version"))
        .program("gcc")
        .program(env!("CARGO_BIN_EXE_suture"))
        .sources(&root().join("fixtures/go"), "");
    Pair::kept(
        shared_builds::copy_of(&["go", version, flags], &inputs, |directory| {
            run(&mut shell(directory, version, &script));
        }),
        "cases",
    )
}

/// Builds a program in which each `«old|new»` is a change. The fix brings the packages of `hooks/go`.
pub(crate) fn changed(version: &str, source: &str, options: &str) -> (Pair, Ran) {
    let here = tempfile::tempdir().unwrap();
    let ran = build_side(here.path(), version, (source, 1), &format!("--keep . -o own.delta {options}"));
    (Pair::kept(here, "own"), ran)
}

/// Builds the change from the first side of each `«…|…|…»` to another. A choice with fewer sides gives its last.
fn build_side(here: &Path, version: &str, (source, side): (&str, usize), options: &str) -> Ran {
    for (side, directory) in [(0, here.join("a")), (side, here.join("b"))] {
        let parts = source.split(['«', '»']).enumerate();
        let text: String = parts
            .map(|(at, part)| if at % 2 == 0 { part } else { part.split('|').take(side + 1).last().unwrap() })
            .collect();
        fs::create_dir_all(&directory).unwrap();
        fs::write(directory.join("main.go"), text.replace("\nfunc ", "\n//go:noinline\nfunc ")).unwrap();
        fs::write(directory.join("go.mod"), "module example.org/own\ngo 1.19\n").unwrap();
    }
    let script = format!(
        r#"cp -r "$FIXTURES"/../hooks/go/*/ b; diff -ruN a b > fix || true
        exec "$SUTURE" --json build --source a --patch fix --run 'go build -trimpath' --artifact own {options}"#
    );
    finish(&mut shell(here, version, &script))
}

fn start(pair: &Pair, workers: usize) -> Target {
    let mut command = Command::new(pair.directory().join("stock"));
    if workers > 0 {
        command.envs([("GOGC", "1"), ("GOMAXPROCS", "4"), ("GODEBUG", "gccheckmark=1,clobberfree=1")]);
    }
    command.env("WORKERS", workers.to_string()).env("PARKED", "100");
    let mut target = Target::start(command);
    assert_eq!(target.ask("answers"), OLD);
    target
}

fn done(pair: &Pair, verb: &[&str], target: &Target) {
    let ran = pair.operate(verb, target, &LONG);
    assert_eq!(ran.outcome(), "done", "{verb:?}: {ran:?}");
}

fn work(target: &mut Target, rounds: u64) {
    let mut count = || target.ask("rounds").parse::<u64>().unwrap();
    let goal = count() + rounds;
    until("the workers", || count() >= goal);
}

fn switches(version: &str, flags: &str, cycles: usize) {
    let pair = cases(version, flags);
    let mut target = start(&pair, 3);
    done(&pair, &["apply"], &target);
    work(&mut target, 100);
    let images = |target: &Target| {
        fs::read_to_string(format!("/proc/{}/maps", target.pid())).unwrap().matches("suture:").count()
    };
    let mapped = images(&target);
    for cycle in 0..cycles {
        let [off, on] = if cycle % 2 == 0 {
            [&["toggle", "disable"][..], &["toggle", "enable"]]
        } else {
            [&["revert"][..], &["apply"]]
        };
        for (verb, answers) in [(off, OLD), (on, NEW)] {
            done(&pair, verb, &target);
            assert_eq!(target.ask("answers"), answers, "{verb:?} in cycle {cycle}");
        }
    }
    work(&mut target, 100);
    assert_eq!((target.ask("answers").as_str(), images(&target)), (NEW, mapped));
}

macro_rules! scenarios {
    ($($name:ident: $version:expr, $flags:expr, $cycles:expr;)*) => {
        $(#[test] fn $name() { switches($version, $flags, $cycles); })*
    };
}

scenarios! {
    the_oldest_go: DEBIAN, STRIPPED, repeats(20);
    the_oldest_go_with_c: DEBIAN, "-ldflags='-s -linkmode=external'", 2;
    the_installed_go: INSTALLED, STRIPPED, repeats(20);
    the_installed_go_with_c: INSTALLED, "-buildmode=pie -ldflags='-w -linkmode=external'", 2;
    deep_pie_1_19: DEBIAN, "-buildmode=pie", 10;
    deep_static_with_c: INSTALLED, "-ldflags='-linkmode=external -extldflags=-static'", 10;
    deep_1_21: "1.21.13", STRIPPED, 10;
    deep_1_22: "1.22.12", STRIPPED, 10;
    deep_1_23: "1.23.12", STRIPPED, 10;
    deep_1_24: "1.24.13", STRIPPED, 10;
    deep_1_25: "1.25.10", STRIPPED, 10;
    deep_1_26: "1.26.3", "-buildmode=pie -ldflags=-s", 10;
    deep_soak_1_19: DEBIAN, STRIPPED, 5000;
    deep_soak_1_27: INSTALLED, STRIPPED, 5000;
}

#[test]
fn old_code_is_named_beforehand_and_counted_until_it_has_ended() {
    let pair = cases(INSTALLED, STRIPPED);
    let report: Value =
        serde_json::from_slice(&fs::read(pair.directory().join("report.json")).unwrap()).unwrap();
    let notes = report["notes"].as_array().unwrap().iter().map(|note| note.as_str().unwrap());
    let notes: Vec<_> = notes.filter(|note| !note.starts_with("old state is unknown")).collect();
    assert!(
        matches!(notes[..], [a, b] if a.starts_with("main.session waits") && b.starts_with("main.greeter.func1: closures")),
        "{notes:?}"
    );

    let mut target = start(&pair, 0);
    assert_eq!(
        [target.ask("connect"), target.ask("drop"), target.ask("keep")],
        ["old session, old text", "dropped", "old2"]
    );
    let applied = pair.operate(&["apply"], &target, &LONG);
    assert_eq!([target.ask("request"), target.ask("call")], ["old session, new text", "old2"]);
    let old_code = |target: &Target| pair.ps(target)["patches"][0]["old_code"].clone();
    let session = json!({"function": "main.session", "goroutines": 1, "closures": 0});
    let closure = json!({"function": "main.greeter.func1", "goroutines": 0, "closures": 1});
    assert_eq!(old_code(&target), json!([session, closure]));
    assert_eq!((applied.exit, &applied.json["results"][0]["old_code"]), (Some(6), &old_code(&target)));
    let (id, pid) = (pair.ps(&target)["patches"][0]["id"].take(), target.pid().to_string());
    let by_id = pair
        .suture()
        .args(["toggle", &id.as_str().unwrap()[..12], "enable", "--pid", &pid])
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&by_id.stdout);
    assert!(
        by_id.status.code() == Some(6)
            && said.contains("is not protected yet")
            && said.contains("1 goroutine in main.session"),
        "{by_id:?}"
    );
    assert_eq!(target.ask("drop"), "dropped");
    assert_eq!(old_code(&target), json!([session]));
    assert_eq!(
        [target.ask("disconnect"), target.ask("connect"), target.ask("keep")],
        ["closed", "new session, new text", "new2"]
    );
    until("the end of the old session", || old_code(&target).is_null());
    assert_eq!(pair.operate(&["apply"], &target, &LONG).exit, Some(0));

    // New code goes on in the same way.
    done(&pair, &["revert"], &target);
    assert_eq!(
        [target.ask("request"), target.ask("call"), target.ask("drop")],
        ["new session, old text", "new2", "dropped"]
    );
}

/// The runtime learns of a patch once, so each kill needs a new process.
fn kill_after_calls(version: &str, step: usize) {
    let pair = cases(version, STRIPPED);
    for number in (1..).step_by(step) {
        let mut target = start(&pair, 0);
        // An old closure that is garbage would count as old code.
        assert_eq!(target.ask("drop"), "dropped");
        let finished = pair.operate_killed(&["apply"], &target, number);
        let expected = if pair.state(&target) == "on" { NEW } else { OLD };
        assert_eq!(
            [target.ask("drop"), target.ask("answers")],
            ["dropped", expected],
            "killed after call {number}"
        );
        assert!(
            matches!(pair.operate(&["apply"], &target, &LONG).exit, Some(0 | 6)),
            "killed after call {number}"
        );
        assert_eq!(
            [target.ask("answers"), target.ask("drop"), target.ask("answers")],
            [NEW, "dropped", NEW],
            "call {number}"
        );
        if finished {
            return assert!(number > 100, "it made only {number} calls");
        }
    }
}

#[test]
fn a_killed_patcher_leaves_a_running_program() {
    kill_after_calls(INSTALLED, 7 * stride());
}

#[test]
fn deep_a_patcher_killed_after_any_call_leaves_a_running_program() {
    kill_after_calls(DEBIAN, 1);
}

#[test]
fn the_other_commands_take_a_go_program() {
    let pair = cases(INSTALLED, STRIPPED);
    let target = start(&pair, 0);
    let suture = |words: &str| {
        finish(pair.suture().current_dir(pair.directory()).arg("--json").args(words.split(' ')))
    };
    let doctor = suture(&format!("doctor {}", target.pid()));
    assert!(doctor.exit == Some(0) && doctor.json["go"].as_str().unwrap().starts_with("go1."), "{doctor:?}");
    assert_eq!(suture("diff --old stock --new stock").json["refusals"][0]["code"], "no-relocations");
    assert_eq!(suture("diff --old cases.old --new cases.old").json["refusals"][0]["code"], "no-difference");
    let again = format!(
        r#""$SUTURE" build --source source --patch fix --run "go build -trimpath {STRIPPED} -o cases ." --artifact cases -o again.delta; cmp again.delta cases.delta"#
    );
    run(&mut shell(pair.directory(), INSTALLED, &again));
    // The loop of `timed` carries a result of `leaf`.
    assert_eq!(pair.inspect()["meta"]["schema"], 15);
}

#[test]
fn marks_find_the_names_and_files_of_inlined_functions() {
    for version in [DEBIAN, INSTALLED] {
        let pair = cases(version, STRIPPED);
        let marks = "[critical]\nfunctions = ['main.inlined']\n[critical.protocol]\nfiles = ['errors/wrap.go']\n\
                     [critical.own]\nfiles = ['cases.go']";
        fs::write(pair.directory().join("marks.toml"), marks).unwrap();
        let words = "--json diff --old cases.old --new cases.new --critical marks.toml".split(' ');
        let marked = finish(pair.suture().current_dir(pair.directory()).args(words)).json;
        let paths = marked["critical"].as_array().unwrap();
        for (mark, path) in [
            ("consensus", json!(["main.panics", "main.inlined"])),
            ("protocol", json!(["main.newType", "errors.Is"])),
            ("own", json!(["main.panics"])),
            ("own", json!(["main.panics", "main.inlined"])),
        ] {
            assert!(paths.iter().any(|own| own["mark"] == mark && own["path"] == path), "{mark} in {marked}");
        }
        assert_eq!(marked["followed"], json!(["calls", "new", "data", "inlined"]));
    }
}

/// The second patch brings its own copies of the new types, and finds the itabs and methods of the first.
#[test]
fn a_later_patch_takes_the_place_of_an_earlier_one() {
    let pair = cases(INSTALLED, STRIPPED);
    let mut target = start(&pair, 2);
    let script = format!(
        r#"sed 's/^+\(func text() string . return \)"new"/+\1"2nd"/' fix > second
        "$SUTURE" build --running {} --source source --patch second --run "go build -trimpath {STRIPPED} -o cases ." --artifact cases -o second.delta"#,
        target.pid()
    );
    done(&pair, &["apply"], &target);
    run(&mut shell(pair.directory(), INSTALLED, &script));
    let second = |more: &[&str]| {
        let pid = target.pid().to_string();
        finish(
            pair.suture()
                .args(["--json", "apply", "--pid", &pid])
                .arg(pair.directory().join("second.delta"))
                .args(LONG)
                .args(more),
        )
    };
    assert_eq!(second(&[]).code(), "order");
    assert_eq!(second(&["--replace"]).outcome(), "done");
    work(&mut target, 100);
    assert_eq!(target.ask("answers"), NEW.replace("text=new", "text=2nd"));
}

#[test]
fn the_agent_notices_by_itself_when_old_code_has_ended() {
    let pair = cases(INSTALLED, STRIPPED);
    // Other tests run the same build.
    let name = format!("go-{}", std::process::id());
    std::os::unix::fs::symlink("stock", pair.directory().join(&name)).unwrap();
    let mut target = Target::start(Command::new(pair.directory().join(&name)));
    assert_eq!(target.ask("connect"), "old session, old text");
    let agent = crate::agent::Agent::start(&pair, &format!("names = ['{name}']"));
    let has_old_code = || agent.bundle_status().to_string().contains("1 goroutine in main.session");
    until("the old session in the status", has_old_code);
    assert_eq!(target.ask("disconnect"), "closed");
    until("the end of the old session", || !has_old_code());
    assert_eq!(target.ask("answers"), NEW);
}

#[test]
fn the_agent_patches_each_start_of_a_program_in_a_container() {
    crate::surroundings::require_root();
    let pair = changed(INSTALLED, SERVES, "").0;
    let _agent = crate::agent::Agent::start(&pair, "probation = '1ms'");
    for _ in 0..3 {
        let mut command = Command::new("unshare");
        command
            .args(["--mount", "--pid", "--net", "--fork", "--kill-child", "--root"])
            .arg(pair.directory())
            .arg("/own.old");
        let mut target = Target::start_as_child(&mut command);
        until("the patch", || target.ask("ask") == "contained");
    }
}

const SERVES: &str = r#"package main
import ("bufio"; "fmt"; "os")
func answer() string { return "«old|contained»" }
func main() { for lines := bufio.NewScanner(os.Stdin); lines.Scan(); { fmt.Println(answer()) } }
"#;

const INDIRECT: &str = r#"package main
type rule interface{ Allows(n int) bool; Name() string }
type strict struct{ limit int }
type other struct{ limit int }
type named interface{ Allows(n int) bool; Name() int }
var current rule = &strict{3}
var unrelated named = &other{3}
var later func() int
func (s *strict) Allows(n int) bool { return n «<|<=» s.limit }
func (s *strict) Name() string { return "«a|b»" }
func (o *other) Allows(n int) bool { return n «>|>=» o.limit }
func (o *other) Name() int { return o.limit }
func limit() int { return «1|2» }
func decide() bool { later = limit; return current.Allows(1) }
func main() { println(decide(), current.Name(), unrelated.Allows(1), unrelated.Name(), later()) }
"#;

#[test]
fn marked_code_reaches_a_change_through_an_interface_and_a_function_value() {
    let marks = tempfile::NamedTempFile::new().unwrap();
    fs::write(&marks, "[critical]\nfunctions = ['main.decide']").unwrap();
    for version in [DEBIAN, INSTALLED] {
        let (_, ran) = changed(version, INDIRECT, &format!("--critical {}", marks.path().display()));
        let paths: Vec<_> =
            ran.json["critical"].as_array().unwrap().iter().map(|own| own["path"].clone()).collect();
        assert_eq!(
            paths,
            [json!(["main.decide", "main.(*strict).Allows"]), json!(["main.decide", "main.limit"])],
            "{ran:?}"
        );
    }
}
