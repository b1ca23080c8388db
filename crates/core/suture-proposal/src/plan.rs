//! The default plan: one node, a quarter, all, with gates on the signals that the nodes send.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::time::Duration;

use suture_fleet_api::proposal::{Proposal, RUNS};
use suture_fleet_api::software::SoftwareView;
use suture_fleet_api::view::{SignalKind, Sources};
use toml::Value;

use crate::update::Update;

/// So many times today's use of a resource, plus the slack, holds the rollout.
const GROWTH: u64 = 4;
const SLACK: u64 = 256;
/// The seconds in which the gates hear from the last nodes.
const LAST_SOAK: u64 = 30;

/// What is known of the nodes of a plan.
#[derive(Debug, Default)]
pub struct Nodes<'a> {
    sources: Vec<&'a Sources>,
    /// The most that the services of one of them use.
    usage: BTreeMap<&'a String, u64>,
    /// The signals without requests on one of them.
    idle: Vec<&'a String>,
}

impl<'a> Nodes<'a> {
    /// The nodes that lack an update.
    pub fn of(update: &Update, software: &'a SoftwareView, sources: &'a [Sources]) -> Self {
        let concerned = software.services.iter().filter(|own| update.concerns(&own.service));
        let names: BTreeSet<_> = concerned.flat_map(|own| &own.nodes).collect();
        let has_one = |nodes: &[String]| nodes.iter().any(|node| names.contains(node));
        let (mut sums, mut usage) = (BTreeMap::<_, u64>::new(), BTreeMap::new());
        for own in &software.services {
            for node in own.nodes.iter().filter(|node| names.contains(node)) {
                for (signal, used) in &own.service.usage {
                    let sum = sums.entry((node, signal)).or_default();
                    *sum += used.min(&u32::MAX.into());
                    usage.entry(signal).and_modify(|most| *most = u64::max(*most, *sum)).or_insert(*sum);
                }
            }
        }
        let idle = software.idle.iter().filter(|(_, nodes)| has_one(nodes)).map(|(signal, _)| signal);
        Self {
            sources: sources.iter().filter(|own| has_one(&own.nodes)).collect(),
            usage,
            idle: idle.collect(),
        }
    }

    /// Whether one of them is a member of a consensus group.
    pub fn in_group(&self) -> bool {
        self.sources.iter().any(|own| !own.groups.is_empty())
    }
}

/// The text of a plan.
pub fn of(subject: &str, soak: Duration, Nodes { sources, usage, idle }: &Nodes<'_>) -> String {
    let (label, soak) = (Value::from(Proposal::label(subject)), soak.as_secs().max(1));
    let mut text = format!("version = 1\nlabels = {{ {label} = \"{RUNS}\" }}\n");
    // A quarter may be the first node alone today, but more nodes can join before the approval.
    for (scope, soak) in [("count = 1", soak), ("percent = 25", soak), ("percent = 100", soak.min(LAST_SOAK))]
    {
        let _ = write!(text, "\n[[stage]]\n{scope}\nsoak = \"{soak}s\"\n");
    }
    let signals: BTreeMap<_, _> = sources.iter().flat_map(|own| &own.signals).collect();
    for (signal, kind) in signals {
        let name = Value::from(signal.replace(char::is_control, " "));
        let is_everywhere = sources.iter().all(|own| own.signals.get(signal) == Some(kind));
        let is_probe = signal.trim_end_matches("_latency").ends_with(crate::daemons::PROBE);
        // A probe makes one request a second.
        let compare = format!("compare = {name}\nmin_requests = {}", soak.min(30));
        let limit = |max: u64, time: u64| format!("threshold = {name}\nmax = {max}\nfor = \"{time}s\"");
        let gate = match (signal.as_str(), kind, usage.get(signal)) {
            ("restarts", ..) => Ok((limit(0, 0), "hold")),
            ("cpu", ..) => Ok((limit(95, 60), "tell")),
            (.., Some(used)) => Ok((limit(GROWTH * used + SLACK, 30), "hold")),
            _ if !is_everywhere => Err("not all nodes send it alike"),
            // A rollout would wait for ever for the requests of an idle node.
            _ if idle.contains(&signal) => Ok((compare, "tell")),
            (_, SignalKind::Counts, _) => Ok((compare, "roll-back")),
            (_, SignalKind::Histogram(_), _) => Ok((compare, if is_probe { "hold" } else { "roll-back" })),
            (_, SignalKind::Gauge, _) => Err("only you know its limit"),
            (_, SignalKind::Unknown, _) => Err("no node has measured it yet"),
        };
        let _ = match gate {
            Ok((rule, action)) => write!(text, "\n[[gate]]\nname = {name}\n{rule}\naction = \"{action}\"\n"),
            Err(why) => write!(text, "\n# The signal {name} has no gate: {why}.\n"),
        };
    }
    text
}

/// One line for each setting, stage and gate of a plan, whoever has written it. Its comments follow.
pub fn lines(text: &str) -> Vec<String> {
    let Ok(mut plan) = text.parse::<toml::Table>() else { return vec!["the plan can't be read".to_owned()] };
    plan.remove("version");
    let stages = plan.remove("stage").map(|stages| ("stage".to_owned(), stages));
    let mut lines = Vec::new();
    for (key, value) in stages.into_iter().chain(plan) {
        let items = value.as_array().map_or(std::slice::from_ref(&value), Vec::as_slice);
        lines.extend(items.iter().map(|item| {
            let mut item = item.clone();
            let name = item.as_table_mut().filter(|_| key == "gate").and_then(|gate| gate.remove("name"));
            let name = name.map(|name| format!(" {name}")).unwrap_or_default();
            let text = sentence(&item).unwrap_or_else(|| item.to_string());
            format!("{key}{name}: {}", text.trim_matches(['{', '}', ' '])).replace('"', "")
        }));
    }
    lines.extend(text.lines().filter_map(|line| line.strip_prefix("# ")).map(str::to_owned));
    lines
}

/// A stage or a gate in words, if it has exactly the keys that the default plan uses.
fn sentence(item: &Value) -> Option<String> {
    let keys: BTreeSet<_> = item.as_table()?.keys().map(String::as_str).collect();
    let action = || match item["action"].as_str()? {
        "roll-back" => Some("rolls back"),
        "hold" => Some("holds the rollout"),
        "tell" => Some("only warns"),
        _ => None,
    };
    Some(match Vec::from_iter(keys)[..] {
        ["count", "soak"] => format!("{} of the nodes, watched for {}", item["count"], item["soak"]),
        ["percent", "soak"] => format!("{} % of the nodes, watched for {}", item["percent"], item["soak"]),
        ["action", "compare", "min_requests"] => {
            format!(
                "{} if {} is worse with the patch, in at least {} requests",
                action()?,
                item["compare"],
                item["min_requests"]
            )
        }
        ["action", "for", "max", "threshold"] => {
            let unit = match item["threshold"].as_str()? {
                "memory" => " MiB",
                "cpu" => " % of a core",
                _ => "",
            };
            format!(
                "{} if {} is above {}{unit} for {}",
                action()?,
                item["threshold"],
                item["max"],
                item["for"]
            )
        }
        _ => return None,
    })
}
