//! Proves that a function value doesn't outlive the call that takes it. Any doubt counts against that.

use rustc_hash::FxHashSet;
use suture_flow::{Action, CLOSURE, Place, Program as _};

use super::dispatch::calls_value;
use super::{Analysis, passing};
use crate::link_map::Id;
use crate::names;

impl Analysis<'_, '_> {
    /// Whether all code that takes the value of a function only calls it, or passes it to functions that do the same.
    pub(crate) fn is_only_passed_down(&self, function: Id) -> bool {
        let (mut open, mut seen) = (Vec::new(), FxHashSet::default());
        for (user, at) in self.sites(function) {
            let step = &self.body(user).steps[at];
            match step.action {
                Action::Call => {}
                Action::Compute => open.extend(step.writes.iter().map(|place| (user, Some(at), *place))),
                _ => return false,
            }
        }
        while let Some(value @ (user, origin, place)) = open.pop() {
            if !seen.insert(value) {
                continue;
            }
            let (body, mut arguments) = (self.body(user), Vec::new());
            for (at, place) in body.possible_uses((origin, place)) {
                match (body.steps[at].action, body.target(at)) {
                    (Action::Load | Action::Compare, _) => {}
                    (Action::Call, None)
                        if calls_value(&body, at) && body.origins(at, CLOSURE) == [(origin, value.2)] => {}
                    (Action::Call, Some(callee)) if self.takes_function(callee, place) => {
                        arguments.push(place);
                        open.push((callee, None, self.body(callee).inside(place)));
                    }
                    _ => return false,
                }
            }
            // Any other slot may be a part of an object whose address is passed on.
            let is_private = |place: Place| {
                let Place::Slot(offset) = place else { return true };
                arguments.contains(&place)
                    || offset >= body.frame_size && body.steps.iter().all(|step| step.address != Some(offset))
            };
            // The results of an inlined function are unknown, and may hold the value.
            if self.program.facts.is_inlined(self.program.symbol(user).address)
                || !body.places((origin, place)).all(is_private)
            {
                return false;
            }
        }
        self.users(function).all(|user| self.is_function(user))
    }

    fn takes_function(&self, callee: Id, argument: Place) -> bool {
        let symbol = self.program.symbol(callee);
        !names::is_runtime(symbol.name)
            && !symbol.is_abi0
            && passing::typed(self.program, callee, false)
                .iter()
                .any(|(place, kind)| *place == argument && kind.starts_with("func("))
    }
}
