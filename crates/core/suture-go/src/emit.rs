//! Makes the delta: the changed functions, all that they need and the process lacks, and a module that describes both.
//!
//! The runtime counts offsets of types and code from the start of a module's types and code. The patch's module
//! shares both starts with the old build, so that old and new types can name each other.

mod hooks;
mod object;
mod plugins;
mod runtime;
mod sites;
mod tables;

use std::collections::{BTreeMap, BTreeSet};

use rustc_hash::FxHashMap;
use suture_delta::Delta;
use suture_delta::go::{Awaited, BaseCode, GoModule, Itab, Method, OldCode};
use suture_delta::model::{self, BuildRef, Meta, Overwrite, Range, RelocationKind, Target};
use suture_delta::refusal::{Refusal, RefusalCode};
use suture_delta::report::Report;

use crate::arch;
use crate::changes::{Changes, Revived};
use crate::descriptor::{Descriptor, ITAB_METHODS};
use crate::error::GoError;
use crate::link_map::{Form, Id, Kind, Reference};
use crate::program::{Program, refusal};
use object::{Object, Part};
use tables::Tables;

/// How the name of a word begins, from which code loads the address of an itab.
pub(crate) const SLOT: &str = "address of ";

pub(crate) struct Emitted {
    /// Without its report.
    pub(crate) delta: Delta,
    /// The symbols of the new build that it has, and its own symbol for each.
    pub(crate) carried: Vec<Id>,
    pub(crate) placed: FxHashMap<Id, u32>,
}

struct Emitter<'o, 'd> {
    changes: &'o Changes<'o, 'd>,
    old: &'o Program<'o, 'd>,
    new: &'o Program<'o, 'd>,
    object: Object,
    /// The symbol of the delta for each carried one.
    placed: FxHashMap<Id, u32>,
    /// The new itabs that the runtime may have made already, each with the words that hold its address.
    shared: BTreeMap<Id, Vec<u32>>,
    slots: FxHashMap<Id, u32>,
}

pub(crate) fn emit(changes: &Changes<'_, '_>, builds: [BuildRef; 2]) -> Result<Emitted, Vec<Refusal>> {
    let carried = needed(changes)?;
    let (old, new) = (changes.process, changes.pairs.new);
    let is_shared = |id: &&Id| {
        let symbol = new.symbol(**id);
        symbol.kind == Kind::Itab && symbol.references.iter().take(2).all(|own| changes.is_there(own.target))
    };
    let shared = carried.iter().filter(is_shared).map(|id| (*id, Vec::new())).collect();
    let emitter = Emitter {
        changes,
        old,
        new,
        object: Object::new(),
        placed: FxHashMap::default(),
        shared,
        slots: FxHashMap::default(),
    };
    emitter.emit(carried, builds).map_err(|error| {
        let message = format!("the builds can't be linked into a delta: {error}");
        vec![refusal(
            "",
            RefusalCode::InconsistentBuild,
            &message,
            "make both builds again with `suture build`",
        )]
    })
}

/// Whether a reference must lead into the delta, even if the process has an equal target.
fn is_own(new: &Program<'_, '_>, owner: Id, reference: &Reference, replaced: &BTreeSet<Id>) -> bool {
    matches!(reference.form, Form::FunctionData | Form::FromConstants)
        || new.is_inside_function(new.symbol(owner), reference) && replaced.contains(&reference.target)
}

/// The symbols of the new build that the delta has to carry, in the order of their addresses.
fn needed(changes: &Changes<'_, '_>) -> Result<Vec<Id>, Vec<Refusal>> {
    let new = changes.pairs.new;
    let replaced: BTreeSet<Id> = changes.replaced.iter().map(|(_, after, _)| *after).collect();
    let methods =
        changes.revived.iter().flat_map(|own| [own.new.signature, own.new.code[0], own.new.code[1]]);
    let hooks = || changes.hooks.into_iter().flatten();
    let runner = new.hooks.runner.filter(|_| hooks().next().is_some());
    let used = methods.flatten().chain(runner.into_iter().flatten()).filter(|id| !changes.is_there(*id));
    let mut open: Vec<Id> = used.chain(hooks()).chain(replaced.iter().copied()).collect();
    let (mut all, mut refusals) = (BTreeSet::new(), Vec::new());
    while let Some(id) = open.pop() {
        if !all.insert(id) {
            continue;
        }
        let values = changes
            .errors
            .iter()
            .filter(|error| error.variable == id)
            .flat_map(|error| [error.itab, error.text]);
        open.extend(values.filter(|id| !changes.is_there(*id)));
        for reference in &new.symbol(id).references {
            let target = new.symbol(reference.target);
            if target.kind == Kind::Foreign && changes.address(reference.target).is_none() {
                let message = format!(
                    "it refers to {}, which belongs to C and has no place in the old build",
                    target.name
                );
                refusals.push(new.refusal(
                    id,
                    RefusalCode::UnresolvedReference,
                    &message,
                    "restart with the new build",
                ));
            } else if !changes.is_there(reference.target) || is_own(new, id, reference, &replaced) {
                open.push(reference.target);
            }
        }
    }
    let mut all: Vec<Id> = all.into_iter().collect();
    all.sort_by_key(|id| new.symbol(*id).address);
    if refusals.is_empty() { Ok(all) } else { Err(refusals) }
}

impl Emitter<'_, '_> {
    fn emit(mut self, carried: Vec<Id>, [old_build, new_build]: [BuildRef; 2]) -> Result<Emitted, GoError> {
        let (old, new) = (self.old, self.new);
        // Reflection searches these by name, and Go 1.27 wants them one after the other.
        let mut listed: Vec<Id> = carried.iter().copied().filter(|id| new.symbol(*id).is_listed).collect();
        listed.sort_by_key(|id| Descriptor::of(new, *id).text());
        let mut pointers = Vec::new();
        for id in listed.iter().chain(carried.iter().filter(|id| !new.symbol(**id).is_listed)) {
            self.place(*id, &mut pointers)?;
        }
        let replaced = self.changes.replaced.iter().map(|(_, after, _)| *after).collect();
        let mut tables = Tables::new(new.module.layout);
        for id in &carried {
            self.relocate(*id, &replaced);
            if new.symbol(*id).kind == Kind::Function {
                tables.add_function(&mut self.object, new, *id, &self.placed)?;
            }
        }
        self.set_errors();
        let sites =
            self.changes.replaced.iter().map(|(before, after, _)| self.site(*before, *after, &mut tables));
        let sites = sites.collect::<Result<_, _>>()?;
        let (hooks, runner) = self.hooks(&mut tables)?;
        let listed: Vec<u32> = listed.iter().map(|id| self.placed[id]).collect();
        let tables = tables.finish(&mut self.object, old.module.text);
        let described = runtime::describe(&mut self.object, old, &tables, &pointers, &listed)?;
        let is_itab = |id: &&Id| new.symbol(**id).kind == Kind::Itab;
        let itab = |id: &Id| Itab {
            place: Target::Symbol(self.placed[id]),
            uses: self.shared.get(id).into_iter().flatten().map(|word| Target::Symbol(*word)).collect(),
        };
        let itabs: Vec<_> = carried.iter().filter(is_itab).map(itab).collect();
        let is_preemptible = self.changes.replaced.iter().any(|(before, ..)| self.is_preemptible(*before));
        let module = GoModule {
            runtime: runtime::of(old, is_preemptible, !self.changes.in_loops.is_empty())?,
            descriptor: Target::Symbol(described.descriptor),
            types_end: Target::Symbol(described.types_end),
            module_list: described
                .is_listed
                .then(|| self.object.room("list of modules", suture_delta::go::MODULE_LIST_LEN)),
            itab_table: (!itabs.is_empty())
                .then(|| self.object.room("table of itabs", suture_delta::go::ITAB_TABLE_LEN)),
            itabs,
            methods: self.changes.revived.iter().map(|revived| self.method(revived)).collect(),
            filled: self.filled(),
            is_preemptible,
            old_code: self.old_code(),
            awaited: self.awaited(),
            base_code: self.base_code(),
            runner,
            plugins: plugins::describe(self.changes)?,
            stores: self.changes.stores.clone(),
            added: new.facts.added_to(&old.facts),
        };
        let overwrites = self.changes.overwritten.iter().map(|(before, after)| {
            let (symbol, size) = (new.symbol(*after), new.symbol(*after).size.into());
            let content = self.object.template(symbol.name, new.bytes(symbol), size);
            Overwrite {
                name: symbol.name.to_owned(),
                address: old.symbol(*before).address,
                content,
                size,
                writable: true,
                expected: None,
            }
        });
        let meta = Meta {
            schema: if is_preemptible { model::SCHEMA_SCHEDULER } else { model::SCHEMA_GO },
            tool: format!("suture {}", env!("CARGO_PKG_VERSION")),
            old: old_build,
            new: new_build,
            on: self.changes.base.ids.clone(),
            sites,
            overwrites: overwrites.collect(),
            hooks,
            register_frames: None,
            exports: Vec::new(),
            kind: suture_delta::Kind::Go(Box::new(module)),
            report: Report::default(),
        };
        Ok(Emitted { delta: self.object.into_delta(meta), carried, placed: self.placed })
    }

    /// Copies a symbol. `pointers` says for each word of the scanned variables whether it is one.
    fn place(&mut self, id: Id, pointers: &mut Vec<bool>) -> Result<(), GoError> {
        let (new, symbol) = (self.new, self.new.symbol(id));
        let (bytes, size) = (new.bytes(symbol), u64::from(symbol.size));
        let part = match symbol.kind {
            Kind::Function => Part::Text,
            Kind::Variable if new.module.is_scanned(symbol.address) && size > 0 => Part::Scanned,
            Kind::Variable if bytes.is_empty() => Part::Zeros,
            Kind::Variable => Part::Unscanned,
            // The patcher writes to it.
            _ if symbol.references.iter().any(|reference| self.shared.contains_key(&reference.target)) => {
                Part::Unscanned
            }
            _ => Part::Constants,
        };
        let align = if symbol.kind == Kind::Type {
            8
        } else {
            1 << symbol.address.trailing_zeros().min(object::ALIGN.ilog2())
        };
        let placed = self.object.add(part, symbol.name, bytes, size, align);
        if let Some(offset) = self.changes.thread_offset.filter(|_| part == Part::Text) {
            for field in arch::thread_offsets(bytes) {
                self.object.bytes_mut(placed)[field..][..4].copy_from_slice(&offset);
            }
        }
        if part == Part::Scanned {
            pointers.resize(self.object.offset(placed) as usize / 8, false);
            pointers.extend(
                new.module
                    .pointers(new.build, symbol.address, size)
                    .ok_or_else(|| GoError::damaged("its GC program"))?,
            );
        }
        self.placed.insert(id, placed);
        Ok(())
    }

    /// Where new code finds a symbol of the new build. A replaced function is called at its old entry, which follows the switch.
    fn target(&mut self, id: Id) -> Target {
        match (self.changes.address(id), self.changes.base.provided.get(&id)) {
            (Some((name, address)), _) => self.object.outside(name, address),
            (None, Some(symbol)) => self.object.in_base(symbol),
            (None, None) => Target::Symbol(self.placed[&id]),
        }
    }

    fn relocate(&mut self, id: Id, replaced: &BTreeSet<Id>) {
        let (new, module, owner) = (self.new, &self.old.module, self.placed[&id]);
        for reference in &new.symbol(id).references {
            let offset = u64::from(reference.offset);
            let (kind, addend) = match reference.form {
                // A comparison takes no build for aarch64.
                Form::FunctionData | Form::Branch | Form::Page => continue,
                Form::Address => (RelocationKind::Abs64, 0),
                Form::Address32 => (RelocationKind::Abs32Signed, 0),
                Form::Relative => (RelocationKind::Pc32, 4),
                Form::FromText => (RelocationKind::Module32, module.text),
                Form::FromTypes | Form::FromConstants => (RelocationKind::Module32, module.types.start),
            };
            let mut target = if is_own(new, id, reference, replaced) {
                Target::Symbol(self.placed[&reference.target])
            } else {
                self.target(reference.target)
            };
            // Interfaces are compared by the addresses of their itabs. To read from an itab, the copy is as good.
            if self.shared.contains_key(&reference.target) && reference.addend == 0 {
                if reference.form == Form::Address {
                    let word = self.object.label("address of an itab", owner, offset, 8);
                    self.shared.entry(reference.target).or_default().push(word);
                } else if arch::load_instead(self.object.bytes_mut(owner), reference.offset as usize) {
                    target = Target::Symbol(self.slot(reference.target));
                }
            }
            self.object.relocate(owner, offset, kind, target, reference.addend.wrapping_sub_unsigned(addend));
        }
    }

    fn slot(&mut self, itab: Id) -> u32 {
        *self.slots.entry(itab).or_insert_with(|| {
            let slot =
                self.object.add(Part::Unscanned, &format!("{SLOT}{}", self.new.symbol(itab).name), &[], 8, 8);
            self.object.relocate(slot, 0, RelocationKind::Abs64, Target::Symbol(self.placed[&itab]), 0);
            self.shared.entry(itab).or_default().push(slot);
            slot
        })
    }

    /// Gives new errors the values that the initialiser would have given them.
    fn set_errors(&mut self) {
        for error in &self.changes.errors {
            let Some(variable) = self.placed.get(&error.variable).copied() else { continue };
            let content = [[0; 8], error.len.to_le_bytes()].concat();
            let value = self.object.add(
                Part::Unscanned,
                &format!("value of {}", self.new.symbol(error.variable).name),
                &content,
                16,
                8,
            );
            let [itab, text] = [error.itab, error.text].map(|id| self.target(id));
            for (owner, offset, target) in
                [(value, 0, text), (variable, 0, itab), (variable, 8, Target::Symbol(value))]
            {
                self.object.relocate(owner, offset, RelocationKind::Abs64, target, 0);
            }
            if let Some(uses) = self.shared.get_mut(&error.itab) {
                uses.push(self.object.label("address of an itab", variable, 0, 8));
            }
        }
    }

    fn method(&mut self, Revived { old_type, old, new }: &Revived<'_>) -> Method<Target> {
        let of_type = self.old.symbol(*old_type).address;
        let [signature, through_interface, through_reflection] =
            [new.signature, new.code[0], new.code[1]].map(|part| part.map(|id| self.target(id)));
        let name = String::from_utf8_lossy(old.name).into_owned();
        Method {
            of_type,
            record: of_type + old.offset as u64,
            name,
            signature,
            through_interface,
            through_reflection,
        }
    }

    fn awaited(&mut self) -> Vec<Awaited<Target>> {
        let (changes, mut all) = (self.changes, Vec::new());
        for (waits, is_old) in changes.awaited.iter().zip([true, false]) {
            for (id, wait) in waits {
                let symbol = if is_old { self.old } else { self.new }.symbol(*id);
                let former = if is_old { Some(*id) } else { changes.pairs.old_of(*id) };
                let former = former.filter(|own| self.old.symbol(*own).address != 0);
                let whole = wait.parts.is_empty().then_some(0..symbol.size as usize);
                for part in wait.parts.iter().cloned().chain(whole) {
                    let (offset, len) = (
                        part.start as u64,
                        part.end.min(symbol.size as usize).saturating_sub(part.start) as u64,
                    );
                    let start = match (self.placed.get(id).filter(|_| !is_old), former) {
                        (Some(code), _) if offset == 0 => Target::Symbol(*code),
                        (Some(code), _) => {
                            Target::Symbol(self.object.label("suture.awaited", *code, offset, 0))
                        }
                        (None, Some(former)) if is_old || !changes.pairs.differs(*id) => {
                            self.object.outside(symbol.name, self.old.symbol(former).address + offset)
                        }
                        _ => continue,
                    };
                    all.push(Awaited { name: symbol.name.to_owned(), start, len, is_old });
                }
            }
        }
        for (place, len) in &self.changes.base.awaited {
            all.push(Awaited {
                name: place.name.clone(),
                start: self.object.in_base(place),
                len: *len,
                is_old: true,
            });
        }
        all
    }

    fn old_code(&self) -> Vec<OldCode> {
        let moved = |(id, code): &(Id, OldCode)| {
            let start = self.old.symbol(*id).address;
            OldCode {
                range: Range { start, end: start + (code.range.end - code.range.start) },
                ..code.clone()
            }
        };
        self.changes.old_code.iter().map(moved).collect()
    }

    fn base_code(&mut self) -> Vec<BaseCode<Target>> {
        let all = self.changes.base.old_code.iter();
        all.map(|(place, BaseCode { name, len, closure_size, .. })| BaseCode {
            name: name.clone(),
            start: self.object.in_base(place),
            len: *len,
            closure_size: *closure_size,
        })
        .collect()
    }

    /// The constants of the old build that revived methods are written to.
    fn filled(&self) -> Vec<Range> {
        let old = self.old;
        let mut filled = BTreeSet::new();
        for revived in &self.changes.revived {
            let start = old.symbol(revived.old_type).address + revived.old.offset as u64;
            filled.insert(Range { start: start + 4, end: start + 16 });
            for itab in old
                .users(revived.old_type)
                .iter()
                .map(|user| old.symbol(*user))
                .filter(|user| user.kind == Kind::Itab && user.address != 0)
            {
                let Some(interface) = itab.reference_at(0) else { continue };
                let required = Descriptor::of(self.changes.pairs.old, interface.target).required();
                let index = required.iter().position(|(name, _)| *name == revived.old.name);
                let start = index.map(|index| itab.address + (ITAB_METHODS + 8 * index) as u64);
                filled.extend(start.map(|start| Range { start, end: start + 8 }));
            }
        }
        filled.into_iter().collect()
    }
}
