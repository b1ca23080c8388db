//! Compiles a C program against the header and the static library, and runs it.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use suture_activation::{
    DECISION_SYMBOL, FEATURES_MAX, LINE_MAX, Ledger, MEMBERS_MAX, NODE_BYTES_MAX, Nonce, OFFER_BYTES_MAX,
    RULES_BYTES_MAX, SIGNAL_BYTES_MAX,
};

/// Cargo puts each build of this package in `PACKAGE/HASH/out`. The newest library is from today's source.
fn library() -> PathBuf {
    let test = std::env::current_exe().unwrap();
    let builds = fs::read_dir(test.ancestors().nth(3).unwrap()).unwrap();
    let outputs = builds.flat_map(|build| fs::read_dir(build.unwrap().path().join("out")));
    let files = outputs.flatten().map(|entry| entry.unwrap().path());
    let is_library = |path: &PathBuf| {
        path.extension() == Some("a".as_ref())
            && path.file_name().unwrap().to_string_lossy().starts_with("libsuture_activation_c")
    };
    files.filter(is_library).max_by_key(|path| path.metadata().unwrap().modified().unwrap()).unwrap()
}

fn output(command: &mut Command) -> String {
    let output = command.output().unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{command:?}\n{stdout}{}", String::from_utf8_lossy(&output.stderr));
    stdout.into_owned()
}

fn runs(compiler: &str, language: &str, standard: &str) {
    let (source, directory) = (Path::new(env!("CARGO_MANIFEST_DIR")), tempfile::tempdir().unwrap());
    let program = directory.path().join("group");
    output(
        Command::new(compiler)
            .args([standard, "-O2", "-Wall", "-Wextra", "-Wpedantic", "-Werror", "-Wl,--gc-sections", "-I"])
            .arg(source.join("../include"))
            .args(["-x", language])
            .arg(source.join("tests/group.c"))
            .args(["-x", "none"])
            .arg(library())
            .args(["-lpthread", "-ldl", "-lm", "-o"])
            .arg(&program),
    );
    assert!(output(Command::new(&program).current_dir(&directory)).ends_with("done\n"));

    // The C function, and the Rust function that it calls.
    let symbols = output(Command::new("nm").arg(&program));
    assert!(symbols.contains(&format!(" T {DECISION_SYMBOL}\n")));
    assert!(symbols.contains(&format!("5rules{}{DECISION_SYMBOL}", DECISION_SYMBOL.len())));
}

#[test]
fn a_c_program_activates_a_rule() {
    runs("gcc", "c", "-std=c99");
    // Debian's compiler knows C23 only by this name.
    runs("gcc", "c", "-std=c2x");
}

#[test]
fn a_cpp_program_activates_a_rule() {
    runs("g++", "c++", "-std=c++11");
    runs("g++", "c++", "-std=c++23");
}

#[test]
fn the_header_has_the_limits_of_the_library() {
    let header = include_str!("../../include/suture-activation.h");
    for (name, value) in [
        ("FEATURES_MAX", FEATURES_MAX),
        ("MEMBERS_MAX", MEMBERS_MAX),
        ("NONCE_BYTES", size_of::<Nonce>()),
        ("LINE_MAX", LINE_MAX),
        ("SIGNAL_BYTES_MAX", SIGNAL_BYTES_MAX),
        ("RULES_BYTES_MAX", RULES_BYTES_MAX),
        ("NODE_BYTES_MAX", NODE_BYTES_MAX),
        ("OFFER_BYTES_MAX", OFFER_BYTES_MAX),
        ("LEDGER_BYTES_MAX", <Ledger>::BYTES_MAX),
    ] {
        let line = format!("#define SUTURE_ACTIVATION_{name} {value}\n");
        assert!(header.contains(&line), "{line}");
    }
}
