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
    ("fresh_position", "kept += @(n); fill(input, kept, 99 - kept);", "kept += @(n); os.Stdin.Read(input[kept:])"),
    ("fresh_reset", "kept += n; if (@(n) > 3) { tell(1); kept = 0; } fill(input, kept, 99 - kept);", "kept += n; if @(n) > 3 { tell(1); kept = 0 }; os.Stdin.Read(input[kept:])"),
    ("fresh_statistic", "if (@(n) > 3) { tell(1); kept++; }", "if @(n) > 3 { tell(1); kept++ }"),
    ("fresh_answer", "int now = usual; if (@(n) > 3) { tell(1); now = 1; } tell(now);", "now := usual; if @(n) > 3 { tell(1); now = 1 }; tell(now)"),
    ("fresh_reload", "kept += n; if (@(n) > 3) tell(kept); else tell(usual); tell(kept);", "kept += n; if @(n) > 3 { tell(kept) } else { tell(usual) }; tell(kept)"),
    ("fresh_exit", "if (@(n) > 3) break; tell(kept++);", "if @(n) > 3 { break }; tell(kept); kept++"),
    ("fresh_search", "int now = 0; for (int i = 0; i < n; i++) if (@(i) > 3) { tell(1); now = 1; } tell(now);", "now := 0; for i := 0; i < n; i++ { if @(i) > 3 { tell(1); now = 1 } }; tell(now)"),
];

/// Writes `old/FILE` and `new/FILE`, and checks the report that a script prints.
fn lists_the_stale(file: &str, [head, each]: [&str; 2], body: impl Fn(&str, &str) -> String, script: &str) {
    let calls: Vec<_> = LOOPS.iter().map(|(name, ..)| format!("serve_{name}(2, peer);")).collect();
    let loops: String =
        LOOPS.iter().map(|(name, c, go)| each.replace("BODY", &body(c, go)).replace('@', name)).collect();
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
    let wrong: Vec<_> =
        LOOPS.iter().filter(|(name, ..)| listed.contains(name) != name.starts_with("stale")).collect();
    assert!(wrong.is_empty(), "{script}: {wrong:#?}");
}

const C: [&str; 2] = [r#"#include <stdio.h>
#include <unistd.h>
#define APART __attribute__((weak, noinline))
#define next getchar
#define fill(input, start, len) read(0, input + start, len)
struct session { int id, rights; };
APART void tell(int n) { printf("%d", n); }
APART int rank(int n) { return n > 3; }
APART void show(struct session *one) { tell(one->rights); }
LOOPS
int main(void) { while (next() > 0) { struct session peer[1] = {0}; CALLS } }"#, "
APART int @(int n) { return n & MASK; }
APART void serve_@(int usual, struct session *peer) {
    int n, kept = 0; char input[99]; struct session own = {0}; while ((n = next()) > 0) { BODY } tell(kept); }"];

#[test]
fn flags_and_counters_count_with_gcc_and_clang() {
    for compiler in ["gcc -O0", "gcc -O2", "clang -O2", "g++ -O0"] {
        let script = format!(
            r#"for side in old new; do (cd $side; {compiler} -g -ffunction-sections -fdata-sections -Wl,--emit-relocs main.c); done
            "$0" --json diff --old old/a.out --new new/a.out -o delta"#
        );
        lists_the_stale("main.c", C, |c, _| c.to_owned(), &script);
    }
}

const GO: [&str; 2] = [r#"package main
import ("bufio"; "os")
var lines, input = bufio.NewScanner(os.Stdin), make([]byte, 99)
type session struct{ id, rights int }
func next() int { lines.Scan(); return len(lines.Text()) }
func tell(n int) { println(n) }
func rank(n int) int { if n > 3 { return 1 }; return 0 }
func show(one *session) { tell(one.rights) }
LOOPS
func main() { for next() > 0 { peer := &session{}; CALLS } }"#, "
func @(n int) int { return n & MASK }
func serve_@(usual int, peer *session) { kept, own := 0, session{}; for n := next(); n > 0; n = next() { BODY }; tell(kept + own.id) }"];

#[test]
fn flags_and_counters_count_in_go() {
    let script = r#"sed -i 's,^func ,//go:noinline\n&,' */main.go; diff -u old/main.go new/main.go > fix || true
        printf 'module example.org/own\ngo 1.19\n' > old/go.mod
        "$0" --json build --source old --patch fix --run 'go build -trimpath' --artifact own -o delta"#;
    lists_the_stale("main.go", GO, |_, go| go.to_owned(), script);
}

const JAVA: [&str; 2] = ["class Session { int rights; }
class Main {
    static int next() throws Exception { return System.in.read(); }
    static void tell(int n) { System.out.println(n); }
    static int rank(int n) { return n > 3 ? 1 : 0; }
    static void show(Session one) { tell(one.rights); }
    LOOPS }", "
    static int @(int n) { return n & MASK; }
    static void serve_@(int usual, Session peer) throws Exception {
        int n, kept = 0; byte[] input = new byte[99]; Session own = new Session(); while ((n = next()) > 0) { BODY } tell(kept); }"];

#[test]
fn flags_and_counters_count_in_java() {
    let script = r#"for side in old new; do (cd $side; javac -g Main.java; zip -q app.jar *.class); done
        "$0" --json diff --old old/app.jar --new new/app.jar -o delta"#;
    let body = |c: &str, _: &str| c.replace("->", ".").replace('&', "").replace("fill(", "System.in.read(");
    lists_the_stale("Main.java", JAVA, body, script);
}
