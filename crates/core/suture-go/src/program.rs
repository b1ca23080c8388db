//! One build with its link map, its debug information and its runtime's tables.

use std::cell::RefCell;
use std::sync::Arc;

use rustc_hash::{FxHashMap, FxHashSet};
use suture_delta::model::JUMP_LEN;
use suture_delta::refusal::{Refusal, RefusalCode};
use suture_elf::Build;
use suture_flow::Place;

use crate::arch::{self, Jump, Trampoline};
use crate::bytes::equal_outside;
use crate::debug::Facts;
use crate::error::GoError;
use crate::hooks::{self, Declared};
use crate::link_map::{Form, Id, Kind, LinkMap, Reference, SECTION, Symbol};
use crate::module::{Function, Module};

/// What identifies a named symbol in both builds.
type Key<'d> = (&'d str, bool);

pub(crate) struct Program<'b, 'd> {
    pub(crate) build: &'b Build<'d>,
    pub(crate) facts: Arc<Facts>,
    pub(crate) module: Module<'d>,
    pub(crate) map: LinkMap<'d>,
    pub(crate) hooks: Declared,
    /// The functions that a partial twin keeps for the packages that it lacks.
    pub(crate) roots: FxHashSet<Id>,
    /// The places of the parameters or the results of the functions that an analysis has asked for.
    pub(crate) passed: RefCell<FxHashMap<(Id, bool), Vec<Place>>>,
    named: FxHashMap<Key<'d>, Id>,
    /// For each symbol those that refer to it, except for a function's own jump tables and for function data.
    users: Vec<Vec<Id>>,
}

impl<'b, 'd> Program<'b, 'd> {
    pub(crate) fn read(build: &'b Build<'d>) -> Result<Self, GoError> {
        let map = build.section(SECTION).and_then(|section| LinkMap::decode(section.data));
        let is_inside = |symbol: &Symbol<'_>| {
            let room = |section: &suture_elf::Section<'_>| section.size - (symbol.address - section.address);
            let has_bytes = build.read(symbol.address, symbol.size.into()).is_some();
            symbol.kind == Kind::Foreign
                || symbol.size == 0
                || has_bytes
                || symbol.kind == Kind::Variable
                    && symbol.references.is_empty()
                    && build
                        .section_at(symbol.address)
                        .is_some_and(|section| u64::from(symbol.size) <= room(section))
        };
        let mut map = map
            .filter(|map| map.symbols.iter().all(is_inside))
            .ok_or_else(|| GoError::damaged("its link map"))?;
        let roots = map.hide_roots();
        let hooks = hooks::take(&mut map);
        let facts = Arc::new(Facts::read(build)?);
        let module = Module::read(build, &facts)?;
        let symbols = (0..).zip(&map.symbols).filter(|(_, symbol)| symbol.is_named);
        let mut named = FxHashMap::default();
        named.reserve(symbols.clone().count());
        named.extend(symbols.map(|(id, symbol)| ((symbol.name, symbol.is_abi0), id)));
        let mut program = Self {
            build,
            facts,
            module,
            map,
            hooks,
            roots,
            passed: RefCell::default(),
            named,
            users: Vec::new(),
        };
        program.users = program.find_users();
        Ok(program)
    }

    /// The same symbols in another link. One that has no address there gets 0.
    pub(crate) fn moved_to<'m>(
        &self,
        build: &'m Build<'d>,
        module: Module<'d>,
        address: impl Fn(Id) -> Option<u64>,
    ) -> Program<'m, 'd> {
        let mut map = self.map.clone();
        for (id, symbol) in (0..).zip(&mut map.symbols) {
            symbol.address = address(id).unwrap_or(0);
        }
        let (facts, named, users) = (Arc::clone(&self.facts), self.named.clone(), self.users.clone());
        Program {
            build,
            facts,
            module,
            map,
            hooks: Declared::default(),
            roots: self.roots.clone(),
            passed: RefCell::default(),
            named,
            users,
        }
    }

    fn find_users(&self) -> Vec<Vec<Id>> {
        let mut users = vec![Vec::new(); self.map.symbols.len()];
        for (id, symbol) in self.symbols() {
            let is_use = |reference: &&Reference| match reference.form {
                Form::FunctionData => false,
                Form::FromText => symbol.kind == Kind::Type,
                _ => !self.is_inside_function(symbol, reference) && reference.target != id,
            };
            for reference in symbol.references.iter().filter(is_use) {
                let known = &mut users[reference.target as usize];
                if known.last() != Some(&id) {
                    known.push(id);
                }
            }
        }
        users
    }

    /// Whether data has the address of an instruction after a function's first, as a jump table does.
    pub(crate) fn is_inside_function(&self, owner: &Symbol<'_>, reference: &Reference) -> bool {
        owner.kind != Kind::Function
            && reference.addend != 0
            && self.symbol(reference.target).kind == Kind::Function
    }

    pub(crate) fn symbols(&self) -> impl Iterator<Item = (Id, &Symbol<'d>)> {
        (0..).zip(&self.map.symbols)
    }

    pub(crate) fn symbol(&self, id: Id) -> &Symbol<'d> {
        &self.map.symbols[id as usize]
    }

    pub(crate) fn users(&self, id: Id) -> &[Id] {
        &self.users[id as usize]
    }

    /// Its symbol with the name of one of another build.
    pub(crate) fn namesake(&self, other: &Symbol<'_>) -> Option<Id> {
        self.find(other.name, other.is_abi0).filter(|_| other.is_named)
    }

    pub(crate) fn find(&self, name: &str, is_abi0: bool) -> Option<Id> {
        let named: &FxHashMap<Key<'_>, Id> = &self.named;
        named.get(&(name, is_abi0)).copied()
    }

    /// The address of one of the runtime's variables.
    pub(crate) fn variable(&self, name: &'static str) -> Result<u64, GoError> {
        let address = self.find(name, false).map(|id| self.symbol(id).address);
        address.filter(|address| *address != 0).ok_or(GoError::NoSymbol(name))
    }

    /// Empty for a variable that begins as zeros.
    pub(crate) fn bytes(&self, symbol: &Symbol<'_>) -> &'d [u8] {
        self.build.read(symbol.address, symbol.size.into()).unwrap_or_default()
    }

    pub(crate) fn function(&self, id: Id) -> Option<Function<'_, 'd>> {
        let symbol = self.symbol(id);
        self.module.function(symbol.address).filter(|_| symbol.kind == Kind::Function)
    }

    /// The trampoline for a function, if its first bytes can become a jump.
    pub(crate) fn trampoline(&self, id: Id, jump: Jump) -> Option<Trampoline> {
        let symbol = self.symbol(id);
        let code = self.bytes(symbol);
        let behind = self.build.read(symbol.address, JUMP_LEN as u64)?.get(code.len()..).unwrap_or_default();
        // Two writes would be needed across pages, but functions are aligned.
        let has_room = behind.iter().all(|byte| *byte == arch::PADDING) && symbol.address.is_multiple_of(8);
        let is_open = has_room && self.function(id).is_some();
        Trampoline::of(code, symbol.address, jump).filter(|_| is_open)
    }

    /// Whether the compiler has written a function, such as the form of a method for a pointer.
    pub(crate) fn is_wrapper(&self, id: Id) -> bool {
        self.function(id).is_some_and(|function| function.is_generated())
    }

    /// The function that a symbol is the value of, or else the symbol.
    pub(crate) fn behind_value(&self, id: Id) -> Id {
        let symbol = self.symbol(id);
        match &symbol.references[..] {
            [code] if crate::names::is_function_value(symbol.name) => code.target,
            _ => id,
        }
    }

    /// Whether two symbols differ at most in what they refer to.
    pub(crate) fn has_shape_of(&self, own: Id, other: &Program<'_, '_>, theirs: Id) -> bool {
        let (own, theirs) = (self.symbol(own), other.symbol(theirs));
        let place = |reference: &Reference| (reference.offset, reference.form, reference.addend);
        (own.kind, own.size) == (theirs.kind, theirs.size)
            && own.references.iter().map(place).eq(theirs.references.iter().map(place))
            && equal_outside(
                self.bytes(own),
                other.bytes(theirs),
                own.references.iter().filter_map(Reference::field),
            )
    }

    /// A refusal that names a symbol, and for a function its place.
    pub(crate) fn refusal(&self, id: Id, code: RefusalCode, message: &str, help: &str) -> Refusal {
        let (file, line) = self.function(id).map_or_default(|function| function.place());
        Refusal { file: file.to_owned(), line, ..refusal(self.symbol(id).name, code, message, help) }
    }
}

pub(crate) fn refusal(symbol: &str, code: RefusalCode, message: &str, help: &str) -> Refusal {
    let [symbol, message, help] = [symbol, message, help].map(str::to_owned);
    Refusal { code, symbol, file: String::new(), line: 0, message, help }
}
