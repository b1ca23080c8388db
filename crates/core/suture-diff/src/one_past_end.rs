//! Decides whether an address means the end of one object or the start of the next.
//!
//! A loop over an array compares with its end, or with the address before its start. Assemblers
//! relocate local symbols by section, so only an address remains, where another object usually
//! starts. The use of the address decides:
//!
//! - If it is compared with pointers into an array, it belongs to that array. Pointers into
//!   different objects are not compared (C11, 6.5.8).
//! - If code reads through it, it means the object that starts there.
//! - Otherwise both readings are reported.

mod machine;
mod only_read;
mod types;
mod value;

use std::ops::Range;

use iced_x86::{
    FlowControl, Instruction, InstructionInfo, InstructionInfoFactory, Mnemonic, OpAccess, OpKind,
};

use crate::dataflow;
use crate::fields::{Field, Form};
use crate::names;
use crate::referent::{self, Meaning};
use crate::side::{Entity, EntityId, EntityKind, Side};

use machine::{Machine, Named};
use types::ELEMENT_MAX;
use value::{Roots, Shift, Value};

pub(crate) use types::Types;

/// How many preceding objects are checked for ending at an address. Objects may nest.
const ENDING_MAX: usize = 4;
/// The longest function that is followed, in bytes.
const FOLLOWED_MAX: u64 = 1 << 17;

/// The interpretation of a field.
#[derive(Debug, Clone)]
pub(crate) enum Reading<'d> {
    /// Exactly one referent.
    Certain(Meaning<'d>),
    /// One of several.
    Either(Candidates<'d>),
}

/// The possible referents of a field.
#[derive(Debug, Clone)]
pub(crate) struct Candidates<'d> {
    /// The referent at the address itself.
    pub(crate) plain: Meaning<'d>,
    /// Objects for which the address is one past the end, or one before the start.
    pub(crate) others: Vec<EntityId>,
    /// `Some(n)` if the function only reads through the address, provided that its result has at
    /// most `n` words.
    pub(crate) only_read: Option<usize>,
}

/// Interprets `field`, one of the `fields` of `owner` or of an unnamed constant.
pub(crate) fn reading<'d>(
    side: &Side<'_, 'd>,
    types: Types<'_, 'd>,
    owner: Option<EntityId>,
    fields: &[Field],
    field: &Field,
) -> Reading<'d> {
    let plain = referent::meaning(side, field);
    let begins = side.at(field.address).map(|id| side.entity(id));
    if !may_be_one_past_end(field) || begins.is_some_and(|found| names::is_guard(found.name)) {
        return Reading::Certain(plain);
    }
    let is_code = |id: &EntityId| side.entity(*id).kind != EntityKind::Object;
    let Some(owner) = owner.filter(is_code) else {
        // End addresses are rare in data, and come with another pointer to the same object.
        let both =
            neighbours(side, types, field.address, None).filter(|id| refers_to(side, fields, field, *id));
        let others: Vec<EntityId> = both.collect();
        return if others.is_empty() {
            Reading::Certain(plain)
        } else {
            Reading::Either(Candidates { plain, others, only_read: None })
        };
    };
    if is_own_table(side, owner, fields, field) {
        return Reading::Certain(plain);
    }
    let others: Vec<EntityId> =
        neighbours(side, types, field.address, own_file(side.entity(owner))).collect();
    if others.is_empty() {
        return Reading::Certain(plain);
    }
    let mut objects = vec![side.area(field.address)];
    objects.extend(others.iter().map(|id| range(side.entity(*id))));
    let analysis = AddressAnalysis { fields, field, objects, types };
    match analysis.answer(side, owner) {
        Ok(0) => Reading::Certain(plain),
        Ok(number) => {
            let meant = others[number - 1];
            let distance = field.address.wrapping_sub(side.entity(meant).address) as i64;
            Reading::Certain(Meaning::Entity(meant, distance))
        }
        Err(only_read) => Reading::Either(Candidates { plain, others, only_read }),
    }
}

/// Whether `field` is the only reference to a table that clang generated for this function. It must
/// mean the table, which would not exist if unused.
fn is_own_table(side: &Side<'_, '_>, owner: EntityId, fields: &[Field], field: &Field) -> bool {
    let Some(table) = side.at(field.address).map(|id| side.entity(id)) else { return false };
    let user = names::table_user(table.name).filter(|_| table.address == field.address);
    user.is_some_and(|user| side.entity(side.whole(owner)).names.contains(&user))
        && fields.iter().filter(|other| range(table).contains(&other.address)).count() == 1
}

/// Whether the field takes an address through a section-relative relocation.
pub(crate) fn may_be_one_past_end(field: &Field) -> bool {
    is_address(field) && field.section.is_some()
}

/// Whether the field takes an address, rather than accessing it.
fn is_address(field: &Field) -> bool {
    let is_address = matches!(
        field.form,
        Form::Relative | Form::Absolute | Form::Absolute32 | Form::Absolute32Signed | Form::FromOffsetTable
    );
    is_address && !field.accesses
}

/// Whether another of the fields leads to an object.
pub(crate) fn refers_to(side: &Side<'_, '_>, fields: &[Field], field: &Field, object: EntityId) -> bool {
    let range = range(side.entity(object));
    fields.iter().any(|other| other.address != field.address && range.contains(&other.address))
}

/// The objects that end at `address`, and the arrays that start one element after it. `file` is the
/// source of the referring function: section-relative relocations name only objects of the same
/// file.
pub(crate) fn neighbours<'s>(
    side: &'s Side<'_, '_>,
    types: Types<'s, '_>,
    address: u64,
    file: Option<&'s str>,
) -> impl Iterator<Item = EntityId> + 's {
    let next = side.entities.partition_point(|entity| entity.address < address);
    let end = side.entities.partition_point(|entity| entity.address <= address.saturating_add(ELEMENT_MAX));
    let may_be_meant = move |id: &usize| {
        let object = &side.entities[*id];
        object.kind == EntityKind::Object
            && object.local
            && own_file(object).is_none_or(|other| file.is_none_or(|file| other == file))
            && !side.is_content(*id as EntityId)
            && !names::is_of_class(object.name)
            && object.name != names::START_MARK
            && if *id < next {
                address - object.address == object.size
            } else {
                types.is_one_before(address, &range(object))
            }
    };
    (next.saturating_sub(ENDING_MAX)..end).filter(may_be_meant).map(|id| id as EntityId)
}

/// The source file of a local entity. `None` if it has several names, because the linker may have
/// folded entities from several files.
pub(crate) fn own_file<'d>(entity: &Entity<'d>) -> Option<&'d str> {
    entity.file.filter(|_| entity.names.len() == 1)
}

fn range(entity: &Entity<'_>) -> Range<u64> {
    entity.address..entity.address.saturating_add(entity.size)
}

/// Determines which of several objects an address belongs to.
struct AddressAnalysis<'f, 'd> {
    fields: &'f [Field],
    /// The field being analysed.
    field: &'f Field,
    /// The candidates. The first contains the address.
    objects: Vec<Range<u64>>,
    types: Types<'f, 'd>,
}

/// The evidence that one instruction provides.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Evidence {
    Nothing,
    /// The address belongs to the candidate with this index.
    Of(usize),
    /// It is compared with an unknown value, so a read on one path proves nothing for the others.
    Compared,
    /// The object with this number would be read through it.
    Read(usize),
}

impl AddressAnalysis<'_, '_> {
    /// Returns the index of the candidate if all evidence in `owner` agrees. Otherwise the error
    /// holds the value for [`Candidates::only_read`].
    fn answer(&self, side: &Side<'_, '_>, owner: EntityId) -> Result<usize, Option<usize>> {
        let entity = side.entity(owner);
        if entity.size > FOLLOWED_MAX || self.objects.len() > Roots::OBJECTS_MAX {
            return Err(None);
        }
        let mut info = InstructionInfoFactory::new();
        let named = |instruction: &Instruction| self.named(instruction, entity.address);
        let known = dataflow::follow(side, owner, &Machine::at_entry(), |place, machine| {
            let instruction = place.instruction;
            Some(machine.after(instruction, info.info(instruction), named(instruction)))
        });
        let Some(known) = known else { return Err(None) };
        let mut certain: Vec<usize> = self.read_at_once(&known.code, entity.address).into_iter().collect();
        let mut read = Vec::new();
        // The analysis does not see comparisons in split-off parts, or where those parts jump back
        // to.
        let mut is_clear = side.with_fragments(side.whole(owner)).count() == 1;
        let mut only_read = is_clear.then_some(usize::MAX);
        for (place, machine) in known.places() {
            let instruction = place.instruction;
            only_read = only_read.and_then(|most| {
                let given =
                    only_read::keeps(side, machine, place, info.info(instruction), named(instruction));
                Some(most.min(given?))
            });
            match self.evidence(machine, instruction, info.info(instruction), named(instruction)) {
                Evidence::Nothing => {}
                Evidence::Of(number) => certain.push(number),
                Evidence::Compared => is_clear = false,
                Evidence::Read(number) => read.push(number),
            }
        }
        if is_clear || !certain.is_empty() {
            certain.extend(read);
        }
        let first = certain.first().copied();
        first.filter(|first| certain.iter().all(|number| number == first)).ok_or(only_read)
    }

    /// The candidate that is read unconditionally: after the address is taken and before any
    /// branch.
    fn read_at_once(&self, code: &[Instruction], start: u64) -> Option<usize> {
        let mut info = InstructionInfoFactory::new();
        let end = start + u64::from(self.field.end);
        let from = code.iter().position(|instruction| instruction.next_ip() == end)?;
        let straight = |one: &&Instruction| one.flow_control() == FlowControl::Next;
        let mut machine = Machine::at_entry();
        for instruction in code[from..].iter().take_while(straight) {
            let (used, named) = (info.info(instruction), self.named(instruction, start));
            if let Evidence::Read(number) = self.evidence(&machine, instruction, used, named) {
                return Some(number);
            }
            machine = machine.after(instruction, used, named);
        }
        None
    }

    /// The address sources in an instruction's fields.
    fn named(&self, instruction: &Instruction, start: u64) -> Named {
        let end = (instruction.next_ip() - start) as u32;
        let from = self.fields.partition_point(|field| field.end < end);
        let mut named = Named::default();
        for field in self.fields[from..].iter().take_while(|field| field.end == end) {
            let roots = Some(self.roots(field));
            let is_number = field.offset + u32::from(field.len) == end
                && (0..instruction.op_count()).any(|operand| is_number(instruction.op_kind(operand)));
            if is_number && field.form != Form::Relative {
                named.immediate = roots;
            } else {
                named.memory = roots;
            }
        }
        named
    }

    fn roots(&self, field: &Field) -> Roots {
        if !is_address(field) {
            return Roots::OTHER;
        }
        if field.offset == self.field.offset {
            return Roots::HERE;
        }
        // This address is ambiguous too: it may mean the array that follows.
        if self.objects.iter().any(|object| self.types.is_one_before(field.address, object)) {
            return Roots::OTHER;
        }
        if field.address == self.field.address && field.section.is_some() {
            return Roots::AGAIN;
        }
        let own_end = self.objects[0].end;
        let is_inside = |object: &Range<u64>| object.contains(&field.address);
        match self.objects.iter().position(is_inside) {
            Some(number) => Roots::object(number),
            None if field.address == own_end => Roots::object(0),
            None => Roots::OTHER,
        }
    }

    fn evidence(
        &self,
        machine: &Machine,
        instruction: &Instruction,
        used: &InstructionInfo,
        named: Named,
    ) -> Evidence {
        if matches!(instruction.mnemonic(), Mnemonic::Cmp | Mnemonic::Sub) {
            let operand = |number| machine.operand(instruction, number, named);
            let evidence = self.compared(operand(0), operand(1));
            if evidence != Evidence::Nothing {
                return evidence;
            }
        }
        let is_named = (0..instruction.op_count()).any(|n| instruction.op_kind(n) == OpKind::Memory);
        let mut places = Vec::new();
        for memory in used.used_memory() {
            if matches!(memory.access(), OpAccess::None | OpAccess::NoMemAccess) {
                continue;
            }
            places.push(if is_named {
                machine.address(instruction, named)
            } else {
                machine.address_of(memory)
            });
        }
        let number = places.into_iter().filter_map(Value::here).find_map(|shift| self.read_at(shift));
        number.map_or(Evidence::Nothing, Evidence::Read)
    }

    /// The evidence from comparing or subtracting two values.
    fn compared(&self, a: Value, b: Value) -> Evidence {
        let has = |value: Value| value.roots().has(Roots::HERE);
        let is_number = |value| matches!(value, Value::Number(_));
        if !(has(a) || has(b)) || is_number(a) || is_number(b) {
            return Evidence::Nothing;
        }
        let object = match (a, b) {
            // Two places of one object, and neither the address itself.
            (Value::From(Roots::HERE, Shift::Exact(by)), Value::From(Roots::HERE, _))
            | (Value::From(Roots::HERE, _), Value::From(Roots::HERE, Shift::Exact(by)))
                if by != 0 =>
            {
                return Evidence::Nothing;
            }
            (Value::From(Roots::HERE, Shift::Exact(by)), Value::From(Roots::AGAIN, _))
            | (Value::From(Roots::HERE, _), Value::From(Roots::AGAIN, Shift::Exact(by)))
            | (Value::From(Roots::AGAIN, Shift::Exact(by)), Value::From(Roots::HERE, _))
            | (Value::From(Roots::AGAIN, _), Value::From(Roots::HERE, Shift::Exact(by)))
                if by != 0 =>
            {
                self.reached_by(by)
            }
            (Value::From(Roots::HERE, _), other) | (other, Value::From(Roots::HERE, _)) => {
                other.roots().only_object()
            }
            _ => None,
        };
        object.map_or(Evidence::Compared, Evidence::Of)
    }

    /// The object to which a place so many bytes from the address belongs, or of which it is the
    /// end.
    fn reached_by(&self, by: i64) -> Option<usize> {
        let address = self.field.address.wrapping_add_signed(by);
        let is_in = |object: &Range<u64>| object.contains(&address);
        self.objects.iter().position(is_in).or((address == self.objects[0].end).then_some(0))
    }

    /// The object that would be read that far from the address.
    fn read_at(&self, shift: Shift) -> Option<usize> {
        let (here, mut objects) = (self.field.address, self.objects.iter());
        match shift {
            Shift::Exact(by) => {
                let address = here.wrapping_add_signed(by);
                objects.position(|object| object.contains(&address))
            }
            _ if shift.is_up() => objects.all(|object| object.start <= here).then_some(0),
            _ if shift.is_below() => {
                let ends = |object: &Range<u64>| object.end == here && object.start < here;
                objects.position(ends)
            }
            _ => None,
        }
    }
}

fn is_number(kind: OpKind) -> bool {
    matches!(kind, OpKind::Immediate32 | OpKind::Immediate64 | OpKind::Immediate32to64)
}
