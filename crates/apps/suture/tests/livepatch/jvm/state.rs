//! Live objects and static fields get the values that the author states, and patches lie on each other.

use super::{INSTALLED, done, jars, start};

const FIELDS: &str = r#"
// app/Main
public class Main {
    static final Link LIVE = new Link("live");
    static final List<String> DENIED = Arrays.asList("a" «|, "b"»);
    static int served = «0|100» + DENIED.size();
    public static String answer(String line) {
        return line.equals("statics") ? DENIED + " " + served++ : (line.equals("live") ? LIVE : new Link(line)).toString();
    }
}
// app/Link
class Link {
    final String name;
    «|static final Runnable CHECK = () -> {}; int limit; final Runnable check; final long length; final String label; final List<String> seen = new ArrayList<>();»
    Link(String name) { this.name = name; «|check = null; length = -1; label = name;» }
    «|private long measure() { return name.length(); }»
    public String toString() { «|seen.add("x");» return name «|+ " " + limit++ + " " + (check == CHECK) + " " + length + " " + label + seen»; }
}
"#;
const STATED: [&str; 6] = [
    "--value=Link.limit=1_000",
    "--value=app.Link.check=CHECK",
    "--value=Link.length=measure",
    "--value=Link.label=\"é\"",
    "--data=Main.DENIED=overwrite",
    "--data=Main.served=keep",
];

#[test]
fn live_objects_begin_with_stated_values_and_new_ones_with_their_own() {
    let pair = jars(FIELDS, 8);
    for (index, wrong) in [
        (0, "--value=Link.limit=yes"),
        (0, "--value=Link.limits=1"),
        (1, "--value=Link.check=measure"),
        (5, "--data=Main.nothing=keep"),
    ] {
        let mut options = STATED;
        options[index] = wrong;
        assert_eq!(pair.try_diff(&options).exit, Some(3), "{wrong}");
    }
    let made = pair.try_diff(&STATED);
    assert_eq!(made.exit, Some(0), "{made:?}");
    let mut target = start(INSTALLED, &pair.old, &["-Dfile.encoding=UTF-8", "-Dstdout.encoding=UTF-8"]);
    assert_eq!(target.ask("statics"), "[a] 1");
    done(&pair, &["apply"], &target);
    assert_eq!(
        ["live", "live", "new", "statics"].map(|line| target.ask(line)),
        ["live 1000 true 4 é[x]", "live 1001 true 4 é[x, x]", "new 0 false -1 new[x]", "[a, b] 2"]
    );
    done(&pair, &["revert"], &target);
    assert_eq!(target.ask("statics"), "[a] 3");
}

#[test]
fn a_patch_lies_on_its_base_and_goes_first() {
    let source = |main: &str, side: &str| {
        format!(
            "// app/Main\npublic class Main {{ public static String answer(String line) {{ return \"«old|{main}» \" + Side.name(); }} }}\n\
             // app/Side\nclass Side {{ static String name() {{ return \"«old|{side}»\"; }} }}"
        )
    };
    let (first, second) = (jars(&source("first", "first"), 8), jars(&source("second", "old"), 8));
    first.diff();
    assert_eq!(second.try_diff(&["--base", first.delta.to_str().unwrap()]).exit, Some(0));
    let mut target = start(INSTALLED, &first.old, &[]);
    assert_eq!(target.ask("ask"), "old old");
    assert_eq!(second.operate(&["apply"], &target, &[]).code(), "order");
    done(&first, &["apply"], &target);
    done(&second, &["apply"], &target);
    assert_eq!(target.ask("ask"), "second old");
    for verb in [&["revert"][..], &["toggle", "disable"]] {
        assert_eq!(first.operate(verb, &target, &[]).code(), "order");
    }
    done(&second, &["revert"], &target);
    assert_eq!(target.ask("ask"), "first first");
}

#[test]
fn a_class_whose_initialiser_has_failed_holds_no_patch_up() {
    const OPTIONAL: &str = r#"
// app/Main
public class Main { public static String answer(String line) { try { return Native.name(); } catch (LinkageError e) { return "«old|new»"; } } }
// app/Native
class Native { static { System.loadLibrary("missing"); } static String name() { return "«old|new» native"; } }
"#;
    let pair = jars(OPTIONAL, 8);
    pair.diff();
    let mut target = start(INSTALLED, &pair.old, &[]);
    assert_eq!(target.ask("ask"), "old");
    done(&pair, &["apply"], &target);
    assert_eq!(target.ask("ask"), "new");
}

#[test]
fn a_value_that_a_pooled_object_loses_after_each_use_is_no_old_state() {
    const POOLED: &str = r#"
// app/Main
public class Main {
    static final Request POOL = new Request();
    public static String answer(String line) { POOL.recycle(); admit(POOL, line); return "" + POOL.user; }
    static void admit(Request request, String line) { «request.user = line;|» }
}
// app/Request
class Request { String user; void recycle() { RESET } void forget() { user = null; } }
"#;
    for (reset, exit) in [
        ("user = null;", 0),
        ("forget();", 0),
        ("new Request().forget();", 6),
        ("if (Main.POOL != this) user = null;", 6),
        ("", 6),
    ] {
        let pair = jars(&POOLED.replace("RESET", reset), 8);
        pair.diff();
        let mut target = start(INSTALLED, &pair.old, &[]);
        assert_eq!(target.ask("root"), "root");
        assert_eq!(pair.operate(&["apply"], &target, &[]).exit, Some(exit), "{reset}");
        assert_eq!(target.ask("guest"), if exit == 0 { "null" } else { "root" });
    }
}

const POOLED_MAP: &str = r#"
// app/Main
public class Main {
    static final Request POOL = new Request();
    public static String answer(String line) { POOL.recycle(); return POOL.attribute(line); }
}
// app/Request
class Request {
    final Map<String, String> attributes = new HashMap<>();
    String compute(String name) { return name + "«old|new»"; }
    String attribute(String name) {
        String value = attributes.get(name);
        if (value == null) attributes.put(name, value = compute(name));
        return value;
    }
    void recycle() { RESET }
}
"#;

#[test]
fn a_result_in_an_object_that_may_never_be_recycled_is_unknown() {
    let pair = jars(&POOLED_MAP.replace("POOL.recycle();", "").replace("RESET", "attributes.clear();"), 8);
    pair.diff();
    let mut target = start(INSTALLED, &pair.old, &[]);
    assert_eq!(target.ask("a"), "aold");
    let applied = pair.operate(&["apply"], &target, &[]);
    assert!(applied.exit == Some(0) && applied.json["results"][0]["old_state"] == "unknown", "{applied:?}");
    assert_eq!(target.ask("a"), "aold");
}

#[test]
fn a_result_in_a_map_that_a_pooled_object_clears_is_no_old_state() {
    for (reset, exit, answer) in [("attributes.clear();", 0, "anew"), ("", 6, "aold")] {
        let pair = jars(&POOLED_MAP.replace("RESET", reset), 8);
        pair.diff();
        let mut target = start(INSTALLED, &pair.old, &[]);
        assert_eq!(target.ask("a"), "aold");
        assert_eq!(pair.operate(&["apply"], &target, &[]).exit, Some(exit), "{reset}");
        assert_eq!(target.ask("a"), answer);
    }
}
