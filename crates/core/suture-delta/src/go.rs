//! What a delta for a Go program has in addition: how to make the runtime know it, and how to find old code.
//!
//! `P` is a place: a `Target` in a delta, and an address in the record of a patch
//! image. Plain addresses are link-time addresses of the old build.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::range::Range;

/// The most modules of a process, and the length of a slice with them.
pub const MODULES_MAX: u64 = 1024;
/// The length of [`GoModule::module_list`].
pub const MODULE_LIST_LEN: u64 = 24 + 8 * MODULES_MAX;
/// The most entries of the runtime's table of itabs.
pub const ITABS_MAX: u64 = 1 << 17;
/// The length of [`GoModule::itab_table`].
pub const ITAB_TABLE_LEN: u64 = 16 + 8 * ITABS_MAX;
/// The note of a delta for a program that `go test -c` has built.
pub const TEST_PROGRAM: &str = "the program runs the tests of a package";
/// The highest offset in a struct of the runtime.
const OFFSET_MAX: u64 = 1 << 16;

/// A patch as a module of Go's runtime.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GoModule<P> {
    /// The runtime of the old build.
    pub runtime: GoRuntime,
    /// The patch's `moduledata`.
    pub descriptor: P,
    /// A place after all its types.
    pub types_end: P,
    /// Room for a longer list of modules, if the collector or reflection must know this one.
    pub module_list: Option<P>,
    /// Room for a copy of the table of itabs, if it has any.
    pub itab_table: Option<P>,
    /// Its itabs.
    pub itabs: Vec<Itab<P>>,
    /// Methods of old types that the linker has left out.
    pub methods: Vec<Method<P>>,
    /// The constants of the old build that these methods are written to. They stay so after a revert.
    pub filled: Vec<Range>,
    /// Whether a signal can have preempted a goroutine inside the bytes of a jump.
    pub is_preemptible: bool,
    /// The functions of the old build that the new one doesn't have in this form.
    pub old_code: Vec<OldCode>,
    /// The functions that no goroutine may be in during a switch.
    #[serde(default = "Vec::new", skip_serializing_if = "Vec::is_empty")]
    pub awaited: Vec<Awaited<P>>,
    /// The functions of base patches that the new build doesn't have in this form.
    #[serde(default = "Vec::new", skip_serializing_if = "Vec::is_empty")]
    pub base_code: Vec<BaseCode<P>>,
    /// How its hooks get a goroutine, if it has any.
    #[serde(default = "Option::default", skip_serializing_if = "Option::is_none")]
    pub runner: Option<Runner<P>>,
    /// The changed packages, if the program can load plugins.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plugins: Option<Plugins>,
    /// What it leaves in variables of the old build.
    #[serde(default, skip_serializing_if = "Stores::is_empty")]
    pub stores: Stores,
    /// The layout of each type and variable that the new build adds, which later patches must keep. Only a delta has it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub added: BTreeMap<String, String>,
}

/// The writes of a patch to variables of the old build, or to objects behind them, which no revert undoes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stores {
    /// For each variable, the digests of the constants that only the new code stores.
    pub constants: BTreeMap<String, BTreeSet<String>>,
    /// The variables that hooks may change when the patch is applied.
    pub by_hooks: BTreeSet<String>,
}

impl Stores {
    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.constants.is_empty() && self.by_hooks.is_empty()
    }

    /// The variables with values that the `later` patches neither store too nor replace by a hook.
    pub fn left_by<'s>(&'s self, later: &'s [&Self]) -> impl Iterator<Item = &'s String> {
        let is_dropped = |(name, values): &(&String, &BTreeSet<String>)| {
            !later.iter().filter_map(|own| own.constants.get(*name)).any(|theirs| values.is_subset(theirs))
        };
        let written = self.constants.iter().filter(is_dropped).map(|(name, _)| name).chain(&self.by_hooks);
        written.filter(|name| later.iter().all(|own| !own.by_hooks.contains(*name)))
    }
}

/// How to find the plugins that have their own copies of changed code.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plugins {
    /// The offset of `pkghashes` in `moduledata`.
    pub hashes: u64,
    /// The paths of the changed packages.
    pub packages: BTreeSet<String>,
}

/// Old code in a base patch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BaseCode<P> {
    /// Its name.
    pub name: String,
    /// Its code.
    pub start: P,
    /// The length of that.
    pub len: u64,
    /// As in [`OldCode`].
    pub closure_size: u64,
}

/// The two ends of `hooks/go/hook` for the patcher.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Runner<P> {
    /// The function of a remote call, which takes the `g0` of its thread, and a hook to request or 0. It wakes the goroutine that starts hooks.
    pub wake: P,
    /// The variable `suture_hook_runner`.
    pub variable: P,
    /// The offsets of `locks`, `p` and `curg` in `m`. Only a thread in which all are 0 may call `wake`.
    pub holdings: [u64; 3],
}

/// Offsets in `suture_hook_runner`, and the values of its state.
pub mod runner {
    /// The code of `enter`.
    pub const ENTER: u8 = 0;
    /// The code of the hook.
    pub const HOOK: u8 = 8;
    /// The address of the runtime's function variable.
    pub const VARIABLE: u8 = 16;
    /// The value of that.
    pub const ORIGINAL: u8 = 24;
    /// The state, and after it the length of the text and the text.
    pub const STATE: u8 = 32;
    /// Its size.
    pub const LEN: u32 = 512;

    /// The last hook has returned no error, or none has run.
    pub const SUCCEEDED: u8 = 0;
    /// The hook has no goroutine yet.
    pub const REQUESTED: u8 = 1;
    /// It has one.
    pub const RUNNING: u8 = 2;
    /// It has returned an error. Any other state is a panic.
    pub const FAILED: u8 = 3;
}

/// A function, or a part of one, whose frames must not call the code on the other side of a switch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Awaited<P> {
    /// Its name.
    pub name: String,
    /// Its code.
    pub start: P,
    /// The length of that.
    pub len: u64,
    /// Whether it has to end before the patch goes on. Otherwise it has to end before the patch goes off.
    pub is_old: bool,
}

/// The methods of one type for one interface.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Itab<P> {
    /// The patch's copy.
    pub place: P,
    /// The words that hold its address. They get that of the runtime's own, if it has made one.
    pub uses: Vec<P>,
}

/// A method of an old type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Method<P> {
    /// The type.
    pub of_type: u64,
    /// The method's record in it.
    pub record: u64,
    /// The method's name.
    pub name: String,
    /// The method's type.
    pub signature: Option<P>,
    /// Its code for itabs.
    pub through_interface: Option<P>,
    /// Its code for reflection.
    pub through_reflection: Option<P>,
}

/// A function that must have ended before a process is protected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OldCode {
    /// Its name.
    pub name: String,
    /// Its code.
    pub range: Range,
    /// The most bytes of a closure on the heap that still leads to it, or 0.
    pub closure_size: u64,
}

/// The variables and layouts of a runtime. Each field is named after what it is for, and says its name in Go.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GoRuntime {
    /// Such as `go1.19.8`.
    pub version: String,
    /// The code of Go.
    pub text: Range,
    /// The start of the types.
    pub types: u64,
    /// `firstmoduledata`.
    pub first_module: u64,
    /// `lastmoduledatap`, unless nothing uses it.
    pub last_module: Option<u64>,
    /// `modulesSlice`.
    pub module_list: u64,
    /// `itabTable`.
    pub itab_table: u64,
    /// `itabLock`.
    pub itab_lock: u64,
    /// `unreachableMethod`.
    pub unreachable_method: u64,
    /// `gcphase`.
    pub collecting: u64,
    /// `memstats.enablegc`, which is set once the scavenger can start a hook. Earlier releases wrote `mainStarted`.
    pub started: u64,
    /// `allgs`.
    pub goroutines: u64,
    /// `allm`.
    pub threads: u64,
    /// `mheap_.allspans`.
    pub spans: u64,
    /// `moduledata`.
    pub module: ModuleLayout,
    /// `g`, which begins with the bounds of its stack.
    pub goroutine: GoroutineLayout,
    /// `m`.
    pub thread: ThreadLayout,
    /// `mspan`.
    pub span: SpanLayout,
    /// Only a patch that [`GoModule::is_preemptible`] has it. Without it, a switch reads each goroutine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheduler: Option<Scheduler>,
}

/// Where the runtime keeps the goroutines that are ready to run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scheduler {
    /// `sched`.
    pub state: Range,
    /// `allp`.
    pub processors: u64,
    /// The offset of `runqhead` in `p`.
    pub head: u64,
    /// That of `runqtail`.
    pub tail: u64,
    /// That of `runq`.
    pub queue: u64,
    /// That of `runnext`, where `runq` ends.
    pub next: u64,
    /// The offset of `curg` in `m`.
    pub current: u64,
    /// That of `lockedg`.
    pub locked: u64,
    /// The offset of `schedlink` in `g`.
    pub link: u64,
}

impl Scheduler {
    /// The entries of `runq`.
    pub const QUEUE_LEN: u64 = 256;

    /// Whether all offsets are small, and the queue has that length.
    pub fn is_plausible(&self) -> bool {
        let Self { state, head, tail, queue, next, current, locked, link, .. } = *self;
        let offsets = [state.end.wrapping_sub(state.start), head, tail, queue, next, current, locked, link];
        offsets.into_iter().all(|offset| offset < OFFSET_MAX) && next == queue + 8 * Self::QUEUE_LEN
    }
}

/// Offsets in `moduledata`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ModuleLayout {
    /// `next`.
    pub next: u64,
    /// `etypes`.
    pub types_end: u64,
    /// `pctab`.
    pub values: u64,
    /// `pclntable`.
    pub records: u64,
    /// `ftab`.
    pub entries: u64,
    /// `text`.
    pub text: u64,
    /// `pcsp`, in the record of a function.
    pub frames: u64,
}

/// Offsets in `g`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GoroutineLayout {
    /// `atomicstatus`.
    pub status: u64,
    /// `sched.sp`.
    pub sp: u64,
    /// `sched.pc`.
    pub pc: u64,
    /// `syscallsp`.
    pub system_call_sp: u64,
    /// `syscallpc`.
    pub system_call_pc: u64,
    /// `asyncSafePoint`.
    pub preempted: u64,
    /// `goid`. Only a patch with loops has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<u64>,
}

/// Offsets in `m`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ThreadLayout {
    /// `alllink`.
    pub next: u64,
    /// `g0`.
    pub system: u64,
    /// `gsignal`.
    pub signals: u64,
}

/// Offsets in `mspan`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpanLayout {
    /// `startAddr`.
    pub start: u64,
    /// `limit`.
    pub end: u64,
    /// `state`.
    pub state: u64,
    /// `elemsize`.
    pub object_size: u64,
    /// `freeindex`.
    pub first_free: u64,
    /// `allocBits`.
    pub allocated: u64,
}

impl GoRuntime {
    /// Whether all offsets are small.
    pub fn has_plausible_layouts(&self) -> bool {
        let Self { module: m, goroutine: g, thread: t, span: s, .. } = self;
        let module = [m.next, m.types_end, m.values, m.records, m.entries, m.text, m.frames];
        let goroutine =
            [g.status, g.sp, g.pc, g.system_call_sp, g.system_call_pc, g.preempted, g.id.unwrap_or(0)];
        let others =
            [t.next, t.system, t.signals, s.start, s.end, s.state, s.object_size, s.first_free, s.allocated];
        module.into_iter().chain(goroutine).chain(others).all(|offset| offset < OFFSET_MAX)
            && self.scheduler.is_none_or(|own| own.is_plausible())
    }
}

impl GoModule<u64> {
    /// The old code of the build and of base patches, for a program that is loaded at `bias`.
    pub fn all_old_code(&self, bias: u64) -> Vec<OldCode> {
        let of_base = self.base_code.iter().map(|own| {
            let start = own.start.wrapping_sub(bias);
            let range = Range { start, end: start.saturating_add(own.len) };
            OldCode { name: own.name.clone(), range, closure_size: own.closure_size }
        });
        self.old_code.iter().cloned().chain(of_base).collect()
    }

    /// The functions that no goroutine may be in when the patch goes on, or off.
    pub fn awaited_before(&self, goes_on: bool) -> Vec<(Range, String)> {
        let own = self.awaited.iter().filter(|own| own.is_old == goes_on);
        own.map(|own| (Range { start: own.start, end: own.start.saturating_add(own.len) }, own.name.clone()))
            .collect()
    }
}

impl<P: Copy> GoModule<P> {
    /// The same with other places, and without `added`. `place` also gets how many bytes the patcher may write there.
    pub fn try_map<Q, E>(&self, place: impl Fn(P, u64) -> Result<Q, E>) -> Result<GoModule<Q>, E> {
        let optional = |own: Option<P>, len| own.map(|own| place(own, len)).transpose();
        let itab = |itab: &Itab<P>| {
            let uses = itab.uses.iter().map(|word| place(*word, 8)).collect::<Result<_, _>>()?;
            Ok(Itab { place: place(itab.place, 0)?, uses })
        };
        let method = |method: &Method<P>| {
            Ok(Method {
                of_type: method.of_type,
                record: method.record,
                name: method.name.clone(),
                signature: optional(method.signature, 0)?,
                through_interface: optional(method.through_interface, 0)?,
                through_reflection: optional(method.through_reflection, 0)?,
            })
        };
        let awaited = |own: &Awaited<P>| {
            Ok(Awaited {
                name: own.name.clone(),
                start: place(own.start, 0)?,
                len: own.len,
                is_old: own.is_old,
            })
        };
        let base_code = |own: &BaseCode<P>| {
            Ok(BaseCode {
                name: own.name.clone(),
                start: place(own.start, 0)?,
                len: own.len,
                closure_size: own.closure_size,
            })
        };
        let runner = |own: Runner<P>| {
            Ok(Runner {
                wake: place(own.wake, 0)?,
                variable: place(own.variable, 0)?,
                holdings: own.holdings,
            })
        };
        Ok(GoModule {
            runtime: self.runtime.clone(),
            descriptor: place(self.descriptor, 0)?,
            types_end: place(self.types_end, 0)?,
            module_list: optional(self.module_list, MODULE_LIST_LEN)?,
            itab_table: optional(self.itab_table, ITAB_TABLE_LEN)?,
            itabs: self.itabs.iter().map(itab).collect::<Result<_, _>>()?,
            methods: self.methods.iter().map(method).collect::<Result<_, _>>()?,
            filled: self.filled.clone(),
            is_preemptible: self.is_preemptible,
            old_code: self.old_code.clone(),
            awaited: self.awaited.iter().map(awaited).collect::<Result<_, _>>()?,
            base_code: self.base_code.iter().map(base_code).collect::<Result<_, _>>()?,
            runner: self.runner.map(runner).transpose()?,
            plugins: self.plugins.clone(),
            stores: self.stores.clone(),
            added: BTreeMap::new(),
        })
    }

    /// The addresses of the old build that the patcher reads or writes.
    pub fn addresses(&self) -> impl Iterator<Item = u64> {
        let own = &self.runtime;
        let written = [own.first_module, own.module_list, own.itab_table].into_iter().chain(own.last_module);
        let read =
            [own.types, own.itab_lock, own.collecting, own.started, own.goroutines, own.threads, own.spans];
        let ranges =
            self.filled.iter().chain(self.old_code.iter().map(|code| &code.range)).chain([&own.text]);
        let methods = self.methods.iter().flat_map(|method| [method.of_type, method.record]);
        let scheduler = own.scheduler.iter().flat_map(|own| [own.state.start, own.processors]);
        written
            .chain(read)
            .chain(scheduler)
            .chain(methods)
            .chain(ranges.flat_map(|range| [range.start, range.end]))
    }
}
