//! Fields: the bytes of a function or an object that hold an address or an offset the linker
//! computed.
//!
//! In code, the decoded instruction gives a field's position and target address. The relocation
//! there, if it names a symbol, gives the intended referent. Linkers relax GOT and TLS accesses but
//! keep the old relocation type, so the type alone is never trusted.
//!
//! [`suture_elf::arch::x86_64`] lists the relocation types and their values. Any type that
//! can't be emitted yields [`Form::Unsupported`], and its function is refused.

use iced_x86::{Decoder, DecoderOptions, FlowControl, Instruction, Mnemonic, Register};
use suture_elf::arch::x86_64::{self, Stored};
use suture_elf::relocations::kind;
use suture_elf::{Build, Relocation, Slot, SymbolKind};

use crate::arch::x86_64::operands::is_near_branch;

/// A field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Field {
    /// Offset from the beginning of the function or object.
    pub(crate) offset: u32,
    /// Length in bytes.
    pub(crate) len: u8,
    /// The encoding of the value.
    pub(crate) form: Form,
    /// The target address. For [`Form::TlsOffset`], the offset from the thread pointer. For an
    /// import, the offset from its symbol.
    pub(crate) address: u64,
    /// The relocation's symbol, if it has a meaningful name.
    pub(crate) symbol: Option<u32>,
    /// Section to which the relocation there is relative, if it is.
    pub(crate) section: Option<u32>,
    /// The start of the unnamed constant that the relocation is relative to, if any. `address` may
    /// be its end, from which the code indexes backwards.
    pub(crate) label: Option<u64>,
    /// Whether the instruction accesses the address, rather than only taking it.
    pub(crate) accesses: bool,
    /// Offset of the end of the instruction, to which [`Form::Relative`] is relative; 0 where it is
    /// relative to the field.
    pub(crate) end: u32,
}

/// The encoding of a field's value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form {
    /// Distance from the end of the instruction.
    Relative,
    /// The target of a branch, as a distance from the end of the instruction.
    Branch,
    /// The address, in 8 bytes.
    Absolute,
    /// The address, in 4 bytes, zero-extended.
    Absolute32,
    /// The address, in 4 bytes, sign-extended.
    Absolute32Signed,
    /// The distance of a thread-local variable from the thread pointer, in 4 bytes.
    TlsOffset,
    /// Distance from the start of the containing table.
    TableRelative,
    /// Distance from the global offset table.
    FromOffsetTable,
    /// Distance to the global offset table from the address that is meant.
    ToOffsetTable,
    /// A relocation of this unsupported type. The field has length 0, so its bytes are compared
    /// literally.
    Unsupported(u32),
}

/// The fields of the code `bytes` at `address`, ascending. Internal branches are not fields.
pub(crate) fn of_instructions(build: &Build<'_>, address: u64, bytes: &[u8]) -> Vec<Field> {
    let own = address..address + bytes.len() as u64;
    let relocations = build.relocations_in(own.start, own.end);
    let mut scan = Scan { build, own, relocations, next: 0, tls_symbol: None, fields: Vec::new() };
    let mut decoder = Decoder::with_ip(64, bytes, address, DecoderOptions::NONE);
    let mut instruction = Instruction::default();
    while decoder.can_decode() {
        decoder.decode_out(&mut instruction);
        scan.instruction(&decoder, &instruction);
    }
    scan.fields
}

struct Scan<'a, 'd> {
    build: &'a Build<'d>,
    own: std::ops::Range<u64>,
    relocations: &'a [Relocation],
    next: usize,
    tls_symbol: Option<u32>,
    fields: Vec<Field>,
}

impl Scan<'_, '_> {
    fn instruction(&mut self, decoder: &Decoder<'_>, instruction: &Instruction) {
        let here = instruction.ip();
        let mine = self.relocations_until(instruction.next_ip());
        let leaves = || is_near_branch(instruction) && !self.own.contains(&instruction.near_branch_target());
        if mine.start == mine.end && !instruction.is_ip_rel_memory_operand() && !leaves() {
            return;
        }
        let constants = decoder.get_constant_offsets(instruction);
        let end = (instruction.next_ip() - self.own.start) as u32;
        let at = |offset: usize| (here - self.own.start) as u32 + offset as u32;
        let mut taken = 0..0;
        if is_near_branch(instruction) {
            let target = instruction.near_branch_target();
            let offset = at(constants.immediate_offset());
            taken = offset..offset + constants.immediate_size() as u32;
            if !self.own.contains(&target) {
                let Named { symbol, section, .. } = self.named_at(&mine, &taken);
                let len = constants.immediate_size() as u8;
                let (form, address) = (Form::Branch, target);
                self.fields.push(Field {
                    offset,
                    len,
                    form,
                    address,
                    symbol,
                    section,
                    label: None,
                    accesses: true,
                    end,
                });
            }
        } else if instruction.is_ip_rel_memory_operand() {
            let offset = at(constants.displacement_offset());
            taken = offset..offset + 4;
            let Named { symbol, section, label } = self.named_at(&mine, &taken);
            let (form, address) = (Form::Relative, instruction.ip_rel_memory_address());
            self.remember_tls(&mine);
            let accesses = instruction.mnemonic() != Mnemonic::Lea;
            self.fields.push(Field { offset, len: 4, form, address, symbol, section, label, accesses, end });
        }
        for index in mine {
            self.other(self.relocations[index], instruction, constants, &taken);
        }
    }

    /// Indices of the relocations before `end` that no earlier instruction had.
    fn relocations_until(&mut self, end: u64) -> std::ops::Range<usize> {
        let from = self.next;
        while self.relocations.get(self.next).is_some_and(|r| r.address < end) {
            self.next += 1;
        }
        from..self.next
    }

    /// The referent named by an operand's relocation. When a linker relaxes a jump through a slot,
    /// the relocation stays at the old operand, one byte further.
    fn named_at(&self, mine: &std::ops::Range<usize>, operand: &std::ops::Range<u32>) -> Named {
        let offset = |r: &&Relocation| operand.contains(&((r.address - self.own.start) as u32));
        let relocation = self.relocations[mine.clone()].iter().find(offset);
        relocation.map_or_else(Named::default, |r| Named::by(self.build, r.symbol))
    }

    /// A relaxed general-dynamic access keeps its symbol in the relocation of the first
    /// instruction.
    fn remember_tls(&mut self, mine: &std::ops::Range<usize>) {
        for relocation in &self.relocations[mine.clone()] {
            if matches!(relocation.kind, kind::TLSGD | kind::TLSLD) {
                self.tls_symbol = Some(relocation.symbol);
            }
        }
    }

    /// Records the field for a relocation outside the operand that is already `taken`.
    fn other(
        &mut self,
        relocation: Relocation,
        instruction: &Instruction,
        constants: iced_x86::ConstantOffsets,
        taken: &std::ops::Range<u32>,
    ) {
        let offset = (relocation.address - self.own.start) as u32;
        let start = (instruction.ip() - self.own.start) as u32;
        let end = (instruction.next_ip() - self.own.start) as u32;
        let constant = |has: bool, at: usize| has && start + at as u32 == offset;
        let operand = Operand {
            immediate: constant(constants.has_immediate(), constants.immediate_offset()),
            displacement: constant(constants.has_displacement(), constants.displacement_offset()),
            goes_on: instruction.flow_control() == FlowControl::Next,
        };
        let place = if taken.contains(&offset) {
            let is_known = x86_64::find(relocation.kind).is_some_and(|known| known.stored != Stored::Loader);
            if is_known { Relocated::Nothing } else { Relocated::Unsupported }
        } else {
            self.place(relocation, operand)
        };
        let (form, len, address) = match place {
            Relocated::Nothing => return,
            Relocated::Unsupported => (Form::Unsupported(relocation.kind), 0, 0),
            Relocated::Holds(form, len, address) => (form, len, address),
        };
        let Named { mut symbol, section, label } = Named::by(self.build, relocation.symbol);
        if form == Form::TlsOffset && is_relaxed_call(relocation.kind) {
            symbol = self.tls_symbol.take();
        }
        // With a register added, the access may be to the object that ends at this address.
        let is_alone = [instruction.memory_base(), instruction.memory_index()] == [Register::None; 2];
        let accesses = operand.displacement && is_alone && instruction.mnemonic() != Mnemonic::Lea;
        // A 64-bit distance is relative to the field itself.
        let end = if form == Form::Relative { 0 } else { end };
        self.fields.push(Field { offset, len, form, address, symbol, section, label, accesses, end });
    }

    /// The decoded value at a relocation's address.
    fn place(&mut self, relocation: Relocation, operand: Operand) -> Relocated {
        let Some(known) = x86_64::find(relocation.kind) else { return Relocated::Unsupported };
        let is_operand = operand.immediate || operand.displacement;
        let may_be_relaxed = self.tls_symbol.is_some() && operand.goes_on;
        let form = match known.stored {
            Stored::Nothing | Stored::Size => return Relocated::Nothing,
            Stored::Address | Stored::Short if is_number(self.build, relocation.symbol) => {
                return Relocated::Nothing;
            }
            Stored::Address => absolute(known.number),
            // A relaxed GOT load: the address itself, where the distance to its slot was.
            Stored::SlotDistance if operand.immediate && known.len == 4 => Form::Absolute32Signed,
            // Relaxed general-dynamic: the offset replaces the call of `__tls_get_addr`.
            Stored::Distance | Stored::SlotDistance if known.len == 4 && may_be_relaxed => {
                // Relaxed local-dynamic: the thread pointer itself, and the offsets come later.
                if word(self.build, relocation.address, 4) == Some(0) {
                    self.tls_symbol = None;
                    return Relocated::Nothing;
                }
                Form::TlsOffset
            }
            Stored::ThreadSlot if matches!(known.number, kind::TLSGD | kind::TLSLD) => {
                self.tls_symbol = Some(relocation.symbol);
                return Relocated::Nothing;
            }
            Stored::ThreadOffset | Stored::ThreadSlot => Form::TlsOffset,
            Stored::FromTable if may_be_relaxed && !operand.immediate => return Relocated::Unsupported,
            Stored::Distance
            | Stored::SlotDistance
            | Stored::FromTable
            | Stored::SlotFromTable
            | Stored::TableDistance => {
                let is_certain = is_operand || is_plain_distance(self.build, relocation);
                return if is_certain { by_formula(self.build, relocation) } else { Relocated::Unsupported };
            }
            Stored::Short | Stored::ShortDistance | Stored::Loader => return Relocated::Unsupported,
        };
        if form == Form::TlsOffset && !is_operand {
            self.tls_symbol = Some(relocation.symbol);
            return Relocated::Nothing;
        }
        let Some(value) = word(self.build, relocation.address, known.len) else {
            return Relocated::Unsupported;
        };
        match form {
            Form::Absolute32 => Relocated::Holds(form, 4, u64::from(value as u32)),
            _ => Relocated::Holds(form, known.len, value as u64),
        }
    }
}

/// The part of an instruction that a relocation applies to.
#[derive(Debug, Clone, Copy)]
struct Operand {
    immediate: bool,
    displacement: bool,
    /// Whether the next instruction follows.
    goes_on: bool,
}

/// The decoded value at a relocation's address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Relocated {
    /// No address, and no offset that changes with a variable's place.
    Nothing,
    /// An unsupported relocation.
    Unsupported,
    /// A field: form, length and target address.
    Holds(Form, u8, u64),
}

/// Whether it may have been the call of `__tls_get_addr`.
fn is_relaxed_call(kind: u32) -> bool {
    let stored = x86_64::find(kind).map(|known| known.stored);
    matches!(stored, Some(Stored::Distance | Stored::SlotDistance))
}

fn absolute(kind: u32) -> Form {
    match kind {
        kind::ABS32 => Form::Absolute32,
        kind::ABS32S => Form::Absolute32Signed,
        _ => Form::Absolute,
    }
}

/// Whether a symbol is an absolute number, rather than an address or an undefined symbol.
fn is_number(build: &Build<'_>, symbol: u32) -> bool {
    let found = build.symbols().get(symbol as usize).filter(|found| found.absolute);
    // Linkers give labels such as `_end` as numbers too.
    found.is_some_and(|found| {
        // The checks of clang's CFI get their small numbers so, which look like addresses in a PIE.
        if found.name.starts_with("__typeid_") {
            return true;
        }
        let loaded = build.segments().iter().filter(|segment| segment.size > 0);
        !loaded.into_iter().any(|segment| found.address.wrapping_sub(segment.address) <= segment.size)
    })
}

/// The number of `len` bytes at an address of the build, sign-extended.
fn word(build: &Build<'_>, address: u64, len: u8) -> Option<i64> {
    let bytes = build.read(address, u64::from(len))?;
    let value = bytes.iter().rev().fold(0_u64, |sum, byte| sum << 8 | u64::from(*byte));
    let unused = 64_u32.checked_sub(8 * u32::from(len)).filter(|unused| *unused < 64)?;
    Some((value << unused) as i64 >> unused)
}

/// Whether the relocated bytes hold the unrelaxed distance to a symbol of the build.
fn is_plain_distance(build: &Build<'_>, relocation: Relocation) -> bool {
    let found = x86_64::find(relocation.kind).filter(|known| known.stored == Stored::Distance);
    let value = found.and_then(|known| word(build, relocation.address, known.len));
    let symbol = build.symbols().get(relocation.symbol as usize).filter(|symbol| symbol.section.is_some());
    let meant = symbol.map(|symbol| symbol.address.wrapping_add_signed(relocation.addend));
    meant.is_some() && meant == value.map(|value| relocation.address.wrapping_add_signed(value))
}

/// Decodes a PC-relative or GOT-relative relocation by the formula of its type.
fn by_formula(build: &Build<'_>, relocation: Relocation) -> Relocated {
    let Relocation { address: place, addend, .. } = relocation;
    let found = x86_64::find(relocation.kind).and_then(|known| {
        let value = word(build, place, known.len)?;
        let relative = place.wrapping_add_signed(value);
        let (form, address) = match known.stored {
            Stored::Distance => (Form::Relative, relative),
            Stored::SlotDistance if addend == 0 => (Form::Relative, relative),
            Stored::FromTable => (Form::FromOffsetTable, build.offset_table()?.wrapping_add_signed(value)),
            Stored::SlotFromTable if addend == 0 => {
                (Form::FromOffsetTable, build.offset_table()?.wrapping_add_signed(value))
            }
            Stored::TableDistance => {
                let from = place.wrapping_sub(addend as u64);
                let is_so = from.wrapping_add_signed(value) == build.offset_table()?;
                (Form::ToOffsetTable, is_so.then_some(from)?)
            }
            _ => return None,
        };
        Some(Relocated::Holds(form, known.len, address))
    });
    found.unwrap_or(Relocated::Unsupported)
}

/// The fields of `size` bytes of data at `address`, ascending. With `table`, entries relative to
/// the beginning of the data are looked for: a jump table, or a table of strings.
pub(crate) fn of_data(build: &Build<'_>, address: u64, size: u64, table: bool) -> Vec<Field> {
    let mut fields = Vec::new();
    for relocation in build.relocations_in(address, address.saturating_add(size)) {
        let offset = (relocation.address - address) as u32;
        let Named { symbol, section, label } = Named::by(build, relocation.symbol);
        let (form, len, meant) = match in_data(build, *relocation) {
            Relocated::Nothing => continue,
            Relocated::Unsupported => (Form::Unsupported(relocation.kind), 0, 0),
            Relocated::Holds(Form::Relative, len, meant) if table => {
                (Form::TableRelative, len, meant.wrapping_sub(u64::from(offset)))
            }
            Relocated::Holds(form, len, meant) => (form, len, meant),
        };
        let (address, accesses, end) = (meant, false, 0);
        fields.push(Field { offset, len, form, address, symbol, section, label, accesses, end });
    }
    fields
}

/// Decodes the value at a data relocation.
fn in_data(build: &Build<'_>, relocation: Relocation) -> Relocated {
    let Some(known) = x86_64::find(relocation.kind) else { return Relocated::Unsupported };
    match known.stored {
        Stored::Nothing | Stored::Size => Relocated::Nothing,
        Stored::Address | Stored::Short if is_number(build, relocation.symbol) => Relocated::Nothing,
        Stored::Address if known.len == 8 => {
            let target = match build.slot(relocation.address) {
                Some(Slot::Import(_, distance)) => distance as u64,
                _ => pointer(build, relocation.address).unwrap_or(0),
            };
            Relocated::Holds(Form::Absolute, 8, target)
        }
        Stored::Address => {
            let Some(value) = word(build, relocation.address, 4) else { return Relocated::Nothing };
            let form = absolute(known.number);
            let value = if form == Form::Absolute32 { u64::from(value as u32) } else { value as u64 };
            Relocated::Holds(form, 4, value)
        }
        Stored::TableDistance
        | Stored::ThreadOffset
        | Stored::ThreadSlot
        | Stored::Short
        | Stored::ShortDistance
        | Stored::Loader => Relocated::Unsupported,
        Stored::Distance | Stored::SlotDistance | Stored::FromTable | Stored::SlotFromTable => {
            by_formula(build, relocation)
        }
    }
}

/// The address of the build that the word at `address` will hold at run time; `None` if it will
/// hold something of another module.
pub(crate) fn pointer(build: &Build<'_>, address: u64) -> Option<u64> {
    match build.slot(address) {
        Some(Slot::Address(target) | Slot::Resolver(target)) => Some(target),
        Some(_) => None,
        None => build.read_u64(address),
    }
}

/// The referent that a relocation names.
#[derive(Debug, Clone, Copy, Default)]
struct Named {
    /// A symbol with a name.
    symbol: Option<u32>,
    /// The section that a section's symbol stands for.
    section: Option<u32>,
    /// The address of a compiler-generated label such as `.LC3`.
    label: Option<u64>,
}

impl Named {
    fn by(build: &Build<'_>, symbol: u32) -> Self {
        let Some(found) = build.symbols().get(symbol as usize) else { return Self::default() };
        if found.kind == SymbolKind::Section {
            return Self { section: found.section, ..Self::default() };
        }
        if found.name.starts_with(".L") {
            let section = found.section.and_then(|section| build.sections().get(section as usize));
            let in_data = section.is_some_and(|section| section.is_loaded() && !section.is_code());
            return Self { label: in_data.then_some(found.address), ..Self::default() };
        }
        Self { symbol: (!found.name.is_empty()).then_some(symbol), ..Self::default() }
    }
}
