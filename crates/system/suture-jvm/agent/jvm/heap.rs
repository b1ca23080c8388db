//! Searches the heap for the reachable objects of some classes. The JVM is stopped meanwhile, so the search is bounded.

use alloc::string::String;
use alloc::vec::Vec;
use core::ptr::null_mut;

use super::{Jvm, NULL, Object, Pointer, VERSION};

const REFERENCES_MAX: u32 = 1_000_000;
const OBJECTS_MAX: u32 = 4096;
/// Before Java 19, even a short search ends with a pass over the whole heap.
const USED_BYTES_MAX: i64 = 512 << 20;
const CAN_TAG_OBJECTS: [u64; 2] = [1, 0];
/// The tags of classes. The tables of added fields have weak keys, through which no code reaches an object.
const WANTED: i64 = 1;
const TABLE_KEY: i64 = 2;
const TOO_LARGE: &str = "the heap is too large to search";

/// A reference that doesn't keep its object alive. [`Jvm::release`] frees it.
pub struct Weak(usize);

#[derive(Default)]
struct Counts {
    references: u32,
    objects: u32,
}

impl Counts {
    fn is_exceeded(&self) -> bool {
        self.references > REFERENCES_MAX || self.objects > OBJECTS_MAX
    }
}

extern "C" fn on_reference(
    _: i32,
    _: Pointer,
    class_tag: i64,
    referrer_class_tag: i64,
    _: i64,
    tag: &mut i64,
    _: Pointer,
    _: i32,
    counts: &mut Counts,
) -> i32 {
    const VISIT: i32 = 0x100;
    const ABORT: i32 = 0x8000;
    counts.references += 1;
    if referrer_class_tag == TABLE_KEY {
        return 0;
    }
    if class_tag == WANTED && *tag == 0 {
        (*tag, counts.objects) = (-1, counts.objects + 1);
    }
    if counts.is_exceeded() { ABORT } else { VISIT }
}

impl Jvm {
    /// The reachable objects of exactly these classes.
    pub fn reachable(&self, classes: &[Object]) -> Result<Vec<Object>, String> {
        if classes.is_empty() {
            return Ok(Vec::new());
        }
        if self.used_bytes()? > USED_BYTES_MAX {
            return Err(TOO_LARGE.into());
        }
        // The tags vanish with an environment of their own.
        let (mut vm, mut tools) = (NULL, NULL);
        // GetJavaVM, GetEnv
        if call!(self.jni, 219, &raw mut vm => i32) != 0 || call!(vm, 6, &raw mut tools, VERSION => i32) != 0
        {
            return Err("the JVM lets no agent search its heap".into());
        }
        let found = self.search(tools, classes);
        call!(tools, 126 => i32); // DisposeEnvironment
        found
    }

    fn search(&self, tools: Pointer, classes: &[Object]) -> Result<Vec<Object>, String> {
        self.checked(call!(tools, 141, CAN_TAG_OBJECTS.as_ptr() => i32))?; // AddCapabilities
        classes.iter().try_for_each(|class| self.checked(call!(tools, 106, *class, WANTED => i32)))?; // SetTag
        for (class, _) in self.loaded(&|name| name.ends_with("$Link$Key") && name.contains("$$s"))? {
            self.checked(call!(tools, 106, class, TABLE_KEY => i32))?;
        }
        let (mut callbacks, mut counts) = ([NULL; 16], Counts::default());
        callbacks[1] = on_reference as Pointer;
        self.checked(call!(tools, 114, 0, NULL, NULL, callbacks.as_ptr(), &raw mut counts => i32))?; // FollowReferences
        if counts.is_exceeded() {
            return Err(TOO_LARGE.into());
        }
        let (tag, mut len, mut objects) = (-1_i64, 0, null_mut());
        self.checked(call!(tools, 113, 1, &raw const tag, &raw mut len, &raw mut objects, NULL => i32))?; // GetObjectsWithTags
        Ok(self.copied(objects, len))
    }

    fn used_bytes(&self) -> Result<i64, String> {
        let runtime =
            self.invoke_static(c"java/lang/Runtime", c"getRuntime", c"()Ljava/lang/Runtime;", &[])?;
        let [total, free] = [c"totalMemory", c"freeMemory"].map(|name| {
            let method =
                call!(self.jni, 33, self.class_of(runtime), name.as_ptr(), c"()J".as_ptr() => Pointer); // GetMethodID
            self.thrown()?;
            let bytes = call!(self.jni, 54, runtime, method, NULL => i64); // CallLongMethodA
            self.thrown().map(|()| bytes)
        });
        Ok(total? - free?)
    }

    pub fn weak(&self, object: Object) -> Option<Weak> {
        let reference = call!(self.jni, 226, object => usize); // NewWeakGlobalRef
        self.thrown().ok().map(|()| Weak(reference))
    }

    /// `None` once the collector has freed it.
    pub fn referent(&self, weak: &Weak) -> Option<Object> {
        Some(call!(self.jni, 25, weak.0 => Object)).filter(|object| !object.is_null()) // NewLocalRef
    }

    pub fn release(&self, Weak(reference): Weak) {
        call!(self.jni, 227, reference => ()); // DeleteWeakGlobalRef
    }

    /// A frame for local references. A search would count their objects as reachable.
    pub fn scope(&self) -> Self {
        Self::enter(self.tools, self.jni)
    }
}
