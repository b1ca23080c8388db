//! Two groups with one name, one group with two names, and nodes that replace a member.

use suture_rollout::{Blocker, Input, Quorum, Request, Summary};

use crate::fleet::{Fleet, GROUP, node};
use crate::groups::wide;

/// One node for each name. They claim the members `m0`, `m1` and `m2` in turn.
fn fleet(groups: &[&str]) -> Fleet {
    let mut fleet = Fleet::new(wide(), (0..).map(node).take(groups.len()));
    seat(&mut fleet, groups);
    fleet
}

fn seat(fleet: &mut Fleet, groups: &[&str]) {
    fleet.seat_all(Quorum::Majority, &[1; 3]);
    for (number, group) in groups.iter().enumerate() {
        fleet.edit_view(&format!("n{number}"), |view| {
            (view.group, view.member) = ((*group).into(), format!("m{}", number % 3));
        });
    }
    fleet.run(1);
}

fn shared() -> Blocker {
    Blocker::SharedSeat(GROUP.into(), "m0".into(), vec!["n0".into(), "n3".into()])
}

#[test]
fn two_groups_with_one_name_block_a_rollout_but_not_its_rollback() {
    let mut fleet = fleet(&[GROUP; 6]);
    fleet.ask(Request::Start).unwrap();
    fleet.waits(Summary::Blocked, &[shared()], "");
    seat(&mut fleet, &[["zookeeper"; 3], ["zookeeper-0123abcd"; 3]].concat());
    fleet.reach(Summary::Completed);

    seat(&mut fleet, &[GROUP; 6]);
    fleet.agent("n4").away = true;
    fleet.run(5);
    fleet.ask(Request::RollBack(0)).unwrap();
    fleet.run(20);
    assert!(fleet.patched().ends_with("n3 n4 n5"), "n1 must not stand in for n4");
    fleet.agent("n4").away = false;
    fleet.reach(Summary::RolledBack);
}

#[test]
fn one_group_with_two_derived_names_blocks_a_rollout() {
    for earlier in ["etcd", "etcd-00000000"] {
        let mut fleet = fleet(&[earlier, earlier, "etcd-0123abcd"]);
        fleet.ask(Request::Start).unwrap();
        fleet.waits(Summary::Blocked, &[Blocker::SplitGroup(earlier.into(), "etcd-0123abcd".into())], "");
        seat(&mut fleet, &[earlier; 3]);
        fleet.reach(Summary::Completed);
    }
}

#[test]
fn a_successor_takes_the_seat_when_its_peers_see_it_or_the_old_node_is_retired() {
    for is_up in [Some(true), None] {
        let mut fleet = fleet(&[GROUP; 4]);
        fleet.agent("n0").away = true;
        for name in ["n1", "n2"] {
            fleet.edit_view(name, |view| view.peers.get_mut("m0").unwrap().is_up = is_up);
        }
        fleet.run(5);
        fleet.ask(Request::Skip("n0".into())).unwrap();
        fleet.ask(Request::Start).unwrap();
        if is_up.is_none() {
            fleet.waits(Summary::Blocked, &[shared()], "");
            fleet.step(Input::Retire("n0".into())).unwrap();
        }
        fleet.reach(Summary::Completed);
        assert_eq!(fleet.patched(), "n1 n2 n3");
    }
}
