//! A change that a running JVM would not follow is refused with its cause.

use std::process::Command;

use super::jars;
use crate::support::{finish, run};

const REFUSED: &str = r#"
// app/Classes
class Overrides extends Thread { «|public void interrupt() {}» }
class Start { static int limit = Integer.getInteger("limit", «1|2»); int get() { return limit «|/ 2»; } }
class Mutates { static final List<String> ALL = new ArrayList<>(); «|static final String MORE = "more".trim(); static { ALL.add(MORE); }» }
abstract class Plan { «abstract void run();|void run() {}» }
«|class Heir extends Plan {}»
class Parent «|extends Random» {}
class Serial implements java.io.Serializable { «|private void readObject(java.io.ObjectInputStream in) {}» }
class Snapshot { static int limit; static void set(int to) { limit = to; } «|static final int FIRST = limit;» }
«|class Located { Object place = Located.class.getProtectionDomain(); }»
interface Remote { «|void check();» static Object make() { return java.lang.reflect.Proxy.newProxyInstance(null, new Class<?>[] {Remote.class}, null); } }
enum Listed { «A,|» B; } class Lister { int count() { return Listed.values().length; } }
enum Colour { RED«|, BLUE» }
@java.lang.annotation.Retention(java.lang.annotation.RetentionPolicy.RUNTIME) @interface Role { String value(); }
class Guarded { @Role("«guest|admin»") void delete() {} «synchronized|» void count() {} }
class Postponed { static final Set<String> ALL = new TreeSet<>(); «|static final List<String> MORE = Arrays.asList("x"); static { MORE.forEach(ALL::add); }» }
class Key { String name; public int hashCode() { return plain().hashCode(); } String plain() { return name«|.trim()»; } }
class Renamed { final Set<String> «bans|banned» = new TreeSet<>(); static int «uses|count»; boolean has(String name) { «uses|count»++; return «bans|banned».contains(name); } }
class Levels { static final int «|NONE = 0,» ROOT = «0|1», GUEST = «1|2», LIMIT = «9|8»; }
class Cloned implements Cloneable { «|int uses = 0; final int limit = 5;» int use() { return «0|uses++ + limit»; } }
class Saved implements java.io.Serializable { «|int uses = 0; transient int depth = 0;» int use() { return «0|uses++ + depth++»; } }
class Cycle { «|Runnable task = null; String text = null;» void go() { «|if (task == null) task = this::go; if (text == null) text = toString();» } }
class Ring { «|First next = null;» void join(First to) { «|if (next == null) next = to;» } }
class First { Second a; } class Second { Third a; } class Third { Fourth a; } class Fourth { Ring a; }
class Sent { Object rule() { return «null|(Runnable & java.io.Serializable) () -> {}»; } }
«class Plugin { public String toString() { return "found by its name"; } }|»
@java.lang.annotation.Retention(java.lang.annotation.RetentionPolicy.RUNTIME) @java.lang.annotation.Target(java.lang.annotation.ElementType.TYPE_USE) @interface Valid {}
// app/Bean
public class Bean { List<«|@Valid» String> names; List<«Object|String»> values; «public|» int getSecret() { return 1; } «public void debug() {} private void helper() {}|» }
"#;

#[test]
fn each_cause_is_named() {
    let pair = jars(REFUSED, 8);
    let refusals = |options: &[&str]| {
        let ran = pair.try_diff(options);
        assert_eq!(ran.exit, Some(3), "{ran:?}");
        let all = ran.json["refusals"].as_array().unwrap().iter();
        all.map(|own| format!("{} {}", own["code"].as_str().unwrap(), own["symbol"].as_str().unwrap()))
            .collect::<Vec<_>>()
    };
    let all = refusals(&[]);
    for expected in [
        "vtable-changed app.Overrides.interrupt",
        "init-changed app.Start.<clinit>",
        "init-changed app.Mutates.<clinit>",
        "vtable-changed app.Plan.run",
        "vtable-changed app.Parent",
        "init-changed app.Snapshot.<clinit>",
        "unresolved-reference app.Located",
        "unresolved-reference app.Remote.check",
        "init-changed app.Listed.<clinit>",
        "vtable-changed app.Serial.readObject",
        "type-layout-changed app.Colour.BLUE",
        "type-layout-changed app.Guarded.delete",
        "vtable-changed app.Guarded.count",
        "init-changed app.Postponed.<clinit>",
        "type-layout-changed app.Key.hashCode",
        "type-layout-changed app.Renamed.bans",
        "type-layout-changed app.Renamed.uses",
        "initialiser-changed app.Levels.GUEST",
        "type-layout-changed app.Cloned.uses",
        "type-layout-changed app.Saved.uses",
        "type-layout-changed app.Cycle.task",
        "type-layout-changed app.Ring.next",
        "unresolved-reference app.Sent.rule",
        "vtable-changed app.Plugin",
        "type-layout-changed app.Bean.names",
        "type-layout-changed app.Bean.values",
        "vtable-changed app.Bean.getSecret",
        "vtable-changed app.Bean.debug",
    ] {
        assert!(all.iter().any(|own| own == expected), "{expected}: {all:#?}");
    }
    for harmless in ["Levels.LIMIT", "Cloned.limit", "Saved.depth", "Cycle.text", "Bean.helper"] {
        assert!(!all.iter().any(|refusal| refusal.ends_with(harmless)), "{harmless}: {all:#?}");
    }
    let fewer = refusals(&["--ignore-symbol", "app.Start.<clinit>"]);
    assert_eq!(fewer.len(), all.len() - 1, "{fewer:#?}");

    let whole = std::fs::read(&pair.new).unwrap();
    std::fs::write(&pair.new, &whole[..whole.len() / 2]).unwrap();
    assert_eq!(pair.try_diff(&[]).exit, Some(2));
    std::fs::copy(&pair.old, &pair.new).unwrap();
    assert_eq!(refusals(&[]), ["no-difference "]);
    let script = "mkdir META-INF; echo changed > META-INF/web-fragment.xml; jar uf app.new.jar META-INF; jar cMf plain.zip META-INF";
    run(Command::new("sh").args(["-ec", script]).current_dir(pair.directory()));
    assert_eq!(refusals(&[]), ["initialiser-changed META-INF/web-fragment.xml"]);
    let doctor =
        |file| finish(pair.suture().args(["--json", "doctor"]).arg(pair.directory().join(file))).exit;
    assert_eq!(["app.old.jar", "plain.zip"].map(doctor), [Some(0), Some(2)]);
}

const RELEASED: &str = r#"
// app/Classes
class Version { static final String[] PARTS = "«1.4.0|1.4.1»".split("[.]"); int limit() { return «1|2»; } }
class Floor { static final String[] PARTS = "«1.2.0|1.4.1»".split("[.]"); }
"#;

#[test]
fn the_version_number_of_a_release_may_stay() {
    let pair = jars(RELEASED, 8);
    let script = "mkdir -p META-INF/maven/app; for side in old:0 new:1; do
        echo version=1.4.${side#*:} > META-INF/maven/app/pom.properties; jar uf app.${side%:*}.jar META-INF/maven; done";
    run(Command::new("sh").args(["-ec", script]).current_dir(pair.directory()));
    let notes = pair.try_diff(&[]).json["notes"].to_string();
    assert!(notes.contains("app.Floor.<clinit>") && !notes.contains("app.Version.<clinit>"), "{notes}");
    let ran = pair.try_diff(&["--class", "app.Version"]);
    assert!(
        ran.exit == Some(0) && ran.json["notes"].to_string().contains("keeps the version number"),
        "{ran:?}"
    );
}

#[test]
fn a_version_stamp_may_stay_but_no_setting_beside_it() {
    let pair = jars("\n// app/Classes\nclass Gate { int limit() { return «1|2»; } }\n", 8);
    let exit_with = |line: &str| {
        let script =
            "echo $0 | tee NOTICE > app-version.properties; zip -q app.new.jar NOTICE app-version.properties";
        run(Command::new("sh").args(["-ec", script, line]).current_dir(pair.directory()));
        pair.try_diff(&[]).exit
    };
    assert_eq!(["commitId=0a1b", "strict=true"].map(exit_with), [Some(0), Some(3)]);
}

#[test]
fn a_resource_may_differ_in_its_line_ends_only() {
    let pair = jars("\n// app/Classes\nclass Gate { int limit() { return «1|2»; } }\n", 8);
    let exit_with = |text: &str| {
        for (side, text) in [("old", "a\nb\n"), ("new", text)] {
            std::fs::write(pair.directory().join("tables.sql"), text).unwrap();
            run(Command::new("zip")
                .args(["-q", &format!("app.{side}.jar"), "tables.sql"])
                .current_dir(pair.directory()));
        }
        pair.try_diff(&[]).exit
    };
    assert_eq!(["a\r\nb\r\n", "a\r\nc\r\n", "a\rb\r"].map(exit_with), [Some(0), Some(3), Some(3)]);
}
