//! Tells the code that runs once from the code that serves.
//!
//! Startup code is reached from an initialiser, the entry or a function that runs once, by calls outside of serving loops.
//! A serving loop has no end, or waits for input.

use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;

use crate::{Action, Effect, Id, Program, Root, Runs, Site, reach};

/// How many calls may lie between a loop and the function that waits.
const WAIT_DEPTH: usize = 4;
/// A function with more direct and indirect callers is taken to run both at startup and later.
const CALLERS_MAX: usize = 256;

impl<'d, P: Program<'d>> Phases<'d> for P {}

/// When the code of a program runs.
pub trait Phases<'d>: Program<'d> {
    /// When a step does.
    fn runs_at(&self, (function, at): Site) -> Runs {
        if self.serving(function).contains(&at) {
            Runs { roots: Vec::new(), later: true }
        } else {
            self.runs(function)
        }
    }

    /// When a function does.
    fn runs(&self, function: Id) -> Runs {
        self.memo().runs.borrow_mut().entry(function).or_insert_with(|| find_runs(self, function)).clone()
    }

    /// Whether a function or its caller tests a flag and sets it, so that it runs once.
    fn is_guarded(&self, function: Id) -> bool {
        self.using(function).chain([function]).any(|id| {
            self.targets(id).filter(|flag| self.type_of(*flag) == "bool").any(|flag| {
                let body = self.body(id);
                let mut stores = body.steps_with(flag).filter(|at| body.is(*at, Action::Store)).peekable();
                stores.peek().is_some() && stores.all(|at| body.steps[at].number == 1) && body.tests(flag)
            })
        })
    }

    /// Whether a thread begins with a function, which the compiler may have wrapped.
    fn is_thread(&self, function: Id) -> bool {
        let starts = |name: &&str| self.models().has(Effect::Starts, name);
        let is_started =
            |id| self.users(id).any(|user| self.receivers(user, id).iter().flatten().any(starts));
        let find =
            || self.users(function).filter(|user| self.is_closure(*user)).chain([function]).any(is_started);
        *self.memo().threads.borrow_mut().entry(function).or_insert_with(find)
    }

    /// The steps in the serving loops of a function.
    fn serving(&self, function: Id) -> Rc<BTreeSet<usize>> {
        let find =
            || self.body(function).loops().into_iter().filter(|all| self.serves(function, all)).flatten();
        Rc::clone(
            self.memo().serving.borrow_mut().entry(function).or_insert_with(|| Rc::new(find().collect())),
        )
    }

    /// Those, if a step is among them, and otherwise the steps in its other loops that call anything.
    fn rounds(&self, (function, at): Site) -> Rc<BTreeSet<usize>> {
        let (body, serving) = (self.body(function), self.serving(function));
        let may_wait =
            |all: &BTreeSet<usize>| all.iter().any(|at| body.is(*at, Action::Call) && !serving.contains(at));
        let find = || Rc::new(body.loops().into_iter().filter(may_wait).flatten().collect());
        if serving.contains(&at) {
            serving
        } else {
            Rc::clone(self.memo().repeated.borrow_mut().entry(function).or_insert_with(find))
        }
    }

    /// Whether a loop with these steps is a serving one.
    fn serves(&self, function: Id, steps: &BTreeSet<usize>) -> bool {
        let body = self.body(function);
        let calls: Vec<_> = body.all(Action::Call).filter(|at| steps.contains(at)).collect();
        let ends = |at: &usize| match body.steps[*at].action {
            Action::Call => !steps.contains(at) && body.target(*at).is_none_or(|id| !self.is_runtime(id)),
            action => action == Action::Return,
        };
        !steps.first().is_some_and(|first| body.after(*first, |_, _| true).iter().any(ends))
            || !calls.is_empty() && self.waits(function, &calls)
    }

    /// Whether any of these calls waits for input.
    fn waits(&self, function: Id, calls: &[usize]) -> bool {
        let (body, models) = (self.body(function), self.models());
        let opens_file = |id: Id| self.targets(id).any(|callee| self.has(callee, Effect::OpensFile));
        let reads_file = !self.has(function, Effect::Main) && opens_file(function);
        let waits =
            |name: &str| models.has(Effect::Waits, name) || !reads_file && models.has(Effect::Reads, name);
        let waits_in_method = |id: Id| self.methods_called_by(id).iter().any(|name| waits(name));
        let callees = |id: Id| {
            let is_followed = !self.is_runtime(id) && !opens_file(id);
            self.targets(id).filter(move |callee| is_followed && self.is_function(*callee))
        };
        calls.iter().any(|at| body.target(*at).is_none()) && waits_in_method(function)
            || reach(calls.iter().filter_map(|at| body.target(*at)), WAIT_DEPTH, callees)
                .into_iter()
                .any(|id| waits(self.name(id)) || waits_in_method(id))
    }
}

fn find_runs<'d>(program: &impl Program<'d>, function: Id) -> Runs {
    let (mut later, mut open, mut seen) = (false, VecDeque::from([function]), BTreeSet::from([function]));
    // Loops are looked for only on the ways that lead to a root, since that needs decoding.
    let (mut calls, mut roots) = (Vec::new(), Vec::new());
    while let Some(id) = open.pop_front() {
        if seen.len() > CALLERS_MAX {
            return Runs { roots: vec![Root::Startup], later: true };
        }
        // A framework for commands calls the real main function through a value. It is known by the server that it starts.
        let serves = || program.targets(id).any(|callee| program.has(callee, Effect::Serves));
        if program.has(id, Effect::Main) || program.is_initialiser(id) || serves() {
            roots.push((id, Root::Startup));
            continue;
        }
        later |= program.is_called_indirectly(id);
        for user in program.using(id) {
            for receiver in program.receivers(user, id) {
                match receiver {
                    Some(name) if program.models().has(Effect::RunsOnce, name) => {
                        roots.push((id, Root::Once(user)));
                    }
                    Some(name) if !program.models().has(Effect::Starts, name) => later = true,
                    _ => {
                        calls.push((user, id));
                        open.extend(seen.insert(user).then_some(user));
                    }
                }
            }
        }
    }
    let mut callees = |caller: Id| {
        let mut all: Vec<_> = calls.iter().filter(|call| call.0 == caller).map(|call| call.1).collect();
        if !all.is_empty() && !program.is_initialiser(caller) {
            let (body, serving) = (program.body(caller), program.serving(caller));
            later |= all.iter().any(|callee| body.steps_with(*callee).any(|at| serving.contains(&at)));
            all.retain(|callee| body.steps_with(*callee).any(|at| !serving.contains(&at)));
        }
        all
    };
    roots.retain(|(first, _)| reach([*first], usize::MAX, &mut callees).contains(&function));
    Runs { roots: roots.into_iter().map(|(_, root)| root).collect(), later }
}
