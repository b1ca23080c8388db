//! Fixes that add fields or computed variables, which `suture build` rewrites.

use super::refused::listed;
use super::{DEBIAN, INSTALLED, changed, done};
use crate::support::LONG;
use crate::surroundings::until;

/// A new peer points to itself, and has a witness that tells of its end.
const GROWN: &str = r#"package main
import ("bufio"; "fmt"; "os"; "runtime"; "strings"; "sync/atomic")
type peer struct { «|own *peer;» name string; «|limit,» served int; witness *[4]int }
type wrapped struct{ *peer }
type pool struct { size int; «|banned map[string]int» }
type parser struct { rest string«|; depth int» }
var (
	freed atomic.Int64
	«|escape = strings.NewReplacer("<", "&lt;")»
	«|reserved = map[string]bool{"new": true}»
	shared = newPool()
	first = &peer{name: "<old"}
)
func newPool() *pool { return &pool{size: 1«|, banned: make(map[string]int)»} }
func (p *parser) parse() int {
	«|if p.depth++; p.depth > 3 { return 0 }»
	if p.rest == "" { return 0 }
	p.rest = p.rest[1:]
	return 1 + p.parse()
}
func connect() *peer {
	p := &peer{name: "new", «|limit: 9,» witness: new([4]int)}
	«|p.own = p»
	runtime.SetFinalizer(p.witness, func(*[4]int) { freed.Add(1) })
	return p
}
func serve(p wrapped) string {
	nested := parser{rest: strings.Repeat("[", 7)}
	«|shared.banned[p.name]++; p.limit++»
	return fmt.Sprintf("%v %v %v %v %v", «p.name, 0, shared.size, 0|escape.Replace(p.name), p.limit, shared.banned[p.name], reserved[p.name]», nested.parse())
}
func churn() bool {
	goal := freed.Load() + 2000
	for i := 0; i < 2000; i++ { serve(wrapped{connect()}) }
	for i := 0; i < 1000 && freed.Load() < goal; i++ { runtime.GC(); runtime.Gosched() }
	return freed.Load() >= goal
}
func answer(line string) any {
	switch line {
	case "churn": return churn()
	case "new": return serve(wrapped{connect()})
	}
	return serve(wrapped{first})
}
func main() { for lines := bufio.NewScanner(os.Stdin); lines.Scan(); { fmt.Println(answer(lines.Text())) } }
"#;

fn new_state(version: &str) {
    let values = "--value 'peer.limit=len(o.name)' --value peer.own=zero --value 'main.pool.banned=make(map[string]int)'";
    let (pair, built) = changed(version, GROWN, values);
    assert_eq!(built.exit, Some(0), "{version}: {built:?}");
    assert!(
        built.json["notes"]
            .to_string()
            .contains("main.peer.limit lies outside its object, and begins as len(o.name)")
    );
    assert!(!built.json["notes"].to_string().contains("whose stores were not compared"), "{built:?}");
    let mut target = pair.start();
    assert_eq!(target.ask("old"), "<old 0 1 0 7");
    done(&pair, &["apply"], &target);
    assert_eq!(
        ["old", "new", "churn"].map(|line| target.ask(line)),
        ["&lt;old 5 1 false 3", "new 10 1 true 3", "true"]
    );
    done(&pair, &["revert"], &target);
    assert_eq!(target.ask("new"), "new 0 1 0 7");
    done(&pair, &["apply"], &target);
    assert_eq!(target.ask("old"), "&lt;old 6 2 false 3");
}

#[test]
fn live_objects_get_the_stated_values_and_new_ones_their_own() {
    [DEBIAN, INSTALLED].into_iter().for_each(new_state);
}

#[test]
fn deep_new_state_in_each_version() {
    ["1.21.13", "1.22.12", "1.23.12", "1.24.13", "1.25.10", "1.26.3"].into_iter().for_each(new_state);
}

/// Statements about `p *T`, which has the new field `n`, and why each is refused.
const TRAPS: [(&str, &str); 14] = [
    ("q := *p; println(q.a)", "by value"),
    ("«q := *p; println(q.a)|»", "by value"),
    ("*p = T{}", "by value"),
    ("println(*p == *new(T))", "by value"),
    ("println(len(make([]T, p.a)))", "by value"),
    ("println(clone(p).a)", "generic code"),
    ("runtime.SetFinalizer(p, nil)", "runtime.SetFinalizer"),
    ("println(unsafe.Pointer(p))", "converts a pointer"),
    ("sink = p", "empty interface"),
    ("all(1, p)", "empty interface"),
    ("sink = []any{p}", "empty interface"),
    ("«|p.n--»", "counts down"),
    ("«|atomic.AddInt32(&p.n, -1)»", "counts down"),
    ("println(&T{«|n: 3»})", "new ones begin with 3"),
];

#[test]
fn a_use_that_would_lose_a_new_field_stays_refused() {
    let head = r#"package main
import ("runtime"; "sync/atomic"; "unsafe")
var sink any = atomic.AddInt32
var traps []func()
«|var allowed = map[int]bool{}»
func allow() { «|allowed[1] = true» }
func all(...any) {}
func clone[V any](p *V) *V { v := *p; return &v }
func main() { allow(); for _, trap := range traps { trap() } }
"#;
    let case = |(at, (code, _)): (usize, &(&str, &str))| {
        let text = format!(
            "type T struct {{ a int«|; n int32» }}\nvar liveT *T\nfunc useT() {{ p := liveT; {code}; println(p.«a|n») }}\nfunc init() {{ traps = append(traps, useT) }}\n"
        );
        (text.replace('T', &format!("t{at:02}")), format!(" --value t{at:02}.n=zero"))
    };
    let (cases, values): (String, String) = TRAPS.iter().enumerate().map(case).unzip();
    let refusals =
        listed(&changed(INSTALLED, &[head, &cases].concat(), &values).1, "refusals", &["symbol", "message"]);
    let expected = TRAPS.iter().enumerate().map(|(at, (_, why))| (format!("main.t{at:02} "), *why));
    for (symbol, why) in expected.chain([("main.init ".to_owned(), "may change allowed")]) {
        assert!(
            refusals.iter().any(|refusal| refusal.starts_with(&symbol) && refusal.contains(why)),
            "{symbol}{why}: {refusals:#?}"
        );
    }
}

/// As in HTTP/2 Rapid Reset, the fix counts running handlers, and tells the loop of their end by a new message.
const SESSIONS: &str = r#"package main
import ("bufio"; "fmt"; "os"; "runtime"; "strings")
type conn struct { peer *conn; messages chan string«|; running int» }
var open = map[string]chan string{}
func accept(messages chan string) { c := &conn{messages: messages}; c.peer = c; c.serve() }
func (c *conn) serve() {
	for message := range c.messages {
		switch message {
		case "start", "end": c.dispatch(message)
		«|case "ended": c.running--; fmt.Println("ended")»
		default: panic(message)
		}
	}
	fmt.Println("closed")
}
func (c *conn) dispatch(message string) { if message == "start" { c.start() } else { go c.end() } }
func (c *conn) start() { «|if c.running > 0 { fmt.Println("refused"); return }; c.running++;» fmt.Println("started") }
func (c *conn) end() { «fmt.Println("ended")|c.messages <- "ended"» }
func main() {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		name, message, _ := strings.Cut(lines.Text(), " ")
		if open[name] == nil { open[name] = make(chan string); go accept(open[name]) }
		if message == "close" { runtime.GC(); runtime.GC(); close(open[name]) } else { open[name] <- message }
	}
}
"#;
const OLD_CODE: &str = "--value conn.running=old-code";

fn old_objects(version: &str) {
    let (pair, built) = changed(version, SESSIONS, OLD_CODE);
    assert_eq!(built.exit, Some(0), "{built:?}");
    let mut target = pair.start();
    assert_eq!(target.ask("old start"), "started");
    assert_eq!(pair.operate(&["apply"], &target, &LONG).exit, Some(6));
    assert_eq!(
        ["old start", "old end", "new start", "new start"].map(|line| target.ask(line)),
        ["started", "ended", "started", "refused"]
    );
    done(&pair, &["revert"], &target);
    assert_eq!(
        ["new end", "later start", "later start"].map(|line| target.ask(line)),
        ["ended", "started", "started"]
    );
    assert_eq!(target.ask("old close"), "closed");
    assert_eq!(pair.operate(&["apply"], &target, &LONG).exit, Some(6));
    assert_eq!(
        ["new start", "new start", "later end", "later close"].map(|line| target.ask(line)),
        ["started", "refused", "ended", "closed"]
    );
    until("the end of the old connections", || pair.ps(&target)["patches"][0]["old_code"].is_null());
}

#[test]
fn each_object_keeps_the_code_that_has_made_it() {
    old_objects(INSTALLED);
}

#[test]
fn deep_objects_keep_their_code_only_if_all_calls_descend_from_their_maker() {
    old_objects(DEBIAN);
    for (addition, why) in [
        ("func other(c *conn) { c.start() }", "has neither made"),
        ("func (c *conn) other(next *conn) { c = next; c.start() }", "has neither made"),
        ("func (c *conn) Start() { c.start() }", "exported"),
        ("type starter interface{ start() }", "in an interface"),
        ("var shared = &conn{}", "at startup"),
        ("func other() int { return «1|2» }", "neither its method nor its maker"),
    ] {
        let refusals = listed(
            &changed(INSTALLED, &format!("{SESSIONS}{addition}\n"), OLD_CODE).1,
            "refusals",
            &["message"],
        );
        assert!(refusals.iter().any(|refusal| refusal.contains(why)), "{addition}: {refusals:?}");
    }
}

/// A limit with a default, an option that nobody sets, a stricter pattern, and a parser whose methods lend closures.
const SETTINGS: &str = r#"package main
import ("bufio"; "fmt"; "os"; "regexp")
var banned = regexp.MustCompile("«!|[!?]»")
type Options struct { Name string«|; Depth int; Log func()» }
type decoder struct { options Options«|; limit int» }
type parser struct { rest string«|; depth int» }
«|const defaultLimit = 1 << 3»
«|var most = 3»
«|var errDeep = fmt.Errorf("deeper than %d", most)»
var shared = &decoder{options: Options{Name: "old"}«|, limit: defaultLimit»}
var kept func() any
«|func (d *decoder) Limit(to int) { d.limit = to }»
func (o Options) depth() int { «|if o.Log != nil { o.Log() }; if o.Depth > 0 { return o.Depth };» return «99|3» }
func call(step func() any, keeps bool) any { if keeps { kept = step }; return step() }
func (p *parser) parse(d *decoder) any {
	«|if p.depth++; p.depth > d.options.depth() { return errDeep }»
	if p.rest == "" { return d.options.Name }
	keeps := p.rest == "k"
	p.rest = p.rest[1:]
	return call(func() any { return p.parse(d) }, keeps)
}
func answer(line string) any {
	«|if len(line) > shared.limit { return "long" }»
	if banned.MatchString(line) { return "banned" }
	if line == "again" { return kept() }
	p := parser{rest: line}
	return p.parse(shared)
}
func main() { for lines := bufio.NewScanner(os.Stdin); lines.Scan(); { fmt.Println(answer(lines.Text())) } }
"#;

#[test]
fn a_field_with_one_value_becomes_a_constant() {
    let (pair, built) = changed(INSTALLED, SETTINGS, "");
    assert_eq!(built.exit, Some(0), "{built:?}");
    assert!(built.json["notes"].to_string().contains("main.decoder.limit is 8 in all objects"));
    let mut target = pair.start();
    done(&pair, &["apply"], &target);
    let lines = ["12", "?", "12345678", "123456789"];
    assert_eq!(lines.map(|line| target.ask(line)), ["old", "banned", "deeper than 3", "long"]);
    done(&pair, &["revert"], &target);
    assert_eq!(lines.map(|line| target.ask(line)), ["old"; 4]);

    // A callee may keep a closure, and with it the old parser.
    let mut target = pair.start();
    assert_eq!(target.ask("k"), "old");
    assert_eq!(pair.operate(&["apply"], &target, &LONG).exit, Some(6));
    assert_eq!(["again", "123"].map(|line| target.ask(line)), ["old", "deeper than 3"]);
}

/// Statements about `p *T`, whose only other maker gives the value after the comma to the new field `N`.
const VARYING: [(&str, u8); 12] = [
    ("«|p.N = 1»", 0),
    ("«|p.N++»", 0),
    ("«|sink = &p.N»", 0),
    ("«|p.N.raise()»", 0),
    ("«|for _, p.N = range []number{1} {}»", 0),
    ("«|p.SetT(2)»", 0),
    ("liveT = &T{«|N: number(p.a)»}", 0),
    ("sink = p", 0),
    ("sink = struct{ All []*T }{[]*T{p}}", 0),
    ("liveT = &T{«|N: 6»}", 5),
    ("liveT = new(T)", 5),
    ("var other T; liveT = &other", 5),
];

#[test]
fn a_field_that_may_have_two_values_is_no_constant() {
    let head = "package main\ntype number int\nvar sink any\nvar traps []func()\n\
                func (n *number) raise() { *n++ }\nfunc main() { for _, trap := range traps { trap() } }\n";
    let case = |(at, (code, value)): (usize, &(&str, u8))| {
        let text = format!(
            "type T struct {{ a int«|; N number» }}\nvar liveT = &T{{«|N: {value}»}}\n«|func (p *T) SetT(n number) {{ p.N = n }}»\n\
             func useT() {{ p := liveT; {code}; println(p.«a|N») }}\nfunc init() {{ traps = append(traps, useT) }}\n"
        );
        text.replace('T', &format!("t{at:02}"))
    };
    let cases: String =
        VARYING.iter().chain(&[("println()", 0), ("println()", 5)]).enumerate().map(case).collect();
    let mut refused = listed(&changed(INSTALLED, &[head, &cases].concat(), "").1, "refusals", &["symbol"]);
    refused.retain(|symbol| symbol.starts_with("main.t"));
    refused.sort();
    assert_eq!(refused, (0..VARYING.len()).map(|at| format!("main.t{at:02}")).collect::<Vec<_>>());
}
