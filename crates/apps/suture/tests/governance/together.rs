//! A bundle that changes a program and its library: both in one stop, or neither.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use serde_json::Value;

use crate::patch;
use crate::transcript::directory;

/// Prints the library's answer, and can block inside the library.
const PROGRAM: &str = r#"
#include <stdio.h>
const char *library(int stays);
int added(int);
__attribute__((noinline)) int program(const char *said) {
    return printf("old program, %s\n", said);
}
int main(void) {
    char line[64];
    setvbuf(stdout, NULL, _IOLBF, 0);
    while (fgets(line, sizeof line, stdin))
        program(library(line[0] == 's'));
    return 0;
}
"#;
const LIBRARY: &str = r#"
#include <stdio.h>
const char *library(int stays) {
    char line[64];
    if (stays) {
        puts("inside");
        fgets(line, sizeof line, stdin);
    }
    return "old library";
}
"#;

/// The fix's addition to the library, and its use in the fixed program.
const ADDED: &str = "static int calls;\nint added(int number) { return number + ++calls; }\n";
const USE: &str = ", added(1) > 1 ? said : \"nothing\")";

/// Compiles both, without and with the fix, and makes a bundle of the two deltas.
fn bundle(here: &Path) {
    std::fs::write(here.join("suture.toml"), "[critical]\nnone = \"a server of its own\"\n").unwrap();
    compile(here, "old", "");
    compile(here, "new", ADDED);
    bundle_of(here, "new", "fix.bundle");
}

/// Compiles both with this word in their texts, and `added` in the library.
fn compile(here: &Path, word: &str, added: &str) {
    std::fs::create_dir(here.join(word)).unwrap();
    let program = PROGRAM.replace("old", word);
    let program = if added.is_empty() { program } else { program.replace(", said)", USE) };
    let library = LIBRARY.replace("old", word) + added;
    for (name, source) in [("library.c", library), ("program.c", program)] {
        std::fs::write(here.join(name), source).unwrap();
    }
    for arguments in [
        format!("-shared -fPIC -o {word}/liblibrary.so library.c"),
        format!("-o {word}/program program.c -L{word} -llibrary -Wl,-rpath,$ORIGIN"),
    ] {
        let flags = "-O2 -g -ffunction-sections -fdata-sections -Wl,--emit-relocs -Wl,--build-id";
        let mut command = Command::new("gcc");
        command.args(flags.split(' ')).args(arguments.split(' ')).current_dir(here);
        assert!(command.status().unwrap().success());
    }
}

/// The bundle that makes these builds of the old ones.
fn bundle_of(here: &Path, new: &str, bundle: &str) {
    let deltas = ["library", "program"].map(|name| format!("{new}-{name}.delta"));
    for (file, delta) in ["liblibrary.so", "program"].iter().zip(&deltas) {
        let [old, new] = ["old", new].map(|directory| format!("{directory}/{file}"));
        patch::json(here, 0, &["diff", "--old", &old, "--new", &new, "-o", delta]);
    }
    let deltas = [deltas[0].as_str(), &deltas[1]];
    patch::dossier(here, &deltas);
    let create = [&["bundle", "create"], &deltas[..], &["--dossier", "dossier.toml", "-o", bundle]];
    patch::json(here, 0, &create.concat());
}

struct Running {
    child: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl Running {
    fn start(here: &Path) -> Self {
        let mut command = Command::new(here.join("old/program"));
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let (input, output) = (child.stdin.take().unwrap(), child.stdout.take().unwrap());
        Self { child, input, output: BufReader::new(output) }
    }

    fn ask(&mut self, question: &str) -> String {
        writeln!(self.input, "{question}").unwrap();
        let mut line = String::new();
        self.output.read_line(&mut line).unwrap();
        line.trim_end().to_owned()
    }

    /// The rows of an operation, which must exit with `exit`.
    fn operate(&self, here: &Path, exit: i32, verb: &[&str]) -> Vec<Value> {
        let pid = self.child.id().to_string();
        let document = patch::json(here, exit, &[verb, &["--pid", &pid]].concat());
        document["results"].as_array().unwrap().clone()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
fn a_program_and_its_library_change_in_one_stop_or_not_at_all() {
    const OLD: &str = "old program, old library";
    const NEW: &str = "new program, new library";
    let here = directory("together");
    bundle(&here);
    let mut running = Running::start(&here);
    assert_eq!(running.ask("what"), OLD);
    for (verb, said) in [
        (&["apply", "fix.bundle"][..], NEW),
        (&["toggle", "fix.bundle", "off"], OLD),
        (&["toggle", "fix.bundle", "on"], NEW),
    ] {
        let rows = running.operate(&here, 0, verb);
        assert_eq!(rows.len(), 2, "{rows:?}");
        assert_eq!(rows[0]["pause_us"], rows[1]["pause_us"], "one stop for both: {rows:?}");
        assert_eq!(running.ask("what"), said, "{verb:?}");
    }

    // The program is quiescent but the library is busy, so neither changes.
    assert_eq!(running.ask("stay"), "inside");
    for verb in [&["toggle", "fix.bundle", "off"][..], &["revert", "fix.bundle"]] {
        let rows = running.operate(&here, 4, &[verb, &["--deadline", "0"]].concat());
        assert_eq!((rows.len(), &rows[0]["code"]), (1, &"busy".into()), "{rows:?}");
    }
    assert_eq!(running.ask("leave"), NEW);
    assert_eq!(running.operate(&here, 0, &["revert", "fix.bundle"]).len(), 2);
    assert_eq!(running.ask("stay"), "inside");
    running.operate(&here, 4, &["apply", "fix.bundle", "--deadline", "0"]);
    assert_eq!(running.ask("leave"), OLD);
}

/// The newer patch calls the functions of its own bundle, not those being replaced.
#[test]
fn a_newer_bundle_uses_its_own_functions() {
    let here = directory("newer");
    bundle(&here);
    let mut running = Running::start(&here);
    running.operate(&here, 0, &["apply", "fix.bundle"]);
    assert_eq!(running.ask("what"), "new program, new library");
    compile(&here, "newer", "int added(int number) { return -number; }\n");
    std::fs::remove_file(here.join("dossier.toml")).unwrap();
    bundle_of(&here, "newer", "newer.bundle");
    running.operate(&here, 0, &["apply", "newer.bundle", "--replace"]);
    assert_eq!(running.ask("what"), "newer program, nothing");
    running.operate(&here, 0, &["revert", "newer.bundle"]);
    assert_eq!(running.ask("what"), "old program, old library");
}
