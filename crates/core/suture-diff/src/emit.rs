//! Turns changed functions back into linker input: sections, symbols, relocations and references.
//!
//! New code is copied from the linked new build, and each field becomes a relocation again.
//! References to existing objects go to their live state. References to existing functions go to
//! their *old* entry, even if replaced. Thus function addresses are stable and one switch controls
//! all calls. The delta includes only what the old build lacks.

mod adjacent;
mod interposition;
mod offset_table;
mod one_past_end;
mod out_of_range;
mod refusals;
mod rules;
mod short;
mod slots;
mod unnamed;
mod weak;

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};

use crate::base_patches::{BasePatches, Provided};
use crate::equivalence::{Same, extent, included_len, old_place};
use crate::fields::{self, Field, Form};
use crate::frames::OutOfLine;
use crate::referent::{self, Meaning};
use crate::side::{EntityId, EntityKind};
use suture_delta::model::{
    Reference, Relocation, RelocationKind, Resolution, Section, SectionKind, Symbol, SymbolKind, Target,
};
use suture_delta::refusal::{Refusal, RefusalCode};

use adjacent::Member;
use one_past_end::Resolved;

/// Sections under construction.
pub(crate) struct Emitter<'s, 'a, 'b, 'd> {
    pub(crate) same: &'s Same<'a, 'b, 'd>,
    /// Functions of the new build that replace old ones, fragments included.
    pub(crate) replaced: BTreeSet<EntityId>,
    pub(crate) sections: Vec<Section>,
    pub(crate) symbols: Vec<Symbol>,
    pub(crate) references: Vec<Reference>,
    pub(crate) refusals: Vec<Refusal>,
    /// The code and data that base patches provide.
    pub(crate) base: &'s BasePatches,
    reference_ids: BTreeMap<(String, String), u32>,
    carried: BTreeMap<EntityId, u32>,
    contents: BTreeMap<u64, u32>,
    made: BTreeMap<String, u32>,
    queue: VecDeque<Work>,
    /// Pairs of included objects that must stay adjacent.
    side_by_side: BTreeSet<(Member, Member)>,
    /// Copies of constants that the process has already, with their symbols.
    doubled: BTreeMap<EntityId, u32>,
    /// How often the new build refers to each address. Computed on first use.
    uses: Option<HashMap<u64, u32>>,
    /// Copies of old functions: which, and their symbols.
    pub(crate) copies: Vec<(EntityId, u32)>,
    /// Entry adapters that restore the stack pointer: function, symbol and unwind description.
    pub(crate) entered: Vec<(EntityId, u32, OutOfLine)>,
    /// The thunks appended to the code of each symbol.
    thunks: BTreeMap<u32, Vec<OutOfLine>>,
}

/// A reserved symbol whose section is still to be filled.
#[derive(Debug, Clone, Copy)]
enum Work {
    Entity(EntityId, u32),
    Content(u64, u32),
}

/// A relocation target and an offset from it.
type TargetOffset = (Target, i64);

impl<'s, 'a, 'b, 'd> Emitter<'s, 'a, 'b, 'd> {
    pub(crate) fn new(
        same: &'s Same<'a, 'b, 'd>,
        replaced: BTreeSet<EntityId>,
        base: &'s BasePatches,
    ) -> Self {
        Self {
            same,
            replaced,
            base,
            sections: Vec::new(),
            symbols: Vec::new(),
            references: Vec::new(),
            refusals: Vec::new(),
            reference_ids: BTreeMap::new(),
            carried: BTreeMap::new(),
            contents: BTreeMap::new(),
            made: BTreeMap::new(),
            queue: VecDeque::new(),
            side_by_side: BTreeSet::new(),
            doubled: BTreeMap::new(),
            uses: None,
            copies: Vec::new(),
            entered: Vec::new(),
            thunks: BTreeMap::new(),
        }
    }

    /// Emits all queued symbols and, transitively, their referents.
    pub(crate) fn finish_queue(&mut self) {
        while let Some(work) = self.queue.pop_front() {
            match work {
                Work::Entity(id, symbol) => self.fill_entity(id, symbol),
                Work::Content(address, symbol) => self.fill_content(address, symbol),
            }
        }
    }

    /// Includes a function or object of the new build in the delta, and returns its symbol.
    pub(crate) fn carry(&mut self, id: EntityId) -> u32 {
        if let Some(symbol) = self.carried.get(&id) {
            return *symbol;
        }
        let entity = self.same.new.entity(id);
        let (prefix, section_kind, symbol_kind) = match entity.kind {
            EntityKind::Function | EntityKind::Resolver => (".text", SectionKind::Text, SymbolKind::Function),
            EntityKind::Object if !entity.writable => (".rodata", SectionKind::ReadOnly, SymbolKind::Object),
            EntityKind::Object if self.same.new.bytes(id).is_some() => {
                (".data", SectionKind::Data, SymbolKind::Object)
            }
            EntityKind::Object => (".bss", SectionKind::Bss, SymbolKind::Object),
        };
        let align = self.alignment(entity.address);
        let name = entity.name.to_owned();
        let size = entity.size;
        let symbol = self.reserve(&format!("{prefix}.{name}"), &name, section_kind, symbol_kind, size, align);
        self.carried.insert(id, symbol);
        self.queue.push_back(Work::Entity(id, symbol));
        symbol
    }

    /// The symbol in the delta of an unnamed constant.
    fn carry_content(&mut self, address: u64) -> u32 {
        if let Some(symbol) = self.contents.get(&address) {
            return *symbol;
        }
        let number = self.contents.len();
        let size = included_len(self.same.new, address, extent(self.same.new, address));
        let align = self.alignment(address);
        let name = format!(".Lconstant.{number}");
        let section = format!(".rodata.suture.{number}");
        let symbol = self.reserve(&section, &name, SectionKind::ReadOnly, SymbolKind::Object, size, align);
        self.contents.insert(address, symbol);
        self.queue.push_back(Work::Content(address, symbol));
        symbol
    }

    /// Adds an empty section to be filled later, and returns its symbol.
    pub(crate) fn reserve(
        &mut self,
        section: &str,
        name: &str,
        kind: SectionKind,
        symbol_kind: SymbolKind,
        size: u64,
        align: u64,
    ) -> u32 {
        let index = self.sections.len() as u32;
        self.sections.push(Section {
            name: section.to_owned(),
            kind,
            align,
            data: Vec::new(),
            size,
            relocations: Vec::new(),
        });
        self.symbols.push(Symbol {
            name: name.to_owned(),
            section: index,
            offset: 0,
            size,
            kind: symbol_kind,
        });
        self.symbols.len() as u32 - 1
    }

    /// Fills the section of a reserved symbol.
    pub(crate) fn fill(&mut self, symbol: u32, data: Vec<u8>, mut relocations: Vec<Relocation>) {
        relocations.sort_by_key(|relocation| relocation.offset);
        let index = self.symbols[symbol as usize].section as usize;
        let section = &mut self.sections[index];
        section.size = data.len() as u64;
        section.data = data;
        section.relocations = relocations;
        self.symbols[symbol as usize].size = self.sections[index].size;
    }

    fn fill_entity(&mut self, id: EntityId, symbol: u32) {
        let entity = self.same.new.entity(id);
        if entity.kind != EntityKind::Object
            && let Some(why) = self.same.new.unreadable(id)
        {
            return self.refuse_code(RefusalCode::UnreadableCode, entity.name, &why);
        }
        if !entity.is_measured && self.same.new.runs_on(id) {
            let why =
                "it is hand-written code that falls through its end into whatever the linker placed next";
            return self.refuse_code(RefusalCode::UnreadableCode, entity.name, why);
        }
        let Some(bytes) = self.same.new.bytes(id) else { return };
        let fields = self.same.new.fields(id);
        self.fill_with_fields(symbol, (entity.name, entity.address), bytes, &fields, Some(id));
    }

    /// Fills a reserved symbol with the initial value of an object of the new build.
    pub(crate) fn fill_object(&mut self, id: EntityId, symbol: u32) {
        self.fill_entity(id, symbol);
    }

    fn fill_content(&mut self, address: u64, symbol: u32) {
        let size = self.symbols[symbol as usize].size;
        let Some(bytes) = self.same.new.build.read(address, size) else { return };
        let fields = fields::of_data(self.same.new.build, address, size, true);
        self.fill_with_fields(symbol, ("a constant", address), bytes, &fields, None);
    }

    /// Fills `symbol` with `bytes` from `address` of the new build, and turns `fields` into
    /// relocations. `owner` is the entity that the bytes belong to, if any.
    fn fill_with_fields(
        &mut self,
        symbol: u32,
        (name, address): (&str, u64),
        bytes: &[u8],
        fields: &[Field],
        owner: Option<EntityId>,
    ) {
        let mut data = bytes.to_vec();
        let mut relocations = Vec::with_capacity(fields.len());
        for field in fields {
            let range = field.offset as usize..field.offset as usize + usize::from(field.len);
            if let Form::Unsupported(kind) = field.form {
                self.refuse_relocation(name, field, kind);
                continue;
            }
            if data.get(range).is_none() {
                continue;
            }
            let word = address.wrapping_add(u64::from(field.offset));
            let meaning = self.certain_meaning(field, fields, owner);
            let field = &match self.lengthen(symbol, address, field, &mut data) {
                Ok(field) => field,
                Err(why) => {
                    self.refuse(name, field, &why);
                    continue;
                }
            };
            let value = match meaning {
                Ok(Resolved::Means(meaning)) => {
                    self.check_unnamed(field, owner, meaning).and_then(|()| self.value(field, word, meaning))
                }
                Ok(Resolved::Copied(symbol)) => Ok(Value::TargetOffset((Target::Symbol(symbol), 0))),
                Err(why) => Err(why),
            };
            let range = field.offset as usize..field.offset as usize + usize::from(field.len);
            let room = &mut data[range];
            match value {
                Ok(Value::TargetOffset((target, distance))) => {
                    room.fill(0);
                    relocations.push(relocation(field, target, distance));
                }
                Ok(Value::Number(number)) => {
                    room.copy_from_slice(&number.to_le_bytes()[..usize::from(field.len)]);
                }
                Err(why) => self.refuse(name, field, &why),
            }
        }
        self.reach(symbol, (name, address), fields, (&mut data, &mut relocations));
        self.fill(symbol, data, relocations);
    }

    /// The value for the field at address `word` of the new build, which refers to `meaning`.
    fn value(&mut self, field: &Field, word: u64, meaning: Meaning<'d>) -> Result<Value, String> {
        if field.form == Form::ToOffsetTable {
            return self.distance_to_table(field, word, meaning);
        }
        if let Some(place) = self.interposable(field, word) {
            return self.in_form(field, place);
        }
        if let Some(value) = self.undefined_weak(field, word) {
            return Ok(value);
        }
        if field.form == Form::TlsOffset {
            return self.tls_offset(meaning).map(Value::Number);
        }
        match meaning {
            Meaning::Plain(number)
                if !matches!(field.form, Form::Relative | Form::Branch | Form::FromOffsetTable) =>
            {
                Ok(Value::Number(number))
            }
            // Code tests an undefined weak symbol for 0 first, so this access never executes.
            Meaning::Plain(0) if field.accesses && field.form != Form::FromOffsetTable => {
                Ok(Value::TargetOffset((self.trap(), 0)))
            }
            meaning => {
                let place = self.place(meaning, field.form)?;
                self.in_form(field, place)
            }
        }
    }

    fn place(&mut self, meaning: Meaning<'d>, form: Form) -> Result<TargetOffset, String> {
        match meaning {
            Meaning::Entity(id, distance) => Ok(self.entity_place(id, distance)),
            Meaning::Import(import, distance) => Ok((self.import(import, form), distance)),
            Meaning::Slot(address) => Ok((self.slot(address)?, 0)),
            Meaning::Label(name, distance) => self.labelled(name, distance),
            Meaning::SectionEnd(name) => {
                let section = self.same.old.build.section(name);
                let end = section.map(|section| section.address + section.size);
                let end = end.ok_or_else(|| format!("the old build has no section {name}"))?;
                Ok((self.image(&format!("end of {name}"), end), 0))
            }
            Meaning::UnwindTable(name, _) => Err(format!("a place in {name}")),
            Meaning::Chosen(resolver) => Ok((self.chosen(resolver)?, 0)),
            Meaning::Anonymous(address, distance) => {
                Ok((Target::Symbol(self.carry_content(address)), distance))
            }
            Meaning::After(id, distance) => self.after(id, distance),
            Meaning::Inside(name, distance) => self.inside(name, distance),
            Meaning::Plain(address) if self.is_in_old_image(address) => {
                Ok((self.image("absolute", address), 0))
            }
            Meaning::Plain(0) => Err("the distance to a weak symbol that nobody defines".to_owned()),
            Meaning::Plain(address) => {
                Err(format!("the distance to {address:#x}, which is not in the build"))
            }
            Meaning::Tls(..) => Err("the address of a thread-local variable".to_owned()),
        }
    }

    /// Whether the reference is a place of the old build.
    pub(crate) fn is_of_old_build(&self, reference: u32) -> bool {
        let found = self.references.get(reference as usize);
        found.is_some_and(|reference| matches!(reference.resolution, Resolution::Image { .. }))
    }

    pub(crate) fn entity_place(&mut self, id: EntityId, distance: i64) -> TargetOffset {
        let entity = self.same.new.entity(id);
        let is_code = entity.kind != EntityKind::Object;
        if is_code && self.replaced.contains(&id) {
            // The entry of a replaced function is its old one; a place inside it is in the new
            // code.
            return match self.same.pairs.old_of(id).filter(|_| distance == 0 && entity.parent.is_none()) {
                Some(old) => (self.old_entity(old), 0),
                None => (self.new_entity(id), distance),
            };
        }
        if self.same.new.is_content(id) {
            return (Target::Symbol(self.carry_content(entity.address)), distance);
        }
        let target = match self.same.pairs.old_of(id) {
            Some(old) => self.old_entity(old),
            None if entity.imported => {
                let import = self.same.new.build.copied(entity.address);
                self.import_reference(import.unwrap_or_else(|| referent::import_named(entity.name)))
            }
            None => self.new_entity(id),
        };
        (target, distance)
    }

    /// The target for a new entity. It is included in the delta unless a base patch provides it.
    fn new_entity(&mut self, id: EntityId) -> Target {
        match self.base.provided(id) {
            Some(provided) => self.provided(self.same.new.entity(id).name, provided),
            None => Target::Symbol(self.carry(id)),
        }
    }

    /// A symbol in the patch image of a base patch.
    pub(crate) fn provided(&mut self, name: &str, provided: &Provided) -> Target {
        let Provided { id, symbol } = provided.clone();
        self.reference(name, Resolution::Patch { id, symbol })
    }

    /// The included functions and objects of the new build, with their symbols.
    pub(crate) fn carried(&self) -> BTreeMap<EntityId, u32> {
        self.carried.clone()
    }

    fn after(&mut self, id: EntityId, distance: i64) -> Result<TargetOffset, String> {
        let (name, size) = (self.same.new.entity(id).name, self.same.new.entity(id).size);
        let is_code = self.same.new.entity(id).kind != EntityKind::Object;
        if let Some(symbol) = self.carried.get(&id).filter(|_| is_code && distance == 0) {
            // Unoptimised code may have dead branches to the end of a function.
            return Ok((Target::Symbol(*symbol), size as i64));
        }
        let old = self.same.pairs.old_of(id).ok_or_else(|| format!("memory without a name behind {name}"))?;
        let end = self.same.old.entity(old).address + self.same.old.entity(old).size;
        let place = end.wrapping_add_signed(distance);
        let same_gap =
            matches!(referent::by_address(self.same.old, place), Meaning::After(found, _) if found == old);
        if !same_gap {
            return Err(format!(
                "memory without a name behind {name}, where the old build has something else"
            ));
        }
        Ok((self.image(&format!("{name}+end"), place), 0))
    }

    /// Resolves an unnamed address that precedes all entities of its section.
    fn inside(&mut self, section: &str, distance: u64) -> Result<TargetOffset, String> {
        let meaning = Meaning::Inside(section, distance);
        let place = old_place(self.same, meaning);
        let place = place.filter(|place| referent::by_address(self.same.old, *place) == meaning).ok_or_else(
            || {
                format!(
                    "memory without a name in section `{section}`, where the old build has something else"
                )
            },
        )?;
        Ok((self.image(section, place), 0))
    }

    pub(crate) fn old_entity(&mut self, old: EntityId) -> Target {
        let entity = self.same.old.entity(old);
        self.image(entity.name, entity.address)
    }

    /// A reference to an address in the old build.
    pub(crate) fn image(&mut self, name: &str, address: u64) -> Target {
        self.reference(name, Resolution::Image { address })
    }

    pub(crate) fn reference(&mut self, name: &str, resolution: Resolution) -> Target {
        let key = (name.to_owned(), format!("{resolution:?}"));
        let next = self.references.len() as u32;
        let id = *self.reference_ids.entry(key).or_insert(next);
        if id == next {
            self.references.push(Reference { name: name.to_owned(), resolution });
        }
        Target::Reference(id)
    }

    fn label(&mut self, name: &str) -> Result<Target, String> {
        let symbols = self.same.old.build.symbols();
        let found = symbols.iter().find(|symbol| symbol.name == name && symbol.section.is_some());
        let address =
            found.map(|symbol| symbol.address).ok_or_else(|| format!("the old build has no label {name}"))?;
        Ok(self.image(name, address))
    }

    /// The alignment of an address of the new build, at most that of its section.
    fn alignment(&self, address: u64) -> u64 {
        let section = self.same.new.build.section_at(address).map_or(1, |section| section.align.max(1));
        let own = 1 << address.trailing_zeros().min(12);
        section.min(own).next_power_of_two()
    }
}

/// The value to store in a field.
enum Value {
    TargetOffset(TargetOffset),
    Number(u64),
}

/// The relocation that makes a field mean `target` plus `distance`.
fn relocation(field: &Field, target: Target, distance: i64) -> Relocation {
    let (kind, addend) = match field.form {
        Form::Relative if field.len == 8 => (RelocationKind::Pc64, distance),
        Form::Relative | Form::Branch if field.end == 0 => (RelocationKind::Pc32, distance),
        Form::Relative | Form::Branch => {
            (RelocationKind::Pc32, distance - i64::from(field.end - field.offset))
        }
        Form::Absolute => (RelocationKind::Abs64, distance),
        Form::Absolute32 => (RelocationKind::Abs32, distance),
        Form::Absolute32Signed | Form::TlsOffset => (RelocationKind::Abs32Signed, distance),
        Form::TableRelative => {
            let kind = if field.len == 8 { RelocationKind::Pc64 } else { RelocationKind::Pc32 };
            (kind, distance + i64::from(field.offset))
        }
        Form::FromOffsetTable => (RelocationKind::OffsetTable64, distance),
        // Unsupported fields are refused before they get here.
        Form::ToOffsetTable | Form::Unsupported(_) => (RelocationKind::Pc64, distance),
    };
    Relocation { offset: u64::from(field.offset), kind, target, addend }
}
