//! Finds the calls that reach a virtual function, or a callback in an object on the heap.
//!
//! Machine code shows only the offset of the pointer. The caller's types must confirm that it can be the function.

use std::collections::{BTreeSet, VecDeque};

use suture_elf::debug::{Aggregate, DebugError, DebugInfo, EntryId, MemberPosition, Shape};

use super::graph::Site;

use super::phases::{Paths, Phases};
use super::program::Program;
use super::values::Source;
use crate::arch::{Instruction, Op};
use crate::side::EntityId;
use crate::{names, types};

/// How many calls of passed pointers, users of the function and types of a caller are read.
const CALLS_MAX: usize = 256;
const USERS_MAX: usize = 16;
const TYPES_MAX: usize = 512;
/// A C++ object points behind the first two words of its table (Itanium C++ ABI, 2.5.2).
const TABLE_HEAD_LEN: u64 = 16;
const POINTER_LEN: u64 = 8;
/// How many instructions before a call may load its arguments.
const LOAD_DISTANCE: usize = 8;

pub(super) fn early_calls(phases: &Phases<'_, '_>, function: EntityId) -> Vec<(EntityId, Site)> {
    let found = calls(phases.program, function, |caller| phases.of(caller, Paths::All).is_some());
    found.filter(|(caller, site)| phases.at(*caller, *site, Paths::All).is_some()).collect()
}

/// The calls in the functions that `counts` accepts. Reading types is slow, so each is confirmed on demand.
pub(super) fn calls(
    program: &Program<'_, '_>,
    function: EntityId,
    counts: impl Fn(EntityId) -> bool,
) -> impl Iterator<Item = (EntityId, Site)> {
    let offsets = offsets(program, function);
    let all = || program.index().member_calls.iter();
    let direct = all().filter_map(|call| Some((call, call.offset.filter(|at| offsets.contains(at))?)));
    let is_of_trait = trait_of(&program.name(function)).is_some();
    let passed = all().filter(|call| is_of_trait && call.offset.is_none()).take(CALLS_MAX);
    let calls: Vec<_> = direct
        .chain(passed.filter_map(|call| Some((call, passed_from(program, call.caller, &offsets)?))))
        .collect();
    calls.into_iter().filter(move |(call, _)| counts(call.caller)).filter_map(move |(call, offset)| {
        let site = program
            .graph(call.caller)
            .at(call.address)
            .filter(|site| !drops(program, call.caller, *site, offset))?;
        let method = Method { program, debug: program.debug?, function, offset };
        let is_known = || method.is_known_to(call.caller).unwrap_or(true);
        program.member_calls.get((function, call.caller, offset), is_known).then_some((call.caller, site))
    })
}

/// Whether a call drops a `dyn` value of Rust. Its table begins with that function, or with null if there is none.
/// The size follows, which the caller reads next in order to free the value.
fn drops(program: &Program<'_, '_>, caller: EntityId, site: Site, offset: u64) -> bool {
    let code = &program.graph(caller).code;
    let tests_pointer = |one: &Instruction| {
        one.op() == Op::Test && one.register_len(1) == 8 && one.register(1) == code[site].register(0)
    };
    program.side.has_rust
        && offset == 0
        && code[site.saturating_sub(LOAD_DISTANCE)..site].iter().any(tests_pointer)
        && code[site..].iter().take(2 * LOAD_DISTANCE).any(|one| one.member_offset() == Some(POINTER_LEN))
}

/// The one of the `offsets` from which a caller loads a pointer just before it calls a function.
fn passed_from(program: &Program<'_, '_>, function: EntityId, offsets: &BTreeSet<u64>) -> Option<u64> {
    let graph = program.graph(program.index().users(function).next()?);
    let before =
        graph.calls_of(function).into_iter().flat_map(|site| site.saturating_sub(LOAD_DISTANCE)..site);
    let loads = before.map(|site| &graph.code[site]).filter(|one| one.moves_word());
    loads.filter_map(Instruction::member_offset).find(|offset| offsets.contains(offset))
}

/// The offsets at which tables and objects hold the address of a function.
fn offsets(program: &Program<'_, '_>, function: EntityId) -> BTreeSet<u64> {
    let (side, index) = (program.side, program.index());
    let in_table = |pointer: &u64| {
        let is_of_class = side.at(*pointer).is_some_and(|table| side.entity(table).name.starts_with("_ZTV"));
        pointer.checked_sub(side.area(*pointer).start + if is_of_class { TABLE_HEAD_LEN } else { 0 })
    };
    let mut found: BTreeSet<_> = index.pointers_to(function).iter().filter_map(in_table).collect();
    let mut add = |user: EntityId, stored: Source| {
        for store in program.values(user).stores.iter().filter(|store| store.value.contains(&stored)) {
            // A vector register stores two members at once.
            let words = program.graph(user).code[store.site].len() as u64 / POINTER_LEN;
            found.extend((0..words).map(|word| (store.offset as u64).wrapping_add(word * POINTER_LEN)));
        }
    };
    let address = Source::Address((function, 0));
    for user in index.users(function).take(USERS_MAX) {
        add(user, address);
        for (site, call) in &program.values(user).calls {
            let number = call.arguments.iter().position(|value| value.contains(&address));
            if let Some((callee, number)) = program.local_callee(user, *site).zip(number) {
                add(callee, Source::Argument(number));
            }
        }
    }
    found
}

/// A function whose address is at an offset of an object or a table.
struct Method<'a, 'd> {
    program: &'a Program<'a, 'd>,
    debug: &'a DebugInfo<'d>,
    function: EntityId,
    offset: u64,
}

impl Method<'_, '_> {
    /// Whether a caller's variables lead to a type that can have the function.
    fn is_known_to(&self, caller: EntityId) -> Result<bool, DebugError> {
        let (debug, side) = (self.debug, self.program.side);
        let mut open = VecDeque::from_iter(debug.uses(side.entity(caller).address)?.types);
        for id in self.program.index().used_by(caller) {
            let address = side.entity(id).address;
            open.extend(debug.variable_at(address)?.and_then(|variable| variable.type_id));
            open.extend(debug.signature_at(address)?.and_then(|signature| signature.result));
        }
        let (mut seen, name) = (BTreeSet::new(), self.program.name(self.function));
        while let Some(id) = open.pop_front().filter(|_| seen.len() < TYPES_MAX) {
            if !seen.insert(id) {
                continue;
            }
            match &*debug.shape(id)? {
                Shape::Pointer { target, .. } | Shape::Alias { target, .. } => open.extend(*target),
                Shape::Array { element, .. } => open.extend(*element),
                Shape::Declaration { .. } => open.extend(debug.definition_of(id)?),
                Shape::Aggregate(aggregate) if self.is_in(id, aggregate, &name)? => return Ok(true),
                Shape::Aggregate(aggregate) => {
                    open.extend(
                        aggregate.bases.iter().chain(&aggregate.members).filter_map(|part| part.type_id),
                    );
                    open.extend(aggregate.arguments.iter().flatten());
                }
                _ => {}
            }
        }
        Ok(false)
    }

    fn is_in(&self, id: EntryId, aggregate: &Aggregate, name: &str) -> Result<bool, DebugError> {
        let overrides = |(index, linkage): &(u64, String)| {
            index.wrapping_mul(POINTER_LEN) == self.offset
                && unqualified(&names::demangle(linkage)) == unqualified(name)
        };
        if aggregate.virtuals.iter().any(overrides) {
            return Ok(true);
        }
        if let Some(implemented) = trait_of(name)
            && self.debug.type_name(id)?.contains(&format!("dyn {implemented}"))
        {
            return Ok(true);
        }
        let place = MemberPosition::Bit(self.offset.wrapping_mul(8));
        for member in aggregate.members.iter().filter(|member| member.place == place) {
            if self.has_signature(member.type_id)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether a type is that of a pointer to the function.
    fn has_signature(&self, pointer: Option<EntryId>) -> Result<bool, DebugError> {
        let debug = self.debug;
        let shape = |id| types::bare(debug, id)?.map(|id| debug.shape(id)).transpose();
        let pointer = shape(pointer)?;
        let Some(Shape::Pointer { target, .. }) = pointer.as_deref() else { return Ok(false) };
        let (target, own) =
            (shape(*target)?, debug.signature_at(self.program.side.entity(self.function).address)?);
        let (Some(Shape::Function { result, parameters }), Some(own)) = (target.as_deref(), own) else {
            return Ok(false);
        };
        let names = |result: &Option<EntryId>, parameters: &[Option<EntryId>]| {
            let name =
                |id: &Option<EntryId>| types::bare(debug, *id)?.map(|id| debug.type_name(id)).transpose();
            parameters.iter().chain([result]).map(name).collect::<Result<Vec<_>, DebugError>>()
        };
        Ok(names(result, parameters)? == names(&own.result, &own.parameters)?)
    }
}

/// The name of a C++ method without its class and parameters.
fn unqualified(name: &str) -> Option<&str> {
    name.rsplit_once('(')?.0.rsplit("::").next()
}

/// The trait of a Rust method such as `<Type as Trait<T>>::name`, without its arguments.
fn trait_of(name: &str) -> Option<&str> {
    name.rsplit_once(" as ")?.1.split(['<', '>']).next()
}
