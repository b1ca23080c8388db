//! Asks where classes come from, and what reflection has read of them. Nothing here loads a class of the program.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::ffi::CStr;

use super::{Jvm, NULL, Object, Pointer};

const PART_BYTES: i32 = 8192;
const FILE_BYTES_MAX: usize = 16 << 20;

impl Jvm {
    fn get(&self, object: Object, name: &CStr, descriptor: &CStr) -> Result<Object, String> {
        self.present(self.invoke(object, name, descriptor, Object(NULL)))
    }

    fn field(&self, object: Object, name: &CStr, descriptor: &CStr) -> Result<Object, String> {
        let field = call!(self.jni, 94, self.class_of(object), name.as_ptr(), descriptor.as_ptr() => Pointer); // GetFieldID
        self.thrown()?;
        self.present(call!(self.jni, 95, object, field => Object)) // GetObjectField
    }

    pub fn parent(&self, loader: Object) -> Option<Object> {
        self.get(loader, c"getParent", c"()Ljava/lang/ClassLoader;").ok()
    }

    pub fn find_loaded(&self, loader: Object, class: &str) -> Option<Object> {
        let dotted = self.string(&class.replace('/', ".")).ok()?;
        self.present(self.invoke(
            loader,
            c"findLoadedClass",
            c"(Ljava/lang/String;)Ljava/lang/Class;",
            dotted,
        ))
        .ok()
    }

    /// The file that a loader has for a class.
    pub fn file(&self, loader: Object, class: &str) -> Result<Vec<u8>, String> {
        let (path, descriptor) =
            (self.string(&format!("{class}.class"))?, c"(Ljava/lang/String;)Ljava/io/InputStream;");
        let stream = self.present(self.invoke(loader, c"getResourceAsStream", descriptor, path))?;
        let method = |name: &CStr, descriptor: &CStr| {
            let method =
                call!(self.jni, 33, self.class_of(stream), name.as_ptr(), descriptor.as_ptr() => Pointer); // GetMethodID
            self.thrown().map(|()| method)
        };
        let read = || {
            let (read, mut content) = (method(c"read", c"([B)I")?, Vec::<u8>::new());
            let part = self.present(call!(self.jni, 176, PART_BYTES => Object))?; // NewByteArray
            while content.len() < FILE_BYTES_MAX {
                let len = call!(self.jni, 51, stream, read, &raw const part => i32); // CallIntMethodA
                self.thrown()?;
                if !(1..=PART_BYTES).contains(&len) {
                    break;
                }
                let mut bytes = alloc::vec![0_u8; len as usize];
                call!(self.jni, 200, part, 0, len, bytes.as_mut_ptr() => ()); // GetByteArrayRegion
                content.extend(bytes);
            }
            Ok(content)
        };
        let content = read();
        call!(self.jni, 63, stream, method(c"close", c"()V")?, NULL => ()); // CallVoidMethodA
        self.thrown().and(content)
    }

    /// The URL of the jar or directory from which a class was loaded.
    pub fn code_source(&self, class: Object) -> Result<String, String> {
        let domain = self.get(class, c"getProtectionDomain", c"()Ljava/security/ProtectionDomain;")?;
        let source = self.get(domain, c"getCodeSource", c"()Ljava/security/CodeSource;")?;
        let url = self.get(source, c"getLocation", c"()Ljava/net/URL;")?;
        self.get(url, c"toString", c"()Ljava/lang/String;").map(|words| self.text_of(words))
    }

    /// Whether code may have asked for the declared fields of a class. `Class` caches them behind a soft reference, which may be cleared.
    pub fn has_listed_fields(&self, class: Object) -> bool {
        self.field(class, c"reflectionData", c"Ljava/lang/ref/SoftReference;").is_ok_and(|reference| {
            let cache = self.get(reference, c"get", c"()Ljava/lang/Object;").ok();
            cache.is_none_or(|cache| {
                self.field(cache, c"declaredFields", c"[Ljava/lang/reflect/Field;").is_ok()
            })
        })
    }
}
