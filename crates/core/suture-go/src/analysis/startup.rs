//! Tells the code that runs once from the code that serves.
//!
//! Startup code is reached from an initialiser, from `main.main` or from a `sync.Once`, by calls outside of serving loops.
//! A serving loop has no end, or waits for input.

use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;

use super::{Analysis, reach};
use crate::arch::{self, Action};
use crate::link_map::{Id, Kind};
use crate::names;

/// How the names of functions and of methods of interfaces begin that wait for an event.
const WAITS: [&str; 10] = [
    "runtime.selectgo",
    "runtime.chanrecv",
    "time.Sleep",
    "sync.(*Cond).Wait",
    "syscall.Accept",
    "syscall.EpollWait",
    "syscall.Recv",
    "internal/poll.(*FD).Accept",
    "Accept",
    "Recv",
];
/// Those that read. They don't wait if the input is a file.
const READS: [&str; 4] = ["Read", "syscall.read", "syscall.Read", "internal/poll.(*FD).Read"];
/// How many calls may lie between a loop and the function that waits.
const WAIT_DEPTH: usize = 4;
/// A function with more direct and indirect callers is taken to run both at startup and later.
const CALLERS_MAX: usize = 256;

/// The beginning of code that runs once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Root {
    Startup,
    /// A `sync.Once` in this function.
    Once(Id),
}

/// When a piece of code runs.
#[derive(Debug, Clone, Default)]
pub(crate) struct Runs {
    pub(crate) roots: Vec<Root>,
    /// Whether it can also run at any later time.
    pub(crate) later: bool,
}

impl Runs {
    pub(crate) fn only_once(&self) -> Option<Root> {
        self.roots.first().copied().filter(|_| !self.later)
    }
}

impl<'d> Analysis<'_, 'd> {
    pub(crate) fn runs_at(&self, (function, at): (Id, usize)) -> Runs {
        if self.serving(function).contains(&at) {
            Runs { roots: Vec::new(), later: true }
        } else {
            self.runs(function)
        }
    }

    pub(crate) fn runs(&self, function: Id) -> Runs {
        self.runs.borrow_mut().entry(function).or_insert_with(|| self.find_runs(function)).clone()
    }

    fn find_runs(&self, function: Id) -> Runs {
        let (mut runs, mut open, mut seen) =
            (Runs::default(), VecDeque::from([function]), BTreeSet::from([function]));
        // Loops are looked for only on the ways that lead to a root, since that needs decoding.
        let (mut calls, mut roots) = (Vec::new(), Vec::new());
        while let Some(id) = open.pop_front() {
            if seen.len() > CALLERS_MAX {
                return Runs { roots: vec![Root::Startup], later: true };
            }
            if self.is_root(id) {
                roots.push((id, Root::Startup));
                continue;
            }
            runs.later |= self.is_called_indirectly(id);
            for user in self.users(id).filter(|user| self.is_function(*user)) {
                for receiver in self.receivers(user, id) {
                    match receiver {
                        Some(name) if is_once(name) => roots.push((id, Root::Once(user))),
                        None | Some("runtime.newproc") => {
                            calls.push((user, id));
                            open.extend(seen.insert(user).then_some(user));
                        }
                        _ => runs.later = true,
                    }
                }
            }
        }
        let serves = std::cell::Cell::new(false);
        let callees = |caller: Id| {
            let is_early = |callee: &Id| {
                if names::is_init(self.name(caller)) {
                    return true;
                }
                let (body, serving) = (self.body(caller), self.serving(caller));
                serves.set(serves.get() || body.steps_with(*callee).any(|at| serving.contains(&at)));
                body.steps_with(*callee).any(|at| !serving.contains(&at))
            };
            calls
                .iter()
                .filter(|call| call.0 == caller)
                .map(|call| call.1)
                .filter(is_early)
                .collect::<Vec<_>>()
        };
        roots.retain(|(first, _)| reach([*first], usize::MAX, callees).contains(&function));
        Runs { roots: roots.into_iter().map(|(_, root)| root).collect(), later: runs.later || serves.get() }
    }

    /// Whether a function or its caller tests a flag and sets it, as a hand-written `sync.Once` does.
    pub(crate) fn is_guarded(&self, function: Id) -> bool {
        self.users(function).chain([function]).filter(|id| self.is_function(*id)).any(|id| {
            self.targets(id).filter(|flag| self.type_of(*flag) == "bool").any(|flag| {
                let body = self.body(id);
                let mut stores =
                    body.steps_with(flag).filter(|at| body.steps[*at].action == Action::Store).peekable();
                stores.peek().is_some() && stores.all(|at| body.steps[at].number == 1) && body.tests(flag)
            })
        })
    }

    /// A framework for commands calls the real main function through a value. It is known by the server that it starts.
    fn is_root(&self, function: Id) -> bool {
        let name = self.name(function);
        let is_server = |callee: &str| {
            let last = callee.rsplit('.').next().unwrap_or_default();
            last.starts_with("ListenAndServe") || callee.ends_with("(*Server).Serve")
        };
        name == "main.main"
            || names::is_init(name)
            || self.targets(function).any(|id| is_server(self.name(id)))
    }

    /// Whether a table, an interface or reflection may call a function.
    pub(crate) fn is_called_indirectly(&self, function: Id) -> bool {
        let kinds = || self.users(function).map(|user| self.program.symbol(user).kind);
        let is_asked_for = || {
            let name = self.name(function).rsplit('.').next().unwrap_or_default();
            let mut methods = self.program.map.interfaces.iter().flat_map(|interface| &interface.methods);
            methods.any(|(method, _, callers)| *method == name && !callers.is_empty())
        };
        kinds().any(|kind| !matches!(kind, Kind::Function | Kind::Type))
            || kinds().any(|kind| kind == Kind::Type) && is_asked_for()
            || kinds().all(|kind| kind == Kind::Type) && !self.program.is_wrapper(function)
    }

    /// For each reference of `user` to a function: `None` for a call, or else the next function that it names, which gets the value.
    pub(crate) fn receivers(&self, user: Id, function: Id) -> Vec<Option<&'d str>> {
        let (program, symbol) = (self.program, self.program.symbol(user));
        let is_receiver = |id: &Id| {
            let name = self.name(*id);
            self.is_function(*id)
                && !["gcWriteBarrier", "runtime.newobject", "runtime.mallocgc", "runtime.wb"]
                    .iter()
                    .any(|part| name.contains(part))
        };
        let all = symbol.references.iter().enumerate();
        all.filter(|(_, reference)| {
            reference.field().is_some() && program.behind_value(reference.target) == function
        })
        .map(|(index, reference)| {
            let mut later =
                symbol.references[index + 1..].iter().map(|next| program.behind_value(next.target));
            let is_call = arch::is_call(program.bytes(symbol), reference.offset as usize);
            (!is_call).then(|| later.find(is_receiver).map_or("", |id| self.name(id)))
        })
        .collect()
    }

    /// Whether a `go` statement names a function, which the compiler may have wrapped.
    pub(crate) fn is_goroutine(&self, function: Id) -> bool {
        *self.goroutines.borrow_mut().entry(function).or_insert_with(|| self.is_started(function))
    }

    fn is_started(&self, function: Id) -> bool {
        let wrappers = self.users(function).filter(|user| names::is_numbered_function(self.name(*user)));
        wrappers
            .chain([function])
            .any(|id| self.users(id).any(|user| self.receivers(user, id).contains(&Some("runtime.newproc"))))
    }

    /// The steps in the serving loops of a function.
    pub(crate) fn serving(&self, function: Id) -> Rc<BTreeSet<usize>> {
        let mut known = self.serving.borrow_mut();
        Rc::clone(
            known
                .entry(function)
                .or_insert_with(|| Rc::new(self.find_serving(function, self.body(function).loops()))),
        )
    }

    /// Whether any of these calls waits for input.
    pub(crate) fn waits(&self, function: Id, calls: &[usize]) -> bool {
        let body = self.body(function);
        let opens_file = |id: Id| {
            self.targets(id)
                .any(|callee| ["os.Open", "os.OpenFile", "os.ReadFile"].contains(&self.name(callee)))
        };
        let reads_file = self.name(function) != "main.main" && opens_file(function);
        let waits = |name: &str| {
            WAITS.iter().chain(READS.iter().filter(|_| !reads_file)).any(|start| name.starts_with(start))
        };
        let waits_in_method = |id: Id| self.methods_called_by(id).iter().any(|name| waits(name));
        let callees = |id: Id| {
            let is_followed = !names::is_runtime(self.name(id)) && !opens_file(id);
            self.targets(id).filter(move |callee| is_followed && self.is_function(*callee))
        };
        calls.iter().any(|at| body.target(*at).is_none()) && waits_in_method(function)
            || reach(calls.iter().filter_map(|at| body.target(*at)), WAIT_DEPTH, callees)
                .into_iter()
                .any(|id| waits(self.name(id)) || waits_in_method(id))
    }

    pub(super) fn find_serving(&self, function: Id, loops: Vec<BTreeSet<usize>>) -> BTreeSet<usize> {
        let body = self.body(function);
        let is_serving = |steps: &BTreeSet<usize>| {
            let calls: Vec<_> = body.calls().filter(|at| steps.contains(at)).collect();
            let returns =
                |first: &usize| body.after(*first).iter().any(|at| body.steps[*at].action == Action::Return);
            let leaves = || {
                let mut exits = steps.iter().flat_map(|at| &body.next[*at]).filter(|to| !steps.contains(to));
                exits.any(|exit| {
                    body.after(*exit).iter().any(|at| {
                        !names::is_runtime(body.callee(*at)) && body.steps[*at].action == Action::Call
                    })
                })
            };
            !steps.first().is_some_and(returns) && !leaves()
                || !calls.is_empty() && self.waits(function, &calls)
        };
        loops.into_iter().filter(is_serving).flatten().collect()
    }
}

/// `sync.OnceValue` and its kin are inlined, and leave closures with their names.
fn is_once(name: &str) -> bool {
    name.starts_with("sync.(*Once).") || name.contains(".OnceValue") || name.contains(".OnceFunc")
}
