//! Each service keeps a result of its function `fix`. However large it grows, the answer is never "none found".
//!
//! `⟨…⟩` is repeated `#` times, with `@` for the number of the turn and `%` for the one before. `$` makes a name unique.

use std::fs;

use serde_json::Value;

use crate::support::{FLAGS, Pair, compilation, run};
use crate::{go, jvm};

const SIZES: [usize; 4] = [1, 4, 12, 70];

/// `RESULT` stands for a function with another result.
const C: [(&str, &str); 13] = [
    (
        "callers",
        "RESULT int f$_0(int u) { return fix$(u); } ⟨int f$_@(int u) { return f$_%(u); }⟩
        void use$(int u) { own$->rights = f$_#(u); }",
    ),
    (
        "setters",
        "RESULT void f$_0(struct session *s, int r) { s->rights = r; }
        ⟨void f$_@(struct session *s, int r) { f$_%(s, r); }⟩ void use$(int u) { f$_#(own$, fix$(u)); }",
    ),
    (
        "allocators",
        "void *f$_0(int n) { return calloc(n, 1); } ⟨void *f$_@(int n) { return f$_%(n); }⟩
        void fix$(int u) { struct session *s = f$_#(sizeof *s); s->rights = «9|5»; own$ = s; }",
    ),
    (
        "lookups",
        "struct session *f$_0(void) { return own$; } ⟨struct session *f$_@(void) { return f$_%(); }⟩
        void fix$(int u) { f$_#()->rights = «9|5»; }",
    ),
    (
        "operations",
        "void fix$(int u) { unsigned r = u «+|-» own$->other; ⟨r = r * 3 ^ u;⟩ own$->rights = r; }",
    ),
    (
        "conditions",
        "void fix$(int u) { if (own$->other «>|<» u) { ⟨if (keys[@] > u) { putchar(@);⟩ own$->rights = 0; ⟨}⟩ } }",
    ),
    ("squares", "void fix$(int u) { unsigned r = u «+|-» own$->other; ⟨r *= r;⟩ own$->rights = r; }"),
    ("odd_squares", "void fix$(int u) { unsigned r = 1 + u «+|-» own$->other; ⟨r *= r;⟩ own$->rights = r; }"),
    ("text", r#"void fix$(int u) { own$->text = "⟨abcdefgh⟩«old|new»"; }"#),
    (
        "arguments",
        "RESULT void f$(⟨int a@, ⟩int r) { own$->rights = r; } void use$(int u) { f$(⟨u, ⟩fix$(u)); }",
    ),
    (
        "users",
        "RESULT int (*policy$)(int) = fix$; ⟨void f$_@(int u) { putchar(policy$(u)); }⟩
        void use$(int u) { own$->rights = policy$(u); }",
    ),
    (
        "stores",
        "void fix$(int u) { ⟨if (keys[@]) { own$->rights += keys[@]; putchar(u); }⟩ own$->rights = u «+|-» own$->other; }",
    ),
    ("sources", "RESULT void use$(int u) { own$->rights = ⟨keys[@] + ⟩fix$(u); }"),
];

const GO: [(&str, &str); 10] = [
    (
        "callers",
        "RESULT\nfunc f$_0(u int) int { return fix$(u) }⟨\nfunc f$_@(u int) int { return f$_%(u) }⟩
func use$(u int) { own$.rights = f$_#(u) }",
    ),
    (
        "setters",
        "RESULT\nfunc f$_0(s *session, r int) { s.rights = r }⟨\nfunc f$_@(s *session, r int) { f$_%(s, r) }⟩
func use$(u int) { f$_#(own$, fix$(u)) }",
    ),
    (
        "lookups",
        "\nfunc f$_0() *session { return own$ }⟨\nfunc f$_@() *session { return f$_%() }⟩
func fix$(u int) { f$_#().rights = «9|5» }",
    ),
    ("operations", "\nfunc fix$(u int) { r := u «+|-» own$.other; ⟨r = r*3 ^ u; ⟩own$.rights = r }"),
    (
        "conditions",
        "\nfunc fix$(u int) { if own$.other «>|<» u { ⟨if keys[@] > u { println(@); ⟩own$.rights = 0⟨ }⟩ } }",
    ),
    ("squares", "\nfunc fix$(u int) { r := u «+|-» own$.other; ⟨r *= r; ⟩own$.rights = r }"),
    ("arguments", "RESULT\nfunc f$(⟨a@, ⟩r int) { own$.rights = r }\nfunc use$(u int) { f$(⟨u, ⟩fix$(u)) }"),
    (
        "stores",
        "\nfunc fix$(u int) { ⟨if keys[@] > 0 { own$.rights += keys[@]; println(u) }; ⟩own$.rights = u «+|-» own$.other }",
    ),
    (
        "rounds",
        "RESULT\nfunc use$(u int) { kept := 0
for job := range jobs { if job == 1 { r := fix$(u); ⟨r = (r + job) & keys[@]; ⟩kept = r }; println(kept) } }",
    ),
    (
        "cache",
        "\nfunc fix$(u int) (int, error) { «|if u > 9 { return 0, os.ErrInvalid };» return keys[u&7], nil }
func f$_0(u int) (int, error) { return fix$(u) }⟨\nfunc f$_@(u int) (int, error) { return f$_%(u) }⟩
var cache$ = map[int]int{}
func use$(u int) { r, ok := cache$[u]; if !ok { r, _ = f$_#(u); cache$[u] = r }; println(r) }",
    ),
];

const JAVA: [(&str, &str); 7] = [
    (
        "callers",
        "RESULT static int f0(int u) { return fix$(u); } ⟨static int f@(int u) { return f%(u) + 1; }⟩
        static void use(int u) { own.rights = f#(u); }",
    ),
    (
        "setters",
        "RESULT static void f0(C$ s, int r) { s.rights = r; } ⟨static void f@(C$ s, int r) { f%(s, r); }⟩
        static void use(int u) { f#(own, fix$(u)); }",
    ),
    (
        "lookups",
        "static C$ f0() { return own; } ⟨static C$ f@() { return f%(); }⟩ static void fix$(int u) { f#().rights = «9|5»; }",
    ),
    ("operations", "static void fix$(int u) { int r = u «+|-» own.other; ⟨r = r * 3 ^ u;⟩ own.rights = r; }"),
    (
        "conditions",
        "static void fix$(int u) { if (own.other «>|<» u) { ⟨if (keys[@] > u) { System.out.println(@);⟩ own.rights = 0; ⟨}⟩ } }",
    ),
    ("users", "RESULT ⟨static int f@(int u) { return fix$(u) + @; }⟩ static void use(int u) { own.rights = f#(u); }"),
    (
        "cache",
        "static int fix$(int u) { «|if (u > 9) throw new IllegalStateException();» return keys[u]; }
        static int f0(int u) { return fix$(u); } ⟨static int f@(int u) { return f%(u) + 1; }⟩
        static Map<Integer, Integer> cache = new HashMap<>();
        static int use(int u) { Integer r = cache.get(u); if (r == null) { r = f#(u); cache.put(u, r); } return r; }",
    ),
];

/// The endings of the names, the services in each size, and the calls of their entries.
fn grown(services: &[(&str, &str)], result: &str, frame: &str) -> (Vec<String>, String, String) {
    let (mut endings, mut source, mut calls) = (Vec::new(), Vec::new(), Vec::new());
    for ((name, service), size) in services.iter().flat_map(|own| SIZES.map(|size| (own, size))) {
        let text = frame.replace("SERVICE", &service.replace("RESULT", result));
        let repeated = |part: &str| -> String {
            (0..size)
                .map(|turn| part.replace('@', &(turn + 1).to_string()).replace('%', &turn.to_string()))
                .collect()
        };
        let parts = text.split(['⟨', '⟩']).enumerate();
        let text: String =
            parts.map(|(at, part)| if at % 2 == 0 { part.to_owned() } else { repeated(part) }).collect();
        let ending = format!("_{name}_{size}");
        source.push(text.replace('#', &size.to_string()).replace('$', &ending));
        let entry = if service.contains("use$") { "use" } else { "fix" };
        calls.push(format!("{entry}{ending}(u); show(own{ending});"));
        endings.push(ending);
    }
    (endings, source.join("\n"), calls.join(" "))
}

fn assert_found_or_unknown(report: &Value, endings: &[String]) {
    let notes = report["notes"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let doubted = notes.filter_map(|note| note.strip_prefix("old state is unknown: ")?.split(' ').next());
    let found =
        report["already_run"].as_array().into_iter().flatten().filter_map(|run| run["function"].as_str());
    let named: Vec<_> = found.chain(doubted).collect();
    let is_missed = |ending: &&String| !named.iter().any(|name| name.ends_with(&format!("fix{ending}")));
    let missed: Vec<_> = endings.iter().filter(is_missed).collect();
    assert!(missed.is_empty(), "{missed:?}: {report}");
}

#[test]
fn no_size_hides_old_state_in_c() {
    let result = "int fix$(int u) { return u == 7 ? «9|5» : 0; }";
    let (endings, services, calls) = grown(&C, result, "struct session first$, *own$ = &first$; SERVICE");
    let source = format!(
        r#"#include <stdio.h>
        #include <stdlib.h>
        struct session {{ int rights, other; const char *text; }}; int keys[128];
        void show(struct session *own) {{ printf("%d %p\n", own->rights, own->text); }}
        {services}
        int main(void) {{ for (int u; (u = getchar()) > 0;) {{ {calls} }} }}"#
    );
    for compiler in ["gcc -O0", "gcc -O1 -fno-inline -fno-ipa-pure-const -fno-ipa-reference"] {
        let here = tempfile::tempdir().unwrap();
        for (side, name) in ["own.old", "own.new"].into_iter().enumerate() {
            let parts = source.split(['«', '»']).enumerate();
            let text =
                parts.map(|(at, part)| if at % 2 == 0 { part } else { part.split('|').nth(side).unwrap() });
            let path = here.path().join("own.c");
            fs::write(&path, text.collect::<String>()).unwrap();
            run(compilation(compiler, &here.path().join(name), &path).args(FLAGS));
        }
        assert_found_or_unknown(&Pair::kept(here, "own").diff(), &endings);
    }
}

#[test]
fn no_size_hides_old_state_in_go() {
    let result = "\nfunc fix$(u int) int { if u == 7 { return «9|5» }; return 0 }";
    let (endings, services, calls) = grown(&GO, result, "var own$ = &session{}\nSERVICE");
    let source = format!(
        r#"package main
import ("bufio"; "os")
type session struct{{ rights, other int }}
var keys [128]int
var jobs chan int
func show(own *session) {{ println(own.rights) }}
{services}
func main() {{ for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {{ u := len(lines.Text()); {calls} }} }}
"#
    );
    assert_found_or_unknown(&go::changed(go::INSTALLED, &source, "").1.json, &endings);
}

#[test]
fn no_size_hides_old_state_in_java() {
    let frame = "// app/C$\npublic class C$ { int rights, other; static int[] keys = new int[128];
        static C$ own = new C$(); static int show() { return own.rights; } SERVICE }";
    let (endings, source, _) = grown(&JAVA, "static int fix$(int u) { return u == 7 ? «9|5» : 0; }", frame);
    assert_found_or_unknown(&jvm::jars(&source, 8).diff(), &endings);
}
