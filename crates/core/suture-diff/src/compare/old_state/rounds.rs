//! Finds values that a loop keeps in its own variables, such as the rights of its connection.

use std::cell::{Cell, LazyCell};
use std::collections::BTreeSet;

use rustc_hash::FxHashSet;
use suture_change::control::Iteration;

use super::calls::CallSite;
use super::graph::Site;
use super::library;
use super::loops::{COPY_LEN, Kept, Round, is_argument, is_older};
use super::program::Program;
use super::values::Source;
use crate::arch::{Access, Instruction, Op, Register};
use crate::side::EntityId;

/// The end of the mangled name of `std::string::operator=(std::string&&)`.
const MOVES_STRING: &str = "aSEOS4_";

/// Where the first byte of a value is.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Location {
    /// With the offset in the register.
    Register(Register, i64),
    Slot(i64),
    Flags,
}

/// What has happened to a value since its call.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct History {
    has_waited: bool,
    /// It was added to another value, or has decided on an assignment.
    is_total: bool,
    /// It has outlived the next call.
    has_returned: bool,
}

/// How long a loop keeps a value of the call at `origin`, if it uses that for a later request.
/// The value is its result, or else it is at an offset of the `output` that starts at a slot.
pub(super) fn carried(
    program: &Program<'_, '_>,
    function: EntityId,
    origin: Site,
    output: Option<(i64, i64)>,
) -> Option<Kept> {
    let graph = program.graph(function);
    Round::all(program, function, origin).iter().find_map(|own @ Round { sites: round, waits, .. }| {
        let without = graph.reach(graph.entry, &|from, _| from != origin || !round.contains(&origin));
        let (branches, is_lent) = (Vec::new(), Cell::new(false));
        let mut walk = Walk { program, function, origin, round, waits, without, branches, is_lent };
        walk.is_carried(output).then(|| own.keeps(&graph, origin, walk.is_lent.get()))
    })
}

struct Walk<'a, 'd> {
    program: &'a Program<'a, 'd>,
    function: EntityId,
    origin: Site,
    round: &'a BTreeSet<Site>,
    waits: &'a BTreeSet<Site>,
    /// Whether each instruction can be reached without the origin.
    without: Vec<bool>,
    /// The branches that depend on the value.
    branches: Vec<Site>,
    /// Whether the value has reached an object of the caller.
    is_lent: Cell<bool>,
}

impl<'a, 'd> Walk<'a, 'd> {
    fn call(&self, site: Site) -> CallSite<'a, 'd> {
        CallSite { program: self.program, function: self.function, site }
    }

    fn is_older(&self, site: Site, pointer: &[Source], offset: i64) -> bool {
        let is_older = is_older(self.program, self.function, site, (pointer, offset), self.round);
        self.is_lent.update(|is_lent| is_lent || is_older && is_argument(pointer));
        is_older
    }

    fn is_carried(&mut self, output: Option<(i64, i64)>) -> bool {
        let graph = self.program.graph(self.function);
        let is_used =
            match output {
                Some((start, offset)) => {
                    self.is_used_later(self.origin, Location::Slot(start.wrapping_add(offset)), Some(offset))
                }
                None => self.call(self.origin).results().iter().any(|register| {
                    self.is_used_later(self.origin, Location::Register(*register, 0), Some(0))
                }),
            };
        if is_used {
            return true;
        }
        let iteration = LazyCell::new({
            let (graph, origin) = (&graph, self.origin);
            move || Iteration::new(&graph.next, graph.entry, origin)
        });
        let (mut tested, mut seen) = (BTreeSet::new(), BTreeSet::new());
        while let Some(branch) = self.branches.pop() {
            if tested.insert(branch)
                && iteration
                    .controlled_by(branch)
                    .into_iter()
                    .any(|site| seen.insert(site) && self.has_lasting_effect(site))
            {
                return true;
            }
        }
        false
    }

    /// Whether a later request can tell that an instruction has run.
    fn has_lasting_effect(&mut self, site: Site) -> bool {
        let Self { program, function, .. } = *self;
        let (graph, values) = (program.graph(function), program.values(function));
        let (instruction, slot) = (&graph.code[site], graph.slot(site));
        let register = instruction.register(0);
        let is_spill = |&(at, own): &(Site, i64)| {
            Some(own) == slot && self.round.contains(&at) && graph.code[at].register(1) == register
        };
        let location = match (register, slot) {
            _ if !instruction.has_result() => return self.fills_container(site),
            (None, Some(slot)) => Location::Slot(slot),
            (None, None) => {
                let mut stores = values.stores.iter().filter(|store| store.site == site);
                return stores.any(|store| self.is_older(site, &store.base, store.offset));
            }
            (Some(Register::STACK), _) => return false,
            _ if values.slots.iter().any(is_spill) => return false,
            (Some(register), _) => Location::Register(register, 0),
        };
        self.is_used_later(site, location, None)
    }

    /// Follows what an instruction leaves in a location. Only the origin's own value has an `offset` in its object.
    fn is_used_later(&mut self, start: Site, first: Location, offset: Option<i64>) -> bool {
        let graph = self.program.graph(self.function);
        let is_output = start == self.origin && matches!(first, Location::Slot(_));
        let history = History { is_total: start != self.origin, ..History::default() };
        let mut open: Vec<_> =
            graph.next[start].iter().map(|site| (*site, (first, false), history)).collect();
        let (mut seen, mut uses_total, mut is_position) = (FxHashSet::default(), false, false);
        while let Some(state @ (site, (location, is_buffered), mut history)) = open.pop() {
            let (is_wait, is_inside) = (self.waits.contains(&site), self.round.contains(&site));
            // `in_older_object` decides on an output itself, whose slot other calls may fill.
            if !seen.insert(state)
                || is_wait
                    && (is_buffered || is_output && location == first || self.reads_into(site, location))
            {
                continue;
            }
            let (is_used, next) = self.step(site, location);
            let stays = !graph.code[site].is_memory(0) || graph.slot(site).is_some();
            let adds = is_used && stays && accumulates(&graph.code[site], history.is_total);
            // A use that only the origin leads to belongs to the same request, unless the value has gone round the loop.
            let is_later = history.has_waited
                && (self.without[site] || history.has_returned && (is_used || offset.is_none()));
            let is_lent = || matches!(location, Location::Slot(slot) if self.lends(site, slot, offset));
            if is_inside && (is_later || self.fills_container(site)) && (is_used || is_lent()) {
                if !history.is_total {
                    return true;
                }
                uses_total |= !adds && self.may_take(site, location);
            }
            // The test may reach the slot through a register.
            let is_tested = || matches!(location, Location::Slot(slot) if self.program.values(self.function).tests.get(&site).is_some_and(|all| all.contains(&Source::Slot(slot))));
            if is_inside && !is_later && graph.next[site].len() > 1 && (is_used || is_tested()) {
                self.branches.push(site);
            }
            is_position |= is_wait && self.is_buffer(site, location);
            history.has_waited |= is_wait;
            // A callee may overwrite its output unseen.
            history.has_returned |= site == self.origin
                && (history.is_total || !is_output || matches!(location, Location::Register(..)));
            history.is_total |= adds;
            let next = next.into_iter().map(|next| (next, is_buffered && next == location));
            for next in next.chain(self.results(site, location, history)) {
                open.extend(graph.next[site].iter().map(|site| (*site, next, history)));
            }
        }
        uses_total && !is_position
    }

    /// Whether a call such as `read` gets a value as the address of its buffer.
    fn is_buffer(&self, site: Site, location: Location) -> bool {
        // Digits separate the parts of a mangled name.
        let parts = self.program.callee(self.function, site).trim_end_matches("_chk").split(char::is_numeric);
        let mut words = parts.filter_map(|part| part.rsplit('_').next());
        let Location::Register(register, _) = location else { return false };
        self.may_take(site, location)
            && words.any(|word| match word {
                "fread" => register == Register::ARGUMENTS[0],
                "read" | "recv" | "recvfrom" => register == Register::ARGUMENTS[1],
                _ => false,
            })
    }

    /// False if a value is merely left in a register for which the callee has no parameter.
    fn may_take(&self, site: Site, location: Location) -> bool {
        let Location::Register(register, _) = location else { return true };
        self.call(site).may_take(register)
    }

    /// Whether an instruction does more with a value than to copy it, and where the value is afterwards.
    fn step(&self, site: Site, location: Location) -> (bool, Vec<Location>) {
        let graph = self.program.graph(self.function);
        if graph.calls.contains_key(&site) {
            return match location {
                Location::Register(register, _) => (
                    Register::ARGUMENTS.contains(&register)
                        || Register::FLOATS.contains(&register) && self.may_take(site, location),
                    Vec::from_iter(Register::PRESERVED.contains(&register).then_some(location)),
                ),
                Location::Slot(slot) => {
                    (false, [location].into_iter().chain(self.copy(site, slot)).collect())
                }
                Location::Flags => (false, Vec::new()),
            };
        }
        let (instruction, slot) = (&graph.code[site], graph.slot(site));
        let (registers, memory) = (instruction.registers(), instruction.memory());
        let (accesses, offset): (Vec<Access>, _) = match location {
            Location::Register(register, offset) => {
                (registers.iter().filter(|own| own.0 == register).map(|own| own.1).collect(), offset)
            }
            Location::Slot(own) => {
                let offset = slot.map_or(-1, |slot| own.wrapping_sub(slot));
                (
                    memory
                        .iter()
                        .filter(|own| (0..own.0 as i64).contains(&offset))
                        .map(|own| own.1)
                        .collect(),
                    offset,
                )
            }
            Location::Flags => (vec![instruction.flags()], 0),
        };
        let is_read = accesses.iter().any(|access| access.reads);
        let mut next =
            Vec::from_iter(accesses.iter().all(|own| !own.writes || own.may_keep).then_some(location));
        if is_read {
            next.extend(instruction.flags().writes.then_some(Location::Flags));
            let written = registers.iter().filter(|(own, access)| access.writes && *own != Register::STACK);
            next.extend(written.map(|(own, _)| Location::Register(*own, offset)));
            next.extend(
                (instruction.op() == Op::Push).then(|| Location::Slot(graph.depths()[site].wrapping_sub(8))),
            );
            let is_stored = instruction.is_memory(0) && instruction.has_result();
            next.extend(slot.filter(|_| is_stored).map(|slot| Location::Slot(slot.wrapping_add(offset))));
        }
        let is_copy =
            matches!(instruction.op(), Op::Move | Op::MoveVector) && (slot.is_some() || memory.is_empty());
        (is_read && !is_copy, next)
    }

    /// Whether a call that waits in a library gets the address of a location, and so puts its input there.
    fn reads_into(&self, site: Site, location: Location) -> bool {
        let (Location::Slot(slot), None) = (location, self.program.local_callee(self.function, site)) else {
            return false;
        };
        let values = self.program.values(self.function);
        values
            .calls
            .get(&site)
            .is_some_and(|call| call.arguments.iter().any(|value| value[..] == [Source::Frame(slot)]))
    }

    /// Whether a call changes a container that is older than its loop.
    fn fills_container(&self, site: Site) -> bool {
        let Self { program, function, .. } = *self;
        program.values(function).calls.get(&site).is_some_and(|call| {
            let name = program.callee(function, site);
            (library::changes_container(name) || name.ends_with(MOVES_STRING))
                && self.is_older(site, &call.arguments[program.receiver(function, site)], 0)
        })
    }

    /// Where a callee leaves what it makes of a value, or of the object that holds it.
    /// The flag marks a buffer, which holds that only until the next wait.
    fn results(&self, site: Site, location: Location, history: History) -> Vec<(Location, bool)> {
        let call = self.call(site);
        let is_taken = self.program.graph(self.function).calls.contains_key(&site)
            && match location {
                Location::Register(register, _) => call.passes_on(register),
                // After a wait, a callee may have filled the slot anew.
                Location::Slot(slot) => {
                    !history.has_waited
                        && site != self.origin
                        && (call.takes_from_stack(slot)
                            || call
                                .objects()
                                .iter()
                                .any(|start| (0..COPY_LEN).contains(&slot.wrapping_sub(*start))))
                }
                Location::Flags => false,
            };
        if !is_taken {
            return Vec::new();
        }
        let results = match call.result_slot() {
            Some(slot) => {
                Vec::from_iter(matches!(location, Location::Register(..)).then_some(Location::Slot(slot)))
            }
            None => call.results().into_iter().map(|register| Location::Register(register, 0)).collect(),
        };
        // The stores of other callees are known, and count where they are made.
        let Self { program, function, .. } = *self;
        let is_opaque = program.local_callee(function, site).is_none()
            && !library::copies(program.callee(function, site));
        let lasts = |slot| is_opaque && self.is_older(site, &[Source::Frame(slot)], 0);
        let outputs =
            call.objects().into_iter().filter(|slot| location != Location::Slot(*slot)).flat_map(|slot| {
                call.members(slot).into_iter().map(Location::Slot).zip(std::iter::repeat(!lasts(slot)))
            });
        results.into_iter().map(|result| (result, false)).chain(outputs).collect()
    }

    /// The slot to which a call of `memcpy` copies another.
    fn copy(&self, site: Site, slot: i64) -> Option<Location> {
        let values = self.program.values(self.function);
        let [to, from, len, ..] = &values.calls.get(&site)?.arguments;
        let ([Source::Frame(to)], [Source::Frame(from)], [Source::Number(len)]) =
            (&to[..], &from[..], &len[..])
        else {
            return None;
        };
        let offset = u64::try_from(slot.wrapping_sub(*from)).ok().filter(|offset| offset < len)?;
        library::copies(self.program.callee(self.function, site))
            .then(|| Location::Slot(to.wrapping_add_unsigned(offset)))
    }

    /// Whether an instruction takes the address of a copy that has a `slot` at an `offset`, or of an object with
    /// that slot which is older than the loop.
    fn lends(&self, site: Site, slot: i64, offset: Option<i64>) -> bool {
        let graph = self.program.graph(self.function);
        let taken = |at: Site| match graph.code[at].op() {
            Op::Address => graph.slot(at),
            _ if graph.code[at].moved() == Some(Register::STACK) => Some(graph.depths()[at]),
            _ => None,
        };
        // A compiler may keep the address in a register from before the loop.
        let values = self.program.values(self.function);
        let passed = values.calls.get(&site).into_iter().flat_map(|call| &call.arguments);
        let passed = passed
            .filter_map(|value| if let [Source::Frame(start)] = value[..] { Some(start) } else { None });
        let is_initialised = |&(at, start): &(Site, i64)| {
            !self.round.contains(&at)
                && usize::try_from(slot.wrapping_sub(start)).is_ok_and(|offset| offset < graph.code[at].len())
        };
        let is_constructed = |start| {
            values.calls.iter().any(|(at, call)| {
                !self.round.contains(at)
                    && call.arguments[0] == [Source::Frame(start)]
                    && graph.after(*at)[site]
            })
        };
        taken(site).into_iter().chain(passed).any(|start| {
            offset == Some(slot.wrapping_sub(start))
                || start <= slot
                    && (values.slots.iter().any(is_initialised) || offset.is_none() && is_constructed(start))
                    && (0..graph.code.len()).filter_map(taken).all(|other| other <= start || other > slot)
        })
    }
}

/// Whether an instruction combines two values, as that of a quota or of a set of rights does, or advances a total.
fn accumulates(instruction: &Instruction, is_total: bool) -> bool {
    match instruction.op() {
        _ if is_total && instruction.is_sum() => true,
        Op::Add | Op::Subtract | Op::Xor | Op::Or | Op::And => instruction.number(1).is_none(),
        Op::Address => instruction.index().is_some(),
        _ => instruction.is_other_sum(),
    }
}
