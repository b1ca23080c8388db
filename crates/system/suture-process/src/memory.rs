//! The memory of another process.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicI32, Ordering};

use suture_delta::model::Range;
use suture_livepatch::memory::{Memory, MemoryError};

use crate::{proc, sys};

/// Length of a page of x86-64.
const PAGE: u64 = 4096;

/// Memory of a process that this one may trace.
#[derive(Debug)]
pub(crate) struct RemoteMemory {
    pid: i32,
    /// The thread id for `process_vm_readv`. The main thread may exit before the others.
    thread: AtomicI32,
    file: File,
}

impl RemoteMemory {
    /// Opens the memory of `pid`. Fails as `open` on `/proc/PID/mem` does: without the right to
    /// trace it.
    pub(crate) fn open(pid: i32) -> io::Result<Self> {
        let thread = proc::living_thread(pid);
        let path = proc::path(thread, "mem");
        let file = sys::call(|| {
            let writable = File::options().read(true).write(true).open(&path);
            writable.or_else(|_| File::open(&path))
        })?;
        Ok(Self { pid, thread: thread.into(), file })
    }

    /// The process.
    pub(crate) fn pid(&self) -> i32 {
        self.pid
    }

    /// The open `/proc/PID/mem`.
    pub(crate) fn file(&self) -> &File {
        &self.file
    }

    /// Reads in a way that needs a live thread of the process.
    pub(crate) fn through<T>(&self, mut read: impl FnMut(i32) -> io::Result<T>) -> io::Result<T> {
        let mut read = |thread| {
            let result = read(thread);
            // The id of an exited thread may name another process by now.
            let is_ours = thread == self.pid || proc::has_thread(self.pid, thread);
            if is_ours { result } else { Err(io::Error::from_raw_os_error(libc::ESRCH)) }
        };
        let thread = self.thread.load(Ordering::Relaxed);
        let result = read(thread);
        match &result {
            Err(error) if error.raw_os_error() == Some(libc::ESRCH) => {}
            _ => return result,
        }
        let living = proc::living_thread(self.pid);
        if living == thread {
            return result;
        }
        self.thread.store(living, Ordering::Relaxed);
        read(living)
    }

    /// The first page of anonymous memory that was ever touched. Earlier pages are zero, since
    /// stacks are mapped whole and grow down.
    pub(crate) fn used_from(&self, range: Range) -> u64 {
        /// A page is in memory, or swapped out (Documentation/admin-guide/mm/pagemap.rst).
        const IS_USED: u64 = 1 << 63 | 1 << 62;
        const ENTRY_LEN: u64 = 8;
        /// Upper bound on the size of a stack.
        const LEN_MAX: u64 = 1 << 30;
        if range.end.saturating_sub(range.start) > LEN_MAX {
            return range.start;
        }
        let page = range.start / PAGE;
        let mut entries = vec![0; (range.end.div_ceil(PAGE).saturating_sub(page) * ENTRY_LEN) as usize];
        let path = proc::path(self.thread.load(Ordering::Relaxed), "pagemap");
        let read = File::open(path).and_then(|file| file.read_exact_at(&mut entries, page * ENTRY_LEN));
        if read.is_err() {
            return range.start;
        }
        let (entries, _) = entries.as_chunks::<8>();
        let unused = entries.iter().take_while(|entry| u64::from_le_bytes(**entry) & IS_USED == 0).count();
        ((page + unused as u64) * PAGE).clamp(range.start, range.end)
    }

    /// Reads all of `into`, also from pages that the process itself may not read.
    pub(crate) fn read_exact(&self, address: u64, into: &mut [u8]) -> io::Result<()> {
        match self.through(|thread| sys::read_memory(thread, address, into)) {
            Err(error) if error.raw_os_error() != Some(libc::ESRCH) => {
                sys::call(|| self.file.read_exact_at(into, address))
            }
            result => result,
        }
    }

    /// Writes all of `bytes` to writable pages. Use [`Writer`](crate::writer::Writer) for other
    /// pages. A kill cannot tear a write within one page.
    pub(crate) fn write(&self, address: u64, bytes: &[u8]) -> io::Result<()> {
        sys::call(|| self.file.write_all_at(bytes, address))
    }
}

impl Memory for RemoteMemory {
    fn read(&self, address: u64, into: &mut [u8]) -> Result<(), MemoryError> {
        self.read_exact(address, into).map_err(|_| MemoryError { address, len: into.len() as u64 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_through_an_id_of_another_process_is_repeated() {
        let pid = std::process::id() as i32;
        let other = std::os::unix::process::parent_id() as i32;
        let memory = RemoteMemory { thread: other.into(), ..RemoteMemory::open(pid).unwrap() };
        assert_eq!(memory.through(Ok).unwrap(), pid);
    }
}
