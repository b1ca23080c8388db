//! Declares the hooks of recipes. A patch has one hook of each kind, so a generated function calls them all.
//!
//! Nothing undoes a repair, because a later patch that replaces this one relies on it too.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use suture_builder::go::files::go_files;

const LIBRARY: &str = include_str!("../../../../../hooks/go/hook/hook.go");

/// The files that run these functions of a package before the switch. `import` is the path of the module in `tree`.
pub(super) fn files(
    import: &str,
    tree: &Path,
    directory: &Path,
    functions: &[&str],
) -> [(PathBuf, String); 2] {
    let texts = go_files(&tree.join(directory)).flat_map(fs::read_to_string).collect::<Vec<_>>();
    let clauses = texts.iter().filter_map(|text| text.lines().find_map(|line| line.strip_prefix("package ")));
    // A generator beside a library has the package `main`.
    let package =
        clauses.filter_map(|rest| super::source::words(rest).next()).min_by_key(|name| *name == "main");
    let mut text = format!(
        "package {}\n\nimport suturehook \"{import}/internal/suturehook\"\n\n\
         func init() {{ suturehook.PreApply(sutureHooks) }}\n\nfunc sutureHooks() error {{\n",
        package.unwrap_or_default()
    );
    for function in functions {
        let _ = writeln!(text, "\tif err := {function}(); err != nil {{\n\t\treturn err\n\t}}");
    }
    [
        ("internal/suturehook/hook.go".into(), LIBRARY.to_owned()),
        (directory.join("suture_hooks.go"), text + "\treturn nil\n}\n"),
    ]
}
