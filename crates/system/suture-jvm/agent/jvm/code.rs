//! Reads the code of a loaded class.

use alloc::string::String;
use alloc::vec::Vec;
use core::ptr::null_mut;

use suture_classfile::LoadedMethod;

use super::{Jvm, NULL, Object, Pointer, slice};

impl Jvm {
    pub fn is_linked(&self, class: Object) -> bool {
        const PREPARED: i32 = 2;
        let mut status = 0_i32;
        tool!(self, 49, class, &raw mut status).is_ok() && status & PREPARED != 0
    }

    /// The constant pool of a class, as in its file.
    pub fn constants(&self, class: Object) -> Result<Vec<u8>, String> {
        let (mut count, mut len, mut bytes) = (0_i32, 0, null_mut());
        tool!(self, 146, class, &raw mut count, &raw mut len, &raw mut bytes)?; // GetConstantPool
        Ok([(count as u16).to_be_bytes().into(), self.copied::<u8>(bytes, len)].concat())
    }

    /// The methods of a linked class, except the native ones.
    pub fn code(&self, class: Object) -> Result<Vec<LoadedMethod>, String> {
        let (mut len, mut all, mut found) = (0, null_mut(), Vec::new());
        tool!(self, 52, class, &raw mut len, &raw mut all)?; // GetClassMethods
        for method in self.copied::<Pointer>(all, len) {
            let (mut bytes, mut name, mut descriptor) = (null_mut(), null_mut(), null_mut());
            // GetBytecodes
            let code = match tool!(self, 75, method, &raw mut len, &raw mut bytes) {
                Err(error) if error == "JVMTI_ERROR_NATIVE_METHOD" => continue,
                read => read.map(|()| self.copied(bytes, len))?,
            };
            tool!(self, 64, method, &raw mut name, &raw mut descriptor, NULL)?; // GetMethodName
            found.push((self.taken(name), self.taken(descriptor), code));
        }
        Ok(found)
    }

    pub(super) fn copied<T: Copy>(&self, first: *mut T, len: i32) -> Vec<T> {
        let copy = slice(first, len).into();
        self.give_back(first.cast());
        copy
    }
}
