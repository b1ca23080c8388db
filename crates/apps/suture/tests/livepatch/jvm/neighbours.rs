//! Other copies of a patched class, and other agents, are told of.

use std::fs;
use std::process::Command;

use suture_host::engine::engine;

use super::{INSTALLED, done, jars, start};
use crate::support::{Target, finish, root, run};

const GATE: &str = r#"
// app/Main
public class Main { public static String answer(String line) { return Gate.check(new StringBuilder(line)); } }
// app/Gate
class Gate { static String check(StringBuilder line) { return line.append(new Main() != null).length() > «0|99» ? "open" : "shut"; } }
"#;

#[test]
fn a_shaded_copy_is_named_until_it_has_a_patch_of_its_own() {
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
    let both = with(&[&pair.old, &shaded.old]);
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
}

#[test]
fn a_class_that_another_agent_rewrites_before_the_patch_is_no_success() {
    let pair = jars(GATE, 8);
    pair.diff();
    let script = r#"javac -J-XX:TieredStopAtLevel=1 -d . "$0"; echo 'Premain-Class: Rewriter' > manifest; jar cfm rewriter.jar manifest"#;
    run(Command::new("sh")
        .args(["-ec", script])
        .arg(root().join("fixtures/jvm/Rewriter.java"))
        .current_dir(pair.directory()));
    let mut target = start(INSTALLED, &pair.old, &["-javaagent:rewriter.jar"]);
    done(&pair, &["apply"], &target);
    assert_eq!(target.ask("ask"), "OPEN");
    assert_eq!(pair.ps(&target)["patches"][0]["old_code"][0]["other_version"], true);
    let audit = engine().audit(std::slice::from_ref(&pair.delta), &[], &[target.pid()]);
    assert!(matches!(&audit.drift[..], [one] if one.contains("app.Gate without the patch")), "{audit:?}");
    assert!(audit.unchecked.iter().any(|own| own.contains("-javaagent:rewriter.jar")), "{audit:?}");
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
