//! Pointers, buffers and errors on their way between C and Rust.

use std::cell::RefCell;
use std::error::Error;
use std::ffi::{CStr, CString, c_char, c_int, c_void};

pub(crate) type Fallible<T> = Result<T, Box<dyn Error>>;

thread_local! {
    static LAST_ERROR: RefCell<CString> = RefCell::default();
}

/// `suture_activation_bytes`.
#[repr(C)]
pub struct Bytes {
    data: *const c_void,
    size: usize,
}

impl Bytes {
    pub(crate) fn get(&self) -> &[u8] {
        // SAFETY: only C makes this value, and it passes `size` readable bytes.
        unsafe { items(self.data.cast(), self.size) }
    }
}

/// # Safety
/// `first` must be null, or point to `count` values that don't change during the call from C.
pub(crate) unsafe fn items<'c, T>(first: *const T, count: usize) -> &'c [T] {
    // SAFETY: the caller promises it.
    if first.is_null() { &[] } else { unsafe { std::slice::from_raw_parts(first, count) } }
}

/// # Safety
/// `string` must be null, or a C string that doesn't change during the call from C.
pub(crate) unsafe fn text<'c>(string: *const c_char) -> &'c [u8] {
    // SAFETY: the caller promises it.
    if string.is_null() { &[] } else { unsafe { CStr::from_ptr(string) }.to_bytes() }
}

pub(crate) fn fits(size: usize, capacity: usize) -> Fallible<()> {
    if size > capacity {
        return Err(format!("a buffer of {capacity} bytes is too small: pass at least {size}").into());
    }
    Ok(())
}

/// # Safety
/// `out` must point to `capacity` writable bytes, and `bytes` must not be empty.
pub(crate) unsafe fn copy_out(bytes: &[u8], out: *mut c_void, capacity: usize) -> isize {
    attempt(|| fits(bytes.len(), capacity)).map_or(-1, |()| {
        // SAFETY: the bytes fit, and they are the library's own, so they don't overlap with `out`.
        unsafe { out.cast::<u8>().copy_from_nonoverlapping(bytes.as_ptr(), bytes.len()) };
        bytes.len() as isize
    })
}

/// Keeps a failure for [`last_error`].
pub(crate) fn attempt<T>(work: impl FnOnce() -> Fallible<T>) -> Option<T> {
    let keep = |error: Box<dyn Error>| {
        // In an exit handler the thread's variables are gone. The result still says that the call failed.
        let _ = LAST_ERROR.try_with(|last| last.replace(CString::new(error.to_string()).unwrap_or_default()));
    };
    work().map_err(keep).ok()
}

pub(crate) fn status(work: impl FnOnce() -> Fallible<()>) -> c_int {
    attempt(work).map_or(-1, |()| 0)
}

pub(crate) fn last_error() -> *const c_char {
    LAST_ERROR.try_with(|last| last.borrow().as_ptr()).unwrap_or(c"".as_ptr())
}
