//! Reads the stacks of all threads, also of virtual ones.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::ffi::CStr;
use core::ptr::null_mut;

use super::{Jvm, NULL, Object, Pointer, slice};

/// The deepest frames are the oldest, so no stack may be cut.
const DEPTHS: [i32; 3] = [256, 4096, 1 << 16];
const TOO_DEEP: &str = "a stack is too deep";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(transparent)]
pub struct Method(Pointer);

/// Gets a thread with the methods of its frames, and returns whether it keeps the reference to the thread.
type Visitor<'v> = &'v mut dyn FnMut(Object, &mut dyn Iterator<Item = Method>) -> bool;

#[repr(C)]
struct Stack {
    thread: Object,
    state: i32,
    frames: *const Frame,
    len: i32,
}

#[repr(C)]
struct Frame {
    method: Method,
    place: i64,
}

fn methods(frames: &[Frame]) -> impl Iterator<Item = Method> {
    frames.iter().map(|frame| frame.method)
}

impl Jvm {
    /// How many frames each method has.
    pub fn frames(&self) -> Result<BTreeMap<Method, usize>, String> {
        let mut counts = BTreeMap::new();
        self.stacks(&mut |_, methods| {
            methods.for_each(|method| *counts.entry(method).or_default() += 1);
            false
        })?;
        Ok(counts)
    }

    pub fn stacks(&self, visit: Visitor<'_>) -> Result<(), String> {
        self.platform_stacks(visit)?;
        let kinds = ["java/lang/VirtualThread", "java/lang/ThreadBuilders$BoundVirtualThread"];
        if self.loaded(&|name| kinds.contains(&name))?.iter().any(|(class, _)| self.is_initialised(*class)) {
            self.virtual_stacks(self.root_container()?, visit)?;
        }
        Ok(())
    }

    /// Its class, its name, and whether it has got another body since.
    pub fn method(&self, method: Method) -> Result<(String, String, bool), String> {
        let _references = Self::enter(self.tools, self.jni);
        let (mut is_obsolete, mut class, mut name) = (0_u8, Object(NULL), null_mut());
        tool!(self, 91, method, &raw mut is_obsolete)?;
        tool!(self, 65, method, &raw mut class)?;
        let class = self.name(class)?;
        tool!(self, 64, method, &raw mut name, NULL, NULL)?;
        Ok((class, self.taken(name), is_obsolete != 0))
    }

    fn platform_stacks(&self, visit: Visitor<'_>) -> Result<(), String> {
        for depth in DEPTHS {
            let (mut len, mut stacks) = (0, null_mut::<Stack>());
            tool!(self, 100, depth, &raw mut stacks, &raw mut len)?;
            let all = slice(stacks, len);
            let is_whole = all.iter().all(|stack| stack.len < depth);
            for stack in all.iter().filter(|_| is_whole) {
                visit(stack.thread, &mut methods(slice(stack.frames, stack.len)));
            }
            self.give_back(stacks.cast());
            if is_whole {
                return Ok(());
            }
        }
        Err(TOO_DEEP.into())
    }

    /// JVMTI lists no virtual threads. The JDK keeps them in a tree for its dumps, unless `jdk.trackAllThreads` is false.
    fn root_container(&self) -> Result<Object, String> {
        let class = call!(self.jni, 6, c"jdk/internal/vm/ThreadContainers".as_ptr() => Object); // FindClass
        self.thrown()?;
        let descriptor = c"()Ljdk/internal/vm/ThreadContainer;";
        let method = call!(self.jni, 113, class, c"root".as_ptr(), descriptor.as_ptr() => Pointer); // GetStaticMethodID
        self.thrown()?;
        let root = self.present(call!(self.jni, 116, class, method, NULL => Object))?; // CallStaticObjectMethodA
        let kind = self.name(call!(self.jni, 31, root => Object))?; // GetObjectClass
        if kind.ends_with("$TrackingRootContainer") {
            Ok(root)
        } else {
            Err("it tracks no virtual threads".into())
        }
    }

    fn virtual_stacks(&self, root: Object, visit: Visitor<'_>) -> Result<(), String> {
        let mut containers = alloc::vec![root];
        while let Some(container) = containers.pop() {
            containers.extend(self.streamed(container, c"children")?);
            for thread in self.streamed(container, c"threads")? {
                // IsVirtualThread
                if call!(self.jni, 234, thread => u8) == 0 || !self.stack_of(thread, visit)? {
                    call!(self.jni, 23, thread => ()); // DeleteLocalRef
                }
            }
        }
        Ok(())
    }

    fn stack_of(&self, thread: Object, visit: Visitor<'_>) -> Result<bool, String> {
        for depth in DEPTHS {
            let (mut frames, mut len) = (Vec::<Frame>::with_capacity(depth as usize), 0);
            match tool!(self, 104, thread, 0, depth, frames.as_mut_ptr(), &raw mut len) {
                Err(error) if error != "JVMTI_ERROR_THREAD_NOT_ALIVE" => return Err(error),
                _ if len < depth => return Ok(visit(thread, &mut methods(slice(frames.as_ptr(), len)))),
                _ => {}
            }
        }
        Err(TOO_DEEP.into())
    }

    /// The elements of the stream that a method returns.
    fn streamed(&self, object: Object, name: &CStr) -> Result<impl Iterator<Item = Object>, String> {
        let stream = self.present(self.invoke(object, name, c"()Ljava/util/stream/Stream;", Object(NULL)))?;
        let array = self.present(self.invoke(stream, c"toArray", c"()[Ljava/lang/Object;", Object(NULL)))?;
        let len = call!(self.jni, 171, array => i32); // GetArrayLength
        Ok((0..len).map(move |index| call!(self.jni, 173, array, index => Object))) // GetObjectArrayElement
    }

    /// The result of a call, unless that has thrown or given `null`.
    pub(super) fn present(&self, result: Object) -> Result<Object, String> {
        self.thrown().and_then(|()| if result.is_null() { Err("null".into()) } else { Ok(result) })
    }
}
