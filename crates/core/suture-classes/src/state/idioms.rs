//! The naming conventions of Java, which stand in for the code of callers and callees outside the jar.

use suture_classfile::access::STATIC;
use suture_classfile::opcode::INVOKESTATIC;
use suture_classfile::{Instruction, Member, Method};

use crate::names::CONSTRUCTOR;

/// Whether a name such as `addAll` begins with one of the words.
fn begins_with(name: &str, words: &str) -> bool {
    let mut rests = words.split(' ').filter_map(|word| name.trim_start_matches('_').strip_prefix(word));
    rests.any(|rest| !rest.starts_with(char::is_lowercase))
}

pub(super) fn returns_its_argument(instruction: &Instruction) -> bool {
    matches!(instruction, Instruction::Member(INVOKESTATIC, method)
        if begins_with(&method.name, "requireNonNull checkNotNull checkPositive checkNonEmpty"))
}

pub(super) fn is_array_store(instruction: &Instruction) -> bool {
    matches!(instruction, Instruction::Plain(79..=86))
}

pub(crate) fn is_logging(method: &Member) -> bool {
    ["Logger", "/Log", "/PrintStream"].iter().any(|end| method.owner.ends_with(end))
}

pub(super) fn is_check(method: &Member) -> bool {
    begins_with(&method.name, "check validate verify require ensure assert")
}

pub(super) fn adds_to_collection(method: &Member) -> bool {
    method.owner.starts_with("java/util/") && begins_with(&method.name, "add put")
}

/// Whether it changes a collection, an array, a builder of strings or an atomic variable.
pub(super) fn changes_content(method: &Member) -> bool {
    const VERBS: &str =
        "add put offer push merge compute remove retain clear fill increment decrement getAnd compareAnd";
    method.owner.starts_with("java/util/") && (method.name == "set" || begins_with(&method.name, VERBS))
        || method.owner.starts_with("java/lang/StringBu") && method.name == "append"
}

/// Whether it returns an element or a view of a collection.
pub(super) fn returns_a_part(method: &Member) -> bool {
    method.owner.starts_with("java/util/")
        && begins_with(&method.name, "get computeIfAbsent keySet values entrySet iterator")
}

/// The slot of the argument that a method changes.
pub(super) fn changed_argument(opcode: u8, method: &Member) -> Option<usize> {
    const VERBS: &str = "add put set remove retain clear append insert push offer merge compute register unregister \
        enable disable allow deny configure init initialize load sort fill increment decrement getAnd compareAnd \
        activate deactivate install use";
    let is_changing = method.name == CONSTRUCTOR
        || begins_with(&method.name, VERBS) && !method.owner.starts_with("java/math/")
        || method.owner.ends_with("Builder") && method.descriptor.ends_with("Builder;");
    match opcode {
        INVOKESTATIC if method.name == "arraycopy" => Some(2),
        INVOKESTATIC if !method.descriptor.starts_with("(L") && !method.descriptor.starts_with("([") => None,
        _ => is_changing.then_some(0),
    }
}

/// Whether a static method changes a setting of the process, as `System.setProperty` does.
pub(super) fn changes_global_state(method: &Member) -> bool {
    begins_with(&method.name, "set clear register install addProvider insertProvider removeProvider")
        && !method.owner.starts_with("java/util/Arrays")
        && !method.owner.starts_with("kotlin/")
}

/// Whether a method calls the function that it takes, instead of only keeping it.
pub(super) fn calls_its_argument(method: &Member) -> bool {
    method.owner.starts_with("java/util/stream/")
        || method.owner == "java/util/Optional"
        || begins_with(
            &method.name,
            "compute forEach removeIf replaceAll withInitial doPrivileged lazy memoize get apply call run",
        )
}

pub(super) fn is_setup(method: &Method) -> bool {
    const VERBS: &str = "main init initialize initialise setup setUp configure reconfigure register install \
        bootstrap customize harden afterPropertiesSet contextInitialized postConstruct doStart doInit onStart startInternal";
    begins_with(&method.name, VERBS)
        || ["start", "startup", "load", "reload", "activate"].contains(&method.name.as_str())
        || method.annotations.iter().any(|text| text.contains("/PostConstruct;"))
}

/// Whether a method without input belongs to the ordinary work of an object, or to its end.
pub(super) fn is_routine(method: &Method) -> bool {
    begins_with(
        &method.name,
        "run close stop shutdown destroy dispose release reset recycle clear flush next end finish finalize",
    )
}

/// Whether a method returns a number or a flag without any input.
pub(super) fn provides_setting(method: &Method) -> bool {
    method.access & STATIC != 0 && matches!(method.descriptor.as_str(), "()I" | "()J" | "()Z")
}

pub(super) fn is_factory(method: &Method) -> bool {
    begins_with(&method.name, "new create build make default defaults getInstance")
        || method.annotations.iter().any(|text| text.contains("/Bean;") || text.contains("/Provides;"))
}

/// Whether `ThreadLocal`, `ClassValue` or a loading cache keeps the result of a method.
pub(super) fn fills_cache(method: &Method) -> bool {
    ["initialValue", "computeValue"].contains(&method.name.as_str())
        || method.name == "load" && method.descriptor == "(Ljava/lang/Object;)Ljava/lang/Object;"
        || method.annotations.iter().any(|text| text.contains("/Cacheable;"))
}

/// Whether the result of a method decides where a collection keeps an element.
pub(super) fn places_elements(method: &Method) -> bool {
    matches!(
        (method.name.as_str(), method.descriptor.as_str()),
        ("hashCode", "()I")
            | ("compareTo", "(Ljava/lang/Object;)I")
            | ("compare", "(Ljava/lang/Object;Ljava/lang/Object;)I")
    )
}
