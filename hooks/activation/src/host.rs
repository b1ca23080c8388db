//! What the host program provides: its identity, its storage, and the versions of its code.

use std::ffi::{c_char, c_int, c_void};
use std::ptr;

use suture_activation::{ChainId, Error, FEATURES_MAX, Feature, MemberId, Support};

use crate::boundary::{Bytes, Fallible, text};

type StoreFn = unsafe extern "C" fn(*mut c_void, *const c_void, usize) -> c_int;
type SupportFn = unsafe extern "C" fn(*mut c_void, *mut Range) -> usize;

/// `suture_activation_range`.
#[repr(C)]
#[derive(Clone, Copy)]
struct Range {
    feature: *const c_char,
    lowest: u32,
    highest: u32,
}

/// `suture_activation_host`.
#[repr(C)]
pub struct Host {
    chain: Bytes,
    member: Bytes,
    pub(crate) first_height: u64,
    context: *mut c_void,
    store: Option<StoreFn>,
    support: Option<SupportFn>,
}

impl Host {
    pub(crate) fn read(&self) -> Fallible<(ChainId, MemberId, Callbacks)> {
        let (store, support) =
            self.store.zip(self.support).ok_or("the host must set `store` and `support`")?;
        let callbacks = Callbacks { context: self.context, store, support };
        Ok((ChainId::new(self.chain.get())?, MemberId::new(self.member.get())?, callbacks))
    }
}

pub(crate) struct Callbacks {
    context: *mut c_void,
    store: StoreFn,
    support: SupportFn,
}

impl Callbacks {
    pub(crate) fn store(&self, bytes: &[u8]) -> Result<(), c_int> {
        // SAFETY: the host has given this function for this context, and the bytes outlive the call.
        match unsafe { (self.store)(self.context, bytes.as_ptr().cast(), bytes.len()) } {
            0 => Ok(()),
            code => Err(code),
        }
    }

    pub(crate) fn support(&self) -> Fallible<Support> {
        let mut ranges = [Range { feature: ptr::null(), lowest: 0, highest: 0 }; FEATURES_MAX];
        // SAFETY: the host has given this function for this context. It writes at most so many ranges.
        let count = unsafe { (self.support)(self.context, ranges.as_mut_ptr()) };
        let too_many = Error::TooMany { what: "features", count: count as u64, limit: FEATURES_MAX };
        ranges.get(..count).ok_or(too_many)?.iter().try_fold(Support::new(), |support, range| {
            // SAFETY: the host has written a C string, or has left the null pointer.
            let feature = Feature::new(unsafe { text(range.feature) })?;
            Ok(support.with(feature, range.lowest..=range.highest)?)
        })
    }
}
