//! Measures what a server needs for a number of agents, at rest and in a rollout.

use std::thread;
use std::time::{Duration, Instant};

use suture_fleet_api::view::RolloutState;

use super::GATES;
use super::server::Setup;
use super::simulation::Simulation;
use crate::Failure;
use crate::agent::cpu_ticks;

/// Two reports of each agent.
const REST: Duration = Duration::from_secs(10);

/// Prints a table.
pub(super) fn measure(setups: &[Setup], sizes: &[usize]) -> Result<(), Failure> {
    println!(
        "| database | agents | state | seconds | reports/s | failed requests | cores, with database | peak RSS, MiB | database, MiB |"
    );
    println!("|{}", " --- |".repeat(9));
    for (setup, &size) in setups.iter().flat_map(|setup| sizes.iter().map(move |size| (*setup, size))) {
        let fleet = Simulation::steady(setup, 1, size)?;
        let at_rest = usage(&fleet, || {
            thread::sleep(REST);
            Ok(())
        })?;
        println!("| {} | {size} | at rest | {at_rest} |", setup.database.name());
        let stages = "stage = [{ percent = 10, soak = '5s' }, { percent = 100, soak = '0s' }]";
        let in_rollout = usage(&fleet, || {
            fleet.roll_out("fix", &format!("max_unavailable = {}\n{stages}\n{GATES}", size.div_ceil(2)))?;
            fleet.until_state("fix", RolloutState::Completed)
        })?;
        println!("| {} | {size} | rollout | {in_rollout} |", setup.database.name());
    }
    Ok(())
}

/// The cells that say what the server used during `work`.
fn usage(fleet: &Simulation, work: impl FnOnce() -> Result<(), Failure>) -> Result<String, Failure> {
    let pids = fleet.server.pids();
    let totals = || -> [u64; 3] {
        [
            pids.iter().flat_map(|pid| cpu_ticks(*pid)).sum(),
            fleet.agents.iter().map(|agent| agent.state().receipts).sum(),
            fleet.agents.iter().map(|agent| agent.state().failures).sum(),
        ]
    };
    let (before, began) = (totals(), Instant::now());
    work()?;
    let (after, seconds) = (totals(), began.elapsed().as_secs_f64());
    let [ticks, reports, failures] = [0, 1, 2].map(|total| after[total].saturating_sub(before[total]) as f64);
    Ok(format!(
        "{seconds:.0} | {:.0} | {failures} | {:.2} | {} | {:.1}",
        reports / seconds,
        ticks / 100.0 / seconds,
        fleet.server.peak_memory(0)?,
        fleet.server.database_bytes()? as f64 / f64::from(1 << 20)
    ))
}
