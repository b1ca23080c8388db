//! Everything that decides a run: the fleet, the plan, the patch and the faults.

mod day;
mod generate;
mod update;
mod words;

use suture_rollout::{Labels, Node, Plan, Quorum, Readiness};

pub(crate) use self::day::{Day, Fix, Occurrence, Release};
pub(crate) use self::update::{Mishap, Update};

/// Virtual time since the start of a run.
pub(crate) type Millis = u64;
pub(crate) const SECOND: Millis = 1000;
/// A fault that lasts this long never ends, such as an upgrade or a scale-in.
pub(crate) const FOR_GOOD: Millis = Millis::MAX;
/// The most nodes in a scenario.
pub const NODES_MAX: usize = 100_000;
/// The most members of one group.
pub(crate) const MEMBERS_MAX: usize = 10;
pub(crate) const GATE: &str = "errors";
pub(crate) const FEATURE: &str = "rule";

/// One test case.
#[derive(Debug, Clone, PartialEq)]
pub struct Scenario {
    pub(crate) seed: u64,
    pub(crate) roles: Vec<Role>,
    /// The nodes take turns in this many groups without consensus. There are none for 0.
    pub(crate) racks: usize,
    /// An activation is for the first.
    pub(crate) groups: Vec<GroupSpec>,
    pub(crate) sight: Sight,
    pub(crate) plan: Plan,
    pub(crate) patch: Patch,
    pub(crate) workload: Workload,
    pub(crate) timing: Timing,
    pub(crate) faults: Vec<Fault>,
    pub(crate) has_real_agents: bool,
    /// The end of a forecast, which a stop ends too. In other runs, an operator cleans up after the faults.
    pub(crate) horizon: Option<Millis>,
    /// What follows the rollout, on a fleet of its own.
    pub(crate) day: Option<Day>,
    /// The full update that follows.
    pub(crate) update: Option<Update>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Target,
    /// In the fleet, and outside the plan.
    Bystander,
    /// A member of a group that has no agent.
    Foreign,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct GroupSpec {
    pub(crate) name: String,
    pub(crate) quorum: Quorum,
    /// Each node with its voting power.
    pub(crate) members: Vec<(usize, u64)>,
}

impl GroupSpec {
    pub(crate) fn power(&self, mut chosen: impl FnMut(usize) -> bool) -> u64 {
        self.members.iter().filter(|(node, _)| chosen(*node)).map(|(_, power)| power).sum()
    }

    /// Whether the chosen nodes can decide. This doesn't ask the rollout's own arithmetic.
    pub(crate) fn is_quorum(&self, chosen: impl FnMut(usize) -> bool) -> bool {
        let (power, total) = (self.power(chosen), self.power(|_| true));
        match self.quorum {
            Quorum::Majority => power > total / 2,
            Quorum::Bft => power > 2 * total / 3,
        }
    }
}

/// How the server learns about groups.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sight {
    /// Each member says who is up.
    Peers,
    /// Each member speaks only for itself.
    Own,
    /// The plan declares the members, and the only sign of life is a process.
    Declared,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Patch {
    Good,
    /// The policy of the nodes refuses it.
    Unapproved,
    /// It shows the symptom after it has run for this long.
    Bad(Symptom, Millis),
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Symptom {
    /// This many times as many requests fail or are slow.
    Errors(f64),
    Crash,
    /// The member no longer takes part in consensus.
    Stall,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Workload {
    /// For each node and second.
    pub(crate) requests: u32,
    /// The share that fails without a patch.
    pub(crate) error_rate: f64,
    /// By what share the load swings around its mean.
    pub(crate) swing: f64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Timing {
    /// The shortest and the longest operation on a process.
    pub(crate) operation: (Millis, Millis),
    /// The longest time that a member needs afterwards to catch up.
    pub(crate) catch_up: Millis,
    pub(crate) report_every: Millis,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Fault {
    pub(crate) after: Milestone,
    pub(crate) delay: Millis,
    pub(crate) lasts: Millis,
    pub(crate) kind: Kind,
}

/// Faults begin some time after one of these, so that they hit the short phases too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Milestone {
    Beginning,
    Stage(usize),
    Armed,
    Approved,
    Active,
    Completed,
    Rollback,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Node(usize, Trouble),
    /// Messages are lost, doubled and late.
    Network,
    /// The server reaches no node.
    Partition,
    Restart,
    /// The database loses this many of its last steps.
    FailOver(usize),
    /// The server's clock jumps by these seconds, and back at the end.
    Clock(i64),
    NoSignals,
    /// Another member leads in this group.
    Election(usize),
    /// A stolen server orders the patch on.
    ForgedOrder(usize),
    Operator(Mistake),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Trouble {
    Down,
    ProcessDown,
    AgentDown,
    Slow,
    /// From the server.
    CutOff,
    /// From the other members.
    Isolated,
    /// The agent can't ask its member about the group.
    Blind,
    /// Applying the patch fails.
    Busy,
    NoWayBack,
    /// Another rollout works on it.
    OtherWork,
    Retired,
    /// Its pod is deleted. The next one has its name, and nothing of its agent's state.
    Moved,
    /// The same, and the server forgets it meanwhile.
    Vanished,
    /// It is restarted with another build, which has the fix or lacks it.
    Upgraded(Build),
    /// A second fix has taken the patch's place.
    SecondFix,
    /// The key of the patch's reviewer is revoked, so the patch stays only until a restart.
    Leaver,
    /// The process is there, and serves nothing.
    Hung,
    Lies(Lie),
}

/// What a process was started from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Build {
    /// The patch is for it.
    Old,
    Fixed,
    /// A release without the fix.
    Other,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lie {
    /// It says that it has caught up, and counts no errors.
    Healthy,
    /// It says that all other members are down.
    Accuses,
    Says(Readiness),
    FarAhead,
}

/// A request at a moment that nobody has chosen with care.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mistake {
    Pause,
    Hold,
    Resume,
    Promote,
    Waive,
    Abort,
    RollBack(usize),
    RollBackNow,
    Skip(usize),
    /// With this `max_unavailable`.
    Replace(usize),
    /// For a point this far from the group's position.
    Arm(i64),
    ApproveOwnPoint,
    CallOff,
}

/// Names sort as the numbers do.
pub(crate) fn name(node: usize, nodes: usize) -> String {
    format!("n{node:0width$}", width = (nodes - 1).max(1).ilog10() as usize + 1)
}

pub(crate) fn number(name: &str) -> usize {
    name.bytes().skip(1).fold(0, |number, digit| 10 * number + usize::from(digit - b'0'))
}

/// How often the nodes of a real fleet of this size report during a rollout.
pub(crate) fn report_every(nodes: usize) -> Millis {
    if nodes <= 500 { SECOND } else { 5 * SECOND }
}

pub(crate) fn labels() -> Labels {
    [("service".to_owned(), "web".to_owned())].into()
}

impl Scenario {
    /// How many nodes it has.
    pub fn nodes(&self) -> usize {
        self.roles.len()
    }

    pub(crate) fn is_attended(&self) -> bool {
        self.horizon.is_none()
    }

    pub(crate) fn name(&self, node: usize) -> String {
        name(node, self.nodes())
    }

    pub(crate) fn rack(&self, node: usize) -> Option<String> {
        node.checked_rem(self.racks).map(|rack| format!("rack-{rack}"))
    }

    pub(crate) fn node(&self, node: usize) -> Node {
        Node {
            name: self.name(node),
            labels: if self.roles[node] == Role::Target { self.plan.labels.clone() } else { Labels::new() },
            groups: self.rack(node).into_iter().collect(),
            ..Node::default()
        }
    }

    /// Whether a group can never spare one of the plan's nodes.
    pub(crate) fn has_heavy_member(&self) -> bool {
        self.groups.iter().any(|group| {
            let is_heavy = |node| self.roles[node] == Role::Target && !group.is_quorum(|other| other != node);
            group.members.iter().any(|(node, _)| is_heavy(*node))
        })
    }

    /// Whether the rollout must be able to complete once the faults are over.
    pub(crate) fn can_complete(&self) -> bool {
        let has_threshold = self.plan.activation.as_ref().is_none_or(|activation| {
            let planned = self.groups[0].power(|node| self.roles[node] == Role::Target);
            100 * planned >= u64::from(activation.threshold) * self.groups[0].power(|_| true)
        });
        self.patch == Patch::Good && has_threshold && !self.has_heavy_member()
    }
}
