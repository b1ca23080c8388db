//! Looks classes and members up as a loader would, without initialising any.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::ffi::CStr;
use core::ptr::null_mut;

use super::{Jvm, NULL, Object, Pointer};

impl Jvm {
    pub(super) fn invoke_static(
        &self,
        class: &CStr,
        name: &CStr,
        descriptor: &CStr,
        arguments: &[Object],
    ) -> Result<Object, String> {
        let class = call!(self.jni, 6, class.as_ptr() => Object); // FindClass
        self.thrown()?;
        let method = call!(self.jni, 113, class, name.as_ptr(), descriptor.as_ptr() => Pointer); // GetStaticMethodID
        self.thrown()?;
        let result = call!(self.jni, 116, class, method, arguments.as_ptr() => Object); // CallStaticObjectMethodA
        self.thrown().map(|()| result)
    }

    pub(super) fn string(&self, text: &str) -> Result<Object, String> {
        let bytes: Vec<u8> = text.chars().map(|byte| byte as u8).chain([0]).collect();
        let string = call!(self.jni, 167, bytes.as_ptr() => Object); // NewStringUTF
        self.thrown().map(|()| string)
    }

    pub fn class_of(&self, object: Object) -> Object {
        call!(self.jni, 31, object => Object) // GetObjectClass
    }

    pub fn extends(&self, class: Object, supertype: Object) -> bool {
        call!(self.jni, 11, class, supertype => u8) != 0 // IsAssignableFrom
    }

    pub fn java_version(&self) -> u32 {
        let mut version = 0_u32;
        // GetVersionNumber. The major version of JVMTI has been that of Java since Java 9.
        tool!(self, 88, &raw mut version).map_or(0, |()| (version >> 16 & 0xfff).max(8))
    }

    fn security_manager(&self) -> Option<Object> {
        let manager = self.invoke_static(
            c"java/lang/System",
            c"getSecurityManager",
            c"()Ljava/lang/SecurityManager;",
            &[],
        );
        manager.ok().filter(|manager| !manager.is_null())
    }

    pub fn has_security_manager(&self) -> bool {
        self.security_manager().is_some()
    }

    /// Whether a security manager denies this thread one of the rights that `Link.java` needs.
    pub fn forbids_reflection(&self) -> bool {
        let check = |manager: Object, (class, name): (&CStr, &str)| {
            let class = self.present(call!(self.jni, 6, class.as_ptr() => Object))?; // FindClass
            let new =
                call!(self.jni, 33, class, c"<init>".as_ptr(), c"(Ljava/lang/String;)V".as_ptr() => Pointer); // GetMethodID
            self.thrown()?;
            let name = self.string(name)?;
            let permission = self.present(call!(self.jni, 30, class, new, &raw const name => Object))?; // NewObjectA
            let (method, descriptor) =
                (c"checkPermission".as_ptr(), c"(Ljava/security/Permission;)V".as_ptr());
            let method = call!(self.jni, 33, self.class_of(manager), method, descriptor => Pointer); // GetMethodID
            self.thrown()?;
            call!(self.jni, 63, manager, method, &raw const permission => ()); // CallVoidMethodA
            self.thrown()
        };
        let rights = [
            (c"java/lang/reflect/ReflectPermission", "suppressAccessChecks"),
            (c"java/lang/RuntimePermission", "accessDeclaredMembers"),
        ];
        self.security_manager()
            .is_some_and(|manager| rights.into_iter().any(|right| check(manager, right).is_err()))
    }

    /// Waits until no other thread is loading a class in a loader.
    pub fn await_load(&self, loader: Object, class: &str) {
        let lock = self.string(&class.replace('/', ".")).and_then(|name| {
            self.present(self.invoke(
                loader,
                c"getClassLoadingLock",
                c"(Ljava/lang/String;)Ljava/lang/Object;",
                name,
            ))
        });
        // MonitorEnter, MonitorExit
        if let Ok(lock) = lock
            && call!(self.jni, 217, lock => i32) == 0
        {
            call!(self.jni, 218, lock => i32);
        }
    }

    pub fn system_loader(&self) -> Result<Object, String> {
        self.invoke_static(
            c"java/lang/ClassLoader",
            c"getSystemClassLoader",
            c"()Ljava/lang/ClassLoader;",
            &[],
        )
    }

    /// Whether a loader has the file of a class.
    pub fn has_file(&self, loader: Object, class: &str) -> bool {
        self.string(&format!("{class}.class")).is_ok_and(|path| {
            self.present(self.invoke(loader, c"getResource", c"(Ljava/lang/String;)Ljava/net/URL;", path))
                .is_ok()
        })
    }

    pub fn load(&self, loader: Object, class: &str) -> Result<Object, String> {
        let arguments = [self.string(&class.replace('/', "."))?, Object(NULL), loader];
        self.invoke_static(
            c"java/lang/Class",
            c"forName",
            c"(Ljava/lang/String;ZLjava/lang/ClassLoader;)Ljava/lang/Class;",
            &arguments,
        )
    }

    pub fn is_in_named_module(&self, class: Object) -> bool {
        let module = self.present(self.invoke(class, c"getModule", c"()Ljava/lang/Module;", Object(NULL)));
        module.is_ok_and(|module| {
            self.present(self.invoke(module, c"getName", c"()Ljava/lang/String;", Object(NULL))).is_ok()
        })
    }

    /// The same for a class that need not be loaded.
    pub fn has_named_module(&self, loader: Object, class: &str) -> bool {
        let package = class.rsplit_once('/').unwrap_or_default().0;
        let (package, mut module): (Vec<u8>, _) =
            (package.chars().map(|byte| byte as u8).chain([0]).collect(), NULL);
        // GetNamedModule, which Java 8 lacks
        self.java_version() > 8
            && tool!(self, 40, loader, package.as_ptr(), &raw mut module).is_ok()
            && !module.is_null()
    }

    /// A linked class and all its supertypes.
    pub fn lineage(&self, class: Object) -> Result<Vec<Object>, String> {
        let (mut all, mut done) = (alloc::vec![class], 0);
        while let Some(class) = all.get(done).copied() {
            let (mut len, mut interfaces) = (0, null_mut::<Object>());
            tool!(self, 54, class, &raw mut len, &raw mut interfaces)?; // GetImplementedInterfaces
            // GetSuperclass
            for above in
                self.copied(interfaces, len).into_iter().chain([call!(self.jni, 10, class => Object)])
            {
                if !above.is_null() && !all.iter().any(|known| self.is_same(*known, above)) {
                    all.push(above);
                }
            }
            done += 1;
        }
        Ok(all)
    }

    pub fn is_same(&self, one: Object, other: Object) -> bool {
        call!(self.jni, 24, one, other => u8) != 0 // IsSameObject
    }

    /// Whether a class declares or inherits a member. An error says that the class can't be linked.
    pub fn has_member(&self, class: Object, name: &str, descriptor: &str) -> Result<bool, String> {
        if !self.is_linked(class) {
            self.verify(class)?;
        }
        let (mut lineage, is_method) = (self.lineage(class)?, descriptor.starts_with('('));
        // An interface has no superclass, but has the methods of `Object`.
        lineage.push(self.load(Object(NULL), "java/lang/Object")?);
        for class in lineage.into_iter().take(if name == "<init>" { 1 } else { usize::MAX }) {
            let (mut len, mut all) = (0, null_mut());
            tool!(self, if is_method { 52 } else { 53 }, class, &raw mut len, &raw mut all)?; // GetClassMethods, GetClassFields
            for member in self.copied::<Pointer>(all, len) {
                let (mut its_name, mut its_type) = (null_mut(), null_mut());
                if is_method {
                    tool!(self, 64, member, &raw mut its_name, &raw mut its_type, NULL)?; // GetMethodName
                } else {
                    tool!(self, 60, class, member, &raw mut its_name, &raw mut its_type, NULL)?; // GetFieldName
                }
                if [self.taken(its_name), self.taken(its_type)] == [name, descriptor] {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }
}
