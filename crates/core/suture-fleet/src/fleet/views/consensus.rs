//! Shows the consensus groups and the activation of a rollout.

use suture_fleet_api::view::{ActivationView, BandView, GroupView, VoterView};
use suture_rollout::{GroupReview, Rollout, Voter};

fn saturated(power: u128) -> u64 {
    power.try_into().unwrap_or(u64::MAX)
}

pub(super) fn group(review: &GroupReview) -> GroupView {
    let voter = |voter: &Voter| VoterView {
        name: voter.name().to_owned(),
        power: voter.power,
        leads: voter.node.as_ref().is_some_and(|node| review.leaders.contains(node)),
        away: voter.absence.as_ref().map(ToString::to_string),
    };
    let bands = review.bands.iter();
    GroupView {
        name: review.name.clone(),
        quorum: review.roster.quorum,
        power: saturated(review.roster.total()),
        tolerated: saturated(review.tolerated),
        away: saturated(review.roster.power(|voter| voter.absence.is_some())),
        patched: saturated(review.patched),
        timeout_ms: review.timeout.map(|timeout| saturated(timeout.as_millis())),
        members: review.roster.voters.iter().map(voter).collect(),
        bands: bands
            .map(|band| BandView { from: saturated(band.from), meaning: band.meaning.to_owned() })
            .collect(),
    }
}

pub(super) fn activation(machine: &Rollout) -> Option<ActivationView> {
    let arming = machine.arming()?;
    Some(ActivationView {
        activation: machine.state().plan().activation.clone()?,
        at: arming.point.map(|point| point.at),
        progress: arming.point.map(|point| point.progress),
        position: arming.position,
        armed_percent: arming.power.map(|(armed, total)| (100 * armed / total.max(1)) as u8),
    })
}
