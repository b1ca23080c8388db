//! Merges a change of a Go file into another version, whose imports and neighbouring lines differ.
//!
//! Each changed declaration is merged by itself. A line that both sides have edited remains a conflict.

use std::collections::BTreeSet;
use std::path::Path;

use super::super::outline::{Outline, bare, uncommented};
use super::super::source::words;
use crate::text::Merges;
use suture_builder::BuildError;
use suture_builder::changes::Content;
use suture_builder::go::files::is_go;
use suture_builder::patch;

/// Merges the change from the second file to the third into the first. `None` if they conflict.
pub(in super::super) fn merge(file: &Path, sides: [&Content; 3]) -> Result<Option<Content>, BuildError> {
    let plain = Merges::default().merge(sides)?;
    let texts =
        sides.map(|side| str::from_utf8(side.as_ref()?).ok().filter(|_| is_go(file) && sides[0] != sides[1]));
    let [Some(ours), Some(old), Some(new)] = texts else { return Ok(plain) };
    let plain = plain.flatten().map(|merged| String::from_utf8_lossy(&merged).into_owned());
    // The lines of a change may also fit into a similar function.
    let merged = match plain.filter(|merged| edited(ours, merged).is_subset(&edited(old, new))) {
        None => by_declarations([ours, old, new].map(Outline::of))?,
        merged => merged,
    };
    Ok(merged.map(|merged| Some(with_imports(&merged, [ours, old, new]).into_bytes().into())))
}

/// The functions that a change adds, edits or removes.
fn edited(before: &str, after: &str) -> BTreeSet<String> {
    let [old, new] = [before, after].map(Outline::of);
    old.unlike(&new)
        .chain(new.unlike(&old))
        .filter(|one| one.is_function())
        .map(|one| one.key.0.clone())
        .collect()
}

fn by_declarations([ours, old, new]: [Outline<'_>; 3]) -> Result<Option<String>, BuildError> {
    // The preamble of cgo is code.
    let has_c = new.preamble.contains("import \"C\"") && old.preamble != new.preamble;
    let is_lacking = |changed| old.get(changed).is_some() && ours.get(changed).is_none();
    if has_c || !old.constraints().eq(new.constraints()) || new.unlike(&old).any(is_lacking) {
        return Ok(None);
    }
    let mut merged = ours.preamble.to_owned();
    for own in &ours.declarations {
        match (old.get(own), new.get(own)) {
            (None, None) => merged += own.text,
            (_, Some(after)) if own.is_like(after) => merged += own.text,
            (Some(before), Some(after)) if before.is_like(after) => merged += own.text,
            (Some(before), None) if own.is_like(before) => {}
            (Some(before), Some(after)) => {
                let sides =
                    [own, before, after].map(|side| uncommented(side.text).trim_end().to_owned() + "\n\n");
                let Some(text) = by_lines(&sides)? else { return Ok(None) };
                merged += &text;
            }
            _ => return Ok(None),
        }
    }
    let added = new.declarations.iter().filter(|own| old.get(own).is_none() && ours.get(own).is_none());
    merged.extend(added.flat_map(|own| ["\n", own.text]));
    Ok(Some(merged))
}

/// Lines that only the running version has edited get that form on all sides, so that the fix may touch or move them.
fn by_lines(sides: &[String; 3]) -> Result<Option<String>, BuildError> {
    let [ours, old, new] = sides.each_ref().map(|text| text.split_inclusive('\n').collect::<Vec<_>>());
    let edits = |side: usize| patch::hunks([sides[1].as_bytes(), sides[side].as_bytes()]);
    let (drift, mut fixed) = (edits(0)?, old.clone());
    for [removed, added] in edits(2)?.into_iter().rev() {
        let is_gone = drift.iter().any(|[lacking, instead]| {
            instead.is_empty() && lacking.start <= removed.start && removed.end <= lacking.end
        });
        if !(added.is_empty() && is_gone) {
            fixed.splice(removed, new[added].iter().copied());
        }
    }
    let mut aligned = [old.clone(), fixed];
    for [removed, added] in drift.into_iter().filter(|[removed, _]| !removed.is_empty()) {
        let (lines, instead) = (&old[removed], &ours[added]);
        let places = aligned.each_ref().map(|side| {
            let mut all = side.windows(lines.len()).enumerate().filter(|(_, window)| *window == lines);
            all.next().filter(|_| all.next().is_none()).map(|(at, _)| at)
        });
        if let [Some(before), Some(after)] = places {
            for (side, at) in aligned.iter_mut().zip([before, after]) {
                side.splice(at..at + lines.len(), instead.iter().copied());
            }
        }
    }
    let [old, new] = aligned.map(|lines| lines.concat());
    let merged = patch::merge([sides[0].as_bytes(), old.as_bytes(), new.as_bytes()])?;
    Ok(merged.map(|merged| String::from_utf8_lossy(&merged).into_owned()))
}

/// The import in a line of a preamble, such as `a "b/c"`.
fn import(line: &str) -> Option<&str> {
    let rest = line.strip_prefix("import ").or_else(|| line.strip_prefix('\t'))?;
    let own = rest.split("//").next()?.trim();
    (own.ends_with('"') && own.matches('"').count() == 2 && own.split(' ').count() <= 2).then_some(own)
}

fn qualifier(import: &str) -> &str {
    let last = || words(import).filter(|word| *word != "v2").last().unwrap_or_default();
    import.split_once(' ').map_or_else(last, |(alias, _)| alias)
}

/// Gives a qualifier its `old` package back, if the release uses it for another one and the `taken` code doesn't use it.
pub(in super::super) fn with_old_packages(text: &str, old: &str, taken: &str) -> String {
    let (before, now, taken) = (Imports::of(old), Imports::of(text), Imports(BTreeSet::new(), bare(taken)));
    let moved = now.0.difference(&before.0).filter(|own| taken.uses(own) == 0 && now.uses(own) > 0);
    moved.fold(text.to_owned(), |text, own| {
        let former = before.0.difference(&now.0).find(|other| qualifier(other) == qualifier(own));
        text.replacen(own, former.unwrap_or(own), 1)
    })
}

/// A file's imports, and its code without comments and literals.
struct Imports<'a>(BTreeSet<&'a str>, String);

impl<'a> Imports<'a> {
    fn of(text: &'a str) -> Self {
        let preamble = Outline::of(text).preamble;
        Self(preamble.lines().filter_map(import).collect(), bare(&text[preamble.len()..]))
    }

    /// How often the code qualifies a name with that of an import.
    fn uses(&self, import: &str) -> usize {
        let name = qualifier(import);
        let is_qualifier = |(at, _): &(usize, &str)| {
            !self.1[..*at].ends_with(|letter: char| letter.is_alphanumeric() || "_.".contains(letter))
        };
        self.1.match_indices(&format!("{name}.")).filter(is_qualifier).count()
    }
}

/// The merged text with the imports that the change needs, and without those that it leaves unused.
pub(in super::super) fn with_imports(merged: &str, sides: [&str; 3]) -> String {
    let (preamble, now) = (Outline::of(merged).preamble, Imports::of(merged));
    let [ours, old, new] = sides.map(Imports::of);
    // A module's package that no side seems to use has another name than its path suggests.
    let has_no_name = |own: &str| {
        own.starts_with(['_', '.'])
            || own == "\"C\""
            || own.contains('.') && ours.uses(own) + new.uses(own) == 0
    };
    let mut seen = BTreeSet::new();
    let is_kept = |line: &&str| {
        import(line).is_none_or(|own| {
            let is_unused = now.uses(own) == 0 && (ours.uses(own) > 0 || !ours.0.contains(own));
            seen.insert(own.to_owned()) && (has_no_name(own) || !is_unused)
        })
    };
    let mut text: String = preamble.split_inclusive('\n').filter(is_kept).collect();
    for own in new.0.difference(&now.0) {
        if if has_no_name(own) { !old.0.contains(own) } else { now.uses(own) > ours.uses(own) } {
            text.extend(["import ", own, "\n\n"]);
        }
    }
    text + &merged[preamble.len()..]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each side has its imports, and the statements of its function.
    fn merged(sides: [(&str, &str); 3]) -> Option<String> {
        let contents = sides.map(|(imports, code)| {
            let imports = words(imports).flat_map(|name| ["\t\"", name, "\"\n"]).collect::<String>();
            let text = format!(
                "package p\n\nimport (\n{imports})\n\nfunc f() {{\n\t{}\n}}\n",
                code.replace("; ", "\n\t")
            );
            Some(text.as_bytes().into())
        });
        let text = merge(Path::new("a.go"), contents.each_ref()).unwrap()??;
        Some(words(str::from_utf8(&text).unwrap()).skip(3).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn imports_follow_the_merged_code() {
        let sides = [("a z", "a.A; x; z.Z"), ("a m z", "a.A; x; z.Z"), ("m n z", "m.M; x; z.Z")];
        assert_eq!(merged(sides).unwrap(), "z import m func f m M x z Z");
    }

    #[test]
    fn code_that_stays_old_keeps_the_packages_of_its_qualifiers() {
        let file = |owner| format!("package p\n\nimport \"{owner}/wire\"\n\nfunc f() {{ wire.Read() }}\n");
        assert_eq!(with_old_packages(&file("new"), &file("old"), "func g() {}"), file("old"));
        assert_eq!(with_old_packages(&file("new"), &file("old"), "func g() { wire.Write() }"), file("new"));
    }

    #[test]
    fn a_fix_may_touch_and_move_lines_that_the_running_version_spells_otherwise() {
        let sides =
            [("", "oldKey; use; send; end"), ("", "key; use; send; end"), ("", "send; key; checked; end")];
        assert_eq!(merged(sides).unwrap(), "func f send oldKey checked end");
    }

    #[test]
    fn only_a_deletion_may_concern_code_that_the_running_version_lacks() {
        let with = |new| merged([("", "a; b; z"), ("", "a; b; c; check; d; z"), ("", new)]);
        assert_eq!(with("check; a; b; c; d; z").unwrap(), "func f check a b z");
        assert_eq!(with("a; b; c; strict; d; z"), None);
    }

    #[test]
    fn a_change_lands_in_the_function_of_the_same_name() {
        let file = |functions: [(&str, &str); 2]| -> Content {
            let texts = functions
                .map(|(name, code)| format!("func {name}() {{\n\ta\n\tb\n\t{code}\n\tc\n\td\n}}\n\n"));
            Some(texts.concat().as_bytes().into())
        };
        let sides =
            [[("f", "x"), ("g", "x")], [("g", "x"), ("f", "x")], [("g", "x"), ("f", "fixed")]].map(file);
        assert_eq!(
            merge(Path::new("a.go"), sides.each_ref()).unwrap(),
            Some(file([("f", "fixed"), ("g", "x")]))
        );
    }

    #[test]
    fn a_line_that_both_sides_edit_is_a_conflict() {
        assert_eq!(merged([("", "a; mine; z"), ("", "a; b; z"), ("", "a; fixed; z")]), None);
    }

    #[test]
    fn a_change_of_a_function_that_the_running_file_lacks_is_a_conflict() {
        let sides = ["func a() {}\n", "func a() {}\nfunc b() { 1 }\n", "func a() {}\nfunc b() { 2 }\n"];
        let contents = sides.map(|text| Some(text.as_bytes().into()));
        assert_eq!(merge(Path::new("a.go"), contents.each_ref()).unwrap(), None);
    }
}
