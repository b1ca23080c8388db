//! Results of old code that live on after a patch, and new state that would have no value.

use std::process::Command;

use super::refused::listed;
use super::{DEBIAN, INSTALLED, changed, shell};
use crate::support::{LONG, Pair, Target, run};

/// The changes marked with ‹› have already run. The others are ordinary fixes, and the hook repairs `newQuota`.
const STARTED: &str = r#"package main
import ("bufio"; "errors"; "os"; "strconv"; "sync"; «|"example.org/own/hook"»)
type limits struct{ most int }
type server struct{ peers map[string]*limits }
var standard, shared = newLimits(), &server{map[string]*limits{}}
type factory interface{ build() *limits }
var maker factory = shared
var inlined, lazy, quota, built *limits
var once sync.Once
var pool = sync.Pool{New: pooled}
var verdicts, denied, stored = map[string]bool{}, map[string]bool{}, map[string]int{}
var depth, total, port int
var routes, fields []string
var loaded bool
var errLong = errors.New("long")
«|func init() { hook.PostApply(func() error { quota.most = 20; return nil }) }»
func newQuota() *limits { return &limits{«10|20»} }
func newLimits() *limits { return &limits{‹11|21›} }
func route(path string) { routes = append(routes, path + "‹a|b›") }
func setUp() { for _, path := range os.Args { route(path) }; reload(); quota = newQuota(); port, _ = parse("80"); configure(func(l *limits) { l.most = ‹31|41› }) }
func configure(option func(*limits)) { option(standard) }
func (s *server) build() *limits { l := plain(); ‹|l.most = 42;› return l }
func plain() *limits { return &limits{} }
func reload() { denied["a"] = true; ‹|denied["b"] = true› }
func prepare() { depth = ‹12|22› }
func accept() *limits { return &limits{‹13|23›} }
func (s *server) add(name string, l *limits) { s.peers[name] = l }
func open() { inlined = &limits{‹14|24›} }
func most() int { return ‹15|25› }
func pooled() any { return &limits{‹16|26›} }
func (l *limits) reset() { l.most = ‹17|27› }
func forSession() *limits { return &limits{‹18|28›} }
func session(lines chan string) { l := forSession(); for line := range lines { println(len(line) < l.most) } }
func allowed(name string) bool { ‹|if name == "root" { return false };› return len(name) > 1 }
func cached(name string) bool { v, ok := verdicts[name]; if !ok { v = allowed(name); verdicts[name] = v }; return v }
func parse(text string) (int, error) { «|if len(text) > 3 { return 0, errLong };» return strconv.Atoi(text) }
func field(line string) string { «|if line == "" { return "" };» return line[1:] }
func load() { if !loaded { loaded = true; denied["c"] = true; ‹|denied["d"] = true› } }
func forRequest() *limits { return &limits{«19|29»} }
func login(name string) { «|if name == "" { return };» shared.peers[name] = &limits{1}; total++ }
func answer(line string) string {
	once.Do(prepare)
	if lazy == nil { lazy = &limits{most()} }
	if line == "again" { standard = newLimits(); reload(); go session(nil); pool.Put(pool.Get()); inlined.reset() }
	shared.add(line, accept()); open(); cached(line); login(line); built = maker.build()
	n, _ := parse(line)
	stored[line] = n; total += n; fields = append(fields, field(line)); load()
	return strconv.Itoa(n + forRequest().most + quota.most)
}
func main() { setUp(); for lines := bufio.NewScanner(os.Stdin); lines.Scan(); { os.Stdout.WriteString(answer(lines.Text()) + "\n") } }
"#;

fn results_that_live_on(version: &str) {
    let (pair, built) = changed(version, &STARTED.replace('‹', "«").replace('›', "»"), "");
    let expected = [
        "main.(*limits).reset makes values that main.inlined keeps",
        "main.(*server).build makes values that main.built keeps",
        "main.accept makes values that main.shared keeps",
        "main.allowed makes values that main.verdicts keeps",
        "main.forSession makes values that main.session keeps",
        "main.load makes values that main.denied keeps",
        "main.most makes values that main.lazy keeps",
        "main.newLimits makes values that main.standard keeps",
        "main.open makes values that main.inlined keeps",
        "main.pooled makes values that a sync.Pool keeps",
        "main.prepare runs only once, under a sync.Once",
        "main.reload makes values that main.denied keeps",
        "main.route runs only at startup",
        "main.setUp.func1 makes values that main.standard keeps",
    ];
    assert_eq!(listed(&built, "already_run", &["function", "why"]), expected, "{version}");
    let inspected = pair.suture().arg("inspect").arg(pair.directory().join("own.delta")).output().unwrap();
    let shown = String::from_utf8_lossy(&inspected.stdout);
    assert!(
        shown.contains("path: main.accept → main.answer → main.(*server).add → main.answer → main.shared"),
        "{shown}"
    );
    let waived = pair.try_diff(&["--data=main.setUp.func1=keep"]);
    assert_eq!(listed(&waived, "already_run", &["function", "why"]), expected[..expected.len() - 1]);
    let mut target = pair.start();
    assert_eq!(target.ask("1000"), "1029");
    assert_eq!(pair.operate(&["apply"], &target, &LONG).exit, Some(6));
}

#[test]
fn a_process_is_not_protected_while_results_of_old_code_live_on() {
    results_that_live_on(INSTALLED);
}

#[test]
fn ordinary_fixes_and_repaired_results_are_protected() {
    let parts = STARTED.split(['‹', '›']).enumerate();
    let source: String =
        parts.map(|(at, part)| if at % 2 == 0 { part } else { part.split('|').next().unwrap() }).collect();
    let (pair, built) = changed(INSTALLED, &source, "");
    let mut target = pair.start();
    assert_eq!(target.ask("1000"), "1029");
    assert_eq!(pair.operate(&["apply"], &target, &LONG).exit, Some(0), "{built:?}");
    assert_eq!(target.ask("1000"), "49");
}

/// The frame of `login` has ended while `serve` still uses its result.
const OWN_LOOP: &str = r#"package main
import ("bufio"; "os")
type state struct{ rights int }
var lines = bufio.NewScanner(os.Stdin)
func (s *state) login() { for lines.Scan() && lines.Text() != "end" { s.rights = len(lines.Text()) & «7|3» } }
func (s *state) serve() { for lines.Scan() { println(s.rights) } }
func handle(s *state) { s.login(); s.serve() }
func main() { for lines.Scan() { go handle(&state{}) } }
"#;

#[test]
fn what_a_changed_loop_stores_may_outlive_its_frame() {
    let (_, built) = changed(INSTALLED, OWN_LOOP, "");
    assert_eq!(listed(&built, "already_run", &["function"]), ["main.(*state).login"]);
}

/// The slice of `joined` and `element` ends with its frame, but its content stays.
const OWN_SLICE: &str = r#"package main
import ("bufio"; "os"; "strings")
type state struct{ name, role string; rights []string }
var lines = bufio.NewScanner(os.Stdin)
func (s *state) joined() { LOOP; s.role = strings.Join(words, " ") }
func (s *state) element() { LOOP; s.role = words[2] }
func (s *state) returned() []string { LOOP; return words }
func (s *state) stored() { LOOP; s.rights = words }
func (s *state) cut() { LOOP; s.rights = words[1:] }
func (s *state) passed() { LOOP; s.set(words) }
func (s *state) set(words []string) { s.rights = words }
func (s *state) serve() { for lines.Scan() { println(s.role, s.rights[0]) } }
func handle(s *state) { s.joined(); s.element(); s.rights = s.returned(); s.stored(); s.cut(); s.passed(); s.serve() }
func main() { for lines.Scan() { go handle(&state{}) } }
"#;

#[test]
fn what_a_changed_loop_collects_in_a_slice_may_outlive_its_frame() {
    let filling = r#"var words []string
        for lines.Scan() { if len(words) > 2 { «words[len(words)-1] += s.name|break» } else { words = append(words, "") } }"#;
    let (_, built) = changed(INSTALLED, &OWN_SLICE.replace("LOOP", filling), "");
    let expected = ["cut", "element", "joined", "passed", "returned", "stored"]
        .map(|name| format!("main.(*state).{name}"));
    assert_eq!(listed(&built, "already_run", &["function"]), expected);
}

#[test]
fn the_object_with_which_a_goroutine_begins_keeps_what_is_stored_in_it() {
    let source = OWN_SLICE.replace("LOOP", "words := strings.Fields(s.name)");
    let (_, built) =
        changed(INSTALLED, &source.replace("return words", r#"return append(words, "«a|b»")"#), "");
    assert_eq!(listed(&built, "already_run", &["function"]), ["main.(*state).returned"]);
}

#[test]
fn a_hook_before_the_switch_repairs_nothing_with_a_changed_function() {
    let source = r#"package main
«|import "example.org/own/hook"
func init() { hook.PreApply(func() error { early(); return nil }); hook.PostApply(func() error { late(); return nil }) }»
var first, second int
func early() { first = «1|2» }
func late() { second = «1|2» }
func main() { early(); late(); for { println(first, second) } }
"#;
    let (_, built) = changed(INSTALLED, source, "");
    assert_eq!(listed(&built, "already_run", &["function"]), ["main.early"]);
}

/// `lazy`, `late` and `calls` get their values in a running process.
const UNSET: &str = r#"package main
import ("sync"; "time")
«var revoked []string|var state struct{ revoked []string }»
«|var tries, lazy, late map[int]int; var blocked []int; var limit, calls, spare int; var second sync.Once; var current *int»
var first sync.Once
func setUp() { println(); «|tries = map[int]int{}; blocked = append(blocked, 1); spare = 1» }
func prepare() { println(); «|limit = 3» }
func connect(n int) { println(); «|current = &n» }
func check() { println(); «|calls++; if lazy == nil { lazy = map[int]int{} }; second.Do(func() { late = map[int]int{} })» }
func answer() {
	first.Do(prepare); check()
	«revoked = append(revoked, "a")|state.revoked = append(state.revoked, "a"); tries[limit] += len(blocked) + *current + lazy[calls] + late[spare]»
}
func main() { setUp(); check(); for { time.Sleep(1); connect(1); answer() } }
"#;

fn unset_variables(version: &str) {
    let (pair, built) = changed(version, UNSET, "");
    assert!(listed(&built, "refusals", &["symbol"]).contains(&"main.revoked".to_owned()), "{built:?}");
    let words =
        "--json diff --old own.old --new own.new --data main.revoked=keep --data main.spare=keep".split(' ');
    let rest = crate::support::finish(pair.suture().current_dir(pair.directory()).args(words));
    assert_eq!(
        listed(&rest, "refusals", &["symbol"]),
        ["main.blocked", "main.current", "main.limit", "main.tries"]
    );
}

#[test]
fn a_new_variable_needs_a_value() {
    unset_variables(INSTALLED);
}

/// The limits are harmless. Any input may name the method `Helper`.
const REFLECTED: &str = r#"package main
import ("os"; "reflect")
const ( «|nobody = iota;» admin «= iota|»; guest )
const ( read uint8 = 1 << iota; «|list;» write )
const ( most = «100|200»; «|usual = 100» )
type api struct{ n int }
func (a *api) «Drop|drop»() { a.n = 0 }
func (a *api) Set(n «int|uint8») { a.n = int(n) }
«|func (a *api) Validate() bool { return a.n > 0 }
func (a *api) Helper() int { return a.n }»
func answer(a *api) {
	reflect.ValueOf(a).MethodByName(os.Args[1]).Call(nil)
	made := reflect.Zero(reflect.MapOf(reflect.TypeOf(""), reflect.TypeOf(a))).Interface()
	«println(made)|_, is := made.(map[string]*api); println(is, a.Helper())»
}
var kept any
func keep() { kept = «1|map[int8]*api{}» }
func main() { answer(&api{}); keep() }
"#;

fn reflection_and_constants(version: &str) {
    let all = listed(&changed(version, REFLECTED, "").1, "refusals", &["symbol", "message"]);
    let expected = [
        "*main.api its method Drop is gone",
        "*main.api its method Helper is new",
        "*main.api its method Set has another signature",
        "*main.api its method Validate is new",
        "main.admin main.admin has another value",
        "main.write main.write has another value",
        "map[int8]*main.api new code uses this type",
        "map[string]*main.api new code uses this type",
    ];
    assert_eq!(all.iter().map(|line| line.split(',').next().unwrap()).collect::<Vec<_>>(), expected);
}

#[test]
fn reflection_and_stored_constants_keep_their_old_meaning() {
    reflection_and_constants(INSTALLED);
}

#[test]
fn deep_state_in_the_oldest_go() {
    results_that_live_on(DEBIAN);
    unset_variables(DEBIAN);
    reflection_and_constants(DEBIAN);
}

const WITH_PLUGINS: &str = r#"export CGO_ENABLED=1 CC=gcc; mkdir -p a/rule a/linking a/other; cd a
printf 'module example.org/own\ngo 1.19\n' > go.mod
echo 'package rule; func Word() string { return "old" }' > rule/rule.go
echo 'package main; import "example.org/own/rule"; func Word() string { return rule.Word() }' > linking/main.go
echo 'package main; func Word() string { return "" }' > other/main.go
printf %s 'package main; import ("bufio"; "os"; "plugin"; "example.org/own/rule")
//go:noinline
func answer(path string) string { if _, err := plugin.Open(path); err != nil { panic(err) }; return rule.Word() }
func main() { for lines := bufio.NewScanner(os.Stdin); lines.Scan(); { os.Stdout.WriteString(answer(lines.Text()) + "\n") } }' > main.go
for name in linking other; do go build -trimpath -buildmode=plugin -o ../$name.so ./$name; done
cd ..; cp -r a b; sed -i s/old/new/ b/rule/rule.go; diff -ru a b > fix || true
"$SUTURE" build --source a --patch fix --run 'go build -trimpath' --artifact own --keep . -o own.delta"#;

#[test]
fn deep_a_plugin_keeps_its_copy_of_a_changed_package() {
    let pair = Pair::kept(tempfile::tempdir().unwrap(), "own");
    run(&mut shell(pair.directory(), INSTALLED, WITH_PLUGINS));
    let mut command = Command::new(&pair.old);
    command.current_dir(pair.directory());
    let mut target = Target::start(command);
    assert_eq!(target.ask("other.so"), "old");
    assert_eq!(pair.operate(&["apply"], &target, &LONG).exit, Some(0));
    assert_eq!(target.ask("linking.so"), "new");
    let copy = &pair.ps(&target)["patches"][0]["old_code"][0];
    assert!(copy["function"] == "example.org/own/rule" && copy["in_plugin"] == true, "{copy}");
    assert_eq!(pair.operate(&["revert"], &target, &LONG).exit, Some(0));
    let refused = pair.operate(&["apply"], &target, &LONG);
    assert!(refused.json.to_string().contains("a plugin has its own copy"), "{refused:?}");
    assert_eq!(target.ask("other.so"), "old");
}
