//! Hooks of Go: they run on goroutines, in an idle process and in one that has no processor to spare.

use std::process::Command;

use super::{DEBIAN, INSTALLED, changed, done};
use crate::effort::{repeats, stride};
use crate::support::{LONG, Pair, Target};

/// The hook gives a new variable its value. A line other than `ask` says how the next hooks behave, or adds load.
const HOOKED: &str = r#"package main
import ("bufio"; "errors"; "fmt"; "os"; "runtime"; "strings"; "sync"; «|"example.org/own/hook"»)
var lock sync.Mutex
var log []string
var mood, greeting = "", ""
var sink []byte
var refusal = errors.New("no\nroom")
«|var words map[int]string
func init() {
	hook.PreApply(func() error { words = map[int]string{1: strings.ToLower("NEW")}; return note("pre_apply") })
	hook.PostApply(postApply)
	hook.PreRevert(func() error { return note("pre_revert") })
	hook.PostRevert(func() error { return note("post_revert") })
}
func postApply() error { return note("post_apply") }»
func init() { greeting = os.Args[0][:0] + "begun" }
func note(name string) error {
	runtime.GC()
	lock.Lock()
	defer lock.Unlock()
	log = append(log, name+":"+word())
	switch mood {
	case name + " fails": return refusal
	case name + " panics": return fmt.Errorf("%d", *(*int)(nil))
	}
	return nil
}
func word() string { return «"old"|words[1]» }
func main() {
	note(greeting)
	log = nil
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		lock.Lock()
		if lines.Text() != "ask" { mood = lines.Text() }
		for i := 0; i < 4 && lines.Text() == "work"; i++ { go func() { for { sink = make([]byte, 4096) } }() }
		fmt.Println(strings.Join(append(log, word()), " "))
		log = nil
		lock.Unlock()
	}
}
"#;
const ON: &str = "pre_apply:old post_apply:new new";
const OFF: &str = "pre_revert:new post_revert:old old";

fn hooked(version: &str) -> Pair {
    let (pair, built) = changed(version, HOOKED, "");
    assert_eq!(built.exit, Some(0), "{built:?}");
    pair
}

fn start(pair: &Pair) -> Target {
    let mut command = Command::new(pair.directory().join("own.old"));
    command.envs([("GOMAXPROCS", "2"), ("GODEBUG", "gccheckmark=1,clobberfree=1")]);
    Target::start(command)
}

fn run_in_order(version: &str, cycles: usize) {
    let pair = hooked(version);
    let mut target = start(&pair);
    for (mood, code, text, log) in [
        (
            "pre_apply fails",
            "hook-refused",
            r#"pre_apply returned the error \"no\\nroom\""#,
            "pre_apply:old old",
        ),
        ("pre_apply panics", "hook-crashed", "nil pointer dereference", "pre_apply:old old"),
        (
            "post_apply fails",
            "hook-refused",
            "post_apply",
            "pre_apply:old post_apply:new post_revert:old old",
        ),
    ] {
        assert_eq!(target.ask(mood), "old");
        let refused = pair.operate(&["apply"], &target, &LONG);
        assert!(refused.code() == code && refused.json.to_string().contains(text), "{refused:?}");
        assert_eq!(target.ask("ask"), log, "{version}: {mood}");
    }
    for (mood, cycles) in [("idle", 1), ("work", cycles)] {
        assert_eq!(target.ask(mood), "old");
        for (verb, log) in [
            (&["apply"][..], ON),
            (&["toggle", "disable"], OFF),
            (&["toggle", "enable"], ON),
            (&["revert"], OFF),
        ]
        .repeat(cycles)
        {
            done(&pair, verb, &target);
            assert_eq!(target.ask("ask"), log, "{version}: {verb:?} at {mood}");
        }
    }
}

#[test]
fn hooks_run_around_each_switch_and_can_refuse_it() {
    run_in_order(DEBIAN, repeats(2));
    run_in_order(INSTALLED, repeats(2));
}

#[test]
fn deep_hooks_in_each_version() {
    for version in [DEBIAN, "1.21.13", "1.22.12", "1.23.12", "1.24.13", "1.25.10", "1.26.3"] {
        run_in_order(version, 25);
    }
}

#[test]
fn only_an_init_function_of_its_own_declares_hooks() {
    for (from, to, why) in [
        ("hook.PostApply(postApply)", "hook.PostApply(postApply); mood = \"x\"", "does nothing else"),
        ("hook.PostApply(postApply)", "hook.PreApply(postApply)", "a second hook"),
    ] {
        let built = changed(INSTALLED, &HOOKED.replace(from, to), "").1;
        assert!(built.json["refusals"][0]["message"].as_str().unwrap().contains(why), "{built:?}");
    }
}

fn kill_after_calls(step: usize) {
    let pair = hooked(INSTALLED);
    for number in (1..).step_by(step) {
        let mut target = start(&pair);
        assert_eq!(target.ask("ask"), "old");
        let finished = pair.operate_killed(&["apply"], &target, number);
        assert_eq!(pair.operate(&["apply"], &target, &LONG).exit, Some(0), "killed after call {number}");
        let log = target.ask("ask");
        let mut steps: Vec<_> = log.split(' ').collect();
        steps.dedup();
        assert_eq!(steps.join(" "), ON, "killed after call {number}");
        if finished {
            return assert!(number > 100, "it made only {number} calls");
        }
    }
}

#[test]
fn the_next_operation_finishes_the_hooks_of_a_killed_patcher() {
    kill_after_calls(13 * stride());
}

#[test]
fn deep_the_hooks_of_a_patcher_killed_after_any_call_are_finished() {
    kill_after_calls(1);
}
