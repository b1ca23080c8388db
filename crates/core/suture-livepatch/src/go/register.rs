//! The writes that make the runtime know a patch. They are never undone.
//!
//! The patcher may be killed after any of them. So each leaves a runtime that works, and comes after all that it makes
//! reachable. The list is what the process still lacks, so the next operation finishes it.

use suture_delta::go::{GoModule, ITABS_MAX, MODULES_MAX, Method};

use super::Runtime;
use crate::memory::MemoryError;
use crate::outcome::Refusal;
use crate::switch::Write;

/// Offsets in a type, an interface type and an itab (`internal/abi`), which are the same in all tested versions.
const TYPE_HASH: u64 = 16;
const INTERFACE_METHODS: u64 = 56;
pub(super) const ITAB_TYPE: u64 = 8;
const ITAB_HASH: u64 = 16;
const ITAB_METHODS: u64 = 24;
/// The size and the count come before the entries of the table of itabs.
pub(super) const TABLE_ENTRIES: u64 = 16;
const METHODS_MAX: u64 = 1 << 16;

struct Plan<'p> {
    runtime: &'p Runtime<'p>,
    writes: Vec<Write>,
    /// Whether it replaces a pointer to the heap. That has no write barrier, so the collector must rest.
    drops_pointer: bool,
    changes_itabs: bool,
}

pub(super) fn writes(runtime: &Runtime<'_>, module: &GoModule<u64>) -> Result<Vec<Write>, Refusal> {
    let mut plan = Plan { runtime, writes: Vec::new(), drops_pointer: false, changes_itabs: false };
    plan.module(module)?;
    if let Some(room) = module.itab_table {
        plan.itabs(module, room)?;
    }
    plan.methods(module)?;
    let layout = runtime.layout;
    let busy = |what: &str| Err(Refusal::RuntimeBusy(what.to_owned()));
    if plan.drops_pointer && runtime.number::<4>(runtime.at(layout.collecting), 0)? != 0 {
        return busy("it is collecting garbage");
    }
    // Up to Go 1.23 a held lock is 1 or 2. Later it has its lowest bit set, and the next while threads wait.
    if plan.changes_itabs && runtime.number::<1>(runtime.at(layout.itab_lock), 0)? & 3 != 0 {
        return busy("it is making an itab");
    }
    Ok(plan.writes)
}

fn bytes_of(words: impl IntoIterator<Item = u64>) -> Vec<u8> {
    words.into_iter().flat_map(u64::to_le_bytes).collect()
}

impl Plan<'_> {
    /// Writes bytes unless they are there. Returns whether they weren't.
    fn set(&mut self, address: u64, bytes: Vec<u8>) -> Result<bool, MemoryError> {
        let is_other = self.runtime.memory.read_vec(address, bytes.len() as u64)? != bytes;
        self.writes.extend(is_other.then_some(Write::Bytes { address, bytes }));
        Ok(is_other)
    }

    fn module(&mut self, module: &GoModule<u64>) -> Result<(), Refusal> {
        let (runtime, layout) = (self.runtime, self.runtime.layout);
        let mut modules = runtime.modules()?;
        if let Some(last) = modules.last().filter(|_| !modules.contains(&module.descriptor)) {
            self.set(last.wrapping_add(layout.module.next), bytes_of([module.descriptor]))?;
            modules.push(module.descriptor);
        }
        if let Some(variable) = layout.last_module {
            self.set(runtime.at(variable), bytes_of(modules.last().copied()))?;
        }
        let end = runtime.at(layout.first_module).wrapping_add(layout.module.types_end);
        self.set(end, bytes_of([runtime.word(end, 0)?.max(module.types_end)]))?;

        let Some(room) = module.module_list else { return Ok(()) };
        let variable = runtime.at(layout.module_list);
        let active = runtime.slice(runtime.word(variable, 0)?)?;
        if active.contains(&module.descriptor) {
            return Ok(());
        }
        let len = active.len() as u64 + 1;
        if len > MODULES_MAX {
            return Err(Refusal::Unsupported(format!("it has had {MODULES_MAX} patches and plugins")));
        }
        self.set(
            room,
            bytes_of([room.wrapping_add(24), len, len].into_iter().chain(active).chain([module.descriptor])),
        )?;
        self.drops_pointer |= self.set(variable, bytes_of([room]))?;
        Ok(())
    }

    /// The runtime must have one itab for each interface and type, because it compares their addresses.
    ///
    /// An entry and the count can't be written at once, so new entries go into a copy of the table.
    fn itabs(&mut self, module: &GoModule<u64>, room: u64) -> Result<(), Refusal> {
        let runtime = self.runtime;
        let variable = runtime.at(runtime.layout.itab_table);
        let table = runtime.word(variable, 0)?;
        let (size, mut count) = (runtime.word(table, 0)?, runtime.word(table, 8)?);
        let mut entries = runtime.words(table.wrapping_add(TABLE_ENTRIES), size)?;
        let before = count;
        for itab in &module.itabs {
            if !size.is_power_of_two() || size > ITABS_MAX || count.saturating_add(1) >= size {
                return Err(Refusal::Unsupported(
                    "the table of its itabs has no room for those of the patch".to_owned(),
                ));
            }
            let key = runtime.words(itab.place, 2)?;
            let type_hash = runtime.number::<4>(key[1], TYPE_HASH)?;
            let mut slot = (runtime.number::<4>(key[0], TYPE_HASH)? ^ type_hash) % size;
            for step in 1..=size {
                if entries[slot as usize] == 0 || runtime.words(entries[slot as usize], 2)? == key {
                    break;
                }
                slot = (slot + step) % size;
            }
            let entry = &mut entries[slot as usize];
            if *entry == 0 {
                (*entry, count) = (itab.place, count + 1);
            }
            // The runtime leaves the hash out of its own itabs, and a type switch reads it.
            let live = *entry;
            self.set(live.wrapping_add(ITAB_HASH), (type_hash as u32).to_le_bytes().to_vec())?;
            for word in &itab.uses {
                self.set(*word, bytes_of([live]))?;
            }
        }
        if count != before {
            self.set(room, bytes_of([size, count].into_iter().chain(entries)))?;
            self.set(variable, bytes_of([room]))?;
            (self.drops_pointer, self.changes_itabs) = (true, true);
        }
        Ok(())
    }

    /// Fills methods into the itabs that exist, and then into the types, from which later itabs are made.
    fn methods(&mut self, module: &GoModule<u64>) -> Result<(), MemoryError> {
        let (runtime, layout) = (self.runtime, self.runtime.layout);
        let mut records = Plan { writes: Vec::new(), ..*self };
        for method in &module.methods {
            let offset = |place: Option<u64>, base| {
                place.map_or(u32::MAX, |place| place.wrapping_sub(runtime.at(base)) as u32)
            };
            let parts = [
                (method.signature, layout.types),
                (method.through_interface, layout.text.start),
                (method.through_reflection, layout.text.start),
            ];
            // The signature comes last, since it makes the runtime take the method.
            for (index, (place, base)) in
                [1, 2, 3].into_iter().zip(parts).rev().filter(|(_, (place, _))| place.is_some())
            {
                records.set(
                    runtime.at(method.record).wrapping_add(4 * index),
                    offset(place, base).to_le_bytes().to_vec(),
                )?;
            }
        }
        if records.writes.is_empty() {
            return Ok(());
        }
        let table = runtime.word(runtime.at(layout.itab_table), 0)?;
        for itab in runtime
            .words(table.wrapping_add(TABLE_ENTRIES), runtime.word(table, 0)?)?
            .into_iter()
            .filter(|itab| *itab != 0)
        {
            let of_type = runtime.word(itab, ITAB_TYPE)?;
            for method in module.methods.iter().filter(|method| runtime.at(method.of_type) == of_type) {
                self.fill(itab, method)?;
            }
        }
        self.writes.append(&mut records.writes);
        self.changes_itabs = true;
        Ok(())
    }

    fn fill(&mut self, itab: u64, method: &Method<u64>) -> Result<(), MemoryError> {
        let (runtime, layout) = (self.runtime, self.runtime.layout);
        // An itab without a first method records that the type lacks one.
        let Some(code) = method.through_interface.filter(|_| runtime.word(itab, ITAB_METHODS) != Ok(0))
        else {
            return Ok(());
        };
        let required = runtime.words(runtime.word(itab, 0)?.wrapping_add(INTERFACE_METHODS), 2)?;
        for index in 0..required[1].min(METHODS_MAX) {
            let entry = itab.wrapping_add(ITAB_METHODS + 8 * index);
            let now = runtime.word(entry, 0)?.wrapping_sub(runtime.bias);
            // An earlier patch may have filled it with code of its own.
            let is_open = now == layout.unreachable_method || !layout.text.contains(now);
            let name = runtime.at(layout.types).wrapping_add(runtime.number::<4>(required[0], 8 * index)?);
            if is_open && self.is_name(name, &method.name)? {
                self.set(entry, bytes_of([code]))?;
            }
        }
        Ok(())
    }

    /// A name has flags, its length with seven bits in each byte, and its text.
    fn is_name(&self, address: u64, name: &str) -> Result<bool, MemoryError> {
        let len = name.len();
        let digits = if len < 0x80 { vec![len as u8] } else { vec![len as u8 | 0x80, (len >> 7) as u8] };
        let at = |offset: usize, wanted: &[u8]| {
            Ok(self.runtime.memory.read_vec(address.wrapping_add(offset as u64), wanted.len() as u64)?
                == wanted)
        };
        Ok(at(1, &digits)? && at(1 + digits.len(), name.as_bytes())?)
    }
}
