//! The memory layout of the target process, for stack checks.
//!
//! An operation may wait many seconds while the process loads libraries and creates stacks. With a
//! stale layout, a thread blocked in a new library would count as busy forever. The layout is
//! therefore refreshed before each stop. Code is indexed again only if it has moved, which is rare.

use std::sync::{Mutex, OnceLock, PoisonError};

use suture_delta::model::Range;
use suture_livepatch::arch::registers::Registers;
use suture_livepatch::maps::{self, Mapping};
use suture_livepatch::memory::Paged;
use suture_livepatch::modules::{self, Module};
use suture_livepatch::outcome::{FrameText, Refusal};
use suture_livepatch::reentrancy;
use suture_livepatch::resolve::ResolveError;
use suture_livepatch::stack_check::{Forbidden, LiveStack, Own};
use suture_livepatch::unwind::{ModuleFrames, Stack, Unwinder};

use crate::target::TargetProcess;
use crate::{access, proc, static_symbols};

/// Mappings, modules and unwind tables of a process at one moment.
pub(crate) struct AddressSpace {
    maps: Vec<Mapping>,
    modules: Vec<Module>,
    /// Each patcher thread clones this, because an unwinder cannot be shared.
    unwinder: Mutex<Unwinder>,
    /// Functions that hold locks, resolved on first use.
    guarded: OnceLock<Result<Forbidden, ResolveError>>,
}

impl AddressSpace {
    /// Has no mappings until [`Self::renew`] reads them.
    pub(crate) fn empty() -> Self {
        let unwinder = Mutex::new(Unwinder::new(Vec::new()));
        Self { maps: Vec::new(), modules: Vec::new(), unwinder, guarded: OnceLock::new() }
    }

    /// The layout at the time the process was examined.
    pub(crate) fn examined(target: &TargetProcess) -> Self {
        let unwinder = unwinder(target, &target.maps, &target.modules);
        Self {
            maps: target.maps.clone(),
            modules: target.modules.clone(),
            unwinder: Mutex::new(unwinder),
            guarded: OnceLock::new(),
        }
    }

    /// Reads the layout again.
    pub(crate) fn renew(&mut self, target: &TargetProcess) -> Result<(), Refusal> {
        let maps = read_maps(target.pid)?;
        if !code(&maps).eq(code(&self.maps)) {
            self.modules = modules::find(&maps, &Paged::new(&target.memory), &target.auxv);
            self.unwinder = Mutex::new(unwinder(target, &maps, &self.modules));
            self.guarded = OnceLock::new();
        }
        self.maps = maps;
        Ok(())
    }

    /// Refuses if code has come or gone since the layout was read. Stacks that were checked by this
    /// layout may then have been misread.
    pub(crate) fn check_current(&self, pid: i32) -> Result<(), Refusal> {
        if code(&read_maps(pid)?).eq(code(&self.maps)) {
            return Ok(());
        }
        let why = "code was loaded or unloaded just before the stop".to_owned();
        tracing::debug!("{why}");
        Err(Refusal::UnknownStack { thread: pid, thread_name: proc::name(pid), why, stack: Vec::new() })
    }

    /// An unwinder for one patcher thread.
    pub(crate) fn unwinder(&self) -> Unwinder {
        self.unwinder.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The top of the stack on which a thread with these registers runs, if it is the thread's own.
    pub(crate) fn stack_top(&self, stack_pointer: u64, thread_pointer: u64) -> Option<u64> {
        let mapping = self.mapping_at(stack_pointer)?;
        if mapping.range.contains(thread_pointer) && thread_pointer > stack_pointer {
            return Some(thread_pointer & !7);
        }
        (mapping.path.as_deref() == Some(STACK)).then_some(mapping.range.end)
    }

    /// Reads the stack of a thread with these registers, along with its known bounds.
    pub(crate) fn live_stack<'p>(
        &self,
        target: &'p TargetProcess,
        tid: i32,
        registers: &Registers,
    ) -> LiveStack<'p> {
        let (rsp, descriptor) = (registers.rsp, registers.fs_base);
        if let Some(top) = self.stack_top(rsp, descriptor) {
            return LiveStack::read(rsp, Some(top), &target.memory);
        }
        let own = self
            .own_stack(target.pid == tid, descriptor)
            .map_or(Own::Unknown, |own| Own::At(Range { start: target.memory.used_from(own), ..own }));
        LiveStack::elsewhere(rsp, self.writable_end(rsp), own, &target.memory)
    }

    /// The stack that a thread was started with.
    fn own_stack(&self, is_first: bool, descriptor: u64) -> Option<Range> {
        if is_first {
            return self.maps.iter().find(|mapping| mapping.path.as_deref() == Some(STACK)).map(|m| m.range);
        }
        let mapping = self.mapping_at(descriptor)?;
        Some(Range { start: mapping.range.start, end: descriptor & !7 })
    }

    /// The end of the writable memory that an address is in, of one mapping or several.
    fn writable_end(&self, address: u64) -> Option<u64> {
        let first = self.mapping_at(address)?;
        let at = self.maps.partition_point(|mapping| mapping.range.start < first.range.start);
        self.maps.iter().skip(at).take_while(|mapping| mapping.writable).fold(
            None,
            |end, mapping| match end {
                Some(end) if end != mapping.range.start => Some(end),
                _ => Some(mapping.range.end),
            },
        )
    }

    fn mapping_at(&self, address: u64) -> Option<&Mapping> {
        let at = self.maps.partition_point(|mapping| mapping.range.end <= address);
        self.maps.get(at).filter(|mapping| mapping.range.contains(address))
    }

    /// The kernel's uretprobe trampolines. They replace the return addresses of probed functions on
    /// the stack.
    pub(crate) fn probed(&self) -> Vec<Range> {
        let is_it = |mapping: &&Mapping| mapping.path.as_deref() == Some("[uprobes]");
        self.maps.iter().filter(is_it).map(|mapping| mapping.range).collect()
    }

    /// Functions that may hold a lock on which a remote call would deadlock. Fails if they cannot
    /// be resolved.
    pub(crate) fn guarded(&self, target: &TargetProcess) -> Result<&Forbidden, ResolveError> {
        self.guarded.get_or_init(|| guarded(target, &self.modules)).as_ref().map_err(Clone::clone)
    }

    /// Formats a stack for display.
    pub(crate) fn stack_text(&self, target: &TargetProcess, stack: &Stack) -> Vec<FrameText> {
        let text = |pc| FrameText { pc, place: self.place(target, pc) };
        stack.frames.iter().map(|frame| text(frame.pc)).collect()
    }

    fn place(&self, target: &TargetProcess, pc: u64) -> String {
        let functions = target.images.iter().flat_map(|image| &image.record.functions);
        if let Some(function) = functions.into_iter().find(|function| function.range.contains(pc)) {
            return format!("{}+{:#x} (patch)", function.name, pc - function.range.start);
        }
        match self.modules.iter().find(|module| module.range.contains(pc)) {
            Some(module) => format!("{}+{:#x}", module.name, pc.wrapping_sub(module.bias)),
            None => self.mapping_at(pc).map_or_default(outside_modules),
        }
    }
}

/// Whether a stack has room for `len` more bytes. The main thread's stack can grow.
pub(crate) fn has_room(maps: &[Mapping], stack_pointer: u64, len: u64) -> bool {
    let is_writable = |address: u64| {
        let at = maps.partition_point(|mapping| mapping.range.end <= address);
        maps.get(at).is_some_and(|mapping| mapping.writable && mapping.range.contains(address))
    };
    let grows = |mapping: &Mapping| mapping.path.as_deref() == Some(STACK);
    let is_first = maps.iter().any(|mapping| grows(mapping) && mapping.range.contains(stack_pointer));
    is_first || (is_writable(stack_pointer.wrapping_sub(1)) && is_writable(stack_pointer.wrapping_sub(len)))
}

/// The kernel's name for the main thread's stack.
const STACK: &str = "[stack]";

/// Describes code that belongs to no module.
fn outside_modules(mapping: &Mapping) -> String {
    let what = if mapping.executable { "generated code" } else { "no code" };
    let of = mapping.path.as_deref().unwrap_or("anonymous memory");
    format!("{what}, {of} at {:#x}", mapping.range.start)
}

/// Finds the lock-holding functions in the modules' exports and the executable's symbol table.
fn guarded(target: &TargetProcess, modules: &[Module]) -> Result<Forbidden, ResolveError> {
    let exported = reentrancy::guarded(modules, &Paged::new(&target.memory));
    let mut ranges = exported?;
    ranges.extend(static_symbols::functions(target, &reentrancy::is_guarded));
    Ok(Forbidden::new(&ranges, &[]))
}

fn read_maps(pid: i32) -> Result<Vec<Mapping>, Refusal> {
    let text =
        proc::read_text(proc::living_thread(pid), "maps").map_err(|error| access::refused(pid, &error))?;
    maps::parse(&text).map_err(|error| Refusal::Unsupported(error.to_string()))
}

/// The mappings that hold code.
fn code(maps: &[Mapping]) -> impl Iterator<Item = &Mapping> {
    maps.iter().filter(|mapping| mapping.executable)
}

/// Unwind tables of all modules and patches. Unwinding ends at code that has none.
fn unwinder(target: &TargetProcess, maps: &[Mapping], modules: &[Module]) -> Unwinder {
    let modules = modules.iter().filter_map(|module| {
        let frames = ModuleFrames::of_module(module, &target.memory);
        frames.inspect_err(|error| tracing::debug!(module.name, %error, "no unwind tables")).ok()
    });
    let images = target.images.iter().filter_map(|image| {
        let record = &image.record;
        let start = record.frames?;
        let end = maps.iter().find(|mapping| mapping.range.contains(start))?.range.end;
        let name = format!("suture:{}", record.id.get(..12).unwrap_or(&record.id));
        ModuleFrames::of_eh_frame(&name, vec![record.text], Range { start, end }, &target.memory).ok()
    });
    Unwinder::new(modules.chain(images).collect())
}
