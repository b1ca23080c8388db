//! Counts how far the rollouts of a case protect, and asks the policy whether that is enough.

use std::collections::BTreeSet;
use std::path::Path;

use jiff::Timestamp;
use suture_advisory::Advisory;
use suture_authorization::{Rules, route_of};
use suture_fleet_api::view::{GroupView, NodeState, NodeView, RolloutState, RolloutView};
use suture_policy::{Group, Protection, Quorum, disclose};
use suture_rollout::{Class, Progress};
use suture_text::page::clean;

use super::advisory::AdvisoryLocation;
use crate::Failure;
use crate::trust::trust_dir;

/// What these rollouts protect now. A group counts for each rollout by itself, because two plans may
/// use one name for different groups.
pub fn protection(
    nodes: &[NodeView],
    names: &[String],
    ask: impl Fn(&str) -> Result<RolloutView, Failure>,
    advisory: &Advisory,
) -> Result<Protection, Failure> {
    let mut protection = Protection::default();
    for name in names.iter().collect::<BTreeSet<_>>() {
        let view = ask(name)?;
        check(&view, advisory)?;
        let protects = protects(&view);
        protection.targets += view.summary.targets as u64;
        protection.patched += if protects { view.summary.patched as u64 } else { 0 };
        protection.groups.extend(view.groups.iter().map(|view| group(view, protects)));
        protection.groups.extend(unknown_groups(&view, nodes).into_iter().map(|name| Group {
            name,
            quorum: Quorum::Unknown,
            patched: 0,
            power: 0,
        }));
    }
    Ok(protection)
}

/// Why the rules forbid disclosure, if they do.
pub fn objection(
    location: &AdvisoryLocation,
    protection: Option<&Protection>,
    trust: Option<&Path>,
) -> Result<Option<String>, Failure> {
    let (cases, id) = location.case()?;
    let (case, found) = super::classified(cases, id)?;
    let rules = trust_dir::rules_or_default(trust)?;
    let (pack, principals) = (&rules.pack, &rules.people);
    let decision = route_of(&case, &found, Rules { pack, principals }, Timestamp::now())
        .and_then(|routed| disclose(pack, &routed.facts, protection, principals))
        .map_err(|error| {
            Failure::usage(format!("the disclosure of `{id}` can't be decided"))
                .why(&error)
                .help("`suture help policy-format` describes the rules")
        })?;
    if decision.allowed {
        return Ok(None);
    }
    let missing = decision.rules.iter().zip(&decision.missing);
    let missing = missing.map(|(rule, needs)| format!("the rule `{}` needs {needs}", rule.rule));
    let facts = protection.map_or("no rollout is named".to_owned(), ToString::to_string);
    let reasons: Vec<_> = missing.chain(decision.failed.iter().cloned()).chain([facts]).collect();
    Ok(Some(clean(&reasons.join("; "))))
}

/// Refuses a rollout that says nothing about this case.
fn check(view: &RolloutView, advisory: &Advisory) -> Result<(), Failure> {
    let name = clean(&view.summary.name);
    let mut bundles = advisory.hot_patch.iter().filter_map(|patch| patch.bundle.as_ref());
    if !bundles.any(|bundle| bundle.to_string() == view.bundle) {
        return Err(Failure::usage(format!(
            "the rollout `{name}` is not known to be for the case {}",
            advisory.id
        ))
        .with_code("other-case")
        .why(&clean(&format!("the advisory doesn't name its bundle {:.12}", view.bundle)))
        .help("name a rollout of this case, or add the bundle's file with --hot-patch BUNDLE"));
    }
    if view.summary.targets == 0 {
        return Err(Failure::usage(format!("the rollout `{name}` has no nodes"))
            .help("name a rollout that patches the fleet"));
    }
    Ok(())
}

/// A patch doesn't protect before its activation, or while it is being taken back.
fn protects(view: &RolloutView) -> bool {
    view.summary.state != RolloutState::RollingBack
        && view.activation.as_ref().is_none_or(|activation| activation.progress == Some(Progress::Active))
}

fn group(view: &GroupView, protects: bool) -> Group {
    let quorum = match view.quorum {
        _ if view.members.is_empty() => Quorum::Unknown,
        suture_rollout::Quorum::Bft => Quorum::Bft,
        suture_rollout::Quorum::Majority => Quorum::Majority,
    };
    Group {
        name: view.name.clone(),
        quorum,
        patched: if protects { view.patched } else { 0 },
        power: view.power,
    }
}

/// The groups that a rollout touches without knowing their voting power. A group from the nodes'
/// invitations needs none once all its nodes run the patch.
fn unknown_groups(view: &RolloutView, nodes: &[NodeView]) -> BTreeSet<String> {
    let members: BTreeSet<_> = view.nodes.iter().map(|member| &member.name).collect();
    let touched = nodes.iter().filter(|node| members.contains(&node.node.name));
    let touched: BTreeSet<_> = touched.flat_map(|node| &node.node.groups).collect();
    let is_exposed = |node: &&NodeView| {
        node.state != NodeState::Retired && !(protects(view) && node.patches.contains(&view.summary.name))
    };
    let exposed = nodes.iter().filter(is_exposed).flat_map(|node| &node.node.groups);
    let mut unknown: BTreeSet<_> = exposed.filter(|name| touched.contains(name)).cloned().collect();
    unknown.retain(|name| view.groups.iter().all(|known| known.name != *name));
    // Each node of such a rollout is in a consensus group.
    if view.class != Class::Local {
        let voters: BTreeSet<_> =
            view.groups.iter().flat_map(|group| &group.members).map(|voter| &voter.name).collect();
        let outside = view.nodes.iter().find(|node| !voters.contains(&node.name));
        unknown.extend(outside.map(|node| format!("of node {}", node.name)));
    }
    unknown
}
