//! System calls that a program answers itself: Syscall User Dispatch.
//!
//! A thread can have the kernel send it `SIGSYS` in place of the calls that it makes from some of
//! its code; emulators and interposers do (Documentation/admin-guide/syscall-user-dispatch.rst).
//! Calls that are injected into such a thread would go to the program, so this is switched off
//! while a thread is borrowed, and set again as it was.

/// The setting of one thread: the kernel's `struct ptrace_sud_config`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[repr(C)]
pub struct Dispatch {
    /// [`OFF`], or on.
    pub mode: u64,
    /// Address of the byte by which the program lets calls through, or 0.
    pub selector: u64,
    /// Where the code begins whose calls go to the kernel.
    pub offset: u64,
    /// Length of that code.
    pub len: u64,
}

/// The mode of a thread that has all its calls answered by the kernel.
pub const OFF: u64 = 0;
/// The mode in which the range is that of the calls that go to the program (Linux 6.17).
const INCLUSIVE: u64 = 2;

impl Dispatch {
    /// Converts a setting that the kernel reported into the form that restores it.
    ///
    /// The kernel stores an inclusive range as its complement, which wraps around the address
    /// space. It reports that form but rejects it as input (`task_set_syscall_user_dispatch` in
    /// `kernel/entry/syscall_user_dispatch.c`).
    #[must_use]
    pub fn to_set(self) -> Self {
        let end = self.offset.wrapping_add(self.len);
        if self.mode == OFF || self.offset == 0 || end > self.offset {
            return self;
        }
        Self { mode: INCLUSIVE, offset: end, len: self.len.wrapping_neg(), ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_inverted_range_is_restored() {
        let plain = Dispatch { mode: 1, selector: 7, offset: 0x1000, len: 0x200 };
        assert_eq!(plain.to_set(), plain);
        let everywhere = Dispatch { offset: 0, len: 0, ..plain };
        assert_eq!(everywhere.to_set(), everywhere);
        let kept = Dispatch { offset: 0x1200, len: 0x200_u64.wrapping_neg(), ..plain };
        assert_eq!(kept.to_set(), Dispatch { mode: INCLUSIVE, ..plain });
    }
}
