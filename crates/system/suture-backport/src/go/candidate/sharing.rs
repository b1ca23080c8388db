//! Splits a release that fixes several vulnerabilities, so that a fix which can't go live doesn't hold back the others.
//!
//! An advisory may omit a part of its fix, so being unnamed is no reason to leave a change out. A port loses only the
//! functions that *another* advisory names, and only if no code that stays in the port leads to them or is used by them.

use std::collections::{BTreeMap, BTreeSet};

use suture_advisory::incoming::FixLocation;

use super::super::outline::{Declaration, Outline, bare, is_exported, reached};
use super::super::source::words;
use super::{Candidate, FileChange, Method};
use suture_builder::go::files::is_go;

/// A declaration that the release adds, removes or changes.
struct Edit<'a> {
    file: usize,
    package: &'a str,
    declaration: &'a Declaration<'a>,
    /// The names by which other code depends on the edit.
    names: BTreeSet<String>,
    uses: BTreeSet<String>,
    /// Whether it has no effect unless other code uses one of those names.
    is_passive: bool,
}

impl<'a> Edit<'a> {
    fn all(file: usize, package: &'a str, [old, new]: &'a [Outline<'a>; 2]) -> impl Iterator<Item = Self> {
        let removed = old.declarations.iter().filter(|one| new.get(one).is_none());
        new.unlike(old).chain(removed).map(move |declaration| {
            let sides = [old.get(declaration), new.get(declaration)];
            let fields = sides[0].zip(sides[1]).and_then(|(before, after)| added_fields(before, after));
            // A new method may make its type implement an interface, and startup code runs without a caller.
            let is_implicit = declaration.is_exported_method()
                || declaration.names.iter().any(|name| ["init", "_"].contains(name));
            Self {
                file,
                package,
                declaration,
                uses: sides.into_iter().flatten().flat_map(references).collect(),
                is_passive: fields.is_some() || sides.iter().any(Option::is_none) && !is_implicit,
                names: fields
                    .unwrap_or_else(|| declaration.names.iter().map(|name| (*name).to_owned()).collect()),
            }
        })
    }

    fn is_named_by(&self, fix: &FixLocation) -> bool {
        let receiver = self.declaration.receiver();
        fix.packages.contains(self.package)
            && self.declaration.is_function()
            && self.declaration.is_among(&fix.functions)
            && (receiver.is_empty() || fix.receivers.contains(receiver))
    }

    fn is_among(&self, names: &BTreeSet<String>, package: &str) -> bool {
        self.names.intersection(names).any(|name| package == self.package || is_exported(name))
    }
}

/// The name in the head of a method doesn't refer to its namesakes.
fn references(one: &Declaration<'_>) -> BTreeSet<String> {
    let (code, mut all) = (bare(one.text), one.uses());
    all.retain(|name| {
        !one.names.contains(&name.as_str()) || words(&code).filter(|word| word == name).count() > 1
    });
    all
}

/// The new fields of a struct, if they have no tags and nothing else of it changes.
pub(super) fn added_fields(before: &Declaration<'_>, after: &Declaration<'_>) -> Option<BTreeSet<String>> {
    let [old, new] = [before, after].map(|side| {
        let lines = side.text.lines().filter_map(|line| line.split("//").next());
        let lines = lines.map(|line| line.split_whitespace().map(str::to_owned).collect::<Vec<_>>());
        lines.filter(|words| !words.is_empty()).collect::<BTreeSet<_>>()
    });
    let field = |words: &Vec<String>| {
        let is_plain =
            words.len() > 1 && !words[0].ends_with(',') && !words[words.len() - 1].ends_with(['`', '"']);
        is_plain.then(|| words[0].clone())
    };
    let is_struct = after.head.starts_with("type ") && after.head.ends_with("struct {");
    (is_struct && old.is_subset(&new)).then(|| new.difference(&old).map(field).collect())?
}

/// The edits that belong to the `others` alone. `sources` has the fixed files of each package.
fn foreign<'a>(
    edits: Vec<Edit<'a>>,
    sources: &BTreeMap<&str, Vec<Outline<'_>>>,
    fix: &FixLocation,
    others: &[&FixLocation],
) -> Vec<Edit<'a>> {
    // Go's advisories name the changed functions and their exported callers. Any other list doesn't locate its fix.
    let is_located = |fix: &FixLocation| {
        let named: BTreeSet<_> =
            edits.iter().filter(|edit| edit.is_named_by(fix)).flat_map(|edit| &edit.names).collect();
        !named.is_empty() && fix.functions.iter().all(|name| is_exported(name) || named.contains(name))
    };
    let others: Vec<_> = others.iter().filter(|other| is_located(fix) && is_located(other)).collect();
    let (mut left, mut kept): (Vec<_>, Vec<_>) = edits
        .into_iter()
        .partition(|edit| !edit.is_named_by(fix) && others.iter().any(|other| edit.is_named_by(other)));
    while let Some(helper) = kept.iter().position(|edit| {
        edit.is_passive
            && !edit.is_named_by(fix)
            && left.iter().any(|user| edit.is_among(&user.uses, user.package))
    }) {
        left.push(kept.swap_remove(helper));
    }
    while let Some(edit) = kept.pop().filter(|_| !left.is_empty()) {
        let files = sources.get(edit.package).into_iter().flatten();
        // By their names, methods such as `Close` would lead to the whole package.
        let code = files
            .flat_map(|file| &file.declarations)
            .filter(|one| !one.head.starts_with("type ") && !one.is_exported_method());
        let used = reached(edit.uses.clone(), code);
        kept.extend(left.extract_if(.., |other| {
            other.is_among(&used, edit.package) || edit.is_among(&other.uses, other.package)
        }));
    }
    left
}

impl Candidate {
    /// This one without the fixes of `others`, which have the same release. `None` if none of them can be left out.
    pub(super) fn without(&self, others: &[&FixLocation], fix: &FixLocation) -> Option<Self> {
        others.iter().find(|other| other.functions != fix.functions).filter(|_| !fix.functions.is_empty())?;
        let files =
            || self.files.iter().enumerate().filter(|(_, file)| is_go(&file.path) && file.old != file.new);
        let texts: Vec<_> = files().map(|(_, file)| file.texts()).collect();
        let outlines = super::standard::outlines(&texts);
        let edits =
            files().zip(&outlines).flat_map(|((at, file), sides)| Edit::all(at, &file.package, sides));
        let packages: BTreeMap<_, &FileChange> =
            files().map(|(_, file)| (file.package.as_str(), file)).collect();
        let sources: Vec<_> = packages.into_iter().map(|(name, file)| (name, file.package())).collect();
        let sources = sources
            .iter()
            .map(|(name, texts)| (*name, texts.iter().map(|text| Outline::of(text)).collect()))
            .collect();
        let left = foreign(edits.collect(), &sources, fix, others);
        left.first()?;
        let mut narrow = Self { method: Method::Backport, ..self.clone() };
        for at in left.iter().map(|edit| edit.file).collect::<BTreeSet<_>>().into_iter().rev() {
            let file = &mut narrow.files[at];
            file.select(&|one| !left.iter().any(|edit| edit.file == at && edit.declaration.key == one.key));
            if file.declarations.is_empty() {
                narrow.files.remove(at);
            }
        }
        Some(narrow)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The declarations that the fix of the functions `own` loses to that of `other`. Only the new text has what is in brackets.
    fn left_out(text: &str, [own, other]: [&str; 2]) -> String {
        let text = text.replace("; ", "\n");
        let texts = [text.split(['[', ']']).step_by(2).collect(), text.replace(['[', ']'], "")];
        let sides = texts.each_ref().map(|text: &String| Outline::of(text));
        let [own, other] = [own, other].map(|names| FixLocation {
            packages: ["p".to_owned()].into(),
            functions: names.split(' ').map(str::to_owned).collect(),
            ..FixLocation::default()
        });
        let sources = [("p", vec![Outline::of(&texts[1])])].into();
        let left = foreign(Edit::all(0, "p", &sides).collect(), &sources, &own, &[&other]);
        Vec::from_iter(left.iter().map(|edit| edit.declaration.names[0]).collect::<BTreeSet<_>>()).join(" ")
    }

    #[test]
    fn another_fix_leaves_with_its_helpers_and_fields() {
        let text = "type T struct {; \tn int; [\tseen bool; ]}; func a(t T) { [t.n] }; func b(t T) { [h(t)] }; [func h(t T) { t.seen }; ]";
        assert_eq!(left_out(text, ["a Open", "b Open"]), "T b h");
    }

    #[test]
    fn a_namesake_is_not_followed() {
        assert_eq!(left_out("func a() { [1] }; func (T) a() { b() }; func b() { [1] }", ["a", "b"]), "b");
    }

    #[test]
    fn a_change_that_no_advisory_names_stays() {
        assert_eq!(left_out("func a() { [1] }; func b() { c([1]) }; func d() { [1] }", ["a", "b"]), "b");
        assert_eq!(left_out("func a() { [1] }; func b() { [1] }; func d() { b([1]) }", ["a", "b"]), "");
    }

    #[test]
    fn another_fix_stays_if_they_depend_on_each_other() {
        for text in [
            "func a() { Via([1]) }; func Via() { b() }; func b() { [1] }",
            "func a() { table([1]) }; var table = b; func b() { [1] }",
            "func a() { [1] }; func b() { a([1]) }",
            "[var count int; ]func a() { [count] }; func b() { [count++] }",
            "type T struct {; [\tseen bool; ]}; func a(t T) { [t.seen] }; func b(t T) { [t.seen = true] }",
        ] {
            assert_eq!(left_out(text, ["a", "b"]), "", "{text}");
        }
    }

    #[test]
    fn an_advisory_that_names_an_unchanged_helper_locates_nothing() {
        let text = "func parse() {}; func a() { [1] }; func b() { [1] }";
        assert_eq!(
            [["a parse", "b"], ["a", "b parse"], ["Open", "b"]].map(|names| left_out(text, names)),
            [""; 3]
        );
    }
}
