//! Lists the frames in the loops of a patch, while the stop checks the stacks anyway. They never prevent a switch.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use suture_delta::go::{GoRuntime, OldCode};
use suture_delta::model::{Delta, Range};
use suture_delta::report::AlreadyRun;
use suture_livepatch::go::{GoSwitch, Runtime};
use suture_livepatch::holders::Holders;
use suture_livepatch::image::{Loops, Record};
use suture_livepatch::loops::OldFrames;
use suture_livepatch::memory::Memory;
use suture_livepatch::outcome::Refusal;
use suture_livepatch::stack_check::Forbidden;
use suture_livepatch::switch::Write;

use crate::address_space::AddressSpace;
use crate::go::frames_in;
use crate::proc;
use crate::stack_check::{Obstacle, OffCpu, StackCheck, StackChecker};
use crate::target::TargetProcess;
use crate::tracee::Tracee;
use crate::writer;

/// How often the goroutines are read after a switch, and how long apart.
const LOOKS: usize = 4;
const LOOK_EVERY: Duration = Duration::from_millis(2);

/// What all tracer threads of one stop have found.
pub(crate) struct Census<'c> {
    loops: &'c [Loops],
    code: Forbidden,
    numbering: u64,
    found: Mutex<Vec<OldFrames>>,
}

struct LoopChecker<'c> {
    census: &'c Census<'c>,
    of_sites: StackChecker<'c>,
    of_loops: StackChecker<'c>,
}

/// Threads have other ids in a forked child, and in another PID namespace.
fn numbering(pid: i32) -> u64 {
    let namespace = std::fs::metadata("/proc/self/ns/pid").map_or(0, |link| link.ino());
    namespace << 32 | u64::from(pid.unsigned_abs())
}

impl TargetProcess {
    /// The findings of a patch whose loops still have a frame from before the switch, or may have one.
    pub fn kept_in_loops<'i>(&self, record: &'i Record) -> Vec<&'i AlreadyRun> {
        let has_thread = |tid| i32::try_from(tid).is_ok_and(|tid| proc::has_thread(self.pid, tid));
        match (&record.loops, &record.go) {
            (None, _) => Vec::new(),
            (Some(loops), None) => loops.remaining(&self.memory, numbering(self.pid), &has_thread),
            (Some(loops), Some(module)) => {
                loops.remaining_of(&self.memory, &self.goroutines_in(loops, &module.runtime, record.bias))
            }
        }
    }

    /// The findings of a delta for Go whose holders have old results now. `None` if the process lacks its program.
    pub fn with_filled_holders<'d>(&self, delta: &'d Delta) -> Option<Vec<&'d AlreadyRun>> {
        let bias = self.copies(&delta.meta.old.build_id).next()?.bias;
        let mut holders = self.holders(&delta.meta.kind.go()?.runtime, bias);
        Some(
            delta.meta.report.kept_by_frames().filter(|own| holders.have_results_of(&own.at(bias))).collect(),
        )
    }

    /// This process was examined before the switch, so the patches that it has on are those that have run until then.
    fn holders<'h>(&'h self, layout: &'h GoRuntime, bias: u64) -> Holders<'h> {
        let on: Vec<_> =
            self.applied().filter(|image| image.head.switch && image.record.bias == bias).collect();
        // A patch on top of another may have replaced its code.
        let loops = if let [only] = on[..] { only.record.loops.as_ref() } else { None };
        let cleared = loops.map_or_default(|loops| loops.cleared(&self.memory));
        Holders::of_go(&self.memory, Runtime::new(layout, bias, &self.memory), cleared)
    }

    /// Fills the tables of a Go program that has just been switched. A goroutine that only passes through is left out.
    pub(crate) fn list_goroutines(&self, all: &[Loops], switches: &[GoSwitch]) {
        for (loops, switch) in all.iter().zip(switches.first().into_iter().cycle()) {
            let look = || self.goroutines_in(loops, &switch.module.runtime, switch.bias);
            let mut found = look();
            for _ in 1..LOOKS {
                if !found.is_empty() {
                    std::thread::sleep(LOOK_EVERY);
                    found.retain(&look());
                }
            }
            loops.note_holders(&mut self.holders(&switch.module.runtime, switch.bias), &mut found);
            let Write::Bytes { address, bytes } = loops.write(&found, 0) else { continue };
            // The count comes last. Without it, each goroutine in those loops counts as old.
            let _ = writer::while_running(&self.memory, |writer| {
                writer.write(address + 8, &bytes[8..]).and_then(|()| writer.write(address, &bytes[..8]))
            });
        }
    }

    fn goroutines_in(&self, loops: &Loops, layout: &GoRuntime, bias: u64) -> OldFrames {
        let ranges = Vec::from_iter(loops.code().collect::<BTreeSet<_>>());
        let code = |own: &Range| OldCode {
            name: String::new(),
            range: Range { start: own.start.wrapping_sub(bias), end: own.end.wrapping_sub(bias) },
            closure_size: 0,
        };
        let all =
            frames_in(Runtime::new(layout, bias, &self.memory), &ranges.iter().map(code).collect::<Vec<_>>());
        let mut found = if all.is_err() { OldFrames::unknown() } else { self.no_frames(loops) };
        for goroutine in all.unwrap_or_default() {
            for index in goroutine.functions {
                loops.note_goroutine(goroutine.id, ranges[index], &mut found);
            }
        }
        found
    }

    /// The frames of a function that another patch has replaced are elsewhere.
    fn no_frames(&self, loops: &Loops) -> OldFrames {
        let mut others = self.images.iter().filter(|other| !other.record.image.contains(loops.table));
        let is_moved = others.any(|other| other.head.switch && loops.are_replaced_by(&other.record));
        if is_moved { OldFrames::unknown() } else { OldFrames::default() }
    }
}

impl<'c> Census<'c> {
    pub(crate) fn new(target: &TargetProcess, loops: &'c [Loops]) -> Self {
        let code: Vec<_> = loops.iter().flat_map(Loops::code).map(|range| (range, String::new())).collect();
        let numbering = if loops.is_empty() { 0 } else { numbering(target.pid) };
        Self {
            loops,
            numbering,
            code: Forbidden::new(&code, &[]),
            found: Mutex::new(loops.iter().map(|own| target.no_frames(own)).collect()),
        }
    }

    /// A checker that gives the answers of `of_sites`.
    pub(crate) fn beside(
        &'c self,
        of_sites: StackChecker<'c>,
        target: &'c TargetProcess,
        address_space: &'c AddressSpace,
    ) -> Box<dyn StackCheck + 'c> {
        if self.loops.is_empty() {
            return Box::new(of_sites);
        }
        let of_loops = StackChecker::new(target, address_space, &self.code);
        Box::new(LoopChecker { census: self, of_sites, of_loops })
    }

    pub(crate) fn writes(&self, memory: &dyn Memory) -> Vec<Write> {
        let write = |(own, found): (&Loops, &mut OldFrames)| {
            own.note_holders(&mut Holders::new(memory), found);
            own.write(found, self.numbering)
        };
        let mut found = self.found.lock().unwrap_or_else(PoisonError::into_inner);
        self.loops.iter().zip(&mut *found).map(write).collect()
    }
}

impl StackCheck for LoopChecker<'_> {
    fn check(&mut self, tracees: &[&Tracee]) -> Vec<Option<Obstacle>> {
        for (tracee, inside) in tracees.iter().zip(self.of_loops.check(tracees)) {
            let Some(inside) = inside else { continue };
            let mut found = self.census.found.lock().unwrap_or_else(PoisonError::into_inner);
            for (own, found) in self.census.loops.iter().zip(&mut *found) {
                found.is_incomplete |= inside.doubt.is_some();
                own.note(tracee.tid.unsigned_abs().into(), &inside.stack, found);
            }
        }
        self.of_sites.check(tracees)
    }

    /// A thread that may be in a loop has to stop, because only unwinding finds its frame.
    fn are_clear(&mut self, off_cpu: &[OffCpu]) -> Vec<bool> {
        let both = self.of_sites.are_clear(off_cpu).into_iter().zip(self.of_loops.are_clear(off_cpu));
        both.map(|(of_sites, of_loops)| of_sites && of_loops).collect()
    }

    fn refusal(&self, tracee: &Tracee, obstacle: Obstacle) -> Refusal {
        self.of_sites.refusal(tracee, obstacle)
    }
}
