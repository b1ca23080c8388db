//! A server that has lost entries takes its rules back from the newest deposit, and from no other.

use suture_fleet_api::ErrorKind::{Conflict, Forbidden};
use suture_fleet_api::act::{Command, Steering};
use suture_fleet_api::node::{NodeReport, PatchReport};
use suture_fleet_api::recovery::Deposit;
use suture_rollout::Desired;

use crate::rules::{NODES, completed, rule};
use crate::world::{World, obeyed};

/// The nodes join a server without any entry.
fn lose_all(world: &mut World) {
    let entries = world.log().len();
    world.restart(entries, 1);
    for node in NODES {
        let token = world.invite(node);
        world.peers.insert(node.to_owned(), world.fleet.join(&token, "key").unwrap());
    }
}

fn is_active(world: &World) -> bool {
    rule(world, "b").is_some_and(|rule| !rule.paused)
}

#[test]
fn an_empty_server_gets_its_rules_back_and_warns_until_a_commander_acknowledges() {
    let mut world = completed();
    let (deposit, before) = (world.offer(None), rule(&world, "b"));
    assert_eq!(world.fleet.check_wanted(&world.peers["a"], "fix").unwrap_err().code, Conflict);
    lose_all(&mut world);
    world.offer(deposit);
    world.run(3);
    world.restart(0, 2);
    assert_eq!(rule(&world, "b"), before);
    assert!(world.fleet.exposure(None).unwrap().warnings.concat().contains("suture fleet acknowledge"));
    assert_eq!(world.act("reviewer", Command::Acknowledge).unwrap_err().code, Forbidden);
    world.act("commander", Command::Acknowledge).unwrap();
    assert_eq!(world.fleet.exposure(None).unwrap().warnings, [""; 0]);
}

#[test]
fn a_changed_deposit_counts_for_nothing() {
    let mut world = completed();
    let deposit = world.offer(None).unwrap();
    lose_all(&mut world);
    let mut later = deposit.clone();
    later.position.size += 1;
    for forged in [Deposit { content: deposit.content.replace("\"fix\"", "\"other\""), ..deposit }, later] {
        world.offer(Some(forged));
        assert_eq!((rule(&world, "b"), world.fleet.loss()), (None, None));
    }
}

#[test]
fn an_older_deposit_undoes_no_later_decision() {
    for (request, is_older_first) in [Steering::Pause, Steering::RollBack(1)]
        .into_iter()
        .flat_map(|own| [(own.clone(), true), (own, false)])
    {
        let mut world = completed();
        let older = world.offer(None);
        world.steer("fix", request).unwrap();
        let newer = world.offer(None);
        lose_all(&mut world);
        for deposit in if is_older_first { [older, newer] } else { [newer, older] } {
            world.offer(deposit);
        }
        assert!(!is_active(&world));
    }
}

#[test]
fn a_backup_is_brought_up_to_date() {
    for is_paused in [false, true] {
        let mut world = World::new(&NODES);
        world.run(1);
        world.start("fix", "").unwrap();
        let backup = world.log().len();
        world.run(15);
        if is_paused {
            world.steer("fix", Steering::Pause).unwrap();
        }
        let (deposit, lost) = (world.offer(None), world.log().len() - backup);
        world.restart(lost, 1);
        world.offer(deposit);
        assert_eq!(rule(&world, "b").map(|rule| rule.paused), Some(is_paused));
    }
}

#[test]
fn a_backup_with_the_last_deposit_keeps_its_rules_unless_a_node_knows_of_a_later_decision() {
    for (request, has_changed_since) in
        [(Steering::Pause, false), (Steering::RollBack(1), false), (Steering::RollBack(1), true)]
    {
        let mut world = completed();
        let (backup, stored) = (world.log().len(), world.offer(None));
        world.steer("fix", request).unwrap();
        let (newer, seen) = (world.offer(None), world.report("b", |_| {}).unwrap().position);
        let lost = world.log().len() - backup;
        world.restart(lost, 1);
        if has_changed_since {
            world.steer("fix", Steering::Pause).unwrap();
            world.steer("fix", Steering::Resume).unwrap();
        }
        let stored = world.offer(stored);
        world.report("b", |report| report.seen = seen).unwrap();
        assert!(!is_active(&world));
        world.offer(stored);
        assert_eq!(is_active(&world), !has_changed_since);
        world.offer(newer);
        assert!(!is_active(&world));
    }
}

#[test]
fn an_acknowledged_loss_takes_no_more_deposits() {
    let mut world = completed();
    let older = world.offer(None);
    world.steer("fix", Steering::RollBack(1)).unwrap();
    let seen = world.report("a", |_| {}).unwrap().position;
    lose_all(&mut world);
    world.report("a", |report| report.seen = seen).unwrap();
    world.act("commander", Command::Acknowledge).unwrap();
    world.offer(older);
    assert_eq!(rule(&world, "b"), None);
}

/// The database returns to a backup that lacks the last order of the node `a`. Returns what that node reports.
fn lose_last_order(was_open: bool) -> (World, Vec<PatchReport>) {
    let mut world = completed();
    let reorder = |world: &mut World| {
        world.report("a", |report| report.patches[0].awaits_order = true).unwrap();
        world.fleet.tick();
    };
    if was_open {
        reorder(&mut world);
    }
    let backup = world.log().len();
    world.run(1);
    reorder(&mut world);
    world.run(1);
    let patches = obeyed(&world.fleet.desired("a").assignments);
    let (seen, lost) = (world.report("a", |_| {}).unwrap().position, world.log().len() - backup);
    world.restart(lost, 1);
    for _ in 0..2 {
        world.report("a", |report| (report.seen, report.patches) = (seen, patches.clone())).unwrap();
        world.fleet.tick();
        assert_eq!(world.order("a"), None);
    }
    (world, patches)
}

#[test]
fn a_node_keeps_the_patch_of_a_rule_until_a_person_decides_when_its_last_order_is_lost() {
    for was_open in [false, true] {
        for (request, desired) in [(Steering::Resume, None), (Steering::RollBack(1), Some(Desired::Off))] {
            let (mut world, patches) = lose_last_order(was_open);
            world.steer("fix", request).unwrap();
            for node in NODES {
                let own = |report: &mut NodeReport| report.patches.clone_from(&patches);
                if node == "a" { world.report(node, own) } else { world.report(node, |_| {}) }.unwrap();
            }
            world.fleet.tick();
            let order = world.fleet.desired("a").assignments[0].order;
            assert_eq!(order.map(|order| order.desired), desired);
            assert!(order.is_none_or(|order| order.generation > patches[0].generation), "{order:?}");
        }
    }
}
