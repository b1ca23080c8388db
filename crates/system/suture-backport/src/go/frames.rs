//! Decides which fixes a goroutine lacks while it stays in an old function.

use std::collections::BTreeSet;
use std::fs;

use super::candidate::{Candidate, FileChange};
use super::outline::{Declaration, Outline, is_exported, reached};
use super::{blame, source};
use suture_builder::go::files::{go_files, is_go};

/// The compiler inlines no longer function.
const INLINED_LINES_MAX: usize = 40;

/// Whether a candidate edits one of these functions.
pub(super) fn edits(candidate: &Candidate, functions: &BTreeSet<String>) -> bool {
    let is_in = |file| functions.iter().any(|name| blame::edits(name, file).next().is_some());
    candidate.files.iter().any(is_in)
}

/// The candidates that change these functions, or a declaration that may be compiled into them without a trace.
/// All, if no candidate explains why the functions differ.
pub(super) fn lacked(candidates: &[(usize, &Candidate)], functions: &BTreeSet<String>) -> BTreeSet<usize> {
    let files = candidates.iter().flat_map(|(_, candidate)| &candidate.files);
    let (mut used, mut seen) = (BTreeSet::new(), BTreeSet::new());
    for file in files.filter(|file| functions.iter().any(|name| blame::edits(name, file).next().is_some())) {
        if seen.insert((&file.owner, &file.path)) {
            used.extend(names_in(file, functions));
        }
    }
    let is_lacked = |candidate: &Candidate| {
        let is_used = |file: &FileChange| {
            let texts = file.texts();
            let [old, new] = texts.each_ref().map(|text| Outline::of(text));
            let is_near = functions.iter().any(|name| blame::is_of_package(name, &file.package));
            let is_visible =
                |name: &&str| is_near || is_exported(name) && !["Error", "String"].contains(name);
            let is_in_use = |one: &Declaration<'_>| one.is_among(&used) && one.names.iter().any(is_visible);
            !is_go(&file.path) || old.unlike(&new).any(|one| may_vanish(one) && is_in_use(one))
        };
        used.is_empty() || edits(candidate, functions) || candidate.files.iter().any(is_used)
    };
    candidates.iter().filter(|(_, candidate)| is_lacked(candidate)).map(|(number, _)| *number).collect()
}

/// The names that the functions use in the package of a file, also through declarations that may vanish.
fn names_in(file: &FileChange, functions: &BTreeSet<String>) -> BTreeSet<String> {
    let own = functions.iter().filter(|name| blame::is_of_package(name, &file.package));
    let own: BTreeSet<_> = own.flat_map(|name| source::words(name)).map(str::to_owned).collect();
    let mut texts: Vec<_> = go_files(&file.tree.join(&file.owner.1)).flat_map(fs::read_to_string).collect();
    texts.push(String::from_utf8_lossy(file.running.as_deref().unwrap_or_default()).into_owned());
    let outlines: Vec<_> = texts.iter().map(|text| Outline::of(text)).collect();
    let all = outlines.iter().flat_map(|outline| &outline.declarations);
    reached(
        own.clone(),
        all.filter(|one| one.is_among(&own) || may_vanish(one) && !one.head.starts_with("type ")),
    )
}

/// Constants and types have no code of their own, and an inlined function may be folded into a constant.
fn may_vanish(one: &Declaration<'_>) -> bool {
    if one.is_function() {
        let code = super::outline::uncommented(one.text);
        code.lines().count() <= INLINED_LINES_MAX
            && !["\n\treturn fmt.", "\n\tdefer "].iter().any(|call| code.contains(call))
    } else {
        !one.head.starts_with("var ")
    }
}
