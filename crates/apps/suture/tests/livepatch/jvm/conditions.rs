//! The state of a JVM decides whether a patch protects it, leaves it unprotected, or is refused.

use std::process::Command;

use suture_delta::format;

use super::{INSTALLED, OLDEST, done, jars, start};
use crate::support::{LONG, Pair, Target, run};

/// `keep NAME` keeps an object of a class, and `NAME` asks the kept object or else a short-lived one.
pub(super) const MAIN: &str = r#"
// app/Main
public class Main {
    static final Map<String, Object> KEPT = new HashMap<>();
    public static String answer(String line) throws Exception {
        if (line.equals("forget")) { KEPT.clear(); System.gc(); return line; }
        String name = line.replace("keep ", "");
        Object object = KEPT.containsKey(name) ? KEPT.get(name) : Class.forName("app." + name).getDeclaredConstructor().newInstance();
        if (!name.equals(line)) KEPT.put(name, object);
        return object.toString();
    }
}"#;

const RESULTS: &str = r#"
// app/Stale
class Default { int limit = «9|5»; }
class Table { static final Set<String> ALL = all(); static Set<String> all() { Set<String> all = new TreeSet<>(); fill(all); return all; } static void fill(Set<String> all) { «|all.add("x");» } }
class Allowed { final List<String> all = new ArrayList<>(); Allowed() { defaults(); } void defaults() { grant("a"); «grant("b");|» } void grant(String name) { all.add(name); } }
class Cache { final Map<String, String> known = new HashMap<>(); static String judge(String name) { return "«yes|no»"; } public String toString() { return known.computeIfAbsent("a", Cache::judge); } }
class Admitted { final Set<String> known = new TreeSet<>(); void admit(String name) { if (!known.contains(name)) { vet(name); known.add(name); } } static void vet(String name) { «|if (name.isEmpty()) throw new SecurityException();» } }
class Lazy { static String rule; static String make() { return "«lax|strict»"; } public String toString() { if (rule == null) rule = make(); return rule; } }
class Started { final Properties settings = new Properties(); public void start(int port) { «|settings.setProperty("strict", "yes");» } }
class Options { int depth = «9|5»; }
class Server { final int depth; Server() { depth = new Options().depth; } }
class Factory { public static BitSet newFlags() { BitSet flags = new BitSet(); «|flags.set(1);» return flags; } final Object flags = newFlags(); }
class Far { final int limit = a(); static int a() { return b() + 1; } static int b() { return c() + 1; } static int c() { return d() + 1; } static int d() { return e() + 1; }
    static int e() { return f() + 1; } static int f() { return g() + 1; } static int g() { return h() + 1; } static int h() { return «9|5»; } }
class Delegated { String mode; public void start() { mode = a(); } String a() { return b(); } String b() { return c(); } String c() { return d(); } String d() { return "«lax|strict»"; } }
// app/Harmless
class Request { int limit = «9|5»; }
class Unused { static final int LIMIT = limit(); static int limit() { return «9|5»; } }
class Checked { final String name; Checked() { this("a"); } Checked(String name) { «|if (name.isEmpty() && name != "b") throw new IllegalArgumentException("bad " + name);» this.name = name; } }
class Extended { final String name; «|final int limit;» Extended() { this("a"); } Extended(String name) { «|this(name, 5); } Extended(String name, int limit) { this.limit = limit;» this.name = name; } }
class Handler { int served; String last; final List<String> log = new ArrayList<>();
    String handle(String path) { «|if (path.contains("..")) return "denied";» served++; last = path; log.add(path); return "open"; }
    public String toString() { return handle("..") + log.size(); } }
"#;

pub(super) fn already_run(pair: &Pair, target: &Target) -> String {
    let all = pair.ps(target)["patches"][0]["old_code"].as_array().cloned().unwrap_or_default();
    assert!(all.iter().all(|code| code["already_run"].is_string()), "{all:?}");
    all.iter()
        .map(|code| code["function"].as_str().unwrap().replace("app.", ""))
        .collect::<Vec<_>>()
        .join(" ")
}

fn old_results(version: &str, options: &[&str]) {
    let pair = jars(&format!("{MAIN}{RESULTS}"), 8);
    let made = pair.try_diff(&["--value=Extended.limit=5"]);
    assert!(made.json["already_run"].to_string().contains("app.Unused.limit"), "{made:?}");
    let mut target = start(version, &pair.old, options);
    for line in ["Request", "keep Checked", "keep Extended", "keep Handler"] {
        target.ask(line);
    }
    done(&pair, &["apply"], &target);
    assert_eq!(target.ask("Handler"), "denied1");
    done(&pair, &["toggle", "disable"], &target);
    for class in "Default Table Admitted Allowed Cache Lazy Started Server Far Delegated".split(' ') {
        target.ask(&format!("keep {class}"));
    }
    assert_eq!(pair.operate(&["apply"], &target, &LONG).exit, Some(6));
    assert_eq!(
        already_run(&pair, &target),
        "Admitted.vet Allowed.defaults Cache.judge Default.<init> Delegated.d Far.h Lazy.make Options.<init> \
         Started.start Table.fill"
    );
    for line in ["forget", "keep Default", "keep Factory"] {
        target.ask(line);
    }
    assert_eq!(already_run(&pair, &target), "Lazy.make Table.fill");
    done(&pair, &["revert"], &target);
}

#[test]
fn a_jvm_is_not_protected_while_results_of_old_code_live() {
    old_results(INSTALLED, &[]);
    old_results(OLDEST, &[]);
}

#[test]
fn deep_old_results_are_found_in_each_java() {
    for (version, collector) in
        [("11", "-XX:+UseG1GC"), ("21", "-XX:+UseParallelGC"), (INSTALLED, "-XX:+UseZGC")]
    {
        old_results(version, &["-XX:-UseSerialGC", collector]);
    }
}

const ROUNDS: &str = r#"
// app/Connection
import java.util.concurrent.*;
class Rules { int granted;
    static int first() { return «15|7»; } static int number(int n) { return n & «15|7»; } static int fresh(int n) { return n & «15|7»; }
    static int entry(int n) { return n & «15|7»; } static int flag(int n) { return n & «15|7»; } static int quota(int n) { return n & «15|7»; }
    static Rules object(int n) { Rules own = new Rules(); own.granted = n & «15|7»; return own; } }
class Connection { final SynchronousQueue<Integer> asked = new SynchronousQueue<>(); final Semaphore served = new Semaphore(0);
    Object early() throws Exception { for (int rights = Rules.first();;) tell(asked.take() & rights); }
    Object late() throws Exception { for (int rights = 0;; tell(rights)) if (asked.take() == 1) rights = Rules.number(15); }
    Object made() throws Exception { for (Rules own = new Rules();; tell(own.granted)) if (asked.take() == 1) own = Rules.object(15); }
    Object listed() throws Exception { for (List<Integer> all = new ArrayList<>();; tell(all.get(0))) all.add(Rules.entry(asked.take())); }
    Object tested() throws Exception { for (boolean isAdmin = false;; tell(isAdmin ? 2 : 1)) if (asked.take() == 1) isAdmin = Rules.flag(15) > 7; }
    Object summed() throws Exception { for (int left = 99;; tell(1)) if ((left -= Rules.quota(asked.take())) < 0) return null; }
    Object counted() throws Exception { for (int all = 0;; tell(1)) all += Rules.fresh(asked.take()); }
    Object parsed() throws Exception { for (int end = 0;; tell(1)) { end += Rules.fresh(asked.take()); new java.io.StringReader("").read(new char[9], end, 9 - end); } }
    Object fresh() throws Exception { while (true) { int rights = 0; if (asked.take() == 1) rights = Rules.fresh(15); tell(rights); } }
    void tell(int rights) { served.release(rights); }
    String ask(Callable<Object> loop) { new Thread(new FutureTask<>(loop)).start(); try { asked.put(1); served.acquire(); return "served"; } catch (Exception e) { return "" + e; } } }
class Early extends Connection { public String toString() { return ask(this::early); } }
class Late extends Connection { public String toString() { return ask(this::late); } }
class Listed extends Connection { public String toString() { return ask(this::listed); } }
class Tested extends Connection { public String toString() { return ask(this::tested); } }
class Made extends Connection { public String toString() { return ask(this::made); } }
class Summed extends Connection { public String toString() { return ask(this::summed); } }
class Counted extends Connection { public String toString() { return ask(this::counted); } }
class Parsed extends Connection { public String toString() { return ask(this::parsed); } }
class Fresh extends Connection { public String toString() { return ask(this::fresh); } }
"#;

#[test]
fn a_result_in_a_variable_of_a_serving_loop_counts_while_that_runs() {
    let pair = jars(&format!("{MAIN}{ROUNDS}"), 8);
    pair.diff();
    let mut target = start(INSTALLED, &pair.old, &[]);
    assert_eq!(["Counted", "Fresh", "Parsed"].map(|class| target.ask(class)), ["served"; 3]);
    done(&pair, &["apply"], &target);
    done(&pair, &["toggle", "disable"], &target);
    assert_eq!(
        ["Early", "Late", "Listed", "Made", "Summed", "Tested"].map(|class| target.ask(class)),
        ["served"; 6]
    );
    assert_eq!(pair.operate(&["apply"], &target, &LONG).exit, Some(6));
    assert_eq!(
        already_run(&pair, &target),
        "Rules.entry Rules.first Rules.flag Rules.number Rules.object Rules.quota"
    );
}

const WAITS: &str = r#"
// app/Session
import java.util.concurrent.*;
class Rules { static int granted(int asked) { return asked & «15|7»; } }
class Session { static final Exchanger<Integer> LINE = new Exchanger<>(); static Thread thread;
    static Object serve() throws Exception { for (int rights = Rules.granted(15); LINE.exchange(rights) != 0;) {} return null; }
    static String ask(int word) { try { int rights = LINE.exchange(word); if (word == 0) thread.join(); return "" + rights; } catch (Exception e) { return "" + e; } } }
class Login { public String toString() {
    FutureTask<Object> task = new FutureTask<>(Session::serve);
    try { Session.thread = (Thread) Thread.class.getMethod("startVirtualThread", Runnable.class).invoke(null, task); }
    catch (ReflectiveOperationException older) { (Session.thread = new Thread(task)).start(); }
    return Session.ask(1); } }
class Logout { public String toString() { return Session.ask(0); } }
"#;

#[test]
fn a_loop_counts_however_it_waits_and_only_until_its_old_threads_have_left() {
    let pair = jars(&format!("{MAIN}{WAITS}"), 8);
    pair.diff();
    let bytes = std::fs::read(&pair.delta).unwrap();
    let facts = suture_bundle::Facts::of(&format::read(&bytes).unwrap(), &format::id(&bytes), bytes.len());
    assert!(facts.already_run.is_empty() && facts.notes[0].contains("of a loop"), "{facts:?}");
    for version in ["17", "21", INSTALLED] {
        let mut target = start(version, &pair.old, &[]);
        assert_eq!(target.ask("Login"), "15");
        let applied = pair.operate(&["apply"], &target, &LONG);
        let remaining = &applied.json["results"][0]["old_code"][0];
        assert!(applied.exit == Some(6) && remaining["in_loop"] == true, "{version}: {applied:?}");
        assert_eq!(already_run(&pair, &target), "Rules.granted");
        assert_eq!(["Logout", "Login"].map(|line| target.ask(line)), ["15", "7"]);
        assert_eq!(already_run(&pair, &target), "", "{version}");
    }
}

const LOGOUT: &str = r"
// app/Session
class Session { int rights = 7;
    int third() { STORE; return rights; }
    int second(int key) { return key > 2 ? third() : 0; }
    int first(int key) { return key > 1 ? second(key) : 0; }
    void logOut(int key) { «|first(key);» System.out.println(rights); } }
";

#[test]
fn a_store_beyond_the_compared_callees_is_a_doubt() {
    for (store, expected) in [("", "none-found"), ("rights = 0", "unknown")] {
        let report = jars(&format!("{MAIN}{}", LOGOUT.replace("STORE", store)), 8).diff();
        assert_eq!(report["old_state"], expected, "{report}");
        assert_eq!(report["notes"].to_string().contains("leads to app.Session.third"), expected == "unknown");
    }
}

const HAZARDS: &str = r#"
// app/State
class Range { final long first = number(-1); static long number(int bits) { return bits «|& 0xffffffffL»; } boolean has(int bits) { return number(bits) == first; } }
class Late { «|String rule = null;» void open(String text) { «|rule = text;» } int size() { return «0|rule.length()»; } }
class Mode { «|final boolean isStrict;» Mode() { this("lax"); } Mode(String name) { «|isStrict = name.isEmpty();» } boolean get() { return «false|isStrict»; } }
class Tries { «|int left = 3;» public String toString() { return "" «|+ left--»; } }
class Copier { public String toString() { return "" + Tries.class.getDeclaredFields().length; } }
interface Source { «|boolean isSafe();» }
class Proxied { static final Class<?>[] TYPES = {Source.class}; final Object source = java.lang.reflect.Proxy.newProxyInstance(TYPES[0].getClassLoader(), TYPES, (proxy, method, arguments) -> true); }
// app/Frames
import java.util.concurrent.*;
abstract class Call { final Semaphore turn = new Semaphore(0), inside = new Semaphore(0); FutureTask<String> task;
    void pause() { inside.release(); turn.acquireUninterruptibly(); }
    abstract String serve(String text);
    public String toString() {
        if (task != null) { turn.release(); try { return task.get(); } catch (Exception e) { return e.toString(); } }
        FutureTask<String> next = new FutureTask<>(() -> serve("a"));
        new Thread(task = next).start(); inside.acquireUninterruptibly(); return "paused";
    } }
class Shared extends Call { String serve(String text) { pause(); return read(text«|.toUpperCase()»); } String read(String text) { return text«.toUpperCase()|»; } }
interface Relay { String c(String text); }
class Distant extends Call implements Relay { String serve(String text) { pause(); return a(text«|.toUpperCase()»); } String last(String text) { return text«.toUpperCase()|»; }
    String a(String text) { return b(text); } String b(String text) { return ((Relay) this).c(text); } public String c(String text) { return d(text); } String d(String text) { return last(text); } }
class Pressure { public String toString() { try { return "" + new long[1 << 26].length; } catch (OutOfMemoryError full) { return "cleared"; } } }
class Manager { public String toString() { System.setSecurityManager(new SecurityManager() { public void checkPermission(java.security.Permission any) {
    if (any.getName().equals("accessDeclaredMembers") && (getClassContext().length < 2 || getClassContext()[1] != Class.class)) throw new SecurityException(); } }); return "set"; } }
class Helped { «|private String word() { return "new" + secret; }» public String toString() { return «"old"|word()»; } private String secret = ""; }
class Hidden extends Call { String serve(String text) { pause(); return read(text«|.toUpperCase()»); } private String read(String text) { return text«.toUpperCase()|»; } }
class Exact extends Call { String serve(String text) { pause(); return parse(text«.toUpperCase()|»); } static String parse(String text) { return text«|.toUpperCase()»; } }
«|class Arrival {}»
class Racer { final FutureTask<String> task = new FutureTask<>(() -> {
        while (true) try { Class.forName("app.Arrival"); return serve(1, "a", 2); } catch (ClassNotFoundException early) { Thread.yield(); } });
    Racer() { new Thread(task).start(); }
    static boolean isNew() { return «false|new Arrival() != null»; }
    String serve(long before, String text, double after) { while (!isNew()) Thread.yield(); return before + take(text«|.toUpperCase()») + after; }
    public String take(String text) { return text«.toUpperCase()|»; }
    boolean isAsked;
    public String toString() { try { return isAsked ? task.get() : "" + (isAsked = true); } catch (Exception e) { return e.toString(); } } }
class Unset { «|int limit;» Unset() { «|if (hashCode() != 0) limit = 5;» } public String toString() { return "" «|+ limit»; } }
@kotlin.coroutines.jvm.internal.DebugMetadata(l = {«4, 5|5, 6»}) class Suspended { int label;
    void a(kotlin.coroutines.Continuation next) {} void b(kotlin.coroutines.Continuation next) {} void resume() { if (label == 0) «a|b»(null); else «b|a»(null); } }
// kotlin/coroutines/Continuation
public interface Continuation {}
// kotlin/coroutines/jvm/internal/DebugMetadata
@java.lang.annotation.Retention(java.lang.annotation.RetentionPolicy.RUNTIME) public @interface DebugMetadata { int[] l(); }
// app/Links
class Absent extends RuntimeException {}
class Unlinkable { int get() { try { return hashCode() + «1|2»; } catch (Absent absent) { return 0; } } }
class Beside { public String toString() { try { return "" + new Unlinkable(); } catch (LinkageError error) { return "«old|new»"; } } }
class Guard { «|protected boolean admits(String name) { return name.isEmpty(); }» }
class Bound extends Guard { void report(Absent absent) {} public String toString() { return "" «|+ Optional.of("a").filter(this::admits).isPresent()»; } }
class Lambdas { final Supplier<String> rule = Lambdas::rule$lambda$«0|1»; private static String rule$lambda$«0|1»() { return "strict"; }
    «|private static String rule$lambda$0() { return "lax"; }» public String toString() { return rule.get() «|+ rule$lambda$0()»; } }
@interface Mark {}
record Name(@Mark String text) { Name() { this("a"); } public String toString() { return "«old|new»"; } }
class Caller { int get() { return «0|core.Base.added()»; } }
class Optionally { public String toString() { return «"old"|"new" + new core.Base().get()»; } }
class Heir extends core.Base { int version() { return «1|2»; } «|protected int hook() { return 2; }» }
class Packaged { int get() { return «0|extra.Rule.get()»; } }
// extra/Rule
«|public class Rule { public static int get() { return 1; } }»
// core/Base
public class Base { «|public static int added() { return 1; } protected int hook() { return 1; }» public int get() { return «0|hook()»; } }
"#;

/// The package `core` is a jar of its own, and the class `Absent` is in none.
fn hazards() -> Pair {
    let pair = jars(&format!("{MAIN}{HAZARDS}"), 17);
    let script = "mkdir core; for side in old new; do
        zip -q app.$side.jar 'core/*' --copy --out core/$side.jar; zip -qd app.$side.jar 'core/*' app/Absent.class; done";
    run(Command::new("sh").args(["-ec", script]).current_dir(pair.directory()));
    pair
}

pub(super) fn choose(pair: &Pair, classes: &str, options: &[&str]) {
    let options: Vec<_> =
        classes.split(' ').flat_map(|class| ["--class", class]).chain(options.iter().copied()).collect();
    let made = pair.try_diff(&options);
    assert_eq!(made.exit, Some(0), "{made:?}");
}

pub(super) fn not_built(pair: &Pair, class: &str, words: &str) {
    let made = pair.try_diff(&["--class", class]);
    assert!(made.exit == Some(3) && made.json["refusals"].to_string().contains(words), "{made:?}");
}

pub(super) fn refused(pair: &Pair, verb: &[&str], target: &Target, code: &str, words: &str) {
    let ran = pair.operate(verb, target, if code == "busy" { &["--timeout", "1s"] } else { &LONG });
    assert!(
        ran.exit != Some(0) && ran.code() == code && ran.json.to_string().contains(words),
        "{words}: {ran:?}"
    );
}

#[test]
fn a_patch_that_would_misread_or_lose_state_is_refused() {
    let pair = hazards();
    let mut target = start(INSTALLED, &pair.old, &[]);
    // Even an object that is made under the patch would stand in the way of a revert.
    not_built(&pair, "Range", "would misread");
    choose(&pair, "Late Mode Tries", &["--value=Mode.isStrict=true"]);
    for (class, words) in [("Late", "app.Late.open"), ("Mode", "stated value")] {
        target.ask(&format!("keep {class}"));
        refused(&pair, &["apply"], &target, "foreign-data", words);
        target.ask("forget");
    }
    target.ask("keep Tries");
    done(&pair, &["apply"], &target);
    assert_eq!(target.ask("keep Tries"), "3");
    choose(&pair, "Tries", &[]);
    refused(&pair, &["apply", "--replace"], &target, "foreign-data", "app.Tries.left");
    assert_eq!(target.ask("Tries"), "2");
    assert_eq!(already_run(&pair, &target), "");
    target.ask("Copier");
    assert_eq!(already_run(&pair, &target), "Tries.left");
    assert_eq!(target.ask("Pressure"), "cleared");
    assert_eq!(
        already_run(&pair, &target),
        "Late.rule Mode.isStrict Tries.left",
        "the trace of reflection is lost"
    );
    choose(&pair, "Tries", &["--ignore-symbol=app.Tries.left"]);
    done(&pair, &["apply", "--replace"], &target);
}

#[test]
fn only_a_class_in_use_needs_values_for_new_fields_but_coroutines_always_keep_their_states() {
    let pair = hazards();
    let mut target = start(INSTALLED, &pair.old, &[]);
    not_built(&pair, "Suspended", "wrong place");
    choose(&pair, "Unset", &["--ignore-symbol=app.Unset.limit"]);
    done(&pair, &["apply"], &target);
    assert_eq!(target.ask("Unset"), "5");
    done(&pair, &["revert"], &target);
    refused(&pair, &["apply"], &target, "foreign-data", "app.Unset.limit");
}

#[test]
fn a_class_that_lacks_its_library_blocks_neither_apply_nor_revert() {
    let pair = hazards();
    let mut target = start(INSTALLED, &pair.old, &[]);
    choose(&pair, "Unlinkable Beside", &[]);
    for (verb, answer) in [("apply", "new"), ("revert", "old"), ("apply", "new")] {
        done(&pair, &[verb], &target);
        assert_eq!(target.ask("Beside"), answer);
    }
}

#[test]
fn a_call_that_is_under_way_keeps_a_step_that_moves_to_the_caller() {
    let pair = hazards();
    choose(&pair, "Shared Hidden Exact", &[]);
    let mut target = start(INSTALLED, &pair.old, &[]);
    done(&pair, &["apply", "--dark"], &target);
    assert_eq!(["keep Shared", "keep Hidden"].map(|line| target.ask(line)), ["paused"; 2]);
    refused(&pair, &["apply"], &target, "busy", "app.Shared.serve");
    assert_eq!(target.ask("Shared"), "A");
    assert_eq!(pair.operate(&["apply"], &target, &LONG).exit, Some(6));
    assert_eq!(target.ask("Hidden"), "A");
    assert_eq!(already_run(&pair, &target), "");
    target.ask("forget");
    assert_eq!(["keep Shared", "keep Exact"].map(|line| target.ask(line)), ["paused"; 2]);
    refused(&pair, &["revert"], &target, "busy", "must not call the old app.Shared.read");
    assert_eq!(target.ask("Shared"), "A");
    done(&pair, &["revert"], &target);
    assert_eq!(target.ask("Exact"), "A");
}

#[test]
fn a_step_may_move_across_any_number_of_calls() {
    let pair = hazards();
    choose(&pair, "Distant", &[]);
    let mut target = start(INSTALLED, &pair.old, &[]);
    done(&pair, &["apply", "--dark"], &target);
    assert_eq!(target.ask("keep Distant"), "paused");
    refused(&pair, &["apply"], &target, "busy", "app.Distant.serve");
    assert_eq!(target.ask("Distant"), "A");
}

/// Java 24 has removed the security manager.
const WITH_MANAGER: &str = "17";

#[test]
fn new_code_needs_no_rights_from_a_policy() {
    let pair = hazards();
    choose(&pair, "Helped", &[]);
    let mut target = start(WITH_MANAGER, &pair.old, &["-Djava.security.manager"]);
    assert_eq!(target.ask("Helped"), "old");
    done(&pair, &["apply"], &target);
    assert_eq!(target.ask("Helped"), "new");
}

#[test]
fn a_manager_that_forbids_reflection_keeps_the_old_code() {
    let pair = hazards();
    choose(&pair, "Helped", &[]);
    let mut target = start(WITH_MANAGER, &pair.old, &[]);
    done(&pair, &["apply"], &target);
    assert_eq!([target.ask("Helped"), target.ask("Manager")], ["new", "set"]);
    target.ask("loader app.old.jar");
    assert_eq!(target.ask("Helped"), "old");
    assert!(!target.is_protected());
    done(&pair, &["revert"], &target);
    refused(&pair, &["apply"], &target, "unresolved-symbol", "security manager");
}

/// The call starts when the added class appears, which is after each look at the stacks and before the pause.
fn a_call_starts_during_the_switch(version: &str) {
    let pair = hazards();
    choose(&pair, "Racer", &[]);
    let mut target = start(version, &pair.old, &[]);
    assert_eq!(target.ask("keep Racer"), "true");
    done(&pair, &["apply"], &target);
    assert_eq!(target.ask("Racer"), "1A2.0");
    done(&pair, &["revert"], &target);
}

#[test]
fn a_call_that_starts_during_the_switch_waits_for_the_new_code() {
    a_call_starts_during_the_switch(INSTALLED);
}

#[test]
fn deep_a_call_waits_for_the_switch_in_other_javas() {
    a_call_starts_during_the_switch("21");
    a_call_starts_during_the_switch("17");
}

#[test]
fn a_later_loader_keeps_the_old_code_if_the_new_code_would_not_link() {
    let pair = hazards();
    std::fs::copy(pair.directory().join("core/old.jar"), pair.directory().join("beside.jar")).unwrap();
    choose(&pair, "Optionally", &[]);
    let mut java = Command::new("java");
    java.args("-Xint -cp .:app.old.jar:core/old.jar Shell".split(' ')).current_dir(pair.directory());
    let mut target = Target::start(java);
    assert_eq!(target.ask("idle"), "idle");
    done(&pair, &["apply"], &target);
    assert_eq!(target.ask("Optionally"), "new0");
    assert!(target.is_protected());
    target.ask("loader app.old.jar");
    assert_eq!(target.ask("Optionally"), "old");
    assert_eq!(pair.ps(&target)["patches"][0]["old_code"][0]["other_version"], true);
}

#[test]
fn new_code_links_and_is_reverted_unless_a_proxy_is_in_the_way() {
    let pair = hazards();
    choose(&pair, "Bound Lambdas Name Source", &[]);
    let mut target = start(INSTALLED, &pair.old, &[]);
    let all = |target: &mut Target| ["keep Bound", "keep Lambdas", "keep Name"].map(|line| target.ask(line));
    let before = all(&mut target);
    done(&pair, &["apply"], &target);
    assert_eq!(all(&mut target), ["false", "strictlax", "new"]);
    target.ask("Proxied");
    assert_eq!(already_run(&pair, &target), "Source.isSafe");
    assert_eq!(all(&mut target), before, "the JVM returns to the old code");
    done(&pair, &["revert"], &target);
    assert_eq!(all(&mut target), before);
    refused(&pair, &["apply"], &target, "unresolved-symbol", "proxy");
}

#[test]
fn new_code_is_checked_against_the_jars_and_modules_of_the_process() {
    let mut pair = hazards();
    let here = pair.directory().to_owned();
    let mut java = Command::new("java");
    java.args("-Xint -p app.old.jar --add-modules app.old -cp .:core/old.jar Shell".split(' '))
        .current_dir(&here);
    let mut target = Target::start(java);
    assert_eq!(target.ask("idle"), "idle");
    std::fs::copy(here.join("core/new.jar"), here.join("beside.jar")).unwrap();
    for (class, words) in [("Caller", "core.Base.added"), ("Packaged", "new package")] {
        choose(&pair, class, &[]);
        refused(&pair, &["apply"], &target, "unresolved-symbol", words);
    }
    std::fs::copy(here.join("core/old.jar"), here.join("beside.jar")).unwrap();
    choose(&pair, "Heir", &[]);
    done(&pair, &["apply"], &target);
    (pair.old, pair.new) = (here.join("core/old.jar"), here.join("core/new.jar"));
    pair.diff();
    refused(&pair, &["apply"], &target, "order", "app.Heir.hook");
}

/// Only `helped` still makes its copy, and nothing reads the field of `unread`.
const COPIES: &str = r"
// app/User
class User {
    int claim, granted, role, level, pending, spare, calls; String shown; User group;
    java.util.concurrent.atomic.AtomicInteger tries; java.util.Map<Integer, java.util.List<Integer>> byGroup; StringBuilder path;
    final char[] name = new char[8]; final int[] rights = new int[8]; final List<Integer> list = new ArrayList<>();
    void grant(int n) { role = n; }
    void added(int n) { claim = n; «list.add(n);|» }
    void cleared(int n) { level = «n|0»; }
    void copied(char[] text) { «System.arraycopy(text, 0, name, 0, 2);|» }
    void element(int n) { «rights[0] = n;|» }
    void masked(int n) { level = n«| & 7»; }
    void moved(int n) { «granted|pending» = n; }
    void nested(int n) { «group.pending = n;|» }
    void other(int n, int proof) { level = «n|proof»; }
    void passed(int n) { «grant(n);|» }
    void grantSome(int n) { role = n & 7; }
    void promote() { role |= 4; }
    void setByCall(int n) { claim = n; «promote();|» }
    void counted(int n) { claim = n; «calls++;|» }
    void setComputed(int n) { «role = n + 3;|» }
    void setConstant(int n) { claim = n; «role = 1;|» }
    void setFromMasked(int n) { claim = n; role = pending«| & 7»; }
    void setFromOther(int n) { claim = n; role = «pending|level»; }
    void setMasked(int n) { grant(n«| & 7»); }
    void setSome(int n) { «role = n|grantSome(n)»; }
    void trimmed(String text) { «shown = text.trim();|» }
    void withArgument(int n) { role = Math.min(n, «9|3»); }
    void withCallee(int n) { role = Math.«max|min»(n, 1); }
    void withChoice(int n) { role = n > «3|4» ? 7 : 1; }
    void withCondition(int n) { role = «1|n == 3 ? 1 : 0»; }
    void withConstant(int n) { role = «1|2»; }
    void withElement(int n) { rights[n] = n & «15|7»; }
    void withField(int n) { role = n & «claim|level»; }
    void admit(int n) { role = n; level = 0; System.out.println(n); }
    void withGroups(int n) { for (int right : rights) n |= right«| & 7»; role = n; }
    void withHelper(int n) { admit(n & «15|7»); }
    void withLogout(int n) { if (n > 0) role = n; else { claim = 0; «|role = 0;» } }
    void withRemoval(int n) { claim = n; «|list.clear();» }
    void withMask(int n) { role = n & «15|7»; }
    void withObject(int n) { shown = new String(name, «0|1», n); }
    void withOperator(int n) { role = n «^|&» level; }
    void withOrder(int n) { role = «n - level|level - n»; }
    void withReset(int n) { claim = n; «|if (n > 9) return; role = 0;» level = n; }
    void withResetByCall(int n) { claim = n; «|grant(0);» }
    void withSetter(int n) { grant(n & «15|7»); }
    int withVerdict(int n) { return n & «15|7»; }
    void withAttempts(int n) { claim = n; «|calls++;» }
    void greet(int n) { welcome(n); System.out.println(n); }
    void withDelegation(int n) { greet(n & «15|7»); }
    void withAtomic(int n) { claim = n; «|tries.incrementAndGet();» }
    void withPart(int n) { claim = n; «|byGroup.get(n).clear();» }
    void withPath(int n) { path.append(n & «15|7»); }
    void withThrow(int n) { if (n != claim) { «|calls++;» throw new Error(); } }
    void withWiderReset(int n) { if (n > 99) { role = 0; throw new Error(); } claim = n; «|role = 0;» }
    void whenSecondBranch(int n) { if (n == 3) { calls++; hashCode(); } else if (claim == 5) { «|calls++;» notify(); } }
    void whenTwoBranches(int n) { if (n == 3) { «|calls++;» hashCode(); } else if (claim == 5) { «|calls += 2;» notify(); } }
    void whenOneBranch(int n) { if (n == 3) { calls++; hashCode(); } else if (claim == 5) { «calls++;|» notify(); } }
    void whenCaught(int n) { try { if (n == hashCode()) calls++; } catch (Error e) { «|calls++;» } }
    void whenTwice(int n) { calls++; hashCode(); «|if (n == 3) { calls++; }» }
    void whenSecondCount(int n) { calls++; if (n == 3) { «|calls++;» return; } hashCode(); calls++; }
    void whenSecondReset(int n) { role = 0; notify(); if (n > «9|5») { role = 0; } hashCode(); }
    void whenFirstCount(int n) { if (n > «9|5») { calls++; } hashCode(); calls++; }
    void whenLastReset(int n) { role = 0; notify(); role = n; hashCode(); «|role = 0;» }
    void whenNarrower(int n) { if (n == 3 «|&& level == 4») { role = 1; } hashCode(); }
    void whenMinimum(int n) { if (n «>|<» role) { role = n; } hashCode(); }
    void whenEarlyRead(int n) { «role = level; level = n;|level = n; role = level;» }
    void whenOtherElement(int n) { rights[«n|calls»] = 0; }
    void whenSecondObject(int n) { role = 0; hashCode(); «|group.role = 0;» }
    void whenEarlySetter(int n) { «grant(n); hashCode(); role = 0;|role = 0; hashCode(); grant(n);» }
    void whenEarlyTest(int n) { «calls++;|» hashCode(); if (calls > 3) { role = 1; } notify(); «|calls++;» }
    void whenEarlyGrant(int n) { «role = 1;|» hashCode(); if (n == 3) { return; } «|role = 1;» notify(); }
    void whenOtherKey(int n) { byGroup.put(«n|claim», list); }
    void whenWider(int n) { if (!(n != 3«| && claim != 5»)) { role = 0; } hashCode(); }
    void whenWiderCall(int n) { if (!(n != 3«| && claim != 5»)) { admit(0); } hashCode(); }
    void whenThreshold(int n) { if (n > «9|5») { role = 0; } hashCode(); }
    void whenUnguarded(int n) { if («n == 3 && |»claim == 5) { role = 0; } hashCode(); }
    void loopSkipped(int n) { for (int i = 0; i < n; i++) { if (i > «3|0») rights[i] = 0; hashCode(); } }
    void loopWider(int n) { for (int i = 0; i < n; i++) { if (!(i != 3«| && claim != 5»)) role = 0; hashCode(); } }
    void loopLonger(int n) { for (int i = 0; i «<|<=» n; i++) { calls++; hashCode(); } notify(); }
    void loopTwice(int n) { for (int i = 0; i < n; i++) { calls++; hashCode(); «|calls++;» } }
    void loopBreak(int n) { for (int right : rights) if (right == n) { list.remove(n); «break;|» } }
    void loopExpired() { for (Iterator<Integer> all = byGroup.keySet().iterator(); all.hasNext();) if (all.next() > «9|5») all.remove(); }
    void loopStart(int n) { for (int i = «1|0»; i < n; i++) rights[i] = 0; }
    void filter() { list.removeIf(User::isExpired); }
    static boolean isExpired(int age) { return age > «9|5»; }
    void freshInRound(int n) { for (int i = 0; i < n; i++) { «|if (rights[i] < 0) return;» calls++; hashCode(); } }
    void freshResumed() { while (true) switch (claim) { case 0: notify(); case 1: calls++; «break|return»; default: return; } }
    void freshDelimiter(String text) { «for (int i = 0; i < 9; i++) if (text.charAt(i) == 10) { role = 0; break; }|if (text.charAt(0) == 10) role = 0; else throw new Error();» }
    void freshSecondCheck(int n) { if (!(n != 3«| && claim != 5»)) { calls++; return; } hashCode(); }
    void freshBeforeBranch(int n) { «|if (n > 99) { return; }» if (claim == 5) { calls++; } hashCode(); }
    void thrown(int n) { «|if (n > 99) { calls++; throw new Error(); }» claim = n; }
    void withBonus(int n) { claim = n; «role += n;|» }
    void withCredit(int n) { role += n«| & 7»; }
    void withFee(int n) { claim = n; «|role -= n;» }
    void withTotal(int n) { for (int right : rights) n += right«| & 7»; role = n; }
    void withVotes(int n) { for (int right : rights) if (right > «3|4») n++; role = n; }
    void withRounds(int n) { for (int i = 0; i < «1000|9000»; i++) n = Integer.reverse(n); role = n; }
    void withKey(char[] text) { for (int i = 0; i < 8; i++) name[i] = (char) (text[i] ^ «3|5»); }
    void withPrefix(char[] text) { System.arraycopy(text, «0|2», name, 0, 2); }
    void withLoneReset(int n) { claim = n; «|if (n == 3) role = 0;» }
    void withFailure(int n) { if (n == 3) { «|role = 0;» return; } claim = n; }
    void welcome(int n) { admit(n); System.out.println(n); }
    void withDepth(int n) { welcome(n & «15|7»); }
    static int mask(int n«|, int bits») { return n & «15|bits»; }
    void withParameter(int n) { role = Math.abs(mask(n«|, 7»)); }
    static int read(int n«|, int limit») { «|if (n > limit) throw new Error();» return n & 15; }
    void limited(int n) { role = Math.abs(read(n«|, 7»)); }
    void advanced(int n) { name[calls] = 0; calls += n«| + n»; }
    void looped(int n) { for (int right : rights) { «|if (right < 0) throw new Error();» n += right; } role = n; }
    void keep(int n) { role = withVerdict(n); }
    void guarded(int n) { «|if (n > 99) { level = 0; return; }» role = n > 3 ? n & 15 : 1; }
    void helped(int n) { «role = n|grant(n)»; }
    void parse(String text) { if (text.isEmpty()) throw new Error(); shown = text.substring(1); }
    void checked(String text) { «if (claim > 0) shown = text; else |»parse(text); }
    void clear() { shown = null; }
    void reused(String text) { clear(); «if (claim > 0) shown = text; else |»parse(text); }
    void unparsed(String text) { clear(); «if (claim > 0) shown = name.toString(); else |»parse(text); }
    void unread(int n) { «spare = n;|» }
    public String toString() { return shown + granted + role + level + pending + calls + name.length + rights.length + list + tries + byGroup + path; }
}
";

#[test]
fn a_copy_that_the_fix_drops_counts_while_its_objects_live() {
    let pair = jars(&format!("{MAIN}{COPIES}"), 8);
    pair.diff();
    let mut target = start(INSTALLED, &pair.old, &[]);
    target.ask("User");
    done(&pair, &["apply"], &target);
    done(&pair, &["toggle", "disable"], &target);
    target.ask("keep User");
    assert_eq!(pair.operate(&["apply"], &target, &LONG).exit, Some(6));
    assert_eq!(
        already_run(&pair, &target).replace("User.", ""),
        "added checked cleared copied counted element isExpired loopBreak loopExpired loopLonger loopSkipped \
         loopStart loopTwice loopWider masked moved nested other passed \
         setByCall setComputed setConstant setFromMasked setFromOther setMasked setSome trimmed unparsed whenCaught \
         whenEarlyGrant whenEarlyRead whenEarlySetter whenEarlyTest whenFirstCount whenLastReset \
         whenMinimum whenNarrower whenOneBranch \
         whenOtherElement whenOtherKey whenSecondBranch whenSecondCount whenSecondObject whenSecondReset \
         whenThreshold whenTwice whenTwoBranches whenUnguarded whenWider whenWiderCall \
         withArgument withAtomic withAttempts withBonus withCallee withChoice withCondition withConstant \
         withCredit withDelegation withDepth withElement withFailure withFee withField withGroups withHelper \
         withKey withLogout withLoneReset withMask withObject withOperator withOrder withParameter withPart \
         withPath withPrefix withRemoval withReset withResetByCall withRounds withSetter withThrow withTotal \
         withVerdict withVotes withWiderReset"
    );
}
