//! Classes that no rewriting can patch get their fixed form when they load.

use super::conditions::{MAIN, refused};
use super::{INSTALLED, OLDEST, done, jars, start};
use crate::support::{Pair, Target};

const SHAPES: &str = r#"
// app/Shapes
class Base extends Random { String kind() { return "based"; } }
class Used { «|private static String word() { return "new"; } static String shared() { return word(); }» public String toString() { return «"old"|shared()»; }
    static class Inner { private int «a|b» = 1; public String toString() { return «"a" + a|new Object() { public String toString() { return word() + b; } }.toString()»; } } }
enum Mode { SLOW«|, FAST { public String toString() { return "fast"; } }» }
class Script «|extends Base» { private «int root = 1|String base = "/"»; static final String START = «"old".trim()|Used.shared()»;
    class Part { String get() { return «root + ""|base + kind()»; } }
    public String toString() { return START + new Part().get() + Arrays.toString(Mode.values()); } }
class Late { public String toString() { return Arrays.toString(Mode.values()); } }
"#;
const NEW: &str = "new/based[SLOW, fast]";

fn shapes(release: u8) -> Pair {
    let pair = jars(&format!("{MAIN}{SHAPES}"), release);
    assert_eq!(pair.try_diff(&[]).exit, Some(3));
    let made = pair.try_diff(&["--on-load"]);
    assert!(
        made.json["notes"].to_string().contains("app.Script gets its fixed form when it loads"),
        "{made:?}"
    );
    pair
}

fn warm(version: &str, pair: &Pair) -> Target {
    let mut target = start(version, &pair.old, &[]);
    assert_eq!(target.ask("Used"), "old");
    target
}

fn fixed_on_load((version, release): (&str, u8)) {
    let pair = shapes(release);
    let mut target = warm(version, &pair);
    done(&pair, &["apply"], &target);
    assert_eq!(["Used", "Script", "Used$Inner"].map(|line| target.ask(line)), ["new", NEW, "new1"]);
    assert!(target.is_protected());
    done(&pair, &["revert"], &target);
    assert_eq!(["Used", "Script"].map(|line| target.ask(line)), ["old", NEW]);
    done(&pair, &["apply"], &target);
    assert_eq!(["Used", "Script"].map(|line| target.ask(line)), ["new", NEW]);
    assert!(target.is_protected());
}

#[test]
fn a_class_gets_other_fields_constants_and_supertypes_when_it_loads() {
    [(INSTALLED, 8), (INSTALLED, 17)].into_iter().for_each(fixed_on_load);
}

#[test]
fn deep_a_class_is_fixed_on_load_in_other_versions_of_java() {
    [(OLDEST, 8), ("17", 17)].into_iter().for_each(fixed_on_load);
}

#[test]
fn all_such_classes_stay_fixed_once_one_has_loaded() {
    let pair = shapes(8);
    let mut target = warm(INSTALLED, &pair);
    done(&pair, &["apply"], &target);
    assert_eq!(target.ask("Late"), "[SLOW, fast]");
    done(&pair, &["revert"], &target);
    assert_eq!(target.ask("Script"), NEW);
}

#[test]
fn a_jvm_that_has_loaded_one_refuses_the_patch() {
    let pair = shapes(8);
    let mut target = warm(INSTALLED, &pair);
    assert_eq!(target.ask("Late"), "[SLOW]");
    refused(&pair, &["apply"], &target, "unresolved-symbol", "app.Mode is loaded");
    assert_eq!(["Used", "Script"].map(|line| target.ask(line)), ["old", "old1[SLOW]"]);
}

/// The loader stops after the hook has seen the old file of `Slow`, while the JVM asks for its superclass.
const RACE: &str = r#"
// app/Race
import java.util.concurrent.*;
class Above {}
class Slow extends Above { private «int a = 1|String b = "new"»; public String toString() { return «a + ""|b»; } }
class Loader extends java.net.URLClassLoader { final CountDownLatch inside = new CountDownLatch(1);
    static { registerAsParallelCapable(); }
    Loader() { super(new java.net.URL[] {Loader.class.getProtectionDomain().getCodeSource().getLocation()}, null); }
    final CountDownLatch awaited = new CountDownLatch(1); volatile Thread loading;
    protected Object getClassLoadingLock(String name) {
        if (name.equals("app.Slow") && loading != null && Thread.currentThread() != loading) awaited.countDown();
        return super.getClassLoadingLock(name); }
    protected Class<?> findClass(String name) throws ClassNotFoundException {
        if (name.equals("app.Above")) try { inside.countDown(); awaited.await(); } catch (InterruptedException e) {}
        return super.findClass(name); } }
class Race { FutureTask<String> task;
    public String toString() { try {
        if (task != null) return task.get();
        Loader loader = new Loader();
        loader.loadClass("app.Main");
        task = new FutureTask<>(() -> { java.lang.reflect.Constructor<?> make = loader.loadClass("app.Slow").getDeclaredConstructor();
            make.setAccessible(true); return make.newInstance().toString(); });
        (loader.loading = new Thread(task)).start(); loader.inside.await(); return "loading";
    } catch (Exception e) { return e.toString(); } } }
"#;

#[test]
fn a_class_that_is_loading_refuses_the_switch() {
    let pair = jars(&format!("{MAIN}{RACE}"), 8);
    assert_eq!(pair.try_diff(&["--on-load"]).exit, Some(0));
    let mut target = start(INSTALLED, &pair.old, &[]);
    assert_eq!(target.ask("keep Race"), "loading");
    refused(&pair, &["apply"], &target, "unsupported", "the JVM refuses the classes");
    assert_eq!(target.ask("Race"), "1");
}

#[test]
fn other_jars_must_still_link_with_the_fixed_form() {
    for (access, exit) in [("", 0), ("public", 3)] {
        let source = format!(
            "{MAIN}\n// app/Store\nclass Base {{}} {access} class Store «|extends Base» {{ public «int|long» size; }}\n"
        );
        assert_eq!(jars(&source, 8).try_diff(&["--on-load"]).exit, Some(exit), "{access}");
    }
}

/// `User` needs a field that is gone, and `Rule` an accessor whose name now stands for another field.
const USERS: &str = r#"
// app/Users
class Base {}
class Store «|extends Base» { «int|long» size = «1|2»; }
class User { Store store; public String toString() { return store == null ? "«old|new»" : store.size + ""; } }
class Rule { public String toString() { Range range = new Range(); return "" + range.«low|high» + range.«high|low»; }
    static class Range «|extends Base» { private int low = 1, high = 2; «|private int step;» }
    static int last(Range range) { return range.high; } }
"#;

#[test]
fn a_class_that_needs_the_old_form_of_another_is_fixed_on_load_too() {
    let pair = jars(&format!("{MAIN}{USERS}"), 8);
    let made = pair.try_diff(&["--on-load"]);
    assert!(
        made.json["notes"].to_string().contains("app.Rule gets its fixed form when it loads"),
        "{made:?}"
    );
    let mut target = start(INSTALLED, &pair.old, &[]);
    assert_eq!(target.ask("User"), "old");
    refused(&pair, &["apply"], &target, "unresolved-symbol", "app.User is loaded");
    let mut target = start(INSTALLED, &pair.old, &[]);
    done(&pair, &["apply"], &target);
    assert_eq!(["User", "Rule"].map(|line| target.ask(line)), ["new", "21"]);
    done(&pair, &["revert"], &target);
    assert_eq!(["User", "Rule"].map(|line| target.ask(line)), ["new", "21"]);
}
