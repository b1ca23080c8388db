//! A small model of the agent, cheap enough for 100,000 nodes.

use suture_activation::{Reply, Request, State};
use suture_rollout::{Activation, Desired, Generation, Observed, Progress, Readiness, Report, Standing};

use super::{Agent, Assignment};
use crate::host::{self, Code, Host};
use crate::scenario::{Build, Millis, Patch, Role, SECOND, Scenario, Trouble};

const RETRY: Millis = 3 * SECOND;

#[derive(Default)]
pub(super) struct Model<'a> {
    activation: Option<&'a Activation>,
    is_target: bool,
    is_approved: bool,
    assignment: Assignment,
    finished: Generation,
    /// The order whose operation has failed, and when it is tried again.
    failed: Option<(Generation, Millis)>,
    /// The last crash that it has seen, and whether that keeps the patch off.
    crash: (Option<u32>, bool),
    /// The point that the program may be armed for.
    open: Option<u64>,
    /// Whether the rule is active, so that the patch stays on.
    keeps: bool,
    standing: Option<Standing>,
}

impl<'a> Model<'a> {
    pub(super) fn new(scenario: &'a Scenario, node: usize) -> Self {
        let is_target = scenario.roles[node] == Role::Target;
        let activation = scenario.plan.activation.as_ref().filter(|_| is_target);
        Self { activation, is_target, is_approved: scenario.patch != Patch::Unapproved, ..Self::default() }
    }

    fn wanted(&self, host: &Host) -> Code {
        let lacks_point = self.activation.is_some() && self.assignment.point.is_none();
        match self.assignment.order.desired {
            _ if self.keeps => Code::On,
            _ if self.crash.1 || !self.is_approved || host.build() != Build::Old => Code::Absent,
            Desired::On | Desired::Dark if host.refuses_patch() => host.code,
            Desired::Removed => Code::Absent,
            Desired::On if !lacks_point => Code::On,
            Desired::Dark => Code::Dark,
            Desired::On | Desired::Off => host.code.min(Code::Dark),
        }
    }

    fn talk(&mut self, host: &mut Host, activation: &Activation) {
        let terms = |at| host::terms(activation, at);
        let (point, is_leaving) = (self.assignment.point, self.wanted(host) != Code::On);
        if let Some(open) =
            self.open.filter(|open| is_leaving || point.is_some_and(|point| point.at != *open))
        {
            host.ask(Request::CallOff(terms(open)));
        }
        let any = terms(0);
        let mut requests = [Some(Request::Status(any.feature, any.version, any.unit)), None, None];
        match point {
            Some(point) if matches!(point.progress, Progress::CallingOff | Progress::CalledOff) => {
                requests[0] = Some(Request::CallOff(terms(point.at)));
            }
            Some(point) if host.code == Code::On && !is_leaving => {
                self.open = Some(point.at);
                requests[1] = Some(Request::Arm(terms(point.at)));
                requests[2] = (point.progress != Progress::Arming).then(|| Request::Commit(terms(point.at)));
            }
            _ => {}
        }
        self.standing = None;
        for request in requests.into_iter().flatten() {
            let Some(Reply::Standing(standing)) = host.ask(request) else { continue };
            let readiness = match standing.state {
                State::Armed if standing.supported => Readiness::Armed,
                State::Committed if standing.supported => Readiness::Committed,
                State::Unarmed | State::Armed | State::Committed => Readiness::Unarmed,
                State::CalledOff => Readiness::CalledOff,
                State::Active => Readiness::Active,
                State::Stopped => Readiness::Stopped,
            };
            let was_on = self.open.is_some() || self.assignment.order.desired == Desired::On;
            self.keeps |= was_on && standing.state >= State::Active;
            self.open.take_if(|open| standing.at == Some(*open) && readiness == Readiness::CalledOff);
            self.standing = Some(Standing { position: standing.position, at: standing.at, readiness });
        }
    }
}

impl Agent for Model<'_> {
    fn take(&mut self, Assignment { order, point }: Assignment) {
        let own = &mut self.assignment;
        if order.generation > own.order.generation {
            own.order = order;
        }
        if point.map(|point| point.generation) > own.point.map(|point| point.generation) {
            own.point = point;
        }
    }

    fn work(&mut self, host: &mut Host, now: Millis) -> Option<Code> {
        if host.operation.is_some() {
            return None;
        }
        if host.crashed != self.crash.0 {
            self.crash = (host.crashed, true);
        }
        if let Some(activation) = self.activation {
            self.talk(host, activation);
        }
        let (order, wanted) = (self.assignment.order, self.wanted(host));
        let has_failed = self.failed.is_some_and(|(failed, retry)| failed == order.generation && now < retry);
        if host.has_process() && host.code != wanted && !has_failed {
            return Some(wanted);
        }
        self.finished = order.generation;
        self.crash.1 &= order.desired != Desired::Removed;
        None
    }

    fn operated(&mut self, has_succeeded: bool, now: Millis) {
        self.failed = (!has_succeeded).then_some((self.assignment.order.generation, now + RETRY));
    }

    fn restart(&mut self) {
        (self.failed, self.standing) = (None, None);
    }

    fn report(&self, host: &Host) -> Option<Report> {
        let build = (self.is_target && host.has_process()).then_some(host.build());
        let (has_process, is_fixed) =
            (build.is_some_and(|build| build != Build::Other), build == Some(Build::Fixed));
        let is_approved = self.is_approved && !host.refuses_patch();
        Some(Report {
            generation: self.finished,
            observed: match host.code {
                Code::On => Observed::On,
                _ if is_fixed && is_approved && self.assignment.order.desired == Desired::On => Observed::On,
                _ if is_fixed && self.assignment.order.desired == Desired::Dark => Observed::Dark,
                Code::Dark if self.assignment.order.desired == Desired::Dark => Observed::Dark,
                Code::Dark => Observed::Off,
                Code::Absent => Observed::Removed,
            },
            can_roll_back: has_process && is_approved && !host.has(Trouble::NoWayBack),
            harm: self.crash.1.then(|| "the process crashed".to_owned()),
            error: host.refuses_patch().then(|| "the node refuses the patch".to_owned()),
            has_process,
            is_fixed,
            other_build: (build == Some(Build::Other)).then(|| "it runs another build".to_owned()),
            activation: self.standing,
            ..Report::default()
        })
    }
}
