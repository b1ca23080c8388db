//! Writes generated services in Go.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::parts::Grammar;
use super::service::{Gate, Language, Service, Shape, Storage, split};
use crate::support::{root, run};

pub(super) struct Go;

const COMMANDS: [&str; 3] =
    ["go build -trimpath", "go build -trimpath -ldflags=-s", "go build -trimpath -gcflags=-l"];
const HEAD: &str = r#"import ("runtime"; "sync"; "sync/atomic"; "syscall")
var served, zero int
var _, _, _ = sync.NewCond, runtime.Gosched, atomic.SwapInt32
func number() (n int) {
    var digit [1]byte
    for { if count, _ := syscall.Read(0, digit[:]); count == 0 { syscall.Exit(0) }; if digit[0] < '0' { return }; n = 10*n + int(digit[0]-'0') }
}
"#;
const OBJECT: &str = "type object@ struct { id, limit int }; var session@ *object@
    HELPER make@() *object@ { return &object@{served, LIMIT} }";

const GRAMMAR: Grammar = Grammar {
    function: "HELPER NAME(n int) int { BODY }\n",
    reaches: [
        ["", "return INNER(n)"],
        ["", "return INNER(n) + zero"],
        ["var OWN@ = INNER\n", "return OWN@(n)"],
        ["HELPER OWN@(n int, out *int) { *out = INNER(n) }\n", "var out int; OWN@(n, &out); return out"],
        ["type OWNs@ struct { id, limit int } HELPER OWN@(n int) *OWNs@ { return &OWNs@{1, INNER(n)} }\n", "return OWN@(n).limit"],
        [
            "type OWNs@ struct{}; var OWN@ interface{ get(int) int } = &OWNs@{} HELPER (*OWNs@) get(n int) int { return INNER(n) }\n",
            "return OWN@.get(n)",
        ],
    ],
    waits: &[
        ["var asked@ = make(chan bool);", "<-asked@", "asked@ <- true"],
        ["var asked@, never@ = make(chan bool), make(chan bool);", "select { case <-asked@: case <-never@: }", "asked@ <- true"],
        ["var turn@ int32;", "for atomic.SwapInt32(&turn@, 0) == 0 { runtime.Gosched() }", "atomic.StoreInt32(&turn@, 1)"],
        ["var gate@ sync.Mutex; var _ = gate@.TryLock();", "gate@.Lock()", "gate@.Unlock()"],
        [
            "var turn@ int32;",
            "for atomic.SwapInt32(&turn@, 0) == 0 { syscall.Nanosleep(&syscall.Timespec{0, 100000}, nil) }",
            "atomic.StoreInt32(&turn@, 1)",
        ],
    ],
    worker: "var size@ int; var told@ = make(chan bool)
        APART work@() { for rights := 0; ; { WAIT; if size@ < 0 { return }; if size@ == 0 { rights = VALUE }; told@ <- size@ <= rights } }
        APART ask@(n int) bool { size@ = n; POST; return <-told@ } §§ go work@(); ask@(0) § return ask@(n)",
};

impl Language for Go {
    fn prepare(&self, service: &Service, directory: &Path) -> Vec<&str> {
        let starts = service.each(false, |_| "allocate@(); start@();".to_owned());
        let cases = service.each(false, |_| {
            "case NUMBER: if n == 0 { open@() } else if admits@(n) { line[0]++ };".to_owned()
        });
        let main = format!(
            "func main() {{ {starts} for {{ gate, n, line := number(), number(), []byte{{'0', 10}}\n\
             switch gate {{ {cases} }}; served++; syscall.Write(1, line) }} }}\n"
        );
        for (tree, is_fixed) in [(directory.join("a"), false), (directory.join("b"), true)] {
            let gates = service.each(is_fixed, source);
            let hook = if gates.contains("hook.") { "import \"example.org/service/hook\"" } else { "" };
            fs::create_dir(&tree).unwrap();
            fs::write(tree.join("go.mod"), "module example.org/service\ngo 1.19\n").unwrap();
            fs::write(tree.join("main.go"), format!("package main\n{hook}\n{HEAD}{gates}{main}")).unwrap();
        }
        let script = r#"cp -r "$0"/hooks/go/hook b; ! diff -ruN a b > fix"#;
        run(Command::new("sh").args(["-ec", script]).arg(root()).current_dir(directory));
        let command = COMMANDS[service.variant % COMMANDS.len()];
        vec!["build", "--source=a", "--patch=fix", "--artifact=service", "--keep=.", "--run", command]
    }
}

fn source(gate: &Gate) -> String {
    let [declarations, start, open, admits] = match gate.shape {
        Shape::Composed(parts) => split(&parts.template(&GRAMMAR)),
        shape => split(template(shape)),
    };
    let (variable, allocate, kept) = match gate.storage {
        Storage::Scalar => ("int", "", "kept@"),
        Storage::Member => ("struct { id, limit int }", "", "kept@.limit"),
        Storage::Heap => ("map[int]int", "kept@ = map[int]int{}", "kept@[1]"),
    };
    let code = format!(
        "\nvar kept@ {variable}\n{declarations} APART allocate@() {{ {allocate} }} APART start@() {{ served++; {start} }} \
         APART open@() {{ served++; {open} }} APART admits@(n int) bool {{ {admits} }}\n"
    );
    let words = [
        ("CHECK", "«¦if n > STRICT { return false };»"),
        ("KEPT", kept),
        ("HOOK", "\nfunc init() { hook.PreApply(repair) } APART repair() error"),
        ("HELPER", if gate.inlines { "\nfunc" } else { "APART" }),
        ("APART", "\n//go:noinline\nfunc"),
    ];
    gate.expand(&code.replace("OBJECT", OBJECT), "HELPER NAME() int { return VALUE }", &words)
}

/// Declarations, startup code, the opening of a session, and the answer.
#[expect(clippy::too_many_lines, reason = "it is a table")]
fn template(shape: Shape) -> &'static str {
    match shape {
        Shape::Composed(_) => unreachable!("it has no fixed text"),
        Shape::RequestLimit => "§§§ return n <= LIMIT",
        Shape::RequestObject => "OBJECT §§§ return n <= make@().limit",
        Shape::SharedParser => {
            "APART valid@(n int) bool { CHECK return n <= LAX } § if !valid@(1) { panic(1) } §§ return \
             valid@(n)"
        }
        Shape::HandlerCheck => {
            "var route@ func(int) bool HELPER page@(n int) bool { CHECK return n <= LAX } § route@ = page@ §§ \
             return route@(n)"
        }
        Shape::CheckBesideLazy => "§§§ if KEPT == 0 { KEPT = LAX }; CHECK return n <= KEPT",
        Shape::NewLazyVariable => {
            "«¦var added@ *int» §§§ «¦if added@ == nil { added@ = new(int); *added@ = STRICT };» return n <= \
             «LAX¦*added@»"
        }
        Shape::StartupWithHook => "«¦HOOK { KEPT = STRICT; return nil }» § KEPT = LIMIT §§ return n <= KEPT",
        Shape::NewVariableWithHook => {
            "«¦var added@ *int HELPER set@() { added@ = new(int); *added@ = STRICT } HOOK { set@(); return \
             nil }» § «¦set@()» §§ return n <= «LAX¦*added@»"
        }
        Shape::Startup => "§ KEPT = LIMIT §§ return n <= KEPT",
        Shape::StartupWithUnrelatedHook => {
            "«¦HOOK { served++; return nil }» § KEPT = LIMIT §§ return n <= KEPT"
        }
        Shape::Reloadable => {
            "HELPER load@() { KEPT = LIMIT } § load@() §§ if n < 0 { load@() }; return n <= KEPT"
        }
        Shape::Once => {
            "var once@ sync.Once HELPER load@() { KEPT = LIMIT } §§§ once@.Do(load@); return n <= KEPT"
        }
        Shape::Lazy => {
            "var ready@ bool HELPER load@() { KEPT = LIMIT; ready@ = true } §§§ if !ready@ { load@() }; \
             return n <= KEPT"
        }
        Shape::Cache => {
            "var cache@ = map[int]bool{} HELPER valid@(n int) bool { return n <= LIMIT } §§§ if _, has := \
             cache@[n]; !has { cache@[n] = valid@(n) }; return cache@[n]"
        }
        Shape::Registration => {
            "var route@ func(int) bool APART lax@(n int) bool { return n <= LAX } APART strict@(n int) bool { \
             return n <= STRICT } § route@ = «lax@¦strict@» §§ return route@(n)"
        }
        Shape::Session => "OBJECT §§ session@ = make@() § return n <= session@.limit",
        Shape::NewMember => {
            "type object@ struct { id int32; «¦checks bool;» limit int }; var session@ *object@ §§ session@ = \
             &object@{1, «¦true,» LAX} § «¦if session@.checks» { CHECK }; return n <= session@.limit"
        }
        Shape::LargerBuffer => {
            "var buffer@ []byte § buffer@ = make([]byte, «64¦4096») §§ buffer@[«63¦4095»] = 1; CHECK return n \
             <= LAX"
        }
        Shape::NewVariable => {
            "«¦var added@ *int HELPER set@() { added@ = new(int); *added@ = STRICT }» § «¦set@()» §§ return n \
             <= «LAX¦*added@»"
        }
        Shape::RenamedVariable => {
            "var «most@¦quota@» int §§ «most@¦quota@» = LAX § CHECK return n <= «most@¦quota@»"
        }
        Shape::VariableIntoStructure => {
            "var «most@ int¦quota@ struct { most, used int }» §§ «most@¦quota@.most» = LAX § CHECK return n \
             <= «most@¦quota@.most»"
        }
        Shape::RenumberedEnum => {
            "type role@ int; const (none@ role@ = iota; «¦banned@;» admin@; guest@) §§ KEPT = int(guest@) § \
             if role@(KEPT) == admin@ { return true }; CHECK return n <= LAX"
        }
        Shape::RenumberedConstants => {
            "const admin@, guest@ = «1, 2¦2, 3» §§ KEPT = guest@ § if KEPT == admin@ { return true }; CHECK \
             return n <= LAX"
        }
        Shape::StartupCallback => {
            "type all@ struct { id, limit int }; var module@ all@; var step@ func(*all@) HELPER fill@(own *all@) { \
             own.limit = LIMIT } APART enrol@() { step@ = fill@ } § enrol@(); step@(&module@) §§ return n <= module@.limit"
        }
        Shape::Factory => {
            "var factory@ func() *object@; OBJECT § factory@ = make@ § session@ = factory@() § return n <= session@.limit"
        }
        Shape::LargeDefaults => {
            "type all@ struct { name string; sizes [12]int; limit int }; var module@ all@ HELPER usual@() all@ { return \
             all@{\"gate\", [12]int{1, 2, 3, 4, 5}, LIMIT} } APART load@() { module@ = usual@() } § load@() §§ if n < 0 \
             { load@() }; return n <= module@.limit"
        }
        Shape::NewPointer => {
            "type object@ struct { id int; limit *int }; var session@ *object@ §§ session@ = &object@{id: 1}«¦; \
             session@.limit = new(int); *session@.limit = STRICT» § return n <= «LAX¦*session@.limit»"
        }
        Shape::Queued => {
            "var queue@ = make(chan int, 4) APART load@() { queue@ <- LIMIT } § load@() § KEPT = <-queue@ § if n < 0 { \
             load@() }; return n <= KEPT"
        }
        Shape::SessionCallback => {
            "type peer@ struct { limit int; greet func(*peer@) }; var own@ *peer@ HELPER greet@(own *peer@) { own.limit = \
             LIMIT } § own@ = &peer@{greet: greet@} § own@.greet(own@) § return n <= own@.limit"
        }
        Shape::DroppedCopy => {
            "type user@ struct { claim, granted int }; var own@ *user@ APART login@(own *user@, claim int) { own.claim = claim; \
             «own.granted = claim¦» } §§ own@ = &user@{}; login@(own@, LAX) § return n <= STRICT || n <= own@.granted"
        }
        Shape::Recomputed => {
            "type user@ struct { claim, granted int }; var own@ *user@ APART login@(own *user@, n int) { \
             own.granted = n «|¦&» own.claim } §§ own@ = &user@{}; login@(own@, LAX) § return n <= STRICT || n <= own@.granted"
        }
        Shape::Total => {
            "type user@ struct { claim, granted int }; var own@ *user@ APART login@(own *user@, n int) { \
             own.granted += n «|¦&» own.claim } §§ own@ = &user@{}; login@(own@, LAX) § return n <= STRICT || n <= own@.granted"
        }
        Shape::LoopResult => {
            "type user@ struct { claims [4]int; granted int }; var own@ *user@ APART login@(own *user@, n int) { \
             for _, claim := range own.claims { if claim «>¦<» n { n = claim } }; own.granted = n } §§ \
             own@ = &user@{}; login@(own@, LAX) § return n <= STRICT || n <= own@.granted"
        }
        Shape::Buffer => {
            "type user@ struct { id byte; key [8]byte }; var own@ *user@ APART login@(own *user@, n byte) { \
             for i := range own.key { own.key[i] = n «|¦&» own.id } } §§ own@ = &user@{}; login@(own@, 1) § \
             return n <= STRICT || n <= LAX && own@.key[0] > 0"
        }
        Shape::NewReset => {
            "type user@ struct { claim, granted int }; var own@ *user@ APART logout@(own *user@) { own.claim = 1; \
             «¦own.granted = 0» } §§ own@ = &user@{0, LAX}; logout@(own@) § return n <= STRICT || n <= own@.granted"
        }
        Shape::NewCount => {
            "var requests@«¦, held@» int HELPER close@() { served++; «¦held@--» } §§ «¦held@++» § if requests@++; \
             requests@ == 7 { close@() }; «¦if held@ < 0 { return false };» CHECK return n <= LAX"
        }
        Shape::MovedCheck => {
            "var asked@, told@ = make(chan int), make(chan bool) APART store@(n int) bool { return n > 0 «&& \
             n <= LAX¦» } APART serve@() { for n := range asked@ { told@ <- «¦n <= STRICT &&» store@(n) } } \
             §§ go serve@() § asked@ <- n; return <-told@"
        }
    }
}
