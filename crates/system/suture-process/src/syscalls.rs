//! The x86-64 numbers and names of the system calls that a borrowed thread makes.

pub(crate) const SYS_MMAP: (u64, &str) = (9, "mmap");
pub(crate) const SYS_MUNMAP: (u64, &str) = (11, "munmap");
pub(crate) const SYS_CLOSE: (u64, &str) = (3, "close");
pub(crate) const SYS_MEMFD_CREATE: (u64, &str) = (319, "memfd_create");
pub(crate) const SYS_RT_SIGPROCMASK: (u64, &str) = (14, "rt_sigprocmask");
pub(crate) const SYS_GETPID: (u64, &str) = (39, "getpid");
pub(crate) const SYS_OPENAT: (u64, &str) = (257, "openat");
