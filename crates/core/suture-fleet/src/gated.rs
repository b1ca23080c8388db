//! A rollout together with its plan file and its gates.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::gates::{Arms, Gates, History, PlanFile};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use suture_fleet_api::act::Act;
use suture_fleet_api::node::Directive;
use suture_fleet_api::signal::Query;
use suture_rollout::judge::Verdict;
use suture_rollout::{
    Action, Desired, Event, Input, Lapse, Member, Node, Order, Phase, Request, Rollout, Signed, State,
};

use crate::evidence::Evidence;
use crate::limits::line;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct GatedRollout {
    pub(crate) name: String,
    pub(crate) created: Timestamp,
    pub(crate) machine: Rollout,
    pub(crate) gates: Gates,
    pub(crate) drains: bool,
    /// Whether the gates have changed since they were saved.
    pub(crate) is_unsaved: bool,
    /// When its last event happened, on the clock of this leader.
    pub(crate) last_event: Duration,
    /// Who promoted each stage.
    pub(crate) promotions: BTreeMap<usize, String>,
    /// The signed acts that named and approved the last point of activation.
    pub(crate) acts: Vec<Act>,
    pub(crate) longest_pause_us: Option<u32>,
    /// How long the gates go on after completion, and the strictest response to them then.
    pub(crate) watch: (Duration, Action),
    completed: Option<Timestamp>,
    /// The nodes that another rollout has changed while this one stood still, each with that rollout.
    overtaken: BTreeMap<String, String>,
    /// Since when each node that lacks the fix is known to lack it.
    pub(crate) exposed_since: BTreeMap<String, Timestamp>,
    /// The text of its plan file.
    pub(crate) plan_text: String,
    /// The nodes that an operator has left out.
    pub(crate) skipped: BTreeSet<String>,
    /// The timeline in which a deposit has shown that it is a standing rule.
    pub(crate) recovered_in: Option<u32>,
    #[serde(skip)]
    pub(crate) evidence: Evidence,
}

impl GatedRollout {
    /// Returns `None` if the text is no plan file.
    pub(crate) fn new(name: &str, created: Timestamp, machine: Rollout, plan_text: String) -> Option<Self> {
        let file = &PlanFile::parse(&plan_text).ok()?.for_method(machine.state().plan().method);
        Some(Self {
            name: name.to_owned(),
            created,
            machine,
            gates: Gates::new(file),
            drains: file.drains(),
            is_unsaved: false,
            last_event: Duration::ZERO,
            promotions: BTreeMap::new(),
            acts: Vec::new(),
            longest_pause_us: None,
            watch: file.watch(),
            completed: None,
            overtaken: BTreeMap::new(),
            exposed_since: BTreeMap::new(),
            plan_text,
            skipped: BTreeSet::new(),
            recovered_in: None,
            evidence: Evidence::default(),
        })
    }

    pub(crate) fn replace_file(&mut self, text: &str) -> Option<()> {
        let file = &PlanFile::parse(text).ok()?.for_method(self.state().plan().method);
        self.gates.replace(file);
        (self.drains, self.watch, self.is_unsaved) = (file.drains(), file.watch(), true);
        text.clone_into(&mut self.plan_text);
        Some(())
    }

    pub(crate) fn note(&mut self, event: &Event, now: Timestamp, clock: Duration) {
        self.last_event = clock;
        match event {
            Event::Accepted(Signed { by, request: Request::Promote(stage), .. }) => {
                self.promotions.insert(*stage, by.clone());
            }
            Event::StageStarted(stage) => self.promotions.retain(|promoted, _| promoted < stage),
            Event::Accepted(Signed { request: Request::Resume, .. })
                if self.state().phase().is_in_stage() =>
            {
                self.overtaken.clear();
            }
            Event::Accepted(Signed { request, .. }) => match request {
                Request::Resume => self.evidence.clear(),
                Request::Skip(node) => _ = self.skipped.insert(node.clone()),
                Request::Retry(node) => _ = self.skipped.remove(node),
                Request::Rescue(nodes) => self.skipped.retain(|node| !nodes.contains(node)),
                _ => {}
            },
            Event::Replaced(node) => _ = self.skipped.remove(node),
            Event::Ordered(node, _) => _ = self.overtaken.remove(node),
            Event::Forgotten(node) => _ = (self.overtaken.remove(node), self.skipped.remove(node)),
            Event::Completed => self.completed = Some(now),
            _ => {}
        }
    }

    /// Notes that the rollout `by` changes a node. Harm there is then no longer this one's, unless it runs.
    pub(crate) fn note_other(&mut self, by: &str, node: &str, now: Timestamp) {
        let stands_still = self.state().is_paused() || !self.state().phase().is_in_stage();
        if !self.is_judged(now) {
            self.overtaken.clear();
        } else if stands_still
            && self.state().members().get(node).is_some_and(|member| self.state().covers(member))
        {
            self.overtaken.insert(node.to_owned(), by.to_owned());
        }
    }

    /// After completion, how long its gates still go on.
    pub(crate) fn watch_left(&self, now: Timestamp) -> Option<Duration> {
        let completed = self.completed.filter(|_| self.state().phase() == Phase::Completed)?;
        let passed = Duration::try_from(now.duration_since(completed)).unwrap_or_default();
        self.watch.0.checked_sub(passed).filter(|left| !left.is_zero())
    }

    /// Whether its gates are asked.
    pub(crate) fn is_judged(&self, now: Timestamp) -> bool {
        self.state().phase().is_in_stage() || self.watch_left(now).is_some()
    }

    /// What its gates want to know from the monitoring system.
    pub(crate) fn queries(&self, has_traffic: impl Fn(&str) -> bool) -> Vec<(String, Query)> {
        self.gates.queries(&arms(self.state(), &self.overtaken, has_traffic))
    }

    /// Asks its gates, and returns what the state machine is to hear of that.
    pub(crate) fn judge(
        &mut self,
        clock: Duration,
        now: Timestamp,
        history: &History,
        has_traffic: impl Fn(&str) -> bool,
    ) -> Vec<Input> {
        let arms = arms(self.machine.state(), &self.overtaken, has_traffic);
        let verdicts = self.gates.tick(clock, now, history, &arms);
        self.is_unsaved = true;
        let input = |(gate, verdict): (String, Verdict)| {
            let verdict = verdict.worded(line(verdict.text()));
            if self.machine.state().phase() != Phase::Completed {
                return Some(Input::Verdict(gate, verdict));
            }
            self.gates.is_news(&gate, &verdict).then_some(Input::LateVerdict(gate, verdict, self.watch.1))
        };
        verdicts.into_iter().filter_map(input).collect()
    }

    pub(crate) fn note_exposure(&mut self, event: &Event, now: Timestamp) {
        match event {
            Event::Exposed(_, Lapse::UntilRestart, _) => {}
            Event::Joined(Node { name: node, .. }) if !self.state().members()[node].is_unpatched() => {}
            Event::Joined(Node { name: node, .. })
            | Event::Exposed(node, ..)
            | Event::Fixed(node, false)
            | Event::Ordered(node, Order { desired: Desired::Off, .. }) => {
                self.exposed_since.entry(node.clone()).or_insert(now);
            }
            Event::Protected(node) | Event::Fixed(node, true) | Event::Retired(node) => {
                self.exposed_since.remove(node);
            }
            _ => {}
        }
    }

    /// Whether an operator has stopped it before its end. A later patch may then take its place.
    pub(crate) fn yields(&self) -> bool {
        let state = self.state();
        state.phase() == Phase::Aborted || state.is_paused() && state.phase().is_in_stage()
    }

    /// Whether a pause or an alarm keeps all further nodes from getting the patch.
    pub(crate) fn is_stopped(&self) -> bool {
        self.state().is_paused() || self.state().stopping_alarms().next().is_some()
    }

    /// Whether it is or has been a standing rule.
    pub(crate) fn has_stood(&self) -> bool {
        self.completed.is_some() && self.state().plan().may_stand()
    }

    /// Whether it is going through its stages.
    pub(crate) fn is_running(&self) -> bool {
        self.state().phase().is_in_stage() && !self.state().is_paused() && !self.state().is_retired()
    }

    pub(crate) fn state(&self) -> &State {
        self.machine.state()
    }

    pub(crate) fn bundle(&self) -> &str {
        &self.state().plan().bundle
    }

    /// The name under which the state of its gates is stored.
    pub(crate) fn gates_key(&self) -> String {
        format!("gates/{}/{}", self.name, self.state().plan().digest())
    }

    pub(crate) fn is_moving(&self) -> bool {
        self.state().phase().is_in_stage() && !self.state().is_retired()
            || self.state().phase() == Phase::RollingBack
    }

    /// Whether it will never patch a node again.
    pub(crate) fn is_over(&self) -> bool {
        matches!(self.state().phase(), Phase::RolledBack | Phase::Aborted)
    }

    /// Whether it has to know of a node. Those outside the plan count for their groups.
    pub(crate) fn concerns(&self, node: &Node, has_seats: bool) -> bool {
        let plan = self.state().plan();
        let is_declared = || plan.groups.values().any(|group| group.members.contains_key(&node.name));
        self.state().members().contains_key(&node.name)
            || !self.is_over()
                && (has_seats || node.has(&plan.labels) || !node.groups.is_empty() || is_declared())
    }

    /// What its nodes are to do about the activation.
    pub(crate) fn directive(&self) -> Option<Box<Directive>> {
        let activation = self.state().plan().activation.clone()?;
        Some(Box::new(Directive { activation, point: self.state().point(), acts: self.acts.clone() }))
    }

    /// The node, if it has the patch or may get it.
    pub(crate) fn assigned(&self, node: &str) -> Option<&Member> {
        let member = self.state().members().get(node)?;
        (!member.is_unpatched() || !self.is_over() && self.state().covers(member)).then_some(member)
    }

    /// Whether a node is to have no traffic while it works on its order.
    pub(crate) fn needs_drain(&self, member: &Member) -> bool {
        let may_restart = self.state().plan().method.is_update() && member.order.desired == Desired::Off;
        self.drains && member.in_flight && (member.is_ordered_in() || may_restart)
    }

    /// Whether it gets its order only then. A rollback waits only to restart a service that runs an update.
    pub(crate) fn awaits_drain(&self, member: &Member) -> bool {
        self.needs_drain(member) && (member.is_ordered_in() || member.returns && !self.state().is_hurried())
    }

    /// A node or a group that both rollouts work on.
    pub(crate) fn shared_with(&self, other: &Self) -> Option<String> {
        self.places().intersection(&other.places()).next().map(|(kind, name)| format!("{kind} {name}"))
    }

    fn places(&self) -> BTreeSet<(&'static str, &String)> {
        let nodes = || self.state().targets().map(|member| &member.node);
        let seats = self.state().targets().flat_map(|member| self.state().consensus_groups(member));
        let groups = nodes().flat_map(|node| &node.groups).chain(seats).map(|group| ("group", group));
        nodes().map(|node| ("node", &node.name)).chain(groups).collect()
    }
}

/// The nodes that gates compare.
fn arms<'a>(
    state: &'a State,
    overtaken: &'a BTreeMap<String, String>,
    has_traffic: impl Fn(&str) -> bool,
) -> Arms<'a> {
    let side = |is_in: fn(&State, &Member) -> bool| {
        let names =
            state.targets().filter(|member| is_in(state, member)).map(|member| member.node.name.as_str());
        names.filter(|name| has_traffic(name) && !overtaken.contains_key(*name)).collect()
    };
    Arms {
        stage: state.stage(),
        canary: side(State::is_canary),
        control: side(State::is_control),
        hands_over: state.has_consensus_groups(),
        overtaken_by: overtaken.values().next().map(String::as_str),
    }
}
