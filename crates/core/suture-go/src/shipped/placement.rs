//! Finds each symbol of a twin in the shipped program.
//!
//! The table of functions gives the first guesses. The link map says which bytes of a symbol are references, so the
//! shipped bytes there lead to more guesses. A guess holds if all other bytes are equal, and the guesses for its
//! constants and types hold too.

use rustc_hash::{FxHashMap, FxHashSet};
use suture_elf::{Build, Cpu};

use crate::arch::{self, aarch64};
use crate::bytes::equal_outside;
use crate::descriptor::{Descriptor, ITAB_METHODS, POINTER};
use crate::link_map::{Form, Id, Kind, Reference};
use crate::module::{Function, Module};
use crate::names;
use crate::program::Program;

/// The linker puts these in the place of a method or an initialiser that nothing needs.
const STAND_INS: [&str; 2] = ["runtime.unreachableMethod", "runtime.mapinitnoop"];

pub(super) struct Placement {
    /// For each symbol of the twin.
    found: Vec<Found>,
    /// The entries of the shipped program's Go functions that are not proven, ascending.
    pub(super) unproven: Vec<u64>,
    /// A function of the twin that is not proven.
    pub(super) extra: Option<Id>,
    /// The functions of the twin whose names the shipped program lacks.
    pub(super) absent: FxHashSet<Id>,
    /// The place of the goroutine in thread-local storage, if the twin has another. It depends on the C code.
    pub(super) thread_offset: Option<[u8; 4]>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Found {
    address: Option<u64>,
    /// Whether the content is equal too.
    is_equal: bool,
    /// Whether its users disagree about its address.
    is_contested: bool,
}

/// The assumption that a symbol lies at an address.
struct Guess {
    id: Id,
    address: u64,
    holds: bool,
    /// The guesses that follow from its references.
    parts: Vec<usize>,
    /// The guesses that fail with it.
    dependents: Vec<usize>,
}

struct Search<'s, 'd> {
    twin: &'s Program<'s, 'd>,
    build: &'s Build<'d>,
    module: &'s Module<'d>,
    guesses: Vec<Guess>,
    index: FxHashMap<(Id, u64), usize>,
    thread_offset: Option<[u8; 4]>,
}

impl Placement {
    pub(super) fn find<'d>(twin: &Program<'_, 'd>, build: &Build<'d>, module: &Module<'d>) -> Self {
        let mut by_name = FxHashMap::<_, Vec<_>>::default();
        let entries = module.go_entries();
        // The wrapper between the conventions of Go and of assembly has the name of its function.
        let key = |function: Function<'_, 'd>| (function.name(), function.is_generated());
        for (entry, function) in entries.iter().filter_map(|entry| Some((*entry, module.function(*entry)?))) {
            by_name.entry(key(function)).or_default().push(entry);
        }
        let (guesses, index) = Default::default();
        let mut search = Search { twin, build, module, guesses, index, thread_offset: None };
        let (mut seeds, mut absent) = (Vec::new(), FxHashSet::default());
        for (id, function) in twin.symbols().filter_map(|(id, _)| Some((id, twin.function(id)?))) {
            let namesakes = by_name.get(&key(function)).into_iter().flatten();
            let namesakes: Vec<_> = namesakes.map(|entry| search.guess(id, *entry)).collect();
            absent.extend(namesakes.is_empty().then_some(id));
            seeds.push(namesakes);
        }
        search.test_all();
        // Functions that share their name and their code are told apart by their callers.
        let certain = seeds.iter().filter_map(|namesakes| {
            let mut holding = namesakes.iter().copied().filter(|at| search.guesses[*at].holds);
            holding.next().filter(|_| holding.next().is_none())
        });
        let found = search.settle(certain.collect());
        let is_proven = |id: &Id| found[*id as usize].is_equal;
        let functions = || twin.symbols().map(|(id, _)| id).filter(|id| twin.function(*id).is_some());
        let proven: FxHashSet<_> =
            functions().filter(is_proven).filter_map(|id| found[id as usize].address).collect();
        absent.retain(|id| found[*id as usize].address.is_none());
        Self {
            unproven: entries.into_iter().filter(|entry| !proven.contains(entry)).collect(),
            extra: functions()
                .find(|id| !is_proven(id) && twin.function(*id).is_some_and(|own| own.is_of_go())),
            absent,
            thread_offset: search.thread_offset,
            found,
        }
    }

    /// A function has one also if only its proven callers show where it is.
    pub(super) fn address(&self, id: Id) -> Option<u64> {
        self.found[id as usize].address
    }

    pub(super) fn is_proven(&self, function: Id) -> bool {
        self.found[function as usize].is_equal
    }

    pub(super) fn has_other_value(&self, variable: Id) -> bool {
        !self.found[variable as usize].is_equal
    }
}

impl Search<'_, '_> {
    fn guess(&mut self, id: Id, address: u64) -> usize {
        *self.index.entry((id, address)).or_insert_with(|| {
            self.guesses.push(Guess { id, address, holds: true, parts: Vec::new(), dependents: Vec::new() });
            self.guesses.len() - 1
        })
    }

    fn test_all(&mut self) {
        let (mut at, mut failed) = (0, Vec::new());
        while at < self.guesses.len() {
            failed.extend(self.test(at).is_none().then_some(at));
            at += 1;
        }
        while let Some(at) = failed.pop() {
            self.guesses[at].holds = false;
            failed.append(&mut self.guesses[at].dependents);
        }
    }

    /// Compares the content, and adds the guesses for the references. `None` if the guess fails.
    fn test(&mut self, at: usize) -> Option<()> {
        let (twin, Guess { id, address, .. }) = (self.twin, &self.guesses[at]);
        let (id, address, symbol) = (*id, *address, twin.symbol(*id));
        if symbol.kind == Kind::Foreign || symbol.size == 0 {
            return Some(());
        }
        self.has_content(id, address).then_some(())?;
        let function = self.module.function(address).filter(|_| symbol.kind == Kind::Function);
        for reference in &symbol.references {
            let target = twin.symbol(reference.target);
            let linked = match reference.form {
                Form::FunctionData => function?.data_address(reference.offset as usize),
                form => self.module.linked(self.build, address + u64::from(reference.offset), form),
            };
            // Each link leaves out the methods and the pointer types that it doesn't need.
            let is_optional = symbol.kind == Kind::Type && reference.form != Form::Address;
            let linked = linked.filter(|_| {
                !is_optional || self.build.read(address + u64::from(reference.offset), 4) != Some(&[0; 4])
            });
            let Some(to) = linked.map(|to| to.wrapping_sub(reference.addend.cast_unsigned())) else {
                is_optional.then_some(())?;
                continue;
            };
            if let Some(own) = twin.function(reference.target).filter(Function::is_of_go) {
                let names = [own.name(), self.module.function(to)?.name()];
                if names.iter().any(|name| STAND_INS.contains(name)) {
                    continue;
                }
                // The linker may merge equal closures under the name of either.
                (names[0] == names[1] || names.into_iter().all(names::is_numbered_function)).then_some(())?;
            }
            let part = self.guess(reference.target, to);
            self.guesses[at].parts.push(part);
            let is_content = matches!(target.kind, Kind::Constant | Kind::Type | Kind::Itab)
                || target.kind == Kind::Variable && symbol.kind == Kind::Variable && !target.is_named;
            if is_content {
                self.guesses[part].dependents.push(at);
            }
        }
        Some(())
    }

    fn has_content(&mut self, id: Id, address: u64) -> bool {
        let (twin, symbol) = (self.twin, self.twin.symbol(id));
        let own = twin.bytes(symbol);
        let its = match self.build.read(address, symbol.size.into()) {
            Some(bytes) => bytes,
            None if symbol.kind == Kind::Variable && self.module.is_variable(address) => &[],
            None => return false,
        };
        let mut fields: Vec<_> = symbol.references.iter().filter_map(Reference::field).collect();
        match symbol.kind {
            Kind::Function => {
                let frames =
                    [twin.function(id), self.module.function(address)].map(|own| Some(own?.frames()));
                if frames[0] != frames[1] {
                    return false;
                }
                let is_equal = equal_outside(own, its, fields.iter().copied());
                return match self.build.cpu() {
                    Cpu::X86_64 => is_equal || self.differs_in_thread_offset([own, its], fields),
                    Cpu::Aarch64 => {
                        let in_code = symbol
                            .references
                            .iter()
                            .filter(|own| matches!(own.form, Form::Branch | Form::Page));
                        is_equal
                            && in_code.filter_map(Reference::field).all(|(start, end)| {
                                aarch64::differ_only_in_target(&own[start..end], &its[start..end])
                            })
                    }
                };
            }
            Kind::Type => {
                let methods = Descriptor::of(twin, id).methods();
                fields.extend(methods.iter().map(|method| (method.offset + 4, method.offset + 16)));
                fields.push((POINTER, POINTER + 4));
            }
            Kind::Itab => fields.push((ITAB_METHODS, own.len())),
            _ => {}
        }
        fields.sort_unstable();
        equal_outside(own, its, fields.into_iter())
    }

    fn differs_in_thread_offset(&mut self, [own, its]: [&[u8]; 2], mut fields: Vec<(usize, usize)>) -> bool {
        let places = arch::thread_offsets(own);
        fields.extend(places.iter().map(|at| (*at, at + 4)));
        fields.sort_unstable();
        equal_outside(own, its, fields.into_iter())
            && places
                .iter()
                .filter_map(|at| its.get(*at..)?.first_chunk())
                .all(|offset| self.thread_offset.get_or_insert(*offset) == offset)
    }

    /// Accepts the guesses that follow from these, unless they contradict each other.
    fn settle(&self, mut open: Vec<usize>) -> Vec<Found> {
        let twin = self.twin;
        let (mut found, mut seen) =
            (vec![Found::default(); twin.map.symbols.len()], vec![false; self.guesses.len()]);
        let mut owners = FxHashMap::default();
        while let Some(at) = open.pop() {
            let Guess { id, address, holds, parts, .. } = &self.guesses[at];
            if std::mem::replace(&mut seen[at], true) {
                continue;
            }
            let symbol = twin.symbol(*id);
            open.extend(parts.iter().filter(|_| *holds));
            // A constant may have copies, and so may a symbol without a size.
            let is_unique = symbol.size > 0 && !matches!(symbol.kind, Kind::Constant | Kind::Foreign);
            let entry = &mut found[*id as usize];
            if entry.address.is_none() {
                (entry.address, entry.is_equal) = (Some(*address), *holds);
            }
            entry.is_contested |= is_unique && entry.address != Some(*address);
            if let Some(other) =
                is_unique.then(|| owners.insert(*address, *id)).flatten().filter(|other| other != id)
            {
                (found[*id as usize].is_contested, found[other as usize].is_contested) = (true, true);
            }
        }
        let contested: Vec<_> =
            twin.symbols().map(|(id, _)| id).filter(|id| found[*id as usize].is_contested).collect();
        for id in contested {
            found[id as usize] = Found::default();
            twin.users(id).iter().for_each(|user| found[*user as usize].is_equal = false);
        }
        found
    }
}
