//! html/template chooses the escapers of a template at its first use, so only a used template is old state.

use std::process::Command;

use super::{DEBIAN, INSTALLED, shell};
use crate::support::{LONG, Pair, Target, finish, run};

const SERVICE: &str = r#"package main
import ("bufio"; "fmt"; "html/template"; "os"; "runtime"; "strings")
func parsed() *template.Template { return template.Must(template.New("").Parse(`<script type="own">{{.}}</script>`)) }
var page, kept = parsed(), ""
// These have the size of a set of templates, and point to themselves at the same offset.
type alike struct { _ int; inner *int; flag int; own *alike; _ [7]int }
var static, others = 0, []*alike{}
func init() {
    others = append(others, &alike{inner: new(int), flag: 8}, &alike{inner: &static, flag: 1})
    for _, other := range others { other.own = other }
}
func render(page *template.Template) string {
    var out strings.Builder
    page.Execute(&out, "x")
    return strings.TrimSuffix(out.String()[19:], "</script>")
}
//go:noinline
func other() string { return "old" }
//go:noinline
func answer(line string) string {
    switch line {
    case "render": return render(page)
    case "keep": kept = render(parsed()); runtime.GC(); runtime.GC()
    case "other": return other()
    }
    return kept
}
func main() { for lines := bufio.NewScanner(os.Stdin); lines.Scan(); { fmt.Println(answer(lines.Text())) } }
"#;
const ESCAPED: &str = r#""x""#;

/// `own.delta` treats one more type of script as JavaScript. `more.delta` adds another fix, and `stricter.delta` another type.
fn built(version: &str, deltas: &str) -> Pair {
    let here = tempfile::tempdir().unwrap();
    let script = format!(
        r#"mkdir a; printf %s "$SERVICE" > a/main.go; printf 'module example.org/own\ngo 1.19\n' > a/go.mod
        file=html/template/js.go; name=std@$(go env GOVERSION)/$file; old=$(go env GOROOT)/src/$file
        types() {{ sed "s|^\t\t\"module\",|& $1,|" "$old" | diff -u --label "a/$name" --label "b/$name" "$old" - || true; }}
        types '"own"' > own; types '"own", "other"' > stricter
        cp own more; sed s/old/new/ a/main.go | diff -u --label a/main.go --label b/main.go a/main.go - >> more || true
        for fix in {deltas}; do
            "$SUTURE" build --source a --patch $fix --run 'go build -trimpath' --artifact own --keep . -o $fix.delta
        done"#
    );
    run(shell(here.path(), version, &script).env("SERVICE", SERVICE));
    Pair::kept(here, "own")
}

fn start(pair: &Pair, first: &str) -> Target {
    let mut target = Target::start(Command::new(&pair.old));
    target.ask(first);
    target
}

fn apply(pair: &Pair, words: &str, target: &Target) -> Option<i32> {
    let words = format!("--json apply {words} --pid {}", target.pid());
    finish(pair.suture().current_dir(pair.directory()).args(words.split(' ')).args(LONG)).exit
}

fn only_a_used_template_counts(pair: &Pair) {
    for (first, exit, rendered) in [("render", 6, "x"), ("other", 0, ESCAPED)] {
        let mut target = start(pair, first);
        assert_eq!(apply(pair, "own.delta", &target), Some(exit), "{first}");
        assert_eq!((target.ask("render").as_str(), target.is_protected()), (rendered, exit == 0), "{first}");
    }
}

#[test]
fn only_a_template_that_other_code_has_escaped_is_old_state() {
    let pair = built(INSTALLED, "own more stricter");
    only_a_used_template_counts(&pair);

    let mut target = start(&pair, "other");
    assert_eq!(apply(&pair, "own.delta", &target), Some(0));
    assert_eq!(target.ask("render"), ESCAPED);
    for (delta, exit) in [("more", 0), ("own", 0), ("stricter", 6), ("own", 6)] {
        assert_eq!(apply(&pair, &format!("{delta}.delta --replace"), &target), Some(exit), "{delta}");
    }

    // The old code runs between a revert and the next patch.
    let mut target = start(&pair, "other");
    assert_eq!(apply(&pair, "own.delta", &target), Some(0));
    assert_eq!(pair.operate(&["revert"], &target, &LONG).exit, Some(0));
    assert_eq!(target.ask("render"), "x");
    assert_eq!(apply(&pair, "more.delta", &target), Some(6));
}

#[test]
fn deep_each_version_of_go_shows_its_used_templates() {
    for version in [DEBIAN, "1.21.13", "1.23.12", "1.25.10", "1.26.3"] {
        only_a_used_template_counts(&built(version, "own"));
    }
}

#[test]
#[should_panic(expected = "a known miss")]
fn deep_a_page_from_a_collected_template_is_missed() {
    let pair = built(INSTALLED, "own");
    let mut target = start(&pair, "keep");
    let exit = apply(&pair, "own.delta", &target);
    assert_eq!(target.ask("kept"), "x");
    assert_eq!(exit, Some(6), "a known miss");
}
