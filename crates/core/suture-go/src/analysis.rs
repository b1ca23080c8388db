//! Describes one build to [`suture_flow`], and the values of its functions to the comparison.
//!
//! Only the functions near a change are lifted, each once.

mod callbacks;
mod channels;
mod dispatch;
mod fields;
mod lift;
mod outputs;
mod passing;
mod starts;
mod test_hooks;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use rustc_hash::FxHashMap;
use suture_change::paths::nearest;
use suture_diff::formulas::fingerprint;
use suture_flow::{Action, Body, Effect, Memo, Models, Place, Program as Flow, Received, Shape, Site};

use crate::arch::{self, Function};
use crate::link_map::{Id, Kind};
use crate::names;
use crate::program::Program;
pub(crate) use dispatch::table_load;
pub(crate) use fields::Field;
pub(crate) use lift::{Lifted, Link};
pub(crate) use outputs::{Input, Output, Sink, is_barrier_buffer};

pub(crate) struct Analysis<'p, 'd> {
    pub(crate) program: &'p Program<'p, 'd>,
    bodies: RefCell<FxHashMap<Id, Lifted<'d>>>,
    /// The methods that each function calls through interfaces.
    methods: FxHashMap<Id, Vec<&'d str>>,
    dispatch: dispatch::Dispatch<'d>,
    memo: Memo,
}

impl<'p, 'd> Analysis<'p, 'd> {
    pub(crate) fn new(program: &'p Program<'p, 'd>) -> Self {
        let mut methods = FxHashMap::<_, Vec<_>>::default();
        for (name, _, callers) in program.map.interfaces.iter().flat_map(|interface| &interface.methods) {
            for caller in callers {
                methods.entry(*caller).or_default().push(*name);
            }
        }
        let (bodies, dispatch, memo) = Default::default();
        Self { program, bodies, methods, dispatch, memo }
    }

    /// Analyses other code in place of a function's own.
    pub(crate) fn substitute(&mut self, function: Id, code: &[u8], links: &[Link]) {
        self.bodies.get_mut().insert(function, lift::lift(self.program, function, code, links));
    }

    pub(crate) fn lifted(&self, function: Id) -> Lifted<'d> {
        let read = || {
            let symbol = self.program.symbol(function);
            let fields = symbol.references.iter().filter(|reference| reference.field().is_some());
            let links: Vec<_> = fields.map(|own| (own.offset as usize, own.target, own.addend)).collect();
            lift::lift(self.program, function, self.program.bytes(symbol), &links)
        };
        self.bodies.borrow_mut().entry(function).or_insert_with(read).clone()
    }

    /// A function, for [`suture_diff::formulas`].
    pub(crate) fn code(&self, function: Id) -> Function<'_, 'd> {
        let (body, decoded) = self.lifted(function);
        Function::new(body.clone(), &decoded.clone(), move |at| {
            if body.is_indirect(at) {
                return table_load(&body, at).map(|(.., offset)| offset as u32);
            }
            // The name of an allocator depends on the size.
            let symbol = self.program.symbol(body.target(at).filter(|_| !body.does(at, Effect::Allocates))?);
            let start = if symbol.is_named || symbol.kind == Kind::Function {
                fingerprint(names::stem(symbol.name))
            } else {
                fingerprint(symbol.references.is_empty().then(|| self.program.bytes(symbol)))
            };
            Some(start.wrapping_add(decoded[at].offset as u32))
        })
    }

    fn declared_type(&self, variable: Id) -> &'p str {
        self.program.facts.variables.get(self.name(variable)).map_or("", String::as_str)
    }

    /// The places of the parameters or the results of a function that take one register.
    pub(crate) fn words(&self, function: Id, is_result: bool) -> impl Iterator<Item = Place> {
        let all = passing::typed(self.program, function, is_result).into_iter();
        all.filter(|(_, kind)| self.program.facts.registers(kind) == Some([1, 0])).map(|(place, _)| place)
    }

    /// Whether a step that refers to a variable may change it, or the object that it points to.
    pub(crate) fn modifies(&self, (function, at): Site) -> bool {
        const WRITERS: [&str; 4] = ["runtime.mapassign", "runtime.mapdelete", "runtime.chan", "sync"];
        let body = self.body(function);
        let is_address = body.is(at, Action::Compute);
        let is_write = |at| body.is(at, Action::Store) || body.is(at, Action::Update);
        is_write(at)
            || body.users(at).any(|(user, place)| {
                let (step, callee) = (&body.steps[user], body.callee(user));
                let is_method = callee.contains(".(*") && !names::is_standard(callee);
                is_write(user) && (is_address || step.base() == Some(place))
                    || WRITERS.iter().any(|start| callee.starts_with(start))
                    || is_method && step.reads.first() == Some(&place)
                    || is_address && step.action == Action::Call && !names::is_runtime(callee)
            })
    }
}

impl<'d> Flow<'d> for Analysis<'_, 'd> {
    fn memo(&self) -> &Memo {
        &self.memo
    }

    fn models(&self) -> &'d Models {
        &lift::MODELS
    }

    fn name(&self, id: Id) -> &'d str {
        self.program.symbol(id).name
    }

    fn package(&self, id: Id) -> &'d str {
        names::package(self.name(id))
    }

    fn type_of(&self, variable: Id) -> &str {
        self.declared_type(variable)
    }

    fn is_function(&self, id: Id) -> bool {
        self.program.symbol(id).kind == Kind::Function
    }

    fn is_variable(&self, id: Id) -> bool {
        let symbol = self.program.symbol(id);
        symbol.kind == Kind::Variable
            && symbol.is_named
            && !self.is_runtime(id)
            && !names::is_init_task(symbol.name)
    }

    fn is_library(&self, id: Id) -> bool {
        names::is_standard(self.name(id))
    }

    fn is_runtime(&self, id: Id) -> bool {
        names::is_runtime(self.name(id))
    }

    fn is_closure(&self, id: Id) -> bool {
        names::is_numbered_function(self.name(id))
    }

    fn is_initialiser(&self, id: Id) -> bool {
        names::is_init(self.name(id))
    }

    /// The verdict of a partial twin already says that the other callers of its roots are unknown.
    fn is_open_constructor(&self, id: Id) -> bool {
        names::is_constructor(self.name(id))
            && (self.is_called_indirectly(id) && !self.program.roots.contains(&id)
                || self.users(id).any(|user| self.takes(user, id)))
    }

    fn is_called_indirectly(&self, function: Id) -> bool {
        let kinds = || self.users(function).map(|user| self.program.symbol(user).kind);
        let name = self.name(function).rsplit('.').next().unwrap_or_default();
        kinds().any(|kind| !matches!(kind, Kind::Function | Kind::Type))
            || kinds().any(|kind| kind == Kind::Type)
                && self.interface_methods().any(|method| method.2 == name)
            || kinds().all(|kind| kind == Kind::Type) && !self.program.is_wrapper(function)
    }

    fn body(&self, function: Id) -> Rc<Body<'d>> {
        self.lifted(function).0
    }

    fn signature(&self, function: Id, is_result: bool) -> Vec<(Place, Shape)> {
        let shape = |kind: &str| match kind.trim_end_matches(char::is_numeric) {
            "string" => Shape::Text,
            _ if kind.starts_with("[]") => Shape::Slice,
            "" | "error" | "bool" | "int" | "uint" | "uintptr" | "float" | "time.Duration" => Shape::Status,
            _ => Shape::Other,
        };
        passing::typed(self.program, function, is_result)
            .into_iter()
            .map(|(place, kind)| (place, shape(kind)))
            .collect()
    }

    /// The value of a function stands for that function.
    fn targets(&self, id: Id) -> impl Iterator<Item = Id> {
        let references =
            self.program.symbol(id).references.iter().filter(|reference| reference.field().is_some());
        references
            .map(|reference| self.program.behind_value(reference.target))
            .filter(move |target| *target != id)
    }

    fn users(&self, id: Id) -> impl Iterator<Item = Id> {
        let all = self.program.users(id).iter().flat_map(|user| {
            let is_value = names::is_function_value(self.name(*user));
            if is_value { self.program.users(*user) } else { std::slice::from_ref(user) }
        });
        all.copied()
    }

    /// The next function that `user` names is taken to get the value.
    fn receivers(&self, user: Id, function: Id) -> Vec<Option<&'d str>> {
        const HELPERS: [&str; 4] = ["gcWriteBarrier", "runtime.newobject", "runtime.mallocgc", "runtime.wb"];
        let (program, symbol) = (self.program, self.program.symbol(user));
        let is_receiver =
            |id: &Id| self.is_function(*id) && !HELPERS.iter().any(|part| self.name(*id).contains(part));
        // The compiler may put the call that gets a value before the code that makes it.
        let receiver = |offset: usize| {
            let body = self.is_function(user).then(|| self.body(user))?;
            let next = |at: usize| body.next[at].clone();
            let first = body.steps_with(function).find(|at| body.steps[*at].bytes.contains(&offset))?;
            let at = nearest(next(first), |at| body.target(at).is_some_and(|id| is_receiver(&id)), next)?;
            Some(self.name(body.target(at)?))
        };
        let own = symbol
            .references
            .iter()
            .filter(|own| own.field().is_some() && program.behind_value(own.target) == function);
        let offsets = own.map(|own| own.offset as usize);
        offsets
            .map(|at| (!arch::is_call(program.bytes(symbol), at)).then(|| receiver(at).unwrap_or("")))
            .collect()
    }

    fn methods_called_by(&self, function: Id) -> &[&'d str] {
        self.methods.get(&function).map_or(&[], Vec::as_slice)
    }

    fn callees(&self, site: Site) -> Vec<Id> {
        self.dispatch.callees.borrow_mut().entry(site).or_insert_with(|| self.find_callees(site)).clone()
    }

    fn value_calls(&self, function: Id, has_fields: bool) -> Rc<BTreeSet<Site>> {
        let find = || Rc::new(self.find_value_calls(function, has_fields));
        Rc::clone(self.dispatch.value_calls.borrow_mut().entry((function, has_fields)).or_insert_with(find))
    }

    fn method_calls(&self, function: Id) -> Vec<Site> {
        [self.interface_calls(function), self.reflected_calls(function)].concat()
    }

    fn deliveries(&self, (function, call): Site, place: Place) -> Vec<Received> {
        self.receivers_of(function, call, place)
    }
}
