//! Finds the files of a package that its vulnerable and its changed declarations refer to, directly or not.
//!
//! Declarations are matched by their names alone, so the result errs towards too many.

use std::collections::BTreeSet;

use suture_advisory::incoming::FixLocation;

use super::source::{declarations, declared, words};

/// A source file, and the names of its changed declarations.
pub(super) struct File {
    pub(super) text: String,
    pub(super) changed: BTreeSet<String>,
}

struct Declaration<'a> {
    file: usize,
    names: Vec<&'a str>,
    uses: BTreeSet<&'a str>,
    is_vulnerable: bool,
    is_changed: bool,
}

/// The reached files. `None` if no vulnerable function leads to a change, because the fix then lies elsewhere.
pub(super) fn files<'a>(all: &'a [File], fix: &FixLocation) -> Option<Vec<&'a File>> {
    let mut found = Vec::new();
    for (file, File { text, changed }) in all.iter().enumerate() {
        for lines in declarations(text) {
            let names = declared(&lines);
            let receiver = lines[0].strip_prefix("func (").and_then(|rest| rest.split(')').next());
            let is_of_named_type = fix.receivers.is_empty()
                || receiver.is_none_or(|receiver| words(receiver).any(|word| fix.receivers.contains(word)));
            let mut uses: Vec<_> = lines.iter().flat_map(|line| words(line)).collect();
            if let Some(own) = uses.iter().position(|word| names.first() == Some(word)) {
                uses.remove(own);
            }
            found.push(Declaration {
                file,
                uses: uses.into_iter().collect(),
                is_vulnerable: is_of_named_type && names.iter().any(|name| fix.functions.contains(*name)),
                is_changed: names.iter().any(|name| changed.contains(*name)),
                names,
            });
        }
    }
    reached(&found, |one| one.is_vulnerable).iter().find(|one| one.is_changed)?;
    // An `init` may put another package's function into a variable that the others call.
    let reached = reached(&found, |one| one.is_vulnerable || one.is_changed || one.names == ["init"]);
    Some(reached.iter().map(|one| one.file).collect::<BTreeSet<_>>().into_iter().map(|at| &all[at]).collect())
}

fn reached<'d, 'a>(
    all: &'d [Declaration<'a>],
    is_root: fn(&Declaration<'_>) -> bool,
) -> Vec<&'d Declaration<'a>> {
    let (mut found, mut rest): (Vec<_>, Vec<_>) = all.iter().partition(|one| is_root(one));
    let mut next = 0;
    while next < found.len() {
        let used: BTreeSet<_> = found[next..].iter().flat_map(|one| &one.uses).collect();
        next = found.len();
        found.extend(
            rest.extract_if(.., |one| one.names.iter().any(|name| *name != "_" && used.contains(name))),
        );
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_namesake_of_another_type_is_not_reached() {
        let texts = [
            "func (g Gate) Open() { check() }",
            "func check() { limit() }",
            "func limit() {}",
            "func (d Door) Open() { paint() }\nfunc paint() {}",
        ];
        let fix = FixLocation {
            functions: ["Open".to_owned()].into(),
            receivers: ["Gate".to_owned()].into(),
            ..FixLocation::default()
        };
        let count = |changed: &str| {
            let all = texts.map(|text| File { text: text.to_owned(), changed: [changed.to_owned()].into() });
            files(&all, &fix).map(|found| found.len())
        };
        assert_eq!(["check", "paint"].map(count), [Some(3), None]);
    }
}
