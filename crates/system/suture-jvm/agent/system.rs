//! Memory, files, time and a lock, from functions that glibc and musl both have.

use alloc::ffi::CString;
use alloc::vec::Vec;
use core::alloc::{GlobalAlloc, Layout};
use core::cell::UnsafeCell;
use core::ffi::c_long;
use core::sync::atomic::{AtomicBool, Ordering};

unsafe extern "C" {
    fn syscall(number: c_long, ...) -> c_long;
    fn malloc(len: usize) -> *mut u8;
    fn free(memory: *mut u8);
    safe fn sched_yield() -> i32;
    safe fn abort() -> !;
}

/// The number of a system call on x86-64, or on aarch64.
const fn number(x86_64: c_long, aarch64: c_long) -> c_long {
    if cfg!(target_arch = "x86_64") { x86_64 } else { aarch64 }
}

const READ: c_long = number(0, 63);
const WRITE: c_long = number(1, 64);
const OPENAT: c_long = number(257, 56);
const CLOSE: c_long = number(3, 57);
const NANOSLEEP: c_long = number(35, 101);
const CLOCK_GETTIME: c_long = number(228, 113);
const DUP3: c_long = number(292, 24);
const PIPE2: c_long = number(293, 59);
const MEMFD_CREATE: c_long = number(319, 279);
const CURRENT_DIRECTORY: c_long = -100;
const CLOSE_ON_EXEC: c_long = 0o2_000_000;
const WRITE_NEW: c_long = 0o301;

struct Malloc;

// SAFETY: `malloc` aligns to 16 bytes, which no type here exceeds.
unsafe impl GlobalAlloc for Malloc {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: it takes any length.
        unsafe { malloc(layout.size()) }
    }

    unsafe fn dealloc(&self, memory: *mut u8, _: Layout) {
        // SAFETY: the caller has it from `alloc`.
        unsafe { free(memory) }
    }
}

#[global_allocator]
static MEMORY: Malloc = Malloc;

#[panic_handler]
fn panicked(_: &core::panic::PanicInfo<'_>) -> ! {
    abort()
}

// The prebuilt `core` and `alloc` name these two, although nothing unwinds.
core::arch::global_asm!(
    ".globl rust_eh_personality, _Unwind_Resume",
    ".hidden rust_eh_personality, _Unwind_Resume",
    "rust_eh_personality:",
    "_Unwind_Resume:",
    #[cfg(target_arch = "x86_64")]
    "ud2",
    #[cfg(target_arch = "aarch64")]
    "udf 0",
);

struct File(c_long);

impl File {
    fn open(path: &str, flags: c_long) -> Option<Self> {
        let path = CString::new(path).ok()?;
        // SAFETY: the path ends with a zero.
        let file = unsafe {
            syscall(OPENAT, CURRENT_DIRECTORY, path.as_ptr(), flags | CLOSE_ON_EXEC, 0o600 as c_long)
        };
        (file >= 0).then(|| Self(file))
    }

    fn write(&self, text: &str) -> bool {
        // SAFETY: it reads the text.
        unsafe { syscall(WRITE, self.0, text.as_ptr(), text.len()) == text.len() as c_long }
    }
}

impl Drop for File {
    fn drop(&mut self) {
        // SAFETY: nothing else has this descriptor.
        unsafe { syscall(CLOSE, self.0) };
    }
}

pub fn read(path: &str) -> Option<Vec<u8>> {
    let (file, mut content, mut part) = (File::open(path, 0)?, Vec::new(), [0_u8; 8192]);
    loop {
        // SAFETY: it writes into `part`.
        match usize::try_from(unsafe { syscall(READ, file.0, part.as_mut_ptr(), part.len()) }).ok()? {
            0 => return Some(content),
            len => content.extend(part.get(..len)?),
        }
    }
}

pub fn write(path: &str, text: &str) {
    if let Some(file) = File::open(path, WRITE_NEW) {
        file.write(text);
    }
}

/// Puts a file in memory with `text` under the descriptor of the record. A reader gets the old one or the new one.
pub fn replace_record(record: &mut Option<i32>, text: &str) -> bool {
    // SAFETY: the name ends with a zero.
    let new = unsafe { syscall(MEMFD_CREATE, c"suture-jvm".as_ptr(), 1 as c_long) };
    let Some(new) = (new >= 0).then(|| File(new)).filter(|new| new.write(text)) else { return false };
    if let Some(old) = *record {
        // SAFETY: both descriptors are the agent's.
        return unsafe { syscall(DUP3, new.0, c_long::from(old), CLOSE_ON_EXEC) } >= 0;
    }
    *record = Some(core::mem::ManuallyDrop::new(new).0 as i32);
    true
}

pub fn pipe() -> Option<[i32; 2]> {
    let mut ends = [0; 2];
    // SAFETY: it writes two descriptors.
    (unsafe { syscall(PIPE2, ends.as_mut_ptr(), CLOSE_ON_EXEC) } == 0).then_some(ends)
}

/// Waits for a line from a pipe. `None` if a signal has come, or the pipe is gone.
pub fn read_line(pipe: i32) -> Option<Vec<u8>> {
    let (mut line, mut byte) = (Vec::new(), 0_u8);
    // SAFETY: it writes one byte.
    while unsafe { syscall(READ, c_long::from(pipe), &raw mut byte, 1 as c_long) } == 1 {
        if byte == b'\n' {
            return Some(line);
        }
        line.push(byte);
    }
    None
}

pub fn micros() -> u64 {
    let mut time = [0_u64; 2];
    // SAFETY: it writes seconds and nanoseconds of the monotonic clock.
    unsafe { syscall(CLOCK_GETTIME, 1 as c_long, time.as_mut_ptr()) };
    time[0] * 1_000_000 + time[1] / 1000
}

/// A signal may end it early.
pub fn sleep(micros: u64) {
    let time = [micros / 1_000_000, micros % 1_000_000 * 1000];
    // SAFETY: it reads seconds and nanoseconds.
    unsafe { syscall(NANOSLEEP, time.as_ptr(), 0 as c_long) };
}

/// A lock for short work.
pub struct Lock<T> {
    is_held: AtomicBool,
    value: UnsafeCell<T>,
}

// SAFETY: `with` gives the value to one thread at a time.
unsafe impl<T: Send> Sync for Lock<T> {}

impl<T> Lock<T> {
    pub const fn new(value: T) -> Self {
        Self { is_held: AtomicBool::new(false), value: UnsafeCell::new(value) }
    }

    pub fn with<R>(&self, work: impl FnOnce(&mut T) -> R) -> R {
        while self.is_held.swap(true, Ordering::Acquire) {
            sched_yield();
        }
        // SAFETY: this thread holds the lock.
        let result = work(unsafe { &mut *self.value.get() });
        self.is_held.store(false, Ordering::Release);
        result
    }
}
