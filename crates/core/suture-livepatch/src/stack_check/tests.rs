//! Tests of judging stacks that were made by hand.

use proptest::prelude::*;

use super::*;
use crate::memory::Snapshot;
use crate::unwind::synthetic::{
    CODE, DEF_CFA_OFFSET, OUTERMOST, STACK, at, function, stack, table, unwinder,
};

/// Code without unwind tables.
const UNDESCRIBED: u64 = CODE + 0x800;

/// Function 0 calls; function 1 is `victim`, forbidden; function 2 is outermost. All frames are 16
/// bytes.
fn judged(registers: &Registers, top: Option<u64>, memory: &Snapshot) -> Verdict {
    let sixteen = &[DEF_CFA_OFFSET, 16][..];
    let functions = [(function(0), sixteen), (function(1), sixteen), (function(2), OUTERMOST)];
    let unwinder = unwinder(table(b"zR", &functions)).unwrap();
    let forbidden = Forbidden::new(&[(function(1), "victim".to_owned())], &[CODE + 0x100]);
    judge(&forbidden, registers, &LiveStack::read(registers.rsp, top, memory), &unwinder)
}

fn top(words: &[u64]) -> u64 {
    STACK + words.len() as u64 * 8
}

fn is_busy(verdict: &Verdict) -> bool {
    matches!(verdict, Verdict::Busy { function, .. } if function == "victim")
}

/// A stack with the red zone before it, as any mapped stack has.
fn whole_stack(words: &[u64]) -> Snapshot {
    let mut memory = Snapshot::default();
    let words = [&[0; 16][..], words].concat();
    let bytes = words.iter().flat_map(|word| word.to_le_bytes()).collect();
    memory.insert(STACK - RED_ZONE_LEN, bytes);
    memory
}

#[test]
fn a_thread_in_the_function_is_busy_except_at_its_entry() {
    let words = [0, CODE + 0x204, 0, 0];
    let memory = whole_stack(&words);
    assert!(is_busy(&judged(&at(CODE + 0x101), Some(top(&words)), &memory)));
    assert_eq!(judged(&at(CODE + 0x100), Some(top(&words)), &memory), Verdict::Clear);
    let Verdict::Busy { stack, way_out, .. } = judged(&at(CODE + 0x101), Some(top(&words)), &memory) else {
        panic!()
    };
    assert_eq!(stack.frames.len(), 2);
    assert_eq!(way_out, Some(CODE + 0x204));
}

#[test]
fn a_passage_forbids_execution_but_allows_return_addresses() {
    let words = [0, CODE + 0x204, 0, 0];
    let memory = whole_stack(&words);
    let unwinder =
        unwinder(table(b"zR", &[(function(0), &[DEF_CFA_OFFSET, 16][..]), (function(2), OUTERMOST)]));
    let unwinder = unwinder.unwrap();
    let forbidden = Forbidden::new(&[(function(1), "victim".to_owned())], &[]);
    let forbidden = forbidden.with_passage(Some((function(2), "passage".to_owned())));
    let judged = |pc| {
        let live = LiveStack::read(STACK, Some(top(&words)), &memory);
        let is_clear = judge(&forbidden, &at(pc), &live, &unwinder) == Verdict::Clear;
        assert_eq!(super::is_clear(&forbidden, pc, &live), is_clear);
        is_clear
    };
    assert!(judged(CODE + 4), "it returns into the passage");
    assert!(!judged(CODE + 0x200) && !judged(CODE + 0x204));
}

#[test]
fn the_way_out_is_behind_the_outermost_of_several() {
    // 0 called by the victim, called by 0, called by the victim, called by the outermost.
    let words = [0, CODE + 0x150, 0, CODE + 0x10, 0, CODE + 0x160, 0, CODE + 0x204, 0, 0];
    let verdict = judged(&at(CODE + 4), Some(top(&words)), &whole_stack(&words));
    assert!(matches!(verdict, Verdict::Busy { way_out: Some(place), .. } if place == CODE + 0x204));
}

#[test]
fn where_the_stack_ends_too_early_there_is_no_way_out() {
    let words = [0, UNDESCRIBED, 0, CODE + 0x150, 0, 0];
    let verdict = judged(&at(CODE + 4), Some(top(&words)), &whole_stack(&words));
    assert!(matches!(verdict, Verdict::Undecided { function: Some(function), .. } if function == "victim"));
}

#[test]
fn a_thread_that_returns_into_the_function_is_busy() {
    let words = [0, CODE + 0x150, 0, CODE + 0x204];
    let memory = whole_stack(&words);
    assert!(is_busy(&judged(&at(CODE + 4), Some(top(&words)), &memory)));
    assert!(is_busy(&judged(&at(CODE + 4), None, &memory)));
}

#[test]
fn a_call_at_the_very_end_returns_past_it_but_belongs_to_it() {
    let words = [0, CODE + 0x200, 0, CODE + 0x204];
    assert!(is_busy(&judged(&at(CODE + 4), Some(top(&words)), &whole_stack(&words))));
}

#[test]
fn a_call_at_the_end_of_the_function_before_is_not_in_it() {
    // The return address is the entry of the forbidden function, the call is in function 0.
    let words = [0, CODE + 0x100, 0, CODE + 0x204];
    assert_eq!(judged(&at(CODE + 4), Some(top(&words)), &whole_stack(&words)), Verdict::Clear);
}

#[test]
fn stale_words_are_not_busy() {
    let words = [CODE + 0x150, CODE + 0x204, CODE + 0x160, 0];
    assert_eq!(judged(&at(CODE + 4), Some(top(&words)), &whole_stack(&words)), Verdict::Clear);
}

#[test]
fn code_without_tables_is_judged_by_the_words() {
    let clear = [0, CODE + 0x50, 0, CODE + 0x204];
    assert_eq!(judged(&at(UNDESCRIBED), Some(top(&clear)), &whole_stack(&clear)), Verdict::Clear);
    let doubtful = [0, CODE + 0x150, 0, CODE + 0x204];
    let verdict = judged(&at(UNDESCRIBED), Some(top(&doubtful)), &whole_stack(&doubtful));
    assert!(matches!(verdict, Verdict::Undecided { function: Some(function), .. } if function == "victim"));
    // The address of the function itself, as in a table of functions.
    let pointer = [0, CODE + 0x100, 0, CODE + 0x204];
    assert_eq!(judged(&at(UNDESCRIBED), Some(top(&pointer)), &whole_stack(&pointer)), Verdict::Clear);
    // The word is in a frame that was followed, below the code without tables: known to be stale.
    let stale_below = [CODE + 0x150, UNDESCRIBED, 0, 0];
    assert_eq!(judged(&at(CODE + 4), Some(top(&stale_below)), &whole_stack(&stale_below)), Verdict::Clear);
}

#[test]
fn without_tables_and_without_an_end_there_is_no_verdict() {
    let words = [0, CODE + 0x50, 0, CODE + 0x204];
    let verdict = judged(&at(UNDESCRIBED), None, &whole_stack(&words));
    let unknown = Uncertainty::Unfollowed(StopReason::NoTable { pc: UNDESCRIBED });
    assert!(matches!(verdict, Verdict::Undecided { doubt, function: None, .. } if doubt == unknown));
}

/// A stack that is not the thread's own: function 0 was called by function 2, whose return address
/// is `beginning`.
fn elsewhere(beginning: u64, own: Own, memory: &mut Snapshot) -> Verdict {
    let sixteen = &[DEF_CFA_OFFSET, 16][..];
    let functions =
        [(function(0), sixteen), (function(1), sixteen), (function(2), sixteen), (function(3), &[])];
    let unwinder = unwinder(table(b"zR", &functions)).unwrap();
    let forbidden = Forbidden::new(&[(function(1), "victim".to_owned())], &[CODE + 0x100]);
    // Behind the stack other memory follows, with a word that may mean anything.
    let words = [0, CODE + 0x204, 0, beginning, LINK, CODE + 0x150];
    memory.insert(
        STACK - RED_ZONE_LEN,
        [[0; 16].as_slice(), &words].concat().iter().flat_map(|word| word.to_le_bytes()).collect(),
    );
    // Two calls, and gaps between functions.
    let mut code = vec![0x90; 0x400];
    for at in [0x204, 0x350, 0x150] {
        code[at - 5] = 0xe8;
    }
    memory.insert(CODE, code);
    judge(&forbidden, &at(CODE + 4), &LiveStack::elsewhere(STACK, Some(top(&words)), own, memory), &unwinder)
}

/// Where a made-up coroutine has the context that it returns to.
const LINK: u64 = 0x7200_0000;
const OWN: Range = Range { start: 0x7300_0000, end: 0x7300_0040 };

#[test]
fn a_stack_begins_with_an_address_that_no_call_has_left() {
    // The beginning of a function, right after another; a place without tables; an address that is
    // none.
    for beginning in [CODE + 0x300, CODE + 0x3f0, 0xdead_dead_dead_dead, 0] {
        let verdict = elsewhere(beginning, Own::Unknown, &mut Snapshot::default());
        assert_eq!(verdict, Verdict::Clear, "{beginning:#x}");
    }
    // A call without an unwind table: its caller is unknown.
    let mut memory = Snapshot::default();
    memory.insert(CODE + 0x7f8, [&[0x90; 8][..], &[0xe8, 0, 0, 0, 0, 0xff, 0xe0]].concat());
    let verdict = elsewhere(CODE + 0x805, Own::Unknown, &mut memory);
    assert!(matches!(verdict, Verdict::Undecided { function: Some(function), .. } if function == "victim"));
}

#[test]
fn the_original_stack_is_checked_too() {
    let own = |words: [u64; 8], link: Option<(u64, u64)>| {
        let mut memory = Snapshot::default();
        memory.insert(OWN.start, words.map(u64::to_le_bytes).concat());
        if let Some((rsp, rip)) = link {
            let mut context = [0; 32];
            (context[5 + 15], context[5 + 16]) = (rsp, rip);
            memory.insert(LINK, context.map(u64::to_le_bytes).concat());
        }
        elsewhere(CODE + 0x300, Own::At(OWN), &mut memory)
    };
    let clear = [0, CODE + 0x204, 0, 0, 0, 0, 0, 0];
    assert_eq!(own(clear, None), Verdict::Clear);
    // The coroutine's linked context gives the position on the original stack. Words below are
    // stale.
    let stale = [CODE + 0x150, 0, 0, 0, 0, 0, 0, 0];
    let verdict = own(stale, None);
    assert!(
        matches!(verdict, Verdict::Undecided { doubt: Uncertainty::Left, function: Some(_), .. }),
        "{verdict:?}"
    );
    assert_eq!(own(stale, Some((OWN.start + 16, CODE + 0x204))), Verdict::Clear);
    let live = [0, 0, 0, CODE + 0x150, 0, 0, 0, 0];
    assert!(is_busy(&own(live, Some((OWN.start + 16, CODE + 0x204)))));
    assert!(is_busy(&own(clear, Some((OWN.start + 16, CODE + 0x150)))));
}

#[test]
fn a_handler_on_another_stack_does_not_hide_what_it_interrupted() {
    const OTHER: u64 = 0x7100_0000;
    let trampoline = CODE + 0x2000;
    // Function 0 is the handler; its return address is followed by the kernel's `struct ucontext`,
    // whose `uc_mcontext` ends with rsp, rip, eflags and the segments.
    let interrupted = |rip: u64| {
        let mut words = vec![0; 32];
        words[1] = trampoline;
        words[7 + 15] = OTHER;
        words[7 + 16] = rip;
        words[7 + 18] = 0x2b_0000_0000_0033;
        let mut memory = whole_stack(&words);
        memory.insert(OTHER, [0, CODE + 0x150, 0, CODE + 0x204].map(u64::to_le_bytes).concat());
        (Some(top(&words)), memory)
    };
    let (end, mut memory) = interrupted(CODE + 0x20);
    // The check is inconclusive while the signal trampoline is unreadable.
    assert!(matches!(judged(&at(CODE + 4), end, &memory), Verdict::Undecided { .. }));
    memory.insert(trampoline, vec![0x48, 0xc7, 0xc0, 15, 0, 0, 0, 0x0f, 0x05]);
    assert!(is_busy(&judged(&at(CODE + 4), end, &memory)));
    let (end, mut memory) = interrupted(CODE + 0x210);
    memory.insert(trampoline, vec![0x48, 0xc7, 0xc0, 15, 0, 0, 0, 0x0f, 0x05]);
    assert_eq!(judged(&at(CODE + 4), end, &memory), Verdict::Clear);
}

#[test]
fn overlapping_ranges_forbid_their_union() {
    let range = |start, end| Range { start, end };
    let named = |range, name: &str| (range, name.to_owned());
    let ranges = [
        named(range(0x30, 0x40), "all"),
        named(range(0x34, 0x38), "third"),
        named(range(0x10, 0x20), "first"),
        named(range(0x10, 0x20), "folded"),
        named(range(0x18, 0x28), "second"),
    ];
    let forbidden = Forbidden::new(&ranges, &[]);
    let found: Vec<_> = [0xf, 0x10, 0x17, 0x18, 0x27, 0x28, 0x33, 0x34, 0x38, 0x40]
        .map(|at| forbidden.function_at(at))
        .into();
    let (folded, second, third, all) = (Some("first"), Some("second"), Some("third"), Some("all"));
    assert_eq!(found, [None, folded, folded, second, second, None, all, third, all, None]);
    assert_eq!(Forbidden::new(&[], &[]).function_meant_by(0), None);
}

#[test]
fn an_unreadable_stack_gives_no_verdict() {
    let verdict = judged(&at(CODE + 4), Some(STACK + 64), &stack(&[]));
    assert!(matches!(
        verdict,
        Verdict::Undecided { doubt: Uncertainty::Unfollowed(StopReason::Unreadable { .. }), .. }
    ));
}

proptest! {
    /// However ranges overlap, nothing between is forbidden and nothing of them allowed.
    #[test]
    fn all_that_is_in_a_range_is_forbidden(ranges in prop::collection::vec((0_u64..40, 0_u64..20), 0..9)) {
        let named = ranges.iter().map(|(start, len)| (Range { start: *start, end: start + len }, format!("{start}+{len}")));
        let named: Vec<_> = named.collect();
        let forbidden = Forbidden::new(&named, &[]);
        for at in 0..64 {
            let mut holders = named.iter().filter(|(range, _)| range.contains(at)).map(|(_, name)| name.as_str());
            let found = forbidden.function_at(at);
            prop_assert_eq!(found.is_none(), holders.clone().next().is_none(), "{}", at);
            prop_assert!(found.is_none_or(|name| holders.any(|holder| holder == name)), "{}", at);
        }
    }
}
