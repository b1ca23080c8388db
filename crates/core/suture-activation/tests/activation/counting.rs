//! How the ledger counts signals.

use suture_activation::Stance::{CallOff, Commit};
use suture_activation::{
    CALLED_OFF_MAX, ChainId, Error, FEATURES_MAX, Position, Refusal, Reply, Request, Rules, Signal, State,
    Stop, Support, Terms, Unit, suture_activation_is_active,
};

use crate::group::{Group, feature, members, patched, signals, terms};

fn activates(powers: &[u64], senders: &[u64], threshold: u8) -> bool {
    let mut group = Group::new(powers);
    group.block(signals(senders, Commit, Terms { threshold, ..terms(6) }));
    group.run_to(5);
    assert!(!group.is_active());
    group.run_to(6);
    group.is_active()
}

#[test]
fn the_threshold_is_counted_in_power_and_exactly() {
    assert!(activates(&[95, 5], &[0], 95));
    assert!(!activates(&[949, 51], &[0], 95));
    assert!(!activates(&[1, 1, 1, 97], &[0, 1, 2], 67));
    assert!(!activates(&[1, 1, 1], &[0, 1], 67));
    assert!(activates(&[u64::MAX; 4], &[0, 1, 2], 75));
    assert!(!activates(&[u64::MAX; 4], &[0, 1, 2], 76));
    assert!(!activates(&[1, 1, 1, 1], &[0, 1, 2, 3], 66));
    assert!(!activates(&[1, 1, 1, 1], &[0, 0, 0, 1, 1, 7, 8], 67));
}

#[test]
fn a_commit_counts_only_before_the_waiting_period() {
    for (height, counts) in [(7, true), (8, false)] {
        let mut group = Group::new(&[1; 4]);
        group.block(signals(&[0, 1], Commit, terms(10)));
        group.run_to(height);
        group.block(signals(&[2], Commit, terms(10)));
        // A point that can no longer get its commits is called off at once.
        assert_eq!(group.status(3).0 == State::CalledOff, !counts);
        group.run_to(10);
        assert_eq!(group.is_active(), counts);
    }
}

#[test]
fn a_call_off_wins_until_the_last_block_before_the_point() {
    for (height, wins) in [(9, true), (10, false)] {
        let mut group = Group::new(&[1; 4]);
        group.tell_all(Request::Commit(terms(10)));
        group.run_to(height);
        group.tell_all(Request::CallOff(terms(10)));
        group.run_to(12);
        assert_eq!(group.status(0), (if wins { State::CalledOff } else { State::Active }, Some(10)));
    }
}

#[test]
fn replayed_commits_do_not_undo_a_call_off() {
    let mut group = Group::new(&[1; 4]);
    group.block(signals(&[0], CallOff, terms(10)));
    group.block(signals(&[0, 1, 2], Commit, terms(10)));
    group.run_to(10);
    assert!(!group.is_active());

    group.block(signals(&[0, 1], CallOff, terms(20)));
    group.block(signals(&[0, 1, 2, 3], Commit, terms(20)));
    group.run_to(20);
    assert!(!group.is_active());
}

#[test]
fn signals_with_other_terms_or_of_another_chain_do_not_add_up() {
    let ours = signals(&[2], Commit, terms(10))[0];
    let foreign = Signal { chain: ChainId::new(b"other").unwrap(), ..ours.1 };
    for third in [foreign, Signal { terms: Terms { wait: 2, ..terms(10) }, ..ours.1 }] {
        let mut group = Group::new(&[1; 4]);
        group.block([signals(&[0, 1], Commit, terms(10)), vec![(ours.0, third)]].concat());
        group.run_to(10);
        assert!(!group.is_active());
    }
}

#[test]
fn a_faulty_member_fills_no_shared_table_and_has_no_veto() {
    let mut group = Group::new(&[23, 22, 22, 33]);
    group.block(signals(&[3], Commit, Terms { wait: 9, ..terms(10) }));
    group.block((100..5000).flat_map(|at| signals(&[3], CallOff, terms(at))).collect());
    assert_eq!(group.status(0), (State::Unarmed, None));
    group.block(signals(&[0, 1], Commit, terms(10)));
    group.block(signals(&[3], CallOff, terms(10)));
    group.block(signals(&[2], Commit, terms(10)));
    group.run_to(10);
    assert!(group.is_active());
}

#[test]
fn the_members_at_the_point_are_those_that_count() {
    let after_change = |powers: &[u64]| {
        let mut group = Group::new(&[1; 4]);
        group.block(signals(&[0, 1, 2], Commit, terms(10)));
        group.run_to(9);
        group.members = members(powers);
        group.run_to(10);
        group.is_active()
    };
    assert!(after_change(&[1, 1, 1]));
    assert!(!after_change(&[1, 1, 1, 1, 1]));
    assert!(!after_change(&[1, 1, 1, 2]));
    assert!(!after_change(&[0, 1, 1, 1]));
}

#[test]
fn a_call_off_outlasts_the_members_that_made_it() {
    let mut group = Group::new(&[1; 4]);
    group.block(signals(&[2, 3], CallOff, terms(10)));
    group.members.truncate(2);
    group.block(signals(&[0, 1], Commit, terms(10)));
    group.run_to(10);
    assert!(!group.is_active());
}

#[test]
fn a_call_off_wins_when_the_table_of_call_offs_is_full() {
    let mut group = Group::new(&[1; 4]);
    for far in 0..CALLED_OFF_MAX as u64 {
        group.block(signals(&[0, 1], CallOff, terms(1000 + far)));
    }
    group.tell_all(Request::Commit(terms(30)));
    group.run_to(20);
    group.tell_all(Request::CallOff(terms(30)));
    group.run_to(29);
    assert_eq!(group.state(0, Request::CallOff(terms(30))).0, State::Committed);
    group.run_to(30);
    assert_eq!(group.state(0, Request::CallOff(terms(30))).0, State::CalledOff);
    group.tell_all(Request::Commit(terms(40)));
    group.run_to(40);
    assert!(group.is_active());
}

#[test]
fn a_term_or_a_time_takes_effect_after_the_first_block_that_reaches_it() {
    for (unit, at, since) in [(Unit::Time, 55, 7), (Unit::Time, 60, 7), (Unit::Term, 4, 9)] {
        let mut group = Group::new(&[1; 4]);
        group.tell_all(Request::Commit(Terms { unit, ..terms(at) }));
        group.run_to(since - 1);
        assert!(!group.is_active());
        group.run_to(since);
        assert_eq!(
            group.ledger.rules().get(feature("rule")).map(|rule| (rule.at, rule.since)),
            Some((at, since))
        );
    }
}

#[test]
fn time_that_goes_back_opens_no_point_again() {
    let mut group = Group::new(&[1]);
    group.run_to(10);
    let late = signals(&[0], Commit, Terms { unit: Unit::Time, ..terms(50) });
    group.ledger.apply(Position { height: 10, term: 0, time: 5 }, &group.members, late).unwrap();
    assert_eq!(group.ledger.position(), Position { height: 11, term: 4, time: 90 });
    group.run_to(12);
    assert!(!group.is_active());
}

#[test]
fn a_version_never_goes_down() {
    let mut group = Group::new(&[1; 4]);
    group.tell_all(Request::Commit(Terms { version: 2, ..terms(6) }));
    group.tell_all(Request::Commit(terms(8)));
    group.run_to(10);
    assert_eq!(
        group.ledger.rules().get(feature("rule")).map(|rule| (rule.version, rule.since)),
        Some((2, 6))
    );
    assert!(group.is_active() && !suture_activation_is_active(group.ledger.rules(), "rule", 3));
    assert_eq!(group.status(0), (State::Active, None));
}

#[test]
fn a_feature_beyond_the_limit_is_refused_and_never_activates() {
    let mut group = Group::new(&[1]);
    for number in 0..=FEATURES_MAX as u64 {
        let next = Terms { feature: feature(&format!("f{number}")), wait: 0, ..terms(number + 2) };
        group.block(signals(&[0], Commit, next));
    }
    assert_eq!(group.ledger.rules().iter().count(), FEATURES_MAX);
    assert_eq!(group.ask(0, Request::Arm(terms(100))), Reply::Refused(Refusal::TooManyFeatures));
}

#[test]
fn a_wrong_block_or_member_list_changes_nothing() {
    let mut group = Group::new(&[1; 4]);
    let before = group.ledger.clone();
    let twice = [group.members[0]; 2];
    for (height, members, message) in [
        (2, &group.members[..], "block 2 is not the next one: apply block 1 first, and each block once"),
        (1, &members(&[1; 129]), "129 members are too many: the limit is 128"),
        (1, &twice, "the members must be listed once each"),
        (1, &[], "the total voting power must be above 0"),
    ] {
        let result = group.ledger.apply(
            Position { height, term: 1, time: 1 },
            members,
            signals(&[0], Commit, terms(9)),
        );
        assert_eq!(result.as_ref().map_err(Error::to_string), Err(message.to_owned()));
        assert_eq!(group.ledger, before);
    }
}

#[test]
fn a_receiver_obeys_a_flag_that_it_has_not_heard_of_or_stops() {
    let mut group = Group::new(&[1; 4]);
    group.tell_all(Request::Commit(terms(6)));
    group.run_to(6);
    let flag = Rules::decode(&group.ledger.rules().encode()).unwrap();
    assert_eq!(flag.check(&patched()), Ok(()));
    assert!(suture_activation_is_active(&flag, "rule", 1) && !suture_activation_is_active(&flag, "other", 1));
    assert!(matches!(flag.check(&Support::new()), Err(Stop::Lacks(rule)) if rule.since == 6));
}
