//! Makes a scenario from a seed.

use std::collections::BTreeMap;
use std::time::Duration;

use suture_rollout::{Action, Activation, Class, Gate, Group, Plan, Quorum, Readiness, Scope, Stage, Unit};

use super::{
    Build, Day, FEATURE, FOR_GOOD, Fault, GATE, GroupSpec, Kind, Lie, MEMBERS_MAX, Milestone, Millis,
    Mistake, NODES_MAX, Patch, Role, SECOND, Scenario, Sight, Symptom, Timing, Trouble, Workload, labels,
    name, report_every,
};
use crate::random::{Random, Stream};

/// Larger fleets have no consensus groups.
const GROUPED_NODES_MAX: usize = 1000;
/// One in this many small fleets runs the real agents.
const REAL_AGENTS_EVERY: usize = 25;
/// One in this many seeds has a day.
const DAY_EVERY: u64 = 100;
/// The same for a full update.
const UPDATE_EVERY: u64 = 25;

impl Scenario {
    /// The scenario of a seed. It has `nodes` nodes, from 3 to [`NODES_MAX`]. Without that, most have 3 to 10.
    pub fn generate(seed: u64, nodes: Option<usize>) -> Self {
        let random = &mut Random::new(seed, Stream::Scenario);
        let drawn = if random.percent(1) {
            20 + random.below(60)
        } else {
            random.pick(&[3, 4, 4, 4, 5, 5, 6, 7, 7, 10])
        };
        let nodes = nodes.unwrap_or(drawn).clamp(3, NODES_MAX);
        let class = match random.below(5) {
            0 | 1 if nodes <= MEMBERS_MAX => Class::Replicated,
            2 if nodes <= GROUPED_NODES_MAX => Class::Wire,
            _ => Class::Local,
        };
        let has_groups = class != Class::Local || nodes <= GROUPED_NODES_MAX && random.percent(60);
        let groups = if has_groups { groups(random, nodes) } else { Vec::new() };
        let sight = random.pick(&[Sight::Peers, Sight::Peers, Sight::Peers, Sight::Own, Sight::Declared]);
        let mut roles = vec![Role::Target; nodes];
        if nodes > 3 && random.percent(if class == Class::Replicated { 8 } else { 25 }) {
            let may_be_foreign = sight == Sight::Peers && !groups.is_empty();
            roles[random.below(nodes)] =
                if may_be_foreign && random.percent(50) { Role::Foreign } else { Role::Bystander };
        }
        let report_every = report_every(nodes).max(random.pick(&[1, 1, 2]) * SECOND);
        let mut scenario = Self {
            seed,
            racks: if random.percent(25) { (nodes / 3).max(2) } else { 0 },
            plan: plan(random, class, &roles, report_every),
            patch: patch(random, !groups.is_empty()),
            workload: Workload {
                requests: random.pick(&[300, 1000, 5000]),
                error_rate: random.pick(&[0.0005, 0.002, 0.01]),
                swing: random.pick(&[0.0, 0.5]),
            },
            timing: Timing {
                operation: (100, random.pick(&[200, 900, 2500])),
                catch_up: if sight == Sight::Declared { 0 } else { random.pick(&[0, 1500, 4000]) },
                report_every,
            },
            has_real_agents: random.below(REAL_AGENTS_EVERY) == 0 && nodes <= MEMBERS_MAX,
            horizon: None,
            day: (seed % DAY_EVERY == DAY_EVERY - 1).then(|| Day::generate(seed)),
            update: (seed % UPDATE_EVERY == UPDATE_EVERY / 2).then(|| super::Update::generate(seed)),
            faults: Vec::new(),
            roles,
            groups,
            sight,
        };
        scenario.describe_groups(random);
        scenario.add_faults(random);
        scenario.add_ordinary_days(random);
        scenario.add_pod_faults(random);
        scenario
    }

    /// Most plans lift the limit of a group, so that only its margin protects it.
    fn describe_groups(&mut self, random: &mut Random) {
        for group in &self.groups {
            if random.percent(85) {
                self.plan.group_limits.insert(group.name.clone(), group.members.len());
            }
            if self.sight == Sight::Declared {
                let named = |node| name(node, self.roles.len());
                let members = group.members.iter().map(|&(node, power)| (named(node), power)).collect();
                let leader = Some(named(group.members[0].0));
                let declared = Group { quorum: group.quorum, members, leader, ..Group::default() };
                self.plan.groups.insert(group.name.clone(), declared);
            }
        }
        // A declared leader never moves, so no stage may name it before its followers.
        if self.sight == Sight::Declared {
            let named = self.plan.stages.iter_mut().filter(|stage| matches!(stage.scope, Scope::Cohort(_)));
            named.for_each(|stage| stage.scope = Scope::Count(1));
        }
    }

    fn add_faults(&mut self, random: &mut Random) {
        let liar = random.below(self.nodes());
        // A run that keeps to one family of faults reaches states that a mixture hides.
        let family = random.below(8);
        // In a storm, the faults come together.
        let storm = random.percent(40).then(|| self.moment(random));
        for _ in 0..random.pick(&[0, 1, 2, 3, 4, 6, 8, 12]) {
            let kind = match if family < 3 && random.percent(70) { family } else { random.below(3) } {
                0 => self.node_fault(random, liar),
                1 => self.server_fault(random),
                _ => Kind::Operator(self.mistake(random)),
            };
            let (after, delay) = match storm {
                Some((after, delay)) => (after, delay + random.within(0..=60) * 100),
                None => self.moment(random),
            };
            let longest = random.pick(&[3, 10, 25, 40]);
            self.faults.push(Fault { after, delay, lasts: random.within(10..=longest * 10) * 100, kind });
        }
        // The worst time for a rollback: the log has just lost orders, and their nodes can't say so.
        if random.percent(3) {
            let (after, delay) = self.moment(random);
            let fault = |later, lasts, kind| Fault {
                after,
                delay: delay + later * SECOND,
                lasts: lasts * SECOND,
                kind,
            };
            let rollback = Kind::Operator(Mistake::RollBack(0));
            self.faults.extend([
                fault(0, 1, Kind::FailOver(5)),
                fault(0, 20, Kind::Partition),
                fault(3, 1, rollback),
            ]);
        }
        // The worst time to lose the server: a liar has got the point approved with too few members armed.
        if self.plan.activation.is_some() && self.may_lie(liar) && random.percent(3) {
            let fault = |after, lasts, kind| Fault { after, delay: 0, lasts: lasts * SECOND, kind };
            let lie = Kind::Node(liar, Trouble::Lies(Lie::Says(Readiness::Armed)));
            self.faults
                .extend([fault(Milestone::Armed, 30, lie), fault(Milestone::Approved, 60, Kind::Partition)]);
        }
    }

    /// Adds what happens to a fleet without any fault of the rollout, often after its end.
    fn add_ordinary_days(&mut self, random: &mut Random) {
        let targets: Vec<_> = (0..self.nodes()).filter(|node| self.roles[*node] == Role::Target).collect();
        // A group that changes its rule must run one build, and needs all of its machines.
        if self.plan.activation.is_some() || !random.percent(40) {
            return;
        }
        let may_scale_in = self.groups.is_empty() && self.racks == 0 && random.percent(50);
        self.plan.gone_after = (may_scale_in || random.percent(30)).then(|| 2 * self.plan.fresh_for);
        let is_named = self.plan.stages.iter().any(|stage| matches!(stage.scope, Scope::Cohort(_)));
        let mut days = Vec::new();
        for _ in 0..random.pick(&[1, 2, 4]) {
            let (node, fixed) = (random.pick(&targets), Trouble::Upgraded(Build::Fixed));
            let passing = [
                Trouble::Upgraded(Build::Other),
                fixed,
                Trouble::SecondFix,
                Trouble::Leaver,
                Trouble::ProcessDown,
            ];
            days.push(match random.below(10) {
                0 if may_scale_in && node != targets[0] && !is_named => (node, Trouble::Down, FOR_GOOD),
                1 if !is_named => (node, fixed, FOR_GOOD),
                2 => (node, Trouble::Hung, 20 * SECOND),
                _ => (node, random.pick(&passing), random.pick(&[2, 10, 45]) * SECOND),
            });
        }
        if self.nodes() <= MEMBERS_MAX && random.percent(10) {
            days.extend(targets.iter().map(|node| (*node, Trouble::Upgraded(Build::Fixed), 45 * SECOND)));
        }
        for (node, trouble, lasts) in days {
            let (after, delay) = self.moment(random);
            let after = if random.percent(50) { Milestone::Completed } else { after };
            self.faults.push(Fault { after, delay, lasts, kind: Kind::Node(node, trouble) });
        }
    }

    /// Treats the nodes as pods on a few machines. What happens to a machine or its agent happens to all of its pods.
    fn add_pod_faults(&mut self, random: &mut Random) {
        if self.plan.activation.is_some() || !random.percent(15) {
            return;
        }
        let machines = random.pick(&[2, 3, self.nodes()]);
        for _ in 0..random.pick(&[1, 2, 3]) {
            let ((after, delay), lasts) = (self.moment(random), random.pick(&[8, 15, 40]) * SECOND);
            let trouble = random.pick(&[Trouble::Moved, Trouble::Vanished, Trouble::AgentDown]);
            let pods = (random.below(machines)..self.nodes())
                .step_by(machines)
                .filter(|pod| self.roles[*pod] != Role::Foreign);
            self.faults.extend(pods.map(|pod| Fault { after, delay, lasts, kind: Kind::Node(pod, trouble) }));
        }
    }

    /// Only a node that its groups can spare lies.
    fn may_lie(&self, liar: usize) -> bool {
        self.roles[liar] != Role::Foreign
            && self.groups.iter().all(|group| group.is_quorum(|node| node != liar))
    }

    fn moment(&self, random: &mut Random) -> (Milestone, Millis) {
        let stage = Milestone::Stage(random.below(self.plan.stages.len()));
        let after = if self.plan.activation.is_some() && random.percent(60) {
            random.pick(&[Milestone::Armed, Milestone::Approved, Milestone::Approved, Milestone::Active])
        } else {
            random.pick(&[Milestone::Beginning, stage, stage, stage, Milestone::Rollback])
        };
        let longest = random.pick(&[0, 3, 10, 30]);
        (after, random.within(0..=longest * 10) * 100)
    }

    fn node_fault(&self, random: &mut Random, liar: usize) -> Kind {
        use Trouble::{
            AgentDown, Blind, Busy, CutOff, Down, Isolated, NoWayBack, OtherWork, ProcessDown, Retired, Slow,
        };
        if self.may_lie(liar) && random.percent(20) {
            let says = Lie::Says(random.pick(&[Readiness::Armed, Readiness::CalledOff, Readiness::Active]));
            let lie = random.pick(&[Lie::Healthy, Lie::Accuses, Lie::Accuses, says, says, Lie::FarAhead]);
            return Kind::Node(liar, Trouble::Lies(lie));
        }
        let node = random.below(self.nodes());
        let trouble = if self.roles[node] == Role::Foreign {
            random.pick(&[Down, Isolated])
        } else {
            random.pick(&[
                Down,
                ProcessDown,
                AgentDown,
                Slow,
                CutOff,
                Isolated,
                Isolated,
                Blind,
                Busy,
                NoWayBack,
                OtherWork,
                Retired,
            ])
        };
        Kind::Node(node, trouble)
    }

    fn server_fault(&self, random: &mut Random) -> Kind {
        match random.below(12) {
            0..3 => Kind::Network,
            3 => Kind::Partition,
            4 | 5 => Kind::Restart,
            6..9 => Kind::FailOver(random.below(6)),
            9 => Kind::Clock(random.pick(&[-3600, -3, 3, 3600])),
            _ if self.patch == Patch::Unapproved => Kind::ForgedOrder(random.below(self.nodes())),
            10 if !self.groups.is_empty() => Kind::Election(random.below(self.groups.len())),
            _ => Kind::NoSignals,
        }
    }

    fn mistake(&self, random: &mut Random) -> Mistake {
        match random.below(if self.plan.activation.is_some() { 22 } else { 16 }) {
            0 | 1 => Mistake::Pause,
            2 => Mistake::Hold,
            3 | 4 => Mistake::Resume,
            5 => Mistake::Promote,
            6 => Mistake::Waive,
            7 => Mistake::Abort,
            8 | 9 => Mistake::RollBack(0),
            10 => Mistake::RollBack(random.below(self.plan.stages.len())),
            11 => Mistake::RollBackNow,
            12..15 => Mistake::Skip(random.below(self.nodes())),
            15 => Mistake::Replace(random.below(self.nodes())),
            16 | 17 => Mistake::Arm(random.pick(&[-5, 1, 12, 1_000_000])),
            18 | 19 => Mistake::ApproveOwnPoint,
            _ => Mistake::CallOff,
        }
    }
}

/// One group of all nodes, perhaps with a second one among them. A large fleet has a group for each five.
fn groups(random: &mut Random, nodes: usize) -> Vec<GroupSpec> {
    let mut spans: Vec<_> = if nodes <= MEMBERS_MAX {
        std::iter::once(0..nodes).collect()
    } else {
        (0..nodes / 5)
            .map(|group| 5 * group..if group + 1 == nodes / 5 { nodes } else { 5 * group + 5 })
            .collect()
    };
    if nodes >= 5 && random.percent(15) {
        spans.push(nodes - 3..nodes);
    }
    let groups = spans.into_iter().enumerate().map(|(index, span)| {
        let quorum = if span.len() > 3 && random.percent(65) { Quorum::Bft } else { Quorum::Majority };
        let is_weighted =
            nodes <= MEMBERS_MAX && span.len() > 3 && random.percent(if span.len() > 5 { 50 } else { 10 });
        let power =
            |node| (node, if is_weighted && node % 5 != 0 { random.pick(&[0, 2, 2, 3, 3]) } else { 2 });
        GroupSpec { name: format!("group-{index}"), quorum, members: span.map(power).collect() }
    });
    groups.collect()
}

fn patch(random: &mut Random, has_groups: bool) -> Patch {
    let symptom = match random.below(50) {
        0..32 => return Patch::Good,
        32 | 33 => return Patch::Unapproved,
        34..39 => Symptom::Crash,
        39..44 if has_groups => Symptom::Stall,
        _ => Symptom::Errors(random.pick(&[1.5, 3.0, 20.0])),
    };
    Patch::Bad(symptom, random.pick(&[0, 2, 10, 25]) * SECOND)
}

fn stages(random: &mut Random, roles: &[Role], is_dark: bool) -> Vec<Stage> {
    let named = random.below(roles.len());
    let mut scopes = vec![if roles[named] == Role::Target && random.percent(15) {
        Scope::Cohort([name(named, roles.len())].into())
    } else {
        Scope::Count(1)
    }];
    scopes.extend(random.percent(40).then(|| Scope::Percent(random.pick(&[30, 50, 60]))));
    scopes.push(Scope::Percent(100));
    let stages = scopes.into_iter().enumerate().map(|(index, scope)| {
        let soak = Duration::from_secs(random.pick(if index == 0 { &[2, 5, 10] } else { &[0, 0, 5] }));
        Stage { scope, soak, needs_approval: random.percent(10), is_dark }
    });
    stages.collect()
}

fn plan(random: &mut Random, class: Class, roles: &[Role], report_every: u64) -> Plan {
    let activation = (class == Class::Replicated).then(|| Activation {
        decided_by: suture_rollout::Decider::Group,
        group: "group-0".to_owned(),
        feature: FEATURE.to_owned(),
        version: 1,
        unit: random.pick(&[Unit::Height, Unit::Height, Unit::Term, Unit::Time]),
        threshold: random.pick(&[67, 67, 75, 95, 100]),
        wait: random.pick(&[2, 5, 10]),
    });
    let mut all =
        if activation.is_some() || random.percent(10) { stages(random, roles, true) } else { Vec::new() };
    let mut live = stages(random, roles, false);
    if activation.is_some() {
        live.drain(..if random.percent(80) { live.len() - 1 } else { 0 });
        let last = live.len() - 1;
        (live[last].soak, live[last].needs_approval) = (Duration::ZERO, false);
    }
    all.extend(live);
    let mut action = || random.pick(&[Action::Tell, Action::Hold, Action::RollBack, Action::RollBack]);
    let (gate, missing) = (Gate { action: action(), needs_control: true }, action().min(action()));
    let fresh_for = Duration::from_millis(report_every * random.pick(&[3, 5]));
    Plan {
        method: suture_rollout::Method::Live,
        after: None,
        bundle: "ab".repeat(32),
        class,
        activation,
        groups: BTreeMap::new(),
        parent: None,
        labels: labels(),
        stages: all,
        gates: random.percent(80).then(|| (GATE.to_owned(), gate)).into_iter().collect(),
        windows: Vec::new(),
        emergency_soak: None,
        deadline: None,
        max_unavailable: random.pick(&[1, 2, 3, 10, 10]) * (1 + roles.len() / 20),
        group_limits: BTreeMap::new(),
        attempts: random.pick(&[1, 2, 3]),
        attempt_timeout: Duration::from_secs(random.pick(&[8, 15])) + fresh_for / 2,
        fresh_for,
        missing_data: (fresh_for + Duration::from_secs(random.pick(&[10, 30])), missing),
        gone_after: None,
    }
}
