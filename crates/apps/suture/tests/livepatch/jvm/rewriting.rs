//! All that a fix can add to a class works in a running JVM as it does in the fixed jar.

use super::{INSTALLED, OLDEST, done, jars, start};

const ADDS: &str = r#"
// base/Base
public class Base {
    protected int guarded = 7;
    protected static String shared() { return "shared"; }
    public String name() { return "base"; }
    «|public» static int widened = 3;
}
// app/Shape
public interface Shape { int sides(); «|default String kind() { return "any" + sides(); }» }
// app/Square
public class Square extends base.Base implements Shape «|, Checked» {
    «|static final Map<String, Integer> LIMITS = new HashMap<>(); static { LIMITS.put("größe", 5); } static long total = LIMITS.isEmpty() ? 1 : 2;»
    static final List<String> LOG = new ArrayList<>();
    «|int left = 2; boolean open = true; String label = "plain"; double ratio = 0.5;»
    private final long side;
    private String secret = "secret";
    public Square(long side) { this.side = side; }
    private Square(String text) { this(text.length()); }
    «|public Square(int width, double height, String tag) { this(width * (long) height); secret = tag; }»
    public int sides() { return 4; }
    «public String name() { return "square"; }|»
    «|public String kind() { return "square" + side; } public boolean check(Checked other) { return other == this; }»
    «|private String inside() { return secret + guarded + shared() + super.name() + new Square(side > 0 ? "abc" : "").side; }»
    «|synchronized int locked(long by) { if (by < 0) throw new IllegalStateException(); return Thread.holdsLock(this) ? (int) by : -1; }»
    «|static synchronized boolean classLocked() { return Thread.holdsLock(Square.class); }»
    «|private static class Helper { private final Square of; private Helper(Square of) { this.of = of; } private String read() { return of.secret; } }»
    String ask(String line) {
        switch (line) {
            «|case "inside": Supplier<String> later = this::inside; return later.get() + new Helper(this).read();
            case "lambda": return Optional.of(2).map(n -> secret + n * side).get();
            case "locks": try { locked(-1); } catch (IllegalStateException e) { return locked(9) + " " + Thread.holdsLock(this) + classLocked(); }
            case "statics": return LIMITS.get("größe") + " " + ++total + LOG.size();
            case "fields": open = !open; String before = label; label = null; return left-- + " " + open + before + (ratio *= 3);»
            default: return name();
        }
    }
}
// app/Big
public class Big extends Square { public Big() { super(«9|3, 3.0, "big"»); } «|public String kind() { return "big" + super.kind(); }» }
// app/Checked
«|interface Checked { boolean check(Checked other); }»
// app/Huge
«|class Huge extends Big { public String kind() { return "huge" + super.kind(); } }»
// app/Animal
public abstract class Animal {
    public String sound() { return "sound"; }
    «public abstract String legs();|public String legs() { return "four"; }»
    «|synchronized» boolean isLocked() { return Thread.holdsLock(this); }
    private «|static» String kind() { return "«animal|beast»"; }
    String all() { return sound() + legs() + isLocked() + kind(); }
}
// app/Animals
class Dog extends Animal { «public String legs() { return "4"; }|public String sound() { return "bark" + super.sound(); }» }
class Puppy extends Dog { public String sound() { return "yip" + super.sound(); } }
class Pug extends Puppy { «|public String sound() { return "snore" + super.sound(); }» }
class Fish extends Animal { public String legs() { return "none"; } }
interface Walks { default String gait() { return "walk"; } }
class Horse implements Walks { «|public String gait() { return "trot" + Walks.super.gait(); }» }
class Counter { «|int depth(int left) { return left == 0 ? 0 : 1 + depth(left - 1); }» }
// app/Words.properties
kept = old words
changed = «before|after \u00e4»
«|added = new words»
// app/Main
public class Main {
    static final Animal[] ANIMALS = { new Dog(), new Puppy(), new Pug(), new Fish() };
    static final Walks[] WALKERS = { new Horse(), new Walks() {} };
    static final ResourceBundle WORDS = ResourceBundle.getBundle("app.Words");
    enum Mode { A, B }
    static final Square LIVE = new Square(2);
    static final Shape LINE = () -> 1;
    static final Map<String, Supplier<String>> ROLES = roles();
    static Map<String, Supplier<String>> roles() {
        Map<String, Supplier<String>> all = new TreeMap<>();
        «all.put("guest", () -> "guest"); all.put("admin", () -> "admin");|all.put("admin", () -> "admin"); all.put("guest", () -> "guest");»
        «|Object first = new Object() { public String toString() { return "first"; } }; first.hashCode();»
        all.put("anonymous", new Supplier<String>() { public String get() { return "anonymous"; } });
        return all;
    }
    static final Supplier<String> KEPT = kept();
    static Supplier<String> kept() { return () -> "«old|new» body"; }
    public static String answer(String line) {
        Object live = LIVE;
        switch (line) {
            case "roles": return ROLES.get("guest").get() + ROLES.get("admin").get() + ROLES.get("anonymous").get() + KEPT.get();
            case "overrides": return ANIMALS[0].all() + ANIMALS[1].all() + ANIMALS[2].all() + ANIMALS[3].all() + WALKERS[0].gait() + WALKERS[1].gait();
            case "words": return WORDS.getString("kept") + WORDS.getString("changed").hashCode() «|+ WORDS.getString("added")»;
            «|case "deep": return "" + new Counter().depth(3000);»
            case "switch": switch (Mode.B) { «case A: return "a"; case B: return "b";|case B: return "fixed b"; case A: return "a";» default: return "";}
            «|case "virtual": return LIVE.kind() + ((Shape) LIVE).kind() + LINE.kind() + ((Shape) new Big()).kind() + ((Square) new Huge()).kind();
            case "interface": return (live instanceof Checked) + " " + (LINE instanceof Checked) + ((Checked) live).check(LIVE) + Square.widened;
            case "constructor": return new Square(2, 4.0, "tag").ask("lambda") + new Big().ask("lambda") + new Square(1).ask("lambda");
            case "null": try { return "" + ((Square) null).locked(1); } catch (NullPointerException e) { return "null"; }»
            default: return LIVE.ask(line);
        }
    }
}
"#;

const LINES: &str = "overrides words deep name roles switch inside lambda locks statics statics fields fields virtual interface constructor null";

fn answers_as_the_fixed_jar(version: &str, release: u8) {
    let pair = jars(ADDS, release);
    let made = pair.try_diff(&[]);
    assert_eq!(made.exit, Some(0), "{made:?}");
    let all = |target: &mut crate::support::Target| {
        LINES.split(' ').map(|line| format!("{line}: {}", target.ask(line))).collect::<Vec<_>>()
    };
    let fixed = all(&mut start(version, &pair.new, &[]));
    assert!(fixed.iter().all(|answer| !answer.contains("java.lang")), "{fixed:?}");
    let mut target = start(version, &pair.old, &[]);
    let old = all(&mut target);
    done(&pair, &["apply"], &target);
    assert_eq!(all(&mut target), fixed, "Java {version}");
    done(&pair, &["toggle", "disable"], &target);
    assert_eq!(all(&mut target), old);
    done(&pair, &["toggle", "enable"], &target);
    assert_eq!(target.ask(&format!("loader {}", pair.old.display())), "loader");
    assert_eq!(all(&mut target), fixed, "a later loader in Java {version}");
    done(&pair, &["revert"], &target);
    assert_eq!(target.ask("name"), "square");
}

#[test]
fn in_the_installed_java() {
    answers_as_the_fixed_jar(INSTALLED, 11);
}

#[test]
fn in_the_oldest_java() {
    answers_as_the_fixed_jar(OLDEST, 8);
}

#[test]
fn deep_in_each_java() {
    for (version, release) in [("11", 11), ("21", 8), ("21", 17), ("17", 17)] {
        answers_as_the_fixed_jar(version, release);
    }
}

#[test]
fn a_chosen_class_brings_what_it_needs_and_nothing_else() {
    const RELEASE: &str = r#"
// app/Main
public class Main { public static String answer(String line) { return Gate.check(line) + Other.name(); } }
// app/Gate
class Gate extends Door { static String check(String line) { return new Gate().pass(); } String test() { «|once();» return «"open"|Rules.verdict()»; } }
// app/Door
abstract class Door { int tests; void once() { if (tests++ > 0) throw new IllegalStateException(); } abstract String test(); String pass() { «once();|» return test(); } }
// app/Rules
class Rules { «|static String verdict() { return Words.SHUT.toLowerCase(); }» }
// app/Words
«|class Words { static String SHUT = "SHUT"; }»
// app/Other
class Other { static String version = "«1|2»"; static String name() { return " «old|new» " + version; } }
"#;
    let pair = jars(RELEASE, 8);
    assert_eq!(pair.try_diff(&[]).json["refusals"][0]["code"], "init-changed");
    assert_eq!(pair.try_diff(&["--class", "app.Nothing"]).exit, Some(3));
    assert_eq!(pair.try_diff(&["--class", "app.Gate"]).exit, Some(0));
    let mut target = start(INSTALLED, &pair.old, &[]);
    done(&pair, &["apply"], &target);
    assert_eq!(target.ask("check"), "shut old 1");
}
