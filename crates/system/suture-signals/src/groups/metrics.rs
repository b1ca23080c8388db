//! The presets `malachite` and `prometheus`: a member describes its group in its metrics.

use std::collections::BTreeMap;
use std::time::Duration;

use reqwest::Method;
use suture_agent::{GroupMetrics, Website};
use suture_rollout::{Membership, Peer};

use crate::exposition::{Selector, Series};
use crate::http::{self, Resource};

/// Sums of larger powers could overflow, and a float doesn't hold them exactly anyway.
const POWER_MAX: f64 = 9e18;

pub(super) fn check(selectors: &GroupMetrics) -> Result<(), String> {
    let GroupMetrics { label: _, power, up, own, leader, caught_up, timeout, position } = selectors;
    [power, up, own, leader, caught_up, timeout, position]
        .into_iter()
        .try_for_each(|text| Selector::parse(text).map(drop))
}

pub(super) fn discover(
    site: &Website,
    selectors: &GroupMetrics,
    timeout: Duration,
) -> Result<Membership, String> {
    membership(&page(site, timeout)?, selectors)
}

fn page(site: &Website, timeout: Duration) -> Result<String, String> {
    http::fetch(Resource::of(site, timeout)?.request(Method::GET).header("accept", http::METRICS))
}

pub(super) fn decided(site: &Website, selectors: &GroupMetrics, timeout: Duration) -> Result<u64, String> {
    let series = Selector::parse(&selectors.position)?.select(&page(site, timeout)?)?;
    match series.into_values().collect::<Vec<_>>()[..] {
        [value] if (0.0..=POWER_MAX).contains(&value) => Ok(value as u64),
        _ => Err(format!("the page must have one series of {}, with a number from 0 on", selectors.position)),
    }
}

/// Reads a page of metrics. Without series of `up`, `leader` or `timeout`, those are unknown.
pub fn membership(page: &str, selectors: &GroupMetrics) -> Result<Membership, String> {
    let select = |selector: &str| Selector::parse(selector)?.select(page);
    let by_member = |selector: &str| {
        let mut values = BTreeMap::new();
        for (mut labels, value) in select(selector)? {
            let label = &selectors.label;
            let member = labels.remove(label).ok_or_else(|| format!("{selector} has no label `{label}`"))?;
            if values.insert(member, value).is_some() {
                return Err(format!("{selector} has several series for one member; select by labels"));
            }
        }
        Ok(values)
    };
    let single = |selector: &str| {
        let series: Series = select(selector)?;
        if series.len() > 1 {
            return Err(format!("{selector} has several series; select one by its labels"));
        }
        Ok(series.into_values().next())
    };
    let is_set = |value: f64| value >= 1.0;
    let up = by_member(&selectors.up)?;
    let peer = |(member, power): (String, f64)| {
        if !(0.0..=POWER_MAX).contains(&power) || power.fract() > 0.0 {
            return Err(format!("{} has a value that is no whole number of votes", selectors.power));
        }
        let is_up = up.get(&member).copied().map(is_set);
        Ok((member, Peer { power: power as u64, is_up }))
    };
    let mut peers: BTreeMap<_, _> =
        by_member(&selectors.power)?.into_iter().map(peer).collect::<Result<_, _>>()?;
    if peers.is_empty() {
        return Err(format!("the page has no series of {}", selectors.power));
    }
    let mut own = by_member(&selectors.own)?.into_iter().filter(|(_, value)| is_set(*value));
    let (Some((member, _)), None) = (own.next(), own.next()) else {
        return Err(format!("the page must have one series of {} with the value 1", selectors.own));
    };
    // A node that follows the chain without a vote is not among the validators.
    peers.entry(member.clone()).or_insert(Peer { power: 0, is_up: Some(true) });
    let caught_up = single(&selectors.caught_up)?;
    let caught_up = caught_up.ok_or_else(|| format!("the page has no series of {}", selectors.caught_up))?;
    super::checked(Membership {
        member,
        peers,
        leads: single(&selectors.leader)?.is_some_and(is_set),
        caught_up: is_set(caught_up),
        timeout_ms: single(&selectors.timeout)?
            .filter(|time| *time > 0.0)
            .map(|time| (time * 1e3).round() as u32),
        ..Membership::default()
    })
}
