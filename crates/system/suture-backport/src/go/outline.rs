//! Splits a formatted Go file into its declarations without losing any text, and follows the names that they use.
//!
//! Declarations are matched by their names alone, so each search errs towards too many.

use std::collections::{BTreeMap, BTreeSet};

use super::code::Key;
use super::source::{declared, opaque_length, words};

const KEYWORDS: [&str; 4] = ["func ", "type ", "var ", "const "];

/// A top-level declaration, with the comment above it.
#[derive(Debug, Clone)]
pub(super) struct Declaration<'a> {
    /// The same in each version of its file.
    pub(super) key: (String, usize),
    pub(super) names: Vec<&'a str>,
    pub(super) text: &'a str,
    /// Its first line of code.
    pub(super) head: &'a str,
}

pub(super) struct Outline<'a> {
    /// The constraints, the package clause and the imports.
    pub(super) preamble: &'a str,
    pub(super) declarations: Vec<Declaration<'a>>,
}

impl<'a> Outline<'a> {
    pub(super) fn of(text: &'a str) -> Self {
        let (mut starts, mut comment, mut at) = (Vec::new(), None, 0);
        for line in text.split_inclusive('\n') {
            if KEYWORDS.iter().any(|keyword| line.starts_with(keyword)) {
                starts.push((comment.unwrap_or(at), at));
            }
            comment = comment.or(Some(at)).filter(|_| line.starts_with("//"));
            at += line.len();
        }
        let ends = starts.iter().skip(1).map(|(start, _)| *start).chain([text.len()]);
        let mut counts = BTreeMap::<String, usize>::new();
        let declaration = |(&(start, code), end): (&(usize, usize), usize)| {
            let lines: Vec<_> = text[code..end].lines().filter(|line| !is_comment(line)).collect();
            let (names, head) = (declared(&lines), lines[0]);
            let receiver = head.strip_prefix("func (").and_then(|rest| rest.split([')', '[']).next());
            let owner = receiver.and_then(|receiver| words(receiver).last()).unwrap_or_default();
            let key = format!("{owner}.{}", names.first().copied().unwrap_or_default());
            let count = counts.entry(key.clone()).or_default();
            *count += 1;
            Declaration { key: (key, *count), names, text: &text[start..end], head }
        };
        let declarations = starts.iter().zip(ends).map(declaration).collect();
        Self { preamble: &text[..starts.first().map_or(text.len(), |(start, _)| *start)], declarations }
    }

    pub(super) fn constraints(&self) -> impl Iterator<Item = &'a str> {
        self.preamble.lines().filter(|line| line.starts_with("//go:"))
    }

    pub(super) fn get(&self, like: &Declaration<'_>) -> Option<&Declaration<'a>> {
        self.declarations.iter().find(|own| own.key == like.key)
    }

    /// Its declarations that the other version lacks, or has with other code.
    pub(super) fn unlike<'o>(&'o self, other: &'o Outline<'_>) -> impl Iterator<Item = &'o Declaration<'a>> {
        self.declarations.iter().filter(|own| other.get(own).is_none_or(|other| !own.is_like(other)))
    }
}

impl Declaration<'_> {
    pub(super) fn is_function(&self) -> bool {
        self.head.starts_with("func ")
    }

    /// The type of a method, or nothing.
    pub(super) fn receiver(&self) -> &str {
        self.key.0.split('.').next().unwrap_or_default()
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = Key> {
        self.names.iter().map(|name| Key { name: (*name).to_owned(), receiver: self.receiver().to_owned() })
    }

    pub(super) fn is_exported_method(&self) -> bool {
        !self.receiver().is_empty() && self.names.iter().any(|name| is_exported(name))
    }

    pub(super) fn is_among(&self, names: &BTreeSet<String>) -> bool {
        self.names.iter().any(|name| names.contains(*name))
    }

    pub(super) fn is_like(&self, other: &Declaration<'_>) -> bool {
        self.text == other.text || uncommented(self.text).trim_end() == uncommented(other.text).trim_end()
    }

    /// The names in its code.
    pub(super) fn uses(&self) -> BTreeSet<String> {
        words(&bare(self.text)).filter(|word| *word != "_").map(str::to_owned).collect()
    }
}

pub(super) fn is_exported(name: &str) -> bool {
    name.starts_with(char::is_uppercase)
}

/// A directive for the compiler is no comment.
fn is_comment(line: &str) -> bool {
    line.trim_start().starts_with("//") && !line.starts_with("//go:") && !line.starts_with("//export ")
}

/// The text without the lines that are only a comment.
pub(super) fn uncommented(text: &str) -> String {
    // Such a line may be a part of a raw string.
    let has_long_string = text.lines().any(|line| !is_comment(line) && line.matches('`').count() % 2 == 1);
    text.split_inclusive('\n').filter(|line| has_long_string || !is_comment(line)).collect()
}

/// The text without comments and literals.
pub(super) fn bare(mut text: &str) -> String {
    let mut code = String::new();
    while let Some(at) = text.find(['/', '"', '`', '\'']) {
        code.extend([&text[..at], " "]);
        text = &text[at + opaque_length(&text[at..]).max(1)..];
    }
    code + text
}

/// These names, and those that the declarations with these names use, directly or not.
pub(super) fn reached<'d>(
    mut names: BTreeSet<String>,
    through: impl IntoIterator<Item = &'d Declaration<'d>>,
) -> BTreeSet<String> {
    let mut rest: Vec<_> = through.into_iter().collect();
    loop {
        let found: Vec<_> = rest.extract_if(.., |one| one.is_among(&names)).collect();
        if found.is_empty() {
            return names;
        }
        names.extend(found.into_iter().flat_map(Declaration::uses));
    }
}

/// The names of the `changed` declarations that have one of these names, use such a declaration, or are used by one.
pub(super) fn connected(names: &BTreeSet<String>, changed: &[&Declaration<'_>]) -> BTreeSet<String> {
    let (mut kept, mut wanted) = (BTreeSet::new(), names.clone());
    let mut rest: Vec<_> = changed.iter().map(|one| (one, one.uses())).collect();
    loop {
        let is_next = |(one, uses): &mut (&&Declaration<'_>, BTreeSet<String>)| {
            one.is_among(&wanted) || !uses.is_disjoint(&kept)
        };
        let found: Vec<_> = rest.extract_if(.., is_next).collect();
        if found.is_empty() {
            return kept;
        }
        for (one, uses) in found {
            kept.extend(one.names.iter().map(|name| (*name).to_owned()));
            wanted.extend(uses);
        }
    }
}

/// The new file with the old version of each declaration that is not taken.
pub(super) fn select(
    old: &Outline<'_>,
    new: &Outline<'_>,
    is_taken: &dyn Fn(&Declaration<'_>) -> bool,
) -> String {
    let chosen = new.declarations.iter().filter_map(|own| match old.get(own) {
        Some(before) if own.is_like(before) => Some(before),
        before => Some(own).filter(|own| is_taken(own)).or(before),
    });
    let left = old.declarations.iter().filter(|own| new.get(own).is_none() && !is_taken(own));
    [new.preamble].into_iter().chain(chosen.chain(left).map(|own| own.text)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(text: &str) -> BTreeSet<String> {
        words(text).map(str::to_owned).collect()
    }

    #[test]
    fn a_method_is_known_by_its_receiver() {
        let text = "package p\n\n// A.\nfunc (a *A[T]) f() {}\nfunc (B) f() {}\nvar (\n\t// c\n\td = 1\n)\n";
        let outline = Outline::of(text);
        let keys: Vec<_> = outline.declarations.iter().map(|own| own.key.0.as_str()).collect();
        assert_eq!((outline.preamble, keys), ("package p\n\n", vec!["A.f", "B.f", ".d"]));
        assert_eq!(select(&outline, &outline, &|_| false), text);
    }

    #[test]
    fn literals_and_comments_use_no_name() {
        assert_eq!(names(&bare("a(\"b\\\"c\", '\"', `d`) / e // f\n/* g */ h")), names("a e h"));
    }

    #[test]
    fn a_change_brings_its_changed_callers_and_callees() {
        let changed = Outline::of("func a() { b() }\nfunc b() { c() }\nfunc c() {}\nfunc d() { e() }\n");
        let changed: Vec<_> = changed.declarations.iter().collect();
        assert_eq!(connected(&names("b e"), &changed), names("a b c"));
    }

    #[test]
    fn only_the_taken_declarations_change() {
        let [old, new] = [
            "func a() { 1 }\nfunc b() { 1 }\nfunc c() {}\n",
            "func a() { 2 }\nfunc b() { 2 }\nfunc d() {}\n",
        ]
        .map(Outline::of);
        let taken = |wanted| select(&old, &new, &|own| own.is_among(&names(wanted)));
        assert_eq!(taken("a d"), "func a() { 2 }\nfunc b() { 1 }\nfunc d() {}\nfunc c() {}\n");
        assert_eq!(taken("c"), "func a() { 1 }\nfunc b() { 1 }\n");
    }
}
