//! The changes that whole releases bring, and state that lies far from the changed code.

use std::process::Command;

use super::conditions::{MAIN, already_run, choose, not_built, refused};
use super::{INSTALLED, done, jars, start};
use crate::support::{LONG, Pair, run};

const SOURCE: &str = r#"
// app/Opened
«|public» class Opened { public String toString() { return "«old|new»"; } }
// app/Classes
class Sealed { public «final|» String toString() { return "old"; } }
class Masked extends Sealed { «|public String toString() { return "new"; }» }
class Walker { public String toString() { StringBuilder all = new StringBuilder(); «|String word = "new".trim();» Arrays.asList(1).forEach(one -> all.append(«"old"|word»)); return all.toString(); } }
class Depth { «|static int depth;» public String toString() { «return "old";|depth++; try { return "new"; } finally { depth--; }» } }
class Maker { Runnable make(«|int more») { return () -> System.out.println("«old|new»"); } public String toString() { return "«old|new»"; } }
enum Gear { «READY,|» BUSY }
class Machine { public String toString() { switch (Gear.BUSY) { «case READY: return "old";|» case BUSY: return "«old|new»"; default: return ""; } } }
class Door { «|static final java.util.concurrent.atomic.AtomicInteger OPEN = new java.util.concurrent.atomic.AtomicInteger();»
    void enter(int who) { «|OPEN.incrementAndGet();» } void leave(int who) { «|OPEN.decrementAndGet();» } public String toString() { return "«old|new»"; } }
class Tool { static final List<String> FLAGS = new ArrayList<>(); static { FLAGS.add("«old|new»"); } public String toString() { return FLAGS.get(0); } }
class Loaded { public String toString() { return "" + Tool.class.getDeclaredMethods().length; } }
class Shared { int users = 1; void retain() { users++; } void lend(int to) { «|retain();» } void take(int from) { «|users--;» } }
class Session { static IntSupplier source() { return () -> «9|5»; } int limit; void open(IntSupplier source) { limit = source.getAsInt(); } void set(int to) { limit = to; } }
"#;

/// Each level of the class `Wide` has three callers.
fn pair() -> Pair {
    let chain = |name: &str, levels: usize| {
        let level = |at| {
            ["a", "b", "c"]
                .map(|letter| format!("static int {letter}{}() {{ return a{at}() + 1; }}", at + 1))
                .concat()
        };
        let methods: String = (0..levels).map(level).collect();
        format!(
            "class {name} {{ final int limit = a{levels}(); static int a0() {{ return «9|5»; }} {methods} }}\n"
        )
    };
    let asked =
        chain("Asked", 10).replace("() {", "(int n) {").replace("() +", "(n) +").replace("();", "(1);");
    jars(&[MAIN, SOURCE, &asked, &chain("Wide", 10), &chain("Endless", 70)].concat(), 8)
}

#[test]
fn harmless_changes_go_live_and_others_only_in_classes_that_are_not_in_use() {
    let pair = pair();
    let mut target = start(INSTALLED, &pair.old, &[]);
    let warm = ["keep Opened", "keep Masked", "keep Walker", "keep Depth"];
    choose(&pair, "Opened Sealed Masked Walker Depth Maker Machine Gear Door", &[]);
    assert_eq!(warm.map(|line| target.ask(line)), ["old"; 4]);
    for (verb, answer) in [("apply", "new"), ("revert", "old")] {
        done(&pair, &[verb], &target);
        for line in warm.into_iter().chain(["Maker", "Machine", "Door"]) {
            assert_eq!(target.ask(line), answer, "{line}");
        }
    }
    not_built(&pair, "Shared", "lowered by");
    for (class, words) in [("Maker", "lambdas"), ("Machine Gear", "loses a constant"), ("Door", "Door.OPEN")]
    {
        choose(&pair, class, &[]);
        refused(&pair, &["apply"], &target, "foreign-data", words);
    }
}

#[test]
fn a_static_initialiser_may_change_until_it_has_run() {
    let pair = pair();
    choose(&pair, "Tool", &[]);
    for first in ["idle", "Loaded"] {
        let mut target = start(INSTALLED, &pair.old, &[]);
        target.ask(first);
        done(&pair, &["apply"], &target);
        assert_eq!(target.ask("Tool"), "new", "{first}");
        assert!(target.is_protected());
        done(&pair, &["revert"], &target);
        refused(&pair, &["apply"], &target, "foreign-data", "app.Tool.<clinit>");
    }
}

#[test]
fn a_setting_is_followed_through_callbacks_and_many_callers_or_else_counts_as_stored() {
    let pair = pair();
    let mut target = start(INSTALLED, &pair.old, &[]);
    choose(&pair, "Session Wide Endless Asked", &[]);
    for line in ["keep Session", "keep Wide", "keep Endless", "keep Asked"] {
        target.ask(line);
    }
    assert_eq!(pair.operate(&["apply"], &target, &LONG).exit, Some(6));
    assert_eq!(already_run(&pair, &target), "Asked.a0 Endless.a0 Session.lambda$source$0 Wide.a0");
}

#[test]
fn the_many_callers_of_one_fix_do_not_hide_the_old_results_of_another() {
    let users =
        (0..30).map(|at| format!("static String use{at}(String text) {{ return trim(text) + {at}; }}"));
    let source = format!(
        r#"
// app/Classes
class Busy {{ static String trim(String text) {{ return text.«trim|intern»(); }} {} }}
class Rules {{ static String rule(String name) {{ return name + "«old|new»"; }}
    static String decide(String name) {{ return rule(name).trim(); }} }}
class Holder {{ final String rule = Rules.decide("a"); }}"#,
        users.collect::<String>()
    );
    let pair = jars(&[MAIN, &source].concat(), 8);
    pair.diff();
    let mut target = start(INSTALLED, &pair.old, &[]);
    target.ask("keep Holder");
    assert_eq!(pair.operate(&["apply"], &target, &LONG).exit, Some(6));
    assert_eq!(already_run(&pair, &target), "Rules.rule");
}

#[test]
fn a_later_loader_with_another_version_of_one_class_gets_no_part_of_the_patch() {
    let pair = pair();
    let script =
        "cp app.old.jar other.jar; unzip -q app.new.jar app/Depth.class; zip -qm other.jar app/Depth.class";
    choose(&pair, "Opened Depth", &[]);
    run(Command::new("sh").args(["-ec", script]).current_dir(pair.directory()));
    let mut target = start(INSTALLED, &pair.old, &[]);
    done(&pair, &["apply"], &target);
    target.ask("loader other.jar");
    assert_eq!(target.ask("Opened"), "old");
    assert!(!target.is_protected());
}
