//! What an earlier patch has left, and what virtual threads run, counts as old code.

use serde_json::Value;

use super::{INSTALLED, OLDEST, done, jars, start};
use crate::support::{LONG, Pair, Target};
use crate::surroundings::until;

/// Both fixes add all that `act` uses. Only `same` has no `WORD` in it.
const ADDS: &str = r#"
// app/Main
public class Main {
    static final java.util.concurrent.SynchronousQueue<String> TURNS = new java.util.concurrent.SynchronousQueue<>();
    static Supplier<String> kept;
    private static String own() { return "same"; }
    static void stay() { try { TURNS.take(); TURNS.take(); } catch (InterruptedException e) {} }
    public static String answer(String line) throws Exception { «|act(line);» return kept == null ? "none" : kept.get(); }
    «|static String word() { return "WORD"; }
    static void session() { stay(); word(); }
    static void same() { kept = () -> own(); }
    static void act(String line) throws Exception {
        if (line.equals("same")) same();
        if (line.equals("lambda")) kept = () -> word();
        if (line.equals("object")) kept = new Supplier<String>() { public String get() { return word(); } };
        if (line.equals("frame")) Runner.start(new Throwable());
        if (line.equals("frame") ^ line.equals("close")) TURNS.put(line);
    }»
}
// app/Runner
class Runner {
    static void start(Throwable caller) throws Exception {
        java.lang.reflect.Method session = Class.forName(caller.getStackTrace()[0].getClassName()).getDeclaredMethod("session");
        new Thread(() -> { try { session.invoke(null); } catch (Exception e) {} }).start();
    }
}
"#;

fn old_code(pair: &Pair, target: &Target) -> Vec<Value> {
    let patches = pair.ps(target)["patches"].take();
    patches.as_array().unwrap().last().unwrap()["old_code"].as_array().cloned().unwrap_or_default()
}

fn second_fix(version: &str, ways: [&str; 4]) {
    let [first, second] = ["first", "second"].map(|word| jars(&ADDS.replace("WORD", word), 8));
    first.diff();
    for (act, way) in ["same", "frame", "lambda", "object"].into_iter().zip(ways) {
        let base = ["--base", first.delta.to_str().unwrap()];
        assert_eq!(second.try_diff(if way == "base" { &base } else { &[] }).exit, Some(0));
        let mut target = start(version, &first.old, &[]);
        done(&first, &["apply"], &target);
        let answer = target.ask(act);
        if way == "revert" {
            done(&first, &["revert"], &target);
        }
        let ran = second.operate(
            if way == "replace" { &["apply", "--replace"] } else { &["apply"] },
            &target,
            &LONG,
        );
        assert_eq!(ran.exit, Some(if act == "same" { 0 } else { 6 }), "{act}, {way}: {ran:?}");
        assert_eq!(target.ask("ask"), answer);
        match (act, &old_code(&second, &target)[..]) {
            ("same", []) => assert_eq!(answer, "same"),
            ("frame", [one]) => {
                assert!(
                    one["frames"] == 1 && one["function"].as_str().unwrap().contains(".session"),
                    "{one}"
                );
                target.ask("close");
                until("the frame has returned", || old_code(&second, &target).is_empty());
            }
            (_, [one]) => assert!(one["earlier_objects"] == true && answer == "first", "{one}"),
            (_, all) => panic!("{act}, {way}: {all:?}"),
        }
        if way == "base" {
            done(&second, &["revert"], &target);
            assert_eq!(old_code(&first, &target), [] as [Value; 0]);
        }
    }
}

#[test]
fn what_a_first_fix_has_added_is_old_code_if_the_second_changes_it() {
    second_fix(INSTALLED, ["base", "replace", "base", "revert"]);
}

#[test]
fn deep_what_a_first_fix_has_added_is_found_in_each_version() {
    for (version, way) in [(OLDEST, "replace"), ("11", "base"), ("21", "revert"), ("17", "base")] {
        second_fix(version, [way; 4]);
    }
}

const AMENDED: &str = r#"
// app/Main
public class Main { public static String answer(String line) { return «line|Check.judge(line) + (line.equals("count") ? Count.next() : "")»; } }
// app/Check
«|class Check { static String judge(String line) { return Inner.WORD + line; } static class Inner { static final String WORD = "first".trim(); } }»
// app/Count
«|class Count { static int count; static int next() { return count += 1; } }»
"#;

#[test]
fn a_second_fix_changes_a_class_that_the_first_has_added_unless_that_has_state() {
    let second = AMENDED.replace("first", "second");
    let third = second.replace("+= 1", "+= 2");
    let [first, second, third] = [AMENDED, &second, &third].map(|source| jars(source, 8));
    first.diff();
    third.diff();
    assert_eq!(second.try_diff(&["--base", first.delta.to_str().unwrap()]).exit, Some(0));
    let mut target = start(INSTALLED, &first.old, &[]);
    for (pair, verb, answer) in [
        (&first, "apply", "firstcount1"),
        (&second, "apply", "secondcount2"),
        (&second, "revert", "firstcount3"),
    ] {
        done(pair, &[verb], &target);
        assert_eq!(target.ask("count"), answer);
    }
    assert_eq!(third.operate(&["apply", "--replace"], &target, &LONG).code(), "foreign-data");
}

const VIRTUAL: &str = r#"
// app/Main
import java.util.concurrent.*;
public class Main {
    static final CountDownLatch BEGUN = new CountDownLatch(3), END = new CountDownLatch(1);
    static String session(boolean waits) {
        BEGUN.countDown();
        try { while (END.getCount() > 0) if (waits) END.await(); } catch (InterruptedException e) {}
        return "«old|new»";
    }
    public static String answer(String line) throws Exception {
        if (line.equals("close")) { END.countDown(); return line; }
        Executor pool = (Executor) Executors.class.getMethod("newVirtualThreadPerTaskExecutor").invoke(null);
        Thread.class.getMethod("startVirtualThread", Runnable.class).invoke(null, (Runnable) () -> session(true));
        pool.execute(() -> session(true));
        pool.execute(() -> session(false));
        BEGUN.await();
        return line;
    }
}
"#;

#[test]
fn deep_virtual_threads_are_counted_or_the_process_is_not_protected() {
    let pair = jars(VIRTUAL, 8);
    pair.diff();
    for (version, is_tracked) in [("21", true), (INSTALLED, true), (INSTALLED, false)] {
        let tracking = if is_tracked { "-Xcheck:jni" } else { "-Djdk.trackAllThreads=false" };
        let options =
            ["-Djdk.virtualThreadScheduler.parallelism=2", "-XX:+DisplayVMOutputToStderr", tracking];
        let mut target = start(version, &pair.old, &options);
        assert_eq!(target.ask("connect"), "connect");
        assert_eq!(pair.operate(&["apply"], &target, &LONG).exit, Some(6), "{version}");
        let found = old_code(&pair, &target);
        assert_eq!(
            (found.len(), found[0]["frames"].as_u64()),
            (1, is_tracked.then_some(3)),
            "{version}: {found:?}"
        );
        assert_eq!(target.ask("close"), "close");
        until("the frames have returned", || old_code(&pair, &target).is_empty() == is_tracked);
    }
}
