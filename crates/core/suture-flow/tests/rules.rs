//! The rules, as text in and text out.

mod listing;

use listing::Listing;
use suture_flow::{Change, Models, text};

/// The changed function. Each listing starts its search at this return.
const LIMIT: &str = "func main.limit\n r0 = Compute #9\n Return r0\n";
/// Each request calls `main.serve`.
const MAIN: &str = "func main.main\n Compute\n Call @runtime.chanrecv1\n Call @main.serve -> 1\n";

#[track_caller]
fn check(change: Change, functions: &str, expected: &str) {
    assert_eq!(Listing::of(&[LIMIT, MAIN, functions].concat()).search(change, true), expected);
}

const STORED: &str = "func main.serve\n r0 = Call @main.limit\n Store @main.kept r0\n Return";

#[test]
fn a_variable_keeps_a_computed_value_and_a_request_does_not() {
    check(Change::Computed, STORED, "Variable main.kept: main.limit main.serve");
    check(Change::Computed, "func main.serve\n r0 = Call @main.limit\n flags = Compare r0\n Return", "");
}

#[test]
fn a_new_check_counts_only_for_a_cache_and_a_new_choice_also_for_startup_code() {
    let cached = STORED.replace("serve\n", "serve\n flags = Compare @main.kept\n");
    let early = STORED.replace("main.serve", "main.init");
    let found = |caller| format!("Variable main.kept: main.limit {caller}");
    let doubt = "makes values that a request has stored in main.serve";
    for (change, later, at_startup) in
        [(Change::Checked, "", String::new()), (Change::Chosen, doubt, found("main.init"))]
    {
        check(change, STORED, later);
        check(change, &cached, &found("main.serve"));
        check(change, &early, &at_startup);
    }
}

#[test]
fn a_value_is_followed_into_a_callee_and_back_to_the_owner_of_its_object() {
    let functions = "func main.serve
        r0 = Call @main.limit
        r1 = Copy r0
        r0 = Load @main.session
        Call @main.set r0 r1
        Return
        func main.set
        Store r1 r0+8
        Return";
    check(Change::Computed, functions, "Variable main.session: main.limit main.serve main.set main.serve");
}

#[test]
fn a_model_stands_for_the_code_of_a_library() {
    let with = |callee: &str| {
        format!(
            "func main.serve\n r0 = Call @main.limit\n r1 = Copy r0\n r0 = Compute @main.all\n Call @{callee} r0 r1\n Return"
        )
    };
    check(Change::Computed, &with("sync.(*Map).Store"), "Variable main.all: main.limit main.serve");
    check(Change::Computed, &with("sync.(*Map).Load"), "");
}

/// It takes the limit at a login, and runs `last` in each round.
fn worker(wait: &str, last: &str) -> String {
    format!(
        "func main.work
        s0 = Compute
        r0 = Call @{wait}
        flags = Compare r0 #1
        Compute IfEqual flags -> 4 6
        r0 = Call @main.limit
        s0 = Copy r0
        {last}
        flags = Compare @main.ends
        Compute IfEqual flags -> 9 1
        Return"
    )
}

#[test]
fn a_loop_keeps_what_a_later_round_uses_whatever_it_waits_for() {
    let (used, summed) = ("Call @fmt.Println s0", "s8 flags = Compute Add s8 s0");
    check(Change::Computed, &worker("runtime.chanrecv1", used), "Loop main.work: main.limit main.work");
    check(Change::Computed, &worker("main.pause", used), "may loop in main.work");
    let renewed = worker("runtime.chanrecv1", used).replace("-> 4 6", "-> 4 7");
    check(Change::Computed, &renewed, "");
    check(Change::Computed, &worker("runtime.chanrecv1", summed).replace("-> 4 6", "-> 4 7"), "");
}

#[test]
fn the_loop_of_a_function_with_a_result_leaves_the_answer_to_its_caller() {
    let decoder = worker("runtime.chanrecv1", "Call @fmt.Println s0").replace("Return", "Return r0");
    let with = |usage| format!("{decoder}\nfunc main.serve\n r0 = Call @main.work\n {usage} r0\n Return");
    let open = "may loop in main.work\nmakes values that may outlast a loop in main.work";
    check(Change::Computed, &with("flags = Compare"), open);
    let kept = format!("Variable main.kept: main.limit main.work main.serve\n{open}");
    check(Change::Computed, &with("Store @main.kept"), &kept);
}

#[test]
fn a_bound_gives_a_doubt() {
    let passes = |from, to| format!("func main.{from}\n Call @main.{to} r0\n Return\n");
    let first = "func main.serve\n r0 = Call @main.limit\n Call @main.a r0\n Return\n";
    let last = "func main.c\n Store @main.kept r0\n Return";
    let text = [LIMIT, MAIN, first, &passes("a", "b"), &passes("b", "c"), last].concat();
    let search = |is_certain| Listing::of(&text).search(Change::Computed, is_certain);
    assert_eq!(search(false), "makes values that spread too far to follow in main.b");
    assert_eq!(search(true), "Variable main.kept: main.limit main.serve main.a main.b main.c");
}

#[test]
fn a_call_that_leads_to_no_known_function_gives_a_doubt() {
    let functions = "func main.serve\n r0 = Call @main.limit\n r9 = Load @main.hook\n Call r9 r0\n Return";
    check(Change::Computed, functions, "makes values that go to an unknown callee in main.serve");
}

#[test]
#[should_panic(expected = "main.kept")]
fn expected_miss_a_constant_that_a_branch_outside_of_loops_stores() {
    let functions = "func main.serve
        r0 = Call @main.limit
        flags = Compare r0 #9
        Compute IfEqual flags -> 3 4
        Store @main.kept #1
        Return";
    check(Change::Computed, functions, "Variable main.kept: main.limit main.serve");
}

const EACH_OPERAND: &str = "0: r0 flags = Compute Add r0 r1 #8
1: r1 = FrameAddress &16
2: s64 s72 = Copy s0 s8 ^64
3: r0 = Call @main.f r0 r1 r1:s16 r0? r0?s24
4: r2 = Load r0+8 *r1
5: Compute IfEqual flags -> 6 1
6: Return r2
";

#[test]
fn the_printer_writes_what_the_parser_reads() {
    assert_eq!(text::parse(EACH_OPERAND, &Models::default(), |_| 0).unwrap().to_string(), EACH_OPERAND);
}

#[test]
fn a_malformed_function_is_refused_with_its_step() {
    for (function, why) in [
        ("Compute", "step 0, `Compute`: it leads to no step"),
        ("x = Return", "step 0, `x = Return`: a result is no place"),
        ("Return ø", "step 0, `Return ø`: `ø` is no operand"),
        ("Compute -> 0", "step 0: it leads to the entry"),
        ("Call\nReturn", "step 0: it calls nothing"),
        ("Return r0:s8", "step 0: only a call has arguments"),
    ] {
        assert_eq!(text::parse(function, &Models::default(), |_| 0).unwrap_err(), why);
    }
    assert_eq!(Models::parse("Alocates f").unwrap_err(), "`Alocates f` has no effect");
}

#[test]
fn each_text_with_one_word_replaced_is_refused_or_printed_back() {
    let (words, models) = (EACH_OPERAND.split_inclusive([' ', '\n']).collect::<Vec<_>>(), Models::default());
    let print = |source: &str| text::parse(source, &models, |_| 0).map(|body| body.to_string());
    for at in 0..words.len() {
        for other in words.iter().chain(&["", "é ", "#99999999999999999999 ", "r256 "]) {
            if let Ok(printed) = print(&[&words[..at], &[other], &words[at + 1..]].concat().concat()) {
                assert_eq!(print(&printed).as_ref(), Ok(&printed));
            }
        }
    }
}
