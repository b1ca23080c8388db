//! Finds the code that runs only if a test has set a hook, and so has never run in a process.

use std::collections::BTreeSet;

use suture_flow::{Action, Operator, Place, Program as _, reach};

use super::Analysis;
use crate::link_map::Id;
use crate::names;

/// By Go's convention, only the tests of its own package set such a variable or field.
fn is_hook(name: &str) -> bool {
    name.starts_with(char::is_lowercase) && name.to_ascii_lowercase().contains("testhook")
}

impl Analysis<'_, '_> {
    /// The steps of a function that can run while all test hooks are nil.
    pub(crate) fn outside_tests(&self, function: Id) -> BTreeSet<usize> {
        let body = self.body(function);
        let is_nil = |(test, _): &(Option<usize>, Place)| {
            test.is_some_and(|test| {
                let step = &body.steps[test];
                let mut loads = step.reads.iter().flat_map(|place| body.origins(test, *place));
                (step.action, step.number) == (Action::Compare, 0)
                    && (step.pointer.is_none() && body.steps[test].symbol.is_none() && !step.reads.is_empty()
                        || self.reads_unset_hook(function, test))
                    && loads.all(|(load, _)| {
                        load.is_some_and(|load| {
                            body.is(load, Action::Load) && self.reads_unset_hook(function, load)
                        })
                    })
            })
        };
        reach((!body.steps.is_empty()).then_some(0), usize::MAX, |at| {
            match (body.steps[at].operator, &body.next[at][..]) {
                (Some(test @ (Operator::IfEqual | Operator::IfUnequal)), ways @ [_, _])
                    if body.origins(at, Place::Flags).iter().all(is_nil) =>
                {
                    vec![ways[usize::from(test == Operator::IfEqual)]]
                }
                (_, ways) => ways.to_vec(),
            }
        })
    }

    fn reads_unset_hook(&self, function: Id, at: usize) -> bool {
        if let Some((variable, name)) = self.body(function).steps[at].symbol {
            let is_read = |(user, at): (Id, usize)| {
                matches!(self.body(user).steps[at].action, Action::Load | Action::Compare)
            };
            return is_hook(name.rsplit('.').next().unwrap_or_default())
                && self.program.bytes(self.program.symbol(variable)).is_empty()
                && self.sites(variable).into_iter().all(is_read);
        }
        self.field(function, at).filter(|field| is_hook(field.name)).is_some_and(|field| {
            let offset = self.body(function).steps[at].offset();
            !self.functions_of(names::package(field.owner)).iter().any(|user| {
                self.body(*user).steps.iter().enumerate().any(|(at, step)| {
                    step.action == Action::Store
                        && step.offset() == offset
                        && self.field(*user, at) == Some(field)
                })
            })
        })
    }
}
