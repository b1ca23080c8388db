//! Measures how soon orders reach the agents: after an operator's rollback, and after the leader is killed.

use std::time::Instant;

use suture_fleet_api::act::Steering;
use suture_fleet_api::view::RolloutState;
use suture_rollout::Desired;

use super::agent::Agent;
use super::percentile;
use super::server::{Database, Server, Setup};
use super::simulation::Simulation;
use crate::Failure;

/// Patches a tenth of the nodes at a time.
fn plan(size: usize) -> String {
    let stages = "stage = [{ count = 1, soak = '1s' }, { percent = 100, soak = '0s' }]";
    format!("max_unavailable = {}\n{stages}", size.div_ceil(10))
}

pub(super) fn rollback(setup: Setup, size: usize, rounds: usize) -> Result<(), Failure> {
    let fleet = Simulation::steady(setup, 1, size)?;
    let mut delays = Vec::new();
    for name in (0..rounds).map(|round| format!("fix-{round}")) {
        fleet.roll_out(&name, &plan(size))?;
        fleet.until_state(&name, RolloutState::Completed)?;
        delays.extend(take_back(&fleet, &name)?);
    }
    let [median, p99, longest] = [50, 99, 100].map(|percent| percentile(&mut delays, percent));
    println!(
        "{}, {size} agents, from an operator's rollback to the agent: median {median:.3} s, p99 {p99:.3} s, longest {longest:.3} s",
        setup.database.name()
    );
    Ok(())
}

/// Rolls back, and returns the seconds after which each agent had the order.
fn take_back(fleet: &Simulation, name: &str) -> Result<Vec<f64>, Failure> {
    let arrived = |agent: &Agent| agent.ordered(|order| order.desired != Desired::On);
    let asked = Instant::now();
    fleet.steer(name, Steering::RollBack(1))?;
    fleet.until_agents(fleet.agents.len(), "were rolled back", |agent| arrived(agent).is_some())?;
    let delays =
        fleet.agents.iter().filter_map(|agent| Some((arrived(agent)? - asked).as_secs_f64())).collect();
    fleet.until_state(name, RolloutState::RolledBack)?;
    fleet.agents.iter().for_each(|agent| agent.state().orders.clear());
    Ok(delays)
}

pub(super) fn restart(setup: Setup, size: usize, rounds: usize) -> Result<(), Failure> {
    let replicas = if setup.database == Database::Postgresql { 2 } else { 1 };
    let mut fleet = Simulation::steady(setup, replicas, size)?;
    let print = |what: &str, mut gaps: Vec<f64>| {
        let [median, longest] = [50, 100].map(|percent| percentile(&mut gaps, percent));
        println!(
            "{}, {size} agents, from kill -9 to the next order, {what}: median {median:.2} s, longest {longest:.2} s; nothing twice, nothing lost",
            setup.database.name()
        );
    };
    let restart = |round| interrupt(&mut fleet, &format!("restart-{round}"), 0, |server| server.start(0));
    print("restarted at once", (0..rounds).map(restart).collect::<Result<_, _>>()?);
    if replicas > 1 {
        let hand_over = |round| {
            fleet.server.start((round + 1) % 2)?;
            interrupt(&mut fleet, &format!("hand-over-{round}"), round % 2, |_| Ok(()))
        };
        print("by another replica", (0..rounds).map(hand_over).collect::<Result<_, _>>()?);
    }
    Ok(())
}

/// Kills the leader in a rollout. Returns the seconds until an agent has an order of the next one.
fn interrupt(
    fleet: &mut Simulation,
    name: &str,
    leader: usize,
    then: impl Fn(&mut Server) -> Result<(), Failure>,
) -> Result<f64, Failure> {
    fleet.roll_out(name, &plan(fleet.agents.len()))?;
    fleet.until_agents(fleet.agents.len() / 3, "were patched", |agent| !agent.state().orders.is_empty())?;
    let old =
        fleet.agents.iter().filter_map(|agent| Some(agent.state().orders.first()?.0.generation.term)).max();
    let log = fleet.log(None)?;
    let killed = Instant::now();
    fleet.server.kill(leader);
    then(&mut fleet.server)?;
    fleet.until_state(name, RolloutState::Completed)?;
    if fleet.agents.iter().any(|agent| agent.state().orders.len() != 1) {
        return Err(format!("{name}: an agent got no order, or more than one").into());
    }
    if !fleet.log(log.first().map(|line| line.index))?.starts_with(&log) {
        return Err(format!("{name}: the log has lost lines").into());
    }
    let new =
        fleet.agents.iter().filter_map(|agent| agent.ordered(|order| Some(order.generation.term) > old));
    let gap = new.min().ok_or("the rollout was over before the kill; use more agents")? - killed;
    take_back(fleet, name)?;
    Ok(gap.as_secs_f64())
}
