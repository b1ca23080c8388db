//! Describes a function of C, C++ or Rust to [`crate::formulas`].

use std::collections::BTreeSet;

use std::rc::Rc;

use iced_x86::{Instruction, Register};

use super::graph::{Graph, Site};
use super::index::{Target, immediate_address, operand_address, target};
use super::outputs::Version;
use super::tracer::literal;
use super::values::Source;
use super::{async_main, library};
use crate::formulas::{Code, Output, fingerprint};

const ARGUMENTS: [Register; 6] =
    [Register::RDI, Register::RSI, Register::RDX, Register::RCX, Register::R8, Register::R9];

pub(super) struct Function<'a, 'd> {
    version: Version<'a, 'd>,
    graph: Rc<Graph<'d>>,
    loops: Rc<[BTreeSet<Site>]>,
}

impl<'a, 'd> Function<'a, 'd> {
    pub(super) fn of(version: Version<'a, 'd>) -> Self {
        let Version { program, function, .. } = version;
        Self { version, graph: program.graph(function), loops: program.loops(function) }
    }

    fn symbol_at(&self, address: u64, len: usize) -> u32 {
        let side = self.version.program.side;
        match (side.at(address).filter(|id| !side.is_content(*id)), target(side, address)) {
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
        Vec::from_iter(self.version.program.has_result(self.version.function).then_some(Register::RAX))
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
        Some(self.symbol_at(address, instruction.memory_size().size()))
    }

    fn immediate_symbol(&self, at: Site) -> Option<u32> {
        Some(self.symbol_at(immediate_address(self.version.program.side, &self.graph.code[at])?, 0))
    }

    /// Other checks compare the sizes of allocations. Without a signature, a register may hold some leftover.
    fn arguments(&self, at: Site) -> Vec<Register> {
        let Version { program, function, .. } = self.version;
        let values = program.values(function);
        let Some(call) = values.calls.get(&at).filter(|_| !program.allocates(function, at)) else {
            return Vec::new();
        };
        let arity = program.local_callee(function, at).and_then(|callee| program.arity(callee));
        let is_read = |number: &usize| match arity {
            Some(arity) => *number < arity,
            None => *number == 0 || !self.version.passed(&call.arguments[*number..=*number]).is_empty(),
        };
        let set = call.arguments.iter().take_while(|value| !value.is_empty()).count();
        (0..set).filter(is_read).map(|number| ARGUMENTS[number]).collect()
    }

    fn possible_arguments(&self, _: Site) -> Vec<Register> {
        ARGUMENTS.to_vec()
    }

    fn copied(&self, at: Site) -> Option<[Register; 2]> {
        let name = self
            .graph
            .calls
            .contains_key(&at)
            .then(|| self.version.program.callee(self.version.function, at))?;
        (library::copies(name) && !name.contains("printf")).then_some([Register::RDI, Register::RSI])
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
            return vec![Output {
                slots: start..start.saturating_add(1),
                is_result: true,
                is_described: true,
            }];
        }
        let Some(callee) = program.local_callee(function, at) else { return found };
        // A future stores the results of all that it awaits, and an unrelated edit can make rustc inline those functions.
        let is_described = !async_main::is_future(program, function);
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
        [Register::RAX, Register::RDX, Register::ZMM0].contains(&register)
    }
}
