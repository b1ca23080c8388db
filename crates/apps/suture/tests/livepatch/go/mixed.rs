//! A switch waits for the frames whose changes depend on those of their callees, and for no others.

use super::{DEBIAN, INSTALLED, changed, done};

/// Each line names a function. That waits in `pause` for the next line, and then ends.
const MOVES: &str = r#"package main
import ("bufio"; "os"; "sync")
var lock sync.Mutex
var shared sync.RWMutex
var lines = bufio.NewScanner(os.Stdin)
var never, other chan int
var last *[4]int
var size int
func pause() { os.Stdout.WriteString("paused\n"); lines.Scan() }
func store(n int) { «if n > 100 { return };|» println(n) }
func checkUp() { pause(); «|if size > 100 { return };» store(size) }
func book() { «|lock.Lock(); defer lock.Unlock();» println() }
func lockDown() { pause(); «lock.Lock(); defer lock.Unlock();|» book() }
func begin() { shared.«RLock|Lock»() }
func end() { shared.«RUnlock|Unlock»() }
func lockPair() { begin(); pause(); end() }
func changedPair() { println(«1|2»); begin(); pause(); end() }
func outsidePair() { pause(); begin(); end() }
func verify(word []byte) int { «|word[0] = 0;» return len(word) }
func wipes() { pause(); verify([]byte(os.Args[0])) }
func keep(id, most *[4]int) bool { «|last = id;» return id == most }
func escapes() { pause(); var id [4]int; keep(&id, «nil|&[4]int{9}») }
func sleep(n int) { println(n «* 1000|») }
func unit() { pause(); sleep(«2|2000») }
func limit(n int) int { «|if n < 0 { return 0 };» return n + 1 }
func independent() {
	pause()
	«|select { case <-never: return; case <-other: ; default: }; if (map[int]bool{size: true})[-1] { return }»
	limit(size)
}
func age() int { return size «|* 1000» }
func resultUnit() { pause(); println(age() «* 1000|») }
func find() int { «|if size > 7 { return -1 };» return size }
func resultCode() { pause(); n := find(); «|if n == -1 { return };» println(n) }
func judge() bool { return size «>|<=» 3 }
func admit() { println() }
func resultInverted() { pause(); if «|!»judge() { admit() } }
type done struct{ n int }
var events, codes, jobs = make(chan any, 9), make(chan int, 9), make(chan int, 9)
func post(event any) { events <- event }
func finish() { post(size); «|post(&done{})» }
func newType() { pause(); select { case e := <-events: switch e.(type) { case int: «|case *done:» default: panic(e) }; default: } }
func signal() { codes <- 11; «|codes <- 33» }
func newCode() { pause(); select { case c := <-codes: if c != 11 «|&& c != 33» { panic(c) }; default: } }
func submit() { «if size > 555 { return };|» jobs <- size }
func worker() { pause(); select { case n := <-jobs: «|if n > 555 { return };» println(n); default: } }
func decode() { «if size > 777 { panic(1) };|» println() }
func use() { «|if size > 777 { panic(1) };» println() }
func use1() { use() }
func use2() { use1() }
func use3() { use2() }
func farPair() { decode(); pause(); use3() }
type pack struct{ id *[4]int }
func hold(p *pack, most *[4]int) bool { «|last = p.id;» return p.id == most }
func escapesInside() { pause(); var id [4]int; hold(&pack{&id}, «nil|&[4]int{9}») }
func main() {
	all := map[string]func(){"checkUp": checkUp, "lockDown": lockDown, "lockPair": lockPair, "changedPair": changedPair,
		"outsidePair": outsidePair, "wipes": wipes, "escapes": escapes, "unit": unit, "independent": independent,
		"resultUnit": resultUnit, "resultCode": resultCode, "resultInverted": resultInverted, "finish": finish,
		"newType": newType, "signal": signal, "newCode": newCode, "submit": submit, "escapesInside": escapesInside, "worker": worker, "farPair": farPair}
	for lines.Scan() { all[lines.Text()](); os.Stdout.WriteString("ended\n") }
}
"#;

fn waits(version: &str) {
    let (pair, built) = changed(version, MOVES, "");
    assert_eq!(built.exit, Some(0), "{built:?}");
    let mut target = pair.start();
    for (function, waits) in [
        ("checkUp", [true, false]),
        ("lockDown", [true, true]),
        ("lockPair", [true, true]),
        ("changedPair", [true, true]),
        ("outsidePair", [false, false]),
        // The oldest compiler always copies the string. Later ones add comparisons that look like a moved check.
        ("wipes", [version != DEBIAN; 2]),
        ("escapes", [true, true]),
        ("unit", [true, true]),
        ("resultUnit", [true, true]),
        ("resultCode", [true, true]),
        ("resultInverted", [true, true]),
        ("newType", [true, false]),
        ("newCode", [true, false]),
        ("worker", [true, false]),
        ("farPair", [true, true]),
        ("escapesInside", [true, true]),
        ("independent", [false, false]),
    ] {
        for (verb, waits) in ["apply", "revert"].into_iter().zip(waits) {
            assert_eq!(target.ask(function), "paused");
            if waits {
                let refused = pair.operate(&[verb], &target, &["--timeout", "300ms"]);
                assert_eq!(
                    refused.exit,
                    Some(4),
                    "{verb} in {function}: {refused:?} {}",
                    built.json["notes"]
                );
                assert_eq!(target.ask(""), "ended");
                done(&pair, &[verb], &target);
            } else {
                done(&pair, &[verb], &target);
                assert_eq!(target.ask(""), "ended");
            }
        }
    }
}

#[test]
fn a_switch_waits_where_two_changes_depend_on_each_other() {
    waits(INSTALLED);
}

#[test]
fn deep_a_switch_waits_in_the_oldest_go() {
    waits(DEBIAN);
}
