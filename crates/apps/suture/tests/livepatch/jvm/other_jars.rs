//! A delta fits the other jars of a process: those that merge its jar, store its results, or have the helpers that it calls.

use std::process::Command;

use super::conditions::refused;
use super::{INSTALLED, OLDEST, done, jars, java, start};
use crate::support::{LONG, Pair, Target, run};

const SOURCE: &str = r#"
// app/Main
public class Main {
    static final Map<String, Object> KEPT = new HashMap<>();
    static Object make(ClassLoader loader, String name) throws Exception { return loader.loadClass("lib." + name).getConstructor().newInstance(); }
    public static String answer(String line) throws Exception {
        if (line.equals("settings")) KEPT.put(line, new Settings());
        if (line.equals("forget")) { KEPT.clear(); System.gc(); }
        if (line.endsWith(".jar")) try (java.net.URLClassLoader loader = new java.net.URLClassLoader(new java.net.URL[] {new java.io.File(line).toURI().toURL()})) {
            KEPT.put("Gate", make(loader, "Gate"));
            KEPT.get("Gate").toString();
        }
        return Character.isLowerCase(line.charAt(0)) ? line : "" + (KEPT.containsKey(line) ? KEPT.get(line) : make(Main.class.getClassLoader(), line));
    }
}
class Settings { final int limit = Defaults.limit(); }
class Defaults { static int limit() { return lib.Limits.usual() + 1; } }
// lib/Limits
public class Limits { public static int usual() { return «9|5»; } }
// lib/Gate
class Voice { String say() { return ""; } }
class Echo extends Voice { String say() { return Unused.word(); } }
public class Gate { final Voice voice = new Echo(); static String spare() { return Unused.word(); } «|private String word() { return "shut"; }» public String toString() { return «"open"|word()»; } }
// lib/Unused
class Unused { static String word() { return "shut"; } }
// lib/Paths
public class Paths { public String toString() { return «"open"|core.Text.isBad("../a") + " " + new core.Text().size() + " " + core.Rule.of(2)»; } }
// lib/Hooked
public class Hooked { public String toString() { return «"open"|new core.Text().hook()»; } }
// lib/Strict
public class Strict extends core.Base { «|@Override protected String rule(int size) { return size > 1 ? "shut" : super.rule(size); }» }
// lib/Plain
public class Plain extends core.Base {}
// core/Base
public class Base { private String word = "open"; protected String rule(int size) { return word; } public String toString() { return rule(1) + " " + rule(2); } }
// core/Text
public class Text { private final int size = 3; public int version() { return «1|2»; }
    «|private static final java.util.regex.Pattern UP = java.util.regex.Pattern.compile("[.][.]");
    public static boolean isBad(String path) { return Optional.of(path).filter(own -> UP.matcher(own).find()).isPresent(); }
    public final int size() { return size; } public String hook() { return "shut"; }» }
// core/Rule
«|public class Rule { public static int of(int number) { return number + 1; } }»
"#;

fn second_fix() -> String {
    SOURCE.replace("|word()", "|spare()").replace("[.][.]", "[.%]")
}

/// Splits both sides into `old/PACKAGE.jar` and `new/PACKAGE.jar`. The pair is that of `lib`.
fn split(source: &str) -> Pair {
    let mut pair = jars(source, 8);
    let script = "for side in old new; do mkdir $side
        for name in lib core; do zip -q app.$side.jar $name/'*' --copy --out $side/$name.jar; done; done
        zip -q app.old.jar 'app/*' --copy --out main.jar";
    run(Command::new("sh").args(["-ec", script]).current_dir(pair.directory()));
    choose_jar(&mut pair, "lib");
    pair
}

fn choose_jar(pair: &mut Pair, name: &str) {
    [pair.old, pair.new] = ["old", "new"].map(|side| pair.directory().join(format!("{side}/{name}.jar")));
}

fn choose(pair: &Pair, class: &str) {
    let made = pair.try_diff(&["--class", class]);
    assert_eq!(made.exit, Some(0), "{made:?}");
}

fn start_with(version: &str, pair: &Pair, jars: &str) -> Target {
    let mut command = Command::new(java(version));
    command.args(["-Xint", "-cp", &format!(".:main.jar:{jars}"), "Shell"]).current_dir(pair.directory());
    let mut target = Target::start(command);
    assert_eq!(target.ask("idle"), "idle");
    target
}

#[test]
fn a_merged_jar_takes_the_delta_of_a_library_and_its_results_are_traced() {
    let pair = split(SOURCE);
    let mut target = start(INSTALLED, &pair.directory().join("app.old.jar"), &[]);
    assert_eq!([target.ask("settings"), target.ask("Gate")], ["settings", "open"]);
    choose(&pair, "Gate");
    done(&pair, &["apply"], &target);
    assert_eq!(target.ask("Gate"), "shut");
    done(&pair, &["revert"], &target);
    choose(&pair, "Limits");
    assert_eq!(pair.operate(&["apply"], &target, &LONG).exit, Some(6));
    let old_code = pair.ps(&target)["patches"][0]["old_code"].to_string();
    assert!(old_code.contains("app.Settings.limit"), "{old_code}");
    target.ask("forget");
    assert!(target.is_protected());
    // The changed class is the same, but the library is another version.
    run(Command::new("zip").args(["-qd", "app.old.jar", "lib/Unused.class"]).current_dir(pair.directory()));
    let other = start(INSTALLED, &pair.directory().join("app.old.jar"), &[]);
    assert_eq!(pair.operate(&["apply"], &other, &LONG).code(), "wrong-build");
}

#[test]
fn a_jar_that_its_loader_has_closed_is_patched_unless_the_fix_needs_a_class_from_it() {
    let pair = split(SOURCE);
    let mut target = start_with(INSTALLED, &pair, "none");
    choose(&pair, "Gate");
    assert_eq!(pair.operate(&["apply"], &target, &LONG).code(), "wrong-build");
    target.ask("old/lib.jar");
    for (verb, answer) in [("apply", "shut"), ("revert", "open")] {
        done(&pair, &[verb], &target);
        assert_eq!(target.ask("Gate"), answer);
    }
    for source in [second_fix(), SOURCE.replace("|word()", "|voice.say()")] {
        let pair = split(&source);
        choose(&pair, "Gate");
        refused(&pair, &["apply"], &target, "unresolved-symbol", "lib.Unused");
    }
}

#[test]
fn a_new_override_of_the_method_of_another_jar_goes_live() {
    let pair = split(SOURCE);
    choose(&pair, "Strict");
    for is_loaded in [true, false] {
        let mut target = start_with(INSTALLED, &pair, "old/lib.jar:old/core.jar");
        assert!(!is_loaded || target.ask("Strict") == "open open");
        done(&pair, &["apply"], &target);
        assert_eq!([target.ask("Strict"), target.ask("Plain")], ["open shut", "open open"]);
        assert!(target.is_protected());
        done(&pair, &["revert"], &target);
        assert_eq!(target.ask("Strict"), "open open");
    }
    // A second loader of the other jar can't see the override.
    let mut target = start_with(INSTALLED, &pair, "old/lib.jar:old/core.jar");
    assert_eq!([target.ask("loader old/core.jar"), target.ask("load core.Base")], ["loader", "load"]);
    refused(&pair, &["apply"], &target, "unresolved-symbol", "lib.Strict");
}

fn helpers(version: &str) {
    let mut pair = split(SOURCE);
    let refused = pair.try_diff(&["--class", "Hooked"]);
    assert!(refused.exit == Some(3) && refused.json.to_string().contains("core.Text.hook"), "{refused:?}");
    choose(&pair, "Paths");
    let mut target = start_with(version, &pair, "old/lib.jar:old/core.jar");
    assert_eq!(target.ask("Paths"), "open");
    done(&pair, &["apply"], &target);
    assert_eq!(target.ask("Paths"), "true 3 3");
    done(&pair, &["revert"], &target);
    let first = pair.directory().join("lib.delta");
    std::fs::rename(&pair.delta, &first).unwrap();
    choose_jar(&mut pair, "core");
    pair.diff();
    let both = ["apply", first.to_str().unwrap()];
    let lacking = pair.operate(&both, &start_with(version, &pair, "old/core.jar"), &LONG);
    assert!(lacking.exit != Some(0) && lacking.json.to_string().contains("wrong-build"), "{lacking:?}");
    assert_eq!(pair.operate(&both, &target, &LONG).exit, Some(0));
    assert_eq!(target.ask("Paths"), "true 3 3");
    let mut later = split(&second_fix());
    choose_jar(&mut later, "core");
    later.diff();
    assert_eq!(later.operate(&["apply", "--replace"], &target, &LONG).exit, Some(6));
    let old_code = later.ps(&target)["patches"][1]["old_code"].to_string();
    assert!(old_code.contains("core.Text.isBad") && old_code.contains("lib.jar"), "{old_code}");
}

#[test]
fn a_fix_brings_the_new_helpers_of_another_jar_and_a_later_change_of_them_is_noticed() {
    helpers(INSTALLED);
}

#[test]
fn deep_helpers_are_copied_in_the_oldest_java() {
    helpers(OLDEST);
}
