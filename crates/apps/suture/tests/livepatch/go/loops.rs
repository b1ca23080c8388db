//! A loop keeps an old result until its goroutine leaves it, whatever it waits for.

use super::refused::listed;
use super::{INSTALLED, changed};
use crate::support::{LONG, Target};

/// `open` starts a session, a longer line logs in, `q` asks for the rights, and `x` closes it.
const SESSIONS: &str = r#"package main
import ("bufio"; "os"; "runtime"; "strconv"; "sync"; "sync/atomic")
var asked, told, turn, size = make(chan bool), make(chan string), int32(0), 0
var gate sync.Mutex
func rights(n int) int { return n & «15|7» }
func session() {
	for kept := 0; ; told <- strconv.Itoa(kept) {
		WAIT
		if size == 0 { told <- "closed"; return }
		if size > 1 { kept = rights(size) }
	}
}
func ask(line string) string {
	if line == "open" { go session(); return "opened" }
	if size = len(line); line == "x" { size = 0 }
	POST
	return <-told
}
func main() {
	gate.Lock(); runtime.Gosched(); atomic.LoadInt32(&turn)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); { os.Stdout.WriteString(ask(lines.Text()) + "\n") }
}
"#;

fn log_in(target: &mut Target) -> String {
    target.ask("open");
    target.ask("123456789")
}

#[test]
fn a_loop_is_old_state_until_its_last_goroutine_from_before_the_switch_leaves() {
    for (wait, post, list) in
        [("<-asked", "asked <- true", "already_run"), ("gate.Lock()", "gate.Unlock()", "in_loops")]
    {
        let (pair, built) = changed(INSTALLED, &SESSIONS.replace("WAIT", wait).replace("POST", post), "");
        assert_eq!(listed(&built, list, &["function"]), ["main.rights"], "{built:?}");
        let mut target = pair.start();
        assert_eq!(log_in(&mut target), "9");
        let applied = pair.operate(&["apply"], &target, &LONG);
        assert!(
            applied.exit == Some(6) && applied.json["results"][0]["old_code"][0]["in_loop"] == true,
            "{applied:?}"
        );
        assert_eq!((target.ask("q"), target.is_protected()), ("9".to_owned(), false));
        assert_eq!(target.ask("x"), "closed");
        // The next goroutine gets the same `g` and the same stack.
        assert_eq!(log_in(&mut target), "1");
        crate::surroundings::until("the end of the old goroutine", || target.is_protected());

        assert_eq!(pair.operate(&["toggle", "off"], &target, &LONG).exit, Some(0));
        assert_eq!(target.ask("123456789"), "9");
        assert_eq!(pair.operate(&["toggle", "on"], &target, &LONG).exit, Some(6));
    }
}

/// Both loops read, and note a changed verdict in the object that they return. Only a session outlives its request.
const DECODERS: &str = r#"package main
import ("bufio"; "os")
type header struct{ isLarge bool; size int }
var input = bufio.NewReader(os.Stdin)
var current *header
func isLarge(n byte) bool { return n > «100|50» }
func decode() *header {
	own := new(header)
	for {
		n, _ := input.ReadByte()
		if n == '\n' { return own }
		if own.size++; isLarge(n) { own.isLarge = true }
	}
}
func serve() { USE; os.Stdout.WriteString("done\n") }
func main() { for { serve(); println(current) } }
"#;

#[test]
fn the_caller_of_a_decoder_decides_whether_the_values_of_its_loop_last() {
    for (usage, expected) in [("println(decode().isLarge)", "unknown"), ("current = decode()", "found")] {
        let (_, built) = changed(INSTALLED, &DECODERS.replace("USE", usage), "");
        assert_eq!(built.json["old_state"], expected, "{built:?}");
        let list = if expected == "found" { "already_run" } else { "in_loops" };
        assert_eq!(listed(&built, list, &["function"]), ["main.isLarge"], "{built:?}");
    }
}

#[test]
fn a_loop_that_returns_only_a_number_is_no_decoder() {
    for kind in ["uint8", "float64"] {
        let source = SESSIONS.replace("WAIT", "<-asked").replace("POST", "asked <- true");
        let source = source
            .replace("session() {", &format!("session() {kind} {{"))
            .replace("; return }", "; return 0 }");
        let (_, built) = changed(INSTALLED, &source, "");
        assert_eq!(listed(&built, "already_run", &["function"]), ["main.rights"], "{built:?}");
    }
}

/// The fix changes what both closures capture. Each line starts them, and waits for their end.
const STARTS: &str = r#"package main
import ("bufio"; "os")
var done = make(chan int)
var again func()
func once(a, b int) { go func() { done <- a «|+ b» }(); <-done }
func kept(a, b int) { own := func() { done <- a «|+ b» }; go own(); again = own; <-done }
func main() {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); os.Stdout.WriteString("done\n") {
		if lines.Text() == "again" { go again(); <-done } else { once(1, 2); kept(1, 2) }
	}
}
"#;

#[test]
fn a_closure_that_only_began_a_goroutine_is_no_old_code() {
    let (pair, built) = changed(INSTALLED, STARTS, "");
    assert_eq!(built.exit, Some(0), "{built:?}");
    let mut target = pair.start();
    assert_eq!(target.ask("start"), "done");
    assert_eq!(pair.operate(&["apply"], &target, &LONG).exit, Some(6));
    let kept = serde_json::json!([{"function": "main.kept.func1", "goroutines": 0, "closures": 1}]);
    crate::surroundings::until("the end of both goroutines", || {
        pair.ps(&target)["patches"][0]["old_code"] == kept
    });
}
