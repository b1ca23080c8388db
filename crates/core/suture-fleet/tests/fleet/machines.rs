//! Machines that take the name of another, share an identity, or join as a pool.

use std::time::Duration;

use suture_fleet_api::act::{Command, Steering, digest};
use suture_fleet_api::node::{NodeReport, PatchReport, Receipt, Remedy};
use suture_fleet_api::view::RolloutState::{Completed, RolledBack, RollingBack};
use suture_rollout::{Desired, Generation, Node, Observed};

use crate::world::{HOUR, World};

fn completed(nodes: &[&str]) -> World {
    let mut world = World::new(nodes);
    world.start("fix", "").unwrap();
    world.run(20);
    assert_eq!(world.view("fix").summary.state, Completed);
    world
}

fn join_again(world: &mut World, name: &str) {
    let token = world.invite(name);
    world.peers.insert(name.to_owned(), world.fleet.join(&token, "new key").unwrap());
}

fn node(name: &str, region: &str, labels: &[(&str, &str)], groups: &[&str]) -> Node {
    Node {
        name: name.to_owned(),
        region: region.to_owned(),
        labels: labels.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect(),
        groups: groups.iter().map(|group| (*group).to_owned()).collect(),
    }
}

/// The report of a machine that runs the patch, and names this order.
fn running(generation: Generation) -> impl FnOnce(&mut NodeReport) {
    let rollout = "fix".to_owned();
    let patch = PatchReport { rollout, generation, observed: Observed::On, ..PatchReport::default() };
    |report| report.patches = vec![patch]
}

fn generation(world: &World, node: &str) -> Generation {
    world.fleet.desired(node).assignments[0].order.unwrap().generation
}

#[test]
fn an_invitation_keeps_what_it_does_not_name() {
    let mut world = World::new(&[]);
    let invite = |world: &mut World, secret: &str, node| {
        let (token, expires) = (digest(secret.as_bytes()), world.now() + HOUR);
        world.act("operator", Command::Invite { node, token, expires }).unwrap();
    };
    invite(&mut world, "unused", node("a", "east", &[("service", "db"), ("rack", "1")], &["one"]));
    invite(&mut world, "first", node("a", "", &[], &[]));
    world.fleet.join("first", "key").unwrap();
    world.act("operator", Command::Retire("a".to_owned())).unwrap();
    invite(&mut world, "unused too", node("a", "", &[("rack", "2")], &[]));
    invite(&mut world, "second", node("a", "", &[], &["two"]));
    world.restart(0, 1);
    world.fleet.join("second", "key").unwrap();
    let expected = node("a", "east", &[("service", "db"), ("rack", "2")], &["one", "two"]);
    assert_eq!(world.fleet.view().nodes[0].node, expected);
}

#[test]
fn a_new_machine_is_not_patched_on_the_word_of_the_old_one_and_waits_as_a_late_node_does() {
    for is_retired_first in [false, true] {
        let mut world = completed(&["a", "b"]);
        world.steer("fix", Steering::Pause).unwrap();
        if is_retired_first {
            world.act("operator", Command::Retire("a".to_owned())).unwrap();
        }
        join_again(&mut world, "a");
        assert_eq!((world.view("fix").summary.patched, world.order("a")), (1, None));
        world.run(5);
        assert_eq!(world.order("a"), None);
        world.steer("fix", Steering::Resume).unwrap();
        world.run(5);
        assert_eq!((world.view("fix").summary.patched, world.order("a")), (2, Some(Desired::On)));
    }
}

#[test]
fn a_new_machine_inherits_no_skip_and_must_confirm_an_unfinished_rollback() {
    let mut world = completed(&["a", "b"]);
    let mut skip =
        world.unsigned(Command::Steer { rollout: "fix".to_owned(), request: Steering::Skip("a".to_owned()) });
    skip.reason = "its disk is broken".to_owned();
    let skip = skip.sign(crate::world::FLEET, world.now(), &crate::world::Key::of("operator")).unwrap();
    world.send(None, &skip).unwrap();
    join_again(&mut world, "a");
    world.run(8);
    assert_eq!(world.view("fix").summary.patched, 2);

    world.peers.remove("a");
    world.steer("fix", Steering::RollBack(1)).unwrap();
    world.run(5);
    assert_eq!(world.view("fix").summary.state, RollingBack);
    join_again(&mut world, "a");
    assert_eq!(world.order("a"), Some(Desired::Off));
    world.run(5);
    assert_eq!((world.view("fix").summary.state, world.order("a")), (RolledBack, None));
}

#[test]
fn the_same_machine_keeps_its_patch_unless_that_was_taken_back_meanwhile() {
    for (has_state, is_rolled_back) in [(true, false), (false, false), (true, true), (false, true)] {
        let mut world = completed(&["a", "b"]);
        let known = if has_state { generation(&world, "a") } else { Generation::default() };
        // An order from before a fail-over is no sign of a loss.
        world.restart(0, 2);
        join_again(&mut world, "a");
        if is_rolled_back {
            world.steer("fix", Steering::RollBack(1)).unwrap();
            assert_eq!(world.order("a"), Some(Desired::Off));
        }
        world.report("a", running(known)).unwrap();
        assert_eq!(world.order("a"), Some(if is_rolled_back { Desired::Off } else { Desired::On }));
        assert!(!world.texts("rollout.request").iter().any(|text| text.contains("lost")));
    }
}

/// An agent that reports as the node `a`, or as the first of a pool.
#[derive(Clone, Default)]
struct Agent {
    name: &'static str,
    sequence: u64,
    receipt: Option<u64>,
    /// Whether it is of a release that names no receipts.
    is_old: bool,
    harm: Option<String>,
}

impl Agent {
    fn report(&mut self, world: &mut World, after_ms: u64) -> Receipt {
        world.pass(Duration::from_millis(after_ms));
        self.sequence += 2;
        let node = world.peers.keys().next().unwrap().clone();
        let receipt = world.report(&node, |report| {
            (report.sequence, report.receipt) = (self.sequence, self.receipt.filter(|_| !self.is_old));
            report.machine = Some(self.name.to_owned());
            report.patches.iter_mut().for_each(|patch| patch.harm.clone_from(&self.harm));
        });
        world.fleet.tick();
        self.receipt = receipt.as_ref().unwrap().number;
        receipt.unwrap()
    }
}

#[test]
fn two_machines_with_one_identity_are_found_and_neither_counts_until_one_is_left() {
    // A copy of the disk, the same with old agents, and a copy of the memory, whose sequences interleave.
    for (ahead, is_old) in [(1 << 20, false), (1 << 20, true), (1, false)] {
        let mut world = completed(&["a"]);
        let mut first = Agent { name: "first", sequence: 1000, is_old, ..Agent::default() };
        first.report(&mut world, 0);
        let mut second = Agent { name: "second", sequence: first.sequence + ahead, ..first.clone() };
        for _ in 0..4 {
            first.report(&mut world, 2500);
            second.report(&mut world, 2500);
        }
        let alarms = world.texts("node.cloned");
        assert!(
            alarms.len() == 1 && alarms[0].contains("first") && alarms[0].contains("second"),
            "{alarms:?}"
        );
        world.restart(0, 1);
        for _ in 0..8 {
            assert_eq!(first.report(&mut world, 2500).cloned, Some(Remedy::Wait));
            second.report(&mut world, 2500);
            let view = world.view("fix");
            assert_eq!((view.summary.patched, world.fleet.view().nodes[0].patches.len()), (0, 0));
            assert!(view.blockers[0].contains("two machines"), "{:?}", view.blockers);
        }
        (0..8).for_each(|_| _ = first.report(&mut world, 5000));
        assert_eq!((world.texts("node.alone").len(), world.view("fix").summary.patched), (1, 1));
    }
}

#[test]
fn clones_of_which_only_one_runs_the_build_have_lost_the_patch() {
    let mut world = completed(&["a"]);
    for sequence in 1000..1020 {
        world.pass(Duration::from_secs(1));
        world.report("a", |report| report.sequence = sequence << 20).unwrap();
        world.fleet.tick();
        world.pass(Duration::from_secs(1));
        world.report("a", |report| (report.sequence, report.patches[0].processes) = (sequence, 0)).unwrap();
        world.fleet.tick();
    }
    assert!(world.view("fix").alarms[0].starts_with("a has lost the patch: two machines"));
}

#[test]
fn harm_counts_from_either_clone_and_a_rollback_reaches_both() {
    let mut world = completed(&["a"]);
    let mut behind = Agent { sequence: 1000, ..Agent::default() };
    let mut ahead = Agent { sequence: 1 << 20, ..Agent::default() };
    for round in 0..5 {
        behind.harm = (round == 4).then(|| "it crashed".to_owned());
        ahead.report(&mut world, 1000);
        behind.report(&mut world, 1000);
    }
    assert!(world.view("fix").alarms.iter().any(|alarm| alarm.contains("it crashed")));
    world.steer("fix", Steering::RollBack(1)).unwrap();
    ahead.report(&mut world, 1000);
    assert_eq!((world.order("a"), world.view("fix").summary.state), (Some(Desired::Off), RollingBack));
}

#[test]
fn restarts_lost_receipts_and_delayed_reports_are_no_clones() {
    let mut world = World::new(&["a"]);
    let mut agent = Agent { sequence: 1 << 30, ..Agent::default() };
    for _ in 0..10 {
        agent = Agent { sequence: agent.sequence + (1 << 20), ..Agent::default() };
        agent.report(&mut world, 1000);
        let receipt = agent.receipt;
        for _ in 0..3 {
            agent.report(&mut world, 1000);
            agent.receipt = receipt;
        }
    }
    // A server that stood still takes the waiting reports in any order.
    for back in [9, 3, 7, 1, 5, 2] {
        Agent { sequence: agent.sequence - back * 10, ..agent.clone() }.report(&mut world, 10);
    }
    agent.report(&mut world, 20_000);
    // The machine is restored from a snapshot, and the leader changes.
    agent.sequence = 5;
    for round in 0..20 {
        agent.report(&mut world, 1000);
        if round % 4 == 3 {
            world.restart(0, 1);
        }
    }
    assert_eq!(world.texts("node.cloned"), [""; 0]);
}

fn pool(world: &mut World, secret: &str, count: u32) -> Result<(), suture_fleet_api::ApiError> {
    let (token, expires) = (digest(secret.as_bytes()), world.now() + HOUR);
    let pool = node("web", "east", &[("service", "web")], &[]);
    world.act("operator", Command::InvitePool { pool, token, expires, count })
}

#[test]
fn the_token_of_a_pool_is_limited_in_number_time_and_labels() {
    let mut world = completed(&["a"]);
    pool(&mut world, "none", 0).unwrap_err();
    for secret in ["two", "late", "revoked"] {
        pool(&mut world, secret, 2).unwrap();
    }
    pool(&mut world, "two", 9).unwrap_err();
    let [one, two] = ["k1", "k2"].map(|key| world.fleet.join("two", key).unwrap());
    world.restart(0, 1);
    assert_eq!(world.fleet.join("two", "k1").unwrap(), one);
    for key in ["k3", "k4"] {
        world.fleet.join("two", key).unwrap_err();
    }
    assert_eq!(world.texts("node.pool-closed").len(), 1);
    assert_eq!(world.fleet.view().nodes[1].node, node("web-k1", "east", &[("service", "web")], &[]));

    world.act("operator", Command::Retire(two.node.clone())).unwrap();
    world.fleet.admit(&two).unwrap_err();
    world.fleet.join("two", "k2").unwrap_err();
    world.fleet.join("late", "k2").unwrap_err();
    world.peers.insert(one.node.clone(), one.clone());
    world.run(5);
    assert_eq!(world.order(&one.node), Some(Desired::On));

    assert_eq!(world.fleet.view().pools.len(), 2);
    world.pass(HOUR);
    world.fleet.join("late", "k5").unwrap_err();
    pool(&mut world, "next", 2).unwrap();
    world.act("operator", Command::RevokePool("wbe".to_owned())).unwrap_err();
    world.act("operator", Command::RevokePool("web".to_owned())).unwrap();
    world.fleet.join("next", "k6").unwrap_err();
    world.fleet.admit(&one).unwrap();
    assert_eq!((world.texts("node.pool-closed").len(), world.fleet.view().pools.len()), (2, 0));
}

#[test]
fn one_clone_in_a_pool_is_told_to_join_again() {
    let mut world = World::new(&[]);
    pool(&mut world, "token", 2).unwrap();
    let peer = world.fleet.join("token", "key").unwrap();
    world.peers.insert(peer.node.clone(), peer);
    let mut agents = [1000, 1 << 20].map(|sequence| Agent { sequence, ..Agent::default() });
    let remedies: Vec<_> =
        (0..10).filter_map(|turn| agents[turn % 2].report(&mut world, 1000).cloned).collect();
    assert_eq!(remedies[..3], [Remedy::Rejoin, Remedy::Wait, Remedy::Wait]);
}
