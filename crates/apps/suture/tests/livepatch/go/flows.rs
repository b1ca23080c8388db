//! Results of old code that reach lasting state on indirect ways, and fixes that only some builds show.

use super::refused::listed;
use super::{DEBIAN, INSTALLED, build_side, changed, shell};
use crate::support::finish;

/// Each function `by…` has made a value that lives on. The functions `passing…` take the same ways, and their values don't.
const FLOWS: &str = r#"package main
import ("bufio"; "io"; "os"; "reflect"; «|"example.org/own/hook"»)
type limits struct{ most int }
type large struct{ name string; sizes [40]int; strict bool; tries int32; most int }
type source interface{ most() int }
type sink interface{ put(int) }
type local struct{ n int }
type fleeting struct{ n int }
type meter interface{ most() int; unit() }
type printer interface{ put(int); flush() }
type server struct{ make, peek func() int; save, show func(int); updates, events chan int; config large }
var s = &server{updates: make(chan int, 1), events: make(chan int, 1)}
var from, to, gauge, out = source(&local{}), sink(&local{}), meter(&fleeting{}), printer(&fleeting{})
var free, jobs, quit = make(chan *limits, 1), make(chan limits, 1), make(chan bool)
var returned, passed, made, saved, sent, selected, far, deep, third, fourth int
var tries int32
var rate float64
var copied, argument large
var handler, fallback func() int
«|func init() { hook.PostApply(func() error { current.a = 21; println(third); fourth = 24; return nil }) }»
func (l *local) most() int { return byInterfaceResult() }
func (l *local) put(n int) { passed = n }
func (f *fleeting) most() int { return passingInterfaceResult() }
func (f *fleeting) put(n int) { println(n) }
func (f *fleeting) unit() {}
func (f *fleeting) flush() {}
func byInterfaceResult() int { return «1|2» }
func byInterfaceArgument() { to.put(«1|2») }
func passingInterfaceResult() int { return «1|2» }
func passingInterfaceArgument() { out.put(«1|2») }
func byFieldResult() int { return «1|2» }
func byFieldArgument() { s.save(«1|2») }
func passingFieldResult() int { return «1|2» }
func passingFieldArgument() { s.show(«1|2») }
func (s *server) install(make func() int) { s.make, s.peek, s.save, s.show = make, passingFieldResult, func(n int) { saved = n }, func(n int) { println(n) } }
func byChannel(n int) { s.updates <- n + «10|20» }
func bySelect(n int) { select { case jobs <- limits{n + «10|20»}: case <-quit: } }
func byFreeList() { free <- &limits{«1|2»} }
func passingChannel(n int) { s.events <- n + «10|20» }
func (s *server) receive() { sent = <-s.updates; select { case job := <-jobs: selected = job.most; case n := <-s.events: println(n) } }
func reuse() { select { case l := <-free: println(l.most); default: } }
func byLargeResult(n int) large { return large{name: "a", most: n + «10|20»} }
func bySmallField(n int32) large { return large{strict: true, tries: n + «10|20»} }
func byLargeArgument(n int) { keep(large{most: n + «10|20»}) }
func passingLarge(n int) large { return large{name: os.Args[0], most: n + «10|20»} }
func keep(l large) { argument = l }
func relay(n int) large { l := byLargeResult(n); l.name = "b"; return l }
func byFloat() float64 { return «1.5|2.5» }
func byFarResult(n int) int { return n + «10|20» }
func up1(n int) int { return byFarResult(n) }
func up2(n int) int { return up1(n) }
func up3(n int) int { return up2(n) }
func up4(n int) int { return up3(n) }
func up5(n int) int { return up4(n) }
func up6(n int) int { return up5(n) }
func byFarArgument() { down1(«1|2») }
func down1(n int) { down2(n) }
func down2(n int) { down3(n) }
func down3(n int) { deep = n }
«func byRemoval() int { return 1 }
func enrol() { handler = byRemoval; fallback = func() int { return 2 } }|»
func connect() { «enrol()|println()» }
func listen() { go accept(&peer{}) }
func byHalfRepair() { current = &struct{ a, b int }{«11, 12|21, 22»} }
var current *struct{ a, b int }
func byReadingHook() { third = «13|23» }
func passingRepaired() { fourth = «14|24» }
var lent, filled, listed, written, read, reflected, called int
var writer, reader = io.ByteWriter(&local{}), io.ByteReader(&local{})
func byLocal(n int) { l := limits{n + «10|20»}; adopt(&l) }
func adopt(l *limits) { lent = l.most }
func passingLocal(n int) { l := limits{n + «10|20»}; show(&l) }
func show(l *limits) { println(l.most) }
func byLocalOfCaller(l *limits) { l.most = «10|20» }
func byList(n int) { list(n, n + «10|20») }
func list(all ...int) { for _, n := range all { listed = n } }
func (l *local) WriteByte(b byte) error { written = int(b); return nil }
func (l *local) ReadByte() (byte, error) { return byStandardResult(), nil }
func byStandardArgument() { writer.WriteByte(«1|2») }
func byStandardResult() byte { return «1|2» }
func byReflectedStore() { reflect.ValueOf(&reflected).Elem().SetInt(«1|2») }
func byReflectedCall() *limits { return &limits{«1|2»} }
func invoke(f any) { called = reflect.ValueOf(f).Call(nil)[0].Interface().(*limits).most }
type dialer struct{ testHooks, usedTestHooks *limits }
var dial, testHookDial = &dialer{}, (*limits)(nil)
func passingTestHook(d *dialer) { «if d.testHooks != nil { down3(7) }; if testHookDial != nil { down3(8) };|» down3(9) }
func byUsedHook(d *dialer) { «if d.usedTestHooks != nil { down3(7) };|» down3(9) }
type queue struct{ all []int; wake chan bool }
var outgoing, rules = &queue{}, &queue{}
func (q *queue) push(n int) { q.all = append(q.all, n); select { case q.wake <- true: default: } }
func (q *queue) add(n int) { q.all = append(q.all, n) }
func twice(n int) int { return 2 * n }
func passingQueue(n int) int { return twice(n) + «10|20» }
func byRule(n int) int { return twice(n) + «10|20» }
var verdicts = map[int]bool{}
func byFarVerdict(n int) bool { «|if n == 7 { return false };» return n > 1 }
func ask1(n int) bool { return byFarVerdict(n) }
func ask2(n int) bool { return ask1(n) }
func ask3(n int) bool { return ask2(n) }
func ask4(n int) bool { return ask3(n) }
func ask5(n int) bool { return ask4(n) }
func ask6(n int) bool { return ask5(n) }
func cached(n int) { if _, ok := verdicts[n]; !ok { verdicts[n] = ask6(n) } }
func byDerivedNumber(n int) int { return twice(n) + «10|20» }
func undecided(n int) *int { n = twice(n) + «10|20»; return &n }
// The indented function can be inlined, until the fix makes it longer.
 func (l *limits) set(n int) { «|twice(n); twice(n);» l.most = n }
func passingOutlined(l *limits) { println(); l.set(10) }
func byOutlined(l *limits) { l.set(«10|20») }
var shared = &limits{}
var input []byte
func passingRest(text []byte) []byte { return text[«2|3»:] }
type peer struct{ secret, shown int }
func byDroppedCopy(p *peer, n int) { p.secret = twice(n); «p.shown = p.secret|» }
func passingDroppedCopy(p *peer, n int) { p.secret = twice(n); «p.shown = p.secret|» }
func (p *peer) serve() { for n := range s.events { byDroppedCopy(p, n); passingDroppedCopy(&peer{}, n) } }
var accept = (*peer).serve
type huge struct{ buffer [20000]byte; most int }
var beyond, nested int
func byHuge(n int) huge { return huge{most: n + «10|20»} }
func useHuge(n int) { h := byHuge(n); println(); beyond = h.most }
type link struct{ next *link; save func(int) }
var chain = &link{}
func (l *link) install() { l.save = func(n int) { nested = n } }
func byLongChain(l *link) { l.next.next.next.next.next.next.next.next.save(«1|2») }
func indirectly(n int) {
	useHuge(n); listen(); chain.install(); byLongChain(chain)
	outgoing.push(len(passingRest(input)))
	cached(n); down1(byDerivedNumber(n)); down1(*undecided(n)); passingOutlined(shared); byOutlined(shared)
	outgoing.push(passingQueue(n)); rules.add(byRule(n))
	dial.usedTestHooks = &limits{}; passingTestHook(dial); byUsedHook(dial)
	var l limits
	byLocalOfCaller(&l); filled = l.most
	b, _ := reader.ReadByte(); read = int(b)
	byLocal(n); passingLocal(n); byList(n); byStandardArgument(); byReflectedStore(); invoke(byReflectedCall)
}
func answer(n int) {
	indirectly(n)
	returned, made, far, rate = from.most(), s.make(), up6(n), byFloat()
	println(gauge.most(), s.peek(), handler(), fallback())
	byInterfaceArgument(); passingInterfaceArgument(); byFieldArgument(); passingFieldArgument()
	byChannel(n); bySelect(n); byFreeList(); passingChannel(n); s.receive(); reuse()
	byLargeArgument(n); byFarArgument(); connect(); byHalfRepair(); byReadingHook(); passingRepaired(); copies(n)
}
func copies(n int) { s.config = relay(n); tries = bySmallField(int32(n)).tries; l := passingLarge(n); copied.name = l.name; println(l.most) }
func main() { s.install(byFieldResult); for lines := bufio.NewScanner(os.Stdin); lines.Scan(); { answer(len(lines.Text())) } }
"#;

fn flows(version: &str) {
    let expected = [
        "main.byChannel makes values that main.sent keeps",
        "main.byDerivedNumber makes values that main.deep keeps",
        "main.byDroppedCopy makes values that main.(*peer).serve keeps",
        "main.byFarArgument makes values that main.deep keeps",
        "main.byFarResult makes values that main.far keeps",
        "main.byFarVerdict makes values that main.verdicts keeps",
        "main.byFieldArgument makes values that main.saved keeps",
        "main.byFieldResult makes values that main.made keeps",
        "main.byFloat makes values that main.rate keeps",
        "main.byFreeList makes values that main.reuse keeps",
        "main.byHalfRepair has several new values, and the hooks set only some of them",
        "main.byHuge makes values that main.beyond keeps",
        "main.byInterfaceArgument makes values that main.passed keeps",
        "main.byInterfaceResult makes values that main.returned keeps",
        "main.byLargeArgument makes values that main.argument keeps",
        "main.byLargeResult makes values that main.s keeps",
        "main.byList makes values that main.listed keeps",
        "main.byLocal makes values that main.lent keeps",
        "main.byLocalOfCaller makes values that main.filled keeps",
        "main.byLongChain makes values that main.nested keeps",
        "main.byOutlined makes values that main.shared keeps",
        "main.byReadingHook makes values that main.third keeps",
        "main.byReflectedCall makes values that main.called keeps",
        "main.byReflectedStore makes values that main.reflected keeps",
        "main.byRemoval is removed, but main.handler keeps it as a value",
        "main.byRule makes values that main.rules keeps",
        "main.bySelect makes values that main.selected keeps",
        "main.bySmallField makes values that main.tries keeps",
        "main.byStandardArgument makes values that main.written keeps",
        "main.byStandardResult makes values that main.read keeps",
        "main.byUsedHook makes values that main.deep keeps",
        "main.enrol.func1 is removed, but main.fallback keeps it as a value",
    ];
    let (_, built) = changed(version, FLOWS, "");
    assert_eq!(listed(&built, "already_run", &["function", "why"]), expected, "{version}");
    assert!(built.json["notes"].to_string().contains("old state is unknown: main.undecided"), "{built:?}");
}

#[test]
fn old_results_are_followed_through_interfaces_fields_channels_and_copies() {
    flows(INSTALLED);
}

#[test]
fn deep_old_results_are_followed_in_the_oldest_go() {
    flows(DEBIAN);
}

/// Only `helped` and `gathered` still make their copies.
const COPIES: &str = r#"package main
import ("bufio"; "os"; "strings")
type user struct{ claim, granted, pending int; shown string; name [32]byte; group *user; list []int; known map[string]int }
var kept, line = &user{}, ""
func grant(u *user, n int) { u.granted = n }
func appended(u *user, n int) { u.claim = n; «u.list = append(u.list, n)|» }
func cleared(u *user, n int) { u.claim = n; u.granted = «n|0» }
func cloned(u *user, text string) { u.claim++; «u.shown = strings.Clone(text)|» }
func copied(u *user, text string) { u.claim++; «copy(u.name[:], text)|» }
func mapped(u *user, n int) { u.claim = n; «u.known[line] = n|» }
func masked(u *user, n int) { u.granted = n« | & 7» }
func moved(u *user, n int) { «u.granted|u.pending» = n }
func nested(u *user, n int) { u.granted = n; «u.group.granted = n|» }
func other(u *user, n, proof int) { u.granted = «n|proof» }
func set(u *user, n int) { u.claim = n; «grant(u, n)|» }
func grantSome(u *user, n int) { u.granted = n & 7 }
func promote(u *user) { u.granted = 1 }
func setBit(u *user) { u.claim++; «u.granted ^= 4|» }
func setByCall(u *user) { u.claim++; «promote(u)|» }
func setComputed(u *user, n int) { u.claim++; «u.granted = n + 3|» }
func setConstant(u *user) { u.claim++; «u.granted = 1|» }
func setFromMasked(u *user) { u.granted = u.claim«| & 7» }
func setFromOther(u *user) { u.granted = «u.claim|u.pending» }
func setMasked(u *user, n int) { grant(u, n«| & 7») }
func setSome(u *user, n int) { «u.granted = n|grantSome(u, n)» }
func gather(u *user, n int) { if len(u.list) == 0 { u.list = append(u.list, 0) }; u.list[len(u.list)-1] = n }
func gathered(u *user, n int) { «u.list = append(u.list, n)|gather(u, n)» }
func helped(u *user, n int) { «u.granted = n|grant(u, n)» }
func answer(n int) {
	appended(kept, n); cleared(kept, n); cloned(kept, line); copied(kept, line); mapped(kept, n)
	masked(kept, n); other(kept, n, 1); moved(kept, n); nested(kept, n); set(kept, n); helped(kept, n); gathered(kept, n)
	promote(kept); setComputed(kept, n); setBit(kept); setByCall(kept); setConstant(kept); setFromMasked(kept); setFromOther(kept); setMasked(kept, n); setSome(kept, n)
}
func main() { for lines := bufio.NewScanner(os.Stdin); lines.Scan(); { line = lines.Text(); answer(len(strings.Clone(line))) } }
"#;

#[test]
fn a_copy_that_the_fix_drops_stays_in_live_objects() {
    let expected = "appended cleared cloned copied mapped masked moved nested other set \
                    setBit setByCall setComputed setConstant setFromMasked setFromOther setMasked setSome";
    let (_, built) = changed(INSTALLED, COPIES, "");
    assert_eq!(
        listed(&built, "already_run", &["function"]).join(" ").replace("main.", ""),
        expected,
        "{built:?}"
    );
}

/// `clamp`, `extended` and the shadow field of `conn` are harmless.
const MEANINGS: &str = r#"package main
import ("os"; "reflect"; «|"example.org/own/shadow"»)
type peer struct{ n, m int }
type conn struct{ n, m int }
«|var tries shadow.Field[peer, int]; var resets shadow.Field[conn, int]»
var roles, state, most = map[string]int{}, 0, 0
const page = "{{if .Allowed}}yes{{end}}"
type view struct{ n int }
«|func (v *view) Allowed() bool { return v.n > 0 }
func (v *view) Helper() bool { return v.n > 1 }»
var shown any = &view{}
func login(name string) bool {
	const ( nobody = iota; «|banned;» admin; guest )
	if name == "root" { roles[name] = admin } else if len(name) > 5 { roles[name] = guest }
	return roles[name] == admin
}
func set(name string, role int) { roles[name] = role }
func get(name string) int { return roles[name] }
func grant(name string) bool {
	const ( nobody = iota; «|banned;» admin; guest )
	if name == "root" { set(name, admin) } else if len(name) > 5 { set(name, guest) }
	return get(name) == admin
}
func extended(n int) bool { const ( open = 1; closed = 2; «|broken = 3» ); if n > 9 { state = open }; if n < 0 { state = closed }; «|if n == 5 { state = broken };» return state == closed }
func clamp() { if most > «10|20» { most = «10|20» } }
func clone(p peer) *peer { return &p }
func serve(p *peer, c *conn, v *view) { println(clone(*p), c«|, tries.Of(p), resets.Of(c), v.Allowed(), v.Helper()») }
func render(text string, data any) { reflect.ValueOf(data).MethodByName(text).Call(nil) }
func answer() { login(os.Args[1]); grant(os.Args[1]); extended(most); clamp(); serve(&peer{}, &conn{}, &view{}); render(page, shown) }
func main() { for { answer() } }
"#;

#[test]
fn copies_templates_and_local_constants_keep_their_meaning() {
    let (pair, built) = changed(INSTALLED, MEANINGS, "");
    let expected = [
        "*main.view its method Allowed is new, but reflection in the process won't find it",
        "main.peer it has a shadow field, whose value would be lost where main.clone copies it",
    ];
    assert_eq!(listed(&built, "refusals", &["symbol", "message"]), expected);
    let accepted = ["--type=main.view=compatible:unused", "--type=main.peer=compatible:unused"];
    assert_eq!(
        listed(&pair.try_diff(&accepted), "refusals", &["code", "symbol"]),
        ["type-layout-changed main.grant", "type-layout-changed main.login"]
    );
    assert_eq!(
        pair.try_diff(&[&accepted[..], &["--data=main.login=keep", "--data=main.grant=keep"]].concat()).exit,
        Some(0)
    );
}

const LINKED: &str = r#"mkdir a; cd a; printf 'module example.org/own\ngo 1.19\n' > go.mod; echo 1 > release
printf %s 'package main; var key, version string
//go:noinline
func answer() { println(key, version, 1) }
func main() { for { answer() } }' > main.go
cd ..; cp -r a b; sed -i s/1/2/ b/main.go b/release; diff -ru a b > fix || true
exec "$SUTURE" --json build --source a --patch fix --artifact own --keep . -o own.delta \
    --run 'n=$(cat release); go build -trimpath -ldflags "-X main.key=$n -X main.version=$n"'"#;

#[test]
fn a_string_that_the_linker_sets_has_to_keep_its_value_unless_it_describes_the_build() {
    let here = tempfile::tempdir().unwrap();
    let built = finish(&mut shell(here.path(), INSTALLED, LINKED));
    assert_eq!(listed(&built, "refusals", &["code", "symbol"]), ["initialiser-changed main.key"]);
    assert!(built.json["notes"].to_string().contains("main.version keeps the value"), "{built:?}");
}

/// Neither the old build nor the second fix alone shows what the first fix has left in the process.
const STACKED: &str = r#"package main
import ("bufio"; "os"; «|"example.org/own/hook"»)
«|var limit, depth int
func init() { hook.PostApply(func() error { load(); return nil }) }
func fill() { limit = LIMIT }»
func load() { println(); «|depth = DEPTH» }
func store(n int) { «|if n > 100 { return };|» println(n«|, limit, depth») }
func handle(n int) { println(); «||if n > 100 { return };» store(n) }
func open() { println(); «|fill()» }
func reply() int { return «1|2|3» }
func main() { for lines := bufio.NewScanner(os.Stdin); lines.Scan(); { load(); open(); handle(len(lines.Text())); println(reply()) } }
"#;

#[test]
fn a_second_fix_is_compared_with_its_base_patch() {
    let source = |number: &str| STACKED.replace("LIMIT", number).replace("DEPTH", number);
    let (pair, first) = changed(INSTALLED, &source("10"), "--data main.limit=keep --data main.depth=keep");
    assert_eq!((first.exit, first.json.get("already_run")), (Some(0), None), "{first:?}");
    let second = build_side(pair.directory(), INSTALLED, (&source("20"), 2), "--base own.delta -o 2.delta");
    assert_eq!(
        listed(&second, "already_run", &["function", "why"]),
        ["main.fill makes values that main.limit keeps", "main.load makes values that main.depth keeps"]
    );
    let inspected =
        finish(pair.suture().current_dir(pair.directory()).args(["--json", "inspect", "2.delta"]));
    let awaited = inspected.json["meta"]["go"]["awaited"].as_array().unwrap();
    assert!(
        awaited.iter().any(|frame| frame["name"] == "main.handle" && frame["is_old"] == true),
        "{awaited:?}"
    );
}

/// `nested` lowers only what it has raised.
const COUNTS: &str = r#"package main
import ("sync"; "sync/atomic")
type conn struct{ refs, held int; busy atomic.Int32; group sync.WaitGroup }
«|var active, depth int; var total int64»
var peers = map[int]int{}
func (c *conn) hold() { c.held++ }
func (c *conn) drop() { if c.held--; c.held == 0 { println() } }
func open(c *conn) { println(); «|if active > 9 { return }; active++; c.refs++; c.busy.Add(1); atomic.AddInt64(&total, 1); peers[1]++; c.hold(); c.group.Add(1)» }
func variable() { println(); «|active--» }
func field(c *conn) { println(); «|c.refs--» }
func atomicField(c *conn) { println(); «|c.busy.Add(-1)» }
func atomicVariable() { println(); «|atomic.AddInt64(&total, -1)» }
func entry() { println(); «|peers[1]--» }
func helper(c *conn) { println(); «|c.drop()» }
func group(c *conn) { println(); «|c.group.Done()» }
func nested(c *conn) { «|depth++; c.refs++; defer func() { depth--; c.refs-- }();» println() }
var c = &conn{}
func main() { for { c.hold(); c.drop(); c.group.Add(len(peers)); open(c); variable(); field(c); atomicField(c); atomicVariable(); entry(); helper(c); group(c); nested(c) } }
"#;

#[test]
fn new_code_must_not_lower_a_count_that_old_code_has_not_raised() {
    let expected = ["atomicField", "atomicVariable", "entry", "field", "group", "helper", "variable"];
    assert_eq!(
        listed(&changed(INSTALLED, COUNTS, "").1, "refusals", &["symbol"]),
        expected.map(|name| format!("main.{name}"))
    );
}

/// Only the closure of `passed` ends with the call that takes it.
const CALLBACKS: &str = r"package main
type box struct{ n int; f func() int }
var kept func() int
var queue = make(chan func() int, 1)
var setter = keep
func call(f func() int) { println(); println(f()) }
func relay(f func() int) { println(); call(f) }
func keep(f func() int) { kept = f }
func same(f func() int) func() int { return f }
func unbox(b *box) { kept = b.f }
func wrap(f func() int) { unbox(&box{1, f}) }
func send(f func() int) { queue <- f }
func passed() { println(«1|2»); relay(func() int { return «1|2» }) }
func stored() { println(«1|2»); keep(func() int { return «1|2» }) }
func returned() { println(«1|2»); kept = same(func() int { return «1|2» }) }
func boxed() { println(«1|2»); wrap(func() int { return «1|2» }) }
func sent() { println(«1|2»); send(func() int { return «1|2» }) }
func indirect() { println(«1|2»); setter(func() int { return «1|2» }) }
func main() { for { passed(); stored(); returned(); boxed(); sent(); indirect() } }
";

#[test]
fn a_closure_may_change_with_its_maker_if_it_is_only_passed_down() {
    let expected =
        ["boxed", "indirect", "returned", "sent", "stored"].map(|name| format!("main.{name}.func1"));
    assert_eq!(listed(&changed(INSTALLED, CALLBACKS, "").1, "refusals", &["symbol"]), expected);
}

const RECOMPUTED: &str = r#"package main
import ("bufio"; "os"; "sync"; "sync/atomic")
type user struct {
	claim, id, granted int; admin bool; name string; rights [8]int; known map[int]int; key []byte; next *user
	tries atomic.Int64; shared sync.Map; lock sync.Mutex
}
var kept, last, limits = &user{}, 0, struct{ lax, strict int }{9, 3}
func grant(u *user, n int) { u.granted = n }
func weak(n, rounds int) int { return n + rounds + last }
func strong(n, rounds int) int { return n * rounds }
func staleVerdict(n int) bool { return n «>=|>» last }
func freshAnswer(n int) bool { return n «>=|>» last }
func staleAll(u *user, n int) { for u.id = n; u != nil; u = u.next { u.granted = n & «15|7» } }
func staleArgument(u *user, n int) { u.granted = weak(n, «1|2») }
func staleCallee(u *user, n int) { u.granted = «weak|strong»(n, 1) }
func staleComparison(u *user, n int) { u.admin = n «>=|>» u.id }
func staleCondition(u *user, n int) { u.admin = «true|u.id == 3» }
func staleConjunct(u *user, n int) { u.admin = n == 1 && u.id > 0«| && u.claim > 0» }
func staleElement(u *user, n int) { u.rights[n] = n & «15|7» }
func staleEntry(u *user, n int) { u.known[n] = n «^|&» u.id }
func staleField(u *user, n int) { u.granted = n & u.«claim|id» }
func staleGlobal(u *user, n int) { last = n «^|&» u.id }
func staleMask(u *user, n int) { u.granted = n & «15|7» }
func staleOperator(u *user, n int) { u.granted = n «^|&» u.id }
func staleOrder(u *user, n int) { u.granted = «n - u.id|u.id - n» }
func staleReset(u *user, n int) { u.id = n«|; u.granted = 0» }
func staleResetByCall(u *user, n int) { u.id = n«|; grant(u, 0)» }
func staleResetNested(u *user, n int) { u.id = n«|; u.next.granted = 0» }
func staleRevoked(u *user, n int) { u.granted &^= «1|3» }
func staleSetter(u *user, n int) { grant(u, n «^|&» u.id) }
func staleText(u *user, n int) { u.name = u.next.name[«1|2»:] }
func staleVariable(u *user, n int) { u.granted = n + limits.«lax|strict» }
func admit(n int, u *user) { u.granted = n; u.claim = weak(n, 1) }
func staleHelper(u *user, n int) { admit(n «^|&» u.id, u) }
func staleLogout(u *user, n int) { if n > 0 { u.granted = n } else { u.id = 0«|; u.granted = 0» } }
func staleGroups(u *user, n int) { for of := u; of != nil; of = of.next { n |= of.claim«| & 7» }; u.granted = n }
func staleDeleted(u *user, n int) { u.id = n«|; delete(u.known, n)» }
func staleCredit(u *user, n int) { u.granted += n«| & 7» }
func staleBonus(u *user, n int) { u.id = n«; u.granted += n|» }
func staleFee(u *user, n int) { u.id = n«|; u.granted -= n» }
func staleTotal(u *user, n int) { for of := u; of != nil; of = of.next { n += of.claim«| & 7» }; u.granted = n }
func staleSummand(u *user, n int) { for of := u; of != nil; of = of.next { n += of.«claim|id» }; u.granted = n }
func staleVotes(u *user, n int) { for of := u; of != nil; of = of.next { if of.claim > «3|4» { n++ } }; u.granted = n }
func staleRounds(u *user, n int) { for i := 0; i < «1000|9000»; i++ { n = weak(n, 1) }; u.granted = n }
func staleKey(u *user, n int) { for i := range u.key { u.key[i] = u.name[i] «^|&» byte(n) } }
func staleAppended(u *user, n int) { u.key = append(u.key, byte(n «^|&» u.id)) }
func stalePrefix(u *user, n int) { copy(u.key, u.name«|[n:]») }
func staleLoneReset(u *user, n int) { u.id = n«|; if n == 3 { u.granted = 0 }» }
func staleFailure(u *user, n int) { if n == 3 { «|u.granted = 0;» return }; u.id = n }
func welcome(u *user, n int) { admit(n, u); println() }
func staleDeep(u *user, n int) { welcome(u, n «^|&» u.id) }
func greet(u *user, n int) { welcome(u, n); println() }
func staleDelegated(u *user, n int) { greet(u, n «^|&» u.id) }
func staleAtomic(u *user, n int) { u.id = n«|; u.tries.Add(1)» }
func staleNonce(u *user, n int) { u.id = n«|; u.known[n] = 1» }
func staleMapKey(u *user, n int) { u.known[n «^|&» u.id] = 1 }
func staleListed(u *user, n int) { u.id = n«|; u.key = append(u.key, byte(n))» }
func staleWiped(u *user, n int) { u.id = n«|; for i := range u.key { u.key[i] = 0 }» }
func staleShared(u *user, n int) { u.shared.Store(1, n «^|&» u.id) }
func staleEvicted(u *user, n int) { u.id = n«|; u.shared.Delete(n)» }
var users = map[int]*user{1: kept}
func session(n int) *user { return users[n] }
func staleFound(n int) { u := session(n); u.id = n«|; u.granted = 0» }
func staleSecondBranch(u *user, n int) { if n == 3 { u.id++; println() } else if u.claim == 5 { «|u.id++;» print(n) } }
func staleTwoBranches(u *user, n int) { if n == 3 { «|u.id++;» println() } else if u.claim == 5 { «|u.id += 2;» print(n) } }
func staleOneBranch(u *user, n int) { if n == 3 { u.id++; println() } else if u.claim == 5 { «u.id++;|» print(n) } }
func staleTwice(u *user, n int) { u.id++; println(); «|if n == 3 { u.id++ }» }
func staleWider(u *user, n int) { if !(n != 3«| && u.claim != 5») { u.granted = 0 }; println() }
func staleWiderCall(u *user, n int) { if !(n != 3«| && u.claim != 5») { admit(0, u) }; println() }
func staleThreshold(u *user, n int) { if n > «9|5» { u.granted = 0 }; println() }
func staleUnguarded(u *user, n int) { if «n == 3 && |»u.claim == 5 { u.granted = 0 }; println() }
func staleSkipped(u *user, n int) { for i := 0; i < n; i++ { if i > «3|0» { u.rights[i] = 0 }; println() } }
func staleOtherTest(u *user, n int) { for of := u; of != nil; of = of.next { if of.«claim|id» > n { u.granted = 0 }; println() } }
func staleWiderRound(u *user, n int) { for i := 0; i < n; i++ { if !(i != 3«| && last == 0») { u.rights[i] = 0 }; println() } }
func staleMoreRounds(u *user, n int) { for i := 0; i < «100|200»; i++ { u.id++; println() }; print(n) }
func staleLastRound(u *user, n int) { for i := 0; i «<|<=» n; i++ { u.rights[i] = 0; println() }; print(n) }
func staleTwiceARound(u *user, n int) { for i := 0; i < n; i++ { u.id++; println(); «|u.id++;» print(n) } }
func staleMerged(u *user, n int) { if last > 0 { n = weak(n, 1) }; if n > u.«claim|id» { u.granted = 0 }; println() }
func staleDefaulted(u *user, n int) { m := 0; if last > 0 { m = weak(n, 1) }; print(n); if m > «9|5» { u.granted = 0 }; println() }
func freshBeforeRounds(u *user, n int) { «|if n > 8 { return };» for i := 0; i < n; i++ { if i > 3 { u.rights[i] = 0 }; u.id++; println() } }
func freshInRound(u *user, n int) { for i := 0; i < n; i++ { «|if u.rights[i] < 0 { return };» u.id++; println() } }
func staleFirstMatch(u *user, n int) { for of := u; of != nil; of = of.next { if of.id == n { of.granted = 0«; break|» } } }
func staleEachField(u *user, n int) { for of := u; of != nil; of = of.next { of.granted = of.«claim|id» + 1 } }
func staleExpired(u *user, n int) { for key, age := range u.known { if age > «9|5» { delete(u.known, key) } } }
func staleSecondCount(u *user, n int) { u.id++; println(); if n == 3 { «|u.id++;» return }; print(n); u.id++ }
func staleSecondReset(u *user, n int) { u.granted = 0; println(); if n > «9|5» { u.granted = 0 }; print(n) }
func staleFirstCount(u *user, n int) { if n > «9|5» { u.id++ }; println(); u.id++ }
func staleLastReset(u *user, n int) { u.granted = 0; println(); u.granted = n; print(n)«|; u.granted = 0» }
func staleNarrower(u *user, n int) { if n == 3 «|&& u.id == 4» { u.granted = 1 }; println() }
func staleMinimum(u *user, n int) { if n «>|<» u.granted { u.granted = n }; println() }
func staleEarlyRead(u *user, n int) { «u.granted = u.id; println(); u.id = n|u.id = n; println(); u.granted = u.id» }
func staleOtherElement(u *user, n int) { u.rights[«n|u.id»] = 0; }
func staleSecondObject(u *user, n int) { u.granted = 0; println(); «|u.next.granted = 0;» }
func staleEarlySetter(u *user, n int) { «grant(u, n); println(); u.granted = 0;|u.granted = 0; println(); grant(u, n);» }
func staleEarlyTest(u *user, n int) { «u.id++;|» println(); if u.id > 3 { u.granted = 1; }; print(n); «|u.id++;» }
func staleEarlyGrant(u *user, n int) { «u.granted = 1;|» println(); if n == 3 { return; }; «|u.granted = 1;» print(n); }
func freshSecondCheck(u *user, n int) { if !(n != 3«| && u.claim != 5») { u.id++; return }; println() }
func freshBeforeBranch(u *user, n int) { «|if n > 99 { return };» if u.claim == 5 { u.id++ }; println() }
func freshLock(u *user, n int) { «|u.lock.Lock();» u.id = n«|; u.lock.Unlock()» }
func freshCheck(u *user, n int) { «|if n > 99 { return };» u.granted = n&15 + 3*u.id }
func freshCall(u *user, n int) { «|if strong(n, 0) > 0 { return };» u.granted = weak(n, 1) + n + 1 }
func freshSlice(u *user, n int) { «|if len(u.next.name) < 9 { return };» u.name = u.next.name[4:] }
func freshRejection(u *user, n int) { «|if n > 99 { u.claim = 0; return };» u.granted = n & 15 }
func staleAttempts(u *user, n int) { u.claim = n«|; u.id++» }
func staleLeak(u *user, n int) { u.claim = n«; u.id++|» }
func freshDepth(u *user, n int) { «|u.id++;» u.claim = weak(n, 1)«|; u.id--» }
func freshShift(in []byte, n int) []byte { copy(in[1:], in[n+«1|2»:]); return in }
func freshPosition(u *user, n int) { u.key[u.id] = 0; u.id += n«| + n» }
func freshInLoop(u *user, n int) { for of := u; of != nil; of = of.next { «|if of.id < 0 { return };» n += of.claim }; u.granted = n }
func answer(u *user, n int) {
	staleAll(u, n); staleArgument(u, n); staleCallee(u, n); staleComparison(u, n); staleCondition(u, n);
	staleConjunct(u, n); staleElement(u, n); staleEntry(u, n); staleField(u, n); staleGlobal(u, n);
	staleMask(u, n); staleOperator(u, n); staleOrder(u, n); staleReset(u, n); staleResetByCall(u, n);
	staleResetNested(u, n); staleRevoked(u, n); staleSetter(u, n); staleText(u, n); staleVariable(u, n);
	freshCheck(u, n); freshCall(u, n); freshSlice(u, n); freshRejection(u, n); freshDepth(u, n); grant(u, n)
	staleCredit(u, n); staleBonus(u, n); staleFee(u, n); staleTotal(u, n); staleSummand(u, n); staleVotes(u, n)
	staleRounds(u, n); staleKey(u, n); staleAppended(u, n); stalePrefix(u, n); staleLoneReset(u, n); staleFailure(u, n)
	staleDeep(u, n); freshPosition(u, n); freshInLoop(u, n); staleAttempts(u, n); staleLeak(u, n); freshShift(u.key, n)
	staleDelegated(u, n); staleAtomic(u, n); staleNonce(u, n); staleMapKey(u, n); staleListed(u, n); staleWiped(u, n)
	staleShared(u, n); staleEvicted(u, n); staleFound(n); freshLock(u, n); u.shared.Delete(0)
	staleSecondBranch(u, n); staleTwoBranches(u, n); staleOneBranch(u, n); staleTwice(u, n)
	staleWider(u, n); staleWiderCall(u, n); staleThreshold(u, n); staleUnguarded(u, n)
	freshSecondCheck(u, n); freshBeforeBranch(u, n); staleSecondCount(u, n); staleSecondReset(u, n)
	staleFirstCount(u, n); staleLastReset(u, n); staleEarlyRead(u, n); staleNarrower(u, n); staleMinimum(u, n)
	staleOtherElement(u, n); staleSecondObject(u, n); staleEarlySetter(u, n); staleEarlyTest(u, n); staleEarlyGrant(u, n)
	staleSkipped(u, n); staleOtherTest(u, n); staleWiderRound(u, n); staleMoreRounds(u, n)
	staleLastRound(u, n); staleTwiceARound(u, n); staleMerged(u, n); staleDefaulted(u, n)
	freshBeforeRounds(u, n); freshInRound(u, n); staleFirstMatch(u, n); staleEachField(u, n); staleExpired(u, n)
	staleHelper(u, n); staleLogout(u, n); staleDeleted(u, n); staleGroups(u, n); u.admin = staleVerdict(n); println(freshAnswer(n))
}
func main() { for lines := bufio.NewScanner(os.Stdin); lines.Scan(); { answer(kept, len(lines.Text())) } }
"#;

#[test]
fn a_value_that_the_fix_computes_differently_stays_in_live_objects() {
    let mut expected: Vec<_> = RECOMPUTED
        .split("func stale")
        .skip(1)
        .map(|rest| format!("main.stale{}", rest.split('(').next().unwrap()))
        .collect();
    // A known false alarm: Go 1.27 counts down in the old loop, and up in the new one.
    expected.push("main.freshInRound".to_owned());
    expected.sort();
    let (_, built) = changed(INSTALLED, RECOMPUTED, "");
    assert_eq!(listed(&built, "already_run", &["function"]), expected, "{built:?}");
}

const ROUNDS: &str = r#"package main
import ("bufio"; "os")
type user struct{ id, granted int }
func staleNumber(n int) int { return n & «15|7» }
func staleObject(n int) *user { return &user{n, n & «15|7»} }
func staleOutput(rights *int, n int) { *rights = n & «15|7» }
func staleStruct(n int) user { return user{n, n & «15|7»} }
func staleEntry(n int) int { return n & «15|7» }
func staleFlag(n int) int { return n & «15|7» }
func freshNumber(n int) int { return n & «15|7» }
func serve(lines *bufio.Scanner) {
	number, object, output, own, known, isAdmin := 0, &user{}, 0, user{}, map[int]int{}, false
	for lines.Scan() {
		n, answer, rights := len(lines.Text()), 0, 0
		if n > 9 { answer = freshNumber(n) }
		if n < 9 { number, object, own = staleNumber(n), staleObject(n), staleStruct(n); staleOutput(&rights, n); output = rights }
		if n < 5 { known[n], isAdmin = staleEntry(n), staleFlag(n) > 3 }
		println(number, object.granted, output, own.granted, known[n-9], isAdmin, answer)
	}
}
func main() { serve(bufio.NewScanner(os.Stdin)) }
"#;

#[test]
fn a_serving_loop_keeps_results_in_its_variables() {
    let (_, built) = changed(INSTALLED, ROUNDS, "");
    let expected =
        ["Entry", "Flag", "Number", "Object", "Output", "Struct"].map(|kind| format!("main.stale{kind}"));
    assert_eq!(listed(&built, "already_run", &["function"]), expected, "{built:?}");
}

const TOTALS: &str = r#"package main
import ("bufio"; "os"; "strconv")
func staleBalance(n int) int { return n & «15|7» }
func stalePrevious(n int) int { return n & «15|7» }
func staleQuota(n int) int { return n & «15|7» }
func staleText(n int) int { return n & «15|7» }
func freshPosition(n int) int { return n & «15|7» }
func freshStatistic(n int) int { return n & «15|7» }
func serve(lines *bufio.Scanner) {
	balance, left, text, served, last := 0, 99, "", 0, 0
	for lines.Scan() {
		n := len(lines.Text())
		if n < 9 { balance += staleBalance(n); text = strconv.Itoa(staleText(n)) } else { println(balance, text) }
		if left -= staleQuota(n); left < 0 { break }
		if own := stalePrevious(n); own == last { break } else { last = own }
		served += freshStatistic(n)
	}
	println(served)
}
func staleChosen(n int) int { return n & «15|7» }
func freshOrDefault(n int) int { return n & «15|7» }
func choose(lines *bufio.Scanner, usual int) {
	for rights := 0; lines.Scan(); {
		n, answer := len(lines.Text()), usual
		if own := staleChosen(n); n > 9 { rights = own; println() }
		if own := freshOrDefault(n); n > 9 { answer = own; println() }
		println(rights, answer)
	}
}
func staleOnce(n int) int { return n & «15|7» }
func staleLent(n int) int { return n & «15|7» }
func freshInMode(n int) int { return n & «15|7» }
func finish(isFirst *bool) { *isFirst = false }
func relay(lines *bufio.Scanner, isFramed, isFirst, isNew bool) {
	for frame, once, lent := 0, 0, 0; lines.Scan(); println(frame, once, lent) {
		n := len(lines.Text())
		if isFramed { frame = freshInMode(n) }
		if isFirst { once, isFirst = staleOnce(n), false }
		if isNew { lent = staleLent(n); finish(&isNew) }
	}
}
type mode struct{ id int; isNew bool }
func staleMember(n int) int { return n & «15|7» }
func staleShare(n int) int { return n & «15|7» }
func leave(own *mode) { own.isNew = false }
func divide(lines *bufio.Scanner, isNew bool, parts int) {
	own := mode{parts, isNew}
	for member, share := 0, 0; lines.Scan(); println(member, share) {
		n := len(lines.Text())
		if own.isNew { member = staleMember(n); leave(&own) }
		if n > 9 { share = staleShare(n) % parts }
	}
}
func freshFrames(n int) []int { return make([]int, n&«15|7») }
func unframe(lines *bufio.Scanner) {
	isFramed, frames := len(os.Args) > 1, []int{1}
	for last := 0; lines.Scan(); println(last) {
		if isFramed { if frames = freshFrames(len(lines.Text())); frames == nil { continue } }
		for range frames { last = len(lines.Text()) }
	}
}
func parse(input []byte) {
	for end := 0; ; end -= freshPosition(end) {
		n, err := os.Stdin.Read(input[end:])
		if end += n; err != nil { return }
	}
}
func main() { for lines := bufio.NewScanner(os.Stdin); lines.Scan(); { serve(lines); parse(lines.Bytes()); relay(lines, true, true, true); choose(lines, 1); unframe(lines); divide(lines, true, 2) } }
"#;

#[test]
fn a_serving_loop_keeps_totals_and_texts_that_it_makes_of_results() {
    let (_, built) = changed(INSTALLED, TOTALS, "");
    let expected = ["Balance", "Chosen", "Lent", "Member", "Once", "Previous", "Quota", "Share", "Text"]
        .map(|kind| format!("main.stale{kind}"));
    // A known false alarm with Go 1.27.
    let expected = [&["main.freshFrames".to_owned()], &expected[..]].concat();
    assert_eq!(listed(&built, "already_run", &["function"]), expected, "{built:?}");
}

const ARITHMETIC: &str = r#"package main
import ("bufio"; "os")
type user struct{ sum, product, share, rest, mask, bit, entry, position int }
var kept, table = &user{}, [16]int{9: 1}
func staleBit(n int) int { return n & «15|7» }
func staleEntry(n int) int { return n & «15|7» }
func staleMask(n int) int { return n & «15|7» }
func staleProduct(n int) int { return n & «15|7» }
func staleRest(n int) int { return n & «15|7» }
func staleShare(n int) int { return n & «15|7» }
func staleSum(n int) int { return n & «15|7» }
func freshPosition(n int) int { return n & «15|7» }
func logIn(u *user, n int) {
	u.sum, u.product, u.share, u.rest = staleSum(n)+n, staleProduct(n)*n, staleShare(n)/10, staleRest(n)%n
	u.mask, u.bit, u.entry = staleMask(n)&n, n<<staleBit(n), table[staleEntry(n)]
	u.position += freshPosition(n)
}
func main() { for lines := bufio.NewScanner(os.Stdin); lines.Scan(); { logIn(kept, len(lines.Text())) } }
"#;

#[test]
fn a_changed_number_is_followed_through_arithmetic() {
    let (_, built) = changed(INSTALLED, ARITHMETIC, "");
    let expected =
        ["Bit", "Entry", "Mask", "Product", "Rest", "Share", "Sum"].map(|kind| format!("main.stale{kind}"));
    assert_eq!(listed(&built, "already_run", &["function"]), expected, "{built:?}");
}

const NAMESAKES: &str = r#"package main
import ("bufio"; "os")
type sink interface{ Put(int) }
type store interface{ Put(int) bool }
type printer struct{}
type cache struct{}
var kept int
var all = []any{&printer{}, &cache{}}
func (*printer) Put(n int) { println(n, kept) }
func (*cache) Put(n int) bool { kept = n; return true }
func fresh(to any) { to.(sink).Put(«9|3») }
func stale(to any) { to.(store).Put(«9|3») }
func main() { for lines := bufio.NewScanner(os.Stdin); lines.Scan(); { fresh(all[0]); stale(all[1]) } }
"#;

#[test]
fn a_method_with_another_signature_does_not_get_the_value() {
    let (_, built) = changed(INSTALLED, NAMESAKES, "");
    assert_eq!(listed(&built, "already_run", &["function"]), ["main.stale"], "{built:?}");
}
