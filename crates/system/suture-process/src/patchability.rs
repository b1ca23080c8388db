//! Checks, without stopping a process, whether it can be patched at all.

use suture_livepatch::modules::{self, ForeignRuntime};
use suture_livepatch::outcome::Refusal;

use crate::limits::{self, Needs};
use crate::seccomp_check::{STRICT, missing_permission, strict_mode_refusal, unreadable_filter};
use crate::target::TargetProcess;
use crate::{access, cgroup_memory, freezer, pages, proc, static_symbols};

/// Whether a patch could be put into a process, as far as that can be seen from outside.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Patchability {
    /// No obstacle was found.
    Clear,
    /// Patchability cannot be determined from outside, for this reason.
    Open(String),
    /// No patch can be applied.
    Blocked(Refusal),
}

impl TargetProcess {
    /// Whether any patch could be put into this process.
    pub fn patchability(&self) -> Patchability {
        if let Some(refusal) = self.obstacle() {
            return Patchability::Blocked(refusal);
        }
        by_seccomp_mode(self.pid).unwrap_or_else(Patchability::Blocked)
    }

    /// The inputs for building a delta that the executable lacks. A delta made from a complete copy
    /// of the same build still applies.
    pub fn lacks(&self) -> Vec<&'static str> {
        static_symbols::lacks(self.pid).unwrap_or_default()
    }

    /// Go or a JVM, if it has loaded one.
    pub fn foreign_runtime(&self) -> Option<ForeignRuntime> {
        modules::foreign_runtime(&self.modules, &self.memory)
    }

    /// The refusal of a process whose runtime takes no patch at all.
    pub fn unsupported_runtime(&self) -> Option<Refusal> {
        self.foreign_runtime()
            .filter(|runtime| !runtime.is_patchable)
            .map(|runtime| Refusal::UnsupportedRuntime(runtime.reason))
    }

    fn obstacle(&self) -> Option<Refusal> {
        if let Some(refusal) = self.unsupported_runtime() {
            return Some(refusal);
        }
        if let Some(why) = suture_livepatch::arch::OBSTACLE {
            return Some(Refusal::Unsupported(why.to_owned()));
        }
        if let Some(error) = self.unreadable.first() {
            return Some(error.clone().into());
        }
        if let Some(refusal) = access::traced(self.pid) {
            return Some(refusal);
        }
        if self.status.shadow_stack {
            return Some(Refusal::Unsupported("the kernel keeps a shadow stack for it".to_owned()));
        }
        if freezer::is_frozen(self.pid) {
            return Some(Refusal::Frozen);
        }
        if let Err(refusal) = cgroup_memory::any(self.pid, 0) {
            return Some(refusal);
        }
        let limit = limits::of_memory(self.pid, Needs::LEAST).or_else(|| limits::of_files(self.pid));
        if let Some(limit) = limit {
            return Some(Refusal::LimitReached { call: "get memory for a patch", limit });
        }
        // System calls are made from its entry point, for patches of libraries too.
        let program = self.modules.iter().find(|module| module.is_executable);
        if let Some(program) = program.filter(|program| pages::is_in_huge_pages(self, program)) {
            return Some(pages::in_huge_pages(program));
        }
        let has_build = self.modules.iter().any(|module| module.build_id.is_some());
        (!has_build).then(|| Refusal::WrongBuild { wanted: "with a build-id".to_owned(), found: Vec::new() })
    }
}

/// Estimates patchability from the threads' seccomp modes. Reading the filters would require a
/// stop.
fn by_seccomp_mode(pid: i32) -> Result<Patchability, Refusal> {
    let threads = proc::threads(pid).map_err(|_| Refusal::Gone)?;
    // A thread that has exited meanwhile is none of those that could be borrowed.
    let modes: Vec<u32> = threads
        .into_iter()
        .filter_map(|tid| proc::thread_status(pid, tid).ok())
        .map(|status| status.seccomp)
        .collect();
    if modes.iter().all(|mode| *mode == 0) {
        return Ok(Patchability::Clear);
    }
    if modes.iter().all(|mode| *mode == STRICT) {
        return Ok(Patchability::Blocked(strict_mode_refusal()));
    }
    let missing = missing_permission();
    if modes.iter().all(|mode| *mode != 0)
        && let Some(missing) = missing
    {
        return Ok(Patchability::Blocked(unreadable_filter(pid, missing)));
    }
    Ok(Patchability::Open(
        "it has a seccomp filter, and whether that allows patching shows when a thread is stopped to read it"
            .to_owned(),
    ))
}
