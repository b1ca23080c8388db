//! What the names of Go's compiler say about a symbol.

/// The words before the number of a function without a name of its own.
const NUMBERED: [&str; 4] = ["func", "gowrap", "deferwrap", ""];

/// Whether a function is known only by a number, which changes when another is added before it.
pub(crate) fn is_numbered_function(name: &str) -> bool {
    parent(name).is_some()
}

/// The function with a name of its own that a closure is part of.
pub(crate) fn stem(mut name: &str) -> &str {
    while let Some(outer) = parent(name) {
        name = outer;
    }
    name
}

fn parent(name: &str) -> Option<&str> {
    let rest = name.trim_end_matches(|c: char| c.is_ascii_digit());
    let rest = (rest.len() < name.len()).then_some(rest)?;
    rest.strip_suffix("-range")
        .or_else(|| NUMBERED.iter().find_map(|word| rest.strip_suffix(word)?.strip_suffix('.')))
}

/// Whether data is a temporary, a cache or a jump table of the compiler, or the value of a function.
pub(crate) fn is_numbered_data(name: &str) -> bool {
    let rest = name.trim_end_matches(|c: char| c.is_ascii_digit());
    let marks = ["..stmp_", "..gobytes.", "..typeAssert.", "..interfaceSwitch.", ".jump"];
    rest.len() < name.len() && marks.iter().any(|mark| rest.ends_with(mark)) || is_function_value(name)
}

pub(crate) fn is_function_value(name: &str) -> bool {
    name.ends_with("·f")
}

/// Whether a variable lists the functions that initialise its package.
pub(crate) fn is_init_task(name: &str) -> bool {
    name.ends_with("..inittask")
}

/// Whether a function initialises a package or one of its maps.
pub(crate) fn is_init(name: &str) -> bool {
    let rest = name.trim_end_matches(|c: char| c.is_ascii_digit());
    let package = rest.strip_suffix(".init.").or_else(|| name.strip_suffix(".init"));
    let last = package.and_then(|package| package.trim_end_matches(".map").rsplit('/').next());
    last.is_some_and(|last| !last.contains(['.', ']']))
}

/// A type as its source calls it.
pub(crate) fn of_type(name: &str) -> &str {
    name.get("type:".len()..).unwrap_or(name)
}

/// Whether a type is the memory of a closure.
pub(crate) fn is_closure_type(name: &str) -> bool {
    of_type(name).trim_start_matches("noalg.").starts_with("struct { F uintptr;")
}

/// Whether a name belongs to the standard library, or to the language.
pub(crate) fn is_standard(name: &str) -> bool {
    /// Ascending.
    const ROOTS: &[&str] = &[
        "archive",
        "bufio",
        "bytes",
        "cmp",
        "compress",
        "container",
        "context",
        "crypto",
        "database",
        "debug",
        "embed",
        "encoding",
        "error",
        "errors",
        "expvar",
        "flag",
        "fmt",
        "go",
        "hash",
        "html",
        "image",
        "index",
        "internal",
        "io",
        "iter",
        "log",
        "maps",
        "math",
        "mime",
        "net",
        "os",
        "path",
        "plugin",
        "reflect",
        "regexp",
        "runtime",
        "slices",
        "sort",
        "strconv",
        "strings",
        "sync",
        "syscall",
        "testing",
        "text",
        "time",
        "unicode",
        "unique",
        "vendor",
        "weak",
    ];
    let first = name.split_once('/').or_else(|| name.split_once('.')).map_or(name, |(first, _)| first);
    ROOTS.binary_search(&first).is_ok()
}

pub(crate) fn is_runtime(name: &str) -> bool {
    name.starts_with("runtime.") || name.starts_with("internal/runtime/")
}

/// Whether the rewriter has generated a function to find or to register the new fields of an object.
pub(crate) fn keeps_new_fields(name: &str) -> bool {
    name.contains(").suture_") || name.contains(".sutureMade_")
}

/// Whether a function is a method of `sync.Map`.
pub(crate) fn is_shared_map(name: &str) -> bool {
    ["sync.(*Map).", "internal/sync.(*HashTrieMap["].iter().any(|start| name.starts_with(start))
}

/// Whether a function of the runtime can send to a channel.
pub(crate) fn sends(name: &str) -> bool {
    matches!(name, "runtime.chansend1" | "runtime.selectnbsend" | "runtime.selectgo")
}

/// The functions of the runtime that can receive from a channel.
pub(crate) const RECEIVERS: [&str; 4] =
    ["runtime.chanrecv1", "runtime.chanrecv2", "runtime.selectnbrecv", "runtime.selectgo"];

pub(crate) fn receives(name: &str) -> bool {
    RECEIVERS.contains(&name)
}

/// Whether the name of a function says that it makes an object or fills in its settings.
pub(crate) fn is_constructor(name: &str) -> bool {
    let own = name.rsplit('.').next().unwrap_or_default();
    ["new", "default", "defaults", "configure", "setup", "init", "provision"].iter().any(|word| {
        own.split_at_checked(word.len()).is_some_and(|(first, rest)| {
            first.eq_ignore_ascii_case(word) && !rest.starts_with(char::is_lowercase)
        })
    })
}

/// The package of a function, a variable or a type with a name. Types of the language have an empty one.
pub(crate) fn package(name: &str) -> &str {
    let plain = name.split('[').next().unwrap_or_default();
    let last = plain.rfind('/').unwrap_or(0);
    plain[last..].find('.').map_or("", |dot| &plain[..last + dot])
}

/// Whether one fix may change both functions: they are in one package, or in modules of one owner or of the program.
pub(crate) fn have_same_authors(one: &str, other: &str) -> bool {
    let [first, second] = [one, other].map(package);
    // The modules of Go's team are separate projects.
    let len = if first.starts_with("golang.org/x/") { 3 } else { 2 };
    let owners_are_equal = first.split('/').take(len).eq(second.split('/').take(len));
    first == second
        || !is_standard(one) && !is_standard(other) && (owners_are_equal || [first, second].contains(&"main"))
}

/// The same as an import path.
pub(crate) fn import_path(name: &str) -> String {
    package(name).replace("%2e", ".")
}

/// Whether other packages can name a function, a method or a variable.
pub(crate) fn is_exported(name: &str) -> bool {
    let plain = name.strip_suffix(']').and_then(|rest| rest.split('[').next()).unwrap_or(name);
    plain.rsplit('.').next().is_some_and(|last| last.starts_with(char::is_uppercase))
}

/// The prefix of a package's symbols (`PathToPrefix` in `cmd/internal/objabi`).
pub(crate) fn prefix_of(path: &str) -> String {
    let last = path.rfind('/').unwrap_or(0);
    let escaped = |(at, byte): (usize, u8)| match byte {
        ..=b' ' | b'%' | b'"' | 0x7f.. => format!("%{byte:02x}"),
        b'.' if at >= last => "%2e".to_owned(),
        _ => char::from(byte).to_string(),
    };
    path.bytes().enumerate().map(escaped).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_closure_belongs_to_the_function_with_a_name() {
        for (name, expected) in [
            ("net/http.(*conn).serve.func1.2", "net/http.(*conn).serve"),
            ("main.run.gowrap3", "main.run"),
            ("main.walk-range1.deferwrap1", "main.walk"),
            ("main.glob..func4", "main.glob."),
            ("crypto/sha256.Sum256", "crypto/sha256.Sum256"),
            ("main.myfunc1", "main.myfunc1"),
        ] {
            assert_eq!(stem(name), expected);
        }
    }

    #[test]
    fn the_standard_library_is_known_by_its_first_directories() {
        assert!(["error", "io.Writer", "net/http.Handler"].into_iter().all(is_standard));
        assert!(!["main.rule", "go.etcd.io/raft/v3.Storage", "node/io.Sink"].into_iter().any(is_standard));
    }

    #[test]
    fn modules_of_different_owners_share_no_fix() {
        let with = |other| have_same_authors("golang.org/x/net/http2.serve", other);
        assert_eq!(
            ["golang.org/x/net/idna.f", "main.f", "golang.org/x/text.f", "example.org/x.f", "net/http.f"]
                .map(with),
            [true, true, false, false, false]
        );
        assert!(have_same_authors("go.etcd.io/etcd/api/v3.f", "go.etcd.io/etcd/server/v3.g"));
        assert_eq!(
            ["net/url.g", "net/http.g", "main.g"].map(|other| have_same_authors("net/url.f", other)),
            [true, false, false]
        );
    }

    #[test]
    fn only_the_last_part_of_a_path_has_its_dots_escaped() {
        assert_eq!(prefix_of("gopkg.in/yaml.v2"), "gopkg.in/yaml%2ev2");
    }
}
