//! Symbol names: stable keys and demangling.
//!
//! Compilers number split, cloned and local symbols (`.constprop.0`, `.part.0`, `buf.1`). rustc
//! adds hashes that change with the crate version or the codegen units. The rest of the name is the
//! key for matching. Entities with equal keys are distinguished by content.

use std::fmt::{self, Write};

use suture_elf::linkage_name::without_llvm_suffix;

pub use suture_elf::demangle;

/// A linkage name without numbers and hashes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key {
    /// Name without suffixes.
    pub base: String,
    /// Suffixes that name a kind of clone, without their numbers: `constprop`, `part`, `isra`,
    /// `cold`.
    pub clones: Vec<&'static str>,
}

/// Suffixes by which compilers name a function made from another.
const CLONES: [&str; 8] =
    ["constprop", "part", "isra", "cold", "lto_priv", "specialized", "resolver", "warm"];

/// The key of a linkage name.
pub fn key(name: &str) -> Key {
    let mut clones = Vec::new();
    let base = strip_clones(name, &mut clones);
    clones.retain(|clone| *clone != "lto_priv");
    clones.reverse();
    let base = path_of_rust(base).unwrap_or_else(|| strip_discriminator(strip_rust_hash(base)).to_owned());
    Key { base, clones }
}

/// The path and generic arguments of a Rust v0 name (RFC 2603). Disambiguators of `impl` blocks and
/// same-named items are dropped, because an insertion shifts them.
fn path_of_rust(name: &str) -> Option<String> {
    /// Limit the expansion factor: back references can make the output arbitrarily long.
    const LEN_MAX: usize = 8;
    struct Limited(String, usize);
    impl Write for Limited {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            self.1 = self.1.checked_sub(text.len()).ok_or(fmt::Error)?;
            self.0.push_str(text);
            Ok(())
        }
    }
    let path = rustc_demangle::try_demangle(name).ok().filter(|_| name.starts_with("_R"))?;
    let mut text = Limited(String::new(), LEN_MAX * name.len());
    write!(text, "{path:#}").ok()?;
    Some(text.0)
}

/// The demangled name, with a Rust function spelled as in legacy symbols. Rules about names then hold for each release of Rust.
pub fn path(name: &str) -> String {
    let shown = demangle(name);
    if !name.starts_with("_R") {
        return shown;
    }
    let (mut path, mut rest) = (String::new(), &*shown);
    if let Some((owner, after)) = bracketed(rest).filter(|(owner, _)| !owner.contains(" as ")) {
        (path, rest) = (owner.to_owned(), after);
    }
    while let Some(next) = rest.chars().next() {
        if let Some((_, after)) = rest.strip_prefix("::").and_then(bracketed) {
            rest = after;
        } else if let Some((_, after)) = rest.strip_prefix("{closure#").and_then(|own| own.split_once('}')) {
            path.push_str("{{closure}}");
            rest = after;
        } else {
            path.push(next);
            rest = &rest[next.len_utf8()..];
        }
    }
    path
}

/// What stands in the angle brackets with which a text begins, and what follows them.
fn bracketed(text: &str) -> Option<(&str, &str)> {
    let (inner, mut depth) = (text.strip_prefix('<')?, 1_usize);
    let (end, _) = inner.match_indices(['<', '>']).find(|&(at, bracket)| {
        match bracket {
            "<" => depth += 1,
            _ if !inner[..at].ends_with('-') => depth -= 1,
            _ => {}
        }
        depth == 0
    })?;
    Some((&inner[..end], &inner[end + 1..]))
}

/// The linkage name of the original of a clone or part. Other names are returned unchanged.
pub fn original(name: &str) -> &str {
    strip_clones(name, &mut Vec::new())
}

/// Strips the clone suffixes from a name and appends them to `clones`, last first.
fn strip_clones<'n>(name: &'n str, clones: &mut Vec<&'static str>) -> &'n str {
    let mut base = without_llvm_suffix(name);
    while let Some((head, tail)) = base.rsplit_once('.') {
        if is_number(tail) {
            base = head;
        } else if let Some(clone) = CLONES.iter().find(|clone| **clone == tail) {
            clones.push(*clone);
            base = head;
        } else {
            break;
        }
    }
    base
}

/// Whether the name is mangled by rustc, and so identifies both path and instance.
pub fn is_rust(name: &str) -> bool {
    let name = without_llvm_suffix(name);
    name.starts_with("_R") || strip_rust_hash(name).len() < name.len()
}

/// Whether the name is that of a thunk (Itanium C++ ABI, 5.1.4.1).
pub fn is_thunk(name: &str) -> bool {
    ["_ZTh", "_ZTv", "_ZTc"].iter().any(|thunk| name.starts_with(thunk))
}

/// Name of the function of which this is a fragment, as the compiler spelled it.
pub fn fragment_parent(name: &str) -> Option<&str> {
    // Fast path: this is called often for every name, and few match.
    if !name.ends_with(|last: char| last == 'd' || last.is_ascii_digit()) {
        return None;
    }
    let (head, tail) = name.rsplit_once(".cold")?;
    (tail.is_empty() || tail.strip_prefix('.').is_some_and(is_number)).then_some(head)
}

/// Whether the name stands for content and not for an identity: rustc's and LLVM's names of
/// anonymous constants, and labels of the assembler, which some linkers keep.
pub fn is_content(name: &str) -> bool {
    name.starts_with(".L")
        || name.starts_with("anon.")
        || name.starts_with("alloc_")
        || name.starts_with("switch.table.")
        || name.starts_with("reltable.")
        || name.starts_with("__unnamed_")
        || name.starts_with("str.")
        || name.starts_with("vtable.")
}

/// A constant in glibc's start-up code that precedes the constants of many programs. Only the C
/// library reads it, by name. mold marks it as local.
pub const START_MARK: &str = "_IO_stdin_used";

/// Whether it is a table that the linker makes for the loader, and no object of the program. gold
/// gives them a size.
pub fn is_of_linker(name: &str) -> bool {
    matches!(name, "_DYNAMIC" | "_GLOBAL_OFFSET_TABLE_" | "_PROCEDURE_LINKAGE_TABLE_")
}

/// The function for which clang has made the table of this name.
pub fn table_user(name: &str) -> Option<&str> {
    let user = ["reltable.", "switch.table."].iter().find_map(|prefix| name.strip_prefix(prefix))?;
    let number = |end: &str| !end.is_empty() && end.bytes().all(|byte| byte.is_ascii_digit());
    Some(user.rsplit_once('.').filter(|(_, end)| number(end)).map_or(user, |(user, _)| user))
}

/// Whether it is a class's table of virtual functions, or the table of those tables.
pub fn is_class_table(name: &str) -> bool {
    name.starts_with("_ZTV") || name.starts_with("_ZTT")
}

/// Whether it is the name of a type in its type information.
pub fn is_type_name(name: &str) -> bool {
    name.starts_with("_ZTS")
}

/// Whether it is a C++ vtable, type information or type name. Code never takes the end address of
/// these.
pub fn is_of_class(name: &str) -> bool {
    is_class_table(name) || name.starts_with("_ZTI") || is_type_name(name)
}

/// Whether it is the guard of a static local. A guard follows its variable, and its address always
/// means the guard.
pub fn is_guard(name: &str) -> bool {
    name.starts_with("_ZGV")
}

/// Name of the static local that it guards.
pub fn guarded(guard: &str) -> Option<String> {
    guard.strip_prefix("_ZGV").map(|rest| format!("_Z{rest}"))
}

/// Name of the class whose table it is.
pub fn class_of_table(name: &str) -> Option<String> {
    let shown = demangle(name);
    shown.split_once(" for ").filter(|_| is_class_table(name)).map(|(_, class)| class.to_owned())
}

/// Whether two linkage names are the same, except for the number that LLVM gives a local function
/// when it makes it known to other modules.
pub fn same_linkage(a: &str, b: &str) -> bool {
    without_llvm_suffix(a) == without_llvm_suffix(b)
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Strips the discriminator of same-named entities in a C++ function: `_0` or `__12_` (Itanium C++
/// ABI, 5.1.6). An insertion shifts these numbers.
fn strip_discriminator(name: &str) -> &str {
    let Some(rest) = name.strip_prefix("_ZZ").or_else(|| name.strip_prefix("_ZGVZ")) else { return name };
    let (head, number) = match rest.strip_suffix('_') {
        Some(long) => long.rsplit_once("__").unwrap_or_default(),
        None => rest.rsplit_once('_').filter(|(_, number)| number.len() == 1).unwrap_or_default(),
    };
    if is_number(number) { &name[..name.len() - rest.len() + head.len()] } else { name }
}

/// Legacy mangling ends in `17h` and 16 hex digits and `E`.
fn strip_rust_hash(name: &str) -> &str {
    const HASH_LEN: usize = 20;
    let Some(at) = name.len().checked_sub(HASH_LEN) else { return name };
    let Some((head, tail)) = name.split_at_checked(at) else { return name };
    let hash = tail.strip_prefix("17h").and_then(|rest| rest.strip_suffix('E'));
    match hash {
        Some(hash) if name.starts_with("_ZN") && hash.bytes().all(|byte| byte.is_ascii_hexdigit()) => head,
        _ => name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_ignore_compiler_suffixes() {
        let base = |name| key(name).base;
        assert_eq!(base("buf.0"), "buf");
        assert_eq!(base("__func__.17"), "__func__");
        assert_eq!(base("parse.constprop.0.isra.3"), "parse");
        assert_eq!(base("state.llvm.1234"), "state");
        assert_eq!(base("_ZN4core3fmt5write17h0123456789abcdefE"), "_ZN4core3fmt5write");
        assert_eq!(base("vec.size"), "vec.size");
        assert_eq!(key("f.part.0.cold").clones, ["part", "cold"]);
        assert_ne!(key("f.part.0"), key("f"));
        assert_eq!(key("s.lto_priv.0"), key("s"));
        // One more implementation, or one more variable of the name, in front.
        assert_eq!(key("_RNvMs_CsbVXqutUjNVO_1xNtB4_3Foo3bar"), key("_RNvMs0_CsbVXqutUjNVO_1xNtB5_3Foo3bar"));
        assert_eq!(key("_RNvNvCsbVXqutUjNVO_1x6handle5COUNT"), key("_RNvNvCsbVXqutUjNVO_1x6handles_5COUNT"));
        assert_ne!(key("_RNCNvCsbVXqutUjNVO_1x8register0B3_"), key("_RNCNvCsbVXqutUjNVO_1x8registers_0B3_"));
    }

    #[test]
    fn cold_parts_know_their_function() {
        assert_eq!(fragment_parent("f.cold"), Some("f"));
        assert_eq!(fragment_parent("f.part.0.cold.1"), Some("f.part.0"));
        assert_eq!(fragment_parent("f.colder"), None);
        assert_eq!(fragment_parent("f.part.0"), None);
    }

    #[test]
    fn paths_of_rust_have_no_arguments() {
        for (name, expected) in [
            ("_RINvC1a8block_onFEhE", "a::block_on"),
            ("_RNCNvMC1aNtC1a1T4work0", "a::T::work::{{closure}}"),
            ("_RNvXC1aNtC1a1TNtC1a1U4work", "<a::T as a::U>::work"),
            ("_ZN1a8block_on17h0123456789abcdefE", "a::block_on"),
        ] {
            assert_eq!(path(name), expected, "{}", demangle(name));
        }
    }

    #[test]
    fn tables_name_their_class() {
        assert_eq!(class_of_table("_ZTVN1A1BE").as_deref(), Some("A::B"));
        assert_eq!(class_of_table("_ZTIN1A1BE"), None);
    }
}
