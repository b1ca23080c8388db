//! Where a call leaves what it makes of an argument. All its results may depend on that, unless it only sends or receives.

use std::collections::BTreeSet;

use super::arities::takes_result;
use super::conventions::{result_registers, takes_floats};
use super::graph::Site;
use super::library;
use super::program::Program;
use super::values::Source;
use crate::arch::{Op, Register};
use crate::names;
use crate::side::EntityId;

pub(super) struct CallSite<'a, 'd> {
    pub(super) program: &'a Program<'a, 'd>,
    pub(super) function: EntityId,
    pub(super) site: Site,
}

impl CallSite<'_, '_> {
    /// The callee, if the build may have its signature. Rust's standard library only names its functions.
    fn described(&self) -> Option<EntityId> {
        let Self { program, function, site } = *self;
        program.local_callee(function, site).filter(|id| {
            !names::is_rust(self.name()) || program.has_parameters(*id) || program.has_result(*id)
        })
    }

    fn name(&self) -> &str {
        self.program.callee(self.function, self.site)
    }

    /// False if the callee is known to have no parameter in a register.
    pub(super) fn may_take(&self, register: Register) -> bool {
        let Some(callee) = self.described() else { return true };
        if Register::FLOATS.contains(&register) {
            return takes_floats(self.program, callee);
        }
        self.program
            .argument_registers(callee)
            .is_none_or(|count| Register::ARGUMENTS.iter().take(count).any(|own| *own == register))
    }

    /// Whether its results may depend on the value in a register.
    pub(super) fn passes_on(&self, register: Register) -> bool {
        (Register::ARGUMENTS.contains(&register) || Register::FLOATS.contains(&register))
            && self.may_take(register)
            && !library::only_transfers(self.name())
    }

    /// Whether a slot holds an argument for which no register was left.
    pub(super) fn takes_from_stack(&self, slot: i64) -> bool {
        let offset = slot.wrapping_sub(self.program.graph(self.function).depths()[self.site]);
        self.program.values(self.function).calls.get(&self.site).is_some_and(|call| {
            usize::try_from(offset).is_ok_and(|offset| offset < 8 * call.pushed.len())
                && self.passes_on(Register::ARGUMENTS[Register::ARGUMENTS.len() - 1])
        })
    }

    /// The registers with its result. Without a signature, the instructions after the call show them.
    pub(super) fn results(&self) -> Vec<Register> {
        let graph = self.program.graph(self.function);
        let taken = [Register::RESULTS[0][1], Register::RESULTS[1][0]]
            .into_iter()
            .filter(|register| takes_result(&graph, self.site, *register));
        let declared =
            self.described().map_or_else(|| vec![Register::RESULT], |id| result_registers(self.program, id));
        declared.into_iter().chain(taken).collect()
    }

    /// The slot that takes a result in memory.
    pub(super) fn result_slot(&self) -> Option<i64> {
        self.objects().first().copied().filter(|slot| {
            self.program.receiver(self.function, self.site) == 1
                && self.program.values(self.function).calls[&self.site].arguments[0] == [Source::Frame(*slot)]
        })
    }

    /// The slots of an object that it may fill. Its size is unknown, so these are the slots up to the next object
    /// that the caller at most clears, and those that the callee is seen to write.
    pub(super) fn members(&self, start: i64) -> BTreeSet<i64> {
        let Self { program, function, site } = *self;
        let graph = program.graph(function);
        let accesses = || {
            graph
                .code
                .iter()
                .enumerate()
                .filter_map(|(at, one)| Some((one, graph.slot(at).filter(|slot| *slot > start)?)))
        };
        let end = accesses()
            .filter(|(one, _)| one.op() == Op::Address)
            .map(|(_, slot)| slot)
            .min()
            .unwrap_or(i64::MAX);
        let mut found: BTreeSet<_> =
            accesses().map(|(_, slot)| slot).filter(|slot| *slot < end).chain([start]).collect();
        for (one, slot) in accesses() {
            if one.is_memory(0)
                && !one.is_test()
                && !one.register(1).is_some_and(Register::is_vector)
                && one.number(1) != Some(0)
            {
                found.remove(&slot);
            }
        }
        let number = program.values(function).calls[&site]
            .arguments
            .iter()
            .position(|value| value[..] == [Source::Frame(start)]);
        if let Some((callee, number)) = program.local_callee(function, site).zip(number) {
            let values = program.values(callee);
            let stores = values.stores.iter().filter(|store| store.base.contains(&Source::Argument(number)));
            found.extend(stores.map(|store| start.wrapping_add(store.offset)));
        }
        found
    }

    /// The slots whose addresses it gets, so that it may read or fill them.
    pub(super) fn objects(&self) -> Vec<i64> {
        let values = self.program.values(self.function);
        let arguments = values
            .calls
            .get(&self.site)
            .into_iter()
            .flat_map(|call| call.arguments.iter().zip(Register::ARGUMENTS));
        arguments
            .filter_map(|(value, register)| match value[..] {
                [Source::Frame(start)] if self.passes_on(register) => Some(start),
                _ => None,
            })
            .collect()
    }
}
