//! Describes the patch to the runtime, and the runtime to the patcher. All layouts come from the old build's debug information.

use suture_delta::go::{GoRuntime, GoroutineLayout, ModuleLayout, Scheduler, SpanLayout, ThreadLayout};
use suture_delta::model::{Range, RelocationKind, Target};
use suture_elf::runtime::GoBuildInfo;

use super::object::{Object, Part};
use super::tables::Written;
use crate::error::GoError;
use crate::program::Program;

pub(super) struct Described {
    /// The `moduledata` of the patch.
    pub(super) descriptor: u32,
    pub(super) types_end: u32,
    /// Whether the collector or reflection must know the module.
    pub(super) is_listed: bool,
}

/// Writes the `moduledata`. `pointers` describes the scanned variables, and `listed` are the types for reflection.
pub(super) fn describe(
    object: &mut Object,
    old: &Program<'_, '_>,
    tables: &Written,
    pointers: &[bool],
    listed: &[u32],
) -> Result<Described, GoError> {
    let facts = &old.facts;
    object.add(Part::Scanned, "end of variables", &[], 8, 8);
    let words = object.len(Part::Scanned) / 8;
    // The collector reads the mask in blocks.
    let mut mask = vec![0; (words as usize).div_ceil(64) * 8];
    for (word, _) in pointers.iter().enumerate().filter(|(_, is_pointer)| **is_pointer) {
        mask[word / 8] |= 1 << (word % 8);
    }
    let mask = object.constant("pointers among variables", &mask);
    let links = object.constant("types for reflection", &vec![0; 4 * listed.len()]);
    for (index, symbol) in (0..).zip(listed) {
        let addend = old.module.types.start.wrapping_neg().cast_signed();
        object.relocate(links, 4 * index, RelocationKind::Module32, Target::Symbol(*symbol), addend);
    }
    let types_end = object.constant("end of types", &[0; 8]);
    let descriptor = object.add(Part::Unscanned, "module", &[], facts.layout("moduledata")?.size + 24, 8);

    let (text, types) = (
        object.outside("runtime.text", old.module.text),
        object.outside("runtime.types", old.module.types.start),
    );
    let start = |part: Part| (Target::Symbol(part as u32), 0);
    let end = |part: Part| (Target::Symbol(part as u32), object.len(part));
    let at = |field| facts.offset("moduledata", field);
    let mut addresses = vec![
        (at("findfunctab")?, (Target::Symbol(tables.buckets), 0)),
        (at("minpc")?, start(Part::Text)),
        (at("maxpc")?, end(Part::Text)),
        (at("text")?, (text, 0)),
        (at("etext")?, end(Part::Text)),
        (at("data")?, start(Part::Scanned)),
        (at("edata")?, end(Part::Scanned)),
        (at("noptrdata")?, start(Part::Unscanned)),
        (at("enoptrdata")?, end(Part::Unscanned)),
        (at("noptrbss")?, start(Part::Zeros)),
        (at("enoptrbss")?, end(Part::Zeros)),
        (at("rodata")?, (types, 0)),
        // The runtime finds the module of a function's data between these.
        (at("gofunc")?, start(Part::Constants)),
        (at("end")?, end(Part::Constants)),
        (at("gcdatamask")? + 8, (Target::Symbol(mask), 0)),
        (at("gcbssmask")? + 8, (Target::Symbol(mask), 0)),
    ];
    addresses.extend(at("epclntab").map(|field| (field, end(Part::Constants))));
    let mut numbers = vec![(at("gcdatamask")?, words)];
    let mut slices = tables.slices.to_vec();
    // `etypes` stays 0: the old module's is raised, so that all types count from its start.
    if let Ok(field) = at("typedesclen") {
        addresses.push((at("types")?, start(Part::Constants)));
        numbers.push((field, listed.last().map_or(0, |last| object.offset(*last) + object.size(*last))));
    } else {
        addresses.push((at("types")?, (types, 0)));
        slices.push(("typelinks", links, 4));
    }
    for (field, symbol, element) in slices {
        addresses.push((at(field)?, (Target::Symbol(symbol), 0)));
        numbers.extend(
            [8, 16]
                .map(|offset| Ok::<_, GoError>((at(field)? + offset, object.size(symbol) / element)))
                .into_iter()
                .flatten(),
        );
    }
    for (field, number) in numbers {
        object.bytes_mut(descriptor)[field as usize..][..8].copy_from_slice(&number.to_le_bytes());
    }
    for (field, (target, offset)) in addresses {
        object.relocate(descriptor, field, RelocationKind::Abs64, target, offset.cast_signed());
    }
    Ok(Described { descriptor, types_end, is_listed: pointers.contains(&true) || !listed.is_empty() })
}

/// Where the patcher finds the runtime's state.
pub(super) fn of(old: &Program<'_, '_>, is_preemptible: bool, has_loops: bool) -> Result<GoRuntime, GoError> {
    let at = |name, member| old.facts.offset(name, member);
    let scheduled = |member| Ok::<_, GoError>(at("g", "sched")? + at("gobuf", member)?);
    let text_end = crate::module::pointer(old.build, old.module.address + at("moduledata", "etext")?);
    Ok(GoRuntime {
        version: GoBuildInfo::of_build(old.build).unwrap_or_default().version.to_owned(),
        text: Range { start: old.module.text, end: text_end.ok_or_else(|| GoError::damaged("its module"))? },
        types: old.module.types.start,
        first_module: old.module.address,
        last_module: old.variable("runtime.lastmoduledatap").ok(),
        module_list: old.variable("runtime.modulesSlice")?,
        itab_table: old.variable("runtime.itabTable")?,
        itab_lock: old.variable("runtime.itabLock")?,
        unreachable_method: old.variable("runtime.unreachableMethod")?,
        collecting: old.variable("runtime.gcphase")?,
        started: old.variable("runtime.memstats")?.wrapping_add(old.facts.offset("mstats", "enablegc")?),
        goroutines: old.variable("runtime.allgs")?,
        threads: old.variable("runtime.allm")?,
        spans: old.variable("runtime.mheap_")? + at("mheap", "allspans")?,
        module: ModuleLayout {
            next: at("moduledata", "next")?,
            types_end: at("moduledata", "etypes")?,
            values: at("moduledata", "pctab")?,
            records: at("moduledata", "pclntable")?,
            entries: at("moduledata", "ftab")?,
            text: at("moduledata", "text")?,
            frames: at("_func", "pcsp")?,
        },
        goroutine: GoroutineLayout {
            status: at("g", "atomicstatus")?,
            sp: scheduled("sp")?,
            pc: scheduled("pc")?,
            system_call_sp: at("g", "syscallsp")?,
            system_call_pc: at("g", "syscallpc")?,
            preempted: at("g", "asyncSafePoint")?,
            id: has_loops.then(|| at("g", "goid")).transpose()?,
        },
        thread: ThreadLayout {
            next: at("m", "alllink")?,
            system: at("m", "g0")?,
            signals: at("m", "gsignal")?,
        },
        span: SpanLayout {
            start: at("mspan", "startAddr")?,
            end: at("mspan", "limit")?,
            state: at("mspan", "state")?,
            object_size: at("mspan", "elemsize")?,
            first_free: at("mspan", "freeindex")?,
            allocated: at("mspan", "allocBits")?,
        },
        scheduler: is_preemptible.then(|| scheduler(old)).transpose()?,
    })
}

fn scheduler(old: &Program<'_, '_>) -> Result<Scheduler, GoError> {
    let at = |name, member| old.facts.offset(name, member);
    let start = old.variable("runtime.sched")?;
    let scheduler = Scheduler {
        state: Range { start, end: start.saturating_add(old.facts.layout("schedt")?.size) },
        processors: old.variable("runtime.allp")?,
        head: at("p", "runqhead")?,
        tail: at("p", "runqtail")?,
        queue: at("p", "runq")?,
        next: at("p", "runnext")?,
        current: at("m", "curg")?,
        locked: at("m", "lockedg")?,
        link: at("g", "schedlink")?,
    };
    if scheduler.is_plausible() { Ok(scheduler) } else { Err(GoError::damaged("its scheduler")) }
}
