//! References through loader-filled words: imports, GOT slots and TLS offsets.
//!
//! The old build's slot or PLT stub is used if it exists. Otherwise the delta adds a slot that the
//! patcher fills, and a stub that jumps through it.

use suture_elf::relocations::kind;
use suture_elf::{Build, BuildKind, Import, Slot};

use super::{Emitter, TargetOffset};
use crate::fields::Form;
use crate::referent::{self, Meaning};
use crate::side::EntityId;
use suture_delta::model::{
    Relocation, RelocationKind, Resolution, SectionKind, SymbolKind, Target, TlsAnchor,
};

/// `jmp *slot(%rip)`, before relocation.
const JUMP_THROUGH_SLOT: [u8; 6] = [0xff, 0x25, 0, 0, 0, 0];

impl<'d> Emitter<'_, '_, '_, 'd> {
    /// The target for an imported function: the old build's PLT stub, or else a new stub and slot.
    /// Data gets the function's address, which in a non-PIE executable is that of its stub.
    pub(super) fn import(&mut self, import: Import<'d>, form: Form) -> Target {
        let build = self.same.old.build;
        let is_address = form == Form::Absolute;
        if is_address && build.kind() != BuildKind::Executable {
            return self.import_reference(import);
        }
        let is_it = |slot: &u64| matches!(build.slot(*slot), Some(Slot::Import(other, 0)) if other.name == import.name);
        let name = format!("{}@plt", import.name);
        if let Some((stub, _)) = build.stubs().iter().find(|(_, slot)| is_it(slot)) {
            return self.image(&name, *stub);
        }
        if is_address {
            return self.import_reference(import);
        }
        let slot = self.import_slot(import);
        self.stub(import.name, name, slot)
    }

    /// The indirect function (IFUNC) with this resolver in the new build. Both have the same
    /// address.
    fn indirect(&self, resolver: u64) -> Result<EntityId, String> {
        match referent::by_address(self.same.new, resolver) {
            Meaning::Entity(entity, 0) => Ok(entity),
            _ => Err("an indirect function whose resolver has no name".to_owned()),
        }
    }

    /// The old build's slot that holds the resolver's result, or `None` if it has no usable one.
    fn old_choice(&self, indirect: EntityId, is_call: bool) -> Option<u64> {
        let old = self.same.pairs.old_of(indirect)?;
        let (build, address) = (self.same.old.build, self.same.old.entity(old).address);
        // A variable that holds it may have got another value since.
        let stays = |at: u64| referent::is_slot(self.same.old, at) || !self.same.old.is_writable(at);
        let is_it = |(at, slot): &(&u64, &Slot<'_>)| {
            **slot == Slot::Resolver(address) && stays(**at) && (is_call || !is_lazy(build, **at))
        };
        build.slots().iter().find(is_it).map(|(slot, _)| *slot)
    }

    /// A slot with the resolver's result: the old build's, or a new one for which the resolver is
    /// called.
    fn chosen_slot(&mut self, indirect: EntityId, is_call: bool) -> Target {
        let name = self.same.new.entity(indirect).name;
        if let Some(slot) = self.old_choice(indirect, is_call) {
            return self.image(&format!("{name}@got"), slot);
        }
        let (by, _) = self.entity_place(indirect, 0);
        let chosen = self.reference(name, Resolution::Chosen { by });
        self.new_slot(&format!("chosen.{name}"), chosen, 0)
    }

    /// A PLT stub that calls the function.
    pub(super) fn chosen(&mut self, resolver: u64) -> Result<Target, String> {
        let (indirect, build) = (self.indirect(resolver)?, self.same.old.build);
        let name = self.same.new.entity(indirect).name;
        let plt = format!("{name}@plt");
        let old = self.old_choice(indirect, true).and_then(|slot| build.slot(slot));
        let is_it = |(_, slot): &(&u64, &u64)| old.is_some() && build.slot(**slot) == old;
        if let Some((stub, _)) = build.stubs().iter().find(is_it) {
            return Ok(self.image(&plt, *stub));
        }
        let slot = self.chosen_slot(indirect, true);
        Ok(self.stub(name, plt, slot))
    }

    /// Adds a stub named `plt` that jumps through `slot`.
    pub(super) fn stub(&mut self, name: &str, plt: String, slot: Target) -> Target {
        if let Some(symbol) = self.made.get(&plt) {
            return Target::Symbol(*symbol);
        }
        let section = format!(".text.suture.plt.{name}");
        let symbol = self.reserve(&section, &plt, SectionKind::Text, SymbolKind::Function, 6, 16);
        let through = Relocation { offset: 2, kind: RelocationKind::Pc32, target: slot, addend: -4 };
        self.fill(symbol, JUMP_THROUGH_SLOT.to_vec(), vec![through]);
        self.made.insert(plt, symbol);
        Target::Symbol(symbol)
    }

    /// A `ud2` that serves as the target of unreachable references.
    pub(super) fn trap(&mut self) -> Target {
        const NAME: &str = "suture_nowhere";
        const STOP: [u8; 2] = [0x0f, 0x0b]; // ud2
        if let Some(symbol) = self.made.get(NAME) {
            return Target::Symbol(*symbol);
        }
        let section = format!(".text.{NAME}");
        let symbol = self.reserve(&section, NAME, SectionKind::Text, SymbolKind::Function, 2, 16);
        self.fill(symbol, STOP.to_vec(), Vec::new());
        self.made.insert(NAME.to_owned(), symbol);
        Target::Symbol(symbol)
    }

    pub(super) fn import_reference(&mut self, import: Import<'d>) -> Target {
        let resolution = self.lookup(import);
        self.reference(import.name, resolution)
    }

    pub(super) fn import_slot(&mut self, import: Import<'d>) -> Target {
        let target = self.import_reference(import);
        self.new_slot(&format!("got.{}", import.name), target, 0)
    }

    /// Whether `address` is in a loaded segment of the old build, or at its end.
    pub(crate) fn is_in_old_image(&self, address: u64) -> bool {
        const PT_LOAD: u32 = 1;
        let loaded = self.same.old.build.segments().iter().filter(|segment| segment.kind == PT_LOAD);
        loaded.into_iter().any(|segment| address.wrapping_sub(segment.address) <= segment.size)
    }

    /// A word of the delta's own that holds `target` plus `addend`.
    pub(crate) fn new_slot(&mut self, name: &str, target: Target, addend: i64) -> Target {
        // Two files may have a variable of the same name each.
        let key = format!("{name} {target:?} {addend}");
        if let Some(symbol) = self.made.get(&key) {
            return Target::Symbol(*symbol);
        }
        let section = format!(".rodata.suture.{name}");
        let symbol = self.reserve(&section, name, SectionKind::ReadOnly, SymbolKind::Object, 8, 8);
        self.fill(
            symbol,
            vec![0; 8],
            vec![Relocation { offset: 0, kind: RelocationKind::Abs64, target, addend }],
        );
        self.made.insert(key, symbol);
        Target::Symbol(symbol)
    }

    /// Names a slot of the new build after what it points to, so that a delta shows what its code calls.
    fn slot_name(&self, address: u64) -> String {
        let new = self.same.new;
        if let Some(Slot::Address(target)) = new.build.slot(address)
            && let Meaning::Entity(entity, 0) = referent::by_address(new, target)
        {
            return format!("{}@got", new.entity(entity).name);
        }
        "GOT slot".to_owned()
    }

    /// An equivalent slot of the old build, or else a new slot in the delta.
    pub(super) fn slot(&mut self, address: u64) -> Result<Target, String> {
        let (old, new) = (self.same.old.build, self.same.new.build);
        if let Some(found) = self.old_slot(address) {
            return Ok(self.image(&self.slot_name(address), found));
        }
        if let Some(symbol) = self.same.interposable(address) {
            return Ok(self.import_slot(symbol));
        }
        self.must_be_absent(address);
        match new.slot(address) {
            Some(Slot::Import(import, 0)) => Ok(self.import_slot(import)),
            Some(Slot::Resolver(resolver)) => {
                let indirect = self.indirect(resolver)?;
                Ok(self.chosen_slot(indirect, false))
            }
            Some(Slot::Address(target)) => self.address_slot(target),
            Some(Slot::TlsOffset(Ok(offset))) => self.tls_slot(offset),
            Some(Slot::TlsPair(Ok(offset))) => self.tls_pair(offset),
            None => {
                let value =
                    new.read_u64(address).ok_or_else(|| "a slot that is not in the file".to_owned())?;
                if (value as i64) < 0 {
                    let size = referent::tls_block_size(self.same.new).unwrap_or(0);
                    let meaning = referent::tls_variable(self.same.new, value.wrapping_add(size), None);
                    let number = self.tls_offset(meaning)?;
                    let name = format!("tpoff.{number:x}");
                    return Ok(self.number_slot(&name, number));
                }
                self.address_slot(value)
            }
            Some(other) => {
                Err(format!("a slot for {other:?} that the old build does not have: {}", old.slots().len()))
            }
        }
    }

    pub(super) fn number_slot(&mut self, name: &str, number: u64) -> Target {
        if let Some(symbol) = self.made.get(name) {
            return Target::Symbol(*symbol);
        }
        let section = format!(".rodata.suture.{name}");
        let symbol = self.reserve(&section, name, SectionKind::ReadOnly, SymbolKind::Object, 8, 8);
        self.fill(symbol, number.to_le_bytes().to_vec(), Vec::new());
        self.made.insert(name.to_owned(), symbol);
        Target::Symbol(symbol)
    }

    fn address_slot(&mut self, address: u64) -> Result<Target, String> {
        let meaning = referent::by_address(self.same.new, address);
        let place = self.place(meaning, Form::Absolute)?;
        Ok(self.slot_for(place))
    }

    /// A word of the delta's own that holds the address of a place.
    pub(super) fn slot_for(&mut self, (target, distance): TargetOffset) -> Target {
        let name = match target {
            Target::Symbol(symbol) => &self.symbols[symbol as usize].name,
            Target::Reference(id) => &self.references[id as usize].name,
        };
        let name = match distance {
            0 if self.is_anywhere(target) => format!("got.{name}"),
            _ => format!("got.{name}+{distance}"),
        };
        self.new_slot(&name, target, distance)
    }

    fn tls_slot(&mut self, offset: u64) -> Result<Target, String> {
        let offset = self.tls_offset_in_block(referent::tls_variable(self.same.new, offset, None))?;
        let name = format!("tpoff.{offset:x}");
        let mut anchors = self.same.old.build.slots().iter().filter_map(|(address, slot)| match slot {
            Slot::TlsOffset(Ok(offset)) => Some(TlsAnchor { address: *address, offset: *offset }),
            _ => None,
        });
        let anchor =
            anchors.next().ok_or_else(|| "the old build knows no thread-pointer offset".to_owned())?;
        let target = self.reference(&name, Resolution::TlsOffset { offset, anchor });
        Ok(self.new_slot(&name, target, 0))
    }

    /// Adds the `tls_index` that `__tls_get_addr` needs, for an existing variable that has none.
    fn tls_pair(&mut self, offset: u64) -> Result<Target, String> {
        // Offset 0 may mean the whole block or its first variable. Both builds must agree on it for
        // both readings to be correct.
        let meaning = referent::tls_variable(self.same.new, offset, None);
        let old = self.tls_offset_in_block(meaning)?;
        if (offset == 0) != (old == 0) {
            return Err("the beginning of the thread-local block, where another variable is".to_owned());
        }
        let name = format!("tlspair.{old:x}");
        if let Some(symbol) = self.made.get(&name) {
            return Ok(Target::Symbol(*symbol));
        }
        let own = |(_, slot): &(&u64, &Slot<'_>)| matches!(slot, Slot::TlsPair(Ok(_)));
        let anchor = self.same.old.build.slots().iter().find(own).map(|(address, _)| *address);
        let anchor_address = anchor.ok_or_else(|| "the old build knows no index of its block".to_owned())?;
        let module = self.reference("TLS index", Resolution::TlsModule { anchor_address });
        let section = format!(".rodata.suture.{name}");
        let symbol = self.reserve(&section, &name, SectionKind::ReadOnly, SymbolKind::Object, 16, 8);
        let mut words = vec![0; 8];
        words.extend(old.to_le_bytes());
        let index = Relocation { offset: 0, kind: RelocationKind::Abs64, target: module, addend: 0 };
        self.fill(symbol, words, vec![index]);
        self.made.insert(name, symbol);
        Ok(Target::Symbol(symbol))
    }

    /// The offset in the TLS segment of the old build of a variable of the new one.
    fn tls_offset_in_block(&self, meaning: Meaning<'d>) -> Result<u64, String> {
        let Meaning::Tls(index, distance) = meaning else {
            return Err("an unknown thread-local variable".to_owned());
        };
        let old =
            self.same.pairs.old_tls_of(index).ok_or_else(|| "a new thread-local variable".to_owned())?;
        Ok(self.same.old.tls[old].offset.wrapping_add_signed(distance))
    }

    /// A slot of the old build with the same content. Lazily bound slots are skipped, because they
    /// may not hold the address yet.
    fn old_slot(&self, new: u64) -> Option<u64> {
        let build = self.same.old.build;
        let loaded = build.slots().keys().copied().filter(|address| {
            let got = build.section_at(*address).is_some_and(|section| section.name.starts_with(".got"));
            got && !is_lazy(build, *address)
        });
        let fixed = build.section(".got").into_iter().flat_map(|section| {
            (0..section.size / 8)
                .map(|n| section.address + n * 8)
                .filter(|address| build.slot(*address).is_none())
        });
        loaded.chain(fixed).find(|old| self.same.same_slot(*old, new, 0))
    }

    /// The old build's offset for a thread-local variable of the new build. It is relative to the
    /// thread pointer or, in a library, to the TLS block.
    pub(super) fn tls_offset(&self, meaning: Meaning<'d>) -> Result<u64, String> {
        let offset = self.tls_offset_in_block(meaning)?;
        let size =
            referent::tls_block_size(self.same.old).ok_or_else(|| "the old build has none".to_owned())?;
        Ok(offset.wrapping_sub(size))
    }
}

/// Whether a slot leads to the dynamic linker until the first call.
fn is_lazy(build: &Build<'_>, slot: u64) -> bool {
    let relocations = build.dynamic_relocations();
    let relocation = relocations.get(relocations.partition_point(|r| r.address < slot));
    relocation.is_some_and(|r| r.address == slot && r.kind == kind::JUMP_SLOT)
        && build.section_at(slot).is_some_and(|section| section.name == ".got.plt")
}
