//! Reviews a plan against the consensus groups of its nodes, before it starts and while it runs.
//!
//! It shares no rule with the state machine, which checks each step again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::activation::Class;
use crate::group::{Absence, Quorum, Roster, Voter};
use crate::plan::Plan;
use crate::status::list;

/// A pause of more than the timeout divided by this comes near a lost round.
const NEAR_TIMEOUT: u32 = 4;

/// What is known about one group.
pub(crate) struct GroupFacts {
    pub(crate) name: String,
    pub(crate) rosters: Vec<Roster>,
    /// What members warn of, each with its node.
    pub(crate) warnings: BTreeSet<(String, String)>,
    pub(crate) timeout: Option<Duration>,
    /// One node for each build.
    pub(crate) builds: BTreeMap<String, String>,
    pub(crate) targets: BTreeSet<String>,
    pub(crate) leaders: BTreeSet<String>,
    pub(crate) patched: BTreeSet<String>,
}

/// The planner's judgement.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Review {
    /// Each of these keeps the rollout from starting.
    pub refusals: Vec<String>,
    /// Risks that an operator should know.
    pub warnings: Vec<String>,
    /// The groups of its nodes.
    pub groups: Vec<GroupReview>,
}

/// One group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupReview {
    /// Its name.
    pub name: String,
    /// Its members. It has none while they are unknown.
    pub roster: Roster,
    /// The most voting power that may be away.
    pub tolerated: u128,
    /// The voting power that runs the patch.
    pub patched: u128,
    /// The nodes that lead, or propose next.
    pub leaders: BTreeSet<String>,
    /// The shortest timeout of its consensus.
    pub timeout: Option<Duration>,
    /// For a BFT group: what patched voting power achieves, from the least.
    pub bands: Vec<Band>,
}

/// A range of patched voting power.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Band {
    /// The least power in it.
    pub from: u128,
    /// What it means for an attack that patched members reject.
    pub meaning: &'static str,
}

/// The most power that may be away: all but a quorum.
fn tolerated(quorum: Quorum, total: u128) -> u128 {
    let needed = match quorum {
        Quorum::Majority => total / 2 + 1,
        Quorum::Bft => 2 * total / 3 + 1,
    };
    total.saturating_sub(needed)
}

fn bands(total: u128) -> Vec<Band> {
    let (blocking, deciding) = (total.div_ceil(3), 2 * total / 3 + 1);
    let mut bands = vec![
        Band { from: 0, meaning: "below one third: an attack can still commit" },
        Band { from: blocking, meaning: "from one third: an attack can't commit, but it stalls the chain" },
        Band { from: deciding, meaning: "above two thirds: the chain keeps running under attack" },
    ];
    if blocking >= deciding {
        bands.remove(1);
    }
    bands
}

pub(crate) fn review<'a>(
    plan: &Plan,
    targets: impl Iterator<Item = &'a str>,
    groups: Vec<GroupFacts>,
    pause: Option<Duration>,
) -> Review {
    let mut review = Review::default();
    review.check_switch_on(plan, targets, &groups);
    for group in groups {
        let declared = plan.groups.get(&group.name);
        let timeout = group.timeout.into_iter().chain(declared.and_then(|declared| declared.timeout)).min();
        review.check_builds(plan, &group);
        review.pass_on_warnings(&group);
        review.check_pause(&group.name, timeout, pause);
        for roster in &group.rosters {
            review.check_margin(plan, &group, roster);
        }
        let roster = group.rosters.into_iter().next().unwrap_or_default();
        let (total, is_bft) = (roster.total(), roster.quorum == Quorum::Bft);
        review.groups.push(GroupReview {
            name: group.name,
            tolerated: tolerated(roster.quorum, total),
            patched: roster
                .power(|voter| voter.node.as_ref().is_some_and(|node| group.patched.contains(node))),
            leaders: group.leaders,
            timeout,
            bands: if is_bft && total > 0 { bands(total) } else { Vec::new() },
            roster,
        });
    }
    review.refusals.dedup();
    review.warnings.dedup();
    review
}

impl Review {
    fn check_switch_on<'a>(
        &mut self,
        plan: &Plan,
        targets: impl Iterator<Item = &'a str>,
        groups: &[GroupFacts],
    ) {
        let activated = plan.activation.as_ref().map(|activation| &activation.group);
        if plan.class == Class::Replicated && activated.is_none() && plan.method.is_live() {
            self.refusals.push("a `replicated` patch needs dark stages and an [activation]".to_owned());
        }
        if plan.class == Class::Local && activated.is_none() {
            return;
        }
        let fitting = groups.iter().filter(|group| activated.is_none_or(|name| *name == group.name));
        let grouped: BTreeSet<_> = fitting.flat_map(|group| &group.targets).map(String::as_str).collect();
        let outside = list(targets.filter(|node| !grouped.contains(node)));
        if !outside.is_empty() {
            let group = activated.map_or("a consensus group".to_owned(), |name| format!("group {name}"));
            self.refusals.push(format!(
                "the patch is `{}`, so each node must be in {group}, and these are not: {outside}; \
                 add a [[group]] to the plan or to their settings",
                plan.class
            ));
        }
        let has_module =
            |name: &&String| plan.groups.get(*name).is_some_and(|group| group.has_upgrade_module);
        if let Some(name) = activated.filter(has_module) {
            self.refusals.push(format!(
                "the chain of group {name} has an upgrade module, which stops a program that has the new rule \
                 too early; ship the fixed build through that module instead"
            ));
        }
    }

    fn check_builds(&mut self, plan: &Plan, group: &GroupFacts) {
        let declared: BTreeSet<_> =
            plan.groups.get(&group.name).iter().flat_map(|own| own.versions.values()).collect();
        if group.builds.len() > 1 && !group.builds.keys().all(|build| declared.contains(build)) {
            self.refusals.push(format!(
                "group {} would run several builds ({}), and two compilers' builds of one version can split \
                 it; use one build, or name the build of each version in `versions` of its [[group]]",
                group.name,
                list(group.builds.iter().map(|(build, node)| format!("{build} on {node}")))
            ));
        }
    }

    fn pass_on_warnings(&mut self, group: &GroupFacts) {
        let own: Vec<_> = group.warnings.iter().filter(|(_, node)| group.targets.contains(node)).collect();
        for same in own.chunk_by(|a, b| a.0 == b.0) {
            let nodes = list(same.iter().map(|(_, node)| node));
            self.warnings.push(format!("in group {}, on {nodes}: {}", group.name, same[0].0));
        }
    }

    fn check_pause(&mut self, group: &str, timeout: Option<Duration>, pause: Option<Duration>) {
        let (Some(timeout), Some(pause)) = (timeout, pause) else { return };
        if pause > timeout / NEAR_TIMEOUT {
            let effect = if pause >= timeout { "will" } else { "may" };
            self.warnings.push(format!(
                "the patch stops a process for {pause:.1?}, and group {group} has a timeout of {timeout:.1?}; \
                 it {effect} miss a round or hold an election"
            ));
        }
    }

    fn check_margin(&mut self, plan: &Plan, group: &GroupFacts, roster: &Roster) {
        let (name, total) = (&group.name, roster.total());
        let tolerated = tolerated(roster.quorum, total);
        let power_of = |node: &String| roster.power(|voter| voter.is_on(node));
        let heavy = list(group.targets.iter().filter(|node| power_of(node) > tolerated));
        if !heavy.is_empty() {
            self.refusals.push(format!(
                "group {name} can spare {tolerated} of its voting power of {total}, and each of these has more: \
                 {heavy}; add members, or skip these and patch them in a maintenance window"
            ));
        }
        // Members whose nodes have only yet to report are no news.
        let is_down = |voter: &Voter| voter.absence.as_ref().is_some_and(Absence::is_fault);
        let down = roster.power(is_down);
        if down > 0 && group.targets.iter().any(|node| down + power_of(node) > tolerated) {
            let names = list(roster.voters.iter().filter(|voter| is_down(voter)).map(Voter::name));
            self.warnings
                .push(format!("group {name} can't spare another member while these are away: {names}"));
        }
        let Some(activation) = plan.activation.as_ref().filter(|activation| activation.group == *name) else {
            return;
        };
        let planned: u128 = group.targets.iter().map(power_of).sum();
        if 100 * planned < u128::from(activation.threshold) * total {
            self.refusals.push(format!(
                "the nodes of the plan have {planned} of the voting power of {total} in group {name}, and the \
                 activation needs {} %; add the other members to the fleet",
                activation.threshold
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn planner_and_state_machine_agree_on_what_a_group_tolerates() {
        for (quorum, total) in
            [Quorum::Majority, Quorum::Bft].into_iter().flat_map(|q| (1..200).map(move |n| (q, n)))
        {
            let most = tolerated(quorum, total);
            assert!(
                quorum.tolerates(most, total) && !quorum.tolerates(most + 1, total),
                "{quorum:?} {total}"
            );
        }
        assert_eq!([3, 4, 5, 7].map(|total| tolerated(Quorum::Majority, total)), [1, 1, 2, 3]);
        assert_eq!([3, 4, 6, 7, 100].map(|total| tolerated(Quorum::Bft, total)), [0, 1, 1, 2, 33]);
    }

    #[test]
    fn bands_begin_at_one_third_and_above_two_thirds() {
        let starts = |total| bands(total).iter().map(|band| band.from).collect::<Vec<_>>();
        assert_eq!([starts(7), starts(9), starts(100)], [[0, 3, 5], [0, 3, 7], [0, 34, 67]]);
        assert_eq!(starts(1), [0, 1]);
    }
}
