//! Serving loops in Go that keep a result of the old code. Only `suture build` makes Go builds that can be compared.

use std::fs;
use std::process::Command;

use suture_test_support::serving_loops::{LOOPS, lists_the_stale};

use crate::support::finish;

const GO: [&str; 2] = [r#"package main
import ("bufio"; "os"; "path";  "strconv"; "strings")
var names, users = [16]string{}, [16]*session{}
func is_admin(name string) bool { return strings.EqualFold(name, "admin") }
var lines, input = bufio.NewScanner(os.Stdin), make([]byte, 99)
type session struct{ id, rights int }
func next() int { lines.Scan(); return len(lines.Text()) }
func tell(n int) { println(n) }
func rank(n int) int { if n > 3 { return 1 }; return 0 }
func third(n int) int { return rank(n) + 1 }
func second(n int) int { return third(n) + 1 }
func first(n int) int { return second(n) - 2 }
var policy, _ = rank, path.Match
func grant(one *session, n int) { one.rights = n }
func show(one *session) { tell(one.rights) }
LOOPS
func main() { for next() > 0 { peer := &session{}; CALLS } }"#, "
func @(n int) int { return n & MASK }
func @_text(n int) string { return names[n & MASK] }
func @_object(n int) *session { return users[n & MASK] }
func serve_@(usual int, peer *session) { kept, own := 0, session{}; for n := next(); n > 0; n = next() { BODY }; tell(kept + own.id) }"];

const GO_BUILD: &str = r#"sed -i 's,^func ,//go:noinline\n&,' */main.go; diff -u old/main.go new/main.go > fix || true
        printf 'module example.org/own\ngo 1.19\n' > old/go.mod
        "$0" --json build --source old --patch fix --run 'go build -trimpath' --artifact own -o delta"#;

/// Builds and compares both sources, and returns the old state that the report lists.
fn old_state(sources: [String; 2]) -> String {
    let here = tempfile::tempdir().unwrap();
    for (side, source) in ["old", "new"].into_iter().zip(sources) {
        fs::create_dir(here.path().join(side)).unwrap();
        fs::write(here.path().join(side).join("main.go"), source).unwrap();
    }
    let ran =
        finish(Command::new("sh").args(["-ec", GO_BUILD, env!("CARGO_BIN_EXE_suture")]).current_dir(&here));
    assert_eq!(ran.exit, Some(0), "{ran:?}");
    ran.json["already_run"].to_string()
}

#[test]
fn flags_and_counters_count_in_go() {
    lists_the_stale("go", LOOPS, GO, |_, go| go.to_owned(), old_state);
}

#[test]
fn results_of_each_type_count_in_go() {
    #[rustfmt::skip]
    let cases = [
        ("stale_printed", "string { return strconv.Itoa(n & MASK) }", r#"@(n) == "7""#),
        ("stale_key", "string { return names[n & MASK] }", "admins[@(n)]"),
        ("stale_scanned", "string { return names[n & MASK] }", "n > 3 { id := 0; fmt.Sscan(@(n), &id); if id > 3 { kept = 1 } } else if false"),
        ("stale_filled", "string { return names[n & MASK] }", "n > 3 { fmt.Sscan(@(n), &kept) } else if false"),
        ("stale_loaded", "string { return names[n & MASK] }", "id := 0; n > 3 { fmt.Sscan(@(n), &id); kept = id } else if false"),
        ("stale_bytes", "[]byte { return keys[n & MASK] }", "string(@(n)) == lines.Text()"),
        ("stale_object", "*session { return &session{rights: n & MASK} }", "@(n).rights > n"),
        ("stale_float", "float64 { return float64(n) * MASK.5 }", "@(n) > 30"),
    ];
    let head = GO[0].replace("import (", "import (\"fmt\"; ")
        + "\nvar admins, keys = map[string]bool{}, [16][]byte{}";
    let body = |function: &str, test: &str| {
        format!("func @(n int) {function}\nfunc serve_@(int, *session) {{
            for n, kept := next(), 0; n > 0; n = next() {{ if {test} {{ kept = 1; tell(2) }}; tell(kept) }} }}")
    };
    lists_the_stale("go", &cases, [&head, "BODY\n"], body, old_state);
}
