//! `kill -9` of the server, agents, targets and the database at random points of rollouts.

use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use suture_fleet_api::act::Steering;
use suture_fleet_api::view::RolloutState::{Completed, RolledBack};

use crate::cluster::Cluster;
use crate::harness::{Fleet, Node, QUICK, answered, running, until};

fn kill_one(random: &mut SmallRng, fleet: &mut Fleet, nodes: &mut [Node], database: Option<&mut Cluster>) {
    // This chooses the moment. A rollout takes about two seconds.
    let longest = [20, 300, 1500][random.random_range(0..3)];
    std::thread::sleep(Duration::from_millis(random.random_range(0..longest)));
    let node = &mut nodes[random.random_range(0..nodes.len())];
    match (random.random_range(0..7), database) {
        (0, _) => node.start_target(),
        (1..=3, _) => node.start_agent(),
        (4, Some(database)) => {
            // A server that finds no database at its start ends, and nothing here would start it again.
            answered(|| fleet.client.info()).unwrap();
            database.restart();
        }
        _ => fleet.start_server(),
    }
}

/// Each database gets half of the seeds.
fn run(mut fleet: Fleet, mut database: Option<Cluster>) {
    let seeds = std::env::var("SUTURE_TEST_SEEDS").map_or(6, |count| count.parse().unwrap());
    let mut nodes = fleet.nodes(["a", "b", "c"], "");
    for seed in (u64::from(database.is_some())..seeds).step_by(2) {
        let (name, mut random) = (format!("seed-{seed}"), SmallRng::seed_from_u64(seed));
        fleet.create(&name, "fix", QUICK).unwrap();
        fleet.steer(&name, Steering::Start).unwrap();
        for _ in 0..3 {
            kill_one(&mut random, &mut fleet, &mut nodes, database.as_mut());
        }
        let view = fleet.await_view(&name, |view| matches!(view.summary.state, Completed | RolledBack));
        println!("{name}: {:?} {:?}", view.summary.state, view.alarms);
        if view.summary.state == Completed {
            if view.alarms.is_empty() {
                until(&name, || running(&mut nodes, "fixed"), |count| *count == 3);
            }
            fleet.steer(&name, Steering::RollBack(1)).unwrap();
            kill_one(&mut random, &mut fleet, &mut nodes, database.as_mut());
            fleet.await_state(&name, RolledBack);
        }
        assert_eq!(running(&mut nodes, "old"), 3, "{name}");
        assert_eq!(fleet.count("server.entries-lost"), 0, "{name}");
    }
}

#[test]
fn rollouts_end_with_sqlite() {
    run(Fleet::start("kills-sqlite", ""), None);
}

#[test]
fn rollouts_end_with_postgresql() {
    let database = Cluster::start();
    run(Fleet::start("kills-postgresql", &format!("database = \"{}\"\n", database.url())), Some(database));
}
