//! The audit of the code in real processes: no false drift, and real drift by name.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use suture_fleet_api::node::MemoryAudit;
use suture_process::TargetProcess;

use crate::fixture::{Server, done};
use crate::patch;
use crate::transcript::directory;

const LIBRARY: &str = r#"
#include <stdio.h>
#include <string.h>
const int limits[2] = {1, 2};
int never(int n) { return n * 3 + limits[n]; }
int check(char *name) { return printf("count %d\n", name[0] + 1); }
"#;
const PROGRAM: &str = r"
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>
int check(char *);
int main(int count, char **words) {
    /* START */
    for (;; usleep(5000)) check(words[0]), fflush(stdout);
}
";

fn compile(here: &Path, source: &str, arguments: &str) {
    fs::write(here.join("source.c"), source).unwrap();
    let line = format!(
        "-O2 -g -ffunction-sections -fdata-sections -Wl,--emit-relocs,--build-id source.c {arguments}"
    );
    assert!(Command::new("gcc").args(line.split_whitespace()).current_dir(here).status().unwrap().success());
}

/// The header and the constants of this library are in its executable mapping.
fn library(here: &Path, name: &str, source: &str, more: &str) {
    compile(here, source, &format!("-shared -fPIC -Wl,-z,noseparate-code -o {name} {more}"));
}

fn project(name: &str, start: &str) -> PathBuf {
    let here = directory(name);
    library(&here, "libcheck.so", LIBRARY, "");
    compile(&here, &PROGRAM.replace("/* START */", start), "-o server -L. -lcheck -Wl,-rpath,$ORIGIN");
    here
}

/// Makes the delta `name`, and its new build `NAME.so`.
fn delta(here: &Path, name: &str, source: &str, more: &[&str]) {
    let new = format!("{name}.so");
    library(here, &new, source, "");
    done(here, &[&["diff", "--old", "libcheck.so", "--new", &new, "-o", name], more].concat());
}

/// A fix with a new import that the CPU chooses, and a changed constant.
fn fixed() -> String {
    LIBRARY.replace("name[0] + 1", "(int)strlen(name)").replace("{1, 2}", "{1, 7}")
}

fn audit(here: &Path, server: &Server, patches: &[&str]) -> MemoryAudit {
    let paths: Vec<_> = patches.iter().map(|name| here.join(name)).collect();
    suture_host::engine::engine().audit(&paths, &[], &[server.pid().parse().unwrap()])
}

fn clean() -> MemoryAudit {
    MemoryAudit { processes: 1, ..MemoryAudit::default() }
}

#[track_caller]
fn assert_lines(lines: &[String], parts: &[&str]) {
    let is_there = |part: &&str| lines.iter().any(|line| line.contains(part));
    assert!(lines.len() == parts.len() && parts.iter().all(is_there), "{lines:#?}\n{parts:#?}");
}

#[test]
fn no_state_of_a_known_patch_is_drift() {
    let here = project("drift-states", "");
    delta(&here, "one", &fixed(), &[]);
    delta(&here, "two", &fixed().replace("%d", "%x").replace("7}", "8}"), &["--base", "one"]);
    delta(&here, "old", &LIBRARY.replace("* 3", "* 5").replace("+ 1", "+ 3"), &[]);
    delta(&here, "all", &LIBRARY.replace("+ 1", "+ 2"), &[]);
    let server = Server::start(&here, "server");
    assert_eq!(audit(&here, &server, &[]), clean());
    let steps = "apply one --dark, toggle one on, toggle one off, revert one, apply one, apply two, \
                 toggle two off, toggle two on, revert two, revert one, apply old, apply all --replace, revert all";
    for step in steps.split(", ") {
        server.operate(&here, 0, &step.split(' ').collect::<Vec<_>>());
        assert_eq!(audit(&here, &server, &["one", "two", "old", "all"]), clean(), "{step}");
    }
}

#[test]
fn a_patch_needs_its_bundle_and_a_replaced_file_is_no_drift() {
    let here = directory("drift-bundle");
    patch::bundle(&here);
    let server = Server::start(&here, "server");
    server.operate(&here, 0, &["apply", "fix.bundle"]);
    fs::rename(here.join("new"), here.join("server")).unwrap();
    assert_eq!(audit(&here, &server, &["fix.bundle"]), clean());
    assert_lines(&audit(&here, &server, &[]).drift, &["which is on and replaces check"]);
    let withdrawn = || {
        suture_host::engine::engine().audit(&[], &[here.join("fix.bundle")], &[server.pid().parse().unwrap()])
    };
    assert_lines(&withdrawn().drift, &["which is on and replaces check"]);
    server.operate(&here, 0, &["revert", "fix.bundle"]);
    assert_eq!(withdrawn(), clean());
    let found = audit(&here, &server, &[]);
    assert_lines(&found.drift, &[]);
    assert_lines(&found.unchecked, &["no bundle has the reverted patch"]);
}

#[test]
fn foreign_bytes_are_named() {
    let here = project("drift-foreign", "");
    delta(&here, "one", &fixed().replace("* 3", "* 5"), &[]);
    let server = Server::start(&here, "server");
    server.operate(&here, 0, &["apply", "one"]);
    let target = TargetProcess::examine(server.pid().parse().unwrap()).unwrap();
    let record = &target.images[0].record;
    let site = record.sites.iter().find(|site| site.name == "never").unwrap();
    let entry = target.modules.iter().find(|module| module.is_executable).unwrap().entry;
    let memory = File::options().write(true).open(format!("/proc/{}/mem", target.pid)).unwrap();
    for address in [entry, site.code, record.overwrites[0].address] {
        memory.write_all_at(&[0xcc], address).unwrap();
    }
    // The record still says that the patch is on.
    memory.write_all_at(&site.before, site.jump_address).unwrap();
    // Only root can open a deleted library.
    if suture_os::process::effective_uid() == 0 {
        fs::rename(here.join("one.so"), here.join("libcheck.so")).unwrap();
    }
    let process = format!("process {} (server)", target.pid);
    let parts: [&str; 5] = [
        &format!(
            "{process}: server differs from its build and patches in 1 byte at {entry:#x}, in _start+0x0"
        ),
        &format!("libcheck.so differs from its bundle at {:#x}, in never", site.code),
        &format!("at {:#x}, in never+", site.jump_address),
        "the constant limits of patch",
        "libcheck.so differs from its build and patches in 1 byte",
    ];
    assert_lines(&audit(&here, &server, &["one"]).drift, &parts);
}

#[test]
fn what_can_not_be_compared_is_listed() {
    let here = project("drift-unchecked", "mmap(0, 4096, PROT_EXEC, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);");
    let server = Server::start(&here, "server");
    let found = suture_host::engine::engine().audit(
        &[here.join("missing")],
        &[],
        &[server.pid().parse().unwrap(), i32::MAX],
    );
    assert_eq!((found.processes, found.drift.len()), (1, 0));
    assert_lines(&found.unchecked, &["missing", "anonymous memory"]);
}

#[test]
fn a_build_that_claims_the_fix_must_have_it() {
    let here = project("drift-claim", "");
    delta(&here, "one", &fixed(), &[]);
    let id = suture_host::files::read_delta(&here.join("one")).unwrap().0.meta.new.build_id;
    let claim = |source: &str, is_stripped: bool| {
        library(&here, "libcheck.so", source, &format!("-Wl,--build-id=0x{id}"));
        assert!(
            !is_stripped || Command::new("strip").arg(here.join("libcheck.so")).status().unwrap().success()
        );
        audit(&here, &Server::start(&here, "server"), &["one"])
    };
    for is_stripped in [false, true] {
        assert_eq!(claim(&fixed(), is_stripped), clean());
        assert_lines(&claim(LIBRARY, is_stripped).drift, &["not the fixed check", "not the fixed limits"]);
        assert_lines(&claim(&fixed().replace("%d", "%x"), is_stripped).drift, &["not the fixed check"]);
    }
}

#[test]
fn a_true_fix_with_cold_parts_or_another_code_model_is_no_drift() {
    let here = project("drift-shapes", "");
    let fix = fixed().replace("{ return printf", "{ if (!*name) __builtin_abort(); return printf");
    for model in ["-mcmodel=small", "-mcmodel=medium -mlarge-data-threshold=1", "-mcmodel=large"] {
        library(&here, "old.so", LIBRARY, model);
        library(&here, "libcheck.so", &fix, model);
        done(&here, &["diff", "--old", "old.so", "--new", "libcheck.so", "-o", "one"]);
        let found = audit(&here, &Server::start(&here, "server"), &["one"]);
        assert_lines(&found.drift, &[]);
        assert!(found == clean() || !model.ends_with("small"), "{found:?}");
    }
}

#[test]
fn a_fix_of_the_same_length_is_proven_only_with_symbols() {
    let here = directory("drift-stripped");
    patch::delta(&here, "server", "fix", "count %x");
    assert_eq!(audit(&here, &Server::start(&here, "new"), &["fix.delta"]), clean());
    assert!(Command::new("strip").arg(here.join("new")).status().unwrap().success());
    let found = audit(&here, &Server::start(&here, "new"), &["fix.delta"]);
    assert_lines(&found.drift, &[]);
    assert_lines(&found.unchecked, &["what this function refers to: check"]);
}

/// Audits a release of `source` that has a further function, and so a build-id that no delta has.
fn release(here: &Path, source: &str, is_stripped: bool, patches: &[&str]) -> MemoryAudit {
    let source = format!("#include <stdlib.h>\nlong feature(char *n) {{ return atol(n); }}{source}");
    library(here, "libcheck.so", &source, "");
    assert!(!is_stripped || Command::new("strip").arg(here.join("libcheck.so")).status().unwrap().success());
    audit(here, &Server::start(here, "server"), patches)
}

#[test]
fn a_later_release_has_the_fix_or_lacks_it_or_does_not_tell() {
    let here = project("drift-release", "");
    let stacked = fixed().replace("%d", "%x").replace("7}", "8}");
    delta(&here, "one", &fixed(), &[]);
    delta(&here, "two", &stacked, &["--base", "one"]);
    for is_stripped in [false, true] {
        assert_eq!(release(&here, &fixed(), is_stripped, &["one"]), clean());
        let unfixed = release(&here, LIBRARY, is_stripped, &["one"]);
        assert_lines(&unfixed.drift, &["still has the vulnerable limits"]);
        assert_lines(&unfixed.unchecked, &["probably lacks the fix: check"]);
        let changed = release(&here, &stacked, is_stripped, &["one"]);
        assert_lines(&changed.drift, &[]);
        assert_lines(&changed.unchecked, &["whether check is fixed", "whether limits is fixed"]);
    }
    assert_eq!(release(&here, &stacked, false, &["one", "two"]), clean());
}

#[test]
fn a_release_is_recognized_by_its_symbols_or_its_name() {
    let here = project("drift-renamed", "");
    library(&here, "before", LIBRARY, "");
    library(&here, "after", &LIBRARY.replace("name[0] + 1", "(int)strlen(name)"), "");
    done(&here, &["diff", "--old", "before", "--new", "after", "-o", "unnamed"]);
    assert_lines(&release(&here, LIBRARY, false, &["unnamed"]).unchecked, &["probably lacks the fix"]);

    library(&here, "libcheck.so", LIBRARY, "");
    delta(&here, "named", &LIBRARY.replace("* 3", "* 77"), &[]);
    let renamed = LIBRARY.replace("never", "seldom");
    assert_lines(&release(&here, &renamed, true, &["named"]).unchecked, &["whether never is fixed"]);
}
