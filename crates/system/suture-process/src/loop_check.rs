//! Lists the frames in the loops of a patch, while the stop checks the stacks anyway. They never prevent a switch.

use std::os::unix::fs::MetadataExt as _;
use std::sync::{Mutex, PoisonError};

use suture_delta::report::AlreadyRun;
use suture_livepatch::image::Loops;
use suture_livepatch::loops::OldFrames;
use suture_livepatch::outcome::Refusal;
use suture_livepatch::stack_check::Forbidden;
use suture_livepatch::switch::Write;

use crate::address_space::AddressSpace;
use crate::proc;
use crate::stack_check::{Obstacle, OffCpu, StackCheck, StackChecker};
use crate::target::TargetProcess;
use crate::tracee::Tracee;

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
    pub fn kept_in_loops<'i>(&self, loops: &'i Loops) -> Vec<&'i AlreadyRun> {
        let has_thread = |tid| i32::try_from(tid).is_ok_and(|tid| proc::has_thread(self.pid, tid));
        loops.remaining(&self.memory, numbering(self.pid), &has_thread)
    }
}

impl<'c> Census<'c> {
    pub(crate) fn new(target: &TargetProcess, loops: &'c [Loops]) -> Self {
        let code: Vec<_> = loops.iter().flat_map(Loops::code).map(|range| (range, String::new())).collect();
        let begin = |own: &Loops| {
            let mut others = target.images.iter().filter(|other| !other.record.image.contains(own.table));
            let mut found = OldFrames::default();
            found.is_incomplete = others.any(|other| other.head.switch && own.are_replaced_by(&other.record));
            found
        };
        let numbering = if loops.is_empty() { 0 } else { numbering(target.pid) };
        Self {
            loops,
            numbering,
            code: Forbidden::new(&code, &[]),
            found: Mutex::new(loops.iter().map(begin).collect()),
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

    pub(crate) fn writes(&self) -> Vec<Write> {
        let found = self.found.lock().unwrap_or_else(PoisonError::into_inner);
        self.loops.iter().zip(&*found).map(|(own, found)| own.write(found, self.numbering)).collect()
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
