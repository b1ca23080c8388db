//! The margin of consensus groups, and the turn of their leaders.

use suture_rollout::{Class, Desired, Order, Scope};

use super::{Evidence, Invariants};
use crate::host::Code;
use crate::scenario::{Sight, Trouble};
use crate::truth::Truth;
use crate::violation::{Checked, Invariant};

/// Whether an order makes an agent operate on a process with this code.
fn operates(order: Order, code: Code) -> bool {
    match order.desired {
        Desired::On => code != Code::On,
        Desired::Dark => code != Code::Dark,
        Desired::Off => code == Code::On,
        Desired::Removed => code != Code::Absent,
    }
}

impl Invariants {
    pub(super) fn check_margin(&self, truth: &Truth<'_>, node: usize, order: Order) -> Checked {
        let (entry, host) = (&self.book.nodes[node], &truth.hosts[node]);
        // A node with an unconfirmed order has had its turn, and has counted as away since.
        let is_move = entry.is_in_fleet && !entry.is_unconfirmed && operates(order, host.code);
        if !is_move || !truth.takes_part(node) || self.book.is_hurried {
            return Ok(());
        }
        for &group in truth.groups_of[node].iter().filter(|group| !self.admits_absence(truth, **group, node))
        {
            let spec = &truth.scenario.groups[group];
            let is_logged = |(other, _): &(usize, u64)| self.book.nodes[*other].seats.contains(&spec.name);
            if self.known.last(node).is_none()
                && truth.scenario.sight != Sight::Declared
                && !spec.members.iter().any(is_logged)
            {
                // The database has lost the whole group, so the server can't know that there is one.
                continue;
            }
            let stays = |other| other != node && !self.is_away(truth, group, other);
            Invariant::Margin.require(
                spec.power(|other| other == node) == 0 || spec.is_quorum(stays),
                || {
                    let away = spec.members.iter().filter(|(other, _)| !stays(*other));
                    let away: Vec<_> = away.map(|(other, _)| truth.scenario.name(*other)).collect();
                    let name = truth.scenario.name(node);
                    format!("{name} gets an order, and {} can't spare {}", spec.name, away.join(", "))
                },
            )?;
        }
        Ok(())
    }

    /// Whether a member that is with its group, and whose report is `fresh`, says so about `node`.
    fn is_seen<'a>(
        &self,
        truth: &Truth<'_>,
        (group, node): (usize, usize),
        is_up: bool,
        fresh: impl Fn(usize) -> Option<&'a Evidence>,
    ) -> bool {
        let members = &truth.scenario.groups[group].members;
        let place = members.iter().position(|(member, _)| *member == node).unwrap_or_default();
        let witnesses = members.iter().filter(|(witness, _)| self.book.nodes[*witness].is_in_fleet);
        let mut group_views = witnesses.filter_map(|(witness, _)| fresh(*witness)?.group_view(group));
        group_views.any(|seen| {
            seen.is_with_group == Some(true) && seen.up.is_some_and(|up| (up >> place & 1 == 1) == is_up)
        })
    }

    /// Whether the node's own report shows it as away, so that a move seems to cost nothing. Nobody else's
    /// word does that, because one liar could then have a whole group moved at once.
    fn admits_absence(&self, truth: &Truth<'_>, group: usize, node: usize) -> bool {
        let Some(evidence) = self.known.perhaps_fresh(node, truth.now) else { return false };
        let is_vouched =
            || self.is_seen(truth, (group, node), true, |other| self.known.surely_fresh(other, truth.now));
        let is_alone = || {
            let spec = &truth.scenario.groups[group];
            let is_seated = |other: usize| self.book.nodes[other].seats.contains(&spec.name);
            !spec.members.iter().any(|(other, _)| is_seated(*other) && self.is_at_work(truth, *other))
        };
        evidence.group_view(group).map_or(!evidence.has_process, |own| match own.is_with_group {
            Some(is_with_group) => !is_with_group,
            None => !evidence.has_process || !is_vouched() && is_alone(),
        })
    }

    fn is_at_work(&self, truth: &Truth<'_>, node: usize) -> bool {
        let (entry, host) = (&self.book.nodes[node], &truth.hosts[node]);
        entry.is_in_fleet && entry.order.generation > host.finished && operates(entry.order, host.code)
    }

    /// Whether the rollout must count a member as away.
    fn is_away(&self, truth: &Truth<'_>, group: usize, node: usize) -> bool {
        let (entry, host, now) = (&self.book.nodes[node], &truth.hosts[node], truth.now);
        let is_down = !truth.takes_part(node);
        let is_accused =
            || self.is_seen(truth, (group, node), false, |other| self.known.surely_fresh(other, now));
        if self.is_at_work(truth, node)
            || host.has(Trouble::OtherWork) && entry.is_in_fleet
            || is_down && is_accused()
        {
            return true;
        }
        let is_declared = truth.scenario.sight == Sight::Declared;
        if !is_declared && (!entry.is_in_fleet || !entry.seats.contains(&truth.scenario.groups[group].name)) {
            return !self.is_seen(truth, (group, node), true, |other| self.known.perhaps_fresh(other, now));
        }
        let Some(evidence) = self.known.perhaps_fresh(node, now).filter(|_| entry.is_in_fleet) else {
            return true;
        };
        match evidence.group_view(group) {
            Some(own) => own.is_with_group.is_none_or(|is_with_group| is_down && !is_with_group),
            None => is_down && entry.is_target() && !evidence.has_process,
        }
    }

    fn is_known_leader(&self, truth: &Truth<'_>, group: usize, node: usize) -> bool {
        if truth.scenario.sight == Sight::Declared {
            return truth.leads(group, node);
        }
        self.known.last(node).and_then(|evidence| evidence.group_view(group)).is_some_and(|own| own.leads)
    }

    pub(super) fn check_leader(&self, truth: &Truth<'_>, node: usize) -> Checked {
        let (book, scenario) = (&self.book, truth.scenario);
        let is_ahead = |group: usize, other: usize| {
            let entry = &book.nodes[other];
            let is_known =
                scenario.sight == Sight::Declared || entry.seats.contains(&scenario.groups[group].name);
            // A plan may name the leader of a local patch for an earlier stage than its followers.
            let is_due = match &book.plan.stages[book.stage].scope {
                Scope::Cohort(names) if book.plan.class == Class::Local => {
                    names.contains(&scenario.name(other))
                }
                _ => true,
            };
            let leads = truth.groups_of[other].iter().any(|own| self.is_known_leader(truth, *own, other));
            let is_patched = book.has_order(entry) && truth.hosts[other].finished >= entry.order.generation;
            entry.is_target() && is_known && is_due && !leads && !is_patched
        };
        // A failed attempt is repeated on the same node, also if that leads by now.
        let groups = truth.groups_of[node].iter().filter(|_| !book.nodes[node].has_failed);
        for &group in groups.filter(|group| self.is_known_leader(truth, **group, node)) {
            let ahead = scenario.groups[group].members.iter().find(|(other, _)| is_ahead(group, *other));
            Invariant::LeadersLast.require(ahead.is_none(), || {
                let follower = scenario.name(ahead.map_or(0, |(other, _)| *other));
                format!("{} leads, and gets the patch before {follower}", scenario.name(node))
            })?;
        }
        Ok(())
    }
}
