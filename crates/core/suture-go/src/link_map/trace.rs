//! Finds where the linker has put each symbol of the packages.
//!
//! The symbol table places functions and variables. A relocation of a placed symbol names its target, and the
//! linked field gives the target's address. A definition is placed only where the build has its bytes.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;
use suture_elf::{Build, Cpu, SymbolKind};

use super::archive::{Definition, Meant, Objects, Relocation};
use super::interfaces::Calls;
use super::{Form, Id, Kind, LinkMap, Reference, Symbol};
use crate::arch::aarch64;
use crate::bytes::equal_outside;
use crate::error::GoError;
use crate::module::{INLINE_TREE, Module};
use crate::names;

/// The first bytes of a type hold its size, kind and hash.
const TYPE_HEAD_LEN: u64 = 24;
/// The linker may change this many bytes of an instruction before a thread-local offset.
const RELAXED_LEN: usize = 3;
/// Names of strings contain the whole string.
const LOCAL_NAME_LEN_MAX: usize = 160;

struct Tracer<'t, 'd> {
    build: &'t Build<'d>,
    module: &'t Module<'d>,
    objects: &'t Objects<'d>,
    symbols: Vec<Symbol<'d>>,
    /// Placed definitions whose references are still to be followed, and whether each is a function's data.
    open: Vec<(Id, Definition<'d>, bool)>,
    /// The placed symbols of the symbol table.
    listed: FxHashMap<u64, Id>,
    placed: FxHashMap<(u64, u32, &'d str), Id>,
    by_name: FxHashMap<&'d str, &'t suture_elf::Symbol<'d>>,
    by_address: BTreeMap<u64, &'t suture_elf::Symbol<'d>>,
    types: FxHashMap<&'d [u8], Vec<Definition<'d>>>,
    calls: Calls<'d>,
    /// The names of the types and itabs that each symbol puts into interfaces.
    conversions: Vec<(Id, &'d str)>,
}

pub(super) fn trace<'d>(
    build: &Build<'d>,
    module: &Module<'d>,
    objects: &Objects<'d>,
) -> Result<LinkMap<'d>, GoError> {
    let is_there = |symbol: &&suture_elf::Symbol<'_>| {
        symbol.section.is_some()
            && matches!(symbol.kind, SymbolKind::Function | SymbolKind::Object | SymbolKind::Untyped)
    };
    let table = || build.symbols().iter().filter(is_there);
    // A name with a star stands for all strings, or all types.
    let sized = table().filter(|symbol| symbol.size > 0 && !symbol.name.ends_with('*'));
    let mut tracer = Tracer {
        build,
        module,
        objects,
        symbols: Vec::new(),
        open: Vec::new(),
        listed: FxHashMap::default(),
        placed: FxHashMap::default(),
        by_name: table().map(|symbol| (symbol.name, symbol)).collect(),
        by_address: sized.map(|symbol| (symbol.address, symbol)).collect(),
        types: FxHashMap::default(),
        calls: Calls::default(),
        conversions: Vec::new(),
    };
    tracer.index_types();
    tracer.place_listed();
    tracer.follow()?;
    tracer.place_inlined_closures()?;
    tracer.place_other_types()?;
    let code = tracer.by_address.values().filter(|symbol| symbol.kind == SymbolKind::Function);
    for symbol in code.copied().collect::<Vec<_>>() {
        if !tracer.placed.contains_key(&(symbol.address, symbol.size as u32, "")) {
            tracer.foreign(symbol.name, symbol.address, symbol.size as u32);
        }
    }
    let types =
        (0..).zip(&tracer.symbols).filter(|(_, symbol)| matches!(symbol.kind, Kind::Type | Kind::Itab));
    let types: FxHashMap<_, _> = types.map(|(id, symbol)| (symbol.name, id)).collect();
    Ok(LinkMap {
        conversions: tracer
            .conversions
            .iter()
            .filter_map(|(id, name)| Some([*id, *types.get(name)?]))
            .collect(),
        foreign_digest: objects.foreign_digest,
        symbols: tracer.symbols,
        interfaces: tracer.calls.into_interfaces(),
    })
}

impl<'d> Tracer<'_, 'd> {
    fn index_types(&mut self) {
        let mut all: Vec<_> = self.objects.names().filter(|name| name.starts_with("type")).collect();
        all.sort_unstable();
        for definition in all.into_iter().flat_map(|name| self.objects.named(name)).filter(|own| own.is_type)
        {
            if let Some(head) = definition.data.get(..TYPE_HEAD_LEN as usize) {
                self.types.entry(head).or_default().push(definition);
            }
        }
    }

    fn place_listed(&mut self) {
        // The symbol table has a full stop for each middle dot.
        let dotted = self.objects.names().filter(|name| name.contains('·'));
        let dotted: FxHashMap<String, &str> = dotted.map(|name| (name.replace('·', "."), name)).collect();
        for symbol in self.by_address.clone().into_values() {
            let name = symbol.name.trim_end_matches(".abi0");
            let mut definitions = self.objects.named(dotted.get(name).copied().unwrap_or(name));
            let fits =
                |own: &Definition<'d>| u64::from(own.size) == symbol.size && self.has(own, symbol.address);
            if let Some(definition) = definitions.find(fits) {
                let id = self.place(definition, symbol.address, false);
                self.listed.insert(symbol.address, id);
            }
        }
    }

    /// Go 1.27 knows closures by a hash, and keeps one that only a table of inlined calls names.
    fn place_inlined_closures(&mut self) -> Result<(), GoError> {
        let mut left = FxHashMap::<_, Vec<_>>::default();
        for symbol in self.by_address.values().filter(|symbol| symbol.kind == SymbolKind::Function) {
            if !self.placed.contains_key(&(symbol.address, symbol.size as u32, "")) {
                left.entry(symbol.name).or_default().push(*symbol);
            }
        }
        for definition in self.objects.hashed(|name| left.contains_key(name)) {
            for symbol in &left[definition.name] {
                if u64::from(definition.size) == symbol.size && self.has(&definition, symbol.address) {
                    self.place(definition, symbol.address, false);
                }
            }
        }
        self.follow()
    }

    /// Places the types that nothing refers to. Reflection can find them, and a patch must not bring them again.
    fn place_other_types(&mut self) -> Result<(), GoError> {
        let mut taken: Vec<_> =
            self.symbols.iter().map(|own| (own.address, own.address + u64::from(own.size))).collect();
        taken.push((self.module.types.end, u64::MAX));
        taken.sort_unstable();
        let mut free = self.module.types.start;
        for (start, end) in taken {
            let end_of_gap = start.min(self.module.types.end);
            let is_read = |address: &u64| self.build.section_at(*address).is_some();
            let gap: Vec<_> = (free.next_multiple_of(8)..end_of_gap).step_by(8).take_while(is_read).collect();
            for address in gap {
                self.type_at(address);
            }
            free = free.max(end).min(self.module.types.end);
        }
        self.follow()
    }

    fn type_at(&mut self, address: u64) -> Option<Id> {
        let definitions = self.types.get(self.build.read(address, TYPE_HEAD_LEN)?)?;
        let definition = *definitions.iter().find(|own| self.has(own, address))?;
        Some(self.place(definition, address, false))
    }

    /// Whether the build has the bytes of a definition at an address.
    fn has(&self, definition: &Definition<'_>, address: u64) -> bool {
        let Some(section) = self.build.section_at(address) else { return definition.size == 0 };
        let field = |relocation: Relocation| {
            let start = relocation.offset as usize;
            let before = if relocation.target.is_none() { RELAXED_LEN } else { 0 };
            (start.saturating_sub(before), start + usize::from(relocation.size))
        };
        let linked = self.build.read(address, definition.size.into()).unwrap_or_default();
        // On aarch64 a field is a whole instruction, and may be all that a wrapper has.
        let has_branches = || {
            definition.relocations().into_iter().map(field).all(|(start, end)| {
                let [own, its] =
                    [definition.data, linked].map(|code| code.get(start..end).unwrap_or_default());
                !aarch64::is_branch(own) || aarch64::differ_only_in_target(own, its)
            })
        };
        // A variable of C is declared in Go as one byte, and lies outside of Go's variables.
        let is_of_c = definition.size > 0 && linked.is_empty() && !self.module.is_variable(address);
        !is_of_c
            && u64::from(definition.size) <= section.size - (address - section.address)
            && (definition.size == 0 || section.is_code() == definition.is_function())
            && equal_outside(definition.data, linked, definition.relocations().into_iter().map(field))
            && (self.build.cpu() != Cpu::Aarch64 || !definition.is_function() || has_branches())
    }

    fn place(&mut self, definition: Definition<'d>, address: u64, is_function_data: bool) -> Id {
        let key = (address, definition.size, if definition.size == 0 { definition.name } else { "" });
        if let Some(id) = self.placed.get(&key) {
            return *id;
        }
        let Definition { name, size, is_local, .. } = definition;
        let (kind, is_named) = match () {
            () if definition.is_function() => {
                (Kind::Function, !is_local && (names::is_init(name) || !names::is_numbered_function(name)))
            }
            () if definition.is_itab => (Kind::Itab, true),
            () if definition.is_type && size >= 48 && !is_local => (Kind::Type, true),
            () if self.module.is_variable(address) => {
                (Kind::Variable, !is_local && !names::is_numbered_data(name))
            }
            () => (Kind::Constant, !is_local && !names::is_numbered_data(name) && !is_function_data),
        };
        let is_cut = !is_named && kind != Kind::Function;
        let name = if is_cut { &name[..name.floor_char_boundary(LOCAL_NAME_LEN_MAX)] } else { name };
        let (is_abi0, is_listed) = (kind == Kind::Function && definition.abi == 0, definition.is_listed);
        let id = self.symbols.len() as Id;
        self.symbols.push(Symbol {
            name,
            address,
            size,
            kind,
            is_named,
            is_abi0,
            is_listed,
            references: Vec::new(),
        });
        self.placed.insert(key, id);
        self.open.push((id, definition, is_function_data));
        id
    }

    fn foreign(&mut self, name: &'d str, address: u64, size: u32) -> Id {
        *self.placed.entry((address, size, name)).or_insert_with(|| {
            let (is_abi0, is_listed, references) = (false, false, Vec::new());
            self.symbols.push(Symbol {
                name,
                address,
                size,
                kind: Kind::Foreign,
                is_named: true,
                is_abi0,
                is_listed,
                references,
            });
            self.symbols.len() as Id - 1
        })
    }

    fn follow(&mut self) -> Result<(), GoError> {
        while let Some((id, definition, is_function_data)) = self.open.pop() {
            let address = self.symbols[id as usize].address;
            let untraced = |address| GoError::Untraced { from: definition.name.to_owned(), address };
            let mut references = Vec::new();
            for relocation in definition.relocations().into_iter().filter(|own| own.target.is_some()) {
                let field = address + u64::from(relocation.offset);
                let meant = relocation.target.and_then(|link| self.objects.meant(definition.object, link));
                let meant = meant.ok_or_else(|| untraced(field))?;
                let form =
                    if self.build.cpu() == Cpu::Aarch64 && definition.is_function() && !relocation.is_address
                    {
                        if meant.name == aarch64::THREAD_VARIABLE {
                            continue;
                        }
                        let code = self.build.read(field, relocation.size.into());
                        let known = code.and_then(|code| aarch64::target(code, field));
                        known.map(|_| if relocation.size == 4 { Form::Branch } else { Form::Page })
                    } else {
                        form(&definition, relocation, &meant, is_function_data)
                    };
                let form = form.ok_or_else(|| untraced(field))?;
                let Some(to) = self.linked(field, form, relocation) else { continue };
                let target = self.locate(&meant, to, false).ok_or_else(|| untraced(to))?;
                references.push(Reference {
                    offset: relocation.offset,
                    form,
                    target,
                    addend: relocation.addend,
                });
            }
            let function = self.module.function(address).filter(|_| definition.is_function());
            for (index, link) in
                definition.function_data().enumerate().filter(|(index, _)| *index != INLINE_TREE)
            {
                let Some((link, to)) = link.zip(function.and_then(|own| own.data_address(index))) else {
                    continue;
                };
                let meant = self.objects.meant(definition.object, link).unwrap_or_default();
                let target = self.locate(&meant, to, true).ok_or_else(|| untraced(to))?;
                references.push(Reference {
                    offset: index as u32,
                    form: Form::FunctionData,
                    target,
                    addend: 0,
                });
            }
            self.symbols[id as usize].references = references;
            let marked = definition.markers().filter(|(_, offset)| *offset == 0);
            let marked = marked.filter_map(|(link, _)| self.objects.meant(definition.object, link));
            self.conversions.extend(marked.map(|meant| (id, meant.name)));
            if definition.is_function() {
                self.calls.add(self.objects, id, &definition);
            }
        }
        Ok(())
    }

    /// The address of the target of a field. `None` if the linker has left the target out.
    fn linked(&self, field: u64, form: Form, relocation: Relocation) -> Option<u64> {
        let value = self.module.linked(self.build, field, form)?;
        let is_zero = match form {
            Form::Address => value == 0,
            Form::FromText | Form::FromTypes | Form::FromConstants => {
                self.build.read(field, 4) == Some(&[0; 4])
            }
            Form::Address32 | Form::FunctionData | Form::Relative | Form::Branch | Form::Page => false,
        };
        (!relocation.is_weak || !is_zero).then(|| value.wrapping_sub(relocation.addend.cast_unsigned()))
    }

    fn locate(&mut self, meant: &Meant<'_, 'd>, address: u64, is_function_data: bool) -> Option<Id> {
        // The linker's own symbols mark the borders of others, and have their addresses.
        let has_content = meant.name.is_empty() || meant.definitions().any(|own| own.size > 0);
        let is_empty = meant.definitions().next().is_some() && meant.definitions().all(|own| own.size == 0);
        let is_listed = |symbol: &&suture_elf::Symbol<'_>| symbol.address == address;
        let by_name = self.by_name.get(meant.name).copied().filter(is_listed);
        if let Some(id) = self.listed.get(&address).filter(|_| has_content && !is_empty) {
            return Some(*id);
        }
        let known = meant
            .definitions()
            .find_map(|own| self.placed.get(&(address, own.size, "")).filter(|_| own.size > 0));
        if let Some(id) = known {
            return Some(*id);
        }
        let fits = |own: &Definition<'d>| (own.size > 0 || is_empty) && self.has(own, address);
        if let Some(definition) = meant.definitions().find(fits) {
            return Some(self.place(definition, address, is_function_data));
        }
        let own_type = if meant.name.is_empty() { self.type_at(address) } else { None };
        own_type.or_else(|| {
            match by_name.or_else(|| self.by_address.get(&address).copied().filter(|_| has_content)) {
                Some(symbol) => Some(self.foreign(symbol.name, address, symbol.size as u32)),
                // A library has it.
                None => (!has_content).then(|| self.foreign(meant.name, address, 0)),
            }
        })
    }
}

fn form(
    owner: &Definition<'_>,
    relocation: Relocation,
    meant: &Meant<'_, '_>,
    is_function_data: bool,
) -> Option<Form> {
    // Of the runtime's symbols that have no name in objects, a function's data refer only to functions.
    let is_code = meant.definitions().next().map_or(is_function_data, |own| own.is_function());
    Some(match (relocation.size, relocation.is_address) {
        (8, true) => Form::Address,
        (4, true) => Form::Address32,
        (4, false) if owner.is_function() => Form::Relative,
        (4, false) if is_code => Form::FromText,
        (4, false) if is_function_data => Form::FromConstants,
        (4, false) => Form::FromTypes,
        _ => return None,
    })
}
