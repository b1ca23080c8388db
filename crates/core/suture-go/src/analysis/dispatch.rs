//! Matches the calls through interfaces and function values with the functions that they reach.
//!
//! Unnamed interfaces and those of the standard library would lead everywhere, so they only connect nearby code.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;

use rustc_hash::{FxHashMap, FxHashSet};
use suture_flow::{Action, Body, CLOSURE, Effect, Origin, PASSED, Place, Program as _, Site, reach};

use super::Analysis;
use super::fields::{Field, Holder};
use crate::arch;
use crate::descriptor::{Descriptor, ITAB_METHODS, Method};
use crate::link_map::{Id, Interface, Kind};
use crate::names;

type Sites = Rc<BTreeSet<Site>>;
type CalledValues = Rc<[(usize, Origin)]>;
/// The calls through the fields with one owner and name.
type FieldCalls = FxHashMap<[String; 2], Vec<Site>>;
/// The method with one name, for each type that has it.
type Methods<'d> = FxHashMap<Id, Method<'d>>;

/// The tables that most comparisons never need.
#[derive(Default)]
pub(super) struct Dispatch<'d> {
    /// The itabs of each interface.
    itabs: OnceCell<FxHashMap<&'d str, Vec<Id>>>,
    methods: OnceCell<FxHashMap<&'d [u8], Methods<'d>>>,
    packages: OnceCell<FxHashMap<&'d str, Vec<Id>>>,
    pub(super) value_calls: RefCell<FxHashMap<(Id, bool), Sites>>,
    called_values: RefCell<FxHashMap<Id, CalledValues>>,
    /// For each package.
    field_calls: RefCell<FxHashMap<String, FieldCalls>>,
    pub(super) callees: RefCell<FxHashMap<Site, Vec<Id>>>,
}

/// For an indirect call: the step that loads its address, the place of the table, and the offset in that.
pub(crate) fn table_load(body: &Body<'_>, at: usize) -> Option<(usize, Place, u64)> {
    let address = body.steps[at].reads.first().filter(|_| body.is_indirect(at))?;
    body.makers(at, *address)
        .find_map(|load| body.steps[load].pointer.map(|(table, offset)| (load, table, offset)))
}

/// Whether a step calls a function value, and no method of an interface.
pub(super) fn calls_value(body: &Body<'_>, at: usize) -> bool {
    table_load(body, at).is_some_and(|(.., offset)| offset < ITAB_METHODS as u64)
}

fn is_followed(interface: &Interface<'_>, caller: &str, method: &str) -> bool {
    let (name, packages) = (names::of_type(interface.name), [caller, method].map(names::package));
    let is_near = (packages[0] == packages[1] || packages.contains(&"main"))
        && ![caller, method].into_iter().any(names::is_standard);
    !names::is_standard(name) && !name.starts_with("interface {")
        || name == "net.Listener"
        || is_near && name != "error"
}

impl<'p, 'd> Analysis<'p, 'd> {
    pub(super) fn functions_of(&self, package: &str) -> &[Id] {
        let all = self.dispatch.packages.get_or_init(|| {
            let mut all = FxHashMap::<_, Vec<_>>::default();
            for (id, symbol) in self.program.symbols().filter(|(_, symbol)| symbol.kind == Kind::Function) {
                all.entry(names::package(symbol.name)).or_default().push(id);
            }
            all
        });
        all.get(package).map_or(&[], Vec::as_slice)
    }

    /// The code of one method of an interface, for each type that is converted to the interface or can pass an assertion.
    fn implementations(&self, interface: &Interface<'d>, index: usize) -> Vec<Id> {
        let program = self.program;
        let of_kind =
            |kind| program.symbols().filter(move |(_, symbol)| symbol.kind == kind).map(|(id, _)| id);
        let itabs = self.dispatch.itabs.get_or_init(|| {
            let mut all = FxHashMap::<_, Vec<_>>::default();
            for id in of_kind(Kind::Itab) {
                all.entry(Descriptor::of(program, id).target(0).map_or("", |own| self.name(own)))
                    .or_default()
                    .push(id);
            }
            all
        });
        let itabs = itabs.get(interface.name).into_iter().flatten();
        let mut found: Vec<_> = itabs
            .filter_map(|itab| Descriptor::of(program, *itab).target(ITAB_METHODS + 8 * index))
            .collect();
        let mut users = program.find(interface.name, false).into_iter().flat_map(|id| program.users(id));
        if users.any(|user| !matches!(program.symbol(*user).kind, Kind::Type | Kind::Itab)) {
            let methods = self.dispatch.methods.get_or_init(|| {
                let mut all = FxHashMap::<_, FxHashMap<_, _>>::default();
                for id in of_kind(Kind::Type) {
                    for method in Descriptor::of(program, id).methods() {
                        all.entry(method.name).or_default().insert(id, method);
                    }
                }
                all
            });
            let with = |name: &'d str| methods.get(name.as_bytes());
            let has_all = |id| {
                interface.methods.iter().all(|(name, signature, _)| {
                    let method = with(name).and_then(|types| types.get(id));
                    method.is_some_and(|method| method.fits(program, signature))
                })
            };
            let types = with(interface.methods[index].0).into_iter().flatten();
            found.extend(types.filter(|(id, _)| has_all(*id)).filter_map(|(_, method)| method.code[0]));
        }
        found.sort_unstable();
        found.dedup();
        found
    }

    /// Whether a step calls one method of an interface. Interfaces share offsets, so a known type has to agree.
    fn calls_method(&self, (function, at): Site, interface: &Interface<'d>, index: usize) -> bool {
        let body = self.body(function);
        table_load(&body, at).is_some_and(|(load, table, offset)| {
            let mut sources =
                body.origins(load, table).into_iter().filter_map(|from| self.source(function, from));
            let is_other = |kind| {
                let mut all = self.program.map.interfaces.iter();
                kind != names::of_type(interface.name) && all.any(|other| names::of_type(other.name) == kind)
            };
            offset == (ITAB_METHODS + 8 * index) as u64 && !sources.any(|source| is_other(source.kind))
        })
    }

    /// Each method of an interface, with its index and its callers.
    pub(super) fn interface_methods(
        &self,
    ) -> impl Iterator<Item = (&'p Interface<'d>, usize, &'d str, &'p [Id])> {
        let all = self.program.map.interfaces.iter().flat_map(|interface| {
            let methods = interface.methods.iter().enumerate();
            methods.map(move |(index, (name, _, callers))| (interface, index, *name, &callers[..]))
        });
        all.filter(|(.., callers)| !callers.is_empty())
    }

    /// The calls of a method through interfaces.
    pub(super) fn interface_calls(&self, method: Id) -> Vec<Site> {
        let (own, mut found) = (self.name(method).rsplit('.').next().unwrap_or_default(), Vec::new());
        for (interface, index, name, callers) in self.interface_methods() {
            let is_followed = |caller: &Id| is_followed(interface, self.name(*caller), self.name(method));
            if name == own
                && callers.iter().any(is_followed)
                && self.implementations(interface, index).contains(&method)
            {
                for caller in callers.iter().filter(|caller| is_followed(caller)) {
                    let body = self.body(*caller);
                    let calls = body.all(Action::Call).map(|at| (*caller, at));
                    found.extend(calls.filter(|site| self.calls_method(*site, interface, index)));
                }
            }
        }
        found
    }

    /// The calls of `reflect.Value.Call` in the functions that take a function or the type of a method, and in their callees.
    pub(super) fn reflected_calls(&self, function: Id) -> Vec<Site> {
        let Some(call) = self.program.find("reflect.Value.Call", false) else { return Vec::new() };
        let mut takers = BTreeSet::new();
        for user in self.users(function) {
            if !self.is_function(user) {
                takers.extend(self.using(user));
            } else if self.takes(user, function) {
                takers.insert(user);
            }
        }
        let is_near = |id: &Id| {
            !self.is_library(*id) && self.users(*id).chain([*id]).any(|user| takers.contains(&user))
        };
        let callers = self.using(call).filter(is_near);
        callers.flat_map(|id| self.body(id).steps_with(call).map(|at| (id, at)).collect::<Vec<_>>()).collect()
    }

    pub(super) fn find_callees(&self, site @ (function, at): Site) -> Vec<Id> {
        let (body, mut found) = (self.body(function), Vec::new());
        // The standard library calls back from everywhere.
        if self.is_library(function) {
            return found;
        }
        if !calls_value(&body, at) {
            for (interface, index, _, callers) in self.interface_methods() {
                if callers.contains(&function) && self.calls_method(site, interface, index) {
                    let all = self.implementations(interface, index).into_iter();
                    found.extend(
                        all.filter(|method| is_followed(interface, self.name(function), self.name(*method))),
                    );
                }
            }
            return found;
        }
        for source in body.origins(at, CLOSURE).into_iter().filter_map(|from| self.source(function, from)) {
            let is_candidate = |id: &Id| {
                let signature = self.program.facts.signature(self.program.symbol(*id).address);
                let kinds: Vec<_> =
                    signature.iter().filter(|own| !own.is_result).map(|own| own.kind).collect();
                // The debug information has no parameters for a function type with a name.
                source.kind.split_once("func(").is_none_or(|(_, rest)| {
                    rest.replace("...", "[]")
                        .strip_prefix(&kinds.join(", "))
                        .is_some_and(|end| end.starts_with(')'))
                })
            };
            let is_value =
                |id: &Id| self.users(*id).any(|user| !self.is_function(user) || self.takes(user, *id));
            let packages = BTreeSet::from([self.package(function), "main"]);
            let all = packages.into_iter().flat_map(|package| self.functions_of(package)).copied();
            let all = all.filter(is_candidate).filter(is_value);
            found.extend(all.filter(|id| self.value_calls(*id, true).contains(&site)));
        }
        found
    }

    /// The value may pass through parameters, results and variables. Following fields means decoding whole packages.
    pub(super) fn find_value_calls(&self, function: Id, has_fields: bool) -> BTreeSet<Site> {
        let (mut found, mut seen, mut open) =
            (BTreeSet::new(), FxHashSet::default(), Vec::<(Id, Origin)>::new());
        let is_data = |id: &Id| matches!(self.program.symbol(*id).kind, Kind::Variable | Kind::Constant);
        let tables = reach([function], usize::MAX, |id| self.users(id).filter(is_data));
        let mut holders: BTreeSet<_> =
            tables.into_iter().filter(|id| self.is_variable(*id)).map(Holder::Variable).collect();
        let mut packages = BTreeSet::new();
        for user in self.users(function).filter(|user| self.takes(*user, function)) {
            let body = self.body(user);
            for at in body.steps_with(function).filter(|at| !body.is(*at, Action::Call)) {
                open.extend(body.steps[at].writes.iter().map(|place| (user, (Some(at), *place))));
            }
        }
        while let Some((user, value @ (origin, place))) = open.pop() {
            if !seen.insert((user, value)) {
                continue;
            }
            let body = self.body(user);
            packages.insert(self.package(user));
            found.extend(
                self.called_values(user).iter().filter(|(_, from)| *from == value).map(|(at, _)| (user, *at)),
            );
            let is_code = origin.is_some_and(|at| body.target(at) == Some(function));
            for (at, place) in body.uses((origin, place)) {
                let step = &body.steps[at];
                match (step.action, body.target(at), step.pointer) {
                    (Action::Store, ..) if !step.reads.contains(&place) => {}
                    (Action::Store, Some(variable), _) => holders.extend([Holder::Variable(variable)]),
                    (Action::Store, _, Some((base, offset))) => {
                        let owners = body.origins(at, base);
                        match self.field(user, at).filter(|field| !field.owner.contains("struct { F uintptr"))
                        {
                            Some(field) => holders.extend([Holder::Field(field)]),
                            // The object that begins with the address of the code is the closure.
                            None if is_code
                                && offset == 0
                                && owners.iter().any(|(from, _)| {
                                    from.is_some_and(|from| body.does(from, Effect::Allocates))
                                }) =>
                            {
                                open.extend(owners.into_iter().map(|owner| (user, owner)));
                            }
                            None => holders.extend(
                                owners.into_iter().filter_map(|owner| self.source(user, owner)?.holder),
                            ),
                        }
                    }
                    (Action::Call, Some(callee), _) if !self.is_library(callee) => {
                        open.push((callee, (None, self.body(callee).inside(place))));
                    }
                    (Action::Return, ..) if PASSED.contains(&place) => {
                        open.extend(
                            self.sites(user).into_iter().map(|(caller, call)| (caller, (Some(call), place))),
                        );
                    }
                    _ => {}
                }
            }
        }
        for holder in holders.into_iter().filter(|holder| has_fields || matches!(holder, Holder::Variable(_)))
        {
            match holder {
                Holder::Variable(id) => {
                    for reader in self.using(id) {
                        let calls = self.called_values(reader);
                        let held = calls.iter().filter(|(_, from)| self.is_from(reader, *from, id));
                        found.extend(held.map(|(at, _)| (reader, *at)));
                    }
                }
                Holder::Field(field) => {
                    for package in packages.iter().copied().chain([names::package(field.owner)]) {
                        found.extend(self.calls_of_field(package, field));
                    }
                }
            }
        }
        found
    }

    /// The calls of function values in a function, with each origin of those.
    fn called_values(&self, function: Id) -> CalledValues {
        let find = || {
            if !arch::may_call_value(self.program.bytes(self.program.symbol(function))) {
                return CalledValues::default();
            }
            let body = self.body(function);
            let calls = body.all(Action::Call).filter(|at| calls_value(&body, *at));
            calls.flat_map(|at| body.origins(at, CLOSURE).into_iter().map(move |from| (at, from))).collect()
        };
        Rc::clone(self.dispatch.called_values.borrow_mut().entry(function).or_insert_with(find))
    }

    fn calls_of_field(&self, package: &str, field: Field<'_>) -> Vec<Site> {
        let key = |field: Field<'_>| [field.owner, field.name].map(str::to_owned);
        let find = || {
            let mut all = FieldCalls::default();
            for reader in self.functions_of(package).iter().copied() {
                for (at, from) in self.called_values(reader).iter().copied() {
                    if let Some(Holder::Field(own)) =
                        self.source(reader, from).and_then(|source| source.holder)
                    {
                        all.entry(key(own)).or_default().push((reader, at));
                    }
                }
            }
            all
        };
        let mut known = self.dispatch.field_calls.borrow_mut();
        known.entry(package.to_owned()).or_insert_with(find).get(&key(field)).cloned().unwrap_or_default()
    }
}
