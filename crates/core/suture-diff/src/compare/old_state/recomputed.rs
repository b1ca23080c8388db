//! Finds members and results whose value the fix computes in another way, such as rights with a narrower mask.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;

use suture_change::paths::nearest;
use suture_delta::old_state::{TOO_INTRICATE, uncompared};

use super::balances::writes_lock;
use super::code::Function;
use super::conventions::result_registers;
use super::elements::{is_looked_up, is_other_member};
use super::graph::Site;
use super::index::Target;
use super::kept::{Exit, Holder, Product, Search};
use super::outputs::{Sink, Version};
use super::program::Program;
use super::results::Change;
use super::values::{Source, THREAD};
use super::writes::{MEMBER_LEN, Object, Write, delegated_writes, pointers};
use super::{async_main, formats, library};
use crate::formulas::{Formula, Formulas, Members, Role, Store, changed_calls};
use crate::side::EntityId;

/// The stores in so many levels of callees count as those of a function.
const CALLEES_MAX: u32 = 2;
/// The variables that a callee with more users sets are not compared.
const USERS_MAX: usize = 32;
/// How many instructions may lie between the test for a panic, the store that poisons a lock, and its release.
const POISON_DISTANCE: usize = 6;

/// An object, the start and the end of some of its bytes, and the callees that may have returned it.
type Member = (Object, i64, i64, BTreeSet<String>);

/// The formulas of callees, by their calls.
#[derive(Default)]
struct Callees<'a, 'd>(BTreeMap<Site, (Formulas<Function<'a, 'd>>, Self)>);

/// The holder of a value that the new version would have computed in another way, or would have reset.
pub(super) fn holder(change: &Change<'_, '_>, all: &[Change<'_, '_>]) -> Option<Holder> {
    let Change { phases, old, new } = *change;
    let versions = [old, new];
    let mut formulas = Function::both(versions).map(Formulas::new);
    let calls = changed_calls(&mut formulas);
    let mut members = Members::new([0, 1].map(|side| {
        let (version, calls) = (versions[side], &calls[side]);
        let follows = |site| calls.contains(&site) && is_compared(version, site);
        let mut writes = delegated_writes(version, CALLEES_MAX, &follows);
        writes.retain(|write| !is_bookkeeping(version, write));
        let mut trail = phases.trail.borrow_mut();
        trail.doubt = trail.doubt.take().or_else(|| doubt(version, calls, &writes));
        stores(version, &mut formulas[side], writes)
    }));
    // The way to a thread-local variable depends on how many of them a function uses.
    let is_thread_local = |(.., makers): &Member| makers.contains("__tls_get_addr");
    let is_passed = |((sink, _), ..): &Member| matches!(sink, Sink::Argument(_));
    members.drop_moved_sums(|was, is| {
        is_thread_local(was) && is_thread_local(is)
            || is_passed(was)
                && is_passed(is)
                && (was.1, was.2) == (is.1, is.2)
                && old.program.has_own_convention(old.function)
    });
    let found = change
        .estimated(|| replaced(change, all, &members, &mut formulas))
        .or_else(|| unset(change, all, &members, &mut formulas, true))
        .or_else(|| {
            change.estimated(|| {
                unset(change, all, &members, &mut formulas, false).or_else(|| result(change, &mut formulas))
            })
        });
    if members.are_cut(&formulas) {
        phases.doubt(|| TOO_INTRICATE.to_owned());
    }
    found
}

/// Whether the stores of the callee at `site` count.
fn is_compared(Version { program, function, .. }: Version<'_, '_>, site: Site) -> bool {
    program.local_callee(function, site).is_some_and(|id| !library::only_manages_memory(&program.name(id)))
}

/// Whether a callee that much of the program uses sets a variable, as a logger does. That says little about one call.
fn is_bookkeeping(version: Version<'_, '_>, write: &Write) -> bool {
    write.callees.first().is_some_and(|(id, _)| version.program.index().users(*id).nth(USERS_MAX).is_some())
        && matches!(write.place(version), Some(((Sink::Variable(_), false), _)))
}

/// Names a function at any depth below `calls` with a store that may last, but isn't among the `compared` ones.
fn doubt(version: Version<'_, '_>, calls: &BTreeSet<Site>, compared: &[Write]) -> Option<String> {
    let (program, compared): (_, BTreeSet<_>) =
        (version.program, compared.iter().filter_map(|write| write.callees.last().copied()).collect());
    // Each function comes with the arguments that lead to an object which is older than the call.
    let lasts = |older: [bool; 6], pointer: &[Source]| {
        program.variable_behind(pointer).is_some()
            || pointer
                .iter()
                .any(|own| matches!(*own, Source::Argument(at) | Source::InArgument(at) if older[at]))
    };
    let callees = |(function, older), is_chosen: &dyn Fn(Site) -> bool| -> Vec<_> {
        let values = program.values(function);
        let chosen = values
            .calls
            .iter()
            .filter(|(at, _)| is_chosen(**at) && is_compared(Version { function, ..version }, **at));
        let all = chosen.filter_map(|(at, call)| Some((program.local_callee(function, *at)?, call)));
        all.filter(|(id, _)| program.returns(Target::Local(*id)))
            .map(|(id, call)| (id, call.arguments.each_ref().map(|value| lasts(older, value))))
            .collect()
    };
    let is_writer = |(id, older)| {
        let is_left_out = |site| !compared.contains(&(id, site)) && !is_side_effect(program, id, site);
        program
            .values(id)
            .stores
            .iter()
            .any(|own| lasts(older, &own.base) && !own.is_update() && is_left_out(own.site))
    };
    let first = callees((version.function, [true; 6]), &|site| calls.contains(&site));
    nearest(first, is_writer, |caller| callees(caller, &|_| true))
        .map(|(id, _)| uncompared(&program.name(id)))
}

/// Describes the writes of a function. [`super::copies`] compares the other parts of printed texts.
fn stores<'a, 'd>(
    version: Version<'a, 'd>,
    formulas: &mut Formulas<Function<'a, 'd>>,
    all: Vec<Write>,
) -> Vec<(Member, Store<Rc<Write>>)> {
    let (mut found, mut callees) = (Vec::new(), Callees::default());
    let Version { program, function, .. } = version;
    for write in all.into_iter().map(Rc::new) {
        let Some((object, bytes)) = write.place(version) else { continue };
        // The pointer of a loop may begin at any element.
        let skipped = write.stride(version).map_or(0, |stride| bytes.start - bytes.start % stride);
        let bytes = bytes.start - skipped..bytes.end - skipped;
        // A helper that gives a reference back may free the object instead.
        let may_undo = write.is_sum && write.callees.len() == 1 && !write.is_lasting();
        // The offsets in a loop that fills a new array depend on how it is unrolled.
        let is_stepped = write.steps() > usize::from(!write.is_indexed);
        if is_stepped && object.0 == Sink::Allocation && !write.sets_entry() && !is_looked_up(version, &write)
            || !may_undo && write.callees.iter().any(|(id, site)| is_side_effect(program, *id, *site))
        {
            continue;
        }
        let maker = |source: &Source| match source {
            Source::Result(site) | Source::InResult(site) if object.0 == Sink::Allocation => {
                Some(version.callee(*site))
            }
            _ => None,
        };
        let makers: BTreeSet<_> = write.base.iter().filter_map(maker).collect();
        let (writer, site) = write.callees.last().copied().unwrap_or((function, write.site));
        if makers.contains("__errno_location") || write.len == Some(1) && poisons_lock(program, writer, site)
        {
            continue;
        }
        let (mut own, mut below, mut at) = (&mut *formulas, &mut callees, write.site);
        for &(function, site) in &write.callees {
            let callee =
                || (own.of_callee(at, Function::of(Version { function, ..version })), Callees::default());
            let entry = below.0.entry(at).or_insert_with(callee);
            (own, below, at) = (&mut entry.0, &mut entry.1, site);
        }
        for (bytes, value, role) in described(version, &write, bytes, own, at) {
            let member = (object, bytes.start, bytes.end, makers.clone());
            found.push((
                member,
                Store { at: write.site, address: own.address(at), value, role, detail: write.clone() },
            ));
        }
    }
    found
}

/// The parts of an object that the instruction `at` sets. The contents of all its buffers count as one part.
fn described(
    version: Version<'_, '_>,
    write: &Write,
    bytes: Range<i64>,
    formulas: &mut Formulas<Function<'_, '_>>,
    at: Site,
) -> Vec<(Range<i64>, Formula, Role)> {
    let (writer, site) = write.callees.last().copied().unwrap_or((version.function, write.site));
    if prints(version, write) && write.is_lasting() {
        let numbers = formats::numbers(Version { function: writer, ..version }, site, formulas);
        return numbers.into_iter().map(|number| (bytes.start..i64::MAX, number, Role::Content)).collect();
    }
    if write.changes_container() {
        let role =
            if library::removes(version.program.callee(writer, site)) { Role::Removal } else { Role::Value };
        return vec![(bytes, formulas.written(at), role)];
    }
    let is_stored = write.len.is_some() || write.clears();
    let source = formulas.source(at).filter(|_| !is_stored);
    if write.len == Some(1) && write.is_indexed || source.is_some() {
        let element = formulas.element(at).filter(|_| write.callees.is_empty() || write.is_lasting());
        let parts = [(0..0, element), (bytes.start..i64::MAX, source.filter(|_| write.is_lasting()))];
        let is_flag = is_stored
            && (write.sets_element(version) || write.callees.is_empty() && formulas.is_in_struct(at));
        let contents = parts.into_iter().filter_map(|(part, value)| Some((part, value?, Role::Content)));
        return contents.chain(is_flag.then(|| (bytes, formulas.written(at), Role::Value))).collect();
    }
    let role = match write.len {
        _ if !is_stored => return Vec::new(),
        _ if !write.is_lasting() && !write.sets_entry() && !write.sets_element(version) => Role::Position,
        None | Some(9..) if write.is_indexed && !write.sets_element(version) => Role::Position,
        _ if write.is_sum => formulas.role_of_sum(at),
        _ => Role::Value,
    };
    vec![(bytes, formulas.written(at), role)]
}

fn prints(version: Version<'_, '_>, write: &Write) -> bool {
    let (writer, site) = write.callees.last().copied().unwrap_or((version.function, write.site));
    version.program.callee(writer, site).contains("printf")
}

/// Whether a store marks a lock of Rust after the test for a panic. Its other conditions depend on the drops before it.
fn poisons_lock(program: &Program<'_, '_>, function: EntityId, site: Site) -> bool {
    let graph = program.graph(function);
    let mut before = graph.calls.range(site.saturating_sub(POISON_DISTANCE)..site);
    let after = std::iter::successors(Some(site), |at| graph.next[*at].first().copied());
    before.any(|(call, _)| program.callee(function, *call).contains("is_zero_slow_path"))
        && after.take(POISON_DISTANCE).any(|at| graph.code[at].is_atomic())
}

/// Whether a callee stores only on some paths, and something other than an argument.
fn is_side_effect(program: &Program<'_, '_>, callee: EntityId, site: Site) -> bool {
    let is_passed = |value: &[Source]| matches!(value.first(), Some(Source::Argument(_)));
    !program.values(callee).stores.iter().any(|store| store.site == site && is_passed(&store.value))
        && program.graph(callee).can_skip(site)
}

fn replaced(
    change: &Change<'_, '_>,
    all: &[Change<'_, '_>],
    members: &Members<Member, Rc<Write>>,
    formulas: &mut [Formulas<Function<'_, '_>>; 2],
) -> Option<Holder> {
    let Change { phases, old, new } = *change;
    // No code of the new build reads a variable that the fix removes.
    let is_removed = |object: Object| {
        let (Sink::Variable((id, _)), false) = object else { return false };
        id != THREAD && (0..).take(new.program.side.entities.len()).all(|own| (new.to_old)(own) != Some(id))
    };
    members
        .replaced(formulas)
        .into_iter()
        .filter(|(member, store)| !writes_lock(old, store.at, all) && !is_removed(member.0))
        .find_map(|(&((sink, _), offset, ..), store)| {
            let behind = |mut search: Search<'_, '_>| {
                search.behind(old.function, store.at, (&store.detail.base, offset), Product::Object, 0)
            };
            // Such as a formatted answer, which a callee has made in the frame.
            let is_handed_back = || {
                old.program.is_rust(old.function)
                    && sink == Sink::Argument(0)
                    && old.program.aggregate_result_len(old.function).is_some_and(|len| len > 16)
                    && store.detail.value.iter().any(|source| matches!(source, Source::Slot(_)))
            };
            match behind(Search::for_default(phases)) {
                Some(Holder::Unknown) if is_handed_back() => of_setting(change, Exit::Argument(0, offset)),
                // A text in the caller's buffer is an answer too.
                Some(Holder::Unknown)
                    if let (Sink::Argument(number), 0, true) = (sink, offset, prints(old, &store.detail)) =>
                {
                    of_setting(change, Exit::Argument(number, 0))
                }
                Some(Holder::Unknown) if may_be_error(old, sink, store.at) => behind(Search::new(phases)),
                found => unless_returned(change, (sink, offset), found),
            }
        })
}

fn of_setting(change: &Change<'_, '_>, exit: Exit) -> Option<Holder> {
    Search::for_default(change.phases).of_exit(change.old.function, exit, Product::Setting, 0)
}

fn may_be_error(version: Version<'_, '_>, sink: Sink, at: Site) -> bool {
    matches!(sink, Sink::Argument(0) | Sink::Allocation)
        && version.program.has_result(version.function)
        && version.may_write_error(at)
}

/// The holder of a member that the new version sets in a further place. That `is_plain` if it is the first, and has one pointer.
fn unset(
    change: &Change<'_, '_>,
    all: &[Change<'_, '_>],
    members: &Members<Member, Rc<Write>>,
    formulas: &mut [Formulas<Function<'_, '_>>; 2],
    is_plain: bool,
) -> Option<Holder> {
    let Change { phases, old, .. } = *change;
    let earlier = LazyCell::new(|| delegated_writes(old, CALLEES_MAX, &|_| true));
    let mut search = Search::for_default(phases);
    let mut added = members.added(formulas).into_iter().filter(|(member @ (object, ..), store)| {
        is_plain == (!members.was_set(member) && pointers(&store.detail.base) <= 1)
            && (object.0 != Sink::Allocation || is_looked_up(change.new, &store.detail))
            && !writes_lock(change.new, store.at, all)
            && !prints(change.new, &store.detail)
    });
    added.find_map(|(member @ &(object, mut start, mut end, _), store)| {
        let is_stepped = store.detail.is_indexed
            && (store.detail.steps() > 0 || async_main::is_future(old.program, old.function))
            && !store.detail.changes_container();
        if is_stepped || store.role == Role::Content {
            // Unrolling a loop adds stores and shifts their offsets. So does inlining in the loop of a future.
            let is_filled = |was: &Write| {
                (was.is_indexed || was.len.is_none())
                    && was.place(old).is_some_and(|(written, _)| written == object)
            };
            let filled: Vec<_> = earlier.iter().filter(|was| is_filled(was)).collect();
            if !filled.is_empty()
                && (store.role == Role::Content || !is_other_member(change, &filled, &store.detail))
            {
                return None;
            }
            Range { start, end } = store.detail.place(change.new)?.1;
        }
        let is_alike = |was: &&Write| match store.detail.len {
            _ if store.detail.changes_container() => was.changes_container(),
            None if store.detail.clears() => was.len.is_none() || was.clears() && was.is_indexed,
            _ => true,
        };
        let is_covered = |offset| {
            earlier.iter().filter(is_alike).any(|was| {
                was.place(old).is_some_and(|(written, bytes)| {
                    written == object
                        && bytes.start <= offset
                        && (offset < bytes.end || was.len.is_none() && !was.changes_container())
                })
            })
        };
        let offset = (start..end)
            .step_by(MEMBER_LEN)
            .find(|offset| members.was_set(member) || !is_covered(*offset))?;
        match object.0 {
            Sink::Argument(0) if object.1 && async_main::is_boxed(old.program, old.function) => {
                Some(Holder::Unknown)
            }
            Sink::Argument(number) => {
                let keeper = |search: &mut Search<'_, '_>| {
                    search.of_exit(
                        old.function,
                        Exit::Argument(number, if object.1 { 0 } else { offset }),
                        Product::Object,
                        0,
                    )
                };
                match keeper(&mut search) {
                    Some(Holder::Unknown)
                        if may_be_error(change.new, object.0, store.at)
                            && old.program.returns_in_memory(old.function) =>
                    {
                        keeper(&mut Search::new(phases))
                    }
                    found => unless_returned(change, (object.0, offset), found),
                }
            }
            Sink::Variable((id, _)) => Some(Holder::Variable(id)),
            Sink::Allocation => Some(Holder::Unknown),
            Sink::Result => None,
        }
    })
}

/// A result in memory is no live object. If it leaves a library, it counts as a result in a register does.
fn unless_returned(
    change: &Change<'_, '_>,
    (sink, offset): (Sink, i64),
    found: Option<Holder>,
) -> Option<Holder> {
    let Version { program, function, .. } = change.old;
    match (found, sink) {
        (Some(Holder::Unknown), Sink::Argument(0))
            if program.is_exported(function) && program.returns_in_memory(function) =>
        {
            of_setting(change, Exit::Argument(0, offset))
        }
        _ => found,
    }
}

/// The holder of a result that the new version computes in another way.
fn result(change: &Change<'_, '_>, formulas: &mut [Formulas<Function<'_, '_>>; 2]) -> Option<Holder> {
    result_registers(change.old.program, change.old.function).iter().find(|register| {
        let [before, after]: [Vec<_>; 2] = [(0, change.old), (1, change.new)].map(|(side, version)| {
            version.graph().exits.iter().map(|exit| formulas[side].returned(*exit, **register)).collect()
        });
        before.iter().any(|was| was.is_lost(&after))
    })?;
    of_setting(change, Exit::Result)
}
