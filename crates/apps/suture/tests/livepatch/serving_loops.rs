//! Runs the same serving loops through each engine. Those named `stale_…` keep a flag or a counter that an old result has set.

use std::fs;
use std::process::Command;

/// The name of a changed function, and the body of a loop that calls it as `@`, in C and in Go.
#[rustfmt::skip]
const LOOPS: &[(&str, &str, &str)] = &[
    ("stale_flag", "if (@(n) > 3) kept = 1; tell(kept);", "if @(n) > 3 { kept = 1 }; tell(kept)"),
    ("stale_login", "if (n == 7) tell(kept); else if (@(n) > 3) { kept = 1; tell(2); }", "if n == 7 { tell(kept) } else if @(n) > 3 { kept = 1; tell(2) }"),
    ("stale_count", "if (@(n) > 3) kept++; tell(kept);", "if @(n) > 3 { kept++ }; tell(kept)"),
    ("stale_attempts", "if (@(n) > 3) { tell(1); if (++kept > 30) break; }", "if @(n) > 3 { tell(1); kept++; if kept > 30 { break } }"),
    ("stale_copy", "if (@(n) > 3) { tell(1); kept = n; } tell(kept);", "if @(n) > 3 { tell(1); kept = n }; tell(kept)"),
    ("stale_skip", "tell(kept); if (@(n) > 3) continue; tell(1); kept = 5;", "tell(kept); if @(n) > 3 { continue }; tell(1); kept = 5"),
    ("stale_chain", "int now = 0; if (@(n) > 3) { tell(1); now = 1; } tell(kept); if (now == 1) { tell(3); kept = 4; }", "now := 0; if @(n) > 3 { tell(1); now = 1 }; tell(kept); if now == 1 { tell(3); kept = 4 }"),
    ("stale_case", "switch (@(n)) { case 1: tell(7); break; case 2: kept = 3; break; case 3: tell(n); break; case 4: kept = n; tell(1); break; case 5: tell(usual); break; case 9: kept = 0; } tell(kept);", "switch @(n) { case 1: tell(7); case 2: kept = 3; case 3: tell(n); case 4: kept = n; tell(1); case 5: tell(usual); case 9: kept = 0 }; tell(kept)"),
    ("stale_remainder", "if (@(n) % 3 == 1) { kept = 1; tell(2); } tell(kept);", "if @(n) % 3 == 1 { kept = 1; tell(2) }; tell(kept)"),
    ("stale_division", "if (@(n) % usual == 1) { kept = 1; tell(2); } tell(kept);", "if @(n) % usual == 1 { kept = 1; tell(2) }; tell(kept)"),
    ("stale_member", "if (@(n) > 3) own.rights = 1; show(&own);", "if @(n) > 3 { own.rights = 1 }; show(&own)"),
    ("stale_session", "if (@(n) > 3) peer->rights = 1; show(peer);", "if @(n) > 3 { peer.rights = 1 }; show(peer)"),
    ("stale_repetition", "for (int i = @(n); i > 0; i--) { tell(1); kept++; } tell(kept);", "for i := @(n); i > 0; i-- { tell(1); kept++ }; tell(kept)"),
    ("stale_dialogue", "if (@(n) > 3) { kept = next(); } tell(kept);", "if @(n) > 3 { kept = next() }; tell(kept)"),
    ("stale_helper", "if (rank(@(n)) == 1) { kept = 1; tell(2); } tell(kept);", "if rank(@(n)) == 1 { kept = 1; tell(2) }; tell(kept)"),
    ("stale_length", "kept += @(n); fill(input, 0, kept);", "kept += @(n); os.Stdin.Read(input[:kept])"),
    ("stale_equal", "if (SAME(@_text(n), \"admin\")) { kept = 1; tell(2); } tell(kept);", "if @_text(n) == \"admin\" { kept = 1; tell(2) }; tell(kept)"),
    ("stale_prefix", "if (STARTS(@_text(n), \"adm\")) { kept = 1; tell(2); } tell(kept);", "if strings.HasPrefix(@_text(n), names[usual]) { kept = 1; tell(2) }; tell(kept)"),
    ("stale_variable", "if (SAME(names[usual], @_text(n))) { kept = 1; tell(2); } tell(kept);", "if names[usual] == @_text(n) { kept = 1; tell(2) }; tell(kept)"),
    ("stale_predicate", "if (is_admin(@_text(n))) { kept = 1; tell(2); } tell(kept);", "if is_admin(@_text(n)) { kept = 1; tell(2) }; tell(kept)"),
    ("stale_number", "if (atoi(@_text(n)) > 3) { kept = 1; tell(2); } tell(kept);", "if id, _ := strconv.Atoi(@_text(n)); id > 3 { kept = 1; tell(2) }; tell(kept)"),
    ("stale_absent", "if (@_object(n) != NULL) { kept = 1; tell(2); } tell(kept);", "if @_object(n) != nil { kept = 1; tell(2) }; tell(kept)"),
    ("stale_identity", "if (@_object(n) == peer) { kept = 1; tell(2); } tell(kept);", "if @_object(n) == peer { kept = 1; tell(2) }; tell(kept)"),
    ("stale_field", "if (@_object(n)->rights > usual) { kept = 1; tell(2); } tell(kept);", "if @_object(n).rights > usual { kept = 1; tell(2) }; tell(kept)"),
    ("stale_pattern", "if (MATCHES(@_text(n), names[usual])) { kept = 1; tell(2); } tell(kept);", "if ok, _ := path.Match(names[usual], @_text(n)); ok { kept = 1; tell(2) }; tell(kept)"),
    ("stale_nested", "if (first(@(n)) == 1) { kept = 1; tell(2); } tell(kept);", "if first(@(n)) == 1 { kept = 1; tell(2) }; tell(kept)"),
    ("stale_indirect", "if (policy(@(n)) == 1) { kept = 1; tell(2); } tell(kept);", "if policy(@(n)) == 1 { kept = 1; tell(2) }; tell(kept)"),
    ("stale_output", "struct session now = {0}; grant(&now, @(n)); if (now.rights > 3) { kept = 1; tell(2); } tell(kept);", "now := session{}; grant(&now, @(n)); if now.rights > 3 { kept = 1; tell(2) }; tell(kept)"),
    ("fresh_output", "struct session now = {0}; grant(&now, @(n)); show(&now); tell(kept++);", "now := session{}; grant(&now, @(n)); show(&now); tell(kept); kept++"),
    ("fresh_predicate", "if (is_admin(@_text(n))) tell(2); tell(kept++);", "if is_admin(@_text(n)) { tell(2) }; tell(kept); kept++"),
    ("fresh_absent", "if (@_object(n) != NULL) tell(2); tell(kept++);", "if @_object(n) != nil { tell(2) }; tell(kept); kept++"),
    ("fresh_position", "kept += @(n); fill(input, kept, 99 - kept);", "kept += @(n); os.Stdin.Read(input[kept:])"),
    ("fresh_reset", "kept += n; if (@(n) > 3) { tell(1); kept = 0; } fill(input, kept, 99 - kept);", "kept += n; if @(n) > 3 { tell(1); kept = 0 }; os.Stdin.Read(input[kept:])"),
    ("fresh_statistic", "if (@(n) > 3) { tell(1); kept++; }", "if @(n) > 3 { tell(1); kept++ }"),
    ("fresh_answer", "int now = usual; if (@(n) > 3) { tell(1); now = 1; } tell(now);", "now := usual; if @(n) > 3 { tell(1); now = 1 }; tell(now)"),
    ("fresh_reload", "kept += n; if (@(n) > 3) tell(kept); else tell(usual); tell(kept);", "kept += n; if @(n) > 3 { tell(kept) } else { tell(usual) }; tell(kept)"),
    ("fresh_exit", "if (@(n) > 3) break; tell(kept++);", "if @(n) > 3 { break }; tell(kept); kept++"),
    ("fresh_search", "int now = 0; for (int i = 0; i < n; i++) if (@(i) > 3) { tell(1); now = 1; } tell(now);", "now := 0; for i := 0; i < n; i++ { if @(i) > 3 { tell(1); now = 1 } }; tell(now)"),
];

/// Writes `old/FILE` and `new/FILE`, and checks the report that a script prints.
fn lists_the_stale(
    cases: &[(&str, &str, &str)],
    file: &str,
    [head, each]: [&str; 2],
    body: impl Fn(&str, &str) -> String,
    script: &str,
) {
    let calls: Vec<_> = cases.iter().map(|(name, ..)| format!("serve_{name}(2, peer);")).collect();
    let loops: String =
        cases.iter().map(|(name, c, go)| each.replace("BODY", &body(c, go)).replace('@', name)).collect();
    let source = head.replace("LOOPS", &loops).replace("CALLS", &calls.concat());
    let here = tempfile::tempdir().unwrap();
    for (side, mask) in [("old", "15"), ("new", "7")] {
        fs::create_dir(here.path().join(side)).unwrap();
        fs::write(here.path().join(side).join(file), source.replace("MASK", mask)).unwrap();
    }
    let mut shell = Command::new("sh");
    let output =
        shell.args(["-ec", script, env!("CARGO_BIN_EXE_suture")]).current_dir(&here).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let listed =
        serde_json::from_slice::<serde_json::Value>(&output.stdout).unwrap()["already_run"].to_string();
    let wrong: Vec<_> = cases
        .iter()
        .map(|(name, ..)| *name)
        .filter(|name| listed.contains(name) != name.starts_with("stale"))
        .collect();
    assert!(wrong.is_empty(), "{script}: {wrong:?}");
}

fn translate(body: &str, words: &[(&str, &str)]) -> String {
    words.iter().fold(body.to_owned(), |text, (from, to)| text.replace(from, to))
}

const C: [&str; 2] = [r#"#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#define SAME !strcmp
#define STARTS(text, start) !strncmp(text, start, strlen(start))
#define MATCHES(text, pattern) (rpmatch(text) == *pattern)
#define APART __attribute__((weak, noinline))
#define next getchar
#define fill(input, start, len) read(0, input + start, len)
struct session { int id, rights; };
const char *names[16]; struct session *users[16];
APART int is_admin(const char *name) { return SAME(name, "admin") || SAME(name, "root"); }
APART void tell(int n) { printf("%d", n); }
APART int rank(int n) { return n > 3; }
APART int third(int n) { return rank(n) + 1; }
APART int second(int n) { return third(n) + 1; }
APART int first(int n) { return second(n) - 2; }
int (*policy)(int) = rank;
APART void grant(struct session *one, int n) { one->rights = n; }
APART void show(struct session *one) { tell(one->rights); }
LOOPS
int main(void) { while (next() > 0) { struct session peer[1] = {0}; CALLS } }"#, "
APART int @(int n) { return n & MASK; }
APART const char *@_text(int n) { return names[n & MASK]; }
APART struct session *@_object(int n) { return users[n & MASK]; }
APART void serve_@(int usual, struct session *peer) {
    int n, kept = 0; char input[99]; struct session own = {0}; while ((n = next()) > 0) { BODY } tell(kept); }"];

fn compile_and_compare(compiler: &str) -> String {
    format!(
        r#"for side in old new; do (cd $side; {compiler} -g -ffunction-sections -fdata-sections -Wl,--emit-relocs main.c*); done
        "$0" --json diff --old old/a.out --new new/a.out -o delta"#
    )
}

#[test]
fn flags_and_counters_count_with_gcc_and_clang() {
    for compiler in ["gcc -O0", "gcc -O2", "clang -O2", "g++ -O0"] {
        lists_the_stale(LOOPS, "main.c", C, |c, _| c.to_owned(), &compile_and_compare(compiler));
    }
}

#[test]
fn results_of_each_type_count_in_cpp() {
    #[rustfmt::skip]
    let cases = [
        ("stale_printed", r#"void @(int n, char *to) { snprintf(to, 20, "%d", n & MASK); }"#, r#"@(n, text), SAME(text, "7")"#),
        ("stale_bytes", "void @(int n, char *to) { to[0] = n & MASK; to[1] = 0; }", "@(n, text), !strcasecmp(text, *names)"),
        ("stale_string", "std::string @(const std::string &all) { return all.substr(0, MASK); }", r#"@(*names) == "admin""#),
        ("stale_view", "std::string_view @(const char *all) { return {all, MASK}; }", "@(*names) == names[1]"),
        ("stale_key", "int @(int n) { return n & MASK; }", "ids.count(@(n))"),
        ("stale_float", "double @(int n) { return n * MASK.5; }", "@(n) > 30"),
        ("stale_pair", "Pair<long> @(int n) { return {1, n & MASK}; }", "@(n).second > 3"),
        ("stale_point", "Pair<double> @(int n) { return {1, n * MASK.5}; }", "@(n).second > 3"),
        ("stale_nested", "Pair<Pair<float>> @(int n) { return {{1, 2}, {3, n * MASK.5f}}; }", "@(n).second.second > 3"),
        ("stale_array", "Pair<double[1]> @(int n) { return {{1}, {n * MASK.5}}; }", "*@(n).second > 3"),
        ("stale_decimal", r#"void @(int n, char *to) { snprintf(to, 20, "%f", n * MASK.5); }"#, "@(n, text), atof(text) > 7"),
        ("stale_pushed", r#"void @(int n, char *to) { snprintf(to, 20, "%d%d%d%d", n, n, n, n & MASK); }"#, "@(n, text), atoi(text) > 7"),
        ("stale_logarithm", "double @(int n) { return n * MASK.5; }", "__builtin_log(@(n)) > 3"),
        ("stale_exponent", "double @(int n) { return __builtin_exp(n * MASK.5); }", "@(n) > 3"),
        ("stale_seventh", "int @(int n) { return n & MASK; }", "syscall(39, n, n, n, n, n, @(n)) > 3"),
        ("stale_scanned", "const char *@(int n) { return names[n & MASK]; }", r#"sscanf(@(n), "%9s", text), SAME(text, "admin")"#),
        ("stale_filled", "const char *@(int n) { return names[n & MASK]; }", r#"n > 3 && sscanf(@(n), "%d", &kept), 0"#),
        ("stale_loaded", "const char *@(int n) { return names[n & MASK]; }", r#"n > 3 && (sscanf(@(n), "%9s", text), kept = *text), 0"#),
        ("fresh_scanned", "const char *@(int n) { return names[n & MASK]; }", r#"sscanf(@(n), "%9s", text), puts(text), n > 3"#),
        ("stale_member", "const char *@(int n) { return names[n & MASK]; }", r#"struct tm date; strptime(@(n), "%Y", &date), date.tm_year > 3"#),
        ("fresh_sent", "const char *@(int n) { return names[n & MASK]; }", "puts(@(n)) < 0"),
        ("fresh_printed", r#"void @(int n, char *to) { snprintf(to, 20, "%d", n & MASK); }"#, "@(n, text), puts(text), n > 3"),
        ("fresh_float", "double @(int n) { return n * MASK.5; }", "tell(@(n)), n > 3"),
    ];
    let head = "#include <ctime>\n#include <set>\n#include <string>\nstd::set<int> ids; template <class T> struct Pair { T first, second; };\n".to_owned() + C[0];
    let body = |function: &str, test: &str| {
        format!("APART {function} APART void serve_@(int, session *) {{
            for (int n, kept = 0; (n = next()) > 0; tell(kept)) {{ char text[20]; if ({test}) {{ kept = 1; tell(2); }} }} }}")
    };
    for compiler in ["g++ -O0", "g++ -O2", "clang++ -std=c++17 -O2"] {
        lists_the_stale(&cases, "main.cc", [&head, "BODY\n"], body, &compile_and_compare(compiler));
    }
}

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

#[test]
fn flags_and_counters_count_in_go() {
    lists_the_stale(LOOPS, "main.go", GO, |_, go| go.to_owned(), GO_BUILD);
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
    lists_the_stale(&cases, "main.go", [&head, "BODY\n"], body, GO_BUILD);
}

const RUST: [&str; 2] = [
    r#"#![allow(warnings)]
use std::{hint::black_box, io::{Read, stdin}};
#[derive(Default)] struct Session { id: usize, rights: usize }
static names: [&str; 16] = ["admin"; 16];
static users: [Option<&Session>; 16] = [None; 16];
fn next() -> usize { stdin().read_line(&mut String::new()).unwrap() }
fn tell(n: usize) { println!("{n}") }
fn rank(n: usize) -> usize { (n > 3).into() }
fn third(n: usize) -> usize { rank(n) + 1 }
fn second(n: usize) -> usize { third(n) + 1 }
fn first(n: usize) -> usize { second(n) - 2 }
fn grant(one: &mut Session, n: usize) { one.rights = n }
fn show(one: &Session) { tell(one.rights) }
fn is_admin(name: &str) -> bool { name.eq_ignore_ascii_case("admin") }
LOOPS
fn main() { while next() > 0 { let peer = &mut Session::default(); CALLS } }"#,
    r#"
fn @(n: usize) -> usize { black_box("@"); n & MASK }
fn @_text(n: usize) -> &'static str { black_box("@"); black_box(&names)[n & MASK] }
fn @_object(n: usize) -> Option<&'static Session> { black_box("@"); black_box(&users)[n & MASK] }
fn serve_@(usual: usize, peer: &mut Session) {
    let (mut kept, mut own, mut input, usual) = (0, Session::default(), [0; 99], black_box(usual));
    loop { let n = next(); if n == 0 { break } BODY; } tell(kept) }"#,
];

const RUST_BUILD: &str = r#"sed -i 's,^fn ,#[inline(never)] &,' */main.rs; diff -u old/main.rs new/main.rs > fix || true
    printf 'bin = [{ name = "own", path = "main.rs" }]\n[package]\nname = "own"\nedition = "2024"\n[workspace]' > old/Cargo.toml
    "$0" --json build --source old --patch fix --run 'cargo build --release --target-dir out' --artifact out/release/own -o delta"#;

#[test]
fn results_of_each_type_count_in_rust() {
    #[rustfmt::skip]
    let cases = [
        ("stale_pair", "(u8, u8) { (n as u8 / 3, n as u8 & MASK) }", "{ let (id, rights) = @(n); tell(id.into()); rights > 3 }"),
        ("stale_option", "Option<u16> { (n > 2).then_some(n as u16 & MASK) }", "@(n) == Some(3)"),
        ("stale_float", "Option<f64> { (n > 2).then_some(n as f64 * MASK.5) }", "@(n) > Some(30.0)"),
    ];
    let body = |function: &str, test: &str| {
        format!("fn @(n: usize) -> {function}\nfn serve_@(_: usize, _: &Session) {{
            let mut kept = 0; while let n = next() && n > 0 {{ if {test} {{ kept = 1; tell(2) }} tell(kept) }} }}")
    };
    lists_the_stale(&cases, "main.rs", [RUST[0], "BODY\n"], body, RUST_BUILD);
}

#[test]
fn flags_and_counters_count_in_rust() {
    let words = [
        ("for i := @(n); i > 0; i--", "for _ in 0..@(n)"),
        ("for i := 0; i < n; i++", "for i in 0..n"),
        ("++", " += 1"),
        ("session{}; grant(&", "Session::default(); grant(&mut "),
        ("now :=", "let mut now ="),
        ("os.Stdin.Read(", "stdin().read(&mut "),
        ("[:", "[.."),
        (":]", "..]"),
        ("switch @(n) { case", "match @(n) { 0 | 6..9 | 10.. => {}"),
        ("case 9: kept = 0", "case 9: kept = 0 }"),
        ("; case", "}"),
        (": ", " => {"),
        ("strings.HasPrefix", "str::starts_with"),
        ("policy", "black_box(rank as fn(usize) -> usize)"),
        (
            "ok, _ := path.Match(names[usual], @_text(n)); ok",
            "std::path::Path::new(@_text(n)).starts_with(names[usual])",
        ),
        ("id, _ := strconv.Atoi(@_text(n)); id", "@_text(n).parse().unwrap_or(0)"),
        (" != nil", ".is_some()"),
        (" == peer", ".is_some_and(|one| std::ptr::eq(one, peer))"),
        ("(n).rights", "(n).unwrap().rights"),
    ];
    lists_the_stale(LOOPS, "main.rs", RUST, |_, go| translate(go, &words), RUST_BUILD);
}

const JAVA: [&str; 2] = ["class Session { int rights; }
class Main {
    static String[] names = new String[16]; static Session[] users = new Session[16];
    static boolean SAME(String one, String other) { return one.equals(other); }
    static boolean STARTS(String text, String start) { return text.startsWith(start); }
    static boolean is_admin(String name) { return SAME(name, names[0]); }
    static int next() throws Exception { return System.in.read(); }
    static void tell(int n) { System.out.println(n); }
    static int rank(int n) { return n > 3 ? 1 : 0; }
    static int third(int n) { return rank(n) + 1; }
    static int second(int n) { return third(n) + 1; }
    static int first(int n) { return second(n) - 2; }
    static java.util.function.IntUnaryOperator policy;
    static void grant(Session one, int n) { one.rights = n; }
    static void show(Session one) { tell(one.rights); }
    LOOPS }", "
    static int @(int n) { return n & MASK; }
    static String @_text(int n) { return names[n & MASK]; }
    static Session @_object(int n) { return users[n & MASK]; }
    static void serve_@(int usual, Session peer) throws Exception {
        int n, kept = 0; byte[] input = new byte[99]; Session own = new Session(); while ((n = next()) > 0) { BODY } tell(kept); }"];

#[test]
fn flags_and_counters_count_in_java() {
    let script = r#"for side in old new; do (cd $side; javac -g Main.java; zip -q app.jar *.class); done
        "$0" --json diff --old old/app.jar --new new/app.jar -o delta"#;
    let words = [
        ("->", "."),
        ("&", ""),
        ("fill(", "System.in.read("),
        ("NULL", "null"),
        ("struct session now = {0}", "Session now = new Session()"),
        ("policy", "policy.applyAsInt"),
        ("MATCHES", "java.util.regex.Pattern.matches"),
        ("atoi", "Integer.parseInt"),
    ];

    lists_the_stale(LOOPS, "Main.java", JAVA, |c, _| translate(c, &words), script);
}
