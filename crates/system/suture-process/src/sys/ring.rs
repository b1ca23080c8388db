//! The ring buffer in which the kernel passes on the records of a perf event. Reading needs no
//! system call.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::ptr::{self, NonNull};
use std::sync::atomic::{AtomicU64, Ordering};

pub(super) const RECORD_SAMPLE: u32 = 9;
/// The smallest page.
pub(super) const PAGE_LEN: usize = 4096;
/// Length of the record header: type, flags and size.
const HEADER_LEN: usize = 8;
/// Upper bound on the length of the requested records.
const RECORD_LEN_MAX: usize = 128;
/// Places in the first page of the shared memory (`struct perf_event_mmap_page`).
const HEAD_OFFSET: usize = 1024;
const TAIL_OFFSET: usize = 1032;

/// The records of one event. The mapping keeps the event alive.
#[derive(Debug)]
pub(super) struct Ring {
    memory: NonNull<u8>,
    /// The records begin after one page.
    page_len: usize,
    data_len: usize,
}

impl Ring {
    /// Maps `data_len` bytes for records. The kernel takes only a power of two of pages.
    pub(super) fn map(event: &OwnedFd, data_len: usize) -> io::Result<Self> {
        let page_len = suture_os::process::page_bytes() as usize;
        let data_len = data_len.max(page_len);
        // SAFETY: a new mapping wherever there is room.
        let memory = unsafe {
            libc::mmap(
                ptr::null_mut(),
                page_len + data_len,
                libc::PROT_READ | libc::PROT_WRITE,
                libc::MAP_SHARED,
                event.as_raw_fd(),
                0,
            )
        };
        if memory == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        let memory = NonNull::new(memory.cast()).ok_or_else(io::Error::last_os_error)?;
        Ok(Self { memory, page_len, data_len })
    }

    /// The head or tail offset, shared with the kernel. Both only increase.
    fn position(&self, offset: usize) -> &AtomicU64 {
        // SAFETY: within the first page of the mapping, aligned, and only ever used atomically by
        // both sides.
        unsafe { AtomicU64::from_ptr(self.memory.as_ptr().add(offset).cast()) }
    }

    /// Shows each new record to `see`, which answers `None` to one that tells of a loss.
    pub(super) fn drain(&mut self, mut see: impl FnMut(&[u8]) -> Option<()>) -> io::Result<()> {
        // Records before the head are complete.
        let head = self.position(HEAD_OFFSET).load(Ordering::Acquire);
        let mut at = self.position(TAIL_OFFSET).load(Ordering::Relaxed);
        let mut result = Ok(());
        // The kernel reports lost records only once there is room for the next one.
        if head - at > (self.data_len - RECORD_LEN_MAX) as u64 {
            result = Err(io::Error::other("there was no room for the kernel's records"));
        }
        let mut record = [0_u8; RECORD_LEN_MAX];
        while at < head && result.is_ok() {
            self.copy(at, &mut record[..HEADER_LEN]);
            let len = usize::from(u16::from_le_bytes([record[6], record[7]]));
            if !(HEADER_LEN..=RECORD_LEN_MAX).contains(&len) {
                result = Err(io::Error::from(io::ErrorKind::InvalidData));
                break;
            }
            self.copy(at, &mut record[..len]);
            at += len as u64;
            if see(&record[..len]).is_none() {
                result = Err(io::Error::other("records of the kernel are missing"));
            }
        }
        let end = if result.is_ok() { at } else { head };
        // The kernel may write there again.
        self.position(TAIL_OFFSET).store(end, Ordering::Release);
        result
    }

    fn copy(&self, at: u64, into: &mut [u8]) {
        for (offset, byte) in (at as usize..).zip(into) {
            // SAFETY: within the data of the mapping, whose length is a power of two; the kernel
            // writes nothing between tail and head.
            *byte =
                unsafe { self.memory.as_ptr().add(self.page_len + (offset & (self.data_len - 1))).read() };
        }
    }
}

impl Drop for Ring {
    fn drop(&mut self) {
        // SAFETY: the mapping is ours, and nothing refers to it any more.
        unsafe { libc::munmap(self.memory.as_ptr().cast(), self.page_len + self.data_len) };
    }
}

// SAFETY: the mapping belongs to the value, whichever thread has it.
unsafe impl Send for Ring {}
