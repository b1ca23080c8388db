//! What a delta for a jar has in place of machine code. Each class file is a section with one symbol.

use serde::{Deserialize, Serialize};

/// The classes of a delta.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Classes {
    /// Those of the old jar that get new bodies.
    pub hosts: Vec<HostClass>,
    /// Those that a loader gets with the first host, each after its supertypes.
    pub added: Vec<AddedClass>,
    /// The states of a JVM in which the patch would do harm, or would not protect it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
}

/// A state of a JVM at the moment when a patch is switched.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Condition {
    /// The member or class that it is about, such as `org.example.Gate.<init>`.
    pub function: String,
    /// The reason, as a clause that follows the name.
    pub why: String,
    /// The condition holds if all of them do.
    pub facts: Vec<Fact>,
    /// Whether the patch is then refused. Otherwise it is applied, and the process is not protected.
    pub refuses: bool,
}

impl Condition {
    /// Whether it leaves a JVM unprotected only until some threads have left a loop.
    pub fn is_in_loop(&self) -> bool {
        !self.refuses && self.facts.iter().any(|fact| matches!(fact, Fact::Running(..)))
    }
}

impl Classes {
    /// Whether only loops keep the old results of a member.
    pub fn is_only_in_loops(&self, function: &str) -> bool {
        let all = || self.conditions.iter().filter(|own| !own.refuses && own.function == function);
        all().next().is_some() && all().all(Condition::is_in_loop)
    }
}

/// A fact about a JVM. Classes have names such as `org/example/Gate`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fact {
    /// The initialisation of the class has begun.
    Initialised(String),
    /// An object of the class or of a subtype is reachable.
    Objects(String),
    /// A thread is in a method of this class and name.
    Running(String, String),
    /// The type has a generated proxy class.
    Proxy(String),
    /// Another patch has added the field of this class and name.
    AddedField(String, String),
    /// The patch of another jar adds a method of this class and name.
    AddedMethod(String, String),
    /// The jar is loaded as a named module.
    NamedModule,
    /// A security manager is installed.
    SecurityManager,
    /// It forbids reflection even to privileged code.
    ReflectionForbidden,
    /// The class is loaded in its old form. A host with this condition has another shape than that.
    Loaded(String),
    /// The JVM is older than this version of Java.
    JavaBefore(u16),
    /// A loader of the jar doesn't find the class.
    LacksClass(String),
    /// A loader of the jar finds the class, but no member of this name and descriptor.
    LacksMember(String, String, String),
    /// A loader of the jar gets the class from another loader.
    OtherLoader(String),
    /// Code has listed the fields of the class by reflection.
    Reflected(String),
    /// The patch is being switched off. A condition that begins with this fact refuses that, and never the patch.
    Reverting,
}

/// A class that gets new bodies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostClass {
    /// Such as `org/example/Gate`.
    pub name: String,
    /// The symbol of its file in the old jar.
    pub old: u32,
    /// The symbol of the file that takes its place.
    pub new: u32,
    /// The indices of the added classes that extend it, so that they must wait until it is loaded.
    pub after_load: Vec<u32>,
    /// Those that extend an old subclass, whose loading may be what loads this one.
    pub after_link: Vec<u32>,
}

/// A class that the old jar lacks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddedClass {
    /// Such as `org/example/Limit`.
    pub name: String,
    /// The symbol of its file.
    pub content: u32,
    /// Whether it has a supertype in the old jar.
    pub extends_old: bool,
}

impl Classes {
    /// The hosts that can only be patched when they load.
    pub fn on_load(&self) -> impl Iterator<Item = &str> {
        self.conditions.iter().filter_map(|condition| match &condition.facts[..] {
            [Fact::Loaded(class)] => Some(class.as_str()),
            _ => None,
        })
    }
}
