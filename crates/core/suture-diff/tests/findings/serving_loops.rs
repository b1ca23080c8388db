//! Serving loops in C, C++ and Rust that keep a result of the old code.

use suture_diff::{Debug, Options, compare};
use suture_elf::Build;
use suture_elf::debug::{DebugInfo, DebugSections};
use suture_test_support::compile;
use suture_test_support::serving_loops::{LOOPS, lists_the_stale, translate};

const C_FLAGS: &str = "-g -ffunction-sections -fdata-sections -Wl,--emit-relocs";

/// Compiles and compares both sources, and describes the old state that the report lists.
fn old_state(compiler: &str, flags: &str, file: &str, sources: &[String; 2]) -> String {
    let words: Vec<_> = compiler.split(' ').chain(flags.split(' ')).collect();
    let programs = sources.each_ref().map(|source| compile(words[0], &words[1..], (file, source)));
    let builds = programs.each_ref().map(|program| Build::parse(&program.bytes).unwrap());
    let sections = builds.each_ref().map(|build| DebugSections::load(build).unwrap());
    let [old, new] = sections.each_ref().map(|sections| DebugInfo::new(sections).unwrap());
    let debug = Debug { old: Some(&old), new: Some(&new) };
    let options = Options { names: ("p".to_owned(), "p".to_owned()), ..Options::default() };
    let report = compare(&builds[0], &builds[1], debug, &options).report;
    assert!(report.refusals.is_empty(), "{compiler}: {:?}", report.refusals);
    // rustc may compile a loop for the range of a result. The switch then waits for its end, so it keeps nothing.
    let replaced = report.changed.iter().map(|own| &own.name).filter(|name| name.contains("serve_stale_"));
    format!("{:?} {:?}", report.already_run, Vec::from_iter(replaced))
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

#[test]
fn flags_and_counters_count_with_gcc_and_clang() {
    for compiler in ["gcc -O0", "gcc -O2", "clang -O2", "g++ -O0"] {
        lists_the_stale(
            compiler,
            LOOPS,
            C,
            |c, _| c.to_owned(),
            |sources| old_state(compiler, C_FLAGS, "main.c", &sources),
        );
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
    for compiler in ["g++ -O2", "clang++ -std=c++17 -O2"] {
        lists_the_stale_in_cpp(compiler, &cases);
    }
    let found: Vec<_> = cases.into_iter().filter(|(name, ..)| *name != "stale_string").collect();
    lists_the_stale_in_cpp("g++ -O0", &found);
}

#[test]
#[should_panic(expected = "stale_string")]
fn a_known_miss_is_a_comparison_of_strings_in_unoptimised_cpp() {
    let function = "std::string @(const std::string &all) { return all.substr(0, MASK); }";
    lists_the_stale_in_cpp("g++ -O0", &[("stale_string", function, r#"@(*names) == "admin""#)]);
}

fn lists_the_stale_in_cpp(compiler: &str, cases: &[(&str, &str, &str)]) {
    let head = "#include <ctime>\n#include <set>\n#include <string>\nstd::set<int> ids; template <class T> struct Pair { T first, second; };\n".to_owned() + C[0];
    let body = |function: &str, test: &str| {
        format!("APART {function} APART void serve_@(int, session *) {{
            for (int n, kept = 0; (n = next()) > 0; tell(kept)) {{ char text[20]; if ({test}) {{ kept = 1; tell(2); }} }} }}")
    };
    lists_the_stale(compiler, cases, [&head, "BODY\n"], body, |sources| {
        old_state(compiler, C_FLAGS, "main.cc", &sources)
    });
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

fn old_state_in_rust(sources: [String; 2]) -> String {
    let sources = sources.map(|source| source.replace("\nfn ", "\n#[inline(never)] fn "));
    old_state("rustc --edition 2024 -C opt-level=3", "-g -C link-arg=-Wl,--emit-relocs", "main.rs", &sources)
}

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
    lists_the_stale("rustc", &cases, [RUST[0], "BODY\n"], body, old_state_in_rust);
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
    lists_the_stale("rustc", LOOPS, RUST, |_, go| translate(go, &words), old_state_in_rust);
}
