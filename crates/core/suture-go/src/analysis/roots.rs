//! Finds the parameters and variables from which a function reaches an object.

use std::collections::BTreeSet;

use super::Analysis;
use crate::arch::{Action, PASSED, Place};
use crate::link_map::Id;
use crate::names;

/// So many levels of callees may look the object up.
const CALLEES_MAX: u32 = 2;

impl Analysis<'_, '_> {
    /// The parameters that lead to the pointer that a step finds in a place. Adds such `variables`.
    pub(crate) fn roots(
        &self,
        function: Id,
        used: (usize, Place),
        variables: &mut BTreeSet<Id>,
    ) -> BTreeSet<Place> {
        self.roots_within(function, vec![used], variables, CALLEES_MAX)
    }

    fn roots_within(
        &self,
        function: Id,
        mut open: Vec<(usize, Place)>,
        variables: &mut BTreeSet<Id>,
        levels: u32,
    ) -> BTreeSet<Place> {
        let (body, mut parameters, mut seen) = (self.body(function), BTreeSet::new(), BTreeSet::new());
        while let Some((user, used)) = open.pop() {
            for (origin, place) in
                body.object_origins(user, used).into_iter().filter(|origin| seen.insert(*origin))
            {
                let Some(at) = origin else {
                    parameters.insert(place);
                    continue;
                };
                let (step, callee) = (&body.steps[at], body.callee(at));
                variables.extend(body.target(at).filter(|id| self.is_variable(*id)));
                if step.action != Action::Call {
                    let summand = step.reads.first().copied().filter(|_| step.lowers.is_some());
                    open.extend(step.pointer.map(|(base, _)| base).or(summand).map(|base| (at, base)));
                } else if let containers @ [_, ..] = &body.containers(at, place)[..] {
                    open.extend(containers);
                } else if let Some(id) = body
                    .target(at)
                    .filter(|id| levels > 0 && self.is_function(*id) && !names::is_standard(callee))
                {
                    let inner = self.body(id);
                    let returns =
                        (0..inner.steps.len()).filter(|at| inner.steps[*at].action == Action::Return);
                    let passed =
                        self.roots_within(id, returns.map(|at| (at, place)).collect(), variables, levels - 1);
                    open.extend(
                        passed.into_iter().filter(|place| PASSED.contains(place)).map(|place| (at, place)),
                    );
                }
            }
        }
        parameters
    }
}
