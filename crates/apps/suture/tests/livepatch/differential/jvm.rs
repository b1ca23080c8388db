//! Writes generated services in Java.

use std::cell::RefCell;
use std::fs;
use std::path::Path;
use std::process::Command;

use super::Process;
use super::parts::Grammar;
use super::service::{DIFF, Gate, Language, Service, Shape, Storage, split};
use crate::support::{root, run};

pub(super) struct Java {
    compiler: RefCell<Process>,
}

const OPTIONS: [&str; 3] = ["-g", "-g:none", "-parameters"];
const QUICK: [&str; 2] = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];
const PACK: &str = "zip -qj service.old old/*.class; zip -qj service.new new/*.class";
const HEAD: &str = "import java.util.*; import java.util.concurrent.*; import java.util.function.*;\n";
const OBJECT: &str = "static class Made { int limit = LIMIT; } static Made session;";

const GRAMMAR: Grammar = Grammar {
    function: "HELPER int NAME(int n) { BODY }\n",
    reaches: [
        ["", "return INNER(n);"],
        ["", "return INNER(n) + zero;"],
        ["static IntUnaryOperator OWN = Gate@::INNER;", "return OWN.applyAsInt(n);"],
        ["HELPER void OWN(int n, int[] out) { out[0] = INNER(n); }", "int[] out = { 0 }; OWN(n, out); return out[0];"],
        ["static class OWNs { int limit; OWNs(int n) { limit = INNER(n); } }", "return new OWNs(n).limit;"],
        [
            "interface OWNi { int get(int n); } static class OWNs implements OWNi { public int get(int n) { return INNER(n); } }
            static OWNi OWN = new OWNs();",
            "return OWN.get(n);",
        ],
    ],
    waits: &[
        ["static Semaphore asked = new Semaphore(0);", "asked.acquireUninterruptibly();", "asked.release();"],
        ["static volatile boolean turn;", "while (!turn) Thread.yield(); turn = false;", "turn = true;"],
        ["static Phaser both = new Phaser(2);", "both.arriveAndAwaitAdvance();", "both.arriveAndAwaitAdvance();"],
        [
            "static volatile CompletableFuture<Object> next = new CompletableFuture<>();",
            "next.join(); next = new CompletableFuture<>();",
            "next.complete(null);",
        ],
        [
            "static volatile boolean turn;",
            "while (!turn) java.util.concurrent.locks.LockSupport.parkNanos(100000); turn = false;",
            "turn = true;",
        ],
    ],
    worker: "static volatile int size, told;
        static void work() { for (int rights = 0; ; ) { WAIT if (size < 0) return; if (size == 0) rights = VALUE; told = size <= rights ? 2 : 1; } }
        static boolean ask(int n) { size = n; told = 0; POST while (told == 0) Thread.yield(); return told == 2; }
        §§ new Thread(Gate@::work).start(); ask(0); § return ask(n);",
};

impl Java {
    pub(super) fn new() -> Self {
        let mut java = Command::new("java");
        java.args(QUICK).arg(root().join("fixtures/jvm/Javac.java"));
        Self { compiler: Process::start(java).into() }
    }
}

impl Language for Java {
    fn prepare(&self, service: &Service, directory: &Path) -> Vec<&str> {
        let starts = service.each(false, |_| "Gate@.start();".to_owned());
        let cases = service.each(false, |_| {
            "case NUMBER: if (n == 0) Gate@.open(); else n = Gate@.admits(n) ? 1 : 0; break;".to_owned()
        });
        let main = format!(
            "class Service {{ public static void main(String[] none) throws Exception {{ {starts}\n\
             for (Scanner in = new Scanner(System.in); in.hasNext();) {{ int gate = in.nextInt(), n = in.nextInt();\n\
             try {{ switch (gate) {{ {cases} }} System.out.println(n); }} catch (Throwable e) {{ System.out.println(\"thrown\"); }} }} }} }}"
        );
        for (tree, is_fixed) in [(directory.join("old"), false), (directory.join("new"), true)] {
            fs::create_dir(&tree).unwrap();
            fs::write(tree.join("Service.java"), [HEAD, &service.each(is_fixed, source), &main].concat())
                .unwrap();
            let line =
                format!("{}\t{}/Service.java", OPTIONS[service.variant % OPTIONS.len()], tree.display());
            assert_eq!(self.compiler.borrow_mut().answers(&[line]), ["0"]);
        }
        run(Command::new("sh").args(["-ec", PACK]).current_dir(directory));
        DIFF.into()
    }

    fn start(&self, build: &Path) -> Command {
        let (jar, mut java) = (build.with_added_extension("jar"), Command::new("java"));
        fs::copy(build, &jar).unwrap();
        java.args(QUICK).arg("-cp").arg(jar).arg("Service");
        java
    }

    fn has_hooks(&self) -> bool {
        false
    }
}

fn source(gate: &Gate) -> String {
    let [declarations, start, open, admits] = match gate.shape {
        Shape::Composed(parts) => split(&parts.template(&GRAMMAR)),
        shape => split(template(shape)),
    };
    let (variable, kept) = match gate.storage {
        Storage::Scalar => ("int kept", "kept"),
        Storage::Member => {
            ("class Settings { int limit; } static Settings kept = new Settings()", "kept.limit")
        }
        Storage::Heap => ("int[] kept = new int[2]", "kept[1]"),
    };
    let code = format!(
        "static int zero; static {variable}; {declarations}\nstatic void start() {{ {start} }}\nstatic void open() {{ {open} }}\n\
         static boolean admits(int n) throws Exception {{ {admits} }}"
    );
    let helper = if gate.inlines { "private static" } else { "static" };
    let words = [("CHECK", "«¦if (n > STRICT) return false;»"), ("KEPT", kept), ("HELPER", helper)];
    let members =
        gate.expand(&code.replace("OBJECT", OBJECT), "HELPER int NAME() { return VALUE; }\n", &words);
    format!("class Gate@ {{ {members} }}\n")
}

/// Declarations, startup code, the opening of a session, and the answer.
#[expect(clippy::too_many_lines, reason = "it is a table")]
fn template(shape: Shape) -> &'static str {
    match shape {
        Shape::Composed(_) => unreachable!("it has no fixed text"),
        Shape::RequestLimit => "§§§ return n <= LIMIT;",
        Shape::RequestObject => "OBJECT §§§ return n <= new Made().limit;",
        Shape::SharedParser => {
            "HELPER boolean valid(int n) { CHECK return n <= LAX; } § if (!valid(1)) throw new Error(); §§ \
             return valid(n);"
        }
        Shape::HandlerCheck => {
            "static IntPredicate route; § route = n -> { CHECK return n <= LAX; }; §§ return route.test(n);"
        }
        Shape::CheckBesideLazy => "§§§ if (KEPT == 0) KEPT = LAX; CHECK return n <= KEPT;",
        Shape::NewLazyVariable => {
            "«¦static Integer added;» §§§ «¦if (added == null) added = STRICT;» return n <= «LAX¦added»;"
        }
        Shape::Startup | Shape::StartupWithHook | Shape::StartupWithUnrelatedHook => {
            "§ KEPT = LIMIT; §§ return n <= KEPT;"
        }
        Shape::Reloadable => {
            "HELPER void load() { KEPT = LIMIT; } § load(); §§ if (n < 0) load(); return n <= KEPT;"
        }
        Shape::Once => "static class Holder { static int limit = LIMIT; } §§§ return n <= Holder.limit;",
        Shape::Lazy => {
            "static boolean ready; HELPER void load() { KEPT = LIMIT; ready = true; } §§§ if (!ready) load(); \
             return n <= KEPT;"
        }
        Shape::Cache => {
            "static Map<Integer, Boolean> cache = new HashMap<>(); §§§ return cache.computeIfAbsent(n, size \
             -> size <= LIMIT);"
        }
        Shape::Registration => {
            "static IntPredicate route; HELPER boolean lax(int n) { return n <= LAX; } HELPER boolean \
             strict(int n) { return n <= STRICT; } § route = Gate@::«lax¦strict»; §§ return route.test(n);"
        }
        Shape::Session => "OBJECT §§ session = new Made(); § return n <= session.limit;",
        Shape::NewMember => {
            "static class Made { «¦boolean checks;» int limit = LAX; } static Made session; §§ session = new \
             Made(); «¦session.checks = true;» § «¦if (session.checks)» CHECK return n <= session.limit;"
        }
        Shape::LargerBuffer => {
            "static byte[] buffer; § buffer = new byte[«64¦4096»]; §§ buffer[«63¦4095»] = 1; CHECK return n \
             <= LAX;"
        }
        Shape::NewVariable | Shape::NewVariableWithHook => {
            "«¦static Integer added; HELPER void set() { added = STRICT; }» § «¦set();» §§ return n <= \
             «LAX¦added»;"
        }
        Shape::RenamedVariable => {
            "static int «most¦quota»; §§ «most¦quota» = LAX; § CHECK return n <= «most¦quota»;"
        }
        Shape::VariableIntoStructure => {
            "static «int most¦int[] quota = new int[2]»; §§ «most¦quota[0]» = LAX; § CHECK return n <= \
             «most¦quota[0]»;"
        }
        Shape::RenumberedEnum => {
            "enum Role { NONE, «¦BANNED,» ADMIN, GUEST } §§ KEPT = Role.GUEST.ordinal(); § if (KEPT == \
             Role.ADMIN.ordinal()) return true; CHECK return n <= LAX;"
        }
        Shape::RenumberedConstants => {
            "static final int ADMIN = «1¦2», GUEST = «2¦3»; §§ KEPT = GUEST; § if (KEPT == ADMIN) return \
             true; CHECK return n <= LAX;"
        }
        Shape::StartupCallback => {
            "static class All { int limit; } static All all = new All(); static Consumer<All> step; HELPER void \
             fill(All own) { own.limit = LIMIT; } § step = Gate@::fill; step.accept(all); §§ return n <= all.limit;"
        }
        Shape::Factory => {
            "static class Made { int limit; Made(int n) { limit = n; } } static Made session; static Supplier<Made> \
             factory; HELPER Made next() { return new Made(LIMIT); } § factory = Gate@::next; § session = \
             factory.get(); § return n <= session.limit;"
        }
        Shape::LargeDefaults => {
            "static int[] all; HELPER int[] usual() { return new int[] { 1, 2, LIMIT }; } static void load() { all = \
             usual(); } § load(); §§ if (n < 0) load(); return n <= all[2];"
        }
        Shape::NewPointer => {
            "static class Made { Integer limit«¦ = STRICT»; } static Made session; §§ session = new Made(); § return \
             n <= «LAX¦session.limit»;"
        }
        Shape::Queued => {
            "static Queue<Integer> queue = new ArrayDeque<>(); static void load() { queue.add(LIMIT); } § load(); § \
             KEPT = queue.remove(); § if (n < 0) load(); return n <= KEPT;"
        }
        Shape::SessionCallback => {
            "static class Peer { int limit; Consumer<Peer> greet; } static Peer peer; § peer = new Peer(); peer.greet = \
             own -> own.limit = LIMIT; § peer.greet.accept(peer); § return n <= peer.limit;"
        }
        Shape::DroppedCopy => {
            "static class User { int claim, granted; void login(int n) { claim = n; «granted = n;¦» } } static User user; §§ \
             user = new User(); user.login(LAX); § return n <= STRICT || n <= user.granted;"
        }
        Shape::Recomputed => {
            "static class User { int granted; void login(int n) { granted = n «|¦&» granted; } } static User user; §§ \
             user = new User(); user.login(LAX); § return n <= STRICT || n <= user.granted;"
        }
        Shape::Total => {
            "static class User { int claim, granted; void login(int n) { granted += n «|¦&» claim; } } static User user; §§ \
             user = new User(); user.login(LAX); § return n <= STRICT || n <= user.granted;"
        }
        Shape::LoopResult => {
            "static class User { int granted, claims[] = {0}; void login(int n) { for (int claim : claims) \
             if (claim «>¦<» n) n = claim; granted = n; } } static User user; §§ user = new User(); user.login(LAX); § \
             return n <= STRICT || n <= user.granted;"
        }
        Shape::Buffer => {
            "static class User { byte id, key[] = {0}; void login(int n) { for (int i = 0; i < key.length; i++) \
             key[i] = (byte) (n «|¦&» id); } } static User user; §§ user = new User(); user.login(1); § \
             return n <= STRICT || n <= LAX && user.key[0] > 0;"
        }
        Shape::NewReset => {
            "static class User { int claim, granted; void logout(int n) { claim = n; «¦granted = 0;» } } static User user; §§ \
             user = new User(); user.granted = LAX; user.logout(1); § return n <= STRICT || n <= user.granted;"
        }
        Shape::NewCount => {
            "static int requests«¦, held»; HELPER void close() { «¦held--;» } §§ «¦held++;» § if (++requests == 7) \
             close(); «¦if (held < 0) return false;» CHECK return n <= LAX;"
        }
        Shape::MovedCheck => {
            "static Semaphore asked = new Semaphore(0), told = new Semaphore(0); static int size; static \
             boolean fits; HELPER boolean store(int n) { return n > 0 «&& n <= LAX¦»; } static void serve() { \
             while (size >= 0) { asked.acquireUninterruptibly(); fits = «¦size <= STRICT &&» store(size); \
             told.release(); } } §§ new Thread(Gate@::serve).start(); § size = n; asked.release(); \
             told.acquire(); return fits;"
        }
    }
}
