//! Finds who is away in a consensus group, and whether the group can spare one more node.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Rollout;
use crate::event::Event;
use crate::group::{Absence, Membership, Roster, Seat, Voter};
use crate::guard::{Guard, is_on};
use crate::node::Report;
use crate::planner::{self, GroupFacts, Review};
use crate::state::Member;
use crate::status::Blocker;

/// The most seats that are remembered for one node.
const SEATS_MAX: usize = 32;

/// Which reports may list the members of a group.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Age {
    Fresh,
    /// For what stays true: the size of a group, and the outcome of an activation.
    Any,
}

impl Rollout {
    /// Records where a node sits, so that it counts as away when it falls silent.
    pub(super) fn take_seats(&mut self, node: &str, memberships: &[Membership]) {
        let earlier = &self.state.members[node].seats;
        let is_known =
            |(seat, view): (&Seat, &Membership)| seat.group == view.group && seat.member == view.member;
        if earlier.len() == memberships.len() && earlier.iter().zip(memberships).all(is_known) {
            return;
        }
        let seat = |view: &Membership| Seat { group: view.group.clone(), member: view.member.clone() };
        let (nameless, named): (BTreeSet<_>, BTreeSet<_>) =
            memberships.iter().map(seat).partition(|seat| seat.member.is_empty());
        let mut seats = named.clone();
        // An agent that has restarted knows no name until the member answers.
        for seat in nameless {
            let mut known = earlier.difference(&named).filter(|known| known.group == seat.group).peekable();
            if known.peek().is_some() {
                seats.extend(known.cloned());
            } else {
                seats.insert(seat);
            }
        }
        let seats: BTreeSet<_> = seats.into_iter().take(SEATS_MAX).collect();
        if seats != *earlier {
            self.record(Event::Seated(node.to_owned(), seats));
        }
    }

    pub(super) fn report(&self, slot: usize, age: Age) -> Option<&Report> {
        if age == Age::Fresh && is_on(Guard::Freshness) {
            self.seen.report_within(slot, self.state.plan.fresh_for)
        } else {
            self.seen.last_report(slot)
        }
    }

    /// The members whose view of the group counts. One that is cut off sees all others as down.
    pub(super) fn witnesses<'a>(
        &'a self,
        group: &'a str,
        age: Age,
    ) -> impl Iterator<Item = (&'a str, &'a Membership)> {
        self.state.seated_slots(group).flat_map(move |(name, slot)| {
            let (name, views) =
                (name.as_str(), self.report(*slot, age).map_or(&[][..], |report| &report.groups));
            let counts = move |view: &&Membership| {
                view.group == group && view.problem.is_none() && (view.caught_up || age == Age::Any)
            };
            views.iter().filter(counts).map(move |view| (name, view))
        })
    }

    fn accuser(&self, group: &str, member: &str) -> Option<Absence> {
        self.seen.has_accusers().then_some(())?;
        self.state.seated_slots(group).find(|(_, slot)| self.seen.accuses(**slot))?;
        let sees_down =
            |view: &Membership| view.peers.get(member).is_some_and(|peer| peer.is_up == Some(false));
        let (node, _) = self.witnesses(group, Age::Fresh).find(|(_, view)| sees_down(view))?;
        is_on(Guard::Suspicion).then(|| Absence::Suspected(node.to_owned()))
    }

    fn is_vouched_for(&self, group: &str, member: &str) -> bool {
        let sees_up = |view: &Membership| view.peers.get(member).is_some_and(|peer| peer.is_up == Some(true));
        self.witnesses(group, Age::Fresh).any(|(_, view)| sees_up(view))
    }

    /// Why the member in a seat isn't with its group, according to a fresh report of its node.
    fn lag(&self, report: &Report, seat: &Seat) -> Option<Absence> {
        let views = || report.groups.iter().filter(|view| view.group == seat.group);
        match views().find(|view| view.problem.is_none() && view.member == seat.member) {
            Some(view) if view.caught_up || !is_on(Guard::CatchingUp) => {
                self.accuser(&seat.group, &seat.member)
            }
            Some(_) => Some(Absence::Behind),
            None => Some(Absence::Unknown(views().find_map(|view| view.problem.clone()).unwrap_or_default())),
        }
    }

    /// Why a node that reports isn't with one of its groups.
    pub(super) fn lagging(&self, member: &Member) -> Option<Blocker> {
        member.seats.iter().find_map(|seat| {
            let absence = self.lag(self.fresh_report(member)?, seat)?;
            Some(Blocker::Away(member.node.name.clone(), seat.group.clone(), absence))
        })
    }

    /// Why a node can't be counted on in the chosen seats.
    fn absence(&self, member: &Member, chosen: impl Fn(&Seat) -> bool) -> Option<Absence> {
        let Some(report) = self.fresh_report(member).filter(|_| !member.retired) else {
            return Some(Absence::OutOfContact);
        };
        // An agent that has lost its state carries out its confirmed order again.
        let repeats_order = report.has_process
            && report.generation < member.order.generation
            && !member.order.desired.is_met_by(report.observed);
        if (self.is_at_work(member) || repeats_order) && is_on(Guard::AtWork)
            || self.seen.busy.contains(&member.node.name)
        {
            return Some(Absence::AtWork);
        }
        member.seats.iter().filter(|seat| chosen(seat)).find_map(|seat| self.lag(report, seat))
    }

    /// Without a preset, the only sign of life is that the node has a process for the patch.
    fn lacks_process(&self, member: &Member) -> Option<Absence> {
        let report = self.fresh_report(member).filter(|_| member.is_planned())?;
        (!report.has_process).then(|| Absence::Unknown("no process for the patch is known".to_owned()))
    }

    fn declared_roster(&self, group: &str) -> Option<Roster> {
        let declared = self.state.plan.groups.get(group).filter(|declared| !declared.members.is_empty())?;
        let absence = |member: &Member| {
            self.absence(member, |seat| seat.group == group).or_else(|| self.lacks_process(member))
        };
        let voters = declared.members.iter().map(|(node, power)| Voter {
            member: node.clone(),
            node: Some(node.clone()),
            power: *power,
            absence: self.state.members.get(node).map_or(Some(Absence::OutOfContact), absence),
        });
        Some(Roster { quorum: declared.quorum, voters: voters.collect() })
    }

    /// Whether another rollout works on a node that could carry any member of the group, for all that is known.
    fn has_unnamed_work(&self, group: &str) -> bool {
        self.seen.busy.iter().filter_map(|node| self.state.members.get(node)).any(|member| {
            member.seats.is_empty() && self.seen.last_report(member.slot).is_none()
                || member.seats.iter().any(|seat| seat.group == group && seat.member.is_empty())
        })
    }

    fn discovered_voter(&self, group: &str, name: &str, power: u64, carrier: Option<&Member>) -> Voter {
        let is_seat = |seat: &Seat| seat.group == group && seat.member == name;
        let absence = if let Some(member) = carrier {
            self.absence(member, is_seat)
        } else {
            // A member outside the fleet counts only while the others vouch for it.
            let unseen = (!self.is_vouched_for(group, name)).then_some(Absence::OutOfContact);
            let at_work = || self.has_unnamed_work(group).then_some(Absence::AtWork);
            self.accuser(group, name).or(unseen).or_else(at_work).filter(|_| is_on(Guard::Outsiders))
        };
        Voter {
            member: name.to_owned(),
            node: carrier.map(|member| member.node.name.clone()),
            power,
            absence,
        }
    }

    /// A member that its agent can't ask is away, also if its name is unknown or no longer listed. It could
    /// be any voter without a node, so the one with the most power counts as away for it.
    fn count_unplaced(&self, group: &str, voters: &mut [Voter], moving: Option<&str>) {
        if voters.iter().all(|voter| voter.node.is_some()) {
            return;
        }
        for member in self.state.seated(group).filter(|member| Some(member.node.name.as_str()) != moving) {
            for seat in member.seats.iter().filter(|seat| seat.group == group) {
                if voters.binary_search_by_key(&&seat.member, |voter| &voter.member).is_ok() {
                    continue;
                }
                let absence = match self.fresh_report(member).map(|report| self.lag(report, seat)) {
                    Some(Some(Absence::Unknown(why))) => {
                        Absence::Unknown(format!("it may be the member on {}: {why}", member.node.name))
                    }
                    None if seat.member.is_empty() => Absence::OutOfContact,
                    _ => continue,
                };
                let present =
                    voters.iter_mut().filter(|voter| voter.node.is_none() && voter.absence.is_none());
                if let Some(voter) = present.max_by_key(|voter| voter.power) {
                    voter.absence = Some(absence);
                }
            }
        }
    }

    /// Each list of members that the plan or a member gives, the longest discovered one first. They differ
    /// while the membership changes, and a move must be safe under all of them.
    pub(super) fn rosters(&self, group: &str, age: Age) -> Vec<Roster> {
        self.rosters_for(group, age, None)
    }

    /// The same, for the move of a node. The caller places that node's own members.
    fn rosters_for(&self, group: &str, age: Age, moving: Option<&str>) -> Vec<Roster> {
        let lists: BTreeSet<(_, Vec<_>)> = self
            .witnesses(group, age)
            .map(|(_, view)| {
                (view.quorum, view.peers.iter().map(|(name, peer)| (name, peer.power)).collect())
            })
            .collect();
        let mut lists = Vec::from_iter(lists);
        lists.sort_by_key(|(_, peers)| Reverse(peers.len()));
        let claims = self.claims(group);
        let discovered = lists.into_iter().map(|(quorum, peers)| {
            let voter = |(name, power): (&String, u64)| {
                // A rollback goes on although nodes share a seat. The seat is away if one of them is.
                let claimants = claims.get(name).into_iter().flatten();
                claimants
                    .map(|node| self.discovered_voter(group, name, power, Some(node)))
                    .min_by_key(|voter| voter.absence.is_none())
                    .unwrap_or_else(|| self.discovered_voter(group, name, power, None))
            };
            let mut voters: Vec<_> = peers.into_iter().map(voter).collect();
            self.count_unplaced(group, &mut voters, moving);
            Roster { quorum, voters }
        });
        self.declared_roster(group).into_iter().chain(discovered).collect()
    }

    /// Whether a node is away from a group already, so that moving it costs nothing more. The word of others
    /// isn't enough, or one late or lying report would have all members moved at once.
    fn is_away_anyway(&self, member: &Member, group: &str, chosen: &[String]) -> bool {
        let Some(report) = self.fresh_report(member) else { return false };
        if !report.has_process || self.seen.busy.contains(&member.node.name) {
            return true;
        }
        // Members that nobody can tell about may all be well, so they go one at a time.
        let is_alone = || {
            self.state
                .carriers(group)
                .all(|other| other.retired || !self.is_at_work(other) && !chosen.contains(&other.node.name))
        };
        let mut seats = member.seats.iter().filter(|seat| seat.group == group).peekable();
        seats.peek().is_some()
            && seats.all(|seat| match self.lag(report, seat) {
                Some(Absence::Behind) => true,
                Some(_) if !is_on(Guard::OwnWord) => true,
                Some(Absence::Unknown(_)) => {
                    let has_witness = self.witnesses(group, Age::Fresh).next().is_some();
                    let may_be_up =
                        seat.member.is_empty() && has_witness || self.is_vouched_for(group, &seat.member);
                    !may_be_up && is_alone()
                }
                _ => false,
            })
    }

    /// Why one of its groups can't spare a node beside those that are `chosen` to go with it.
    pub(super) fn margin(&self, member: &Member, chosen: &[String]) -> Option<Blocker> {
        let node = member.node.name.as_str();
        let mut groups =
            self.state.consensus_groups(member).filter(|group| !self.is_away_anyway(member, group, chosen));
        groups.find_map(|group| {
            let mut rosters = self.rosters_for(group, Age::Fresh, Some(node));
            if rosters.is_empty() {
                return Some(Blocker::Margin(group.clone(), Vec::new()));
            }
            for voter in rosters.iter_mut().flat_map(|roster| &mut roster.voters) {
                if voter.node.as_ref().is_some_and(|node| chosen.contains(node)) && is_on(Guard::SameStep) {
                    voter.absence = Some(Absence::AtWork);
                }
            }
            let seats = || member.seats.iter().filter(|seat| seat.group == *group);
            let is_listed = |seat: &Seat| {
                rosters.iter().flat_map(|roster| &roster.voters).any(|voter| voter.member == seat.member)
            };
            // A member that has never answered, or that no list has, could be any voter without a node.
            let is_unplaced = !seats().all(is_listed);
            let is_tight = |roster: &&Roster| {
                let mut own = roster.voters.iter().filter(|voter| {
                    voter.is_on(node)
                        || seats().any(|seat| seat.member == voter.member)
                        || is_unplaced && voter.node.is_none()
                });
                own.any(|own| {
                    !roster.goes_on_without(|voter| {
                        voter.absence.is_some() || voter.is_on(node) || voter.member == own.member
                    })
                })
            };
            let away = rosters.iter().find(is_tight)?.voters.iter();
            let away = away.filter_map(|voter| Some((voter.name().to_owned(), voter.absence.clone()?)));
            Some(Blocker::Margin(group.clone(), away.collect()))
        })
    }

    /// The margin takes such a node for one that costs nothing, but only a member that lags may go so.
    pub(super) fn other_work(&self, member: &Member) -> Option<Blocker> {
        let (node, group) = (&member.node.name, self.state.consensus_groups(member).next()?);
        let absence = self.absence(member, |_| false).or_else(|| self.lacks_process(member))?;
        Some(Blocker::Away(node.clone(), group.clone(), absence))
    }

    /// A standalone server has no peer to disagree with, and no quorum to keep. It can't take part in an activation.
    pub(super) fn is_group_of_one(&self, member: &Member) -> bool {
        self.state.plan.activation.is_none()
            && self.seen.last_report(member.slot).is_some_and(|report| report.is_standalone)
    }

    fn leads(&self, member: &Member, group: &str) -> bool {
        let declared = self.state.plan.groups.get(group).and_then(|declared| declared.leader.as_ref());
        let mut views = self.fresh_report(member).into_iter().flat_map(|report| report.groups.iter());
        declared == Some(&member.node.name)
            || views.any(|view| view.group == group && view.problem.is_none() && view.leads)
    }

    pub(super) fn leads_any(&self, member: &Member) -> bool {
        self.state.consensus_groups(member).any(|group| self.leads(member, group))
    }

    /// The nodes of the plan in a group.
    fn targets_in<'a>(&'a self, group: &'a str) -> impl Iterator<Item = &'a Member> {
        self.state.carriers(group).filter(|member| member.is_target())
    }

    /// The followers that have yet to get the patch before this leader, each with the group. Those that
    /// lead elsewhere don't count, or two leaders could wait for each other.
    pub(super) fn followers_ahead<'a>(
        &'a self,
        leader: &'a Member,
    ) -> impl Iterator<Item = (&'a String, &'a Member)> {
        let led = self.state.consensus_groups(leader).filter(|group| self.leads(leader, group));
        led.flat_map(|group| self.targets_in(group).map(move |member| (group, member)))
            .filter(|(_, member)| !self.state.is_canary(member) && !self.leads_any(member))
    }

    fn builds(&self, group: &str) -> BTreeMap<String, String> {
        let build = |member: &Member| {
            Some((self.seen.last_report(member.slot)?.build.clone()?, member.node.name.clone()))
        };
        self.targets_in(group).filter_map(build).collect()
    }

    /// Refuses a group whose members would run two builds of one version.
    pub(super) fn mixed_builds(&self, member: &Member) -> Option<Blocker> {
        self.state.consensus_groups(member).find_map(|group| {
            let builds = self.builds(group);
            let versions = self.state.plan.groups.get(group).map(|declared| &declared.versions);
            let is_declared =
                |build| versions.is_some_and(|versions| versions.values().any(|own| own == build));
            (builds.len() > 1 && !builds.keys().all(is_declared))
                .then(|| Blocker::MixedBuilds(group.clone(), builds))
        })
    }

    fn facts(&self, group: &str) -> GroupFacts {
        let timeouts = self.witnesses(group, Age::Any).filter_map(|(_, view)| view.timeout_ms);
        let is_in_effect = self.state.plan.activation.is_none() || self.state.is_active();
        let names = |chosen: &dyn Fn(&Member) -> bool| {
            self.state
                .carriers(group)
                .filter(|member| chosen(member))
                .map(|member| member.node.name.clone())
                .collect()
        };
        GroupFacts {
            name: group.to_owned(),
            rosters: self.rosters(group, Age::Any),
            warnings: self
                .witnesses(group, Age::Any)
                .filter_map(|(node, view)| Some((view.warning.clone()?, node.to_owned())))
                .collect(),
            timeout: timeouts.min().map(|millis| Duration::from_millis(millis.into())),
            builds: self.builds(group),
            targets: names(&|member| member.is_target()),
            leaders: names(&|member| self.leads(member, group)),
            patched: names(&|member| {
                is_in_effect && (member.fixed || member.is_patched()) && self.doubt(member).is_none()
            }),
        }
    }

    /// What the planner says about the plan and its groups. `pause` is the longest stop of a process
    /// that the patch is known to need.
    pub fn review(&self, pause: Option<Duration>) -> Review {
        // A group whose nodes are all skipped is still one that the patch was meant for.
        let planned =
            self.state.members.values().filter(|member| !member.retired && self.state.covers(member));
        let groups: BTreeSet<_> = planned.flat_map(|member| self.state.consensus_groups(member)).collect();
        let targets = self.state.targets().filter(|member| !self.is_group_of_one(member));
        let targets = targets.map(|member| member.node.name.as_str());
        planner::review(
            &self.state.plan,
            targets,
            groups.into_iter().map(|group| self.facts(group)).collect(),
            pause,
        )
    }
}
