//! Predicts how long a plan takes and what a bad patch would reach, beside other ways to ship the fix.

use std::collections::BTreeMap;
use std::time::Duration;

use suture_rollout::{Class, Gate, Plan, Quorum, Scope, Stage};
use thiserror::Error;

use crate::scenario::{
    GATE, GroupSpec, MEMBERS_MAX, Millis, NODES_MAX, Patch, Role, SECOND, Scenario, Sight, Symptom, Timing,
    Workload, labels, report_every,
};
use crate::violation::Violation;
use crate::world::{End, Run};

/// The shortest and the longest live operation on a node.
const OPERATION: (Millis, Millis) = (300, 900);
/// The longest rollout that is simulated, in seconds.
const TIME_MAX: u64 = 7 * 24 * 3600;
/// The most nodes times seconds in one run.
const WORK_MAX: u64 = 400_000_000;
/// The runs with one bad patch share about this many nodes times seconds.
const RISK_WORK: u64 = 1_000_000;
const RISK_RUNS_MAX: u64 = 9;
/// The share of the nodes that a stage with labels is taken to have.
const LABELLED_PERCENT: u8 = 10;
const GROUP_SIZE: usize = 7;
const BAD_PATCHES: [(&str, Patch); 3] = [
    ("crash after 10 s", Patch::Bad(Symptom::Crash, 10 * SECOND)),
    ("3 × errors at once", Patch::Bad(Symptom::Errors(3.0), 0)),
    ("3 × errors after 8 min", Patch::Bad(Symptom::Errors(3.0), 480 * SECOND)),
];

/// What a forecast assumes about the fleet.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Assumptions {
    /// The nodes of the plan.
    pub nodes: usize,
    /// The requests for each node and second.
    pub requests: u32,
    /// The share of them that fails without a patch.
    pub error_rate: f64,
    /// How long a node needs for a restart with the fixed build, until it serves again.
    pub restart: Duration,
}

/// Why there is no forecast.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ForecastError {
    /// An assumption is out of range.
    #[error("{0}")]
    Assumption(&'static str),
    /// The plan can't start on this fleet, for this reason.
    #[error("{0}")]
    Refused(String),
    /// It would take too long.
    #[error("it is too long to simulate; assume fewer nodes, raise `max_unavailable`, or shorten the soaks")]
    TooLong,
    /// The rollout has a bug.
    #[error("the simulated rollout breaks an invariant: {0}")]
    Broken(Violation),
}

/// A plan and its alternatives.
#[derive(Debug, Clone, PartialEq)]
pub struct Forecast {
    /// How many nodes were simulated.
    pub nodes: usize,
    /// The plan comes first.
    pub policies: Vec<Policy>,
    /// Where the simulation differs from the plan.
    pub notes: Vec<String>,
}

/// One way to ship the fix.
#[derive(Debug, Clone, PartialEq)]
pub struct Policy {
    /// How it differs from the plan.
    pub name: &'static str,
    /// How many nodes a good fix protects in each second.
    pub protected: Vec<u32>,
    /// When it protects all nodes, if it gets that far without an operator.
    pub time_to_protect: Option<Duration>,
    /// How long the average node stays open to attack.
    pub exposure: Option<Duration>,
    /// What each of some bad patches does.
    pub risks: Vec<Risk>,
}

/// What one bad patch does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Risk {
    /// The patch.
    pub patch: &'static str,
    /// How often it was tried.
    pub runs: u64,
    /// How often the rollout held or rolled back before it completed.
    pub stopped: u64,
    /// The median of the most nodes that ran it at once.
    pub nodes: u32,
}

impl Assumptions {
    fn check(&self) -> Result<(), ForecastError> {
        let require = |holds, what| if holds { Ok(()) } else { Err(ForecastError::Assumption(what)) };
        require((2..=NODES_MAX).contains(&self.nodes), "assume from 2 to 100000 nodes")?;
        require(
            (1..=10_000).contains(&self.requests),
            "assume from 1 to 10000 requests for each node and second",
        )?;
        require(
            (0.0..=0.25).contains(&self.error_rate),
            "assume that from 0 to 25 percent of the requests fail",
        )?;
        require((1..=3600).contains(&self.restart.as_secs()), "assume a restart of 1 second to 1 hour")
    }
}

impl Forecast {
    /// Simulates a plan and its alternatives.
    pub fn of(plan: &Plan, assumptions: Assumptions) -> Result<Self, ForecastError> {
        let (scenario, mut remarks) = Scenario::of_plan(plan, assumptions)?;
        let mut policies = Vec::new();
        for (name, other) in alternatives(&scenario, assumptions.restart) {
            match policy(name, other) {
                Ok(policy) => policies.push(policy),
                Err(error) if policies.is_empty() || matches!(error, ForecastError::Broken(_)) => {
                    return Err(error);
                }
                Err(_) => remarks.push(format!("\"{name}\" is left out, because it is too long to simulate")),
            }
        }
        Ok(Self { nodes: scenario.nodes(), policies, notes: remarks })
    }
}

impl Scenario {
    /// A good patch under a plan, on a fleet without faults. The texts say what the simulation leaves out.
    pub fn of_plan(plan: &Plan, assumptions: Assumptions) -> Result<(Self, Vec<String>), ForecastError> {
        assumptions.check()?;
        plan.check().map_err(|error| ForecastError::Refused(error.to_string()))?;
        let mut remarks = Vec::new();
        let group = group(plan, assumptions.nodes, &mut remarks);
        let nodes = group.as_ref().map_or(assumptions.nodes, |group| group.members.len());
        let scenario = Self {
            seed: 0,
            roles: vec![Role::Target; nodes],
            racks: 0,
            sight: Sight::Peers,
            plan: adapt(plan, group.as_ref(), &mut remarks),
            patch: Patch::Good,
            workload: Workload {
                requests: assumptions.requests,
                error_rate: assumptions.error_rate,
                swing: 0.0,
            },
            timing: Timing {
                operation: OPERATION,
                catch_up: if group.is_some() { SECOND } else { 0 },
                report_every: report_every(nodes).min((millis(plan.fresh_for) / 3).max(SECOND)),
            },
            groups: group.into_iter().collect(),
            faults: Vec::new(),
            has_real_agents: false,
            horizon: None,
            day: None,
            update: None,
        };
        let seconds = scenario.estimate()?;
        Ok((Self { horizon: Some(horizon(seconds)), ..scenario }, remarks))
    }

    /// About how many seconds it takes.
    fn estimate(&self) -> Result<u64, ForecastError> {
        let plan = &self.plan;
        let at_once = if self.groups.is_empty() { plan.max_unavailable } else { 1 };
        let rounds = (self.nodes().div_ceil(at_once) + plan.stages.len()) as u64
            * (1 + u64::from(plan.stages[0].is_dark));
        let soaks = (0..plan.stages.len()).map(|stage| plan.soak(stage).as_secs());
        let wait = plan.activation.as_ref().map(|activation| activation.wait.saturating_mul(2));
        let seconds =
            soaks.chain(wait).fold(rounds * (self.timing.operation.1 / SECOND + 2), u64::saturating_add);
        let fits = seconds <= TIME_MAX && seconds * self.nodes() as u64 <= WORK_MAX;
        if fits { Ok(seconds) } else { Err(ForecastError::TooLong) }
    }
}

fn millis(time: Duration) -> Millis {
    Millis::try_from(time.as_millis()).unwrap_or(Millis::MAX)
}

/// Leaves time for a rollback, and for a gate that gathers data.
fn horizon(seconds: u64) -> Millis {
    (3 * seconds + 600) * SECOND
}

/// The one group that stands for those of the plan.
fn group(plan: &Plan, nodes: usize, remarks: &mut Vec<String>) -> Option<GroupSpec> {
    let name = plan.activation.as_ref().map(|activation| &activation.group).or(plan.groups.keys().next())?;
    let declared = plan.groups.get(name);
    let fits = |powers: &Vec<u64>| {
        (2..=MEMBERS_MAX).contains(&powers.len()) && powers.iter().all(|power| *power < 1 << 48)
    };
    let powers = declared.map(|group| group.members.values().copied().collect()).filter(fits);
    let powers = powers.unwrap_or_else(|| vec![1; if nodes <= MEMBERS_MAX { nodes } else { GROUP_SIZE }]);
    remarks.push(format!(
        "the fleet is group {name} with {} members, and decides one block each second",
        powers.len()
    ));
    let quorum = declared.map_or(Quorum::Bft, |group| group.quorum);
    Some(GroupSpec { name: name.clone(), quorum, members: powers.into_iter().enumerate().collect() })
}

/// The plan for nodes that have neither names nor labels of their own, and one signal.
fn adapt(plan: &Plan, group: Option<&GroupSpec>, remarks: &mut Vec<String>) -> Plan {
    let mut note = |applies: bool, text: &str| remarks.extend(applies.then(|| text.to_owned()));
    let mut stages = plan.stages.clone();
    note(
        stages.iter().any(|stage| matches!(stage.scope, Scope::Labels(_))),
        "a stage with labels has a tenth of the nodes",
    );
    note(stages.iter().any(|stage| stage.needs_approval), "each approval is given at once");
    note(!plan.windows.is_empty() || plan.deadline.is_some(), "change windows and the deadline are left out");
    note(group.is_none() && !plan.group_limits.is_empty(), "the limits of groups are left out");
    let comparing = plan.gates.values().filter(|gate| gate.needs_control);
    note(comparing.clone().count() < plan.gates.len(), "only the gates that `compare` are simulated");
    note(comparing.clone().count() > 0, "one gate compares errors, with the judge's default limits");
    for stage in &mut stages {
        match &stage.scope {
            Scope::Labels(_) => stage.scope = Scope::Percent(LABELLED_PERCENT),
            Scope::Cohort(names) => stage.scope = Scope::Count(names.len()),
            Scope::Count(_) | Scope::Percent(_) => {}
        }
    }
    let gate = comparing.map(|gate| gate.action).max().map(|action| Gate { action, needs_control: true });
    let mut plan = Plan {
        labels: labels(),
        stages,
        gates: gate.map(|gate| (GATE.to_owned(), gate)).into_iter().collect(),
        groups: BTreeMap::new(),
        windows: Vec::new(),
        deadline: None,
        fresh_for: plan.fresh_for.min(Duration::from_secs(TIME_MAX)),
        ..plan.clone()
    };
    if let Some(activation) = &mut plan.activation {
        (activation.feature, activation.version, plan.class) =
            (crate::scenario::FEATURE.to_owned(), 1, Class::Replicated);
    }
    plan
}

fn alternatives(scenario: &Scenario, restart: Duration) -> Vec<(&'static str, Scenario)> {
    let mut all = vec![("this plan", scenario.clone())];
    let mut add = |name, change: &dyn Fn(&mut Scenario)| {
        let mut other = scenario.clone();
        change(&mut other);
        if other.plan.check().is_ok() && all.iter().all(|(_, known)| *known != other) {
            all.push((name, other));
        }
    };
    let scale_soaks = |other: &mut Scenario, scale: &dyn Fn(Duration) -> Duration| {
        for stage in 0..other.plan.stages.len() {
            other.plan.stages[stage].soak = scale(other.plan.soak(stage));
        }
        other.plan.emergency_soak = None;
    };
    add("a fifth of the soaks", &|other| scale_soaks(other, &|soak| soak / 5));
    add("twice the soaks", &|other| scale_soaks(other, &|soak| soak * 2));
    // A restart can't change a rule at one point.
    if scenario.plan.activation.is_none() {
        let all_nodes =
            Stage { scope: Scope::Percent(100), soak: Duration::ZERO, needs_approval: false, is_dark: false };
        let live = |other: &mut Scenario| other.plan.stages.retain(|stage| !stage.is_dark);
        let restarts = |other: &mut Scenario| {
            live(other);
            other.timing.operation = (millis(restart), millis(restart));
            other.plan.attempt_timeout = other.plan.attempt_timeout.max(2 * restart + Duration::from_secs(5));
        };
        add("one canary, then all", &|other| {
            live(other);
            other.plan.stages = vec![other.plan.stages[0].clone(), all_nodes.clone()];
        });
        add("rolling restart in these stages", &restarts);
        add("rolling restart without stages", &|other| {
            restarts(other);
            let first = Stage { scope: Scope::Count(1), soak: Duration::from_secs(1), ..all_nodes.clone() };
            (other.plan.stages, other.plan.gates) = (vec![first, all_nodes.clone()], BTreeMap::new());
        });
    }
    all
}

fn run(scenario: &Scenario) -> Result<Run, ForecastError> {
    let run = scenario.run();
    match run.end {
        End::Broken(violation) => Err(ForecastError::Broken(violation)),
        End::Refused(why) => Err(ForecastError::Refused(why)),
        _ => Ok(run),
    }
}

fn policy(name: &'static str, mut scenario: Scenario) -> Result<Policy, ForecastError> {
    let (seconds, nodes) = (scenario.estimate()?, scenario.nodes() as u64);
    scenario.horizon = Some(horizon(seconds));
    let mut good = run(&scenario)?;
    // The judge fails one good patch in a hundred.
    if good.end != End::Completed {
        good = run(&Scenario { seed: u64::MAX, ..scenario.clone() })?;
    }
    let mut protected = good.protected;
    if scenario.plan.activation.is_some() {
        // The new rule protects nobody before its point.
        protected.iter_mut().rev().skip(1).for_each(|count| *count = 0);
    }
    let last =
        protected.iter().position(|count| u64::from(*count) == nodes).filter(|_| good.end == End::Completed);
    let open: u64 = protected.iter().map(|count| nodes - u64::from(*count)).sum();
    let runs = (RISK_WORK / (seconds * nodes)).clamp(1, RISK_RUNS_MAX);
    let risks = BAD_PATCHES.into_iter().map(|(words, patch)| {
        let (mut peaks, mut stopped) = (Vec::new(), 0);
        for seed in 0..runs {
            let bad = run(&Scenario { seed, patch, ..scenario.clone() })?;
            stopped += u64::from(bad.end != End::Completed);
            peaks.push(bad.protected.into_iter().max().unwrap_or(0));
        }
        peaks.sort_unstable();
        Ok(Risk { patch: words, runs, stopped, nodes: peaks[peaks.len() / 2] })
    });
    Ok(Policy {
        name,
        time_to_protect: last.map(|second| Duration::from_secs(second as u64 + 1)),
        exposure: last.map(|_| Duration::from_secs(open / nodes + 1)),
        risks: risks.collect::<Result<_, _>>()?,
        protected,
    })
}
