//! `suture rehearse` on a small service: good fixes, bad fixes, broken set-ups, and the sandbox.

use std::fs;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::fixture::{check, done, open, sign};
use crate::patch::{self, json};
use crate::transcript::{suture, transcript};

const SOURCE: &str = include_str!("rehearsed.c");
const GOOD: &str = "if (index < 0) return 0;";
const SETTINGS: &str = r#"version = 1
copy = ["service", "data"]
start = "./service"
ready = "./service 0"
warm_up = "./service 0 1"
load = "./service 0 1 2 9"
tests = "./service 3 | grep ^40,"
probe = "! ./service -1 | grep 4711"
compare.time_ratio = 1000"#;
const REHEARSE: [&str; 4] = ["rehearse", "fix.bundle", "--key", "bot"];

/// A directory with the service, and the bundle of `fix`.
fn project(name: &str, fix: &str) -> PathBuf {
    let here = open(name);
    fs::write(here.join("data"), "4711 10 20 30 40").unwrap();
    fs::write(here.join("suture.toml"), "[critical]\nnone = \"a server of its own\"\n").unwrap();
    patch::compile(&here, "service", SOURCE);
    bundle(&here, fix, &[]);
    here
}

fn bundle(here: &Path, fix: &str, more: &[&str]) {
    patch::compile(here, "fixed", &SOURCE.replace("/* FIX */", fix));
    done(here, &[&["diff", "--old", "service", "--new", "fixed", "-o", "fix.delta"], more].concat());
    patch::dossier(here, &["fix.delta"]);
    patch::bundle_of_fix(here);
}

/// Writes the rehearsal file, with `changes` in place of the lines for the same keys.
fn settings(here: &Path, changes: &[&str]) {
    let is_kept =
        |line: &&str| changes.iter().all(|change| change.split(' ').next() != line.split(' ').next());
    let lines: Vec<&str> = SETTINGS.lines().filter(is_kept).chain(changes.iter().copied()).collect();
    fs::write(here.join("rehearsal.toml"), lines.join("\r\n")).unwrap();
}

fn rehearse(here: &Path, exit: i32, changes: &[&str]) -> Value {
    settings(here, changes);
    json(here, exit, &REHEARSE)
}

fn checks(answer: &Value, passed: bool) -> Vec<&str> {
    let checks = answer["checks"].as_array().unwrap().iter().filter(|check| check["passed"] == passed);
    checks.map(|check| check["name"].as_str().unwrap()).collect()
}

#[test]
fn a_good_fix_gets_the_statement_that_the_policy_asks_for() {
    let here = project("rehearse-good", GOOD);
    sign(&here, "fix.bundle", "ann", "author", &[]);
    sign(&here, "fix.bundle", "rob", "reviewer", &[]);
    assert_eq!(check(&here, "fix.bundle", &[]).0, ["rehearsal-passed"]);
    done(&here, &["audit", "init", "audit", "--origin", "example.org/log", "--key", "cora"]);
    settings(&here, &[]);
    let host = [("SUTURE_AUDIT_DIR", here.join("audit")), ("SUTURE_TRUST_DIR", here.join("trust"))];
    let output = suture(&here, &REHEARSE).arg("--json").envs(host.clone()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let answer: Value = serde_json::from_slice(&output.stdout).unwrap();
    let all = "same-build hole-shown hole-closed applied-again hole-returns apply-under-load load tests revert-under-load \
               code-restored same-output time memory";
    assert_eq!(checks(&answer, true).join(" "), all);
    assert!(!answer.to_string().contains("not compared"), "{answer}");
    assert_eq!(check(&here, "fix.bundle", &[]), (Vec::new(), true));
    let log = suture(&here, &["audit", "show", "--json"]).envs(host).output().unwrap();
    let log = String::from_utf8(log.stdout).unwrap();
    assert!(
        log.contains("bundle.rehearse") && log.contains(answer["signed"]["id"].as_str().unwrap()),
        "{log}"
    );
    assert!(!log.contains("process.apply"), "{log}");
}

#[test]
fn the_probe_may_crash_a_daemon() {
    let here = project("rehearse-daemon", GOOD);
    settings(&here, &["start = './service &'", "probe = './service -99999999999999999 || true'"]);
    let shown = transcript(&here, &REHEARSE[..2]);
    assert!(shown.contains("the service died") && shown.contains("PASSED: nothing was signed"), "{shown}");
}

#[test]
fn a_bad_fix_is_signed_as_failed() {
    let fixes = [
        ("if (index < -1) return 0;", "hole-closed", "4711"),
        ("if (index < 0 || index == 2) return 0;", "same-output", "line 3 of `load` is `0,"),
        ("if (index < 0 || index == 3) return 0;", "tests", "exit status 1"),
        ("if (index < 0) return 0; if (index == 9) abort();", "load", "the service died"),
        ("if (index < 0) return 0; if (!kept) memset(kept = malloc(1 << 24), 1, 1 << 24);", "memory", "MiB"),
    ];
    for (fix, name, detail) in fixes {
        let here = project("rehearse-bad", fix);
        let answer = rehearse(&here, 5, &[]);
        // The crash comes in `apply-under-load` or in `load`.
        assert!(matches!(checks(&answer, false)[..], [only] if only.ends_with(name)), "{answer}");
        assert!(answer.to_string().contains(detail), "{answer}");
        assert!(check(&here, "fix.bundle", &[]).0.contains(&"rehearsal-not-failed".to_owned()));
    }
}

#[test]
fn a_broken_setup_signs_nothing() {
    let here = project("rehearse-broken", GOOD);
    let cases: [(&[&str], i32, &str); 16] = [
        (&["start = 'echo only root may >&2'"], 2, "has left no process"),
        (&["probe = 'true'"], 2, "`probe` shows no vulnerability"),
        (&["probe = './missing'"], 2, "exit status 127"),
        (
            &["copy = ['fixed', 'service', 'data']", "start = './fixed'"],
            4,
            "no process in the sandbox has service",
        ),
        (&["copy = ['service']"], 2, "no data"),
        (&["copy = ['missing']"], 2, "`missing` can't be copied"),
        (&["ready = 'sleep 600'", "limits.timeout = '1s'"], 2, "`ready` didn't end"),
        (&["warm_up = 'yes > much || true'", "limits.space_mib = 1"], 2, "the sandbox is full"),
        (&["tests = 'false'"], 2, "without the patch, `tests` failed"),
        (&["load = './service 0; date +%N'"], 2, "two unpatched copies differ too"),
        (&["prove = 'x'"], 2, "line 10: unknown field `prove`"),
        (&["version = 2"], 2, "`version` must be 1"),
        (&["load = ' '"], 2, "`load` must be a command"),
        (&["copy = ['../x']"], 2, "`copy` must"),
        (&["compare.time_ratio = nan"], 2, "`compare.time_ratio` must"),
        (&["limits.timeout = '2d'"], 2, "`limits.timeout` must"),
    ];
    for (changes, exit, why) in cases {
        let answer = rehearse(&here, exit, changes);
        assert!(answer["error"]["why"].as_str().unwrap().contains(why), "{changes:?}: {answer}");
    }
    assert!(!here.join("fix.bundle.intoto.jsonl").exists());
    assert_eq!(
        json(&here, 2, &["rehearsal-sandbox"])["error"]["what"],
        "this command runs only in a sandbox"
    );
}

#[test]
fn the_patch_waits_for_the_requests_of_the_load() {
    let here = project("rehearse-loaded", GOOD);
    let start = "start = 'echo $$ > pid; exec ./service'";
    let warm_up =
        "warm_up = 'cd /proc/$(cat pid); until grep -q sleeping status; do :; done; cat maps > ~/maps'";
    let slow_to_start = "load = 'echo >> runs; test $(wc -l < runs) != 2 -o -e probed || { sleep 1; cat /proc/$(cat pid)/maps | cmp maps; }; ./service 0'";
    let probe = "probe = 'touch probed; ! ./service -1 | grep 4711'";
    assert_eq!(rehearse(&here, 0, &[start, warm_up, slow_to_start, probe])["passed"], true);
    assert!(rehearse(&here, 2, &[start, warm_up, "load = 'true'"]).to_string().contains("no requests"));
}

#[test]
fn a_stacked_fix_needs_its_base() {
    let here = project("rehearse-stacked", "if (index < -1) return 0;");
    fs::rename(here.join("fix.delta"), here.join("base.delta")).unwrap();
    bundle(&here, GOOD, &["--base", "base.delta"]);
    assert!(rehearse(&here, 2, &[]).to_string().contains("--base"));
    assert_eq!(json(&here, 0, &["rehearse", "fix.bundle", "--base", "base.delta"])["passed"], true);
}

#[test]
fn the_sandbox_has_no_keys_sockets_or_processes_of_the_host() {
    let here = project("rehearse-apart", GOOD);
    let outside = tempfile::tempdir().unwrap();
    let socket = outside.path().join("agent");
    let _agent = UnixListener::bind(&socket).unwrap();
    fs::write(outside.path().join("state"), "old").unwrap();
    fs::hard_link(here.join("bot"), here.join("link")).unwrap();
    let namespaces = ["net", "pid", "mnt", "ipc", "user"].map(|name| {
        let path = format!("/proc/self/ns/{name}");
        format!("test $(readlink {path}) != '{}'", fs::read_link(&path).unwrap().display())
    });
    let (host, other, namespaces) = (here.display(), outside.path().display(), namespaces.join("\n"));
    let looks = format!(
        "warm_up = '''set -x; {namespaces}
        for file in bot link ann {host} {other}/agent /dev/fd/7; do test ! -e $file; done
        test -e bot.pub; test -z $SSH_AUTH_SOCK; test $MODE = trial; test $(id -u) != 0; test ! -w /usr
        grep old {other}/state; echo new > {other}/state; echo new > data'''"
    );
    settings(&here, &[&looks, &format!("copy = ['.', 'link', '{other}']"), "environment.MODE = 'trial'"]);
    let mut shell = Command::new("sh");
    shell.args(["-c", "exec \"$@\" 7< bot", "sh", env!("CARGO_BIN_EXE_suture")]).args(REHEARSE);
    let output = shell.current_dir(&here).env("SSH_AUTH_SOCK", socket).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert_eq!(fs::read_to_string(outside.path().join("state")).unwrap(), "old");
    assert!(fs::read_to_string(here.join("data")).unwrap().starts_with("4711"));
}

#[test]
fn a_killed_rehearsal_leaves_no_process() {
    let here = project("rehearse-killed", GOOD);
    let name = format!("copy{}", std::process::id());
    settings(&here, &[&format!("start = 'cp service {name}; setsid ./{name} &'"), "warm_up = 'sleep 600'"]);
    let becomes = |wanted: bool| {
        let runs = |pid| suture_os::process::name(pid) == name && suture_os::process::runs_a_program(pid);
        let begun = Instant::now();
        while begun.elapsed() < Duration::from_mins(2) {
            if suture_os::process::all().unwrap().into_iter().any(runs) == wanted {
                return true;
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        false
    };
    let mut rehearsal = suture(&here, &REHEARSE).spawn().unwrap();
    let has_started = becomes(true);
    rehearsal.kill().unwrap();
    rehearsal.wait().unwrap();
    assert!(has_started && becomes(false));
}
