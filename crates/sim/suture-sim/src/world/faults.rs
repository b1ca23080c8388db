//! Begins and ends the faults of a scenario.

use suture_rollout::{Desired, Generation, Order};

use super::{Happening, World};
use crate::agent::Assignment;
use crate::host::Code;
use crate::scenario::{FOR_GOOD, Fault, Kind, Milestone, SECOND, Trouble};
use crate::violation::Checked;

/// The rollout takes a longer gap between two inputs for a jump of the clock.
const SMALL_JUMP_MAX: u64 = 5;

impl World<'_> {
    pub(super) fn reach(&mut self, milestone: Milestone) {
        let due: Vec<_> = self.waiting.extract_if(.., |fault| fault.after == milestone).collect();
        for fault in due {
            self.calm_from = self.calm_from.max(self.truth.now + fault.delay + SECOND);
            self.schedule(fault.delay, Happening::Begin(fault));
        }
    }

    pub(super) fn begin(&mut self, Fault { kind, lasts, .. }: Fault) -> Checked {
        self.trace.tell(self.truth.now, || Some(format!("fault: {}", self.scenario.describe(kind)?)));
        match kind {
            Kind::Operator(mistake) => return self.make_mistake(mistake),
            Kind::Election(group) => {
                self.truth.elect(group);
                return Ok(());
            }
            Kind::ForgedOrder(node) => {
                let order = Order {
                    generation: Generation { serial: 1, ..Generation::default() },
                    desired: Desired::On,
                };
                self.machines[node].agent.take(Assignment { order, point: None });
                return Ok(());
            }
            Kind::Node(node, trouble) => self.change_node(node, trouble, true)?,
            Kind::Restart => self.stop_server(),
            Kind::FailOver(steps) => {
                self.stop_server();
                self.lose_steps(steps);
            }
            Kind::Clock(seconds) => self.move_clock(seconds)?,
            Kind::Network | Kind::Partition | Kind::NoSignals => {}
        }
        if lasts == FOR_GOOD {
            return Ok(());
        }
        self.ongoing.push(kind);
        self.calm_from = self.calm_from.max(self.truth.now + lasts);
        self.schedule(lasts, Happening::End(kind));
        Ok(())
    }

    pub(super) fn end(&mut self, kind: Kind) -> Checked {
        self.trace.tell(self.truth.now, || Some(format!("over: {}", self.scenario.describe(kind)?)));
        if let Some(place) = self.ongoing.iter().position(|other| *other == kind) {
            self.ongoing.remove(place);
        }
        let stops_server = |kind: &Kind| matches!(kind, Kind::Restart | Kind::FailOver(_));
        match kind {
            Kind::Node(node, trouble) => self.change_node(node, trouble, false),
            Kind::Clock(seconds) => self.move_clock(-seconds),
            _ if stops_server(&kind) && !self.ongoing.iter().any(stops_server) => self.lead(),
            _ => Ok(()),
        }
    }

    fn move_clock(&mut self, seconds: i64) -> Checked {
        // Two small jumps without an input between them would be one large jump.
        self.tell_of_other_work()?;
        self.server.clock_error += seconds;
        if seconds.unsigned_abs() > SMALL_JUMP_MAX {
            self.invariants.known.lose_time();
        } else {
            self.invariants.known.skew += seconds.unsigned_abs() * SECOND;
        }
        self.tell_of_other_work()
    }

    fn change_node(&mut self, node: usize, trouble: Trouble, begins: bool) -> Checked {
        let host = &mut self.truth.hosts[node];
        let (had_process, had_agent, was_connected) =
            (host.has_process(), host.has_agent(), host.is_connected());
        let build = host.build();
        if begins {
            host.troubles.push(trouble);
        } else if let Some(place) = host.troubles.iter().position(|other| *other == trouble) {
            host.troubles.remove(place);
        }
        let is_harmless =
            matches!(trouble, Trouble::AgentDown | Trouble::Slow | Trouble::CutOff | Trouble::NoWayBack);
        self.invariants.is_disturbed |= !is_harmless;
        // The real agent is told of a second fix as of a restart.
        let is_restarted = host.build() != build || begins && trouble == Trouble::SecondFix;
        if had_process && (!host.has_process() || is_restarted) {
            (host.code, host.is_sick) = (Code::Absent, false);
            host.process += 1;
            host.version += 1;
            host.validator.iter_mut().for_each(|validator| validator.restart());
            if host.operation.take().is_some() {
                self.machines[node].agent.operated(false, self.truth.now);
            }
        }
        if had_agent && !host.has_agent() {
            self.machines[node].agent.restart();
            self.machines[node].assignment = None;
        }
        if begins && matches!(trouble, Trouble::Moved | Trouble::Vanished) {
            self.machines[node].agent = crate::agent::new(self.scenario, node);
            host.crashed = None;
        }
        if !was_connected && host.is_connected() {
            self.catch_up(node);
            self.truth.follow(node)?;
        }
        match trouble {
            Trouble::Retired | Trouble::Vanished => self.introduce(node),
            Trouble::OtherWork => self.tell_of_other_work(),
            _ => Ok(()),
        }
    }
}
