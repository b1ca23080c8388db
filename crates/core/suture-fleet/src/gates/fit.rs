//! Holds a plan against the fleet that it is for: its names, signals and units.

mod signals;

use std::collections::{BTreeSet, HashMap};

use suture_fleet_api::view::{FleetView, NodeState, NodeView, SignalKind, Sources};
use suture_rollout::{Labels, Node, Scope};
use suture_text::page::{counted, listed};

use crate::gates::plan_file::PlanFile;

/// What doesn't fit between a plan and a fleet. Each sentence says where, what, and what may be meant.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Fit {
    /// Names that fit nothing. Nodes that are still to come may have them.
    pub unknown: Vec<String>,
    /// Gates that can't work with the signals that they name.
    pub mistakes: Vec<String>,
    /// What may not be meant, and names about which the nodes have said too little yet.
    pub warnings: Vec<String>,
    /// The name of each gate and when it fails, in the units of the fleet's signals.
    pub gates: Vec<(String, String)>,
    /// How many nodes the plan is for.
    pub nodes: usize,
}

struct Survey<'a> {
    file: &'a PlanFile,
    /// Invited nodes count, and retired ones don't.
    all: Vec<&'a NodeView>,
    /// Those with the labels of the plan.
    targets: Vec<&'a NodeView>,
    /// What the machines will be like that join with the token of a pool.
    pools: Vec<&'a Node>,
    /// What the targets measure, each with the names of those that do.
    sources: Vec<(&'a Sources, Vec<String>)>,
    /// Whether the targets have said what their settings have, so that another name is wrong for sure.
    is_complete: bool,
    fit: Fit,
}

impl PlanFile {
    /// Holds the plan against a fleet.
    pub fn fit(&self, fleet: &FleetView) -> Fit {
        let all: Vec<_> = fleet.nodes.iter().filter(|view| view.state != NodeState::Retired).collect();
        let targets: Vec<_> = all.iter().copied().filter(|view| view.node.has(&self.plan.labels)).collect();
        let states: HashMap<_, _> = targets.iter().map(|view| (&view.node.name, view.state)).collect();
        let own = |sources: &Sources| {
            sources.nodes.iter().filter(|name| states.contains_key(name)).cloned().collect()
        };
        let mut sources: Vec<(_, Vec<_>)> =
            fleet.sources.iter().map(|sources| (sources, own(sources))).collect();
        sources.retain(|(_, nodes)| !nodes.is_empty());
        // An agent of an older release doesn't say, and one that has just joined has yet to.
        let is_complete = sources.iter().any(|(own, _)| own.is_complete)
            && sources.iter().all(|(own, nodes)| {
                own.is_complete || nodes.iter().all(|name| states[name] == NodeState::Revoked)
            });
        let fit = Fit { nodes: targets.len(), ..Fit::default() };
        let pools = fleet.pools.iter().map(|view| &view.pool).collect();
        let mut survey = Survey { file: self, all, targets, pools, sources, is_complete, fit };
        if survey.labels("labels", &self.plan.labels, &survey.all.clone()) {
            survey.stages();
            survey.windows();
            survey.groups();
            survey.signals();
        }
        let kind = |signal: &str| survey.kinds(signal).next().cloned().unwrap_or(SignalKind::Unknown);
        Fit { gates: self.gate_words(kind), ..survey.fit }
    }
}

fn misspelt<'a>(text: &str, name: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    let nearest = suture_text::nearest(name, known.into_iter().filter(|other| !other.is_empty()));
    format!("{text} `{name}`{}", nearest.map_or_default(|other| format!("; the nearest is `{other}`")))
}

impl<'a> Survey<'a> {
    fn nodes_and_pools(&self) -> impl Iterator<Item = &'a Node> {
        self.all.iter().map(|view| &view.node).chain(self.pools.iter().copied())
    }

    /// Whether one of `nodes`, or a pool of the plan, has all of these labels.
    fn labels(&mut self, place: &str, labels: &Labels, nodes: &[&NodeView]) -> bool {
        let pools = self.pools.iter().copied().filter(|pool| pool.has(&self.file.plan.labels));
        if labels.is_empty() || nodes.iter().map(|view| &view.node).chain(pools).any(|node| node.has(labels))
        {
            return true;
        }
        let pair = |(name, value)| format!("{name}={value}");
        let known: BTreeSet<_> = nodes.iter().flat_map(|view| &view.node.labels).map(pair).collect();
        let wanted: Vec<_> = labels.iter().map(pair).collect();
        let who = if nodes.len() == self.all.len() { "no node" } else { "no node of the plan" };
        self.fit.unknown.push(match wanted.iter().find(|label| !known.contains(*label)) {
            Some(label) => {
                misspelt(&format!("{place}: {who} has the label"), label, known.iter().map(String::as_str))
            }
            None => format!("{place}: {who} has all of {}", wanted.join(", ")),
        });
        false
    }

    fn stages(&mut self) {
        let (plan, targets) = (&self.file.plan, self.targets.clone());
        let names: BTreeSet<_> = targets.iter().map(|view| view.node.name.as_str()).collect();
        let mut chosen = BTreeSet::new();
        let mut is_told = !plan.gates.values().any(|gate| gate.needs_control) || names.is_empty();
        for (stage, number) in plan.stages.iter().zip(1..) {
            let place = format!("stage {number}");
            let size = match &stage.scope {
                Scope::Percent(100) => {
                    chosen.clear();
                    continue;
                }
                Scope::Percent(percent) => (names.len() * usize::from(*percent)).div_ceil(100),
                Scope::Count(count) => *count,
                Scope::Labels(labels) => {
                    self.labels(&place, labels, &targets);
                    chosen.extend(
                        targets
                            .iter()
                            .filter(|view| view.node.has(labels))
                            .map(|view| view.node.name.as_str()),
                    );
                    chosen.len()
                }
                Scope::Cohort(cohort) => {
                    for name in cohort.iter().filter(|name| !names.contains(name.as_str())) {
                        self.fit.unknown.push(if self.all.iter().any(|view| view.node.name == *name) {
                            format!("{place}: node `{name}` lacks the labels of the plan")
                        } else {
                            misspelt(&format!("{place}: there is no node"), name, names.iter().copied())
                        });
                    }
                    chosen.extend(cohort.iter().filter_map(|name| names.get(name.as_str())));
                    chosen.len()
                }
            };
            if size >= names.len() && !std::mem::replace(&mut is_told, true) {
                self.fit.warnings.push(format!(
                    "{place} leaves no unpatched node among {}, so `compare` has only the time before the patch, \
                     and a query with `$control` doesn't count",
                    counted(names.len(), "node")
                ));
            }
        }
    }

    fn windows(&mut self) {
        let regions: BTreeSet<_> = self.nodes_and_pools().map(|node| node.region.as_str()).collect();
        for (window, number) in self.file.plan.windows.iter().zip(1..) {
            if !regions.contains(window.region.as_str()) {
                let text = format!("window {number}: no node is in the region");
                self.fit.unknown.push(misspelt(&text, &window.region, regions.iter().copied()));
            }
        }
        let windows = &self.file.plan.windows;
        let open =
            self.targets.iter().filter(|view| windows.iter().all(|window| window.region != view.node.region));
        let open: Vec<_> = open.map(|view| view.node.name.clone()).collect();
        if !windows.is_empty() && !open.is_empty() {
            self.fit
                .warnings
                .push(format!("no window is for the region of {}, so it is always open", listed(&open, 3)));
        }
    }

    fn groups(&mut self) {
        let plan = &self.file.plan;
        let declared = plan.groups.iter().filter(|(_, group)| !group.members.is_empty());
        let discovered = self.sources.iter().flat_map(|(own, _)| &own.groups);
        let consensus: BTreeSet<_> =
            declared.map(|(name, _)| name).chain(discovered).map(String::as_str).collect();
        let given = self.nodes_and_pools().flat_map(|node| &node.groups).map(String::as_str);
        let any: BTreeSet<_> = given.chain(consensus.iter().copied()).collect();
        let limited = plan.group_limits.keys().map(|name| ("group_limits", name, &any));
        let described = plan.groups.keys().map(|name| ("[[group]]", name, &consensus));
        let activated =
            plan.activation.iter().map(|activation| ("activation", &activation.group, &consensus));
        let named = limited.chain(described).chain(activated);
        let unknown =
            named.filter(|(_, name, known)| !known.contains(name.as_str())).map(|(place, name, known)| {
                misspelt(&format!("{place}: no node of the plan is in a group"), name, known.iter().copied())
            });
        for text in unknown.collect::<Vec<_>>() {
            self.unreported(text);
        }
        // A group may have members outside the fleet.
        let nodes: BTreeSet<_> = self.all.iter().map(|view| view.node.name.as_str()).collect();
        for (group, declared) in &plan.groups {
            let strangers = declared.members.keys().filter(|name| !nodes.contains(name.as_str()));
            let text = format!("[[group]] {group}: there is no node");
            self.fit.warnings.extend(strangers.map(|name| misspelt(&text, name, nodes.iter().copied())));
        }
    }

    /// Notes a name that only the reports of nodes could make known.
    fn unreported(&mut self, text: String) {
        if self.is_complete {
            self.fit.unknown.push(text);
        } else {
            self.fit.warnings.push(format!("{text}; not all nodes have said yet what their settings have"));
        }
    }
}
