//! An activation that the server decides: what the patch is told, and where the node then stands.
//!
//! A node that has said `armed` has promised to stop at the point until it knows the outcome. So it never leaves by itself.

use suture_activation::{Request, Standing, State};
use suture_fleet_api::act::Terms;
use suture_patch::{Heeded, Told};
use suture_rollout::Unit;

use super::activation::is_off;
use super::arming::{Occasion, Round, library_terms};
use super::view::View;
use crate::settings::GroupSettings;

/// What the processes of a node are told.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Telling {
    /// The processes that the bundle concerns.
    pub pids: Vec<i32>,
    /// The ids of its payloads.
    pub ids: Vec<String>,
    /// The members that say where they are.
    pub members: Vec<GroupSettings>,
    /// What the point counts.
    pub unit: Unit,
    pub(super) request: Request,
}

impl Telling {
    /// The answer for the patch.
    pub fn told(&self) -> Told {
        match self.request {
            Request::Status(..) | Request::CallOff(_) => Told::NoPoint,
            Request::Arm(terms) => Told::Open(terms.at),
            Request::Commit(terms) => Told::Decided(terms.at),
        }
    }

    /// Where a member stands, whose `position` was read after the processes had `heeded`. Some may have ended.
    pub fn standing(&self, position: u64, heeded: &[Option<Heeded>]) -> Standing {
        let supported = !heeded.is_empty() && heeded.iter().all(|own| own.is_some_and(|own| own.is_on));
        let has_passed = |at| position > at || heeded.iter().flatten().any(|own| own.passed >= at);
        let (at, state) = match self.request {
            Request::Status(..) => (None, State::Unarmed),
            Request::CallOff(terms) => (Some(terms.at), State::CalledOff),
            Request::Arm(terms) => {
                (Some(terms.at), if has_passed(terms.at) { State::Unarmed } else { State::Armed })
            }
            Request::Commit(terms) => {
                (Some(terms.at), if position < terms.at { State::Committed } else { State::Active })
            }
        };
        Standing { position, supported, at, state }
    }
}

impl<'a> View<'a> {
    /// The point that the node must not pass with the old rule, until a call-off says so.
    pub(super) fn promised(self) -> Option<&'a Terms> {
        let arming = &self.assigned.arming;
        let open = arming.open.as_ref().filter(|open| !open.activation.decided_by.is_group())?;
        (arming.decided().is_some() || self.called_off().is_none()).then_some(open)
    }

    /// The point that the server says is off. Once it has named one, all earlier ones are off too.
    fn called_off(self) -> Option<u64> {
        Some(self.assigned.arming.offered.as_ref()?.point.filter(|point| is_off(point.progress))?.at)
    }

    /// The one request that the present state calls for, and the point that it arms. Dark patches are told too.
    pub(super) fn telling_round(self, occasion: Occasion) -> Option<(Round, Option<&'a Terms>)> {
        let arming = &self.assigned.arming;
        let activation = arming.activation()?;
        let terms = |at| library_terms(activation, at).ok();
        let is_open = |own: &&Terms| {
            let is_wanted = self.assigned.is_ordered_on() || arming.open.is_some();
            is_wanted && self.called_off().is_none() && arming.called_off.as_ref() != Some(own)
        };
        let point = arming.point().ok().map(|point| &point.terms).filter(is_open).or(self.promised());
        let (request, point) = match (arming.decided(), point) {
            (Some(at), _) => (Request::Commit(terms(at)?), point),
            (None, Some(point)) if !self.is_vetoed() => (Request::Arm(terms(point.at)?), Some(point)),
            _ => match arming.open.as_ref().map(|open| open.at).or(self.called_off()) {
                Some(at) => (Request::CallOff(terms(at)?), None),
                None => (terms(0).map(|any| Request::Status(any.feature, any.version, any.unit))?, None),
            },
        };
        // An agent that has lost its state must not release a patch that waits for the server's point.
        let is_unsure = matches!(request, Request::Status(..))
            && arming.offered.as_ref().is_some_and(|own| own.point.is_some());
        let told = self.concerned().filter(|_| !is_unsure);
        let processes =
            told.map(|(bundle, known)| (known.process.pid, bundle.state_in(&known.process))).collect();
        Some((Round { activation: activation.clone(), requests: vec![request], occasion, processes }, point))
    }

    pub(super) fn telling(self, round: &Round) -> Telling {
        let deltas = self.bundle().into_iter().flat_map(|bundle| &bundle.deltas);
        Telling {
            pids: round.processes.iter().map(|(pid, _)| *pid).collect(),
            ids: deltas.map(|delta| delta.part.id.clone()).collect(),
            members: self.programs().cloned().collect(),
            unit: round.activation.unit,
            request: round.requests[0],
        }
    }
}
