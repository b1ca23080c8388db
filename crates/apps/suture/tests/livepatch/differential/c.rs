//! Writes generated services in C.

use std::path::Path;

use super::parts::Grammar;
use super::service::{BUILDS, DIFF, Gate, Language, Service, Shape, Storage, split};
use crate::support::{FLAGS, compilation, run};

pub(super) struct C;

const COMPILERS: [&str; 6] = [
    "gcc -O2",
    "gcc -O0",
    "gcc -O3 -no-pie -fno-pie",
    "gcc -O2 -fno-plt -fstack-protector-all",
    "clang -O2",
    "clang -O0",
];
const HEAD: &str = "#include <pthread.h>\n#include <stdio.h>\n#include <stdlib.h>\n#define APART __attribute__((weak, noinline))\nlong served, zero;\n";

const GRAMMAR: Grammar = Grammar {
    function: "HELPER long NAME(long n) { BODY }\n",
    reaches: [
        ["", "return INNER(n);"],
        ["", "return INNER(n) + zero;"],
        ["long (*OWN@)(long) = INNER;", "return OWN@(n);"],
        ["HELPER void OWN@(long n, long *out) { *out = INNER(n); }", "long out; OWN@(n, &out); return out;"],
        [
            "HELPER long *OWN@(long n) { long *made = malloc(16); made[1] = INNER(n); return made; }",
            "long *made = OWN@(n); n = made[1]; free(made); return n;",
        ],
        ["struct { long id, (*get)(long); } OWNs@[] = { { 1, INNER } }, *OWN@ = OWNs@;", "return OWN@->get(n);"],
    ],
    waits: &[
        ["\n#include <semaphore.h>\nsem_t asked@;", "sem_wait(&asked@);", "sem_post(&asked@);"],
        ["\n#include <unistd.h>\n_Atomic int turn@;", "while (!turn@) usleep(100); turn@ = 0;", "turn@ = 1;"],
        ["_Atomic int turn@;", "while (!turn@) sched_yield(); turn@ = 0;", "turn@ = 1;"],
        ["pthread_mutex_t gate@ = { { 1 } };", "pthread_mutex_lock(&gate@);", "pthread_mutex_unlock(&gate@);"],
        [
            "\n#include <unistd.h>\nint turn@;",
            "while (!__atomic_exchange_n(&turn@, 0, 5)) syscall(202, &turn@, 0, 0, 0);",
            "__atomic_store_n(&turn@, 1, 5); syscall(202, &turn@, 1, 1);",
        ],
    ],
    worker: "_Atomic long size@, told@;
        void *work@(void *none) { for (long rights = 0; ; ) { WAIT long n = size@; if (n < 0) return none; if (!n) rights = VALUE; told@ = 1 + (n <= rights); } }
        APART long ask@(long n) { size@ = n; told@ = 0; POST while (!told@) sched_yield(); return told@ - 1; }
        §§ pthread_t thread; pthread_create(&thread, 0, work@, 0); ask@(0); § return ask@(n);",
};

impl Language for C {
    fn prepare(&self, service: &Service, directory: &Path) -> Vec<&str> {
        let starts = service.each(false, |_| "allocate@(); start@();".to_owned());
        let cases =
            service.each(false, |_| "case NUMBER: if (n) n = admits@(n); else open@(); break;".to_owned());
        let main = format!(
            "int main(void) {{ long gate, n; {starts}\nwhile (scanf(\"%ld %ld\", &gate, &n) == 2) {{\n\
             switch (gate) {{ {cases} }} served++; printf(\"%ld\\n\", n); fflush(stdout); }} }}\n"
        );
        let (path, compiler) = (directory.join("service.c"), COMPILERS[service.variant % COMPILERS.len()]);
        for (name, is_fixed) in BUILDS.into_iter().zip([false, true]) {
            std::fs::write(&path, [HEAD, &service.each(is_fixed, source), &main].concat()).unwrap();
            run(compilation(compiler, &directory.join(name), &path).args(FLAGS).arg("-pthread"));
        }
        let choice = (service.fixed().shape == Shape::NewMember)
            .then_some("--type=object_0=compatible: it is padding");
        DIFF.into_iter().chain(choice).collect()
    }
}

fn source(gate: &Gate) -> String {
    let [declarations, start, open, admits] = match gate.shape {
        Shape::Composed(parts) => split(&parts.template(&GRAMMAR)),
        shape => template(shape).map(str::to_owned),
    };
    let (variable, allocate, kept) = match gate.storage {
        Storage::Scalar => ("long kept@;", "", "kept@"),
        Storage::Member => ("struct { long id, limit; } kept@;", "", "kept@.limit"),
        Storage::Heap => ("struct { long id, limit; } *kept@;", "kept@ = calloc(1, 16);", "kept@->limit"),
    };
    let code = format!(
        "{variable}\n{declarations}\nAPART void allocate@(void) {{ {allocate} }}\nAPART void start@(void) {{ served++; {start} }}\n\
         APART void open@(void) {{ served++; {open} }}\nAPART long admits@(long n) {{ {admits} }}\n"
    );
    let words = [
        ("CHECK", "«¦if (n > STRICT) return 0;»"),
        ("KEPT", kept),
        ("USER", "struct user@ { long claim, id, granted; } *user@;"),
        ("HELPER", if gate.inlines { "static" } else { "APART" }),
    ];
    gate.expand(&code, "HELPER long NAME(void) { return VALUE; }\n", &words)
}

/// Declarations, startup code, the opening of a session, and the answer.
#[expect(clippy::too_many_lines, reason = "it is a table")]
fn template(shape: Shape) -> [&'static str; 4] {
    const OBJECT: &str = "struct object@ { long id, limit; } *session@, *(*factory@)(void);
        HELPER struct object@ *make@(void) { struct object@ *made = malloc(sizeof *made); made->limit = LIMIT; return made; }";
    const SET: &str = "KEPT = LIMIT;";
    const ASK: &str = "return n <= KEPT;";
    const SET_NEW: &str = "«¦set@();»";
    const ASK_NEW: &str = "return n <= «LAX¦*added@»;";
    const ASK_ROLE: &str = "if (KEPT == ADMIN@) return 1; CHECK return n <= LAX;";
    const LOGIN: &str = "user@ = calloc(1, sizeof *user@); login@(user@, LAX);";
    const ASK_RIGHT: &str = "return n <= STRICT || n <= user@->granted;";
    match shape {
        Shape::Composed(_) => unreachable!("it has no fixed text"),
        Shape::RequestLimit => ["", "", "", "return n <= LIMIT;"],
        Shape::RequestObject => [
            OBJECT,
            "",
            "",
            "struct object@ *request = make@(); n = n <= request->limit; free(request); return n;",
        ],
        Shape::SharedParser => [
            "APART long valid@(long n) { CHECK return n <= LAX; }",
            "if (!valid@(1)) abort();",
            "",
            "return valid@(n);",
        ],
        Shape::HandlerCheck => [
            "long (*route@)(long); HELPER long page@(long n) { CHECK return n <= LAX; }",
            "route@ = page@;",
            "",
            "return route@(n);",
        ],
        Shape::CheckBesideLazy => ["", "", "", "if (!KEPT) KEPT = LAX; CHECK return n <= KEPT;"],
        Shape::NewLazyVariable => [
            "«¦long *added@;»",
            "",
            "",
            "«¦if (!added@) { added@ = malloc(8); *added@ = STRICT; }» return n <= «LAX¦*added@»;",
        ],
        Shape::StartupWithHook => {
            ["«¦int suture_pre_apply(void) { KEPT = STRICT; return 0; }»", SET, "", ASK]
        }
        Shape::NewVariableWithHook => [
            "«¦long *added@; HELPER void set@(void) { added@ = malloc(8); *added@ = STRICT; } int suture_pre_apply(void) { set@(); return 0; }»",
            SET_NEW,
            "",
            ASK_NEW,
        ],
        Shape::Startup => ["", SET, "", ASK],
        Shape::StartupWithUnrelatedHook => {
            ["«¦int suture_pre_apply(void) { return fflush(stderr); }»", SET, "", ASK]
        }
        Shape::Reloadable => [
            "HELPER void load@(void) { KEPT = LIMIT; }",
            "load@();",
            "",
            "if (n < 0) load@(); return n <= KEPT;",
        ],
        Shape::Once => [
            "pthread_once_t once@; HELPER void load@(void) { KEPT = LIMIT; }",
            "",
            "",
            "pthread_once(&once@, load@); return n <= KEPT;",
        ],
        Shape::Lazy => [
            "int ready@; HELPER void load@(void) { KEPT = LIMIT; ready@ = 1; }",
            "",
            "",
            "if (!ready@) load@(); return n <= KEPT;",
        ],
        Shape::Cache => [
            "long key@; HELPER long valid@(long n) { return n <= LIMIT; }",
            "",
            "",
            "if (key@ != n) { KEPT = valid@(n); key@ = n; } return KEPT;",
        ],
        Shape::Registration => [
            "long (*route@)(long); APART long lax@(long n) { return n <= LAX; } APART long strict@(long n) { return n <= STRICT; }",
            "route@ = «lax@¦strict@»;",
            "",
            "return route@(n);",
        ],
        Shape::Session => [OBJECT, "", "session@ = make@();", "return n <= session@->limit;"],
        Shape::NewMember => [
            "struct object@ { int id; «¦int checks;» long limit; } *session@;",
            "",
            "session@ = calloc(1, sizeof *session@); session@->limit = LAX; «¦session@->checks = 1;»",
            "«¦if (session@->checks)» CHECK return n <= session@->limit;",
        ],
        Shape::NewVariable => [
            "«¦long *added@; HELPER void set@(void) { added@ = malloc(8); *added@ = STRICT; }»",
            SET_NEW,
            "",
            ASK_NEW,
        ],
        Shape::LargerBuffer => [
            "#include <string.h>\nchar *buffer@;",
            "buffer@ = malloc(«64¦4000000»);",
            "",
            "memset(buffer@, 1, «64¦4000000»); CHECK return n <= LAX;",
        ],
        Shape::RenamedVariable => {
            ["long «most@¦quota@»;", "", "«most@¦quota@» = LAX;", "CHECK return n <= «most@¦quota@»;"]
        }
        Shape::VariableIntoStructure => [
            "«long most@¦struct { long most, used; } quota@»;",
            "",
            "«most@¦quota@.most» = LAX;",
            "CHECK return n <= «most@¦quota@.most»;",
        ],
        Shape::MovedCheck => [
            "#include <semaphore.h>\nsem_t asked@, told@; long size@; APART long store@(long n) { return n > 0 «&& n <= LAX¦»; }
            void *serve@(void *none) { while (!sem_wait(&asked@)) { size@ = «¦size@ <= STRICT &&» store@(size@); sem_post(&told@); } return none; }",
            "",
            "pthread_t thread; pthread_create(&thread, 0, serve@, 0);",
            "size@ = n; sem_post(&asked@); sem_wait(&told@); return size@;",
        ],
        Shape::StartupCallback => [
            "struct module@ { long id, limit; } module@; void (*step@)(struct module@ *);
            HELPER void fill@(struct module@ *own) { own->limit = LIMIT; } APART void enrol@(void) { step@ = fill@; }",
            "enrol@(); step@(&module@);",
            "",
            "return n <= module@.limit;",
        ],
        Shape::Factory => [OBJECT, "factory@ = make@;", "session@ = factory@();", "return n <= session@->limit;"],
        Shape::LargeDefaults => [
            "struct all@ { char *name; long sizes[12], limit; } all@;
            HELPER struct all@ usual@(void) { return (struct all@){ \"gate\", { 1, 2, 3, 4, 5 }, LIMIT }; }
            APART void load@(void) { all@ = usual@(); }",
            "load@();",
            "",
            "if (n < 0) load@(); return n <= all@.limit;",
        ],
        Shape::NewPointer => [
            "struct object@ { long id, *limit; } *session@;",
            "",
            "session@ = calloc(1, sizeof *session@); «¦session@->limit = malloc(8); *session@->limit = STRICT;»",
            "return n <= «LAX¦*session@->limit»;",
        ],
        Shape::Queued => [
            "long queue@[4], len@; APART void send@(long n) { queue@[len@++] = n; } APART void load@(void) { send@(LIMIT); }",
            "load@();",
            "KEPT = queue@[--len@];",
            "if (n < 0) load@(); return n <= KEPT;",
        ],
        Shape::SessionCallback => [
            "struct peer@ { long id, limit; void (*greet)(struct peer@ *); } *peer@;
            HELPER void greet@(struct peer@ *own) { own->limit = LIMIT; } APART void hello@(struct peer@ *own) { own->greet(own); }",
            "peer@ = calloc(1, sizeof *peer@); peer@->greet = greet@;",
            "hello@(peer@);",
            "return n <= peer@->limit;",
        ],
        Shape::DroppedCopy => [
            "USER APART void login@(struct user@ *own, long n) { own->claim = n; «own->granted = n;¦» }",
            "",
            LOGIN,
            ASK_RIGHT,
        ],
        Shape::Recomputed => [
            "USER APART void login@(struct user@ *own, long n) { own->granted = n «|¦&» own->claim; }",
            "",
            LOGIN,
            ASK_RIGHT,
        ],
        Shape::Total => ["USER APART void login@(struct user@ *own, long n) { own->granted += n «|¦&» own->claim; }", "", LOGIN, ASK_RIGHT],
Shape::LoopResult => ["USER long claims@[4]; APART void login@(struct user@ *own, long n) {
            for (long i = 0; i <= own->id; i++) if (claims@[i] «>¦<» n) n = claims@[i]; own->granted = n; }", "", LOGIN, ASK_RIGHT],
Shape::Buffer => ["struct user@ { long id; char key[8]; } *user@; APART void login@(struct user@ *own, long n) {
            for (long i = 0; i <= own->id; i++) own->key[i] = (n > 0) «|¦&» own->id; }", "", LOGIN, "return n <= STRICT || (n <= LAX && user@->key[0]);"],
Shape::NewReset => [
            "USER APART void logout@(struct user@ *own) { own->claim = served; «¦own->granted = 0;» }
            APART void login@(struct user@ *own, long n) { own->granted = n; logout@(own); }",
            "",
            LOGIN,
            ASK_RIGHT,
        ],
        Shape::NewCount => [
            "long requests@«¦, held@»; HELPER void close@(void) { served++; «¦held@--;» }",
            "",
            "«¦held@++;»",
            "if (++requests@ == 7) close@(); «¦if (held@ < 0) return 0;» CHECK return n <= LAX;",
        ],
        Shape::RenumberedEnum => {
            ["enum { NONE@, «¦BANNED@,» ADMIN@, GUEST@ };", "", "KEPT = GUEST@;", ASK_ROLE]
        }
        Shape::RenumberedConstants => {
            ["#define ADMIN@ «1¦2»\n#define GUEST@ «2¦3»", "", "KEPT = GUEST@;", ASK_ROLE]
        }
    }
}
