//! Answers questions about the code of one build: when it runs, what it computes, and where its values go.
//!
//! Only the functions near a change are decoded, each once.

mod body;
mod callbacks;
mod channels;
mod containers;
mod dispatch;
mod fields;
mod formulas;
mod lifetime;
mod loans;
mod outputs;
mod passing;
mod roots;
mod startup;
mod test_hooks;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use rustc_hash::FxHashMap;

use crate::arch::{Action, Place};
use crate::link_map::{Id, Kind};
use crate::names;
use crate::program::Program;
pub(crate) use body::{Body, Link};
pub(crate) use fields::Field;
pub(crate) use formulas::Function;
pub(crate) use lifetime::{Change, Keeper, Search, is_parser, is_plain};
pub(crate) use outputs::{Input, Output, Sink, is_barrier_buffer};
pub(crate) use startup::Root;

pub(crate) struct Analysis<'p, 'd> {
    pub(crate) program: &'p Program<'p, 'd>,
    bodies: RefCell<FxHashMap<Id, Rc<Body<'d>>>>,
    serving: RefCell<FxHashMap<Id, Rc<BTreeSet<usize>>>>,
    /// The methods that each function calls through interfaces.
    methods: FxHashMap<Id, Vec<&'d str>>,
    runs: RefCell<FxHashMap<Id, startup::Runs>>,
    goroutines: RefCell<FxHashMap<Id, bool>>,
    dispatch: dispatch::Dispatch<'d>,
    /// The functions whose values a search has not followed to their end, each with the first reason.
    pub(crate) unfinished: RefCell<BTreeMap<&'d str, String>>,
}

impl<'p, 'd> Analysis<'p, 'd> {
    pub(crate) fn new(program: &'p Program<'p, 'd>) -> Self {
        let mut methods = FxHashMap::<_, Vec<_>>::default();
        for (name, _, callers) in program.map.interfaces.iter().flat_map(|interface| &interface.methods) {
            for caller in callers {
                methods.entry(*caller).or_default().push(*name);
            }
        }
        Self {
            program,
            bodies: RefCell::default(),
            serving: RefCell::default(),
            methods,
            runs: RefCell::default(),
            goroutines: RefCell::default(),
            dispatch: dispatch::Dispatch::default(),
            unfinished: RefCell::default(),
        }
    }

    /// Analyses other code in place of a function's own.
    pub(crate) fn substitute(&mut self, function: Id, body: Body<'d>) {
        self.bodies.get_mut().insert(function, Rc::new(body));
    }

    pub(crate) fn name(&self, id: Id) -> &'d str {
        self.program.symbol(id).name
    }

    pub(crate) fn is_function(&self, id: Id) -> bool {
        self.program.symbol(id).kind == Kind::Function
    }

    /// Whether a symbol is a variable that the source declares outside the runtime.
    pub(crate) fn is_variable(&self, id: Id) -> bool {
        let symbol = self.program.symbol(id);
        symbol.kind == Kind::Variable
            && symbol.is_named
            && !names::is_runtime(symbol.name)
            && !names::is_init_task(symbol.name)
    }

    pub(crate) fn type_of(&self, variable: Id) -> &'p str {
        self.program.facts.variables.get(self.name(variable)).map_or("", String::as_str)
    }

    pub(crate) fn body(&self, function: Id) -> Rc<Body<'d>> {
        let mut bodies = self.bodies.borrow_mut();
        Rc::clone(bodies.entry(function).or_insert_with(|| Rc::new(Body::read(self.program, function))))
    }

    /// The places of the parameters or the results of a function that take one register.
    pub(crate) fn words(&self, function: Id, is_result: bool) -> impl Iterator<Item = Place> {
        let all = passing::typed(self.program, function, is_result).into_iter();
        all.filter(|(_, kind)| self.program.facts.registers(kind) == Some([1, 0])).map(|(place, _)| place)
    }

    pub(crate) fn methods_called_by(&self, function: Id) -> &[&'d str] {
        self.methods.get(&function).map_or(&[], Vec::as_slice)
    }

    /// The symbols that a function or data refers to. The value of a function stands for that function.
    pub(crate) fn targets(&self, id: Id) -> impl Iterator<Item = Id> {
        let references =
            self.program.symbol(id).references.iter().filter(|reference| reference.field().is_some());
        references
            .map(|reference| self.program.behind_value(reference.target))
            .filter(move |target| *target != id)
    }

    /// The reverse of [`Self::targets`].
    pub(crate) fn users(&self, id: Id) -> impl Iterator<Item = Id> {
        let direct = self.program.users(id).iter();
        let all = direct.flat_map(|user| {
            let is_value = names::is_function_value(self.name(*user));
            if is_value { self.program.users(*user) } else { std::slice::from_ref(user) }
        });
        all.copied()
    }

    /// Each function that refers to a symbol, with the step that does.
    pub(crate) fn sites(&self, id: Id) -> Vec<(Id, usize)> {
        let mut sites = Vec::new();
        for user in self.users(id).filter(|user| self.is_function(*user)) {
            sites.extend(self.body(user).steps_with(id).map(|at| (user, at)));
        }
        sites
    }

    /// Whether a step that refers to a variable may change it, or the object that it points to.
    pub(crate) fn modifies(&self, (function, at): (Id, usize)) -> bool {
        const WRITERS: [&str; 4] = ["runtime.mapassign", "runtime.mapdelete", "runtime.chan", "sync"];
        let body = self.body(function);
        let step = &body.steps[at];
        let is_address = step.action == Action::Compute;
        let is_write = |action| matches!(action, Action::Store | Action::Update);
        is_write(step.action)
            || step.writes.iter().flat_map(|place| body.uses(Some(at), *place)).any(|(user, place)| {
                let (step, callee) = (&body.steps[user], body.callee(user));
                let is_method = callee.contains(".(*") && !names::is_standard(callee);
                is_write(step.action) && (is_address || step.pointer.is_some_and(|(base, _)| base == place))
                    || WRITERS.iter().any(|start| callee.starts_with(start))
                    || is_method && step.reads.first() == Some(&place)
                    || is_address && step.action == Action::Call && !names::is_runtime(callee)
            })
    }
}

/// The nodes within `depth` edges of the first ones, which are included.
pub(crate) fn reach<T: Copy + Ord, I: IntoIterator<Item = T>>(
    first: impl IntoIterator<Item = T>,
    depth: usize,
    next: impl Fn(T) -> I,
) -> BTreeSet<T> {
    let mut found: BTreeSet<T> = first.into_iter().collect();
    let mut level: Vec<T> = found.iter().copied().collect();
    for _ in 0..depth {
        level = level.into_iter().flat_map(&next).filter(|node| found.insert(*node)).collect();
        if level.is_empty() {
            break;
        }
    }
    found
}
