//! Recognises the source paths of Rust's standard library, as debug information has them.

const DIRECTORIES: [&str; 3] = ["/rustc/", "/rust/deps/", "/usr/src/rustc-"];
/// It is followed by `INDEX/NAME-VERSION`. Newer toolchains have their dependencies there.
const REGISTRY: &str = "/cargo/registry/";
const DEPENDENCIES: [&str; 11] = [
    "addr2line",
    "adler2",
    "cfg-if",
    "foldhash",
    "gimli",
    "hashbrown",
    "libc",
    "memchr",
    "miniz_oxide",
    "object",
    "rustc-demangle",
];

/// Whether a path lies in the standard library or in one of its dependencies.
pub fn has(path: &str) -> bool {
    let dependency = || {
        let directory = path.strip_prefix(REGISTRY)?.split('/').nth(1)?;
        Some(directory.split_once('.')?.0.rsplit_once('-')?.0)
    };
    DIRECTORIES.iter().any(|own| path.starts_with(own))
        || dependency().is_some_and(|name| DEPENDENCIES.contains(&name))
}

#[cfg(test)]
mod tests {
    #[test]
    fn other_crates_of_a_registry_are_not_of_the_toolchain() {
        for (path, expected) in [
            ("/rust/deps/memchr-2.7.6/src/lib.rs", true),
            ("/cargo/registry/25cd/rustc-demangle-0.1.27/src/lib.rs", true),
            ("/cargo/registry/25cd/serde-1.0.230/src/lib.rs", false),
            ("/cargo/registry/src/index-1949/memchr-2.8.3/src/lib.rs", false),
            ("src/main.rs", false),
        ] {
            assert_eq!(super::has(path), expected, "{path}");
        }
    }
}
