//! The agent of a machine, as the world sees it.

mod model;
mod real;

use suture_rollout::{Order, Point, Report};

use crate::host::{Code, Host};
use crate::scenario::{Millis, Role, Scenario};

/// What the server wants of a node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Assignment {
    pub(crate) order: Order,
    pub(crate) point: Option<Point>,
}

pub(crate) trait Agent {
    /// Takes a message, which may be late or doubled.
    fn take(&mut self, assignment: Assignment);

    /// Looks at the machine and talks to its program. Returns an operation to begin.
    fn work(&mut self, host: &mut Host, now: Millis) -> Option<Code>;

    /// Learns that its operation has ended.
    fn operated(&mut self, has_succeeded: bool, now: Millis);

    /// Forgets all that it has not stored.
    fn restart(&mut self);

    /// The state of the patch. The world adds the sequence and the groups.
    fn report(&self, host: &Host) -> Option<Report>;
}

pub(crate) fn new<'a>(scenario: &'a Scenario, node: usize) -> Box<dyn Agent + 'a> {
    if scenario.has_real_agents && scenario.roles[node] == Role::Target {
        Box::new(real::Real::new(scenario))
    } else {
        Box::new(model::Model::new(scenario, node))
    }
}
