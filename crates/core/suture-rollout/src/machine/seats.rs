//! Finds the nodes that claim each seat of a group, and group names that contradict those claims.

use std::collections::BTreeMap;

use super::Rollout;
use super::groups::Age;
use crate::group::preset_of;
use crate::state::Member;
use crate::status::Blocker;

impl Rollout {
    /// The nodes that claim each member of a group. A silent node has been replaced, and loses its claim,
    /// if one other node reports that member and a third node sees the member as up.
    pub(super) fn claims(&self, group: &str) -> BTreeMap<&String, Vec<&Member>> {
        let mut claims = BTreeMap::<_, Vec<_>>::new();
        for node in self.state.seated(group) {
            for seat in node.seats.iter().filter(|seat| seat.group == group && !seat.member.is_empty()) {
                claims.entry(&seat.member).or_default().push(node);
            }
        }
        let reports = |node: &&Member| self.fresh_report(node).is_some();
        // With two groups under one name, a witness may speak of the other group's member.
        if claims.values().any(|nodes| nodes.len() > 1 && nodes.iter().copied().filter(reports).count() > 1) {
            return claims;
        }
        for (member, nodes) in claims.iter_mut().filter(|(_, nodes)| nodes.len() > 1) {
            let is_up = self.witnesses(group, Age::Fresh).any(|(_, view)| {
                view.member != **member
                    && view.peers.get(*member).is_some_and(|peer| peer.is_up == Some(true))
            });
            if is_up && nodes.iter().any(reports) {
                nodes.retain(reports);
            }
        }
        claims
    }

    /// No margin can be computed for two groups with one name, or for one group with two names.
    pub(super) fn misnamed_group(&self, node: &Member) -> Option<Blocker> {
        node.seats.iter().find_map(|seat| {
            let (group, claims) = (&seat.group, self.claims(&seat.group));
            if let Some((member, nodes)) = claims.iter().find(|(_, nodes)| nodes.len() > 1) {
                let nodes = nodes.iter().map(|claimant| claimant.node.name.clone()).collect();
                return Some(Blocker::SharedSeat(group.clone(), (*member).clone(), nodes));
            }
            let peers = self.witnesses(group, Age::Fresh).flat_map(|(_, view)| view.peers.keys());
            let preset = preset_of(group);
            let mut siblings = self
                .state
                .discovered_groups(preset)
                .filter(|other| *other != group && preset_of(other) == preset)
                .peekable();
            siblings.peek()?;
            let vacant: Vec<_> = peers.filter(|member| !claims.contains_key(member)).collect();
            vacant.first()?;
            let other = siblings.find(|other| {
                let theirs = self.claims(other);
                vacant.iter().any(|member| theirs.contains_key(member))
                    && !theirs.keys().any(|member| claims.contains_key(member))
            })?;
            Some(Blocker::SplitGroup(group.min(other).clone(), group.max(other).clone()))
        })
    }
}
