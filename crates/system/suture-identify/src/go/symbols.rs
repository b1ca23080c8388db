//! The functions that a Go program links. The runtime's table (`pclntab`) survives stripping, and names inlined functions too.

use std::collections::BTreeSet;

use suture_elf::runtime::GoBuildInfo;
use suture_fleet_api::software::{Linked, LinkedNames};

use super::super::elf::Elf;
use super::word;

/// How `runtime.pcHeader` begins on x86-64 and on aarch64, after the byte that tells its version.
const MAGICS: [&[u8]; 2] = [b"\xff\xff\xff\0\0\x01\x08", b"\xff\xff\xff\0\0\x04\x08"];
const HEADER_LEN: u64 = 72;
/// A program with more names, or with a longer one, is not analysed. A method has two, and Vault about a million.
const NAMES_MAX: usize = 4_000_000;
const NAME_LEN_MAX: usize = 2000;

/// `None` unless the names are known to be complete.
pub(super) fn linked(elf: &Elf<'_>, info: &GoBuildInfo<'_>) -> Option<Linked> {
    let main = info.package()?;
    let [functions, files] = tables(elf)?;
    // Code keeps the import paths of the module that a fork replaces.
    let forks =
        info.module_versions().into_iter().filter_map(|(module, fork)| Some((module.path, fork?.path)));
    let aliases: Vec<_> = forks.filter(|(module, fork)| module != fork).chain([("main", main)]).collect();
    let mut all = LinkedNames::default();
    for name in functions.split('\0') {
        for (package, symbol) in symbols(name)? {
            for (from, to) in &aliases {
                let rest = package.strip_prefix(from).filter(|rest| rest.is_empty() || rest.starts_with('/'));
                if let Some(rest) = rest {
                    all.add(&format!("{to:.NAME_LEN_MAX$}{rest}"), &symbol);
                }
            }
            all.add(&package, &symbol);
            (all.count() < NAMES_MAX).then_some(())?;
        }
    }
    // A package may be present only as a closure that is named after another package.
    let directories: BTreeSet<_> =
        files.split('\0').filter_map(|file| Some(file.rsplit_once('/')?.0)).collect();
    for directory in directories {
        (all.count() < NAMES_MAX && directory.len() < NAME_LEN_MAX).then_some(())?;
        for package in import_paths(directory) {
            all.add(&package, "");
        }
    }
    for (module, fork) in info.module_versions() {
        // A list of files may be any package of the module that it was built in.
        if main == "command-line-arguments" && module.version == "(devel)" {
            all.add_unknown(module.path);
        }
        all.add_module(module.path);
        all.add_module(fork.unwrap_or(module).path);
    }
    Some(all.finish(info.setting("GOOS").unwrap_or("linux"), info.setting("GOARCH").unwrap_or("amd64")))
}

/// The names of functions and of source files.
fn tables(elf: &Elf<'_>) -> Option<[String; 2]> {
    const MERGED: &str = ".data.rel.ro";
    if let Some(start) = elf.offset(".gopclntab").or_else(|| elf.offset(".data.rel.ro.gopclntab")) {
        return tables_at(elf, start);
    }
    // An external linker merges the table of position-independent code into another section.
    let (section, mut starts) = (elf.offset(MERGED)?, Vec::new());
    elf.search(MERGED, &MAGICS, |found| {
        starts.extend((section + found.offset).checked_sub(1).filter(|_| starts.len() < 2));
    })?;
    let [start] = starts[..] else { return None };
    tables_at(elf, start)
}

fn tables_at(elf: &Elf<'_>, start: u64) -> Option<[String; 2]> {
    let header = elf
        .read(start, HEADER_LEN)
        .filter(|header| MAGICS.iter().any(|magic| header[1..].starts_with(magic)))?;
    let first = match header[0] {
        // Go 1.16, and Go 1.18 or 1.20 and later.
        0xfa => 3,
        0xf0 | 0xf1 => 4,
        _ => return None,
    };
    let table = |index| {
        let (from, to) = (word(&header, index)?, word(&header, index + 1)?);
        String::from_utf8(elf.read(start.checked_add(from)?, to.checked_sub(from)?)?).ok()
    };
    let functions = table(first)?;
    let count = memchr::memchr_iter(0, functions.as_bytes()).count() as u64;
    (count >= word(&header, 1)? && functions.contains("runtime.main\0"))
        .then_some([functions, table(first + 2)?])
}

/// The packages and symbols that the linker's name of a function stands for. `None` if it isn't understood.
fn symbols(name: &str) -> Option<Vec<(String, String)>> {
    if ["type:", "type..", "go:", "go.(", "go.struct ", "go.shape."]
        .iter()
        .any(|start| name.starts_with(start))
    {
        return Some(Vec::new());
    }
    let name = without_type_arguments(name).filter(|name| name.len() < NAME_LEN_MAX)?;
    let last = name.split('(').next()?.rfind('/').unwrap_or(0);
    let Some(dot) = name[last..].find('.').map(|at| last + at) else { return Some(Vec::new()) };
    let package = percent_encoding::percent_decode_str(&name[..dot]).decode_utf8_lossy();
    let rest = &name[dot + 1..];
    // Method values end in `-fm`, and the bodies of loops in `-range1`.
    let words: Vec<_> =
        rest.split('.').filter_map(|word| word.trim_matches(['(', '*', ')']).split('-').next()).collect();
    let is_closure = |word: &str| {
        let kind = word.trim_end_matches(|letter: char| letter.is_ascii_digit());
        kind != word && ["", "func", "gowrap", "deferwrap"].contains(&kind)
    };
    let has_closure = words.iter().any(|word| is_closure(word)) || rest.contains("-range");
    let mut all = Vec::new();
    for (index, word) in words.iter().enumerate() {
        // The closure of an inlined function is named `caller.callee.func1`, without the package of the callee.
        let is_inlined = has_closure && index > usize::from(rest.starts_with('(')) && !is_closure(word);
        if index == 0 || is_inlined {
            let method =
                words.get(index + 1).filter(|next| !is_closure(next)).map(|next| format!("{word}.{next}"));
            let package = if is_inlined { "" } else { &package };
            all.extend(
                method.into_iter().chain([(*word).to_owned()]).map(|symbol| (package.to_owned(), symbol)),
            );
        }
    }
    Some(all)
}

fn without_type_arguments(name: &str) -> Option<String> {
    if !name.contains('[') {
        return Some(name.to_owned());
    }
    let (mut plain, mut depth, mut is_quoted, mut letters) = (String::new(), 0_usize, false, name.chars());
    while let Some(letter) = letters.next() {
        match letter {
            // The tag of a struct's field may hold anything.
            '"' => is_quoted = !is_quoted,
            '\\' => _ = letters.next(),
            '[' if !is_quoted => depth += 1,
            ']' if !is_quoted => depth = depth.checked_sub(1)?,
            _ if depth == 0 => plain.push(letter),
            _ => {}
        }
    }
    (depth == 0).then_some(plain)
}

/// The import paths that a source directory may have.
fn import_paths(directory: &str) -> Vec<String> {
    // The module cache adds the version, and writes `A` as `!a`.
    let (mut path, mut letters) = (String::new(), directory.chars());
    while let Some(letter) = letters.next() {
        path.extend(match letter {
            '!' => letters.next().map(|letter| letter.to_ascii_uppercase()),
            '@' => letters.find(|letter| *letter == '/'),
            _ => Some(letter),
        });
    }
    let starts = [0].into_iter().chain(path.match_indices('/').map(|(at, _)| at + 1));
    let is_start = |at: &usize| {
        *at == 0
            || path[..*at].ends_with("/src/")
            || path[*at..].split('/').next().is_some_and(|host| host.contains('.'))
    };
    starts.filter(is_start).map(|at| path[at..].to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::super::super::elf::tests::file;
    use super::*;

    fn read(section: &str, functions: &str) -> Option<Linked> {
        let files = "/go/pkg/mod/x.org/!big@v1.0.0/web/a.go\0";
        let end = 72 + functions.len();
        let words = [1, 1, 0, 72, end, end, end + files.len(), 0].map(usize::to_le_bytes);
        let file = file(&[(
            section,
            &[b"\xf1", MAGICS[0], words.as_flattened(), functions.as_bytes(), files.as_bytes()].concat(),
        )]);
        let modules = "path\tx.org/app/cmd\ndep\tx.org/a\tv1.0.0\n=>\tx.org/fork\tv1.0.0\n";
        linked(&Elf::parse(&file, file.len() as u64)?, &GoBuildInfo { version: "go1.22", modules })
    }

    #[test]
    fn the_names_of_the_linker_become_those_of_advisories() {
        for (name, package, symbol) in [
            ("archive/tar.(*Reader).Next", "archive/tar", "Reader.Next"),
            ("time.Time.Add-fm", "time", "Time.Add"),
            ("x.org/a.Parse.func1.2", "x.org/a", "Parse"),
            ("x.org/a/b.Parse", "x.org/fork/b", "Parse"),
            (r#"x.org/a.(*Set[go.shape.struct { y.org/b.f []int "\"]" }]).Add"#, "x.org/a", "Set.Add"),
            ("gopkg.in/yaml%2ev3.Unmarshal", "gopkg.in/yaml.v3", "Unmarshal"),
            ("main.serve", "x.org/app/cmd", "serve"),
            ("main.main.Handler.func1", "x.org/Big/web", "Handler"),
        ] {
            for section in [".gopclntab", ".data.rel.ro"] {
                let linked = read(section, &format!("runtime.main\0{name}\0")).unwrap();
                assert!(linked.has_package(package) && linked.has_symbol(package, symbol), "{name}");
                assert!(
                    !linked.has_symbol(package, "Absent") && !linked.has_symbol("absent", symbol),
                    "{name}"
                );
            }
        }
    }

    /// Only another toolchain changes that copy, so its advisories name `stdlib`.
    #[test]
    fn the_copy_of_a_package_in_the_standard_library_is_not_of_its_module() {
        let linked = read(".gopclntab", "runtime.main\0vendor/golang.org/x/net/idna.ToASCII\0").unwrap();
        assert!(!linked.has_symbol("golang.org/x/net/idna", "ToASCII"));
    }

    #[test]
    fn a_module_without_any_name_may_be_folded_into_its_callers() {
        for (name, is_folded) in [("x.org/ab.F", true), ("x.org/a.F", false), ("x.org/a/b.F", false)] {
            let linked = read(".gopclntab", &format!("runtime.main\0{name}\0")).unwrap();
            assert_eq!(
                ["x.org/a", "x.org/fork"].map(|module| linked.has_folded(module)),
                [is_folded; 2],
                "{name}"
            );
        }
    }

    #[test]
    fn a_program_as_large_as_vault_is_analysed() {
        let functions = "runtime.main\0".to_owned() + &"a.T.F\0".repeat(550_000);
        assert!(!read(".gopclntab", &functions).unwrap().has_package("absent"));
    }

    #[test]
    fn a_table_that_is_not_understood_excludes_nothing() {
        assert_eq!(read(".gopclntab", "main.main\0"), None);
        assert_eq!(read(".gopclntab", "runtime.main\0a.F[int\0"), None);
    }
}
