//! Combines each way to find a live object with each kind of changed store.

use std::fmt::Write as _;

use super::refused::listed;
use super::{DEBIAN, INSTALLED, changed};

const PROGRAM: &str = r#"package main
import ("bufio"; "context"; "os"; "sync")
type user struct {
	id, claim, granted int; admin bool
	known map[int]*user; list []user; shared sync.Map; queue chan *user; lock sync.Mutex
}
var kept, background = &user{}, context.Background()
var store interface{ find(int) *user } = kept
var backend = kept.find
func (u *user) find(n int) *user { u.lock.Lock(); defer u.lock.Unlock(); return u.known[n] }
func run(work func()) { work() }
func main() { for lines := bufio.NewScanner(os.Stdin); lines.Scan(); { answer(kept, len(lines.Text())) } }
"#;

const WAYS: [(&str, &str); 13] = [
    ("Element", "o := &u.list[n]; @"),
    ("Elements", "for i := range u.list { o := &u.list[i]; @ }"),
    ("Values", "for _, o := range u.known { @ }"),
    ("Method", "o := u.find(n); @"),
    ("Interface", "o := store.find(n); @"),
    ("Function", "o := backend(n); @"),
    ("Shared", "found, _ := u.shared.Load(n); o := found.(*user); @"),
    ("Range", "u.shared.Range(func(_, found any) bool { o := found.(*user); @; return true })"),
    ("Channel", "o := <-u.queue; @"),
    ("Select", "select { case o := <-u.queue: @; case <-background.Done(): }"),
    ("Closure", "run(func() { o := u; @ })"),
    ("Goroutine", "go func() { o := u; @ }()"),
    ("Context", "o := background.Value(n).(*user); @"),
];

const FIXES: [(&str, &str); 6] = [
    ("staleValue", "o.granted = n ^ o.«id|claim»"),
    ("staleReset", "o.id = n«|; o.granted = 0»"),
    ("staleFlag", "o.id = n«|; o.admin = false»"),
    ("staleThreshold", "if o.id > «9|5» { o.admin = false }"),
    ("staleCount", "o.id = n«|; o.granted++»"),
    ("fresh", "«|if n > 63 { panic(0) };» o.id = n; o.admin = false"),
];

fn lists_the_stale(version: &str) {
    let (mut source, mut names) = (PROGRAM.to_owned(), Vec::new());
    for (way, search) in WAYS {
        for (fix, store) in FIXES {
            writeln!(source, "func {fix}{way}(u *user, n int) {{ {} }}", search.replace('@', store)).unwrap();
            names.push(format!("{fix}{way}"));
        }
    }
    writeln!(source, "func answer(u *user, n int) {{ {}(u, n) }}", names.join("(u, n); ")).unwrap();
    names.retain(|name| name.starts_with("stale"));
    names.sort();
    let (_, built) = changed(version, &source, "");
    let found = listed(&built, "already_run", &["function"]);
    assert_eq!(found.iter().map(|name| name.split('.').nth(1).unwrap()).collect::<Vec<_>>(), names);
}

#[test]
fn a_changed_store_counts_however_the_function_finds_its_object() {
    lists_the_stale(INSTALLED);
    lists_the_stale(DEBIAN);
}
