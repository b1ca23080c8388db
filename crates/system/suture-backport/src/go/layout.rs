//! Finds in the source a change of layout that the comparison would refuse, which saves the build.
//!
//! Most upgrades over several releases have one. What this misses is still refused after the build.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use memchr::memmem;
use suture_text::page::listed;

use super::candidate::{Candidate, FileChange, Method};
use super::outline::{Declaration, Outline, is_exported};
use super::source::{declarations, words};
use super::trees::{Trees, Versions};
use suture_builder::go::files::{go_files, is_go};

/// Why a candidate can't go live in this `program`. Only a recipe can give values to new fields.
pub(super) fn obstacle(candidate: &Candidate, trees: &mut Trees<'_>, program: &[u8]) -> Option<String> {
    let files = candidate.files.iter().filter(|_| candidate.method != Method::Recipe);
    files.filter(|file| is_go(&file.path)).find_map(|file| in_file(file, candidate, trees, program))
}

/// Whether code that the program may call changes a field of an existing object. Any other new field may become a constant.
fn is_assigned(field: &str, [old, new]: &[String; 2]) -> bool {
    let (selector, [old, new]) = (format!(".{field}"), [old, new].map(|text| Outline::of(text)));
    let is_new_api =
        |one: &Declaration<'_>| old.get(one).is_none() && one.names.iter().all(|name| is_exported(name));
    let is_constant = |value: &str| {
        let mut constants = new.declarations.iter().filter(|one| one.head.starts_with("const "));
        value.starts_with(|first: char| first.is_ascii_digit() || first == '"')
            || ["true", "false", "nil"].contains(&value)
            || constants.any(|one| one.names.contains(&value))
    };
    new.unlike(&old).filter(|one| !is_new_api(one)).any(|one| {
        let signs = [" = ", " += ", " |= ", "++", "[", "."];
        let keyed = one.text.split(&format!("{field}:")).skip(1).collect::<Vec<_>>();
        one.text.split(&selector).skip(1).any(|rest| signs.iter().any(|sign| rest.starts_with(sign)))
            || keyed
                .iter()
                .filter_map(|rest| rest.split([',', '}']).next())
                .any(|value| !is_constant(value.trim()))
    })
}

fn in_file(
    file: &FileChange,
    candidate: &Candidate,
    trees: &mut Trees<'_>,
    program: &[u8],
) -> Option<String> {
    let fixed = file.localised(file.new.as_deref());
    let [running, old, new] = [file.running.as_deref(), file.old.as_deref(), fixed.as_deref()]
        .map(|side| str::from_utf8(side?).ok());
    let package = running?.lines().find_map(|line| words(line.strip_prefix("package ")?).next())?;
    let [running, old, new] = [running?, old?, new?].map(structs);
    let has = |text: &[u8]| memmem::find(program, text).is_some();
    new.iter().find_map(|(name, fields)| {
        let (before, live) =
            (old.get(name).filter(|before| before.len() < fields.len())?, running.get(name)?);
        let siblings = candidate.files.iter().filter(|other| other.owner == file.owner && is_go(&other.path));
        let siblings: Vec<_> = siblings.map(FileChange::texts).collect();
        let mut added = &(fields - before) - live;
        added.retain(|field| siblings.iter().any(|texts| is_assigned(field, texts)));
        let added: Vec<_> = added.iter().map(|field| format!("`{field}`")).collect();
        // The runtime has the name of each type that is allocated, after its length.
        let descriptor = format!("*{package}.{name}");
        let descriptor = [&[u8::try_from(descriptor.len()).ok()?], descriptor.as_bytes()].concat();
        let is_linked = || has(&descriptor) && has(format!("\0{}.", file.package).as_bytes());
        let directory = trees.tree(&file.owner.0, &Versions::new()).ok()?.join(&file.owner.1);
        let mut texts = go_files(&directory).flat_map(fs::read_to_string);
        let is_kept = name.starts_with(char::is_uppercase) || texts.any(|text| stores(&text, name));
        (is_kept && !added.is_empty() && is_linked()).then(|| {
            format!(
                "`{}.{name}`: the fix adds {}, which existing objects lack",
                file.package,
                listed(&added, 4)
            )
        })
    })
}

/// The fields of each struct. A file with a constraint may not be built, so it has none.
fn structs(text: &str) -> BTreeMap<&str, BTreeSet<&str>> {
    let mut all = BTreeMap::new();
    if text.contains("//go:build") || text.contains("// +build") {
        return all;
    }
    for declaration in text.split("\ntype ").skip(1) {
        let Some((name, rest)) = declaration.split_once(' ') else { continue };
        let body = rest.strip_prefix("struct {\n").filter(|body| !body.starts_with('}'));
        if let Some((body, _)) =
            body.and_then(|body| body.split_once("\n}")).filter(|(body, _)| !body.contains("/*"))
        {
            let lines = body.lines().filter_map(|line| line.strip_prefix('\t'));
            all.insert(
                name,
                lines.filter(|line| line.starts_with(char::is_alphabetic)).flat_map(names).collect(),
            );
        }
    }
    all
}

/// The names in a line such as `a, b int`.
fn names(line: &str) -> impl Iterator<Item = &str> {
    let count = line.split_whitespace().take_while(|word| word.ends_with(',')).count() + 1;
    line.split_whitespace().take(count).map(|word| word.trim_end_matches(','))
}

/// Whether a variable or another type mentions a type. A private one that only functions use may change its fields.
fn stores(text: &str, name: &str) -> bool {
    let mentions = |line: &&str| {
        let code = line.split(['/', '"', '`']).next().unwrap_or_default();
        !code.starts_with("\t\t") && words(code).skip(1).any(|word| word == name)
    };
    text.contains(name)
        && declarations(text).iter().any(|lines| match lines[0].split_once(' ') {
            Some(("var", rest)) => mentions(&rest),
            Some(("type", rest)) => rest.ends_with("struct {") && lines[1..].iter().any(mentions),
            _ => false,
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "package p\ntype conn struct {\n\t// parser\n\ta, b func(c, d int)\n\tparser *peer // parser\n}\n\
                        type parser struct {\n}\nfunc f() {\n\tvar p parser\n}\nvar all []conn\n";

    #[test]
    fn only_fields_are_read() {
        assert_eq!(structs(TEXT), [("conn", ["a", "b", "parser"].into())].into());
        assert!(structs(&format!("//go:build plan9\n{TEXT}")).is_empty());
    }

    #[test]
    fn a_new_setter_assigns_nothing() {
        let assigns = |code: &str| is_assigned("n", &["func (t *T) Use() {}\n".to_owned(), code.to_owned()]);
        assert!(assigns("func (t *T) Use() { t.n++ }\n") && assigns("func reset(t *T) { t.n = 0 }\n"));
        assert!(
            assigns("func f(v int) { _ = T{n: v} }\n") && !assigns("const v = 1\nfunc f() { _ = T{n: v} }\n")
        );
        assert!(!assigns("func (t *T) Use() { t.name = t.n }\nfunc (t *T) Set() { t.n = 1 }\n"));
    }

    #[test]
    fn a_type_of_local_variables_is_not_stored() {
        assert_eq!(["conn", "peer", "parser"].map(|name| stores(TEXT, name)), [true, true, false]);
    }
}
