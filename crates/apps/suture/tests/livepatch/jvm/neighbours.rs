//! Other copies of a patched class, and other agents, are told of.

use std::fs;
use std::process::Command;

use suture_host::engine::engine;

use super::{INSTALLED, OLDEST, done, jars, start};
use crate::support::{Pair, Target, finish, root, run};

const GATE: &str = r#"
// app/Main
public class Main { public static String answer(String line) { return Gate.check(new StringBuilder(line)); } }
// app/Gate
class Gate { static String check(StringBuilder line) { return line.append(new Main() != null).length() > «0|99» ? "open" : "shut"; } }
"#;

#[test]
fn a_loaded_shaded_copy_is_named_until_it_has_a_patch_of_its_own() {
    let (pair, shaded) = (jars(GATE, 8), jars(&GATE.replace("// app/", "// shaded/"), 8));
    pair.diff();
    shaded.diff();
    let with = |jars: &[&std::path::Path]| {
        let mut java = Command::new("java");
        java.args(["-Xint", "-cp"])
            .arg(std::env::join_paths([pair.directory()].iter().chain(jars)).unwrap())
            .arg("Shell");
        let mut target = Target::start(java);
        assert_eq!(target.ask("idle"), "idle");
        target
    };
    let mut both = with(&[&pair.old, &shaded.old]);
    done(&pair, &["apply"], &both);
    assert_eq!(both.ask("load shaded.Gate"), "load");
    assert_eq!(pair.operate(&["apply"], &both, &[]).exit, Some(6));
    let old_code = || pair.ps(&both)["patches"][0]["old_code"].clone();
    assert_eq!(
        (&old_code()[0]["function"], &old_code()[0]["shaded_in"]),
        (&"shaded.Gate".into(), &"app.old.jar".into())
    );
    done(&shaded, &["apply"], &both);
    assert!(old_code().is_null());
    done(&pair, &["apply"], &with(&[&pair.old, &shaded.new]));
    let refused = pair.operate(&["apply"], &with(&[&shaded.old]), &[]);
    assert_eq!(refused.code(), "wrong-build");

    // The copy is of another version, which shares only one long method.
    let source =
        GATE.replace("class Gate {", "class Gate { int a() { return «1|2»; } int b() { return «1|2»; }");
    let source = source.replace("line.append(", "line.append(1).append(2).append(");
    let [pair, other] =
        [&source, &source.replace("// app/", "// shaded/").replace("«1|2»", "0")].map(|text| jars(text, 8));
    pair.diff();
    let mut both = with(&[&pair.old, &other.old]);
    assert_eq!(both.ask("load shaded.Gate"), "load");
    assert_eq!(pair.operate(&["apply"], &both, &[]).exit, Some(6));
}

/// Makes `rewriter.jar`, `suture-agent.so`, and the old `Gate.class`.
fn make_agents(pair: &Pair) {
    let script = r#"javac -J-XX:TieredStopAtLevel=1 --release 8 -Xlint:-options -d . "$0"
        printf '%s\n' {Premain,Agent}'-Class: Rewriter' 'Can-Retransform-Classes: true' > manifest
        jar cfm rewriter.jar manifest; jar xf "$1" app/Gate.class; mv app/Gate.class ."#;
    run(Command::new("bash")
        .args(["-ec", script])
        .args([&root().join("fixtures/jvm/Rewriter.java"), &pair.old])
        .current_dir(pair.directory()));
    run(pair.suture().args(["doctor", "--jvm-agent"]).arg(pair.directory().join("suture-agent.so")));
}

fn attach_rewriter(target: &Target, option: &str) {
    let load = [&target.pid().to_string(), "JVMTI.agent_load", "rewriter.jar", option];
    // `jcmd` ends with 0 whatever the JVM answers.
    let answer = Command::new("jcmd").args(load).output().unwrap();
    assert!(String::from_utf8_lossy(&answer.stdout).contains("return code: 0"), "{answer:?}");
}

#[test]
fn an_agent_that_comes_later_and_brings_the_old_class_back_ends_the_protection() {
    a_later_agent_ends_the_protection(INSTALLED);
}

#[test]
fn deep_a_later_agent_is_noticed_in_each_java() {
    for version in ["11", "17", "21"] {
        a_later_agent_ends_the_protection(version);
    }
}

fn a_later_agent_ends_the_protection(version: &str) {
    let pair = jars(GATE, 8);
    pair.diff();
    make_agents(&pair);
    let mut target = start(version, &pair.old, &[]);
    assert_eq!(target.ask("ask"), "open");
    done(&pair, &["apply"], &target);
    assert_eq!(target.ask("ask"), "shut");
    attach_rewriter(&target, "Gate.class");
    assert_eq!(target.ask("ask"), "open");
    assert_eq!(pair.ps(&target)["patches"][0]["old_code"][0]["other_version"], true);
    assert_eq!(pair.operate(&["apply"], &target, &[]).exit, Some(6));
    let audit = engine().audit(std::slice::from_ref(&pair.delta), &[], &[target.pid()]);
    assert!(matches!(&audit.drift[..], [one] if one.contains("app.Gate without the patch")), "{audit:?}");
    assert!(audit.unchecked.iter().any(|own| own.contains("/libinstrument.so may have")), "{audit:?}");
}

#[test]
fn a_class_that_is_loaded_later_is_read_back_too() {
    let pair = jars(GATE, 8);
    pair.diff();
    make_agents(&pair);
    let own = format!("-agentpath:{}/suture-agent.so", pair.directory().display());
    for version in [INSTALLED, OLDEST] {
        let mut target = start(version, &pair.old, &[&own, "-javaagent:rewriter.jar=Gate.class"]);
        done(&pair, &["apply"], &target);
        assert_eq!(target.ask("ask"), "open");
        assert_eq!(pair.ps(&target)["patches"][0]["old_code"][0]["other_version"], true);
    }
}

#[test]
fn an_agent_that_changes_another_method_leaves_the_patch_in_force() {
    let pair = jars(&GATE.replace(r#""shut"; }"#, r#""shut"; } String other() { return "word"; }"#), 8);
    pair.diff();
    make_agents(&pair);
    let mut target = start(INSTALLED, &pair.old, &[]);
    assert_eq!(target.ask("ask"), "open");
    done(&pair, &["apply"], &target);
    attach_rewriter(&target, "word");
    assert_eq!(target.ask("ask"), "shut");
    assert!(pair.ps(&target)["patches"][0]["old_code"].is_null());
    let audit = engine().audit(std::slice::from_ref(&pair.delta), &[], &[target.pid()]);
    assert_eq!(audit.drift, [""; 0]);
    assert!(audit.unchecked.iter().any(|own| own.contains("app.Gate has its patch, and code")), "{audit:?}");
}

#[test]
fn a_wrapper_ends_the_protection_only_if_it_can_skip_the_fix() {
    let wrapped = GATE.replace("«0|99»", "99").replace(
        "{ return line.append",
        r#"{ if (line.length() == 3) «line.trimToSize()|return "skipped"»; return line.append"#,
    );
    let (pair, wrappers) = (jars(GATE, 8), jars(&wrapped, 8));
    pair.diff();
    make_agents(&pair);
    for (wrapper, answer, is_protected) in [(&wrappers.old, "shut", true), (&wrappers.new, "skipped", false)]
    {
        let extract = r#"unzip -p "$0" app/Gate.class > Gate.class"#;
        run(Command::new("sh").args(["-ec", extract]).arg(wrapper).current_dir(pair.directory()));
        let mut target = start(INSTALLED, &pair.old, &[]);
        assert_eq!(target.ask("ask"), "open");
        done(&pair, &["apply"], &target);
        attach_rewriter(&target, "Gate.class");
        assert_eq!(target.ask("ask"), answer);
        // The audit waits for the agent to read the classes, and a listing may not.
        let audit = engine().audit(std::slice::from_ref(&pair.delta), &[], &[target.pid()]);
        assert_eq!(
            (audit.drift.is_empty(), target.is_protected()),
            (is_protected, is_protected),
            "{audit:?}"
        );
    }
}

#[test]
fn an_audit_knows_other_agents_by_their_content() {
    let pair = jars(GATE, 8);
    pair.diff();
    make_agents(&pair);
    let script = r"mv rewriter.jar suture-rewriter.jar; mv suture-agent.so renamed.so
        echo 'int Agent_OnLoad(void) { return 0; }' | cc -shared -xc - -o suture-other.so; cp suture-other.so gone";
    run(Command::new("sh").args(["-ec", script]).current_dir(pair.directory()));
    let paths = ["renamed.so", "suture-other.so", "gone"].map(|name| pair.directory().join(name));
    let [a, b, c] = paths.each_ref().map(|path| format!("-agentpath:{}", path.display()));
    let target = start(INSTALLED, &pair.old, &[&a, &b, &c, "-javaagent:suture-rewriter.jar"]);
    fs::remove_file(&paths[2]).unwrap();
    let listed = engine().audit(&[], &[], &[target.pid()]).unchecked;
    for (agent, is_other) in [
        ("/renamed.so", false),
        ("/suture-other.so", true),
        ("/gone (deleted)", true),
        (":suture-rewriter.jar", true),
    ] {
        let words = format!("{agent} may have changed classes");
        assert_eq!(listed.iter().any(|line| line.contains(&words)), is_other, "{agent} in {listed:?}");
    }
}

#[test]
fn a_class_that_another_agent_rewrites_before_the_patch_is_no_success() {
    let pair = jars(GATE, 8);
    pair.diff();
    make_agents(&pair);
    let mut target = start(INSTALLED, &pair.old, &["-javaagent:rewriter.jar"]);
    done(&pair, &["apply"], &target);
    assert_eq!(target.ask("ask"), "OPEN");
    assert_eq!(pair.ps(&target)["patches"][0]["old_code"][0]["other_version"], true);
    let audit = engine().audit(std::slice::from_ref(&pair.delta), &[], &[target.pid()]);
    assert!(matches!(&audit.drift[..], [one] if one.contains("app.Gate without the patch")), "{audit:?}");
    assert!(audit.unchecked.iter().any(|own| own.contains("-javaagent:rewriter.jar")), "{audit:?}");
}

#[test]
fn the_code_of_an_earlier_agent_stays_in_the_methods_that_the_fix_leaves_alone() {
    let source = GATE
        .replace("Gate.check(", "Gate.other() + Gate.check(")
        .replace(r#""shut"; }"#, r#""shut"; } static String other() { return "x"; }"#);
    let (pair, wrapped) = (jars(&source, 8), jars(&source.replace(r#""x""#, r#""x".toUpperCase()"#), 8));
    pair.diff();
    make_agents(&pair);
    run(Command::new("sh")
        .args(["-ec", r#"unzip -p "$0" app/Gate.class > Gate.class"#])
        .arg(&wrapped.old)
        .current_dir(pair.directory()));
    let mut target = start(INSTALLED, &pair.old, &["-javaagent:rewriter.jar=Gate.class"]);
    assert_eq!(target.ask("ask"), "Xopen");
    for (verb, answer) in [("apply", "Xshut"), ("revert", "Xopen")] {
        done(&pair, &[verb], &target);
        assert_eq!(target.ask("ask"), answer);
    }
}

#[test]
fn the_own_classes_of_an_application_archive_go_live() {
    let pair = jars(GATE, 8);
    let script =
        "for side in new old; do mkdir -p BOOT-INF; unzip -qo app.$side.jar 'app/*' -d BOOT-INF/classes
        zip -qd app.$side.jar 'app/*'; zip -qr app.$side.jar BOOT-INF; done; mv BOOT-INF/classes/app .";
    run(Command::new("sh").args(["-ec", script]).current_dir(pair.directory()));
    pair.diff();
    let mut target = start(INSTALLED, &pair.old, &[]);
    assert_eq!(target.ask("ask"), "open");
    done(&pair, &["apply"], &target);
    assert_eq!(target.ask("ask"), "shut");
}

#[test]
fn an_audit_knows_a_patch_by_its_delta() {
    let pair = jars(GATE, 8);
    pair.diff();
    let mut target = start(INSTALLED, &pair.old, &[]);
    assert_eq!(target.ask("ask"), "open");
    done(&pair, &["apply"], &target);
    let drift = |known: &[_]| engine().audit(known, &[], &[target.pid()]).drift;
    assert_eq!(drift(std::slice::from_ref(&pair.delta)), [""; 0]);
    assert!(matches!(&drift(&[])[..], [one] if one.contains("in no bundle")));
}

#[test]
fn marks_name_packages_and_show_the_way_to_the_change() {
    let pair = jars(GATE, 8);
    let marks = pair.directory().join("marks.toml");
    fs::write(&marks, "[critical]\nfunctions = ['app.Main.*']").unwrap();
    let made = pair.try_diff(&["--critical", marks.to_str().unwrap()]);
    let path = made.json["critical"].to_string();
    assert!(
        path.contains("app.Main.answer(String)") && path.contains("app.Gate.check(StringBuilder)"),
        "{made:?}"
    );
}

#[test]
fn the_agent_needs_nothing_that_musl_lacks() {
    let pair = jars(GATE, 8);
    let library = pair.directory().join("suture-agent.so");
    assert_eq!(finish(pair.suture().args(["--json", "doctor", "--jvm-agent"]).arg(&library)).exit, Some(0));
    let script = r#"printf '#include <dlfcn.h>\nint main(int n, char **words) { return !dlopen(words[1], RTLD_NOW); }' | musl-gcc -xc - -o load; ./load "$0""#;
    run(Command::new("sh").args(["-ec", script]).arg(library).current_dir(pair.directory()));
}

#[test]
fn the_classes_of_a_runtime_without_jmods_are_found() {
    const ADDED: &str = r#"
// app/Main
public class Main { public static String answer(String line) { return new Gate().check(); } }
// app/Gate
class Gate implements Cloneable { String check() { return «"open"|added()»; } «|public String added() { return "shut"; }» }
"#;
    let pair = jars(ADDED, 8);
    let home = pair.directory().join("runtime");
    let diff = || {
        let mut command = pair.suture();
        command.env("JAVA_HOME", &home).arg("diff").arg("--old").arg(&pair.old).arg("--new").arg(&pair.new);
        command.arg("-o").arg(&pair.delta).output().unwrap()
    };
    let refused = diff();
    assert!(String::from_utf8_lossy(&refused.stdout).contains("java.lang.Cloneable"), "{refused:?}");
    run(Command::new("jlink").args(["--add-modules", "java.base", "--output"]).arg(&home));
    assert!(!home.join("jmods").exists());
    let made = diff();
    assert!(made.status.success(), "{made:?}");
}

#[test]
fn deep_a_build_from_source_finds_the_libraries_beside_the_running_jar() {
    let script = r#"mkdir a b lib
        echo 'public class Rule { public static int limit() { return 1; } }' > Rule.java
        javac Rule.java; jar cf lib/rule.jar Rule.class
        echo 'class Gate { int limit() { return 0; } }' > a/Gate.java
        sed 's/0;/own(); } private int own() { return Rule.limit();/' a/Gate.java > b/Gate.java
        diff -ru a b > fix || true
        javac -d old a/Gate.java; jar cf lib/app.jar -C old .
        "$0" build --source a --patch fix --artifact app.jar --running lib/app.jar \
            --run "javac -cp $PWD/lib/rule.jar -d out Gate.java && jar cf app.jar -C out .""#;
    let here = tempfile::tempdir().unwrap();
    run(Command::new("sh").args(["-ec", script, env!("CARGO_BIN_EXE_suture")]).current_dir(&here));
}
