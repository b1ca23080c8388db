//! Serving loops in Java that keep a result of the old code.

use std::fs;
use std::process::Command;

use suture_change::Options;
use suture_classes::jar::Jar;
use suture_classes::{Input, compare};
use suture_test_support::serving_loops::{LOOPS, lists_the_stale, translate};

const BUILD: &str = "javac -g Main.java; zip -q app.jar *.class";

/// Compiles and compares both sources, and describes the old state that the report lists.
fn old_state(sources: [String; 2]) -> String {
    let sides = sources.map(|source| {
        let here = tempfile::tempdir().unwrap();
        fs::write(here.path().join("Main.java"), source).unwrap();
        assert!(Command::new("sh").args(["-ec", BUILD]).current_dir(&here).status().unwrap().success());
        here
    });
    let [old, new] = sides.each_ref().map(|here| fs::read(here.path().join("app.jar")).unwrap());
    let jdk = suture_test_support::jdk_module("java.base");
    let jdk = Jar::open(&jdk[..], jdk.len() as u64).unwrap();
    let library = |class: &str| jdk.read(&format!("classes/{class}.class")).ok();
    let input = Input { jars: [&old, &new], library: &library, new_library: &library };
    let report = compare(input, &Options::default()).unwrap().report;
    assert!(report.refusals.is_empty(), "{:?}", report.refusals);
    format!("{:?}", report.already_run)
}

const JAVA: [&str; 2] = ["class Session { int rights; }
class Main {
    static String[] names = new String[16]; static Session[] users = new Session[16];
    static boolean SAME(String one, String other) { return one.equals(other); }
    static boolean STARTS(String text, String start) { return text.startsWith(start); }
    static boolean is_admin(String name) { return SAME(name, names[0]); }
    static int next() throws Exception { return System.in.read(); }
    static void tell(int n) { System.out.println(n); }
    static int rank(int n) { return n > 3 ? 1 : 0; }
    static int third(int n) { return rank(n) + 1; }
    static int second(int n) { return third(n) + 1; }
    static int first(int n) { return second(n) - 2; }
    static java.util.function.IntUnaryOperator policy;
    static void grant(Session one, int n) { one.rights = n; }
    static void show(Session one) { tell(one.rights); }
    LOOPS }", "
    static int @(int n) { return n & MASK; }
    static String @_text(int n) { return names[n & MASK]; }
    static Session @_object(int n) { return users[n & MASK]; }
    static void serve_@(int usual, Session peer) throws Exception {
        int n, kept = 0; byte[] input = new byte[99]; Session own = new Session(); while ((n = next()) > 0) { BODY } tell(kept); }"];

#[test]
fn flags_and_counters_count_in_java() {
    let words = [
        ("->", "."),
        ("&", ""),
        ("fill(", "System.in.read("),
        ("NULL", "null"),
        ("struct session now = {0}", "Session now = new Session()"),
        ("policy", "policy.applyAsInt"),
        ("MATCHES", "java.util.regex.Pattern.matches"),
        ("atoi", "Integer.parseInt"),
    ];

    lists_the_stale("javac", LOOPS, JAVA, |c, _| translate(c, &words), old_state);
}
