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
