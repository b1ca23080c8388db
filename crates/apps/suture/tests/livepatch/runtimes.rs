//! Go code that takes no patch, and the machine code of a JVM, are refused by name, and go on running.

use std::path::Path;
use std::process::Command;

use crate::support::{Pair, Target, finish, root, run};

const CODE: &str = "unsupported-runtime";
const GO: &str = "has Go code";
const JVM: &str = "a JVM";

/// A directory with the sources, and a delta for a library in C.
fn site(compiler: &str) -> Pair {
    let pair = Pair::build("runtimes/host.c", compiler);
    pair.diff();
    run(Command::new("cp")
        .arg("-r")
        .arg(root().join("fixtures/runtimes"))
        .arg(pair.directory().join("source")));
    pair
}

fn shell(pair: &Pair, script: &str) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-ec", script]).current_dir(pair.directory().join("source"));
    shell
}

/// Runs a command that must name the runtime, and advise no flag.
fn refused(pair: &Pair, arguments: &[&str], exit: i32, name: &str) -> String {
    let ran =
        finish(pair.suture().current_dir(pair.directory().join("source")).arg("--json").args(arguments));
    let said = ran.json.to_string();
    assert_eq!(ran.exit, Some(exit), "{arguments:?}: {ran:?}");
    assert!(
        said.contains(name) && !said.contains("relocs") && !said.contains("relocations"),
        "{arguments:?}: {said}"
    );
    said
}

fn file_is_refused(pair: &Pair, file: &str, name: &str) {
    for arguments in [&["doctor", file][..], &["diff", "--old", file, "--new", file]] {
        assert!(refused(pair, arguments, 3, name).contains(CODE), "{arguments:?}");
    }
}

fn process_is_refused(pair: &Pair, target: &Target, name: &str) {
    let pid = target.pid().to_string();
    assert!(refused(pair, &["ps", "--pid", &pid], 0, name).contains("\"patchable\":false"));
    let delta = pair.delta.to_str().unwrap();
    for (arguments, exit) in [
        (&["doctor", &pid][..], 4),
        (&["build", "--pid", &pid, "--to", "candidate", "--cache", "cache"], 3),
        (&["apply", delta, "--timeout", "2s", "--pid", &pid], 4),
        (&["apply", delta, "--dark", "--pid", &pid], 4),
    ] {
        assert!(refused(pair, arguments, exit, name).contains(CODE), "{arguments:?}");
    }
}

/// Starts a program with the library of the delta in it.
fn with_library(pair: &Pair, program: &str) -> Target {
    let mut command = shell(pair, &format!("exec {program}"));
    command.env("LD_PRELOAD", &pair.old);
    let mut target = Target::start(command);
    assert_eq!(target.ask("before"), "before");
    target
}

#[test]
fn a_go_program_takes_no_patch_for_c_however_it_is_linked() {
    let pair = site("gcc -O2 -shared -fPIC");
    for how in [
        "-ldflags='-s -w -buildid=' echo.go cgo.go",
        "-buildmode=pie -ldflags='-linkmode=external -extldflags=-Wl,--emit-relocs' echo.go cgo.go",
    ] {
        run(&mut shell(&pair, &format!("rm -f echo; go build -o echo {how}")));
        let mut target = with_library(&pair, "./echo");
        for verb in [&["apply"][..], &["apply", "--dark"]] {
            assert_eq!(pair.operate(verb, &target, &[]).code(), CODE, "{how}");
        }
        assert_eq!(target.ask("after"), "after");
    }
}

#[test]
fn a_version_of_go_that_was_not_tested_is_refused_by_name() {
    let pair = site("gcc -O2 -shared -fPIC");
    run(&mut shell(&pair, r"go build echo.go; sed -i 's/go1\.[12][0-9]\./go1.20./g' echo"));
    file_is_refused(&pair, "echo", "go1.20.");
    let mut target = with_library(&pair, "./echo");
    process_is_refused(&pair, &target, "go1.20.");
    assert_eq!(target.ask("after"), "after");
}

#[test]
fn a_patch_from_before_a_go_library_was_loaded_still_comes_off() {
    let pair = site("gcc -O2");
    run(&mut shell(
        &pair,
        "go build -buildmode=c-shared -ldflags='-s -buildid=' -o libecho.so echo.go cgo.go",
    ));
    file_is_refused(&pair, "libecho.so", GO);
    let mut target = pair.start();
    assert_eq!(target.ask("version"), "old");
    assert_eq!(pair.operate(&["apply"], &target, &[]).outcome(), "done");
    let library = pair.directory().join("source/libecho.so");
    assert_eq!(target.ask(library.to_str().unwrap()), "new");
    std::fs::remove_file(library).unwrap();
    assert_eq!(pair.operate(&["apply"], &target, &[]).exit, Some(0), "it changes nothing");
    assert_eq!(pair.operate(&["toggle", "disable"], &target, &[]).outcome(), "done");
    assert_eq!(pair.operate(&["toggle", "enable"], &target, &[]).code(), CODE);
    assert_eq!(pair.operate(&["revert"], &target, &[]).outcome(), "done");
    process_is_refused(&pair, &target, GO);
    assert_eq!(target.ask("version"), "old");
}

#[test]
fn a_jvm_takes_no_patch_of_machine_code() {
    let pair = site("gcc -O2 -shared -fPIC");
    let quick = "-J-XX:TieredStopAtLevel=1";
    run(&mut shell(&pair, &format!("javac {quick} Echo.java; jar {quick} cf echo.jar Echo.class")));
    let mut target = with_library(&pair, "java -Xint -cp echo.jar Echo");
    for verb in [&["apply"][..], &["apply", "--dark"]] {
        assert_eq!(pair.operate(verb, &target, &[]).code(), CODE);
    }
    let launcher = std::fs::read_link(format!("/proc/{}/exe", target.pid())).unwrap();
    let library = launcher.parent().unwrap().join("../lib/server/libjvm.so");
    for file in [Path::new("Echo.class"), &launcher, &library] {
        file_is_refused(&pair, file.to_str().unwrap(), JVM);
    }
    assert_eq!(target.ask("after"), "after");
}
