//! The README's first command: one rollout, with the probe's result for each member before and after it.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use super::{Ensemble, FIX, Group as _};
use crate::Failure;
use crate::drill::network::Network;
use crate::scenario::say;
use crate::site::{Site, WAIT_MAX};

const ROLLOUT: &str = "cve-2024-23944";

/// Prints and checks each step.
pub(super) fn show(ensemble: &Ensemble, site: &Site, network: &Network<'_>) -> Result<(), Failure> {
    let epochs = || (0..Ensemble::MEMBERS).map(|member| ensemble.0.epoch(member)).collect::<Vec<_>>();
    let (pids_before, epochs_before) = (pids(site)?, epochs());

    println!("\nCVE-2024-23944: a guest can learn the name of a znode that only root may read.");
    probe(ensemble, network, &pids_before, true)?;

    println!("\nRolling out the signed fix, while clients write through all members.");
    let written_before = ensemble.0.written.load(Relaxed);
    roll_out(site)?;

    println!("\nThe same probe again.");
    let pids_after = pids(site)?;
    probe(ensemble, network, &pids_after, false)?;

    let clients = &ensemble.0;
    let (failed, lost) = (clients.failed.load(Relaxed), clients.lost.load(Relaxed));
    let written = clients.written.load(Relaxed) - written_before;
    if pids_after != pids_before {
        return Err(format!("the pids were {pids_before:?}, and are now {pids_after:?}").into());
    }
    if epochs_before.contains(&None) || epochs() != epochs_before {
        return Err("the members have held an election".into());
    }
    if written == 0 || failed + lost > 0 {
        return Err(format!("{written} writes, {failed} failed, and {lost} connections were lost").into());
    }
    println!();
    say("processes", "the pids are the same, and there was no election");
    say(
        "clients",
        &format!("{written} writes since the rollout began, {failed} failed, {lost} connections lost"),
    );
    Ok(())
}

fn pids(site: &Site) -> Result<Vec<u32>, Failure> {
    (0..Ensemble::MEMBERS).map(|member| site.pid(&format!("v{member}"))).collect()
}

fn probe(ensemble: &Ensemble, network: &Network<'_>, pids: &[u32], expected: bool) -> Result<(), Failure> {
    for (member, pid) in pids.iter().enumerate() {
        let is_vulnerable = ensemble.is_vulnerable(network, member)?;
        let result = if is_vulnerable { "succeeds: the name leaks" } else { "is rejected" };
        say(&format!("member v{member}"), &format!("pid {pid}, the probe {result}"));
        if is_vulnerable != expected {
            return Err(format!("the probe has the wrong result for member v{member}").into());
        }
    }
    Ok(())
}

/// Prints a line whenever another member runs the patch.
fn roll_out(site: &Site) -> Result<(), Failure> {
    site.run(&format!(
        "rollout create {ROLLOUT} --bundle {}.bundle --plan staged.toml --key cora",
        FIX.role
    ))?;
    site.run(&format!("rollout start {ROLLOUT} --key cora"))?;
    let (began, mut shown) = (Instant::now(), 0);
    site.until("the end of the rollout", WAIT_MAX, || {
        let status = site.json(&format!("rollout status {ROLLOUT} --key cora"))?;
        let patched = status["patched"].as_u64().ok_or("the status doesn't count the patched nodes")?;
        if patched != shown {
            let progress =
                format!("stage {}: {patched} of {} members patched", status["stage"], Ensemble::MEMBERS);
            say(&format!("{} s", began.elapsed().as_secs()), &progress);
            shown = patched;
        }
        match status["state"].as_str() {
            Some("rolled-back" | "aborted") => {
                Err(format!("the rollout failed: {}", status["alarms"]).into())
            }
            state => Ok(state == Some("completed")),
        }
    })
}
