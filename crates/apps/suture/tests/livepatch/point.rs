//! A patch that asks for its point of activation.

use suture_host::engine::engine;
use suture_patch::{Heeded, Told};

use crate::support::{LONG, Pair};
use crate::surroundings::until;

/// The program answers each height with the rule that holds there.
pub(crate) fn heeds_its_point(pair: &Pair) {
    let mut target = pair.start();
    assert_eq!(target.ask("1"), "old");
    assert_eq!(pair.operate(&["apply", "--dark"], &target, &LONG).outcome(), "done");
    let (pid, ids) = (target.pid(), [pair.ps(&target)["patches"][0]["id"].as_str().unwrap().to_owned()]);
    let tell = |told| engine().tell(pid, &ids, told).unwrap();
    assert_eq!(tell(Told::NoPoint), Heeded { is_on: false, passed: 0 });
    assert_eq!(pair.operate(&["toggle", "enable"], &target, &LONG).outcome(), "done");
    assert_eq!(target.ask("5"), "old");
    assert_eq!(tell(Told::Open(10)), Heeded { is_on: true, passed: 5 });
    assert_eq!(target.ask("9"), "old");
    for (at, outcome, rule) in [(10, Told::NoPoint, "old"), (20, Told::Decided(20), "new")] {
        tell(Told::Open(at));
        let before = reads(pid);
        target.send(&at.to_string());
        until("the question", || reads(pid) > before);
        assert!(tell(Told::Open(at)).passed < at);
        tell(outcome);
        assert_eq!(target.hear(), rule);
    }
    tell(Told::NoPoint);
    assert_eq!([target.ask("19"), target.ask("21")], ["old", "new"]);

    let mut by_hand = pair.start();
    assert_eq!(by_hand.ask("1"), "old");
    assert_eq!(pair.operate(&["apply"], &by_hand, &LONG).outcome(), "done");
    assert_eq!(by_hand.ask("1"), "new");
}

/// The bytes that a process has read.
fn reads(pid: i32) -> u64 {
    let io = std::fs::read_to_string(format!("/proc/{pid}/io")).unwrap();
    io.split_whitespace().nth(1).unwrap().parse().unwrap()
}

#[test]
fn a_patch_in_c_heeds_its_point() {
    let pair = Pair::build("activation/point.c", "gcc -O2");
    pair.diff();
    heeds_its_point(&pair);
}
