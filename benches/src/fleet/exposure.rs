//! Measures how long `suture exposure` takes while a rollout has reached half of the nodes.

use std::process::Command;
use std::time::{Duration, Instant};

use suture_fleet_api::exposure::ExposureView;
use suture_rollout::Desired;

use super::server::Setup;
use super::simulation::Simulation;
use super::{percentile, until};
use crate::Failure;

const ROLLOUT: &str = "fix";

pub(super) fn measure(setup: Setup, size: usize, rounds: usize) -> Result<(), Failure> {
    let (fleet, half) = (Simulation::steady(setup, 1, size)?, size.div_ceil(2));
    let stages = "stage = [{ percent = 50, soak = '1h' }, { percent = 100, soak = '0s' }]";
    fleet.roll_out(ROLLOUT, &format!("max_unavailable = {half}\n{stages}"))?;
    fleet.until_agents(half, "were patched", |agent| {
        agent.ordered(|order| order.desired == Desired::On).is_some()
    })?;
    let mut command = fleet.server.command(&["exposure", ROLLOUT, "--json"]);
    let mut ask = || timed(&mut command, (size - half, half));
    until(Duration::from_secs(1), &mut ask)?;
    let mut times = (0..rounds).map(|_| ask()).collect::<Result<Vec<_>, _>>()?;
    let [median, longest] = [50, 100].map(|percent| percentile(&mut times, percent));
    println!(
        "{}, {size} agents, `suture exposure` with a row for each: median {median:.3} s, longest {longest:.3} s",
        setup.database.name()
    );
    Ok(())
}

/// The seconds that the command takes. Its answer must have these numbers of exposed and patched nodes.
fn timed(command: &mut Command, expected: (usize, usize)) -> Result<f64, Failure> {
    let began = Instant::now();
    let output = command.output()?;
    let seconds = began.elapsed().as_secs_f64();
    let view: ExposureView = serde_json::from_slice(&output.stdout)?;
    let counts = view.vulnerabilities.first().ok_or("the answer has no vulnerability")?.counts;
    let is_right = (counts.exposed, counts.patched) == (expected.0 as u64, expected.1 as u64);
    if is_right { Ok(seconds) } else { Err(format!("the answer has {counts:?}").into()) }
}
