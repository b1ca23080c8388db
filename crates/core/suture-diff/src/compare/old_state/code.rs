//! Describes a function of C, C++ or Rust to [`crate::formulas`].

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use suture_elf::Slot;

use super::arities::Arities;
use super::graph::{Graph, Site};
use super::index::{Target, immediate_address, operand_address, target};
use super::outputs::Version;
use super::tracer::literal;
use super::values::Source;
use super::{async_main, library};
use crate::arch::{Instruction, Register};
use crate::formulas::{Code, Output, fingerprint};
use crate::names;

pub(super) struct Function<'a, 'd> {
    version: Version<'a, 'd>,
    graph: Rc<Graph<'d>>,
    loops: Rc<[BTreeSet<Site>]>,
    /// The calls whose results in memory can't be compared.
    undescribed: BTreeSet<Site>,
    arities: Arities,
}

impl<'a, 'd> Function<'a, 'd> {
    pub(super) fn of(version: Version<'a, 'd>) -> Self {
        let Version { program, function, .. } = version;
        Self {
            version,
            graph: program.graph(function),
            loops: program.loops(function),
            undescribed: BTreeSet::new(),
            arities: Arities::of(version),
        }
    }

    /// A future stores the results of all that it awaits, and an unrelated edit can make rustc inline some of those calls.
    /// Its other calls share slots, and would become a part of each value that its loop computes.
    pub(super) fn both(versions: [Version<'a, 'd>; 2]) -> [Self; 2] {
        let mut both = versions.map(Self::of);
        let [old, new] = &mut both;
        old.arities.share(&mut new.arities);
        if versions.iter().any(|version| async_main::is_future(version.program, version.function)) {
            let mut calls: BTreeMap<_, [Vec<Site>; 2]> = BTreeMap::new();
            for (side, function) in both.iter().enumerate() {
                for site in function.graph.calls.keys() {
                    calls.entry(function.version.callee(*site)).or_default()[side].push(*site);
                }
            }
            calls.retain(|_, [was, is]| {
                was.len() != is.len() || !was.iter().any(|site| both[0].stores_output(*site))
            });
            for [was, is] in calls.into_values() {
                both[0].undescribed.extend(was);
                both[1].undescribed.extend(is);
            }
        }
        both
    }

    /// Whether a store may copy what a call has left in the frame, before another call replaces it.
    fn stores_output(&self, call: Site) -> bool {
        let (values, outputs) = (self.version.values(), self.outputs(call));
        outputs.iter().any(|Output { slots, .. }| {
            let replaces = |at: Site| {
                at != call
                    && self
                        .outputs(at)
                        .iter()
                        .any(|other| other.is_result && other.slots.contains(&slots.start))
            };
            let after = LazyCell::new(|| self.graph.reach(call, &|from, _| !replaces(from)));
            let is_part = |source: &Source| matches!(source, Source::Slot(slot) if slots.contains(slot));
            values.stores.iter().any(|store| store.value.iter().any(is_part) && after[store.site])
        })
    }

    fn symbol_at(&self, address: u64, len: usize) -> u32 {
        let side = self.version.program.side;
        if let Some(Slot::TlsOffset(variable) | Slot::TlsPair(variable) | Slot::TlsDescriptor(variable)) =
            side.build.slot(address)
        {
            return fingerprint(variable.map_err(|import| import.name));
        }
        match (side.at(address).filter(|id| !side.is_content(*id)), target(side, address)) {
            // Each event of `tracing` has such a variable, which a patch replaces if the event moves.
            (Some(id), _) if side.entity(id).name.contains("__CALLSITE") => 0,
            (Some(id), _) => fingerprint((self.version.to_old)(id))
                .wrapping_add((address - side.entity(id).address) as u32),
            (_, Some(Target::Imported(name))) => fingerprint(name),
            (_, Some(Target::Local(id))) if !side.is_content(id) => fingerprint((self.version.to_old)(id)),
            _ => fingerprint(
                literal(side, address)
                    .map(|text| side.build.read(address, len as u64).filter(|_| len > 0).unwrap_or(text)),
            ),
        }
    }
}

impl Code for Function<'_, '_> {
    fn instructions(&self) -> &[Instruction] {
        &self.graph.code
    }

    fn entry(&self) -> Site {
        self.graph.entry
    }

    fn exits(&self) -> Vec<Site> {
        self.graph.exits.clone()
    }

    fn results(&self, _: Site) -> Vec<Register> {
        Vec::from_iter(self.version.program.has_result(self.version.function).then_some(Register::RESULT))
    }

    fn successors(&self) -> &[Vec<Site>] {
        &self.graph.next
    }

    fn is_repeated(&self, at: Site) -> bool {
        self.loops.iter().any(|sites| sites.contains(&at))
    }

    fn slot(&self, at: Site) -> Option<i64> {
        self.graph.slot(at)
    }

    fn symbol(&self, at: Site) -> Option<u32> {
        if self.graph.calls.contains_key(&at) {
            return Some(fingerprint(self.version.callee(at)));
        }
        let instruction = &self.graph.code[at];
        let address = operand_address(self.version.program.side, instruction)?;
        Some(self.symbol_at(address, instruction.len()))
    }

    fn immediate_symbol(&self, at: Site) -> Option<u32> {
        Some(self.symbol_at(immediate_address(self.version.program.side, &self.graph.code[at])?, 0))
    }

    /// Other checks compare the sizes of allocations. Without a signature, a register may hold some leftover.
    fn arguments(&self, at: Site) -> Vec<Register> {
        let Version { program, function, .. } = self.version;
        let values = program.values(function);
        let is_compared = !program.allocates(function, at) || program.callee(function, at).ends_with("dup");
        let Some(call) = values.calls.get(&at).filter(|_| is_compared) else {
            return Vec::new();
        };
        let arity = program.local_callee(function, at).and_then(|callee| program.argument_registers(callee));
        let is_read = |number: &usize| match arity {
            // Rust's standard library names its functions, but not their parameters.
            Some(0) if names::is_rust(program.callee(function, at)) => *number < self.arities.at(at),
            Some(arity) => *number < arity,
            None => {
                *number < self.arities.at(at).max(1)
                    || !self.version.passed(&call.arguments[*number..=*number]).is_empty()
            }
        };
        let set = call.arguments.iter().take_while(|value| !value.is_empty()).count();
        (0..set.max(self.arities.at(at)))
            .filter(is_read)
            .map(|number| Register::ARGUMENTS[number])
            .chain(self.arities.floats(at).iter().copied())
            .collect()
    }

    fn possible_arguments(&self, _: Site) -> Vec<Register> {
        Register::ARGUMENTS.to_vec()
    }

    fn copied(&self, at: Site) -> Option<[Register; 2]> {
        let name = self
            .graph
            .calls
            .contains_key(&at)
            .then(|| self.version.program.callee(self.version.function, at))?;
        (library::copies(name) && !name.contains("printf"))
            .then_some([Register::ARGUMENTS[0], Register::ARGUMENTS[1]])
    }

    fn referenced(&self, at: Site) -> Vec<i64> {
        let Version { program, function, .. } = self.version;
        let (values, name) = (program.values(function), program.callee(function, at));
        let Some(call) =
            values.calls.get(&at).filter(|_| library::changes_container(name) || library::constructs(name))
        else {
            return Vec::new();
        };
        let arity = program.local_callee(function, at).and_then(|callee| program.arity(callee)).unwrap_or(2);
        let passed = call.arguments.iter().skip(program.receiver(function, at)).take(arity).skip(1);
        passed
            .filter_map(|value| if let [Source::Frame(slot)] = value[..] { Some(slot) } else { None })
            .collect()
    }

    fn outputs(&self, at: Site) -> Vec<Output> {
        let Version { program, function, .. } = self.version;
        let (values, mut found) = (program.values(function), Vec::new());
        let Some(call) = values.calls.get(&at) else { return found };
        if let [Source::Frame(start)] = call.arguments[0][..]
            && library::constructs(program.callee(function, at))
        {
            // Small objects are copied word by word.
            let is_pair = ["basic_string_view", "St4pair", "St4span"]
                .iter()
                .any(|kind| program.callee(function, at).contains(kind));
            return vec![Output {
                slots: start..start.saturating_add(if is_pair { 16 } else { 1 }),
                is_result: true,
                is_described: true,
            }];
        }
        let Some(callee) = program.local_callee(function, at) else { return found };
        let is_described = !self.undescribed.contains(&at);
        for (number, argument) in call.arguments.iter().enumerate() {
            let [Source::Frame(start)] = argument[..] else { continue };
            let inner = program.values(callee);
            let mut stores =
                inner.stores.iter().filter(|store| store.base.contains(&Source::Argument(number))).peekable();
            let slots = |offset: i64, len| {
                start.saturating_add(offset)..start.saturating_add(offset).saturating_add_unsigned(len)
            };
            // Rust returns some smaller results in memory too.
            match program
                .aggregate_result_len(callee)
                .filter(|len| number == 0 && (*len > 16 || stores.peek().is_some()))
            {
                Some(len) => found.push(Output { slots: slots(0, len), is_result: true, is_described }),
                None => found.extend(
                    stores
                        .map(|store| Output { slots: slots(store.offset, 1), is_result: false, is_described })
                        .filter(|_| is_described),
                ),
            }
        }
        found
    }

    fn returns_in(&self, _: Site, register: Register) -> bool {
        Register::RESULTS.as_flattened().contains(&register)
    }
}
