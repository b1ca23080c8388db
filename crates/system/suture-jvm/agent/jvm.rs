//! JVMTI and JNI. Their specifications fix the position of each function in its table.

use alloc::string::String;
use alloc::vec::Vec;
use core::ffi::{CStr, c_char, c_void};
use core::ptr::null_mut;
use core::sync::atomic::{AtomicPtr, Ordering};

use suture_classfile::{ClassFile, shown};

use crate::{events, gate};

type Pointer = *mut c_void;
const NULL: Pointer = null_mut();
/// `ClassFileLoadHook`, `ClassLoad` and `ClassPrepare`.
const EVENTS: [i32; 3] = [54, 55, 56];
/// JVMTI 1.2.
const VERSION: i32 = 0x3001_0200;
const VM_INIT: i32 = 50;
/// `can_get_bytecodes`, `can_get_constant_pool` and `can_retransform_classes`.
const CAPABILITIES: [u64; 2] = [1 << 3 | 1 << 35 | 1 << 37, 0];

/// Flags of a thread. It retransforms the classes of a switch.
pub const SWITCHES: usize = 1;
/// It defines added classes.
pub const DEFINES: usize = 2;
/// It gives methods the prologue of the gate.
pub const GATES: usize = 4;
/// It carries out a change, from the first check to the last.
pub const OPERATES: usize = 8;
/// It checks a class loader.
pub const CHECKS: usize = 16;

static TOOLS: AtomicPtr<c_void> = AtomicPtr::new(NULL);

/// Calls the function at an index of the table that `$of` points to.
macro_rules! call {
    ($of:expr, $index:expr $(, $argument:expr)* => $result:ty) => {{
        let (of, index): (Pointer, usize) = ($of, $index);
        // SAFETY: the JVM has given out the table. Each caller passes what the specification says for that index.
        unsafe { (*(*of.cast::<*const unsafe extern "C" fn(Pointer, ...) -> $result>()).add(index))(of $(, $argument)*) }
    }};
}

/// Calls a function of JVMTI, which counts from 1.
macro_rules! tool {
    ($jvm:expr, $position:expr $(, $argument:expr)*) => {
        $jvm.checked(call!($jvm.tools, $position - 1 $(, $argument)* => i32))
    };
}

mod code;
mod coverage;
mod heap;
mod linkage;
mod origins;
mod stacks;

pub use heap::Weak;

/// A local reference, which holds until the [`Jvm`] that has made it is dropped.
#[derive(Clone, Copy)]
#[repr(transparent)]
pub struct Object(Pointer);

impl Object {
    pub fn is_null(self) -> bool {
        self.0.is_null()
    }
}

/// The JVM, for the current thread and one frame of local references.
pub struct Jvm {
    tools: Pointer,
    jni: Pointer,
}

#[unsafe(no_mangle)]
extern "C" fn Agent_OnAttach(vm: Pointer, path: *const c_char, _: Pointer) -> i32 {
    crate::attached(Jvm::of(vm), &shown(&text(path)));
    0
}

/// A JVM starts even if the agent fails.
#[unsafe(no_mangle)]
extern "C" fn Agent_OnLoad(vm: Pointer, options: *const c_char, _: Pointer) -> i32 {
    if let Some(directory) = text(options).strip_prefix("coverage=") {
        coverage::begin(vm, directory);
    } else if TOOLS.load(Ordering::Acquire).is_null()
        && let Some(tools) = tools(vm)
        && crate::started()
    {
        call!(tools, 1, 1, VM_INIT, NULL => i32); // SetEventNotificationMode
    }
    0
}

extern "C" fn on_start(tools: Pointer, jni: Pointer, _: Object) {
    extern "C" fn serve(tools: Pointer, jni: Pointer, _: Pointer) {
        crate::serve(&|| Jvm::enter(tools, jni));
    }
    const PRIORITY: i32 = 5;
    let jvm = Jvm::enter(tools, jni);
    let class = call!(jni, 6, c"java/lang/Thread".as_ptr() => Object); // FindClass
    let make = call!(jni, 33, class, c"<init>".as_ptr(), c"(Ljava/lang/String;)V".as_ptr() => Pointer); // GetMethodID
    let name = call!(jni, 167, c"suture".as_ptr() => Object); // NewStringUTF
    let thread = call!(jni, 30, class, make, &raw const name => Object); // NewObjectA
    let _ = jvm.thrown().and_then(|()| tool!(jvm, 12, thread, serve as Pointer, NULL, PRIORITY)); // RunAgentThread
}

/// The agent's environment of JVMTI.
fn tools(vm: Pointer) -> Option<Pointer> {
    let mut tools = TOOLS.load(Ordering::Acquire);
    if tools.is_null() {
        let events = [on_file as Pointer, on_class::<false> as Pointer, on_class::<true> as Pointer];
        let callbacks = [&[on_start as Pointer, NULL, NULL, NULL][..], &events].concat();
        // GetEnv, AddCapabilities, SetEventCallbacks
        let works = call!(vm, 6, &raw mut tools, VERSION => i32) == 0
            && call!(tools, 141, CAPABILITIES.as_ptr() => i32) == 0
            && call!(tools, 121, callbacks.as_ptr(), size_of_val(&callbacks[..]) as i32 => i32) == 0;
        TOOLS.store(works.then_some(tools)?, Ordering::Release);
    }
    Some(tools)
}

extern "C" fn on_file(
    tools: Pointer,
    jni: Pointer,
    class: Object,
    loader: Object,
    name: *const c_char,
    _: Pointer,
    len: i32,
    bytes: *const u8,
    new_len: *mut i32,
    new: *mut *mut u8,
) {
    let (jvm, bytes) = (Jvm::enter(tools, jni), slice(bytes, len));
    let name = if name.is_null() {
        ClassFile::read(bytes).and_then(|file| file.name()).unwrap_or_default()
    } else {
        text(name)
    };
    if let Some(content) = events::file(&jvm, loader, &name, !class.is_null(), bytes)
        && tool!(jvm, 46, content.len() as i64, new).is_ok()
    {
        // SAFETY: `Allocate` has just put a block of that length into `new`.
        unsafe {
            (*new).copy_from(content.as_ptr(), content.len());
            *new_len = content.len() as i32;
        }
    }
}

extern "C" fn on_class<const IS_LINKED: bool>(tools: Pointer, jni: Pointer, _: Object, class: Object) {
    events::class(&Jvm::enter(tools, jni), class, IS_LINKED);
}

extern "C" fn on_gate(jni: Pointer, _: Object, number: i32) -> u8 {
    gate::pass(&Jvm::enter(TOOLS.load(Ordering::Acquire), jni), number).into()
}

fn text(bytes: *const c_char) -> String {
    // SAFETY: the JVM ends its texts with a zero.
    let bytes = if bytes.is_null() { &[] } else { unsafe { CStr::from_ptr(bytes) }.to_bytes() };
    bytes.iter().copied().map(char::from).collect()
}

fn slice<'s, T>(first: *const T, len: i32) -> &'s [T] {
    // SAFETY: the JVM has given out both, and the callers are done before they give the memory back.
    if len > 0 { unsafe { core::slice::from_raw_parts(first, len as usize) } } else { &[] }
}

impl Drop for Jvm {
    fn drop(&mut self) {
        call!(self.jni, 20, NULL => Pointer); // PopLocalFrame
    }
}

impl Jvm {
    fn enter(tools: Pointer, jni: Pointer) -> Self {
        call!(jni, 19, 16 => i32); // PushLocalFrame
        Self { tools, jni }
    }

    fn of(vm: Pointer) -> Result<Self, String> {
        let mut jni = NULL;
        let has_jni = call!(vm, 6, &raw mut jni, 0x0001_0008 => i32) == 0; // GetEnv
        let tools = tools(vm).filter(|_| has_jni).ok_or("the JVM lets no agent change classes")?;
        Ok(Self::enter(tools, jni))
    }

    fn checked(&self, error: i32) -> Result<(), String> {
        if error == 0 {
            return Ok(());
        }
        let mut name = null_mut();
        call!(self.tools, 127, error, &raw mut name => i32); // GetErrorName
        Err(self.taken(name))
    }

    fn taken(&self, bytes: *mut c_char) -> String {
        let copy = text(bytes);
        self.give_back(bytes.cast());
        copy
    }

    fn give_back(&self, memory: Pointer) {
        call!(self.tools, 46, memory => i32); // Deallocate
    }

    /// Switches the events on or off.
    pub fn listen(&self, is_on: bool) -> Result<(), String> {
        EVENTS.into_iter().try_for_each(|event| tool!(self, 2, i32::from(is_on), event, NULL))
    }

    /// The flags of this thread.
    pub fn flags(&self) -> usize {
        let mut flags = 0;
        tool!(self, 102, NULL, &raw mut flags).map_or(0, |()| flags)
    }

    pub fn with_flag<T>(&self, flag: usize, work: impl FnOnce() -> T) -> T {
        let before = self.flags();
        let _ = tool!(self, 103, NULL, before | flag);
        let result = work();
        let _ = tool!(self, 103, NULL, before);
        result
    }

    pub fn name(&self, class: Object) -> Result<String, String> {
        let mut signature = null_mut();
        tool!(self, 48, class, &raw mut signature, NULL)?;
        Ok(self
            .taken(signature)
            .strip_prefix('L')
            .and_then(|name| name.strip_suffix(';'))
            .unwrap_or_default()
            .into())
    }

    pub fn loader(&self, class: Object) -> Object {
        let mut loader = Object(NULL);
        let _ = tool!(self, 57, class, &raw mut loader);
        loader
    }

    pub fn hash(&self, object: Object) -> i32 {
        let mut hash = 0;
        tool!(self, 58, object, &raw mut hash).map_or(0, |()| hash)
    }

    /// The loaded classes of all loaders whose names are wanted.
    pub fn loaded(&self, is_wanted: &dyn Fn(&str) -> bool) -> Result<Vec<(Object, String)>, String> {
        let (mut len, mut all) = (0, null_mut::<Object>());
        tool!(self, 78, &raw mut len, &raw mut all)?;
        let named = slice(all, len).iter().filter_map(|class| Some((*class, self.name(*class).ok()?)));
        let wanted = named.filter(|(class, name)| is_wanted(name) && !self.has_failed(*class)).collect();
        self.give_back(all.cast());
        Ok(wanted)
    }

    /// A class whose initialiser has thrown never runs, and the JVM refuses to change it.
    fn has_failed(&self, class: Object) -> bool {
        const ERROR: i32 = 8;
        let mut status = 0_i32;
        tool!(self, 49, class, &raw mut status).is_ok() && status & ERROR != 0
    }

    pub fn retransform(&self, classes: Vec<Object>) -> Result<(), String> {
        if classes.is_empty() { Ok(()) } else { tool!(self, 152, classes.len() as i32, classes.as_ptr()) }
    }

    pub fn is_initialised(&self, class: Object) -> bool {
        const INITIALISED: i32 = 4;
        let mut status = 0_i32;
        tool!(self, 49, class, &raw mut status).is_err() || status & INITIALISED != 0
    }

    /// The exception that is pending, as text.
    fn thrown(&self) -> Result<(), String> {
        let exception = call!(self.jni, 15 => Object); // ExceptionOccurred
        if exception.is_null() {
            return Ok(());
        }
        call!(self.jni, 17 => ()); // ExceptionClear
        let words = self.invoke(exception, c"toString", c"()Ljava/lang/String;", Object(NULL));
        call!(self.jni, 17 => ());
        Err(if words.is_null() { String::new() } else { self.text_of(words) })
    }

    fn text_of(&self, string: Object) -> String {
        let bytes = call!(self.jni, 169, string, NULL => *const c_char); // GetStringUTFChars
        let copy = shown(&text(bytes));
        call!(self.jni, 170, string, bytes => ());
        copy
    }

    /// Binds the native method of a gate's class.
    pub fn bind_gate(&self, class: Object) -> Result<(), String> {
        let method: [*const c_void; 3] = [c"pass".as_ptr().cast(), c"(I)Z".as_ptr().cast(), on_gate as _];
        call!(self.jni, 215, class, method.as_ptr(), 1 => i32); // RegisterNatives
        self.thrown()
    }

    /// Calls a method with at most one argument. An exception stays pending.
    fn invoke(&self, object: Object, name: &CStr, descriptor: &CStr, argument: Object) -> Object {
        let class = call!(self.jni, 31, object => Object); // GetObjectClass
        let method = call!(self.jni, 33, class, name.as_ptr(), descriptor.as_ptr() => Pointer); // GetMethodID
        if method.is_null() {
            Object(NULL)
        } else {
            call!(self.jni, 36, object, method, &raw const argument => Object)
        }
    }

    /// The class of a name in a loader, which is defined unless the loader has it.
    pub fn define(&self, loader: Object, name: &str, content: &[u8]) -> Result<Object, String> {
        let known = || self.find_loaded(loader, name);
        known().map_or_else(
            || {
                let class =
                    call!(self.jni, 5, NULL, loader, content.as_ptr(), content.len() as i32 => Object); // DefineClass
                // Another thread may have been quicker.
                self.thrown().map(|()| class).or_else(|why| known().ok_or(why))
            },
            Ok,
        )
    }

    /// Has a class verified now instead of at its first use. That doesn't initialise it.
    pub fn verify(&self, class: Object) -> Result<(), String> {
        self.invoke(class, c"getDeclaredConstructors", c"()[Ljava/lang/reflect/Constructor;", Object(NULL));
        // A library may have classes for others that the program lacks, and never uses.
        self.thrown()
            .or_else(|why| if why.starts_with("java.lang.NoClassDefFoundError") { Ok(()) } else { Err(why) })
    }
}
