//! A pod with one process, and the real agent's logic for it.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use suture_agent::member::{Baseline, DataResult, Event, Files, Inspected, Task};
use suture_agent::{Effect, End, Goal, Input, Origin, Outcome, PatchState, Process, Rules, Settings};
use suture_fleet_api::instance::{Incarnation, Place, Placement};
use suture_fleet_api::node::{Assignment, NodeReport};
use suture_fleet_api::rule::{StandingRule, workload_of_pod};
use suture_rollout::{Generation, Node};

use crate::fleet::described;
use crate::running::{self, Disk, Running, TASKS_MAX};
use crate::scenario::{Fix, Release};

pub(super) const FIX: Fix = Fix::ALL[0];
/// The kubelet waits this long before the second restart in a row, and then twice as long each time.
const BACK_OFF: u64 = 10;
const BACK_OFF_MAX: u64 = 300;
/// A run of this length ends the row.
const STABLE: u64 = 600;

static SETTINGS: LazyLock<Settings> = LazyLock::new(|| running::settings(""));

#[derive(Debug, Clone, Copy)]
pub(super) struct Run {
    pid: i32,
    pub(super) age: u64,
    /// From this age on, it serves, and counts in its group.
    pub(super) serves_at: u64,
    pub(super) patch: Option<PatchState>,
}

pub(super) struct Pod {
    pub(super) placement: Placement,
    pub(super) workload: usize,
    pub(super) run: Option<Run>,
    /// The seconds until its next start, and before the one after that.
    back_off: (u64, u64),
    /// How many of its last runs in a row have failed within a minute. It stops counting at three.
    pub(super) short_runs: u32,
    last_pid: i32,
    /// The last order that its agent had finished before this second.
    finished: Generation,
    keeper: Keeper,
}

/// What its agent holds only while it runs.
struct Keeper {
    logic: Running,
    assignments: Vec<Assignment>,
    rules: Vec<StandingRule>,
    files: Vec<Files>,
    pid: Option<i32>,
}

impl Keeper {
    fn start(disk: Disk) -> Self {
        let (assignments, rules, files, pid) = Default::default();
        Self { logic: Running::start(disk, &SETTINGS), assignments, rules, files, pid }
    }
}

impl Run {
    pub(super) fn is_patched(self) -> bool {
        self.patch == Some(PatchState::On)
    }

    pub(super) fn serves(self) -> bool {
        self.age >= self.serves_at
    }

    fn seen(self) -> Process {
        Process {
            pid: self.pid,
            name: "web".to_owned(),
            program: "web".to_owned(),
            units: Vec::new(),
            builds: vec![Release::Old.build_id()],
            patches: self.patch.map(|state| (FIX.name().to_owned(), state)).into_iter().collect(),
            old_code: Vec::new(),
            main: String::new(),
            user: 0,
            origin: Origin { age: Duration::from_secs(self.age), ..Origin::default() },
        }
    }
}

impl Pod {
    pub(super) fn new(workload: usize, node: Node, place: Place) -> Self {
        let (placement, keeper) = (Placement { node, place }, Keeper::start(Disk::default()));
        Self {
            placement,
            workload,
            run: None,
            back_off: (0, 0),
            short_runs: 0,
            last_pid: 100,
            finished: Generation::default(),
            keeper,
        }
    }

    pub(super) fn name(&self) -> &str {
        &self.placement.node.name
    }

    pub(super) fn container(&self) -> String {
        format!("{}-{}", self.placement.place.pod, self.last_pid)
    }

    /// Whether the server has given it a turn that had not ended before this second.
    pub(super) fn has_turn(&self) -> bool {
        let orders = self.keeper.assignments.iter().filter_map(|assignment| assignment.order);
        orders.map(|order| order.generation).max() > Some(self.finished)
    }

    /// Lets one second pass, and returns whether its process has started.
    pub(super) fn age(&mut self, serves_at: u64) -> bool {
        self.keeper.logic.now += Duration::from_secs(1);
        if self.has_turn() {
            let Running { member, agent, .. } = &self.keeper.logic;
            let reported = member.report(agent).into_iter().flatten().map(|patch| patch.generation);
            self.finished = reported.fold(self.finished, Generation::max);
        }
        if let Some(run) = &mut self.run {
            run.age += 1;
            return false;
        }
        self.back_off.0 = self.back_off.0.saturating_sub(1);
        if self.back_off.0 == 0 {
            self.last_pid += 1;
            self.run = Some(Run { pid: self.last_pid, age: 0, serves_at, patch: None });
        }
        self.run.is_some()
    }

    pub(super) fn fail(&mut self, end: End) {
        let Some(run) = self.run.take() else { return };
        if self.short_runs < 3 {
            self.short_runs = if run.age < 60 { self.short_runs + 1 } else { 0 };
        }
        let wait = if run.age >= STABLE { 0 } else { self.back_off.1 };
        self.back_off = (wait, (2 * wait).clamp(BACK_OFF, BACK_OFF_MAX));
        if let Some(pid) = self.keeper.pid.take() {
            self.keeper.logic.input(Input::Ended { pid, end });
        }
    }

    pub(super) fn restart_agent(&mut self) {
        self.keeper = Keeper::start(self.keeper.logic.disk.clone());
    }

    /// Lets its agent work, and returns whether that has stopped the process.
    pub(super) fn work(&mut self, assignments: Option<&[Assignment]>, rules: &[StandingRule]) -> bool {
        let Keeper { logic, assignments: known, rules: known_rules, files, pid } = &mut self.keeper;
        if known_rules != rules {
            let Node { name, labels, .. } = &self.placement.node;
            let list = rules.iter().map(|rule| Arc::new((rule.clone(), Some(described(FIX, false)))));
            logic.give(Event::Rules(Rules {
                list: list.collect(),
                workload: Some(workload_of_pod(name, labels)),
            }));
            *known_rules = rules.to_vec();
        }
        if let Some(assignments) = assignments.filter(|assignments| assignments != known) {
            *known = assignments.to_vec();
            logic.give(Event::Desired(known.clone()));
        }
        let wanted = logic.member.assignments().files();
        let has_other_files = *files != wanted;
        if has_other_files {
            logic.input(Input::Catalog(vec![described(FIX, false)]));
            for own in &wanted {
                logic.give(Event::Fetched(own.clone(), Ok(())));
            }
            *files = wanted;
        }
        if let Some(run) = self.run.filter(|run| *pid != Some(run.pid) || has_other_files) {
            *pid = Some(run.pid);
            logic.input(Input::Seen(vec![run.seen()]));
            logic.give(Event::Inventory(vec![Inspected { process: run.seen(), findings: [].into() }]));
        }
        if logic.is_due() {
            logic.input(Input::Tick);
        }
        let mut has_stopped = false;
        for _ in 0..TASKS_MAX {
            let Some(task) = self.keeper.logic.tasks.pop_front() else { break };
            has_stopped |= matches!(task, Task::Local(Effect::Operate(_)));
            self.execute(task);
        }
        has_stopped
    }

    fn execute(&mut self, task: Task) {
        let logic = &mut self.keeper.logic;
        match task {
            Task::Survey | Task::Local(Effect::Look(_)) => {
                logic.input(Input::Seen(self.run.map(Run::seen).into_iter().collect()));
                if task == Task::Survey {
                    logic.give(Event::Surveyed);
                }
            }
            Task::Local(Effect::Operate(order)) => {
                if let Some(run) = self.run.as_mut().filter(|run| order.pids == [run.pid]) {
                    run.patch = match order.goal {
                        Goal::Apply { dark: false, .. } => Some(PatchState::On),
                        Goal::Apply { dark: true, .. } => Some(PatchState::Off),
                        Goal::Off => run.patch.map(|_| PatchState::Off),
                        Goal::Revert => None,
                    };
                }
                let outcomes = order.pids.iter().map(|&pid| Outcome { pid, refusal: None, pause_us: 0 });
                logic.input(Input::Operated { order: order.id, outcomes: outcomes.collect() });
            }
            Task::Data(bundle, _) => {
                logic.give(Event::Data {
                    bundle,
                    result: Ok(DataResult::Saved(Baseline::default(), Vec::new())),
                });
            }
            // The settings have no check and no group.
            _ => {}
        }
    }

    pub(super) fn report(&self) -> Option<NodeReport> {
        let Running { member, agent, .. } = &self.keeper.logic;
        let incarnation = Incarnation { pod: self.placement.place.pod.clone(), container: self.container() };
        Some(NodeReport {
            patches: member.report(agent)?,
            processes: Some(member.processes(agent)),
            incarnation: Some(incarnation.into()),
            ..NodeReport::default()
        })
    }
}
