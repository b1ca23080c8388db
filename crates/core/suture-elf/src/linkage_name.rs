//! Demangles linkage names.

/// The name as it is written in the source.
pub fn demangle(name: &str) -> String {
    let plain = without_llvm_suffix(name);
    if let Ok(rust) = rustc_demangle::try_demangle(plain) {
        return format!("{rust:#}");
    }
    if plain.starts_with("_Z")
        && let Ok(symbol) = cpp_demangle::Symbol::new(plain)
        && let Ok(text) = symbol.demangle()
    {
        return text;
    }
    plain.to_owned()
}

/// The name without the number that LLVM gives a local function when it makes it known to other
/// modules.
pub fn without_llvm_suffix(name: &str) -> &str {
    // A mangled name that ends in `E` has no suffix.
    if name.ends_with('E') {
        return name;
    }
    name.split_once(".llvm.").map_or(name, |(head, _)| head)
}

#[cfg(test)]
mod tests {
    use super::demangle;

    #[test]
    fn names_are_shown_as_written() {
        assert_eq!(demangle("_ZN4core3fmt5write17h0123456789abcdefE"), "core::fmt::write");
        assert_eq!(demangle("_ZN1A1fEi"), "A::f(int)");
        assert_eq!(demangle("main.llvm.1234"), "main");
    }
}
