//! Reads imports, declarations and names from Go source. Each function errs towards finding too much.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::Path;

use memchr::memmem;

pub(super) use suture_builder::go::suite::{is_in_word, opaque_length, words};

/// The suffixes of file names for other systems and processors.
const FOREIGN: &str = "aix android darwin dragonfly freebsd illumos ios js netbsd openbsd plan9 solaris wasip1 windows zos \
    386 arm arm64 loong64 mips mips64 mips64le mipsle ppc64 ppc64le riscv64 s390x wasm";

/// Whether its name keeps a file out of a build for x86-64 Linux.
pub(super) fn is_foreign(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let stem = name.strip_suffix(".go").or(name.strip_suffix(".s")).unwrap_or_default();
    let suffix = stem.strip_suffix("_amd64").unwrap_or(stem).rsplit_once('_');
    suffix.is_some_and(|(_, suffix)| FOREIGN.split(' ').any(|foreign| foreign == suffix))
}

/// The quoted texts up to the end of the imports.
pub(super) fn imports(text: &[u8]) -> Vec<String> {
    let last = memmem::find_iter(text, "\nimport").last().unwrap_or(0);
    let ends = ["\nfunc ", "\nvar ", "\ntype ", "\nconst "]
        .map(|start| memmem::find(&text[last..], start.as_bytes()));
    let end = ends.into_iter().flatten().min().map_or(text.len(), |end| last + end);
    let head = String::from_utf8_lossy(&text[..end]);
    let quoted = head
        .lines()
        .filter(|line| !line.starts_with("//"))
        .filter_map(|line| line.split(" // import ").next())
        .flat_map(|line| line.split(['"', '`']).skip(1));
    quoted.filter(|path| suture_builder::go::modules::is_path(path)).map(str::to_owned).collect()
}

/// The names that the differing declarations of two files declare, each with a digest of its edit.
/// A variable also stands for `init`.
pub(super) fn changed_declarations(old: &str, new: &str) -> BTreeMap<String, u64> {
    let mut edits = BTreeMap::<_, DefaultHasher>::new();
    for lines in declarations(old).symmetric_difference(&declarations(new)) {
        let mut digest = DefaultHasher::new();
        lines.hash(&mut digest);
        for name in declared(lines).into_iter().chain(lines[0].starts_with("var ").then_some("init")) {
            // A group may declare thousands of names.
            digest.finish().hash(edits.entry(name.to_owned()).or_default());
        }
    }
    edits.into_iter().map(|(name, edit)| (name, edit.finish())).collect()
}

/// The names that one declaration declares.
pub(super) fn declared<'a>(lines: &[&'a str]) -> Vec<&'a str> {
    let (keyword, rest) = lines[0].split_once(' ').unwrap_or_default();
    let heads = match rest.strip_prefix('(') {
        Some(method) if keyword == "func" => vec![method.split_once(')').unwrap_or_default().1],
        Some(_) => lines[1..].iter().copied().filter(|line| !line.starts_with("\t\t")).collect(),
        None => vec![rest],
    };
    heads.into_iter().filter_map(|head| words(head).next()).collect()
}

/// The lines of each top-level declaration, without comments.
pub(super) fn declarations(text: &str) -> BTreeSet<Vec<&str>> {
    let mut all = Vec::<Vec<_>>::new();
    let code = text.lines().filter(|line| !line.is_empty() && !line.trim_start().starts_with("//"));
    for line in code.flat_map(|line| line.splitn(if line.starts_with('\t') { 1 } else { usize::MAX }, "; ")) {
        if ["func ", "type ", "var ", "const "].iter().any(|keyword| line.starts_with(keyword)) {
            all.push(vec![line]);
        } else if let Some(last) = all.last_mut() {
            last.push(line);
        }
    }
    all.into_iter().collect()
}

/// Whether a name occurs outside of comments and of the declarations of functions.
pub(super) fn uses(text: &str, name: &str) -> bool {
    memmem::find_iter(text.as_bytes(), name).any(|at| {
        let (before, after) = (text[..at].rsplit('\n').next().unwrap_or_default(), &text[at + name.len()..]);
        let is_comment = before.trim_start().starts_with("// ");
        let receiver = before.strip_prefix("func (").and_then(|rest| rest.strip_suffix(") "));
        let is_declared =
            before.ends_with("func ") || receiver.is_some_and(|receiver| !receiver.contains(')'));
        !(is_comment || is_declared || before.ends_with(is_in_word) || after.starts_with(is_in_word))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn imports_are_found_after_a_comment_with_code() {
        let text = "/*\nfunc Example()\n*/\npackage p // import \"own/p\"\nimport (\r\n\tx \"a/b\"\r\n)\nimport `c`\nvar d = \"e\"\n";
        assert_eq!(imports(text.as_bytes()), ["a/b", "c"]);
    }

    #[test]
    fn a_comment_changes_no_declaration() {
        let text = |value| {
            format!(
                "package p; func A() {{}}\n// {value}\nfunc (t *T) B() {{\n\t{value}\n}}\nvar (\n\tc = {value}\n)\n"
            )
        };
        assert_eq!(
            changed_declarations(&text(1), &text(2)).into_keys().collect::<Vec<_>>(),
            ["B", "c", "init"]
        );
    }

    #[test]
    fn a_declaration_is_no_use() {
        assert!(!uses("// New makes one.\nfunc New() {}\nfunc (t T) New() { Newer(); äNew() }", "New"));
        for text in
            ["func f() { lib.New() }", "var f = New", "//go:linkname f lib.New", "func (t T) f() { New() }"]
        {
            assert!(uses(text, "New"), "{text}");
        }
    }

    #[test]
    fn only_a_suffix_makes_a_file_foreign() {
        let names = [
            "a_windows.go",
            "a_darwin_amd64.s",
            "a_linux_arm.go",
            "windows.go",
            "a_linux_amd64.go",
            "a_js.html",
        ];
        assert_eq!(names.map(|name| is_foreign(Path::new(name))), [true, true, true, false, false, false]);
    }
}
