//! Knows the calls that yield an object which something else holds, such as a session in a map.

use super::{Body, channels};
use crate::arch::{Action, PASSED, Place};
use crate::names;

impl Body<'_> {
    /// The runtime writes a message into the frame. It also puts the pointers to the key and the value of a map there.
    pub(super) fn filled_slots(&self) -> Vec<(usize, Place)> {
        let slots =
            |at| self.elements(at).into_iter().filter_map(move |(_, slot)| Some((at, Place::Slot(slot?))));
        self.calls().flat_map(slots).collect()
    }

    /// The containers of a call, each with the slot that gets its element, unless that is a result.
    fn elements(&self, call: usize) -> Vec<(Place, Option<u64>)> {
        match self.callee(call) {
            // Any method of an interface may look its result up in its receiver.
            _ if self.is_indirect(call) => {
                self.steps[call].reads.iter().map(|place| (*place, None)).collect()
            }
            "runtime.mapiterinit" | "runtime.mapIterStart" => {
                let start =
                    self.origins(call, PASSED[2]).into_iter().find_map(|(from, _)| self.steps[from?].address);
                [0, 8].map(|offset| (PASSED[1], start.map(|start| start.wrapping_add(offset)))).into()
            }
            name if name.starts_with("runtime.mapaccess") => vec![(PASSED[1], None)],
            name if names::is_shared_map(name) => vec![(PASSED[0], None)],
            name if names::receives(name) => channels::received(self, call),
            _ => Vec::new(),
        }
    }

    /// The places of the containers from which a call may take the value that it leaves in `result`.
    pub(super) fn containers(&self, call: usize, result: Place) -> Vec<(usize, Place)> {
        let all = self
            .elements(call)
            .into_iter()
            .filter(|(_, slot)| slot.is_none_or(|slot| result == Place::Slot(slot)));
        all.map(|(container, _)| (call, container)).collect()
    }

    /// The container that calls a closure with its elements. The step `made` takes the address of the closure's code.
    pub(super) fn iterated(&self, made: usize) -> Vec<(usize, Place)> {
        let call = self.calls().find(|call| *call > made).into_iter();
        call.flat_map(|call| self.containers(call, PASSED[0])).collect()
    }

    /// The value that such a closure has at an offset, unless it is the address of a local variable.
    pub(super) fn captured(&self, made: usize, offset: u64) -> Option<(usize, Place)> {
        let mut writes = self.steps.iter().enumerate().skip(made).filter_map(|(at, step)| {
            match (&step.writes[..], step.pointer) {
                ([Place::Slot(slot)], _) => Some((at, None, *slot, *step.reads.first()?)),
                (_, Some((base, offset))) if step.action == Action::Store => {
                    Some((at, Some(self.origins(at, base)), offset, *step.reads.first()?))
                }
                _ => None,
            }
        });
        let (_, closure, start, _) = writes.find(
            |(at, .., value)| matches!(self.origins(*at, *value)[..], [(Some(origin), _)] if origin == made),
        )?;
        let (at, .., value) = writes
            .find(|(_, object, place, _)| *object == closure && *place == start.wrapping_add(offset))?;
        let is_local =
            self.origins(at, value).iter().all(|(origin, _)| origin.is_some_and(|at| self.allocates(at)));
        (!is_local).then_some((at, value))
    }
}
